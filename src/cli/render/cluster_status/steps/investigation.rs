//! The steps that change nothing by themselves: checks, waiting and references to runbooks.

use super::{manual_step, step};
use crate::cli::render::actions::{ActionId, RenderedStep};
use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::text::shell_quote;
use crate::status::cluster_status::{BlockProduction, ClusterStatus};
use crate::status::next_step::{Dependency, Runbook};
use crate::status::observation::{NoResponse, Observations};
use crate::status::problem::Cause;
use crate::text::one_line;

const MANUAL_START: &str = "\"Start the sequencer manually\" in docs/runbooks/chain-halted.md";

pub(super) fn keep_paused() -> RenderedStep {
    let text = "Do not resume op-conductor, because a second sequencer would fork the chain. To \
                move block production to this cluster, use `handover`";
    step(
        ActionId::KeepPaused,
        text,
        Some("op-conductor-init handover --help".to_owned()),
    )
}

pub(super) fn keep_override(servers: &[String]) -> RenderedStep {
    let text = format!(
        "Keep the sequencer and any override of {}, because the chain depends on them and Raft has \
         no leader. First bring back a quorum of the voters, and start each op-conductor with \
         --paused so that it does not fork the chain. Then run `status` again",
        join_with_and(servers)
    );
    manual_step(ActionId::KeepOverride, &text)
}

pub(super) fn check_urls(servers: &[String]) -> RenderedStep {
    let text = format!(
        "Give `status` the URL of every server, as arguments or with --members. Check that each \
         URL of {} leads to that server and to no other",
        join_with_and(servers)
    );
    manual_step(ActionId::CheckRunningCluster, &text)
}

pub(super) fn wait_for_catch_up(leader: &str) -> RenderedStep {
    let text = format!(
        "Wait until the latest block of {} is only a few seconds old, and then run `status` again. \
         Do not resume op-conductor before that",
        one_line(leader)
    );
    manual_step(ActionId::WaitForCatchUp, &text)
}

pub(super) fn compare_heads(unseen: &[String]) -> RenderedStep {
    let mut text = format!(
        "Compare unsafe_l2 in optimism_syncStatus on all op-nodes, because the server with the \
         highest block must start. Follow {MANUAL_START}"
    );
    if !unseen.is_empty() {
        text += &format!(
            ". The op-node of {} was not seen. Given all op-node URLs, `status --members \
             config.toml` on this host makes the comparison and prints the command",
            join_with_and(unseen)
        );
    }
    manual_step(ActionId::CompareUnsafeHeads, &text)
}

pub(super) fn check_leader_log(leader: Option<&str>, status: &ClusterStatus) -> RenderedStep {
    let host = leader.map_or_else(
        || "the leader's host".to_owned(),
        |id| format!("the host of {}", one_line(id)),
    );
    let text = if status.production == BlockProduction::Producing {
        format!(
            "Run `status` again, because a server that has just started may still be catching up. \
             If the problem remains, run it on {host}, whose log shows where Raft ends"
        )
    } else {
        format!(
            "Run `status` on {host}, because only the leader's log shows where Raft ends. If the \
             leader keeps changing, follow {MANUAL_START}"
        )
    };
    manual_step(ActionId::VerifyOtherServers, &text)
}

pub(super) fn run_status_on(servers: &[String]) -> RenderedStep {
    let text = format!(
        "Run `op-conductor-init status` on {}, where more can be checked",
        hosts_of(servers)
    );
    manual_step(ActionId::VerifyOtherServers, &text)
}

pub(super) fn check_reachability(
    servers: &[String],
    is_quorum_at_risk: bool,
    observations: &Observations,
) -> RenderedStep {
    let mut text = format!("Check {}, and run `status` there", hosts_of(servers));
    let silent: Vec<_> = observations
        .all_servers()
        .filter(|server| servers.contains(&server.id))
        .collect();
    if silent.iter().any(|server| server.rpc.is_derived)
        || (observations.is_empty() && silent.len() == 1)
    {
        text += ". If an RPC server has another address, give `status` the URL of every server";
    }
    if silent
        .iter()
        .any(|server| !server.rpc.is_derived && server.conductor == Err(NoResponse::Timeout))
    {
        text += ". For a slow gateway, raise --timeout";
    }
    if silent
        .iter()
        .any(|server| server.conductor == Err(NoResponse::Unconfirmed))
    {
        text += ". To say which URL belongs to which server, use --members";
    }
    if is_quorum_at_risk {
        text += ". If these servers are lost, follow docs/runbooks/disaster-recovery.md";
    }
    manual_step(ActionId::VerifyOtherServers, &text)
}

pub(super) fn check_raft_connectivity(
    servers: &[String],
    leader: Option<&str>,
    status: &ClusterStatus,
) -> RenderedStep {
    // The id of a server that matches no member is its RPC address.
    let addresses: Vec<String> = servers
        .iter()
        .map(|id| {
            status
                .server(id)
                .and_then(|server| server.address.clone())
                .unwrap_or_else(|| format!("the server behind {id}"))
        })
        .collect();
    let text = match leader {
        Some(leader) => format!(
            "Check that {} can reach {} (Raft)",
            one_line(leader),
            join_with_and(&addresses)
        ),
        None => format!(
            "Check that the other servers can reach {} (Raft), and can be reached from there",
            join_with_and(&addresses)
        ),
    };
    manual_step(ActionId::CheckRaftConnectivity, &text)
}

