//! The scenarios that `verify` must diagnose in a running cluster.

use std::fs;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::cluster::{
    BINARY, HALTED, LocalCluster, PRODUCING, assert_no_false_alarm, pause_conductor, step_command,
    unsafe_head, wait_for_conductor,
};
use crate::devnet::{program_path, rpc, wait_for, wait_until};

/// The condition of all steps that start a sequencer.
const IF_NO_OTHER_SEQUENCER: &str = "If no other sequencer makes blocks for this chain";

/// The user and group id of `nobody`.
const NOBODY: u32 = 65_534;

/// The hosts of the two followers at the start of a scenario.
type Followers = [String; 2];

/// Changes a healthy cluster and checks the diagnosis. The caller then repairs the cluster with the
/// recommended commands.
type Scenario = fn(&mut LocalCluster, &Followers);

/// The description and the function of each scenario, in the order in which they run.
pub(super) const SCENARIOS: [(&str, Scenario); 23] = [
    ("the cluster is healthy", healthy_cluster),
    ("the local clock is wrong", wrong_clock),
    ("the leader responds after 0.6 s", slow_leader),
    ("a follower runs under tmux", follower_under_tmux),
    (
        "a follower runs under supervisord",
        follower_under_supervisord,
    ),
    ("a follower is paused", paused_follower),
    ("all servers are paused", all_paused),
    (
        "all servers are paused, and no sequencer is active",
        all_paused_without_sequencer,
    ),
    ("a remote follower is down", remote_follower_down),
    ("a local follower is down", local_follower_down),
    (
        "a local follower is down, and its files are corrupt",
        local_follower_down_with_corrupt_files,
    ),
    ("the databases of a follower are deleted", deleted_databases),
    (
        "a second op-conductor waits for the same databases",
        duplicate_conductor,
    ),
    ("an op-node is down", node_down),
    ("an op-conductor is frozen", frozen_conductor),
    ("both followers are down", both_followers_down),
    ("the leader is down", leader_down),
    (
        "one follower is paused, and the other is down",
        paused_follower_and_conductor_down,
    ),
    (
        "one follower is paused, and the other's databases are deleted",
        paused_follower_and_deleted_databases,
    ),
    (
        "one follower is paused, and the other's op-node is down",
        paused_follower_and_node_down,
    ),
    (
        "no sequencer is active, and a local follower is down",
        halted_chain_and_local_follower_down,
    ),
    (
        "the execution clients lost their latest blocks",
        rolled_back_clients,
    ),
    (
        "a sequencer produces blocks without Raft, and then stops",
        sequencer_bypasses_raft,
    ),
];

/// The diagnosis is also available through `status`, for a URL, and along with the check of a
/// directory.
fn healthy_cluster(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    wait_for_success(cluster, &["status"], PRODUCING);
    wait_for_success(
        cluster,
        &["verify", &rpc::conductor_url(follower)],
        PRODUCING,
    );

    let server_dir = cluster.server_dir(follower);
    let text = wait_for_success(
        cluster,
        &["verify", server_dir.to_str().unwrap()],
        &format!("Running cluster:\n{PRODUCING}"),
    );
    assert!(
        text.contains(" is in use by process ") && !text.contains("recover plan"),
        "{text}"
    );
}

/// Runs the binary until it succeeds and prints `phrase`. Returns the output.
fn wait_for_success(cluster: &LocalCluster, args: &[&str], phrase: &str) -> String {
    cluster.run_binary_until(args, |output| {
        output.exit_code == 0 && output.text.contains(phrase)
    })
}

/// A clock that is ten seconds ahead or behind causes no alarm.
fn wrong_clock(cluster: &mut LocalCluster, _: &Followers) {
    for offset in ["+10", "-10"].repeat(3) {
        assert_no_false_alarm(cluster.command("faketime").args([
            "--exclude-monotonic",
            "-f",
            offset,
            BINARY,
            "verify",
        ]));
    }
}

