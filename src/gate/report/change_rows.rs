//! The list of what changes, for someone who must approve a release.
//!
//! It has two sources: what the run has seen, and what the table of releases knows about the
//! versions that the images report. A fork can report any version, so a row says which source it
//! has, and the table's flags are left out once the run has compared the real ones.

use std::collections::BTreeSet;

use serde::Serialize;

use super::TargetReport;
use crate::gate::interface::{Change, ChangeKind, ChangeStatus};
use crate::gate::settings::variable_for_flag;
use crate::payload::{Flag, ReleaseChange, ReleaseChangeKind};

/// The kinds of change that consist of a list of flags or metrics.
const LIST_KINDS: [ReleaseChangeKind; 5] = [
    ReleaseChangeKind::RemovedMetric,
    ReleaseChangeKind::RemovedFlag,
    ReleaseChangeKind::DeprecatedFlag,
    ReleaseChangeKind::AddedFlag,
    ReleaseChangeKind::AddedMetric,
];

/// The kind of a [`ChangeRow`]. An earlier variant deserves more attention.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RowKind {
    Breaking,
    Warning,
    /// The new settings differ from the old ones.
    Settings,
    /// A change that needs no acceptance, because upstream has made it or because it adds something.
    Routine(ReleaseChangeKind),
    Accepted,
    /// A default has changed, but the user's settings replace it.
    UnusedDefault,
    /// A label or a key is new.
    Addition,
}

impl RowKind {
    /// Returns the name of the kind in a table.
    pub(crate) const fn label(self) -> &'static str {
        match self {
            RowKind::Breaking => "Breaking change",
            RowKind::Warning => "Warning",
            RowKind::Settings => "Changed settings",
            RowKind::Routine(kind) => kind.label(),
            RowKind::Accepted => "Accepted change",
            RowKind::UnusedDefault => "Changed default",
            RowKind::Addition => "Addition",
        }
    }
}

/// How a change or a bug is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RowSource {
    ThisRun,
    /// The table of releases has the change, and the run has not confirmed all of it.
    Upstream,
}

impl RowSource {
    pub(crate) const fn label(self) -> &'static str {
        match self {
            RowSource::ThisRun => "this run",
            RowSource::Upstream => "upstream",
        }
    }
}

/// One change, or the same change of several flags or metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ChangeRow {
    pub(crate) kind: RowKind,
    pub(crate) source: RowSource,
    pub(crate) description: String,
    pub(crate) touches_settings: bool,
}

impl ChangeRow {
    /// Returns whether the row lists removed metrics that do not fail the run. They silence the
    /// user's alerts, which no setting shows.
    pub(crate) fn silences_alerts(&self) -> bool {
        self.kind == RowKind::Routine(ReleaseChangeKind::RemovedMetric)
    }

    /// Returns whether the user may have to change something before the upgrade.
    pub(crate) fn needs_attention(&self) -> bool {
        match self.kind {
            RowKind::Breaking | RowKind::Warning => true,
            RowKind::Routine(ReleaseChangeKind::FixedBug | ReleaseChangeKind::AddedFlag) => false,
            RowKind::Routine(_) => self.touches_settings || self.silences_alerts(),
            RowKind::Settings | RowKind::Accepted | RowKind::UnusedDefault | RowKind::Addition => {
                false
            }
        }
    }

    /// Describes the change in one line that begins with its kind in lower case.
    pub(crate) fn to_line(&self) -> String {
        format!("{}: {}", self.kind.label().to_lowercase(), self.description)
    }
}

impl TargetReport {
    /// Returns the changes that are known so far. Those that touch the user's settings come first.
    pub(crate) fn change_rows(&self) -> Vec<ChangeRow> {
        let mut rows = Vec::new();
        rows.extend(
            self.changes
                .iter()
                .filter_map(|change| self.own_row(change)),
        );
        if !self.setting_changes.is_empty() {
            rows.push(ChangeRow {
                kind: RowKind::Settings,
                source: RowSource::ThisRun,
                description: format!("{}.", self.setting_changes.join(", ")),
                touches_settings: true,
            });
        }
        for kind in LIST_KINDS {
            rows.extend(self.list_rows(kind));
        }
        for change in self.known_change_list() {
            if !LIST_KINDS.contains(&change.kind) {
                let kind = RowKind::Routine(change.kind);
                let description = change.description.clone();
                rows.push(self.new_row(kind, RowSource::Upstream, description, &change.names));
            }
        }
        rows.sort_by_key(|row| (!row.touches_settings, row.kind));
        rows
    }

    fn known_change_list(&self) -> &[ReleaseChange] {
        self.known_changes
            .as_ref()
            .map_or(&[], |known| &known.changes)
    }

    /// Returns the row of a change that the run has seen, unless the change belongs to a list or to
    /// what was not tested.
    fn own_row(&self, change: &Change) -> Option<ChangeRow> {
        if change.is_gap_of_test() || list_kind(change).is_some() {
            return None;
        }
        let kind = match change.status {
            ChangeStatus::Breaking => RowKind::Breaking,
            ChangeStatus::Warning => RowKind::Warning,
            ChangeStatus::Accepted => RowKind::Accepted,
            // Only the variable of a removed flag gets here.
            ChangeStatus::Upstream => RowKind::Routine(ReleaseChangeKind::RemovedFlag),
            ChangeStatus::Unaffected => RowKind::UnusedDefault,
            ChangeStatus::Added | ChangeStatus::Unconfirmed => RowKind::Addition,
        };
        let mut description = change.description.clone();
        if kind == RowKind::UnusedDefault {
            description += ", but your settings replace it";
        }
        let touches_settings = match change.name.kind() {
            ChangeKind::Unread => true,
            ChangeKind::Flag | ChangeKind::Variable => {
                self.find_setting(change.name.subject()).is_some()
            }
            _ => false,
        };
        Some(ChangeRow {
            kind,
            source: RowSource::ThisRun,
            description,
            touches_settings,
        })
    }

