//! The command line: one file a verb, each with its options, its help and a short run.
#![allow(
    rustdoc::invalid_html_tags,
    reason = "comments on flags are their help"
)]

mod args;
mod commands;
mod failure;
mod failure_report;
mod leads;
#[cfg(test)]
mod reference;
mod render;
mod report_files;

use std::ffi::OsString;
use std::process::ExitCode;

use args::{
    argv as line, default_directory as guess, env as variables, help, normalize as words, op_cdtr,
    redact,
};
use clap::error::{ContextKind, ErrorKind};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
#[cfg(feature = "gate")]
use commands::gate;
use commands::{
    backup, backups, compact, completions, explain, generate, handover, info, log, man, pages,
    recover, restore, salvage, snapshot, verify,
};
use failure::{Failure, Verdict};
use line::Line;
use output::notice;
use redact::{redact_arguments, refuse_unquoted_header};
use render::output;
use variables::Environment;

use crate::host::Processes;

const EXIT_STATUS: &str = "\
Environment variables:
  Most flags can also be set as OP_CONDUCTOR_INIT_<COMMAND>_<FLAG>. Each
  command's --help lists the names. OP_CONDUCTOR_INIT_CONFIG names TOML files
  with default values. A flag overrides a variable, which overrides a file.

Exit status:
  0  success
  1  the command found an error, or a safety check refused the operation
  2  the command could not finish, because of invalid usage or an I/O error";

#[cfg(not(feature = "gate"))]
const NO_GATE: &str = "\
This build does not include the gate command. To install a build that does, run:
  cargo install --path . --features gate
You can also use the image that docker/build.sh builds. gate requires Docker.";

/// Bootstrap, inspect, back up and recover the Raft state of op-conductor clusters
///
/// `generate` writes the initial state of every server, so that a high-availability cluster starts
/// without a bootstrap server and elects the leader that you choose. `info`, `verify` and `status`
/// change nothing, and are safe to use on running servers.
#[derive(Debug, Parser)]
#[command(name = "op-conductor-init", version, max_term_width = 80, after_help = EXIT_STATUS)]
struct Cli {
    #[command(subcommand)]
    verb: Verb,

    /// Print only errors
    #[arg(long, short, global = true)]
    quiet: bool,
}

#[derive(Debug, Subcommand)]
enum Verb {
    Generate(Box<generate::Options>),
    Info(info::Options),
    #[command(visible_alias = "status")]
    Verify(Box<verify::Options>),
    Explain(explain::Options),
    Log(Box<log::Options>),
    Pages(pages::Options),
    Snapshot(snapshot::Options),
    Compact(compact::Options),
    Salvage(salvage::Options),
    Backup(backup::Options),
    Backups(backups::Options),
    Restore(Box<restore::Options>),
    Recover(recover::Options),
    Handover(handover::Options),
    #[cfg(feature = "gate")]
    Gate(Box<gate::Gate>),
    /// Test Raft state against op-conductor releases, in containers (not included in this build)
    #[cfg(not(feature = "gate"))]
    #[command(after_help = NO_GATE)]
    Gate {
        #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
        _ignored: Vec<OsString>,
    },
    Completions(completions::Options),
    Man(man::Options),
}

/// Runs the command with the arguments of the process.
#[must_use]
pub fn main() -> ExitCode {
    raise_file_limit();
    outlive_size_limit();
    run(&std::env::args_os().collect::<Vec<_>>())
}

/// Asks for as many open files as are allowed, as Go does for its programs: the locks of a large
/// cluster are two a server.
fn raise_file_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    // Without it all but very large clusters work, and those get a clear error.
    let _ = setrlimit(
        Resource::Nofile,
        Rlimit {
            current: limit.maximum,
            ..limit
        },
    );
}

/// Makes a file that may not grow any more an error like a full disk. By default the signal ends
/// the process, and nothing is cleaned up.
fn outlive_size_limit() {
    use signal_hook::consts::SIGXFSZ;
    use signal_hook::flag;
    // Without it the next command cleans up.
    let _ = flag::register(SIGXFSZ, std::sync::Arc::default());
}

/// Runs the command and says how it ended.
fn run(args: &[OsString]) -> ExitCode {
    let declared = command();
    let (mut line, mut warnings) = (
        Line::new(&declared, args),
        op_cdtr::warnings(std::env::vars_os()),
    );
    if let Some(failure) = op_cdtr::answer(args) {
        return failure_report::end(failure, &line);
    }
    let guess = match line.is_help {
        // Help is there whatever variables and files say.
        true => line
            .place_directories(|_| true)
            .and_then(|()| words::clean(&mut line))
            .map(|()| None),
        false => complete(&mut line, &mut warnings),
    };
    let words = line.words();
    let guess = match guess {
        Ok(guess) => guess,
        Err(failure) => return failure_report::end(failure, &line),
    };
    let parse =
        |words: &[OsString]| Cli::from_arg_matches(&declared.clone().try_get_matches_from(words)?);
    // The answer of a quiet call that fails is for people.
    let as_text = |word: &OsString| {
        if word == "--format=json" {
            "--format=text".into()
        } else {
            word.clone()
        }
    };
    let cli = match parse(&words) {
        Ok(cli) if cli.quiet => {
            parse(&words.iter().map(as_text).collect::<Vec<_>>()).unwrap_or(cli)
        }
        Ok(cli) => cli,
        Err(error) => return not_understood(&error, &line, &warnings),
    };
    report_files::invalidate(&line);
    output::set_quiet(cli.quiet);
    guess
        .iter()
        .map(|guess| &guess.line)
        .chain(&warnings)
        .for_each(notice);
    match answer(cli.verb)
        .and_then(|verdict| guess.map_or(Ok(verdict), |guess| guess.limit(verdict)))
    {
        Ok(verdict) => {
            if verdict != Verdict::Fine {
                output::print_quiet_verdict();
            }
            ExitCode::from(verdict.exit_code())
        }
        Err(failure) => {
            output::print_quiet_summary();
            let failure = if line.flag("--lock-timeout").is_some() {
                failure.suggest_lock_timeout()
            } else {
                failure
            };
            failure_report::end(failure, &line)
        }
    }
}

