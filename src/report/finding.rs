//! Findings and their report.
//!
//! An error means that we could not look; a finding means that we looked, and something is wrong.

use std::fmt;

use serde::Serialize;

use super::{Category, FindingId};

/// Number of findings of one file that are always kept. See [`Findings`] for what is kept beyond it.
const MAX_FINDINGS: usize = 200;

/// Severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Worth knowing; nothing to do.
    Note,
    /// Works, but not as people would expect.
    Warning,
    /// raft or op-conductor would fail, or lose or fork data.
    Error,
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Severity::Note => "note",
            Severity::Warning => "warning",
            Severity::Error => "error",
        })
    }
}

/// Place of a finding, as far as that is known.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize)]
pub struct Place {
    /// Id of the server in whose directory it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// File in that directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// Page of a bolt file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<u64>,
    /// Bytes from the start of the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<u64>,
    /// First raft index concerned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_index: Option<u64>,
    /// Last raft index concerned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_index: Option<u64>,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        match (&self.node, &self.file) {
            (Some(node), Some(file)) => parts.push(format!("{node}/{file}")),
            (Some(one), None) | (None, Some(one)) => parts.push(one.clone()),
            (None, None) => {}
        }
        match (self.first_index, self.last_index) {
            (Some(first), Some(last)) if first != last => {
                parts.push(format!("index {first}..{last}"))
            }
            (Some(first), _) => parts.push(format!("index {first}")),
            _ => {}
        }
        f.write_str(&parts.join(", "))
    }
}

/// One thing that is wrong or unusual.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Stable id, such as `BOLT-017`.
    pub id: &'static str,
    /// Its severity.
    pub severity: Severity,
    /// Where.
    pub place: Place,
    /// The problem, in one sentence.
    pub message: String,
    /// Number of findings that this one stands for, when adjacent ones were combined.
    #[serde(skip_serializing_if = "is_one")]
    pub count: u64,
    /// The next step, when there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_one(count: &u64) -> bool {
    *count == 1
}

impl Finding {
    /// A finding without a place or a hint yet.
    pub fn new(id: &'static str, severity: Severity, message: impl Into<String>) -> Finding {
        Finding {
            id,
            severity,
            place: Place::default(),
            message: message.into(),
            count: 1,
            hint: None,
        }
    }

    /// Creates a finding whose severity depends on the circumstances.
    pub(crate) fn with_severity(
        id: FindingId,
        severity: Severity,
        message: impl Into<String>,
    ) -> Finding {
        Finding::new(id.code(), severity, message)
    }

    /// Creates an error: Raft or op-conductor would fail, or lose or fork data.
    pub(crate) fn error(id: FindingId, message: impl Into<String>) -> Finding {
        Finding::with_severity(id, Severity::Error, message)
    }

    /// Creates a warning: the state works, but not as the operator would expect.
    pub(crate) fn warning(id: FindingId, message: impl Into<String>) -> Finding {
        Finding::with_severity(id, Severity::Warning, message)
    }

    /// Creates a note: worth knowing, but no action is needed.
    pub(crate) fn note(id: FindingId, message: impl Into<String>) -> Finding {
        Finding::with_severity(id, Severity::Note, message)
    }

    /// Returns the typed id, or `None` if a user of the library built the finding with a code of
    /// their own.
    pub(crate) fn kind(&self) -> Option<FindingId> {
        FindingId::from_code(self.id)
    }

    /// Returns whether the finding has this id.
    pub(crate) fn is(&self, id: FindingId) -> bool {
        self.id == id.code()
    }

    /// Returns whether the finding has one of these ids.
    pub(crate) fn is_any(&self, ids: &[FindingId]) -> bool {
        ids.iter().any(|id| self.is(*id))
    }

    /// Returns whether the finding belongs to this category.
    pub(crate) fn is_in(&self, category: Category) -> bool {
        self.kind().is_some_and(|id| id.category() == category)
    }

    /// Returns whether the finding is an error whose id has `property`, such as
    /// [`FindingId::prevents_start`].
    pub(crate) fn is_error_that(&self, property: fn(FindingId) -> bool) -> bool {
        self.severity == Severity::Error && self.kind().is_some_and(property)
    }

    /// This finding in the directory of `node`.
    #[doc(hidden)]
    #[must_use]
    pub fn in_node(mut self, node: &str) -> Finding {
        self.place.node = Some(node.to_owned());
        self
    }

    /// The same in `file`.
    #[doc(hidden)]
    #[must_use]
    pub fn in_file(mut self, file: &str) -> Finding {
        self.place.file = Some(file.to_owned());
        self
    }

    /// The same at a raft index.
    #[doc(hidden)]
    #[must_use]
    pub fn at_index(self, index: u64) -> Finding {
        self.at_indexes(index, index)
    }

    /// The same from one raft index to another.
    #[must_use]
    pub(crate) fn at_indexes(mut self, first: u64, last: u64) -> Finding {
        (self.place.first_index, self.place.last_index) = (Some(first), Some(last));
        self
    }

    /// The same with what to do next.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Finding {
        self.hint = Some(hint.into());
        self
    }
}

/// Sorts findings: the worst come first.
pub(crate) fn worst_first(findings: &mut [Finding]) {
    findings.sort_by(|a, b| (b.severity, a.id, &a.place).cmp(&(a.severity, b.id, &b.place)));
}

