//! A cluster of Raft nodes in containers: starts and stops the nodes, and collects their logs and
//! events.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use serde_json::Value;

use super::exit::{self, HostShortage, Shutdown};
use super::node_spec::{DEFAULT_RAFT_PORT, NodeCommand, NodeSpec, STORAGE_DIR};
use super::raft_node_event::NodeEvent;
use crate::gate::container::{
    Container, ContainerSpec, DataDir, LogLine, OutputStream, Storage, format_log_section,
};
use crate::gate::docker::archive::InMemoryFiles;
use crate::gate::docker::is_not_found;
use crate::gate::docker::network::Network;
use crate::gate::image::Image;
use crate::gate::timeline::{TimelineEvent, TimelineEventKind, parse_raft_state_change};
use crate::gate::{Error, START_TIMEOUT, lock, owned_arguments, wait_for};

/// The time that a node gets to shut down before it is killed.
const STOP_GRACE_PERIOD_SECS: i32 = 10;

/// A node's transition to candidate or leader. It is read from Raft's log lines, because polling
/// could miss it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Campaign {
    /// The time of the transition, by the clock that all containers share.
    pub time: jiff::Timestamp,
    /// The id of the node.
    pub node: String,
    /// True if the node became the leader, and false if it became a candidate.
    pub leads: bool,
}

impl Campaign {
    /// Converts an event into a campaign, if the node became a candidate or the leader.
    fn from_event(event: TimelineEvent) -> Option<Campaign> {
        let leads = match &event.kind {
            TimelineEventKind::Leader => true,
            TimelineEventKind::Candidate => false,
            _ => return None,
        };
        Some(Campaign {
            time: event.time,
            node: event.server,
            leads,
        })
    }
}

/// A node that exited although it was not stopped.
#[derive(Debug)]
pub(crate) struct UnexpectedExit {
    pub id: String,
    pub code: i64,
}

/// Raft nodes that run in containers and reach each other by host name.
#[derive(Debug)]
pub struct Cluster {
    /// The current container of each node, by node id.
    containers: BTreeMap<String, Container>,
    /// The output of removed containers, by node id.
    archived_logs: BTreeMap<String, Vec<LogLine>>,
    /// The events that this process caused or observed itself, as opposed to those in the nodes'
    /// logs.
    recorded_events: Mutex<Vec<TimelineEvent>>,
    /// The ids of the nodes that [`Cluster::stop_all`] stopped, sorted by the IP addresses that
    /// they had.
    restart_order: Mutex<Vec<String>>,
    /// The network, which removes all containers when it is dropped or torn down.
    pub(crate) network: Network,
}

/// Starting, stopping and removing nodes.
impl Cluster {
    /// Creates a cluster without nodes.
    pub fn new(network: Network) -> Cluster {
        Cluster {
            containers: BTreeMap::new(),
            archived_logs: BTreeMap::new(),
            recorded_events: Mutex::default(),
            restart_order: Mutex::default(),
            network,
        }
    }

    /// Returns the network on which the nodes run.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Returns the Raft address of a node whose host name is its id.
    pub fn address(id: &str) -> String {
        format!("{id}:{DEFAULT_RAFT_PORT}")
    }

    /// Starts the Raft-only node `id` at [`Cluster::address`], on a copy of the state in
    /// `directory`.
    pub async fn start(
        &mut self,
        image: &Image,
        id: &str,
        directory: &Path,
        flags: &[&str],
    ) -> Result<(), Error> {
        let node = NodeSpec::with_default_address(id, Storage::Copy(directory));
        let mut arguments = node.raft_only_arguments();
        arguments.extend(owned_arguments(flags));
        self.start_containers(image, vec![NodeCommand { node, arguments }], &[])
            .await
    }

    /// Starts one container per command, all concurrently. Every container receives `files`.
    pub(in crate::gate) async fn start_containers(
        &mut self,
        image: &Image,
        commands: Vec<NodeCommand<'_>>,
        files: InMemoryFiles<'_>,
    ) -> Result<(), Error> {
        let mut ids = Vec::new();
        let mut starts = Vec::new();
        for command in commands {
            ids.push(command.node.id.to_owned());
            starts.push(self.start_container(image, command, files));
        }
        let containers = try_join_all(starts).await?;
        self.containers.extend(ids.into_iter().zip(containers));
        Ok(())
    }

