//! Adapts clap's definition of the flags to their environment variables.

use clap::builder::BoolishValueParser;
use clap::{Arg, ArgAction, Command};

use super::names::FlagNames;

/// Lets every switch take an optional value, so that `--force=false` can override a variable.
pub(crate) fn allow_switch_values(command: Command) -> Command {
    command
        .mut_args(allow_value_if_switch)
        .mut_subcommands(allow_switch_values)
}

fn allow_value_if_switch(arg: Arg) -> Arg {
    if !matches!(arg.get_action(), ArgAction::SetTrue) {
        return arg;
    }
    arg.action(ArgAction::Set)
        .value_name("BOOL")
        .num_args(0..=1)
        .require_equals(true)
        .default_value("false")
        .default_missing_value("true")
        .hide_default_value(true)
        .hide_possible_values(true)
        .value_parser(BoolishValueParser::new())
}

/// Adds the names of the environment variables to the long help of every flag, for the man pages
/// and the reference.
pub(crate) fn add_env_vars_to_help(root: Command) -> Command {
    document_command(root, &[])
}

/// Documents the flags of `command` and its subcommands. `path` is its name, such as
/// `["log", "export"]`.
fn document_command(command: Command, path: &[&str]) -> Command {
    command
        .mut_args(|arg| document_flag(arg, path))
        .mut_subcommands(|subcommand| {
            let name = subcommand.get_name().to_owned();
            document_command(subcommand, &[path, &[&name]].concat())
        })
}

/// Appends the most specific and the most general environment variable to the long help of a flag.
fn document_flag(arg: Arg, path: &[&str]) -> Arg {
    let Some(FlagNames { env_vars, .. }) = FlagNames::new(path, &arg) else {
        return arg;
    };
    let description = arg
        .get_long_help()
        .or(arg.get_help())
        .map(ToString::to_string)
        .unwrap_or_default();
    let mut help = format!("{description}\n\n[env: {}]", env_vars[0]);
    if let [_, .., most_general] = &env_vars[..] {
        help += &format!("\n[env: {most_general}]");
    }
    arg.long_help(help)
}