/// A leader that responds more slowly than its followers causes no alarm.
fn slow_leader(cluster: &mut LocalCluster, followers: &Followers) {
    start_delaying_proxy(&cluster.leader(), Duration::from_millis(600));
    for follower in followers {
        start_delaying_proxy(follower, Duration::ZERO);
    }
    let proxy_url = format!("http://{}:8548", followers[0]);
    assert_no_false_alarm(cluster.command(BINARY).args(["verify", &proxy_url]));
}

/// Forwards each connection to port 8548 of `host` to its op-conductor, after `delay`.
fn start_delaying_proxy(host: &str, delay: Duration) {
    let listener = TcpListener::bind((host, 8548)).unwrap();
    let host = host.to_owned();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let server = TcpStream::connect((host.as_str(), 8547)).unwrap();
            forward_after(
                delay,
                client.try_clone().unwrap(),
                server.try_clone().unwrap(),
            );
            forward_after(delay, server, client);
        }
    });
}

/// Starts a thread that waits for `delay`, and then copies one direction of a connection.
fn forward_after(delay: Duration, mut source: TcpStream, mut destination: TcpStream) {
    std::thread::spawn(move || {
        std::thread::sleep(delay);
        std::io::copy(&mut source, &mut destination)?;
        destination.shutdown(Shutdown::Write)
    });
}

/// An op-conductor runs under tmux. Its settings are environment variables, which other users
/// cannot read.
fn follower_under_tmux(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    // Restart the op-conductor under tmux. The second window keeps tmux running after op-conductor
    // exits.
    cluster.devnet.stop_program(follower, "op-conductor");
    let program = program_path("op-conductor").display().to_string();
    let output = cluster
        .command("tmux")
        .envs(
            cluster.conductor_flags[follower]
                .iter()
                .map(|flag| flag_to_env_var(flag)),
        )
        .args(["-S", "tmux", "new", "-dPF#{pid}", &program])
        .args([";", "neww", "sh"])
        .output()
        .unwrap();
    let tmux_pid = String::from_utf8(output.stdout).unwrap();
    wait_for_conductor(follower);
    assert_no_false_alarm(cluster.command(BINARY).arg("verify"));

    // An unprivileged user gets the advice to use sudo.
    let public_dir = tempfile::tempdir().unwrap();
    fs::set_permissions(&public_dir, fs::Permissions::from_mode(0o755)).unwrap();
    let install = Command::new("install")
        .arg(BINARY)
        .arg(public_dir.path())
        .status()
        .unwrap();
    let output = Command::new(public_dir.path().join("op-conductor-init"))
        .arg("verify")
        .current_dir(&public_dir)
        .env_clear()
        .uid(NOBODY)
        .gid(NOBODY)
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        install.success() && output.status.code() == Some(2),
        "{text}"
    );
    assert!(
        text.contains("is another user's. More is known to root:\n  sudo op-conductor-init verify"),
        "{text}"
    );

    let tmux_pid = Pid::from_raw(tmux_pid.trim().parse().unwrap()).unwrap();
    assert_database_rescue_spares_supervisor(cluster, tmux_pid, follower);
}

/// Converts a flag such as `--rpc.port=8547` into the name and value of op-conductor's equivalent
/// environment variable.
fn flag_to_env_var(flag: &str) -> (String, &str) {
    let (name, value) = flag.trim_start_matches('-').split_once('=').unwrap();
    let name = name.replace(['.', '-'], "_").to_uppercase();
    (format!("OP_CONDUCTOR_{name}"), value)
}

fn follower_under_supervisord(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.devnet.stop_program(follower, "op-conductor");
    let program = program_path("op-conductor").display().to_string();
    let flags = cluster.conductor_flags[follower].join(" ");
    let config = format!(
        "[supervisord]\nchildlogdir=.\n[program:it]\nautorestart=false\ncommand={program} \
         {flags}\n"
    );
    fs::write(cluster.devnet.path().join("supervisord.conf"), config).unwrap();
    let mut supervisord = cluster
        .command("supervisord")
        .args(["-nsc", "supervisord.conf"])
        .spawn()
        .unwrap();
    wait_for_conductor(follower);

    assert_no_false_alarm(cluster.command(BINARY).arg("verify"));
    assert_database_rescue_spares_supervisor(cluster, Pid::from_child(&supervisord), follower);
    supervisord.wait().unwrap();
}

