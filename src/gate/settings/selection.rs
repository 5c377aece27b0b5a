//! Gives each release of a job its settings, and finds the settings that a release would not honor.
//!
//! A flag that the release's `--help` omits is tried, and is reported as hidden if the release
//! accepts it. A flag that the release rejects fails the check `boot`, and no `--accept` excuses
//! it.
//!
//! An `OP_CONDUCTOR_` variable that the release does not read fails the run, unless `unread:NAME`
//! is accepted. The variables of op-conductor-init, of Kubernetes services, and of flags that
//! upstream has removed are exempt.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;

use super::names::{NETWORK_FLAG, ROLLUP_CONFIG_FLAG, option_name, usual_flag};
use super::parse::Setting;
use super::precedence::have_same_value;
use super::values::{is_plain_value, may_be_address};
use super::{ReleaseSettings, Settings, is_empty_variable, is_unset};
use crate::gate::interface::conductor_help::FlagVariables;
use crate::gate::interface::{Change, ChangeKind, ChangeStatus};
use crate::payload::{Flag, Role, ValueType};

/// The reason why a setting is not passed to a release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum IgnoreReason {
    SetByGate,
    #[serde(rename = "not-raft-tuning")]
    PossibleAddress,
    NoValue,
    Overridden,
    Unsupported,
}

impl IgnoreReason {
    /// Returns whether another value is tested in place of the setting.
    pub(crate) fn is_routine(self) -> bool {
        matches!(self, IgnoreReason::SetByGate | IgnoreReason::Overridden)
    }
}

impl fmt::Display for IgnoreReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            IgnoreReason::SetByGate => "gate uses its own value",
            IgnoreReason::PossibleAddress => "may be an address, a path or an identity",
            IgnoreReason::NoValue => "the file does not contain the value",
            IgnoreReason::Overridden => "another setting takes precedence",
            IgnoreReason::Unsupported => "a tested release does not read it",
        })
    }
}

/// A setting that at least one release of a job did not receive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct IgnoredSetting {
    pub name: String,
    pub reason: IgnoreReason,
}

/// The flags and environment variables that a release reads. Raft alone has none.
#[derive(Debug, Clone, Copy)]
pub(in crate::gate) struct Interface<'a> {
    /// The names of the flags, without dashes.
    pub flags: &'a BTreeSet<String>,
    /// The part of `flags` that the help does not list.
    pub hidden_flags: &'a BTreeSet<String>,
    pub variables: &'a FlagVariables,
}

impl Interface<'_> {
    /// Returns the flag that `setting` sets in this release.
    fn flag_of(&self, setting: &Setting) -> Option<&String> {
        match setting.name.strip_prefix("--") {
            Some(flag) => self.flags.get(flag),
            None => self.variables.get(&setting.name),
        }
    }
}

/// The settings that one job applies and ignores.
#[derive(Debug, Default)]
pub(in crate::gate) struct Selection {
    /// The settings for each release of the job.
    pub releases: Vec<ReleaseSettings>,
    /// The flags that are set for at least one release. A value that may be a secret is left out.
    pub applied: Vec<String>,
    pub ignored: Vec<IgnoredSetting>,
    pub warnings: Vec<String>,
    /// The settings that would have no effect on the tested release.
    pub unread: Vec<Change>,
}

