//! The command-line interface: declares the subcommands, and runs the one that was invoked.
//!
//! Each of these modules uses only those before it:
//!
//! - `failure`: how a command ends, and its exit status.
//! - `render`: output in every format.
//! - `repair`: the steps that `verify` prints.
//! - `args`: the command line, environment variables and config files.
//! - `commands`: the options, help and `run` function of each subcommand.
//!
//! The remaining files prepare the process, and report failures that a subcommand cannot report.
#![allow(
    rustdoc::invalid_html_tags,
    reason = "comments on flags are their help"
)]

mod args;
mod commands;
mod failure;
mod failure_report;
mod failure_report_files;
mod render;
mod repair;
mod resource_limits;
mod suggestions;
mod trace;
mod usage_error;

use std::ffi::OsString;
use std::process::ExitCode;

use args::argv::Argv;
use args::default_directory::{self, DefaultDirectory};
use args::env::{self, Environment};
use args::{aliases, help_definition, normalize, op_cdtr, redact, standard_streams};
use clap::{CommandFactory, FromArgMatches, Parser};
#[cfg(feature = "gate")]
use commands::gate;
use commands::{
    backup, backups, compact, completions, explain, generate, handover, info, log, man, member,
    pages, recover, replay, restore, salvage, snapshot, status, undo, verify,
};
use failure::{Failure, Verdict};
use render::output::{self, StdoutContent, notice};

use crate::host::{Processes, run_hidden_subcommand};
use crate::status::observe::run_state_probe;

/// The end of the top-level help.
const AFTER_HELP: &str = "\
Environment variables:
  Most flags can also be set as OP_CONDUCTOR_INIT_<COMMAND>_<FLAG>. The man
  pages list all names, and `explain reference/cli` has the rules.
  OP_CONDUCTOR_INIT_CONFIG names TOML files with default values. A flag
  overrides a variable, which overrides a file. OP_CONDUCTOR_INIT_CLUSTER names
  the config.toml of op-conductor-ops for `status`, `member` and `replay`.

Exit status:
  0  success
  1  the command found an error, or a safety check refused the operation
  2  the command could not finish, because of invalid usage or an I/O error";

/// The help of `gate` in a build without that feature.
#[cfg(not(feature = "gate"))]
const GATE_MISSING_HELP: &str = "\
This build does not include the gate command. To install a build that does, run:
  cargo install --path . --features gate
You can also use the image that docker/build.sh builds. gate requires Docker.";

/// Generate, back up and recover op-conductor's Raft state, and test new releases
///
/// `generate` writes the initial state of every server, so that a high-availability cluster starts
/// without a bootstrap server and elects the leader that you choose. `info`, `verify` and `status`
/// change nothing, and are safe to use on running servers.
#[derive(Debug, Parser)]
#[command(name = "op-conductor-init", version, term_width = 80, after_help = AFTER_HELP)]
struct Cli {
    #[command(subcommand)]
    subcommand: Subcommand,

    /// Print only errors and data, such as log entries or metrics
    #[arg(long, short, global = true)]
    quiet: bool,
}

// clap would use a doc comment on this enum as help text.
#[derive(Debug, clap::Subcommand)]
enum Subcommand {
    Generate(Box<generate::Options>),
    Info(info::Options),
    Verify(Box<verify::Options>),
    Status(Box<status::Options>),
    Explain(explain::Options),
    Log(Box<log::Options>),
    Pages(pages::Options),
    Snapshot(snapshot::Options),
    Compact(compact::Options),
    Salvage(salvage::Options),
    Backup(backup::Options),
    Backups(backups::Options),
    Restore(Box<restore::Options>),
    Undo(Box<undo::Options>),
    Recover(recover::Options),
    Replay(Box<replay::Options>),
    Member(Box<member::Options>),
    Handover(handover::Options),
    #[cfg(feature = "gate")]
    Gate(Box<gate::Options>),
    /// Test Raft state against op-conductor releases, in containers (not included in this build)
    #[cfg(not(feature = "gate"))]
    #[command(after_help = GATE_MISSING_HELP)]
    Gate {
        #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
        _ignored: Vec<OsString>,
    },
    Completions(completions::Options),
    Man(man::Options),
}

