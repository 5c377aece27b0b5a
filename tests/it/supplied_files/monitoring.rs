//! The alert rules in deploy/prometheus, and the metrics of `backups list` and `backups verify`.
//!
//! `tests/oracle/cluster_status` checks the metrics of `status` on a running cluster.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::backup::back_up;
use crate::common::command::run;
use crate::common::promtool::{assert_metrics_serve_alert_group, assert_promtool_succeeds};
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::docs::links::link_resolves;
use crate::fixtures::cluster::Cluster;

fn backup_metrics(backups: &Path) -> String {
    run(&[
        "backups",
        "list",
        backups.to_str().unwrap(),
        "--format",
        "prometheus",
    ])
    .expect_exit(0)
    .stdout
}

#[test]
fn every_alert_names_a_runbook_that_exists() {
    let rules = fs::read_to_string("deploy/prometheus/alerts.yml").unwrap();
    let alerts: Vec<&str> = rules.split("- alert: ").skip(1).collect();
    assert!(!alerts.is_empty());
    for alert in alerts {
        let runbook = alert
            .lines()
            .find_map(|line| line.trim().strip_prefix("runbook: "));
        assert!(
            runbook.is_some_and(|path| link_resolves(Path::new("README.md"), path)),
            "{alert}"
        );
    }
}

#[test]
#[ignore = "extended: needs promtool"]
fn alert_rules_pass_their_tests() {
    assert_promtool_succeeds(&["test", "rules", "deploy/prometheus/alerts.test.yml"], "");
}

/// Writes average about 90 ms shortly before a commit exceeds op-node's limit of one second.
#[test]
#[ignore = "extended: needs promtool"]
fn example_alert_fires_before_a_disk_is_too_slow_for_a_commit() {
    let guide = fs::read_to_string("docs/guides/monitoring.md").unwrap();
    let (_, rule) = guide
        .split_once("- alert: RaftDiskSlow\n  expr: |")
        .unwrap();
    let (expression, _) = rule.split_once("  for:").unwrap();

    let mut tests = Vec::new();
    for (write_ms, alert_count) in [(20, 0), (60, 1), (90, 1)] {
        tests.push(json!({
            "interval": "1m",
            "input_series": [
                {
                    "series": "node_disk_writes_completed_total{device='nvme1n1'}",
                    "values": "0+1000x5",
                },
                {
                    "series": "node_disk_write_time_seconds_total{device='nvme1n1'}",
                    "values": format!("0+{write_ms}x5"),
                },
            ],
            "promql_expr_test": [{
                "expr": format!("count({expression}) or vector(0)"),
                "eval_time": "5m",
                "exp_samples": [{"labels": "{}", "value": alert_count}],
            }],
        }));
    }
    let file = json!({"tests": tests});
    assert_promtool_succeeds(&["test", "rules", "/dev/stdin"], &file.to_string());
}

#[test]
#[ignore = "extended: needs promtool"]
fn backup_metrics_are_valid_for_any_directory_name() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    fs::remove_dir_all(state.join("c")).unwrap();
    let backups = dir.path().join("a\"b\\c\n\u{1b}##[d]");
    fs::rename(
        back_up(&state, &dir.path().join("backups"), &[])
            .parent()
            .unwrap(),
        &backups,
    )
    .unwrap();

    // One metric appears only for a member whose backups are all empty.
    let wiped = Cluster::new();
    wiped.empty_server("c", 0);
    back_up(wiped.path(), &backups, &[]);
    assert_metrics_serve_alert_group(&backup_metrics(&backups), "op-conductor-backups");
    let metrics = run(&[
        "backups",
        "verify",
        backups.to_str().unwrap(),
        "--format",
        "prometheus",
    ])
    .stdout;
    assert_metrics_serve_alert_group(&metrics, "op-conductor-backup-verification");
}

#[test]
fn backup_metrics_count_the_backups_and_name_their_servers() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let backups = dir.path().join("backups");
    let count_series = format!(
        "op_conductor_init_backups{{directory=\"{}\"}}",
        backups.display()
    );

    fs::create_dir(&backups).unwrap();
    let metrics = backup_metrics(&backups);
    assert!(
        metrics.ends_with(&format!("{count_series} 0\n")),
        "{metrics}"
    );

    back_up(&state.join("b"), &backups, &["--archive"]);
    let metrics = backup_metrics(&backups);
    assert!(
        metrics.contains(&format!("{count_series} 1\n")),
        "{metrics}"
    );
    assert!(
        metrics.contains("server=\"b\"") && !metrics.contains("server=\"a\""),
        "{metrics}"
    );
}
