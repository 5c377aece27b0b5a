//! Reads the commands and the quotations that the test of `handover` takes from the manual.

use crate::devnet::guide_runner::{CodeBlock, code_blocks};

pub(super) const MIGRATION_GUIDE: &str = include_str!("../../../docs/guides/migrate-to-ha.md");
const RUNBOOK: &str = include_str!("../../../docs/runbooks/failed-migration.md");

/// The files that call `assert_contract`.
const CONTRACT_SOURCES: [&str; 2] = [
    include_str!("mod.rs"),
    include_str!("upstream_contracts.rs"),
];

/// Returns the steps of the migration that precede its first handover.
pub(crate) fn commands_before_handover() -> Vec<CodeBlock<'static>> {
    let mut blocks = code_blocks(MIGRATION_GUIDE, "The steps");
    let handover = blocks
        .iter()
        .position(|block| block.commands.contains(" handover "));
    blocks.truncate(handover.expect("the guide has a handover"));
    blocks
}

/// Returns the steps for a new server that fails during the migration.
pub(crate) fn commands_after_server_failure() -> Vec<CodeBlock<'static>> {
    let blocks = code_blocks(RUNBOOK, "A new server fails between steps 4 and 5");
    assert!(!blocks.is_empty());
    blocks
}

/// Returns the text of each contract that the test passes to `assert_contract`.
pub(crate) fn tested_contracts() -> Vec<String> {
    let mut contracts = Vec::new();
    for source in CONTRACT_SOURCES {
        for call in source.split("    assert_contract(").skip(1) {
            let (literal, _) = call.trim_start().split_once("\",\n").unwrap();
            let lines = literal.strip_prefix('"').unwrap().split("\\\n");
            let text: String = lines.map(str::trim_start).collect();
            contracts.push(text.replace("\\\"", "\""));
        }
    }
    contracts
}
