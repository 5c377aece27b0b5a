//! Prometheus evaluates the queries of the dashboard in deploy/grafana on the program's metrics.

use std::fs;
use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::backup::back_up;
use crate::common::promtool::assert_promtool_succeeds;
use crate::common::simulated_cluster::{Layout, Process, SimulatedCluster, World};
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

#[derive(Deserialize)]
struct Dashboard {
    panels: Vec<Panel>,
}

#[derive(Deserialize)]
struct Panel {
    title: String,
    targets: [Query; 1],
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Query {
    expr: String,
    legend_format: String,
}

impl Query {
    /// Returns the query for the host `seq-1`, with only the labels that the legend shows.
    fn to_promql(&self) -> String {
        let labels: Vec<&str> = self
            .legend_format
            .split("{{")
            .filter_map(|part| Some(part.split_once("}}")?.0))
            .collect();
        let expr = self.expr.replace("$instance", "seq-1");
        format!("sum by ({}) ({expr})", labels.join(","))
    }
}

/// Starts a healthy cluster whose leader is `a`.
fn start_cluster() -> SimulatedCluster {
    let mut world = World::new(1_000, 100_000);
    let servers = ["a", "b", "c"].map(|id| world.add_server(id));
    world.form_cluster(&servers);
    world.activate_cluster(0);
    world.advance(30_000);
    SimulatedCluster::start(world, Layout::SeparateHosts)
}

/// Returns the metrics of a cluster in which `b` has a backup, and `c` has no watcher.
fn collect_metrics(dir: &Path, url: &str) -> String {
    let state = create_test_cluster(dir);
    back_up(&state.join("b"), &dir.join("backups"), &[]);
    let backups = run_line(dir, "backups list backups --format=prometheus");

    fs::create_dir_all(dir.join("saved/c")).unwrap();
    let saves_only = json!({"saves_only": {"id": "client_down", "message": "", "hint": ""}});
    for (server, protection) in [("a", json!("protected")), ("b", saves_only)] {
        let record = json!({
            "server": server, "checked_at": jiff::Timestamp::now(), "protection": protection,
            "activity": "idle",
        });
        let saved_dir = dir.join("saved").join(server);
        fs::create_dir(&saved_dir).unwrap();
        fs::write(saved_dir.join("check.json"), record.to_string()).unwrap();
    }
    let line = format!("status {url} --timeout=20s --saved-blocks=saved --format=prometheus");
    run_line(dir, &line).expect_exit(0).stdout + &backups.expect_exit(0).stdout
}

/// Returns the series that result if two hosts serve unchanged `metrics` for ten minutes.
fn scrape(metrics: &str) -> Vec<Value> {
    let mut scraped = Vec::new();
    for line in metrics.lines().filter(|line| !line.starts_with('#')) {
        let (series, mut value) = line.rsplit_once(' ').unwrap();
        // The clock of promtool starts at 0.
        if series.contains("_timestamp_seconds{") {
            value = "0";
        }
        for host in ["seq-1", "seq-2"] {
            let series = series.replacen('{', &format!("{{instance='{host}',"), 1);
            scraped.push(json!({"series": series, "values": format!("{value}+0x10")}));
        }
    }
    scraped
}

fn sample(labels: &str, value: u32) -> Value {
    json!({"labels": format!("{{instance='seq-1',{labels}}}"), "value": value})
}

/// Returns what a panel must show some minutes after the metrics were written. The value of a
/// state selects its color.
fn expected_samples(panel: &Panel, cluster: &str, age_minutes: u32) -> Vec<Value> {
    match panel.title.as_str() {
        "Age of the latest backup" => {
            vec![sample("server='b',directory='backups'", age_minutes * 60)]
        }
        _ if age_minutes >= 5 => Vec::new(),
        "State" => vec![sample(&format!("cluster='{cluster}',state='healthy'"), 2)],
        "Fault tolerance" => vec![sample(&format!("cluster='{cluster}'"), 1)],
        "Leader" => vec![sample(&format!("cluster='{cluster}',server='a'"), 1)],
        "Watcher" => [
            ("a", "protected", 2),
            ("b", "saves_only", 1),
            ("c", "no_recent_record", 0),
        ]
        .map(|(server, state, value)| {
            let labels = format!("cluster='{cluster}',server='{server}',state='{state}'");
            sample(&labels, value)
        })
        .to_vec(),
        title => panic!("the panel {title} has no expected result"),
    }
}

#[test]
#[ignore = "extended: needs promtool"]
fn panels_show_the_metrics_of_the_selected_host_until_they_are_stale() {
    let text = fs::read_to_string("deploy/grafana/dashboard.json").unwrap();
    let dashboard: Dashboard = serde_json::from_str(&text).unwrap();
    assert_eq!(dashboard.panels.len(), 5);

    let dir = temp_dir();
    let cluster = start_cluster();
    let url = cluster.url(Process::Conductor(1));
    let metrics = collect_metrics(dir.path(), &url);
    let cluster_name = url.trim_start_matches("http://");

    let mut queries = Vec::new();
    for panel in &dashboard.panels {
        for age_minutes in [1, 10] {
            queries.push(json!({
                "expr": panel.targets[0].to_promql(),
                "eval_time": format!("{age_minutes}m"),
                "exp_samples": expected_samples(panel, cluster_name, age_minutes),
            }));
        }
    }
    let test = json!({
        "tests": [{"interval": "1m", "input_series": scrape(&metrics), "promql_expr_test": queries}],
    });
    assert_promtool_succeeds(&["test", "rules", "/dev/stdin"], &test.to_string());
}
