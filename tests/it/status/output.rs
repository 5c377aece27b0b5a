//! The output formats of `status`, and its printed commands.

use std::fs;

use serde_json::json;

use super::test_cluster::{ClosedPort, IDS, TestCluster};
use super::{run_json, status};
use crate::common::output::Capture;
use crate::common::program::launcher;
use crate::common::promtool::assert_metrics_serve_alert_group;
use crate::common::simulated_cluster::Call;
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

#[test]
fn json_of_a_healthy_cluster_says_nothing_else() {
    let servers = TestCluster::start();
    for subcommand in ["status", "verify"] {
        let output = run_json(
            temp_dir().path(),
            &format!("{subcommand} {}", servers.urls()),
        );
        assert_eq!(output["verdict"], "fine");
        assert_eq!(output["live"][0]["problems"], json!([]));
        assert_eq!(output["live"][0]["step"], json!(null));

        let outlook = &output["outlook"];
        assert_eq!(outlook["good"], true);
        assert_eq!(
            outlook["lead"],
            json!({"who": "one", "ids": ["n1"], "needs": []})
        );
        assert_eq!(outlook["sequence"]["how"], "on_block");
        assert_eq!(outlook["one_lost"]["spare"], 1);
    }
}

#[test]
fn reports_are_written() {
    let servers = TestCluster::start();
    let dir = temp_dir();
    let output = run_line(
        dir.path(),
        &format!(
            "status {} --junit report.xml --html report.html",
            servers.urls()
        ),
    )
    .expect_exit(0);
    assert!(output.stdout.starts_with("HEALTHY: "), "{output}");
    assert!(
        fs::read_to_string(dir.path().join("report.xml"))
            .unwrap()
            .contains("failures=\"0\"")
    );
    assert!(
        fs::read_to_string(dir.path().join("report.html"))
            .unwrap()
            .contains("HEALTHY: ")
    );
}

#[test]
fn url_that_refuses_the_connection_gets_a_hint() {
    let port = ClosedPort::new();
    let output = run_line(
        temp_dir().path(),
        &format!("status {} --format json", port.url()),
    )
    .expect_exit(2);
    assert!(output.json()["error"]["hint"].is_string());
}

#[test]
fn gauges_report_an_unknown_state_if_nothing_responds() {
    let port = ClosedPort::new();
    let output = run_line(
        temp_dir().path(),
        &format!("status {} --format prometheus", port.url()),
    )
    .expect_exit(2);
    let series = format!(
        "op_conductor_init_cluster_state{{cluster=\"{}\",state=\"unknown\"}} 1\n",
        port.address()
    );
    assert!(output.stdout.contains(&series), "{output}");
}

#[test]
#[ignore = "extended: needs promtool"]
fn gauges_are_valid_and_serve_the_alert_rules() {
    let servers = TestCluster::start();
    let output = run_line(
        temp_dir().path(),
        &format!("status {} --format prometheus", servers.urls()),
    );
    assert_metrics_serve_alert_group(&output.stdout, "op-conductor-cluster");
}

#[test]
fn resume_command_works_as_pasted_despite_a_proxy() {
    let servers = TestCluster::start_halted();
    let cluster = status(&servers.urls());
    servers.state().calls.clear();

    let proxy = ClosedPort::new();
    let command = cluster["step"]["only_if"]["command"].as_str().unwrap();
    launcher("sh")
        .args(["-c", &format!("{command} --timeout 10s")])
        .env("http_proxy", proxy.url())
        .capture()
        .expect_exit(0);
    servers.state().calls.retain(Call::is_mutating);
    assert_eq!(
        servers.calls(),
        IDS.map(|id| (id, "conductor_resume".to_owned()))
    );
}
