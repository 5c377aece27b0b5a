//! State carries the name of its network, and no command mixes different names unless it is allowed.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::{NODES, generate, twin_chains, unrelated_chains};
use crate::common::{assert_matches_schema, temp_dir};
use crate::fixtures::command_line::run_line;
use crate::fixtures::files::{copy_dir, first_path_in};

/// Plans a recovery of state that has never run.
const PLAN: &str = "recover plan --allow RECOVER-001,RECOVER-002";

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

fn recorded_network(state_dir: &Path) -> Value {
    read_json(&state_dir.join("cluster.json"))["network"].clone()
}

#[test]
fn state_and_its_backups_show_the_network() {
    let chains = twin_chains();
    let dir = chains.path();
    let backup = run_line(dir, "backup one/b backups --archive --json")
        .expect_exit(0)
        .json();
    assert_matches_schema("backup", &backup);
    assert_eq!(backup["manifest"]["network"], "one");

    for (schema, line, pointer) in [
        ("info", "info one", "/nodes/2/network"),
        ("info", "info one/a", "/nodes/0/network"),
        ("info", "info backups", "/nodes/0/network"),
        ("verify", "verify one", "/network"),
        ("verify", "verify one/a one/b one/c", "/network"),
        ("verify", "verify backups", "/network"),
        ("backups-list", "backups list backups", "/backups/0/network"),
    ] {
        let json = run_line(dir, &format!("{line} --json"))
            .expect_exit(0)
            .json();
        assert_matches_schema(schema, &json);
        assert_eq!(json.pointer(pointer).unwrap(), "one", "{line}");
        let text = run_line(dir, line).stdout;
        assert!(
            text.lines().any(|row| row.ends_with(" one")
                && !row.contains("in one")
                && !row.starts_with("Path")),
            "{text}"
        );
    }
    assert_eq!(
        run_line(dir, "verify unnamed --json").json().get("network"),
        None
    );
}

#[test]
fn file_with_only_the_name_protects_state_like_a_complete_one() {
    let chains = twin_chains();
    let dir = chains.path();
    for (state, name) in [("one", "first"), ("two", "second")] {
        let content = json!({ "network": name }).to_string();
        fs::write(dir.join(state).join("cluster.json"), content).unwrap();
    }
    for state in ["one", "one/b"] {
        let report = run_line(dir, &format!("verify {state} --json")).expect_exit(0);
        assert_eq!(report.json()["network"], "first");
        assert!(!report.stdout.contains("CLUSTER-009"), "{report}");
    }

    run_line(dir, "backup one backups").expect_exit(0);
    let refused = run_line(dir, "restore backups two --yes --json").expect_exit(1);
    assert_eq!(refused.json()["plan"]["refused_by"], json!(["GUARD-014"]));
    run_line(dir, "restore backups two --yes --allow GUARD-014").expect_exit(0);
    assert_eq!(recorded_network(&dir.join("two")), "second");
    run_line(dir, "restore backups new --yes").expect_exit(0);
    assert_eq!(recorded_network(&dir.join("new")), "first");
}

