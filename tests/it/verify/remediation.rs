//! The steps that `verify` advises leave a working cluster, given all of its findings.

use std::fs;
use std::fs::File;

use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{CONF_BUCKET, Index, LOGS_BUCKET, Log, LogType, Term};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::{Value, json};

use crate::common::command::run_in;
use crate::common::state::put_store_value;
use crate::common::temp_dir;
use crate::fixtures::cluster::{
    ABC, Cluster, block, encode_members, identical_servers, members, noop, three_blocks,
};
use crate::fixtures::execution_client::{BLOCK_100, BLOCK_101, start_client_at};
use crate::fixtures::verify_report::{
    actions, all_steps, finding_labels, run_accepting_risks, step_command, verify_json,
};
use crate::verify::finding_ids::{EVEN_VOTER_COUNT, LEFTOVER_COPY, MEMBERSHIP_CHANGE_PENDING};
use crate::verify::fixture::write_snapshot;

const FIVE: &[&str] = &["a", "b", "c", "d", "e"];

/// Returns the method and the parameters of each RPC call, without the configuration version.
fn rpc_calls(report: &Value) -> Vec<String> {
    let mut calls = Vec::new();
    for call in actions(report).filter_map(|action| action.get("rpc")) {
        let params: Vec<&str> = call["params"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(Value::as_str)
            .collect();
        calls.push(format!(
            "{} {}",
            call["method"].as_str().unwrap(),
            params.join(" ")
        ));
    }
    calls
}

/// Returns the position of the first step whose command contains `needle`, and that command.
fn find_command<'a>(report: &'a Value, needle: &str) -> Option<(usize, &'a str)> {
    let commands = all_steps(report)
        .iter()
        .map(|step| step_command(step).unwrap_or_default());
    commands
        .enumerate()
        .find(|(_, command)| command.contains(needle))
}

/// Returns the first command that contains `needle`, and fails if there is none.
fn expect_command<'a>(report: &'a Value, needle: &str) -> &'a str {
    let (_, command) =
        find_command(report, needle).unwrap_or_else(|| panic!("no `{needle}` in {report:#}"));
    command
}

fn truncate_log(cluster: &Cluster, id: &str) {
    File::options()
        .write(true)
        .open(cluster.path().join(id).join(LOG_FILE))
        .unwrap()
        .set_len(9000)
        .unwrap();
}

fn remove_server(cluster: &Cluster, id: &str) {
    fs::remove_dir_all(cluster.path().join(id)).unwrap();
}

/// Returns a cluster in which a committed change gave `b` this address.
fn cluster_with_address_of_b(servers: &[&str], address: &str) -> Cluster {
    let addresses: Vec<String> = servers
        .iter()
        .map(|id| {
            if *id == "b" {
                address.to_owned()
            } else {
                format!("{id}.example:50050")
            }
        })
        .collect();
    let moved: Vec<(&str, &str)> = servers
        .iter()
        .copied()
        .zip(addresses.iter().map(String::as_str))
        .collect();
    let log = [
        (2, (LogType::Configuration, encode_members(&moved))),
        (2, noop()),
        (2, block(100)),
    ];
    let cluster = Cluster::new();
    for id in servers {
        cluster.server(id, 2, servers, &log);
    }
    cluster
}

#[test]
fn address_change_that_needs_an_unchecked_server_is_conditional() {
    for address in ["http://b.example:50050", "127.0.0.1:50050"] {
        let cluster = cluster_with_address_of_b(ABC, address);
        remove_server(&cluster, "c");
        let report = verify_json(cluster.path(), ".", &[]).json();
        assert!(
            all_steps(&report)
                .iter()
                .all(|step| step.get("rpc").is_none()),
            "{report:#}"
        );

        let plan = expect_command(&report, "recover plan").replace("HOST:PORT", "b.example:50050");
        run_accepting_risks(cluster.path(), &plan);
        run_accepting_risks(cluster.path(), expect_command(&report, "recover apply"));
        let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
        assert_eq!(report["outlook"]["good"], true, "{report:#}");
    }
}

#[test]
fn cluster_with_a_loopback_address_is_stopped_only_if_it_has_no_leader() {
    let cluster = cluster_with_address_of_b(ABC, "127.0.0.1:50050");
    let report = verify_json(cluster.path(), ".", &[]).json();
    let (change, recovery) = all_steps(&report).split_first().unwrap();
    assert_eq!(change["only_if"]["condition_id"], "cluster_has_leader");
    assert_eq!(
        rpc_calls(&report),
        ["conductor_addServerAsVoter b HOST:PORT"]
    );
    assert_eq!(recovery[0]["action"], "stop_all_servers");
    for step in recovery {
        assert_eq!(step["only_if"]["condition_id"], "cluster_has_no_leader");
    }
}

