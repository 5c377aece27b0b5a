//! Decides which safety checks apply to an undo.
//!
//! If no server of the replacement has changed since, then none has voted or acknowledged an entry.
//! The undo is then the same as never having replaced the state, whatever the other servers of
//! the cluster have done in the meantime.

use super::{KeptState, Provenance, ServerStatus, legacy};
use crate::durable::{Root, list_replaced_dirs};
use crate::report::{Finding, FindingId};
use crate::restore::{NodeChange, safety_checks};
use crate::state::fingerprint::StateFingerprint;
use crate::state::replacement_record::{ReplacementRecord, ServerRecord, is_replaced_by};
use crate::state::{PathKind, ReplacementTargets};

/// Checks against rolling back, and against state that was already invalid before it was replaced.
const WAIVED_IF_UNCHANGED: [FindingId; 6] = [
    FindingId::RestoreLowersTerm,
    FindingId::RestoreLosesVote,
    FindingId::RestoreLosesEntries,
    FindingId::RestoreSingleServer,
    FindingId::RestoreBackupInvalid,
    FindingId::RestoreOtherCluster,
];

/// Further checks that do not matter if a record proves that the result is exactly the old state.
const WAIVED_ON_PROOF: [FindingId; 2] = [
    FindingId::RestoreDirectoryNameMismatch,
    FindingId::RestoreLogStartUncovered,
];

/// The facts on which the safety of an undo depends.
#[derive(Debug)]
pub(super) struct UndoEvidence {
    /// Every server of the replacement, including those that this undo does not restore.
    servers: Vec<ServerEvidence>,
    /// Reasons why the old state cannot be restored exactly.
    defects: Vec<Finding>,
    has_record: bool,
}

/// The status of one server, compared with the state that the replacement left.
#[derive(Debug)]
struct ServerEvidence {
    id: String,
    status: ServerStatus,
}

impl UndoEvidence {
    /// Compares the current state and the kept state with the record. `targets` are the servers
    /// that the undo restores.
    pub(super) fn gather(
        kept: &KeptState,
        targets: &ReplacementTargets,
        root: &Root,
    ) -> UndoEvidence {
        let mut evidence = UndoEvidence {
            servers: Vec::new(),
            defects: Vec::new(),
            has_record: false,
        };
        match &kept.provenance {
            Provenance::Recorded(servers) => {
                evidence.add_recorded_servers(servers, kept, targets, root);
            }
            Provenance::Legacy => evidence.add_legacy_servers(kept, targets),
            Provenance::InvalidRecord(reason) => evidence
                .defects
                .push(safety_checks::invalid_record_finding(reason)),
        }
        evidence
    }

    /// Compares each server's current fingerprint, and its kept files, with the record.
    fn add_recorded_servers(
        &mut self,
        servers: &[ServerRecord],
        kept: &KeptState,
        targets: &ReplacementTargets,
        root: &Root,
    ) {
        self.has_record = true;
        let all_records = recorded_servers_in(root);
        for server in servers {
            let current = StateFingerprint::read(|part| {
                root.locate_after_recovery(&targets.entry_name(&server.id, part))
            });
            self.servers.push(ServerEvidence {
                id: server.id.clone(),
                status: server_status(server, &current, &all_records),
            });
            if targets.names.contains(&server.id) {
                self.add_lost_files(&server.id, &lost_files(kept, server, targets, root));
            }
        }
    }

    /// Estimates the status of each server from file times, because there is no record.
    fn add_legacy_servers(&mut self, kept: &KeptState, targets: &ReplacementTargets) {
        for id in &kept.ids {
            self.servers.push(ServerEvidence {
                id: id.clone(),
                status: legacy::server_status(&kept.path, &targets.dir(id)),
            });
        }
        for id in &targets.names {
            self.add_lost_files(id, &legacy::missing_databases(kept, targets, id));
        }
    }

    /// Returns whether a record proves that the undo loses nothing.
    pub(super) fn proves_lossless(&self) -> bool {
        self.has_record && self.is_lossless()
    }

    /// Returns the safety checks that do not apply if the undo is lossless.
    pub(super) fn waived_checks(&self) -> Vec<FindingId> {
        let mut waived = WAIVED_IF_UNCHANGED.to_vec();
        if self.has_record {
            waived.extend(WAIVED_ON_PROOF);
        }
        waived
    }

    /// Returns the findings that refuse an undo which is not lossless.
    pub(super) fn loss_findings(&self, servers: &[NodeChange]) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut changed_ids = Vec::new();
        for server in servers {
            match self.status(&server.id) {
                ServerStatus::Unchanged => {}
                ServerStatus::Changed => changed_ids.push(server.id.as_str()),
                ServerStatus::Unknown => {
                    // No other check compares a current state with the absence of one.
                    if server.now.is_some() && server.after.is_none() {
                        findings.push(safety_checks::state_removed_finding(&server.id));
                    }
                }
            }
        }
        if !changed_ids.is_empty() {
            findings.push(safety_checks::changed_since_replacement_finding(
                &changed_ids,
            ));
        }
        findings.extend(self.defects.iter().cloned());
        findings
    }

    fn status(&self, id: &str) -> ServerStatus {
        self.servers
            .iter()
            .find(|server| server.id == id)
            .map_or(ServerStatus::Unknown, |server| server.status)
    }

    /// Returns whether the old state is complete, and no server has changed since the replacement.
    pub(super) fn is_lossless(&self) -> bool {
        self.defects.is_empty()
            && self
                .servers
                .iter()
                .all(|server| server.status == ServerStatus::Unchanged)
    }

    /// Records a defect if any of the server's old files cannot be restored.
    fn add_lost_files(&mut self, id: &str, paths: &[String]) {
        if !paths.is_empty() {
            self.defects
                .push(safety_checks::incomplete_old_state_finding(id, paths));
        }
    }
}

/// Classifies the `current` state of a server. `all_records` holds the records of all replacements
/// in the same directory.
fn server_status(
    server: &ServerRecord,
    current: &StateFingerprint,
    all_records: &[ServerRecord],
) -> ServerStatus {
    if !current.has_database() || !current.is_complete() {
        return ServerStatus::Unknown;
    }
    if *current == server.after {
        return ServerStatus::Unchanged;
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
        ServerStatus::Unknown
    } else {
        ServerStatus::Changed
    }
}

/// Returns the server records of every `.replaced-*` directory in `root` that has a valid record.
fn recorded_servers_in(root: &Root) -> Vec<ServerRecord> {
    let mut servers = Vec::new();
    for name in list_replaced_dirs(root.path()) {
        if let Ok(Some(record)) = ReplacementRecord::read(&root.path().join(name)) {
            servers.extend(record.servers);
        }
    }
    servers
}

/// Returns the files of a server's old state that the undo cannot bring back as they were.
///
/// The parts that were replaced come from the kept directory. The other parts must still be in the
/// server's directory.
fn lost_files(
    kept: &KeptState,
    server: &ServerRecord,
    targets: &ReplacementTargets,
    root: &Root,
) -> Vec<String> {
    let available = StateFingerprint::read(|part| {
        let name = targets.entry_name(&server.id, part);
        if is_replaced_by(&kept.entries, &name) {
            kept.path.join(name)
        } else {
            root.locate_after_recovery(&name)
        }
    });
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
