//! Renders the help. `-h` fits on one screen and has the most common flags, and `--help` has all.

use clap::builder::StyledStr;
use clap::{Arg, Command};

use super::argv::{Argv, takes_path};
use super::env::add_env_vars_to_help;
use crate::cli::render::output;
use crate::cli::render::text::wrap;

/// The subcommands that most operators need, grouped by task.
const MAIN_COMMANDS: &str = "\
Set up:
  generate     Generate the initial Raft state of a new cluster
  handover     Move sequencing to another op-node without halting the chain
Troubleshoot:
  status       Show the health of a running cluster
  verify       Check Raft state for problems, and show how to fix them
  explain      Explain an error code, a log message or a symptom
  recover      Recover from a lost quorum, or change addresses or unsafe head
Back up:
  backup       Back up the state of one or all servers, and verify the backup
  backups      List, verify or prune backups
  restore      Restore the state of one or all servers from a backup
  undo         List the state that commands have replaced, or bring it back
Inspect:
  info         Show a server's role, term, last vote, members and log
  log          Show, search and compare Raft log entries
";
/// The entry of `gate`. The short help has it only in a build with that feature.
const GATE_COMMAND: &str = if cfg!(feature = "gate") {
    "\
Test upgrades:
  gate         Test Raft state against op-conductor releases, in containers
"
} else {
    "\
Test upgrades:
  gate         Not in this build. Install with --features gate to use it
"
};
/// The subcommands that only the long help lists.
const OTHER_COMMANDS: &str = "\
Other commands:
  salvage      Extract the readable data from a server's corrupt databases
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
/// The height of the short help. Together with the prompt, it fills a terminal of 24 lines.
const MAX_SHORT_HELP_LINES: usize = 23;
/// The short help cuts a description at the first of these.
const CLAUSE_SEPARATORS: [&str; 5] = [". ", ": ", "; ", " (", " ["];

/// Adds the grouped list of subcommands to the help of the root command.
pub(crate) fn with_command_list(root: Command) -> Command {
    root.help_template(ROOT_TEMPLATE)
        .before_help(format!("{MAIN_COMMANDS}{GATE_COMMAND}{OTHER_COMMANDS}"))
}

/// Prints the short or the long help to stdout, whichever the command line requests.
pub(crate) fn print_requested(argv: &Argv<'_>) {
    let args = argv.to_clap_args();
    if args.iter().any(|arg| arg == "-h") {
        // There is no way to report that the terminal is gone.
        _ = output::print(&short_help(argv));
    } else if let Err(long_help) = definition_for_help(argv).try_get_matches_from(args) {
        output::print_clap_help(&long_help);
    }
}

/// Prints the short help to stderr, for a command line that lacks a subcommand or its arguments.
pub(crate) fn print_for_missing_arguments(argv: &Argv<'_>) {
    output::print_error(short_help(argv).trim_end());
}

/// Returns an argument as the help lists it, such as `--format <FORMAT>`. The optional value of a
/// switch is omitted.
pub(crate) fn synopsis(arg: &Arg) -> String {
    match arg.get_long() {
        Some(long) if arg.is_require_equals_set() => format!("--{long}"),
        _ => arg.to_string(),
    }
}

/// Returns the root command with the additions that only the help needs. They are not made on every
/// run, because they take as long as the rest of the startup.
fn definition_for_help(argv: &Argv<'_>) -> Command {
    show_positional_directories(add_env_vars_to_help(argv.root_command().clone()), "")
}

/// Returns the short help of the invoked command.
fn short_help(argv: &Argv<'_>) -> String {
    let mut root = definition_for_help(argv);
    root.build();
    if argv.subcommand_name().is_none() {
        return root_short_help(&root);
    }
    let invoked = argv.commands()[1..]
        .iter()
        .try_fold(&root, |parent, command| {
            parent.find_subcommand(command.get_name())
        });
    subcommand_short_help(invoked.unwrap_or(&root))
}

fn root_short_help(root: &Command) -> String {
    let gate = if cfg!(feature = "gate") {
        GATE_COMMAND
    } else {
        ""
    };
    format!(
        "{}{MAIN_COMMANDS}{gate}Run with --help to list all commands.\n",
        about_and_usage(root)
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
                subcommand.get_about(),
            ));
        }
    }
    let common_flags = COMMON_FLAGS.iter().filter_map(|long| {
        command
            .get_arguments()
            .find(|arg| arg.get_long() == Some(long))
    });
    for arg in command.get_positionals().chain(common_flags) {
        if !arg.is_hide_set() {
            rows.push(short_help_row(&synopsis(arg), arg.get_help()));
        }
    }
    rows
}

/// Renders a name and the first clause of its description in two columns.
fn short_help_row(name: &str, description: Option<&StyledStr>) -> String {
    let description = unstyled(description);
    let clause_end = CLAUSE_SEPARATORS
        .iter()
        .filter_map(|separator| description.find(separator))
        .min()
        .unwrap_or(description.len());
    wrap(&format!("  {name:<21}  "), 25, &description[..clause_end])
}

fn unstyled(text: Option<&StyledStr>) -> String {
    text.map(ToString::to_string).unwrap_or_default()
}

/// Rewrites the usage of `command` and its subcommands to show directories without their flags.
/// `parent_path` has the names of the enclosing commands, separated by spaces.
fn show_positional_directories(mut command: Command, parent_path: &str) -> Command {
    let path = format!("{parent_path} {}", command.get_name())
        .trim_start()
        .to_owned();
    let declared_usage = command.clone().bin_name(&path).render_usage().to_string();

    let mut usage = declared_usage
        .replace(" --state-dir <", " <")
        .replace("--backup-dir <", "<");
    if has_optional_directory(&command) && !declared_usage.contains("--state-dir") {
        usage = usage.replacen("[OPTIONS]", "[OPTIONS] [DIR]", 1);
    }
    if usage != declared_usage {
        command = command.override_usage(usage.replacen("Usage: ", "", 1));
    }
    command.mut_subcommands(|subcommand| show_positional_directories(subcommand, &path))
}

/// Returns whether `--state-dir` is optional, and no declared path would precede a bare directory.
fn has_optional_directory(command: &Command) -> bool {
    let is_optional = command.get_arguments().any(|arg| {
        arg.get_long() == Some("state-dir") && !arg.is_required_set() && !arg.is_hide_set()
    });
    is_optional && !command.get_positionals().any(takes_path)
}