impl Subcommand {
    /// Runs the subcommand, which was parsed from `argv`.
    fn run(self, argv: &Argv<'_>) -> Result<Verdict, Failure> {
        args::cluster::refuse_ambiguous_default(argv)?;
        if self.replaces_state()
            && let Some(reason) = Processes::for_discovery().visibility_warning()
        {
            notice(format_args!(
                "note: {reason}. Make sure that no op-conductor is using these state directories"
            ));
        }
        self.prepare_for_ctrl_c();

        match self {
            Subcommand::Generate(options) => options.run().map(|()| Verdict::Passed),
            Subcommand::Info(options) => options.run(),
            Subcommand::Verify(options) => options.run(argv),
            Subcommand::Status(options) => options.run(),
            Subcommand::Explain(options) => options.run(reference_definition),
            Subcommand::Log(options) => options.run(),
            Subcommand::Pages(options) => options.run(),
            Subcommand::Snapshot(options) => options.run(),
            Subcommand::Compact(options) => options.run(),
            Subcommand::Salvage(options) => options.run(),
            Subcommand::Backup(options) => options.run(),
            Subcommand::Backups(options) => options.run(),
            Subcommand::Restore(options) => options.run(),
            Subcommand::Undo(options) => options.run(),
            Subcommand::Recover(options) => options.run(),
            Subcommand::Replay(options) => options.run(),
            Subcommand::Member(options) => options.run(),
            Subcommand::Handover(options) => options.run(),
            Subcommand::Completions(options) => options.run(aliases::declare(command())),
            Subcommand::Man(options) => options.run(reference_definition()),
            #[cfg(feature = "gate")]
            Subcommand::Gate(options) => options.run(),
            #[cfg(not(feature = "gate"))]
            Subcommand::Gate { .. } => {
                let error = anyhow::anyhow!("this build does not include the gate command");
                Err(Failure::new(error).hint(
                    "build with --features gate, or use the image that docker/build.sh builds",
                ))
            }
        }
    }

    /// Makes a file command say what it leaves behind if it is interrupted.
    fn prepare_for_ctrl_c(&self) {
        if self.replaces_state() {
            render::interruption::print_on_ctrl_c(
                "note: the command was interrupted. If it was writing state, its files remain in a \
                 hidden directory in the destination, until the next command writes there. Run \
                 `verify` on the destination before you start op-conductor".to_owned());
        } else if matches!(
            self,
            Subcommand::Info(_)
                | Subcommand::Verify(_)
                | Subcommand::Log(_)
                | Subcommand::Backups(_)
        ) {
            render::interruption::report_temp_dirs_on_ctrl_c();
        }
    }

    /// Returns whether the subcommand can write to a state directory that an op-conductor is using.
    fn replaces_state(&self) -> bool {
        match self {
            Subcommand::Generate(_)
            | Subcommand::Restore(_)
            | Subcommand::Recover(_)
            | Subcommand::Compact(_)
            | Subcommand::Salvage(_) => true,
            Subcommand::Log(options) => options.writes_state(),
            Subcommand::Undo(options) => options.writes_state(),
            Subcommand::Info(_)
            | Subcommand::Verify(_)
            | Subcommand::Status(_)
            | Subcommand::Explain(_)
            | Subcommand::Pages(_)
            | Subcommand::Snapshot(_)
            | Subcommand::Backup(_)
            | Subcommand::Backups(_)
            | Subcommand::Replay(_)
            | Subcommand::Member(_)
            | Subcommand::Handover(_)
            | Subcommand::Completions(_)
            | Subcommand::Man(_)
            | Subcommand::Gate { .. } => false,
        }
    }
}

/// Runs the command with the arguments of the process.
#[must_use]
pub fn main() -> ExitCode {
    let args: Vec<OsString> = std::env::args_os().collect();
    if let Some(exit_code) = run_hidden_subcommand(&args).or_else(|| run_state_probe(&args)) {
        return exit_code;
    }
    resource_limits::raise_open_file_limit();
    resource_limits::handle_file_size_signal();
    trace::install_logger();
    run(&args)
}

/// Returns clap's definition of the complete command line.
fn command() -> clap::Command {
    let command = Cli::command();
    // `gate` shares flags with `generate`, but they conflict with one of its own.
    #[cfg(feature = "gate")]
    let command = command.mut_subcommand("gate", |subcommand| {
        subcommand.mut_args(gate::restrict_head_flag)
    });
    env::allow_switch_values(command)
}

/// Returns the definition for the man pages and the reference, which name every variable.
fn reference_definition() -> clap::Command {
    help_definition::documented(env::add_env_vars_to_help(command()))
}