/// Deletes the databases of an op-conductor that runs under the process `supervisor`, and runs the
/// recommended command that restores them.
///
/// That command must stop neither the supervisor nor op-node. The function terminates the
/// supervisor afterwards.
fn assert_database_rescue_spares_supervisor(cluster: &LocalCluster, supervisor: Pid, host: &str) {
    cluster.delete_databases(host);
    let step = cluster.wait_for_diagnosis(
        1,
        &["This puts them back; then start op-conductor as you do"],
    );
    let command = step_command(&step).unwrap();
    assert!(
        command
            .lines()
            .all(|line| line.starts_with("kill -") || line.starts_with("cp -p ")),
        "{command}"
    );
    cluster.run_shell(command);

    let status =
        fs::read_to_string(format!("/proc/{}/status", supervisor.as_raw_nonzero())).unwrap();
    assert!(
        !status.contains("zombie") && !status.contains("stopped"),
        "{status}"
    );
    assert!(rpc::call(&rpc::node_url(host), "admin_sequencerActive").is_some());
    kill_process(supervisor, Signal::TERM).unwrap();
}

fn paused_follower(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    pause_conductor(follower);
    let step = cluster.wait_for_diagnosis(1, &[PRODUCING, "PAUSED", "Wake it:"]);
    assert!(step["command"].is_string());
}

fn all_paused(cluster: &mut LocalCluster, _: &Followers) {
    cluster.pause_all_conductors();
    cluster.wait_for_diagnosis(
        1,
        &[
            PRODUCING,
            "no other server could take over",
            "All are paused.",
        ],
    );
}

/// The step has no unconditional command, and the check of an intact directory does not print "OK"
/// above a halted chain.
fn all_paused_without_sequencer(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.halt_chain();
    let step = cluster.wait_for_diagnosis(
        1,
        &[
            HALTED,
            "and doesn't sequence",
            "All are paused.",
            IF_NO_OTHER_SEQUENCER,
        ],
    );
    assert!(step["command"].is_null());

    let server_dir = cluster.server_dir(follower);
    cluster.run_binary_until(&["verify", server_dir.to_str().unwrap()], |output| {
        let text = &output.text;
        assert!(!(text.starts_with("OK") && text.contains(HALTED)), "{text}");
        output.exit_code == 0 && text.starts_with("WARNING: ") && text.contains(HALTED)
    });
}

/// Without a process or a systemd unit, the server appears to be on another host.
fn remote_follower_down(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.devnet.stop_program(follower, "op-conductor");
    cluster.wait_for_diagnosis(
        1,
        &[PRODUCING, "2 of 3 servers run", "Start op-conductor on s"],
    );
}

/// `verify` recommends starting the service, and `restore` refuses to replace the server's state
/// while the cluster is running.
fn local_follower_down(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.stop_conductor_service(follower);
    let step =
        cluster.wait_for_diagnosis(1, &[PRODUCING, "doesn't run here, and its state is sound"]);
    assert_eq!(step["command"], "systemctl start op-conductor");

    let server_dir = cluster.server_dir(follower).display().to_string();
    assert_eq!(
        cluster
            .run_binary(&["backup", &server_dir, "backups"])
            .exit_code,
        0
    );
    let text = cluster.run_binary_until(
        &["restore", "backups", &server_dir, "--dry-run"],
        |output| output.exit_code == 1,
    );
    assert!(
        text.contains("refused by GUARD-013") && !text.contains("--allow"),
        "{text}"
    );
}

