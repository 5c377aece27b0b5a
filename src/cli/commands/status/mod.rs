//! The `status` command, which shows the health of a running cluster.

mod expected_versions;
mod networks;
mod repeat;
mod watch_output;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::anyhow;
use expected_versions::VersionArgument;
use repeat::RepeatedCheck;

use super::running_cluster::{Format, Layout, RunningClusterCheck, read_expected_members};
use crate::cli::args::cluster::ClusterRpcOptions;
use crate::cli::args::rpc_targets::{self, StatusTargets};
use crate::cli::args::values::{parse_duration, parse_timeout, report_path_in_existing_dir};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::output_file::check_distinct_reports;
use crate::cli::render::verbosity::Verbosity;
use crate::status::observe::StatusTimeouts;
use crate::status::timeline::{Goal, Wait};

const HELP: &str = "\
Examples:
  On a sequencer's host:
    op-conductor-init status
  From another host, with the URL of one or of every op-conductor:
    op-conductor-init status http://seq-1:8547 http://seq-2:8547

  With the op-node URLs too, for monitoring:
    op-conductor-init status --members config.toml --format prometheus
  Between two steps of a rollout:
    op-conductor-init status --members config.toml --wait 5m
  During an upgrade, to record that the chain was unharmed (end with Ctrl-C):
    op-conductor-init status --members config.toml --watch --html rollout.html
  After an upgrade of all servers:
    op-conductor-init status --members config.toml --expect-version v0.9.9

Without a URL, `status` queries the op-conductors of this host and the other
members of their clusters. With one URL, it expects the other members on the
same RPC port. If ports are forwarded, give the URL of every server. For https,
SSL_CERT_FILE names the trusted certificates. Proxy variables are not used.

If the file of --members has several networks and --network selects none, all
of them are checked, and the one in the worst state sets the exit status.

`status` sends only read-only requests, and runs none of the commands that it
prints. In the table, * marks a server on this host, and ? is a value that is
not known from here.

To check state files for corruption, run `verify`.

Exit status:
  0  HEALTHY: blocks are produced, there is one leader, every voter is up, and
     no other check has failed
  1  DEGRADED: blocks are produced, but a check has failed
     HALTED: no new block for longer than a block time and a failover
     SPLIT BRAIN: more than one sequencer is active
     STANDBY: all conductors are paused, and another sequencer is active
  2  UNKNOWN: too little is visible from here, or the arguments are invalid";

/// Show the health of a running cluster, and the next step if there is a problem
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// RPC URL of an op-conductor of the cluster
    #[arg(
        id = "url",
        value_name = "URL",
        conflicts_with_all = ["members", "network", "conductor_rpc"]
    )]
    urls: Vec<String>,

    #[command(flatten)]
    cluster: ClusterRpcOptions,

    /// Directory in which the watcher keeps its blocks and its record, or one that has such a
    /// directory for each server id [default: <raft.storage.dir>-replay]
    #[arg(long, value_name = "DIR")]
    saved_blocks: Option<PathBuf>,

    /// Wait at most this long for the cluster to become healthy, such as 5m. It must then stay
    /// healthy for a while, and every visible op-node must follow new blocks. Only the last result is
    /// printed
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    wait: Option<Duration>,

    /// Time for which --wait requires the cluster to stay healthy [default: 11s if every voter's
    /// op-node is visible, on a host its health check's interval plus unsafe interval but at least 11s,
    /// and otherwise 30s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "wait")]
    healthy_for: Option<Duration>,

    /// Exit with 0 for STANDBY too, as in a rollout on a standby site
    #[arg(long)]
    allow_standby: bool,

    /// Repeat the check until interrupted. Text is printed when something changes, and the other
    /// formats after every check. A summary at the end has the versions, the leaders, the longest
    /// time without a new block, and whether a block was replaced
    #[arg(long, conflicts_with = "wait")]
    watch: bool,

    /// Time limit for each request, for slow gateways [default: 5s for a URL, and otherwise 2s]
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
    timeout: Option<Duration>,

    /// Output format
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t = Format::Text)]
    format: Format,

    /// Compare the running membership with this file. It can be cluster.json, the config.toml of
    /// op-conductor-ops, Raft's peers.json, or a response of conductor_clusterMembership
    #[allow(clippy::doc_markdown, reason = "this comment is help text")]
    #[arg(long, value_name = "FILE")]
    expect: Option<PathBuf>,

    /// Fail unless every managed server, or only the server ID, reports exactly this version, such
    /// as v0.9.9. With --wait, wait for that. Repeatable
    #[arg(long, value_name = "[ID=]VERSION", value_parser = VersionArgument::parse, value_delimiter = ',')]
    expect_version: Vec<VersionArgument>,

    /// Also show the Raft addresses and all problems
    #[arg(long)]
    verbose: bool,

    /// Also write the result to this file, as JUnit XML
    #[arg(long, value_name = "FILE", value_parser = report_path_in_existing_dir())]
    junit: Option<PathBuf>,

    /// Also write the result to this file, as HTML. With --watch, write the summary
    #[arg(long, value_name = "FILE", value_parser = report_path_in_existing_dir())]
    html: Option<PathBuf>,
}

