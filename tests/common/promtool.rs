//! Runs `promtool`, with which Prometheus validates metrics and tests alert rules.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

const ALERT_RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/prometheus/alerts.yml");

/// Runs `promtool` with `input` on stdin, and asserts that it succeeds.
pub(crate) fn assert_promtool_succeeds(args: &[&str], input: &str) {
    let mut child = Command::new("promtool")
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("promtool is installed");
    child
        .stdin
        .take()
        .unwrap()
        .write_all(input.as_bytes())
        .unwrap();
    let output = child.wait_with_output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}\n{input}");
}

/// Asserts that `metrics` are valid, and that they include every metric that the alert rules in
/// `group` use.
pub(crate) fn assert_metrics_serve_alert_group(metrics: &str, group: &str) {
    assert_promtool_succeeds(&["check", "metrics"], metrics);

    let rules = std::fs::read_to_string(ALERT_RULES).unwrap();
    let group_rules = rules
        .split("- name: ")
        .find(|rules| rules.starts_with(group))
        .unwrap();
    let names: Vec<&str> = group_rules
        .split(|character: char| !character.is_ascii_alphanumeric() && character != '_')
        .filter(|word| word.starts_with("op_conductor_init_"))
        .collect();
    assert!(!names.is_empty());
    for name in names {
        assert!(
            metrics.contains(&format!("\n{name}{{")),
            "{name} is missing:\n{metrics}"
        );
    }
}

/// Asserts that exactly the `expected` alerts are pending or firing after one scrape of `metrics`.
pub(crate) fn assert_active_alerts(metrics: &str, expected: &[&str]) {
    let input_series: Vec<Value> = metrics
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.rsplit_once(' '))
        .map(|(series, value)| json!({"series": series, "values": value}))
        .collect();
    let expected_samples: Vec<Value> = expected
        .iter()
        .map(|name| json!({"labels": format!("{{alertname=\"{name}\"}}"), "value": 1}))
        .collect();
    let query = json!({
        "expr": "group by (alertname) (ALERTS)",
        "eval_time": "0m",
        "exp_samples": expected_samples,
    });
    let test = json!({
        "rule_files": [ALERT_RULES],
        "tests": [{"interval": "1m", "input_series": input_series, "promql_expr_test": [query]}],
    });
    assert_promtool_succeeds(&["test", "rules", "/dev/stdin"], &test.to_string());
}
