//! Collects the samples and the checks of `status --watch` in one summary for each cluster.
//!
//! The clusters of this host have no stable names, because a stopped container cannot be found. They
//! are recognized by their members instead. Two isolated copies of one chain with the same loopback
//! addresses cannot be told apart in that way.

use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::branches::chain_head;
use super::op_node_urls::are_different;
use super::sampler::Sampler;
use crate::payload::Hash;
use crate::raft::Server;
use crate::status::cluster_status::ClusterStatus;
use crate::status::observation::{BlockRef, Branches, Observations};
use crate::status::problem::Problem;
use crate::status::summary::{Interval, WatchSummary};

/// The most clusters of this host that are recorded.
const MAX_LOCAL_CLUSTERS: usize = 256;

/// The summaries of a watch. Several clusters are sampled concurrently.
#[derive(Debug)]
pub(crate) struct Recorder {
    started: Instant,
    started_at: Timestamp,
    records: Mutex<Vec<Record>>,
}

/// The place to which a check sends its samples.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Recording<'a> {
    pub recorder: &'a Recorder,
    /// The name of the cluster that the user has named, or `None` for the clusters of this host.
    pub name: Option<&'a str>,
    /// The time for which samples are only recorded, before the check begins.
    pub lead_time: Duration,
}

/// The summaries of all clusters at one moment.
#[derive(Debug)]
pub(crate) struct RecordedWatch {
    pub started_at: Timestamp,
    pub duration: Duration,
    /// The name and the summary of each cluster. There is at least one.
    pub clusters: Vec<(String, WatchSummary)>,
}

#[derive(Debug, Default)]
struct Record {
    /// A cluster of this host gets its name from its first check.
    name: Option<String>,
    members: Vec<Server>,
    raft_endpoints: Vec<SocketAddr>,
    summary: WatchSummary,
}

impl Recorder {
    /// Starts a watch of the clusters with these `names`, or of this host if there are none.
    pub(crate) fn start(names: &[&str]) -> Recorder {
        let records = names.iter().map(|name| Record {
            name: Some((*name).to_owned()),
            ..Record::default()
        });
        Recorder {
            started: Instant::now(),
            started_at: Timestamp::now(),
            records: Mutex::new(records.collect()),
        }
    }

    /// Returns the summaries of a watch that ends now.
    pub(crate) fn summarize(&self) -> RecordedWatch {
        let records = self.lock();
        let duration = self.elapsed();
        let nothing_found = [Record::default()];
        let records = if records.is_empty() {
            &nothing_found[..]
        } else {
            &records[..]
        };
        let clusters = records.iter().map(|record| {
            let name = record.name.as_deref().unwrap_or("localhost");
            (name.to_owned(), record.summary.clone().ended_at(duration))
        });
        RecordedWatch {
            started_at: self.started_at,
            duration,
            clusters: clusters.collect(),
        }
    }

