//! Crosses the commands that judge a running server with errors of its volume, which strace injects.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;

use op_conductor_init::raft::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use serde_json::{Value, json};

use crate::common::output::Capture;
use crate::common::program::{HIDE_CONDUCTORS, launcher, program_path};
use crate::common::simulated_cluster::{Layout, Process, SimulatedCluster, World};
use crate::fixtures::site::Site;
use crate::fixtures::watcher::Watcher;

const IDS: [&str; 3] = ["a", "b", "c"];
const LEADER: usize = 0;
const FOLLOWER: usize = 2;

/// The errors of XFS or ext4 that has shut down or is corrupt, of NFS, and of FUSE.
const VOLUME_ERRORS: [&str; 4] = ["EIO", "EUCLEAN", "ESTALE", "ENOTCONN"];

/// Starts a process that looks like a listening op-conductor, because it holds the socket on
/// standard input. The script then runs its arguments.
const START_CONDUCTOR: &str = r#"
    set -eu
    cp -f "$(command -v sleep)" op-conductor
    exec 3<&0 </dev/null
    env $SETTINGS ./op-conductor 600 <&3 >/dev/null 2>&1 &
    exec 3<&-
    until grep -q op-conductor "/proc/$!/comm"; do sleep 0.01; done
    "$@"
"#;

/// The host of one server in a healthy cluster of three voters.
struct Host {
    site: Site,
    server: usize,
    state_dir: PathBuf,
}

impl Host {
    fn new(server: usize) -> Host {
        let mut world = World::new(1_000, 100_000);
        let servers = IDS.map(|id| world.add_server(id));
        world.form_cluster(&servers);
        world.keep_logs(10_000);
        world.activate_cluster(0);
        world.advance(10_000);
        let site = Site::new(SimulatedCluster::start(world, Layout::SeparateHosts));
        Host {
            state_dir: site.cluster.state_dir(server),
            site,
            server,
        }
    }

    /// Returns a command that runs the program with the arguments in `line`. `fault` is an expression
    /// for strace's `inject`, and applies to the server's state.
    fn command(&self, fault: &str, line: &str) -> Command {
        let url = self.site.cluster.url(Process::Conductor(self.server));
        let rpc: SocketAddr = url.trim_start_matches("http://").parse().unwrap();
        let settings = format!(
            "OP_CONDUCTOR_RAFT_SERVER_ID={} OP_CONDUCTOR_RAFT_STORAGE_DIR={} \
             OP_CONDUCTOR_RPC_ADDR={} OP_CONDUCTOR_RPC_PORT={} OP_CONDUCTOR_NODE_RPC={}",
            IDS[self.server],
            self.state_dir.parent().unwrap().display(),
            rpc.ip(),
            rpc.port(),
            self.site.cluster.url(Process::Node(self.server)),
        );
        // Only the port of the socket matters, and the simulated server has the real address.
        let socket = (1..=u8::MAX)
            .find_map(|host| TcpListener::bind((format!("127.76.0.{host}"), rpc.port())).ok())
            .unwrap();

        let mut command = launcher("unshare");
        command
            .args(["--pid", "--fork", "--mount-proc", "--kill-child"])
            .args(["sh", "-c", START_CONDUCTOR, "sh"])
            .args(["strace", "-f", "-qq", "-o", "/dev/null"])
            .arg(format!("--inject={fault}"));
        command.arg("-P").arg(&self.state_dir);
        for name in [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR] {
            command.arg("-P").arg(self.state_dir.join(name));
        }
        command
            .arg(program_path())
            .args(line.split(' '))
            .args(["--members=config.toml", "--timeout=20s", "--format=json"])
            .env("SETTINGS", settings)
            .env_remove(HIDE_CONDUCTORS)
            .current_dir(self.site.dir.path())
            .stdin(OwnedFd::from(socket));
        command
    }

    #[track_caller]
    fn run(&self, fault: &str, line: &str, exit_status: i32) -> Value {
        let output = self.command(fault, line).capture();
        output.expect_exit(exit_status).json()
    }

    #[track_caller]
    fn status(&self, fault: &str, exit_status: i32) -> Value {
        self.run(fault, "status --saved-blocks=saved", exit_status)["live"][0].take()
    }

    /// Returns the arguments with which `replay` finds this server's state and programs.
    fn replay_arguments(&self) -> String {
        format!(
            "{} --saved-blocks=watched --node-rpc={} --execution-rpc={}",
            self.state_dir.display(),
            self.site.cluster.url(Process::Node(self.server)),
            self.site.cluster.url(Process::Client(self.server))
        )
    }

