//! The final safety check of `generate --force`: the new state must keep every block of the replaced
//! servers (GUARD-004). It is the check of `restore`, with two exceptions.
//!
//! - Blocks that provably belong to an earlier chain are not counted, because resetting a devnet is
//!   what `--force` is for. A head from before the reset is of another chain too, but is refused.
//! - Freshly generated state can be replaced by state without a head, because its block is only a
//!   copy of an input.

use super::other_network::check_replaced_network;
use super::used_state::is_from_generate;
use super::{Error, WriteOptions};
use crate::clients::{KnownBlocks, ObservedClient, observe, observe_branches};
use crate::cluster::CLUSTER_FILE;
use crate::durable::Root;
use crate::lost_blocks::{CurrentServer, NewState, check_blocks_kept};
use crate::payload::{Ancestry, BlockRef, Fate, Head};
use crate::plan::Plan;
use crate::report::{Finding, FindingId, Severity, apply_allow_list};

/// Compares the head of `plan` with the blocks of the servers `replaced_ids` in `root`, and returns
/// the warnings and notes.
///
/// # Errors
/// Refuses state that discards a block or replaces another network, unless `options` allow that.
pub(super) fn check_replaced_blocks(
    plan: &Plan<'_>,
    root: &Root,
    options: &WriteOptions<'_>,
    replaced_ids: &[String],
) -> Result<Vec<Finding>, Error> {
    let mut ancestry = Ancestry::default();
    let mut servers = Vec::new();
    for id in replaced_ids {
        let directory = root.locate_after_recovery(id);
        servers.push(CurrentServer::read(&directory, id, &mut ancestry)?);
    }
    // The wrong directory would also explain any other refusal, so it is reported first.
    let cluster_file = root.locate_after_recovery(CLUSTER_FILE);
    let storage_dir = cluster_file.parent().unwrap_or(root.path());
    let other_network = check_replaced_network(plan.spec(), storage_dir, &servers, options.allow)?;

    let mut findings = Vec::from_iter(other_network);
    findings.extend(unknown_head_warning(&servers));
    findings.extend(unknown_blocks_error(&servers));
    match plan.payload().and_then(|payload| Head::peek(payload).ok()) {
        Some(head) => findings.extend(compare_head(servers, &head, ancestry, options)),
        None => findings.extend(check_missing_head(&servers)),
    }

    let refused_by = apply_allow_list(&mut findings, options.allow, |finding| {
        finding.severity == Severity::Error
    });
    if refused_by.is_empty() {
        return Ok(findings);
    }
    findings.retain(|finding| finding.severity == Severity::Error);
    Err(Error::DiscardsBlocks { findings })
}

/// Returns the findings about the blocks of `servers` that `head` does not provably keep.
fn compare_head(
    mut servers: Vec<CurrentServer>,
    head: &Head,
    mut ancestry: Ancestry,
    options: &WriteOptions<'_>,
) -> Vec<Finding> {
    let new_branch = query_branch(&servers, head, &ancestry, options);
    ancestry.insert_branch(new_branch.iter().copied());
    for server in &mut servers {
        server.tips.retain(|tip| {
            let block = BlockRef::from(&tip.block);
            let is_of_other_chain = ancestry.fate(block, head) == Fate::OtherChain
                || new_branch.iter().any(|new| new.is_of_other_chain(block));
            !is_of_other_chain || head.timestamp < tip.block.timestamp
        });
    }
    let servers = Vec::from_iter(&servers);
    check_blocks_kept(&servers, &ancestry, NewState::Generated(head), |_| false).findings
}

/// Asks the clients for the ancestors of `head` at the heights of the stored blocks that no log links
/// to it. The result is empty if no client has `head`.
fn query_branch(
    servers: &[CurrentServer],
    head: &Head,
    ancestry: &Ancestry,
    options: &WriteOptions<'_>,
) -> Vec<BlockRef> {
    let tips = servers.iter().flat_map(|server| &server.tips);
    let unlinked: Vec<u64> = tips
        .filter(|tip| ancestry.fate(&tip.block, head) == Fate::Unknown)
        .map(|tip| tip.block.number)
        .collect();
    if unlinked.is_empty() {
        return Vec::new();
    }
    // After a reset, the block below a stored one is the later of the two.
    let mut known = KnownBlocks::from(head);
    for number in unlinked {
        known.heights.extend([number, number.saturating_sub(1)]);
    }
    let mut clients = observe(options.clients);
    observe_branches(&mut clients, &known);
    clients
        .iter()
        .filter(|client| client.blocks().any(|block| block.hash == head.hash))
        .flat_map(ObservedClient::blocks)
        .collect()
}

/// Names the highest block of `servers`, all of which state without a head discards. The finding is
/// only a warning if all blocks are in freshly generated state.
fn check_missing_head(servers: &[CurrentServer]) -> Option<Finding> {
    let tips = servers.iter().flat_map(|server| &server.tips);
    let Head { number, hash, .. } = tips.map(|tip| tip.block).max_by_key(|block| block.number)?;
    let message = format!(
        "the replaced state has block {number} ({hash}), and the new state has no unsafe head"
    );
    let hint = format!(
        "unless the chain was reset, start sequencing only on an execution client that has block \
         {number}. If no client has it, pass the old state in .replaced-<time> to `replay`"
    );
    let is_only_generated = servers
        .iter()
        .all(|server| server.tips.is_empty() || server.readable().is_some_and(is_from_generate));
    let severity = if is_only_generated {
        Severity::Warning
    } else {
        Severity::Error
    };
    Some(Finding::with_severity(FindingId::RestoreLosesEntries, severity, message).hint(hint))
}

/// Refuses to replace a server whose blocks are all in an unknown format, because nothing shows that
/// the new state keeps them.
fn unknown_blocks_error(servers: &[CurrentServer]) -> Option<Finding> {
    let mut servers = servers.iter();
    let server = servers.find(|server| server.has_unknown_head() && server.tips.is_empty())?;
    let message = "the new state may discard every stored block, because their format is unknown";
    Some(Finding::error(FindingId::RestoreLosesEntries, message).in_node(&server.name))
}

/// Warns if the latest blocks of any of `servers` cannot be read, and so cannot be compared.
fn unknown_head_warning(servers: &[CurrentServer]) -> Option<Finding> {
    let server = servers.iter().find(|server| server.has_unknown_head())?;
    let message = "the replaced state has blocks in an unknown format, which were not \
                   compared with the new state";
    Some(Finding::warning(FindingId::CommandNotAPayload, message).in_node(&server.name))
}
