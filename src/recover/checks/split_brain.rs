//! Checks whether lost servers could return and reach the recovered cluster.
//!
//! A member counts as lost if the inputs have no state of it, only a backup, or only outdated
//! state. The same applies to empty or freshly generated state if the cluster may have been used.
//! State that is corrupt or ends in entries of an unknown format could be an old copy. Its member
//! counts as lost too, unless the log of any server has the latest blocks and shows that this
//! cluster produced them. If the source server is corrupt, every planned member that it does not
//! list may also be a lost member.

use crate::raft::{Configuration, Server};
use crate::recover::classification::Classification;
use crate::recover::classification::survivors::find_survivors;
use crate::recover::inputs::input::Input;
use crate::report::{Finding, FindingId};

/// Refuses a plan without a quorum that keeps an address which lost servers know (RECOVER-002).
///
/// The lost servers may return and elect their own leader. Raft does not authenticate the sender of
/// entries, so that leader could overwrite the recovered log.
pub(super) fn check_split_brain(
    classification: &Classification<'_>,
    inputs: &[Input],
    planned: &Configuration,
) -> Option<Finding> {
    if classification.has_quorum() {
        return None;
    }
    let listed = classification.source.facts().members().unwrap_or_default();
    let unlisted = possible_old_members(classification, planned);
    let survivors = find_survivors(classification, inputs);
    let mut lost = Vec::new();
    let mut kept_addresses = Vec::new();
    let mut is_any_address_dropped = false;
    for server in listed
        .servers
        .iter()
        .map(AsRef::as_ref)
        .chain(unlisted.iter().copied())
    {
        let id = server.id.as_str();
        if !survivors.contains(id) && !lost.contains(&id) {
            lost.push(id);
        }
        let address = server.address.as_str();
        if !planned
            .servers
            .iter()
            .any(|member| member.address == address)
        {
            is_any_address_dropped = true;
        } else if !kept_addresses.contains(&address) {
            kept_addresses.push(address);
        }
    }
    if lost.is_empty() || kept_addresses.is_empty() {
        return None;
    }

    let mut with_inputs = lost.clone();
    with_inputs.retain(|id| {
        let mut own_facts = classification.inputs_of(id).map(|own| &own.input.facts);
        own_facts.any(|facts| !facts.is_intact() || facts.is_from_used_cluster())
    });
    let lost = lost.join(", ");
    let mut message = if with_inputs.is_empty() {
        format!("a lost server ({lost}) that returns with its old state")
    } else {
        format!("a server ({lost}) that returns with other state than the inputs")
    };
    message += " can form a second cluster, or overwrite the recovered log";
    if is_any_address_dropped {
        message += &format!(" at {}", kept_addresses.join(", "));
    }
    let hint = describe_fix(&with_inputs, !unlisted.is_empty());
    Some(Finding::error(FindingId::RecoveryRisksSplitBrain, message).hint(hint))
}

/// Returns the hint of RECOVER-002. It ends with the new addresses, because the command line
/// appends the flag that sets them.
fn describe_fix(ids_with_inputs: &[&str], has_unlisted_members: bool) -> String {
    if !ids_with_inputs.is_empty() {
        format!(
            "do not delete the inputs of {}, which may have the latest blocks. Allow this check \
             once all other disks of the old members are wiped, or off for good. Otherwise, give \
             every member a new address",
            ids_with_inputs.join(", ")
        )
    } else if has_unlisted_members {
        "the source server may not list all old members. Allow this check once their disks, except \
         the inputs, are wiped or off for good, or if every member has an address that they do not \
         know"
            .to_owned()
    } else {
        "confirm that this state is gone or cannot start, and allow this check. Otherwise, give \
         every member a new address"
            .to_owned()
    }
}

/// Returns the planned members that may have been members before, although the source server does
/// not show that. Corruption can destroy the entries that added them.
fn possible_old_members<'a>(
    classification: &Classification<'_>,
    planned: &'a Configuration,
) -> Vec<&'a Server> {
    let members = planned.servers.iter().map(AsRef::as_ref);
    match &classification.members {
        None => members.collect(),
        Some(_) if classification.source.facts().is_intact() => Vec::new(),
        Some(old) => members
            .filter(|member: &&Server| old.server(&member.id).is_none())
            .collect(),
    }
}
