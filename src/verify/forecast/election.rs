//! Predicts the outcome of the next election, by applying Raft's voting rules to the stored logs.
//!
//! A server grants its vote to a candidate that it knows as a voter and whose log is at least as
//! up-to-date as its own. Each candidate counts the votes by its own configuration. (hashicorp/raft
//! raft.go requestVote, runCandidate)

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use super::capability::Capabilities;
use super::reachability::UnreachableMember;
use crate::cluster::canonical_address;
use crate::raft::{Configuration, ConfigurationAt, Index, LogId, Server};
use crate::state::{Node, members_of};
use crate::verify::history::{ServerLog, ServerLogs};
use crate::verify::node_queries::{find_node, is_checked, is_voter, usable_voters};
use crate::verify::vote_records::{past_leaders, stored_vote};

/// The predicted outcome of the next election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ElectionOutcome {
    /// The checked servers can elect a leader on their own. The list has the ids of all possible
    /// winners, including those that would need votes from unchecked servers.
    CheckedServer(Vec<String>),
    /// Leadership keeps changing. At the addresses of the listed members, every leader reaches
    /// itself, receives its own heartbeat and steps down.
    Unstable(Vec<String>),
    /// A checked server can win, but only with the votes of servers that were not checked. The most
    /// likely winner comes first.
    NeedsVotes(Vec<VotesNeeded>),
    /// No checked server can win, but one of the listed voters, which were not checked, may.
    UncheckedServer(Vec<String>),
    /// No leader can be elected. No voter that can start has a log at least as up-to-date as the
    /// logs of a quorum that it can reach.
    Impossible,
}

/// The votes that a checked server needs from unchecked servers to win.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VotesNeeded {
    /// The candidate's id.
    pub candidate: String,
    /// Ids of the unchecked voters that may vote for the candidate.
    pub voters: Vec<String>,
    /// How many of `voters` must vote for the candidate.
    pub count: usize,
}

impl ElectionOutcome {
    /// Returns whether the checked servers can elect a leader on their own.
    pub fn elects_checked_server(&self) -> bool {
        matches!(self, ElectionOutcome::CheckedServer(_))
    }

    /// Returns whether a leader can be elected only with the votes of unchecked servers.
    pub fn needs_unchecked_voters(&self) -> bool {
        matches!(
            self,
            ElectionOutcome::NeedsVotes(_) | ElectionOutcome::UncheckedServer(_)
        )
    }

    /// Returns whether no leader is elected, or every leader steps down again.
    pub fn lacks_stable_leader(&self) -> bool {
        matches!(
            self,
            ElectionOutcome::Impossible | ElectionOutcome::Unstable(_)
        )
    }

    /// Returns the id of the winner, if the checked servers elect a leader and only one can win.
    pub(super) fn sole_winner(&self) -> Option<&str> {
        match self {
            ElectionOutcome::CheckedServer(winners) if let [winner] = winners.as_slice() => {
                Some(winner)
            }
            _ => None,
        }
    }

    /// Returns the ids of the checked servers that can win, with or without unchecked servers.
    pub fn candidates(&self) -> Vec<String> {
        match self {
            ElectionOutcome::CheckedServer(ids) => ids.clone(),
            ElectionOutcome::NeedsVotes(needed) => {
                needed.iter().map(|votes| votes.candidate.clone()).collect()
            }
            ElectionOutcome::Unstable(_)
            | ElectionOutcome::UncheckedServer(_)
            | ElectionOutcome::Impossible => Vec::new(),
        }
    }
}

/// A checked server in its roles as candidate and voter.
struct Participant<'a> {
    node: &'a Node,
    /// The configuration that the server acts on.
    configuration: Option<&'a ConfigurationAt>,
    /// Ids of the voters in that configuration.
    voter_ids: HashSet<&'a str>,
    can_start: bool,
}

/// Pairs each of `nodes` with the configuration at the same position.
fn participants<'a>(
    nodes: &'a [Node],
    configurations: &'a [Option<ConfigurationAt>],
    capabilities: &Capabilities,
) -> Vec<Participant<'a>> {
    debug_assert_eq!(nodes.len(), configurations.len());
    let mut participants = Vec::new();
    for (node, configuration) in nodes.iter().zip(configurations) {
        let voters = configuration
            .iter()
            .flat_map(|entry| entry.configuration.voters());
        participants.push(Participant {
            node,
            configuration: configuration.as_ref(),
            voter_ids: voters.map(|voter| voter.id.as_str()).collect(),
            can_start: capabilities.starts(&node.id),
        });
    }
    participants
}

