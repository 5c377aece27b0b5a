//! Generates a `member` command, and the state of the server that it names.

use std::fs;

use serde_json::json;

use crate::cluster_simulation::access::{Access, View};
use crate::cluster_simulation::faults::{FAULTS, Fault, inject, settle_ms};
use crate::cluster_simulation::run::{Run, label};
use crate::cluster_simulation::scenario::{Scenario, Setup};
use crate::cluster_simulation::standbys::STANDBY_FAULTS;
use crate::cluster_simulation::truth::chain_head;
use crate::common::simulated_cluster::{Process, SimulatedCluster, World};

/// A subcommand, with the flags that change its goal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Command {
    List,
    Add,
    AddNonvoter,
    SetAddress,
    Remove,
    Transfer,
    /// `transfer` without an id.
    TransferToAny,
    Drain,
}

/// The server that a command names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    Leader,
    Follower,
    DeadFollower,
    /// A follower with any fault.
    FaultyFollower,
    /// A follower that looks sound, and cannot start its sequencer.
    FollowerWithHiddenFault,
    /// A follower in a cluster whose leader's node has stopped producing blocks.
    FollowerOfStuckLeader,
    /// A follower whose address in the membership is out of date.
    Moved,
    /// A follower that has lost its state, and that the leader does not reach.
    Wiped,
    /// A follower, for which the command is given the Raft address of the leader.
    FollowerAtWrongAddress,
    /// A new server without state, as are the following ones.
    Empty,
    EmptyAtWrongAddress,
    SlowToCatchUp,
    NeverCatchingUp,
    FaultyNewcomer,
    Bootstrapped,
    Nonvoter,
    /// A server that was removed while it was running.
    Returning,
    /// A server that was removed while it was down, and still counts itself as a member.
    ReturningUnaware,
}

/// The combinations that are generated. The usual ones are listed more than once.
const TASKS: &[(Command, Subject)] = &[
    (Command::List, Subject::Follower),
    (Command::Add, Subject::Empty),
    (Command::Add, Subject::Empty),
    (Command::Add, Subject::EmptyAtWrongAddress),
    (Command::Add, Subject::SlowToCatchUp),
    (Command::Add, Subject::NeverCatchingUp),
    (Command::Add, Subject::FaultyNewcomer),
    (Command::Add, Subject::FaultyNewcomer),
    (Command::Add, Subject::Bootstrapped),
    (Command::Add, Subject::Nonvoter),
    (Command::Add, Subject::Returning),
    (Command::Add, Subject::ReturningUnaware),
    (Command::Add, Subject::Wiped),
    (Command::AddNonvoter, Subject::Empty),
    (Command::AddNonvoter, Subject::Follower),
    (Command::SetAddress, Subject::Moved),
    (Command::SetAddress, Subject::Moved),
    (Command::SetAddress, Subject::Wiped),
    (Command::SetAddress, Subject::FollowerAtWrongAddress),
    (Command::Remove, Subject::Leader),
    (Command::Remove, Subject::Leader),
    (Command::Remove, Subject::Follower),
    (Command::Remove, Subject::Follower),
    (Command::Remove, Subject::DeadFollower),
    (Command::Remove, Subject::DeadFollower),
    (Command::Remove, Subject::FaultyFollower),
    (Command::Remove, Subject::Empty),
    (Command::Transfer, Subject::Follower),
    (Command::Transfer, Subject::Follower),
    (Command::Transfer, Subject::Follower),
    (Command::Transfer, Subject::DeadFollower),
    (Command::Transfer, Subject::FaultyFollower),
    (Command::Transfer, Subject::FaultyFollower),
    (Command::Transfer, Subject::FollowerOfStuckLeader),
    (Command::Transfer, Subject::FollowerWithHiddenFault),
    (Command::Transfer, Subject::Nonvoter),
    (Command::TransferToAny, Subject::Follower),
    (Command::TransferToAny, Subject::FaultyFollower),
    (Command::TransferToAny, Subject::FollowerOfStuckLeader),
    (Command::Drain, Subject::Leader),
    (Command::Drain, Subject::Leader),
    (Command::Drain, Subject::Follower),
    (Command::Drain, Subject::DeadFollower),
];

/// Those of the [`TASKS`] that depend on whether a server could take over, or gets new entries.
const STANDBY_TASKS: &[(Command, Subject)] = &[
    (Command::Add, Subject::FaultyNewcomer),
    (Command::Remove, Subject::Leader),
    (Command::Remove, Subject::Follower),
    (Command::Transfer, Subject::Follower),
    (Command::Transfer, Subject::FaultyFollower),
    (Command::TransferToAny, Subject::Follower),
    (Command::Drain, Subject::Leader),
    (Command::Drain, Subject::Follower),
];

