//! Runs the simulation of stored state on histories of real Raft.
//!
//! Go's timers make each run of a seed different, so a failure may not repeat.

use std::fs;

use serde_json::json;

use crate::common::temp_dir;
use crate::history_oracle::HistoryOracle;
use crate::stored_state::{World, run_seeds, seeds_from_env};

/// No random history of the oracle commits more blocks.
const CHAIN_LEN: usize = 220;
const TASKS_PER_HISTORY: usize = 4;

#[test]
fn rules_hold_on_histories_of_real_raft() {
    run_seeds(seeds_from_env(0..15), |world| {
        run_real_raft(world);
        for _ in 0..TASKS_PER_HISTORY {
            world.perform_task();
        }
    });
}

/// Gives `world` the history of a cluster that has run without a disk fault.
fn run_real_raft(world: &mut World) {
    let mut chain = vec![world.tree.build_root(1)];
    let mut encoded_chain = Vec::new();
    for position in 0..CHAIN_LEN {
        let encoded = world.tree.encode(chain[position]);
        encoded_chain.extend(u32::try_from(encoded.len()).unwrap().to_be_bytes());
        encoded_chain.extend(encoded);
        chain.push(world.tree.build_child(chain[position]));
    }
    let dir = temp_dir();
    let chain_file = dir.path().join("chain");
    fs::write(&chain_file, encoded_chain).unwrap();

    let mut oracle = HistoryOracle::new("1.7.3", &chain_file);
    // On a busy host, a cluster may fail to elect a leader in time.
    for attempt in 0..5 {
        let state = dir.path().join(format!("state-{attempt}"));
        let request = json!({"dir": state, "seed": world.random.next(), "damage": "nothing"});
        let history = oracle.create_history(&request);
        let acknowledged = &chain[..history["acked"].as_array().unwrap().len()];
        if let [_, .., head] = acknowledged {
            world.trace.push(history["steps"].to_string());
            return world.import_history(&state, *head);
        }
    }
    panic!("no cluster has committed two blocks");
}
