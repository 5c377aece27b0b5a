//! The properties that the fuzz targets check. Each public function is one target.

pub(crate) mod backup;
pub(crate) mod bolt;
pub(crate) mod members;
pub(crate) mod payload;
pub(crate) mod raft;
pub(crate) mod recover;
pub(crate) mod state;

use std::fmt::Display;

use op_conductor_init::report::{Finding, explain};

/// Asserts that an error or a problem can be formatted, and has a message.
fn assert_has_message(error: &impl Display) {
    assert!(!error.to_string().is_empty());
}

/// Asserts that the error catalog has an entry for each finding.
fn assert_documented(findings: &[Finding]) {
    for finding in findings {
        assert!(explain::find(finding.id).is_some(), "{finding:?}");
    }
}
