//! The spellings that operators know from other tools, such as `-v`, `--json` and `--tail N`.
//!
//! The tokenizer replaces an alias with the argument that it stands for. No later stage sees the
//! alias, so it behaves exactly like that argument, and has no environment variable or config key.
//! A command gets an alias by declaring the argument. A flag that it declares itself always wins.

use std::ffi::OsStr;

use anyhow::anyhow;
use clap::{Arg, ArgAction, Command};

use crate::cli::failure::Failure;
use crate::text::trim_pasted;

/// Every alias. If several have the same name, the first that fits the command applies.
const ALIASES: [Alias; 12] = [
    Alias::new(&["-v"], "verbose", Meaning::Same),
    Alias::new(&["-o"], "output", Meaning::OutputPath),
    Alias::new(&["-o"], "output_dir", Meaning::OutputPath),
    // The other commands read the directory of backups.
    Alias::new(&["-o"], "backup_dir", Meaning::OutputPath).only_for(&["backup"]),
    // In these commands, `--force` only skips a prompt. In `generate`, it overwrites state.
    Alias::new(&YES_FLAGS, "force", Meaning::Same).only_for(&["restore", "undo"]),
    Alias::new(&[JSON_FLAG], "format", Meaning::Json),
    Alias::new(&["--leader"], "initial_leader", Meaning::Same),
    Alias::new(&["--node"], "only", Meaning::Same),
    Alias::new(&["--only"], "node", Meaning::Same),
    Alias::new(&["-n", "--tail"], "entries", Meaning::Same),
    Alias::new(
        &["-n", "--tail", "--entries"],
        "indexes",
        Meaning::LastEntries,
    ),
    Alias::new(&["--limit"], "most", Meaning::Same),
];

/// The flags that answer a prompt. A command without a prompt accepts and ignores them.
pub(super) const YES_FLAGS: [&str; 2] = ["-y", "--yes"];
/// The alias of `--format json`.
pub(super) const JSON_FLAG: &str = "--json";
/// The values with which `-o` selects a format in kubectl and similar tools, or `--format` here.
const FORMAT_NAMES: [&str; 11] = [
    "csv",
    "github",
    "json",
    "jsonl",
    "ndjson",
    "prometheus",
    "table",
    "text",
    "wide",
    "yaml",
    "yml",
];

/// Other names for one argument.
struct Alias {
    names: &'static [&'static str],
    /// The clap id of the argument.
    target_id: &'static str,
    meaning: Meaning,
    /// The commands that have this alias, or `None` for all that have the argument.
    commands: Option<&'static [&'static str]>,
}

/// How the value of an alias becomes that of its argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// The value is unchanged.
    Same,
    /// The value is unchanged, but must not be the name of a format.
    OutputPath,
    /// The alias has no value, and that of the argument is `json`.
    Json,
    /// The value `N` becomes the range `~N`.
    LastEntries,
}

impl Alias {
    const fn new(
        names: &'static [&'static str],
        target_id: &'static str,
        meaning: Meaning,
    ) -> Alias {
        Alias {
            names,
            target_id,
            meaning,
            commands: None,
        }
    }

    const fn only_for(self, commands: &'static [&'static str]) -> Alias {
        Alias {
            commands: Some(commands),
            ..self
        }
    }

    /// Returns whether this is an alias of `arg`, an argument of `command`.
    fn stands_for(&self, command: &Command, arg: &Arg) -> bool {
        arg.get_id() == self.target_id
            && self
                .commands
                .is_none_or(|names| names.contains(&command.get_name()))
    }
}

/// Returns the argument that the alias `name` stands for, if it is one of the `args` of `command`.
pub(super) fn resolve<'a>(
    name: &OsStr,
    command: &Command,
    args: &[&'a Arg],
) -> Option<(&'a Arg, Meaning)> {
    for alias in ALIASES.iter().filter(|alias| has_name(alias, name)) {
        if let Some(arg) = args.iter().find(|arg| alias.stands_for(command, arg)) {
            return Some((arg, alias.meaning));
        }
    }
    None
}

/// Returns whether `name` is an alias in any command.
pub(crate) fn is_alias(name: &str) -> bool {
    ALIASES.iter().any(|alias| has_name(alias, name.as_ref()))
}

fn has_name(alias: &Alias, name: &OsStr) -> bool {
    alias.names.iter().any(|known| name == *known)
}

/// Refuses a value of `-o` that is more likely meant as a format than as a path.
pub(super) fn check_output_path(value: &OsStr) -> Result<(), Failure> {
    let text = value.to_string_lossy();
    let text = trim_pasted(&text);
    if !FORMAT_NAMES.contains(&text.to_ascii_lowercase().as_str()) {
        return Ok(());
    }
    let error = anyhow!("-o takes the output path, but {text} is the name of a format");
    Err(Failure::new(error).hint(format!(
        "for JSON output, pass --json. To write to a path with this name, pass -o ./{text}"
    )))
}

/// Declares the aliases of `command` and its subcommands to clap, so that the help and the
/// completions show them. The result is not used for parsing.
pub(crate) fn declare(mut command: Command) -> Command {
    for alias in &ALIASES {
        let Some(target) = command
            .get_arguments()
            .find(|arg| alias.stands_for(&command, arg))
            .cloned()
        else {
            continue;
        };
        let names: Vec<&'static str> = alias
            .names
            .iter()
            .copied()
            .filter(|name| !command.get_arguments().any(|arg| is_named(arg, name)))
            .collect();
        if names.is_empty() {
            continue;
        }

        command = match alias.meaning {
            // The help shows the destination of `backup` as a positional, which cannot have a name.
            Meaning::Same | Meaning::OutputPath if target.is_positional() => command,
            Meaning::Same | Meaning::OutputPath => command.mut_args(|arg| {
                if arg.get_id() == alias.target_id {
                    add_names(arg, &names)
                } else {
                    arg
                }
            }),
            Meaning::Json => {
                let arg = Arg::new("json")
                    .action(ArgAction::SetTrue)
                    .global(target.is_global_set())
                    .display_order(target.get_display_order())
                    .help_heading(None)
                    .help("Same as --format json");
                command.arg(add_names(arg, &names))
            }
            Meaning::LastEntries => {
                let arg = Arg::new("tail")
                    .value_name("N")
                    .display_order(0)
                    .help_heading(None)
                    .help("Select the last N entries of the log, as the range '~N' does");
                command.arg(add_names(arg, &names))
            }
        };
    }
    command.mut_subcommands(declare)
}

/// Returns whether `arg` is declared with a `name` such as `-v` or `--verbose`.
fn is_named(arg: &Arg, name: &str) -> bool {
    match name.strip_prefix("--") {
        Some(long) => arg.get_long() == Some(long),
        None => arg.get_short() == name.chars().last(),
    }
}

fn add_names(mut arg: Arg, names: &[&'static str]) -> Arg {
    for name in names {
        arg = match name.strip_prefix("--") {
            Some(long) if arg.get_long().is_some() => arg.visible_alias(long),
            Some(long) => arg.long(long),
            None => arg.short(name.chars().last()),
        };
    }
    arg
}