impl<'a> Participant<'a> {
    fn id(&self) -> &'a str {
        &self.node.id
    }

    /// Returns the configuration under which this server campaigns, or `None` if it never does.
    fn campaign_configuration(&self) -> Option<&'a ConfigurationAt> {
        // op-conductor replaces a missing or empty file with a new log, and Raft then campaigns on
        // its snapshot. The last entry of an unreadable log is unknown.
        let has_no_log = self.node.log_store.file_len.unwrap_or(0) == 0;
        let is_log_known = has_no_log || self.node.known_log().is_some();
        if self.can_start && is_log_known && self.voter_ids.contains(self.id()) {
            self.configuration
        } else {
            None
        }
    }

    /// Returns whether this server grants `candidate` its vote in a new term.
    fn grants_vote(&self, candidate: &Participant<'_>) -> bool {
        // A server without any configuration accepts every candidate.
        let accepts_candidate =
            self.configuration.is_none() || self.voter_ids.contains(candidate.id());
        self.can_start
            && accepts_candidate
            && candidate.node.last_log_id() >= self.node.last_log_id()
    }

    /// Returns whether `candidate` requests this server's vote and receives it.
    fn supports(&self, candidate: &Participant<'_>) -> bool {
        candidate.voter_ids.contains(self.id()) && self.grants_vote(candidate)
    }

    /// Returns the address that the server listens at, according to its own configuration.
    fn own_address(&self) -> Option<String> {
        let member = self.configuration?.configuration.server(self.id())?;
        Some(canonical_address(&member.address))
    }
}

/// A candidate and the checked servers that vote for it.
pub(crate) struct ElectionWinner {
    pub id: String,
    pub voters: Vec<String>,
    /// The index of the configuration under which it wins.
    pub configuration_index: Index,
}

impl ElectionWinner {
    fn new(winner: &Participant<'_>, participants: &[Participant<'_>]) -> ElectionWinner {
        let supporters = participants.iter().filter(|voter| voter.supports(winner));
        ElectionWinner {
            id: winner.id().to_owned(),
            voters: supporters.map(|voter| voter.id().to_owned()).collect(),
            configuration_index: winner
                .configuration
                .map(|entry| entry.index)
                .unwrap_or_default(),
        }
    }
}

/// Two servers that can both be elected, because their quorums have no server in common.
pub(crate) struct SplitBrain {
    pub rival: ElectionWinner,
    /// The possible winner that has the most up-to-date log.
    pub newest: ElectionWinner,
}

/// Returns each server that can be elected without any supporter of the most up-to-date winner.
pub(crate) fn find_split_brains(nodes: &[Node]) -> Vec<SplitBrain> {
    let configurations: Vec<_> = nodes.iter().map(Node::latest_configuration).collect();
    let participants = participants(nodes, &configurations, &Capabilities::new(nodes, &[], []));

    let mut winners = Vec::new();
    for candidate in &participants {
        let Some(entry) = candidate.campaign_configuration() else {
            continue;
        };
        let vote_count = participants
            .iter()
            .filter(|voter| voter.supports(candidate))
            .count();
        if vote_count >= entry.configuration.quorum() {
            winners.push(candidate);
        }
    }
    let Some(&newest) = winners
        .iter()
        .max_by_key(|winner| winner.node.last_log_id())
    else {
        return Vec::new();
    };

    winners
        .into_iter()
        .filter(|rival| {
            !participants
                .iter()
                .any(|voter| voter.supports(rival) && voter.supports(newest))
        })
        .map(|rival| SplitBrain {
            rival: ElectionWinner::new(rival, &participants),
            newest: ElectionWinner::new(newest, &participants),
        })
        .collect()
}

/// Returns the outcome of the next election.
///
/// A winner counts only if a quorum also stores its entries, because it commits nothing otherwise.
pub(super) fn forecast_election(
    nodes: &[Node],
    unreachable: &[UnreachableMember],
    inferred_logs: &InferredLogs,
    capabilities: &Capabilities,
) -> ElectionOutcome {
    let configurations: Vec<_> = nodes.iter().map(Node::latest_configuration).collect();
    let participants = participants(nodes, &configurations, capabilities);
    let members = members_of(nodes);
    let election = Election {
        members: &members,
        by_id: participants
            .iter()
            .map(|participant| (participant.id(), participant))
            .collect(),
        by_address: participants
            .iter()
            .filter_map(|participant| Some((participant.own_address()?, participant)))
            .collect(),
        unreachable_ids: unreachable
            .iter()
            .map(|member| member.id.as_str())
            .collect(),
        inferred_logs,
        capabilities,
    };

    let candidates = participants
        .iter()
        .filter_map(|candidate| election.votes_needed(candidate))
        .collect();
    let loopback_members = unreachable
        .iter()
        .filter(|member| member.is_loopback)
        .map(|member| member.id.clone())
        .collect();
    let mut outcome = classify_outcome(
        candidates,
        loopback_members,
        election.unchecked_winners(nodes),
    );

    // The output names the first candidate, so current voters and newer logs come first.
    if let ElectionOutcome::NeedsVotes(candidates) = &mut outcome {
        candidates.sort_by_cached_key(|needed| {
            let last_entry = find_node(nodes, &needed.candidate).map(Node::last_log_id);
            (!is_voter(&members, &needed.candidate), Reverse(last_entry))
        });
    }
    outcome
}

