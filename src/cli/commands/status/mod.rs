//! The `status` command, which shows the health of a running cluster.

mod repeat;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::anyhow;
use clap::Arg;
use repeat::RepeatedCheck;

use super::running_cluster::{Format, worst_verdict};
use super::verify::{CheckOptions, WriteOutput, check_state_files};
use crate::cli::args::argv::Argv;
use crate::cli::args::cluster::ClusterSelector;
use crate::cli::args::expected::ExpectedCluster;
use crate::cli::args::rpc_targets::{self, RpcTargets};
use crate::cli::args::special_flags::STATE_FILE_FLAGS;
use crate::cli::args::values::{parse_duration, parse_timeout};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::github::CiFormat;
use crate::cli::render::output::{notice, print_error};
use crate::cli::render::output_file::check_distinct_reports;
use crate::host::Processes;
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

Without a URL, `status` queries the op-conductors of this host and the other
members of their clusters. With one URL, it expects the other members on the
same RPC port. If ports are forwarded, give the URL of every server. For https,
SSL_CERT_FILE names the trusted certificates. Proxy variables are not used.

`status` sends only read-only requests, and runs none of the commands that it
prints. In the table, * marks a server on this host, and ? is a value that is
not known from here.

With a state directory instead of URLs, `status` does the same as `verify`, and
accepts all of its flags. The environment variables of `verify` also apply.

Exit status:
  0  HEALTHY: blocks are produced, there is one leader, every voter is up, and
     no other check has failed
  1  DEGRADED: blocks are produced, but a check has failed
     HALTED: no new block for longer than a block time and a failover
     SPLIT BRAIN: more than one sequencer is active
     STANDBY: all conductors are paused, and another sequencer is active
  2  UNKNOWN: too little is visible from here, or the arguments are invalid";

/// The flags that cannot be combined with a check of state files alone.
const RUNNING_CLUSTER_FLAGS: [&str; 5] = [
    "--wait",
    "--watch",
    "--timeout",
    "--allow-standby",
    "--saved-blocks",
];

/// Show the health of a running cluster, and the next step if there is a problem
#[derive(Debug, clap::Args)]
#[command(
    after_help = HELP,
    override_usage = "op-conductor-init status [OPTIONS] [URL]...",
    mut_args = adapt_shared_flag
)]
pub(crate) struct Options {
    /// RPC URL of an op-conductor, or a state directory. Repeatable
    #[arg(
        long,
        value_name = "URL",
        hide = true,
        conflicts_with_all = ["members", "network", "conductor_rpc"]
    )]
    state_dir: Vec<PathBuf>,

    #[command(flatten)]
    cluster: ClusterSelector,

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
    /// formats after every check
    #[arg(long, conflicts_with = "wait")]
    watch: bool,

    /// Time limit for each request, for slow gateways [default: 5s for a URL, and otherwise 2s]
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
    timeout: Option<Duration>,

    /// Output format
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t = Format::Text)]
    format: Format,

    #[command(flatten)]
    checks: CheckOptions,
}

/// Describes a flag of `verify` in terms of a running cluster, or hides it if it applies only to
/// state files.
fn adapt_shared_flag(arg: Arg) -> Arg {
    let help = match arg.get_long() {
        Some("for" | "preflight" | "user" | "execution-rpc" | "ignore" | "fail-on") => {
            return arg.hide(true);
        }
        Some("expect") => {
            "Compare the running membership with this file. It can be cluster.json, the \
             config.toml of op-conductor-ops, Raft's peers.json, or a response of \
             conductor_clusterMembership"
        }
        Some("rpc-header") => {
            "HTTP header for the given URLs and those of --members. Pass 'Name: value', or @FILE \
             with one header per line. Repeatable"
        }
        Some("verbose") => "Also show the Raft addresses and all problems",
        Some("junit") => "Also write the result to this file, as JUnit XML",
        Some("html") => "Also write the result to this file, as HTML",
        _ => return arg,
    };
    arg.help(help).long_help(None)
}

