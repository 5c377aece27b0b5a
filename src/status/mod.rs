//! A cluster and its chain as they answer now: who runs, who leads, whether blocks are made.
//!
//! Silence proves nothing, and neither does one look: a chain is said to stand still only after it
//! was watched for longer than one block takes, and than an election.

#[allow(dead_code)]
mod classify;
#[allow(dead_code)]
pub(crate) mod cluster_status;
#[allow(dead_code)]
mod cluster_view;
mod member;
#[allow(dead_code)]
pub(crate) mod next_step;
#[allow(dead_code, unused_imports)]
pub(crate) mod observation;
#[allow(dead_code, unused_imports)]
pub(crate) mod observe;
mod probe;
#[allow(dead_code)]
pub(crate) mod problem;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::net::IpAddr;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

#[allow(unused_imports)]
pub(crate) use classify::classify;
#[allow(unused_imports)]
pub(crate) use cluster_status::{ClusterStatus, State};
pub(crate) use member::{Listed, Member};
#[allow(unused_imports)]
pub(crate) use next_step::choose_next_step;
pub(crate) use probe::ProbeError;
use probe::{is_port_open, query};
use serde_json::Value;

use crate::host::{
    ConductorProcess, NameResolver, StartupStage, SubprocessError, run_with_timeout, threads,
};
use crate::report::Severity;
pub(crate) use crate::rpc::RpcAddress;
use crate::rpc::fixed_batches::{Batch, BatchResponse};
use crate::verify::Report;

/// The methods of each batch that a status check sends.
#[cfg(test)]
pub(crate) const METHODS: [&[&str]; 3] = [
    Batch::Conductor.methods(),
    Batch::Proxied.methods(),
    Batch::OpNode.methods(),
];

/// The longest time between two blocks of any chain, where nobody says what it is.
const BLOCK_SECONDS: u64 = 12;
/// A block that is older, and has a successor, may just be old history that an op-node catches up
/// with.
const OLD_SECONDS: i64 = 60;
/// A chain that stood still for longer isn't waiting for an election.
const RECENT_SECONDS: i64 = 10;
/// Free blocks of a volume that is worth a closer look.
const FEW_BLOCKS: u64 = 256;
/// Time between two looks.
const PAUSE: Duration = Duration::from_millis(200);

/// How long to wait.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// For an exchange.
    pub each: Duration,
    /// The same when somebody was silent.
    pub patient: Duration,
    /// Until a cluster that lost its leader makes blocks again: 1.9 to 4.0 s were seen.
    pub takeover: Duration,
    /// For the files of one server.
    pub files: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        let [each, patient, takeover, files] = [500, 1000, 5000, 5000].map(Duration::from_millis);
        Limits {
            each,
            patient,
            takeover,
            files,
        }
    }
}

/// An op-conductor of this machine, with what it or its files say.
#[derive(Debug, Clone)]
pub(crate) struct Local {
    pub process: ConductorProcess,
    /// The members that it knows.
    pub servers: Vec<Listed>,
    /// Whether its files can be read at all: a dead disk answers nothing.
    pub has_volume: bool,
    /// Whether it runs on a volume that has next to no room.
    pub is_full: bool,
    /// The newest block of its log, none when that has no block; not known before it is read.
    pub newest: Option<Option<u64>>,
}

/// The newest block that any op-node has.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Head {
    pub number: u64,
    pub hash: String,
    timestamp: i64,
    /// When that was answered, by the clock of who answered.
    clock: i64,
}

