//! Reads the list for one op-conductor from an environment file, a command line or a script.
//!
//! The list consists of assignments, `export`, and the one command that starts op-conductor. Unless
//! a shell runs the text, flags may also stand in lines of their own. All other commands together
//! are one omission, because any of them could change what op-conductor gets.
//!
//! A second server id shows that the lists of several servers were joined. They are refused, because
//! the last server's values would hide those of the others.

use std::collections::BTreeSet;

use super::arguments::{starts_like_conductor_flag, starts_like_flag};
use super::error::FileError;
use super::shell::{Command, Syntax, split_assignment, split_commands};
use super::{
    Environment, Invocation, Omission, OmissionKind, ParsedFile, Word, is_conductor_program,
    is_conductor_variable, is_identifier,
};
use crate::gate::settings::names::{SERVER_ID_FLAG, variable_for_flag};

/// The flags with which op-conductor only prints a text, and exits.
const PRINTING_FLAGS: [&str; 4] = ["--help", "-h", "--version", "-v"];

/// Reads a file in the syntax of a shell.
pub(super) fn read_file(text: &str) -> Result<ParsedFile, FileError> {
    let syntax = if is_script(text) {
        Syntax::Script
    } else {
        Syntax::List
    };
    let mut reader = Reader::new(Invocation::default(), syntax);
    reader.read_commands(&split_commands(text, syntax)?)?;
    let other_lines = Vec::from_iter(reader.lines.difference(&reader.setting_lines).copied());
    let file = ParsedFile::from_list(reader.invocation)?;

    let id_flag = format!("--{SERVER_ID_FLAG}");
    let settings = file.servers.iter().flat_map(|server| &server.settings);
    if let Some(second) = settings.filter(|setting| setting.name == id_flag).nth(1) {
        return Err(FileError::SeveralServers { line: second.line });
    }
    Ok(ParsedFile {
        other_lines,
        ..file
    })
}

/// Returns whether a shell runs `text`. Without `#!`, a command that starts op-conductor shows that,
/// unless flags stand in lines of their own.
fn is_script(text: &str) -> bool {
    let commands = split_commands(text, Syntax::Script).unwrap_or_default();
    let has_flag_line = commands
        .iter()
        .any(|command| starts_like_flag(&command.words[0].text));
    text.starts_with("#!") || (commands.iter().any(starts_conductor) && !has_flag_line)
}

/// Returns the commands of the script that a container passes to `sh -c`. All words get the script's
/// line, because YAML's quoting and folding have changed its line breaks.
pub(super) fn split_script(script: &Word) -> Result<Vec<Command>, FileError> {
    let line = script.line;
    let mut commands =
        split_commands(&script.text, Syntax::Script).map_err(|error| match error {
            FileError::Unclosed { .. } => FileError::Unclosed { line },
            _ => FileError::TooLong { line },
        })?;
    for word in commands.iter_mut().flat_map(|command| &mut command.words) {
        word.line = line;
    }
    Ok(commands)
}

/// Adds the `commands` of a container's script to the container's own `invocation`.
pub(super) fn read_script(
    commands: &[Command],
    invocation: Invocation,
) -> Result<Invocation, FileError> {
    let mut reader = Reader::new(invocation, Syntax::Script);
    reader.read_commands(commands)?;
    Ok(reader.invocation)
}

/// Returns whether `command` runs op-conductor itself, possibly through `exec`.
pub(super) fn starts_conductor(command: &Command) -> bool {
    let (_, words) = split_prefix(&command.words);
    split_start(words).is_some()
}

/// Splits a command into its leading assignments and the remaining words.
fn split_prefix(words: &[Word]) -> (&[Word], &[Word]) {
    let assignment_count = words
        .iter()
        .take_while(|word| split_assignment(&word.text).is_some())
        .count();
    words.split_at(assignment_count)
}

/// Returns op-conductor's program and its arguments, if `words` start op-conductor.
fn split_start(words: &[Word]) -> Option<(&Word, &[Word])> {
    let words = match words {
        [first, rest @ ..] if first.text == "exec" => rest,
        _ => words,
    };
    let (program, arguments) = words.split_first()?;
    let only_prints = matches!(arguments, [flag] if PRINTING_FLAGS.contains(&flag.text.as_str()));
    (is_conductor_program(&program.text) && !only_prints).then_some((program, arguments))
}

