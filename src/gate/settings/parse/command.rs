//! Groups words into commands, and finds the program and the settings of each.

use super::program::{CONDUCTOR, Program};
use super::words::{
    MAX_WORD_COUNT, Word, has_setting_line, is_flag, is_identifier, is_malformed_setting,
    is_own_flag, is_setting, is_variable, split_assignment, split_value,
};
use super::{Setting, SettingsError, Value};
use crate::gate::settings::{is_go_boolean, is_switch};

/// The words that precede the program of a command.
const LAUNCHERS: [&str; 5] = ["exec", "sh", "bash", "/bin/sh", "/bin/bash"];

/// A command, a list of flags, or assignments to variables.
#[derive(Debug)]
pub(super) struct Command {
    pub program: Program,
    /// Whether the words include a program, unlike a list of flags.
    pub has_program: bool,
    settings: Vec<Setting>,
    /// The first fault in the words. It counts only if the command is op-conductor's.
    error: Option<Box<SettingsError>>,
}

impl Command {
    /// Returns a command that only sets a variable.
    pub(super) fn from_variable(variable: Setting) -> Command {
        Command {
            program: Program::Unnamed,
            has_program: false,
            settings: vec![variable],
            error: None,
        }
    }

    /// Returns a command whose words cannot be read.
    pub(super) fn from_error(error: SettingsError) -> Command {
        Command {
            program: Program::Unnamed,
            has_program: false,
            settings: Vec::new(),
            error: Some(Box::new(error)),
        }
    }

    fn from_words(words: &[Word]) -> Command {
        let start = words.iter().position(|word| !is_prefix(&word.text));
        let program_index = start.filter(|&index| !words[index].text.starts_with('-'));
        let (program, first_flag) = match program_index {
            Some(index) => identify_program(words, index),
            // The flags in a Bash array, such as `NODE_FLAGS=( ... )`, may be for any program.
            None => match words.iter().find(|word| word.text.ends_with("=(")) {
                Some(array) => (Program::from_name(&array.text), 0),
                None => (Program::Unnamed, 0),
            },
        };
        let mut command = Command {
            program,
            has_program: program_index.is_some(),
            settings: Vec::new(),
            error: None,
        };
        if let Err(error) = command.read_settings(words, first_flag) {
            command.error = Some(Box::new(error));
        }
        command.settings.shrink_to_fit();
        if program != Program::Other && words.iter().any(|word| is_own_flag(&word.text)) {
            command.program = Program::Conductor;
        }
        command
    }

    pub(super) fn setting_count(&self) -> usize {
        self.settings.len()
    }

    pub(super) fn has_variables(&self) -> bool {
        self.program != Program::Other
            && self
                .settings
                .iter()
                .any(|setting| is_variable(&setting.name))
    }

    pub(super) fn starts_conductor(&self) -> bool {
        self.has_program && self.program == Program::Conductor
    }

    /// Reads the variables among all `words`, and the flags from the index `first_flag` on.
    fn read_settings(&mut self, words: &[Word], first_flag: usize) -> Result<(), SettingsError> {
        for (index, word) in words.iter().enumerate() {
            let line = word.line;
            let rest = &words[index + 1..];
            // Two quotes that were not meant as a pair hide the lines between them.
            let hidden_lines = word.text.split_once('\n').map_or("", |(_, lines)| lines);
            if has_setting_line(hidden_lines) && flags_in_variable(&word.text).is_none() {
                return Err(SettingsError::Syntax { line });
            }

            let assignment = word.text.strip_prefix("--env=").unwrap_or(&word.text);
            if is_variable(assignment) {
                let following = match rest.first() {
                    Some(next) if next.line == line && (index == 0 || next.text == "=") => rest,
                    _ => &[],
                };
                self.settings
                    .push(read_variable(assignment, line, following)?);
            } else if is_flag(&word.text) {
                if index >= first_flag {
                    self.settings.push(read_flag(word, rest)?);
                }
            } else if is_malformed_setting(&word.text) && flags_in_variable(&word.text).is_none() {
                return Err(SettingsError::Syntax { line });
            }
        }
        Ok(())
    }
}

