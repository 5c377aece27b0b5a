//! The quorum and the fault tolerance count only servers that can vote and can sequence.

use std::fs;

use op_conductor_init::raft::{Index, Term};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::testing::verify::{ElectionOutcome, HostEnvironment, forecast, with_host};
use serde_json::{Value, json};

use crate::common::output::RunOutput;
use crate::fixtures::cluster::{ABC, Cluster, block, identical_servers, noop, noops, three_blocks};
use crate::fixtures::execution_client::{BLOCK_100, BLOCK_101, start_client_at};
use crate::fixtures::verify_report::{finding_labels, steps_text, verify_json};
use crate::verify::finding_ids::SNAPSHOT_TERM_DIFFERS_FROM_LOG;
use crate::verify::fixture::write_snapshot;

/// Runs `verify` with one `--execution-rpc` flag for each of `clients`.
fn verify_with_clients(cluster: &Cluster, clients: &[String]) -> RunOutput {
    let flags: Vec<&str> = clients
        .iter()
        .flat_map(|client| ["--execution-rpc", client])
        .collect();
    verify_json(cluster.path(), ".", &flags)
}

fn fault_tolerance(report: &Value) -> u64 {
    report["outlook"]["one_lost"]["spare"].as_u64().unwrap()
}

/// Returns a cluster in which the last entry of `c` conflicts with the snapshot that it was sent.
fn cluster_with_follower_in_snapshot_loop() -> Cluster {
    let cluster = Cluster::new();
    let log = [vec![(2, block(100))], noops(3, 4)].concat();
    cluster.server("a", 3, ABC, &log).server("b", 3, ABC, &log);
    cluster.server("c", 3, ABC, &[(2, block(100)), (2, noop())]);
    write_snapshot(&cluster, "c", Index(3), Term(3), ABC);
    cluster
}

#[test]
fn two_lagging_clients_leave_no_fault_tolerance_and_need_no_recovery() {
    let cluster = identical_servers(&three_blocks());
    let current = start_client_at(BLOCK_101);
    let lagging = start_client_at(BLOCK_100);
    let named = [
        format!("a={lagging}"),
        format!("b={current}"),
        format!("c={lagging}"),
    ];
    let unnamed = [lagging.clone(), current, start_client_at(BLOCK_100)];
    for clients in [named, unnamed] {
        let report = verify_with_clients(&cluster, &clients)
            .expect_exit(0)
            .json();
        assert_eq!(fault_tolerance(&report), 0, "{report:#}");
        assert_eq!(report["outlook"]["good"], false);
        assert_eq!(report["outlook"]["lead"]["who"], "one");
        assert!(!steps_text(&report).contains("recover plan"), "{report:#}");
    }
}

#[test]
fn one_lagging_client_of_three_keeps_the_fault_tolerance() {
    let cluster = identical_servers(&three_blocks());
    let current = start_client_at(BLOCK_101);
    let clients = [
        format!("a={}", start_client_at(BLOCK_100)),
        format!("b={current}"),
        format!("c={current}"),
    ];
    let report = verify_with_clients(&cluster, &clients)
        .expect_exit(0)
        .json();
    assert_eq!(fault_tolerance(&report), 1, "{report:#}");
}

#[test]
fn follower_that_cannot_append_gives_no_fault_tolerance() {
    let cluster = cluster_with_follower_in_snapshot_loop();
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert_eq!(
        finding_labels(&report, "error"),
        [format!("{SNAPSHOT_TERM_DIFFERS_FROM_LOG} c")]
    );
    assert_eq!(fault_tolerance(&report), 0);
    assert_eq!(report["next_leaders"], json!(["a", "b"]));
}

#[test]
fn follower_that_cannot_append_completes_no_quorum() {
    let cluster = cluster_with_follower_in_snapshot_loop();
    fs::remove_dir_all(cluster.path().join("a")).unwrap();
    let report = verify_json(cluster.path(), ".", &[]).json();
    assert_eq!(
        report["outlook"]["lead"]["needs"],
        json!([{ "id": "b", "votes": 1, "of": ["a"] }]),
        "{report:#}"
    );
}

#[test]
fn server_on_a_read_only_volume_gives_no_fault_tolerance() {
    let cluster = identical_servers(&three_blocks());
    let report = op_conductor_init::verify::verify(cluster.path(), None, &()).unwrap();
    assert_eq!(forecast(&report).fault_tolerance, 1);

    let mut site = HostEnvironment::local(&report.nodes, None).unwrap();
    let volume = site.volumes.get_mut("c").unwrap();
    volume.device += 1;
    volume.is_read_only = true;
    let report = with_host(report, &site);

    let leaders = vec!["a".to_owned(), "b".to_owned()];
    assert_eq!(forecast(&report).fault_tolerance, 0);
    assert_eq!(
        forecast(&report).election,
        ElectionOutcome::CheckedServer(leaders.clone())
    );
    assert_eq!(report.winners, Some(leaders));
}

#[test]
fn servers_with_only_snapshots_are_forecast_to_elect_a_leader() {
    let cluster = identical_servers(&[(2, block(100))]);
    for id in ABC {
        write_snapshot(&cluster, id, Index(2), Term(2), ABC);
        for file in [LOG_FILE, STABLE_FILE] {
            fs::remove_file(cluster.path().join(id).join(file)).unwrap();
        }
    }
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert_eq!(report["next_leaders"], json!(["a", "b", "c"]), "{report:#}");
    assert_eq!(fault_tolerance(&report), 0);
}
