//! Healthy clusters in environments that could mislead `status`.

use std::fs;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::cluster::{CONDUCTOR_PORT, LocalCluster, wait_for_conductor};
use super::report::{Viewpoint, assert_no_false_alarm};
use super::{Followers, Scenario};
use crate::common::copy_executable;
use crate::common::output::Capture;
use crate::common::program::PROGRAM;
use crate::devnet::{program_path, rpc};

/// The user and group id of `nobody`.
const NOBODY: &str = "65534";

pub(super) const SCENARIOS: &[Scenario] = &[
    ("verify is used instead of status", verify_instead_of_status),
    ("a members file names all programs", members_file),
    ("the local clock is wrong", wrong_clock),
    ("the leader responds after 0.6 s", slow_leader),
    ("a follower runs under tmux", follower_under_tmux),
    (
        "a follower runs under supervisord",
        follower_under_supervisord,
    ),
];

/// `verify` reports the running cluster without arguments, for a URL, and along with the check of a
/// directory.
fn verify_instead_of_status(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    assert_no_false_alarm(|| cluster.binary(&["verify"]));
    assert_no_false_alarm(|| cluster.binary(&["verify", &rpc::conductor_url(follower)]));

    let server_dir = cluster.server_dir(follower);
    let text = cluster.run_binary_until(&["verify", server_dir.to_str().unwrap()], |output| {
        output.exit_code() == 0 && output.text().contains("HEALTHY: ")
    });
    assert!(
        text.contains(" is in use by process ") && !text.contains("recover plan"),
        "{text}"
    );
}

/// `status` queries the URLs in the config.toml of op-conductor-ops.
fn members_file(cluster: &mut LocalCluster, _: &Followers) {
    cluster.write_members_file();
    assert_no_false_alarm(|| {
        cluster.binary(&[
            "status",
            "--members",
            "config.toml",
            "--expect",
            "config.toml",
        ])
    });
}

/// A clock that is ten seconds ahead or behind causes no alarm.
fn wrong_clock(cluster: &mut LocalCluster, _: &Followers) {
    for offset in ["+10", "-10"].repeat(3) {
        assert_no_false_alarm(|| {
            let mut command = cluster.command("faketime");
            command.args(["--exclude-monotonic", "-f", offset, PROGRAM, "status"]);
            command
        });
    }
}

/// A leader that responds more slowly than its followers causes no alarm.
fn slow_leader(cluster: &mut LocalCluster, followers: &Followers) {
    start_delaying_proxy(&cluster.leader(), Duration::from_millis(600));
    for follower in followers {
        start_delaying_proxy(follower, Duration::ZERO);
    }
    let proxy_url = format!("http://{}:8548", followers[0]);
    assert_no_false_alarm(|| cluster.binary(&["status", &proxy_url]));
}

/// Forwards each connection to port 8548 of `host` to its op-conductor, after `delay`.
fn start_delaying_proxy(host: &str, delay: Duration) {
    let listener = TcpListener::bind((host, 8548)).unwrap();
    let host = host.to_owned();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let server = TcpStream::connect((host.as_str(), CONDUCTOR_PORT)).unwrap();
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
    let tmux_pid = cluster
        .command("tmux")
        .envs(
            cluster.conductor_flags[follower]
                .iter()
                .map(|flag| flag_to_env_var(flag)),
        )
        .args(["-S", "tmux", "new", "-dPF#{pid}"])
        // tmux resumes a stopped child of its own at once, so a shell starts op-conductor.
        .args(["sh", "-c", "\"$0\"; true", &program])
        .args([";", "neww", "sh"])
        .capture()
        .stdout;
    wait_for_conductor(follower);
    assert_no_false_alarm(|| cluster.status_command(Viewpoint::AllServers));

    assert_unprivileged_user_is_advised_to_use_sudo(cluster, follower);

    let tmux_pid = Pid::from_raw(tmux_pid.trim().parse().unwrap()).unwrap();
    assert_database_rescue_spares_supervisor(cluster, tmux_pid, follower);
}

fn assert_unprivileged_user_is_advised_to_use_sudo(cluster: &LocalCluster, host: &str) {
    let public_dir = tempfile::tempdir().unwrap();
    fs::set_permissions(&public_dir, fs::Permissions::from_mode(0o755)).unwrap();
    copy_executable(PROGRAM, public_dir.path().join("op-conductor-init"));

    cluster
        .command_on_host(host, "setpriv")
        .args(["--reuid", NOBODY, "--regid", NOBODY, "--clear-groups"])
        .args(["./op-conductor-init", "status"])
        .current_dir(&public_dir)
        .capture()
        .expect_exit(2)
        .expect_in_stdout("sudo op-conductor-init status");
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

    assert_no_false_alarm(|| cluster.status_command(Viewpoint::AllServers));
    assert_database_rescue_spares_supervisor(cluster, Pid::from_child(&supervisord), follower);
    supervisord.wait().unwrap();
}

/// Deletes the databases of an op-conductor that runs under the process `supervisor`, and runs the
/// recommended command that restores them.
///
/// That command must stop neither the supervisor nor op-node. The function terminates the
/// supervisor afterwards, and starts op-conductor without it.
fn assert_database_rescue_spares_supervisor(
    cluster: &mut LocalCluster,
    supervisor: Pid,
    host: &str,
) {
    cluster.delete_databases(host);
    let report = cluster.wait_for_state(Viewpoint::AllServers, "degraded", &["databases_deleted"]);
    cluster.paste_database_rescue(&report, host);

    let status =
        fs::read_to_string(format!("/proc/{}/status", supervisor.as_raw_nonzero())).unwrap();
    assert!(
        !status.contains("zombie") && !status.contains("stopped"),
        "{status}"
    );
    assert!(rpc::call(&rpc::node_url(host), "admin_sequencerActive").is_some());
    kill_process(supervisor, Signal::TERM).unwrap();
    cluster.start_conductor(host);
}
