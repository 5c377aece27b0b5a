//! Generates the way in which the program reaches a cluster, and the faults on that way.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use tempfile::NamedTempFile;

use super::run::{Run, label};
use crate::common::SplitMix;
use crate::common::simulated_cluster::{Failure, Gateway, Interference, Process, SimulatedCluster};

/// The ways in which a gateway fails.
pub(super) const GATEWAY_FAILURES: [Failure; 10] = [
    Failure::Status("403 Forbidden"),
    Failure::Status("404 Not Found"),
    Failure::BAD_GATEWAY,
    Failure::Status("504 Gateway Timeout"),
    Failure::GatewayError("200 OK"),
    Failure::RATE_LIMITED,
    Failure::GatewayError("500 Internal Server Error"),
    Failure::GatewayError("503 Service Unavailable"),
    Failure::Disconnect,
    Failure::Hang,
];

/// The groups of methods that a random filter blocks as a whole.
const METHOD_GROUPS: [&[&str]; 14] = [
    &["admin_conductorEnabled"],
    &["admin_conductorEnabled", "admin_sequencerActive"],
    &["conductor_active"],
    &["conductor_clusterMembership"],
    &["conductor_leaderOverridden"],
    &["conductor_paused"],
    &["conductor_sequencerHealthy"],
    &["conductor_stopped"],
    &["eth_getBlockByNumber", "eth_chainId"],
    &["opp2p_peerStats", "opp2p_self"],
    &["optimism_outputAtBlock"],
    &["optimism_rollupConfig"],
    &["optimism_syncStatus"],
    &["optimism_version", "rpc_modules"],
];

/// The addresses that `status` is given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum View {
    OneUrl,
    AllUrls,
    /// The URL of each op-conductor is a port on this host.
    ForwardedPorts,
    /// The URLs of the op-conductors differ only in their paths.
    PathGateway,
    MembersFile,
}

const VIEWS: [View; 9] = [
    View::PathGateway,
    View::MembersFile,
    View::OneUrl,
    View::AllUrls,
    View::AllUrls,
    View::ForwardedPorts,
    View::MembersFile,
    View::MembersFile,
    View::MembersFile,
];

/// A fault between the program and the servers, or in the addresses that the program is given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AccessFault {
    Outage,
    /// One request fails.
    Glitch,
    Slow,
    /// The gateways of all nodes block the methods that identify the program.
    FewMethods,
    LoadBalancer,
    Duplicate,
    Swapped,
    Misnamed,
    /// Single responses of all processes are lost, again and again.
    Lossy,
    /// The gateways of all op-conductors and of all nodes each block a random set of methods.
    RandomFilter,
    /// The clock of all gateways is wrong by a few seconds.
    GatewayClock,
}

pub(super) const ACCESS_FAULTS: [AccessFault; 8] = [
    AccessFault::Outage,
    AccessFault::Glitch,
    AccessFault::Slow,
    AccessFault::FewMethods,
    AccessFault::LoadBalancer,
    AccessFault::Duplicate,
    AccessFault::Swapped,
    AccessFault::Misnamed,
];

/// The further faults for `status`.
const STATUS_ACCESS_FAULTS: [AccessFault; 6] = [
    AccessFault::Lossy,
    AccessFault::Lossy,
    AccessFault::RandomFilter,
    AccessFault::RandomFilter,
    AccessFault::RandomFilter,
    AccessFault::GatewayClock,
];

pub(super) fn labels() -> Vec<String> {
    let mut labels = VIEWS.map(|view| label("view", view)).to_vec();
    labels.extend(ACCESS_FAULTS.map(|fault| label("access", fault)));
    labels.extend(STATUS_ACCESS_FAULTS.map(|fault| label("access", fault)));
    labels
}

