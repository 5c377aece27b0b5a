//! The watcher checks itself, and `status` and `replay --check-watcher` report the result.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use op_conductor_init::raft::{AppendedAt, LogType};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::promtool::assert_metrics_serve_alert_group;
use crate::common::simulated_cluster::{
    Failure, Layout, MAX_REQUEST_LEN, Process, SimulatedCluster, World,
};
use crate::common::{assert_matches_schema, temp_dir};
use crate::fixtures::cluster::{block, identical_servers, patched};
use crate::fixtures::watcher::Watcher;

const IDS: [&str; 3] = ["a", "b", "c"];
/// This limit only ends a test that would otherwise hang.
const TIMEOUT: Duration = Duration::from_secs(180);

/// The host of the follower `b` in a simulated cluster.
struct Host {
    cluster: SimulatedCluster,
    state_dir: PathBuf,
    /// The working directory. The watcher writes to `saved/b` in it.
    dir: TempDir,
}

impl Host {
    fn new(change: impl FnOnce(&mut World)) -> Host {
        let mut world = World::new(1_000, 100_000);
        let servers = IDS.map(|id| world.add_server(id));
        world.form_cluster(&servers);
        world.keep_logs(10_000);
        world.activate_cluster(0);
        world.advance(30_000);
        change(&mut world);
        let cluster = SimulatedCluster::start(world, Layout::SeparateHosts);
        Host {
            state_dir: cluster.state_dir(1),
            cluster,
            dir: temp_dir(),
        }
    }

    fn with_valid_head(change: impl FnOnce(&mut World)) -> Host {
        Host::new(|world| {
            world.use_real_hashes();
            change(world);
        })
    }

    fn command(&self, line: &str) -> Command {
        command(self.dir.path(), &Vec::from_iter(line.split(' ')))
    }

    fn conductor_url(&self, server: usize) -> String {
        self.cluster.url(Process::Conductor(server))
    }

    fn start_watcher(&self) -> Watcher {
        self.start_watcher_with(&format!("--conductor-rpc={}", self.conductor_url(1)))
    }

    fn start_watcher_with(&self, flag: &str) -> Watcher {
        let line = format!(
            "replay --watch --format=json --saved-blocks=saved/b --timeout=10m {flag} \
             --node-rpc={} --execution-rpc={}",
            self.cluster.url(Process::Node(1)),
            self.cluster.url(Process::Client(1))
        );
        let mut command = self.command(&line);
        command.arg(&self.state_dir).stdout(Stdio::piped());
        Watcher(command.spawn().unwrap())
    }

    /// Repeats `replay --check-watcher` until `key` has the value `expected`.
    fn wait_for(&self, key: &str, expected: &str) -> RunOutput {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let line = "replay --check-watcher --saved-blocks=saved/b --format=json";
            let output = self.command(line).capture();
            let report = output.json();
            if report[key] == expected {
                assert_matches_schema("replay-check-watcher", &report);
                return output;
            }
            assert!(Instant::now() < deadline, "{output}");
            sleep(Duration::from_millis(300));
        }
    }

    /// Returns a `status` command that finds the settings of op-conductor in its environment.
    fn local_status(&self, flags: &str) -> Command {
        self.write_members_file();
        let url = self.conductor_url(1);
        let (host, port) = url.trim_start_matches("http://").split_once(':').unwrap();
        let mut command = self.command(&format!(
            "status --members=config.toml --timeout=20s {flags}"
        ));
        command
            .env("OP_CONDUCTOR_RAFT_SERVER_ID", "b")
            .env(
                "OP_CONDUCTOR_RAFT_STORAGE_DIR",
                self.state_dir.parent().unwrap(),
            )
            .env("OP_CONDUCTOR_RPC_ADDR", host)
            .env("OP_CONDUCTOR_RPC_PORT", port);
        command
    }

    fn remote_status(&self, saved_dir: &str) -> Value {
        let url = self.conductor_url(1);
        read_cluster(&mut self.command(&format!(
            "status {url} --timeout=20s --saved-blocks={saved_dir} --format=json"
        )))
    }

    fn count_calls(&self, process: Process, method: &str) -> usize {
        let state = self.cluster.state();
        let calls = state.calls.iter();
        calls
            .filter(|call| call.process == process && call.method == method)
            .count()
    }

    fn write_members_file(&self) {
        let mut text = format!("[networks.test]\nsequencers = {IDS:?}\n");
        for (server, id) in IDS.iter().enumerate() {
            let address = self.cluster.state().world.servers[server]
                .raft_address
                .clone();
            text += &format!(
                "[sequencers.{id}]\nraft_addr = {address:?}\nconductor_rpc_url = {:?}\n\
                 node_rpc_url = {:?}\nvoting = true\n",
                self.conductor_url(server),
                self.cluster.url(Process::Node(server))
            );
        }
        fs::write(self.dir.path().join("config.toml"), text).unwrap();
    }

    /// Writes the record of a passed check, in the format of release 0.8.0.
    fn write_record(&self, checked_at: jiff::Timestamp) {
        let dir = self.dir.path().join("saved/b");
        let record = json!({
            "server": "b", "checked_at": checked_at, "protection": "protected", "activity": "idle",
        });
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("check.json"), record.to_string()).unwrap();
    }
}

