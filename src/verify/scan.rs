//! The content of several servers' directories, read and compared with each other.

use std::collections::HashSet;

use super::history::{History, TermSpan};
use super::log_matching::{self, Digest};
use super::membership::{self};
use super::quorum::Quorums;
use super::{access, cluster, forked, heads, identity, leaders, snapshot_log};
use crate::raft::{Index, Log};
use crate::report::{Finding, FindingId, Progress, Severity};
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::{Depth, Error, Node, StateDir, Store, is_no_file};

/// The servers without those that a finding says to be of another cluster.
pub(super) fn of_one_cluster<'a>(nodes: &'a [Node], findings: &[Finding]) -> Vec<&'a Node> {
    let strangers = strangers(findings);
    nodes
        .iter()
        .filter(|node| !strangers.contains(node.id.as_str()))
        .collect()
}

pub(super) fn strangers(findings: &[Finding]) -> HashSet<&str> {
    let found = findings
        .iter()
        .filter(|finding| finding.is(FindingId::ConfigurationsDiffer));
    found
        .filter_map(|finding| finding.place.node.as_deref())
        .collect()
}

/// Content of several servers' directories.
#[derive(Default)]
pub(super) struct Looked {
    pub nodes: Vec<Node>,
    pub histories: Vec<History>,
    /// One for each of the nodes; without entries when there is nothing to compare.
    pub digests: Vec<Digest>,
    pub findings: Vec<Finding>,
    /// Whether each may be of another moment, as in a backup of running servers.
    pub are_copies: bool,
}

impl Looked {
    pub(super) fn at(
        dirs: &[StateDir],
        depth: Depth,
        progress: &dyn Progress,
    ) -> Result<Looked, Error> {
        let compares = dirs.len() > 1;
        let mut looked = Looked::default();
        let mut closed = Vec::new();
        for dir in dirs {
            let fresh = || (History::default(), compares.then(Digest::default));
            let (mut history, mut digest) = fresh();
            let mut each = |log: Option<&Log<'_>>| match log {
                Some(log) => {
                    history.add(log);
                    digest.iter_mut().for_each(|digest| digest.add(log));
                    progress.advance(log.data.as_ref().map_or(0, |data| data.len() as u64));
                }
                None => (history, digest) = fresh(),
            };
            let seen = match dir.other_store() {
                Some(store) => Ok(Node::elsewhere(dir, &store)),
                None => Node::read(dir, depth, &mut each),
            };
            match seen {
                Ok(node) => {
                    looked.findings.extend(access::check(&node));
                    looked.push(node, history, digest);
                }
                // The others can be looked at all the same.
                Err(Error::Io(error)) => closed.push((dir, error)),
                Err(error) => return Err(error),
            }
        }
        for (dir, error) in closed {
            // Something else in a file's place is known, also of a single server.
            if looked.nodes.is_empty() && !is_no_file(&error) {
                return Err(error.into());
            }
            looked.push(Node::closed(dir, &error), History::default(), None);
        }
        Ok(looked)
    }

    /// Compares the servers with each other. Those of another cluster say nothing about these, but
    /// take part in the election.
    fn compare(&self) -> Result<Vec<Finding>, Error> {
        if self.nodes.len() < 2 {
            let mut findings = Vec::new();
            self.quorums().check(&mut findings);
            identity::copies(&self.nodes, &mut findings);
            return Ok(findings);
        }
        let mut findings = self.of_other_clusters()?;
        let strangers = strangers(&findings);
        let all = self.nodes.iter().map(|node| node.id.as_str()).collect();
        let more = self
            .without(&strangers)
            .as_ref()
            .unwrap_or(self)
            .compare_kin(&all)?;
        findings.extend(more);
        identity::copies(&self.nodes, &mut findings);
        // Whoever was set back can be such a server, too, and that says more.
        if findings
            .iter()
            .all(|finding| finding.severity < Severity::Error)
        {
            leaders::two_at_once(&self.nodes, &mut findings);
        }
        Ok(findings)
    }

    pub(super) fn logs(&self) -> log_matching::Logs<'_> {
        (&self.nodes, &self.histories, &self.digests)
    }

    pub(super) fn quorums(&self) -> Quorums<'_> {
        Quorums {
            nodes: &self.nodes,
            histories: &self.histories,
            are_copies: self.are_copies,
        }
    }

    /// Reports the servers of another cluster than most.
    pub(super) fn of_other_clusters(&self) -> Result<Vec<Finding>, Error> {
        let mut findings = Vec::new();
        membership::compare(&self.nodes, &self.histories, &mut findings);
        if findings.is_empty() {
            membership::strangers(self.logs(), &mut findings)?;
        }
        if findings.is_empty() {
            forked::forked(&self.nodes, &self.histories, &mut findings);
        }
        Ok(findings)
    }

    /// Compares snapshots with logs: those of `strangers` with their own alone.
    pub(super) fn snapshots(&self, strangers: &HashSet<&str>) -> Vec<Finding> {
        let mut findings = Vec::new();
        let without = self.without(strangers);
        let kin = without.as_ref().unwrap_or(self);
        snapshot_log::check(&kin.nodes, &kin.histories, &mut findings);
        for (node, history) in self.nodes.iter().zip(&self.histories) {
            if strangers.contains(node.id.as_str()) {
                snapshot_log::check(
                    std::slice::from_ref(node),
                    std::slice::from_ref(history),
                    &mut findings,
                );
            }
        }
        findings
    }

    /// The look without these servers, if there are any.
    fn without(&self, ids: &HashSet<&str>) -> Option<Looked> {
        let mut rest = (!ids.is_empty()).then(|| Looked {
            are_copies: self.are_copies,
            ..Looked::default()
        })?;
        for ((node, history), digest) in self.nodes.iter().zip(&self.histories).zip(&self.digests) {
            if !ids.contains(node.id.as_str()) {
                rest.push(node.clone(), history.clone(), Some(digest.clone()));
            }
        }
        Some(rest)
    }

    /// Compares servers of one cluster; `all` are the ids of those that are here.
    fn compare_kin(&self, all: &HashSet<&str>) -> Result<Vec<Finding>, Error> {
        let (nodes, histories, _) = self.logs();
        let mut findings = Vec::new();
        log_matching::check(self.logs(), &mut findings)?;
        cluster::check(nodes, histories, all, &mut findings);
        membership::check(nodes, histories, &mut findings);
        leaders::cannot_follow(nodes, histories, &mut findings);
        leaders::short_logs(nodes, &mut findings);
        heads::highest_blocks(nodes, &mut findings);
        heads::snapshot_states(nodes, &mut findings);
        self.quorums().check(&mut findings);
        Ok(findings)
    }

    /// Whether a server has written something since it was read.
    fn has_moved(&self) -> bool {
        let has_moved = |node: &Node| {
            let stores = [
                (LOG_FILE, &node.log_store),
                (STABLE_FILE, &node.stable_store),
            ];
            stores.iter().any(|(file, read)| {
                Store::read(&node.path.join(file)).is_ok_and(|store| store.txid != read.txid)
            })
        };
        self.nodes.iter().any(has_moved)
    }

    fn push(&mut self, node: Node, history: History, digest: Option<Digest>) {
        self.nodes.push(node);
        self.histories.push(history);
        self.digests.push(digest.unwrap_or_default());
    }
}

