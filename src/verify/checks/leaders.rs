//! Whether the servers agree with those who led them, and can follow the next one.

use crate::cluster::is_own_machine;
use crate::raft::{Configuration, Index, StableState};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::verify::cluster::{Elected, ahead, elected};
use crate::verify::history::History;
use crate::verify::outlook::{Rival, rivals};

/// Reports leaders without any entry of the term in which others have some from them: a leader
/// stores an entry before it sends it, and nobody cuts its log before the next term.
/// (hashicorp/raft raft.go dispatchLogs)
pub(in crate::verify) fn short_logs(nodes: &[Node], findings: &mut Vec<Finding>) {
    for Elected { id, term, newest } in elected(nodes) {
        let is_short = |node: &&Node| {
            let is_current = node
                .known_stable()
                .is_some_and(|stable| stable.term() == term);
            node.id == id && node.known_log().is_some() && is_current && node.last().1 < term
        };
        let Some(node) = nodes.iter().find(is_short) else {
            continue;
        };
        let message = format!(
            "this server was the leader of term {term}, and server {} has entry {} of that term, but this log ends at entry \
             {} of term {}. A leader stores each entry before it replicates it, so this log is outdated",
            newest.id,
            newest.last().0,
            node.last().0,
            node.last().1
        );
        let hint = "if this directory is a copy, copy it again with `backup`. Otherwise, remove and re-add the server";
        findings.push(
            Finding::error(FindingId::LeaderEntryMissing, message)
                .in_node(&node.id)
                .in_file(LOG_FILE)
                .hint(hint),
        );
    }
}

/// Reports servers that can lead while another one leads, each elected by its own members.
pub(in crate::verify) fn two_at_once(nodes: &[Node], findings: &mut Vec<Finding>) {
    for [
        Rival {
            id,
            voters,
            members,
        },
        newest,
    ] in rivals(nodes)
    {
        let message = format!(
            "the servers form two clusters that can each elect a leader. This server can win with the votes of {0} \
             (configuration at index {members}), and {2} can win with the votes of {1} (configuration at index {3})",
            voters.join(", "),
            newest.voters.join(", "),
            newest.id,
            newest.members
        );
        findings.push(
            Finding::error(FindingId::ConfigurationsDiffer, message)
                .in_node(&id)
                .at_index(members.0),
        );
    }
}

/// Reports votes for an address that means another machine on each server. Voters can't tell two
/// such candidates apart, and vote for both. (hashicorp/raft raft.go requestVote)
pub(in crate::verify) fn votes_for_own_machine(
    nodes: &[Node],
    members: &Configuration,
    findings: &mut Vec<Finding>,
) {
    let is_member = |address: &str| {
        members
            .servers
            .iter()
            .any(|server| server.address == address)
    };
    for node in nodes.iter().filter(|_| members.voters().count() > 1) {
        let Some((term, address)) = node.known_stable().and_then(StableState::vote) else {
            continue;
        };
        if is_member(&address) || !is_own_machine(&address) {
            continue;
        }
        let message = format!(
            "in term {term}, this server voted for {address}, which refers to a different host on each server. If \
             two servers advertise this address, both can become the leader in one term, and blocks can be lost"
        );
        let hint = "on every host, make --consensus.advertised resolve to the address that the other servers use. Check \
             /etc/hosts";
        findings.push(
            Finding::warning(FindingId::VotesForLocalAddress, message)
                .in_node(&node.id)
                .in_file(STABLE_FILE)
                .hint(hint),
        );
    }
}

/// Reports servers whose log diverges from the newest one right after their snapshot. A follower
/// looks up the entry before the ones that it receives in its log, not in its snapshot, and has
/// truncated that entry; a leader sends its snapshot only for entries that it has truncated itself.
/// So they never agree. (hashicorp/raft raft.go appendEntries, replication.go setupAppendEntries)
pub(in crate::verify) fn cannot_follow(
    nodes: &[Node],
    histories: &[History],
    findings: &mut Vec<Finding>,
) {
    let Some(newest) = ahead(nodes) else { return };
    let Some(position) = nodes.iter().position(|node| node.id == newest.id) else {
        return;
    };
    for (node, history) in nodes
        .iter()
        .zip(histories)
        .filter(|(node, _)| node.id != newest.id)
    {
        let first = |node: &Node| {
            node.known_log()
                .and_then(|log| log.first)
                .map(|(index, _)| index)
        };
        let (Some(mine), Some(theirs)) = (first(node), first(newest)) else {
            continue;
        };
        let matched = histories[position].matched(newest, history, node);
        if mine > Index(1) && matched < mine && theirs.0 <= matched.0.saturating_add(1) {
            let message = format!(
                "the log starts at index {mine} and diverges from the log of server {} at that index. Raft needs the preceding entry \
                 to repair the log, so this server cannot replicate from a leader that has the other log",
                newest.id
            );
            let finding = Finding::warning(FindingId::LogUnrepairable, message);
            findings.push(finding.in_node(&node.id).at_index(mine.0));
        }
    }
}
