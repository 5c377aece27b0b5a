//! All servers are lost with their disks, and the commands of docs/runbooks/disaster-recovery.md
//! bring the chain back from the backups and from older snapshots of the execution clients.
//!
//! No op-batcher runs, so L1 has no block, and the backups are the only copy of the latest ones.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use super::cluster::{LocalCluster, block_hash, client_head_number, wait_for_blocks};
use crate::common::output::{Capture, RunOutput};
use crate::devnet::guide_runner::{commands_of, shell_functions};
use crate::devnet::hosts::host_name;
use crate::devnet::{SERVERS, wait_until};

const RUNBOOK: &str = include_str!("../../../docs/runbooks/disaster-recovery.md");

/// The server on whose host the operator works, which is seq-1.example in the runbook.
const WORK_SERVER: usize = 0;
/// The fewest blocks by which the snapshots are older than the backups.
const MIN_SNAPSHOT_LAG: u64 = 10;
/// The shortest outage. op-node rejects a gossiped block that is older than a minute, so the first
/// new blocks reach the followers only by a replay.
const MIN_OUTAGE: Duration = Duration::from_secs(75);
/// The most times that the operator repeats the second replay.
const MAX_REPLAY_ROUNDS: usize = 5;

/// The stand-ins for `sudo` and `scp`. The home directories of all hosts have the same parent.
const STAND_INS: &str = "sudo() { \"$@\"; }\nscp() { cp \"$1\" \"../home-${2%:}/\"; }\n";

/// The new hosts, and the shell in which the operator runs the commands of the runbook.
struct Site {
    cluster: LocalCluster,
    /// The functions and variables that are defined before each command.
    preamble: String,
}

impl Site {
    fn home_dir(&self, server: usize) -> PathBuf {
        let devnet = &self.cluster.devnet;
        devnet.home_dir(&devnet.host(server))
    }

    /// Runs `commands` on the host of `server`, with the host names and ids of this cluster.
    fn run(&self, server: usize, commands: &str) -> RunOutput {
        let devnet = &self.cluster.devnet;
        let mut script = format!("{}{commands}", self.preamble);
        for server in SERVERS {
            script = script
                .replace(&host_name(server), &devnet.host(server))
                .replace(&server_id(server), &format!("s{server}"));
        }
        let output = self
            .cluster
            .command_on_host(&devnet.host(server), "bash")
            .args(["-euc", &script])
            .current_dir(self.home_dir(server))
            .capture();
        println!(
            "---- {} s, on {}, {}\n$ {commands}{}",
            self.cluster.uptime().as_secs(),
            host_name(server),
            output.status,
            output.text()
        );
        output
    }

    /// Returns the number of the latest block of each execution client.
    fn client_heads(&self) -> [u64; 3] {
        SERVERS.map(|server| client_head_number(&self.cluster.devnet.host(server)))
    }
}

/// The last block that the backups have.
struct LastBlock {
    number: u64,
    hash: String,
}

/// The code blocks of the runbook, in the order in which they appear.
pub(crate) struct RunbookCommands {
    set_clients: &'static str,
    show_l1: &'static str,
    replay_backup: &'static str,
    plan: &'static str,
    apply: &'static str,
    start: &'static str,
    replay: &'static str,
    status: &'static str,
    check_reach: &'static str,
    discarding_plan: &'static str,
}

impl RunbookCommands {
    /// Reads the blocks, and asserts that each is the step that this test takes it for.
    pub(crate) fn from_runbook() -> RunbookCommands {
        let [_, _, set_clients] = commands_of(RUNBOOK, "Before you start");
        let [show_l1, replay_backup, plan, apply, start, replay, status] =
            commands_of(RUNBOOK, "Recover from a lost site");
        let [check_reach, discarding_plan] =
            commands_of(RUNBOOK, "If the client snapshots are too old");
        for (commands, text) in [
            (set_clients, "CLIENTS="),
            (show_l1, "optimism_syncStatus"),
            (replay_backup, " replay backups "),
            (plan, " recover plan backups "),
            (
                apply,
                " recover apply plan.json raft-state --only sequencer-1 ",
            ),
            (start, "systemctl start op-conductor\n"),
            (replay, " replay "),
            (status, " status "),
            (check_reach, " log stats backups"),
            (discarding_plan, " --output plan.json "),
        ] {
            assert!(commands.contains(text), "{text:?} is not in {commands}");
        }
        RunbookCommands {
            set_clients,
            show_l1,
            replay_backup,
            plan,
            apply,
            start,
            replay,
            status,
            check_reach,
            discarding_plan,
        }
    }
}

