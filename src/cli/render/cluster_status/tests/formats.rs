//! Tests of the JSON and Prometheus output.

use insta::assert_snapshot;
use jiff::Timestamp;
use serde_json::json;

use super::{IDS, healthy, json_of, report};
use crate::cli::render::cluster_status::{ClusterReport, render_gauges};
use crate::status::observation::{NoResponse, Observations};
use crate::status::observe::{LocalCluster, NotObserved};

/// Returns the report for a cluster whose third server is unreachable.
fn degraded() -> ClusterReport {
    let mut observations = healthy(&IDS);
    observations.servers[2].conductor = Err(NoResponse::Timeout);
    report(observations)
}

fn unobserved(reason: NotObserved) -> ClusterReport {
    ClusterReport::from_local(
        LocalCluster {
            stable_dir: Some("state/n1".into()),
            dir: Some("state/n1".into()),
            pid: Some(7),
            observations: Err(reason),
        },
        None,
    )
}

#[test]
fn unknown_values_of_an_unreachable_server_are_null() {
    let cluster = json_of(degraded());
    let expected = json!({
        "id": IDS[2], "address": "10.9.0.3:50050", "role": null, "suffrage": "voter",
        "managed": true, "runs": null, "paused": null, "healthy": null, "sequencing": null,
        "version": null,
    });
    assert_eq!(cluster["servers"][2], expected);
    assert_eq!(cluster["problems"][0]["id"], "server_unreachable");
    assert_eq!(cluster["problems"][0]["servers"], json!([IDS[2]]));
}

#[test]
fn cluster_that_was_not_queried_is_unknown() {
    for (reason, action) in [
        (NotObserved::Panicked, "report_check_failure"),
        (NotObserved::OtherNamespace, "verify_as_root"),
        (NotObserved::PossibleCopy, "verify_state_files"),
        (NotObserved::UnreadableState, "verify_state_files"),
        (NotObserved::NoThread, "enter_network_namespace"),
    ] {
        let cluster = json_of(unobserved(reason));
        assert_eq!(cluster["name"], "state/n1");
        assert_eq!(cluster["state"], "unknown");
        assert_eq!(cluster["exit_status"], 2);
        assert_eq!(cluster["step"]["action"], action);
    }
}

#[test]
fn gauges_omit_unknown_values() {
    let now = Timestamp::from_second(1_800_000_000).unwrap();
    assert_snapshot!(render_gauges(
        &[degraded(), unobserved(NotObserved::OtherNamespace)],
        now
    ));
}

/// Returns the series of one gauge for local clusters that all use the directory /data/n1.
fn local_series(gauge: &str, pid: u32, clusters: &[Observations]) -> Vec<String> {
    let clusters = clusters.iter().map(|observations| LocalCluster {
        stable_dir: Some("/data/n1".into()),
        dir: Some(format!("/proc/{pid}/root/data/n1").into()),
        pid: Some(pid),
        observations: Ok(observations.clone()),
    });
    let text = render_gauges(
        &ClusterReport::from_local_clusters(clusters.collect()),
        Timestamp::UNIX_EPOCH,
    );
    text.lines()
        .filter_map(|line| line.strip_prefix(&format!("op_conductor_init_{gauge}")))
        .map(str::to_owned)
        .collect()
}

#[test]
fn series_survive_a_restart_an_outage_and_a_membership_change() {
    let mut all_down = healthy(&IDS);
    for server in &mut all_down.servers {
        server.conductor = Err(NoResponse::Refused);
    }
    for (pid, observations) in [(7, healthy(&IDS)), (8, all_down), (9, healthy(&IDS[..2]))] {
        assert_eq!(
            local_series("status_timestamp_seconds", pid, &[observations]),
            [r#"{cluster="/data/n1"} 0"#]
        );
    }
}

#[test]
fn two_clusters_of_one_chain_have_separate_series() {
    assert_eq!(
        local_series("cluster_info", 7, &[healthy(&["a"]), healthy(&["b"])]),
        [
            r#"{cluster="/data/n1 (2)",genesis="",members="b=10.9.0.1:50050"} 1"#,
            r#"{cluster="/data/n1",genesis="",members="a=10.9.0.1:50050"} 1"#,
        ]
    );
}
