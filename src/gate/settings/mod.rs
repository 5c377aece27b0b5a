//! The user's own op-conductor settings, and which of them the gate passes to a release.

mod parse;

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::Serialize;

pub(crate) use self::parse::SettingsError;
use self::parse::{Setting, VARIABLE_PREFIX, Value};

/// Flags that the gate sets itself, because they describe the test network or would create a new
/// cluster.
const RESERVED_FLAGS: [&str; 17] = [
    "consensus.addr",
    "consensus.advertised",
    "consensus.port",
    "execution.rpc",
    "healthcheck.interval",
    "healthcheck.min-peer-count",
    "healthcheck.unsafe-interval",
    "log.format",
    "log.level",
    "node.rpc",
    "paused",
    "raft.bootstrap",
    "raft.server.id",
    "raft.storage.dir",
    "rollup.config",
    "rpc.addr",
    "rpc.port",
];

/// Endings of the Raft settings that take a duration or a number. (op-conductor/flags/flags.go)
const NUMERIC_SUFFIXES: [&str; 4] = ["_TIMEOUT", "_INTERVAL", "_THRESHOLD", "_LOGS"];

/// The user's rollup configuration and op-conductor settings.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    /// The content of the rollup configuration file.
    pub rollup: Option<Vec<u8>>,
    pub deployment: super::Deployment,
    from_file: Vec<Setting>,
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
    NotRaftTuning,
    NoValue,
    Overridden,
    Unsupported,
}

impl fmt::Display for IgnoreReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            IgnoreReason::SetByGate => "gate uses its own value",
            IgnoreReason::NotRaftTuning => {
                "not a Raft tuning setting; use --conductor-flag to pass one"
            }
            IgnoreReason::NoValue => "the file does not contain the value",
            IgnoreReason::Overridden => "another setting takes precedence",
            IgnoreReason::Unsupported => "a tested release has no such flag",
        })
    }
}

/// A setting that at least one release of a job did not receive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct IgnoredSetting {
    pub name: String,
    pub reason: IgnoreReason,
}

/// The settings that one job applies and ignores.
#[derive(Debug, Default)]
pub(super) struct Selection {
    /// The arguments for each release of the job.
    pub arguments: Vec<Vec<String>>,
    /// The flags that at least one release receives. Verbatim flags are listed without their
    /// values, which may be secrets.
    pub applied: Vec<String>,
    pub ignored: Vec<IgnoredSetting>,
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
        Ok(Settings {
            rollup,
            deployment: super::Deployment::default(),
            from_file: file.settings,
            other_lines: file.other_lines,
            verbatim,
        })
    }

    /// Returns the numbers of the file's lines that contain no op-conductor setting.
    pub(super) fn other_lines(&self) -> &[usize] {
        &self.other_lines
    }

    /// Decides which settings each release receives.
    ///
    /// `releases` holds the flags that each release supports, in the order of the upgrade; the set
    /// is empty for Raft alone.
    pub(super) fn select(&self, releases: &[&BTreeSet<String>]) -> Selection {
        let mut selection = Selection {
            arguments: vec![Vec::new(); releases.len()],
            ..Selection::default()
        };
        self.select_from_file(&mut selection, releases);
        self.select_verbatim(&mut selection, releases);
        selection
    }

    /// Adds each setting of the file to `selection`, as applied or ignored.
    fn select_from_file(&self, selection: &mut Selection, releases: &[&BTreeSet<String>]) {
        for (index, setting) in self.from_file.iter().enumerate() {
            let value = match self.value_to_apply(index) {
                Ok(value) => value,
                Err(reason) => {
                    selection.ignore(&setting.name, reason);
                    continue;
                }
            };
            for (release, flags) in releases.iter().enumerate() {
                match find_flag(flags, &setting.name) {
                    Some(flag) => {
                        let argument = format!("--{flag}={value}");
                        selection.apply(release, &argument, &argument);
                    }
                    None => selection.ignore(&setting.name, IgnoreReason::Unsupported),
                }
            }
        }
    }

    /// Adds each verbatim flag to `selection`, as applied or ignored.
    fn select_verbatim(&self, selection: &mut Selection, releases: &[&BTreeSet<String>]) {
        for flag in &self.verbatim {
            let label = format!("--{}", flag.name);
            // A flag that no release lists in its help may be hidden, so the newest release
            // receives it.
            let is_unlisted = releases.iter().all(|flags| !flags.contains(&flag.name));
            for (release, flags) in releases.iter().enumerate() {
                let is_newest_conductor = release + 1 == releases.len() && !flags.is_empty();
                if flags.contains(&flag.name) || (is_unlisted && is_newest_conductor) {
                    selection.apply(release, &flag.argument, &label);
                } else {
                    selection.ignore(&label, IgnoreReason::Unsupported);
                }
            }
        }
    }

    /// Returns the first flag of the file that a release with these flags would exit on.
    ///
    /// op-conductor only logs an unknown environment variable.
    pub(super) fn find_unsupported_flag(&self, flags: &BTreeSet<String>) -> Option<&str> {
        self.from_file
            .iter()
            .map(|setting| setting.name.as_str())
            .find(|name| {
                name.strip_prefix("--")
                    .is_some_and(|flag| !flags.contains(flag) && !self.is_verbatim(name))
            })
    }

    /// Returns the value of the file's setting at `index`, or the reason why no release receives
    /// the setting.
    fn value_to_apply(&self, index: usize) -> Result<&str, IgnoreReason> {
        let setting = &self.from_file[index];
        let name = canonical_name(&setting.name);
        if RESERVED_FLAGS
            .iter()
            .any(|flag| canonical_name(flag) == name)
        {
            return Err(IgnoreReason::SetByGate);
        }
        if self.is_verbatim(&setting.name) || self.is_overridden(index) {
            return Err(IgnoreReason::Overridden);
        }
        if !name.starts_with("RAFT_") {
            return Err(IgnoreReason::NotRaftTuning);
        }
        match &setting.value {
            Value::Literal(value) if is_plain_value(value) => Ok(value),
            // Any other value could be the address of a production host.
            Value::Literal(value) if !value.is_empty() => Err(IgnoreReason::NotRaftTuning),
            Value::Literal(_) | Value::External => Err(IgnoreReason::NoValue),
        }
    }

    /// Returns whether another setting of the file wins: a flag over a variable, and otherwise the
    /// later one. (urfave/cli v2)
    fn is_overridden(&self, index: usize) -> bool {
        let setting = &self.from_file[index];
        let name = canonical_name(&setting.name);
        self.from_file
            .iter()
            .enumerate()
            .any(|(other_index, other)| {
                let has_precedence = if is_flag(other) == is_flag(setting) {
                    other_index > index
                } else {
                    is_flag(other)
                };
                has_precedence && canonical_name(&other.name) == name
            })
    }

    /// Returns whether a verbatim flag sets the same option as `name`.
    fn is_verbatim(&self, name: &str) -> bool {
        self.verbatim
            .iter()
            .any(|flag| canonical_name(&flag.name) == canonical_name(name))
    }
}