/// Decides what each of a job's `releases` receives of its `settings`. Both are in the order of the
/// upgrade. While the releases are unknown, only the settings that none would get are listed.
pub(in crate::gate) fn select(settings: &[&Settings], releases: &[Interface<'_>]) -> Selection {
    let mut selection = Selection {
        releases: vec![ReleaseSettings::default(); releases.len()],
        ..Selection::default()
    };
    for (index, own) in settings.iter().enumerate() {
        own.list_ignored(&mut selection);
        if index < releases.len() {
            own.select_for(&mut selection, index, releases);
        }
    }
    selection
}

impl Settings {
    /// Lists the settings that no release gets.
    fn list_ignored(&self, selection: &mut Selection) {
        for option in &self.options {
            if let Err(reason) = self.value_to_apply(&option.chosen) {
                selection.ignore(&option.chosen.name, reason);
            }
            for other in option.effective.iter().chain(&option.overridden) {
                if other.name != option.chosen.name || !have_same_value(other, &option.chosen) {
                    let reason = self.value_to_apply(other).err();
                    selection.ignore(&other.name, reason.unwrap_or(IgnoreReason::Overridden));
                }
            }
        }
    }

    /// Gives these settings to the release at `index` of the job's `releases`.
    fn select_for(&self, selection: &mut Selection, index: usize, releases: &[Interface<'_>]) {
        let release = releases[index];
        for option in &self.options {
            if let Ok(value) = self.value_to_apply(&option.chosen) {
                selection.add_from_file(&option.chosen, value, index, release);
            }
        }
        self.select_verbatim(selection, index, releases);
        self.select_chain(selection, index, release);
        self.select_log_values(&mut selection.releases[index], release);
        if is_newest_conductor(index, releases) {
            self.check_variables(selection, release, releases);
        }
    }

    /// Returns the flags of the file on which the release at `index` of the job's `releases` would exit.
    pub(in crate::gate) fn find_rejected_flags(
        &self,
        index: usize,
        releases: &[Interface<'_>],
    ) -> Vec<&str> {
        let is_newest = index + 1 == releases.len();
        let mut rejected = Vec::new();
        for setting in self.all_settings().filter(|setting| setting.is_flag()) {
            // With a verbatim flag, the user says that the flag is only for the new release, or that a
            // wrapper script reads it.
            let is_unlisted = releases
                .iter()
                .all(|release| release.flag_of(setting).is_none());
            let is_excused = (!is_newest || is_unlisted)
                && self
                    .verbatim
                    .iter()
                    .any(|flag| flag.name == usual_flag(&setting.name));
            let name = setting.name.as_str();
            if releases[index].flag_of(setting).is_none()
                && !is_excused
                && !rejected.contains(&name)
            {
                rejected.push(name);
            }
        }
        rejected
    }

    /// Adds each verbatim flag to `selection`, as applied to the release at `index` or as ignored.
    fn select_verbatim(&self, selection: &mut Selection, index: usize, releases: &[Interface<'_>]) {
        let is_newest = is_newest_conductor(index, releases);
        for flag in &self.verbatim {
            let label = format!("--{}", flag.name);
            // If no release is known to have the flag, a wrapper script may read it, so the newest
            // release receives it.
            let is_unlisted = releases
                .iter()
                .all(|release| !release.flags.contains(&flag.name));
            if releases[index].flags.contains(&flag.name) || (is_unlisted && is_newest) {
                let settings = &mut selection.releases[index];
                settings.arguments.push(flag.argument.clone());
                settings
                    .values
                    .insert(flag.name.clone(), flag.value().to_owned());
                selection.list_as_applied(label);
                continue;
            }
            selection.ignore(&label, IgnoreReason::Unsupported);
            if is_newest {
                let description = format!(
                    "only the old release got --conductor-flag={label}, because the new release \
                     would exit on it"
                );
                let change = Change::new(ChangeKind::Unread, &flag.name, description);
                selection.unread.push(change);
            }
        }
    }

    /// Adds the settings that select the chain to `selection`, for the `release` at `index`.
    fn select_chain(&self, selection: &mut Selection, index: usize, release: Interface<'_>) {
        selection.releases[index].lacks_rollup_config = self.lacks_rollup_config();
        if self.rollup.is_some() && !release.flags.contains(ROLLUP_CONFIG_FLAG) {
            selection.ignore("--rollup-config", IgnoreReason::Unsupported);
        }
        // A release may define a deprecated flag only to exit on it, which only a start shows.
        if release.hidden_flags.contains(NETWORK_FLAG)
            && let Some(network) = self.find_option(NETWORK_FLAG)
            && let Some(value) = network.chosen.value.literal()
        {
            selection.releases[index].pass(&network.chosen, value);
        }
    }

    /// Lets `release` parse the file's values for the log, and exit on an invalid one. The gate's own
    /// values follow, and take effect.
    fn select_log_values(&self, settings: &mut ReleaseSettings, release: Interface<'_>) {
        let mut arguments = BTreeSet::new();
        for setting in self.all_settings() {
            if let Some(flag) = release.flag_of(setting)
                && Flag::find(flag).is_some_and(|flag| flag.role == Role::Overridden)
                && let Some(value) = setting.value.literal()
                && !is_empty_variable(setting)
            {
                arguments.insert(format!("--{flag}={value}"));
            }
        }
        settings.arguments.extend(arguments);
    }

    /// Adds a change for each variable of the file that the `newest` of the `releases` does not read,
    /// and a warning for each that it may not read.
    fn check_variables(
        &self,
        selection: &mut Selection,
        newest: Interface<'_>,
        releases: &[Interface<'_>],
    ) {
        let mut seen_names = BTreeSet::new();
        for setting in self.all_settings() {
            let Setting { name, line, .. } = setting;
            if setting.is_flag() || !seen_names.insert(name) {
                continue;
            }
            match newest.flag_of(setting) {
                None => selection
                    .unread
                    .push(describe_unread(setting, newest, releases)),
                // Upstream hides a deprecated flag because op-conductor no longer needs its value.
                Some(flag) if newest.hidden_flags.contains(flag) && !is_deprecated(flag) => {
                    selection.warnings.push(format!(
                        "line {line} of the settings: the release hides --{flag}, and may no \
                         longer read {name}"
                    ));
                }
                Some(_) => {}
            }
        }
    }
}

/// Returns whether the release at `index` is the last of the `releases`, and not Raft alone.
fn is_newest_conductor(index: usize, releases: &[Interface<'_>]) -> bool {
    index + 1 == releases.len() && !releases[index].flags.is_empty()
}

/// Returns the change for a variable that the `newest` of the `releases` does not read.
fn describe_unread(setting: &Setting, newest: Interface<'_>, releases: &[Interface<'_>]) -> Change {
    let Setting { name, line, .. } = setting;
    let old_flag = releases.iter().find_map(|release| release.flag_of(setting));
    let flag = old_flag.cloned().unwrap_or_else(|| usual_flag(name));
    let replacement = newest
        .variables
        .iter()
        .find(|(_, other)| option_name(other) == option_name(&flag));

    let mut description = format!(
        "line {line} of the settings: the release does not read {name}, so the setting would have \
         no effect"
    );
    if let Some((variable, flag)) = replacement {
        description += &format!(". The variable of --{flag} is {variable}");
    }
    let change = Change::new(ChangeKind::Unread, name, description);
    if replacement.is_none() && Flag::find(&flag).is_some_and(Flag::is_removed) {
        change.with_status(ChangeStatus::Upstream)
    } else {
        change
    }
}

fn is_deprecated(flag: &str) -> bool {
    Flag::find(flag).is_some_and(|flag| flag.deprecated_in.is_some())
}

impl ReleaseSettings {
    /// Passes `setting` in its own form, as a flag or as a variable.
    fn pass(&mut self, setting: &Setting, value: &str) {
        let assignment = format!("{}={value}", setting.name);
        if setting.is_flag() {
            self.arguments.push(assignment);
        } else {
            self.variables.push(assignment);
        }
    }
}

impl Selection {
    /// Returns whether the settings keep the gate from reading the metrics of a release.
    pub(in crate::gate) fn hides_metrics(&self) -> bool {
        self.releases
            .iter()
            .any(|release| release.metrics_port().is_none())
    }

    /// Gives a setting of the file, with this `value`, to the `release` at `index` if it reads it.
    fn add_from_file(
        &mut self,
        setting: &Setting,
        value: &str,
        index: usize,
        release: Interface<'_>,
    ) {
        let settings = &mut self.releases[index];
        let Some(flag) = release.flag_of(setting) else {
            // A wrapper script may read the variable. Any other value may be a secret.
            if !setting.is_flag() && is_plain_value(value) {
                settings.pass(setting, value);
            }
            self.ignore(&setting.name, IgnoreReason::Unsupported);
            return;
        };
        settings.pass(setting, value);
        let known_flag = Flag::find(flag);
        // The gate must not supply a required flag that the user has emptied.
        if is_unset(setting) && !known_flag.is_some_and(Flag::is_always_required) {
            self.list_as_applied(format!("--{flag}="));
            return;
        }
        let value = if is_empty_variable(setting) && !is_unset(setting) {
            "false"
        } else {
            value
        };
        settings.values.insert(flag.clone(), value.to_owned());
        // A word for one of upstream's own flags, such as the name of an API, is no secret.
        let is_known_word = known_flag.is_some_and(|flag| flag.value_type == ValueType::Text)
            && !may_be_address(value);
        if value.is_empty() || is_plain_value(value) || is_known_word {
            self.list_as_applied(format!("--{flag}={value}"));
        } else {
            self.list_as_applied(format!("--{flag}"));
        }
    }

    fn list_as_applied(&mut self, label: String) {
        if !self.applied.contains(&label) {
            self.applied.push(label);
        }
    }

    /// Lists a setting as ignored, with the reason.
    fn ignore(&mut self, name: &str, reason: IgnoreReason) {
        let setting = IgnoredSetting {
            name: name.to_owned(),
            reason,
        };
        if !self.ignored.contains(&setting) {
            self.ignored.push(setting);
        }
    }
}