#[test]
fn unreachable_server_beside_a_corrupt_one_keeps_its_state_and_gets_an_address() {
    let cluster = cluster_with_address_of_b(FIVE, "http://b.example:50050");
    truncate_log(&cluster, "c");
    let report = verify_json(cluster.path(), ".", &[]).json();
    let expected = [
        "conductor_removeServer c",
        "conductor_addServerAsVoter c c.example:50050",
        "conductor_addServerAsVoter b b.example:50050",
    ];
    assert_eq!(rpc_calls(&report), expected);
}

#[test]
fn corrupt_server_is_not_re_added_at_an_unreachable_address() {
    let cluster = cluster_with_address_of_b(ABC, "http://b.example:50050");
    truncate_log(&cluster, "b");
    let report = verify_json(cluster.path(), ".", &[]).json();
    assert_eq!(
        rpc_calls(&report),
        [
            "conductor_removeServer b",
            "conductor_addServerAsVoter b b.example:50050"
        ]
    );
}

#[test]
fn cluster_that_is_kept_does_not_start_its_corrupt_server() {
    let cluster = Cluster::new();
    let four = &["a", "b", "c", "d"];
    for id in four {
        cluster.server(id, 2, four, &[(2, noop()), (2, block(100))]);
    }

    cluster.server("x", 2, &["x"], &[(2, noop())]);

    // The snapshot lets verify tell which cluster the corrupt server belongs to.
    write_snapshot(&cluster, "a", Index(3), Term(2), four);
    truncate_log(&cluster, "a");

    let report = verify_json(cluster.path(), ".", &[]).json();
    let first_start = actions(&report).find_map(|action| action.get("start"));
    assert_eq!(first_start, Some(&json!(["b", "c", "d"])), "{report:#}");
    let calls = rpc_calls(&report);
    assert!(
        calls.contains(&"conductor_removeServer a".to_owned()),
        "{calls:?}"
    );
    assert!(
        calls.contains(&"conductor_addServerAsVoter a a.example:50050".to_owned()),
        "{calls:?}"
    );
}

#[test]
fn corrupt_directory_of_no_member_is_moved_away_when_a_member_is_re_added() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    cluster.server("x", 2, ABC, &[(2, noop())]);
    truncate_log(&cluster, "c");
    truncate_log(&cluster, "x");
    let report = verify_json(cluster.path(), ".", &[]).json();
    assert!(find_command(&report, "mv ./x ").is_some(), "{report:#}");
    assert_eq!(
        rpc_calls(&report),
        [
            "conductor_removeServer c",
            "conductor_addServerAsVoter c c.example:50050"
        ]
    );
}

#[test]
fn lagging_clients_get_their_blocks_before_a_corrupt_server_is_re_added() {
    let cluster = identical_servers(&three_blocks());
    truncate_log(&cluster, "c");
    let report = verify_json(
        cluster.path(),
        ".",
        &["--execution-rpc", &start_client_at(BLOCK_100)],
    )
    .json();
    let (replay_step, replay) =
        find_command(&report, "op-conductor-init replay").expect("the blocks are replayed");
    let (move_step, _) = find_command(&report, "mv ./c ").expect("c is re-added");
    assert!(replay_step < move_step, "{report:#}");
    assert!(!replay.contains("./c"), "{report:#}");
    assert_eq!(find_command(&report, "recover plan"), None);
}

#[test]
fn repair_of_corrupt_servers_takes_the_head_of_a_client_that_is_ahead() {
    for corrupt in [&["c"][..], &["b", "c"]] {
        let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
        for id in corrupt {
            fs::write(cluster.path().join(id).join(STABLE_FILE), "").unwrap();
        }
        let client = start_client_at(BLOCK_101);
        let report = verify_json(cluster.path(), ".", &["--execution-rpc", &client]).json();
        run_accepting_risks(
            cluster.path(),
            &expect_command(&report, "recover plan").replace("URL", &client),
        );
        run_accepting_risks(cluster.path(), expect_command(&report, "recover apply"));
        let output = verify_json(cluster.path(), ".", &["--execution-rpc", &client]);
        let report = output.json();
        assert_eq!(output.exit_code(), 0, "{corrupt:?}: {output}");
        assert_eq!(report["outlook"]["good"], true, "{corrupt:?}: {report:#}");
    }
}