impl Selection {
    /// Adds an argument for the release at this index, and lists `label` as applied.
    fn apply(&mut self, release: usize, argument: &str, label: &str) {
        self.arguments[release].push(argument.to_owned());
        if !self.applied.iter().any(|applied| applied == label) {
            self.applied.push(label.to_owned());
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

/// Returns the release's flag that corresponds to a flag or an environment variable.
fn find_flag<'a>(flags: &'a BTreeSet<String>, name: &str) -> Option<&'a String> {
    flags
        .iter()
        .find(|flag| canonical_name(flag) == canonical_name(name))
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

/// Returns whether a numeric Raft setting has a value that no release can parse.
fn has_invalid_value(setting: &Setting) -> bool {
    let name = canonical_name(&setting.name);
    let is_numeric =
        name.starts_with("RAFT_") && NUMERIC_SUFFIXES.iter().any(|suffix| name.ends_with(suffix));
    match &setting.value {
        // An empty variable counts as unset.
        Value::Literal(value) if value.is_empty() => is_numeric && is_flag(setting),
        Value::Literal(value) => is_numeric && !is_plain_value(value),
        Value::External => false,
    }
}

/// Returns whether `value` is a number, a duration or a boolean in Go's syntax, and so cannot be an
/// address or a path.
fn is_plain_value(value: &str) -> bool {
    let is_boolean = matches!(
        value,
        "t" | "T" | "true" | "True" | "TRUE" | "f" | "F" | "false" | "False" | "FALSE"
    );
    let is_number = match value.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).is_ok(),
        None => value.replace('_', "").parse::<u64>().is_ok(),
    };
    is_boolean || is_number || is_go_duration(value)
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
mod tests {
    use super::*;

    fn flags(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(ToString::to_string).collect()
    }

    fn ignored(selection: &Selection) -> Vec<(&str, IgnoreReason)> {
        selection
            .ignored
            .iter()
            .map(|setting| (setting.name.as_str(), setting.reason))
            .collect()
    }

