//! The user's own op-conductor settings, and which of them the gate passes to a release.

mod parse;
mod precedence;
mod release_settings;

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::Serialize;

pub(crate) use self::parse::SettingsError;
use self::parse::{Setting, Value};
use self::precedence::{Role, assign_roles, count_servers, find_used};
use self::release_settings::{BOOTSTRAP, DEFAULTS, parse_number};
pub(super) use self::release_settings::{Phase, ReleaseSettings};
use super::RPC_PORT;
use super::interface::conductor_help::FlagVariables;
use super::interface::{Change, ChangeKind, ChangeStatus, is_removed_upstream};
use crate::host::SWITCHES;

/// The prefix of op-conductor's environment variables.
const VARIABLE_PREFIX: &str = "OP_CONDUCTOR_";

/// Flags that the gate sets itself, because they describe the test network or the log that it reads.
const RESERVED_FLAGS: [&str; 13] = [
    "consensus.addr",
    "consensus.advertised",
    "consensus.port",
    "execution.rpc",
    "log.color",
    "log.format",
    "log.level",
    "node.rpc",
    SERVER_ID_FLAG,
    "raft.storage.dir",
    ROLLUP_CONFIG_FLAG,
    "rpc.addr",
    "rpc.port",
];

const SERVER_ID_FLAG: &str = "raft.server.id";

/// The setting whose value is a word, and yet no name of a host, a file or a chain.
const ENUMERATED_SETTING: &str = "HEALTHCHECK_EXECUTION_P2P_CHECK_API";

/// The beginnings of flags that no other program of a sequencer has.
const OWN_FLAG_PREFIXES: [&str; 3] = ["--raft.", "--healthcheck.", "--consensus."];

/// The flags that select the chain. op-node has them too, and op-conductor is dropping them.
/// (op-conductor/flags/deprecated.go)
const CHAIN_FLAGS: [&str; 2] = [NETWORK_FLAG, ROLLUP_CONFIG_FLAG];
const NETWORK_FLAG: &str = "network";
const ROLLUP_CONFIG_FLAG: &str = "rollup.config";

/// The flags that urfave/cli adds to every program. They have no variables, so a variable such as
/// `OP_CONDUCTOR_VERSION` is the user's own.
const BUILT_IN_FLAGS: [&str; 2] = ["help", "version"];

/// Endings of the Raft settings that take a duration or a number. (op-conductor/flags/flags.go)
const NUMERIC_SUFFIXES: [&str; 4] = ["_TIMEOUT", "_INTERVAL", "_THRESHOLD", "_LOGS"];

/// Endings of the health check's settings that take a whole number.
const COUNT_SUFFIXES: [&str; 4] = ["_INTERVAL", "_COUNT", "_LIMIT", "_SECONDS"];

/// Numbers that another setting requires. If the file refers to their value, the gate uses 1.
const REQUIRED_COUNTS: [&str; 3] = [
    "HEALTHCHECK_EXECUTION_P2P_MIN_PEER_COUNT",
    "HEALTHCHECK_ROLLUP_BOOST_PARTIAL_HEALTHINESS_TOLERANCE_INTERVAL_SECONDS",
    "HEALTHCHECK_ROLLUP_BOOST_PARTIAL_HEALTHINESS_TOLERANCE_LIMIT",
];

/// The user's rollup configuration and op-conductor settings.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    /// The content of the rollup configuration file.
    pub rollup: Option<Vec<u8>>,
    pub deployment: super::Deployment,
    /// Whether the user gave a settings file.
    has_file: bool,
    from_file: Vec<Setting>,
    /// The role of each setting in `from_file`.
    roles: Vec<Role>,
    /// The number of servers that the file describes.
    server_count: usize,
    other_lines: Vec<usize>,
    verbatim: Vec<VerbatimFlag>,
}

/// A flag that is passed to op-conductor unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VerbatimFlag {
    /// The name, without dashes.
    name: String,
    argument: String,
}

/// A text cannot be passed to op-conductor as a flag.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ParseFlagError {
    #[error("expected --name or --name=value")]
    Syntax,
    #[error("gate sets --{0} itself")]
    Reserved(String),
}

impl FromStr for VerbatimFlag {
    type Err = ParseFlagError;

