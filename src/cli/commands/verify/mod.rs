//! The `verify` command, which checks state files. Without an argument, it checks those of this
//! host together with their running clusters. With a URL, it does the same as `status`.

mod cluster_inputs;
mod forecast;
mod host_backups;
mod html;
mod input_errors;
mod local_host;
mod local_output;
mod options;
mod output;
mod running_members;
mod several_clusters;
mod state_files;
mod summary;
mod text;

use std::path::PathBuf;

pub(crate) use summary::result_word;

use self::options::CheckOptions;
use self::state_files::LocalConductors;
use super::running_cluster::query_local_clusters;
use crate::cli::args::argv::Argv;
use crate::cli::args::rpc_targets::{self, RpcTargets};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::github::{CiFormat, CiFormatOption};
use crate::cli::render::output::notice;
use crate::host::{Discovery, Processes};

const HELP: &str = "\
Examples:
  Check the state files of all servers, and compare the servers:
    op-conductor-init verify ./raft-state

  Check copies from three hosts as one cluster:
    op-conductor-init verify from-1/raft from-2/raft from-3/raft

  Check one server in CI, and fail on warnings:
    op-conductor-init verify /data/raft/sequencer-1 \\
      --fail-on warning --ignore CLUSTER-006 --junit verify.xml

  Compare the unsafe head with each server's execution client:
    op-conductor-init verify ./raft-state \\
      --execution-rpc n1=http://n1:8545 --execution-rpc n2=http://n2:8545

  Check that op-conductor can start, on the host that has the volume:
    op-conductor-init verify /data/raft/sequencer-1 \\
      --preflight --user 1000:1000

With a directory, `verify` checks state files. Without an argument, it checks
the files of this host's op-conductors and their running cluster, and fails if
either has a problem. With URLs, it does the same as `status`. It changes
nothing and takes no locks, so it is safe to use on running servers.

An error means that op-conductor would fail, lose data or fork the chain. A
warning means that op-conductor works, but may not behave as you expect. Run
`op-conductor-init explain ID` for the details of a finding.

Exit status:
  0  OK or WARNING: the checked servers have no errors
  1  FAILED: an error was found, or a warning with --fail-on warning
  2  nothing was checked: no state, invalid arguments, or an I/O error
  With URLs, the exit status is that of `status`. The same applies without an
  argument, unless the files fail. With --for, --preflight, --execution-rpc,
  --expect, --junit, --html or --format github, only the files decide.";

/// Check Raft state files for problems, and show how to fix them
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// State directory, backup or op-conductor URL to check. A state directory is one server's
    /// directory (<storage dir>/<server id>) or a directory that contains several. From a
    /// directory of backups, each member's latest backup is checked. Pass several to check copies
    /// from several hosts as one cluster. Clusters without a common member, or of different
    /// networks, are reported separately. By default, the files and the cluster of this host's
    /// op-conductors are checked
    #[arg(long, value_name = "DIR")]
    state_dir: Vec<PathBuf>,

    #[command(flatten)]
    format: CiFormatOption,

    #[command(flatten)]
    checks: CheckOptions,
}

impl Options {
    /// Checks the given directories or URLs or, without an argument, the op-conductors of this
    /// host.
    pub(crate) fn run(&self, argv: &Argv<'_>) -> Result<Verdict, Failure> {
        let format = self.format.get();
        let targets = match rpc_targets::as_urls(&self.state_dir)? {
            Some(urls) => rpc_targets::from_urls(&urls, self.checks.clients.headers())?,
            None if !self.state_dir.is_empty() || self.requires_state_files() => {
                return check_state_files(&self.checks, &self.state_dir, format);
            }
            None => {
                self.checks.refuse_unused_headers()?;
                let processes = Processes::for_discovery();
                let discovery = processes.discover();
                if !discovery.conductors.is_empty() {
                    return check_local_host(&self.checks, format, &discovery, &processes);
                }
                // `status` explains why no op-conductor was found.
                RpcTargets::default()
            }
        };
        self.checks
            .for_running_cluster(argv, format.into())?
            .run(&targets)
    }

    /// Returns whether the flags ask for a verdict on the local state files alone.
    fn requires_state_files(&self) -> bool {
        let checks = &self.checks;
        checks.state_file_flag().is_some()
            || checks.expect.is_some()
            || checks.junit.is_some()
            || checks.html.is_some()
            || self.format.get() == CiFormat::Github
    }
}

/// Checks the running clusters and the state files of the op-conductors of this host.
fn check_local_host(
    options: &CheckOptions,
    format: CiFormat,
    discovery: &Discovery,
    processes: &Processes,
) -> Result<Verdict, Failure> {
    for gap in &discovery.gaps {
        notice(format_args!("note: {gap}"));
    }
    // The clusters come first, because their check finds a volume on which a read would hang.
    let clusters = query_local_clusters(&discovery.conductors, processes);
    let outcome = local_host::check(options, &discovery.conductors, processes, &clusters)?;
    local_output::print_outcome(&outcome, format, options.verbosity())?;
    Ok(outcome.verdict())
}

/// Checks the state files in `dirs` or, if that is empty, those of the op-conductors of this host.
fn check_state_files(
    options: &CheckOptions,
    dirs: &[PathBuf],
    format: CiFormat,
) -> Result<Verdict, Failure> {
    options.refuse_unused_headers()?;
    let processes = Processes::for_discovery();
    let Discovery { conductors, gaps } = processes.discover();
    // The steps cannot stop a service that was overlooked.
    for gap in gaps.iter().filter(|gap| gap.concerns_services()) {
        notice(format_args!("note: {gap}"));
    }
    let mut checked = conductors.clone();
    let mut dirs = dirs.to_vec();
    if dirs.is_empty() {
        dirs.extend(checked.iter().filter_map(|conductor| conductor.dir.clone()));
    } else {
        checked.retain(|conductor| dirs.iter().any(|dir| conductor.uses_directory(dir)));
    }
    if dirs.is_empty() {
        let error = anyhow::anyhow!(
            "no state directory was given, and no op-conductor was found on this host"
        );
        return Err(Failure::new(error).hint("give the state directory, as in `verify DIR`"));
    }
    let local = LocalConductors {
        checked: &checked,
        all: &conductors,
        processes: &processes,
    };
    state_files::check(options, format, &dirs, local)
}