/// A cluster and its chain, as they answer now.
#[derive(Debug, Default)]
pub(crate) struct Live {
    pub here: Vec<Local>,
    pub members: Vec<Member>,
    pub leader: Option<String>,
    /// Whether the leader's op-node makes blocks.
    pub sequences: Option<bool>,
    pub head: Option<Head>,
    /// Whether the chain goes on; none if that isn't known.
    pub goes_on: Option<bool>,
    /// Whether it does by another sequencer than this cluster's, as on the way from one to three.
    pub is_elsewhere: bool,
    /// Whether the members make blocks of another chain than the op-conductor here is set up for.
    pub is_foreign: bool,
    /// Seconds since the newest block.
    pub age: i64,
    pub block_seconds: u64,
    /// What op-nodes say, by the ids of their servers.
    pub nodes: BTreeMap<String, BatchResponse>,
    names: NameResolver,
    limits: Limits,
    /// Whether a refused connection proves that nobody runs there: only where firewalls treat us
    /// as they treat op-conductor.
    is_among_them: bool,
    /// The block that each op-node had when it was first heard.
    first: BTreeMap<String, u64>,
    since: Option<Instant>,
    watched: Duration,
    is_young: bool,
    rises: bool,
    stands: bool,
}

/// The results of one round of requests to a member.
struct Probe {
    is_raft_port_open: Option<bool>,
    conductor: Result<BatchResponse, ProbeError>,
    /// The responses of its op-node and its execution client, through op-conductor.
    proxied: Result<BatchResponse, ProbeError>,
}

impl Probe {
    const UNKNOWN: Probe = Probe {
        is_raft_port_open: None,
        conductor: Err(ProbeError::Failed),
        proxied: Err(ProbeError::Failed),
    };
}

impl Local {
    /// Asks an op-conductor of this machine for the members, else its files.
    pub(crate) fn new(process: ConductorProcess, limits: Limits) -> Local {
        let mut local = Local {
            process,
            servers: Vec::new(),
            has_volume: true,
            is_full: false,
            newest: None,
        };
        if matches!(
            local.process.stage,
            StartupStage::Listening | StartupStage::PermissionDenied
        ) {
            let names = NameResolver::from_root(&local.process.root, limits.each);

            if let Ok(told) = query(&names, &local.process.rpc, Batch::Conductor, limits.patient) {
                local.servers = Listed::all(told.get("conductor_clusterMembership"));
            }
        }
        if let Some(dir) = local
            .process
            .dir
            .as_deref()
            .filter(|_| local.process.stage == StartupStage::Listening)
        {
            let free = run_with_timeout(
                "stat",
                &[OsStr::new("-fc%a"), dir.as_os_str()],
                limits.files,
            );
            local.has_volume = free != Err(SubprocessError::TimedOut);
            local.is_full = free.is_ok_and(|blocks| {
                blocks
                    .trim()
                    .parse()
                    .is_ok_and(|blocks: u64| blocks < FEW_BLOCKS)
            });
        }
        if local.servers.is_empty() {
            local.read_files(limits);
        }
        local
    }

    /// Members and newest block of its files, which it may write meanwhile.
    fn read_files(&mut self, limits: Limits) {
        let Some(dir) = self.process.dir.as_deref().filter(|_| self.has_volume) else {
            return;
        };
        match info(dir, limits) {
            Err(SubprocessError::TimedOut) => self.has_volume = false,
            Err(SubprocessError::Failed) => {}
            Ok(state) => {
                // The log of one that is down lacks what the others confirmed since.
                self.newest = self
                    .process
                    .pid
                    .map(|_| state.pointer("/unsafe_head/number").and_then(Value::as_u64));
                if self.servers.is_empty() {
                    self.servers = Listed::all(state.get("configuration"));
                }
            }
        }
    }
}

/// What `info` says of a server's directory. Another process reads it, since a dead disk holds up
/// who does.
pub(crate) fn info(dir: &Path, limits: Limits) -> Result<Value, SubprocessError> {
    let words = ["info", "--format", "json", "--state-dir"].map(OsStr::new);
    let text = run_with_timeout(
        "/proc/self/exe",
        &[&words[..], &[dir.as_os_str()]].concat(),
        limits.files,
    )?;
    let mut state: Value = serde_json::from_str(&text).map_err(|_| SubprocessError::Failed)?;
    state
        .pointer_mut("/nodes/0")
        .map(Value::take)
        .ok_or(SubprocessError::Failed)
}

