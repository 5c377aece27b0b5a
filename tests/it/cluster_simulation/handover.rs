//! Runs `handover` on a random world, and checks its effect and its report.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use serde_json::Value;

use super::access::{ACCESS_FAULTS, AccessFault, GATEWAY_FAILURES, disturb_gateway};
use super::faults::{generate_world, inject_faults};
use super::harm::{Harm, find_harm};
use super::run::{Run, Violation, elements, label, run_program};
use crate::common::output::Capture;
use crate::common::program::program;
use crate::common::simulated_cluster::{
    Block, Call, Failure, Interference, Layout, Liveness, Process, SimulatedCluster, World,
};

/// The kind of a handover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    IntoCluster,
    OutOfCluster,
    BetweenClusters,
}

const DIRECTIONS: [Direction; 4] = [
    Direction::IntoCluster,
    Direction::IntoCluster,
    Direction::OutOfCluster,
    Direction::BetweenClusters,
];

/// What the URL of a `--witness` leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WitnessKind {
    ThirdNode,
    /// A forwarded port of the node in `--from`.
    OldNode,
    /// A forwarded port of the node in `--to`.
    NewNode,
    /// A gateway without a backend.
    Nothing,
}

const WITNESS_KINDS: [WitnessKind; 7] = [
    WitnessKind::ThirdNode,
    WitnessKind::ThirdNode,
    WitnessKind::ThirdNode,
    WitnessKind::ThirdNode,
    WitnessKind::OldNode,
    WitnessKind::NewNode,
    WitnessKind::Nothing,
];

/// A fault of the gossip that begins at the switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum GossipFault {
    NewNodeIsCutOff,
    OldNodeImportsLate,
}

const GOSSIP_FAULTS: [GossipFault; 2] = [
    GossipFault::NewNodeIsCutOff,
    GossipFault::OldNodeImportsLate,
];

/// The delay up to which a witness has a block before the program can give up waiting for it.
const MAX_WITNESS_LAG_MS: u64 = 1_000;

/// Whether the program has `--witness`, which older releases lack.
static HAS_WITNESS_FLAG: LazyLock<bool> = LazyLock::new(|| {
    let help = program().args(["handover", "--help"]).capture();
    help.stdout.contains("--witness")
});

/// The servers that the arguments name.
struct Arguments {
    from: usize,
    to: usize,
    /// The URL for `--conductor`, followed by those for `--follower`.
    conductor_urls: Vec<String>,
    witness_urls: Vec<String>,
    /// The servers other than `from` and `to` that a witness URL leads to.
    witnesses: Vec<usize>,
}

/// One real run of `handover`.
struct Outcome {
    before: World,
    after: World,
    exit_status: i32,
    report: Value,
    /// Whether an injected failure has hit a call of this run.
    has_call_failed: bool,
}

pub(super) fn labels() -> Vec<String> {
    let mut labels = DIRECTIONS
        .map(|direction| label("handover", direction))
        .to_vec();
    labels.extend(GOSSIP_FAULTS.map(|fault| label("handover", fault)));
    labels.extend(WITNESS_KINDS.map(|kind| label("witness", kind)));
    labels.extend([0, 1, 2].map(|status| label("handover exit status", status)));
    labels
        .extend(["before the effect", "after the effect"].map(|time| label("failed change", time)));
    labels
}

