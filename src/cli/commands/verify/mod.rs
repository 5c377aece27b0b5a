//! The `verify` command, also called `status`, which checks state files or a running cluster.

mod execution_clients;
mod forecast;
mod html;
mod input_errors;
mod output;
mod running_cluster;
mod state_files;
mod summary;
mod text;

use std::path::PathBuf;

#[cfg(feature = "gate")]
pub(crate) use forecast::forecast_lines;
pub(crate) use summary::result_word;

use crate::cli::args::unsafe_head::ClientListOptions;
use crate::cli::args::values;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::actions::VerifyCommand;
use crate::cli::render::github::{CiFormat, CiFormatOption};
use crate::host::Processes;
use crate::payload::Release;
use crate::report::Severity;
use crate::report::explain::Explanation;
use crate::status::RpcAddress;
use crate::verify::User;

const HELP: &str = "\
Examples:
  Check the state files of all servers, and compare the servers:
    op-conductor-init verify --state-dir ./raft-state

  On a sequencer's host, check whether the cluster is producing blocks:
    op-conductor-init status

  Check a running cluster through the RPC URL of one op-conductor:
    op-conductor-init status http://seq-1.example:8547

  Check copies from three hosts as one cluster:
    op-conductor-init verify --state-dir from-1/raft --state-dir from-2/raft \\
      --state-dir from-3/raft

  Check one server in CI, and fail on warnings:
    op-conductor-init verify --state-dir /data/raft/sequencer-1 \\
      --fail-on warning --ignore CLUSTER-006 --junit verify.xml

  Compare the unsafe head with each server's execution client:
    op-conductor-init verify --state-dir ./raft-state \\
      --execution-rpc n1=http://n1:8545 --execution-rpc n2=http://n2:8545

  Check that op-conductor can start, on the host that has the volume:
    op-conductor-init verify --state-dir /data/raft/sequencer-1 \\
      --preflight --user 1000:1000

`verify` and `status` are two names for this command. With a directory, the
command checks state files. With a URL or without an argument, it queries the
running op-conductor and op-node. It changes nothing and takes no locks, so it
is safe to use on running servers.

An error means that op-conductor would fail, lose data or fork the chain. A
warning means that op-conductor works, but may not behave as you expect. Run
`op-conductor-init explain ID` for the details of a finding.

Exit status for state files:
  0  no errors: OK, WARNING, or INCOMPLETE if some members were not checked
  1  FAILED: an error was found, or a warning with --fail-on warning
  2  nothing was checked: no state, invalid arguments, or an I/O error

Exit status for a running cluster:
  0  the cluster is producing blocks, and no action is needed
  1  action is needed
  2  the state of the cluster could not be determined";