/// The faults with which a leader's node can stall without a failover.
const STALLS: [Fault; 3] = [Fault::DeadL1, Fault::DeadClient, Fault::SequencerStop];

pub(super) fn labels() -> Vec<String> {
    TASKS
        .iter()
        .map(|task| label("member task", task))
        .collect()
}

/// What an operator wants to do.
pub(super) struct Task {
    pub(super) command: Command,
    pub(super) subject: Subject,
    /// The index of the subject.
    pub(super) server: usize,
    /// Whether the cluster is a paused standby site.
    pub(super) is_standby: bool,
    /// Whether the program has the URL of the subject's op-node.
    pub(super) has_node_url: bool,
    pub(super) args: Vec<String>,
}

impl Subject {
    fn is_new(self) -> bool {
        matches!(
            self,
            Subject::Empty
                | Subject::EmptyAtWrongAddress
                | Subject::SlowToCatchUp
                | Subject::NeverCatchingUp
                | Subject::FaultyNewcomer
                | Subject::Bootstrapped
                | Subject::Nonvoter
                | Subject::Returning
                | Subject::ReturningUnaware
        )
    }
}

impl Task {
    /// Chooses a task. If its server is new, adds that server to the world.
    pub(super) fn generate(run: &mut Run, scenario: &mut Scenario) -> Task {
        let tasks = if run.has_standby_faults {
            STANDBY_TASKS
        } else {
            TASKS
        };
        let (command, subject) = run.choose(tasks);
        let world = &mut scenario.world;
        let leader = world.clusters[0].leader.unwrap_or(0);
        let mut followers = world.clusters[0].servers();
        followers.retain(|&server| server != leader);
        let server = if subject.is_new() {
            let head = world.blocks.last_published(chain_head(world));
            let server = world.add_server("new");
            world.servers[server].node.head = head;
            world.servers[server].node.is_kona = world.servers[0].node.is_kona;
            server
        } else if subject == Subject::Leader {
            leader
        } else {
            run.choose(&followers)
        };
        run.note("member task", (command, subject));
        run.log(format!("{command:?} of {subject:?} {server}"));
        Task {
            command,
            subject,
            server,
            is_standby: scenario.faultless_setup == Some(Setup::Standby),
            has_node_url: false,
            args: Vec::new(),
        }
    }

    /// Puts the subject into its state. The servers must have their addresses.
    pub(super) fn prepare_subject(&self, run: &mut Run, scenario: &mut Scenario) {
        let server = self.server;
        let world = &mut scenario.world;
        if self.subject.is_new() {
            world.start_empty_conductor(server);
        }
        let mut fault = None;
        match self.subject {
            Subject::DeadFollower => fault = Some((run.choose(&DEATHS), server)),
            Subject::FaultyFollower | Subject::FaultyNewcomer => {
                let faults = if run.has_standby_faults {
                    STANDBY_FAULTS
                } else {
                    FAULTS
                };
                fault = Some((run.choose(faults), server));
            }
            Subject::FollowerWithHiddenFault => fault = Some((Fault::WrongConductorUrl, server)),
            Subject::FollowerOfStuckLeader => {
                world.unsafe_interval_ms = 3_600_000;
                fault = Some((run.choose(&STALLS), world.clusters[0].leader.unwrap_or(0)));
            }
            Subject::Moved => _ = inject(world, Fault::ChangedRaftAddress, server),
            Subject::Wiped => {
                if self.command == Command::SetAddress {
                    inject(world, Fault::ChangedRaftAddress, server);
                } else {
                    inject(world, Fault::RaftPartition, server);
                }
                world.start_empty_conductor(server);
            }
            Subject::SlowToCatchUp => {
                world.servers[server].conductor.catches_up_at_ms = world.now_ms + 6_000;
            }
            Subject::NeverCatchingUp => world.servers[server].conductor.catches_up_at_ms = u64::MAX,
            Subject::Bootstrapped => _ = inject(world, Fault::SelfBootstrap, server),
            Subject::Nonvoter => add_nonvoter(world, server),
            Subject::Returning => {
                add_nonvoter(world, server);
                remove(world, server);
            }
            Subject::ReturningUnaware => {
                add_nonvoter(world, server);
                world.servers[server].conductor.partition = 1_000;
                remove(world, server);
                world.servers[server].conductor.partition = 0;
            }
            Subject::Leader
            | Subject::Follower
            | Subject::FollowerAtWrongAddress
            | Subject::Empty
            | Subject::EmptyAtWrongAddress => {}
        }
        // On a paused site, op-conductor is started with `--paused`.
        let leader = world.clusters[0].leader;
        if leader.is_some_and(|leader| world.servers[leader].conductor.is_paused)
            && (self.subject.is_new() || self.subject == Subject::Moved)
        {
            world.servers[server].conductor.is_paused = true;
        }
        if let Some((fault, victim)) = fault {
            run.log(format!("{fault:?} on {victim}, long ago"));
            inject(world, fault, victim);
            let duration_ms = settle_ms(world);
            scenario.advance(duration_ms);
        }
    }

