//! Unmodified op-conductors at work for minutes or hours, while the command looks at their state,
//! copies it, restores and recovers the copies, in random order. Every answer is compared with what
//! the leaders acknowledged.
//!
//! `SOAK_MINUTES` sets how long it takes, and `SOAK_SEED` the order. Tests begin in the order of
//! their names, so this one doesn't end long after the others.

mod checker;
mod cluster;

use std::time::Duration;

use tokio::time::Instant;

use self::checker::Looks;
use self::cluster::{Cluster, IDS, RELEASE};
use crate::common::{SLOTS, SplitMix, number};
use crate::recover::conductor::Booted;

#[tokio::test(flavor = "multi_thread")]
async fn no_answer_lacks_what_a_working_cluster_acknowledged() {
    let (minutes, seed) = (number("SOAK_MINUTES", 4), number("SOAK_SEED", 1));
    println!("SOAK_SEED={seed}");
    let _slot = SLOTS.acquire_many(2).await.unwrap();
    let cluster = Cluster::start().await;
    // Until the first leader has reached all of them, they are as they were generated.
    cluster
        .commits_until(Instant::now() + Duration::from_secs(2))
        .await;
    let end = Instant::now() + Duration::from_mins(minutes);
    let place = tempfile::tempdir().unwrap();
    let mut looks = Looks::new(&cluster, place.path(), SplitMix(seed));
    tokio::join!(
        cluster.commits_until(end),
        cluster.is_disturbed_until(end, SplitMix(!seed)),
        looks.until(end)
    );
    let last = looks.last().await;
    println!("{:?}\n{:?}", cluster.events().await, looks.asked());
    let (_place, state, leader) = looks.recovered().await;
    let found = looks.found().to_vec();
    cluster.end().await;

    let ids = IDS.map(str::to_owned);
    let booted = Booted::start(RELEASE, &state, &ids, &last.encode()).await;
    booted
        .sequences("recovered from a backup", leader, &last.encode())
        .await;
    booted.commit_child(leader, &last.encode()).await;
    booted.end(&ids, &state.join("left")).await;
    assert_eq!(found, [""; 0], "{} findings on sound state", found.len());
}
