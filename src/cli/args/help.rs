//! Renders the help. `-h` fits on one screen and has the most common flags, and `--help` has all.

use clap::builder::StyledStr;
use clap::{Arg, Command};

use super::argv::Argv;
use super::env::example_env_var;
use super::help_definition;
use crate::cli::render::output;
use crate::cli::render::text::wrap;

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
  restore      Restore the state of one or all servers from a backup
  salvage      Repair a corrupt server, or extract its readable data
  recover      Recover from a lost quorum, or change addresses or unsafe head
  replay       Bring back blocks that the execution clients lost in a crash
";
/// The subcommands that only the long help lists.
const OTHER_COMMANDS: &str = "\
Other commands:
  backups      List, verify or prune backups
  undo         List the state that commands have replaced, or bring it back
  compact      Shrink databases by removing their free pages
  snapshot     Show and check the snapshots of a server
  pages        Show the pages of a bbolt database file
  completions  Print a shell completion script
  man          Write the man pages";
/// clap's template for the top-level help. The grouped list replaces clap's list of subcommands.
const ROOT_TEMPLATE: &str =
    "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}Options:\n{options}{after-help}";
/// The flags that the short help shows as far as they fit, in order of importance.
const COMMON_FLAGS: &[&str] = &[
    "nodes",
    "server-ids",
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
const COMMAND_FLAGS: [(&str, &[&str]); 4] = [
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

/// Adds the grouped list of subcommands to the help of the root command.
pub(crate) fn with_command_list(root: Command) -> Command {
    root.help_template(ROOT_TEMPLATE)
        .before_help(main_commands() + OTHER_COMMANDS)
}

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
    if argv.to_clap_args().iter().any(|arg| arg == "-h") {
        // There is no way to report that the terminal is gone.
        _ = output::print(&short_help(argv));
    } else {
        print_long_help(argv);
    }
}

/// Prints the short help to stderr, for a command line that lacks a subcommand or its arguments.
pub(crate) fn print_for_missing_arguments(argv: &Argv<'_>) {
    output::print_error(short_help(argv).trim_end());
}

/// Returns an argument as the help lists it, such as `-o, --output <FILE>`. The optional value of a
/// switch is omitted.
pub(crate) fn synopsis(arg: &Arg) -> String {
    let long_form = match arg.get_long() {
        Some(long) if arg.is_require_equals_set() => format!("--{long}"),
        _ => arg.to_string(),
    };
    match arg.get_short() {
        Some(short) => format!("-{short}, {long_form}"),
        None => long_form,
    }
}

/// Prints the long help of the invoked command, which ends with the rule for environment variables.
fn print_long_help(argv: &Argv<'_>) {
    let mut command = help_definition::invoked_command(argv);
    if let Some((flag, env_var)) = example_env_var(argv.commands()) {
        let rule = format!(
            "A flag can also be set as OP_CONDUCTOR_INIT_<COMMAND>_<FLAG>. For example, {env_var} \
             sets --{flag}. Aliases and flags that override a safety check have no variable. The \
             man pages and `explain reference/cli` list all names."
        );
        let notes = unstyled(command.get_after_help());
        let text = format!(
            "{notes}\n\nEnvironment variables:\n{}",
            wrap("  ", 2, &rule)
        );
        command = command.after_long_help(text.trim().to_owned());
    }
    if let Err(help) = command.try_get_matches_from(["op-conductor-init", "--help"]) {
        output::print_clap_help(&help);
    }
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
            rows.push(short_help_row(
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
            rows.push(short_help_row(&synopsis(arg), &short_description(arg)));
        }
    }
    rows
}

/// Renders a name and its description in two columns.
fn short_help_row(name: &str, description: &str) -> String {
    wrap(&format!("  {name:<22}  "), 26, description)
}

/// Returns the first clause of an argument's help and its default. `--format` lists its values.
fn short_description(arg: &Arg) -> String {
    let default = match arg.get_default_values() {
        [value] if !arg.is_require_equals_set() && arg.get_action().takes_values() => {
            value.to_str()
        }
        _ => None,
    };
    let values = arg.get_possible_values();
    if arg.get_long() == Some("format") && !values.is_empty() {
        let names = values
            .iter()
            .filter(|value| !value.is_hide_set())
            .map(|value| {
                if Some(value.get_name()) == default {
                    format!("{} (default)", value.get_name())
                } else {
                    value.get_name().to_owned()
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