#[test]
fn generate_keeps_the_name_of_an_otherwise_empty_directory() {
    for (flag, exit_code) in [("", 0), ("--network one", 0), ("--network two", 1)] {
        let dir = temp_dir();
        fs::write(dir.path().join("cluster.json"), r#"{"network": "one"}"#).unwrap();
        let line = format!("generate --nodes {NODES} --initial-leader a --output-dir . {flag}");
        run_line(dir.path(), line.trim()).expect_exit(exit_code);
        assert_eq!(recorded_network(dir.path()), "one", "{flag}");
    }
}

#[test]
fn server_of_another_cluster_in_the_storage_directory_has_no_name() {
    let chains = twin_chains();
    let others = unrelated_chains();
    copy_dir(
        &others.path().join("state/x/x1"),
        &chains.path().join("one/x1"),
    );
    let json = run_line(chains.path(), "info one/x1 --json")
        .expect_exit(0)
        .json();
    assert_eq!(json["nodes"][0].get("network"), None);
}

#[test]
fn different_names_in_one_cluster_or_one_backup_directory_are_a_warning() {
    let chains = twin_chains();
    let dir = chains.path();
    run_line(dir, "verify one/a one/b two/c --fail-on warning")
        .expect_exit(1)
        .expect_in_stdout("CLUSTER-009");

    run_line(dir, "backup one backups").expect_exit(0);
    run_line(dir, "backup two backups").expect_exit(0);
    run_line(dir, "backups list backups")
        .expect_exit(0)
        .expect_in_stdout("different networks: one, two");
}

#[test]
fn verify_fails_for_state_of_another_network_than_the_expected_one() {
    let chains = twin_chains();
    let dir = chains.path();
    for (state, exit_code) in [
        ("one", 0),
        ("unnamed", 0),
        ("two", 1),
        ("one/a one/b two/c", 1),
    ] {
        let line = format!("verify {state} --expect one/cluster.json --network one");
        run_line(dir, &line).expect_exit(exit_code);
    }
}

#[test]
fn restore_refuses_the_backup_of_another_network() {
    let chains = twin_chains();
    let dir = chains.path();
    run_line(dir, "backup one all").expect_exit(0);
    run_line(dir, "backup one/a single --archive").expect_exit(0);
    fs::remove_dir_all(dir.join("two/c")).unwrap();

    for arguments in [
        "all two",
        "all two --node a",
        "all two/c --node c",
        "single two",
        "single two/a",
        "single new --peer-state two/b",
    ] {
        for mode in ["--dry-run", "--yes"] {
            let line = format!("restore {arguments} {mode} --json");
            let json = run_line(dir, &line).expect_exit(1).json();
            assert_eq!(json["plan"]["refused_by"], json!(["GUARD-014"]), "{line}");
        }
    }
    assert!(!dir.join("two/c").exists());
}

#[test]
fn restore_needs_no_override_if_the_names_agree_or_one_is_missing() {
    let chains = twin_chains();
    let dir = chains.path();
    run_line(dir, "backup one named-backups").expect_exit(0);
    run_line(dir, "backup unnamed unnamed-backups").expect_exit(0);
    for arguments in [
        "named-backups one",
        "named-backups unnamed",
        "named-backups new",
        "unnamed-backups two",
    ] {
        run_line(dir, &format!("restore {arguments} --yes")).expect_exit(0);
    }
    assert_eq!(recorded_network(&dir.join("new")), "one");
    assert_eq!(recorded_network(&dir.join("two")), "two");
}

#[test]
fn renamed_chain_keeps_its_new_name_in_a_restore() {
    let chains = twin_chains();
    let dir = chains.path();
    run_line(dir, "backup one backups").expect_exit(0);
    run_line(dir, "restore backups two --yes --allow GUARD-014").expect_exit(0);
    assert_eq!(recorded_network(&dir.join("two")), "two");
    run_line(dir, "verify two").expect_exit(0);
}

#[test]
fn backup_without_the_name_in_its_manifest_is_compared_by_its_cluster_file() {
    let chains = twin_chains();
    let dir = chains.path();
    run_line(dir, "backup one backups").expect_exit(0);
    let backup = first_path_in(dir.join("backups"));
    let mut manifest = read_json(&backup.join("manifest.json"));
    manifest.as_object_mut().unwrap().remove("network").unwrap();
    fs::write(backup.join("manifest.json"), manifest.to_string()).unwrap();
    fs::remove_file(backup.join("SHA256SUMS")).unwrap();

    let line = format!("restore {} two --dry-run", backup.display());
    let output = run_line(dir, &line).expect_exit(1);
    assert!(output.text().contains("GUARD-014"), "{output}");
}

#[test]
fn plan_refuses_inputs_of_different_networks() {
    let chains = twin_chains();
    let dir = chains.path();
    run_line(dir, "backup two/c backups --archive").expect_exit(0);
    run_line(dir, "recover collect two/c --output c.json").expect_exit(0);

    // `two/a` is identical to `one/a` apart from its name.
    for other in ["two/c", "two/a", "backups", "c.json"] {
        let line = format!("{PLAN} one/a one/b {other} --json");
        let json = run_line(dir, &line).expect_exit(1).json();
        assert_eq!(json["refused_by"], json!(["RECOVER-021"]), "{line}");
        run_line(dir, &format!("{line} --allow RECOVER-021")).expect_exit(0);
    }
    run_line(dir, &format!("{PLAN} one/a one/b unnamed/c")).expect_exit(0);
}

#[test]
fn plan_takes_the_members_of_the_recorded_network_and_refuses_another() {
    let chains = twin_chains();
    let dir = chains.path();
    let mut config = "[networks.one]\nsequencers = ['a', 'b', 'c']\n\
                      [networks.two]\nsequencers = ['a', 'b', 'c', 'd', 'e']\n"
        .to_owned();
    for id in ["a", "b", "c", "d", "e"] {
        config += &format!("[sequencers.{id}]\nraft_addr = '{id}.example:50050'\n");
    }
    fs::write(dir.join("config.toml"), config).unwrap();

    for (network, member_count) in [("one", 3), ("two", 5)] {
        let line = format!("{PLAN} {network} --members config.toml --json");
        let json = run_line(dir, &line).expect_exit(0).json();
        assert_eq!(
            json["plan"]["members"].as_array().unwrap().len(),
            member_count
        );
    }
    let line = format!("{PLAN} one --members config.toml --network two --json");
    let json = run_line(dir, &line).expect_exit(1).json();
    assert_eq!(json["refused_by"], json!(["RECOVER-021"]));
}

#[test]
fn plan_carries_the_name_and_is_refused_in_another_network() {
    let chains = twin_chains();
    let dir = chains.path();
    run_line(dir, &format!("{PLAN} one --output plan.json")).expect_exit(0);
    let plan = read_json(&dir.join("plan.json"));
    assert_matches_schema("recover-plan-file", &plan);
    assert_eq!(plan["network"], "one");

    run_line(dir, "recover apply plan.json --output-dir new").expect_exit(0);
    assert_eq!(recorded_network(&dir.join("new")), "one");

    let before = fs::read(dir.join("two/a/raft-log.db")).unwrap();
    for destination in ["two", "two --dry-run", "two/a --only a"] {
        run_line(
            dir,
            &format!("recover apply plan.json --state-dir {destination}"),
        )
        .expect_exit(1)
        .expect_in_stderr("--allow GUARD-014");
    }
    assert_eq!(fs::read(dir.join("two/a/raft-log.db")).unwrap(), before);

    run_line(
        dir,
        "recover apply plan.json --state-dir two --allow GUARD-014",
    )
    .expect_exit(0);
    assert_eq!(recorded_network(&dir.join("two")), "two");
    run_line(dir, "recover apply plan.json --state-dir one").expect_exit(0);
}

#[test]
fn recovery_under_a_new_name_writes_that_name() {
    let chains = twin_chains();
    let dir = chains.path();
    let flags = "--members unnamed/cluster.json --network new --allow RECOVER-021";
    run_line(dir, &format!("{PLAN} one {flags} --output plan.json")).expect_exit(0);

    for (flag, state) in [("--output-dir", "empty"), ("--state-dir", "one")] {
        run_line(dir, &format!("recover apply plan.json {flag} {state}")).expect_exit(0);
        assert_eq!(recorded_network(&dir.join(state)), "new");
    }
    run_line(dir, "recover apply plan.json --state-dir two")
        .expect_exit(1)
        .expect_in_stderr("GUARD-014");
}

#[test]
fn generate_if_absent_refuses_recovered_state_of_another_network() {
    let chains = twin_chains();
    let dir = chains.path();
    run_line(dir, &format!("{PLAN} one --output plan.json")).expect_exit(0);
    run_line(dir, "recover apply plan.json --output-dir new --only a").expect_exit(0);

    let flags = format!("--nodes {NODES} --initial-leader a --output-dir new --only a --if-absent");
    generate(dir, &format!("{flags} --network one"));
    run_line(dir, &format!("generate {flags} --network two"))
        .expect_exit(1)
        .expect_in_stderr("belongs to the network \"one\"");
}
