//! Reads a systemd unit, its drop-in files and the environment files that are appended to them.
//! (systemd.syntax(7), systemd.service(5))
//!
//! The units of one file are not told apart, so they share their variables. `UnsetEnvironment=` is
//! not applied.

use std::collections::BTreeMap;

use super::command::{Command, read_commands};
use super::words::{MAX_WORD_COUNT, has_setting_line, is_variable, split_words};
use super::{ParsedFile, SettingsError, is_blank_or_comment};

/// The commands of one entry, with the entry's first and last line.
type Entry = ((usize, usize), Vec<Command>);

/// Returns the settings in the variables and the main commands of a unit.
pub(super) fn read_unit(text: &str) -> Result<ParsedFile, SettingsError> {
    let mut skipped_lines = BTreeMap::new();
    let mut environment: Vec<Entry> = Vec::new();
    let mut appended = Vec::new();
    let mut main_commands: Vec<Entry> = Vec::new();
    let mut word_count = 0;
    let mut lines = (1..).zip(text.lines());
    while let Some((line, entry)) = next_entry(&mut lines) {
        let span = (line, line + entry.matches('\n').count());
        let (key, value) = entry.split_once('=').unwrap_or((&entry, ""));
        let is_empty = value.trim().is_empty();
        let (commands, content) = match key.trim() {
            // With an empty value, a drop-in file resets the key.
            "Environment" if is_empty => {
                skipped_lines.extend(environment.drain(..).map(|(span, _)| span));
                continue;
            }
            "ExecStart" if is_empty => {
                skipped_lines.extend(main_commands.pop().map(|(span, _)| span));
                continue;
            }
            "Description" => {
                skipped_lines.extend([span]);
                continue;
            }
            "Environment" => (&mut environment, value),
            "ExecStart" => {
                let command = value.trim_start_matches([' ', '-', '@', ':', '+', '!']);
                (&mut main_commands, command)
            }
            // systemd ignores a flag that no backslash joins to the command.
            key if key.starts_with('-') && has_setting_line(key) => {
                return Err(SettingsError::Syntax { line });
            }
            // systemd's own keys, such as `Description`, have lower-case letters.
            key if (is_variable(key) || is_upper_case(key)) && has_setting_line(&entry) => {
                (&mut appended, entry.as_str())
            }
            _ => continue,
        };

        // Spaces replace the key, so that an error has the right column.
        let indented = " ".repeat(entry.len() - content.len()) + content;
        let words = split_words(&indented, line)?;
        word_count += words.len() + 1;
        let found = read_commands(words)?;
        word_count += found.iter().map(Command::setting_count).sum::<usize>();
        if word_count > MAX_WORD_COUNT {
            return Err(SettingsError::TooLong { line });
        }
        commands.push((span, found));
    }
    // An environment file overrides `Environment=`.
    let entries = environment.into_iter().chain(appended).chain(main_commands);
    let commands = entries.flat_map(|(_, commands)| commands).collect();
    Ok(ParsedFile {
        skipped_lines,
        ..ParsedFile::from_commands(commands)?
    })
}

/// Returns the number of the next line with content, and that line with those that continue it.
fn next_entry<'a>(lines: &mut impl Iterator<Item = (usize, &'a str)>) -> Option<(usize, String)> {
    let (number, first_line) = lines.find(|(_, line)| !is_blank_or_comment(line))?;
    let mut entry = first_line.trim_end().to_owned();
    while entry.ends_with('\\')
        && let Some((_, line)) = lines.next()
    {
        entry.insert(entry.len() - 1, ' ');
        entry.push('\n');
        let is_comment = line.trim_start().starts_with(['#', ';']);
        entry.push_str(if is_comment { "\\" } else { line.trim_end() });
    }
    Some((number, entry))
}

fn is_upper_case(key: &str) -> bool {
    !key.trim_start_matches("export ")
        .contains(char::is_lowercase)
}