/// Whether op-conductor gets the value of an assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Effect {
    Certain,
    /// The assignment is certain, but only sets a variable of the shell until that is exported.
    NeedsExport,
    /// Only a run of the script would show whether the assignment happens.
    Uncertain,
}

struct Reader {
    syntax: Syntax,
    invocation: Invocation,
    /// The variables that a script has assigned, but not exported.
    unexported: Environment,
    has_start: bool,
    /// Whether the start may not run, so that a later one is an alternative, and no second server.
    is_start_conditional: bool,
    /// Whether a line that begins with a flag belongs to op-conductor's arguments.
    takes_flag_lines: bool,
    /// The lines of the commands that are not part of the list.
    other_command_lines: Vec<usize>,
    /// The lines that have a word, and those of them that have a part of a setting.
    lines: BTreeSet<usize>,
    setting_lines: BTreeSet<usize>,
}

impl Reader {
    fn new(invocation: Invocation, syntax: Syntax) -> Reader {
        Reader {
            syntax,
            invocation,
            unexported: Environment::new(),
            has_start: false,
            is_start_conditional: false,
            takes_flag_lines: syntax == Syntax::List,
            other_command_lines: Vec::new(),
            lines: BTreeSet::new(),
            setting_lines: BTreeSet::new(),
        }
    }

    fn read_commands(&mut self, commands: &[Command]) -> Result<(), FileError> {
        for command in commands {
            self.lines
                .extend(command.words.iter().map(|word| word.line));
            if !self.read_command(command)? {
                self.other_command_lines.push(command.words[0].line);
            }
        }
        if let Some(&line) = self.other_command_lines.first() {
            self.invocation.omit(OmissionKind::Script, line);
        }
        if !self.has_start {
            // A wrapper such as `gosu`, or a program of another name, is usually the last command.
            if let Some(&line) = self.other_command_lines.last() {
                self.invocation.omit(OmissionKind::Start, line);
            }
            let variables = self.invocation.environment.iter().chain(&self.unexported);
            let omissions = find_flags_in_variables(variables);
            self.invocation.omissions.extend(omissions);
        }
        // A command such as `set -a` may export these variables.
        for (name, value) in std::mem::take(&mut self.unexported) {
            let environment = &mut self.invocation.environment;
            environment.insert(name, Word::external(value.line));
        }
        Ok(())
    }

    /// Reads a command, and returns whether it is part of the list.
    fn read_command(&mut self, command: &Command) -> Result<bool, FileError> {
        let first = &command.words[0];
        let line = first.line;
        let (assignments, words) = split_prefix(&command.words);

        if let Some((program, arguments)) = split_start(words) {
            if self.is_start_conditional {
                self.invocation.omit(OmissionKind::Start, line);
                return Ok(false);
            }
            if self.has_start {
                return Err(FileError::SeveralServers { line });
            }
            self.has_start = true;
            self.invocation.program = Some(program.clone());
            self.is_start_conditional = command.is_conditional;
            // A shell ends a command at the first line without a backslash.
            self.takes_flag_lines &= !command.is_continued;
            self.assign_all(assignments, Effect::Certain)?;
            self.add_arguments(arguments);
            return Ok(true);
        }
        if starts_like_flag(&first.text) || self.is_separate_value(command) {
            if self.has_start && !self.takes_flag_lines {
                return Err(FileError::DetachedFlag { line });
            }
            let is_argument = self.takes_flag_lines && !command.is_conditional;
            if is_argument {
                self.add_arguments(&command.words);
            }
            return Ok(is_argument);
        }
        if self.has_start && self.syntax == Syntax::Script {
            return Ok(false);
        }

        let effect = if command.is_conditional {
            Effect::Uncertain
        } else {
            Effect::Certain
        };
        if first.text == "export" {
            return self.export(&words[1..], effect);
        }
        if self.syntax == Syntax::List && is_conductor_variable(&first.text) {
            return self.read_variable_line(command, effect);
        }
        if !words.is_empty() {
            return Ok(false);
        }
        if self.syntax == Syntax::Script && effect == Effect::Certain {
            self.assign_all(assignments, Effect::NeedsExport)?;
        } else {
            self.assign_all(assignments, effect)?;
        }
        Ok(true)
    }