/// The diagnosis refers to a check of the directory, whose steps repair the server.
fn local_follower_down_with_corrupt_files(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.stop_conductor_service(follower);
    let server_dir = cluster.server_dir(follower);
    fs::write(server_dir.join("raft-stable.db"), "").unwrap();
    cluster.wait_for_diagnosis(
        1,
        &[PRODUCING, "The files of s", "op-conductor-init verify /"],
    );

    // `verify` finds the leader by itself, so the steps need no condition.
    let text = cluster.run_binary_until(&["verify", server_dir.to_str().unwrap()], |output| {
        !output.text.contains("Only if")
    });
    follow_printed_steps(cluster, &text, follower);
}

/// Runs the commands under "Next steps" in the text output of `verify`, and starts the op-conductor
/// on `host` where a step says so.
fn follow_printed_steps(cluster: &mut LocalCluster, output: &str, host: &str) {
    const COMMAND_INDENT: &str = "       ";

    let (_, steps) = output.split_once("Next steps:\n").unwrap();
    let mut command_lines = Vec::new();
    // The added empty line ends the last command.
    for line in steps
        .lines()
        .take_while(|line| !line.is_empty())
        .chain([""])
    {
        if line.starts_with(COMMAND_INDENT) {
            command_lines.push(line);
            continue;
        }
        if !command_lines.is_empty() {
            cluster.run_shell(&command_lines.join("\n"));
            command_lines.clear();
        }
        if line.contains("--raft.bootstrap=false") {
            cluster.start_conductor(host);
        }
    }
}

/// op-conductor still has the deleted files open, so they can be restored, and `generate` must not
/// write new ones.
fn deleted_databases(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.delete_databases(follower);
    let step = cluster.wait_for_diagnosis(
        1,
        &["were deleted, and op-conductor still has them. Don't stop it. This puts them back"],
    );
    // op-conductor is not the main process of the service or container in which this test runs.
    let step = step.to_string();
    assert!(
        !step.contains("systemctl") && !step.contains("docker"),
        "{step}"
    );

    let generate = cluster.run_binary(&[
        "generate",
        "--server-ids",
        "s0,s1,s2",
        "--nodes",
        "a:1,b:1,c:1",
        "--initial-leader",
        "s0",
        "--force",
    ]);
    let log_exists = cluster.server_dir(follower).join("raft-log.db").exists();
    assert!(generate.exit_code == 1 && !log_exists, "{}", generate.text);
}

/// A second op-conductor with the flags of a running one blocks on the locks of the databases.
fn duplicate_conductor(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster
        .devnet
        .start_program("second", "op-conductor", &cluster.conductor_flags[follower]);
    cluster.wait_for_diagnosis(1, &[PRODUCING, "waits: process ", "ps -fp "]);
    cluster
        .devnet
        .send_signal("second", "op-conductor", Signal::KILL);
    cluster.devnet.stop_program("second", "op-conductor");
}

fn node_down(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.devnet.stop_program(follower, "op-node");
    cluster.wait_for_diagnosis(1, &[PRODUCING, "its op-node DOESN'T ANSWER"]);
    cluster.start_node(follower);
}

/// A timeout does not prove that a server is down, so `verify` succeeds and recommends nothing.
fn frozen_conductor(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster
        .devnet
        .send_signal(follower, "op-conductor", Signal::STOP);
    let step = cluster.wait_for_diagnosis(0, &[PRODUCING, "no answer in time", "isn't known"]);
    assert!(step.is_null());
    cluster
        .devnet
        .send_signal(follower, "op-conductor", Signal::CONT);
}

fn both_followers_down(cluster: &mut LocalCluster, followers: &Followers) {
    for follower in followers {
        cluster.devnet.stop_program(follower, "op-conductor");
    }
    cluster.wait_for_diagnosis(
        1,
        &[
            HALTED,
            "Nobody leads",
            IF_NO_OTHER_SEQUENCER,
            "Are their disks lost?",
        ],
    );
}

fn leader_down(cluster: &mut LocalCluster, _: &Followers) {
    let leader = cluster.leader();
    cluster.devnet.stop_program(&leader, "op-conductor");
    cluster.devnet.stop_program(&leader, "op-node");
    cluster.wait_for_diagnosis(1, &[PRODUCING, "doesn't run"]);
    cluster.start_node(&leader);
}

