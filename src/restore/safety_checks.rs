//! Guards against a restore that would be worse than none. Each is a finding that can be allowed,
//! one by one.

use std::sync::Arc;

use super::rename::Rename;
use super::rewrite_members::NewNames;
use crate::backup::{NodeInfo, Vote};
use crate::cluster::have_common_member;
use crate::raft::{Configuration, ConfigurationAt, Index, Server};
use crate::report::{Finding, FindingId, flag_with_value};
use crate::state::{Node, Validity, dir};

/// Ids of all guards: those that can be overridden.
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

const DOUBLE_VOTE: &str = "A server could then vote twice in one term, which can elect two leaders";
const ENTRIES_LOST: &str = "Entries committed since the backup would be lost as soon as servers that lack them elect a leader";
const CHAIN_AHEAD: &str = "The chain is ahead of the backup, so no server would start sequencing";

fn guard(id: FindingId, message: impl Into<String>, hint: impl Into<String>) -> Finding {
    Finding::error(id, message).hint(hint)
}

/// A node runs.
pub(super) fn locked(path: &std::path::Path) -> Finding {
    let message = format!(
        "{} is locked by a running op-conductor, which would continue to write to the old files after the restore",
        path.display()
    );
    guard(
        FindingId::RestoreServerRunning,
        message,
        "stop op-conductor on this server before you restore it",
    )
}

/// Another process has its databases, whether they are still there or not.
pub(super) fn in_use(error: &dir::Error) -> Finding {
    guard(
        FindingId::RestoreServerRunning,
        error.to_string(),
        error.hint().unwrap_or_default(),
    )
}

/// It would not fit.
pub(super) fn space(path: &std::path::Path, needed: u64, free: u64) -> Finding {
    let message = format!(
        "not enough disk space in {} ({needed} bytes required, {free} available)",
        path.display()
    );
    guard(
        FindingId::RestoreNoFreeSpace,
        message,
        "free disk space, for example by deleting .replaced-<time> directories that you no longer need",
    )
}

/// Refuses an undo because these servers have changed since the replacement.
pub(super) fn ran_since(servers: &[&str]) -> Finding {
    let message = format!(
        "the state of {} has been used or modified since it was replaced, so the undo may lose votes and committed entries",
        servers.join(", ")
    );
    Finding::error(FindingId::RestoreLosesEntries, message)
}

/// Refuses an undo that would remove the state of a server, if that state may have been used.
pub(super) fn state_removed(id: &str) -> Finding {
    let message = format!(
        "server {id} had no state before the replacement, so the undo would remove its current state"
    );
    Finding::error(FindingId::RestoreLosesEntries, message).in_node(id)
}

/// Refuses an undo because these files of a server's old state are no longer as they were.
pub(super) fn old_state_incomplete(id: &str, paths: &[String]) -> Finding {
    let message = format!(
        "the old state cannot be restored exactly, because files are missing or have changed: {}",
        paths.join(", ")
    );
    guard(
        FindingId::RestoreBackupInvalid,
        message,
        "put the files back, or restore a backup",
    )
    .in_node(id)
}

/// Refuses an undo because the record of the replacement cannot be used.
pub(super) fn invalid_record(reason: &str) -> Finding {
    let message = format!(
        "the record of the replacement is invalid, so the old state may not be restored exactly: {reason}"
    );
    guard(
        FindingId::RestoreBackupInvalid,
        message,
        "check with --dry-run which files would be restored",
    )
}

/// Most members get new addresses and others, which nobody named, keep theirs. When most keep
/// theirs, a machine has moved.
pub(super) fn kept_addresses(members: &Configuration, rename: &Rename) -> Option<Finding> {
    let (renamed, kept): (Vec<&Arc<Server>>, Vec<&Arc<Server>>) = members
        .servers
        .iter()
        .partition(|server| rename.address(&server.address).is_some());
    let first = kept.first().filter(|_| renamed.len() >= kept.len())?;
    let names: Vec<String> = kept
        .iter()
        .map(|server| format!("{} ({})", server.id, server.address))
        .collect();
    let message = format!(
        "other members get new addresses, but {} would keep the old address. The restored servers would contact any server that runs there, request its vote and overwrite its log",
        names.join(", ")
    );
    let address = &first.address;
    let change_address = flag_with_value("--rename-address", &format!("{address}=NEW"));
    let keep_address = flag_with_value("--rename-address", &format!("{address}={address}"));
    let hint = format!(
        "set a new address with {change_address}. If the server at the old address belongs to the restored cluster, confirm the address with {keep_address}, or pass --allow GUARD-012"
    );
    Some(guard(FindingId::RestoreKeepsOldAddress, message, hint))
}

