//! Checks that need the directories of several servers, and the findings of each: do they fit
//! together?

use checks::permissions as access;
mod advice;
mod causes;
mod servers;
use checks::{
    cluster_file as described, files, forks as forked, go_tool, heads, layout as directories,
};
use servers as cluster;
mod history;
use checks::{identity, leaders, leftover_copies as leftover, log_matching};
mod scan;
use checks::{expected_members as members, majority, membership};
use scan as looked;
mod checks;
mod forecast;
use forecast as outlook;
mod preflight;
use checks::{quorum, snapshots as snapshot_log};
#[cfg(test)]
mod tests;
mod vote_records;
use std::collections::HashSet;
use std::path::{Path, PathBuf};

pub use access::User;
pub(crate) use access::owner_of;
pub use advice::{Advice, Newest, Unseen};
pub(crate) use advice::{Continuation, Prerequisite, RecoveryHead, Remediation, is_named_after};
pub use causes::Cause;
pub(crate) use cluster::members_of;
pub(crate) use directories::replaced_state;
pub(crate) use heads::latest as latest_head;
pub use history::TermSpan;
pub use looked::Course;
use looked::{Looked, of_one_cluster, steady_look, strangers};
#[doc(hidden)]
#[expect(deprecated, reason = "who uses it is warned")]
pub use members::{Expected, compare_members};
use outlook::PendingChange;
pub(crate) use outlook::VolumeFault;
pub use outlook::{Client, Lead, Needed, OneLost, OnlyOn, Outlook, Sequence, Start, Unreached};
pub(crate) use preflight::Objection;
pub use preflight::{Site, VolumeForecast};
use serde::Serialize;
use vote_records as witness;
pub(crate) use witness::{Proof, Votes};

#[doc(hidden)]
pub use crate::cluster::MembersError;
use crate::durable;
use crate::payload::Release;
use crate::raft::ConfigurationAt;
use crate::report::{Finding, FindingId, Progress, Severity, worst_first};
use crate::state::dir::is_backup;
use crate::state::{Depth, Error, Node, Servers, StateDir};

/// Result of a verification: the servers, the findings and the outlook.
#[derive(Debug)]
pub struct Report {
    /// The servers' directories, by name.
    pub nodes: Vec<Node>,
    /// All findings, worst first.
    pub findings: Vec<Finding>,
    /// Servers that can win the next election, when several nodes were looked at.
    pub winners: Option<Vec<String>>,
    /// The courses of their logs, in the same order.
    pub courses: Vec<Course>,
    /// The release whose reading of the payloads was checked.
    pub release: Option<Release>,
    /// Forecast for the start of these servers.
    pub outlook: Outlook,
}

/// Number of findings of each severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct Counts {
    /// raft or op-conductor would fail, or lose or fork data.
    pub errors: usize,
    /// Works, but not as people would expect.
    pub warnings: usize,
    /// Worth knowing.
    pub notes: usize,
}

impl Report {
    /// One of findings alone, where no server was looked at.
    pub(crate) fn of_findings(findings: Vec<Finding>) -> Report {
        let outlook = Outlook::of(&[], &[], &[], &findings);
        Report {
            nodes: Vec::new(),
            findings,
            winners: None,
            courses: Vec::new(),
            release: None,
            outlook,
        }
    }

    /// Adds findings; the worst stay first.
    pub fn add(&mut self, findings: impl IntoIterator<Item = Finding>) {
        self.findings.extend(findings);
        self.outlook.has_errors |= self
            .findings
            .iter()
            .any(|finding| finding.severity == Severity::Error);
        worst_first(&mut self.findings);
    }

    /// The members of the cluster: the configuration that the server with the last entry acts by,
    /// of those that have one.
    pub fn members(&self) -> Option<ConfigurationAt> {
        cluster::members(self.kin())
    }

    /// The servers, without those of another cluster.
    fn kin(&self) -> Vec<&Node> {
        of_one_cluster(&self.nodes, &self.findings)
    }

    /// Whether a release of op-conductor reads all entries and keys of these stores; none when one
    /// could not be read. Every release with raft-boltdb v2 (from v0.1.0-rc.1 on) reads each
    /// form that can be decoded here.
    pub fn stores_are_read(&self) -> Option<bool> {
        let is_undecodable = |finding: &Finding| {
            finding.is_any(&[
                FindingId::EntryUndecodable,
                FindingId::ConfigurationUndecodable,
                FindingId::StableKeyUnreadable,
            ])
        };
        if self.findings.iter().any(is_undecodable) {
            return Some(false);
        }
        self.nodes.iter().all(Node::is_readable).then_some(true)
    }

