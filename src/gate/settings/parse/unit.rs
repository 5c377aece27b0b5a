//! Reads a systemd unit, its drop-in files and the environment files that are appended to them.
//! (systemd.syntax(7), systemd.service(5))
//!
//! The units of one file are not told apart, so they share their variables. `UnsetEnvironment=` is
//! not applied.

use super::command::{Command, read_commands};
use super::words::{MAX_WORD_COUNT, has_setting_line, is_variable, split_words};
use super::{SettingsError, is_blank_or_comment};

/// Returns the variables and the main commands of a unit.
pub(super) fn read_unit(text: &str) -> Result<Vec<Command>, SettingsError> {
    let mut environment = Vec::new();
    let mut appended = Vec::new();
    let mut main_commands = Vec::new();
    let mut word_count = 0;
    let mut lines = (1..).zip(text.lines());
    while let Some((line, entry)) = next_entry(&mut lines) {
        let (key, value) = entry.split_once('=').unwrap_or((&entry, ""));
        let is_empty = value.trim().is_empty();
        let (commands, content) = match key.trim() {
            // With an empty value, a drop-in file resets the key.
            "Environment" if is_empty => {
                environment.clear();
                continue;
            }
            "ExecStart" if is_empty => {
                main_commands.pop();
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
        commands.push(found);
    }
    // An environment file overrides `Environment=`.
    let entries = environment.into_iter().chain(appended).chain(main_commands);
    Ok(entries.flatten().collect())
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