/// Finding for present state that can't be read.
pub(super) fn unreadable(name: &str, reason: &str) -> Finding {
    let message = format!(
        "the current state cannot be read ({reason}), so its term, vote or latest entries may be newer than those in the backup"
    );
    let hint = "keep a copy of the directory. If the other servers are healthy, remove this server from the cluster and re-add it with an empty directory";
    guard(FindingId::RestoreCurrentStateUnreadable, message, hint).in_node(name)
}

/// One way in which a server would go back: from what it had, or another one of its cluster has, to
/// what it would have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Back {
    guard: FindingId,
    server: String,
    from: End,
    to: End,
}

/// The end of a server's state, as far as people know it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct End {
    block: Option<u64>,
    last_term: u64,
    index: u64,
    term: u64,
}

impl End {
    fn of(info: &NodeInfo, term: u64) -> End {
        let block = info.unsafe_head.as_ref().map(|head| head.number);
        End {
            block,
            last_term: info.last_term,
            index: info.last().unwrap_or(0),
            term,
        }
    }
}

/// What `server` would forget of what is known of its cluster: by its own state, where that is
/// `is_own`, or by another server's. Logs of others that never ran differ, and mean nothing yet.
pub(super) fn backwards(
    server: &str,
    known: &NodeInfo,
    is_own: bool,
    has_run: bool,
    after: &NodeInfo,
) -> Vec<Back> {
    // A term that its own log has was seen, even if the stable store doesn't say so any more.
    let term = if is_own {
        known.current_term.max(known.last_term)
    } else {
        known.current_term
    };
    let (from, to) = (End::of(known, term), End::of(after, after.current_term));
    let forgets = |vote: &&Vote| {
        let later = after.vote.as_ref().filter(|own| own.term >= vote.term);
        let is_other = |own: &Vote| is_own && own.term == vote.term && own != *vote;
        vote.term >= after.current_term && later.is_none_or(is_other)
    };
    let vote = known.vote.as_ref().filter(forgets).map(|vote| vote.term);
    let is_behind =
        (after.last_term, to.index) < (known.last_term, from.index) || to.index < from.index;
    let ways = [
        (
            FindingId::RestoreLowersTerm,
            (to.term < from.term).then_some(from),
        ),
        (
            FindingId::RestoreLosesVote,
            vote.map(|term| End { term, ..from }),
        ),
        (
            FindingId::RestoreLosesEntries,
            ((is_own || has_run) && is_behind).then_some(from),
        ),
    ];
    let back = |(guard, from): (_, Option<End>)| {
        Some(Back {
            guard,
            server: server.to_owned(),
            from: from?,
            to,
        })
    };
    ways.into_iter().filter_map(back).collect()
}

/// One guard for each way, whatever number of servers. Where all servers of the cluster go back
/// together, `is_whole`, nobody remembers their terms and votes: only the blocks count.
pub(super) fn back(all: &[Back], is_whole: bool) -> Vec<Finding> {
    let is_log = |back: &Back| back.guard == FindingId::RestoreLosesEntries;
    let ids = if is_whole && all.iter().any(is_log) {
        &[FindingId::RestoreLosesEntries][..]
    } else {
        &[
            FindingId::RestoreLowersTerm,
            FindingId::RestoreLosesVote,
            FindingId::RestoreLosesEntries,
        ]
    };
    let finding = |id: &FindingId| {
        let ways = || all.iter().filter(|back| back.guard == *id);
        let (from, to) = (
            ways().map(|back| back.from).max()?,
            ways().map(|back| back.to).max()?,
        );
        let mut servers: Vec<&str> = ways().map(|back| back.server.as_str()).collect();
        servers.dedup();
        let entry = |end: End| format!("log index {} (term {})", end.index, end.last_term);
        let (ways, consequence) = match (*id, from.block.zip(to.block)) {
            (FindingId::RestoreLowersTerm, _) => (
                format!("be rolled back from term {} to term {}", from.term, to.term),
                DOUBLE_VOTE,
            ),
            (FindingId::RestoreLosesVote, _) => (
                format!("lose the record of a vote in term {}", from.term),
                DOUBLE_VOTE,
            ),
            (_, Some((from, to))) if from > to => (
                format!("be rolled back from block {from} to block {to}"),
                if is_whole { CHAIN_AHEAD } else { ENTRIES_LOST },
            ),
            _ => (
                format!("be rolled back from {} to {}", entry(from), entry(to)),
                ENTRIES_LOST,
            ),
        };
        let finding = Finding::error(
            *id,
            format!("{} would {ways}. {consequence}", servers.join(", ")),
        );
        Some(if let [only] = servers.as_slice() {
            finding.in_node(only)
        } else {
            finding
        })
    };
    ids.iter().filter_map(finding).collect()
}