impl Live {
    /// Looks at the cluster of these op-conductors, which are of this machine and of one network.
    pub(crate) fn of_machine(here: Vec<Local>, limits: Limits) -> Live {
        let names = here
            .first()
            .map(|first| NameResolver::from_root(&first.process.root, limits.each))
            .unwrap_or_default();
        let servers = here
            .iter()
            .map(|local| &local.servers)
            .find(|servers| !servers.is_empty())
            .cloned()
            .unwrap_or_default();
        let own = |id: &str| at(&here, id).map(|local| local.process.rpc.clone());
        let members = Member::all(&servers, own);
        Live {
            here,
            members,
            names,
            limits,
            is_among_them: true,
            ..Live::default()
        }
        .seen()
    }

    /// Looks from elsewhere at the cluster of the op-conductor at `url`.
    pub(crate) fn of_url(url: &RpcAddress, limits: Limits) -> Result<Live, ProbeError> {
        let names = NameResolver::from_root(Path::new("/"), limits.each);
        let told = query(&names, url, Batch::Conductor, limits.patient)?;
        let servers = Listed::all(told.get("conductor_clusterMembership"));
        if servers.is_empty() {
            return Err(ProbeError::Failed);
        }
        // No answer says whose it is, except the leader's: who was asked is known by its machine.
        let leader = told
            .leader_id()
            .filter(|_| told.get_bool("conductor_leader") == Some(true));
        let machine = names.resolve(&url.host);
        let there: Vec<&Listed> = servers
            .iter()
            .filter(|server| machine.is_some() && names.resolve(server.place().0) == machine)
            .collect();
        let asked = match there.as_slice() {
            [one] => Some(*one),
            _ => servers
                .iter()
                .find(|server| Some(server.id.as_str()) == leader),
        };
        // Behind another name, ports may be other ones too.
        let asked = asked.ok_or(ProbeError::UnidentifiedServer)?;
        let members = Member::all(&servers, |id| (id == asked.id).then(|| url.clone()));
        Ok(Live {
            members,
            names,
            limits,
            ..Live::default()
        }
        .seen())
    }

    /// The same with what all answer, watched for as long as is needed.
    fn seen(self) -> Live {
        let (limits, mut live) = (
            self.limits,
            Live {
                block_seconds: BLOCK_SECONDS,
                ..self
            },
        );
        live.look(limits.each);
        if !live.is_young
            || live
                .members
                .iter()
                .any(|member| member.could_lead != Some(true) && !member.is_down)
        {
            live.watch();
        }
        if live.goes_on != Some(true) {
            live.here
                .iter_mut()
                .for_each(|local| local.read_files(limits));
            // After raft's log: a block that raft had before, and that no client has now, is lost.
            live.look(limits.patient);
        }
        live
    }

    /// The address of a member's machine, as the op-conductor `it` finds it.
    pub(crate) fn address(
        process: &ConductorProcess,
        member: &Listed,
        limits: Limits,
    ) -> Option<IpAddr> {
        NameResolver::from_root(&process.root, limits.each).resolve(member.place().0)
    }