    /// Returns the time since the start. The monotonic clock stands still while this host is
    /// suspended, so only the wall clock shows such a gap.
    fn elapsed(&self) -> Duration {
        let by_wall_clock = Timestamp::now().duration_since(self.started_at);
        let by_wall_clock = Duration::try_from(by_wall_clock).unwrap_or_default();
        self.started.elapsed().max(by_wall_clock)
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Record>> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Recording<'_> {
    /// Records a sample, unless it has no head.
    pub(super) fn add_sample(self, sampler: &Sampler<'_>, observations: &Observations) {
        let (Some(head), Some(interval), Some(index)) = (
            chain_head(observations),
            self.response_interval(observations),
            self.find_record(Some(observations)),
        ) else {
            return;
        };
        // The lock is not held during lookups, so that an interrupted watch ends at once.
        let mut summary = self.recorder.lock()[index].summary.clone();
        summary.record_sample(observations, head, interval, &|number| {
            query_hash(sampler, observations, head, number)
        });
        self.recorder.lock()[index].summary = summary;
    }

    /// Records a problem that the running check has yet to confirm.
    pub(super) fn add_suspicion(self, observations: &Observations, problem: &Problem) {
        if let Some(index) = self.find_record(Some(observations)) {
            self.recorder.lock()[index].summary.unconfirmed_problem = Some(problem.clone());
        }
    }

    /// Records the result of a check whose report has the name `report_name`. `checked` is `None` if
    /// the cluster could not be queried.
    pub(crate) fn add_check(
        self,
        report_name: &str,
        checked: Option<(&Observations, &ClusterStatus)>,
        has_passed: bool,
    ) {
        let Some(index) = self.find_record(checked.map(|(observations, _)| observations)) else {
            return;
        };
        let now = self.recorder.elapsed();
        let record = &mut self.recorder.lock()[index];
        record.name.get_or_insert_with(|| report_name.to_owned());
        record.summary.record_check(checked, has_passed, now);
    }

    /// Returns the index of the cluster's record, which is created for a new cluster of this host.
    fn find_record(self, observations: Option<&Observations>) -> Option<usize> {
        let mut records = self.recorder.lock();
        if self.name.is_some() {
            let mut names = records.iter().map(|record| record.name.as_deref());
            return names.position(|name| name == self.name);
        }

        let observations = observations?;
        let members: Vec<Server> = observations.members().cloned().collect();
        let servers = observations.servers.iter();
        let raft_endpoints: Vec<SocketAddr> = servers
            .flat_map(|server| server.raft_endpoints.iter().copied())
            .collect();
        let found = records.iter().position(|record| {
            let genesis_hash = record.summary.chain.genesis_hash;
            let is_unresolved = record.raft_endpoints.is_empty() || raft_endpoints.is_empty();
            have_common_item(&record.members, &members)
                && (is_unresolved || have_common_item(&record.raft_endpoints, &raft_endpoints))
                && !are_different(genesis_hash, observations.chain.genesis_hash)
        });
        let index = match found {
            Some(index) => index,
            None if members.is_empty() || records.len() == MAX_LOCAL_CLUSTERS => return None,
            None => {
                records.push(Record::default());
                records.len() - 1
            }
        };
        records[index].members = members;
        records[index].raft_endpoints = raft_endpoints;
        Some(index)
    }

    /// Returns the time from the first request to the last response of the op-nodes that have
    /// responded. A sample takes much longer if it waits for a server that does not respond.
    fn response_interval(self, observations: &Observations) -> Option<Interval> {
        let now = self.recorder.elapsed();
        let servers = observations.all_servers();
        let intervals = servers.filter_map(|server| {
            let op_node = server.op_node.status()?;
            let start = now.saturating_sub(op_node.requested_at?.elapsed());
            let end = start + op_node.response_time;
            Some(Interval { start, end })
        });
        intervals.reduce(|first, second| Interval {
            start: first.start.min(second.start),
            end: first.end.max(second.end),
        })
    }
}

fn have_common_item<T: PartialEq>(left: &[T], right: &[T]) -> bool {
    left.iter().any(|item| right.contains(item))
}

/// Asks the servers on the branch of `head` for the hash of its ancestor with this `number`.
fn query_hash(
    sampler: &Sampler<'_>,
    observations: &Observations,
    head: BlockRef,
    number: u64,
) -> Option<Hash> {
    let has_one_branch = observations.chain.branches == Branches::Same;
    let mut servers = Vec::from_iter(observations.all_servers().filter(|server| {
        server.op_node.status().is_some_and(|op_node| {
            let own = op_node.unsafe_head;
            own.hash == head.hash || (has_one_branch && own.number >= number)
        })
    }));
    // The call holds up op-node's event loop, so the sequencer is asked last.
    servers.sort_by_key(|server| server.is_sequencing());
    let mut servers = servers.into_iter();
    servers.find_map(|server| sampler.query_block_hash(server, number))
}
