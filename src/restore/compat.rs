//! A restore as 0.1.0 asked for it: all options in one literal, and a path as the answer.
#![allow(deprecated, reason = "they are warned who use it")]

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{Error, Prepared, Rename, Request, RestoreOptions, RestorePlan, Stage, prepare};
use crate::durable::{Owner, Recovery};
use crate::report::Progress;

/// Options of a restore.
#[derive(Debug, Clone, Copy)]
#[deprecated(since = "0.2.0", note = "use RestoreOptions::new")]
#[expect(missing_docs, reason = "the fields are those of RestoreOptions")]
pub struct Options<'a> {
    pub backup: &'a Path,
    pub state_dir: &'a Path,
    pub node: Option<&'a str>,
    pub owner: Option<Owner>,
    pub allow: &'a [String],
    pub peer_states: &'a [PathBuf],
    pub rename: &'a Rename,
    pub lock_timeout: Duration,
}

/// A restore that is staged and verified.
#[derive(Debug)]
pub struct PreparedPath {
    /// The changes that it would make.
    pub plan: RestorePlan,
    /// Always none: what was interrupted is settled by the commit.
    pub recovery: Option<Recovery>,
    held: Option<Stage>,
}

impl Request for Options<'_> {
    type Prepared = PreparedPath;

    fn prepare(&self, progress: &dyn Progress) -> Result<PreparedPath, Error> {
        let Options {
            backup,
            state_dir,
            node,
            owner,
            allow,
            peer_states,
            rename,
            lock_timeout,
        } = *self;
        let options = RestoreOptions {
            backup,
            state_dir,
            node,
            owner,
            allow,
            peer_states,
            rename,
            lock_timeout,
        };
        let Prepared { plan, held, .. } = prepare(&options, progress)?;
        Ok(PreparedPath {
            plan,
            recovery: None,
            held,
        })
    }
}

impl PreparedPath {
    /// As [`Prepared::commit`]; returns where what was there is now.
    pub fn commit(self) -> (RestorePlan, Result<Option<PathBuf>, Error>) {
        let PreparedPath { plan, held, .. } = self;
        let (plan, committed) = Prepared {
            plan,
            names: None,
            held,
            is_lossless_undo: false,
        }
        .commit();
        (
            plan,
            committed.map(|committed| committed.and_then(|committed| committed.replaced)),
        )
    }
}

/// Removes what a restore kept, but for files that are no server's.
#[deprecated(since = "0.2.0", note = "use state::discard")]
pub fn discard(replaced: &Path) -> Result<(), Error> {
    Ok(crate::state::discard(replaced).map(drop)?)
}
