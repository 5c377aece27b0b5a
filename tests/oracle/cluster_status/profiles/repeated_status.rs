//! Runs `status` many times on a healthy cluster under load, and counts the false alarms.
//!
//! `STATUS_COUNT` sets the number of runs. If `BASELINE_PROGRAM` names another build, that one runs
//! as often in between, and the times of both are printed.

use std::thread;
use std::time::{Duration, Instant};

use super::deployment::Deployment;
use super::{Scenario, scenarios};
use crate::cluster_status::cluster::LocalCluster;
use crate::common::output::Capture;
use crate::common::program::{HIDE_CONDUCTORS, PROGRAM};
use crate::common::{SplitMix, env_number};
use crate::devnet::profile::SyncMode;
use crate::devnet::rpc;

pub(super) const SCENARIO: Scenario = ("repeated status", count_false_alarms);

/// The ways to run `status`, each of which gets one thread and an equal share of the runs.
#[derive(Debug, Clone, Copy)]
enum Access {
    LeaderHost,
    FollowerHost,
    MembersFile,
    Url,
}

const ACCESSES: [Access; 4] = [
    Access::LeaderHost,
    Access::FollowerHost,
    Access::MembersFile,
    Access::Url,
];

struct Run {
    program: String,
    duration: Duration,
    is_healthy: bool,
}

fn count_false_alarms(deployment: &mut Deployment) {
    if deployment.profile().sync_mode == SyncMode::ExecutionLayer {
        // The first start may have needed op-nodes without that mode.
        scenarios::rolling_restart(deployment);
    }
    let mut programs = vec![PROGRAM.to_owned()];
    programs.extend(std::env::var("BASELINE_PROGRAM"));

    let runs: Vec<Run> = thread::scope(|scope| {
        let cluster = &deployment.cluster;
        let programs = &programs;
        let threads =
            ACCESSES.map(|access| scope.spawn(move || run_in_turns(cluster, access, programs)));
        threads
            .into_iter()
            .flat_map(|thread| thread.join().unwrap())
            .collect()
    });

    for program in programs {
        let own_runs = Vec::from_iter(runs.iter().filter(|run| run.program == program));
        let count = u32::try_from(own_runs.len()).unwrap();
        let alarm_count = own_runs.iter().filter(|run| !run.is_healthy).count();
        let mean = own_runs.iter().map(|run| run.duration).sum::<Duration>() / count;
        deployment.note(format!(
            "{program}: {alarm_count} alarms in {count} runs, mean {mean:.2?}"
        ));
    }
    assert!(
        runs.iter()
            .all(|run| run.is_healthy || run.program != PROGRAM),
        "a false alarm"
    );
}

fn run_in_turns(cluster: &LocalCluster, access: Access, programs: &[String]) -> Vec<Run> {
    let host = match access {
        Access::LeaderHost => cluster.leader(),
        _ => cluster.followers()[0].clone(),
    };
    let mut random = SplitMix(access as u64);
    let mut runs = Vec::new();
    for _ in 0..env_number("STATUS_COUNT", 200).div_ceil(ACCESSES.len() as u64) {
        for program in programs {
            // A run ends with a new block, so the next one would always begin just after a block.
            let block_time_ms = cluster.devnet.profile.block_time_secs * 1000;
            thread::sleep(Duration::from_millis(random.below(block_time_ms)));
            runs.push(run_status(cluster, access, &host, program));
        }
    }
    runs
}

fn run_status(cluster: &LocalCluster, access: Access, host: &str, program: &str) -> Run {
    let mut command = cluster.command_on_host(host, program);
    command.args(["status", "--json"]);
    match access {
        Access::LeaderHost | Access::FollowerHost => &mut command,
        Access::MembersFile => command
            .args(["--members", "config.toml"])
            .env(HIDE_CONDUCTORS, "1"),
        Access::Url => command
            .arg(rpc::conductor_url(host))
            .env(HIDE_CONDUCTORS, "1"),
    };

    let start = Instant::now();
    let output = command.capture();
    let duration = start.elapsed();
    let is_healthy = output.status.success() && output.json()["live"][0]["fault_tolerance"] == 1;
    if !is_healthy {
        println!(
            "---- alarm at {} s, {access:?}\n{output}",
            cluster.uptime().as_secs()
        );
    }
    Run {
        program: program.to_owned(),
        duration,
        is_healthy,
    }
}
