//! The `state` check, which needs no container.

use super::{CheckError, CheckResult, fail};
use crate::gate::state_copy::describe_finding;
use crate::gate::{Error, Job, StateCopy};
use crate::payload::detect_layout;
use crate::report::FindingId;

/// Checks that `verify` finds no error, and that this program and the job's releases can decode the
/// unsafe head.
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
    if let Some((_, envelope)) = &state.head
        && let Ok(layout) = detect_layout(envelope)
    {
        for release in job.targets().iter().filter_map(|target| target.release()) {
            if !release.can_decode(layout) {
                return fail(format!(
                    "{} cannot decode {layout} blocks",
                    release.qualified_name()
                ));
            }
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
