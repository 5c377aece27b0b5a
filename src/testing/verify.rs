//! The parts of a [`Report`] that only the program's output shows.

pub use crate::verify::advice::{QuorumLoss, Repair};
pub use crate::verify::benign_causes::Cause;
pub use crate::verify::checks::permissions::User;
pub use crate::verify::forecast::{ElectionOutcome, Sequencing, StartupForecast};
pub use crate::verify::preflight::HostEnvironment;

use crate::verify::preflight::DatabaseLocks;
use crate::verify::{ExternalFacts, HostCheck, Report};

/// Returns the repair of the Raft state from which `verify` derives its steps.
pub fn repair(report: &Report) -> Repair {
    report.recommendation().repair
}

/// Returns the harmless explanations of the findings, the most likely first.
pub fn causes(report: &Report) -> Vec<Cause> {
    report.causes()
}

/// Returns the predicted behavior of op-conductor when it starts on the checked state.
pub fn forecast(report: &Report) -> &StartupForecast {
    &report.forecast
}

/// Returns `report` with the problems that its servers would have when they start on `host`.
pub fn with_host(report: Report, host: &HostEnvironment) -> Report {
    let check = HostCheck::preflight(host, &report.nodes, &DatabaseLocks::new());
    report.with_facts(ExternalFacts {
        unmet_expectations: Vec::new(),
        host: Some(check),
        clients: Vec::new(),
    })
}
