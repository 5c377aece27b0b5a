//! The flags with which `status`, `member` and `replay` name a running cluster.

use std::path::PathBuf;

use clap::Args;

use super::rpc_targets::{self, RpcTargets};
use super::secret::Secret;
use crate::cli::failure::Failure;
use crate::rpc::RpcAddress;

/// The flags that select a cluster.
#[derive(Debug, Args)]
pub(crate) struct ClusterSelector {
    /// The config.toml of op-conductor-ops. It has the URL of every op-conductor and op-node
    /// [default: $OP_CONDUCTOR_INIT_CLUSTER, or else the cluster of this host]
    #[allow(clippy::doc_markdown, reason = "this comment is help text")]
    #[arg(long, value_name = "FILE")]
    pub(crate) members: Option<PathBuf>,

    /// Network of the cluster, if the file of --members has several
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

/// A [`ClusterSelector`] with `--rpc-header`. `status` has that flag among those of `verify`.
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