    /// Starts the container of one node, and records the start.
    async fn start_container(
        &self,
        image: &Image,
        command: NodeCommand<'_>,
        files: InMemoryFiles<'_>,
    ) -> Result<Container, Error> {
        let NodeCommand { node, arguments } = command;
        // Paths in an archive have no leading slash.
        let state_path = format!("{}/{}", STORAGE_DIR.trim_start_matches('/'), node.id);
        let spec = ContainerSpec {
            image,
            arguments,
            host: Some(node.address.host),
            files,
            data_dir: Some(DataDir {
                path: &state_path,
                storage: node.storage,
            }),
        };
        let container =
            Container::start(&self.network, &self.network.next_name("node"), spec).await?;
        self.record_event(
            node.id,
            TimelineEventKind::Started {
                image: image.name.clone(),
            },
        );
        Ok(container)
    }

    /// Returns the current container of a node.
    pub(in crate::gate) fn container(&self, id: &str) -> Result<&Container, Error> {
        self.containers
            .get(id)
            .ok_or_else(|| Error::not_started(id))
    }

    /// Returns the ids of the nodes that have a container.
    pub(super) fn current_ids(&self) -> impl Iterator<Item = &str> {
        self.containers.keys().map(String::as_str)
    }

    /// Returns the ids of the nodes that were started and not stopped since.
    pub(crate) fn started_ids(&self) -> Vec<&str> {
        self.current_ids()
            .filter(|id| self.start_count_since_stop(id) > 0)
            .collect()
    }

    /// Stops a node gracefully. Its state stays in its container.
    pub async fn stop(&self, id: &str) -> Result<(), Error> {
        self.container(id)?.stop(STOP_GRACE_PERIOD_SECS).await?;
        self.record_event(id, TimelineEventKind::Stopped);
        Ok(())
    }

    /// Kills a node immediately. Its state stays in its container.
    pub async fn kill(&self, id: &str) -> Result<(), Error> {
        let container = self.container(id)?;
        // On a busy host, Docker responds only after another node has taken over, so the time of
        // the request is closer to the node's end.
        self.record_event(id, TimelineEventKind::Stopped);
        container.kill().await
    }

    /// Starts a stopped node on the state that it left.
    pub async fn restart(&self, id: &str) -> Result<(), Error> {
        let container = self.container(id)?;
        container.restart().await?;
        self.record_event(
            id,
            TimelineEventKind::Started {
                image: container.image_name.clone(),
            },
        );
        Ok(())
    }

    /// Stops all nodes gracefully. Their state stays in their containers.
    pub async fn stop_all(&self) -> Result<(), Error> {
        self.record_restart_order().await?;
        try_join_all(self.containers.keys().map(|id| self.stop(id))).await?;
        Ok(())
    }

    /// Kills all nodes immediately. Their state stays in their containers.
    pub(crate) async fn kill_all(&self) -> Result<(), Error> {
        self.record_restart_order().await?;
        try_join_all(self.containers.keys().map(|id| self.kill(id))).await?;
        Ok(())
    }

    async fn record_restart_order(&self) -> Result<(), Error> {
        let mut ids_by_address = Vec::new();
        for (id, container) in &self.containers {
            ids_by_address.push((container.ip_address().await?, id.clone()));
        }
        ids_by_address.sort();
        *lock(&self.restart_order) = ids_by_address.into_iter().map(|(_, id)| id).collect();
        Ok(())
    }

    /// Returns the ids of the nodes that were last stopped together, in the order in which
    /// [`Cluster::start_all`] starts them.
    pub(crate) fn restart_order(&self) -> Vec<String> {
        lock(&self.restart_order).clone()
    }

