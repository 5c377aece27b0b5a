//! Detects from the traces of earlier replacements that a server's state is half replaced or rolled
//! back.

use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::Error;
use super::facts::{Damage, Position, ServerFacts, last_entry};
use crate::durable::{
    self, PendingReplacement, Presence, REPLACED_PREFIX, list_replaced_dirs, presence,
};
use crate::report::FindingId;
use crate::state::entries::Entries;
use crate::state::{CheckLevel, Node, ServerDirs, StateDir};

/// The journals and `.replaced-<time>` directories in the parent of the servers' directories.
pub(super) struct ReplacementTraces {
    interrupted: Vec<PendingReplacement>,
    replaced_names: Vec<String>,
}

/// The possible location of a server's earlier state.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReplacedState {
    /// The name of the `.replaced-<time>` directory.
    name: String,
    /// The directory that would hold the server's databases.
    path: PathBuf,
}

impl ReplacementTraces {
    pub(super) fn read(parent: &Path) -> Result<ReplacementTraces, Error> {
        Ok(ReplacementTraces {
            interrupted: durable::find_pending_replacements(parent)?,
            replaced_names: list_replaced_dirs(parent),
        })
    }

    /// Reports corruption if a replacement of `dir` was interrupted, because `dir` may then hold
    /// either the old or the new state.
    pub(super) fn check_interrupted(&self, dir: &StateDir) -> Result<Option<Damage>, Error> {
        if !self.may_be_half_replaced(dir)? {
            return Ok(None);
        }
        Ok(Some(Damage {
            id: FindingId::ReplacementInterrupted.code().to_owned(),
            message: "a command that was replacing this directory was interrupted, and must be \
                      run again"
                .to_owned(),
        }))
    }

    /// Returns whether the journal of an interrupted replacement may concern `dir`. An unreadable
    /// journal may concern any server.
    fn may_be_half_replaced(&self, dir: &StateDir) -> Result<bool, Error> {
        if self
            .interrupted
            .iter()
            .any(|pending| pending.may_have_moved(dir.id()))
        {
            return Ok(true);
        }
        // A mounted volume has its journal inside.
        let inner_journals = durable::find_pending_replacements(dir.path())?;
        Ok(inner_journals
            .iter()
            .any(PendingReplacement::may_be_partial))
    }

    /// Returns a message if the server's earlier state has a term or a last entry that its
    /// `current` state lacks.
    ///
    /// If a leader had brought the server up to date again, that entry would be in its log or its
    /// snapshot.
    pub(super) fn rollback_evidence(
        &self,
        dir: &StateDir,
        current: &ServerFacts,
        last_appended_at: Option<Timestamp>,
    ) -> Option<String> {
        for replaced in self.replaced_states(dir) {
            // A directory without state is no evidence, and neither is one behind a symbolic link.
            let Ok(old_servers) = ServerDirs::find(&replaced.path) else {
                continue;
            };
            for old_dir in old_servers.dirs() {
                if has_lost_term_or_entry(dir, current, old_dir)
                    && !replaced.was_abandoned(current, last_appended_at)
                {
                    return Some(format!(
                        "{}/{} has a higher term or additional entries",
                        replaced.name,
                        dir.id()
                    ));
                }
            }
        }
        None
    }

    /// Lists where replacements may have kept this server's state, oldest first. A mounted volume
    /// keeps it inside.
    fn replaced_states(&self, dir: &StateDir) -> Vec<ReplacedState> {
        let parent = durable::parent(dir.path());
        let mut states = Vec::new();
        for name in &self.replaced_names {
            states.push(ReplacedState {
                name: name.clone(),
                path: parent.join(name).join(dir.id()),
            });
        }
        for name in list_replaced_dirs(dir.path()) {
            let path = dir.path().join(&name);
            states.push(ReplacedState { name, path });
        }
        states.sort();
        states
    }
}

impl ReplacedState {
    /// Returns whether all voters were replaced together and the server has been used since. The
    /// operator then restarted the cluster from other state on purpose.
    fn was_abandoned(&self, current: &ServerFacts, last_appended_at: Option<Timestamp>) -> bool {
        let replaced_at = self
            .name
            .strip_prefix(REPLACED_PREFIX)
            .and_then(durable::parse_time_prefix);
        let replaced_dir = durable::parent(&self.path);
        let members = current.members().unwrap_or_default();
        let was_used_since = last_appended_at > replaced_at;
        was_used_since
            && members.voters().all(|voter| {
                matches!(
                    presence(&replaced_dir.join(&voter.id)),
                    Ok(Presence::Directory)
                )
            })
    }
}

/// Returns whether the state in `dir` lacks the term or the last entry of the state in `old_dir`.
/// Old state that is unreadable or empty proves nothing.
fn has_lost_term_or_entry(dir: &StateDir, current: &ServerFacts, old_dir: &StateDir) -> bool {
    let Ok(old) = Node::load(old_dir, CheckLevel::Content) else {
        return false;
    };
    let Some(old_last) = last_entry(&old) else {
        return false;
    };
    old.seen_term() > Some(current.current_term) || !contains_entry(dir, current, old_last)
}

/// Returns whether the server's snapshot covers the entry at `position`, or its log has it.
fn contains_entry(dir: &StateDir, facts: &ServerFacts, position: Position) -> bool {
    if let Some(snapshot) = facts.snapshot
        && snapshot.index >= position.index
        && snapshot.term >= position.term
    {
        return true;
    }
    let Ok(mut log) =
        Entries::open(dir.path(), position.index).map(Entries::with_single_entry_first_chunk)
    else {
        return false;
    };
    match log.next_log() {
        Ok(Some(entry)) => entry.index == position.index && entry.term == position.term,
        Ok(None) | Err(_) => false,
    }
}
