//! The flags with which `status`, `member` and `replay` name a running cluster.

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::Args;

use super::argv::Argv;
use super::rpc_targets::{self, RpcTargets};
use super::secret::Secret;
use crate::cli::failure::Failure;
use crate::host::Processes;
use crate::rpc::RpcAddress;
use crate::status::observe::is_of_other_cluster;

/// The flags that select a cluster.
#[derive(Debug, Args)]
pub(crate) struct ClusterSelector {
    /// The config.toml of op-conductor-ops. It has the URL of every op-conductor and op-node
    /// [default: $OP_CONDUCTOR_INIT_CLUSTER, or else the cluster of this host]
    #[allow(clippy::doc_markdown, reason = "this comment is help text")]
    #[arg(long, value_name = "FILE")]
    pub(crate) members: Option<PathBuf>,

    /// Network to use, if the file of --members has several
    #[arg(long, value_name = "NAME", requires = "members")]
    pub(crate) network: Option<String>,

    /// RPC URL of an op-conductor of the cluster, in place of --members. With one URL, the other
    /// members are expected on the same port. Repeat the flag, or separate URLs with commas
    #[arg(long, value_name = "URL", conflicts_with = "members")]
    conductor_rpc: Vec<Secret>,
}

impl ClusterSelector {
    /// Returns the op-conductors that the flags name. The `headers` are sent to each of them.
    pub(crate) fn resolve(&self, headers: &[Secret]) -> Result<RpcTargets, Failure> {
        if let Some(path) = &self.members {
            return rpc_targets::from_members_file(path, self.network.as_deref(), headers);
        }
        if self.conductor_rpc.is_empty() {
            return Ok(RpcTargets::default());
        }
        rpc_targets::from_conductor_flag(&self.conductor_rpc, headers)
    }
}

/// A [`ClusterSelector`] with `--rpc-header`.
#[derive(Debug, Args)]
pub(crate) struct ClusterRpcOptions {
    #[command(flatten)]
    pub(crate) selector: ClusterSelector,

    /// HTTP header for the given URLs and those of --members. Pass 'Name: value', or @FILE with one
    /// header per line. Repeatable
    #[arg(long, value_name = "HEADER")]
    pub(crate) rpc_header: Vec<Secret>,
}

impl ClusterRpcOptions {
    /// Returns the op-conductors that the flags name.
    pub(crate) fn resolve(&self) -> Result<RpcTargets, Failure> {
        self.selector.resolve(&self.rpc_header)
    }

    /// Validates the `url` in another `flag` of the command, to which the headers are sent too.
    pub(crate) fn address(&self, flag: &str, url: &Secret) -> Result<RpcAddress, Failure> {
        rpc_targets::address(flag, url, &self.rpc_header)
    }
}

/// Refuses a change that relies on the default cluster while this host has a server of another one.
/// `verify` prints `member` commands without flags for that server, and `replay` would post blocks
/// to its op-node after a survey of the wrong cluster.
pub(crate) fn refuse_ambiguous_default(argv: &Argv<'_>) -> Result<(), Failure> {
    if !argv.uses_default_cluster || !may_change_local_cluster(argv) {
        return Ok(());
    }
    let files = argv.values_of("--members");
    // The command reads the file again, which a pipe does not allow.
    let Some(path) = files.first().map(Path::new).filter(|path| path.is_file()) else {
        return Ok(());
    };
    let networks = argv.values_of("--network");
    let network = networks.first().and_then(|name| name.to_str());
    let targets = rpc_targets::from_members_file(path, network, &[])?
        .cluster
        .targets;

    let processes = Processes::for_discovery();
    for process in processes.conductors() {
        if is_of_other_cluster(&process, &targets, processes.own_netns_id()) {
            let error = anyhow!(
                "server {} of this host belongs to another cluster than that in {}",
                process.id,
                path.display()
            );
            let hint = "name the cluster with --members or --conductor-rpc";
            return Err(Failure::new(error).hint(hint));
        }
    }
    Ok(())
}

/// Returns whether the command changes a cluster, and may be meant for that of this host.
fn may_change_local_cluster(argv: &Argv<'_>) -> bool {
    match argv.subcommand_name() {
        Some("member") => argv.invoked_command().get_name() != "list",
        Some("replay") => {
            argv.values_of("--node-rpc").is_empty() && !argv.is_typed("--check-watcher")
        }
        _ => false,
    }
}