/// Applies `fault` to the gateway of `process`, unless it is a fault of the addresses.
pub(super) fn disturb_gateway(
    run: &mut Run,
    cluster: &SimulatedCluster,
    fault: AccessFault,
    process: Process,
) {
    let failure = run.choose(&GATEWAY_FAILURES);
    let mut state = cluster.state();
    run.note("access", fault);
    run.log(format!("access: {fault:?} at {process:?}"));
    match fault {
        AccessFault::Outage => {
            run.log(format!("every request fails with {failure:?}"));
            state.gateway(process).outage = Some(failure);
        }
        AccessFault::Glitch => {
            let position = run.random.index(12);
            run.log(format!("call {position} fails with {failure:?}"));
            state.intercept(move |_, call, earlier| {
                let earlier = earlier.iter().filter(|call| call.process == process);
                (call.process == process && earlier.count() == position)
                    .then_some(Interference::from(failure))
            });
        }
        AccessFault::Slow => {
            state.gateway(process).delay = Duration::from_millis(run.choose(&[300, 700]));
        }
        AccessFault::FewMethods => {
            for server in state.world.indexes() {
                state.gateway(Process::Node(server)).blocked_methods = vec![
                    "rpc_modules",
                    "opp2p_self",
                    "opp2p_peerStats",
                    "optimism_version",
                ];
            }
        }
        AccessFault::Lossy => {
            let mut random = SplitMix(run.random.next());
            let mut last_losses = BTreeMap::new();
            state.intercept(move |world, call, _| {
                // `status` blames a server if more than a quarter of its samples fail. Four samples of
                // up to ten calls therefore succeed between two losses, however slow the host is.
                let (time_ms, call_count) = last_losses.entry(call.process).or_insert((0, 0));
                *call_count += 1;
                if *call_count <= 40 || world.now_ms < *time_ms + 1_500 || !random.one_in(10) {
                    return None;
                }
                *time_ms = world.now_ms;
                *call_count = 0;
                let failures = [Failure::Disconnect, Failure::BAD_GATEWAY];
                Some(failures[random.index(failures.len())].into())
            });
        }
        AccessFault::RandomFilter => {
            for program in [Process::Conductor, Process::Node] {
                let groups = METHOD_GROUPS.iter().filter(|_| run.random.one_in(6));
                let methods: Vec<&str> = groups.copied().flatten().copied().collect();
                run.log(format!("{:?} and its peers lack {methods:?}", program(0)));
                for server in state.world.indexes() {
                    state.gateway(program(server)).blocked_methods = methods.clone();
                }
            }
        }
        AccessFault::GatewayClock => {
            let offset = run.choose(&[-4, 3, 11]);
            run.log(format!("the clock of the gateways is off by {offset} s"));
            for server in state.world.indexes() {
                state
                    .gateway(Process::Conductor(server))
                    .clock_offset_seconds = offset;
                state.gateway(Process::Node(server)).clock_offset_seconds = offset;
            }
        }
        AccessFault::LoadBalancer
        | AccessFault::Duplicate
        | AccessFault::Swapped
        | AccessFault::Misnamed => {}
    }
}

/// The way in which `status` reaches the first cluster of a world.
pub(super) struct Access {
    pub(super) view: View,
    pub(super) fault: Option<AccessFault>,
    pub(super) args: Vec<String>,
    /// The servers in the order of the arguments or of the members file.
    pub(super) servers: Vec<usize>,
    /// The URL that is given for the op-conductor of each of `servers`.
    pub(super) conductor_urls: Vec<String>,
    /// The processes whose URL leads to another process, or to several.
    pub(super) misdirected: Vec<Process>,
    pub(super) gateways: BTreeMap<Process, Gateway>,
    pub(super) members_file: NamedTempFile,
}

impl Access {
    /// Returns a random view, which has a fault in two of five cases.
    pub(super) fn generate(run: &mut Run, cluster: &mut SimulatedCluster) -> Access {
        let faults = [&ACCESS_FAULTS[..], &STATUS_ACCESS_FAULTS].concat();
        let fault = (run.random.below(5) < 2).then(|| run.choose(&faults));
        let view = match fault {
            Some(AccessFault::FewMethods | AccessFault::Swapped | AccessFault::Misnamed) => {
                View::MembersFile
            }
            Some(AccessFault::LoadBalancer) => run.choose(&[View::OneUrl, View::AllUrls]),
            Some(AccessFault::Duplicate) => run.choose(&[View::AllUrls, View::MembersFile]),
            _ => run.choose(&VIEWS),
        };
        Access::new(run, cluster, view, fault)
    }

    /// Returns a view that a watcher can have, which has a fault in one of four cases. With
    /// [`View::OneUrl`], each watcher has the URL of its own op-conductor.
    pub(super) fn generate_for_watchers(run: &mut Run, cluster: &mut SimulatedCluster) -> Access {
        let faults = [&ACCESS_FAULTS[..], &STATUS_ACCESS_FAULTS].concat();
        let fault = run.random.one_in(4).then(|| run.choose(&faults));
        let view = match fault {
            Some(AccessFault::FewMethods | AccessFault::Swapped | AccessFault::Misnamed) => {
                View::MembersFile
            }
            _ => run.choose(&[View::OneUrl, View::OneUrl, View::MembersFile]),
        };
        Access::new(run, cluster, view, fault)
    }

