//! The JUnit report of `gate`, with one suite per target.

use super::outcome::GateOutcome;
use crate::report::junit::to_xml;

/// Renders the complete XML document.
pub(super) fn render(outcome: &GateOutcome<'_>) -> anyhow::Result<String> {
    let mut suites = Vec::new();
    for report in outcome.reports {
        let mut suite = report.to_junit();
        if let Some(age) = outcome.backup_age {
            suite.add_property(("backup_created".to_owned(), age.created.to_string()));
            suite.add_property(("backup_age_seconds".to_owned(), age.seconds.to_string()));
        }
        suites.push(suite);
    }
    Ok(to_xml("op-conductor-init gate", suites)?)
}