    /// Servers that lack what a majority must have had, when there are too many of them for that.
    pub(crate) fn set_back(&self) -> impl Iterator<Item = &str> {
        causes::set_back(&self.nodes, &self.findings).into_iter()
    }

    /// Advice from all findings and servers together.
    pub fn advice(&self) -> Advice {
        self.remediation().advice
    }

    /// Returns the advice, with the repairs that it depends on and the errors that it leaves.
    pub(crate) fn remediation(&self) -> Remediation {
        advice::remediate(self)
    }

    /// Returns where a recovery from `nodes` must take its unsafe head from.
    pub(crate) fn recovery_head(&self, nodes: &[Node]) -> RecoveryHead {
        advice::recovery_head(self, nodes)
    }

    /// Returns how `nodes`, which belong to one of several checked clusters, can continue.
    pub(crate) fn continuation(&self, nodes: &[Node]) -> Continuation {
        advice::continuation(self, nodes)
    }

    /// Returns whether the checked servers can commit entries without any other server.
    pub(crate) fn has_local_quorum(&self) -> bool {
        advice::has_local_quorum(self)
    }

    /// Forecasts the election again, after servers turned out to be unable to start.
    fn update_election(&mut self) {
        self.outlook.update_lead(&self.nodes);
        if let Some(winners) = &mut self.winners {
            *winners = self.outlook.lead.candidates();
        }
    }

    /// Whether something is to be done soon, though there may be no error.
    pub fn is_urgent(&self) -> bool {
        advice::is_urgent(self)
    }

    /// Compares the head with the latest blocks of execution clients.
    pub fn compare_clients(&mut self, clients: &[Client]) {
        let members = self
            .members()
            .map(|at| at.configuration)
            .unwrap_or_default();
        let is_leader = |id: &String| match &self.outlook.lead {
            Lead::One(ids) => ids.contains(id),
            _ => members.voters().any(|voter| voter.id == *id),
        };
        let can_lead = |client: &Client| client.server.as_ref().is_none_or(is_leader);
        // Beside one server alone, a client ahead of it may have what the others confirmed while
        // this one was down.
        let head = self
            .outlook
            .sequence
            .head()
            .filter(|_| self.outlook.is_of_one && members.voters().count() > 1);
        let is_ahead =
            |client: &&Client| head.is_some_and(|head| client.latest.number > head.number);
        let (ahead, clients): (Vec<&Client>, Vec<&Client>) = clients.iter().partition(is_ahead);
        // A client is at its own server's block, with which that can lead, too.
        let own = |client: &Client| {
            let id = client.server.as_ref().filter(|id| is_leader(id))?;
            Some(self.nodes.iter().find(|node| node.id == *id)?.head?.head)
        };
        let at_head = |client: &Client| match (own(client), self.outlook.sequence.head()) {
            (Some(own), Some(latest)) if own.sequences_on(&client.latest) => Client {
                latest,
                ..client.clone()
            },
            _ => client.clone(),
        };
        let clients: Vec<Client> = clients.into_iter().map(at_head).collect();
        let clients = clients.as_slice();
        let mut found: Vec<Finding> = ahead
            .into_iter()
            .filter_map(|client| Some(outlook::ahead_of_one(&head?, client)))
            .collect();
        self.outlook.sequence = self
            .outlook
            .sequence
            .clone()
            .with_clients(clients, can_lead);
        self.outlook.set_clients(clients);
        if !matches!(self.outlook.sequence, Sequence::WentBack { .. }) {
            self.findings
                .retain(|finding| !finding.is(FindingId::ChainReorged));
        }
        // Its hint says to ask the clients, which is done.
        let is_asked =
            |finding: &&mut Finding| finding.is(FindingId::ChainReorged) && !clients.is_empty();
        self.findings
            .iter_mut()
            .filter(is_asked)
            .for_each(|finding| finding.hint = None);
        found.extend(self.outlook.sequence.findings(clients, &self.nodes));
        self.add(found);
    }

    /// Returns a server whose log has the blocks that the execution clients lack, and the number of
    /// the first missing block. The log of a server with an error is not used.
    pub(crate) fn blocks_for_clients(&self) -> Option<(&Node, u64)> {
        let Sequence::Apart { clients, .. } = &self.outlook.sequence else {
            return None;
        };
        let lowest = clients
            .iter()
            .map(|client| client.latest)
            .min_by_key(|latest| latest.number)?;
        let faulty = advice::faulty_servers(self);
        let source = cluster::ahead(self.nodes.iter().filter(|node| !faulty.contains(&node.id)))?;
        if outlook::is_in_log(std::slice::from_ref(source), &lowest) != Some(true) {
            return None;
        }
        Some((source, lowest.number.saturating_add(1)))
    }