    /// Returns a view for `member`, which is a members file without a fault in more than half of the cases.
    pub(super) fn generate_for_member(run: &mut Run, cluster: &mut SimulatedCluster) -> Access {
        if run.random.below(5) < 3 {
            Access::generate(run, cluster)
        } else {
            Access::new(run, cluster, View::MembersFile, None)
        }
    }

    fn new(
        run: &mut Run,
        cluster: &mut SimulatedCluster,
        view: View,
        fault: Option<AccessFault>,
    ) -> Access {
        let clock_offset = run.choose(&[0, 0, 0, 0, -3, 3, -40, 600]);
        cluster.state().clock_offset_seconds = clock_offset;
        run.note("server clocks are off by", format!("{clock_offset} s"));
        run.log(format!("the servers' clocks are off by {clock_offset} s"));

        let world = cluster.state().world.clone();
        let mut members = world.clusters[0].members.clone();
        for index in 1..members.len() {
            members.swap(index, run.random.index(index + 1));
        }
        let servers: Vec<usize> = members.iter().map(|member| member.server).collect();
        run.note("view", view);
        run.log(format!("view: {view:?}, in the order {servers:?}"));

        let conductors: Vec<Process> = servers.iter().copied().map(Process::Conductor).collect();
        let nodes: Vec<Process> = servers.iter().copied().map(Process::Node).collect();
        let mut names: Vec<String> = servers
            .iter()
            .map(|&server| world.servers[server].id.clone())
            .collect();
        let mut node_urls: Vec<String> = nodes.iter().map(|&node| cluster.url(node)).collect();
        let mut conductor_urls: Vec<String> = match view {
            View::ForwardedPorts => conductors
                .iter()
                .map(|&process| cluster.start_proxy(vec![process]))
                .collect(),
            View::PathGateway => {
                let urls = cluster.start_path_gateway();
                servers.iter().map(|&server| urls[server].clone()).collect()
            }
            _ => conductors
                .iter()
                .map(|&process| cluster.url(process))
                .collect(),
        };

        let mut misdirected = Vec::new();
        if let Some(fault) = fault {
            let (processes, urls) = if view == View::MembersFile && run.random.one_in(2) {
                (&nodes, &mut node_urls)
            } else {
                (&conductors, &mut conductor_urls)
            };
            disturb_gateway(run, cluster, fault, processes[0]);
            match fault {
                AccessFault::LoadBalancer => {
                    urls[0] = cluster.start_proxy(conductors.clone());
                    misdirected.push(processes[0]);
                }
                AccessFault::Duplicate => {
                    urls[0] = format!("{}/", urls[1]);
                    misdirected.extend(&processes[..2]);
                }
                AccessFault::Swapped => {
                    urls.swap(0, 1);
                    misdirected.extend(&processes[..2]);
                }
                AccessFault::Misnamed => {
                    names = names.iter().map(|id| format!("host-{id}")).collect();
                }
                _ => {}
            }
        }

        let mut config = format!("[networks.main]\nsequencers = {names:?}\n");
        for (index, member) in members.iter().enumerate() {
            config += &format!(
                "[sequencers.{}]\nraft_addr = '{}'\nconductor_rpc_url = '{}'\nnode_rpc_url = '{}'\nvoting = {}\n",
                names[index],
                world.servers[member.server].raft_address,
                conductor_urls[index],
                node_urls[index],
                member.is_voter
            );
        }
        let members_file = NamedTempFile::with_suffix(".toml").unwrap();
        fs::write(&members_file, config).unwrap();

        let mut args = vec!["status".to_owned()];
        match view {
            View::OneUrl => args.push(conductor_urls[0].clone()),
            View::MembersFile => args.push(format!("--members={}", members_file.path().display())),
            _ => args.extend(conductor_urls.clone()),
        }
        let mut state = cluster.state();
        let gateways = conductors
            .into_iter()
            .chain(nodes)
            .map(|process| (process, state.gateway(process).clone()))
            .collect();
        Access {
            view,
            fault,
            args,
            servers,
            conductor_urls,
            misdirected,
            gateways,
            members_file,
        }
    }
}