/// Makes a line what is meant: with the flags of its directories, the values of variables and
/// files, and a directory that is guessed.
fn complete(
    line: &mut Line<'_>,
    warnings: &mut Vec<String>,
) -> Result<Option<guess::Guess>, Failure> {
    let (mut environment, verbs) = (Environment::new(std::env::vars_os()), line.verbs.clone());
    let files = environment.read_files(verbs[0]);
    let is_set = |arg: &clap::Arg| environment.has(&verbs, arg);
    let placed = refuse_unquoted_header(line)
        .and_then(|()| restore::place_backup(line, is_set))
        .and_then(|()| line.place_directories(is_set));
    warnings.extend(environment.warnings(verbs[0]));
    // Also before a failure: a variable may ask for it as JSON.
    warnings.extend(environment.apply(line));
    let cleaned = words::clean(line);
    files.and(placed).and(cleaned)?;
    guess::directory(line, &Processes::here(), "./raft-state".as_ref())
}

/// Prints help, or why a line can't be understood.
fn not_understood(error: &clap::Error, line: &Line<'_>, warnings: &[String]) -> ExitCode {
    let status = ExitCode::from(if error.use_stderr() {
        failure::UNABLE
    } else {
        0
    });
    if matches!(
        error.kind(),
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
    ) {
        help::print(command(), line, error.use_stderr());
        return status;
    }
    if error.use_stderr() {
        warnings.iter().for_each(notice);
        failure_report::report(
            &failure::of_usage(error).redacted(|text| redact_arguments(text, line)),
            line,
        );
    }
    output::print_clap_text(error, &redact_arguments(&error.render().to_string(), line));
    // As `--flag <VALUE>`, or `--flag[=<BOOL>]`.
    let shown = error
        .get(ContextKind::InvalidArg)
        .map(ToString::to_string)
        .unwrap_or_default();
    let wrong = shown
        .split([' ', '[', '='])
        .next()
        .and_then(|flag| line.flag(flag));
    if let Some(from) = line
        .parts
        .iter()
        .find(|part| part.arg == wrong)
        .and_then(|part| part.from.as_ref())
    {
        notice(format_args!("\nnote: the value comes from {from}"));
    }
    status
}

fn answer(verb: Verb) -> Result<Verdict, Failure> {
    let replaces = matches!(
        verb,
        Verb::Generate(_) | Verb::Restore(_) | Verb::Recover(_)
    );
    if let Some(unseen) = replaces.then(|| Processes::here().unseen()).flatten() {
        notice(format_args!(
            "note: {unseen}. Make sure that no op-conductor is using these state directories"
        ));
    }
    match verb {
        Verb::Generate(generate) => generate.run().map(|()| Verdict::Fine),
        Verb::Info(info) => info.run(),
        Verb::Verify(verify) => verify.run(),
        Verb::Explain(explain) => explain.run(),
        Verb::Log(log) => log.run(),
        Verb::Pages(pages) => pages.run(),
        Verb::Snapshot(snapshot) => snapshot.run(),
        Verb::Compact(compact) => compact.run(),
        Verb::Salvage(salvage) => salvage.run(),
        Verb::Backup(backup) => backup.run(),
        Verb::Backups(backups) => backups.run(),
        Verb::Restore(restore) => restore.run(),
        Verb::Recover(recover) => recover.run(),
        Verb::Handover(handover) => handover.run(),
        Verb::Completions(completions) => completions.run(variables::documented(command(), &[])),
        Verb::Man(man) => man.run(variables::documented(command(), &[])),
        #[cfg(feature = "gate")]
        Verb::Gate(gate) => gate.run(),
        #[cfg(not(feature = "gate"))]
        Verb::Gate { .. } => Err(Failure::unable(anyhow::anyhow!(
            "this build does not include the gate command"
        ))
        .hint("build with --features gate, or use the image that docker/build.sh builds")),
    }
}

/// The command line as it is declared.
fn command() -> clap::Command {
    let command = Cli::command();
    // Flags that two verbs share.
    #[cfg(feature = "gate")]
    let command = command.mut_subcommand("gate", |gate| gate.mut_args(gate::adapt));
    help::with_commands(variables::with_values(command))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        command().debug_assert();
    }

    #[test]
    fn each_command_is_in_the_help() {
        let mut command = command();
        let help = command.render_long_help().to_string();
        for verb in command
            .get_subcommands()
            .filter(|verb| verb.get_name() != "help")
        {
            assert!(
                help.contains(&format!("\n  {} ", verb.get_name())),
                "{}",
                verb.get_name()
            );
        }
    }
}
