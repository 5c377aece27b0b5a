//! Compares the names of the networks that the inputs and the destination of a recovery record.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::are_different_networks;
use crate::recover::inputs::input::Input;
use crate::recover::plan_file::PlanFile;
use crate::report::{Finding, FindingId};

/// Refuses inputs that name different networks, or another than the `requested` one (RECOVER-021).
pub(crate) fn check_same_network(inputs: &[Input], requested: Option<&str>) -> Option<Finding> {
    let mut paths_by_network: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for input in inputs {
        if let Some(network) = &input.network {
            let paths = paths_by_network.entry(network).or_default();
            paths.insert(input.path.display().to_string());
        }
    }
    let (&first, _) = paths_by_network.first_key_value()?;
    let message = if paths_by_network.len() > 1 {
        let groups: Vec<String> = paths_by_network
            .into_iter()
            .map(|(network, paths)| format!("{network:?} ({})", Vec::from_iter(paths).join(", ")))
            .collect();
        format!(
            "the inputs belong to different networks: {}",
            groups.join(" and ")
        )
    } else {
        let requested = requested.filter(|name| are_different_networks(Some(name), Some(first)))?;
        format!("the inputs belong to the network {first:?}, not to {requested:?}")
    };
    Some(Finding::error(FindingId::RecoveryMixesNetworks, message))
}

/// Refuses to apply `plan` to a directory of the network `destination` (GUARD-014). The name of any
/// input passes, because the operator has accepted a difference between those for the plan.
pub(crate) fn check_destination_network(plan: &PlanFile, destination: &str) -> Option<Finding> {
    let planned = plan.network.as_deref()?;
    if !are_different_networks(Some(planned), Some(destination))
        || is_name_of_input(plan, destination)
    {
        return None;
    }
    let message = format!(
        "the plan is for the network {planned:?}, but the destination belongs to {destination:?}"
    );
    Some(Finding::error(FindingId::RestoreOtherNetwork, message))
}

/// Returns the name that `plan` gives to a directory of the network `destination`.
///
/// The directory keeps its name, because `generate --if-absent` expects it. The exception is a plan that
/// renames that network, which it shows by a name that no input has.
pub(crate) fn choose_network(plan: &PlanFile, destination: Option<String>) -> Option<String> {
    match (&plan.network, destination) {
        (Some(new), Some(old)) if is_name_of_input(plan, &old) && !is_name_of_input(plan, new) => {
            Some(new.clone())
        }
        (planned, destination) => destination.or_else(|| planned.clone()),
    }
}

fn is_name_of_input(plan: &PlanFile, name: &str) -> bool {
    let mut inputs = plan.inputs.iter();
    inputs.any(|input| input.network.as_deref() == Some(name))
}