pub(super) fn simulate(run: &mut Run) -> Result<(), Violation> {
    let (mut cluster, mut arguments) = generate_cluster(run);
    let fault_count = run.choose(&[0, 0, 0, 1, 1, 2]);
    let victims = inject_faults(run, &mut cluster.state().world, fault_count);
    // A call that reaches the first hook and not the last one has been made to fail.
    let reached_count = count_calls(&cluster);
    let access_fault = run.random.one_in(3).then(|| run.choose(&ACCESS_FAULTS));
    if let Some(fault) = access_fault {
        disturb_access(run, &mut cluster, &mut arguments, fault);
    }
    let failed_change_count = run.choose(&[0, 0, 1, 1, 2]);
    for _ in 0..failed_change_count {
        fail_one_change(run, &cluster, &arguments);
    }
    let passed_count = count_calls(&cluster);
    generate_witnesses(run, &mut cluster, &mut arguments);
    let args = arguments.to_command_line(&cluster);
    run.log(format!(
        "handover from server {} to server {}",
        arguments.from, arguments.to
    ));

    if victims.is_empty() && access_fault.is_none() && failed_change_count == 0 {
        run.note("handover", "begins without a fault");
    }

    let mut dry_run_status = None;
    if run.random.one_in(3) {
        run.note("flag", "--dry-run");
        dry_run_status = Some(run_dry(run, &cluster, &args)?);
    }

    let gossip_fault = run.random.one_in(3).then(|| run.choose(&GOSSIP_FAULTS));
    if let Some(fault) = gossip_fault {
        disturb_gossip_at_switch(run, &cluster, &arguments, fault);
    }

    reached_count.store(0, Ordering::Relaxed);
    passed_count.store(0, Ordering::Relaxed);
    cluster.state().world.max_producer_count = 0;
    let before = cluster.state().world.clone();
    run.log_world(&before);
    let output = run_program(run, &cluster, &args)?;
    let exit_status = output.exit_code();
    let state = cluster.state();
    let outcome = Outcome {
        before,
        after: state.world.clone(),
        exit_status,
        report: output.json(),
        has_call_failed: reached_count.load(Ordering::Relaxed)
            > passed_count.load(Ordering::Relaxed),
    };
    drop(state);
    outcome.log(run);

    let has_changed = cluster.state().calls.iter().any(Call::is_mutating);
    if has_changed || outcome.after.starts != outcome.before.starts {
        outcome.check_harm(&arguments)?;
        outcome.check_named_blocks(&arguments)?;
    }
    outcome.check_success(&arguments)?;
    outcome.check_cluster_is_resumed(&cluster, &arguments)?;
    if outcome.has_call_failed
        || outcome.has_gossip_failed()
        || !matches!(
            access_fault,
            None | Some(AccessFault::Slow | AccessFault::FewMethods)
        )
    {
        return Ok(());
    }
    if victims.is_empty() && exit_status != 0 {
        return Err(Violation::usefulness(
            "handover fails",
            "the servers have no fault",
        ));
    }
    match (dry_run_status, exit_status) {
        (Some(0), 1..) if !has_changed => Err(Violation::usefulness(
            "dry run differs",
            "it misses a refusal",
        )),
        (Some(1..), 0) => Err(Violation::usefulness(
            "dry run differs",
            "it refuses a handover that works",
        )),
        _ => Ok(()),
    }
}

/// Starts servers that are ready for a handover, and returns the right arguments for it.
fn generate_cluster(run: &mut Run) -> (SimulatedCluster, Arguments) {
    let mut world = generate_world(run);
    let direction = run.choose(&DIRECTIONS);
    run.note("handover", direction);
    run.log(format!("{direction:?}"));

    let leader = world.clusters[0].leader.unwrap();
    let mut conductors = world.clusters[0].servers();
    conductors.swap(0, leader);
    let other = world.add_server("x0");
    let (from, to) = match direction {
        Direction::IntoCluster => {
            world.servers[other].node.is_active = true;
            (other, leader)
        }
        Direction::OutOfCluster => {
            world.activate_cluster(0);
            (leader, other)
        }
        Direction::BetweenClusters => {
            let old_servers = [other, world.add_server("x1"), world.add_server("x2")];
            let old_cluster = world.form_cluster(&old_servers);
            world.activate_cluster(old_cluster);
            conductors.extend(old_servers);
            (other, leader)
        }
    };
    let cluster = SimulatedCluster::start(world, Layout::SeparateHosts);
    let conductor_urls = conductors
        .into_iter()
        .map(|server| cluster.url(Process::Conductor(server)))
        .collect();
    (
        cluster,
        Arguments {
            from,
            to,
            conductor_urls,
            witness_urls: Vec::new(),
            witnesses: Vec::new(),
        },
    )
}