fn read_cluster(status: &mut Command) -> Value {
    let mut report = status.capture().json();
    assert_matches_schema("verify", &report);
    report["live"][0].take()
}

fn fail_power(world: &mut World) {
    for server in 0..IDS.len() {
        world.servers[server].node.fills_gaps = false;
        world.cut_power(server, 20);
    }
    for server in 0..IDS.len() {
        world.boot(server);
    }
    world.advance(15_000);
}

#[test]
fn check_of_a_sound_cluster_passes_and_asks_for_no_real_block() {
    let host = Host::with_valid_head(|_| {});
    let _watcher = host.start_watcher();
    let report = host.wait_for("state", "protected").expect_exit(0).json();
    assert_ne!(report["assumptions"], json!([]));
    assert!(!host.dir.path().join("saved/b/watcher.json").exists());

    for call in &host.cluster.state().calls {
        let is_to_follower = matches!(call.process, Process::Conductor(1..));
        if call.method == "optimism_outputAtBlock" {
            assert!(
                is_to_follower && call.params[0] == "0x10000000000",
                "{call:?}"
            );
        } else if is_to_follower {
            // A follower refuses every forwarded call, and logs a warning.
            assert!(
                call.method.starts_with("conductor_") || call.method == "rpc_modules",
                "{call:?}"
            );
        }
    }
}

#[test]
fn follower_that_returns_and_hides_errors_needs_the_members_file() {
    // The pause makes the checks fail, so that they are repeated sooner.
    let host = Host::with_valid_head(|world| world.servers[2].conductor.is_paused = true);
    let watcher = host.start_watcher();
    host.wait_for("reason", "conductor_paused");
    host.cluster.state().world.crash(Process::Conductor(2));
    host.wait_for("reason", "voter_unreachable");
    {
        let world = &mut host.cluster.state().world;
        world.servers[2].conductor.hides_errors = true;
        world.restart(Process::Conductor(2));
    }
    let report = host.wait_for("reason", "op_node_unknown").json();
    assert_eq!(report["state"], "saves_only");
    assert!(report["hint"].as_str().unwrap().contains("--members"));
    // The other follower is not tested in every check. On a busy host, a timeout can repeat its test.
    let control_count = host.count_calls(Process::Conductor(1), "optimism_outputAtBlock");
    assert!(control_count < host.count_calls(Process::Conductor(1), "conductor_paused"));
    drop(watcher);

    host.write_members_file();
    let _watcher = host.start_watcher_with("--members=config.toml");
    host.wait_for("state", "protected");
}

#[test]
fn follower_that_hides_errors_leaves_the_replay_to_an_operator() {
    let host = Host::new(|world| {
        for server in &mut world.servers {
            server.conductor.hides_errors = true;
        }
        fail_power(world);
    });
    let line = format!(
        "replay --yes --dry-run --conductor-rpc={} --node-rpc={} --execution-rpc={}",
        host.conductor_url(1),
        host.cluster.url(Process::Node(1)),
        host.cluster.url(Process::Client(1))
    );
    host.command(&line)
        .arg(&host.state_dir)
        .capture()
        .expect_exit(0);
}

#[test]
fn first_check_uses_the_survey_of_the_start() {
    // A new block would make the watcher query op-node before the check does.
    let host = Host::new(|world| {
        world.servers[1].node.flags.has_admin_api = false;
        world.servers[1].node.partition = 1;
        world.advance(1_000);
    });
    let _watcher = host.start_watcher();
    host.wait_for("reason", "admin_api_missing");

    // A check queries its own op-node after its survey.
    let state = host.cluster.state();
    let calls = state.calls.iter();
    let surveys = calls
        .take_while(|call| call.process != Process::Node(1))
        .filter(|call| call.process == Process::Conductor(2) && call.method == "rpc_modules");
    assert!(surveys.count() <= 1);
}

