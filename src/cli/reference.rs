//! Generates the "Commands" section of docs/reference/cli.md from the clap definitions, and tests
//! that it is current.
//!
//! `just cli-reference` runs the test with `UPDATE_CLI_REFERENCE=1`, which rewrites the section.

use std::fs;

use clap::builder::StyledStr;
use clap::{Arg, Command};

use super::args::help::synopsis;

const DOCUMENT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/cli.md");
/// The generated text follows this line, and extends to the end of the document.
const MARKER: &str = "<!-- The rest of this file is generated. Edit the help in src/cli, then run \
                      `just cli-reference`. -->\n";
/// Flags that all or most commands have. The introduction of the document describes them.
const COMMON_FLAGS: [&str; 4] = ["help", "version", "quiet", "json"];

/// Returns the Markdown reference of all commands that this build supports.
fn render_reference() -> String {
    let mut program = super::reference_definition().disable_help_subcommand(true);
    program.build();
    let commands: Vec<&Command> = visible_subcommands(&program)
        .filter(|command| cfg!(feature = "gate") || command.get_name() != "gate")
        .collect();

    let mut text = String::from("\n| Command | Description |\n|---|---|\n");
    for command in &commands {
        let name = command.get_name();
        text += &format!(
            "| [`{name}`](#{name}) | {} |\n",
            escape_markdown(&plain_text(command.get_about()))
        );
    }
    for command in commands {
        text += &render_command(command, command.get_name());
    }
    text
}

fn visible_subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command
        .get_subcommands()
        .filter(|subcommand| !subcommand.is_hide_set() && subcommand.get_name() != "help")
}

/// Returns the section of a command, followed by those of its subcommands. `path` is the full name,
/// such as `log search`.
fn render_command(command: &Command, path: &str) -> String {
    let level = if path.contains(' ') { "####" } else { "###" };
    let about = plain_text(command.get_long_about().or(command.get_about()));
    let mut text = format!("\n{level} {path}\n\n{}\n", escape_markdown(&about));
    for alias in command.get_visible_aliases() {
        text += &format!("\nAlias: `{alias}`\n");
    }

    let usage = command.clone().render_usage().to_string();
    text += &format!("\n```text\n{}\n```\n", usage.trim_end());

    let mut arguments: Vec<&Arg> = command
        .get_arguments()
        .filter(|argument| is_documented(argument))
        .collect();
    // The positionals come first.
    arguments.sort_by_key(|argument| argument.get_index().unwrap_or(usize::MAX));
    if !arguments.is_empty() {
        text.push('\n');
    }
    for argument in arguments {
        text += &render_argument(argument);
    }

    let notes = plain_text(command.get_after_long_help().or(command.get_after_help()));
    if !notes.is_empty() {
        text += &format!("\n```text\n{notes}\n```\n");
    }
    for subcommand in visible_subcommands(command) {
        text += &render_command(subcommand, &format!("{path} {}", subcommand.get_name()));
    }
    text
}

fn is_documented(argument: &Arg) -> bool {
    !argument.is_hide_set()
        && !argument
            .get_long()
            .is_some_and(|long| COMMON_FLAGS.contains(&long))
}

/// Returns a list item with the description, the possible values, the default and the environment
/// variables of an argument.
fn render_argument(argument: &Arg) -> String {
    let help = plain_text(argument.get_long_help().or(argument.get_help()));
    let mut paragraphs = Vec::new();
    let mut env_vars = Vec::new();
    let mut other_names = Vec::new();
    for alias in argument.get_visible_aliases().unwrap_or_default() {
        other_names.push(format!("`--{alias}`"));
    }
    for line in help.lines().filter(|line| !line.is_empty()) {
        if let Some(name) = line.strip_prefix("[env: ") {
            env_vars.push(format!("`{}`", name.trim_end_matches(']')));
        } else if let Some(name) = line.strip_prefix("[flag: ") {
            other_names.push(format!("`{}`", name.trim_end_matches(']')));
        } else {
            paragraphs.push(escape_markdown(line));
        }
    }

    let name = synopsis(argument);
    let mut text = format!("- `{name}`: {}\n", paragraphs.join("\n\n  "));
    if !argument.is_hide_possible_values_set() {
        text += &render_possible_values(argument);
    }
    if !argument.is_hide_default_value_set() {
        for default in argument.get_default_values() {
            text += &format!("  - Default: `{}`\n", default.to_string_lossy());
        }
    }
    if !other_names.is_empty() {
        text += &format!("  - Also accepted as: {}\n", other_names.join(", "));
    }
    if !env_vars.is_empty() {
        text += &format!("  - Environment: {}\n", env_vars.join(", "));
    }
    text
}

