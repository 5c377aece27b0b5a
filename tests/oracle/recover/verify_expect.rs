//! Tests that `verify --expect PLAN` accepts running servers only if their state descends from the
//! plan.

use super::histories::History;
use super::plan_recovery;
use super::recovered_cluster::{RecoveredCluster, run_verify_expect};

#[test]
fn verify_accepts_the_running_recovered_cluster_and_rejects_the_old_one() {
    // Run a cluster, stop it, and plan its recovery.
    let mut history = History::start(1, "1.7.3");
    history.commit_blocks_and_snapshot(4);
    history.kill_all();
    let old_dirs = history.server_dirs();
    let plan = plan_recovery(&old_dirs, None).unwrap();

    // The recovered cluster is accepted before and after its first block.
    let recovered = RecoveredCluster::start(
        "recovered".to_owned(),
        &plan,
        history.work_dir(),
        "1.7.3",
        None,
    );
    recovered.assert_planned_leader_wins();
    recovered.assert_verify_accepts();
    let block = recovered.commit_child(&plan.head().bytes().unwrap());
    recovered.assert_verify_accepts();

    // It is still accepted after snapshots have replaced the entries that the plan wrote.
    recovered.snapshot_all();
    let block = recovered.commit_child(&block);
    let block = recovered.commit_child(&block);
    recovered.snapshot_all();
    recovered.commit_child(&block);
    recovered.assert_verify_accepts();
    let plan_path = recovered.shut_down();

    // The old cluster is rejected, even after it has committed more blocks.
    history.start_all();
    history.commit_blocks_and_snapshot(8);
    for dir in old_dirs {
        let result = run_verify_expect(&dir, &plan_path);
        let output = result.text();
        let reports_old_state = output.contains("RECOVER-009") || output.contains("RECOVER-014");
        assert!(
            result.exit_code() == 1 && reports_old_state,
            "{}: {result}",
            dir.display()
        );
    }
}