/// The facts that decide the next election.
struct Election<'a> {
    /// The members according to the most up-to-date server.
    members: &'a Configuration,
    by_id: HashMap<&'a str, &'a Participant<'a>>,
    by_address: HashMap<String, &'a Participant<'a>>,
    unreachable_ids: HashSet<&'a str>,
    inferred_logs: &'a InferredLogs,
    capabilities: &'a Capabilities,
}

impl Election<'_> {
    /// Counts the votes for `candidate`. Returns `None` if it cannot win even with unchecked
    /// voters.
    fn votes_needed(&self, candidate: &Participant<'_>) -> Option<VotesNeeded> {
        let own_members = &candidate.campaign_configuration()?.configuration;
        let mut granted_count = 0;
        let mut appending_count = 0;
        let mut unchecked_voters = Vec::new();
        let mut unchecked_ahead_count = 0;
        for voter in own_members.voters() {
            if voter.id != candidate.id() && self.unreachable_ids.contains(voter.id.as_str()) {
                continue;
            }
            if let Some(responder) = self.responder(voter) {
                let appends = responder.id() == candidate.id()
                    || self.capabilities.acknowledges_entries(responder.id());
                granted_count += usize::from(responder.grants_vote(candidate));
                appending_count += usize::from(appends);
            } else if self.is_inferred_to_be_ahead(voter, candidate) {
                unchecked_ahead_count += 1;
            } else {
                unchecked_voters.push(voter.id.clone());
            }
        }
        // A leader needs a quorum both to be elected and to commit, so the lower count decides.
        let missing_count = own_members
            .quorum()
            .saturating_sub(granted_count.min(appending_count));

        // A voter with a newer log still grants its vote if it comes back without its state. That
        // does not help a candidate that was removed from the cluster.
        let mut obtainable_count = unchecked_voters.len();
        if unchecked_ahead_count > 0 && is_voter(self.members, candidate.id()) {
            obtainable_count += unchecked_ahead_count;
        }
        if obtainable_count < missing_count {
            return None;
        }
        Some(VotesNeeded {
            candidate: candidate.id().to_owned(),
            voters: unchecked_voters,
            count: missing_count,
        })
    }

    /// Returns whether the unchecked `voter` is known to have a more up-to-date log than
    /// `candidate`.
    fn is_inferred_to_be_ahead(&self, voter: &Server, candidate: &Participant<'_>) -> bool {
        self.inferred_logs
            .get(&voter.id)
            .is_some_and(|last_entry| *last_entry > candidate.node.last_log_id())
    }

    /// Returns the checked server that receives the requests for `voter`. If none has the voter's
    /// id, that is the server at its address, because a restore can change the ids.
    fn responder(&self, voter: &Server) -> Option<&Participant<'_>> {
        self.by_id
            .get(voter.id.as_str())
            .or_else(|| self.by_address.get(&canonical_address(&voter.address)))
            .copied()
    }

    /// Returns the unchecked voters that can win: the initial leader if it is one of them, or all
    /// of them if they are a quorum on their own.
    fn unchecked_winners(&self, nodes: &[Node]) -> Vec<String> {
        let unchecked: Vec<String> = self
            .members
            .voters()
            .map(|voter| voter.id.as_str())
            .filter(|id| !self.by_id.contains_key(id) && !self.unreachable_ids.contains(id))
            .map(str::to_owned)
            .collect();
        let quorum = self.members.quorum();
        match initial_leader(nodes).filter(|id| unchecked.contains(id)) {
            Some(leader)
                if unchecked.len() + usable_voters(nodes, self.members).len() >= quorum =>
            {
                vec![leader]
            }
            None if unchecked.len() >= quorum => unchecked,
            _ => Vec::new(),
        }
    }
}

