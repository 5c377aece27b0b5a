//! A finding: one problem that a check found, with its severity and location.
//!
//! An error means that a check could not run. A finding means that the check ran and something is
//! wrong.

use std::fmt;

use serde::Serialize;

use super::grouping::SharedMessage;
use super::{Category, FindingId};

/// How serious a finding is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Worth knowing, but no action is needed.
    Note,
    /// The state works, but not as the operator would expect.
    Warning,
    /// Raft or op-conductor would fail, or lose or fork data.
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

/// The location of a finding. Fields that do not apply are `None`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize)]
pub struct Location {
    /// The id of the server whose directory is affected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The affected file in that directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The page id, if the file is a bolt database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<u64>,
    /// The offset from the start of the file, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<u64>,
    /// The first affected Raft log index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_index: Option<u64>,
    /// The last affected Raft log index, inclusive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_index: Option<u64>,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        match (&self.node, &self.file) {
            (Some(node), Some(file)) => parts.push(format!("{node}/{file}")),
            (Some(name), None) | (None, Some(name)) => parts.push(name.clone()),
            (None, None) => {}
        }
        match (self.first_index, self.last_index) {
            (Some(first), Some(last)) if first != last => {
                parts.push(format!("index {first}..{last}"));
            }
            (Some(first), _) => parts.push(format!("index {first}")),
            _ => {}
        }
        f.write_str(&parts.join(", "))
    }
}

/// A problem or an unusual condition that a check found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The stable id, such as `BOLT-017`, which [`explain::find`](super::explain::find) describes.
    pub id: &'static str,
    /// How serious the finding is.
    pub severity: Severity,
    /// Where the problem was found.
    pub place: Location,
    /// The problem, in one sentence.
    pub message: String,
    /// The number of findings at adjacent indexes that were merged into this one.
    #[serde(skip_serializing_if = "is_one")]
    pub count: u64,
    /// The suggested fix, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// The form of `message` for text output in which several servers have this finding. A message
    /// needs one only if it names its server, or has details that differ between servers.
    #[serde(skip)]
    pub(crate) shared: Option<Box<SharedMessage>>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_one(count: &u64) -> bool {
    *count == 1
}

impl Finding {
    /// Creates a finding that has no location and no hint.
    pub fn new(id: &'static str, severity: Severity, message: impl Into<String>) -> Finding {
        Finding {
            id,
            severity,
            place: Location::default(),
            message: message.into(),
            count: 1,
            hint: None,
            shared: None,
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

    /// Returns whether the finding is an error in the pages or the entries of a database.
    pub(crate) fn is_corrupt_database(&self) -> bool {
        self.is_error_that(|id| id.is_about_pages() || id.category() == Category::RaftStore)
    }

    /// Sets the id of the affected server.
    #[must_use]
    pub(crate) fn in_node(mut self, node: &str) -> Finding {
        self.place.node = Some(node.to_owned());
        self
    }

    /// Sets the affected file.
    #[must_use]
    pub(crate) fn in_file(mut self, file: &str) -> Finding {
        self.place.file = Some(file.to_owned());
        self
    }

    /// Sets the affected log index.
    #[must_use]
    pub(crate) fn at_index(self, index: u64) -> Finding {
        self.at_indexes(index, index)
    }

    /// Sets the inclusive range of affected log indexes.
    #[must_use]
    pub(crate) fn at_indexes(mut self, first: u64, last: u64) -> Finding {
        self.place.first_index = Some(first);
        self.place.last_index = Some(last);
        self
    }

    /// Sets the form of the message that several servers can share.
    #[must_use]
    pub(crate) fn shared_as(mut self, shared: Option<SharedMessage>) -> Finding {
        self.shared = shared.map(Box::new);
        self
    }

    /// Appends `suffix` to both forms of the message.
    #[must_use]
    pub(crate) fn with_suffix(mut self, suffix: &str) -> Finding {
        self.message += suffix;
        if let Some(shared) = &mut self.shared {
            shared.statement += suffix;
        }
        self
    }

    /// Sets the suggested fix.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Finding {
        self.hint = Some(hint.into());
        self
    }
}

/// Sorts findings by descending severity, and then by id and location.
pub(crate) fn sort_by_severity(findings: &mut [Finding]) {
    findings.sort_by(|a, b| {
        b.severity
            .cmp(&a.severity)
            .then(a.id.cmp(b.id))
            .then_with(|| a.place.cmp(&b.place))
    });
}

/// Returns whether `--allow` lists the safety check `id`.
pub(crate) fn is_allowed(allowed_ids: &[String], id: &str) -> bool {
    let mut allowed_ids = allowed_ids.iter();
    allowed_ids.any(|allowed| allowed.eq_ignore_ascii_case(id))
}

/// Applies `--allow`, and returns the ids of the findings that still block the operation.
///
/// `is_blocking` selects the findings that block. Those whose id is in `allowed_ids` are downgraded
/// to warnings instead. Afterwards `findings` is sorted by severity.
pub(crate) fn apply_allow_list(
    findings: &mut [Finding],
    allowed_ids: &[String],
    is_blocking: fn(&Finding) -> bool,
) -> Vec<&'static str> {
    let mut blocking_ids = Vec::new();
    for finding in findings.iter_mut().filter(|finding| is_blocking(finding)) {
        if is_allowed(allowed_ids, finding.id) {
            finding.severity = Severity::Warning;
        } else {
            blocking_ids.push(finding.id);
        }
    }
    sort_by_severity(findings);

    blocking_ids.sort_unstable();
    blocking_ids.dedup();
    blocking_ids
}