/// Whether these are the members of two clusters, or of one before and after all have changed.
pub(super) fn are_others(one: &ConfigurationAt, other: &ConfigurationAt) -> bool {
    let are_first = (one.index, other.index) == (Index(1), Index(1));
    !have_common_member(&one.configuration, &other.configuration)
        || (are_first && !one.configuration.has_same_members(&other.configuration))
}

/// The server `known` has other members than those that are restored, as on `server`.
pub(super) fn other_cluster(
    server: &str,
    known: &str,
    now: &Configuration,
    restored: &Configuration,
) -> Finding {
    let new = restored
        .servers
        .iter()
        .find(|server| !now.servers.contains(server));
    let such_as = new.map_or_else(String::new, |server| {
        format!(
            " (for example, the backup has {} at {})",
            server.id, server.address
        )
    });
    let message = format!(
        "the cluster members known to {known} differ from those in the backup{such_as}. The backup belongs to another cluster, or was created before a membership change"
    );
    let hint = "use a backup of this cluster, or map the backup's servers to this cluster's ids and addresses with --rename-server and --rename-address";
    guard(FindingId::RestoreOtherCluster, message, hint).in_node(server)
}

/// Some nodes of a cluster that has run would be what they were once, and the others not.
pub(super) fn alone(missing: &[String], names: &[&str]) -> Finding {
    let message = format!(
        "the restore includes {} but not {}, and the cluster has already been used. A restored server still votes although it has lost entries and votes, so together with another lagging server it can lose blocks or elect a second leader",
        names.join(", "),
        missing.join(", ")
    );
    let hint = "if the other servers are running, remove this server from the cluster and re-add it with an empty directory. If all disks are lost, pass the backups of all servers to `recover plan`";
    guard(FindingId::RestoreSingleServer, message, hint)
}

/// op-conductor looks for the directory by the server's id.
pub(super) fn names(name: &str, id: &str, node: Option<&Node>) -> Option<Finding> {
    let latest = node.and_then(Node::latest_configuration);
    let message = if name != id {
        format!("the directory would be named {name:?}, but the server's id is {id:?}")
    } else if latest
        .as_ref()
        .is_some_and(|at| at.configuration.server(name).is_none())
    {
        format!("no member of the cluster has the id {name:?}")
    } else {
        return None;
    };
    let message = message
        + ". op-conductor reads the directory that is named after --raft.server.id, and that id must be a member of the cluster";
    let hint =
        "pass a directory that is named after the server's id, or the parent of that directory";
    Some(guard(FindingId::RestoreDirectoryNameMismatch, message, hint).in_node(name))
}

/// Returns the safety check that refuses a backup with these findings, if any of them blocks a
/// restore.
pub(super) fn verification(findings: &[Finding]) -> Option<Finding> {
    let mut blockers = Validity::new(findings).restore_blockers();
    let first = blockers.next()?.id;
    let message = match blockers.count() {
        0 => format!("the backup fails verification with {first}"),
        1 => format!("the backup fails verification with {first} and 1 more error"),
        more => format!("the backup fails verification with {first} and {more} more errors"),
    };
    Some(guard(
        FindingId::RestoreBackupInvalid,
        message,
        "use a different backup, or run `explain ID` to learn about each finding",
    ))
}

/// A log whose beginning is nowhere.
pub(super) fn gap(findings: &[Finding]) -> Vec<Finding> {
    let hint = "use a backup that includes the snapshot. The Go version of op-conductor-init did not back up snapshots";
    let found = findings
        .iter()
        .filter(|finding| finding.is(FindingId::LogStartUncovered));
    found
        .map(|it| {
            it.place.node.iter().fold(
                guard(FindingId::RestoreLogStartUncovered, &it.message, hint),
                |it, id| it.in_node(id),
            )
        })
        .collect()
}

