//! A soak test. Unmodified op-conductors commit blocks for minutes or hours, while the binary
//! inspects and backs up their state, and restores and recovers the backups, in random order. Every
//! result is compared with the blocks that the leaders acknowledged.
//!
//! The environment variable `SOAK_MINUTES` sets the duration, and `SOAK_SEED` sets the order. Tests
//! start in alphabetical order, so the name of this module makes the long test start early.

mod checker;
mod cluster;

use std::time::Duration;

use tokio::time::Instant;

use self::checker::SoakChecker;
use self::cluster::{RELEASE, SERVER_IDS, SoakCluster};
use crate::common::{CLUSTER_SLOTS, SplitMix, env_number};
use crate::recover::conductor::BootedCluster;

#[tokio::test(flavor = "multi_thread")]
async fn results_contain_every_block_that_active_cluster_acknowledged() {
    let minutes = env_number("SOAK_MINUTES", 4);
    let seed = env_number("SOAK_SEED", 1);
    println!("SOAK_SEED={seed}");
    let _slots = CLUSTER_SLOTS.acquire_many(2).await.unwrap();

    // The servers keep their generated state until the first leader has reached all of them.
    let cluster = SoakCluster::start().await;
    cluster
        .commit_blocks_until(Instant::now() + Duration::from_secs(2))
        .await;

    // Commit blocks, inject faults and run checks concurrently.
    let deadline = Instant::now() + Duration::from_mins(minutes);
    let scratch_dir = tempfile::tempdir().unwrap();
    let mut checker = SoakChecker::new(&cluster, scratch_dir.path(), SplitMix(seed));
    tokio::join!(
        cluster.commit_blocks_until(deadline),
        cluster.inject_faults_until(deadline, SplitMix(!seed)),
        checker.run_checks_until(deadline)
    );

    // Recover the cluster from a final backup.
    let last_block = checker.take_final_backup().await.encode();
    println!(
        "{:?}\n{:?}",
        cluster.event_counts().await,
        checker.invocation_counts
    );
    let recovered = checker.recover_latest_backup().await;
    let failures = checker.failures.clone();
    cluster.shut_down().await;

    // The recovered cluster must continue from the last acknowledged block.
    let ids = SERVER_IDS.map(str::to_owned);
    let booted = BootedCluster::start(RELEASE, &recovered.state_dir, &ids, &last_block).await;
    booted
        .assert_leader_sequences(
            "recovered from a backup",
            recovered.initial_leader,
            &last_block,
        )
        .await;
    booted
        .commit_child(recovered.initial_leader, &last_block)
        .await;
    booted
        .shut_down(&ids, &recovered.state_dir.join("left"))
        .await;

    assert!(
        failures.is_empty(),
        "{} failures on healthy state: {failures:#?}",
        failures.len()
    );
}
