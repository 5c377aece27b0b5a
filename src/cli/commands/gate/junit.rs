//! The JUnit report of `gate`, with one suite per target.

use std::path::Path;

use super::outcome::GateOutcome;
use crate::cli::render::junit::with_subject;
use crate::report::junit::to_xml;

/// Renders the complete XML document. Its names begin with the network, or else with `state_dir`.
pub(super) fn render(
    outcome: &GateOutcome<'_>,
    state_dir: Option<&Path>,
) -> anyhow::Result<String> {
    let path = state_dir.map(|path| path.display().to_string());
    let subject = outcome.copy.network.clone().or(path);
    let mut suites = Vec::new();
    for report in outcome.reports {
        let mut suite = report.to_junit();
        if let Some(subject) = &subject {
            suite = with_subject(suite, subject);
        }
        if let Some(age) = outcome.backup_age {
            suite.add_property(("backup_created".to_owned(), age.created.to_string()));
            suite.add_property(("backup_age_seconds".to_owned(), age.seconds.to_string()));
        }
        suites.push(suite);
    }
    Ok(to_xml("op-conductor-init gate", suites)?)
}
