//! What a package of the command has besides it: shell completions and man pages.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Arg, Args, Command, ValueHint};
use clap_complete::Shell;

use crate::backup::{
    Backup, {self},
};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::output::print;
use crate::cli::render::output_file::write_file;
use crate::cli::render::text::word;
use crate::payload::RELEASES;
use crate::report::explain;
use crate::state::Servers;

const NAME: &str = "op-conductor-init";
/// Stands in completions for the call that gives the ids of servers.
const SERVERS: &str = "SERVER-IDS";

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
pub(crate) struct CompletionsOptions {
    /// Shell to print the completion script for
    shell: Shell,

    /// The words typed so far: the completions ask for the ids of the servers that they lead to
    #[arg(last = true, hide = true)]
    typed: Vec<String>,
}

/// Write the man pages for the program and each of its commands
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  op-conductor-init man --output-dir /usr/local/share/man/man1
  op-conductor-init man --output-dir . && man ./op-conductor-init-verify.1

Exit status:
  0  the man pages were written
  2  invalid usage or an I/O error")]
pub(crate) struct ManOptions {
    /// Existing directory to write the man pages to
    #[arg(long, value_name = "DIR")]
    output_dir: PathBuf,
}

impl CompletionsOptions {
    pub(crate) fn run(&self, command: Command) -> Result<Verdict, Failure> {
        if !self.typed.is_empty() {
            return print(&servers(&self.typed)).map(|()| Verdict::Fine);
        }
        let (mut command, mut text) = (with_names(command), Vec::new());
        clap_complete::generate(self.shell, &mut command, NAME, &mut text);
        let ask = match self.shell {
            Shell::Fish => format!("({NAME} completions fish -- (commandline -opc) 2>/dev/null)"),
            Shell::Zsh => format!("$({NAME} completions zsh -- $words 2>/dev/null)"),
            _ => format!(r#"$({NAME} completions bash -- "${{COMP_WORDS[@]}}" 2>/dev/null)"#),
        };
        let (text, ids) = (
            String::from_utf8_lossy(&text).replace(SERVERS, &ask),
            findings().join(" "),
        );
        let text = match self.shell {
            // clap_complete 4.6 mixes two ways to write the dashes of the name, and finds no verb below the first level.
            Shell::Bash => {
                text.replace("op__subcmd__conductor__subcmd__init", "op__conductor__init")
            }
            // With two colons zsh offers no flag after the first of these arguments.
            Shell::Zsh => text.replace("\n'*::", "\n'*:"),
            // Here it has the values of flags alone.
            Shell::Fish => {
                text + &format!(
                    "complete -c {NAME} -n '__fish_seen_subcommand_from explain' -fa '{ids}'\n"
                )
            }
            _ => text,
        };
        print(&text).map(|()| Verdict::Fine)
    }
}

/// The ids of the servers in the directories and backups among these words, or else where commands look without one. A shell expands them
/// again, so only plain words are given.
fn servers(typed: &[String]) -> String {
    let ids = |path: &str| -> Vec<String> {
        let path = Path::new(path.rsplit('=').next().unwrap_or_default());
        if let Ok(here) = Servers::find(path) {
            return here.dirs().iter().map(|dir| dir.id().to_owned()).collect();
        }
        let listed = |_| {
            backup::list(path)
                .into_iter()
                .flatten()
                .flat_map(|it| it.nodes)
                .collect()
        };
        let saved = Backup::open(path).map_or_else(listed, |it| it.manifest().nodes.clone());
        saved.into_iter().map(|node| node.id).collect()
    };
    let usual =
        std::env::var("OP_CONDUCTOR_INIT_STATE_DIR").unwrap_or_else(|_| "raft-state".to_owned());
    let found = typed
        .iter()
        .chain([&usual])
        .map(|path| ids(path))
        .find(|ids| !ids.is_empty())
        .unwrap_or_default();
    found
        .into_iter()
        .filter(|id| word(id) == *id)
        .map(|id| id + "\n")
        .collect()
}

fn findings() -> Vec<&'static str> {
    explain::all().iter().map(|it| it.id).collect()
}