    /// Returns a row for the flags or metrics of `kind` that the settings use, and one for the others.
    fn list_rows(&self, kind: ReleaseChangeKind) -> Vec<ChangeRow> {
        let seen = self.seen_names(kind);
        let known = self.known_names(kind);
        let is_flag_list = !matches!(
            kind,
            ReleaseChangeKind::RemovedMetric | ReleaseChangeKind::AddedMetric
        );
        let mut names = seen.clone();
        if !(is_flag_list && self.flag_changes.is_some()) {
            let unseen = known.iter().filter(|name| !self.has_own_row(name));
            names.extend(unseen.cloned());
        }
        let (used, unused): (Vec<String>, Vec<String>) = names
            .into_iter()
            .partition(|name| is_flag_list && self.find_setting(name).is_some());

        let mut rows = Vec::new();
        for names in [used, unused].iter().filter(|names| !names.is_empty()) {
            let source = if names.iter().all(|name| seen.contains(name)) {
                RowSource::ThisRun
            } else {
                RowSource::Upstream
            };
            let is_guess = kind == ReleaseChangeKind::DeprecatedFlag
                && !names.iter().all(|name| is_deprecated_upstream(name));
            let description = if is_guess {
                format!(
                    "{}. The release accepts such a flag, but hides it from --help, so it may \
                     ignore the flag.",
                    names.join(", ")
                )
            } else {
                kind.describe(names)
            };
            let flags: &[String] = if is_flag_list { names } else { &[] };
            let mut row = self.new_row(RowKind::Routine(kind), source, description, flags);
            let can_break = is_flag_list && kind != ReleaseChangeKind::AddedFlag;
            if can_break && !row.touches_settings && self.has_settings() {
                row.description += " The tested settings use none of these.";
            }
            rows.push(row);
        }
        rows
    }

    /// Returns the flags, with their dashes, or the metrics of `kind` that the run has seen.
    fn seen_names(&self, kind: ReleaseChangeKind) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for change in &self.changes {
            if list_kind(change) == Some(kind) {
                let dashes = if change.name.kind() == ChangeKind::Flag {
                    "--"
                } else {
                    ""
                };
                names.insert(format!("{dashes}{}", change.name.subject()));
            }
        }
        let help = self.flag_changes.clone().unwrap_or_default();
        if kind == ReleaseChangeKind::AddedFlag {
            names.extend(help.added);
        } else if kind == ReleaseChangeKind::DeprecatedFlag {
            // A flag that was hidden before is no change, but still concerns those who use it.
            let used = self
                .hidden_flags
                .iter()
                .filter(|flag| self.find_setting(flag).is_some() && !help.added.contains(flag));
            names.extend(used.cloned());
            names.extend(help.hidden);
        }
        names
    }

    fn known_names(&self, kind: ReleaseChangeKind) -> BTreeSet<String> {
        let changes = self.known_change_list().iter();
        let of_kind = changes.filter(|change| change.kind == kind);
        of_kind.flat_map(|change| change.names.clone()).collect()
    }

    /// Returns whether the removal of the metric `name` is not part of a list, because the user has
    /// accepted it.
    fn has_own_row(&self, name: &str) -> bool {
        self.changes.iter().any(|change| {
            change.status == ChangeStatus::Accepted && change.name.is(ChangeKind::Metric, name)
        })
    }

    /// Creates a row that says which of the `flags` the user's settings use.
    fn new_row(
        &self,
        kind: RowKind,
        source: RowSource,
        description: String,
        flags: &[String],
    ) -> ChangeRow {
        let used = Vec::from_iter(flags.iter().filter_map(|flag| self.find_setting(flag)));
        let description = if used.is_empty() {
            description
        } else {
            format!("{description} Your settings use {}.", used.join(", "))
        };
        ChangeRow {
            kind,
            source,
            description,
            touches_settings: !used.is_empty(),
        }
    }

    /// Returns the user's setting for the same option as the flag or variable `name`.
    fn find_setting(&self, name: &str) -> Option<&str> {
        let variable = variable_for_flag(name);
        let mut settings = self.setting_names.iter();
        settings
            .find(|setting| variable_for_flag(setting) == variable)
            .map(String::as_str)
    }

    pub(crate) fn has_settings(&self) -> bool {
        !self.setting_names.is_empty()
    }
}

/// Returns whether upstream ignores `flag`, which has its dashes, in the releases that hide it.
fn is_deprecated_upstream(flag: &str) -> bool {
    Flag::find(flag.trim_start_matches('-')).is_some_and(|flag| flag.deprecated_in.is_some())
}

/// Returns the list to which a change belongs, if it is routine.
fn list_kind(change: &Change) -> Option<ReleaseChangeKind> {
    match (change.status, change.name.kind()) {
        (ChangeStatus::Upstream, ChangeKind::Flag) => Some(ReleaseChangeKind::RemovedFlag),
        (ChangeStatus::Upstream, ChangeKind::Metric) => Some(ReleaseChangeKind::RemovedMetric),
        (ChangeStatus::Added, ChangeKind::Metric) => Some(ReleaseChangeKind::AddedMetric),
        _ => None,
    }
}