    fn from_str(argument: &str) -> Result<VerbatimFlag, ParseFlagError> {
        let flag = argument
            .strip_prefix("--")
            .or(argument.strip_prefix('-'))
            .ok_or(ParseFlagError::Syntax)?;
        let name = flag.split_once('=').map_or(flag, |(name, _)| name);
        if name.is_empty() || name.contains(char::is_whitespace) {
            return Err(ParseFlagError::Syntax);
        }
        if RESERVED_FLAGS.contains(&name) {
            return Err(ParseFlagError::Reserved(name.to_owned()));
        }
        Ok(VerbatimFlag {
            name: name.to_owned(),
            argument: argument.to_owned(),
        })
    }
}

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
    pub(super) fn is_routine(self) -> bool {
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
pub(super) struct Interface<'a> {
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
pub(super) struct Selection {
    /// The settings for each release of the job.
    pub releases: Vec<ReleaseSettings>,
    /// The flags that are set for at least one release. Verbatim flags are listed without their
    /// values, which may be secrets.
    pub applied: Vec<String>,
    pub ignored: Vec<IgnoredSetting>,
    pub warnings: Vec<String>,
    /// The settings that differ between the servers. The user can accept these warnings.
    pub differences: Vec<Change>,
    /// The variables that are meant for the tested release, but that it does not read.
    pub unread_variables: Vec<Change>,
}

impl Settings {
    /// Parses the text of a settings file.
    pub(crate) fn new(
        rollup: Option<Vec<u8>>,
        text: &str,
        verbatim: Vec<VerbatimFlag>,
    ) -> Result<Settings, SettingsError> {
        let file = parse::parse(text)?;
        if let Some(setting) = file
            .settings
            .iter()
            .find(|setting| has_invalid_value(setting))
        {
            return Err(SettingsError::InvalidValue {
                line: setting.line,
                name: setting.name.clone(),
            });
        }
        if let Some(line) = file.unread_line {
            return Err(SettingsError::UnreadSetting { line });
        }
        let server_count = count_servers(&file);
        Ok(Settings {
            rollup,
            deployment: super::Deployment::default(),
            has_file: !text.is_empty(),
            roles: assign_roles(&file.settings, server_count),
            server_count,
            from_file: file.settings,
            other_lines: file.other_lines,
            verbatim,
        })
    }

    /// Returns the numbers of the file's lines that contain no op-conductor setting.
    pub(super) fn other_lines(&self) -> &[usize] {
        &self.other_lines
    }

    /// Returns the names of the user's flags and of those that the gate always sets, without dashes.
    pub(super) fn flag_names(&self) -> Vec<&str> {
        let mut names = RESERVED_FLAGS.to_vec();
        names.extend(DEFAULTS.map(|(flag, _)| flag));
        names.extend(self.verbatim.iter().map(|flag| flag.name.as_str()));
        for setting in &self.from_file {
            names.extend(setting.name.strip_prefix("--"));
        }
        if self.mentions(NETWORK_FLAG) {
            names.push(NETWORK_FLAG);
        }
        names
    }

    /// Decides which settings each of the `releases` receives. They are in the order of the upgrade.
    pub(super) fn select(&self, releases: &[Interface<'_>]) -> Selection {
        let mut selection = Selection {
            releases: vec![ReleaseSettings::default(); releases.len()],
            ..Selection::default()
        };
        self.select_from_file(&mut selection, releases);
        self.select_verbatim(&mut selection, releases);
        self.select_chain(&mut selection, releases);
        selection.differences = self.find_differences(releases);
        selection.unread_variables = self.find_unread_variables(releases);
        if self.has_file && self.from_file.is_empty() {
            let warning = "the settings file contains no flag and no variable of op-conductor";
            selection.warnings.push(warning.to_owned());
        }
        let needs_url = |release: &ReleaseSettings| release.is_enabled("rollup-boost.next-enabled");
        if selection.releases.iter().any(needs_url)
            && !self.mentions("--rollup-boost.next-healthcheck-url")
        {
            let warning = "--rollup-boost.next-enabled requires --rollup-boost.next-healthcheck-url, \
                           which only gate has set";
            selection.warnings.push(warning.to_owned());
        }
        for setting in &self.from_file {
            selection
                .warnings
                .extend(self.find_warning(setting, releases));
        }
        selection
    }

    /// Adds each setting of the file to `selection`, as applied or ignored.
    fn select_from_file(&self, selection: &mut Selection, releases: &[Interface<'_>]) {
        for (index, setting) in self.from_file.iter().enumerate() {
            let value = match self.value_to_apply(index) {
                Ok(value) => value,
                Err(reason) => {
                    selection.ignore(&setting.name, reason);
                    continue;
                }
            };
            let assignment = format!("{}={value}", setting.name);
            for (release, interface) in releases.iter().enumerate() {
                let flag = interface.flag_of(setting);
                // A variable is passed even if the help omits it, as it would be in the deployment.
                let settings = &mut selection.releases[release];
                if !is_flag(setting) {
                    settings.variables.push(assignment.clone());
                } else if flag.is_some() {
                    settings.arguments.push(assignment.clone());
                }
                match flag {
                    Some(flag) => {
                        selection.apply(release, flag, value, format!("--{flag}={value}"));
                    }
                    None => selection.ignore(&setting.name, IgnoreReason::Unsupported),
                }
            }
        }
    }

    /// Adds each verbatim flag to `selection`, as applied or ignored.
    fn select_verbatim(&self, selection: &mut Selection, releases: &[Interface<'_>]) {
        for flag in &self.verbatim {
            let label = format!("--{}", flag.name);
            let value = flag
                .argument
                .split_once('=')
                .map_or("true", |(_, value)| value);
            // If no release is known to have the flag, a wrapper script may read it, so the newest
            // release receives it.
            let is_unlisted = releases
                .iter()
                .all(|release| !release.flags.contains(&flag.name));
            for (release, Interface { flags, .. }) in releases.iter().enumerate() {
                let is_newest_conductor = release + 1 == releases.len() && !flags.is_empty();
                if flags.contains(&flag.name) || (is_unlisted && is_newest_conductor) {
                    selection.releases[release]
                        .arguments
                        .push(flag.argument.clone());
                    selection.apply(release, &flag.name, value, label.clone());
                } else {
                    selection.ignore(&label, IgnoreReason::Unsupported);
                }
            }
        }
    }

    /// Adds the settings that select the chain to `selection`, for releases that are dropping them.
    fn select_chain(&self, selection: &mut Selection, releases: &[Interface<'_>]) {
        let network = self.from_file.iter().enumerate().find(|(index, setting)| {
            canonical_name(&setting.name) == canonical_name(NETWORK_FLAG)
                && self.roles[*index] == Role::Chosen
        });
        for (index, release) in releases.iter().enumerate() {
            if self.rollup.is_some() && !release.flags.contains(ROLLUP_CONFIG_FLAG) {
                selection.ignore("--rollup-config", IgnoreReason::Unsupported);
            }
            // A release may define a deprecated flag only to exit on it, which only a start shows.
            if release.hidden_flags.contains(NETWORK_FLAG)
                && let Some((_, setting)) = network
                && let Value::Literal(value) = &setting.value
            {
                let assignment = format!("{}={value}", setting.name);
                let settings = &mut selection.releases[index];
                if is_flag(setting) {
                    settings.arguments.push(assignment);
                } else {
                    settings.variables.push(assignment);
                }
            }
        }
    }

    /// Describes each tested setting for which some server has another value.
    fn find_differences(&self, releases: &[Interface<'_>]) -> Vec<Change> {
        let mut differences = Vec::new();
        for (index, setting) in self.from_file.iter().enumerate() {
            let flag = releases
                .iter()
                .rev()
                .find_map(|release| release.flag_of(setting));
            let (Some(flag), Ok(tested)) = (flag, self.value_to_apply(index)) else {
                continue;
            };
            if differs_by_nature(flag) {
                continue;
            }
            let mut untested = Vec::new();
            for (other, role) in self.from_file.iter().zip(&self.roles) {
                if *role == (Role::Different { chosen: index })
                    && let Ok(value) = testable_value(other)
                {
                    untested.push(format!("{value} (line {})", other.line));
                }
            }
            if !untested.is_empty() {
                let description = format!(
                    "the servers in the settings differ in --{flag}, and gate tests {tested} \
                     (line {}) but not {}",
                    setting.line,
                    untested.join(" or ")
                );
                differences.push(Change::new(ChangeKind::Setting, flag, description));
            }
        }
        differences
    }

    /// Returns whether a flag of the file is certainly meant for op-conductor.
    fn is_conductor_flag(&self, setting: &Setting, releases: &[Interface<'_>]) -> bool {
        if is_known_flag(setting, releases) {
            return true;
        }
        // If the file has no flag of another program, the chain's flags cannot be op-node's.
        let mut flags = self.from_file.iter().filter(|other| is_flag(other));
        is_chain_flag(&setting.name)
            && flags.all(|flag| is_chain_flag(&flag.name) || is_known_flag(flag, releases))
    }

    /// Returns the first flag of the file that is certainly op-conductor's, and that `release`, one
    /// of the job's `releases`, would exit on.
    pub(super) fn find_unsupported_flag(
        &self,
        release: Interface<'_>,
        releases: &[Interface<'_>],
    ) -> Option<&str> {
        let unsupported = self.from_file.iter().find(|setting| {
            is_flag(setting)
                && release.flag_of(setting).is_none()
                && self.is_conductor_flag(setting, releases)
                && !self.is_verbatim(&setting.name)
        });
        unsupported.map(|setting| setting.name.as_str())
    }

    /// Describes a flag that may belong to another program, or the variable of a flag that the
    /// newest release hides.
    fn find_warning(&self, setting: &Setting, releases: &[Interface<'_>]) -> Option<String> {
        let Setting { name, line, .. } = setting;
        let newest = releases
            .last()
            .filter(|release| !release.flags.is_empty())?;
        if self.is_verbatim(name) {
            return None;
        }
        if let Some(flag) = newest.flag_of(setting) {
            // The chain's flags are hidden because op-conductor no longer needs their values.
            let is_assumed =
                !is_flag(setting) && newest.hidden_flags.contains(flag) && !is_chain_flag(flag);
            return is_assumed.then(|| {
                format!(
                    "line {line} of the settings: the release hides --{flag}, and may no longer \
                     read {name}"
                )
            });
        }
        (is_flag(setting) && !self.is_conductor_flag(setting, releases)).then(|| {
            format!(
                "line {line} of the settings: the release has no flag {name}, and would exit on \
                 it unless it belongs to another program"
            )
        })
    }

    /// Returns one change for each variable of the file that the newest release ignores, although
    /// the old release reads it, or the newest has its flag. Any other variable may be the user's own.
    fn find_unread_variables(&self, releases: &[Interface<'_>]) -> Vec<Change> {
        let Some(newest) = releases.last() else {
            return Vec::new();
        };
        let mut changes = Vec::new();
        let mut seen_names = BTreeSet::new();
        for setting in &self.from_file {
            let Setting { name, line, .. } = setting;
            let has_effect = newest.flag_of(setting).is_some() || self.is_verbatim(name);
            if is_flag(setting) || has_effect || !seen_names.insert(name) {
                continue;
            }
            let has_flag = newest
                .flags
                .iter()
                .filter(|flag| !BUILT_IN_FLAGS.contains(&flag.as_str()))
                .any(|flag| canonical_name(flag) == canonical_name(name));
            let old_flag = releases.iter().find_map(|release| release.flag_of(setting));
            let status = match old_flag {
                _ if has_flag => ChangeStatus::Breaking,
                Some(flag) if is_removed_upstream(flag) => ChangeStatus::Upstream,
                Some(_) => ChangeStatus::Breaking,
                None => continue,
            };
            let description = format!(
                "line {line} of the settings: the release does not read {name}, which was renamed \
                 or removed, so the setting would have no effect"
            );
            changes.push(Change::new(ChangeKind::Variable, name, description).with_status(status));
        }
        changes
    }

    /// Returns the value of the file's setting at `index`, or the reason why no release receives
    /// the setting.
    fn value_to_apply(&self, index: usize) -> Result<&str, IgnoreReason> {
        let setting = &self.from_file[index];
        if self.conflicts_with_gate(setting) {
            return Err(IgnoreReason::SetByGate);
        }
        if self.is_verbatim(&setting.name) {
            return Err(IgnoreReason::Overridden);
        }
        match self.roles[index] {
            Role::Chosen => testable_value(setting),
            Role::Redundant => Err(IgnoreReason::Overridden),
            Role::Different { .. } => testable_value(setting).and(Err(IgnoreReason::Overridden)),
        }
    }

    /// Returns whether the gate sets `setting` itself, or something that it would collide with.
    fn conflicts_with_gate(&self, setting: &Setting) -> bool {
        let name = canonical_name(&setting.name);
        let is_reserved = RESERVED_FLAGS
            .iter()
            .any(|flag| canonical_name(flag) == name);
        let takes_rpc_port =
            name.ends_with("_PORT") && setting.value == Value::Literal(RPC_PORT.to_string());
        // A fork's time is invalid without the earlier forks, which only the user's configuration has.
        let needs_rollup_config = name.starts_with("OVERRIDE_") && self.rollup.is_none();
        is_reserved || takes_rpc_port || needs_rollup_config
    }

    /// Returns whether the user gives every server one of the `names`, which are a flag with its
    /// dashes and the flag's variables.
    ///
    /// Among several servers, a setting outside of them proves nothing, because some of them may not
    /// refer to it. Neither does a value from outside the file, because it may be unset.
    pub(super) fn sets_for_every_server(&self, names: &[&str]) -> bool {
        let is_verbatim = self
            .verbatim
            .iter()
            .any(|flag| names.contains(&format!("--{}", flag.name).as_str()));
        let indexes = (0..self.from_file.len())
            .filter(|&index| names.contains(&self.from_file[index].name.as_str()))
            .collect();
        let mut servers = BTreeSet::new();
        for index in find_used(&self.from_file, indexes, self.server_count) {
            let setting = &self.from_file[index];
            if matches!(&setting.value, Value::Literal(value) if !value.is_empty()) {
                servers.insert(setting.server);
            }
        }
        if self.server_count > 1 {
            servers.remove(&None);
        }
        is_verbatim || servers.len() >= self.server_count.max(1)
    }

    /// Returns whether the user sets the same option as `name` in any way.
    fn mentions(&self, name: &str) -> bool {
        let is_same = |setting: &Setting| canonical_name(&setting.name) == canonical_name(name);
        self.is_verbatim(name) || self.from_file.iter().any(is_same)
    }

    /// Returns whether a verbatim flag sets the same option as `name`.
    fn is_verbatim(&self, name: &str) -> bool {
        self.verbatim
            .iter()
            .any(|flag| canonical_name(&flag.name) == canonical_name(name))
    }
}

impl Selection {
    /// Returns whether the settings keep the gate from reading the metrics of a release.
    pub(super) fn hides_metrics(&self) -> bool {
        self.releases
            .iter()
            .any(|release| release.metrics_port().is_none())
    }

    /// Records that `flag` has this value in the release at this index, and lists `label` as applied.
    fn apply(&mut self, release: usize, flag: &str, value: &str, label: String) {
        self.releases[release]
            .values
            .insert(flag.to_owned(), value.to_owned());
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

fn is_flag(setting: &Setting) -> bool {
    setting.name.starts_with('-')
}

/// Returns whether `setting` is a variable without a value, which counts as unset.
fn is_empty_variable(setting: &Setting) -> bool {
    !is_flag(setting) && setting.value == Value::Literal(String::new())
}

/// Returns the value with which a release can be given `setting`, or the reason why there is none.
fn testable_value(setting: &Setting) -> Result<&str, IgnoreReason> {
    let name = canonical_name(&setting.name);
    let is_enumerated = name == ENUMERATED_SETTING;
    match &setting.value {
        Value::Literal(value) if value.is_empty() => Err(IgnoreReason::NoValue),
        Value::Literal(value) if is_plain_value(value) || is_enumerated => Ok(value),
        // Any other value could be the address of a production host.
        Value::Literal(_) => Err(IgnoreReason::PossibleAddress),
        Value::External if REQUIRED_COUNTS.contains(&name.as_str()) => Ok("1"),
        Value::External => Err(IgnoreReason::NoValue),
    }
}

/// Returns whether the servers of a cluster are expected to differ in a flag. Only one of them
/// bootstraps, and each may have its own id and ports.
fn differs_by_nature(flag: &str) -> bool {
    let name = canonical_name(flag);
    flag == BOOTSTRAP || name.ends_with("_ID") || name.ends_with("_PORT")
}

/// Returns whether a flag selects the chain, or overrides the time of one of its forks.
fn is_chain_flag(name: &str) -> bool {
    let name = name.trim_start_matches('-');
    CHAIN_FLAGS.contains(&name) || name.starts_with("override.")
}

/// Returns whether one of the `releases` has a flag, or its name fits only op-conductor.
fn is_known_flag(setting: &Setting, releases: &[Interface<'_>]) -> bool {
    OWN_FLAG_PREFIXES
        .iter()
        .any(|prefix| setting.name.starts_with(prefix))
        || releases
            .iter()
            .any(|release| release.flag_of(setting).is_some())
}

/// Returns the environment variable that usually sets `flag`. (op-service `FlagNameToEnvVarName`)
pub(super) fn variable_for_flag(flag: &str) -> String {
    format!("{VARIABLE_PREFIX}{}", canonical_name(flag))
}

/// Returns the name that a flag and its environment variable have in common, such as
/// `RAFT_TRAILING_LOGS`.
fn canonical_name(setting: &str) -> String {
    let name = setting.split_once('=').map_or(setting, |(name, _)| name);
    let name = name.strip_prefix(VARIABLE_PREFIX).unwrap_or(name);
    name.trim_start_matches('-')
        .to_ascii_uppercase()
        .replace(['.', '-'], "_")
}

/// Returns whether a setting of a known type has a value that no release can parse.
fn has_invalid_value(setting: &Setting) -> bool {
    let name = canonical_name(&setting.name);
    let has_type = |prefix: &str, suffixes: &[&str]| {
        name.starts_with(prefix) && suffixes.iter().any(|suffix| name.ends_with(suffix))
    };
    let Value::Literal(value) = &setting.value else {
        return false;
    };
    if is_empty_variable(setting) {
        false
    } else if has_type("RAFT_", &NUMERIC_SUFFIXES) {
        !is_plain_value(value)
    } else if has_type("HEALTHCHECK_", &COUNT_SUFFIXES) {
        parse_number(value).is_none()
    } else {
        is_switch(&setting.name) && !is_go_boolean(value)
    }
}

/// Returns whether a flag or a variable with this name is a boolean.
fn is_switch(name: &str) -> bool {
    let name = canonical_name(name);
    SWITCHES.iter().any(|switch| canonical_name(switch) == name)
}

/// Returns whether `value` is a number, a duration or a boolean in Go's syntax, and so cannot be an
/// address or a path.
fn is_plain_value(value: &str) -> bool {
    is_go_boolean(value) || parse_number(value).is_some() || is_go_duration(value)
}

fn is_go_boolean(value: &str) -> bool {
    parse_go_boolean(value).is_some()
}

/// (Go strconv.ParseBool)
fn parse_go_boolean(value: &str) -> Option<bool> {
    match value {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

/// Returns whether `text` is a sequence of decimal numbers with units, such as `1.5s` or `1m30s`.
/// Unlike Go, it rejects `0` without a unit. (Go time.ParseDuration)
fn is_go_duration(text: &str) -> bool {
    let mut rest = text.strip_prefix(['+', '-']).unwrap_or(text);
    while let Some(after_unit) = strip_number_and_unit(rest) {
        if after_unit.is_empty() {
            return true;
        }
        rest = after_unit;
    }
    false
}

/// Removes one component of a duration, such as `1.5s`, from the start of `text`.
fn strip_number_and_unit(text: &str) -> Option<&str> {
    // The first match counts, so `ms` must precede `m`. Go accepts two characters for "micro".
    const UNITS: [&str; 8] = ["ns", "us", "\u{b5}s", "\u{3bc}s", "ms", "s", "m", "h"];

    let unit_start = text.find(|c: char| !c.is_ascii_digit() && c != '.')?;
    let (number, after_number) = text.split_at(unit_start);
    if number.parse::<f64>().is_err() {
        return None;
    }
    UNITS
        .iter()
        .find_map(|unit| after_number.strip_prefix(unit))
}

#[cfg(test)]
mod tests;