impl Options {
    /// Checks the cluster at the given URLs or, without any, the clusters of this host.
    pub(crate) fn run(&self, argv: &Argv<'_>) -> Result<Verdict, Failure> {
        let targets = self.targets()?;
        let is_local = targets.is_local();
        if is_local && (!self.state_dir.is_empty() || self.checks.state_file_flag().is_some()) {
            if let Some(origin) = &argv.shared_state_dir_origin
                && !STATE_FILE_FLAGS.into_iter().any(|flag| argv.is_typed(flag))
            {
                notice(format_args!(
                    "warning: only the state files in {origin} are checked, because an option \
                     that applies to files is set"
                ));
            }
            return self.check_state_files(argv);
        }

        let expected = self.checks.read_expected()?;
        // Only the state files show whether a recovery plan has been applied.
        let expects_plan = matches!(expected, Some(ExpectedCluster::Plan(_)));
        if expects_plan && (is_local || argv.uses_default_cluster) {
            return self.check_state_files(argv);
        }
        if is_local && let Some(origin) = self.origin_of_only_target(argv) {
            notice(format_args!(
                "warning: only the state files in {origin} are checked, because no cluster is \
                 named and no op-conductor was found on this host"
            ));
            return self.check_state_files(argv);
        }
        if is_local {
            self.checks.refuse_unused_headers()?;
        }
        let timeouts = self.timeout.map_or_else(
            StatusTimeouts::default,
            StatusTimeouts::from_request_timeout,
        );
        let mut check = self
            .checks
            .for_running_cluster(argv, expected, self.format)?;
        check.saved_blocks = self.saved_blocks.as_deref();
        check_distinct_reports(check.junit, check.html)?;
        let check = RepeatedCheck {
            check,
            targets,
            timeouts,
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
            None => self.run_once(check, &argv.inherited_state_dirs),
        }
    }

    /// Describes the setting with the inherited directories, if this host has nothing else to check
    /// and the flags do not ask for a running cluster.
    fn origin_of_only_target<'a>(&self, argv: &'a Argv<'_>) -> Option<&'a str> {
        let asks_for_cluster = self.wait.is_some()
            || self.watch
            || self.file_format().is_none()
            || running_cluster_flag(argv).is_some();
        if argv.inherited_state_dirs.is_empty()
            || asks_for_cluster
            || !Processes::for_discovery().discover().conductors.is_empty()
        {
            return None;
        }
        argv.shared_state_dir_origin.as_deref()
    }

    /// Checks the cluster once, unless the files in the `inherited` directories have an error.
    fn run_once(
        &self,
        mut cluster: RepeatedCheck<'_>,
        inherited: &[PathBuf],
    ) -> Result<Verdict, Failure> {
        let mut files_failure = None;
        if let Some(format) = self.file_format()
            && !inherited.is_empty()
        {
            match check_state_files(&self.checks, inherited, format, WriteOutput::OnFailure) {
                Ok(files) if files.verdict != Verdict::Passed => return Ok(files.verdict),
                Ok(files) => cluster.check.files = Some((files.report, files.displayed_path)),
                Err(failure) => files_failure = Some(failure),
            }
        }

        let reports = cluster.query_once()?;
        if let Some(failure) = files_failure {
            if worst_verdict(&reports) == Verdict::Passed {
                return Err(failure);
            }
            // After the loss of a disk, the cluster's status has the next step.
            print_error(failure);
        }
        cluster.check.write(&reports)
    }

    /// Returns the op-conductors that the arguments name.
    fn targets(&self) -> Result<RpcTargets, Failure> {
        let headers = self.checks.rpc_headers();
        match rpc_targets::as_urls(&self.state_dir)? {
            Some(urls) => rpc_targets::from_urls(&urls, headers),
            None => self.cluster.resolve(headers),
        }
    }

    /// Checks state files, as `verify` does.
    fn check_state_files(&self, argv: &Argv<'_>) -> Result<Verdict, Failure> {
        if let Some(flag) = running_cluster_flag(argv) {
            return Err(requires_running_cluster(flag));
        }
        let Some(format) = self.file_format() else {
            return Err(requires_running_cluster("--format prometheus"));
        };
        let dirs = [self.state_dir.as_slice(), &argv.inherited_state_dirs].concat();
        Ok(check_state_files(&self.checks, &dirs, format, WriteOutput::Always)?.verdict)
    }

    /// Returns the format for a report on state files, which have no metrics.
    fn file_format(&self) -> Option<CiFormat> {
        match self.format {
            Format::Text => Some(CiFormat::Text),
            Format::Json => Some(CiFormat::Json),
            Format::Github => Some(CiFormat::Github),
            Format::Prometheus => None,
        }
    }
}

fn running_cluster_flag(argv: &Argv<'_>) -> Option<&'static str> {
    RUNNING_CLUSTER_FLAGS
        .into_iter()
        .find(|flag| argv.is_typed(flag))
}

fn requires_running_cluster(flag: &str) -> Failure {
    Failure::new(anyhow!(
        "{flag} applies only to a running cluster, and not to state files"
    ))
    .hint("run `status` without a directory, or give the op-conductor URLs")
}
