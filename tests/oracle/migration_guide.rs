//! Runs the commands of docs/guides/migrate-to-ha.md on a devnet. The test migrates from one
//! sequencer to three, rolls back, and migrates again. It then performs the routine operations of
//! docs/guides/operations.md on the new cluster.
//!
//! To measure the downtime, set the environment variable `HANDOVERS` to the number of handovers in
//! each direction.

use std::fs;
use std::time::{Duration, Instant, SystemTime};

use crate::common::env_number;
use crate::devnet::block_monitor::{BlockMonitor, longest_block_gap};
use crate::devnet::guide_runner::{CodeBlock, GuideRunner, OPERATIONS_GUIDE, code_blocks};
use crate::devnet::namespace::run_in_namespace;
use crate::devnet::{SERVERS, rpc, wait_for, wait_until};

/// The heading of the guide's section on the migration.
const MIGRATION: &str = "The steps";
/// The heading of the guide's section on the rollback.
const ROLLBACK: &str = "Roll back to one sequencer";

#[tokio::test(flavor = "multi_thread")]
async fn migration_and_rollback_miss_at_most_one_block_per_handover() {
    let name = "migration_guide::migration_and_rollback_miss_at_most_one_block_per_handover";
    // The test measures time, so it takes all slots.
    run_in_namespace(name, 4, run_guides).await;
}

fn run_guides() {
    // Start with a single sequencer.
    let migration_guide = fs::read_to_string("docs/guides/migrate-to-ha.md").unwrap();
    let mut runner = GuideRunner::start(&migration_guide);
    let monitors = SERVERS.map(|server| BlockMonitor::start(&runner.devnet.host(server)));
    wait_until("blocks", || monitors[0].has_reached(3));

    // Migrate, roll back, and migrate again.
    let gaps = migrate_and_measure_handovers(&mut runner, &monitors, &migration_guide);
    assert_at_most_one_block_missed(&gaps);

    // Operate the new cluster.
    runner.write_members_file(str::to_owned);
    transfer_leadership(&mut runner, &monitors);
    restart_nodes_one_by_one(&mut runner, &monitors);
    restart_all_programs(&mut runner, &monitors);

    for monitor in &monitors {
        monitor.assert_no_block_lost();
    }
}

/// Migrates, rolls back and migrates again. Returns the longest time without a block for each
/// handover.
fn migrate_and_measure_handovers(
    runner: &mut GuideRunner,
    monitors: &[BlockMonitor],
    guide: &str,
) -> Vec<Duration> {
    let mut gaps = Vec::new();
    let mut handover_commands = Vec::new();
    for heading in [MIGRATION, ROLLBACK, MIGRATION] {
        let blocks = code_blocks(guide, heading);
        assert!(blocks.len() > 1, "{heading}: the commands were not found");
        for block in blocks {
            if block.commands.contains(" handover ") && !block.commands.contains("--dry-run") {
                gaps.push(measure_handover(runner, monitors, &block));
                handover_commands.push(block.commands);
            } else {
                runner.run_block(&block);
            }

            // Right after the handover of the rollback, both handovers can be repeated.
            if heading == ROLLBACK && handover_commands.len() == 2 {
                for _ in 1..env_number("HANDOVERS", 1) {
                    for commands in &handover_commands {
                        gaps.push(measure_handover(
                            runner,
                            monitors,
                            &CodeBlock::from_commands(commands),
                        ));
                    }
                }
                handover_commands.clear();
            }

            // The guide moves the servers' state away. The output of `generate` must go too.
            if heading == ROLLBACK && block.commands.contains("\nmv ") {
                fs::remove_dir_all(runner.devnet.path().join("raft-state")).unwrap();
            }
        }
    }
    gaps
}

/// Runs a code block with a handover, and returns the longest time without a block that it caused.
fn measure_handover(
    runner: &mut GuideRunner,
    monitors: &[BlockMonitor],
    block: &CodeBlock<'_>,
) -> Duration {
    // The guide asks the reader to wait until the block number increases. `GuideRunner` waits only
    // for equal unsafe heads, which can occur before a restarted op-node receives any block.
    let now = SystemTime::now();
    wait_until("a new block on all op-nodes", || {
        runner.devnet.all_nodes_share_head_after(now)
    });

    let start = Instant::now();
    runner.run_block(block);
    longest_block_gap(monitors, start)
}

