//! The `completions` subcommand, which prints a shell completion script.

use std::path::Path;

use clap::{Arg, Args, Command, ValueHint};
use clap_complete::Shell;

use crate::backup::{self, Backup};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::output::print;
use crate::cli::render::text::shell_quote;
use crate::payload::Release;
use crate::report::explain;
use crate::state::ServerDirs;

const PROGRAM: &str = "op-conductor-init";
/// A placeholder value in the generated script, which is replaced by a command that prints the
/// server ids.
const SERVER_IDS_PLACEHOLDER: &str = "SERVER-IDS";

/// Print a shell completion script
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  op-conductor-init completions bash \\
    > /usr/share/bash-completion/completions/op-conductor-init
  op-conductor-init completions zsh > ~/.zfunc/_op-conductor-init

Exit status:
  0  the script was printed
  2  invalid usage")]
pub(crate) struct Options {
    /// Shell to print the completion script for
    shell: Shell,

    /// The words typed so far: the completions ask for the ids of the servers that they lead to
    #[arg(last = true, hide = true)]
    typed: Vec<String>,
}

impl Options {
    /// Prints the script for `command`. When the script itself calls this subcommand with the typed
    /// arguments, prints the server ids instead.
    pub(crate) fn run(&self, command: Command) -> Result<Verdict, Failure> {
        if self.typed.is_empty() {
            print(&generate_script(self.shell, command))?;
        } else {
            print(&server_id_candidates(&self.typed))?;
        }
        Ok(Verdict::Passed)
    }
}

/// Generates the completion script, and works around the limitations of `clap_complete`.
fn generate_script(shell: Shell, command: Command) -> String {
    let mut command = add_candidates(command);
    let mut generated = Vec::new();
    clap_complete::generate(shell, &mut command, PROGRAM, &mut generated);
    let script = String::from_utf8_lossy(&generated)
        .replace(SERVER_IDS_PLACEHOLDER, &server_id_query(shell));

    match shell {
        // clap_complete 4.6 encodes the dashes in the program name in two different ways, so the
        // script would not find nested subcommands.
        Shell::Bash => script.replace("op__subcmd__conductor__subcmd__init", "op__conductor__init"),
        // With two colons, zsh offers no flags after the first positional argument.
        Shell::Zsh => script.replace("\n'*::", "\n'*:"),
        // The script for fish completes the values of flags, but not of positional arguments.
        Shell::Fish => {
            let ids = finding_ids().join(" ");
            format!(
                "{script}complete -c {PROGRAM} -n '__fish_seen_subcommand_from explain' -fa \
                 '{ids}'\n"
            )
        }
        _ => script,
    }
}

/// Returns the command substitution with which the script queries the server ids.
fn server_id_query(shell: Shell) -> String {
    match shell {
        Shell::Fish => format!("({PROGRAM} completions fish -- (commandline -opc) 2>/dev/null)"),
        Shell::Zsh => format!("$({PROGRAM} completions zsh -- $words 2>/dev/null)"),
        _ => format!(r#"$({PROGRAM} completions bash -- "${{COMP_WORDS[@]}}" 2>/dev/null)"#),
    }
}

/// Returns the server ids, one per line, of the first typed argument that names state or backups.
/// The default state directory is tried last.
///
/// Ids that need quoting are omitted, because the shell expands the output again.
fn server_id_candidates(typed: &[String]) -> String {
    let default_dir =
        std::env::var("OP_CONDUCTOR_INIT_STATE_DIR").unwrap_or_else(|_| "raft-state".to_owned());
    for argument in typed.iter().chain([&default_dir]) {
        // An argument can have the form `--flag=path`.
        let path = argument.rsplit('=').next().unwrap_or_default();
        let ids = read_server_ids(Path::new(path));
        if !ids.is_empty() {
            return ids
                .into_iter()
                .filter(|id| shell_quote(id) == *id)
                .map(|id| id + "\n")
                .collect();
        }
    }
    String::new()
}

/// Returns the ids of the servers in a state directory, a backup or a directory of backups.
fn read_server_ids(path: &Path) -> Vec<String> {
    if let Ok(servers) = ServerDirs::find(path) {
        return servers
            .dirs()
            .iter()
            .map(|dir| dir.id().to_owned())
            .collect();
    }
    if let Ok(backup) = Backup::open(path) {
        return backup
            .manifest()
            .nodes
            .iter()
            .map(|node| node.id.clone())
            .collect();
    }
    let backups = backup::list(path).unwrap_or_default();
    backups
        .into_iter()
        .flat_map(|backup| backup.nodes)
        .map(|node| node.id)
        .collect()
}

fn finding_ids() -> Vec<&'static str> {
    explain::all()
        .iter()
        .map(|explanation| explanation.id)
        .collect()
}

/// Declares the values and paths that the shell offers, for `command` and all its subcommands.
fn add_candidates(mut command: Command) -> Command {
    // Positional directories are converted to flags before clap parses them, so clap does not know
    // that they exist.
    let takes_directories = command
        .get_arguments()
        .any(|arg| arg.get_long() == Some("state-dir"));
    if takes_directories && !command.has_subcommands() && command.get_positionals().next().is_none()
    {
        command = command.arg(
            Arg::new("paths")
                .num_args(0..)
                .value_hint(ValueHint::AnyPath),
        );
    }
    command
        .mut_args(add_value_candidates)
        .mut_subcommands(add_candidates)
}

/// Declares the possible values of an argument that takes a finding id, a server id or a release.
fn add_value_candidates(arg: Arg) -> Arg {
    let flag = arg.get_long().unwrap_or_default();
    let value_name = arg
        .get_value_names()
        .and_then(<[_]>::first)
        .map_or("", clap::builder::Str::as_str);
    let candidates = match (flag, value_name) {
        (_, "ID|WORDS") | ("ignore", _) => finding_ids(),
        ("node" | "only" | "remove", "ID") => vec![SERVER_IDS_PLACEHOLDER],
        (_, "RELEASE" | "TARGET") => Release::all().iter().map(|release| release.name).collect(),
        _ => return arg,
    };
    arg.value_parser(candidates)
}
