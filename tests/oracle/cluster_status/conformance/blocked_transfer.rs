//! Compares the transfers to a follower that answers heartbeats, but stores no entries.

use std::fs;

use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::json;

use super::{Event, Pair};
use crate::cluster_status::run_alone;
use crate::common::simulated_cluster::Process::Conductor;
use crate::devnet::wait_until;

#[tokio::test(flavor = "multi_thread")]
async fn second_transfer_to_a_follower_that_stores_nothing_halts_both_chains() {
    run_alone(
        "conformance::blocked_transfer::second_transfer_to_a_follower_that_stores_nothing_halts_both_chains",
        || {
            let mut pair = Pair::start();
            pair.apply(Event::Start(0));
            pair.apply(Event::Call(Conductor(0), "conductor_resume"));
            fill_disk(&pair, 1);
            assert_producers(&pair, &[0]);

            println!("==== the first transfer times out, and the second blocks the leader");
            pair.apply(Event::Transfer { from: 0, to: 1 });
            assert_producers(&pair, &[0]);
            pair.apply(Event::Transfer { from: 0, to: 1 });
            assert_producers(&pair, &[]);

            println!("==== the leader rejects every change until the follower stops");
            pair.apply(Event::Transfer { from: 0, to: 2 });
            let removal = json!(["s1", 0]);
            assert!(!pair.compare_call(Conductor(0), "conductor_removeServer", [&removal; 2]));
            assert_producers(&pair, &[]);
            pair.apply(Event::Crash(Conductor(1)));
            assert_producers(&pair, &[0]);
        },
    )
    .await;
}

/// Makes every write of a follower's op-conductor fail, and waits until it has rejected an entry.
fn fill_disk(pair: &Pair, server: usize) {
    let devnet = &pair.real.devnet;
    let earlier_count = count_rejections(pair);
    let process_id = devnet
        .process_id(&devnet.host(server), "op-conductor")
        .unwrap();
    // Unlike a full volume, this limit also applies to the free pages inside a database.
    let limit = Rlimit {
        current: Some(0),
        maximum: None,
    };
    prlimit(
        Pid::from_raw(process_id.cast_signed()),
        Resource::Fsize,
        limit,
    )
    .unwrap();
    wait_until("a rejected entry", || {
        count_rejections(pair) > earlier_count
    });
    pair.simulated.state().world.servers[server]
        .conductor
        .is_disk_full = true;
}

fn count_rejections(pair: &Pair) -> usize {
    let devnet = &pair.real.devnet;
    let log = fs::read(devnet.log_path(&devnet.host(0), "op-conductor")).unwrap();
    String::from_utf8_lossy(&log)
        .matches("appendEntries rejected")
        .count()
}

fn assert_producers(pair: &Pair, expected: &[usize]) {
    pair.wait_until_alike();
    assert_eq!(pair.simulated.state().world.producers(), expected);
}
