//! Renders the help. `-h` fits on one screen and has the most common flags, and `--help` has all.
//!
//! clap's own layout takes about twice as many lines, so it is used only for the reference of a
//! command, which has the same details as its man page.

use clap::builder::StyledStr;
use clap::{Arg, Command};

use super::argv::Argv;
use super::help_definition;
use crate::cli::render::output;
use crate::cli::render::text::{MAX_COLUMNS, paragraph, wrap};

/// The subcommands that most operators need, grouped by task. [`main_commands`] fills in `{gate}`.
const MAIN_COMMANDS: &str = "\
Set up and upgrade:
  generate     Generate the initial Raft state of a new cluster
  handover     Move sequencing to another op-node without halting the chain
  member       Add, remove, drain or pause a server, or change the leader
  gate         {gate}
Inspect and troubleshoot:
  status       Show the health of a running cluster
  verify       Check Raft state for problems, and show how to fix them
  explain      Explain an error or a log, or print a runbook
  info         Show a server's role, term, last vote, members and log
  log          Show, search and compare Raft log entries
Back up and repair:
  backup       Back up the state of one or all servers, and verify the backup
  restore      Restore a backup of servers that are all on one host
  salvage      Repair a corrupt server, or extract its readable data
  recover      Recover from a lost quorum or a backup, or change addresses
  replay       Bring back blocks that the execution clients lost in a crash
";
/// The subcommands that only the long help lists. The first two continue the last group of
/// [`MAIN_COMMANDS`].
const OTHER_COMMANDS: &str = "  backups      List, verify or prune backups
  undo         List the state that commands have replaced, or bring it back
Other commands:
  compact      Shrink databases by removing their free pages
  snapshot     Show and check the snapshots of a server
  pages        Show the pages of a bbolt database file
  completions  Print a shell completion script
  man          Write the man pages";
/// The flags that the short help shows as far as they fit, in order of importance.
const COMMON_FLAGS: &[&str] = &[
    "nodes",
    "initial-leader",
    "from",
    "to",
    "conductor",
    "follower",
    "target",
    "output",
    "output-dir",
    "in-place",
    "execution-rpc",
    "remove",
    "set",
    "dry-run",
    "force",
    "only",
    "keep",
    "keep-within",
    "max-age",
    "archive",
    "after",
    "tail",
    "block",
    "term",
    "payload",
    "members",
    "upgrade",
    "expect",
    "preflight",
    "allow",
    "verbose",
    "format",
];
/// The commands for which [`COMMON_FLAGS`] would miss what their runbook needs, with their flags.
const COMMAND_FLAGS: [(&str, &[&str]); 5] = [
    (
        "gate",
        &[
            "sample",
            "target",
            "upgrade",
            "conductor-settings",
            "junit",
            "html",
            "verbose",
            "format",
        ],
    ),
    (
        "plan",
        &[
            "output",
            "execution-rpc",
            "allow",
            "op-nodes",
            "verbose",
            "set",
            "remove",
        ],
    ),
    ("pause", &["all", "members", "dry-run", "format"]),
    ("resume", &["all", "members", "yes", "dry-run", "format"]),
    ("status", &["members", "wait", "watch", "verbose", "format"]),
];
/// The height of the short help. Together with the prompt, it fills a terminal of 24 lines.
const MAX_SHORT_HELP_LINES: usize = 23;
/// The short help cuts a description at the first of these.
const CLAUSE_SEPARATORS: [&str; 5] = [". ", ": ", "; ", " (", " ["];

/// Returns the list of the main subcommands, which says if this build lacks `gate`.
fn main_commands() -> String {
    let gate = if cfg!(feature = "gate") {
        "Test Raft state against op-conductor releases, in containers"
    } else {
        "Not in this build. Install with --features gate to use it"
    };
    MAIN_COMMANDS.replace("{gate}", gate)
}

/// Prints the short or the long help to stdout, whichever the command line requests.
pub(crate) fn print_requested(argv: &Argv<'_>) {
    let help = if argv.to_clap_args().iter().any(|arg| arg == "-h") {
        short_help(argv)
    } else {
        long_help(argv)
    };
    // There is no way to report that the terminal is gone.
    _ = output::print(&help);
}

/// Prints the short help to stderr, for a command line that lacks a subcommand or its arguments.
pub(crate) fn print_for_missing_arguments(argv: &Argv<'_>) {
    output::print_error(short_help(argv).trim_end());
}

