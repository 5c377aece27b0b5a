//! The findings of `verify` depend neither on the order of its arguments nor on which server has a
//! fault.

use std::fs;

use op_conductor_init::raft::LogType;
use serde_json::Value;

use crate::common::state::V3_PAYLOAD;
use crate::fixtures::cluster::{
    ABC, BLOCK_HASH_OFFSET, Cluster, block, identical_servers, noop, patched,
};
use crate::fixtures::verify_report::verify_json;

/// Returns the servers that have a finding with this id.
fn servers_with<'a>(report: &'a Value, id: &str) -> Vec<&'a str> {
    let findings = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["id"] == id);
    findings
        .map(|finding| finding["place"]["node"].as_str().unwrap())
        .collect()
}

#[test]
fn conflicting_heads_are_found_whichever_server_is_behind() {
    let other_block = (
        LogType::Command,
        patched(V3_PAYLOAD, BLOCK_HASH_OFFSET, b"another"),
    );
    for [behind, deposed, leader] in [["a", "b", "c"], ["c", "a", "b"], ["b", "c", "a"]] {
        let cluster = Cluster::new();
        cluster.server(behind, 3, ABC, &[(2, block(99))]);
        cluster.server(deposed, 2, ABC, &[(2, block(99)), (2, other_block.clone())]);
        cluster.server(leader, 3, ABC, &[(2, block(99)), (3, block(100))]);
        let (_, report) = verify_json(cluster.path(), ".", &[]);
        assert_eq!(
            servers_with(&report, "CLUSTER-011"),
            [deposed],
            "{report:#}"
        );
    }
}

#[test]
fn only_the_server_with_the_odd_snapshot_is_reported() {
    for odd in ABC {
        let cluster = identical_servers(&[(2, block(100))]);
        for id in ABC {
            cluster.snapshot(id, 2, 2, 1, ABC);
        }
        let meta = cluster.path().join(odd).join("snapshots/2-2-9/meta.json");
        fs::write(
            &meta,
            fs::read_to_string(&meta)
                .unwrap()
                .replace("\"CRC\":\"", "\"CRC\":\"AAAA"),
        )
        .unwrap();
        let (_, report) = verify_json(cluster.path(), ".", &[]);
        assert_eq!(servers_with(&report, "CLUSTER-012"), [*odd], "{report:#}");
    }
}

#[test]
fn only_the_server_with_the_odd_previous_term_is_reported() {
    for odd in ABC {
        let cluster = Cluster::new();
        for id in ABC {
            let term = if id == odd { 2 } else { 3 };
            cluster.server(id, 4, ABC, &[(term, noop()), (4, noop())]);
        }
        let (_, report) = verify_json(cluster.path(), ".", &[]);
        assert_eq!(servers_with(&report, "CLUSTER-001"), [*odd], "{report:#}");
    }
}

#[test]
fn one_altered_log_does_not_discredit_the_snapshots_of_the_others() {
    for odd in ABC {
        let cluster = Cluster::new();
        for id in ABC {
            let number = if id == odd { 99 } else { 100 };
            cluster.server(id, 2, ABC, &[(2, block(number))]);
            if id != odd {
                cluster.snapshot(id, 2, 2, 1, ABC);
            }
        }
        let (_, report) = verify_json(cluster.path(), ".", &[]);
        assert_eq!(servers_with(&report, "CLUSTER-001"), [*odd], "{report:#}");
        assert_eq!(servers_with(&report, "SNAP-013"), [""; 0], "{report:#}");
    }
}

#[test]
fn order_of_the_arguments_changes_no_finding() {
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &[(2, noop()), (2, block(98))])
        .server("b", 2, ABC, &[(2, noop()), (2, block(99))]);
    let (_, forwards) = verify_json(cluster.path(), "a", &["--state-dir", "b"]);
    let (_, backwards) = verify_json(cluster.path(), "b", &["--state-dir", "a"]);
    assert_eq!(
        servers_with(&forwards, "CLUSTER-001").len(),
        1,
        "{forwards:#}"
    );
    assert_eq!(forwards["findings"], backwards["findings"]);
}
