//! Finds the op-node that receives the blocks, its execution client, and their cluster.

use std::path::Path;

use anyhow::anyhow;
use clap::Args;

use crate::cli::args::cluster::ClusterRpcOptions;
use crate::cli::args::rpc_targets;
use crate::cli::args::secret::Secret;
use crate::cli::failure::Failure;
use crate::cli::render::text::shell_quote_path;
use crate::host::{ConductorProcess, Discovery, Processes};
use crate::replay::{ClusterSource, L2Node};
use crate::rpc::RpcAddress;
use crate::status::observe::{ClusterAccess, NamedCluster, RpcTarget, run_beside};

const GIVE_URLS: &str = "pass the state directory, --node-rpc, --execution-rpc and --conductor-rpc";

#[derive(Debug, Args)]
pub(super) struct DestinationOptions {
    /// RPC URL of the op-node that receives the blocks [default: that of the local op-conductor]
    #[arg(long, value_name = "URL", requires = "execution_rpc")]
    node_rpc: Option<Secret>,

    /// RPC URL of that op-node's execution client
    #[arg(long, value_name = "URL", requires = "node_rpc")]
    execution_rpc: Option<Secret>,

    #[command(flatten)]
    cluster: ClusterRpcOptions,
}

pub(super) struct ReplayDestination {
    op_node: RpcAddress,
    client: RpcAddress,
    pub(super) cluster: ClusterAccess,
    /// The op-conductor of this host from whose flags the addresses were taken.
    local: Option<ConductorProcess>,
    own_netns_id: Option<u64>,
}

impl DestinationOptions {
    /// Lets `cluster` follow the changes of the members file, unless that file or a header comes from
    /// a pipe, which cannot be read a second time.
    pub(super) fn follow_members_file(&self, cluster: &ClusterSource) {
        let Some(path) = &self.cluster.selector.members else {
            return;
        };
        let mut header_files = self.cluster.rpc_header.iter().filter_map(Secret::file);
        if !path.is_file() || !header_files.all(Path::is_file) {
            return;
        }
        let network = self.cluster.selector.network.clone();
        let headers = self.cluster.rpc_header.clone();
        cluster.follow_file(
            path.clone(),
            Box::new(move |path| {
                rpc_targets::from_members_file(path, network.as_deref(), &headers)
                    .map(|members| members.cluster)
                    .map_err(|failure| failure.message_and_hint())
            }),
        );
    }

    /// Returns the given programs, or else those of a local op-conductor. If there are several,
    /// `state_dir` selects one.
    pub(super) fn resolve(&self, state_dir: Option<&Path>) -> Result<ReplayDestination, Failure> {
        let named = self.cluster.resolve()?.cluster;
        if let (Some(op_node), Some(client)) = (&self.node_rpc, &self.execution_rpc) {
            return Ok(ReplayDestination {
                op_node: self.cluster.address("--node-rpc", op_node)?,
                client: self.cluster.address("--execution-rpc", client)?,
                cluster: ClusterAccess::Named(named),
                local: None,
                own_netns_id: None,
            });
        }

        let processes = Processes::for_discovery();
        let process = choose_conductor(processes.discover(), state_dir)?;
        Ok(ReplayDestination {
            op_node: flag_address(&process, "node.rpc")?,
            client: flag_address(&process, "execution.rpc")?,
            cluster: if named.targets.is_empty() {
                ClusterAccess::Local(Box::new(process.clone()))
            } else {
                ClusterAccess::Named(named)
            },
            local: Some(process),
            own_netns_id: processes.own_netns_id(),
        })
    }
}

fn choose_conductor(
    discovery: Discovery,
    state_dir: Option<&Path>,
) -> Result<ConductorProcess, Failure> {
    let Discovery {
        mut conductors,
        gaps,
    } = discovery;
    if let Some(dir) = state_dir
        && conductors
            .iter()
            .any(|conductor| conductor.uses_directory(dir))
    {
        conductors.retain(|conductor| conductor.uses_directory(dir));
    }
    if conductors.len() > 1 {
        let dirs = conductors
            .iter()
            .filter_map(|conductor| conductor.dir.as_deref());
        let dirs: Vec<String> = dirs.map(shell_quote_path).collect();
        let hint = format!(
            "pass one of these directories: {}. Or {GIVE_URLS}",
            dirs.join(", ")
        );
        return Err(Failure::new(anyhow!("this host has several op-conductors")).hint(hint));
    }
    conductors.pop().ok_or_else(|| {
        let caveat = gaps
            .first()
            .map(|gap| format!(" ({gap})"))
            .unwrap_or_default();
        Failure::new(anyhow!("no op-conductor was found on this host{caveat}")).hint(GIVE_URLS)
    })
}

fn flag_address(process: &ConductorProcess, flag: &str) -> Result<RpcAddress, Failure> {
    process
        .flags
        .get(flag)
        .and_then(RpcAddress::from_url)
        .ok_or_else(|| {
            Failure::new(anyhow!(
                "no HTTP URL was found in --{flag} of the local op-conductor"
            ))
            .hint(format!(
                "run this command as the user of op-conductor or as root, or {GIVE_URLS}"
            ))
        })
}

impl ReplayDestination {
    /// Returns the state directory of the local op-conductor, if the addresses are its own.
    pub(super) fn local_dir(&self) -> Option<&Path> {
        self.local.as_ref()?.dir.as_deref()
    }

    pub(super) fn node(&self) -> L2Node {
        let root = self.local.as_ref().map(|process| process.root.clone());
        L2Node::new(self.op_node.clone(), self.client.clone(), root)
    }

    /// Runs `work` in the network namespace in which the addresses are valid.
    pub(super) fn run_beside<T: Send>(
        &self,
        work: impl FnOnce() -> T + Send,
    ) -> Result<T, Failure> {
        match &self.local {
            Some(process) => run_beside(process, self.own_netns_id, work).map_err(|error| {
                Failure::new(error).hint(format!(
                    "{GIVE_URLS}, or run this command with CAP_SYS_ADMIN, as sudo on the host does"
                ))
            }),
            None => Ok(work()),
        }
    }

    /// Returns a destination that stays valid when op-conductor restarts. The namespaces of a
    /// container do not.
    pub(super) fn into_lasting(mut self) -> Result<ReplayDestination, Failure> {
        let Some(process) = self.local.take() else {
            return Ok(self);
        };
        if process.netns_id != self.own_netns_id || process.root != Path::new("/") {
            let error =
                anyhow!("--watch cannot follow an op-conductor in a container or a sandbox");
            return Err(Failure::new(error).hint(GIVE_URLS));
        }
        if matches!(self.cluster, ClusterAccess::Local(_)) {
            let targets = vec![RpcTarget::from_address(process.rpc)];
            self.cluster = ClusterAccess::Named(NamedCluster::from_targets(targets));
        }
        Ok(self)
    }
}