    /// Starts all nodes on the state that they left.
    ///
    /// Docker assigns the lowest free IP address, so the nodes start in the order of their previous
    /// addresses, and each gets its own back. Otherwise, an op-node that keeps reconnecting
    /// could reach another node's op-conductor and stay connected to it.
    pub async fn start_all(&self) -> Result<(), Error> {
        let restart_order = self.restart_order();
        let other_ids = self
            .containers
            .keys()
            .filter(|id| !restart_order.contains(id));
        for id in restart_order.iter().chain(other_ids) {
            self.restart(id).await?;
        }
        Ok(())
    }

    /// Stops and removes a node. Its files are copied to `directory`, and its log is kept.
    pub async fn stop_and_remove(&mut self, id: &str, directory: &Path) -> Result<(), Error> {
        self.stop(id).await?;
        self.remove_stopped(id, directory).await
    }

    /// Removes a stopped node. Its files are copied to `directory`, and its log is kept.
    pub(crate) async fn remove_stopped(&mut self, id: &str, directory: &Path) -> Result<(), Error> {
        self.copy_out(id, directory).await?;
        let lines = self.log_lines(id).await?;
        self.archived_logs.insert(id.to_owned(), lines);

        let container = self
            .containers
            .remove(id)
            .ok_or_else(|| Error::not_started(id))?;
        container.remove().await
    }

    /// Removes all nodes, which must be stopped. The files of each are copied to the subdirectory
    /// of `root` that is named after it, and its log is kept.
    pub(crate) async fn remove_all_stopped(&mut self, root: &Path) -> Result<(), Error> {
        let this = &*self;
        let removals = this.containers.iter().map(|(id, container)| async move {
            this.copy_out(id, &root.join(id)).await?;
            let lines = this.log_lines(id).await?;
            container.remove().await?;
            Ok::<_, Error>((id.clone(), lines))
        });
        let logs = try_join_all(removals).await?;
        self.archived_logs.extend(logs);
        self.containers.clear();
        Ok(())
    }

    /// Copies a node's state directory to `destination`.
    pub async fn copy_out(&self, id: &str, destination: &Path) -> Result<(), Error> {
        let container = self.container(id)?;
        let path = format!("{STORAGE_DIR}/{id}");
        match container.download(&path, destination).await {
            // Docker uses the same status for a container that no longer exists.
            Err(Error::Docker(error))
                if is_not_found(&error) && container.is_running().await.is_ok() =>
            {
                Err(Error::DirectoryMissing {
                    node: id.to_owned(),
                    path,
                })
            }
            result => result,
        }
    }

    /// Sends an HTTP request to a node's REST API or RPC server, and returns the JSON response.
    pub async fn call(
        &self,
        id: &str,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<Value, Error> {
        self.container(id)?.http(id, method, path, body).await
    }

    /// Removes all nodes and the network.
    pub async fn tear_down(self) -> Result<(), Error> {
        self.network.tear_down().await
    }
}

/// Detecting and explaining exits.
impl Cluster {
    /// Returns a node's exit code, or `None` while it is running.
    pub async fn exit_code(&self, id: &str) -> Result<Option<i64>, Error> {
        self.container(id)?.exit_code().await
    }

    /// Restarts the nodes whose port was taken at their first start, and returns the first node
    /// that exited for another reason without being stopped.
    ///
    /// If the host lacks memory, disk space or the port, the error is [`Error::HostExhausted`],
    /// because the exit says nothing about the release.
    pub(crate) async fn supervise_nodes(&self) -> Result<Option<UnexpectedExit>, Error> {
        for (id, container) in &self.containers {
            let Some(code) = container.exit_code().await? else {
                continue;
            };
            // This comes after the request, during which a concurrent check can kill the node.
            let was_stopped_on_purpose = self.start_count_since_stop(id) == 0;
            if was_stopped_on_purpose {
                continue;
            }

            if self.was_port_taken_at_first_start(id).await? {
                self.restart(id).await?;
                continue;
            }

            self.rule_out_host_shortage(id).await?;
            return Ok(Some(UnexpectedExit {
                id: id.clone(),
                code,
            }));
        }
        Ok(None)
    }