/// Applies an access fault to a gateway or to the arguments.
fn disturb_access(
    run: &mut Run,
    cluster: &mut SimulatedCluster,
    arguments: &mut Arguments,
    fault: AccessFault,
) {
    let members = cluster.state().world.clusters[0].servers();
    let member = run.choose(&members);
    let process = run.choose(&[
        Process::Node(arguments.from),
        Process::Node(arguments.to),
        Process::Conductor(member),
    ]);
    disturb_gateway(run, cluster, fault, process);

    let urls = &mut arguments.conductor_urls;
    match fault {
        AccessFault::LoadBalancer => {
            urls[member] =
                cluster.start_proxy(members.into_iter().map(Process::Conductor).collect());
        }
        AccessFault::Duplicate => {
            urls[2] = cluster.start_proxy(cluster.processes_at(&urls[member % 2]));
        }
        AccessFault::Swapped if run.random.one_in(2) => urls.swap(0, 1),
        AccessFault::Swapped => std::mem::swap(&mut arguments.from, &mut arguments.to),
        AccessFault::Misnamed if members.contains(&arguments.to) => arguments.to = member,
        AccessFault::Misnamed => arguments.from = member,
        _ => {}
    }
}

/// Makes the first call fail that changes a randomly chosen process.
fn fail_one_change(run: &mut Run, cluster: &SimulatedCluster, arguments: &Arguments) {
    let member = run.choose(&cluster.state().world.clusters[0].servers());
    let new_node = Process::Node(arguments.to);
    let process = run.choose(&[
        Process::Node(arguments.from),
        new_node,
        new_node,
        Process::Conductor(member),
    ]);
    let failure = if run.random.one_in(6) {
        Failure::Crash
    } else {
        run.choose(&GATEWAY_FAILURES)
    };
    let takes_effect = !run.random.one_in(3);
    let interference = Interference::Fail {
        failure,
        takes_effect,
        is_permanent: run.random.one_in(2),
    };
    run.note(
        "failed change",
        if takes_effect {
            "after the effect"
        } else {
            "before the effect"
        },
    );
    run.log(format!("next change of {process:?}: {interference:?}"));

    let mut pending = Some(interference);
    cluster.state().intercept(move |_, call, _| {
        pending.take_if(|_| call.process == process && call.is_mutating())
    });
}

/// Returns a counter of the calls that no earlier hook has interfered with.
fn count_calls(cluster: &SimulatedCluster) -> Arc<AtomicUsize> {
    let count = Arc::new(AtomicUsize::new(0));
    let hook_count = Arc::clone(&count);
    cluster.state().intercept(move |_, _, _| {
        hook_count.fetch_add(1, Ordering::Relaxed);
        None
    });
    count
}

/// Adds up to two witnesses to the arguments.
fn generate_witnesses(run: &mut Run, cluster: &mut SimulatedCluster, arguments: &mut Arguments) {
    let mut third_nodes = Vec::from_iter(cluster.state().world.indexes());
    third_nodes.retain(|&server| server != arguments.from && server != arguments.to);
    for _ in 0..run.choose(&[0, 1, 1, 2]) {
        // The numbers are drawn in any case, so that a seed has the same world for every release.
        let kind = run.choose(&WITNESS_KINDS);
        let server = run.choose(&third_nodes);
        run.note("witness", kind);
        if !*HAS_WITNESS_FLAG {
            continue;
        }
        let url = match kind {
            WitnessKind::ThirdNode => {
                arguments.witnesses.push(server);
                cluster.url(Process::Node(server))
            }
            WitnessKind::OldNode => cluster.start_proxy(vec![Process::Node(arguments.from)]),
            WitnessKind::NewNode => cluster.start_proxy(vec![Process::Node(arguments.to)]),
            WitnessKind::Nothing => cluster.start_proxy(Vec::new()),
        };
        run.log(format!("witness: {kind:?} at {url}"));
        arguments.witness_urls.push(url);
    }
}

