//! Names and signatures that earlier releases exported from this module.
#![allow(deprecated, reason = "this module implements deprecated items")]

use std::path::{Path, PathBuf};
use std::time::Duration;

pub use super::RestorePlan as Plan;
use super::{Error, PreparedRestore, Rename, Request, RestoreOptions, RestorePlan, prepare};
use crate::durable::{Owner, Recovery};
use crate::payload::Fate;
use crate::report::Progress;
use crate::state::{Operation, Stage};

/// The former name of [`PreparedRestore`].
#[deprecated(since = "0.5.0", note = "renamed to `PreparedRestore`")]
pub type Prepared = PreparedRestore;

/// The options of a restore in release 0.1.0, which callers build as a struct literal.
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

/// The result of [`prepare`] in release 0.1.0, whose commit returns only a path.
#[derive(Debug)]
pub struct PreparedPath {
    /// The changes that the restore would make.
    pub plan: RestorePlan,
    /// Always `None`, because the commit resolves interrupted replacements.
    pub recovery: Option<Recovery>,
    stage: Option<Stage>,
    operation: Operation,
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
            node,
            owner,
            allow,
            peer_states,
            rename,
            lock_timeout,
            ..RestoreOptions::new(backup, state_dir)
        };
        let PreparedRestore {
            plan,
            stage,
            operation,
            ..
        } = prepare(&options, progress)?;
        Ok(PreparedPath {
            plan,
            recovery: None,
            stage,
            operation,
        })
    }
}

impl PreparedPath {
    /// Commits as [`PreparedRestore::commit`] does, and returns the directory that keeps the old
    /// state.
    pub fn commit(self) -> (RestorePlan, Result<Option<PathBuf>, Error>) {
        let PreparedPath {
            plan,
            stage,
            operation,
            ..
        } = self;
        let prepared = PreparedRestore {
            is_corrupt: false,
            plan,
            client_mismatch: None,
            suggested_rename: None,
            block_fate: Fate::Unknown,
            reverses_mistake: false,
            stage,
            operation,
            is_lossless_undo: false,
        };
        let (plan, committed) = prepared.commit();
        (
            plan,
            committed.map(|committed| committed.and_then(|committed| committed.replaced)),
        )
    }
}

/// Removes the old state that a restore kept. Files that belong to no server stay.
#[deprecated(since = "0.2.0", note = "use state::discard")]
pub fn discard(replaced: &Path) -> Result<(), Error> {
    crate::state::discard(replaced)?;
    Ok(())
}
