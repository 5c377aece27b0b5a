//! The safety checks of a restore. Each reports a finding, and can be overridden by its id.
//!
//! The checks against rolling back a term, a vote or a log are in `regression`.

use std::path::Path;

use super::rename::Rename;
use super::rewrite_members::NewNames;
use crate::raft::{Configuration, ConfigurationAt};
use crate::report::{Finding, FindingId};
use crate::state::{Validity, dir};
use crate::text::flag_with_value;

/// The ids of the safety checks that refuse a restore unless they are overridden.
pub const GUARDS: [&str; 13] = [
    FindingId::RestoreServerRunning.code(),
    FindingId::RestoreLowersTerm.code(),
    FindingId::RestoreLosesVote.code(),
    FindingId::RestoreLosesEntries.code(),
    FindingId::RestoreSingleServer.code(),
    FindingId::RestoreDirectoryNameMismatch.code(),
    FindingId::RestoreBackupInvalid.code(),
    FindingId::RestoreLogStartUncovered.code(),
    FindingId::RestoreNoFreeSpace.code(),
    FindingId::RestoreCurrentStateUnreadable.code(),
    FindingId::RestoreOtherCluster.code(),
    FindingId::RestoreKeepsOldAddress.code(),
    FindingId::RestoreClusterHasLeader.code(),
];

fn refusal(id: FindingId, message: impl Into<String>, hint: impl Into<String>) -> Finding {
    Finding::error(id, message).hint(hint)
}

/// Refuses to restore a running server, because it would continue to write to the replaced files
/// (GUARD-001).
pub(super) fn server_running_finding(path: &Path) -> Finding {
    let message = format!(
        "{} is locked by a running op-conductor, which would continue to write to the old files \
         after the restore",
        path.display()
    );
    refusal(
        FindingId::RestoreServerRunning,
        message,
        "stop op-conductor on this server before you restore it",
    )
}

/// Refuses to restore a server whose databases another process has open, even if they have been
/// deleted (GUARD-001).
pub(super) fn databases_in_use_finding(error: &dir::Error) -> Finding {
    refusal(
        FindingId::RestoreServerRunning,
        error.to_string(),
        error.hint().unwrap_or_default(),
    )
}

/// Refuses a restore that does not fit on the disk beside the old state, which is kept (GUARD-009).
pub(super) fn no_space_finding(path: &Path, needed: u64, free: u64) -> Finding {
    let message = format!(
        "not enough disk space in {} ({needed} bytes required, {free} available)",
        path.display()
    );
    refusal(
        FindingId::RestoreNoFreeSpace,
        message,
        "free disk space, for example by deleting .replaced-<time> directories that you no longer \
         need",
    )
}

/// Refuses an undo because these servers have changed since the replacement.
pub(super) fn changed_since_replacement_finding(servers: &[&str]) -> Finding {
    let message = format!(
        "the state of {} has been used or modified since it was replaced, so the undo may lose \
         votes and committed entries",
        servers.join(", ")
    );
    Finding::error(FindingId::RestoreLosesEntries, message)
}

/// Refuses an undo that would remove the state of a server, if that state may have been used.
pub(super) fn state_removed_finding(id: &str) -> Finding {
    let message = format!(
        "server {id} had no state before the replacement, so the undo would remove its current \
         state"
    );
    Finding::error(FindingId::RestoreLosesEntries, message).in_node(id)
}

/// Refuses an undo because these files of a server's old state are no longer as they were.
pub(super) fn incomplete_old_state_finding(id: &str, paths: &[String]) -> Finding {
    let message = format!(
        "the old state cannot be restored exactly, because files are missing or have changed: {}",
        paths.join(", ")
    );
    refusal(
        FindingId::RestoreBackupInvalid,
        message,
        "put the files back, or restore a backup",
    )
    .in_node(id)
}

/// Refuses an undo because the record of the replacement cannot be used.
pub(super) fn invalid_record_finding(reason: &str) -> Finding {
    let message = format!(
        "the record of the replacement is invalid, so the old state may not be restored exactly: \
         {reason}"
    );
    refusal(
        FindingId::RestoreBackupInvalid,
        message,
        "check with --dry-run which files would be restored",
    )
}