/// Returns an argument as the help lists it, such as `-o, --output <FILE>`. The optional value of a
/// switch is omitted.
fn synopsis(arg: &Arg) -> String {
    let long_form = match arg.get_long() {
        Some(long) if arg.is_require_equals_set() => format!("--{long}"),
        _ => arg.to_string(),
    };
    match arg.get_short() {
        Some(short) => format!("-{short}, {long_form}"),
        None => long_form,
    }
}

/// Returns the long help of the invoked command.
fn long_help(argv: &Argv<'_>) -> String {
    let mut command = help_definition::invoked_command(argv);
    let is_root = argv.subcommand_name().is_none();

    let about = unstyled(command.get_long_about().or(command.get_about()));
    let mut sections: Vec<String> = about.split("\n\n").map(paragraph).collect();
    sections.push(format!("{}\n", command.render_usage()));
    if is_root {
        sections.push(format!("{}{OTHER_COMMANDS}\n", main_commands()));
    } else if command.has_subcommands() {
        sections.push(subcommand_section(&command));
    }
    sections.extend(argument_sections(&command));
    if let Some(notes) = command.get_after_help() {
        sections.push(notes.to_string().lines().map(note_line).collect());
    }
    if !is_root {
        sections.push(reference_section(argv));
    }
    sections.join("\n")
}

/// Renders a line of the examples and notes, which keeps its layout unless it is too long.
fn note_line(line: &str) -> String {
    if line.chars().count() > MAX_COLUMNS {
        paragraph(line)
    } else {
        format!("{line}\n")
    }
}

fn subcommand_section(command: &Command) -> String {
    let mut text = String::from("Commands:\n");
    for subcommand in command.get_subcommands() {
        if !subcommand.is_hide_set() && subcommand.get_name() != "help" {
            text += &help_row(subcommand.get_name(), &unstyled(subcommand.get_about()));
        }
    }
    text
}

/// Returns a section for the positionals, one for the general flags, and one for each heading that
/// the command declares.
fn argument_sections(command: &Command) -> Vec<String> {
    let mut args: Vec<&Arg> = command
        .get_arguments()
        .filter(|arg| !arg.is_hide_set())
        .collect();
    args.sort_by_key(|arg| (arg.get_index(), arg.get_display_order()));

    let mut headings = vec!["Arguments", "Options"];
    for heading in command.get_arguments().map(heading_of) {
        if !headings.contains(&heading) {
            headings.push(heading);
        }
    }

    let mut sections = Vec::new();
    for heading in headings {
        let rows: String = args
            .iter()
            .filter(|arg| heading_of(arg) == heading)
            .map(|arg| help_row(&synopsis(arg), &long_description(arg)))
            .collect();
        if !rows.is_empty() {
            sections.push(format!("{heading}:\n{rows}"));
        }
    }
    sections
}

fn heading_of(arg: &Arg) -> &str {
    if arg.is_positional() {
        "Arguments"
    } else {
        arg.get_help_heading().unwrap_or("Options")
    }
}

/// Returns the first paragraph of an argument's help, with its values, default and aliases.
fn long_description(arg: &Arg) -> String {
    // The long text of a directory names its flag, and clap's short text for `--help` refers to
    // this very page.
    let help = if arg.is_positional() || arg.get_id() == "help" {
        arg.get_long_help().or(arg.get_help())
    } else {
        arg.get_help()
    };
    let mut text = unstyled(help).replace("\n\n", " ");

    let values = visible_values(arg);
    if !values.is_empty() {
        text += &format!(" [values: {}]", values.join(", "));
    }
    if let Some(default) = visible_default(arg) {
        text += &format!(" [default: {default}]");
    }
    for alias in arg.get_visible_aliases().unwrap_or_default() {
        text += &format!(" [alias: --{alias}]");
    }
    text
}

/// Returns the end of a subcommand's long help, which says where the remaining details are.
fn reference_section(argv: &Argv<'_>) -> String {
    let names: Vec<&str> = argv.commands()[1..]
        .iter()
        .map(|command| command.get_name())
        .collect();
    let introduction = paragraph(
        "Most flags can also be set as OP_CONDUCTOR_INIT_<COMMAND>_<FLAG>. For these variables \
         and further details, read the man page, or run:",
    );
    let anchor = names.join("-");
    format!("{introduction}  op-conductor-init explain reference/cli#{anchor}\n")
}

/// Returns the short help of the invoked command.
fn short_help(argv: &Argv<'_>) -> String {
    let command = help_definition::invoked_command(argv);
    if argv.subcommand_name().is_none() {
        root_short_help(&command)
    } else {
        subcommand_short_help(&command)
    }
}