    /// Returns whether node `id`, which has exited, found its port in use, and has not been
    /// restarted since.
    async fn was_port_taken_at_first_start(&self, id: &str) -> Result<bool, Error> {
        let is_first_start = self.start_count_since_stop(id) == 1;
        let reason = self.most_relevant_log_line(id).await?;
        Ok(is_first_start && HostShortage::from_log_line(&reason) == Some(HostShortage::Port))
    }

    /// Polls `probe` until it returns a value. Meanwhile, restarts each node that has exited
    /// because its port was in use, at most once per deliberate start.
    pub(super) async fn wait_for_nodes<T, F>(
        &self,
        description: &str,
        timeout: Duration,
        probe: impl Fn() -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Option<T>, Error>>,
    {
        wait_for(description, timeout, || async {
            for (id, container) in &self.containers {
                let has_exited = container.exit_code().await?.is_some();
                if has_exited && self.was_port_taken_at_first_start(id).await? {
                    self.restart(id).await?;
                }
            }
            probe().await
        })
        .await
    }

    /// Fails with [`Error::HostExhausted`] if node `id` has exited because the host lacks a
    /// resource.
    pub(crate) async fn rule_out_host_shortage(&self, id: &str) -> Result<(), Error> {
        let reason = self.most_relevant_log_line(id).await?;
        let is_out_of_memory = self.container(id)?.was_oom_killed().await?;
        if HostShortage::from_log_line(&reason).is_some() || is_out_of_memory {
            return Err(Error::host_exhausted(id, reason));
        }
        Ok(())
    }

    /// Returns how often a node was started since it was last stopped.
    fn start_count_since_stop(&self, id: &str) -> usize {
        lock(&self.recorded_events)
            .iter()
            .rev()
            .filter(|event| event.server == id)
            .take_while(|event| event.kind != TimelineEventKind::Stopped)
            .filter(|event| matches!(event.kind, TimelineEventKind::Started { .. }))
            .count()
    }

    /// Waits until a stopped node has exited, and returns how it reacted to SIGTERM.
    pub(crate) async fn classify_shutdown(&self, id: &str) -> Result<Shutdown, Error> {
        let container = self.container(id)?;
        let code = wait_for(&format!("{id} to exit"), START_TIMEOUT, || {
            container.exit_code()
        })
        .await?;
        Ok(Shutdown::classify(
            code,
            &container.lines_since_start().await?,
        ))
    }

    /// Returns the log line that best explains why a node exited or misbehaved since its last
    /// start.
    pub(crate) async fn most_relevant_log_line(&self, id: &str) -> Result<String, Error> {
        let lines = self.container(id)?.lines_since_start().await?;
        Ok(exit::find_reason(&lines).unwrap_or_else(|| "(no output)".to_owned()))
    }
}

/// Logs and events.
impl Cluster {
    /// Returns the ids of all nodes that have or had a container.
    fn all_ids(&self) -> BTreeSet<&str> {
        self.containers
            .keys()
            .chain(self.archived_logs.keys())
            .map(String::as_str)
            .collect()
    }

    /// Returns the lines that a node printed, in its current container and in all earlier ones.
    async fn log_lines(&self, id: &str) -> Result<Vec<LogLine>, Error> {
        let mut lines = self.archived_logs.get(id).cloned().unwrap_or_default();
        if let Some(container) = self.containers.get(id) {
            lines.extend(container.log_lines().await?);
        }
        Ok(lines)
    }

    /// Returns the lines that each node printed, by node id.
    async fn log_lines_by_node(&self) -> Result<BTreeMap<&str, Vec<LogLine>>, Error> {
        let logs = try_join_all(self.all_ids().into_iter().map(|id| self.log_lines(id))).await?;
        Ok(self.all_ids().into_iter().zip(logs).collect())
    }

    /// Returns a node's standard output, to which op-conductor writes its own log.
    pub async fn stdout(&self, id: &str) -> Result<String, Error> {
        let lines = self.log_lines(id).await?;
        Ok(lines
            .into_iter()
            .filter(|line| line.stream == OutputStream::Stdout)
            .map(|line| line.text + "\n")
            .collect())
    }