    /// Reasons for the findings that are no faults of the servers.
    pub fn causes(&self) -> Vec<Cause> {
        causes::find(&self.nodes, &self.findings)
    }

    /// Number of findings of each severity.
    pub fn counts(&self) -> Counts {
        let count = |severity| {
            self.findings
                .iter()
                .filter(|finding| finding.severity == severity)
                .count()
        };
        Counts {
            errors: count(Severity::Error),
            warnings: count(Severity::Warning),
            notes: count(Severity::Note),
        }
    }
}

/// Verifies the server's directory `path`, or all servers' directories in it; with a release, also
/// whether that release can read the payloads.
pub fn verify(
    path: &Path,
    release: Option<Release>,
    progress: &dyn Progress,
) -> Result<Report, Error> {
    verify_all(&[path], release, progress)
}

/// Verifies the servers in several such paths as one cluster, as of copies from each machine: no
/// two have one id.
pub fn verify_all(
    paths: &[impl AsRef<Path>],
    release: Option<Release>,
    progress: &dyn Progress,
) -> Result<Report, Error> {
    let find = |path: &'_ Path| Ok((path.to_owned(), Servers::find_any(path)?));
    let found = paths
        .iter()
        .map(|path| find(path.as_ref()))
        .collect::<Result<Vec<_>, Error>>()?;
    let mut report = verify_servers(&found, Depth::Structure, false, release, progress)?;
    // Beside leftover copies, the newest server is as alone as on any host of a running cluster.
    let has_leftovers = report
        .findings
        .iter()
        .any(|finding| finding.is(FindingId::LeftoverCopy));
    report.add(quorum::too_few(
        &report.kin(),
        report.outlook.is_of_one || has_leftovers,
    ));
    report.add(identity::bootstrapped(&report.nodes));
    Ok(report)
}

/// Verifies servers that need not be a whole cluster, such as those in a backup, no deeper than
/// `depth`.
pub(crate) fn verify_to(
    path: &Path,
    depth: Depth,
    release: Option<Release>,
    progress: &dyn Progress,
) -> Result<Report, Error> {
    verify_servers(
        &[(path.to_owned(), Servers::find_any(path)?)],
        depth,
        true,
        release,
        progress,
    )
}

/// Doubts about servers as witnesses of what was committed.
#[derive(Debug, Default)]
pub(crate) struct Doubts {
    /// The first server that is of another cluster than most, and why.
    pub stranger: Option<(String, String)>,
    /// Servers that can't have all that they had, and why.
    pub set_back: Vec<(String, String)>,
}

/// Servers of the directories `dirs` that can't have all that they had, and why: the others know
/// more. For a recovery, whose proof needs servers that have forgotten nothing.
pub(crate) fn doubtful(dirs: &[StateDir]) -> Result<Doubts, Error> {
    let looked = Looked::at(dirs, Depth::Content, &())?;
    if let Some(Finding { message, place, .. }) = looked.of_other_clusters()?.into_iter().next() {
        return Ok(Doubts {
            stranger: place.node.map(|id| (id, message)),
            set_back: Vec::new(),
        });
    }
    let nodes = &looked.nodes;
    let mut findings = Vec::new();
    let doubt = |node: &Node, reason: &str| (node.id.clone(), reason.to_owned());
    let mut doubts = Vec::new();
    for odd in log_matching::find(looked.logs())? {
        // Unless most agree, it can't be told which of them is the cluster's.
        let doubted = if odd.is_overruled {
            &nodes[odd.node..=odd.node]
        } else {
            &nodes[..]
        };
        doubts.extend(
            doubted
                .iter()
                .map(|node| doubt(node, "the servers' logs conflict (CLUSTER-001)")),
        );
    }
    identity::copies(nodes, &mut findings);
    let copies: HashSet<&str> = findings
        .iter()
        .filter_map(|finding| finding.place.node.as_deref())
        .collect();
    let copies = nodes
        .iter()
        .filter(|node| copies.contains(node.id.as_str()));
    doubts.extend(copies.map(|node| {
        doubt(
            node,
            "its directory appears to be a copy of another server's (CLUSTER-019)",
        )
    }));
    if let Some(id) = looked.quorums().check(&mut Vec::new()) {
        let reason = format!("it lacks entries or a term that a majority may have had ({id})");
        doubts.extend(cluster::behind(nodes).map(|node| doubt(node, &reason)));
    }
    Ok(Doubts {
        stranger: None,
        set_back: doubts,
    })
}

