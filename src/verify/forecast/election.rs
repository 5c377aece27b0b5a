//! Outcome of the next election.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use super::capability::Capabilities;
use super::reach::Unreached;
use crate::cluster::canonical_address;
use crate::raft::{Configuration, ConfigurationAt, Index, Server, Term};
use crate::state::Node;
use crate::verify::cluster::{elected, members_of, rank, recorded_vote, usable};
use crate::verify::history::{History, has_entry};

/// Outcome of the next election.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Lead {
    /// One of these: the votes of servers that are here are enough for one, and perhaps others can
    /// win with votes from elsewhere.
    One(Vec<String>),
    /// Nobody for long: whoever leads reaches itself at the address of these members, and steps
    /// down.
    Turns(Vec<String>),
    /// Nobody without the votes of servers that were not looked at.
    Votes(Vec<Needed>),
    /// Voters that were not looked at, by themselves; no server that is here can win.
    Elsewhere(Vec<String>),
    /// Nobody: no voter that can start has a log at least as up-to-date as those of a quorum that
    /// it reaches.
    Nobody,
}

/// Votes that a server that is here needs to win.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Needed {
    /// Id of the server.
    pub candidate: String,
    /// Ids of voters that were not looked at, and may vote for it.
    pub voters: Vec<String>,
    /// Number of them that must vote for it.
    pub count: usize,
}

impl Lead {
    /// Ids of those who can win, perhaps with the votes of servers that were not looked at.
    pub fn candidates(&self) -> Vec<String> {
        match self {
            Lead::One(ids) => ids.clone(),
            Lead::Votes(needed) => needed
                .iter()
                .map(|needed| needed.candidate.clone())
                .collect(),
            Lead::Turns(_) | Lead::Elsewhere(_) | Lead::Nobody => Vec::new(),
        }
    }
}

/// A server as an elector: its log, and the configuration that it acts by.
struct Elector<'a> {
    node: &'a Node,
    /// The configuration that it acts by.
    own: Option<&'a ConfigurationAt>,
    /// Ids of the voters in it.
    voters: HashSet<&'a str>,
    /// Whether raft can start on its directory.
    starts: bool,
}

impl<'a> Elector<'a> {
    fn all(
        nodes: &'a [Node],
        own: &'a [Option<ConfigurationAt>],
        capabilities: &Capabilities,
    ) -> Vec<Elector<'a>> {
        let elector = |(node, own): (&'a Node, &'a Option<ConfigurationAt>)| {
            let voters = own
                .iter()
                .flat_map(|at| at.configuration.voters())
                .map(|voter| voter.id.as_str())
                .collect();
            Elector {
                node,
                own: own.as_ref(),
                voters,
                starts: capabilities.starts(&node.id),
            }
        };
        nodes.iter().zip(own).map(elector).collect()
    }

    /// Whether `other` is a voter for it. Who knows no members grants its vote to anybody.
    fn knows(&self, other: &Elector<'_>) -> bool {
        self.own.is_none() || self.voters.contains(other.node.id.as_str())
    }

    fn campaigns(&self) -> bool {
        // op-conductor replaces a missing or empty file with a new log, and Raft then campaigns on
        // its snapshot. The last entry of an unreadable log is unknown.
        let has_no_log = self.node.log_store.file_len.unwrap_or(0) == 0;
        let is_log_known = has_no_log || self.node.known_log().is_some();
        self.starts && is_log_known && self.own.is_some() && self.knows(self)
    }

    /// Whether it votes for `candidate` in a new term. (hashicorp/raft raft.go requestVote)
    fn grants(&self, candidate: &Elector<'_>) -> bool {
        self.starts && self.knows(candidate) && rank(candidate.node) >= rank(self.node)
    }

    /// The address at which it listens.
    fn address(&self) -> Option<String> {
        Some(canonical_address(
            &self.own?.configuration.server(&self.node.id)?.address,
        ))
    }
}

/// A server that can lead at the same time as another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::verify) struct Rival {
    /// Id of the server.
    pub id: String,
    /// Ids of those that elect it.
    pub voters: Vec<String>,
    /// Index of the members that it acts by.
    pub members: Index,
}

