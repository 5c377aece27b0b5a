//! Guards against a restore that would be worse than none. Each is a finding that can be allowed, one by one.

use std::sync::Arc;

use super::new_names::NewNames;
use crate::backup::{NodeInfo, Vote};
use crate::cluster::have_common_member;
use crate::raft::{Configuration, ConfigurationAt, Index, Server};
use crate::report::{Finding, FindingId};
use crate::state::{Node, Validity, dir};

use super::rename::Rename;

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

const TWICE: &str =
    "a server could vote a second time in a term that it no longer remembers, and elect a second leader";
const LOST: &str = "what was confirmed since is lost as soon as servers without it elect a leader";
const GONE_ON: &str = "the chain has gone on, so nobody would sequence";

fn guard(id: FindingId, message: impl Into<String>, hint: impl Into<String>) -> Finding {
    Finding::error(id, message).hint(hint)
}

/// A node runs.
pub(super) fn locked(path: &std::path::Path) -> Finding {
    let why = "op-conductor is running, and would go on writing to the files that are moved away";
    guard(FindingId::RestoreServerRunning, format!("{} is locked: {why}", path.display()), "stop the server first")
}

/// Another process has its databases, whether they are still there or not.
pub(super) fn in_use(error: &dir::Error) -> Finding {
    guard(FindingId::RestoreServerRunning, error.to_string(), error.hint().unwrap_or_default())
}

/// It would not fit.
pub(super) fn space(path: &std::path::Path, needed: u64, free: u64) -> Finding {
    let message = format!("{}: the restore needs {needed} bytes of free space, and there are {free}", path.display());
    guard(
        FindingId::RestoreNoFreeSpace,
        message,
        "free some space, or remove what an earlier restore kept in .replaced-<time>",
    )
}

/// Refuses an undo because these servers have changed since the replacement.
pub(super) fn ran_since(servers: &[&str]) -> Finding {
    let message = format!(
        "{} ran since this state was replaced, or the files were modified: the undo may drop votes and committed entries",
        servers.join(", ")
    );
    Finding::error(FindingId::RestoreLosesEntries, message)
}

/// Refuses an undo that would remove the state of a server, if that state may have been used.
pub(super) fn state_removed(id: &str) -> Finding {
    let message = format!("{id} had no state before the replacement, so the undo would remove its present state");
    Finding::error(FindingId::RestoreLosesEntries, message).in_node(id)
}

/// Refuses an undo because these files of a server's old state are no longer as they were.
pub(super) fn old_state_incomplete(id: &str, paths: &[String]) -> Finding {
    let message = format!(
        "the old state cannot be restored exactly, because files are missing or have changed: {}",
        paths.join(", ")
    );
    guard(FindingId::RestoreBackupInvalid, message, "put the files back, or restore a backup").in_node(id)
}

/// Refuses an undo because the record of the replacement cannot be used.
pub(super) fn invalid_record(reason: &str) -> Finding {
    let message =
        format!("the record of the replacement is invalid, so the old state may not be restored exactly: {reason}");
    guard(FindingId::RestoreBackupInvalid, message, "check with --dry-run which files would be restored")
}

/// Most members get new addresses and others, which nobody named, keep theirs. When most keep theirs, a machine has moved.
pub(super) fn kept_addresses(members: &Configuration, rename: &Rename) -> Option<Finding> {
    let (renamed, kept): (Vec<&Arc<Server>>, Vec<&Arc<Server>>) =
        members.servers.iter().partition(|server| rename.address(&server.address).is_some());
    let first = kept.first().filter(|_| renamed.len() >= kept.len())?;
    let names: Vec<String> = kept.iter().map(|server| format!("{} ({})", server.id, server.address)).collect();
    let message = format!(
        "others get new addresses, and {} would keep the old: the restored servers would reach whatever server is there, ask it for votes, and overwrite its log",
        names.join(", ")
    );
    let hint = format!(
        "--rename-address {0}=NEW; only if the server there belongs to the restored cluster: --rename-address {0}={0}, or --allow GUARD-012",
        first.address
    );
    Some(guard(FindingId::RestoreKeepsOldAddress, message, hint))
}

/// Finding for present state that can't be read.
pub(super) fn unreadable(name: &str, reason: &str) -> Finding {
    let message = format!(
        "what is there can't be read ({reason}): its term, its vote or its last entries are unknown, and may be newer than the backup's"
    );
    let hint = "keep a copy of the directory; if the other servers are intact, remove this one from the cluster and add it again with an empty directory";
    guard(FindingId::RestoreCurrentStateUnreadable, message, hint).in_node(name)
}