/// Takes the arguments through the stages that [`args`] describes, and runs the subcommand.
fn run(args: &[OsString]) -> ExitCode {
    let definition = command();
    let mut argv = Argv::tokenize(&definition, args);
    let mut warnings = op_cdtr::env_var_warnings(std::env::vars_os());

    let resolved =
        op_cdtr::reject_subcommand(args).and_then(|()| resolve(&mut argv, &mut warnings));
    let stdout_content = standard_streams::stdout_content(&argv);
    output::set_stdout_content(stdout_content);
    let default_dir = match resolved {
        Ok(default_dir) => default_dir,
        Err(failure) => return failure_report::report(failure, &argv),
    };
    let cli = match parse(&argv, stdout_content) {
        Ok(cli) => cli,
        Err(error) => return usage_error::report(error, &argv, &warnings),
    };

    failure_report_files::invalidate(&argv);
    output::set_quiet(cli.quiet);
    if let Some(default_dir) = &default_dir {
        notice(&default_dir.note);
    }
    for warning in &warnings {
        notice(warning);
    }
    for warning in args::unread_archives::warnings(&argv) {
        output::warn_even_if_quiet(warning);
    }

    let mut result = cli.subcommand.run(&argv);
    if let Some(default_dir) = &default_dir {
        result = result.and_then(|verdict| default_dir.check_verdict(verdict));
    }
    finish(result, &argv)
}

/// Completes `argv` from environment variables, config files and defaults, and normalizes its
/// values. Returns the state directory if it had to be chosen automatically.
fn resolve(
    argv: &mut Argv<'_>,
    warnings: &mut Vec<String>,
) -> Result<Option<DefaultDirectory>, Failure> {
    if argv.requests_help {
        // Help must work whatever the environment contains, and even if a directory is missing.
        argv.assign_directories(|_| true)?;
        normalize::normalize_values(argv)?;
        return Ok(None);
    }

    // Every step runs even if an earlier one failed, because the environment may name the format
    // and the report files in which that failure must be reported.
    let mut environment = Environment::new(std::env::vars_os());
    let files_read = environment.read_config_files(argv.root_command());
    let positionals_assigned = assign_positionals(argv, &environment);
    warnings.extend(environment.unknown_env_var_warnings(argv.root_command()));
    warnings.extend(environment.apply(argv));
    let normalized = normalize::normalize_values(argv);
    argv.check_output_paths()?;
    files_read.and(positionals_assigned).and(normalized)?;

    let processes = Processes::for_discovery();
    default_directory::add_if_missing(argv, || processes.discover(), "./raft-state".as_ref())
}

/// Assigns the positional arguments that clap does not declare to the flags that they represent.
fn assign_positionals(argv: &mut Argv<'_>, environment: &Environment) -> Result<(), Failure> {
    let commands = argv.commands().to_vec();
    redact::refuse_unquoted_header(argv)?;
    restore::assign_backup_argument(argv, |arg| environment.has_value(&commands, arg))?;
    argv.assign_directories(|arg| environment.has_value(&commands, arg))
}

/// Lets clap validate `argv` and convert it to typed options.
fn parse(argv: &Argv<'_>, stdout_content: StdoutContent) -> Result<Cli, clap::Error> {
    let cli = parse_as_given(argv)?;
    if !cli.quiet || stdout_content == StdoutContent::Data {
        return Ok(cli);
    }

    // A quiet run prints its report only if it fails, and then to stderr, where people read it.
    let mut with_text_format = argv.clone();
    with_text_format.replace_value("--format", "json", "text");
    Ok(parse_as_given(&with_text_format).unwrap_or(cli))
}

fn parse_as_given(argv: &Argv<'_>) -> Result<Cli, clap::Error> {
    let matches = argv
        .root_command()
        .clone()
        .try_get_matches_from(argv.to_clap_args())?;
    Cli::from_arg_matches(&matches)
}

/// Reports the result of a subcommand, and returns the exit status.
fn finish(result: Result<Verdict, Failure>, argv: &Argv<'_>) -> ExitCode {
    match result {
        Ok(verdict) => {
            if verdict != Verdict::Passed {
                output::print_quiet_verdict();
            }
            ExitCode::from(verdict.exit_code())
        }
        Err(mut failure) => {
            output::print_quiet_summary();
            if argv.flag("--lock-timeout").is_some() {
                failure = failure.suggest_lock_timeout();
            }
            if let Some(hint) = args::nested_backups::hint_for_command(argv) {
                failure = failure.hint(hint);
            }
            failure_report::report(failure, argv)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clap_definition_is_consistent() {
        command().debug_assert();
        reference_definition().debug_assert();
        aliases::declare(command()).debug_assert();
    }
}