/// Check Raft state files for problems, or check a running cluster (`status`)
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// State directory, backup or op-conductor URL to check. A state directory is one server's
    /// directory (<storage dir>/<server id>) or a directory that contains several. From a
    /// directory of backups, the latest backup is checked. Repeat the flag to check copies
    /// from several hosts as one cluster. By default, the op-conductors that run on
    /// this host are queried
    #[arg(long, value_name = "DIR")]
    state_dir: Vec<PathBuf>,

    /// Compare the state with a list of members or a recovery plan. The file can be cluster.json,
    /// the config.toml of op-conductor-ops, Raft's peers.json, a response of
    /// conductor_clusterMembership, or the output of `recover plan`
    #[arg(long, value_name = "FILE")]
    expect: Option<PathBuf>,

    /// Check that this op-conductor release can read the state, for example v0.9.4
    #[arg(long = "for", value_name = "RELEASE")]
    release: Option<Release>,

    /// Also check that op-conductor can start on this host. This covers permissions, free space,
    /// the file system and the kernel, so run it where the volume is mounted
    #[arg(long)]
    preflight: bool,

    /// User that op-conductor runs as, for the permission checks of --preflight. Give a name or a
    /// number, with an optional :GROUP. The default is the owner of the state directory
    #[arg(long, value_name = "USER", requires = "preflight", value_parser = values::parse_user)]
    user: Option<User>,

    #[command(flatten)]
    clients: ClientListOptions,

    /// Ignore findings with this id, such as CLUSTER-006. Can be repeated
    #[arg(long, value_name = "ID", value_parser = super::explain::parse_error_code, value_delimiter = ',')]
    ignore: Vec<&'static Explanation>,

    /// Exit with status 1 if a finding has at least this severity
    #[arg(long, value_name = "SEVERITY", value_enum, default_value = "error")]
    fail_on: FailOn,

    /// Also show each server's address, vote and log range, the startup forecast, all findings,
    /// and optional steps
    #[arg(long)]
    verbose: bool,

    #[command(flatten)]
    format: CiFormatOption,

    /// Also write the findings to this file, as JUnit XML
    #[arg(long, value_name = "FILE", value_parser = values::report_path_in_existing_dir())]
    junit: Option<PathBuf>,

    /// Also write an HTML report to this file, with a comparison of the logs, the startup forecast
    /// and the next steps
    #[arg(long, value_name = "FILE", value_parser = values::report_path_in_existing_dir())]
    html: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum FailOn {
    /// Fail only on errors
    Error,
    /// Fail on errors and warnings
    Warning,
}

impl Options {
    /// Checks a URL, the given directories or, without an argument, the op-conductors of this host.
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        if let [argument] = self.state_dir.as_slice()
            && let Some(url) = argument.to_str().and_then(RpcAddress::from_url)
        {
            return running_cluster::check_url(self, &url);
        }

        let processes = Processes::local();
        let mut conductors = processes.conductors();
        if !self.state_dir.is_empty() {
            conductors.retain(|conductor| {
                self.state_dir
                    .iter()
                    .any(|dir| conductor.uses_directory(dir))
            });
            return state_files::check(self, &self.state_dir, conductors, &processes);
        }
        if !self.requires_state_files() {
            return running_cluster::check_local_conductors(self, &conductors, &processes);
        }

        let dirs: Vec<PathBuf> = conductors
            .iter()
            .filter_map(|conductor| conductor.dir.clone())
            .collect();
        if dirs.is_empty() {
            let error = anyhow::anyhow!(
                "no state directory was given, and no op-conductor was found on this host"
            );
            return Err(Failure::new(error).hint("give the state directory with --state-dir DIR"));
        }
        state_files::check(self, &dirs, conductors, &processes)
    }

    /// Returns the first of the given flags that apply only to state files.
    fn state_file_flag(&self) -> Option<&'static str> {
        if self.expect.is_some() {
            Some("--expect")
        } else if self.release.is_some() {
            Some("--for")
        } else if self.preflight {
            Some("--preflight")
        } else if self.clients.is_given() {
            Some("--execution-rpc")
        } else {
            None
        }
    }

    /// Returns whether the flags call for the state files of the local op-conductors to be checked.
    fn requires_state_files(&self) -> bool {
        self.state_file_flag().is_some()
            || self.junit.is_some()
            || self.html.is_some()
            || self.format.get() == CiFormat::Github
    }

    /// Returns the lowest severity that makes the command fail.
    fn failing_severity(&self) -> Severity {
        match self.fail_on {
            FailOn::Error => Severity::Error,
            FailOn::Warning => Severity::Warning,
        }
    }

    /// Returns the command that repeats this check on `state_dirs`.
    fn repeat_command<'a>(&'a self, state_dirs: &'a [PathBuf]) -> VerifyCommand<'a> {
        VerifyCommand {
            state_dirs,
            expected_file: self.expect.as_deref(),
            release: self.release,
            is_preflight: self.preflight,
            user: self.user.as_ref(),
            ignored_codes: self
                .ignore
                .iter()
                .map(|explanation| explanation.id)
                .collect(),
        }
    }
}