    /// Returns the output of all nodes, formatted for troubleshooting.
    pub async fn logs(&self) -> String {
        let sections = self
            .all_ids()
            .into_iter()
            .map(|id| async move { format_log_section(id, self.log_lines(id).await) });
        join_all(sections).await.concat()
    }

    /// Returns whether a node logs Raft's state changes.
    pub(crate) async fn logs_raft_states(&self, id: &str) -> Result<bool, Error> {
        self.container(id)?.logs_raft_states().await
    }

    /// Adds an event to the timeline, with the current time.
    pub(crate) fn record_event(&self, id: &str, kind: TimelineEventKind) {
        let event = TimelineEvent {
            time: jiff::Timestamp::now(),
            server: id.to_owned(),
            kind,
        };
        lock(&self.recorded_events).push(event);
    }

    /// Records a node's role as observed over RPC, if it has gained or lost leadership.
    pub(super) fn record_leadership(&self, id: &str, is_leader: bool) {
        let was_leader = lock(&self.recorded_events)
            .iter()
            .rfind(|event| {
                event.server == id && !matches!(event.kind, TimelineEventKind::Committed { .. })
            })
            .is_some_and(|event| event.kind == TimelineEventKind::Leader);
        if is_leader && !was_leader {
            self.record_event(id, TimelineEventKind::Leader);
        } else if was_leader && !is_leader {
            self.record_event(id, TimelineEventKind::Follower);
        }
    }

    /// Returns the recorded events and the Raft state changes in the nodes' logs, oldest first.
    pub(crate) async fn timeline(&self) -> Result<Vec<TimelineEvent>, Error> {
        let mut events = lock(&self.recorded_events).clone();
        for (id, lines) in self.log_lines_by_node().await? {
            for line in lines {
                if let Some(kind) = parse_raft_state_change(&line.text) {
                    events.push(TimelineEvent {
                        time: line.time,
                        server: id.to_owned(),
                        kind,
                    });
                }
            }
        }
        events.sort();
        Ok(events)
    }

    /// Returns every transition of a node to candidate or leader, oldest first.
    pub async fn campaigns(&self) -> Result<Vec<Campaign>, Error> {
        let timeline = self.timeline().await?;
        Ok(timeline
            .into_iter()
            .filter_map(Campaign::from_event)
            .collect())
    }

    /// Returns every transition of a node to leader, oldest first.
    pub(crate) async fn won_elections(&self) -> Result<Vec<Campaign>, Error> {
        let mut campaigns = self.campaigns().await?;
        campaigns.retain(|campaign| campaign.leads);
        Ok(campaigns)
    }

    /// Waits until an election has been won, and returns the id of the first leader.
    pub async fn wait_for_leader(&self, timeout: Duration) -> Result<String, Error> {
        let first_election = self
            .wait_for_nodes("a leader", timeout, || async {
                Ok(self.won_elections().await?.into_iter().next())
            })
            .await?;
        Ok(first_election.node)
    }

    /// Returns all events that Raft-only nodes have reported, oldest first.
    pub async fn events(&self) -> Result<Vec<NodeEvent>, Error> {
        let logs = self.log_lines_by_node().await?;
        let mut events: Vec<NodeEvent> = logs
            .values()
            .flatten()
            .filter_map(|line| NodeEvent::parse(&line.text))
            .collect();
        events.sort_by_key(|event| event.time);
        Ok(events)
    }

    /// Polls the [events](Cluster::events) until `find` returns a value. `description` names the
    /// awaited event in the timeout error.
    pub async fn wait_for<T>(
        &self,
        description: &str,
        timeout: Duration,
        find: impl FnMut(&[NodeEvent]) -> Option<T>,
    ) -> Result<T, Error> {
        // The mutex lets the future of each attempt call the same `FnMut`.
        let find = Mutex::new(find);
        self.wait_for_nodes(description, timeout, || async {
            let events = self.events().await?;
            Ok(lock(&find)(&events))
        })
        .await
    }
}