/// Returns the commands that `words` form.
pub(super) fn read_commands(words: Vec<Word>) -> Result<Vec<Command>, SettingsError> {
    let words = expand_scripts(words)?;
    let mut word_count = words.len();
    let mut commands = Vec::new();
    for words in group_words(words) {
        // The variable comes first, because an unquoted value continues in the words after it.
        for word in &words {
            let Some(value) = flags_in_variable(&word.text) else {
                continue;
            };
            let mut flags = split_value(value, word.line)?;
            flags.retain(|flag| flag.text != ";");
            word_count += flags.len();
            if word_count > MAX_WORD_COUNT {
                return Err(SettingsError::TooLong { line: word.line });
            }
            let mut command = Command::from_words(&flags);
            command.program = Program::Conductor;
            command.has_program = false;
            commands.push(command);
        }
        commands.push(Command::from_words(&words));
    }
    Ok(commands)
}

/// Returns op-conductor's settings in the `commands` of a file or a container. `owner` is the
/// program that the file or the container is known to run.
pub(super) fn collect_settings(
    commands: Vec<Command>,
    owner: Program,
) -> Result<Vec<Setting>, SettingsError> {
    let has_conductor = commands.iter().any(Command::starts_conductor);
    let mut settings = Vec::new();
    for (index, command) in commands.into_iter().enumerate() {
        let has_own_flags = match command.program {
            Program::Conductor => true,
            Program::Other => continue,
            Program::Unknown => owner == Program::Conductor && !has_conductor,
            Program::Unnamed => owner != Program::Other && !(command.has_program && has_conductor),
        };
        let server = command.starts_conductor().then_some(index);
        match command.error.map(|error| *error) {
            Some(SettingsError::SeparateSwitchValue { .. }) if !has_own_flags => {}
            Some(error) => return Err(error),
            None => {}
        }
        for setting in command.settings {
            if has_own_flags || is_variable(&setting.name) {
                settings.push(Setting { server, ..setting });
            }
        }
    }
    Ok(settings)
}

/// Replaces the script in each `sh -c SCRIPT` with its words. A script that mentions no setting and
/// no known program is left out, because it may be in another language.
fn expand_scripts(words: Vec<Word>) -> Result<Vec<Word>, SettingsError> {
    let mut expanded: Vec<Word> = Vec::new();
    let mut is_script = false;
    for word in words {
        if is_script && word.text == "--" {
            continue;
        }
        let line = word.line;
        let announces_script = is_short_option(&word.text) && word.text.ends_with('c');
        if !is_script || !word.text.contains(char::is_whitespace) {
            expanded.push(word);
        } else if word
            .text
            .split([' ', '\t', '\n', '"', '\'', '='])
            .any(|part| is_setting(part) || Program::from_name(part).is_known())
        {
            expanded.extend(split_value(&word.text, line)?);
        }
        if expanded.len() > MAX_WORD_COUNT {
            return Err(SettingsError::TooLong { line });
        }
        is_script = announces_script;
    }
    Ok(expanded)
}

/// Returns the words of each command. In a list with one argument per line, a flag belongs to the
/// command before it, and so does the value of a flag. An operator within `$(...)` or backticks does
/// not end the command around it, but the end of a line does.
fn group_words(words: Vec<Word>) -> Vec<Vec<Word>> {
    let mut groups: Vec<Vec<Word>> = Vec::new();
    let mut is_start = true;
    let mut follows_lone_flag = false;
    let mut substitution_depth: usize = 0;
    let mut is_in_backticks = false;
    for mut word in words {
        substitution_depth += word.text.matches("$(").count();
        substitution_depth = substitution_depth.saturating_sub(word.text.matches(')').count());
        is_in_backticks ^= word.text.matches('`').count() % 2 == 1;
        if word.text == ";" {
            substitution_depth = 0;
            is_in_backticks = false;
        }
        let len = word.text.trim_end_matches([';', '&', '|']).len();
        let is_end = len < word.text.len() && substitution_depth == 0 && !is_in_backticks;
        word.text.truncate(len);
        if word.text.is_empty() {
            is_start |= is_end;
            continue;
        }
        let is_continued = !is_start || follows_lone_flag || word.text.starts_with('-');
        follows_lone_flag = is_start && is_flag(&word.text) && !word.text.contains('=');
        is_start = is_end;
        match groups.last_mut() {
            Some(group) if is_continued => group.push(word),
            _ => groups.push(vec![word]),
        }
    }
    groups
}

