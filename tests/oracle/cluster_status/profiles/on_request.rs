//! The tests that tests/pre-release.sh runs, each of which takes several minutes.
//!
//! That script expects a test to need `OP_RETH` if its name contains `op_reth`, and `ROLLUP_BOOST`
//! if it contains `rollup_boost`.

use super::{check_profile, repeated_status, reth_settings, run_alone, scenarios, upgrades};
use crate::cluster_status::conformance::standbys::{compare_op_reth, compare_standbys};
use crate::devnet::profile::{Client, Profile, SyncMode};
use crate::supplied_programs::supplied_program_path;

/// The usual block times, op-node's defaults for the L1, and the unsafe interval of deploy/.
const PRODUCTION: Profile = Profile {
    block_time_secs: 2,
    l1_block_time_secs: 12,
    l1_confirmations: 4,
    l1_poll_interval_secs: 12,
    unsafe_interval_secs: 10,
    ..Profile::DEFAULT
};

const EXECUTION_LAYER_SYNC: Profile = Profile {
    sync_mode: SyncMode::ExecutionLayer,
    ..PRODUCTION
};

/// Returns the set-up of docs/guides/checklist.md, with the recommended settings. It needs op-reth v2.
///
/// The op-node and op-batcher of oracle/build.sh are older than Lagoon, so the chain crosses that
/// upgrade only with supplied ones. Their versions cannot decide, because many builds report none.
fn op_reth_profile() -> Profile {
    let supports_lagoon =
        supplied_program_path("op-node").is_some() && supplied_program_path("op-batcher").is_some();
    Profile {
        client: Client::Reth {
            persistence_threshold: 0,
        },
        has_batcher: true,
        stops_node_with_client: true,
        loses_page_cache: true,
        karst_block: Some(25),
        lagoon_block: supports_lagoon.then_some(30),
        ..PRODUCTION
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: needs OP_RETH"]
async fn op_reth() {
    run("op_reth", || {
        check_profile(op_reth_profile(), scenarios::ALL);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: needs OP_RETH"]
async fn op_reth_syncs_like_the_simulated_client() {
    run("op_reth_syncs_like_the_simulated_client", compare_op_reth).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: needs OP_RETH"]
async fn op_reth_with_50_blocks_in_memory() {
    run("op_reth_with_50_blocks_in_memory", || {
        let profile = Profile {
            client: Client::Reth {
                persistence_threshold: 50,
            },
            ..op_reth_profile()
        };
        check_profile(profile, scenarios::ALL);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: needs OP_RETH"]
async fn op_reth_with_follow_source() {
    run("op_reth_with_follow_source", || {
        let profile = Profile {
            // With the recommended threshold, a power cut rarely leaves blocks to replay.
            client: Client::Reth {
                persistence_threshold: 50,
            },
            has_follow_source: true,
            ..op_reth_profile()
        };
        check_profile(profile, scenarios::ALL);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: needs OP_RETH"]
async fn op_reth_loses_the_upgrade_blocks() {
    run("op_reth_loses_the_upgrade_blocks", || {
        let profile = Profile {
            client: Client::Reth {
                persistence_threshold: 500,
            },
            // op-node would derive the lost blocks from the L1.
            has_batcher: false,
            ..op_reth_profile()
        };
        check_profile(profile, &[upgrades::LOST_UPGRADE_BLOCKS]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: takes several minutes"]
async fn op_geth_with_default_storage() {
    run("op_geth_with_default_storage", || {
        let profile = Profile {
            client: Client::GethDefaultStorage,
            ..PRODUCTION
        };
        check_profile(profile, scenarios::ALL);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: takes several minutes"]
async fn execution_layer_sync() {
    run("execution_layer_sync", || {
        check_profile(EXECUTION_LAYER_SYNC, scenarios::ALL);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: needs ROLLUP_BOOST"]
async fn rollup_boost() {
    run("rollup_boost", || {
        let profile = Profile {
            has_rollup_boost: true,
            ..PRODUCTION
        };
        check_profile(profile, scenarios::ALL);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: takes several minutes"]
async fn paused_start() {
    run("paused_start", || {
        let profile = Profile {
            starts_paused: true,
            ..PRODUCTION
        };
        check_profile(profile, scenarios::ALL);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: takes several minutes"]
async fn separate_raft_addresses() {
    run("separate_raft_addresses", || {
        let profile = Profile {
            has_separate_raft_address: true,
            ..PRODUCTION
        };
        check_profile(profile, scenarios::ALL);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: needs OP_RETH"]
async fn repeated_status_with_op_reth() {
    run("repeated_status_with_op_reth", || {
        check_profile(op_reth_profile(), &[repeated_status::SCENARIO]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: takes several minutes"]
async fn repeated_status_with_execution_layer_sync() {
    run("repeated_status_with_execution_layer_sync", || {
        check_profile(EXECUTION_LAYER_SYNC, &[repeated_status::SCENARIO]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: needs OP_RETH"]
async fn op_reth_settings() {
    run("op_reth_settings", || {
        reth_settings::check_all(op_reth_profile());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "on request: has timed out on a busy host"]
async fn simulated_standbys_fail_like_real_ones() {
    run("simulated_standbys_fail_like_real_ones", compare_standbys).await;
}

async fn run(name: &str, body: fn()) {
    run_alone(&format!("profiles::on_request::{name}"), body).await;
}