#[test]
fn recovery_from_snapshots_alone_takes_the_head_of_a_client() {
    for deleted in [&[LOG_FILE, STABLE_FILE][..], &[LOG_FILE]] {
        let cluster = identical_servers(&three_blocks());
        for id in ABC {
            write_snapshot(&cluster, id, Index(2), Term(2), ABC);
            for file in deleted {
                fs::remove_file(cluster.path().join(id).join(file)).unwrap();
            }
        }
        let report = verify_json(cluster.path(), ".", &[]).json();
        run_accepting_risks(
            cluster.path(),
            &expect_command(&report, "recover plan").replace("URL", &start_client_at(BLOCK_101)),
        );
        run_accepting_risks(cluster.path(), expect_command(&report, "recover apply"));
        let report = verify_json(cluster.path(), ".", &[]).json();
        assert_eq!(
            report["outlook"]["sequence"]["block"]["number"], 101,
            "{deleted:?}"
        );
    }
}

#[test]
fn voter_that_was_added_but_never_reached_is_taken_back_without_losing_a_block() {
    let added_last = vec![(2, block(100)), (2, members(&["a", "b"]))];
    let block_follows = vec![(2, members(&["a", "b"])), (2, block(100))];
    for log in [added_last, block_follows] {
        let cluster = Cluster::new();
        cluster.server("a", 2, &["a"], &log);
        let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
        assert!(
            finding_labels(&report, "warning").contains(&MEMBERSHIP_CHANGE_PENDING.to_owned()),
            "{report:#}"
        );

        for command in all_steps(&report).iter().filter_map(step_command) {
            run_accepting_risks(cluster.path(), command);
        }
        let report = verify_json(cluster.path(), ".", &[]).json();
        assert_eq!(report["outlook"]["lead"]["ids"], json!(["a"]), "{report:#}");
        assert_eq!(report["outlook"]["sequence"]["block"]["number"], 100);
    }
}

#[test]
fn added_voter_is_not_pending_once_two_blocks_follow() {
    let cluster = Cluster::new();
    cluster.server(
        "a",
        2,
        &["a"],
        &[vec![(2, members(&["a", "b"]))], three_blocks()].concat(),
    );
    let report = verify_json(cluster.path(), ".", &[]).json();
    assert_eq!(finding_labels(&report, "warning"), [EVEN_VOTER_COUNT]);
}

#[test]
fn leftover_of_a_cloned_disk_is_no_reason_for_a_recovery() {
    let cluster = Cluster::new();
    let blocks = three_blocks();
    cluster.server("a", 2, ABC, &blocks[..1]);
    cluster.server(
        "d",
        2,
        ABC,
        &[
            &blocks[..1],
            &[(2, members(&["a", "b", "c", "d"]))],
            &blocks[1..],
        ]
        .concat(),
    );
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    assert!(
        finding_labels(&report, "warning").contains(&format!("{LEFTOVER_COPY} a")),
        "{report:#}"
    );
    let commands: Vec<_> = all_steps(&report).iter().map(step_command).collect();
    assert_eq!(commands, [Some("op-conductor-init status")]);
}

/// Returns the log entry that the Go tool wrote up to 0.1.2 for the servers a, b and c.
fn go_tool_entry_of_0_1_2() -> Vec<u8> {
    let mut entry = [&1_u64.to_be_bytes()[..], &1_u64.to_be_bytes(), &[1, 1]].concat();
    for id in ABC {
        entry.push(0);
        for text in [(*id).to_owned(), format!("{id}.example:50050")] {
            entry.extend((text.len() as u64).to_be_bytes());
            entry.extend(text.as_bytes());
        }
    }
    entry
}

/// Returns the log entry that the Go tool wrote in 0.1.3: the members, as a Noop.
fn go_tool_entry_of_0_1_3() -> Vec<u8> {
    let mut entry = Vec::new();
    encode_log(
        &Log::new(
            Index(1),
            Term(1),
            LogType::Noop,
            Some(members(ABC).1.into()),
        ),
        &mut entry,
    );
    entry
}

#[test]
fn state_of_early_go_releases_is_generated_again_with_its_members() {
    for entry in [go_tool_entry_of_0_1_2(), go_tool_entry_of_0_1_3()] {
        let cluster = Cluster::new();
        for id in ABC {
            cluster.empty_server(id, 1);
            let log = cluster.path().join(id).join(LOG_FILE);
            put_store_value(&log, LOGS_BUCKET, &Index(1).to_key(), &entry);
            put_store_value(&log, CONF_BUCKET, b"FirstIndex", &Index(1).to_key());
        }
        let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
        assert_eq!(all_steps(&report).len(), 1, "{report:#}");
        run_accepting_risks(cluster.path(), expect_command(&report, " generate "));
        let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
        assert_eq!(
            report["configuration"]["servers"][2]["address"],
            json!("c.example:50050")
        );
    }
}

#[test]
fn empty_storage_directory_is_not_taken_for_a_server() {
    let dir = temp_dir();
    fs::create_dir(dir.path().join("data")).unwrap();
    let output = run_in(dir.path(), &["verify", "data"]).expect_exit(2);
    assert!(!output.stderr.contains("\"data\""), "{output}");
}