#[test]
fn unreachable_member_is_named_with_its_address_until_it_responds() {
    let host = Host::with_valid_head(|_| {});
    host.cluster.state().gateway(Process::Conductor(2)).outage = Some(Failure::Disconnect);
    let mut watcher = host.start_watcher();
    let address = host.conductor_url(2).replace("http://", "");
    let message =
        format!("op-conductor on c does not respond, or is not in this cluster (tried {address})");
    let report = host.wait_for("message", &message).expect_exit(0).json();
    assert_eq!(report["state"], "saves_only");
    assert!(report["hint"].as_str().unwrap().contains("--members"));

    host.cluster.state().clear_access_faults();
    host.wait_for("state", "protected");
    watcher.wait_for_event("checked");
}

#[test]
fn follower_without_a_proxy_needs_the_members_file() {
    let host = Host::with_valid_head(|world| world.servers[2].conductor.has_proxy = false);
    let watcher = host.start_watcher();
    host.wait_for("reason", "op_node_unknown");
    drop(watcher);

    host.write_members_file();
    let _watcher = host.start_watcher_with("--members=config.toml");
    host.wait_for("state", "protected");
}

#[test]
fn gateway_that_hides_the_list_of_apis_is_asked_for_a_block() {
    let host = Host::with_valid_head(|_| {});
    let gateway = Process::Conductor(2);
    host.cluster.state().gateway(gateway).blocked_methods =
        vec!["rpc_modules", "optimism_outputAtBlock"];
    let _watcher = host.start_watcher();
    host.wait_for("reason", "op_node_unknown");
    host.cluster.state().gateway(gateway).blocked_methods.pop();
    host.wait_for("state", "protected");
}

#[test]
fn fault_that_would_prevent_a_replay_is_reported_beforehand() {
    assert_saves_only("client_down", |world| world.crash(Process::Client(1)));
    assert_saves_only("op_node_down", |world| world.crash(Process::Node(1)));
    assert_saves_only("admin_api_missing", |world| {
        world.servers[1].node.flags.has_admin_api = false;
    });
    assert_saves_only("op_node_unknown", |world| {
        world.crash(Process::Node(2));
        world.advance(5_000);
    });
    assert_saves_only("conductor_paused", |world| {
        world.servers[2].conductor.is_paused = true;
    });
}

#[test]
fn head_that_fails_its_hash_check_is_not_protected() {
    // By default, a simulated block has a placeholder as its hash.
    assert_saves_only("head_hash_mismatch", |_| {});
}

#[test]
fn watcher_that_cannot_end_a_stall_is_not_protected() {
    assert_saves_only("blocks_missing", |world| {
        fail_power(world);
        world.push_blocks_out_of_logs(0);
    });
}

fn assert_saves_only(reason: &str, fault: impl FnOnce(&mut World)) {
    let host = Host::new(fault);
    let _watcher = host.start_watcher();
    let report = host.wait_for("reason", reason).expect_exit(0).json();
    assert_eq!(report["state"], "saves_only");
}

#[test]
fn server_is_not_protected_while_its_client_can_lose_a_block_that_op_node_would_refuse() {
    for (padding_len, later_ms, key, expected) in [
        (MAX_REQUEST_LEN / 2, 90_000, "reason", "block_too_large"),
        (MAX_REQUEST_LEN / 2, 200_000, "state", "protected"),
        (MAX_REQUEST_LEN / 2 - 2_000, 10_000, "state", "protected"),
    ] {
        let host = Host::new(|world| {
            let number = world.servers[0].node.head.number + 1;
            world.padding_lens.insert(number, padding_len);
            world.advance(later_ms);
            world.use_real_hashes();
        });
        let _watcher = host.start_watcher();
        host.wait_for(key, expected).expect_exit(0);
    }
}

#[test]
fn post_that_exceeds_a_body_limit_costs_no_attempt() {
    let host = Host::new(fail_power);
    host.cluster.state().intercept(|_, call, _| {
        let refusal = Failure::Status("413 Content Too Large");
        (call.method == "admin_postUnsafePayload").then(|| refusal.into())
    });
    let _watcher = host.start_watcher();
    host.wait_for("waiting_for", "block_too_large");

    let deadline = Instant::now() + TIMEOUT;
    loop {
        let history = fs::read(host.dir.path().join("saved/b/watcher.json")).unwrap();
        let history: Value = serde_json::from_slice(&history).unwrap();
        if history["attempts"].as_array().unwrap().is_empty() {
            break;
        }
        assert!(Instant::now() < deadline, "{history}");
        sleep(Duration::from_millis(100));
    }
}

