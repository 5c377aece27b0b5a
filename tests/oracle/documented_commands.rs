//! The manual still has the commands and the quotations that the deferred tests take from it.
//!
//! The merge check leaves out the tests of tests/runner/deferred.sh. Each of them therefore reads the
//! manual in a function that starts nothing, and that panics on a text which the test cannot use.
//! The tests of this module call those functions.

use std::collections::BTreeSet;

use insta::assert_snapshot;

use crate::{cluster_status, failover_rehearsal, handover, unsafe_head_mismatch};

/// The mistakes of the failover rehearsal that its guide names, and that are not flags.
const CAUSES_IN_WORDS: [&str; 2] = ["firewall", "name resolution"];

#[test]
fn monitoring_commands_are_known_to_their_test() {
    cluster_status::guides::MonitoringCommands::from_guides();
    cluster_status::guides::example_lease_timeouts();
}

#[test]
fn lost_site_commands_are_known_to_their_test() {
    cluster_status::lost_site::RunbookCommands::from_runbook();
}

#[test]
fn upgrade_steps_are_known_to_their_test() {
    cluster_status::upgrade_guide::Steps::from_guide();
}

#[test]
fn mismatch_commands_are_known_to_their_test() {
    unsafe_head_mismatch::runbook::RunbookCommands::from_runbook();
}

#[test]
fn handover_commands_are_known_to_their_test() {
    handover::documents::commands_before_handover();
    handover::documents::commands_after_server_failure();
}

#[test]
fn each_tested_contract_is_a_row_of_the_upstream_contracts() {
    let document = include_str!("../../docs/development/upstream-contracts.md");
    let contracts = handover::documents::tested_contracts();
    assert!(contracts.len() >= 15, "{contracts:?}");
    for contract in contracts {
        assert!(document.contains(&format!("| {contract} |")), "{contract}");
    }
}

/// A row of `all_mistakes` can depend on any of these. If one is gone, run that module.
#[test]
fn rehearsal_guide_names_the_likely_causes_of_each_step() {
    let lines = [1, 2, 3].map(|step| {
        let causes = failover_rehearsal::operator::likely_causes(step);
        let words = causes.split(['`', ' ']);
        let flags: BTreeSet<&str> = words.filter(|word| word.starts_with("--")).collect();
        let mut names = Vec::from_iter(flags);
        names.extend(
            CAUSES_IN_WORDS
                .iter()
                .filter(|name| causes.contains(**name)),
        );
        format!("{step}: {}", names.join(" "))
    });
    assert_snapshot!(lines.join("\n"), @r"
    1: --conductor.enabled --consensus.addr --consensus.advertised --consensus.port --node.rpc --nodes --paused --raft.bootstrap --raft.server.id --raft.storage.dir --rpc.enable-admin --sequencer.enabled firewall name resolution
    2: --conductor.rpc --l2 --node.rpc --nodes --p2p.sequencer.key --raft.server.id firewall
    3: --execution.rpc --healthcheck.min-peer-count --l1 --p2p.static
    ");
}
