//! Generates the way in which the program reaches a cluster, and the faults on that way.

use std::fs;
use std::time::Duration;

use tempfile::NamedTempFile;

use super::run::{Run, label};
use crate::common::simulated_cluster::{Failure, Interference, Process, SimulatedCluster};

/// The ways in which a gateway fails.
pub(super) const GATEWAY_FAILURES: [Failure; 10] = [
    Failure::Status("403 Forbidden"),
    Failure::Status("404 Not Found"),
    Failure::BAD_GATEWAY,
    Failure::Status("504 Gateway Timeout"),
    Failure::GatewayError("200 OK"),
    Failure::GatewayError("429 Too Many Requests"),
    Failure::GatewayError("500 Internal Server Error"),
    Failure::GatewayError("503 Service Unavailable"),
    Failure::Disconnect,
    Failure::Hang,
];

/// The arguments of `status`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum View {
    OneUrl,
    AllUrls,
    /// The URL of each op-conductor is a port on this host.
    ForwardedPorts,
    MembersFile,
}

const VIEWS: [View; 7] = [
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

pub(super) fn labels() -> Vec<String> {
    let mut labels = VIEWS.map(|view| label("view", view)).to_vec();
    labels.extend(ACCESS_FAULTS.map(|fault| label("access", fault)));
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
    run.count("access", fault);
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
    _members_file: NamedTempFile,
}

impl Access {
    /// Returns a random view, which has a fault in one of three cases.
    pub(super) fn generate(run: &mut Run, cluster: &mut SimulatedCluster) -> Access {
        let fault = run.random.one_in(3).then(|| run.choose(&ACCESS_FAULTS));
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

    fn new(
        run: &mut Run,
        cluster: &mut SimulatedCluster,
        view: View,
        fault: Option<AccessFault>,
    ) -> Access {
        let world = cluster.state().world.clone();
        let mut members = world.clusters[0].members.clone();
        for index in 1..members.len() {
            members.swap(index, run.random.index(index + 1));
        }
        let servers: Vec<usize> = members.iter().map(|member| member.server).collect();
        run.count("view", view);
        run.log(format!("view: {view:?}, in the order {servers:?}"));

        let conductors: Vec<Process> = servers.iter().copied().map(Process::Conductor).collect();
        let mut names = Vec::new();
        let mut conductor_urls = Vec::new();
        let mut node_urls = Vec::new();
        for &server in &servers {
            names.push(world.servers[server].id.clone());
            node_urls.push(cluster.url(Process::Node(server)));
            conductor_urls.push(match view {
                View::ForwardedPorts => cluster.start_proxy(vec![Process::Conductor(server)]),
                _ => cluster.url(Process::Conductor(server)),
            });
        }

        if let Some(fault) = fault {
            let (process, urls) = if view == View::MembersFile && run.random.one_in(2) {
                (Process::Node(servers[0]), &mut node_urls)
            } else {
                (conductors[0], &mut conductor_urls)
            };
            disturb_gateway(run, cluster, fault, process);
            match fault {
                AccessFault::LoadBalancer => urls[0] = cluster.start_proxy(conductors),
                AccessFault::Duplicate => urls[0] = format!("{}/", urls[1]),
                AccessFault::Swapped => urls.swap(0, 1),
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
            View::OneUrl => args.push(conductor_urls.remove(0)),
            View::AllUrls | View::ForwardedPorts => args.extend(conductor_urls),
            View::MembersFile => args.push(format!("--members={}", members_file.path().display())),
        }
        Access {
            view,
            fault,
            args,
            _members_file: members_file,
        }
    }

    /// Returns whether every address is right, and leads to its process.
    pub(super) fn is_reliable(&self) -> bool {
        matches!(
            self.fault,
            None | Some(AccessFault::Slow | AccessFault::FewMethods | AccessFault::Misnamed)
        )
    }

    /// Returns whether the program can query every op-conductor and every node.
    pub(super) fn is_complete(&self) -> bool {
        self.view == View::MembersFile && self.is_reliable()
    }
}
