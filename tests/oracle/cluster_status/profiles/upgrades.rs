//! Checks that a profile crosses its network upgrades, and that the program reads their blocks.

use serde_json::{Value, json};

use super::Scenario;
use super::deployment::Deployment;
use super::scenarios::cut_power_and_heal;
use crate::cluster_status::cluster::block_hash;
use crate::common::temp_dir;
use crate::devnet::rpc;

const DEPOSIT_TYPE: &str = "0x7e";
const POST_EXEC_TYPE: &str = "0x7d";

/// The scenario for clients that still have the upgrade blocks only in memory.
pub(super) const LOST_UPGRADE_BLOCKS: Scenario = ("lost upgrade blocks", lose_upgrade_blocks);

/// Waits until the chain has crossed the upgrades of the profile, and checks their first blocks.
pub(super) fn cross_upgrades(deployment: &mut Deployment) {
    let profile = deployment.profile();
    if let Some(number) = profile.karst_block {
        check_upgrade_block(deployment, "Karst", number);
    }
    if let Some(number) = profile.lagoon_block {
        check_upgrade_block(deployment, "Lagoon", number);
        check_post_exec_block(deployment);
        // The Raft logs are not compacted, so this checks the hash of every block.
        let output = deployment.run("verify raft-state");
        assert!(!output.stdout.contains("PAY-"), "{output}");
    }
}

/// Waits for the first block of an upgrade, and asserts that it has upgrade transactions.
fn check_upgrade_block(deployment: &mut Deployment, upgrade: &str, number: u64) {
    deployment.wait_until(upgrade, |deployment| {
        deployment.ledger.is_on_all_clients(number)
    });
    // In other blocks of the devnet, only the first transaction is a deposit.
    let types = transaction_types(deployment, number);
    assert_eq!(types[1], DEPOSIT_TYPE);
    assert_generate_reads_block(deployment, number);
    deployment.note(format!(
        "crossed {upgrade} at block {number}, with {} transactions",
        types.len()
    ));
}

/// Waits for a block that ends in a post-execution transaction, which refunds gas.
fn check_post_exec_block(deployment: &mut Deployment) {
    deployment.cluster.devnet.resend_lost_transactions();
    let first_number = deployment.ledger.highest_number();
    deployment.wait_until("a post-execution transaction", |deployment| {
        find_post_exec_block(deployment, first_number).is_some()
    });
    let number = find_post_exec_block(deployment, first_number).unwrap();
    assert_generate_reads_block(deployment, number);
}

fn find_post_exec_block(deployment: &Deployment, first_number: u64) -> Option<u64> {
    (first_number..=deployment.ledger.highest_number()).find(|&number| {
        let types = transaction_types(deployment, number);
        types.last().is_some_and(|last| last == POST_EXEC_TYPE)
    })
}

/// Returns the types of a block's transactions, or none if the first server lacks that block.
fn transaction_types(deployment: &Deployment, number: u64) -> Vec<Value> {
    let url = deployment.cluster.devnet.execution_url(0);
    let params = json!([format!("{number:#x}"), true]);
    let block = rpc::call_with(&url, "eth_getBlockByNumber", &params).unwrap_or_default();
    let transactions = block["transactions"].as_array().into_iter().flatten();
    transactions
        .map(|transaction| transaction["type"].clone())
        .collect()
}

/// Asserts that `generate` stores a block of the client as the unsafe head. That command encodes
/// the block's transactions, and refuses a result that does not match the block's hash.
fn assert_generate_reads_block(deployment: &Deployment, number: u64) {
    let devnet = &deployment.cluster.devnet;
    let dir = temp_dir();
    let output = deployment.run(&format!(
        "generate --server-ids s0 --nodes s0:50050 --initial-leader s0 --output-dir {} \
         --execution-rpc {} --block {number} --json",
        dir.path().join("state").display(),
        devnet.execution_url(0)
    ));
    output.expect_in_stdout(&block_hash(&devnet.host(0), number));
}

/// Cuts the power, so that the watchers must replay the first block of each upgrade.
fn lose_upgrade_blocks(deployment: &mut Deployment) {
    let kept = cut_power_and_heal(deployment);
    assert!(Some(kept) < deployment.profile().karst_block, "{kept}");
}
