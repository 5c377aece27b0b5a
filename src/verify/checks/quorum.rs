//! State that a majority must have had, by the entries that a leader appended, the snapshots and
//! the configurations of all servers.
//!
//! Each of these is a fact about more servers than the one that holds it. An entry of term T was
//! appended by a leader, so a majority had stored term T. A snapshot ends with a committed entry,
//! so a majority had that entry. A server that lacks what it must have had was rolled back: by an
//! older image, a restore or a disk that lied. raft survives that on fewer servers than half, which
//! is also what a server looks like that was down. On more of them, committed entries are lost, and
//! servers can vote a second time in terms that they forgot.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::raft::{Configuration, ConfigurationAt, Index, SnapshotMeta, Term};
use crate::report::{Finding, FindingId, Severity};
use crate::state::Node;
use crate::state::entries::Entries;
use crate::verify::cluster::{ahead, knowing, members, rank, usable};
use crate::verify::history::{History, Successive, has_entry, walk};

/// A leader that hears from no quorum steps down after its lease, 500 ms in op-conductor: entries
/// that one server appended over a longer time than this were sent to others that ran.
const LONGEST_LEASE: Duration = Duration::from_secs(10);
const HAVE_NOT: [&str; 2] = ["does not have it", "do not have it"];

/// Whether fewer than a quorum of the voters are here: then what the others have confirmed is
/// unknown. `is_one`: a single server was asked for, and the others may be fine elsewhere.
pub(in crate::verify) fn too_few(nodes: &[&Node], is_one: bool) -> Option<Finding> {
    let newest = knowing(nodes.iter().copied())?;
    let at = newest.members()?;
    let (here, voters) = (
        usable(nodes.iter().copied(), &at.configuration),
        at.configuration.voters().count(),
    );
    let quorum = at.configuration.quorum();
    // Who was added by the last entry has had no time to receive any.
    let is_voter = |node: &&&Node| at.configuration.voters().any(|voter| voter.id == node.id);
    let empty = nodes
        .iter()
        .filter(is_voter)
        .filter(|node| node.is_empty())
        .map(|node| node.id.as_str());
    let empty: Vec<&str> = empty.collect();
    let are_new = at.index == newest.last().0;
    if here.len() + if are_new { empty.len() } else { 0 } >= quorum || voters == 0 {
        return None;
    }
    let names = if here.is_empty() {
        String::new()
    } else {
        format!(" ({})", here.join(", "))
    };
    let others = match empty.as_slice() {
        [] => "No leader can be elected without the other voters, which may have more committed entries".to_owned(),
        _ => format!(
            "{} empty but may have had committed entries, and an empty server can vote for a leader that lacks those \
             entries",
            list(&empty, "is", "are")
        ),
    };
    let message = format!(
        "usable state was found for {} of {voters} voters{names}, but the configuration at index {} requires a quorum \
         of {quorum}. {others}",
        here.len(),
        at.index,
    );
    // A voter that was added since the log began may have got nothing yet, and others may lead with
    // those that are here.
    let was_there = |id: &&str| {
        newest
            .log
            .first_configuration
            .as_ref()
            .is_none_or(|first| first.configuration.server(id).is_some())
    };
    let may_be_new =
        !empty.is_empty() && !empty.iter().any(was_there) && voters - empty.len() >= quorum;
    // Or the cluster may run without the servers that are here.
    let others_can_lead =
        !here.is_empty() && (may_be_new || empty.is_empty() && voters - here.len() >= quorum);
    let severity = match is_one || !nodes.iter().any(|node| node.has_run()) {
        true => Severity::Note,
        false if others_can_lead => Severity::Warning,
        false => Severity::Error,
    };
    Some(Finding::with_severity(
        FindingId::QuorumNotPresent,
        severity,
        message,
    ))
}

/// All servers with what their logs say.
pub(in crate::verify) struct Quorums<'a> {
    pub nodes: &'a [Node],
    pub histories: &'a [History],
    /// Whether each may be of another moment.
    pub are_copies: bool,
}