pub(super) fn check_dependency(
    servers: &[String],
    dependency: Dependency,
    status: &ClusterStatus,
) -> RenderedStep {
    let ids = join_with_and(servers);
    if first_cause(status) == Some(&Cause::ConductorStarting) {
        let text = format!(
            "Wait for op-conductor on {ids}. If it does not finish starting, check its op-node and \
             its execution client"
        );
        return manual_step(ActionId::WaitForStart, &text);
    }
    let text = match dependency {
        Dependency::OpNode => format!("Check that op-node is running on {ids}, and read its log"),
        Dependency::ExecutionClient => {
            format!("Check that the execution client is running on {ids}, and read its log")
        }
        Dependency::OpNodeOrExecutionClient => {
            format!("Find out whether op-node or the execution client hangs on {ids}")
        }
        Dependency::OpNodeFlags => format!(
            "Correct the flags of op-node on {ids}, which needs --conductor.enabled and \
             --rpc.enable-admin, and no --p2p.disable. Restart it while it is not sequencing"
        ),
        Dependency::BlockBuilding => format!(
            "Check the load of the execution client on {ids}, and of its block builder if it has \
             one"
        ),
        Dependency::L1 => {
            "Check that L1 is producing blocks, and that op-node can reach its L1 RPC".to_owned()
        }
        Dependency::Batcher => {
            "Check that op-batcher is running, and that its transactions reach L1".to_owned()
        }
        Dependency::Peers => format!("Check the peer-to-peer connections of op-node on {ids}"),
        Dependency::BlockGossip => format!(
            "Check the block signing key and the peer-to-peer connections of op-node on {ids}"
        ),
        Dependency::BlockImport => format!(
            "Read the log of op-node on {ids}, and check its peers and the JWT secret that it \
             shares with the execution client"
        ),
        Dependency::BlockCommit => format!(
            "Read the log of op-node on {ids}, whose sequencer is active but completes no block. \
             Also run `status` on every host, because full or failed disks can keep Raft from \
             committing blocks"
        ),
    };
    manual_step(ActionId::CheckDependency, &text)
}

pub(super) fn read_conductor_log(
    servers: &[String],
    unit: Option<&str>,
    status: &ClusterStatus,
) -> RenderedStep {
    let ids = join_with_and(servers);
    let (action, text) = match first_cause(status) {
        Some(Cause::ServerUnhealthy) => (
            ActionId::CheckUnhealthyServer,
            format!(
                "Read the log of op-conductor on {ids}, which names the health check that fails. \
                 The checks can include rollup-boost, its block builder, and the peers of the \
                 execution client"
            ),
        ),
        _ => (
            ActionId::CheckLogs,
            format!("Read the log of op-conductor on {ids}"),
        ),
    };
    step(
        action,
        &text,
        unit.map(|unit| format!("journalctl --no-pager -n 20 -u {}", shell_quote(unit))),
    )
}

pub(super) fn expose_op_node() -> RenderedStep {
    let text = "Run `status` on a sequencer's host, or give it the op-node URLs with --members, or \
                start op-conductor with --rpc.enable-proxy";
    manual_step(ActionId::VerifyOtherServers, text)
}

pub(super) fn follow_runbook(runbook: Runbook) -> RenderedStep {
    let text = match runbook {
        Runbook::ChainHalted => "Follow docs/runbooks/chain-halted.md",
        Runbook::ManualStart => &format!("Follow {MANUAL_START}"),
        Runbook::ReturnToRaft => &format!(
            "Plan a short halt to return to Raft. Pause every op-conductor, restart the op-node \
             that bypasses Raft with --conductor.enabled, clear any conductor_overrideLeader, and \
             follow {MANUAL_START}"
        ),
        Runbook::ReplayBlocks => "Follow \"Replay blocks\" in docs/runbooks/chain-halted.md",
        Runbook::ChangeMembership => {
            "Follow \"Add a server\" or \"Remove a server\" in docs/guides/operations.md, if the \
             membership is wrong"
        }
        Runbook::ChangeAddress => {
            "Correct the address on the leader, which needs no halt. Call \
             conductor_addServerAsVoter for a voter, and conductor_addServerAsNonvoter for a \
             nonvoter. `status --verbose` shows the addresses, and `explain wrong_raft_address` \
             has the details"
        }
        Runbook::LeaveOtherCluster => {
            "Check that every URL belongs to this cluster. If a server has left it, stop that \
             op-conductor, remove its --raft.bootstrap, and follow docs/runbooks/replace-server.md"
        }
        Runbook::ServerWithoutState => {
            "Follow \"Add a server\" in docs/guides/operations.md if the server is new. If it has \
             lost its state, follow docs/runbooks/replace-server.md or, if the cluster has no \
             leader, docs/runbooks/disaster-recovery.md"
        }
        Runbook::DisasterRecovery => "Follow docs/runbooks/disaster-recovery.md",
    };
    manual_step(ActionId::FollowRunbook, text)
}

/// Returns the most likely root cause.
fn first_cause(status: &ClusterStatus) -> Option<&Cause> {
    status.problems.first().map(|problem| &problem.cause)
}

/// Returns `the host of a`, or `the hosts of a and b`.
fn hosts_of(servers: &[String]) -> String {
    let noun = if servers.len() == 1 { "host" } else { "hosts" };
    format!("the {noun} of {}", join_with_and(servers))
}