/// Refuses a renaming that moves at least half of the members but omits others (GUARD-012).
///
/// Such a restore probably creates a copy of the cluster, which would contact the original servers
/// at the omitted addresses. If most members keep their addresses, it is assumed that only a host
/// has moved.
pub(super) fn check_kept_addresses(members: &Configuration, rename: &Rename) -> Option<Finding> {
    let kept: Vec<_> = members
        .servers
        .iter()
        .filter(|server| rename.address(&server.address).is_none())
        .collect();
    let renamed_count = members.servers.len() - kept.len();
    if kept.is_empty() || renamed_count < kept.len() {
        return None;
    }

    let kept_names: Vec<String> = kept
        .iter()
        .map(|server| format!("{} ({})", server.id, server.address))
        .collect();
    let message = format!(
        "other members get new addresses, but {} would keep the old address. The restored servers \
         would contact any server that runs there, request its vote and overwrite its log",
        kept_names.join(", ")
    );
    let address = &kept[0].address;
    let change_address = flag_with_value("--rename-address", &format!("{address}=NEW"));
    let keep_address = flag_with_value("--rename-address", &format!("{address}={address}"));
    let hint = format!(
        "set a new address with {change_address}. If the server at the old address belongs to the \
         restored cluster, confirm the address with {keep_address}, or pass --allow GUARD-012"
    );
    Some(refusal(FindingId::RestoreKeepsOldAddress, message, hint))
}

/// Refuses to replace unreadable state, because the restore cannot be shown to keep its term, vote
/// and entries (GUARD-010).
pub(super) fn unreadable_state_finding(name: &str, reason: &str) -> Finding {
    let message = format!(
        "the current state cannot be read ({reason}), so its term, vote or latest entries may be \
         newer than those in the backup"
    );
    let hint = "keep a copy of the directory. If the other servers are healthy, remove this \
                server from the cluster and re-add it with an empty directory";
    refusal(FindingId::RestoreCurrentStateUnreadable, message, hint).in_node(name)
}

/// Refuses a backup whose members differ from those that the server `existing_id` knows, because it
/// may belong to another cluster (GUARD-011).
pub(super) fn other_cluster_finding(
    restored_id: &str,
    existing_id: &str,
    existing_members: &Configuration,
    restored_members: &Configuration,
) -> Finding {
    let unknown_member = restored_members
        .servers
        .iter()
        .find(|member| !existing_members.servers.contains(member));
    let example = match unknown_member {
        Some(member) => format!(
            " (for example, the backup has {} at {})",
            member.id, member.address
        ),
        None => String::new(),
    };
    let message = format!(
        "the cluster members known to {existing_id} differ from those in the backup{example}. The \
         backup belongs to another cluster, or was created before a membership change"
    );
    let hint = "use a backup of this cluster, or map the backup's servers to this cluster's ids \
                and addresses with --rename-server and --rename-address";
    refusal(FindingId::RestoreOtherCluster, message, hint).in_node(restored_id)
}

/// Refuses to restore only some voters of a cluster that has been used (GUARD-005).
///
/// The other voters rely on the entries and votes that the restored servers acknowledged after the
/// backup.
pub(super) fn partial_restore_finding(
    restored_ids: &[String],
    missing_voters: &[String],
) -> Finding {
    let message = format!(
        "the restore includes {} but not {}, and the cluster has already been used. A restored \
         server still votes although it has lost entries and votes, so together with another \
         lagging server it can lose blocks or elect a second leader",
        restored_ids.join(", "),
        missing_voters.join(", ")
    );
    let hint = "if the other servers are running, remove this server from the cluster and re-add \
                it with an empty directory. If all disks are lost, pass the backups of all \
                servers to `recover plan`";
    refusal(FindingId::RestoreSingleServer, message, hint)
}

/// Refuses a directory whose `name` is not the server's `id`, or is not among the `members` if
/// these are given (GUARD-006).
///
/// op-conductor finds a server's directory by its id, so it would not use the restored state.
pub(super) fn check_directory_name(
    name: &str,
    id: &str,
    members: Option<&ConfigurationAt>,
) -> Option<Finding> {
    let problem = if name != id {
        format!("the directory would be named {name:?}, but the server's id is {id:?}")
    } else if members.is_some_and(|latest| latest.configuration.server(name).is_none()) {
        format!("no member of the cluster has the id {name:?}")
    } else {
        return None;
    };
    let message = problem
        + ". op-conductor reads the directory that is named after --raft.server.id, and that id \
           must be a member of the cluster";
    let hint =
        "pass a directory that is named after the server's id, or the parent of that directory";
    Some(refusal(FindingId::RestoreDirectoryNameMismatch, message, hint).in_node(name))
}

/// Refuses a backup with findings that block a restore, because the restored state would be corrupt
/// (GUARD-007).
pub(super) fn check_backup_valid(findings: &[Finding]) -> Option<Finding> {
    let mut blockers = Validity::new(findings).restore_blockers();
    let first = blockers.next()?.id;
    let message = match blockers.count() {
        0 => format!("the backup fails verification with {first}"),
        1 => format!("the backup fails verification with {first} and 1 more error"),
        more => format!("the backup fails verification with {first} and {more} more errors"),
    };
    Some(refusal(
        FindingId::RestoreBackupInvalid,
        message,
        "use a different backup, or run `explain ID` to learn about each finding",
    ))
}

