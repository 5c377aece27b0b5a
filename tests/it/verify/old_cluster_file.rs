//! A cluster.json that is left over from before the cluster was bootstrapped.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use tempfile::TempDir;

use super::findings::fixture::{GeneratedCluster, encode_voters};
use super::fixture::json_report;
use crate::common::output::Capture;
use crate::common::program::launcher;
use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, Cluster, block_chain};
use crate::fixtures::command_line::run_line;
use op_conductor_init::cluster::ClusterFile;
use op_conductor_init::raft::LogType;

/// Returns servers that `a` has bootstrapped, beside the cluster.json of a generated cluster.
fn bootstrapped(ids: &[&str]) -> Cluster {
    let mut entries = vec![(2, (LogType::Configuration, encode_voters(ids)))];
    entries.extend(block_chain(1));
    let cluster = Cluster::new();
    for id in ids {
        cluster.server(id, 2, &["a"], &entries);
    }
    let generated = GeneratedCluster::new();
    fs::copy(
        generated.join("cluster.json"),
        cluster.path().join("cluster.json"),
    )
    .unwrap();
    cluster
}

#[test]
fn moving_the_file_is_the_whole_repair_of_a_sound_cluster() {
    for (ids, path) in [(ABC, "."), (ABC, "b"), (&["a", "b", "d"], ".")] {
        let cluster = bootstrapped(ids);
        let report = json_report(cluster.path(), path, &[]);
        assert_eq!(report["verdict"], "bad");
        let steps = report["what_to_do"]["steps"].as_array().unwrap();
        let actions: Vec<_> = steps.iter().map(|step| &step["action"]).collect();
        assert_eq!(
            actions,
            ["check_running_cluster", "move_cluster_file_aside"]
        );

        let command = steps[1]["only_if"]["command"].as_str().unwrap();
        launcher("sh")
            .args(["-c", command])
            .current_dir(cluster.path())
            .capture()
            .expect_exit(0);
        run_line(cluster.path(), &format!("verify {path}")).expect_exit(0);
    }
}

#[test]
fn file_is_not_blamed_for_a_server_that_is_alone() {
    let report = json_report(bootstrapped(&["a"]).path(), ".", &[]).to_string();
    assert!(
        report.contains("CLUSTER-007") && !report.contains("move_cluster_file_aside"),
        "{report}"
    );
}

/// Returns a directory with the cluster.json of a generated cluster in `state`, and with a backup of
/// `source` in `backups`. The source is in `old`, which has the bootstrapped servers `ids` and no
/// cluster.json.
fn backup_and_later_file(ids: &[&str], source: &str) -> TempDir {
    let cluster = bootstrapped(ids);
    let dir = temp_dir();
    symlink(cluster.path(), dir.path().join("old")).unwrap();
    let file = cluster.path().join("cluster.json");
    fs::create_dir(dir.path().join("state")).unwrap();
    fs::copy(&file, dir.path().join("state/cluster.json")).unwrap();
    fs::remove_file(file).unwrap();
    run_line(dir.path(), &format!("backup {source} backups")).expect_exit(0);
    dir
}

fn set_network(file: &Path, network: Option<&str>) {
    let mut content = ClusterFile::decode(&fs::read(file).unwrap()).unwrap();
    content.network = network.map(str::to_owned);
    fs::write(file, content.encode()).unwrap();
}

#[test]
fn restore_removes_the_outdated_file_and_undo_brings_it_back() {
    let dir = backup_and_later_file(ABC, "old");
    let file = dir.path().join("state/cluster.json");
    set_network(&file, None);
    let content = fs::read(&file).unwrap();

    let preview = run_line(dir.path(), "restore backups state --dry-run").expect_exit(0);
    let mut lines = preview.stdout.lines();
    assert!(
        lines.any(|line| line.starts_with("cluster.json") && line.ends_with("removed")),
        "{preview}"
    );
    assert!(file.exists());

    let restored = run_line(dir.path(), "restore backups state --force").expect_exit(0);
    assert!(restored.stdout.contains("CLUSTER-009"), "{restored}");
    run_line(dir.path(), "verify state").expect_exit(0);

    let (_, point) = restored.stdout.split_once(" undo state ").unwrap();
    run_line(dir.path(), &format!("undo state {} --force", point.trim())).expect_exit(0);
    assert_eq!(fs::read(&file).unwrap(), content);
}

#[test]
fn restore_keeps_only_the_name_of_the_outdated_file() {
    let dir = backup_and_later_file(ABC, "old");
    let file = dir.path().join("state/cluster.json");
    set_network(&file, Some("mainnet"));
    let content = fs::read(&file).unwrap();

    let restored = run_line(dir.path(), "restore backups state --force").expect_exit(0);
    assert!(restored.stdout.contains("CLUSTER-009"), "{restored}");
    let backup = run_line(dir.path(), "backup state later --json").expect_exit(0);
    assert_eq!(backup.json()["manifest"]["network"], "mainnet");
    run_line(dir.path(), "restore later copy --force").expect_exit(0);

    let (_, point) = restored.stdout.split_once(" undo state ").unwrap();
    run_line(dir.path(), &format!("undo state {} --force", point.trim())).expect_exit(0);
    assert_eq!(fs::read(&file).unwrap(), content);
}

#[test]
fn restore_warns_about_an_outdated_file_that_must_stay() {
    let cases = [
        (Some("mainnet"), true, "old", ""),
        (Some("mainnet"), false, "old", "--node b --allow GUARD-005"),
        (None, true, "old", ""),
        (None, false, "old", "--node b --allow GUARD-005"),
        (None, false, "old/b", "--allow GUARD-005"),
    ];
    for (network, is_link, source, flags) in cases {
        let dir = backup_and_later_file(ABC, source);
        let file = dir.path().join("state/cluster.json");
        set_network(&file, network);
        if is_link {
            fs::rename(&file, dir.path().join("linked.json")).unwrap();
            symlink("../linked.json", &file).unwrap();
        }
        run_line(
            dir.path(),
            &format!("restore backups state --force {flags}"),
        )
        .expect_exit(0)
        .expect_in_stdout("CLUSTER-009");
        run_line(dir.path(), "verify state")
            .expect_exit(1)
            .expect_in_stdout("CLUSTER-007");
    }
}

#[test]
fn restore_keeps_the_file_that_exposes_a_server_that_is_alone() {
    let dir = backup_and_later_file(&["a"], "old");
    set_network(&dir.path().join("state/cluster.json"), None);
    run_line(dir.path(), "restore backups state --force").expect_exit(0);
    run_line(dir.path(), "verify state")
        .expect_exit(1)
        .expect_in_stdout("CLUSTER-007");
}

#[test]
fn refused_restore_names_the_way_forward() {
    let cluster = bootstrapped(ABC);
    let dir = temp_dir();
    symlink(cluster.path(), dir.path().join("state")).unwrap();
    run_line(dir.path(), "backup state backups").expect_exit(1);
    let refused = run_line(dir.path(), "restore backups new --force --json");
    refused
        .expect_exit(1)
        .expect_in_stdout("only its cluster.json is outdated");

    run_line(dir.path(), "restore backups new --force --allow GUARD-007").expect_exit(0);
    fs::remove_file(dir.path().join("new/cluster.json")).unwrap();
    run_line(dir.path(), "verify new").expect_exit(0);
}
