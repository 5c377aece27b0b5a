//! The findings of `verify` depend neither on the order of its arguments nor on which server has a
//! fault.

use std::fs;

use op_conductor_init::raft::{Index, LogType, Term};
use serde_json::Value;

use crate::common::state::V3_PAYLOAD;
use crate::fixtures::cluster::{
    ABC, BLOCK_HASH_OFFSET, Cluster, block, identical_servers, noop, patched,
};
use crate::fixtures::files::first_path_in;
use crate::fixtures::verify_report::verify_json;
use crate::verify::finding_ids::{
    HEADS_CONFLICT, LOGS_DIVERGE, SNAPSHOT_HEAD_DIFFERS_FROM_LOG, SNAPSHOTS_CONFLICT,
};
use crate::verify::fixture::write_snapshot;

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
        let report = verify_json(cluster.path(), ".", &[]).json();
        assert_eq!(
            servers_with(&report, HEADS_CONFLICT),
            [deposed],
            "{report:#}"
        );
    }
}

/// Changes the CRC that the metadata of the only snapshot of server `id` records.
fn alter_snapshot_checksum(cluster: &Cluster, id: &str) {
    let snapshot_dir = first_path_in(cluster.path().join(id).join("snapshots"));
    let path = snapshot_dir.join("meta.json");
    let meta = fs::read_to_string(&path).unwrap();
    fs::write(&path, meta.replace("\"CRC\":\"", "\"CRC\":\"AAAA")).unwrap();
}

#[test]
fn only_the_server_with_the_odd_snapshot_is_reported() {
    for odd in ABC {
        let cluster = identical_servers(&[(2, block(100))]);
        for id in ABC {
            write_snapshot(&cluster, id, Index(2), Term(2), ABC);
        }
        alter_snapshot_checksum(&cluster, odd);

        let report = verify_json(cluster.path(), ".", &[]).json();
        assert_eq!(
            servers_with(&report, SNAPSHOTS_CONFLICT),
            [*odd],
            "{report:#}"
        );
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
        let report = verify_json(cluster.path(), ".", &[]).json();
        assert_eq!(servers_with(&report, LOGS_DIVERGE), [*odd], "{report:#}");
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
                write_snapshot(&cluster, id, Index(2), Term(2), ABC);
            }
        }
        let report = verify_json(cluster.path(), ".", &[]).json();
        assert_eq!(servers_with(&report, LOGS_DIVERGE), [*odd], "{report:#}");
        assert_eq!(
            servers_with(&report, SNAPSHOT_HEAD_DIFFERS_FROM_LOG),
            [""; 0],
            "{report:#}"
        );
    }
}

#[test]
fn order_of_the_arguments_changes_no_finding() {
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &[(2, noop()), (2, block(98))])
        .server("b", 2, ABC, &[(2, noop()), (2, block(99))]);
    let forwards = verify_json(cluster.path(), "a", &["--state-dir", "b"]).json();
    let backwards = verify_json(cluster.path(), "b", &["--state-dir", "a"]).json();
    assert_eq!(
        servers_with(&forwards, LOGS_DIVERGE).len(),
        1,
        "{forwards:#}"
    );
    assert_eq!(forwards["findings"], backwards["findings"]);
}