/// Returns a nested list item for each visible value that an argument accepts.
fn render_possible_values(argument: &Arg) -> String {
    let mut text = String::new();
    for value in argument.get_possible_values() {
        if value.is_hide_set() {
            continue;
        }
        text += &match value.get_help() {
            Some(help) => format!(
                "  - Value `{}`: {}\n",
                value.get_name(),
                escape_markdown(&help.to_string())
            ),
            None => format!("  - Value `{}`\n", value.get_name()),
        };
    }
    text
}

/// Returns help text without styles and trailing white space.
fn plain_text(text: Option<&StyledStr>) -> String {
    text.map(ToString::to_string)
        .unwrap_or_default()
        .trim_end()
        .to_owned()
}

/// Escapes the characters that Markdown would interpret, except inside code spans.
fn escape_markdown(text: &str) -> String {
    let mut escaped = String::new();
    let mut is_code = false;
    for character in text.chars() {
        if character == '`' {
            is_code = !is_code;
        } else if !is_code && "<*~|".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// Removes the section and the table row of `gate`, whose flags exist only in a build with that
/// feature.
fn remove_gate(reference: &str) -> String {
    let sections: Vec<&str> = reference
        .split("\n### ")
        .filter(|section| !section.starts_with("gate\n"))
        .collect();
    sections
        .join("\n### ")
        .split_inclusive('\n')
        .filter(|line| !line.starts_with("| [`gate`]"))
        .collect()
}

#[test]
fn the_reference_matches_the_command_line() {
    let document = fs::read_to_string(DOCUMENT).unwrap();
    let (introduction, stored) = document
        .split_once(MARKER)
        .expect("the document contains the marker");
    let current = render_reference();

    if std::env::var_os("UPDATE_CLI_REFERENCE").is_some() {
        assert!(
            current.contains("\n### gate\n"),
            "the complete reference requires --features gate"
        );
        fs::write(DOCUMENT, format!("{introduction}{MARKER}{current}")).unwrap();
        return;
    }

    let stored = if cfg!(feature = "gate") {
        stored.to_owned()
    } else {
        remove_gate(stored)
    };
    let first_difference = stored
        .lines()
        .zip(current.lines())
        .find(|(stored, current)| stored != current);
    assert!(
        stored == current,
        "docs/reference/cli.md is out of date; run `just cli-reference`\nfirst difference: \
         {first_difference:#?}"
    );
}

#[test]
fn a_build_without_gate_still_compares_all_other_commands() {
    let complete = "\n| [`info`](#info) |\n| [`gate`](#gate) |\n\n### info\n\nA\n\n### \
                    gate\n\nB\n\n### man\n\nC\n";
    assert_eq!(
        remove_gate(complete),
        "\n| [`info`](#info) |\n\n### info\n\nA\n\n### man\n\nC\n"
    );
    assert_eq!(
        remove_gate("\n### man\n\nC\n\n### gate\n\nB\n"),
        "\n### man\n\nC\n"
    );
}

#[test]
fn markup_is_escaped_only_outside_code_spans() {
    assert_eq!(escape_markdown("<dir> `<id>` ~10"), "\\<dir> `<id>` \\~10");
}