#[test]
fn watcher_of_a_missing_or_unused_log_cannot_save() {
    let mut host = Host::new(|_| {});
    let unused = identical_servers(&[]);
    for (name, reason) in [("missing", "log_unreadable"), ("b", "log_behind")] {
        host.state_dir = unused.path().join(name);
        let _watcher = host.start_watcher();
        let report = host.wait_for("reason", reason).expect_exit(1).json();
        assert_eq!(report["state"], "cannot_save");
    }
}

#[test]
fn watcher_of_a_log_in_an_unknown_format_cannot_save() {
    let mut host = Host::new(|_| {});
    let state = identical_servers(&[(2, (LogType::Command, vec![0xff; 1000]))]);
    host.state_dir = state.path().join("b");
    let _watcher = host.start_watcher();
    let report = host
        .wait_for("reason", "newer_format")
        .expect_exit(1)
        .json();
    assert_eq!(report["state"], "cannot_save");
}

#[test]
fn watcher_that_cannot_write_logs_that_and_has_no_record() {
    let host = Host::new(|_| {});
    fs::create_dir_all(host.dir.path().join("saved/b/check.json")).unwrap();
    let mut watcher = host.start_watcher();
    watcher.wait_for_event("checked directory_unwritable");
    host.wait_for("state", "no_recent_record").expect_exit(1);
}

#[test]
fn dead_watcher_is_reported_and_leaves_the_cluster_healthy() {
    let host = Host::new(|_| {});
    host.wait_for("reason", "record_missing").expect_exit(1);
    host.write_record(jiff::Timestamp::UNIX_EPOCH);
    host.wait_for("reason", "record_outdated").expect_exit(1);

    for dir in ["saved", "saved/b"] {
        let cluster = host.remote_status(dir);
        assert_eq!(cluster["exit_status"], 0, "{cluster}");
        let states = [0, 1, 2].map(|server| &cluster["watchers"][server]["state"]);
        assert_eq!(states, ["not_checked", "no_recent_record", "not_checked"]);
    }
}

#[test]
fn record_protects_only_the_server_that_it_names() {
    let host = Host::new(|_| {});
    host.write_record(jiff::Timestamp::now());
    let saved = host.dir.path().join("saved");
    fs::rename(saved.join("b"), saved.join("a")).unwrap();

    let line = "replay --check-watcher --saved-blocks=saved/a --format=json";
    assert_eq!(
        host.command(line).capture().expect_exit(0).json()["server"],
        "b"
    );
    let report = host
        .command(line)
        .arg("state/a")
        .capture()
        .expect_exit(1)
        .json();
    assert_eq!(report["reason"], "record_of_other_server");
    let cluster = host.remote_status("saved");
    assert_eq!(cluster["watchers"][0]["reason"], "record_of_other_server");
}

#[test]
fn follower_that_gets_blocks_only_from_its_watcher_is_reported() {
    let host = Host::new(|world| world.servers[1].node.partition = 1);
    let _watcher = host.start_watcher();
    let deadline = Instant::now() + TIMEOUT;
    let wait_for_report = |is_expected| loop {
        let cluster = host.remote_status("saved").to_string();
        if cluster.contains("gossip_missing") == is_expected {
            break;
        }
        assert!(Instant::now() < deadline, "{cluster}");
        sleep(Duration::from_secs(3));
    };
    wait_for_report(true);
    host.cluster.state().world.servers[1].node.partition = 0;
    wait_for_report(false);
}

#[test]
fn watcher_does_not_hide_a_leader_that_publishes_nothing_from_member() {
    let host = Host::new(|world| {
        world.servers[0].node.flags.has_signing_key = false;
        world.unsafe_interval_ms = u64::MAX;
    });
    host.write_members_file();
    host.cluster.state().start_clock();
    let mut watcher = host.start_watcher();
    watcher.wait_for_event("replayed");

    let mut drain = host.command("member drain c --members=config.toml --timeout=20s --json");
    let report = drain.capture().expect_exit(1).json();
    assert_eq!(report["reason"], "blocks_not_propagating", "{report}");
}