/// Makes `fault` begin at the moment at which the new sequencer is started.
fn disturb_gossip_at_switch(
    run: &mut Run,
    cluster: &SimulatedCluster,
    arguments: &Arguments,
    fault: GossipFault,
) {
    let Arguments { from, to, .. } = *arguments;
    let lag_ms = run.choose(&[3_000, 12_000, 25_000]);
    run.note("handover", fault);
    run.log(match fault {
        GossipFault::NewNodeIsCutOff => format!("at the switch: {fault:?}"),
        GossipFault::OldNodeImportsLate => format!("at the switch: {fault:?} by {lag_ms} ms"),
    });
    let start_count = cluster.state().world.starts.len();
    cluster.state().intercept(move |world, call, _| {
        // This hook does not see a start that an earlier hook has made to fail after its effect.
        let has_started = world.starts[start_count..]
            .iter()
            .any(|(server, _)| *server == to);
        if has_started || (call.process == Process::Node(to) && call.is_mutating()) {
            match fault {
                GossipFault::NewNodeIsCutOff => world.servers[to].node.partition = 2,
                GossipFault::OldNodeImportsLate => world.servers[from].node.lag_ms = lag_ms,
            }
        }
        None
    });
}

/// Runs a dry run, checks that it changes nothing, and returns its exit status.
fn run_dry(run: &mut Run, cluster: &SimulatedCluster, args: &[String]) -> Result<i32, Violation> {
    let output = run_program(run, cluster, &[args, &["--dry-run".to_owned()]].concat())?;
    let exit_status = output.exit_code();
    run.count("dry run exit status", exit_status);
    run.log(format!(
        "dry run: exit {exit_status}: {}",
        output.json()["error"]["message"]
    ));
    let state = cluster.state();
    for call in &state.calls {
        let is_kona = matches!(call.process, Process::Node(server) if state.world.servers[server].node.is_kona);
        if call.is_mutating() || call.is_trial_start() && is_kona {
            return Err(Violation::safety(
                "dry run changes the cluster",
                format!("{call:?}"),
            ));
        }
    }
    Ok(exit_status)
}

impl Arguments {
    fn to_command_line(&self, cluster: &SimulatedCluster) -> Vec<String> {
        let mut args = vec![
            "handover".to_owned(),
            format!("--from={}", cluster.url(Process::Node(self.from))),
            format!("--to={}", cluster.url(Process::Node(self.to))),
            format!("--conductor={}", self.conductor_urls[0]),
        ];
        args.extend(
            self.conductor_urls[1..]
                .iter()
                .map(|url| format!("--follower={url}")),
        );
        args.extend(
            self.witness_urls
                .iter()
                .map(|url| format!("--witness={url}")),
        );
        args
    }
}

impl Outcome {
    fn log(&self, run: &mut Run) {
        run.count("handover exit status", self.exit_status);
        for step in elements(&self.report["steps"]) {
            run.log(
                format!("  {} {}: {}", step["url"], step["what"], step["result"]).replace('"', ""),
            );
        }
        run.log(format!(
            "exit {}: {}",
            self.exit_status, self.report["error"]["message"]
        ));
        run.log_world(&self.after);
    }

    /// Checks that exit status 0 means that the new node has sequenced, and the old one has stopped.
    fn check_success(&self, arguments: &Arguments) -> Result<(), Violation> {
        let new_starts = &self.after.starts[self.before.starts.len()..];
        let has_new_sequenced = self.before.is_producing(arguments.to)
            || new_starts.iter().any(|(server, _)| *server == arguments.to);
        if self.exit_status == 0 && (!has_new_sequenced || self.after.is_producing(arguments.from))
        {
            return Err(Violation::safety(
                "false success",
                "sequencing has not moved",
            ));
        }
        Ok(())
    }