    /// The op-conductor of this machine that is this server. Another one may wait for the same
    /// databases.
    pub(crate) fn at(&self, id: &str) -> Option<&Local> {
        at(&self.here, id)
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.listed.is_voter)
    }

    /// Votes that a leader needs.
    pub(crate) fn quorum(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// The RPC of the leader, if it answers, and the report has no error against it.
    pub(crate) fn leader_apart(&self, report: &Report) -> Option<String> {
        let is_unfit = |id| {
            report.findings.iter().any(|finding| {
                finding.severity == Severity::Error && finding.place.node.as_deref() == Some(id)
            })
        };
        let leader = self
            .answers()
            .find(|member| self.leader.as_deref() == Some(member.id()) && !is_unfit(member.id()));
        leader.map(|member| member.rpc.to_string())
    }

    /// Members that answer.
    pub(crate) fn answers(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.answer.is_some())
    }

    /// Asks all at once.
    fn look(&mut self, limit: Duration) {
        let listed: Vec<Listed> = self
            .members
            .iter()
            .map(|member| member.listed.clone())
            .collect();
        let (node_answers, probes) = threads::join(
            || self.query_local_nodes(limit),
            || threads::map_concurrently(&self.members, |member| self.probe(member, limit)),
        );
        self.nodes = node_answers.unwrap_or_default();
        for (member, probe) in self.members.iter_mut().zip(probes) {
            let probe = probe.unwrap_or(Probe::UNKNOWN);
            member.hear(
                probe.is_raft_port_open,
                probe.conductor,
                probe.proxied,
                &listed,
            );
        }
        // Those of this machine, and the leader's, to which its op-conductor passes questions on.
        for member in &self.members {
            if let Some(passed) = &member.passed {
                self.nodes
                    .entry(member.id().to_owned())
                    .or_default()
                    .merge(passed);
            }
        }
        self.find_leader();
        self.find_head();
        self.conclude();
    }

    /// Returns the responses of the op-nodes that local op-conductors use, by server id.
    fn query_local_nodes(&self, limit: Duration) -> BTreeMap<String, BatchResponse> {
        let responses = threads::map_concurrently(&self.here, |local| {
            let url = RpcAddress::from_url(local.process.flags.get("node.rpc")?)?;
            let answers = query(&self.names, &url, Batch::OpNode, limit).ok()?;
            Some((local.process.id.clone(), answers))
        });
        responses
            .into_iter()
            .filter_map(|response| response.ok().flatten())
            .collect()
    }

    /// Checks the Raft port of a member and queries its op-conductor, concurrently.
    fn probe(&self, member: &Member, limit: Duration) -> Probe {
        let (is_open, (conductor, proxied)) = threads::join(
            || is_port_open(&self.names, member.listed.place(), limit),
            || {
                threads::join(
                    || query(&self.names, &member.rpc, Batch::Conductor, limit),
                    || query(&self.names, &member.rpc, Batch::Proxied, limit),
                )
            },
        );
        Probe {
            is_raft_port_open: if self.is_among_them {
                is_open.unwrap_or_default()
            } else {
                None
            },
            conductor: conductor.unwrap_or(Err(ProbeError::Failed)),
            proxied,
        }
    }

    fn find_leader(&mut self) {
        let leads = |member: &&Member| {
            member.is("conductor_leader") == Some(true)
                && member.is("conductor_leaderOverridden") != Some(true)
        };
        // Followers go on naming a dead leader until they have elected another one.
        let is_alive = |id: &&str| {
            self.members
                .iter()
                .any(|member| member.id() == *id && !member.is_down)
        };
        let named: Vec<&str> = self
            .answers()
            .filter_map(|member| member.answer.as_ref()?.leader_id())
            .filter(is_alive)
            .collect();
        let leader = match self.answers().filter(leads).collect::<Vec<_>>()[..] {
            [one] => Some(one.id()),
            [] => named
                .iter()
                .copied()
                .max_by_key(|id| named.iter().filter(|other| *other == id).count()),
            _ => None,
        };
        self.leader = leader.map(str::to_owned);
        self.sequences = self
            .leader
            .as_ref()
            .and_then(|id| self.nodes.get(id)?.get_bool("admin_sequencerActive"));
    }

    fn find_head(&mut self) {
        let head = |node: &BatchResponse| {
            let block = node.get("optimism_syncStatus")?.get("unsafe_l2")?;
            let timestamp = block.get("timestamp")?.as_i64()?;
            let (number, hash) = (
                block.get("number")?.as_u64()?,
                block.get("hash")?.as_str()?.to_owned(),
            );
            Some(Head {
                number,
                hash,
                timestamp,
                clock: node.clock.unwrap_or(timestamp),
            })
        };
        let heads: BTreeMap<&String, Head> = self
            .nodes
            .iter()
            .filter_map(|(id, node)| Some((id, head(node)?)))
            .collect();
        let newest = heads
            .iter()
            .max_by_key(|(id, head)| (head.number, Some(**id) == self.leader.as_ref()));
        let newest = newest.map(|(_, head)| head.clone());
        let configs: Vec<&Value> = self
            .nodes
            .values()
            .filter_map(|node| node.get("optimism_rollupConfig"))
            .collect();
        self.block_seconds = configs
            .iter()
            .find_map(|config| config.get("block_time")?.as_u64())
            .unwrap_or(self.block_seconds);
        let chain = self
            .here
            .iter()
            .find_map(|local| local.process.chain.as_deref())
            .filter(|chain| chain.starts_with("0x"));
        let is_other =
            |config: &&Value| config.pointer("/genesis/l2/hash").and_then(Value::as_str) != chain;
        self.is_foreign = chain.is_some() && configs.iter().any(is_other);
        // An op-node that answers for the first time may just be ahead of the others: that is no
        // newer block.
        for (id, head) in &heads {
            if !self.first.contains_key(*id) {
                if self.first.values().all(|first| head.number > *first) {
                    self.since = Some(Instant::now());
                }
                self.first.insert((*id).clone(), head.number);
            }
        }
        let first = self.first.values().max();
        self.rises = newest
            .as_ref()
            .is_some_and(|head| Some(&head.number) > first);
        self.watched = self.since.get_or_insert_with(Instant::now).elapsed();
        // By the clock of the server that makes the blocks: that of this machine may be wrong.
        let made = self
            .leader
            .as_ref()
            .and_then(|id| heads.get(id))
            .map(|head| head.clock.saturating_sub(head.timestamp));
        let is_young = |age: i64| {
            age == -1
                || u64::try_from(age).is_ok_and(|age| age <= self.block_seconds.saturating_add(1))
        };
        self.is_young = self.sequences == Some(true) && made.is_some_and(is_young);
        // If the leader's op-node was never heard, or those who are silent could have a leader,
        // blocks may be made that don't arrive here.
        let is_seen = match &self.leader {
            Some(leader) => self.first.contains_key(leader),
            None => self.voters().filter(|member| member.is_silent()).count() < self.quorum(),
        };
        self.stands = newest.is_some()
            && !self.rises
            && is_seen
            && self.watched > Duration::from_secs(self.block_seconds);
        self.head = newest;
    }

    /// Looks until a newer block comes and somebody leads; else for longer than a block and a
    /// takeover need.
    fn watch(&mut self) {
        loop {
            let block = self
                .head
                .as_ref()
                .map_or(0, |_| self.block_seconds.saturating_add(1));
            let block = Duration::from_secs(block);
            let takeover = if self.age < RECENT_SECONDS {
                self.limits.takeover
            } else {
                Duration::ZERO
            };
            if self.watched > block.max(takeover) {
                return;
            }
            sleep(PAUSE);
            self.look(self.limits.patient);
            if (self.is_young || self.rises)
                && self.leader.is_some()
                && self.sequences != Some(false)
            {
                return;
            }
        }
    }

    fn conclude(&mut self) {
        let age = |head: &Head| {
            (head.clock.saturating_sub(head.timestamp))
                .max(i64::try_from(self.watched.as_secs()).unwrap_or(i64::MAX))
        };
        self.age = self.head.as_ref().map(age).unwrap_or_default();
        // Old blocks that rise may just be an op-node that catches up with a dead chain.
        let is_new = self.sequences == Some(true) || self.age < OLD_SECONDS;
        self.goes_on = match () {
            () if self.is_young || self.rises && is_new => Some(true),
            () if self.stands => Some(false),
            () => None,
        };
        // The leader doesn't make them, or there can't be one.
        let can_lead = self.voters().filter(|member| !member.is_down).count() >= self.quorum();
        self.is_elsewhere = self.goes_on == Some(true)
            && !self.members.is_empty()
            && (self.sequences == Some(false) || !can_lead);
    }
}

fn at<'a>(here: &'a [Local], id: &str) -> Option<&'a Local> {
    here.iter()
        .filter(|local| local.process.id == id)
        .min_by_key(|local| local.process.stage != StartupStage::Listening)
}