impl<'a> Quorums<'a> {
    /// Reports what a majority must have had and hasn't. Whether the servers that end before the
    /// newest one may have been rolled back, and by which finding.
    pub(in crate::verify) fn check(&self, findings: &mut Vec<Finding>) -> Option<&'static str> {
        let at = members(self.nodes)?;
        if !self.nodes.iter().any(Node::has_run) {
            return None;
        }
        let found = self
            .terms()
            .or_else(|| self.snapshots())
            .or_else(|| self.configurations());
        let found = found.or_else(|| self.received(&at));
        let found = found.or_else(|| self.blocks(&at).filter(|_| !self.are_copies));
        let is_quorum = || usable(self.nodes, &at.configuration).len() >= at.configuration.quorum();
        let (finding, is_set_back) = found
            .map(|it| (it, true))
            .or_else(|| is_quorum().then(|| self.end_of_log(&at))?)?;
        let id = finding.id;
        findings.push(finding);
        is_set_back.then_some(id)
    }

    fn pairs(&self) -> impl Iterator<Item = (&'a Node, &'a History)> {
        self.nodes.iter().zip(self.histories)
    }

    /// A leader appends entries of term T only after a majority stored term T. (hashicorp/raft
    /// raft.go runCandidate, requestVote)
    fn terms(&self) -> Option<Finding> {
        let elected = |(node, history): (&'a Node, &'a History)| {
            let (index, term) = node.known_log().and(history.last_elected())?;
            Some((term, index, node, history))
        };
        let (term, index, holder, history) = self
            .pairs()
            .filter_map(elected)
            .max_by_key(|(term, ..)| *term)?;
        // The members of that election: the last before the first entry of the term that is known.
        let before = history
            .configurations()
            .iter()
            .rev()
            .find(|at| at.index < index);
        let configuration = match before {
            Some(at) => &at.configuration,
            None => &holder.snapshots.listed.first()?.configuration,
        };
        let forgot = |node: &&Node| node.seen_term().is_some_and(|seen| seen < term);
        let behind = self.voters_that(configuration, |node, _| forgot(&node));
        let proof = format!(
            "server {} has entries of term {term}, so a majority must have reached that term",
            holder.id
        );
        self.set_back(
            &[configuration],
            &behind,
            &proof,
            ["has an earlier term", "have an earlier term"],
        )
    }

    /// A snapshot ends with a committed entry.
    fn snapshots(&self) -> Option<Finding> {
        // The snapshot of our recovery was never on a majority. One of raft's own need not have
        // been either, but each server makes that of its own log, so those that end earlier
        // can elect a leader without the rest. (hashicorp/raft api.go RecoverCluster)
        let newest = |(node, history): (&'a Node, &'a History)| {
            Some((
                node.snapshots
                    .listed
                    .first()
                    .filter(|_| !node.is_recovered())?,
                node,
                history,
            ))
        };
        let (meta, holder, history) = self
            .pairs()
            .filter_map(newest)
            .max_by_key(|(meta, ..)| (meta.term, meta.index))?;
        // The entry was committed by these members, or by the next ones.
        let next = history
            .configurations()
            .iter()
            .find(|at| at.index > meta.index)
            .map(|at| at.configuration.as_ref());
        let configurations: Vec<&Configuration> =
            [&meta.configuration].into_iter().chain(next).collect();
        let behind = self.without_entry(&meta.configuration, meta.index, meta.term);
        let SnapshotMeta { index, term, .. } = meta;
        let proof = format!(
            "the snapshot of server {} ends at entry {index} of term {term}, so a majority must have stored that entry",
            holder.id
        );
        self.set_back(&configurations, &behind, &proof, HAVE_NOT)
    }

    /// A leader appends a configuration only after the one before is committed.
    fn configurations(&self) -> Option<Finding> {
        let changed = |(node, history): (&'a Node, &'a History)| {
            let (committed, last) = node.known_log().and(history.committed_members())?;
            Some((committed, last, node))
        };
        let (committed, last, holder) = self
            .pairs()
            .filter_map(changed)
            .max_by_key(|(_, last, _)| last.term)?;
        let ConfigurationAt {
            index,
            term,
            configuration,
        } = committed;
        let proof = format!(
            "server {} has a membership change at index {}, so a majority must have stored entry {index} of term {term}",
            holder.id, last.index
        );
        self.set_back(
            &[configuration],
            &self.without_entry(configuration, *index, *term),
            &proof,
            HAVE_NOT,
        )
    }

    /// A leader stores an entry before it sends it, so what a nonvoter has received was on a voter.
    /// (hashicorp/raft raft.go dispatchLogs)
    fn received(&self, at: &ConfigurationAt) -> Option<Finding> {
        let (holder, history) = self.pairs().max_by_key(|(node, _)| rank(node))?;
        let is_voter =
            |at: &ConfigurationAt| at.configuration.voters().any(|voter| voter.id == holder.id);
        // Who was a voter may have led, and appended more than it sent.
        if is_voter(at)
            || history.configurations().iter().any(is_voter)
            || at.configuration.server(&holder.id).is_none()
        {
            return None;
        }
        let lacks =
            |node: &Node, _: &History| node.known_log().is_some() && rank(node) < rank(holder);
        let behind = self.voters_that(&at.configuration, lacks);
        if behind.len() < at.configuration.voters().count() {
            return None;
        }
        let proof = format!(
            "the nonvoter {} has received entry {}, so a voter must have stored that entry",
            holder.id,
            holder.last().0
        );
        self.set_back(&[&at.configuration], &behind, &proof, HAVE_NOT)
    }

    /// A leader gets a block only after the one before is confirmed.
    fn blocks(&self, at: &ConfigurationAt) -> Option<Finding> {
        let (holder, history) = self.pairs().max_by_key(|(node, _)| rank(node))?;
        let (first, _) = self
            .beyond_quorum(at, holder)
            .filter(|_| holder.known_log().is_some())?;
        // The last copy of running servers has the blocks that were made since the first, also when
        // it was restored.
        appended_over(holder, first).filter(|seconds| *seconds > LONGEST_LEASE.as_secs())?;
        let Successive {
            first,
            last,
            confirmed: (index, term),
        } = Successive::from(holder, first)?;
        // The majority was one of the members of that time, or of the next ones.
        let members = || {
            history
                .configurations()
                .iter()
                .map(|at| (at.index, at.configuration.as_ref()))
        };
        let of_snapshot = holder
            .snapshots
            .listed
            .first()
            .map(|meta| (meta.configuration_index, &meta.configuration));
        let then = of_snapshot
            .into_iter()
            .chain(members())
            .filter(|(at, _)| *at <= index)
            .max_by_key(|(at, _)| *at);
        let next = members().filter(|(at, _)| *at > index);
        let configurations: Vec<&Configuration> = then
            .into_iter()
            .chain(next)
            .map(|(_, members)| members)
            .collect();
        let behind: BTreeSet<&str> = configurations
            .iter()
            .flat_map(|members| self.without_entry(members, index, term))
            .collect();
        let proof = format!(
            "server {} has blocks {first} to {last}, and a block is built only after its parent is committed, so a majority \
             must have stored entry {index} of term {term}",
            holder.id
        );
        self.set_back(&configurations, &Vec::from_iter(behind), &proof, HAVE_NOT)
    }

    /// The first entry of `holder` that fewer than a quorum of the voters have here, and the voters
    /// that are here and lack the last one.
    fn beyond_quorum(&self, at: &ConfigurationAt, holder: &Node) -> Option<(Index, Vec<&'a str>)> {
        let position = self.nodes.iter().position(|node| node.id == holder.id)?;
        let history = &self.histories[position];
        let (last, _) = holder.last();
        let matched = |id: &str| {
            let (node, other) = self.pairs().find(|(node, _)| node.id == id)?;
            node.known_log()?;
            Some((
                node.id.as_str(),
                if node.id == holder.id {
                    last
                } else {
                    history.matched(holder, other, node)
                },
            ))
        };
        let matched: Vec<Option<(&str, Index)>> = at
            .configuration
            .voters()
            .map(|voter| matched(&voter.id))
            .collect();
        let mut found: Vec<Index> = matched
            .iter()
            .map(|it| it.map_or(Index(0), |(_, index)| index))
            .collect();
        found.sort_unstable_by(|a, b| b.cmp(a));
        let on_quorum = *found.get(at.configuration.quorum().checked_sub(1)?)?;
        let lacking = matched
            .into_iter()
            .flatten()
            .filter(|(_, index)| *index < last)
            .map(|(id, _)| id)
            .collect();
        (on_quorum < last).then_some((Index(on_quorum.0 + 1), lacking))
    }

    /// Finding about entries that only the newest log has. Entries that a leader was about to
    /// confirm when it stopped look the same as those that others have lost, except for the
    /// time that went into them; and that passes, too, when the others' disks are full: a
    /// leader is heard by servers that can't store its entries. (hashicorp/raft
    /// raft.go appendEntries, checkLeaderLease)
    fn end_of_log(&self, at: &ConfigurationAt) -> Option<(Finding, bool)> {
        // What only others have was never on a quorum, and they can't lead.
        let is_voter = |node: &&Node| at.configuration.voters().any(|voter| voter.id == node.id);
        let holder =
            ahead(self.nodes.iter().filter(is_voter)).filter(|node| node.known_log().is_some())?;
        let (first, lacking) = self.beyond_quorum(at, holder)?;
        let (last, _) = holder.last();
        let seconds = appended_over(holder, first)?;
        let (range, pronoun, subject) = if first == last {
            (format!("entry {first}"), "it", "it was")
        } else {
            (format!("entries {first} to {last}"), "them", "they were")
        };
        let took_long = seconds > LONGEST_LEASE.as_secs()
            && lacking.len() > at.configuration.voters().count() - at.configuration.quorum();
        let mut message = format!(
            "server {} has {range}, but {subject} found on fewer than a quorum of the voters. If {subject} committed, \
             electing a leader that lacks {pronoun} would lose data",
            holder.id
        );
        if took_long {
            message += &format!(
                ". The entries were appended over {seconds} s, which suggests that {} rolled back or unable to store \
                 them, for example because of a full disk",
                list(&lacking, "was", "were")
            );
        }
        let finding = Finding::warning(FindingId::LogEndUnderReplicated, message)
            .in_node(&holder.id)
            .at_indexes(first.0, last.0);
        Some((finding, took_long))
    }

    /// Voters of `configuration` that are here and lack the entry.
    fn without_entry(
        &self,
        configuration: &Configuration,
        index: Index,
        term: Term,
    ) -> Vec<&'a str> {
        self.voters_that(configuration, |node, history| {
            node.known_log().is_some() && !has_entry(node, history, index, term)
        })
    }

    fn voters_that(
        &self,
        configuration: &Configuration,
        test: impl Fn(&Node, &History) -> bool,
    ) -> Vec<&'a str> {
        let voters: BTreeSet<&str> = configuration
            .voters()
            .map(|voter| voter.id.as_str())
            .collect();
        let is_one = |(node, history): &(&'a Node, &'a History)| {
            voters.contains(node.id.as_str()) && test(node, history)
        };
        self.pairs()
            .filter(is_one)
            .map(|(node, _)| node.id.as_str())
            .collect()
    }

    /// The finding, when by each of the configurations too many servers are `behind` for a majority
    /// of the others.
    fn set_back(
        &self,
        configurations: &[&Configuration],
        behind: &[&str],
        proof: &str,
        lack: [&str; 2],
    ) -> Option<Finding> {
        let contradicts = |configuration: &&Configuration| {
            let voters = configuration.voters().count();
            let behind = configuration
                .voters()
                .filter(|voter| behind.contains(&voter.id.as_str()))
                .count();
            behind > voters - configuration.quorum().min(voters)
        };
        let message = format!(
            "{proof}. However, {}, which indicates a rollback or a swapped disk. Committed entries can be lost, and \
             a rolled-back server can vote twice in one term",
            list(behind, lack[0], lack[1])
        );
        let is_proven = !configurations.is_empty() && configurations.iter().all(contradicts);
        is_proven.then(|| Finding::error(FindingId::ServersRolledBack, message))
    }
}

/// Seconds between the times at which a leader appended the entry `first` and the last one; none
/// for entries that no leader appended.
fn appended_over(node: &Node, first: Index) -> Option<u64> {
    let mut times = walk(Entries::open(&node.path, first).ok(), |log| {
        log.appended_at.timestamp()
    });
    let began = times.next()??;
    Some(
        times
            .flatten()
            .last()
            .unwrap_or(began)
            .duration_since(began)
            .as_secs()
            .try_into()
            .unwrap_or_default(),
    )
}

/// The servers, and what they do: `one` of a single server, `several` of others.
fn list(ids: &[&str], one: &str, several: &str) -> String {
    match ids {
        [] => format!("none {several}"),
        [only] => format!("{only} {one}"),
        [others @ .., last] => format!("{} and {last} {several}", others.join(", ")),
    }
}