/// Voters of the latest configuration, in the backup or of now, that have no directory among
/// `names`.
pub(super) fn missing_voters(configurations: &[ConfigurationAt], names: &[&str]) -> Vec<String> {
    let latest = configurations.iter().max_by_key(|at| (at.term, at.index));
    let voters = latest
        .iter()
        .flat_map(|at| at.configuration.voters())
        .map(|voter| &voter.id);
    voters
        .filter(|id| !names.contains(&id.as_str()))
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::{HeadInfo, SnapshotInfo};
    use crate::raft::Suffrage;
    use crate::report::Severity;

    fn info(current_term: u64, vote: Option<u64>, last_index: u64, last_term: u64) -> NodeInfo {
        let vote = vote.map(|term| Vote {
            term,
            candidate: "a:1".to_owned(),
        });
        NodeInfo {
            current_term,
            vote,
            last_index: Some(last_index),
            last_term,
            ..NodeInfo::default()
        }
    }

    fn numbers_in(message: &str) -> Vec<u64> {
        message
            .split(|character: char| !character.is_ascii_digit())
            .filter_map(|digits| digits.parse().ok())
            .collect()
    }

    #[test]
    fn an_address_that_begins_with_a_dash_is_attached_to_its_flag() {
        let server = |id: &str| Server {
            suffrage: Suffrage::Voter,
            id: id.to_owned(),
            address: format!("{id}:1"),
        };
        let members: Configuration = ["a", "-b"].map(server).into_iter().collect();
        let rename = Rename {
            servers: Vec::new(),
            addresses: vec![("a:1".to_owned(), "x:1".to_owned())],
        };
        let hint = kept_addresses(&members, &rename).unwrap().hint.unwrap();
        assert!(
            hint.contains("--rename-address=-b:1=NEW")
                && hint.contains("--rename-address=-b:1=-b:1"),
            "{hint}"
        );
    }

    fn ways(known: &NodeInfo, is_own: bool, has_run: bool, after: &NodeInfo) -> Vec<&'static str> {
        backwards("a", known, is_own, has_run, after)
            .iter()
            .map(|back| back.guard.code())
            .collect()
    }

    #[test]
    fn each_way_back_has_its_guard() {
        let ids = |now: &NodeInfo, after: &NodeInfo| ways(now, true, true, after);
        let now = info(5, Some(5), 100, 5);
        assert_eq!(ids(&now, &now), [""; 0]);
        assert_eq!(
            ids(&now, &info(6, None, 101, 6)),
            [""; 0],
            "forward, where the old vote counts no more"
        );
        assert_eq!(
            ids(&now, &info(4, Some(4), 100, 5)),
            ["GUARD-002", "GUARD-003"]
        );
        assert_eq!(ids(&now, &info(5, None, 100, 5)), ["GUARD-003"]);
        assert_eq!(ids(&now, &info(5, Some(5), 99, 5)), ["GUARD-004"]);
        assert_eq!(ids(&now, &info(5, Some(5), 100, 4)), ["GUARD-004"]);
        assert_eq!(
            ids(&info(0, None, 100, 5), &info(4, None, 100, 5)),
            ["GUARD-002"],
            "a log's term is a lower bound"
        );
        let mut other = now.clone();
        other.vote = Some(Vote {
            term: 5,
            candidate: "b:1".to_owned(),
        });
        assert_eq!(
            ids(&now, &other),
            ["GUARD-003"],
            "another candidate of the same term"
        );
    }

    #[test]
    fn what_another_server_knows_has_its_guards_once_that_has_run() {
        let peer = info(5, Some(5), 100, 5);
        let ids = |has_run, after: &NodeInfo| ways(&peer, false, has_run, after);
        assert_eq!(ids(true, &peer), [""; 0]);
        assert_eq!(
            ids(true, &info(6, None, 101, 6)),
            [""; 0],
            "forward, where the old vote counts no more"
        );
        assert_eq!(
            ids(true, &info(4, Some(4), 100, 5)),
            ["GUARD-002", "GUARD-003"]
        );
        assert_eq!(ids(true, &info(5, None, 100, 5)), ["GUARD-003"]);
        assert_eq!(ids(true, &info(5, Some(4), 100, 5)), ["GUARD-003"]);
        assert_eq!(ids(true, &info(5, Some(5), 99, 5)), ["GUARD-004"]);
        assert_eq!(
            ids(false, &info(5, Some(5), 99, 5)),
            [""; 0],
            "logs of generated servers differ"
        );
    }

    #[test]
    fn all_servers_that_go_back_together_are_one_guard_in_blocks() {
        let at = |term, index, number| {
            let unsafe_head = Some(HeadInfo {
                number,
                hash: String::new(),
            });
            NodeInfo {
                unsafe_head,
                ..info(term, Some(term), index, term)
            }
        };
        let backs = ["a", "b"]
            .map(|id| backwards(id, &at(5, 90, 185), true, true, &at(4, 61, 157)))
            .concat();
        let found = |is_whole| {
            back(&backs, is_whole)
                .into_iter()
                .map(|it| (it.id, it.message))
                .collect::<Vec<_>>()
        };
        let [(id, message)] = &found(true)[..] else {
            panic!("{:?}", found(true))
        };
        assert_eq!((*id, numbers_in(message)), ("GUARD-004", vec![185, 157]));
        assert!(
            message.contains("a, b") && message.contains(CHAIN_AHEAD),
            "{message}"
        );
        assert_eq!(
            found(false).iter().map(|(id, _)| *id).collect::<Vec<_>>(),
            ["GUARD-002", "GUARD-003", "GUARD-004"]
        );
    }

    #[test]
    fn an_address_that_was_forgotten_among_new_ones_is_refused() {
        let server = |id: &str| Server {
            suffrage: Suffrage::Voter,
            id: id.to_owned(),
            address: format!("{id}:1"),
        };
        let members: Configuration = ["a", "b", "c"].map(server).into_iter().collect();
        let found = |ids: &[&str]| {
            let addresses = ids
                .iter()
                .map(|id| (format!("{id}:1"), format!("new-{id}:1")))
                .collect();
            kept_addresses(
                &members,
                &Rename {
                    servers: Vec::new(),
                    addresses,
                },
            )
            .map(|guard| guard.message)
        };
        assert_eq!((found(&[]), found(&["a", "b", "c"])), (None, None));
        assert_eq!(found(&["a"]), None, "one machine has moved");
        assert!(
            found(&["a", "b"])
                .is_some_and(|message| message.contains("c:1") && !message.contains("a:1"))
        );
        let same = ["a", "b", "c"].map(|id| {
            (
                format!("{id}:1"),
                format!("{id}:{}", u8::from(id == "c") + 1),
            )
        });
        let named = Rename {
            servers: Vec::new(),
            addresses: same.to_vec(),
        };
        assert_eq!(kept_addresses(&members, &named), None, "it was named");
    }

    #[test]
    fn a_log_reaches_as_far_as_its_newest_snapshot() {
        let mut now = info(5, None, 5, 5);
        now.snapshots = vec![SnapshotInfo {
            id: "5-9-1".to_owned(),
            index: 9,
            term: 5,
            size: 1,
        }];
        assert_eq!(ways(&now, true, true, &info(5, None, 9, 5)), [""; 0]);
        let found = back(
            &backwards("a", &now, true, true, &info(5, None, 8, 5)),
            false,
        );
        assert_eq!(numbers_in(&found[0].message), [9, 5, 8, 5]);
    }

    #[test]
    fn errors_of_a_backup_are_counted_and_a_gap_is_none_of_them() {
        let error = |id| Finding::new(id, Severity::Error, "made up");
        let message = |ids: &[&'static str]| {
            let warning = Finding::warning(FindingId::BackupFileUnlisted, "made up");
            let findings: Vec<Finding> = ids.iter().map(|id| error(id)).chain([warning]).collect();
            verification(&findings).map(|guard| numbers_in(&guard.message))
        };
        assert_eq!(message(&[]), None);
        assert_eq!(message(&["RAFT-015"]), None, "it has a guard of its own");
        assert_eq!(
            message(&["BOLT-002", "RAFT-015"]),
            Some(vec![2]),
            "only the number of BOLT-002"
        );
        assert_eq!(message(&["BOLT-002", "RAFT-002"]), Some(vec![2, 1]));
        assert_eq!(
            message(&["BOLT-002", "RAFT-002", "RAFT-008"]),
            Some(vec![2, 2])
        );
    }
}