/// Returns the id of the initial leader, if all `nodes` have unused state. The plan has stored a
/// vote for that leader on each server.
fn initial_leader(nodes: &[Node]) -> Option<String> {
    // Raft's own bootstrap writes a single entry. A vote beside it was cast in a real election.
    let all_from_plan = nodes
        .iter()
        .all(|node| node.is_recovered() || (node.is_freshly_generated() && node.log.count > 1));
    if !all_from_plan {
        return None;
    }
    nodes
        .iter()
        .find_map(stored_vote)
        .map(|vote| vote.candidate)
}

/// Turns the vote counts of the checked `candidates` into an outcome.
///
/// `loopback_members` are the members at whose address each server reaches itself, and
/// `unchecked_winners` are the unchecked voters that can win.
fn classify_outcome(
    mut candidates: Vec<VotesNeeded>,
    loopback_members: Vec<String>,
    unchecked_winners: Vec<String>,
) -> ElectionOutcome {
    if !loopback_members.is_empty() {
        return ElectionOutcome::Unstable(loopback_members);
    }
    let has_winner_among_checked = candidates.iter().any(|needed| needed.count == 0);
    if has_winner_among_checked {
        return ElectionOutcome::CheckedServer(
            candidates
                .into_iter()
                .map(|needed| needed.candidate)
                .collect(),
        );
    }
    candidates.retain(|needed| needed.voters.len() >= needed.count);
    if !candidates.is_empty() {
        ElectionOutcome::NeedsVotes(candidates)
    } else if !unchecked_winners.is_empty() {
        ElectionOutcome::UncheckedServer(unchecked_winners)
    } else {
        ElectionOutcome::Impossible
    }
}

/// For unchecked voters, by id, the last entry that they are known to have.
pub(super) type InferredLogs = HashMap<String, LogId>;

/// Infers entries that unchecked voters must have.
///
/// A past leader has all entries of its term. A voter also has a committed configuration if no
/// quorum can have committed it without that voter.
pub(super) fn infer_unchecked_logs(logs: ServerLogs<'_>) -> InferredLogs {
    let nodes = logs.nodes();
    let mut inferred = InferredLogs::new();
    // If a server was the leader twice, its later term comes last and overwrites the earlier one.
    for leader in past_leaders(nodes) {
        if !is_checked(nodes, &leader.id) {
            inferred.insert(leader.id, leader.newest_holder.last_log_id());
        }
    }

    let committed = logs
        .iter()
        .filter_map(ServerLog::last_membership_change)
        .map(|change| change.committed)
        .max_by_key(|entry| entry.log_id());
    let Some(committed) = committed else {
        return inferred;
    };
    let members = &committed.configuration;
    let possible_holders: Vec<&Server> = members
        .voters()
        .filter(|voter| {
            logs.find(&voter.id)
                .is_none_or(|log| !log.lacks_entry(committed.index, committed.term))
        })
        .collect();
    // A quorum had the entry. If no more voters than that can have it, all of them do.
    if possible_holders.len() <= members.quorum() {
        for voter in possible_holders
            .into_iter()
            .filter(|voter| !is_checked(nodes, &voter.id))
        {
            let last_entry = inferred.entry(voter.id.clone()).or_default();
            *last_entry = committed.log_id().max(*last_entry);
        }
    }
    inferred
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needs(candidate: &str, count: usize) -> VotesNeeded {
        VotesNeeded {
            candidate: candidate.to_owned(),
            voters: vec!["x".to_owned(); count],
            count,
        }
    }

    fn ids(ids: &[&str]) -> Vec<String> {
        ids.iter().map(|id| (*id).to_owned()).collect()
    }

    #[test]
    fn all_candidates_are_listed_if_one_needs_no_unchecked_vote() {
        let candidates = vec![needs("a", 0), needs("b", 1), needs("c", 0)];
        assert_eq!(
            classify_outcome(candidates, vec![], vec![]),
            ElectionOutcome::CheckedServer(ids(&["a", "b", "c"]))
        );
    }

    #[test]
    fn unchecked_winners_count_only_without_a_checked_candidate() {
        assert_eq!(
            classify_outcome(vec![needs("b", 1)], vec![], ids(&["a", "c"])),
            ElectionOutcome::NeedsVotes(vec![needs("b", 1)])
        );
        assert_eq!(
            classify_outcome(vec![], vec![], ids(&["a", "c"])),
            ElectionOutcome::UncheckedServer(ids(&["a", "c"]))
        );
        assert_eq!(
            classify_outcome(vec![], vec![], vec![]),
            ElectionOutcome::Impossible
        );
    }

    #[test]
    fn loopback_member_deposes_every_winner() {
        assert_eq!(
            classify_outcome(vec![needs("a", 0)], ids(&["b"]), vec![]),
            ElectionOutcome::Unstable(ids(&["b"]))
        );
    }
}
