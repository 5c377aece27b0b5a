//! Runs `handover` on a random world, and checks its effect and its report.

use serde_json::Value;

use super::access::{ACCESS_FAULTS, AccessFault, GATEWAY_FAILURES, disturb_gateway};
use super::faults::{generate_world, inject_faults};
use super::harm::{Harm, find_harm};
use super::run::{Run, Violation, elements, label, run_program};
use crate::common::simulated_cluster::{
    Call, Failure, Interference, Layout, Liveness, Process, SimulatedCluster, World,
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

/// The servers that the arguments name.
struct Arguments {
    from: usize,
    to: usize,
    /// The URL for `--conductor`, followed by those for `--follower`.
    conductor_urls: Vec<String>,
}

/// One real run of `handover`.
struct Outcome {
    before: World,
    after: World,
    exit_status: i32,
    report: Value,
    /// Whether a call or the gossip was made to fail while the command ran.
    is_disturbed: bool,
}

pub(super) fn labels() -> Vec<String> {
    let mut labels = DIRECTIONS
        .map(|direction| label("handover", direction))
        .to_vec();
    labels.push(label("handover", "gossip fails midway"));
    labels.extend([0, 1, 2].map(|status| label("handover exit status", status)));
    labels
        .extend(["before the effect", "after the effect"].map(|time| label("failed change", time)));
    labels
}

pub(super) fn simulate(run: &mut Run) -> Result<(), Violation> {
    let (mut cluster, mut arguments) = generate_cluster(run);
    let fault_count = run.choose(&[0, 0, 0, 1, 1, 2]);
    let victims = inject_faults(run, &mut cluster.state().world, fault_count);
    let access_fault = run.random.one_in(3).then(|| run.choose(&ACCESS_FAULTS));
    if let Some(fault) = access_fault {
        disturb_access(run, &mut cluster, &mut arguments, fault);
    }
    let failed_change_count = run.choose(&[0, 0, 1, 1, 2]);
    for _ in 0..failed_change_count {
        fail_one_change(run, &cluster, &arguments);
    }
    let args = arguments.to_command_line(&cluster);
    run.log(format!(
        "handover from server {} to server {}",
        arguments.from, arguments.to
    ));

    let mut dry_run_status = None;
    if run.random.one_in(3) {
        dry_run_status = Some(run_dry(run, &cluster, &args)?);
    }

    let is_gossip_cut = run.random.one_in(6);
    if is_gossip_cut {
        cut_gossip_at_start(run, &cluster, arguments.to);
    }

    cluster.state().world.max_producer_count = 0;
    let before = cluster.state().world.clone();
    run.log_world(&before);
    let (exit_status, report) = run_program(run, &cluster, &args)?;
    let outcome = Outcome {
        before,
        after: cluster.state().world.clone(),
        exit_status,
        report,
        is_disturbed: failed_change_count > 0
            || is_gossip_cut
            || access_fault == Some(AccessFault::Glitch),
    };
    outcome.log(run);

    let has_changed = cluster.state().calls.iter().any(Call::is_mutating);
    if has_changed || outcome.after.starts != outcome.before.starts {
        outcome.check_harm(&arguments)?;
    }
    outcome.check_success(&arguments)?;
    if outcome.is_disturbed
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
    run.count("handover", direction);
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
    run.count(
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

/// Cuts a node off from the gossip at the moment at which its sequencer is started.
fn cut_gossip_at_start(run: &mut Run, cluster: &SimulatedCluster, server: usize) {
    run.count("handover", "gossip fails midway");
    run.log(format!(
        "the gossip of server {server} fails when it starts"
    ));
    cluster.state().intercept(move |world, call, _| {
        if call.process == Process::Node(server) && call.is_mutating() {
            world.servers[server].node.partition = 2;
        }
        None
    });
}

/// Runs a dry run, checks that it changes nothing, and returns its exit status.
fn run_dry(run: &mut Run, cluster: &SimulatedCluster, args: &[String]) -> Result<i32, Violation> {
    let (exit_status, report) =
        run_program(run, cluster, &[args, &["--dry-run".to_owned()]].concat())?;
    run.count("dry run exit status", exit_status);
    run.log(format!(
        "dry run: exit {exit_status}: {}",
        report["error"]["message"]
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
        for harm in find_harm(&self.before, &self.after, &[arguments.from, arguments.to]) {
            let violation = Violation::safety("harmful handover", format!("{harm:?}"));
            match harm {
                Harm::AddsSequencer if self.do_crashes_add_sequencer() => {}
                Harm::AddsSequencer => return Err(violation),
                Harm::Discards(block) => {
                    // A rollback may abandon blocks that only the new node has, if it names them.
                    let is_named = elements(&self.report["steps"])
                        .iter()
                        .any(|step| step["what"] == "abandoned");
                    let old_head = self.before.servers[arguments.from].node.head;
                    if !is_named || self.after.blocks.contains(old_head, block) {
                        return Err(violation);
                    }
                }
                Harm::Halts => {
                    // If a node cannot be reached, a halt is safer than a second sequencer. The
                    // command must then ask for attention, and name the way back.
                    if self.exit_status != 2 || !self.report["error"]["hint"].is_string() {
                        return Err(violation);
                    }
                    if !self.is_disturbed {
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
}
