//! The flags of `verify`, and the rules for where each of them applies.

use std::path::PathBuf;

use anyhow::anyhow;

use crate::cli::args::argv::Argv;
use crate::cli::args::clients::ClientListOptions;
use crate::cli::args::expected::ExpectedCluster;
use crate::cli::args::special_flags::FINDING_FILTER_FLAGS;
use crate::cli::args::values;
use crate::cli::args::values::FailOn;
use crate::cli::commands::explain::parse_error_code;
use crate::cli::commands::running_cluster::{
    self, RunningClusterCheck, read_expected_members, requires_state_files,
};
use crate::cli::failure::Failure;
use crate::cli::render::verbosity::Verbosity;
use crate::cli::repair::VerifyCommand;
use crate::payload::Release;
use crate::report::Severity;
use crate::report::explain::Explanation;
use crate::status::observation::ExpectedVersions;
use crate::verify::User;

/// The flags that select the checks and the reports.
#[derive(Debug, clap::Args)]
pub(super) struct CheckOptions {
    /// Compare the state with a list of members or a recovery plan. The file can be cluster.json,
    /// the config.toml of op-conductor-ops, Raft's peers.json, a response of
    /// conductor_clusterMembership, or the output of `recover plan`
    #[arg(long, value_name = "FILE")]
    pub(super) expect: Option<PathBuf>,

    /// Network to compare with, if the file of --expect has several [default: the network that
    /// lists the servers]
    #[arg(long, value_name = "NAME", requires = "expect")]
    network: Option<String>,

    /// Check that this op-conductor release can read the state, for example v0.9.4
    #[arg(long = "for", value_name = "RELEASE")]
    pub(super) release: Option<Release>,

    /// Also check that op-conductor can start on this host. This covers permissions, free space,
    /// the file system and the kernel, so run it where the volume is mounted
    #[arg(long)]
    pub(super) preflight: bool,

    /// User that op-conductor runs as, for the permission checks of --preflight. Give a name or a
    /// number, with an optional :GROUP. The default is the owner of the state directory
    #[arg(long, value_name = "USER", requires = "preflight", value_parser = values::parse_user)]
    pub(super) user: Option<User>,

    #[command(flatten)]
    pub(super) clients: ClientListOptions,

    /// Ignore findings with this id, such as CLUSTER-006. Can be repeated
    #[arg(long, value_name = "ID", value_parser = parse_error_code, value_delimiter = ',')]
    pub(super) ignore: Vec<&'static Explanation>,

    /// Exit with status 1 if a finding has at least this severity
    #[arg(long, value_name = "SEVERITY", value_enum, default_value = "error")]
    fail_on: FailOn,

    /// Also show each server's address, vote and log range, the startup forecast, all findings,
    /// optional steps, and every branch of the repair
    #[arg(long)]
    verbose: bool,

    /// Also write the findings to this file, as JUnit XML
    #[arg(long, value_name = "FILE", value_parser = values::report_path_in_existing_dir())]
    pub(super) junit: Option<PathBuf>,

    /// Also write an HTML report to this file, with a comparison of the logs, the startup forecast
    /// and the next steps
    #[arg(long, value_name = "FILE", value_parser = values::report_path_in_existing_dir())]
    pub(super) html: Option<PathBuf>,
}

impl CheckOptions {
    /// Returns the first of the given flags that request a check of state files.
    pub(super) fn state_file_flag(&self) -> Option<&'static str> {
        if self.release.is_some() {
            Some("--for")
        } else if self.preflight {
            Some("--preflight")
        } else if self.clients.is_given() {
            Some("--execution-rpc")
        } else {
            None
        }
    }

    /// Refuses `--rpc-header` in an invocation that has no op-conductor URL, unless it applies to
    /// an execution client.
    pub(super) fn refuse_unused_headers(&self) -> Result<(), Failure> {
        if self.clients.headers().is_empty() || self.clients.is_given() {
            return Ok(());
        }
        Err(Failure::new(anyhow!(
            "--rpc-header requires --execution-rpc, or the URL of an op-conductor"
        )))
    }

    /// Reads the file of `--expect`, if one was given.
    pub(super) fn read_expected(&self) -> Result<Option<ExpectedCluster>, Failure> {
        self.expect
            .as_deref()
            .map(|path| ExpectedCluster::read(path, self.network.as_deref()))
            .transpose()
    }

    /// Returns the settings for a check of a running cluster.
    ///
    /// # Errors
    /// Fails if a flag applies only to state files.
    pub(super) fn for_running_cluster(
        &self,
        argv: &Argv<'_>,
        format: running_cluster::Format,
    ) -> Result<RunningClusterCheck<'_>, Failure> {
        let typed_filter = FINDING_FILTER_FLAGS
            .into_iter()
            .find(|flag| argv.is_typed(flag));
        if let Some(flag) = self.state_file_flag().or(typed_filter) {
            return Err(requires_state_files(flag));
        }
        Ok(RunningClusterCheck {
            expected_versions: ExpectedVersions::default(),
            expected: read_expected_members(self.expect.as_deref(), self.network.as_deref())?,
            saved_blocks: None,
            format,
            layout: running_cluster::Layout::Details,
            verbosity: self.verbosity(),
            junit: self.junit.as_deref(),
            html: self.html.as_deref(),
        })
    }

    /// Returns the level of detail of the text output.
    pub(super) fn verbosity(&self) -> Verbosity {
        if self.verbose {
            Verbosity::Verbose
        } else {
            Verbosity::Normal
        }
    }

    /// Returns the lowest severity that makes the command fail.
    pub(super) fn failing_severity(&self) -> Severity {
        match self.fail_on {
            FailOn::Error => Severity::Error,
            FailOn::Warning => Severity::Warning,
        }
    }

    /// Returns the command that repeats this check on `state_dirs`.
    pub(super) fn repeat_command<'a>(&'a self, state_dirs: &'a [PathBuf]) -> VerifyCommand<'a> {
        VerifyCommand {
            state_dirs,
            expected_file: self.expect.as_deref(),
            network: self.network.as_deref(),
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