    #[test]
    fn addresses_and_paths_are_never_applied() {
        let text = "\
            # a comment with --raft.trailing-logs=1\n\
            export OP_CONDUCTOR_RAFT_SNAPSHOT_INTERVAL=\"30s\"\nOP_CONDUCTOR_NODE_RPC=http://10.0.0.1:8545\n\
            --raft.trailing-logs 7 --raft.bootstrap --raft.server.id=1 --rpc.port=1 --raft.peer=host\n\
            OP_CONDUCTOR_NEW=1 --future.flag\nOTHER=2";
        let settings = Settings::new(None, text, Vec::new()).unwrap();
        let release = flags(&[
            "raft.snapshot-interval",
            "raft.trailing-logs",
            "raft.bootstrap",
            "raft.server.id",
            "raft.peer",
            "rpc.port",
            "node.rpc",
        ]);
        let selection = settings.select(&[&release]);
        assert_eq!(
            selection.arguments,
            [["--raft.snapshot-interval=30s", "--raft.trailing-logs=7"]]
        );
        assert_eq!(
            ignored(&selection),
            [
                ("OP_CONDUCTOR_NODE_RPC", IgnoreReason::SetByGate),
                ("--raft.bootstrap", IgnoreReason::SetByGate),
                ("--raft.server.id", IgnoreReason::SetByGate),
                ("--rpc.port", IgnoreReason::SetByGate),
                ("--raft.peer", IgnoreReason::NotRaftTuning),
                ("OP_CONDUCTOR_NEW", IgnoreReason::NotRaftTuning),
                ("--future.flag", IgnoreReason::NotRaftTuning),
            ]
        );
        assert_eq!(settings.other_lines(), [6]);
        assert_eq!(
            settings.find_unsupported_flag(&release),
            Some("--future.flag")
        );
    }

    #[test]
    fn every_go_duration_is_applied_and_an_invalid_one_is_an_error() {
        let release = flags(&["raft.lease-timeout"]);
        for value in [
            "1.5s",
            "0.25s",
            ".5s",
            "1m30.5s",
            "+1h",
            "-5ms",
            "250000\u{b5}s",
            "0",
        ] {
            let flag = format!("--raft.lease-timeout={value}");
            assert_eq!(
                Settings::new(None, &flag, Vec::new())
                    .unwrap()
                    .select(&[&release])
                    .applied,
                [flag]
            );
        }
        for value in ["host", "1e9", "5sec", "1..5s", "s", "10,240", ""] {
            let result = Settings::new(None, &format!("--raft.lease-timeout={value}"), Vec::new());
            assert!(
                matches!(result, Err(SettingsError::InvalidValue { line: 1, .. })),
                "{value}"
            );
        }
    }

    #[test]
    fn a_setting_that_has_no_effect_is_listed_as_ignored() {
        let text = "--raft.trailing-logs=1\nOP_CONDUCTOR_RAFT_TRAILING_LOGS=2\nOP_CONDUCTOR_RAFT_LEASE_TIMEOUT=1s\n\
                    OP_CONDUCTOR_RAFT_HEARTBEAT_TIMEOUT=$TIMEOUT\nOP_CONDUCTOR_RAFT_BOOTSTRAP=true";
        let settings = Settings::new(None, text, Vec::new()).unwrap();
        let selection = settings.select(&[&flags(&["raft.trailing-logs"])]);
        assert_eq!(selection.applied, ["--raft.trailing-logs=1"]);
        assert_eq!(
            ignored(&selection),
            [
                ("OP_CONDUCTOR_RAFT_TRAILING_LOGS", IgnoreReason::Overridden),
                ("OP_CONDUCTOR_RAFT_LEASE_TIMEOUT", IgnoreReason::Unsupported),
                ("OP_CONDUCTOR_RAFT_HEARTBEAT_TIMEOUT", IgnoreReason::NoValue),
                ("OP_CONDUCTOR_RAFT_BOOTSTRAP", IgnoreReason::SetByGate),
            ]
        );
    }

    #[test]
    fn a_new_verbatim_flag_goes_only_to_the_new_release() {
        let verbatim = vec![
            "--cluster.name=prod".parse().unwrap(),
            "--hidden".parse().unwrap(),
        ];
        let settings = Settings::new(None, "--cluster.name=prod", verbatim).unwrap();
        let old = flags(&["raft.server.id"]);
        let selection = settings.select(&[&old, &flags(&["cluster.name"])]);
        assert_eq!(
            selection.arguments,
            [vec![], vec!["--cluster.name=prod", "--hidden"]]
        );
        assert_eq!(selection.applied, ["--cluster.name", "--hidden"]);
        assert_eq!(settings.find_unsupported_flag(&old), None);
    }

    #[test]
    fn a_verbatim_flag_cannot_replace_one_of_the_gate() {
        let reserved = "-raft.bootstrap=true".parse::<VerbatimFlag>();
        assert_eq!(
            reserved,
            Err(ParseFlagError::Reserved("raft.bootstrap".to_owned()))
        );
        for text in ["name=value", "--name value", "--"] {
            assert_eq!(
                text.parse::<VerbatimFlag>(),
                Err(ParseFlagError::Syntax),
                "{text}"
            );
        }
    }
}
