//! The result word and the findings of `backup` and `restore`.
//!
//! A copy of state without an unsafe head is as good as its original. These commands therefore
//! mention that warning in one line, and leave the explanation to `generate` and `verify`.

use super::findings::findings_with_accepted_risks;
use super::text::ResultWord;
use crate::report::{Finding, FindingId, Severity};

/// The findings about copied state, divided for the text output.
pub(crate) struct CopyFindings {
    lacks_unsafe_head: bool,
    others: Vec<Finding>,
}

impl CopyFindings {
    pub(crate) fn new(findings: &[Finding]) -> CopyFindings {
        let mut others = findings.to_vec();
        // The warning names a server only if other servers do have a head.
        others
            .retain(|finding| !finding.is(FindingId::NoUnsafeHead) || finding.place.node.is_some());
        CopyFindings {
            lacks_unsafe_head: others.len() < findings.len(),
            others,
        }
    }

    pub(crate) fn result_word(&self) -> ResultWord {
        if self
            .others
            .iter()
            .any(|finding| finding.severity > Severity::Note)
        {
            ResultWord::Warning
        } else {
            ResultWord::Ok
        }
    }

    /// Returns the line about a missing unsafe head, or an empty string.
    pub(crate) fn head_note(&self) -> &'static str {
        if self.lacks_unsafe_head {
            "The state has no unsafe head (PAY-002). `verify` shows how to start sequencing.\n"
        } else {
            ""
        }
    }

    /// Renders all other findings. The risks that `allowed_ids` accept come first.
    pub(crate) fn details(&self, allowed_ids: &[String]) -> String {
        findings_with_accepted_risks(&self.others, allowed_ids)
    }
}