impl Options {
    /// Checks the cluster that the arguments name or, without any, the clusters of this host.
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let targets = self.targets()?;
        let layout = match targets {
            StatusTargets::One(_) => Layout::Details,
            StatusTargets::Networks(_) => Layout::Overview,
        };
        // The directories are found by server id, and several chains can have the same ids.
        if layout == Layout::Overview && self.saved_blocks.is_some() {
            let error = anyhow!("--saved-blocks applies only to one network");
            return Err(Failure::new(error).hint("select a network with --network NAME"));
        }
        let check = self.single_check(layout)?;
        if layout == Layout::Overview && !check.expected_versions.by_id.is_empty() {
            let error = anyhow!("--expect-version with a server id applies only to one network");
            return Err(Failure::new(error).hint("select a network with --network NAME"));
        }
        let check = RepeatedCheck {
            targets,
            check,
            timeouts: self.timeout.map_or_else(
                StatusTimeouts::default,
                StatusTimeouts::from_request_timeout,
            ),
            goal: Goal {
                allows_standby: self.allow_standby,
                ..Goal::default()
            },
        };
        match self.wait {
            Some(time_left) => check.wait(Wait {
                time_left,
                healthy_for: self.healthy_for,
            }),
            None if self.watch => check.watch(),
            None => check.once(),
        }
    }

    /// Returns the op-conductors that the arguments name.
    fn targets(&self) -> Result<StatusTargets, Failure> {
        let headers = &self.cluster.rpc_header;
        if !self.urls.is_empty() {
            let targets = rpc_targets::from_arguments(&self.urls, headers)?;
            return Ok(StatusTargets::One(Box::new(targets)));
        }
        let selector = &self.cluster.selector;
        if let (Some(path), None) = (&selector.members, &selector.network) {
            return rpc_targets::from_all_networks(path, headers);
        }
        let targets = self.cluster.resolve()?;
        if targets.is_local() && !headers.is_empty() {
            return Err(Failure::new(anyhow!(
                "--rpc-header requires --members, or the URL of an op-conductor"
            )));
        }
        Ok(StatusTargets::One(Box::new(targets)))
    }

    /// Returns the settings that apply to each check.
    fn single_check(&self, layout: Layout) -> Result<RunningClusterCheck<'_>, Failure> {
        check_distinct_reports(self.junit.as_deref(), self.html.as_deref())?;
        Ok(RunningClusterCheck {
            expected: read_expected_members(
                self.expect.as_deref(),
                self.cluster.selector.network.as_deref(),
            )?,
            expected_versions: expected_versions::combine(&self.expect_version)?,
            saved_blocks: self.saved_blocks.as_deref(),
            format: self.format,
            layout,
            verbosity: if self.verbose {
                Verbosity::Verbose
            } else {
                Verbosity::Normal
            },
            junit: self.junit.as_deref(),
            html: self.html.as_deref(),
        })
    }
}
