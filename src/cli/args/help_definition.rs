//! Derives the definition of the command line that people read from the one that clap parses.
//!
//! The help, usage errors, man pages and the reference all use it, so they show the same form: the
//! directories are positional, and the aliases are listed. It is not built on every run, because
//! that takes as long as the rest of the startup.

use clap::{Arg, Command};

use super::aliases;
use super::argv::Argv;
use super::positional_directories::is_directory_flag;

/// Returns the definition of `root` and its subcommands as it is documented.
pub(crate) fn documented(root: Command) -> Command {
    aliases::declare(show_directories_as_positionals(root))
}

/// Returns the documented definition of the command that `argv` invokes.
pub(crate) fn invoked_command(argv: &Argv<'_>) -> Command {
    let mut command = documented(argv.root_command().clone()).disable_help_subcommand(true);
    command.build();
    for invoked in &argv.commands()[1..] {
        if let Some(subcommand) = command.find_subcommand(invoked.get_name()) {
            command = subcommand.clone();
        }
    }
    command
}

/// Turns the directory flags of `command` and its subcommands into positionals.
fn show_directories_as_positionals(command: Command) -> Command {
    // A positional cannot be global, so each subcommand gets a copy.
    let inherited = command
        .get_arguments()
        .find(|arg| is_directory_flag(arg) && arg.is_global_set())
        .cloned();
    command
        .mut_args(|arg| {
            if is_directory_flag(&arg) && !arg.is_hide_set() {
                to_positional(arg)
            } else {
                arg
            }
        })
        .mut_subcommands(|subcommand| match &inherited {
            Some(flag) => prepend_positional(subcommand, to_positional(flag.clone())),
            None => show_directories_as_positionals(subcommand),
        })
}

/// Returns the positional that `flag` stands for. Its long help names the flag.
fn to_positional(flag: Arg) -> Arg {
    let description = flag.get_long_help().or(flag.get_help());
    let long_help = format!(
        "{}\n\n[flag: --{}]",
        description.map(ToString::to_string).unwrap_or_default(),
        flag.get_long().unwrap_or_default()
    );
    flag.long(None).global(false).long_help(long_help)
}

/// Adds `first` to `command`, before its own positionals.
fn prepend_positional(command: Command, first: Arg) -> Command {
    let mut index = 1;
    command
        .mut_args(|arg| {
            if !arg.is_positional() {
                return arg;
            }
            index += 1;
            arg.index(index)
        })
        .arg(first.index(1))
}