/// Refuses each log whose start no snapshot covers, because the earlier entries are lost
/// (GUARD-008).
pub(super) fn check_log_start_covered(findings: &[Finding]) -> Vec<Finding> {
    let hint = "use a backup that includes the snapshot. The Go version of op-conductor-init did \
                not back up snapshots";
    let mut refusals = Vec::new();
    for finding in findings
        .iter()
        .filter(|finding| finding.is(FindingId::LogStartUncovered))
    {
        let mut refused = refusal(FindingId::RestoreLogStartUncovered, &finding.message, hint);
        if let Some(id) = &finding.place.node {
            refused = refused.in_node(id);
        }
        refusals.push(refused);
    }
    refusals
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::raft::{Server, Suffrage};
    use crate::report::Severity;

    /// Returns the decimal numbers in a message, so that tests need not depend on its wording.
    pub(in crate::restore) fn numbers_in(message: &str) -> Vec<u64> {
        message
            .split(|character: char| !character.is_ascii_digit())
            .filter_map(|digits| digits.parse().ok())
            .collect()
    }

    /// Returns a configuration of voters, each at the address `ID:1`.
    pub(in crate::restore) fn voters(ids: &[&str]) -> Configuration {
        ids.iter()
            .map(|id| Server {
                suffrage: Suffrage::Voter,
                id: (*id).to_owned(),
                address: format!("{id}:1"),
            })
            .collect()
    }

    /// Checks the renaming of these addresses in a cluster with the voters `ids`.
    fn check_renaming(ids: &[&str], addresses: &[(&str, &str)]) -> Option<Finding> {
        let addresses = addresses
            .iter()
            .map(|&(old, new)| (old.to_owned(), new.to_owned()))
            .collect();
        check_kept_addresses(
            &voters(ids),
            &Rename {
                servers: Vec::new(),
                addresses,
            },
        )
    }

    /// Checks a backup that has these errors and one warning, and returns the numbers in the
    /// refusal.
    fn numbers_in_refusal(error_ids: &[&'static str]) -> Option<Vec<u64>> {
        let mut findings: Vec<Finding> = error_ids
            .iter()
            .map(|id| Finding::new(id, Severity::Error, "test error"))
            .collect();
        findings.push(Finding::warning(
            FindingId::BackupFileUnlisted,
            "test warning",
        ));
        check_backup_valid(&findings).map(|refusal| numbers_in(&refusal.message))
    }

    #[test]
    fn hint_attaches_an_address_with_a_leading_dash_to_its_flag() {
        let hint = check_renaming(&["a", "-b"], &[("a:1", "x:1")])
            .unwrap()
            .hint
            .unwrap();
        assert!(hint.contains("--rename-address=-b:1=NEW"), "{hint}");
        assert!(hint.contains("--rename-address=-b:1=-b:1"), "{hint}");
    }

    #[test]
    fn omitted_address_is_refused_if_most_members_move() {
        let ids = ["a", "b", "c"];
        let moves = [("a:1", "new-a:1"), ("b:1", "new-b:1"), ("c:1", "new-c:1")];
        assert_eq!(check_renaming(&ids, &[]), None);
        assert_eq!(check_renaming(&ids, &moves), None);
        assert_eq!(
            check_renaming(&ids, &moves[..1]),
            None,
            "only one host has moved"
        );

        let message = check_renaming(&ids, &moves[..2]).unwrap().message;
        assert!(
            message.contains("c:1") && !message.contains("a:1"),
            "{message}"
        );

        let confirmed = [("a:1", "a:1"), ("b:1", "b:1"), ("c:1", "c:2")];
        assert_eq!(
            check_renaming(&ids, &confirmed),
            None,
            "every address is listed"
        );
    }

    #[test]
    fn refusal_counts_the_errors_of_a_backup_except_an_uncovered_log_start() {
        assert_eq!(numbers_in_refusal(&[]), None);
        assert_eq!(
            numbers_in_refusal(&["RAFT-015"]),
            None,
            "RAFT-015 has its own safety check"
        );
        // The first number is that of BOLT-002, and the second counts the other errors.
        assert_eq!(numbers_in_refusal(&["BOLT-002", "RAFT-015"]), Some(vec![2]));
        assert_eq!(
            numbers_in_refusal(&["BOLT-002", "RAFT-002"]),
            Some(vec![2, 1])
        );
        assert_eq!(
            numbers_in_refusal(&["BOLT-002", "RAFT-002", "RAFT-008"]),
            Some(vec![2, 2])
        );
    }
}