/// The one meaning of `--allow`: makes warnings of the findings that are allowed, and returns the ids of the others that refuse.
pub(crate) fn judge(
    findings: &mut [Finding],
    allow: &[String],
    refuses: fn(&Finding) -> bool,
) -> Vec<&'static str> {
    let mut refused = Vec::new();
    for finding in findings.iter_mut().filter(|finding| refuses(finding)) {
        match allow.iter().any(|id| id.eq_ignore_ascii_case(finding.id)) {
            true => finding.severity = Severity::Warning,
            false => refused.push(finding.id),
        }
    }
    worst_first(findings);
    refused.sort_unstable();
    refused.dedup();
    refused
}

/// Collects findings in bounded memory, and merges those of one kind at adjacent indexes.
///
/// Beyond the limit, most findings are only counted. The first one of each id and severity is always
/// kept, so that no kind of problem is hidden. So is the last error of each id, because a snapshot
/// can make the earlier ones harmless.
#[derive(Debug, Default)]
pub struct Findings {
    list: Vec<Finding>,
    /// The ids and severities that occur in `list`.
    kinds: Vec<(&'static str, Severity)>,
    /// The last error of each id that did not fit into `list`.
    last_errors: Vec<Finding>,
    omitted: u64,
    worst_omitted: Option<Severity>,
}

impl Findings {
    /// Extends a recent finding with this `id` to `index`, if it ends directly before that index.
    /// Returns whether there was one.
    #[inline]
    pub fn extend(&mut self, id: &str, index: u64) -> bool {
        self.extend_matching(index, |finding| finding.id == id)
    }

    #[inline]
    fn extend_matching(&mut self, index: u64, matches: impl Fn(&Finding) -> bool) -> bool {
        const RECENT_COUNT: usize = 8;
        let Some(previous) = index.checked_sub(1) else {
            return false;
        };
        let mut recent = self
            .list
            .iter_mut()
            .rev()
            .take(RECENT_COUNT)
            .chain(&mut self.last_errors);
        let Some(finding) =
            recent.find(|finding| finding.place.last_index == Some(previous) && matches(finding))
        else {
            return false;
        };
        finding.place.last_index = Some(index);
        finding.count += 1;
        true
    }

    /// Adds a finding.
    pub fn add(&mut self, finding: Finding) {
        let kind = (finding.id, finding.severity);
        if let Some(index) = finding.place.first_index
            && self.extend_matching(index, |known| (known.id, known.severity) == kind)
        {
            return;
        }

        if !self.kinds.contains(&kind) {
            self.kinds.push(kind);
            self.list.push(finding);
        } else if self.list.len() < MAX_FINDINGS {
            self.list.push(finding);
        } else if finding.severity != Severity::Error {
            self.omit(&finding);
        } else if let Some(last) = self
            .last_errors
            .iter_mut()
            .find(|last| last.id == finding.id)
        {
            let earlier = std::mem::replace(last, finding);
            self.omit(&earlier);
        } else {
            self.last_errors.push(finding);
        }
    }

    fn omit(&mut self, finding: &Finding) {
        self.omitted += finding.count;
        self.worst_omitted = self.worst_omitted.max(Some(finding.severity));
    }

    /// Returns the findings that were kept, followed by one that counts the others.
    pub fn finish(mut self) -> Vec<Finding> {
        self.list.append(&mut self.last_errors);
        if let Some(severity) = self.worst_omitted {
            let message = format!("{} more findings in this file are not shown", self.omitted);
            self.list.push(Finding::with_severity(
                FindingId::FindingsOmitted,
                severity,
                message,
            ));
        }
        self.list
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(id: &'static str, index: u64) -> Finding {
        Finding::new(id, Severity::Error, "wrong").at_index(index)
    }

    #[test]
    fn adjacent_findings_of_one_kind_become_one_with_a_count() {
        let mut findings = Findings::default();
        for index in 5..9 {
            findings.add(at("RAFT-002", index));
            findings.add(at("RAFT-003", index));
        }
        findings.add(at("RAFT-002", 20));
        let list = findings.finish();
        let seen: Vec<_> = list
            .iter()
            .map(|f| (f.id, f.place.first_index, f.place.last_index, f.count))
            .collect();
        assert_eq!(
            seen,
            [
                ("RAFT-002", Some(5), Some(8), 4),
                ("RAFT-003", Some(5), Some(8), 4),
                ("RAFT-002", Some(20), Some(20), 1)
            ]
        );
    }

    #[test]
    fn too_many_findings_are_counted() {
        let mut findings = Findings::default();
        (0..1000).for_each(|i| findings.add(at("RAFT-002", i * 2)));
        let list = findings.finish();
        assert_eq!(list.len(), MAX_FINDINGS + 2);
        assert_eq!(
            list[MAX_FINDINGS].place.first_index,
            Some(1998),
            "the last error is kept"
        );
        let omitted = &list[MAX_FINDINGS + 1];
        assert!(
            omitted.is(FindingId::FindingsOmitted) && omitted.message.contains("799"),
            "{omitted:?}"
        );
    }

    #[test]
    fn error_is_not_merged_into_an_adjacent_note() {
        let mut findings = Findings::default();
        findings.add(Finding::note(FindingId::LogGap, "").at_index(1));
        findings.add(Finding::error(FindingId::LogGap, "").at_index(2));
        let severities: Vec<_> = findings
            .finish()
            .iter()
            .map(|finding| finding.severity)
            .collect();
        assert_eq!(severities, [Severity::Note, Severity::Error]);
    }
}
