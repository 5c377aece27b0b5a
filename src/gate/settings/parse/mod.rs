//! Finds op-conductor's flags and environment variables in a settings file.
//!
//! The file is a systemd unit, YAML, or text in the syntax of a shell. Each of them is reduced to
//! [`Command`]s, and the program that a command runs decides whether its settings count.
//! docs/reference/gate.md states the rules.
//!
//! Some rare forms are not read, and are not noticed either: a Compose service named `test` or `build`,
//! and a flag that other programs have too, such as `--metrics.enabled`, after `set --` or in YAML
//! within a text.

mod command;
mod manifest;
mod program;
mod unit;
mod unread;
mod words;
mod yaml;

use std::collections::{BTreeMap, BTreeSet};

use self::command::{Command, collect_settings, read_commands};
use self::program::Program;
use self::words::split_words;

/// The maximum number of lines in a file. It bounds the list of the lines without a setting.
const MAX_LINE_COUNT: usize = 250_000;

/// A flag or an environment variable of op-conductor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Setting {
    /// The name, such as `--raft.trailing-logs` or `OP_CONDUCTOR_RAFT_TRAILING_LOGS`.
    pub name: String,
    pub value: Value,
    /// The number of the line that contains the name, counted from 1.
    pub line: usize,
    value_line: usize,
    /// Identifies the container or the command that has the setting. A setting outside of them, as
    /// in a ConfigMap, may apply to any server.
    pub server: Option<usize>,
}

impl Setting {
    fn new(name: &str, value: Value, line: usize, value_line: usize) -> Setting {
        Setting {
            name: name.to_owned(),
            value,
            line,
            value_line,
            server: None,
        }
    }
}

/// The value of a [`Setting`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Value {
    Literal(String),
    /// The value comes from elsewhere: `$NAME`, a template or `valueFrom`.
    External,
}

impl Value {
    fn from_text(text: &str) -> Value {
        if text.contains(['$', '`']) || text.contains("{{") {
            Value::External
        } else {
            Value::Literal(text.to_owned())
        }
    }
}

/// The content of a settings file.
#[derive(Debug, Default)]
pub(super) struct ParsedFile {
    pub settings: Vec<Setting>,
    /// The number of containers and commands that may run op-conductor.
    pub server_count: usize,
    /// Numbers of the lines that are not blank, not comments and not part of a setting.
    pub other_lines: Vec<usize>,
    /// The first line that names a setting of op-conductor which was not read.
    pub unread_line: Option<usize>,
    /// The first and the last line of each YAML value or entry of a unit that cannot configure a server.
    skipped_lines: BTreeMap<usize, usize>,
    /// The settings in the containers of other programs, which may share op-conductor's variables.
    other_settings: Vec<Setting>,
}

/// A settings file cannot be used. Messages omit the file's text, which may contain a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SettingsError {
    #[error("line {line}, column {column}: invalid YAML")]
    Yaml { line: u64, column: u64 },
    #[error("line {line}, column {column}: the YAML has too many values, aliases or levels")]
    YamlLimit { line: u64, column: u64 },
    #[error("line {line}, column {column}: the quotes from here on are not balanced")]
    UnclosedQuote { line: usize, column: usize },
    #[error("line {line}: a quote within the value is not closed")]
    UnclosedInnerQuote { line: usize },
    #[error("line {line}: the file has too many lines, words or settings")]
    TooLong { line: usize },
    #[error("line {line}: expected --flag=value, NAME=value or NAME: value")]
    Syntax { line: usize },
    #[error(
        "line {line}: op-conductor cannot parse the value of {name}; its --help shows the type"
    )]
    InvalidValue { line: usize, name: String },
    #[error(
        "line {line}: op-conductor ignores the separate value of --{name}, and all flags after it; \
         write --{name}=true or --{name}=false"
    )]
    SeparateSwitchValue { line: usize, name: String },
    #[error("line {line}: a setting of op-conductor is in a form that gate cannot read")]
    UnreadSetting { line: usize },
}

impl SettingsError {
    /// Returns the way forward, unless the message contains it.
    pub(crate) fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Yaml { .. } => Some(
                "correct the file. If it is a template, pass the rendered result, such as the \
                 output of `helm template`",
            ),
            Self::UnclosedQuote { .. } | Self::UnclosedInnerQuote { .. } => Some(
                "close the quote, or pass a file with only op-conductor's flags and variables, one \
                 per line",
            ),
            Self::YamlLimit { .. }
            | Self::TooLong { .. }
            | Self::Syntax { .. }
            | Self::UnreadSetting { .. } => {
                Some("pass a file with only op-conductor's flags and variables, one per line")
            }
            Self::InvalidValue { .. } | Self::SeparateSwitchValue { .. } => None,
        }
    }
}

/// Parses a settings file.
pub(super) fn parse(text: &str) -> Result<ParsedFile, SettingsError> {
    let text = text
        .trim_start_matches('\u{feff}')
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    if text.lines().count() > MAX_LINE_COUNT {
        let line = MAX_LINE_COUNT + 1;
        return Err(SettingsError::TooLong { line });
    }
    let mut file = if is_unit(&text) {
        unit::read_unit(&text)?
    } else if is_yaml(&text) {
        manifest::read_manifests(&text)?
    } else {
        ParsedFile::from_commands(read_commands(split_words(&text, 1)?)?)?
    };

    let used_lines: BTreeSet<usize> = file
        .settings
        .iter()
        .flat_map(|setting| [setting.line, setting.value_line])
        .collect();
    for (number, line) in (1..).zip(text.lines()) {
        if !is_blank_or_comment(line) && !used_lines.contains(&number) {
            file.other_lines.push(number);
        }
    }
    file.unread_line = unread::find_unread_line(&text, &file);
    Ok(file)
}

impl ParsedFile {
    /// Returns the content of a script or a unit, in which each start of op-conductor is a server.
    fn from_commands(commands: Vec<Command>) -> Result<ParsedFile, SettingsError> {
        let owner = if commands.iter().any(Command::has_variables) {
            Program::Conductor
        } else {
            Program::Unnamed
        };
        Ok(ParsedFile {
            server_count: commands
                .iter()
                .filter(|command| command.starts_conductor())
                .count(),
            settings: collect_settings(commands, owner)?,
            ..ParsedFile::default()
        })
    }
}

/// Returns whether a line of `text` begins as only a line of a systemd unit does.
fn is_unit(text: &str) -> bool {
    const STARTS: [&str; 4] = ["[Unit]", "[Service]", "ExecStart=", "Environment="];
    text.lines()
        .any(|line| STARTS.iter().any(|start| line.starts_with(start)))
}

/// Returns whether the first line with content begins a YAML document, list or map.
fn is_yaml(text: &str) -> bool {
    let first_line = text.lines().find(|line| !is_blank_or_comment(line));
    let first_word = first_line.and_then(|line| line.split_whitespace().next());
    let is_marked = first_word.is_some_and(|word| {
        // A lone colon is a command of the shell.
        let is_key = word.ends_with(':') && word != ":" && !word.contains('=');
        is_key || ["---", "-", "%YAML"].contains(&word) || word.starts_with(['{', '['])
    });
    is_marked && !text.starts_with("#!/")
}

fn is_blank_or_comment(line: &str) -> bool {
    line.trim().is_empty() || line.trim_start().starts_with(['#', ';'])
}

#[cfg(test)]
mod tests;
