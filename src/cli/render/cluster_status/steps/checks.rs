//! Steps that change nothing by themselves: checks, waiting and references to runbooks.

use super::{DISCARD_BLOCKS, MANUAL_START, hosts_of, manual_step, step};
use crate::cli::render::actions::{ActionId, RenderedStep};
use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::text::shell_quote;
use crate::cluster::LOOPBACK_ADDRESS_HINT;
use crate::rpc::CERTIFICATE_HINT;
use crate::status::cluster_status::{BlockProduction, ClusterStatus};
use crate::status::next_step::{Dependency, Runbook, UNBLOCK_LEADER, may_be_blocked_leader};
use crate::status::observation::{NoResponse, Observations, ServerKey};
use crate::status::problem::ProblemCause;
use crate::text::one_line;

const CHECK_STATE_PATH: &str = "Check that the state files are directly in \
    <--raft.storage.dir>/<--raft.server.id>. If they were copied elsewhere, and the server has never \
    received an entry, stop op-conductor and move them there";

pub(super) fn keep_paused() -> RenderedStep {
    let text = "Do not resume op-conductor, because a second sequencer would fork the chain. To \
                move block production to this cluster, use `handover`";
    step(
        ActionId::KeepPaused,
        text,
        Some("op-conductor-init handover --help".to_owned()),
    )
}

pub(super) fn keep_override(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Keep the sequencer and any override of {}, because the chain depends on them and Raft has \
         no leader. First bring back a quorum of the voters, and start each op-conductor with \
         --paused so that it does not fork the chain. Then run `status` again",
        join_with_and(servers)
    );
    manual_step(ActionId::KeepOverride, &text)
}

pub(super) fn check_urls(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Give `status` the URL of every server, as arguments or with --members. Check that each \
         URL of {} leads to that server and to no other",
        join_with_and(servers)
    );
    manual_step(ActionId::CheckRunningCluster, &text)
}

pub(super) fn wait_for_catch_up(leader: &ServerKey) -> RenderedStep {
    let text = format!(
        "Wait until the latest block of {} is only a few seconds old, and then run `status` again. \
         Do not resume op-conductor before that",
        one_line(leader.as_str())
    );
    manual_step(ActionId::WaitForCatchUp, &text)
}

pub(super) fn watch_cluster() -> RenderedStep {
    manual_step(
        ActionId::CheckRunningCluster,
        "Run `status` with --watch, to see whether the problem returns. Then repeat the wait",
    )
}

pub(super) fn compare_heads(unseen: &[ServerKey]) -> RenderedStep {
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

pub(super) fn check_leader_log(leader: Option<&ServerKey>, status: &ClusterStatus) -> RenderedStep {
    let host = leader.map_or_else(
        || "the leader's host".to_owned(),
        |server| format!("the host of {}", one_line(server.as_str())),
    );
    let text = if status.production == BlockProduction::Producing {
        format!(
            "Run `status` again, because a server that has just started may still be catching up. \
             If the problem remains, check whether the local disk is slow, and run `status` on \
             {host}, whose log shows where Raft ends"
        )
    } else {
        format!(
            "Run `status` on {host}, because only the leader's log shows where Raft ends. If the \
             leader keeps changing, follow {MANUAL_START}"
        )
    };
    manual_step(ActionId::VerifyOtherServers, &text)
}

pub(super) fn run_status_on(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Run `op-conductor-init status` on {}, where more can be checked",
        hosts_of(servers)
    );
    manual_step(ActionId::VerifyOtherServers, &text)
}

pub(super) fn ask_other_operator(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Ask the operator of {} to check the cluster from there",
        join_with_and(servers)
    );
    manual_step(ActionId::VerifyOtherServers, &text)
}

pub(super) fn check_link(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Run `op-conductor-init status` on {}, because the timeouts may be due to the network. If \
         it finds no problem there, check the link from this host, or run `status` with a \
         higher --timeout",
        hosts_of(servers)
    );
    manual_step(ActionId::VerifyOtherServers, &text)
}

pub(super) fn bring_back_voters(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Bring back {}, because the other voters lack blocks and cannot sequence. Run `status` on \
         {} for the steps. If that is not possible, follow `explain execution_client_syncing`",
        join_with_and(servers),
        hosts_of(servers)
    );
    manual_step(ActionId::VerifyOtherServers, &text)
}

pub(super) fn check_certificate(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Because TLS fails for {}, {CERTIFICATE_HINT}",
        join_with_and(servers)
    );
    manual_step(ActionId::CheckRunningCluster, &text)
}

pub(super) fn check_reachability(
    servers: &[ServerKey],
    is_quorum_at_risk: bool,
    observations: &Observations,
) -> RenderedStep {
    let mut text = format!("Check {}, and run `status` there", hosts_of(servers));
    let silent: Vec<_> = observations
        .all_servers()
        .filter(|server| servers.contains(&server.key()))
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
        text += ". For a slow gateway, run `status` with a higher --timeout";
    }
    if silent
        .iter()
        .any(|server| server.conductor == Err(NoResponse::Unconfirmed))
    {
        text += ". To say which URL belongs to which server, use `status --members`";
    }
    if silent.iter().any(|server| server.is_rate_limited()) {
        text += ". A gateway has rejected the requests, so raise its rate limit";
    }
    if is_quorum_at_risk {
        text += ". If these servers are lost, follow `explain runbooks/disaster-recovery`";
    }
    manual_step(ActionId::VerifyOtherServers, &text)
}