fn paused_follower_and_conductor_down(cluster: &mut LocalCluster, [first, second]: &Followers) {
    pause_conductor(first);
    cluster.devnet.stop_program(second, "op-conductor");
    cluster.wait_for_diagnosis(1, &[PRODUCING, "PAUSED", "doesn't run", "1 more to do"]);
}

/// The deleted databases are the more urgent of the two problems.
fn paused_follower_and_deleted_databases(cluster: &mut LocalCluster, [first, second]: &Followers) {
    pause_conductor(first);
    cluster.delete_databases(second);
    cluster.wait_for_diagnosis(1, &["Don't stop it. This puts them back"]);
}

fn paused_follower_and_node_down(cluster: &mut LocalCluster, [first, second]: &Followers) {
    pause_conductor(first);
    cluster.devnet.stop_program(second, "op-node");
    cluster.wait_for_diagnosis(
        1,
        &[
            PRODUCING,
            "PAUSED",
            "DOESN'T ANSWER",
            "no other server could take over",
        ],
    );
    cluster.start_node(second);
}

fn halted_chain_and_local_follower_down(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    cluster.halt_chain();
    cluster.stop_conductor_service(follower);
    cluster.wait_for_diagnosis(1, &[HALTED, "doesn't run here", IF_NO_OTHER_SEQUENCER]);
}

/// All execution clients lose three blocks that Raft has, and the recommended command replays them.
fn rolled_back_clients(cluster: &mut LocalCluster, _: &Followers) {
    // op-geth can be rolled back reliably only over empty blocks.
    cluster.devnet.stop_transactions();
    let first_empty = unsafe_head_number(&cluster.leader()) + 3;
    wait_until("empty blocks", || {
        unsafe_head_number(&cluster.leader()) > first_empty + 2
    });

    // Roll back all execution clients.
    cluster.halt_chain();
    let target = unsafe_head_number(&cluster.leader()) - 3;
    let hosts = cluster.hosts();
    for host in &hosts {
        cluster.devnet.stop_program(host, "op-node");
        rpc::call_with(
            &rpc::execution_url(host),
            "debug_setHead",
            &json!([format!("{target:#x}")]),
        )
        .unwrap();
    }
    for host in &hosts {
        cluster.start_node(host);
    }
    for host in &hosts {
        wait_until("op-node", || unsafe_head(host)["number"] != 0);
    }

    // The command names one op-node, and the operator must repeat it for the others.
    let step = cluster.wait_for_diagnosis(
        1,
        &[
            HALTED,
            "and the clients lost them",
            IF_NO_OTHER_SEQUENCER,
            "on each machine",
        ],
    );
    let command = step["only_if"]["command"].as_str().unwrap();
    let node_addresses: Vec<String> = hosts.iter().map(|host| format!("{host}:9545")).collect();
    let named_address = node_addresses
        .iter()
        .find(|address| command.contains(*address))
        .unwrap();
    for address in &node_addresses {
        cluster.run_shell(&command.replace(named_address, address));
    }
}

fn unsafe_head_number(host: &str) -> u64 {
    unsafe_head(host)["number"].as_u64().unwrap()
}

/// An op-node with a leader override extends the chain without committing its blocks to Raft.
fn sequencer_bypasses_raft(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    let node_url = rpc::node_url(follower);
    let last_hash = cluster.halt_chain();
    wait_for("the leader override", || {
        rpc::call(&node_url, "admin_overrideLeader")
    });
    wait_until("the sequencer to start", || {
        let is_started =
            rpc::call_with(&node_url, "admin_startSequencer", &json!([last_hash])).is_some();
        let is_active = rpc::returns_true(&node_url, "admin_sequencerActive");
        is_started || is_active
    });
    cluster.wait_for_diagnosis(1, &["but not by this cluster", "Leave op-conductor paused"]);

    // The restart of op-node removes the override.
    rpc::call(&node_url, "admin_stopSequencer");
    cluster.start_node(follower);
    cluster.wait_for_diagnosis(1, &[HALTED, "the chain went on without it"]);
}