    /// Checks that `replay` fails, and that the watcher reports that it cannot save.
    fn assert_replay_notices(&self, fault: &str) {
        let arguments = self.replay_arguments();
        self.run(fault, &format!("replay --dry-run {arguments}"), 2);

        let mut command = self.command(fault, &format!("replay --watch {arguments}"));
        let mut watcher = Watcher(command.stdout(Stdio::piped()).spawn().unwrap());
        watcher.wait_for_event("checked log_unreadable");
        let line = "replay --check-watcher --saved-blocks=watched --format=json";
        assert_eq!(self.site.run(line, 1).json()["state"], "cannot_save");
    }

    /// Writes the record of a watcher whose last check has passed.
    fn write_passed_record(&self) {
        let dir = self.site.dir.path().join("saved");
        let record = json!({
            "server": IDS[self.server],
            "checked_at": jiff::Timestamp::now(),
            "protection": "protected",
            "activity": "idle",
        });
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("check.json"), record.to_string()).unwrap();
    }
}

/// Returns the fault of a volume on which no file can be found or opened.
fn failed_lookups(error: &str) -> String {
    format!("%file:error={error}")
}

/// Returns the fault of a volume whose files can be opened, but not read.
fn failed_reads(error: &str) -> String {
    format!("pread64:error={error}")
}

fn ids(list: &Value) -> Vec<&str> {
    let items = list.as_array().unwrap().iter();
    items.map(|item| item["id"].as_str().unwrap()).collect()
}

fn assert_voter_is_not_ready(error: &str) {
    let host = Host::new(FOLLOWER);
    for fault in [failed_lookups(error), failed_reads(error)] {
        host.write_passed_record();
        let status = host.status(&fault, 1);
        assert_eq!(ids(&status["problems"]), ["volume_unresponsive"], "{fault}");
        assert_eq!(status["fault_tolerance"], 0, "{fault}");
        assert_eq!(status["watchers"][0]["state"], "cannot_save", "{fault}");
    }

    let fault = failed_reads(error);
    for (line, reason) in [
        ("member drain b --yes", "quorum_unproven"),
        ("member transfer c --yes --wait=1s", "not_ready"),
    ] {
        assert_eq!(host.run(&fault, line, 1)["reason"], reason, "{fault}");
    }
    assert_eq!(host.site.change_count(), 0);
    host.assert_replay_notices(&fault);

    host.run(&fault, "member remove c --yes", 0);
    assert_eq!(host.site.cluster.state().world.clusters[0].voters(), [0, 1]);
}

#[test]
#[ignore = "extended: needs root, unshare and strace"]
fn voter_whose_volume_returns_errors_is_not_ready() {
    thread::scope(|scope| {
        for error in VOLUME_ERRORS {
            scope.spawn(move || assert_voter_is_not_ready(error));
        }
    });
}

#[test]
#[ignore = "extended: needs root, unshare and strace"]
fn missing_permission_is_not_checked() {
    let host = Host::new(FOLLOWER);
    let fault = failed_lookups("EACCES");
    let status = host.status(&fault, 0);
    assert!(
        ids(&status["not_checked"]).contains(&"raft_log"),
        "{status}"
    );

    let drain = host.run(&fault, "member drain b --yes", 0);
    assert_eq!(drain["unseen_disks"], json!(["a", "c"]));
    host.assert_replay_notices(&fault);
}

#[test]
#[ignore = "extended: needs root, unshare and strace"]
fn single_failed_read_raises_no_alarm() {
    // strace counts the calls of each process, so the first attempt of every probe fails.
    let fault = format!("{}:when=1", failed_reads("ESTALE"));
    let status = Host::new(FOLLOWER).status(&fault, 0);
    assert!(
        !ids(&status["not_checked"]).contains(&"raft_log"),
        "{status}"
    );
}

#[test]
#[ignore = "extended: needs root, unshare and strace"]
fn leadership_can_be_moved_off_a_failed_volume() {
    let report = Host::new(LEADER).run(&failed_lookups("EIO"), "member transfer b --yes", 0);
    assert_eq!(report["leader"], "b");
}

#[test]
#[ignore = "extended: needs root, unshare and strace"]
fn volume_that_fails_during_the_search_for_replaced_blocks_is_reported() {
    let host = Host::new(FOLLOWER);

    // strace counts the calls of each process. The bisection closes in on the last read of any probe,
    // which only the search reaches, because it reads the most.
    let reads = Vec::from_iter(1..1024);
    let read_count = reads.partition_point(|first_failure| {
        let fault = format!("{}:when={first_failure}+", failed_reads("EIO"));
        let report = host.command(&fault, "status").capture().json();
        let status = &report["live"][0];
        let is_reported = ids(&status["problems"]).contains(&"volume_unresponsive");
        let is_searched = status["replaced_blocks"].is_array();
        assert!(is_reported || is_searched, "{fault}: {status}");
        is_reported
    });
    assert!((1..reads.len()).contains(&read_count), "{read_count}");
}