/// The command with the ids of findings and servers and the releases as values, and with its paths, for the shell to offer.
fn with_names(command: Command) -> Command {
    let with_values = |arg: Arg| {
        let names: Vec<&str> = match arg
            .get_value_names()
            .and_then(<[_]>::first)
            .map(clap::builder::Str::as_str)
        {
            Some("ID|WORDS") => findings(),
            _ if arg.get_long() == Some("ignore") => findings(),
            Some("ID")
                if ["node", "only", "remove"].contains(&arg.get_long().unwrap_or_default()) =>
            {
                vec![SERVERS]
            }
            Some("RELEASE" | "TARGET") => RELEASES.iter().map(|release| release.name).collect(),
            _ => return arg,
        };
        arg.value_parser(names)
    };
    // Directories and backups are arguments that clap never sees.
    let has_paths = command
        .get_arguments()
        .any(|arg| arg.get_long() == Some("state-dir"));
    let is_free =
        has_paths && !command.has_subcommands() && command.get_positionals().next().is_none();
    let paths = is_free.then(|| {
        Arg::new("paths")
            .num_args(0..)
            .value_hint(ValueHint::AnyPath)
    });
    command
        .args(paths)
        .mut_args(with_values)
        .mut_subcommands(with_names)
}

impl ManOptions {
    pub(crate) fn run(&self, command: Command) -> Result<Verdict, Failure> {
        // The pages of verbs have the version, and no flag for it, as the verbs.
        let command = command
            .name(NAME)
            .disable_help_subcommand(true)
            .propagate_version(true);
        let mut command = command.mut_subcommands(|verb| verb.disable_version_flag(true));
        command.build();
        write_pages(&command, &self.output_dir)?;
        Ok(Verdict::Fine)
    }
}

/// The page of a verb, and those of the verbs below it.
fn write_pages(command: &Command, directory: &Path) -> Result<(), Failure> {
    let page = clap_mangen::Man::new(command.clone());
    let path = directory.join(page.get_filename());
    let mut text = Vec::new();
    let rendered = page.render(&mut text).map_err(anyhow::Error::from);
    let written = rendered
        .and_then(|()| write_file(&path, sections(&String::from_utf8_lossy(&text)).as_bytes()));
    written.context("--output-dir").map_err(Failure::unable)?;
    command
        .get_subcommands()
        .filter(|verb| !verb.is_hide_set())
        .try_for_each(|verb| write_pages(verb, directory))
}

/// What follows the options in help has sections of its own in a man page: clap_mangen puts all of it under EXTRA.
fn sections(page: &str) -> String {
    // Names of variables are copied from here: without hyphens of the page's own.
    let page = page.replacen("\n.SH NAME\n", "\n.nh\n.SH NAME\n", 1);
    let Some((head, extra)) = page.split_once("\n.SH EXTRA\n") else {
        return page;
    };
    let mut text = head.to_owned() + "\n";
    let mut section = "";
    for line in extra.lines() {
        let (name, rest) = match line {
            ".SH VERSION" | ".SH AUTHORS" => ("VERSION", line),
            "Examples:" => ("EXAMPLES", ""),
            _ => match line.strip_prefix("Exit status:") {
                Some(rest) => ("EXIT STATUS", rest.trim_start()),
                // A command can have several lists, such as "Exit status for a running cluster:".
                None if line.starts_with("Exit status ") && line.ends_with(':') => {
                    ("EXIT STATUS", line)
                }
                // Examples are indented, and what is said about all of them is not.
                None if section == "VERSION" || line.is_empty() || line.starts_with(' ') => {
                    (section, line)
                }
                None => ("NOTES", line),
            },
        };
        if name != section && name != "VERSION" {
            text += &format!(".SH \"{name}\"\n");
        }
        section = name;
        if !(rest.is_empty() && text.ends_with("\"\n")) {
            text += rest;
            text.push('\n');
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn examples_notes_and_the_exit_status_have_sections() {
        let page = ".TH x\n.SH EXTRA\nExamples:\n  x y\n\nReads only.\n\nExit status:\n  0  fine\n.SH VERSION\nv1\n";
        let expected = ".TH x\n.SH \"EXAMPLES\"\n  x y\n\n.SH \"NOTES\"\nReads only.\n\n.SH \"EXIT STATUS\"\n  0  fine\n.SH VERSION\nv1\n";
        assert_eq!(sections(page), expected);
        assert_eq!(
            sections("x\n.SH EXTRA\nExit status for files:\n  0  ok\n"),
            "x\n.SH \"EXIT STATUS\"\nExit status for files:\n  0  ok\n"
        );
        assert_eq!(sections(".SH NAME\nx\n"), ".SH NAME\nx\n");
    }
}
