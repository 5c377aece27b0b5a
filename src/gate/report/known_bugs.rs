//! The bugs of the tested release that upstream has fixed, and that do not fail the run.

use serde::Serialize;

use super::TargetReport;
use super::change_rows::RowSource;
use crate::payload::{Fault, Release};

/// A bug of the tested release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct KnownBug {
    #[serde(skip)]
    title: &'static str,
    description: String,
    /// The first of upstream's releases that has the fix.
    fixed_in: Option<&'static str>,
    source: RowSource,
}

impl KnownBug {
    /// Returns the bugs that the table lists for `release`.
    pub(in crate::gate) fn listed(release: &Release) -> Vec<KnownBug> {
        let faults = Fault::ALL.into_iter();
        faults
            .filter(|fault| release.has_fault(*fault))
            .map(|fault| KnownBug::new(fault, release.name, RowSource::Upstream))
            .collect()
    }

    /// Describes a bug that a check has found.
    pub(in crate::gate) fn seen(fault: Fault) -> KnownBug {
        KnownBug::new(fault, "the release", RowSource::ThisRun)
    }

    fn new(fault: Fault, subject: &str, source: RowSource) -> KnownBug {
        KnownBug {
            title: fault.title(),
            description: format!("{subject} {}", fault.description()),
            fixed_in: fault.first_fixed_release(),
            source,
        }
    }
}

impl TargetReport {
    /// Lists the known bugs in one line, if there are any.
    pub(crate) fn describe_known_bugs(&self) -> Option<String> {
        if self.known_bugs.is_empty() {
            return None;
        }
        let mut items = Vec::new();
        for KnownBug {
            title, fixed_in, ..
        } in &self.known_bugs
        {
            items.push(match fixed_in {
                Some(release) => format!("{title} (fixed in {release})"),
                None => (*title).to_owned(),
            });
        }
        Some(items.join(", "))
    }
}