/// Servers that can be elected without any of those that elect the newest one, each with that:
/// their members were not changed by raft, which lets two quorums share a server.
pub(in crate::verify) fn rivals(nodes: &[Node]) -> Vec<[Rival; 2]> {
    let own: Vec<Option<ConfigurationAt>> = nodes.iter().map(Node::latest_configuration).collect();
    let electors = Elector::all(nodes, &own, &Capabilities::new(nodes, &[], []));
    let elects = |voter: &Elector<'_>, candidate: &Elector<'_>| {
        candidate.voters.contains(voter.node.id.as_str()) && voter.grants(candidate)
    };
    let voters = |candidate: &Elector<'_>| {
        electors
            .iter()
            .filter(|voter| elects(voter, candidate))
            .count()
    };
    let wins = |candidate: &&Elector<'_>| {
        candidate.campaigns()
            && candidate
                .own
                .is_some_and(|own| voters(candidate) >= own.configuration.quorum())
    };
    let winners: Vec<&Elector<'_>> = electors.iter().filter(wins).collect();
    let Some(newest) = winners.iter().max_by_key(|winner| rank(winner.node)) else {
        return Vec::new();
    };
    let is_apart = |winner: &&&Elector<'_>| {
        !electors
            .iter()
            .any(|it| elects(it, winner) && elects(it, newest))
    };
    let rival = |winner: &Elector<'_>| Rival {
        id: winner.node.id.clone(),
        voters: electors
            .iter()
            .filter(|it| elects(it, winner))
            .map(|it| it.node.id.clone())
            .collect(),
        members: winner.own.map(|at| at.index).unwrap_or_default(),
    };
    winners
        .iter()
        .filter(is_apart)
        .map(|winner| [rival(winner), rival(newest)])
        .collect()
}

/// Outcome of the next election: it is won by voters whose log is at least as up-to-date as the
/// logs of a quorum that knows them as voters, and that they reach. (hashicorp/raft raft.go
/// requestVote, runCandidate)
///
/// A winner counts only if a quorum also stores its entries, because it commits nothing otherwise.
pub(super) fn next(
    nodes: &[Node],
    unreached: &[Unreached],
    elsewhere: &KnownElsewhere,
    capabilities: &Capabilities,
) -> Lead {
    let own: Vec<Option<ConfigurationAt>> = nodes.iter().map(Node::latest_configuration).collect();
    let electors = Elector::all(nodes, &own, capabilities);
    let by_id: HashMap<&str, &Elector<'_>> = electors
        .iter()
        .map(|it| (it.node.id.as_str(), it))
        .collect();
    let listening: HashMap<String, &Elector<'_>> = electors
        .iter()
        .filter_map(|it| Some((it.address()?, it)))
        .collect();
    // Where no server here has the id, one with its address gets what is sent to that: a restore
    // gives servers other ids.
    let answering = |voter: &Server| {
        by_id
            .get(voter.id.as_str())
            .or_else(|| listening.get(&canonical_address(&voter.address)))
            .copied()
    };
    let members = members_of(nodes);
    let is_voter = |id: &str| members.voters().any(|voter| voter.id == id);
    let itself: Vec<String> = unreached
        .iter()
        .filter(|it| it.is_own)
        .map(|it| it.id.clone())
        .collect();
    let silent: HashSet<&str> = unreached.iter().map(|it| it.id.as_str()).collect();
    let votes = |elector: &Elector<'_>| {
        let own = elector.own.filter(|_| elector.campaigns())?;
        let (mut here, mut unknown, mut better) = (0, Vec::new(), 0);
        let mut acknowledging = 0;
        for voter in own.configuration.voters() {
            let id = voter.id.as_str();
            let is_reached = id == elector.node.id || !silent.contains(id);
            match answering(voter) {
                _ if !is_reached => {}
                Some(voter) => {
                    here += usize::from(voter.grants(elector));
                    let is_candidate = voter.node.id == elector.node.id;
                    acknowledging += usize::from(
                        is_candidate || capabilities.acknowledges_entries(&voter.node.id),
                    );
                }
                None if elsewhere
                    .get(id)
                    .is_some_and(|last| *last > rank(elector.node)) =>
                {
                    better += 1
                }
                None => unknown.push(id.to_owned()),
            }
        }
        let count = own
            .configuration
            .quorum()
            .saturating_sub(here.min(acknowledging));
        let id = &elector.node.id;
        // One that knows better votes for it, too, if it comes back without its state; but who was
        // removed isn't asked back.
        let is_possible = unknown.len()
            + if better > 0 && is_voter(id) {
                better
            } else {
                0
            }
            >= count;
        let needed = Needed {
            candidate: id.clone(),
            voters: unknown,
            count,
        };
        is_possible.then_some(needed)
    };
    let mut able: Vec<Needed> = electors.iter().filter_map(votes).collect();
    if able.iter().all(|it| it.count > 0) {
        // The first one is named: rather a voter than one that may have been removed, and the one
        // with the newest log.
        let last = |id: &String| nodes.iter().find(|node| node.id == *id).map(rank);
        able.sort_by_cached_key(|it| (!is_voter(&it.candidate), Reverse(last(&it.candidate))));
    }
    judge(able, itself, able_elsewhere(nodes, &members, &silent))
}