fn root_short_help(root: &Command) -> String {
    format!(
        "{}{}\nRun with --help to list all commands. `explain manual` lists the guides.\n",
        about_and_usage(root),
        main_commands()
    )
}

/// Returns the purpose and the usage of a subcommand, as many rows as fit, and its examples.
fn subcommand_short_help(command: &Command) -> String {
    let mut footer = String::new();
    let after_help = unstyled(command.get_after_help());
    if let Some(examples) = after_help
        .split("\n\n")
        .find(|section| section.starts_with("Examples:"))
    {
        footer += &format!("\n{examples}\n");
    }
    footer += "\nRun with --help to list all options.\n";

    let mut text = about_and_usage(command);
    for row in short_help_rows(command) {
        let line_count = text.lines().count() + row.lines().count() + footer.lines().count();
        if line_count <= MAX_SHORT_HELP_LINES {
            text += &row;
        }
    }
    text + &footer
}

fn about_and_usage(command: &Command) -> String {
    let about = wrap("", 0, &unstyled(command.get_about()));
    format!("{about}\n{}\n\n", command.clone().render_usage())
}

/// Returns a row for each nested subcommand, positional and common flag, in that order.
fn short_help_rows(command: &Command) -> Vec<String> {
    let mut rows = Vec::new();
    for subcommand in command.get_subcommands() {
        if subcommand.get_name() != "help" {
            rows.push(help_row(
                subcommand.get_name(),
                &first_clause(subcommand.get_about()),
            ));
        }
    }
    let flag_names = COMMAND_FLAGS
        .iter()
        .find(|(name, _)| *name == command.get_name())
        .map_or(COMMON_FLAGS, |(_, flags)| flags);
    let common_flags = flag_names.iter().filter_map(|long| {
        command
            .get_arguments()
            .find(|arg| arg.get_long() == Some(long))
    });
    for arg in command.get_positionals().chain(common_flags) {
        if !arg.is_hide_set() {
            rows.push(help_row(&synopsis(arg), &short_description(arg)));
        }
    }
    rows
}

/// Renders a name and its description in two columns.
fn help_row(name: &str, description: &str) -> String {
    wrap(&format!("  {name:<22}  "), 26, description)
}

/// Returns the first clause of an argument's help and its default. `--format` lists its values.
fn short_description(arg: &Arg) -> String {
    let default = visible_default(arg);
    let values = visible_values(arg);
    if arg.get_long() == Some("format") && !values.is_empty() {
        let names = values.into_iter().map(|value| {
            if Some(value.as_str()) == default {
                format!("{value} (default)")
            } else {
                value
            }
        });
        return format!("Output as {}", names.collect::<Vec<_>>().join(", "));
    }
    let clause = first_clause(arg.get_help());
    match default {
        Some(default) => format!("{clause} [default: {default}]"),
        None => clause,
    }
}

/// Returns the default of an argument. A switch shows none.
fn visible_default(arg: &Arg) -> Option<&str> {
    match arg.get_default_values() {
        [value] if !is_switch(arg) && !arg.is_hide_default_value_set() => value.to_str(),
        _ => None,
    }
}

/// Returns the values from which the user chooses. A switch shows none.
fn visible_values(arg: &Arg) -> Vec<String> {
    if is_switch(arg) || arg.is_hide_possible_values_set() {
        return Vec::new();
    }
    arg.get_possible_values()
        .iter()
        .filter(|value| !value.is_hide_set())
        .map(|value| value.get_name().to_owned())
        .collect()
}

/// Returns whether `arg` takes no value, or only an optional one, as in `--force=false`.
fn is_switch(arg: &Arg) -> bool {
    arg.is_require_equals_set() || !arg.get_action().takes_values()
}

fn first_clause(description: Option<&StyledStr>) -> String {
    let mut description = unstyled(description);
    let clause_end = CLAUSE_SEPARATORS
        .iter()
        .filter_map(|separator| description.find(separator))
        .min()
        .unwrap_or(description.len());
    description.truncate(clause_end);
    description
}

fn unstyled(text: Option<&StyledStr>) -> String {
    text.map(ToString::to_string).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_every_subcommand() {
        let list = main_commands() + OTHER_COMMANDS;
        for subcommand in crate::cli::command().get_subcommands() {
            let name = subcommand.get_name();
            assert!(list.contains(&format!("\n  {name} ")), "{name}");
        }
    }
}