#[test]
fn status_says_whether_a_halt_needs_an_operator() {
    let host = Host::new(|world| {
        fail_power(world);
        world.servers[1].node.import_ms = 3_600_000;
    });
    host.cluster.state().gateway(Process::Conductor(2)).outage = Some(Failure::Disconnect);
    let _watcher = host.start_watcher();
    host.wait_for("waiting_for", "voter_unreachable");
    let cluster = host.remote_status("saved");
    assert_eq!(cluster["watchers"][1]["needs_operator"], true, "{cluster}");

    host.cluster.state().clear_access_faults();
    host.wait_for("activity", "replaying");
}

#[test]
fn server_that_starts_paused_is_not_protected() {
    let host = Host::new(|_| {});
    for (is_paused, reason) in [("false", Value::Null), ("true", json!("starts_paused"))] {
        host.write_record(jiff::Timestamp::now());
        let mut status = host.local_status("--saved-blocks=saved --format=json");
        let cluster = read_cluster(status.env("OP_CONDUCTOR_PAUSED", is_paused));
        assert_eq!(cluster["watchers"][0]["server"], "b");
        assert_eq!(cluster["watchers"][0]["reason"], reason, "{cluster}");
    }
}

#[test]
fn bootstrap_flag_is_only_a_warning_of_status() {
    let host = Host::new(|_| {});
    let [without, with] = ["false", "true"].map(|value| {
        let mut status = host.local_status("--format=json");
        read_cluster(status.env("OP_CONDUCTOR_RAFT_BOOTSTRAP", value))
    });
    assert_eq!(without["warnings"], json!([]));
    assert_eq!(with["warnings"][0]["servers"], json!(["b"]));
    assert!(with["text"].as_str().unwrap().contains("NODE-039"));
    assert_eq!(with["exit_status"], without["exit_status"], "{with}");
}

#[test]
fn long_unsafe_interval_is_only_a_note_of_status() {
    let host = Host::new(|_| {});
    let [short, long] = ["10", "300"].map(|seconds| {
        let mut status = host.local_status("--format=json --verbose");
        read_cluster(status.env("OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL", seconds))
    });
    assert_eq!(short["warnings"], json!([]));
    assert_eq!(long["warnings"][0]["id"], "NODE-040");
    assert_eq!(long["warnings"][0]["servers"], json!(["b"]));
    assert!(long["text"].as_str().unwrap().contains("NODE-040"));
    assert_eq!(long["state"], short["state"], "{long}");
}

#[test]
#[ignore = "extended: needs promtool"]
fn metrics_serve_the_alerts() {
    let host = Host::new(|_| {});
    let metrics = host.local_status("--format=prometheus").capture().stdout;
    assert_metrics_serve_alert_group(&metrics, "op-conductor-blocks");
}

#[test]
fn status_reports_only_blocks_that_were_just_replaced() {
    let mut host = Host::new(|_| {});
    let state = identical_servers(&[7, 8, 9, 6].map(|number| (2, block(number))));
    host.state_dir = state.path().join("b");
    let before = read_cluster(&mut host.local_status("--format=json"));
    assert_eq!(before["replaced_blocks"], json!([]));

    date_entry_now(&host.state_dir.join("raft-log.db"), 5);
    let after = read_cluster(&mut host.local_status("--format=json"));
    let replaced = &after["replaced_blocks"][0];
    assert_eq!(
        [&replaced["first_block"], &replaced["last_block"]],
        [6, 9],
        "{after}"
    );
    assert_eq!(after["state"], before["state"]);
}

#[test]
fn log_that_was_not_searched_does_not_rule_out_replaced_blocks() {
    let mut host = Host::new(|_| {});
    let state = identical_servers(&[]);
    host.state_dir = state.path().join("b");
    fs::write(host.state_dir.join("raft-log.db"), "corrupt").unwrap();
    let local = read_cluster(&mut host.local_status("--format=json"));
    for cluster in [local, host.remote_status("saved")] {
        assert_eq!(cluster.get("replaced_blocks"), Some(&Value::Null));
    }
}

/// Replaces the time that the fixture has given to the entry `index` with the current time.
fn date_entry_now(log: &Path, index: i64) {
    let [old, new] = [1_700_000_000 + index, jiff::Timestamp::now().as_second()]
        .map(|time| AppendedAt::from_unix(time, 0).seconds.to_be_bytes());
    let bytes = fs::read(log).unwrap();
    let offset = bytes.windows(old.len()).position(|window| window == old);
    fs::write(log, patched(&bytes, offset.unwrap(), &new)).unwrap();
}
