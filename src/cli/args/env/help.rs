//! Flags as their variables need them: switches with values, and help that names the variables.

use clap::builder::BoolishValueParser;
use clap::{Arg, ArgAction, Command};

use super::names::Flag;

/// Switches that take a value, so that a variable can be overruled.
pub(crate) fn with_values(command: Command) -> Command {
    command.mut_args(boolean).mut_subcommands(with_values)
}

/// The names of variables in the long help of each flag: the most specific one and the most general one. `verbs` lead to `command`.
pub(crate) fn documented(command: Command, verbs: &[&str]) -> Command {
    let command = command.mut_args(|arg| {
        let Some(Flag { mut variables, .. }) = Flag::new(verbs, &arg) else {
            return arg;
        };
        variables.drain(1..variables.len().max(2) - 1);
        let names: String = variables
            .iter()
            .map(|name| format!("\n[env: {name}]"))
            .collect();
        let text = arg
            .get_long_help()
            .or(arg.get_help())
            .map_or_else(String::new, ToString::to_string);
        arg.long_help(format!("{text}\n{names}"))
    });
    command.mut_subcommands(|below| {
        let name = below.get_name().to_owned();
        documented(below, &[verbs, &[&name]].concat())
    })
}

/// A switch that can be turned off too: `--force=false` goes before the variable.
fn boolean(arg: Arg) -> Arg {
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