pub(super) fn check_raft_connectivity(
    servers: &[ServerKey],
    leader: Option<&ServerKey>,
    status: &ClusterStatus,
) -> RenderedStep {
    let addresses: Vec<String> = servers
        .iter()
        .map(|key| match key {
            ServerKey::Id(id) => status
                .server(key)
                .and_then(|server| server.address.clone())
                .unwrap_or_else(|| id.clone()),
            ServerKey::Url(url) => format!("the server behind {url}"),
        })
        .collect();
    let mut text = match leader {
        Some(leader) => format!(
            "Check that {} can reach {} (Raft)",
            one_line(leader.as_str()),
            join_with_and(&addresses)
        ),
        None => format!(
            "Check that the other servers can reach {} (Raft), and can be reached from there",
            join_with_and(&addresses)
        ),
    };
    if status.leader.is_none() {
        text += ". Also check whether their disks are slow or hung, because no leader then lasts";
    }
    manual_step(ActionId::CheckRaftConnectivity, &text)
}

pub(super) fn check_dependency(servers: &[ServerKey], dependency: Dependency) -> RenderedStep {
    let ids = join_with_and(servers);
    let text = match dependency {
        Dependency::ConductorStartup => {
            let text = format!(
                "Wait for op-conductor on {ids}. If it does not finish starting, check its op-node \
                 and its execution client"
            );
            return manual_step(ActionId::WaitForStart, &text);
        }
        Dependency::ClientSync => {
            let text = format!(
                "Wait until the execution client of {ids} has synced. If its log shows no \
                 progress, check its peers, or restart op-node without \
                 `--syncmode=execution-layer` and run `status` there"
            );
            return manual_step(ActionId::WaitForExecutionClients, &text);
        }
        Dependency::RecentBlocks => {
            let text = format!(
                "Wait if the execution client of {ids} is syncing. To find out, run `status` on {}",
                hosts_of(servers)
            );
            return manual_step(ActionId::VerifyOtherServers, &text);
        }
        Dependency::FirstBlock => format!(
            "Read the log of op-node on {ids}, and wait if it is starting. If it waits for a block \
             because of `--syncmode=execution-layer`, run `replay` on each host, or restart \
             op-node without that flag"
        ),
        Dependency::OpNode => format!("Check that op-node is running on {ids}, and read its log"),
        Dependency::ExecutionClient => {
            format!("Check that the execution client is running on {ids}, and read its log")
        }
        Dependency::ClientHead => format!(
            "Restart op-node on {ids}, so that it continues from the latest block of its execution \
             client. If the chain stays halted, run `status` there to find the blocks in the Raft \
             log, or bring back any failed voter"
        ),
        Dependency::OpNodeOrExecutionClient => {
            format!("Find out whether op-node or the execution client hangs on {ids}")
        }
        Dependency::OpNodeFlags => format!(
            "Correct the flags of op-node on {ids}, which needs --conductor.enabled, \
             --sequencer.enabled and --rpc.enable-admin, and no --p2p.disable. Restart it while it \
             is not sequencing"
        ),
        Dependency::OpNodeUrl => format!(
            "Check that the --node.rpc of op-conductor on {ids} leads to that server's own op-node, \
             before you stop any sequencer. If the flag is wrong, correct it and restart \
             op-conductor. Otherwise, check each node_rpc_url in config.toml, and run `status \
             --members config.toml` from a host without op-conductor"
        ),
        Dependency::BlockBuilding => format!(
            "Check the load of the execution client on {ids}, and of its block builder if it has \
             one"
        ),
        Dependency::L1 => format!(
            "Check that L1 is producing blocks, and that op-node on {ids} can reach its L1 RPC"
        ),
        Dependency::Batcher => {
            "Check that op-batcher is running, and that its transactions reach L1. If op-node has \
             --l2.follow.source, also check that source"
                .to_owned()
        }
        Dependency::Peers => format!("Check the peer-to-peer connections of op-node on {ids}"),
        Dependency::BlockGossip => format!(
            "Check the block signing key and the peer-to-peer connections of op-node on {ids}. If \
             the other op-nodes log its blocks as invalid, follow {DISCARD_BLOCKS}. If they have \
             stayed behind after an outage, run `replay` on their hosts instead"
        ),
        Dependency::BlockReception => format!(
            "Check the peers and the clock of op-node on {ids}. If other nodes receive no blocks \
             either, the leader does not publish them, so check its block signing key, its peers \
             and its clock"
        ),
        Dependency::BlockImport => format!(
            "Read the log of op-node on {ids}, and check its peers and the JWT secret that it \
             shares with the execution client. If it is importing blocks, wait. If it logs them as \
             invalid, follow {DISCARD_BLOCKS}. If it lacks blocks that no peer sends, run `replay` \
             on its host"
        ),
        Dependency::BlockCommit => format!(
            "Read the log of op-node on {ids}, whose sequencer is active but completes no block. \
             Also run `status` on every host, because full, slow or failed disks block commits. \
             If that log shows failed commits, {UNBLOCK_LEADER}"
        ),
    };
    manual_step(ActionId::CheckDependency, &text)
}