/// Looks at the servers, and compares them. They are read one after the other, so what running ones
/// did meanwhile looks like a contradiction. Such a thing isn't found again by a second look: the
/// others had it before a leader went on.
pub(super) fn steady_look(
    dirs: &[StateDir],
    depth: Depth,
    are_copies: bool,
    progress: &dyn Progress,
) -> Result<(Looked, Vec<Finding>), Error> {
    let looked = Looked {
        are_copies,
        ..Looked::at(dirs, depth, progress)?
    };
    let first = looked.compare()?;
    if first.iter().all(is_note) || !looked.has_moved() {
        return Ok((looked, first));
    }
    drop(looked);
    let looked = Looked {
        are_copies,
        ..Looked::at(dirs, depth, &())?
    };
    let mut between = looked.compare()?;
    // The leader's last entry is on its way to the others.
    let is_lasting = |finding: &Finding| {
        !finding.is(FindingId::LogEndUnderReplicated) && first.contains(finding)
    };
    between.retain(|finding| is_note(finding) || is_lasting(finding));
    Ok((looked, between))
}

fn is_note(finding: &Finding) -> bool {
    finding.severity == Severity::Note
}

/// Terms of a log that are kept, the newest: a damaged one can have a new term in each entry.
const MOST_TERMS: usize = 1000;

/// The course of a server's log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Course {
    /// The terms of its entries, in order.
    pub terms: Vec<TermSpan>,
    /// The last entry that the newest log of the cluster has too; none for a server of another
    /// cluster.
    pub shared: Option<Index>,
}

/// One course for each of `nodes`; `kin` are those that belong to one cluster.
pub(super) fn courses(nodes: &[Node], histories: &[History], kin: &[&Node]) -> Vec<Course> {
    let newest = cluster::ahead(kin.iter().copied());
    let kin: HashSet<&str> = kin.iter().map(|node| node.id.as_str()).collect();
    let newest = newest.and_then(|newest| {
        nodes
            .iter()
            .zip(histories)
            .find(|(node, _)| node.id == newest.id)
    });
    let course = |(node, history): (&Node, &History)| {
        let spans = history.spans();
        let newest = newest.filter(|_| kin.contains(node.id.as_str()));
        let shared = newest.map(|(newest, theirs)| theirs.matched(newest, history, node));
        Course {
            terms: spans[spans.len().saturating_sub(MOST_TERMS)..].to_vec(),
            shared,
        }
    };
    nodes.iter().zip(histories).map(course).collect()
}
