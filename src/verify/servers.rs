//! Whether the servers' directories belong to one cluster, and none was rolled back alone.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use super::history::History;
use super::witness::{Proof, Votes};
use crate::raft::{Configuration, ConfigurationAt, Index, StableState, Term};
use crate::report::{Finding, FindingId, Severity};
use crate::state::dir::STABLE_FILE;
use crate::state::{Node, is_beyond, stable_state};

/// Maximum number of members without a directory that are named, each in a finding; more are
/// counted.
const MOST_ABSENT: usize = 100;

/// `all` are the ids of the directories that are here, also of other clusters.
pub(super) fn check(
    nodes: &[Node],
    histories: &[History],
    all: &HashSet<&str>,
    findings: &mut Vec<Finding>,
) {
    untouched(nodes, findings);
    forgotten_candidacies(nodes, histories, findings);
    absent(nodes, all, findings);
}

/// Whether some servers have run and others are as they were generated.
fn untouched(nodes: &[Node], findings: &mut Vec<Finding>) {
    let Some(ran) = nodes
        .iter()
        .find(|node| node.has_run() || node.is_recovered())
    else {
        return;
    };
    let generated = nodes
        .iter()
        .filter(|node| node.is_untouched())
        .map(|node| (node, ran));
    let recovered = nodes.iter().filter(|node| node.is_recovered());
    for (node, ran) in
        generated.chain(recovered.filter_map(|node| Some((node, gone_on(node, nodes)?))))
    {
        findings.extend(unused_state_finding(node, ran, nodes));
    }
}

/// Returns the finding about `node`, whose state has never been used, given that `used` has run.
fn unused_state_finding(node: &Node, used: &Node, nodes: &[Node]) -> Option<Finding> {
    let origin = if node.is_recovered() {
        "recovered"
    } else {
        "generated"
    };
    let subject = format!("this server's {origin} state has never been used");
    let other = &used.id;

    if nothing_depends_on(node, nodes) {
        // A server that was removed has a finding of its own.
        members_of(nodes).server(&node.id)?;
        let message = format!(
            "{subject}, and the log of server {other} starts with the same entries. It is safe to start this server, \
             because the leader will send it the missing entries"
        );
        return Some(Finding::note(FindingId::FreshServerInUsedCluster, message).in_node(&node.id));
    }

    let (message, hint) = if node.is_recovered() && members_of([node]).server(other).is_none() {
        let message = format!(
            "{subject}, and server {other}, which the recovery removed, still has its old state. The removed servers could \
             elect a second leader"
        );
        (
            message,
            "do not start the removed servers, and move their directories away",
        )
    } else if node.is_recovered() && rank(used) < rank(node) {
        let message = format!(
            "{subject}, and server {other} still has different state. Either the recovery is incomplete, or the other \
             servers kept running and the entries that they committed since would be lost"
        );
        (
            message,
            "apply the plan to the other servers. If they have run since it was created, create a new plan",
        )
    } else {
        let message = format!(
            "{subject}, but server {other} has already run. If this server ran earlier, it has lost votes and committed \
             entries, and could help to elect a leader that lacks those entries"
        );
        (
            message,
            "start this server on this state only if it has never run since the state was first written",
        )
    };
    Some(
        Finding::error(FindingId::FreshServerInUsedCluster, message)
            .in_node(&node.id)
            .hint(hint),
    )
}

/// Whether a server that never ran is safe to start beside those that have: a quorum of the others
/// has all entries and the newest term, and their log begins with its first entries. So it is with
/// the old sequencer of a chain whose new servers have taken over, and with a server that is
/// started last after a recovery.
fn nothing_depends_on(node: &Node, nodes: &[Node]) -> bool {
    let Some(newest) = ahead(nodes.iter().filter(|node| node.has_run())) else {
        return false;
    };
    let members = members_of(nodes.iter().filter(|node| node.has_run()));
    let has_all = |other: &&Node| {
        let term = |node: &Node| node.known_stable().map(StableState::term);
        other.has_run() && other.last() == newest.last() && term(other) == term(newest)
    };
    // Logs that end alike are one log, and some have cut their beginning off.
    let begins_with_it = nodes
        .iter()
        .filter(has_all)
        .any(|other| begins_alike(node, other));
    // Whoever led has run, and has forgotten it.
    let own = node.seen_term();
    let has_led = nodes
        .iter()
        .filter_map(vote_of)
        .any(|(id, term)| id == node.id && Some(term) > own);
    // With entries of a later term than theirs, it would lead, and take theirs away.
    node.is_planned()
        && rank(node) < rank(newest)
        && !has_led
        && begins_with_it
        && usable(nodes.iter().filter(has_all), &members).len() >= members.quorum()
}

