//! Runs the `member` commands of docs/guides/operations.md and docs/runbooks/replace-server.md on a
//! devnet. The devnet has three hosts, so a server that is added or moved reuses one of them.

use std::fs;
use std::time::SystemTime;

use crate::devnet::block_monitor::BlockMonitor;
use crate::devnet::guide_runner::{CodeBlock, GuideRunner, OPERATIONS_GUIDE, code_blocks};
use crate::devnet::namespace::run_in_namespace;
use crate::devnet::{Devnet, SERVERS, rpc, wait_until};

const MIGRATION_GUIDE: &str = include_str!("../../docs/guides/migrate-to-ha.md");
const REPLACEMENT_RUNBOOK: &str = include_str!("../../docs/runbooks/replace-server.md");

/// The `suffrage` of a voter in the response to `conductor_clusterMembership`.
const VOTER: u64 = 0;

#[tokio::test(flavor = "multi_thread")]
async fn operations_guide_changes_leader_and_members_of_running_cluster() {
    let name = "membership_changes::operations_guide_changes_leader_and_members_of_running_cluster";
    run_in_namespace(name, 4, run_guides).await;
}

fn run_guides() {
    let mut runner = GuideRunner::start(MIGRATION_GUIDE);
    let monitors = SERVERS.map(|server| BlockMonitor::start(&runner.devnet.host(server)));
    migrate(&mut runner);

    restart_conductors(&mut runner);
    replace_server(&mut runner);
    replace_server_with_new_id(&mut runner);
    change_address_of_leader(&mut runner);
    runner.run_section(OPERATIONS_GUIDE, "Update the other lists of servers");

    for monitor in &monitors {
        monitor.assert_no_block_lost();
    }
}

/// Follows the migration guide, which leaves a healthy cluster of sequencer-1 to sequencer-3.
fn migrate(runner: &mut GuideRunner) {
    for block in code_blocks(MIGRATION_GUIDE, "The steps") {
        if block.commands.contains(" handover ") {
            let now = SystemTime::now();
            wait_until("a new block on all op-nodes", || {
                runner.devnet.all_nodes_share_head_after(now)
            });
        }
        runner.run_block(&block);
    }
    runner.write_members_file(str::to_owned);
    runner.wait_until_healthy();
}

/// Restarts each op-conductor without the `--paused` of the migration.
fn restart_conductors(runner: &mut GuideRunner) {
    runner.run_rolling_restart(|devnet, host| {
        let mut flags = devnet.program_flags(host, "op-conductor");
        flags.retain(|flag| flag != "--paused");
        devnet.start_program(host, "op-conductor", &flags);
    });
}

/// Removes sequencer-3 while it is stopped, and re-adds it with an empty directory.
fn replace_server(runner: &mut GuideRunner) {
    let host = runner.devnet.host(2);
    let flags = runner.devnet.program_flags(&host, "op-conductor");
    runner.devnet.stop_program(&host, "op-conductor");
    // If the server was the leader, the removal needs its successor.
    wait_until("a leader that sequences", || {
        (0..2).any(|server| {
            rpc::returns_true(&runner.devnet.node_url(server), "admin_sequencerActive")
        })
    });

    run(
        runner,
        command(REPLACEMENT_RUNBOOK, "Steps", "member remove"),
    );
    assert_eq!(voter_ids(&runner.devnet), ["sequencer-1", "sequencer-2"]);

    let state_dir = runner.devnet.home_dir(&host).join("raft-state/sequencer-3");
    fs::remove_dir_all(state_dir).unwrap();
    runner.devnet.start_program(&host, "op-conductor", &flags);
    run(runner, command(REPLACEMENT_RUNBOOK, "Steps", "member add"));
    runner.run_section(REPLACEMENT_RUNBOOK, "Check the result");
    assert_eq!(
        voter_ids(&runner.devnet),
        ["sequencer-1", "sequencer-2", "sequencer-3"]
    );
}

/// Removes sequencer-3 while it runs, and adds sequencer-4 on its host.
fn replace_server_with_new_id(runner: &mut GuideRunner) {
    let remove = command(OPERATIONS_GUIDE, "Remove a server", "member remove");
    run(runner, &format!("{remove} --yes"));
    assert_eq!(voter_ids(&runner.devnet), ["sequencer-1", "sequencer-2"]);

    restart_conductor_with(&mut runner.devnet, 2, "=sequencer-3", "=sequencer-4");
    runner.write_members_file(|config| config.replace("sequencer-3", "sequencer-4"));
    let add = command(OPERATIONS_GUIDE, "Add a server", "member add");
    run(runner, &add.replace("seq-4.example", "seq-3.example"));
    runner.wait_until_healthy();
    assert_eq!(
        voter_ids(&runner.devnet),
        ["sequencer-1", "sequencer-2", "sequencer-4"]
    );
}

/// Makes sequencer-2 the leader, and moves it to another Raft port.
fn change_address_of_leader(runner: &mut GuideRunner) {
    let conductor_url = runner.devnet.conductor_url(1);
    runner.run_section(OPERATIONS_GUIDE, "Transfer leadership");
    assert!(rpc::returns_true(&conductor_url, "conductor_leader"));
    runner.wait_until_healthy();

    run(
        runner,
        command(OPERATIONS_GUIDE, "Change addresses", "member drain"),
    );
    assert!(!rpc::returns_true(&conductor_url, "conductor_leader"));

    let new_address = format!("{}:50051", runner.devnet.host(1));
    restart_conductor_with(&mut runner.devnet, 1, "50050", "50051");
    runner.write_members_file(|config| {
        config
            .replace("sequencer-3", "sequencer-4")
            .replace("seq-2.example:50050", &new_address)
    });
    let set_address = command(OPERATIONS_GUIDE, "Change addresses", "member set-address");
    run(
        runner,
        &set_address.replace("new-2.example:50050", &new_address),
    );
    runner.wait_until_healthy();
    assert!(voters(&runner.devnet).contains(&("sequencer-2".to_owned(), new_address)));
}

/// Returns the code block that contains `text` in a section of `document`.
fn command(document: &'static str, heading: &str, text: &str) -> &'static str {
    code_blocks(document, heading)
        .into_iter()
        .map(|block| block.commands.trim())
        .find(|commands| commands.contains(text))
        .unwrap_or_else(|| panic!("{heading:?} has no command with {text:?}"))
}

fn run(runner: &mut GuideRunner, commands: &str) {
    runner.run_block(&CodeBlock::from_commands(commands));
}

/// Restarts the op-conductor of a server, with `old` replaced by `new` in its flags.
fn restart_conductor_with(devnet: &mut Devnet, server: usize, old: &str, new: &str) {
    let host = devnet.host(server);
    let flags: Vec<String> = devnet
        .program_flags(&host, "op-conductor")
        .iter()
        .map(|flag| flag.replace(old, new))
        .collect();
    devnet.start_program(&host, "op-conductor", &flags);
}

/// Returns the id and the address of each voter that sequencer-1 reports, sorted by id.
fn voters(devnet: &Devnet) -> Vec<(String, String)> {
    let membership = rpc::call(&devnet.conductor_url(0), "conductor_clusterMembership").unwrap();
    let mut voters = Vec::new();
    for server in membership["servers"].as_array().unwrap() {
        if server["suffrage"] == VOTER {
            let id = server["id"].as_str().unwrap();
            let address = server["addr"].as_str().unwrap();
            voters.push((id.to_owned(), address.to_owned()));
        }
    }
    voters.sort();
    voters
}

fn voter_ids(devnet: &Devnet) -> Vec<String> {
    voters(devnet).into_iter().map(|(id, _)| id).collect()
}