pub(super) fn check_runbook(cluster: LocalCluster) {
    let RunbookCommands {
        set_clients,
        show_l1,
        replay_backup,
        plan,
        apply,
        start,
        replay,
        status,
        check_reach,
        discarding_plan,
    } = RunbookCommands::from_runbook();
    let mut site = Site {
        cluster,
        preamble: format!("{STAND_INS}{}{set_clients}", shell_functions()),
    };

    // Lose the site, and restore the execution clients.
    let hosts = site.cluster.hosts();
    let snapshots = Vec::from_iter(hosts.iter().map(|host| site.cluster.snapshot_client(host)));
    let last_block = back_up_each_server(&site);
    let lost_at = destroy_site(&mut site.cluster);
    for (host, snapshot) in hosts.iter().zip(&snapshots) {
        site.cluster.restore_client(host, snapshot);
        site.cluster.devnet.start_execution_client(host);
    }
    let restored_heads = site.client_heads();
    for head in restored_heads {
        assert!(head + MIN_SNAPSHOT_LAG <= last_block.number, "{head}");
    }
    site.cluster.restart_nodes(&hosts);
    wait_until("the op-nodes to reach the head of L1", || {
        has_derived_all_of_l1(&site.run(WORK_SERVER, show_l1).stdout)
    });

    // The backups reach these snapshots, so the plan that discards blocks is only written.
    site.run(WORK_SERVER, check_reach).expect_exit(0);
    let highest = SERVERS
        .into_iter()
        .max_by_key(|&server| restored_heads[server]);
    let discarding_plan = discarding_plan.replace(&host_name(0), &host_name(highest.unwrap()));
    site.run(WORK_SERVER, &discarding_plan).expect_exit(0);
    fs::remove_file(site.home_dir(WORK_SERVER).join("plan.json")).unwrap();

    // Replay, plan and apply.
    site.run(WORK_SERVER, replay_backup).expect_exit(0);
    for head in site.client_heads() {
        assert!(head + 1 >= last_block.number, "{head}");
    }
    site.run(WORK_SERVER, plan).expect_exit(0);
    for server in SERVERS {
        let apply = apply.replace(&server_id(0), &server_id(server));
        let output = site.run(server, &apply).expect_exit(0);
        assert_prints_commands(&output, [replay, status]);
    }

    // Start, and replay again.
    wait_until("a long outage", || lost_at.elapsed().unwrap() > MIN_OUTAGE);
    start_conductors(&mut site, start);
    replay_until_healthy(&site, replay, status);

    let new_number = client_head_number(&site.cluster.leader());
    assert!(new_number > last_block.number + MIN_OUTAGE.as_secs());
    for host in &hosts {
        assert_eq!(block_hash(host, last_block.number), last_block.hash);
        assert_eq!(
            block_hash(host, new_number),
            block_hash(&hosts[0], new_number)
        );
    }
}

/// Asserts that the next steps in `output` end with these commands of the runbook.
fn assert_prints_commands(output: &RunOutput, commands: [&str; 2]) {
    let lines = output.stdout.lines().map(str::trim);
    let printed = Vec::from_iter(lines.filter(|line| line.starts_with("op-conductor-init ")));
    let expected = commands.map(|command| command.trim().trim_start_matches("sudo "));
    assert!(printed.ends_with(&expected), "{output}");
}

/// Returns the id that the runbook uses for the server with this zero-based index.
fn server_id(server: usize) -> String {
    format!("sequencer-{}", server + 1)
}

/// Makes an archive of each running server, as the supplied timers do.
fn back_up_each_server(site: &Site) -> LastBlock {
    let cluster = &site.cluster;
    let backup_dir = site.home_dir(WORK_SERVER).join("backups");
    for host in cluster.hosts() {
        wait_for_blocks(&host, MIN_SNAPSHOT_LAG / 2);
        cluster
            .binary(&["backup", "--archive"])
            .args([&cluster.server_dir(&host), &backup_dir])
            .capture()
            .expect_exit(0);
    }

    let mut info = cluster.binary(&["info", "--json"]);
    let info = info.arg(&backup_dir).capture().expect_exit(0).json();
    let head = &info["nodes"][0]["unsafe_head"];
    let number = head["number"].as_u64().unwrap();
    let hash = block_hash(&cluster.leader(), number);
    assert_eq!(head["hash"], hash);
    LastBlock { number, hash }
}

/// Lets the chain pass the backups, kills all programs, and deletes the Raft state. Returns the
/// time at which the chain has stopped.
fn destroy_site(cluster: &mut LocalCluster) -> SystemTime {
    wait_for_blocks(&cluster.leader(), 3);
    cluster.cut_power(&cluster.hosts());
    fs::remove_dir_all(cluster.devnet.path().join("raft-state")).unwrap();
    SystemTime::now()
}

/// Returns whether the runbook's command shows the same L1 block twice for each op-node.
fn has_derived_all_of_l1(output: &str) -> bool {
    let numbers: Vec<&str> = output
        .lines()
        .filter_map(|line| line.rsplit(':').next())
        .collect();
    numbers.len() == 2 * SERVERS.len()
        && numbers
            .chunks(2)
            .all(|pair| pair[0] == pair[1] && pair[0] != "0")
}

/// Runs the runbook's `systemctl` command on every host, and starts each op-conductor on the storage
/// directory of its host. The stand-in for `systemctl` only records its invocations.
fn start_conductors(site: &mut Site, start: &str) {
    let invocations = site.cluster.devnet.path().join("bin/invocations");
    for server in SERVERS {
        fs::write(&invocations, "").unwrap();
        site.run(server, start).expect_exit(0);
        assert_eq!(
            fs::read_to_string(&invocations).unwrap(),
            "start op-conductor\n"
        );

        let host = site.cluster.devnet.host(server);
        let storage_dir = site.home_dir(server).join("raft-state");
        let flags = site.cluster.conductor_flags.get_mut(&host).unwrap();
        flags.push(format!("--raft.storage.dir={}", storage_dir.display()));
        site.cluster.start_conductor(&host);
    }
}

/// Repeats the replay on every host until `status` reports that the cluster is healthy.
fn replay_until_healthy(site: &Site, replay: &str, status: &str) {
    for _ in 0..MAX_REPLAY_ROUNDS {
        for server in SERVERS {
            // A replay can be refused while leadership moves, and the next round repeats it.
            site.run(server, replay);
        }
        let output = site.run(WORK_SERVER, status);
        if output.status.success() {
            assert!(output.stdout.starts_with("HEALTHY"), "{output}");
            return;
        }
    }
    panic!(
        "the cluster does not become healthy\n{}",
        site.cluster.devnet.log_tails()
    );
}
