//! Tests of the JSON and Prometheus output.

use insta::assert_snapshot;
use jiff::Timestamp;
use serde_json::json;

use super::{IDS, healthy, json_of, report};
use crate::cli::render::cluster_status::{ClusterReport, render_gauges};
use crate::status::observation::NoResponse;
use crate::status::observe::{LocalCluster, NotObserved};

/// Returns the report for a cluster whose third server is unreachable.
fn degraded() -> ClusterReport {
    let mut observations = healthy(&IDS);
    observations.servers[2].conductor = Err(NoResponse::Timeout);
    report(observations)
}

fn unobserved(reason: NotObserved) -> ClusterReport {
    ClusterReport::from_local(LocalCluster {
        dir: Some("state/n1".into()),
        pid: Some(7),
        observations: Err(reason),
    })
}

#[test]
fn unknown_values_of_an_unreachable_server_are_null() {
    let cluster = json_of(degraded());
    let expected = json!({
        "id": IDS[2], "address": "10.9.0.3:50050", "role": null, "suffrage": "voter",
        "runs": null, "paused": null, "healthy": null, "sequencing": null,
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