/// Returns the program of a command that begins with the word at `start`, and the index of that
/// program's first argument.
///
/// A wrapper such as `docker run` or `wait-for` runs the last program that it names before the
/// flags. Without any setting, as in `mkdir op-conductor` or `op-conductor-backup.sh`, a mention of
/// op-conductor is not a start of it.
fn identify_program(words: &[Word], start: usize) -> (Program, usize) {
    let path = &words[start].text;
    let first = Program::from_name(path);
    let has_setting = words.iter().any(|word| is_setting(&word.text));
    if first == Program::Conductor && !has_setting && !path.ends_with(CONDUCTOR) {
        return (Program::Unnamed, start);
    }
    if first.is_known() || !has_setting {
        return (first, start);
    }
    let mut found = (first, start);
    for (index, Word { text, .. }) in words.iter().enumerate().skip(start) {
        // Docker has a flag `--network` too.
        if is_flag(text) && !text.starts_with("--network") {
            break;
        }
        let program = Program::from_name(text);
        if program.is_known() && !is_variable(text) && !text.contains('=') && !text.contains("://")
        {
            found = (program, index);
        }
    }
    // An option of the wrapper may name another program, as in `--network container:op-node`.
    let has_own_setting = words
        .iter()
        .any(|word| is_own_flag(&word.text) || is_variable(&word.text));
    if found.0 == Program::Other && has_own_setting {
        found.0 = Program::Conductor;
    }
    found
}

/// Returns whether `word` can precede the program of a command.
fn is_prefix(word: &str) -> bool {
    LAUNCHERS.contains(&word)
        || is_short_option(word)
        || is_variable(word)
        || word.ends_with("=(")
        || split_assignment(word).is_some()
}

fn is_short_option(word: &str) -> bool {
    word.strip_prefix('-').is_some_and(is_identifier) && !is_flag(word)
}

/// Returns the value of an assignment such as `FLAGS="--raft.bootstrap --paused"`, if the name or
/// one of the flags shows that the flags are op-conductor's. The assignment may append to the
/// variable, with `+=` or as in `FLAGS="$FLAGS --raft.bootstrap"`.
fn flags_in_variable(word: &str) -> Option<&str> {
    let (name, value) = word.split_once('=')?;
    let name = name.strip_suffix('+').unwrap_or(name);
    if !is_identifier(name) || !value.trim_start().starts_with(['-', '$']) {
        return None;
    }
    let has_own_name = Program::from_name(name) == Program::Conductor;
    let mut flags = value.split_whitespace().filter(|word| is_flag(word));
    flags
        .any(|flag| has_own_name || is_own_flag(flag))
        .then_some(value)
}

/// Reads `NAME=value`, `NAME = value`, or a bare `NAME` that passes a variable through.
fn read_variable(word: &str, line: usize, following: &[Word]) -> Result<Setting, SettingsError> {
    let (name, value) = match (split_assignment(word), following) {
        (Some((name, value)), _) => (name, Value::from_text(value)),
        (None, []) => (word, Value::External),
        (None, [equals, value, ..]) if equals.text == "=" => (word, Value::from_text(&value.text)),
        (None, _) => return Err(SettingsError::Syntax { line }),
    };
    if !is_identifier(name) {
        return Err(SettingsError::Syntax { line });
    }
    Ok(Setting::new(name, value, line, line))
}

/// Reads `--name=value`, `--name value` or a boolean `--name`.
fn read_flag(word: &Word, following: &[Word]) -> Result<Setting, SettingsError> {
    let flag = word.text.trim_start_matches('-');
    let line = word.line;
    let (name, value, value_line) = match (flag.split_once('='), following.first()) {
        (Some((name, value)), _) => (name, value, line),
        (None, _) if is_switch(flag) && has_ignored_boolean(following) => {
            let name = flag.to_owned();
            return Err(SettingsError::SeparateSwitchValue { line, name });
        }
        (None, Some(next)) if !is_switch(flag) && can_be_value(&next.text) => {
            (flag, next.text.as_str(), next.line)
        }
        (None, _) => (flag, "true", line),
    };
    let value = Value::from_text(value);
    Ok(Setting::new(&format!("--{name}"), value, line, value_line))
}

fn can_be_value(word: &str) -> bool {
    !word.starts_with('-') && !is_variable(word) && split_assignment(word).is_none()
}

/// Returns whether the `words` after a switch begin with its intended value. Go's flag package
/// stops at that word, which is harmless only if it is `true` and no flag follows.
fn has_ignored_boolean(words: &[Word]) -> bool {
    let Some((Word { text, .. }, rest)) = words.split_first() else {
        return false;
    };
    if text == "true" {
        return rest.iter().any(|word| word.text.starts_with('-'));
    }
    is_go_boolean(text) || ["yes", "no", "on", "off"].contains(&text.as_str())
}