    /// Returns whether `command` is one word in the line after a flag that has no value yet.
    fn is_separate_value(&self, command: &Command) -> bool {
        let ([word], Some(flag)) = (&command.words[..], self.invocation.arguments.last()) else {
            return false;
        };
        self.takes_flag_lines
            && word.line == flag.line + 1
            && starts_like_flag(&flag.text)
            && !flag.text.contains('=')
            && split_assignment(&word.text).is_none()
            && !is_conductor_variable(&word.text)
    }

    /// Reads a line of a list that begins with a variable of op-conductor.
    fn read_variable_line(&mut self, command: &Command, effect: Effect) -> Result<bool, FileError> {
        let line = command.words[0].line;
        if command.has_comment {
            return Err(FileError::CommentAfterValue { line });
        }
        let (assignments, words) = split_prefix(&command.words);
        match words {
            // Docker takes the value of a bare name from the caller's environment.
            [name] if assignments.is_empty() && is_identifier(&name.text) => {
                return self.export(words, effect);
            }
            [first, ..] if !starts_like_flag(&first.text) || assignments.is_empty() => {
                return Err(FileError::Syntax { line });
            }
            _ => {}
        }
        self.assign_all(assignments, effect)?;
        self.add_arguments(words);
        Ok(true)
    }

    /// Reads the arguments of `export`, and returns whether all of them are variables.
    fn export(&mut self, words: &[Word], effect: Effect) -> Result<bool, FileError> {
        let mut is_list = true;
        for word in words {
            if split_assignment(&word.text).is_some() {
                self.assign_all(std::slice::from_ref(word), effect)?;
            } else if !is_identifier(&word.text) {
                is_list = false;
            } else if let Some(value) = self.unexported.remove(&word.text) {
                self.assign(&word.text, value, effect)?;
            } else if !self.invocation.environment.contains_key(&word.text) {
                self.assign(&word.text, Word::external(word.line), effect)?;
            }
        }
        Ok(is_list)
    }

    fn assign_all(&mut self, assignments: &[Word], effect: Effect) -> Result<(), FileError> {
        for word in assignments {
            if let Some((name, value)) = split_assignment(&word.text) {
                self.assign(name, Word::new(value, word.line), effect)?;
            }
        }
        Ok(())
    }

    fn assign(&mut self, name: &str, mut value: Word, effect: Effect) -> Result<(), FileError> {
        let line = value.line;
        if is_conductor_variable(name) {
            self.setting_lines.insert(line);
        }
        let earlier = self.invocation.environment.get(name);
        if name == variable_for_flag(SERVER_ID_FLAG)
            && self.syntax == Syntax::List
            && earlier.is_some_and(|earlier| earlier.text != value.text)
        {
            return Err(FileError::SeveralServers { line });
        }
        if effect == Effect::NeedsExport && earlier.is_none() {
            self.unexported.insert(name.to_owned(), value);
            return Ok(());
        }
        if effect == Effect::Uncertain {
            value = Word::external(line);
        }
        self.unexported.remove(name);
        self.invocation.environment.insert(name.to_owned(), value);
        Ok(())
    }

    fn add_arguments(&mut self, words: &[Word]) {
        self.setting_lines
            .extend(words.iter().map(|word| word.line));
        self.invocation.arguments.extend_from_slice(words);
    }
}

/// Returns an omission for each variable with flags that may be op-conductor's. An environment file
/// has such a variable if its unit starts `op-conductor $FLAGS`.
pub(super) fn find_flags_in_variables<'a>(
    variables: impl IntoIterator<Item = (&'a String, &'a Word)>,
) -> Vec<Omission> {
    let mut omissions = Vec::new();
    for (name, Word { text, line }) in variables {
        let mut words = text.split(|c: char| c.is_whitespace() || "\"',".contains(c));
        let has_flag = if name.contains("CONDUCTOR") {
            words.any(starts_like_flag)
        } else {
            words.any(starts_like_conductor_flag)
        };
        if has_flag {
            let kind = OmissionKind::FlagsInVariable(name.clone());
            omissions.push(Omission { kind, line: *line });
        }
    }
    omissions
}