    /// Checks that exit status 0 means that the op-conductors of the new sequencer are resumed. Only
    /// those count that have a URL of their own in the arguments.
    fn check_cluster_is_resumed(
        &self,
        cluster: &SimulatedCluster,
        arguments: &Arguments,
    ) -> Result<(), Violation> {
        let new_server = &self.after.servers[arguments.to];
        if self.exit_status != 0 || !new_server.node.flags.has_conductor {
            return Ok(());
        }
        for url in &arguments.conductor_urls {
            let [Process::Conductor(server)] = cluster.processes_at(url)[..] else {
                continue;
            };
            let conductor = &self.after.servers[server].conductor;
            if conductor.cluster == new_server.conductor.cluster && conductor.is_paused {
                return Err(Violation::safety(
                    "false success",
                    format!("op-conductor {server} is still paused"),
                ));
            }
        }
        Ok(())
    }

    /// Returns whether a [`GossipFault`] has begun during the run.
    fn has_gossip_failed(&self) -> bool {
        let mut servers = self.before.servers.iter().zip(&self.after.servers);
        servers.any(|(before, after)| {
            before.node.partition != after.node.partition || before.node.lag_ms != after.node.lag_ms
        })
    }

    /// Returns whether the crashes during the run add a sequencer also without a handover. kona-node
    /// goes on publishing when its op-conductor dies and another one takes over.
    fn do_crashes_add_sequencer(&self) -> bool {
        let mut crashed = self.before.clone();
        for process in self.before.indexes().map(Process::Conductor) {
            if self.after.liveness(process) == Liveness::Down {
                crashed.crash(process);
            }
        }
        find_harm(&self.before, &crashed, &[]).contains(&Harm::AddsSequencer)
    }

    fn check_harm(&self, arguments: &Arguments) -> Result<(), Violation> {
        let all_servers = Vec::from_iter(self.before.indexes());
        for harm in find_harm(&self.before, &self.after, &all_servers) {
            let violation = Violation::safety("harmful handover", format!("{harm:?}"));
            match harm {
                Harm::AddsSequencer if self.do_crashes_add_sequencer() => {}
                Harm::AddsSequencer => return Err(violation),
                Harm::Discards(block) => self.check_discarded_block(block, arguments)?,
                Harm::Halts => {
                    // If a node cannot be reached, a halt is safer than a second sequencer. The
                    // command must then ask for attention, and name the way back.
                    if self.exit_status != 2 || !self.report["error"]["hint"].is_string() {
                        return Err(violation);
                    }
                    if !self.has_call_failed {
                        return Err(Violation::usefulness(
                            "handover halts the chain",
                            "every call got a response",
                        ));
                    }
                }
            }
        }
        Ok(())
    }

    /// Checks that the chain may continue without the published `block`.
    fn check_discarded_block(&self, block: Block, arguments: &Arguments) -> Result<(), Violation> {
        let Arguments { from, to, .. } = *arguments;
        let violation = |reason| {
            let detail = format!("block {block} is lost, {reason}");
            Err(Violation::safety("harmful handover", detail))
        };
        if has_block(&self.before, from, block) {
            return violation("although the old node had it");
        }
        for &witness in &arguments.witnesses {
            let node = &self.after.servers[witness].node;
            // An active sequencer cannot be told from the new node under another URL.
            let is_usable = node.liveness == Liveness::Running
                && node.lag_ms <= MAX_WITNESS_LAG_MS
                && !self.before.servers[witness].node.is_active;
            if is_usable && has_block(&self.after, witness, block) {
                return violation("although a witness has it");
            }
        }
        // No response shows a block that only nodes outside the arguments have.
        if !has_block(&self.after, from, block) && !has_block(&self.after, to, block) {
            return Ok(());
        }

        if !self
            .named_blocks()
            .any(|numbers| numbers.contains(&block.number))
        {
            return violation("and is not named");
        }
        let mut third_nodes = self.after.indexes().filter(|&server| server != to);
        let is_forked = third_nodes.any(|server| has_block(&self.after, server, block));
        if is_forked && !self.is_witness_misleading(block, arguments) {
            return violation("although other nodes have it");
        }
        Ok(())
    }