    /// Builds the arguments. A new server is named by flags, or is added to the members file.
    pub(super) fn set_args(
        &mut self,
        run: &mut Run,
        cluster: &SimulatedCluster,
        access: &mut Access,
    ) {
        let world = cluster.state().world.clone();
        let id = &world.servers[self.server].id;
        let owner = match self.subject {
            Subject::FollowerAtWrongAddress | Subject::EmptyAtWrongAddress => {
                world.clusters[0].leader.unwrap_or(0)
            }
            _ => self.server,
        };
        let entry = format!("{id}={}", world.servers[owner].raft_address);
        let words = match self.command {
            Command::List => vec!["list"],
            Command::Add => vec!["add", &entry],
            Command::AddNonvoter => vec!["add", &entry, "--nonvoter"],
            Command::SetAddress => vec!["set-address", &entry],
            Command::Remove => vec!["remove", id],
            Command::Transfer => vec!["transfer", id],
            Command::TransferToAny => vec!["transfer"],
            Command::Drain => vec!["drain", id],
        };
        self.args = vec!["member".to_owned()];
        self.args.extend(words.into_iter().map(str::to_owned));
        for argument in &access.args[1..] {
            self.args.push(match access.view {
                View::MembersFile => argument.clone(),
                _ => format!("--conductor-rpc={argument}"),
            });
        }

        let processes = [Process::Conductor(self.server), Process::Node(self.server)];
        let [conductor_url, node_url] = processes.map(|process| cluster.url(process));
        self.has_node_url = access.view == View::MembersFile;
        if !access.servers.contains(&self.server) {
            for process in processes {
                let gateway = cluster.state().gateway(process).clone();
                access.gateways.insert(process, gateway);
            }
            self.has_node_url &= run.random.one_in(2);
            if self.has_node_url {
                let config = fs::read_to_string(&access.members_file).unwrap();
                let config = config.replace("sequencers = [", "sequencers = [\"new\", ");
                let section = format!(
                    "[sequencers.new]\nraft_addr = '{}'\nconductor_rpc_url = '{conductor_url}'\n\
                     node_rpc_url = '{node_url}'\nvoting = {}\n",
                    world.servers[self.server].raft_address,
                    self.command != Command::AddNonvoter
                );
                fs::write(&access.members_file, config + &section).unwrap();
            }
        }
        if self.has_node_url {
            return;
        }
        if self.needs_server_url() {
            self.args.push(format!("--server-rpc={conductor_url}"));
        }
        if (self.needs_server_url() || self.command == Command::Transfer) && !run.random.one_in(6) {
            self.args.push(format!("--node-rpc={node_url}"));
            self.has_node_url = true;
        }
    }

    fn needs_server_url(&self) -> bool {
        [Command::Add, Command::AddNonvoter, Command::SetAddress].contains(&self.command)
    }
}

/// The faults that end both programs of a server.
pub(super) const DEATHS: [Fault; 2] = [Fault::HostCrash, Fault::HostLoss];

fn add_nonvoter(world: &mut World, server: usize) {
    let leader = Process::Conductor(world.clusters[0].leader.unwrap_or(0));
    let server = &world.servers[server];
    let params = json!([server.id, server.raft_address, 0]);
    _ = world.call(leader, "conductor_addServerAsNonvoter", &params);
}

/// Removes a server from the first cluster, if that has a leader.
pub(super) fn remove(world: &mut World, server: usize) {
    let leader = Process::Conductor(world.clusters[0].leader.unwrap_or(0));
    let params = json!([world.servers[server].id, 0]);
    _ = world.call(leader, "conductor_removeServer", &params);
}
