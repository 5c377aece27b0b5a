//! The name by which a user accepts a change.

use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};

/// The subject of a change that the user can accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gate) enum ChangeKind {
    Flag,
    Default,
    Variable,
    Metric,
    Label,
    Key,
    /// The tested release lacks a method or a behavior that only some releases have.
    Feature,
    /// A setting differs between the user's servers.
    Setting,
    /// The settings file does not contain something that op-conductor may get, or a required fix
    /// cannot be tested.
    Untested,
    /// The user's settings rely on a variable or a flag that the tested release does not read.
    Unread,
    Shutdown,
    /// The two images of an upgrade run as different users.
    User,
}

impl ChangeKind {
    pub(super) const ALL: [ChangeKind; 12] = [
        ChangeKind::Flag,
        ChangeKind::Default,
        ChangeKind::Variable,
        ChangeKind::Metric,
        ChangeKind::Label,
        ChangeKind::Key,
        ChangeKind::Feature,
        ChangeKind::Setting,
        ChangeKind::Untested,
        ChangeKind::Unread,
        ChangeKind::Shutdown,
        ChangeKind::User,
    ];

    /// Returns the first part of the name of such a change.
    pub(super) const fn prefix(self) -> &'static str {
        match self {
            ChangeKind::Flag => "flag",
            ChangeKind::Default => "default",
            ChangeKind::Variable => "env",
            ChangeKind::Metric => "metric",
            ChangeKind::Label => "label",
            ChangeKind::Key => "key",
            ChangeKind::Feature => "feature",
            ChangeKind::Setting => "setting",
            ChangeKind::Untested => "untested",
            ChangeKind::Unread => "unread",
            ChangeKind::Shutdown => "shutdown",
            ChangeKind::User => "user",
        }
    }

    /// Returns whether the name of such a change has a second part.
    pub(super) const fn has_subject(self) -> bool {
        !matches!(self, ChangeKind::Shutdown | ChangeKind::User)
    }
}

/// The name by which a user accepts a change, such as `flag:rpc.port`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeName {
    kind: ChangeKind,
    /// The flag without its dashes, the variable, the metric or the key. It may be empty.
    subject: String,
}

/// A value of `--accept` is not the name of a change.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected a name that gate has printed: flag:NAME, default:NAME, env:NAME, \
     metric:NAME, label:METRIC.NAME, key:METHOD.NAME, feature:NAME, setting:NAME, \
     untested:NAME, unread:NAME, shutdown or user"
)]
#[non_exhaustive]
pub struct ParseChangeNameError;

impl ChangeName {
    pub(in crate::gate) fn new(kind: ChangeKind, subject: &str) -> ChangeName {
        ChangeName {
            kind,
            subject: subject.trim_start_matches('-').to_owned(),
        }
    }

    pub(in crate::gate) fn kind(&self) -> ChangeKind {
        self.kind
    }

    pub(in crate::gate) fn subject(&self) -> &str {
        &self.subject
    }

    /// Returns whether this is the name of a change, in any letter case.
    pub(in crate::gate) fn is(&self, kind: ChangeKind, subject: &str) -> bool {
        self.kind == kind && self.subject.eq_ignore_ascii_case(subject)
    }

    /// Returns whether both names are the same, in any letter case.
    pub(in crate::gate) fn matches(&self, other: &ChangeName) -> bool {
        self.is(other.kind, &other.subject)
    }
}

impl FromStr for ChangeName {
    type Err = ParseChangeNameError;

    fn from_str(text: &str) -> Result<ChangeName, ParseChangeNameError> {
        let (prefix, subject) = text.split_once(':').unwrap_or((text, ""));
        let kind = ChangeKind::ALL
            .into_iter()
            .find(|kind| kind.prefix().eq_ignore_ascii_case(prefix.trim()))
            .ok_or(ParseChangeNameError)?;
        let name = ChangeName::new(kind, subject.trim());
        if name.subject.is_empty() == kind.has_subject() {
            return Err(ParseChangeNameError);
        }
        Ok(name)
    }
}

impl fmt::Display for ChangeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind.prefix())?;
        if !self.subject.is_empty() {
            write!(f, ":{}", self.subject)?;
        }
        Ok(())
    }
}

impl Serialize for ChangeName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