/// One way in which a server would go back: from what it had, or another one of its cluster has, to what it would have.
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
        End { block, last_term: info.last_term, index: info.last().unwrap_or(0), term }
    }
}

/// What `server` would forget of what is known of its cluster: by its own state, where that is `is_own`, or by another server's. Logs of
/// others that never ran differ, and mean nothing yet.
pub(super) fn backwards(server: &str, known: &NodeInfo, is_own: bool, has_run: bool, after: &NodeInfo) -> Vec<Back> {
    // A term that its own log has was seen, even if the stable store doesn't say so any more.
    let term = if is_own { known.current_term.max(known.last_term) } else { known.current_term };
    let (from, to) = (End::of(known, term), End::of(after, after.current_term));
    let forgets = |vote: &&Vote| {
        let later = after.vote.as_ref().filter(|own| own.term >= vote.term);
        let is_other = |own: &Vote| is_own && own.term == vote.term && own != *vote;
        vote.term >= after.current_term && later.is_none_or(is_other)
    };
    let vote = known.vote.as_ref().filter(forgets).map(|vote| vote.term);
    let is_behind = (after.last_term, to.index) < (known.last_term, from.index) || to.index < from.index;
    let ways = [
        (FindingId::RestoreLowersTerm, (to.term < from.term).then_some(from)),
        (FindingId::RestoreLosesVote, vote.map(|term| End { term, ..from })),
        (FindingId::RestoreLosesEntries, ((is_own || has_run) && is_behind).then_some(from)),
    ];
    let back = |(guard, from): (_, Option<End>)| Some(Back { guard, server: server.to_owned(), from: from?, to });
    ways.into_iter().filter_map(back).collect()
}

