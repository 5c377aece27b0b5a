//! Finds out whether the servers and the kept state have changed since a replacement.
//!
//! The result decides which safety checks an undo runs:
//!
//! - If all affected servers are unchanged, the checks that prevent a rollback are skipped, even if
//!   other servers of the cluster have advanced.
//! - If a server's state is missing or unreadable, or a later command has replaced it, all the
//!   checks of a restore run, including the comparison with other servers.
//! - If a server has been started, or its files were modified, the undo is refused with GUARD-004,
//!   because the server may have acknowledged log entries. The exception is the undo of a mistaken
//!   rollback: the old state has a higher unsafe head than the current state, and the undo restores
//!   every member and discards only elections.
//! - If a file of the old state was deleted or modified, or the record is invalid, the undo is
//!   refused with GUARD-007.

use super::{KeptState, Provenance, legacy};
use crate::durable::{Root, list_replaced_dirs};
use crate::restore::safety_checks::{UndoDefect, UndoEvidence, UndoStatus};
use crate::state::replacement::fingerprint::StateFingerprint;
use crate::state::replacement::replacement_record::{
    ReplacementRecord, ServerRecord, is_replaced_by,
};
use crate::state::{PathKind, ReplacementTargets};

/// Compares the current state and the kept state with the record. `targets` are the servers that
/// the undo restores.
pub(super) fn gather(kept: &KeptState, targets: &ReplacementTargets, root: &Root) -> UndoEvidence {
    let mut evidence = UndoEvidence::default();
    match &kept.provenance {
        Provenance::Recorded(servers) => {
            evidence.has_record = true;
            let all_records = recorded_servers_in(root);
            for server in servers {
                let current = current_state(&server.id, targets, root);
                let status = server_status(server, &current, &all_records);
                evidence.servers.insert(server.id.clone(), status);
            }
        }
        Provenance::Legacy => {
            for id in &kept.ids {
                let status = legacy::server_status(&kept.path, &targets.dir(id));
                evidence.servers.insert(id.clone(), status);
            }
        }
        Provenance::InvalidRecord(reason) => {
            evidence
                .defects
                .push(UndoDefect::InvalidRecord(reason.clone()));
        }
    }

    for id in &targets.names {
        // An undo that was interrupted after its commit point has already replaced the server.
        // Repeating it changes nothing more, and is how the operator completes it.
        if root.is_interrupted() {
            let current = current_state(id, targets, root);
            if current.is_complete() && current == state_after_undo(kept, id, targets, root) {
                evidence.servers.insert(id.clone(), UndoStatus::Unchanged);
                evidence.already_undone.push(id.clone());
            }
        }
        let paths = match kept.server_record(id) {
            Some(server) => lost_files(kept, server, targets, root),
            None => legacy::missing_databases(kept, targets, id),
        };
        if !paths.is_empty() {
            evidence.defects.push(UndoDefect::LostFiles {
                id: id.clone(),
                paths,
            });
        }
    }
    evidence
}

/// Classifies the `current` state of a server. `all_records` holds the records of all replacements
/// in the same directory.
fn server_status(
    server: &ServerRecord,
    current: &StateFingerprint,
    all_records: &[ServerRecord],
) -> UndoStatus {
    if !current.has_database() || !current.is_complete() {
        return UndoStatus::Unknown;
    }
    if *current == server.after {
        return UndoStatus::Unchanged;
    }

    // Follow the replacements that began exactly where an earlier one ended. The server has not run
    // between them.
    let mut unused_states = vec![&server.after];
    let mut remaining: Vec<&ServerRecord> = all_records
        .iter()
        .filter(|other| other.id == server.id)
        .collect();
    while let Some(position) = remaining
        .iter()
        .position(|other| unused_states.contains(&&other.before))
    {
        unused_states.push(&remaining.swap_remove(position).after);
    }
    if unused_states.contains(&current) {
        UndoStatus::ReplacedAgain
    } else {
        UndoStatus::Changed
    }
}

/// Returns the server records of every `.replaced-*` directory in `root` that has a valid record.
fn recorded_servers_in(root: &Root) -> Vec<ServerRecord> {
    let mut servers = Vec::new();
    // Without the records, a server that was replaced again counts as changed, which is the safe side.
    for name in list_replaced_dirs(root.path()).unwrap_or_default() {
        if let Ok(Some(record)) = ReplacementRecord::read(&root.path().join(name)) {
            servers.extend(record.servers);
        }
    }
    servers
}

/// Returns the state that server `id` has once any interrupted replacement is recovered.
fn current_state(id: &str, targets: &ReplacementTargets, root: &Root) -> StateFingerprint {
    StateFingerprint::read(|part| root.locate_after_recovery(&targets.entry_name(id, part)))
}

/// Returns the state that the undo can give server `id`. The parts that were replaced come from the
/// kept directory, and the other parts from the server's directory.
fn state_after_undo(
    kept: &KeptState,
    id: &str,
    targets: &ReplacementTargets,
    root: &Root,
) -> StateFingerprint {
    StateFingerprint::read(|part| {
        let name = targets.entry_name(id, part);
        if is_replaced_by(&kept.entries, &name) {
            kept.path.join(name)
        } else {
            root.locate_after_recovery(&name)
        }
    })
}

/// Returns the files of a server's old state that the undo cannot bring back as they were.
fn lost_files(
    kept: &KeptState,
    server: &ServerRecord,
    targets: &ReplacementTargets,
    root: &Root,
) -> Vec<String> {
    let available = state_after_undo(kept, &server.id, targets, root);
    let mut lost = Vec::new();
    for path in server.before.differences(&available) {
        let part = path.split('/').next().unwrap_or(path);
        let is_kept = is_replaced_by(&kept.entries, &targets.entry_name(&server.id, part));
        // The undo removes snapshots that were taken since. It keeps a stable store that has
        // advanced, and so its vote.
        let is_later_file = !server.before.contains(path);
        let is_advanced_database =
            PathKind::from_path(path).is_database() && available.contains(path);
        if is_kept || !(is_later_file || is_advanced_database) {
            lost.push(path.to_owned());
        }
    }
    lost
}
