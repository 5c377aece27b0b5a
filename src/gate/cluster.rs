//! Nodes that can reach each other by name, each on a copy of its state.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use serde_json::Value;

use super::archive::Files;
use super::container::{Container, Launch, Line, Storage, shown};
use super::exit::{self, Shutdown};
use super::image::Image;
use super::network::Site;
use super::node_event::Event;
use super::timeline::{self, Happened, Moment};
use super::{Error, RPC_PORT, START_TIMEOUT, locked, wait_for};

/// Port of raft's transport, where a test doesn't care.
pub(super) const RAFT_PORT: u16 = 50050;
/// Path of a node's storage dir in its container.
pub(super) const DATA: &str = "/data";
/// A node that is asked to end gets this long, in seconds.
const PATIENCE: i32 = 10;

/// A node that became candidate or leader, by raft's own log: the truth, which polling would miss.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Campaign {
    /// When, by the clock that all containers share.
    pub time: jiff::Timestamp,
    /// Id of the node.
    pub node: String,
    /// Whether it leads now; otherwise it asked for votes.
    pub leads: bool,
}

/// Id of a node, host name and port by which the others reach it, and where its state is.
pub(super) type Place<'a> = (&'a str, (&'a str, u16), Storage<'a>);

/// Nodes that can reach each other by name.
#[derive(Debug)]
pub struct Cluster {
    nodes: BTreeMap<String, Container>,
    /// Lines of containers that were removed, by id of the node.
    past: BTreeMap<String, Vec<Line>>,
    /// Our actions, with their times.
    moments: Mutex<Vec<Moment>>,
    /// Ids of the nodes that were stopped together, by their addresses.
    by_address: Mutex<Vec<String>>,
    /// Removes the nodes, when it is dropped or ends.
    pub(super) site: Site,
}

impl Cluster {
    /// A cluster without nodes.
    pub fn new(site: Site) -> Cluster {
        let (moments, by_address) = (Mutex::default(), Mutex::default());
        Cluster {
            nodes: BTreeMap::new(),
            past: BTreeMap::new(),
            moments,
            by_address,
            site,
        }
    }

    /// The network.
    pub fn site(&self) -> &Site {
        &self.site
    }

    /// Address of a node's raft transport, when its host name is its id.
    pub fn address(id: &str) -> String {
        format!("{id}:{RAFT_PORT}")
    }

    /// Starts node `id` of raft alone at [`Cluster::address`] on a copy of the state in
    /// `directory`.
    pub async fn start(
        &mut self,
        image: &Image,
        id: &str,
        directory: &Path,
        flags: &[&str],
    ) -> Result<(), Error> {
        let place = (id, (id, RAFT_PORT), Storage::Copy(directory));
        let command = raft_arguments(id, place.1)
            .into_iter()
            .chain(flags.iter().map(ToString::to_string));
        self.launch_each(image, vec![(place, command.collect())], &[])
            .await
    }