/// Whether both logs begin with the same generated members.
pub(super) fn begins_alike(node: &Node, other: &Node) -> bool {
    other.log.first == node.log.first
        && other.log.first_configuration == node.log.first_configuration
        && other
            .log
            .first_configuration
            .as_ref()
            .is_some_and(|at| Some((at.index, at.term)) == other.log.first)
}

/// The newest server that has run on without what was recovered for `node`: from there, since a
/// recovery is above all that it was made from, or on the state from before, as a quorum that was
/// not replaced. Voters that are not here may be part of that.
fn gone_on<'a>(node: &Node, nodes: &'a [Node]) -> Option<&'a Node> {
    let ran: Vec<&Node> = nodes.iter().filter(|node| node.has_run()).collect();
    let newest = ahead(ran.iter().copied())?;
    let is_quorum = || {
        let members = members_of(ran.iter().copied());
        let absent = members
            .voters()
            .filter(|voter| nodes.iter().all(|node| node.id != voter.id))
            .count();
        usable(ran.iter().copied(), &members).len() + absent >= members.quorum()
    };
    (ran.iter().any(|ran| went_on_after(ran, node)) || is_quorum()).then_some(newest)
}

/// Whether `ran` has entries from after the plan of what was `recovered`.
pub(super) fn went_on_after(ran: &Node, recovered: &Node) -> bool {
    let planned = recovered
        .snapshots
        .listed
        .first()
        .map(|meta| (meta.index, meta.term));
    rank(ran) > rank(recovered) || planned.is_none_or(|planned| is_beyond(ran.last(), planned))
}

/// Adds a finding for each member that has no directory here.
fn absent(nodes: &[Node], ids: &HashSet<&str>, findings: &mut Vec<Finding>) {
    let members = members_of(nodes);
    let absent: Vec<&str> = members
        .servers
        .iter()
        .map(|server| server.id.as_str())
        .filter(|id| !ids.contains(id))
        .collect();
    for id in absent.iter().take(MOST_ABSENT) {
        let message = "this member was not checked because its directory was not found";
        findings.push(Finding::note(FindingId::MembersNotChecked, message).in_node(id));
    }
    if let Some(more @ 1..) = absent.len().checked_sub(MOST_ABSENT) {
        let message = if more == 1 {
            "1 more member was not checked because its directory was not found".to_owned()
        } else {
            format!("{more} more members were not checked because their directories were not found")
        };
        findings.push(Finding::note(FindingId::MembersNotChecked, message));
    }
}

/// Whether a server has forgotten a term in which another server voted for it.
fn forgotten_candidacies(nodes: &[Node], histories: &[History], findings: &mut Vec<Finding>) {
    let proofs: Vec<Proof<'_>> = nodes.iter().filter_map(Proof::of).collect();
    let votes = Votes::of(&proofs);
    for Proof {
        id, term: stored, ..
    } in &proofs
    {
        let Some((latest, voters)) = votes.forgotten(id, *stored) else {
            continue;
        };
        // Added again after a removal, a server starts empty.
        let was_removed =
            |at: &ConfigurationAt| at.term >= latest && at.configuration.server(id).is_none();
        if histories
            .iter()
            .any(|history| history.configurations().iter().any(was_removed))
        {
            continue;
        }
        // A running node may have moved on since it was read.
        let path = nodes
            .iter()
            .find(|node| node.id == *id && node.planned_term().is_none())
            .map(|node| &node.path);
        if path.is_some_and(|path| stable_state(path).is_ok_and(|stable| stable.term() >= latest)) {
            continue;
        }
        let message = format!(
            "CurrentTerm is {stored}, but {} voted for this server in term {latest}. Unless another server had this \
             address at the time, this server was rolled back and could vote or become the leader twice in one term",
            voters.join(", ")
        );
        findings.push(
            Finding::error(FindingId::CandidacyLost, message)
                .in_node(id)
                .in_file(STABLE_FILE),
        );
    }
}

/// The id of the candidate that `voter` recorded a vote for, and the term. A vote has the
/// candidate's address. A vote that a plan wrote was never cast.
fn vote_of(voter: &Node) -> Option<(String, Term)> {
    if voter.is_planned() {
        None
    } else {
        recorded_vote(voter)
    }
}