    /// Returns whether a witness was in sync with the old node at the rollback, but lacked `block`.
    fn is_witness_misleading(&self, block: Block, arguments: &Arguments) -> bool {
        let Some(parent) = self.rollback_parent(arguments) else {
            return false;
        };
        arguments.witnesses.iter().any(|&witness| {
            let node = &self.after.servers[witness].node;
            let lacked_block =
                node.lag_ms > MAX_WITNESS_LAG_MS || !has_block(&self.after, witness, block);
            node.liveness == Liveness::Running
                && has_block(&self.after, witness, parent)
                && lacked_block
        })
    }

    /// Checks that a rollback names exactly those blocks of the new node that the old one does not
    /// build on, whether or not they were published, and that it loses none without a witness.
    fn check_named_blocks(&self, arguments: &Arguments) -> Result<(), Violation> {
        let Some(parent) = self.rollback_parent(arguments) else {
            return Ok(());
        };
        let new_head = self.after.servers[arguments.to].node.head;
        let is_kept = has_block(&self.after, arguments.from, new_head);
        let lost = (!is_kept && new_head.number > parent.number)
            .then_some(parent.number + 1..=new_head.number);
        let named = self.named_blocks().next();
        let is_right = match &named {
            None => lost.is_none(),
            // The program does not know the first block of a branch that forked before the run.
            Some(named) if *named.start() == 0 => *named.end() <= new_head.number,
            // The program does not know the last block of a node that does not respond.
            Some(named) if *named.end() == u64::MAX => *named.start() == parent.number + 1,
            Some(_) => named == lost,
        };
        if !is_right {
            return Err(Violation::safety(
                "wrong blocks are named",
                format!("{named:?} are named, and {lost:?} are lost"),
            ));
        }
        let mut witnesses = arguments.witnesses.iter();
        if lost.is_some() && !witnesses.any(|&witness| has_block(&self.after, witness, parent)) {
            return Err(Violation::safety(
                "rollback without evidence",
                format!("{lost:?} are lost, and no witness has block {parent}"),
            ));
        }
        Ok(())
    }

    /// Returns the block on which the old sequencer was started during the run, if it was.
    fn rollback_parent(&self, arguments: &Arguments) -> Option<Block> {
        let new_starts = &self.after.starts[self.before.starts.len()..];
        let (_, parent) = new_starts
            .iter()
            .find(|(server, _)| *server == arguments.from)?;
        Some(*parent)
    }

    /// Returns the block numbers that each `abandoned` step names.
    fn named_blocks(&self) -> impl Iterator<Item = RangeInclusive<u64>> {
        elements(&self.report["steps"])
            .iter()
            .filter(|step| step["what"] == "abandoned")
            .map(|step| parse_named_blocks(step["result"].as_str().unwrap()))
    }
}

fn has_block(world: &World, server: usize, block: Block) -> bool {
    world
        .blocks
        .contains(world.servers[server].node.head, block)
}

/// Parses the result of an `abandoned` step. A bound that it leaves open is 0 or `u64::MAX`.
fn parse_named_blocks(result: &str) -> RangeInclusive<u64> {
    let (blocks, _) = result.split_once(',').unwrap();
    let numbers: Vec<u64> = blocks
        .split(' ')
        .filter_map(|word| word.parse().ok())
        .collect();
    match numbers[..] {
        [first, last] => first..=last,
        [parent] if blocks.contains("after") => parent + 1..=u64::MAX,
        [last] if blocks.contains("branch") => 0..=last,
        [number] => number..=number,
        _ => panic!("no blocks are named: {result}"),
    }
}
