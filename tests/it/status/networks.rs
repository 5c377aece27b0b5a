//! Tests of `status` on a members file with several networks.

use std::fs;
use std::path::Path;
use std::time::Instant;

use insta::assert_snapshot;
use serde_json::Value;
use tempfile::TempDir;

use super::run_json;
use super::test_cluster::{IDS, TestCluster};
use crate::common::reports::assert_reports_agree;
use crate::common::simulated_cluster::Process;
use crate::common::{env_number, temp_dir};
use crate::fixtures::command_line::run_line;

const STATUS: &str = "status --members config.toml";

/// Returns a directory with a config.toml that lists the `clusters` as `chain-1`, `chain-2` and so
/// on. All clusters have the same ids, so the file has aliases.
fn write_config(clusters: &[TestCluster]) -> TempDir {
    let mut config = String::new();
    for (number, cluster) in (1..).zip(clusters) {
        let mut tables = cluster.ops_config();
        tables = tables.replace("networks.main", &format!("networks.chain-{number}"));
        for id in IDS {
            tables = tables.replace(id, &format!("chain-{number}-{id}"));
        }
        config += &tables;
    }
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), config).unwrap();
    dir
}

fn names_and_states(json: &Value) -> Vec<String> {
    let clusters = json["live"].as_array().unwrap().iter();
    clusters
        .map(|cluster| format!("{} {}", cluster["name"], cluster["state"]).replace('"', ""))
        .collect()
}

/// Returns the name of each case in report.xml, and whether it has passed.
fn read_junit_cases(dir: &Path) -> Vec<(String, bool)> {
    let xml = fs::read_to_string(dir.join("report.xml")).unwrap();
    let report = quick_junit::Report::deserialize_from_str(&xml).unwrap();
    let cases = report.test_suites[0].test_cases.iter();
    cases
        .map(|case| {
            let has_passed = matches!(case.status, quick_junit::TestCaseStatus::Success { .. });
            (case.name.as_str().to_owned(), has_passed)
        })
        .collect()
}

#[test]
fn healthy_networks_pass_and_a_flag_selects_one() {
    let clusters = [TestCluster::start(), TestCluster::start()];
    let dir = write_config(&clusters);
    let dir = dir.path();
    assert_eq!(
        names_and_states(&run_json(dir, STATUS)),
        ["chain-1 healthy", "chain-2 healthy"]
    );
    run_line(dir, &format!("{STATUS} --wait 1m --healthy-for 1s"))
        .expect_exit(0)
        .expect_in_stdout("HEALTHY: all 2 networks")
        .expect_in_stderr("chain-2: waiting");

    let json = run_json(
        dir,
        &format!("{STATUS} --network chain-2 --junit report.xml"),
    );
    assert_eq!(names_and_states(&json), ["chain-2 healthy"]);
    assert_eq!(read_junit_cases(dir), [("chain-2".to_owned(), true)]);

    for line in [
        "member pause --all --members config.toml",
        "status --members config.toml --saved-blocks .",
    ] {
        run_line(dir, line)
            .expect_exit(2)
            .expect_in_stderr("--network NAME");
    }
}

#[test]
fn every_format_covers_all_networks_and_the_worst_decides() {
    let clusters = [
        TestCluster::start(),
        TestCluster::start(),
        TestCluster::start_halted(),
    ];
    clusters[1].state().world.crash(Process::Conductor(2));
    let dir = write_config(&clusters);
    let dir = dir.path();

    let json = run_json(dir, STATUS);
    assert_eq!(
        names_and_states(&json),
        ["chain-3 halted", "chain-2 degraded", "chain-1 healthy"]
    );

    let line = format!("{STATUS} --format prometheus --junit report.xml --html report.html");
    let output = run_line(dir, &line).expect_exit(1);
    for (number, state) in (1..).zip(["healthy", "degraded", "halted"]) {
        let series = format!("cluster_state{{cluster=\"chain-{number}\",state=\"{state}\"}} 1\n");
        assert!(output.stdout.contains(&series), "{output}");
    }
    let declaration = "# TYPE op_conductor_init_cluster_state ";
    assert_eq!(output.stdout.matches(declaration).count(), 1);
    assert_reports_agree(&dir.join("report.xml"), &dir.join("report.html"), &output);
    assert_eq!(
        read_junit_cases(dir),
        [("chain-3", false), ("chain-2", false), ("chain-1", true)]
            .map(|(name, has_passed)| (name.to_owned(), has_passed))
    );
}

#[test]
fn overview_has_a_row_for_each_network_and_the_steps_of_those_that_fail() {
    let clusters = [TestCluster::start(), TestCluster::start_halted()];
    let dir = write_config(&clusters);
    let path = dir.path().join("config.toml");
    let incomplete = "[networks.new]\nsequencers = ['s']\n[sequencers.s]\nraft_addr = 's:1'\n";
    fs::write(&path, fs::read_to_string(&path).unwrap() + incomplete).unwrap();

    let output = run_line(dir.path(), STATUS).expect_exit(1);
    let sections: Vec<&str> = output.stdout.split("\n\n").collect();
    let [headline, table, halted, unchecked, _] = sections[..] else {
        panic!("{output}");
    };
    assert_snapshot!(headline, @"HALTED: 2 of 3 networks are not healthy");
    let rows = table
        .lines()
        .map(|row| Vec::from_iter(row.split_whitespace().take(3)).join(" "));
    assert_snapshot!(Vec::from_iter(rows).join("\n"), @r"
    NETWORK STATE LEADER
    chain-2 HALTED n1
    new UNKNOWN ?
    chain-1 HEALTHY n1
    ");
    assert!(halted.starts_with("chain-2 is HALTED: "), "{output}");
    assert!(halted.contains("--network chain-2"), "{output}");
    assert!(unchecked.contains("conductor_rpc_url"), "{output}");
}

#[test]
fn network_that_cannot_be_checked_keeps_the_others_from_passing() {
    let clusters = [TestCluster::start(), TestCluster::start()];
    for server in 0..3 {
        clusters[1].state().world.cut_power(server, 0);
    }
    let dir = write_config(&clusters);
    let json = run_json(dir.path(), STATUS);
    assert_eq!(
        names_and_states(&json),
        ["chain-2 unknown", "chain-1 healthy"]
    );
    assert_eq!(json["verdict"], "inconclusive");
    // That key would say that no server responds.
    assert!(json["error"].is_null());
}

/// Checks `NETWORK_COUNT` networks, of which the last is halted, and prints how long that takes.
#[test]
#[ignore = "extended: needs a host that is not busy"]
fn many_networks_are_checked_side_by_side() {
    let count = env_number("NETWORK_COUNT", 12);
    let mut clusters = Vec::from_iter((1..count).map(|_| TestCluster::start()));
    clusters.push(TestCluster::start_halted());
    let dir = write_config(&clusters);

    let start = Instant::now();
    run_json(dir.path(), &format!("{STATUS} --network chain-{count}"));
    println!("the halted network alone: {:?}", start.elapsed());
    let start = Instant::now();
    let states = names_and_states(&run_json(dir.path(), STATUS));
    println!("{count} networks: {:?}", start.elapsed());

    assert_eq!(states.len(), clusters.len());
    assert_eq!(states[0], format!("chain-{count} halted"));
    assert!(
        states[1..].iter().all(|state| state.ends_with(" healthy")),
        "{states:?}"
    );
}