/// The vote that a server's stable store has, also where a plan wrote it.
pub(super) fn recorded_vote(voter: &Node) -> Option<(String, Term)> {
    let (term, address) = voter.known_stable()?.vote()?;
    let known = voter.latest_configuration()?;
    let candidate = known
        .configuration
        .servers
        .iter()
        .find(|server| server.address == address)?;
    Some((candidate.id.clone(), term))
}

/// A server that led a term, by the votes that are here.
pub(super) struct Elected<'a> {
    /// Its id.
    pub id: String,
    /// The term.
    pub term: Term,
    /// The server with the last entry of that term.
    pub newest: &'a Node,
}

/// The servers that led a term of which there are entries here. Of one that isn't here, its own
/// vote counts too.
pub(super) fn elected(nodes: &[Node]) -> Vec<Elected<'_>> {
    let mut votes: BTreeMap<(String, Term), usize> = BTreeMap::new();
    nodes
        .iter()
        .filter_map(vote_of)
        .for_each(|vote| *votes.entry(vote).or_default() += 1);
    let won = |((id, term), count): ((String, Term), usize)| {
        let newest = ahead(nodes.iter().filter(|node| node.last().1 == term))?;
        let own = usize::from(nodes.iter().all(|node| node.id != id));
        let is_leader = count + own
            >= newest
                .members()
                .or_else(|| members(nodes))?
                .configuration
                .quorum();
        is_leader.then_some(Elected { id, term, newest })
    };
    votes.into_iter().filter_map(won).collect()
}

/// Whether the number of voters is even: the last one makes the quorum larger without making
/// anything safer.
pub(super) fn even_voters(members: &Configuration) -> Option<Finding> {
    let voters = members.voters().count();
    let message = || {
        format!(
            "the cluster has an even number of voters ({voters}), which gives no more fault tolerance than {}",
            voters - 1
        )
    };
    let is_even = voters > 0 && voters.is_multiple_of(2);
    is_even.then(|| Finding::warning(FindingId::EvenVoterCount, message()))
}

/// Returns the server with the most up-to-date log. Its members are those that count.
/// (hashicorp/raft raft.go requestVote)
///
/// Of equally recent servers, one without errors is preferred, because callers go on to read its
/// log.
pub(super) fn ahead<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<&'a Node> {
    nodes
        .into_iter()
        .max_by_key(|node| (rank(node), !has_errors(node)))
}

/// Returns whether an error was found in the server's own files.
pub(super) fn has_errors(node: &Node) -> bool {
    node.findings
        .iter()
        .any(|finding| finding.severity == Severity::Error)
}

/// The newest server of those that know the members: one that lost its snapshots may have the last
/// entry of all, and knows none.
pub(super) fn knowing<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<&'a Node> {
    let knows =
        |node: &&Node| node.log.latest_configuration.is_some() || !node.snapshots.listed.is_empty();
    ahead(nodes.into_iter().filter(knows))
}

/// The members that the newest of these servers acts by.
pub(super) fn members<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<ConfigurationAt> {
    knowing(nodes).and_then(Node::members)
}

/// The same without their entry; none where no server knows any.
pub(crate) fn members_of<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Arc<Configuration> {
    members(nodes)
        .map(|at| at.configuration)
        .unwrap_or_default()
}

/// The voters that are here and can start, with what they know; who is empty knows nothing.
pub(super) fn usable<'a>(
    nodes: impl IntoIterator<Item = &'a Node>,
    configuration: &Configuration,
) -> Vec<&'a str> {
    let voters: HashSet<&str> = configuration
        .voters()
        .map(|voter| voter.id.as_str())
        .collect();
    let is_voter = |node: &&Node| voters.contains(node.id.as_str());
    let works = |node: &&Node| {
        node.start_failure().is_none()
            && node.known_log().is_some()
            && node.known_stable().is_some()
            && !node.is_empty()
    };
    nodes
        .into_iter()
        .filter(is_voter)
        .filter(works)
        .map(|node| node.id.as_str())
        .collect()
}

/// Term and index of the last entry: what a vote goes by.
pub(super) fn rank(node: &Node) -> (Term, Index) {
    let (index, term) = node.last();
    (term, index)
}

/// The servers whose logs end before the newest one does, or before their own snapshot.
pub(super) fn behind<'a>(
    nodes: impl IntoIterator<Item = &'a Node> + Clone,
) -> impl Iterator<Item = &'a Node> {
    let newest = ahead(nodes.clone()).map(Node::last);
    nodes
        .into_iter()
        .filter(move |node| Some(node.last()) != newest || node.log_ends_below_snapshot())
}
