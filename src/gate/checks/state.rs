//! The `state` check, which needs no container.

use super::{CheckError, CheckResult, fail};
use crate::gate::state_copy::describe_finding;
use crate::gate::{Error, Job, StateCopy};
use crate::payload::{Fault, detect_layout};
use crate::report::FindingId;

/// Checks that `verify` finds no error, and that this program and the job's releases can decode the
/// unsafe head and the snapshots.
pub(in crate::gate) fn check_state(state: &StateCopy, job: &Job) -> CheckResult {
    if let [first, others @ ..] = state.errors.as_slice() {
        let more = if others.is_empty() {
            String::new()
        } else {
            format!(" (and {} more)", others.len())
        };
        return Err(CheckError::InvalidState(format!("{first}{more}")));
    }
    if let Some(reason) = &state.head_error {
        return Err(Error::UndecodableHead {
            reason: reason.clone(),
        }
        .into());
    }
    for release in job.targets().iter().filter_map(|target| target.release()) {
        let name = release.qualified_name();
        if let Some((_, envelope)) = &state.head
            && let Ok(layout) = detect_layout(envelope)
            && !release.can_decode(layout)
        {
            return fail(format!("{name} cannot decode {layout} blocks"));
        }
        let mut warnings = state.warnings.iter();
        if release.is_known_to_have_fault(Fault::SnapshotNeedsBlock)
            && let Some(warning) = warnings.find(|warning| warning.is(FindingId::EmptySnapshot))
        {
            return fail(format!(
                "{name} cannot start from the empty snapshot in {}",
                warning.place
            ));
        }
    }
    Ok(match state.warnings.as_slice() {
        [] => "no errors or warnings".to_owned(),
        [warning] => format!("no errors, 1 warning ({})", warning.id),
        warnings => format!("no errors, {} warnings", warnings.len()),
    })
}

/// Returns `verify`'s warning about a server with outdated membership, if there is one.
pub(super) fn membership_warning(state: &StateCopy) -> Option<String> {
    state
        .warnings
        .iter()
        .find(|warning| warning.is_any(&[FindingId::MembershipOutdated, FindingId::AddressChanged]))
        .map(describe_finding)
}
