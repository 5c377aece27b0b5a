//! `backups list` and `backups prune` treat each of several directories alone.

use std::fs;

use tempfile::TempDir;

use super::{twin_chains, unrelated_chains};
use crate::common::assert_matches_schema;
use crate::fixtures::command_line::{file_names, run_line};

/// Returns a directory with two backups in each of `backups/x` and `backups/y`.
fn backed_up_chains() -> TempDir {
    let dir = unrelated_chains();
    for chain in ["x", "y", "x", "y"] {
        run_line(dir.path(), &format!("backup state/{chain} backups/{chain}")).expect_exit(0);
    }
    dir
}

fn backup_counts(dir: &TempDir) -> [usize; 2] {
    ["backups/x", "backups/y"].map(|path| file_names(&dir.path().join(path)).len())
}

#[test]
fn prune_of_a_parent_fails_and_names_the_directories() {
    let dir = backed_up_chains();
    for arguments in ["backups", "backups --dry-run", "."] {
        run_line(
            dir.path(),
            &format!("backups prune -q --keep 1 {arguments}"),
        )
        .expect_exit(2)
        .expect_in_stderr("backups/x\n")
        .expect_in_stderr("backups/y\n");
    }
    assert_eq!(backup_counts(&dir), [2, 2]);

    fs::create_dir_all(dir.path().join("empty/subdirectory")).unwrap();
    run_line(dir.path(), "backups prune --keep 1 empty").expect_exit(0);
}

#[test]
fn lost_and_found_is_ignored_beside_other_directories() {
    let dir = backed_up_chains();
    fs::create_dir(dir.path().join("backups/lost+found")).unwrap();
    for command in [
        "verify",
        "list --max-age 26h --allow-standby",
        "prune --keep 1",
    ] {
        let line = format!("backups {command} backups/lost+found backups/x backups/y");
        let output = run_line(dir.path(), &line).expect_exit(0);
        assert!(!output.text().contains("lost+found"), "{output}");
    }
    // A pattern that matches nothing else has found no backup.
    run_line(dir.path(), "backups list --max-age 26h backups/lost+found").expect_exit(1);
}

#[test]
fn prune_of_the_backups_themselves_fails() {
    let dir = backed_up_chains();
    let paths = file_names(&dir.path().join("backups/x")).join(" backups/x/");
    let line = format!("backups prune --keep 1 backups/x/{paths}");
    let output = run_line(dir.path(), &line).expect_exit(2);
    assert!(output.text().contains("is a single backup"), "{output}");
    assert_eq!(backup_counts(&dir), [2, 2]);
}

#[test]
fn prune_keeps_the_last_backup_of_each_network_but_not_of_unnamed_state() {
    let dir = twin_chains();
    for state in ["unnamed", "one", "two", "two"] {
        run_line(dir.path(), &format!("backup {state} backups")).expect_exit(0);
    }
    let names = file_names(&dir.path().join("backups"));
    run_line(dir.path(), "backups prune --keep 1 backups").expect_exit(0);
    let kept = file_names(&dir.path().join("backups"));
    assert_eq!(kept, [&*names[1], &*names[3]]);
}

#[test]
fn prune_applies_the_limit_to_each_directory_and_continues_after_an_error() {
    let dir = backed_up_chains();
    let line = "backups prune --keep 1 --json backups/x missing backups/y";
    let json = run_line(dir.path(), line).expect_exit(2).json();

    assert_matches_schema("backups-directories", &json);
    assert_eq!(backup_counts(&dir), [1, 1]);
    let directories = json["directories"].as_array().unwrap();
    let verdicts: Vec<_> = directories.iter().map(|item| &item["verdict"]).collect();
    assert_eq!(verdicts, ["fine", "inconclusive", "fine"]);
    assert!(directories[1]["error"]["message"].is_string());
    run_line(dir.path(), "backups prune --keep 1 backups/x backups/y").expect_exit(0);
}

#[test]
fn list_of_several_directories_agrees_with_the_list_of_each() {
    let dir = backed_up_chains();
    let line = "backups list --json backups/x backups/y";
    let all = run_line(dir.path(), line).expect_exit(0).json();
    for (position, path) in ["backups/x", "backups/y"].into_iter().enumerate() {
        let mut alone = run_line(dir.path(), &format!("backups list --json {path}")).json();
        alone.as_object_mut().unwrap().remove("format_version");
        assert_eq!(all["directories"][position]["result"], alone);
    }
}

#[test]
fn list_fails_if_one_directory_has_no_recent_backup() {
    let dir = backed_up_chains();
    fs::create_dir(dir.path().join("backups/z")).unwrap();
    let line = "backups list --max-age 26h --allow-standby backups/x backups/y";
    run_line(dir.path(), line).expect_exit(0);
    run_line(dir.path(), &format!("{line} backups/z"))
        .expect_exit(1)
        .expect_in_stdout("FAILED: problems in 1 of 3 directories");
}

/// node_exporter rejects a file that declares a metric twice.
#[test]
fn metrics_of_several_directories_declare_each_gauge_once() {
    let dir = backed_up_chains();
    let line = "backups list --format prometheus backups/x backups/y";
    let output = run_line(dir.path(), line)
        .expect_exit(0)
        .expect_in_stdout("op_conductor_init_backups{directory=\"backups/x\"} 2")
        .expect_in_stdout("op_conductor_init_backups{directory=\"backups/y\"} 2");
    let declarations = output.stdout.matches("# TYPE op_conductor_init_backups ");
    assert_eq!(declarations.count(), 1);
}

/// `OpConductorBackupMissing` fires for a directory that has this series and no backup.
#[test]
fn unreadable_directory_has_no_readable_backup_in_the_metrics() {
    let dir = backed_up_chains();
    let line = "backups list --format prometheus backups/x unmounted";
    run_line(dir.path(), line)
        .expect_exit(2)
        .expect_in_stdout("op_conductor_init_backups{directory=\"unmounted\"} 0");
}

#[test]
fn one_recovery_plan_is_suggested_only_for_the_hosts_of_one_cluster() {
    let dir = unrelated_chains();
    for (server, destination) in [
        ("x/x1", "hosts/1"),
        ("x/x2", "hosts/2"),
        ("x/x1", "chains/x"),
        ("y/y1", "chains/y"),
        ("x/x1", "twins/1"),
        ("x/x1", "twins/2"),
    ] {
        run_line(dir.path(), &format!("backup state/{server} {destination}")).expect_exit(0);
    }
    for (parent, is_suggested) in [("hosts", true), ("chains", false), ("twins", false)] {
        for command in ["backups list", "recover plan"] {
            let output = run_line(dir.path(), &format!("{command} {parent}"));
            let text = output.text();
            assert!(text.contains(&format!("{parent}/")), "{output}");
            assert_eq!(text.contains("recover plan"), is_suggested, "{output}");
        }
    }
}