/// The voters that were not looked at, if they can elect one of them: a quorum, or the one that
/// must lead first.
fn able_elsewhere(nodes: &[Node], members: &Configuration, silent: &HashSet<&str>) -> Vec<String> {
    let here: HashSet<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    let absent = members
        .voters()
        .map(|voter| voter.id.as_str())
        .filter(|id| !here.contains(id) && !silent.contains(id));
    let absent: Vec<String> = absent.map(str::to_owned).collect();
    match named_leader(nodes).filter(|id| absent.contains(id)) {
        Some(named) if absent.len() + usable(nodes, members).len() >= members.quorum() => {
            vec![named]
        }
        None if absent.len() >= members.quorum() => absent,
        _ => Vec::new(),
    }
}

/// The server that must lead first, on state that never ran: each has voted for it, and votes for
/// it again.
fn named_leader(nodes: &[Node]) -> Option<String> {
    // raft itself begins with one entry, and a vote beside that was cast in an election.
    let is_planned =
        |node: &Node| node.is_recovered() || (node.is_untouched() && node.log.count > 1);
    let vote = nodes
        .iter()
        .all(is_planned)
        .then(|| nodes.iter().find_map(recorded_vote))
        .flatten();
    vote.map(|(id, _)| id)
}

/// Outcome of an election among servers that need votes from elsewhere, or none. `itself` are
/// members at whose address each server reaches itself, and `others` a quorum that was not looked
/// at.
fn judge(able: Vec<Needed>, itself: Vec<String>, others: Vec<String>) -> Lead {
    if !itself.is_empty() {
        return Lead::Turns(itself);
    }
    if able.iter().any(|it| it.count == 0) {
        return Lead::One(able.into_iter().map(|it| it.candidate).collect());
    }
    let able: Vec<Needed> = able
        .into_iter()
        .filter(|it| it.voters.len() >= it.count)
        .collect();
    match (able.is_empty(), others.is_empty()) {
        (false, _) => Lead::Votes(able),
        (true, false) => Lead::Elsewhere(others),
        (true, true) => Lead::Nobody,
    }
}

/// Term and index of the last entry that voters elsewhere are known to have, by id.
pub(super) type KnownElsewhere = HashMap<String, (Term, Index)>;

/// The last entries that voters elsewhere must have: a leader all of its term, and others a
/// committed one, when there was no quorum for it without them.
pub(super) fn known_elsewhere<'h>(nodes: &[Node], histories: &'h [History]) -> KnownElsewhere {
    let is_elsewhere = |id: &str| nodes.iter().all(|node| node.id != id);
    // The later of two terms that one server led comes last.
    let leaders = elected(nodes)
        .into_iter()
        .filter(|leader| is_elsewhere(&leader.id));
    let mut known: KnownElsewhere = leaders
        .map(|leader| (leader.id, rank(leader.newest)))
        .collect();
    let committed =
        |(node, history): (&Node, &'h History)| node.known_log().and(history.committed_members());
    let committed = nodes
        .iter()
        .zip(histories)
        .filter_map(committed)
        .map(|(committed, _)| committed);
    let Some(newest) = committed.max_by_key(|at| (at.term, at.index)) else {
        return known;
    };
    let (index, term, members) = (newest.index, newest.term, &newest.configuration);
    let lacks = |id: &str| {
        let here = nodes.iter().zip(histories).find(|(node, _)| node.id == id);
        here.is_some_and(|(node, history)| {
            node.known_log().is_some() && !has_entry(node, history, index, term)
        })
    };
    let (lacking, others): (Vec<&str>, Vec<&str>) = members
        .voters()
        .map(|voter| voter.id.as_str())
        .partition(|id| lacks(id));
    if lacking.len() + members.quorum() >= members.voters().count() {
        for id in others.into_iter().filter(|id| is_elsewhere(id)) {
            let last = known.entry(id.to_owned()).or_default();
            *last = (term, index).max(*last);
        }
    }
    known
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn votes_that_are_here_count_before_those_that_may_be_elsewhere() {
        let needs = |candidate: &str, count| {
            let voters = vec!["x".to_owned(); count];
            Needed {
                candidate: candidate.to_owned(),
                voters,
                count,
            }
        };
        let one = |ids: &[&str]| Lead::One(ids.iter().map(|id| (*id).to_owned()).collect());
        let ids = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>();
        for (able, itself, others, expected) in [
            (
                vec![needs("a", 0), needs("b", 1), needs("c", 0)],
                vec![],
                vec![],
                one(&["a", "b", "c"]),
            ),
            (
                vec![needs("b", 1)],
                vec![],
                ids(&["a", "c"]),
                Lead::Votes(vec![needs("b", 1)]),
            ),
            (vec![], vec![], vec![], Lead::Nobody),
            (
                vec![],
                vec![],
                ids(&["a", "c"]),
                Lead::Elsewhere(ids(&["a", "c"])),
            ),
            (
                vec![needs("a", 0)],
                ids(&["b"]),
                vec![],
                Lead::Turns(ids(&["b"])),
            ),
        ] {
            assert_eq!(judge(able, itself, others), expected);
        }
    }
}
