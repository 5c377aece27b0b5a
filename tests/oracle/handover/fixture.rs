//! A devnet that is ready for a handover, and the means to inject faults during one.

use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

use op_conductor_init::handover::nodes::{Conductor, OpNode};
use op_conductor_init::handover::{
    Error, HandoverOptions, HandoverOutcome, Nodes, Step, Timeouts, Watcher, dry_run, hand_over,
};
use op_conductor_init::head::Endpoint;
use rustix::process::Signal;
use serde_json::json;

use super::documents::{MIGRATION_GUIDE, commands_before_handover};
use crate::devnet::block_monitor::{BlockMonitor, longest_block_gap};
use crate::devnet::guide_runner::GuideRunner;
use crate::devnet::{Devnet, SERVERS, rpc, wait_for, wait_until};

const RPC_TIMEOUT: Duration = Duration::from_secs(5);
const LIMITS: Timeouts = Timeouts {
    takeover: Duration::from_secs(5),
    health: Duration::from_secs(60),
};

/// The server that never sequences, and therefore shows what the rest of the network sees.
pub(super) const OBSERVER: usize = 2;

/// The servers that take part in a handover, by their zero-based indexes.
#[derive(Clone, Copy)]
pub(super) struct HandoverRoute {
    /// The active sequencer before the handover.
    pub(super) from: usize,
    /// The active sequencer after the handover.
    pub(super) to: usize,
    /// The servers that run op-conductor. The first one must be a leader.
    pub(super) conductors: &'static [usize],
}

/// A devnet on which the migration guide has been followed up to the handover.
///
/// At first, server 0 is the active sequencer. Servers 1 and 2 run paused op-conductors.
pub(super) struct HandoverFixture {
    pub(super) runner: GuideRunner,
    pub(super) monitors: [BlockMonitor; 3],
}

impl HandoverFixture {
    pub(super) fn start() -> HandoverFixture {
        let mut runner = GuideRunner::start(MIGRATION_GUIDE);
        let monitors = SERVERS.map(|server| BlockMonitor::start(&runner.devnet.host(server)));
        for block in commands_before_handover() {
            runner.run_block(&block);
        }
        HandoverFixture { runner, monitors }
    }

    pub(super) fn devnet(&self) -> &Devnet {
        &self.runner.devnet
    }

    pub(super) fn devnet_mut(&mut self) -> &mut Devnet {
        &mut self.runner.devnet
    }

    /// Returns the RPC clients for a handover along `route`.
    fn clients(&self, route: HandoverRoute) -> Nodes {
        let devnet = self.devnet();
        Nodes {
            from: OpNode::new(endpoint(&devnet.node_url(route.from)), RPC_TIMEOUT),
            to: OpNode::new(endpoint(&devnet.node_url(route.to)), RPC_TIMEOUT),
            conductors: route
                .conductors
                .iter()
                .map(|&server| Conductor::new(endpoint(&devnet.conductor_url(server)), RPC_TIMEOUT))
                .collect(),
        }
    }

    /// Makes the route's first op-conductor the leader, and waits until a handover can begin.
    pub(super) fn wait_until_ready(&self, route: HandoverRoute) {
        let devnet = self.devnet();
        let leader = route.conductors[0];
        let transfer_params = json!([
            format!("sequencer-{}", leader + 1),
            devnet.raft_address(leader)
        ]);
        let started_at = SystemTime::now();
        wait_until("the preconditions of a handover", || {
            // The server can lose leadership when the other server restarts.
            if rpc::call(&devnet.conductor_url(leader), "conductor_leader") == Some(json!(false)) {
                rpc::call_with(
                    &devnet.conductor_url(route.conductors[1]),
                    "conductor_transferLeaderToServer",
                    &transfer_params,
                );
            }

            // The dry run checks only two op-nodes, and accepts a small lag.
            if !devnet.all_nodes_share_head_after(started_at) {
                return false;
            }
            dry_run(&self.clients(route), Timeouts::default(), &())
                .inspect_err(|error| println!("{error}"))
                .is_ok()
        });
    }

    /// Performs a handover with the observer as its witness, and prints its steps. The new op-node
    /// receives `signal`, if any, as soon as its sequencer has started.
    pub(super) fn hand_over(
        &self,
        route: HandoverRoute,
        signal: Option<Signal>,
    ) -> Result<HandoverOutcome, Error> {
        let injector = FaultInjector {
            devnet: self.devnet(),
            host: self.devnet().host(route.to),
            signal,
            start: Instant::now(),
            step_log: Mutex::default(),
        };
        let observer = OpNode::new(endpoint(&self.devnet().node_url(OBSERVER)), RPC_TIMEOUT);
        let witnesses = [observer];
        let options = HandoverOptions::new(LIMITS, &witnesses);
        let outcome = hand_over(&self.clients(route), options, &injector);
        println!("{}{outcome:?}", injector.step_log.lock().unwrap());
        outcome
    }

    /// Waits until the observer has three more blocks, and prints its longest time without a block
    /// since `start`.
    pub(super) fn wait_for_blocks(&self, description: &str, start: Instant) {
        // The test compares block numbers, because several blocks arrive at once after a gap, and
        // the monitor does not see each of them.
        let observer = &self.monitors[OBSERVER];
        let number_before = observer.latest_number();
        wait_until(description, || {
            observer.latest_number() >= number_before + 3
        });

        let gap = longest_block_gap(std::slice::from_ref(observer), start);
        println!("{description}: {:.2} s without a block", gap.as_secs_f32());
    }

    /// Returns the flags with which a server's op-node was started.
    pub(super) fn node_flags(&self, server: usize) -> Vec<String> {
        self.devnet()
            .program_flags(&self.devnet().host(server), "op-node")
    }

    /// Restarts a server's op-node with the same flags, and waits until it has an unsafe head.
    pub(super) fn restart_node(&mut self, server: usize) {
        self.restart_node_with_flags(server, &self.node_flags(server));
    }

    /// Restarts a server's op-node with other flags, and waits until it has an unsafe head.
    pub(super) fn restart_node_with_flags(&mut self, server: usize, flags: &[String]) {
        let devnet = self.devnet_mut();
        devnet.start_program(&devnet.host(server), "op-node", flags);
        wait_for("op-node", || {
            let head = rpc::unsafe_head(&devnet.node_url(server))?;
            head["number"].as_u64().filter(|number| *number > 0)
        });
    }
}

fn endpoint(url: &str) -> Endpoint {
    Endpoint::new(url, []).unwrap()
}

/// Logs the steps of a handover, and sends a signal to the new op-node after its sequencer starts.
struct FaultInjector<'a> {
    devnet: &'a Devnet,
    /// The host of the new op-node.
    host: String,
    signal: Option<Signal>,
    start: Instant,
    step_log: Mutex<String>,
}

impl Watcher for FaultInjector<'_> {
    fn step(&self, step: &Step) {
        let started_new_sequencer =
            step.what == "admin_startSequencer" && step.url.contains(&self.host);
        if started_new_sequencer && let Some(signal) = self.signal {
            self.devnet.send_signal(&self.host, "op-node", signal);
        }
        let line = format!(
            "{:?} {} {}: {}\n",
            self.start.elapsed(),
            step.url,
            step.what,
            step.result
        );
        self.step_log.lock().unwrap().push_str(&line);
    }

    fn is_interrupted(&self) -> bool {
        false
    }
}