/// One guard for each way, whatever number of servers. Where all servers of the cluster go back together, `is_whole`, nobody remembers their
/// terms and votes: only the blocks count.
pub(super) fn back(all: &[Back], is_whole: bool) -> Vec<Finding> {
    let is_log = |back: &Back| back.guard == FindingId::RestoreLosesEntries;
    let ids = if is_whole && all.iter().any(is_log) {
        &[FindingId::RestoreLosesEntries][..]
    } else {
        &[FindingId::RestoreLowersTerm, FindingId::RestoreLosesVote, FindingId::RestoreLosesEntries]
    };
    let finding = |id: &FindingId| {
        let ways = || all.iter().filter(|back| back.guard == *id);
        let (from, to) = (ways().map(|back| back.from).max()?, ways().map(|back| back.to).max()?);
        let mut servers: Vec<&str> = ways().map(|back| back.server.as_str()).collect();
        servers.dedup();
        let entry = |end: End| format!("entry {} of term {}", end.index, end.last_term);
        let (ways, consequence) = match (*id, from.block.zip(to.block)) {
            (FindingId::RestoreLowersTerm, _) => (format!("go back from term {} to {}", from.term, to.term), TWICE),
            (FindingId::RestoreLosesVote, _) => (format!("forget a vote of term {}", from.term), TWICE),
            (_, Some((from, to))) if from > to => {
                (format!("go back from block {from} to {to}"), if is_whole { GONE_ON } else { LOST })
            }
            _ => (format!("go back from {} to {}", entry(from), entry(to)), LOST),
        };
        let finding = Finding::error(*id, format!("{} would {ways}: {consequence}", servers.join(", ")));
        Some(if let [only] = servers.as_slice() { finding.in_node(only) } else { finding })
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
pub(super) fn other_cluster(server: &str, known: &str, now: &Configuration, restored: &Configuration) -> Finding {
    let new = restored.servers.iter().find(|server| !now.servers.contains(server));
    let such_as = new.map_or_else(String::new, |server| format!(", such as {} at {}", server.id, server.address));
    let message = format!(
        "{known} has other members now than the backup{such_as}: that is of another cluster, or from before the members changed"
    );
    let hint = "take a backup of this cluster; or give the restored servers the names that are here, with --rename-server and --rename-address";
    guard(FindingId::RestoreOtherCluster, message, hint).in_node(server)
}

/// Some nodes of a cluster that has run would be what they were once, and the others not.
pub(super) fn alone(missing: &[String], names: &[&str]) -> Finding {
    let message = format!(
        "this restores {}, but not {}, of a cluster that has run: a server that forgets entries and votes still votes, and together with another one that is behind it can lose blocks or elect a second leader",
        names.join(", "),
        missing.join(", ")
    );
    let hint = "where others run, remove this one from the cluster and add it again with an empty directory; where all disks are lost, `recover plan` takes the backups of all servers together";
    guard(FindingId::RestoreSingleServer, message, hint)
}

/// op-conductor looks for the directory by the server's id.
pub(super) fn names(name: &str, id: &str, node: Option<&Node>) -> Option<Finding> {
    let latest = node.and_then(Node::latest_configuration);
    let message = if name != id {
        format!("the directory would be {name:?}, but the server is {id:?}")
    } else if latest.as_ref().is_some_and(|at| at.configuration.server(name).is_none()) {
        format!("no member of the cluster has the id {name:?}")
    } else {
        return None;
    };
    let message =
        message + ": op-conductor uses the directory named by --raft.server.id, and is not a member under another id";
    let hint = "pass a directory that ends in the server's id, or its parent";
    Some(guard(FindingId::RestoreDirectoryNameMismatch, message, hint).in_node(name))
}

/// Returns the safety check that refuses a backup with these findings, if any of them blocks a restore.
pub(super) fn verification(findings: &[Finding]) -> Option<Finding> {
    let mut blockers = Validity::new(findings).restore_blockers();
    let first = blockers.next()?.id;
    let message = match blockers.count() {
        0 => format!("the backup fails verification: {first}"),
        1 => format!("the backup fails verification: {first} and one more error"),
        more => format!("the backup fails verification: {first} and {more} more errors"),
    };
    Some(guard(FindingId::RestoreBackupInvalid, message, "use another backup, or run `explain ID` for each finding"))
}

/// A log whose beginning is nowhere.
pub(super) fn gap(findings: &[Finding]) -> Vec<Finding> {
    let hint = "take a backup that has the snapshot too: the Go tool made backups without it";
    let found = findings.iter().filter(|finding| finding.is(FindingId::LogStartUncovered));
    found
        .map(|it| {
            it.place
                .node
                .iter()
                .fold(guard(FindingId::RestoreLogStartUncovered, &it.message, hint), |it, id| it.in_node(id))
        })
        .collect()
}

/// Voters of the latest configuration, in the backup or of now, that have no directory among `names`.
pub(super) fn missing_voters(configurations: &[ConfigurationAt], names: &[&str]) -> Vec<String> {
    let latest = configurations.iter().max_by_key(|at| (at.term, at.index));
    let voters = latest.iter().flat_map(|at| at.configuration.voters()).map(|voter| &voter.id);
    voters.filter(|id| !names.contains(&id.as_str())).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::{HeadInfo, SnapshotInfo};
    use crate::raft::Suffrage;
    use crate::report::Severity;

    fn info(current_term: u64, vote: Option<u64>, last_index: u64, last_term: u64) -> NodeInfo {
        let vote = vote.map(|term| Vote { term, candidate: "a:1".to_owned() });
        NodeInfo { current_term, vote, last_index: Some(last_index), last_term, ..NodeInfo::default() }
    }

    fn ways(known: &NodeInfo, is_own: bool, has_run: bool, after: &NodeInfo) -> Vec<&'static str> {
        backwards("a", known, is_own, has_run, after).iter().map(|back| back.guard.code()).collect()
    }

    #[test]
    fn each_way_back_has_its_guard() {
        let ids = |now: &NodeInfo, after: &NodeInfo| ways(now, true, true, after);
        let now = info(5, Some(5), 100, 5);
        assert_eq!(ids(&now, &now), [""; 0]);
        assert_eq!(ids(&now, &info(6, None, 101, 6)), [""; 0], "forward, where the old vote counts no more");
        assert_eq!(ids(&now, &info(4, Some(4), 100, 5)), ["GUARD-002", "GUARD-003"]);
        assert_eq!(ids(&now, &info(5, None, 100, 5)), ["GUARD-003"]);
        assert_eq!(ids(&now, &info(5, Some(5), 99, 5)), ["GUARD-004"]);
        assert_eq!(ids(&now, &info(5, Some(5), 100, 4)), ["GUARD-004"]);
        assert_eq!(ids(&info(0, None, 100, 5), &info(4, None, 100, 5)), ["GUARD-002"], "a log's term is a lower bound");
        let mut other = now.clone();
        other.vote = Some(Vote { term: 5, candidate: "b:1".to_owned() });
        assert_eq!(ids(&now, &other), ["GUARD-003"], "another candidate of the same term");
    }

    #[test]
    fn what_another_server_knows_has_its_guards_once_that_has_run() {
        let peer = info(5, Some(5), 100, 5);
        let ids = |has_run, after: &NodeInfo| ways(&peer, false, has_run, after);
        assert_eq!(ids(true, &peer), [""; 0]);
        assert_eq!(ids(true, &info(6, None, 101, 6)), [""; 0], "forward, where the old vote counts no more");
        assert_eq!(ids(true, &info(4, Some(4), 100, 5)), ["GUARD-002", "GUARD-003"]);
        assert_eq!(ids(true, &info(5, None, 100, 5)), ["GUARD-003"]);
        assert_eq!(ids(true, &info(5, Some(4), 100, 5)), ["GUARD-003"]);
        assert_eq!(ids(true, &info(5, Some(5), 99, 5)), ["GUARD-004"]);
        assert_eq!(ids(false, &info(5, Some(5), 99, 5)), [""; 0], "logs of generated servers differ");
    }

    #[test]
    fn all_servers_that_go_back_together_are_one_guard_in_blocks() {
        let at = |term, index, number| {
            let unsafe_head = Some(HeadInfo { number, hash: String::new() });
            NodeInfo { unsafe_head, ..info(term, Some(term), index, term) }
        };
        let backs = ["a", "b"].map(|id| backwards(id, &at(5, 90, 185), true, true, &at(4, 61, 157))).concat();
        let found = |is_whole| back(&backs, is_whole).into_iter().map(|it| (it.id, it.message)).collect::<Vec<_>>();
        let message = "a, b would go back from block 185 to 157: the chain has gone on, so nobody would sequence";
        assert_eq!(found(true), [("GUARD-004", message.to_owned())]);
        assert_eq!(found(false).iter().map(|(id, _)| *id).collect::<Vec<_>>(), ["GUARD-002", "GUARD-003", "GUARD-004"]);
    }

    #[test]
    fn an_address_that_was_forgotten_among_new_ones_is_refused() {
        let server = |id: &str| Server { suffrage: Suffrage::Voter, id: id.to_owned(), address: format!("{id}:1") };
        let members: Configuration = ["a", "b", "c"].map(server).into_iter().collect();
        let found = |ids: &[&str]| {
            let addresses = ids.iter().map(|id| (format!("{id}:1"), format!("new-{id}:1"))).collect();
            kept_addresses(&members, &Rename { servers: Vec::new(), addresses }).map(|guard| guard.message)
        };
        assert_eq!((found(&[]), found(&["a", "b", "c"])), (None, None));
        assert_eq!(found(&["a"]), None, "one machine has moved");
        assert!(found(&["a", "b"]).is_some_and(|message| message.contains("c (c:1) would keep")));
        let same = ["a", "b", "c"].map(|id| (format!("{id}:1"), format!("{id}:{}", u8::from(id == "c") + 1)));
        let named = Rename { servers: Vec::new(), addresses: same.to_vec() };
        assert_eq!(kept_addresses(&members, &named), None, "it was named");
    }

    #[test]
    fn a_log_reaches_as_far_as_its_newest_snapshot() {
        let mut now = info(5, None, 5, 5);
        now.snapshots = vec![SnapshotInfo { id: "5-9-1".to_owned(), index: 9, term: 5, size: 1 }];
        assert_eq!(ways(&now, true, true, &info(5, None, 9, 5)), [""; 0]);
        let found = back(&backwards("a", &now, true, true, &info(5, None, 8, 5)), false);
        assert!(
            found[0].message.starts_with("a would go back from entry 9 of term 5 to entry 8 of term 5: "),
            "{found:?}"
        );
    }

    #[test]
    fn errors_of_a_backup_are_counted_and_a_gap_is_none_of_them() {
        let error = |id| Finding::new(id, Severity::Error, "made up");
        let message = |ids: &[&'static str]| {
            let warning = Finding::warning(FindingId::BackupFileUnlisted, "made up");
            let findings: Vec<Finding> = ids.iter().map(|id| error(id)).chain([warning]).collect();
            verification(&findings).map(|guard| guard.message)
        };
        let fails = |more: &str| Some(format!("the backup fails verification: BOLT-002{more}"));
        assert_eq!(message(&[]), None);
        assert_eq!(message(&["RAFT-015"]), None, "it has a guard of its own");
        assert_eq!(message(&["BOLT-002", "RAFT-015"]), fails(""));
        assert_eq!(message(&["BOLT-002", "RAFT-002"]), fails(" and one more error"));
        assert_eq!(message(&["BOLT-002", "RAFT-002", "RAFT-008"]), fails(" and 2 more errors"));
    }
}
