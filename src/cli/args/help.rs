//! Selects the content of the help, which clap renders. `-h` fits on one screen and has the most
//! common flags. `--help` has all flags, with the first paragraph of each description.
//!
//! Both use clap's short layout. Its long layout has every detail and the names of the variables,
//! and serves as the reference of a command. No page is built from the environment, so none can
//! show the value of a variable.

use clap::builder::{Resettable, StyledStr};
use clap::{Arg, Command};

use super::argv::Argv;
use super::help_definition;
use crate::cli::render::output;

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
  man          Write the man pages
";
/// The flags that the short help of a command shows. Any other command shows [`COMMON_FLAGS`].
const COMMAND_FLAGS: [(&str, &str); 21] = [
    ("backup", "archive format"),
    ("backups prune", "keep keep-within dry-run format"),
    ("backups verify", "max-age format"),
    ("compact", "output-dir in-place dry-run format"),
    ("gate", "sample target upgrade junit html format"),
    (
        "generate",
        "nodes members network initial-leader unsafe-head execution-rpc output-dir dry-run force",
    ),
    ("handover", "from to conductor follower"),
    ("log", ""),
    ("log cut", "after allow dry-run format"),
    ("log export", "tail payloads"),
    ("log search", "type term block format"),
    ("member pause", "all members network dry-run format"),
    ("member resume", "all members network yes dry-run format"),
    ("recover apply", "output-dir only execution-rpc dry-run"),
    (
        "recover plan",
        "output execution-rpc op-nodes allow set remove verbose",
    ),
    ("replay", "members network dry-run"),
    ("restore", "execution-rpc dry-run force allow"),
    ("salvage", "output-dir in-place dry-run format"),
    ("status", "members network wait watch verbose format"),
    ("undo", "execution-rpc dry-run force allow"),
    ("verify", "execution-rpc expect preflight verbose format"),
];
const COMMON_FLAGS: &str = "output output-dir members network dry-run allow verbose format";
/// The short help cuts a description at the first of these.
const CLAUSE_SEPARATORS: [&str; 5] = [". ", ": ", "; ", " (", " ["];
/// The beginning of the top-level help. clap cannot group subcommands, so their list follows as text.
const ROOT_TEMPLATE: &str = "{about}\n\n{usage-heading} {usage}\n\n";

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

/// Returns the long help of the invoked command.
fn long_help(argv: &Argv<'_>) -> String {
    let mut command = help_definition::invoked_command(argv).mut_args(describe_for_long_help);
    if let Some(about) = command.get_long_about().cloned() {
        command = command.about(about);
    }
    if argv.subcommand_name().is_none() {
        let commands = main_commands() + OTHER_COMMANDS;
        return render(command.help_template(format!(
            "{ROOT_TEMPLATE}{commands}\nOptions:\n{{options}}{{after-help}}"
        )));
    }

    let anchor = argv.full_subcommand_name().replace(' ', "-");
    format!(
        "{}\n\
         Most flags can also be set as OP_CONDUCTOR_INIT_<COMMAND>_<FLAG>. For these\n\
         variables and further details, read the man page, or run:\n  \
         op-conductor-init explain reference/cli#{anchor}\n",
        render(command)
    )
}

/// Gives a positional its long description, which names the flag that it stands for.
fn describe_for_long_help(arg: Arg) -> Arg {
    if arg.get_id() == "help" {
        return arg.help("Print help (see a summary with -h)");
    }
    match arg.get_long_help() {
        Some(help) if arg.is_positional() => {
            let help = help.to_string().replace("\n\n", " ");
            arg.help(help)
        }
        _ => arg,
    }
}

/// Returns the short help of the invoked command.
fn short_help(argv: &Argv<'_>) -> String {
    let command = help_definition::invoked_command(argv);
    if argv.subcommand_name().is_none() {
        return render(command.help_template(format!(
            "{ROOT_TEMPLATE}{}\nRun with --help to list all commands. `explain manual` lists the \
             guides.",
            main_commands()
        )));
    }

    let name = argv.full_subcommand_name();
    let flags = COMMAND_FLAGS
        .iter()
        .find(|(command_name, _)| *command_name == name)
        .map_or(COMMON_FLAGS, |(_, flags)| flags);
    let first_examples = unstyled(command.get_after_help())
        .split("\n\n")
        .find(|section| section.starts_with("Examples:"))
        .map(|section| StyledStr::from(section.to_owned()));
    render(
        command
            .mut_args(|arg| describe_for_short_help(arg, flags))
            .mut_subcommands(|subcommand| {
                let about = first_clause(subcommand.get_about());
                subcommand.about(about)
            })
            .after_help(Resettable::from(first_examples)),
    )
}

/// Shortens the description of a positional or of one of the `flags`, and hides any other flag.
fn describe_for_short_help(arg: Arg, flags: &str) -> Arg {
    if arg.get_id() == "help" {
        return arg.help("Print help (see all options with --help)");
    }
    let is_shown = arg.is_positional() || flags.split(' ').any(|flag| arg.get_long() == Some(flag));
    let help = first_clause(arg.get_help());
    // The values of `--allow` would take several lines.
    let hides_values = arg.is_hide_possible_values_set() || arg.get_long() == Some("allow");
    arg.hide_short_help(!is_shown)
        .hide_possible_values(hides_values)
        .help(help)
        .help_heading(None)
        .visible_alias(None)
}

/// Renders `command` in clap's short layout. A switch is shown without the optional value that it
/// takes, as in `--force=false`.
fn render(command: Command) -> String {
    let mut command = command.mut_args(|arg| {
        if arg.is_require_equals_set() {
            arg.num_args(0)
        } else {
            arg
        }
    });
    command.render_help().to_string()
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

    #[test]
    fn flags_of_the_short_help_exist() {
        let root = help_definition::documented(crate::cli::command());
        for (name, flags) in COMMAND_FLAGS {
            if name == "gate" && !cfg!(feature = "gate") {
                continue;
            }
            let argv = Argv::from_strs(&root, name.split(' '));
            assert_eq!(argv.full_subcommand_name(), name);
            for flag in flags.split_whitespace() {
                assert!(argv.flag(format!("--{flag}")).is_some(), "{name} --{flag}");
            }
        }
    }
}