/// Prints the gaps, and asserts that each is shorter than three block times of one second.
fn assert_at_most_one_block_missed(gaps: &[Duration]) {
    let seconds: Vec<String> = gaps
        .iter()
        .map(|gap| format!("{:.2}", gap.as_secs_f32()))
        .collect();
    println!(
        "longest time without a block in each handover, with blocks of 1 s: {}",
        seconds.join(" ")
    );
    let missed_count = gaps.iter().filter(|gap| gap.as_secs_f32() >= 2.0).count();
    println!(
        "handovers with a missed block: {missed_count} of {}",
        gaps.len()
    );

    assert!(
        gaps.iter().all(|gap| gap.as_secs_f32() < 3.0),
        "more than one block was missed: {seconds:?}"
    );
}

/// Transfers leadership away from server 1 with a plain RPC call, and back as the guide describes.
fn transfer_leadership(runner: &mut GuideRunner, monitors: &[BlockMonitor]) {
    let conductor_url = runner.devnet.conductor_url(1);

    let start = Instant::now();
    rpc::call(&conductor_url, "conductor_transferLeader").unwrap();
    wait_until("a new leader", || {
        rpc::call(&conductor_url, "conductor_leader") == Some(false.into())
    });
    wait_for_blocks_and_print_gap(monitors, "leadership transfer at an arbitrary time", start);

    runner.wait_until_healthy();
    let start = Instant::now();
    runner.run_section(OPERATIONS_GUIDE, "Transfer leadership");
    wait_until("a new leader", || {
        rpc::returns_true(&conductor_url, "conductor_leader")
    });
    wait_for_blocks_and_print_gap(monitors, "leadership transfer as in the guide", start);
}

/// Restarts op-geth and op-node on one server after another.
fn restart_nodes_one_by_one(runner: &mut GuideRunner, monitors: &[BlockMonitor]) {
    runner.wait_until_healthy();
    let start = Instant::now();
    runner.run_rolling_restart(|devnet, host| {
        let geth_flags = devnet.program_flags(host, "op-geth");
        let node_flags = devnet.program_flags(host, "op-node");

        devnet.stop_program(host, "op-node");
        devnet.start_program(host, "op-geth", &geth_flags);
        devnet.start_program(host, "op-node", &node_flags);
        devnet.connect_execution_clients();
    });
    wait_for_blocks_and_print_gap(monitors, "restart of op-node and op-geth", start);
}

/// Stops all programs on all servers, and then starts them again.
fn restart_all_programs(runner: &mut GuideRunner, monitors: &[BlockMonitor]) {
    let devnet = &mut runner.devnet;
    let hosts = SERVERS.map(|server| devnet.host(server));
    let geth_flags = hosts
        .each_ref()
        .map(|host| devnet.program_flags(host, "op-geth"));
    let node_flags = hosts
        .each_ref()
        .map(|host| devnet.program_flags(host, "op-node"));
    let conductor_flags = hosts
        .each_ref()
        .map(|host| devnet.program_flags(host, "op-conductor"));

    let start = Instant::now();
    for host in &hosts {
        for program in ["op-conductor", "op-node", "op-geth"] {
            devnet.stop_program(host, program);
        }
    }

    for server in SERVERS {
        devnet.start_program(&hosts[server], "op-geth", &geth_flags[server]);
    }
    devnet.connect_execution_clients();
    for server in SERVERS {
        devnet.start_program(&hosts[server], "op-node", &node_flags[server]);
    }
    // op-conductor exits if its op-node does not respond yet.
    for host in &hosts {
        wait_for("op-node", || {
            rpc::call(&rpc::node_url(host), "admin_sequencerActive")
        });
    }
    for server in SERVERS {
        devnet.start_program(&hosts[server], "op-conductor", &conductor_flags[server]);
    }

    runner.run_section(OPERATIONS_GUIDE, "Restart all servers at once");
    wait_for_blocks_and_print_gap(monitors, "restart of all programs", start);
}

/// Waits for six more blocks, and prints the longest time without a block since `start`.
fn wait_for_blocks_and_print_gap(monitors: &[BlockMonitor], operation: &str, start: Instant) {
    let number_before = highest_block_number(monitors);
    wait_until("blocks", || {
        highest_block_number(monitors) > number_before + 5
    });
    println!(
        "{operation}: {:.2} s without a block",
        longest_block_gap(monitors, start).as_secs_f32()
    );
}

fn highest_block_number(monitors: &[BlockMonitor]) -> u64 {
    monitors
        .iter()
        .map(BlockMonitor::latest_number)
        .max()
        .unwrap()
}
