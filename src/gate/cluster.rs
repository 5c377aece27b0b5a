//! Nodes that can reach each other by name, each on a copy of its state.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use serde_json::Value;

use super::archive::Files;
use super::container::{Container, Launch, Line, Storage, shown};
use super::event::Event;
use super::image::Image;
use super::site::Site;
use super::timeline::{self, Happened, Moment};
use super::{Error, RPC_PORT, locked, wait_for};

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
        Cluster { nodes: BTreeMap::new(), past: BTreeMap::new(), moments, by_address, site }
    }

    /// The network.
    pub fn site(&self) -> &Site {
        &self.site
    }

    /// Address of a node's raft transport, when its host name is its id.
    pub fn address(id: &str) -> String {
        format!("{id}:{RAFT_PORT}")
    }

    /// Starts node `id` of raft alone at [`Cluster::address`] on a copy of the state in `directory`.
    pub async fn start(&mut self, image: &Image, id: &str, directory: &Path, flags: &[&str]) -> Result<(), Error> {
        let place = (id, (id, RAFT_PORT), Storage::Copy(directory));
        let command = raft_arguments(id, place.1).into_iter().chain(flags.iter().map(ToString::to_string));
        self.launch_each(image, vec![(place, command.collect())], &[]).await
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
                let launch = Launch { image, command, host: Some(host), files, directory: Some((&path, storage)) };
                let container = Container::start(&cluster.site, &cluster.site.next_name("node"), launch).await?;
                cluster.note(id, Happened::Started { image: image.name.clone() });
                Ok::<_, Error>((id.to_owned(), container))
            });
        }
        let started = try_join_all(started).await?;
        self.nodes.extend(started);
        Ok(())
    }

    /// Remembers what was just done.
    pub(super) fn note(&self, id: &str, what: Happened) {
        let moment = Moment { time: jiff::Timestamp::now(), server: id.to_owned(), what };
        locked(&self.moments).push(moment);
    }

    /// Events of the nodes, in the order of time.
    pub(super) async fn timeline(&self) -> Result<Vec<Moment>, Error> {
        let mut moments = locked(&self.moments).clone();
        for (id, line) in self.all_lines().await? {
            moments.extend(timeline::entered(&line).map(|what| Moment {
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

    /// Stops a node and removes it; its files are copied to `directory`, and what it printed is kept.
    pub async fn take_away(&mut self, id: &str, directory: &Path) -> Result<(), Error> {
        self.stop(id).await?;
        self.copy_out(id, directory).await?;
        let printed = self.lines(id).await?;
        self.past.insert(id.to_owned(), printed);
        self.nodes.remove(id).ok_or_else(|| no_node(id))?.remove().await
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
        Ok(self.ids().into_iter().zip(printed).flat_map(of_node).collect())
    }

    /// Ids of the nodes that are there or were.
    fn ids(&self) -> BTreeSet<&str> {
        self.nodes.keys().chain(self.past.keys()).map(String::as_str).collect()
    }

    /// Standard output of a node, where op-conductor's own log goes.
    pub async fn stdout(&self, id: &str) -> Result<String, Error> {
        Ok(self.lines(id).await?.into_iter().filter(|line| !line.is_stderr).map(|line| line.text + "\n").collect())
    }

    /// Asks all nodes to end; their state stays in their containers.
    pub async fn stop_all(&self) -> Result<(), Error> {
        let mut ids = Vec::new();
        for (id, node) in &self.nodes {
            ids.push((node.own_address().await?, id.clone()));
        }
        ids.sort();
        *locked(&self.by_address) = ids.into_iter().map(|(_, id)| id).collect();
        try_join_all(self.nodes.keys().map(|id| self.stop(id))).await.map(drop)
    }

    /// Starts all nodes again on what they left, in the order of their addresses: Docker gives each the lowest free one, so each gets its
    /// own. An op-node that went on asking for its op-conductor would else come to another one, and stay there.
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
        self.note(id, Happened::Started { image: node.image.clone() });
        Ok(())
    }

    /// Exit code of a node that has ended.
    pub async fn exit_code(&self, id: &str) -> Result<Option<i64>, Error> {
        self.node(id)?.exit_code().await
    }

    /// The first node that ended though nobody stopped it, and its exit code. One whose port was taken is started once more.
    ///
    /// # Errors
    /// [`Error::NoRoom`] too: then it says nothing about what the node runs.
    pub(super) async fn ended(&self) -> Result<Option<(String, i64)>, Error> {
        let moments = locked(&self.moments).clone();
        for (id, node) in &self.nodes {
            let last = moments.iter().rev().filter(|moment| moment.server == *id).map(|moment| &moment.what);
            let starts =
                last.take_while(|it| **it != Happened::Stopped).filter(|it| matches!(it, Happened::Started { .. }));
            let (starts @ 1.., Some(code)) = (starts.count(), node.exit_code().await?) else { continue };
            let said = self.last_words(id).await?;
            // 50050 is among the ports that the kernel hands out, to Docker's name server and to the node's own calls.
            let is_taken = said.contains("address already in use");
            if is_taken && starts == 1 {
                self.restart(id).await?;
                continue;
            }
            if is_taken || node.state().await?.oom_killed == Some(true) || said.contains("no space left on device") {
                return Err(Error::NoRoom { node: id.clone(), said });
            }
            return Ok(Some((id.clone(), code)));
        }
        Ok(None)
    }

    /// Time at which a node was last started.
    pub(super) async fn started(&self, id: &str) -> Result<Option<jiff::Timestamp>, Error> {
        Ok(self.node(id)?.state().await?.started_at.and_then(|time| time.parse().ok()))
    }

    /// Copies a node's directory to `to`.
    pub async fn copy_out(&self, id: &str, to: &Path) -> Result<(), Error> {
        self.node(id)?.download(&format!("{DATA}/{id}"), to).await
    }

    /// The nodes that became leader or candidate, in the order of time.
    pub async fn campaigns(&self) -> Result<Vec<Campaign>, Error> {
        let lines = self.all_lines().await?;
        let mut found: Vec<Campaign> = lines.iter().filter_map(|(id, line)| campaign(id, line)).collect();
        found.sort();
        Ok(found)
    }

    /// The nodes that became leader, in the order of time.
    pub(super) async fn leaders(&self) -> Result<Vec<Campaign>, Error> {
        Ok(self.campaigns().await?.into_iter().filter(|campaign| campaign.leads).collect())
    }

    /// The node that became leader last, if any did.
    pub(super) async fn leader(&self) -> Result<Option<String>, Error> {
        Ok(self.leaders().await?.pop().map(|campaign| campaign.node))
    }

    /// Waits until some node leads.
    pub async fn wait_for_leader(&self, timeout: Duration) -> Result<String, Error> {
        Ok(wait_for("a leader", timeout, || async { Ok(self.leaders().await?.into_iter().next()) }).await?.node)
    }

    /// All that nodes of raft alone said so far, in the order of time.
    pub async fn events(&self) -> Result<Vec<Event>, Error> {
        let lines = self.all_lines().await?;
        let mut events: Vec<Event> = lines.iter().filter_map(|(_, line)| Event::parse(&line.text)).collect();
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
        wait_for(what, timeout, || async { self.events().await.map(|events| locked(&found)(&events)) }).await
    }

    /// Why node `id` ended, in its own words: the first line of a crash, or else the last complaint, or the last line.
    pub(super) async fn last_words(&self, id: &str) -> Result<String, Error> {
        let (lines, started) = (self.lines(id).await?, self.started(id).await?);
        let lines = lines.iter().filter(|line| started.is_none_or(|started| line.time >= started));
        let lines: Vec<&str> = lines.map(|line| line.text.trim()).filter(|line| !line.is_empty()).collect();
        Ok(telling(&lines).unwrap_or("nothing").to_owned())
    }

    /// Output of all nodes, for a person who wants to know why.
    pub async fn logs(&self) -> String {
        join_all(self.ids().into_iter().map(|id| async move { shown(id, self.lines(id).await) })).await.concat()
    }

    /// Calls a node's control, or its RPC.
    pub async fn call(&self, id: &str, method: &str, path: &str, body: &str) -> Result<Value, Error> {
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
    ["node", "--id", id, "--dir", DATA, "--bind", &bind, "--advertise", &address, "--http", &control]
        .map(str::to_owned)
        .into()
}

/// The line that says why a program ended.
fn telling<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let has = |words: &'static [&str]| move |line: &&&str| words.iter().any(|word| line.contains(word));
    // What follows a crash is its stack, and what follows a critical error is the end.
    let crash = lines.iter().find(has(&["panic:", "fatal error:", "lvl=crit", "level=crit"]));
    let complaint = || lines.iter().rfind(has(&["lvl=error", "level=error", "[ERROR]"]));
    let line = crash.or_else(complaint).or(lines.last())?;
    // op-conductor's errors bring their stack, in the line and escaped.
    Some(line.split("\\n").next().unwrap_or_default().trim())
}

/// A campaign, by raft's own log.
fn campaign(node: &str, line: &Line) -> Option<Campaign> {
    let leads = match timeline::entered(line)? {
        Happened::Leader => true,
        Happened::Candidate => false,
        _ => return None,
    };
    Some(Campaign { time: line.time, node: node.to_owned(), leads })
}

pub(super) fn no_node(id: &str) -> Error {
    Error::NotStarted { node: id.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_is_explained_by_its_first_line() {
        let crash = ["lvl=error msg=x", "panic: invalid page type", "goroutine 1 [running]:", "main.go:71 +0x1ce"];
        assert_eq!(telling(&crash), Some("panic: invalid page type"));
        let critical = ["lvl=info msg=a", r"lvl=crit msg=b err=c\nstack", "lvl=info msg=closing"];
        assert_eq!(telling(&critical), Some("lvl=crit msg=b err=c"));
        assert_eq!(telling(&["lvl=error msg=a", "lvl=error msg=b", "last"]), Some("lvl=error msg=b"));
        assert_eq!(telling(&["first", "last"]), Some("last"));
        assert_eq!(telling(&[]), None);
    }
}