fn verify_servers(
    found: &[(PathBuf, Servers)],
    depth: Depth,
    are_copies: bool,
    release: Option<Release>,
    progress: &dyn Progress,
) -> Result<Report, Error> {
    for (path, servers) in found {
        // A first call may have been interrupted before anything was in its place.
        if servers.dirs().is_empty() && !directories::is_pending(path) {
            return Err(Error::NoState {
                path: path.to_owned(),
            });
        }
    }
    let mut dirs: Vec<StateDir> = found
        .iter()
        .flat_map(|(_, servers)| servers.dirs())
        .cloned()
        .collect();
    // The order of the arguments must not decide which of two equal servers is reported.
    dirs.sort_by(|a, b| a.id().cmp(b.id()));
    for dir in &dirs {
        progress.expect(
            dir.log_path()
                .metadata()
                .map_or(0, |metadata| metadata.len()),
        );
    }
    let are_copies = are_copies
        || dirs
            .iter()
            .any(|dir| is_backup(durable::parent(dir.path())));
    let (looked, mut between) = steady_look(&dirs, depth, are_copies, progress)?;
    let of_snapshots = looked.snapshots(&strangers(&between));
    let Looked {
        nodes,
        histories,
        mut findings,
        ..
    } = looked;
    findings.extend(nodes.iter().flat_map(|node| node.findings.iter().cloned()));
    let kin = of_one_cluster(&nodes, &between);
    let members = members_of(kin.iter().copied());
    for (_, servers) in found {
        directories::unmounted(servers, &nodes, &members, &mut between);
    }
    findings.extend(
        cluster::even_voters(&members)
            .into_iter()
            .chain(forked::shared_addresses(&nodes, &kin)),
    );
    identity::check_ids(&nodes, &members, &mut findings);
    outlook::check_addresses(&members, &kin, &mut findings);
    leaders::votes_for_own_machine(&nodes, &members, &mut findings);
    between.extend(of_snapshots);
    let mut outlook = Outlook::of(&kin, &nodes, &histories, &between);
    // These are about starting servers where they are, which is not done with a backup.
    if !are_copies {
        findings.extend(outlook.pending_change.as_ref().map(PendingChange::finding));
        findings.extend(leftover::check(&nodes, &histories));
        findings.extend(nodes.iter().filter_map(go_tool::check));
    }
    let courses = looked::courses(&nodes, &histories, &kin);
    drop(histories);
    let winners = (nodes.len() > 1).then(|| outlook.lead.candidates());
    // Who has its log in another store may win, for all that is known.
    let is_elsewhere = |node: &Node| {
        node.findings
            .iter()
            .any(|finding| finding.is(FindingId::UnsupportedStore))
    };
    if nodes.len() > 1 && outlook.lead == Lead::Nobody && !nodes.iter().any(is_elsewhere) {
        let message = "the cluster cannot elect a leader and commit entries. It needs a voter with an up-to-date log, and a \
             quorum of reachable voters that can start and append entries";
        findings.push(Finding::error(FindingId::NoElectableServer, message));
    }
    findings.extend(between);
    heads::check(&nodes, release, &mut findings);
    for finding in findings.iter().filter(|finding| {
        finding.is(FindingId::PayloadUnreadableByRelease) && finding.place.file.is_some()
    }) {
        outlook.block_start(finding.place.node.as_slice(), finding);
    }
    if let Some(head) = outlook
        .sequence
        .head()
        .filter(|head| release.is_some_and(|it| !it.can_read(head.version)))
    {
        outlook.sequence = Sequence::Unread { head };
    }
    outlook::check_first_snapshot(&nodes, &mut findings);
    outlook::check_last(&outlook.sequence, &mut findings);
    for finding in files::check(&nodes) {
        if finding.is(FindingId::FileTooLong) && finding.severity == Severity::Error {
            outlook.block_start(finding.place.node.as_slice(), &finding);
        }
        findings.push(finding);
    }
    for (path, servers) in found {
        findings.extend(directories::interruptions(path, servers));
        directories::nested(path, servers, &mut findings);
        directories::replaced(servers, &nodes, &mut findings);
        described::check(path, servers, (&nodes, winners.as_deref()), &mut findings)?;
    }
    deduplicate(&mut findings);
    let mut report = Report {
        nodes,
        findings: Vec::new(),
        winners,
        courses,
        release,
        outlook,
    };
    report.update_election();
    report.add(findings);
    Ok(report)
}

/// Keeps one of several findings that say the same about the cluster.
fn deduplicate(findings: &mut Vec<Finding>) {
    let mut seen = HashSet::new();
    findings.retain(|finding| {
        finding.place.node.is_some() || seen.insert((finding.id, finding.message.clone()))
    });
}