pub(super) fn read_conductor_log(
    servers: &[ServerKey],
    unit: Option<&str>,
    status: &ClusterStatus,
    observations: &Observations,
) -> RenderedStep {
    let ids = join_with_and(servers);
    let is_blocked = servers
        .iter()
        .any(|server| may_be_blocked_leader(observations, server));
    let (action, mut text) = match first_cause(status) {
        Some(ProblemCause::ServerUnhealthy) => (
            ActionId::CheckUnhealthyServer,
            format!(
                "Read the log of op-conductor on {ids}, which names the health check that fails. \
                 The checks can include rollup-boost, its block builder, and the peers of the \
                 execution client"
            ),
        ),
        Some(ProblemCause::LeadershipRotating) => (
            ActionId::CheckLogs,
            format!(
                "Check whether the disks are slow or hung, because no leader then lasts. Read the \
                 log of op-conductor on {ids}"
            ),
        ),
        _ => (
            ActionId::CheckLogs,
            format!("Read the log of op-conductor on {ids}"),
        ),
    };
    if is_blocked {
        text +=
            &format!(". If the leader's transfers fail or its commits time out, {UNBLOCK_LEADER}");
    }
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
        Runbook::ChainHalted => "Follow `explain runbooks/chain-halted`",
        Runbook::ManualStart => &format!("Follow {MANUAL_START}"),
        Runbook::ReturnToRaft => &format!(
            "Plan a short halt to return to Raft. Pause every op-conductor, restart the op-node \
             that bypasses Raft with --conductor.enabled, clear any conductor_overrideLeader, and \
             follow {MANUAL_START}"
        ),
        Runbook::ReplayBlocks => "Follow the steps of `explain \"Replay blocks\"`",
        Runbook::ChangeMembership => {
            "If the membership is wrong, follow the steps of `explain \"Add a server\"` or \
             `explain \"Remove a server\"`"
        }
        Runbook::Upgrade => {
            "Check that the expected release is installed there, and restart one drained server at \
             a time, as in `explain guides/upgrade`. A build from source can report v0.0.1, whichever \
             release it is"
        }
        Runbook::RevealVersion => {
            "Check the ids that `status --expect-version` got, and name the cluster with --members. \
             If a gateway blocks the method health_status, allow that method, or run `status` \
             without --expect-version"
        }
        Runbook::AddAgain => {
            "Wait a minute, because the membership may still be on its way. If the problem remains, \
             run `member remove` and then `member add` for that server"
        }
        Runbook::ChangeAddress => {
            "Correct the address with `member set-address`, which needs no halt. \
             `status --verbose` shows the addresses, and `explain wrong_raft_address` has the \
             details"
        }
        Runbook::AddressConflict => {
            "Compare --raft.server.id and --consensus.advertised on every host with the addresses \
             that `status --verbose` shows. If the flags are right, addresses were exchanged in \
             `generate --nodes`, or in the members file. Keep the leader running, and \
             follow `explain runbooks/address-conflict`"
        }
        Runbook::LoopbackAddress => &format!(
            "Repair one server at a time: {LOOPBACK_ADDRESS_HINT}. Then run `member drain` for that \
             server, and restart its op-conductor. Run `status` on the other hosts too, and see \
             `explain NODE-041`"
        ),
        Runbook::LoopbackListener => {
            "Map the name in --consensus.addr to the address that the other servers connect to, \
             usually in this host's /etc/hosts, and restart op-conductor. Run `status` on the other \
             hosts too, and see `explain raft_port_on_loopback`"
        }
        Runbook::RecoverAddresses => {
            "Give the servers their old Raft addresses back if you can, because no leader can be \
             elected without them. Otherwise follow `explain runbooks/disaster-recovery`, and give \
             `recover plan` each new address with --set ID=ADDRESS"
        }
        Runbook::LeaveOtherCluster => {
            "Check that every URL belongs to this cluster. If a server has left it, stop that \
             op-conductor, remove its --raft.bootstrap, and follow \
             `explain runbooks/replace-server`"
        }
        Runbook::ServerWithoutState => &format!(
            "{CHECK_STATE_PATH}. If the server is new, follow `explain \"Add a server\"`. If it has \
             lost its state, follow `explain runbooks/replace-server` or, if the cluster has no \
             leader, `explain runbooks/disaster-recovery`"
        ),
        Runbook::DisasterRecovery => &format!(
            "{CHECK_STATE_PATH}. If the state is lost, follow `explain runbooks/disaster-recovery`"
        ),
    };
    manual_step(ActionId::FollowRunbook, text)
}

/// Returns the most likely root cause.
fn first_cause(status: &ClusterStatus) -> Option<&ProblemCause> {
    status.problems.first().map(|problem| &problem.cause)
}