    /// Makes nodes with these arguments and files, and starts them, all at the same time.
    pub(super) async fn launch_each(
        &mut self,
        image: &Image,
        nodes: Vec<(Place<'_>, Vec<String>)>,
        files: Files<'_>,
    ) -> Result<(), Error> {
        let mut started = Vec::new();
        for ((id, (host, _), storage), command) in nodes {
            let cluster = &*self;
            started.push(async move {
                // Without the leading slash: names in archives have none.
                let path = format!("{}/{id}", &DATA[1..]);
                let launch = Launch {
                    image,
                    command,
                    host: Some(host),
                    files,
                    directory: Some((&path, storage)),
                };
                let container =
                    Container::start(&cluster.site, &cluster.site.next_name("node"), launch)
                        .await?;
                cluster.note(
                    id,
                    Happened::Started {
                        image: image.name.clone(),
                    },
                );
                Ok::<_, Error>((id.to_owned(), container))
            });
        }
        let started = try_join_all(started).await?;
        self.nodes.extend(started);
        Ok(())
    }

    /// Remembers what was just done.
    pub(super) fn note(&self, id: &str, what: Happened) {
        let moment = Moment {
            time: jiff::Timestamp::now(),
            server: id.to_owned(),
            what,
        };
        locked(&self.moments).push(moment);
    }

    /// Events of the nodes, in the order of time.
    pub(super) async fn timeline(&self) -> Result<Vec<Moment>, Error> {
        let mut moments = locked(&self.moments).clone();
        for (id, line) in self.all_lines().await? {
            moments.extend(timeline::entered(&line.text).map(|what| Moment {
                time: line.time,
                server: id.to_owned(),
                what,
            }));
        }
        moments.sort();
        Ok(moments)
    }

    pub(super) fn node(&self, id: &str) -> Result<&Container, Error> {
        self.nodes.get(id).ok_or_else(|| no_node(id))
    }

    /// Stops a node and removes it; its files are copied to `directory`, and what it printed is
    /// kept.
    pub async fn take_away(&mut self, id: &str, directory: &Path) -> Result<(), Error> {
        self.stop(id).await?;
        self.remove_stopped(id, directory).await
    }

    /// Removes a stopped node. Its files are copied to `directory`, and its log is kept.
    pub(super) async fn remove_stopped(&mut self, id: &str, directory: &Path) -> Result<(), Error> {
        self.copy_out(id, directory).await?;
        let printed = self.lines(id).await?;
        self.past.insert(id.to_owned(), printed);
        self.nodes
            .remove(id)
            .ok_or_else(|| no_node(id))?
            .remove()
            .await
    }

    /// Lines that node `id` printed, in all containers that it had.
    async fn lines(&self, id: &str) -> Result<Vec<Line>, Error> {
        let mut printed = self.past.get(id).cloned().unwrap_or_default();
        if let Some(node) = self.nodes.get(id) {
            printed.extend(node.lines().await?);
        }
        Ok(printed)
    }

    /// Lines of all nodes, with the node's id.
    async fn all_lines(&self) -> Result<Vec<(&str, Line)>, Error> {
        let printed = try_join_all(self.ids().into_iter().map(|id| self.lines(id))).await?;
        let of_node = |(id, lines): (_, Vec<Line>)| lines.into_iter().map(move |line| (id, line));
        Ok(self
            .ids()
            .into_iter()
            .zip(printed)
            .flat_map(of_node)
            .collect())
    }

    /// Ids of the nodes that are there or were.
    fn ids(&self) -> BTreeSet<&str> {
        self.nodes
            .keys()
            .chain(self.past.keys())
            .map(String::as_str)
            .collect()
    }

    /// Standard output of a node, where op-conductor's own log goes.
    pub async fn stdout(&self, id: &str) -> Result<String, Error> {
        Ok(self
            .lines(id)
            .await?
            .into_iter()
            .filter(|line| !line.is_stderr)
            .map(|line| line.text + "\n")
            .collect())
    }

    /// Asks all nodes to end; their state stays in their containers.
    pub async fn stop_all(&self) -> Result<(), Error> {
        let mut ids = Vec::new();
        for (id, node) in &self.nodes {
            ids.push((node.own_address().await?, id.clone()));
        }
        ids.sort();
        *locked(&self.by_address) = ids.into_iter().map(|(_, id)| id).collect();
        try_join_all(self.nodes.keys().map(|id| self.stop(id)))
            .await
            .map(drop)
    }

    /// Starts all nodes again on what they left, in the order of their addresses: Docker gives each
    /// the lowest free one, so each gets its own. An op-node that went on asking for its
    /// op-conductor would else come to another one, and stay there.
    pub async fn start_all(&self) -> Result<(), Error> {
        let by_address = locked(&self.by_address).clone();
        let others = self.nodes.keys().filter(|id| !by_address.contains(id));
        for id in by_address.iter().chain(others) {
            self.restart(id).await?;
        }
        Ok(())
    }

    /// Asks a node to end; its state stays in its container.
    pub async fn stop(&self, id: &str) -> Result<(), Error> {
        self.end_node(id, PATIENCE).await
    }

    /// Kills a node at once; its state stays in its container.
    pub async fn kill(&self, id: &str) -> Result<(), Error> {
        self.end_node(id, 0).await
    }

    async fn end_node(&self, id: &str, patience: i32) -> Result<(), Error> {
        self.node(id)?.stop(patience).await?;
        self.note(id, Happened::Stopped);
        Ok(())
    }

    /// Starts a node again on what it left.
    pub async fn restart(&self, id: &str) -> Result<(), Error> {
        let node = self.node(id)?;
        node.start_again().await?;
        self.note(
            id,
            Happened::Started {
                image: node.image.clone(),
            },
        );
        Ok(())
    }

    /// Exit code of a node that has ended.
    pub async fn exit_code(&self, id: &str) -> Result<Option<i64>, Error> {
        self.node(id)?.exit_code().await
    }

    /// Returns the id and exit code of the first node that exited without being stopped.
    ///
    /// A node whose port was taken is restarted once. If the host lacks memory, disk space or the
    /// port, the error is [`Error::NoRoom`], because the exit says nothing about the release.
    pub(super) async fn find_exited(&self) -> Result<Option<(String, i64)>, Error> {
        for (id, node) in &self.nodes {
            let start_count = self.start_count_since_stop(id);
            if start_count == 0 {
                continue;
            }
            let Some(code) = node.exit_code().await? else {
                continue;
            };
            let reason = self.exit_reason(id).await?;
            // 50050 is an ephemeral port, so the kernel may have assigned it to Docker's name
            // server or to a client.
            let is_port_taken = reason.contains("address already in use");
            if is_port_taken && start_count == 1 {
                self.restart(id).await?;
                continue;
            }
            let is_out_of_memory = node.state().await?.oom_killed == Some(true);
            if is_port_taken || is_out_of_memory || reason.contains("no space left on device") {
                return Err(Error::NoRoom {
                    node: id.clone(),
                    said: reason,
                });
            }
            return Ok(Some((id.clone(), code)));
        }
        Ok(None)
    }

    /// Returns how often a node was started since it was last stopped.
    fn start_count_since_stop(&self, id: &str) -> usize {
        locked(&self.moments)
            .iter()
            .rev()
            .filter(|event| event.server == id)
            .take_while(|event| event.what != Happened::Stopped)
            .filter(|event| matches!(event.what, Happened::Started { .. }))
            .count()
    }

    /// Returns how a stopped node reacted to SIGTERM.
    pub(super) async fn shutdown(&self, id: &str) -> Result<Shutdown, Error> {
        let node = self.node(id)?;
        let code = wait_for(&format!("{id} to exit"), START_TIMEOUT, || node.exit_code()).await?;
        Ok(Shutdown::classify(code, &node.lines_since_start().await?))
    }

    /// Returns whether a node logs Raft's state changes.
    pub(super) async fn logs_raft_states(&self, id: &str) -> Result<bool, Error> {
        self.node(id)?.logs_raft_states().await
    }

    /// Returns the ids of the nodes that have a container.
    pub(super) fn current_ids(&self) -> impl Iterator<Item = &str> {
        self.nodes.keys().map(String::as_str)
    }

    /// Records a change of leadership that was observed over RPC.
    pub(super) fn note_leadership(&self, id: &str, is_leader: bool) {
        let was_leader = locked(&self.moments)
            .iter()
            .rfind(|event| event.server == id && !matches!(event.what, Happened::Committed { .. }))
            .is_some_and(|event| event.what == Happened::Leader);
        if is_leader != was_leader {
            self.note(
                id,
                if is_leader {
                    Happened::Leader
                } else {
                    Happened::Follower
                },
            );
        }
    }

    /// Copies a node's directory to `to`.
    pub async fn copy_out(&self, id: &str, to: &Path) -> Result<(), Error> {
        self.node(id)?.download(&format!("{DATA}/{id}"), to).await
    }

    /// The nodes that became leader or candidate, in the order of time.
    pub async fn campaigns(&self) -> Result<Vec<Campaign>, Error> {
        Ok(self
            .timeline()
            .await?
            .into_iter()
            .filter_map(campaign)
            .collect())
    }

    /// The nodes that became leader, in the order of time.
    pub(super) async fn leaders(&self) -> Result<Vec<Campaign>, Error> {
        Ok(self
            .campaigns()
            .await?
            .into_iter()
            .filter(|campaign| campaign.leads)
            .collect())
    }

    /// Waits until some node leads.
    pub async fn wait_for_leader(&self, timeout: Duration) -> Result<String, Error> {
        Ok(wait_for("a leader", timeout, || async {
            Ok(self.leaders().await?.into_iter().next())
        })
        .await?
        .node)
    }

    /// All that nodes of raft alone said so far, in the order of time.
    pub async fn events(&self) -> Result<Vec<Event>, Error> {
        let lines = self.all_lines().await?;
        let mut events: Vec<Event> = lines
            .iter()
            .filter_map(|(_, line)| Event::parse(&line.text))
            .collect();
        events.sort_by_key(|event| event.time);
        Ok(events)
    }

    /// Looks at the events until `found` finds what it looks for.
    pub async fn wait_for<T>(
        &self,
        what: &str,
        timeout: Duration,
        found: impl FnMut(&[Event]) -> Option<T>,
    ) -> Result<T, Error> {
        let found = Mutex::new(found);
        wait_for(what, timeout, || async {
            self.events().await.map(|events| locked(&found)(&events))
        })
        .await
    }

    /// Returns the log line that best explains why a node exited or misbehaved since its last
    /// start.
    pub(super) async fn exit_reason(&self, id: &str) -> Result<String, Error> {
        let lines = self.node(id)?.lines_since_start().await?;
        Ok(exit::find_reason(&lines).unwrap_or_else(|| "(no output)".to_owned()))
    }

    /// Output of all nodes, for a person who wants to know why.
    pub async fn logs(&self) -> String {
        join_all(
            self.ids()
                .into_iter()
                .map(|id| async move { shown(id, self.lines(id).await) }),
        )
        .await
        .concat()
    }

    /// Calls a node's control, or its RPC.
    pub async fn call(
        &self,
        id: &str,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<Value, Error> {
        self.node(id)?.http(id, method, path, body).await
    }

    /// Removes all nodes and the network.
    pub async fn end(self) -> Result<(), Error> {
        self.site.end().await
    }
}

/// Arguments of node `id` of raft alone, whose others reach it at this address.
pub(super) fn raft_arguments(id: &str, (host, port): (&str, u16)) -> Vec<String> {
    let (bind, control) = (format!("0.0.0.0:{port}"), format!("0.0.0.0:{RPC_PORT}"));
    let address = format!("{host}:{port}");
    [
        "node",
        "--id",
        id,
        "--dir",
        DATA,
        "--bind",
        &bind,
        "--advertise",
        &address,
        "--http",
        &control,
    ]
    .map(str::to_owned)
    .into()
}

/// Converts an event into a campaign, if the node became a candidate or the leader.
fn campaign(event: Moment) -> Option<Campaign> {
    let leads = match event.what {
        Happened::Leader => true,
        Happened::Candidate => false,
        _ => return None,
    };
    Some(Campaign {
        time: event.time,
        node: event.server,
        leads,
    })
}

pub(super) fn no_node(id: &str) -> Error {
    Error::NotStarted {
        node: id.to_owned(),
    }
}
