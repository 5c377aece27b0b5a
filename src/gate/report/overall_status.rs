//! Combines the results of all targets into the result of a run.

use super::{Status, TargetReport};

/// Returns the status of a run with these reports. A failure outweighs an inconclusive target.
pub(crate) fn overall_status(reports: &[TargetReport]) -> Status {
    if reports
        .iter()
        .any(|report| report.outcome == Status::Failed)
    {
        Status::Failed
    } else if reports
        .iter()
        .any(|report| report.outcome == Status::Unknown)
    {
        Status::Unknown
    } else {
        Status::Passed
    }
}
