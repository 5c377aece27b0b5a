//! A cluster.json that is left over from before the cluster was bootstrapped.

use std::fs;
use std::os::unix::fs::symlink;

use super::findings::fixture::{GeneratedCluster, encode_voters};
use super::fixture::json_report;
use crate::common::output::Capture;
use crate::common::program::launcher;
use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, Cluster, block_chain};
use crate::fixtures::command_line::run_line;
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

#[test]
fn restore_of_a_backup_without_the_file_removes_it_only_if_it_is_outdated() {
    let cases = [
        (ABC, "state", true),
        (ABC, "state --node b --allow GUARD-005", true),
        (&["a"], "state", false),
    ];
    for (ids, destination, is_removed) in cases {
        let cluster = bootstrapped(ids);
        let dir = temp_dir();
        symlink(cluster.path(), dir.path().join("old")).unwrap();
        let file = dir.path().join("state/cluster.json");
        fs::create_dir(dir.path().join("state")).unwrap();
        fs::copy(cluster.path().join("cluster.json"), &file).unwrap();
        fs::remove_file(cluster.path().join("cluster.json")).unwrap();
        let content = fs::read(&file).unwrap();
        run_line(dir.path(), "backup old backups").expect_exit(0);

        let restore = format!("restore backups {destination} --force");
        run_line(dir.path(), &format!("{restore} --dry-run")).expect_exit(0);
        assert!(file.exists());
        let restored = run_line(dir.path(), &restore).expect_exit(0);
        assert_eq!(file.exists(), !is_removed, "{restored}");
        assert_eq!(restored.to_string().contains("CLUSTER-009"), is_removed);
        let verified = run_line(dir.path(), "verify state");
        assert_eq!(verified.stdout.contains("CLUSTER-007"), !is_removed);

        if is_removed {
            let (_, point) = restored.stdout.split_once(" undo state ").unwrap();
            run_line(dir.path(), &format!("undo state {} --force", point.trim())).expect_exit(0);
            assert_eq!(fs::read(&file).unwrap(), content);
        }
    }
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
