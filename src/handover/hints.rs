//! The operator's next step after each error of a handover.

use serde_json::json;

use super::ManualCalls;
use super::error::{Cause, Error};
use super::initial_state::{InitialState, Side};
use super::nodes::Block;
use crate::payload::Hash;
use crate::rpc::{CERTIFICATE_HINT, StartRejection};
use crate::text::one_line;

/// The next step if an op-conductor of the old cluster is not listed.
const OMITTED_MEMBER_HINT: &str = "list every op-conductor of the old cluster, because one that is not \
    paused could start a second sequencer. If a server has failed, make sure that it cannot start \
    again, remove it from the old cluster with `member remove`, and run `handover` without it";

/// The next step if the old cluster has an active sequencer whose URL is not known.
const TWO_SEQUENCERS_HINT: &str = "two active sequencers fork the chain. Pause the op-conductors, and \
    call admin_stopSequencer on the op-node whose blocks the other nodes do not receive. Then run \
    `handover` again, with the op-node of the old leader as --from";

/// The first step after a rollback that has abandoned blocks.
const SHUT_DOWN_HINT: &str =
    "shut down the new op-node now, because it may still publish its abandoned blocks";

/// The fix for a new sequencer whose blocks no node receives.
const SIGNING_KEY_HINT: &str = "start the new op-node with the same --p2p.sequencer.key or signer as \
    the old op-node, and run `handover` again. If the key is wrong, the other op-nodes log \"invalid \
    block signature\"";

/// The fix for a new op-node that has been fenced, and then shut down.
const UNFENCE_HINT: &str = "start the new op-node again, transfer leadership back to its \
    op-conductor, and run `handover` again";

/// The way back from a new sequencer that is still active. A handover in the opposite direction would
/// wait for unpublished blocks, and then restart that sequencer.
const GO_BACK_HINT: &str = "To go back instead, pause any op-conductors of the new sequencer, shut \
    down the new op-node, and start the old sequencer, which abandons any blocks that only the new \
    op-node has";

impl Cause {
    /// Returns the next step after this failure, when the old sequencer is active.
    fn hint(&self) -> String {
        let step = match self {
            Cause::Behind { .. } => {
                "check the p2p peers of the new op-node, because it must be in sync with the \
                 chain. Then run `handover` again"
            }
            Cause::Unpublished { .. } => {
                return format!("{SHUT_DOWN_HINT}. Then {SIGNING_KEY_HINT}");
            }
            Cause::NotEnabled { .. } => start_hint(StartRejection::NotEnabled),
            Cause::Fenced { .. } => {
                return format!(
                    "shut down the new op-node now, because it may still publish queued blocks, \
                     and resumes sequencing if its op-conductor becomes the leader. Then \
                     {UNFENCE_HINT}"
                );
            }
            Cause::MayBePublished { cause } => {
                let fix = match **cause {
                    Cause::Unpublished { .. } => SIGNING_KEY_HINT.to_owned(),
                    Cause::Fenced { .. } => UNFENCE_HINT.to_owned(),
                    _ => cause.hint(),
                };
                return format!(
                    "{SHUT_DOWN_HINT}. Then check that the other nodes of the chain follow the old \
                     sequencer. If one has an abandoned block, follow the steps of \
                     `explain \"Resolve a fork\"`. If none has an abandoned block, {fix}"
                );
            }
            Cause::StartPending { .. } => {
                "shut down the new op-node now, because two active sequencers fork the chain. Fix \
                 the connection to it, restart it with --sequencer.stopped, and run `handover` \
                 again"
            }
            Cause::Rpc(error) if !error.had_no_effect() => {
                "watch the chain for a minute, because the failed RPC call may still take effect. \
                 Run `handover` again after you have fixed the cause, or if the chain halts"
            }
            Cause::LeaderNotSequencing { .. } => {
                "set --to to the op-node in the --node.rpc of the leader's op-conductor, and run \
                 `handover` again"
            }
            Cause::Interrupted
            | Cause::Rpc(_)
            | Cause::NoBlock { .. }
            | Cause::Unhealthy { .. }
            | Cause::NotFollowing { .. }
            | Cause::NoFallback { .. }
            | Cause::OldLeaderSequencing { .. }
            | Cause::Witnessed { .. }
            | Cause::Unwitnessed { .. } => "fix the cause, and run `handover` again",
        };
        step.to_owned()
    }
}

impl Error {
    /// Returns a next step that is more specific than [`Error::next_step`], if the `initial` state
    /// allows one.
    pub(crate) fn specific_hint(
        &self,
        initial: &InitialState,
        calls: ManualCalls<'_>,
    ) -> Option<String> {
        match self {
            Error::BothActive { .. } => Some(stop_hint(&[initial.sequencer_to_stop()?], calls)),
            Error::NewNodeCannotStart { .. } => {
                Some(start_hint(initial.to.start_rejection()?).to_owned())
            }
            Error::LeftActive { url: to, cause, .. } => {
                let way_back = WayBack {
                    to,
                    old_conductors: initial.conductor_urls(Side::Old),
                    new_conductors: initial.conductor_urls(Side::New),
                };
                match &**cause {
                    Cause::NotFollowing {
                        url: from, head, ..
                    }
                    | Cause::Unwitnessed { from, head, .. } => {
                        Some(way_back.conditional_hint(from, *head, calls))
                    }
                    Cause::Witnessed { from, .. } => Some(way_back.lossless_hint(from, calls)),
                    _ => None,
                }
            }
            _ => None,
        }
    }

    /// Returns what the operator should do next. Every error has a next step.
    pub(crate) fn next_step(&self, calls: ManualCalls<'_>) -> String {
        let step = match self {
            Error::Node { cause } | Error::Conductor { cause } if cause.is_tls_failure() => {
                CERTIFICATE_HINT
            }
            Error::Node { .. } => "check the URL, and check that op-node is running",
            Error::Conductor { .. } => {
                "check the URL, and check that op-conductor is running. If the server has failed, \
                 keep it shut down and omit its URL. To leave a cluster with a failed server for \
                 another cluster, first remove that server with `member remove`"
            }
            Error::NoMethod { hint, .. } => hint,
            Error::OtherProgram { .. } => "check the host and port of the URL",
            Error::SameOpNode { .. } => {
                "set --to to the op-node that should become the active sequencer"
            }
            Error::SamePeerId { .. } => {
                "set --to to the op-node that should become the active sequencer. If these are two \
                 op-nodes that share a p2p key, stop one of them, because they are forking the \
                 chain"
            }
            Error::DuplicateConductor { .. } => {
                "pass the leader with --conductor, and each other op-conductor once with \
                 --follower. If the URLs belong to different op-conductors, \
                 conductor_overrideLeader is set on one of them, and you must reset it"
            }
            Error::OtherChain { .. } => {
                "check that both URLs belong to the chain that you want to hand over"
            }
            Error::BothActive { from, to } | Error::Forked { from, to } => {
                return stop_hint(&[from, to], calls);
            }
            Error::OtherSequencer => "set --from to the op-node that is the active sequencer",
            Error::BothHaveConductor => {
                "to transfer leadership within a cluster, run `member transfer`. To move \
                 sequencing to another cluster, pass the op-conductor of --to with --conductor, \
                 and every other op-conductor of both clusters with --follower"
            }
            Error::BothStoppedInOneCluster { from } => {
                let from = one_line(from);
                return format!(
                    "if the chain is halted, restart the op-node at {from} without \
                     --conductor.enabled and without --sequencer.stopped, so that it resumes \
                     sequencing. Then run `handover` again"
                );
            }
            Error::NoneHasConductor => {
                "start the new op-node with --sequencer.enabled, --conductor.enabled and \
                 --conductor.rpc, or omit --conductor"
            }
            Error::ConductorNeeded { .. } => {
                "pass that op-node's op-conductor with --conductor URL, and every other running \
                 op-conductor with --follower URL"
            }
            Error::NoLeader { .. } => {
                "start the initial leader that you chose with `generate`, and enough other servers \
                 to form a quorum"
            }
            Error::NotLeader { .. } => {
                "pass the leader's op-node and op-conductor, or transfer leadership with \
                 `member transfer`"
            }
            Error::OtherLeader { .. } => {
                "wait until this op-conductor has joined the cluster. If it does not join, check \
                 its log"
            }
            Error::NoQuorum { .. } => {
                "pass each of the other running op-conductors with --follower URL, including any \
                 nonvoters, which do not count toward the quorum. Remove nonvoters that are down \
                 with `member remove`"
            }
            Error::MembersOmitted { .. } => OMITTED_MEMBER_HINT,
            Error::Unhealthy { .. } => {
                "wait until conductor_sequencerHealthy returns true. The op-conductor log shows \
                 the cause, such as too few peers"
            }
            Error::ExecutionClientUnreachable { .. } => {
                "restart op-conductor with --execution.rpc set to the URL of its execution client. \
                 Otherwise it can become the leader but cannot start its sequencer"
            }
            // This variant does not record the kind of obstacle. `specific_hint` has
            // the specific fix.
            Error::NewNodeCannotStart { .. } => {
                "check that the new op-node runs with --sequencer.enabled, that it is in sync with \
                 the chain, and that its --conductor.rpc points to the leader's op-conductor"
            }
            Error::Aborted { cause, .. } | Error::RolledBack { cause, .. } => return cause.hint(),
            Error::Unconfirmed { .. } => {
                "do not start the old sequencer. Check the new op-node, and run `status` to see \
                 whether its cluster, which was resumed, has failed over"
            }
            Error::StoppedElsewhere { .. } | Error::StoppedUnexpectedly { .. } => {
                "if no other `handover` is running, run the command again to complete the handover"
            }
            Error::StateUnknown {
                url, other, block, ..
            } => {
                let url = one_line(url);
                let start = manual_start_hint(other, *block, calls);
                return format!(
                    "if {url} responds again, run `handover` again to complete the handover. \
                     Otherwise, shut down that op-node first, because two active sequencers fork \
                     the chain. Then start the other sequencer, which abandons any blocks that only \
                     {url} has. {start}"
                );
            }
            Error::CannotStop { from, block, .. } => {
                return format!(
                    "restart that op-node with --sequencer.stopped, and run `handover` again to \
                     resume the handover.\n{GO_BACK_HINT}. {}",
                    manual_start_hint(from, *block, calls)
                );
            }
            Error::Halted { url, block, .. } | Error::HaltedWithoutRollback { url, block, .. } => {
                let start = manual_start_hint(url, *block, calls);
                return format!(
                    "to complete the handover, restart the new op-node with --sequencer.stopped if \
                     it has failed, and run `handover` again with another op-node as --witness.\n\
                     To go back instead, shut down the new op-node and start the old sequencer, \
                     which abandons any blocks that only the new op-node has. {start}"
                );
            }
            Error::LeftActive {
                url,
                from,
                block,
                cause,
            } => match &**cause {
                Cause::NotFollowing {
                    url: from, head, ..
                }
                | Cause::Unwitnessed { from, head, .. } => {
                    return WayBack::without_conductors(url).conditional_hint(from, *head, calls);
                }
                Cause::Witnessed { from, .. } => {
                    return WayBack::without_conductors(url).lossless_hint(from, calls);
                }
                Cause::NoFallback { .. } => {
                    "keep this sequencer, and do not start the old one, which would discard \
                     blocks. Run `handover` again when the old op-node responds and has caught up"
                }
                // `member transfer` can refuse a target that is already sequencing.
                Cause::LeaderNotSequencing { .. } => {
                    "transfer leadership to the op-conductor of this sequencer with \
                     conductor_transferLeaderToServer, and run `handover` again with that \
                     op-conductor as --conductor"
                }
                Cause::Interrupted => "run the command again to complete the handover",
                _ => {
                    return format!(
                        "check the logs of this op-node and of its op-conductor, and run \
                         `handover` again.\n{GO_BACK_HINT}. {}",
                        manual_start_hint(from, *block, calls)
                    );
                }
            },
            Error::Incomplete { cause, .. }
                if matches!(**cause, Cause::OldLeaderSequencing { .. }) =>
            {
                TWO_SEQUENCERS_HINT
            }
            Error::Incomplete { .. } => "run the command again to complete the handover",
            Error::SameMembers { .. } => {
                "if two clusters use the same member names, pass every op-conductor of the old \
                 cluster with --old-conductor instead of --follower. Otherwise, check that no \
                 op-conductor is listed twice, and that conductor_overrideLeader is not set"
            }
            Error::NoOldCluster { .. } => "check --from, or omit --old-conductor",
            Error::ThirdSequencer { beside: None, .. } | Error::WrongSequencerStopped { .. } => {
                "run `handover` again with the op-node of that leader, as --from if its cluster is \
                 the old one, and as --to if it is the new one"
            }
            Error::ThirdSequencer {
                beside: Some(_), ..
            } => TWO_SEQUENCERS_HINT,
            Error::Diverged { from, to, heads } => {
                let [start_old, start_new] =
                    [(from, heads[0]), (to, heads[1])].map(|(url, head)| {
                        calls.command(url, "admin_startSequencer", &[json!(head.hash)])
                    });
                return format!(
                    "choose the branch that the other nodes of the chain follow, and run only one of \
                     these commands while all op-conductors are paused. To discard the branch of --to, \
                     which ends at block {}:\n{start_old}\nTo discard the branch of --from, which ends \
                     at block {}:\n{start_new}\nRun `handover` again when both op-nodes follow the \
                     chosen branch",
                    heads[1].number, heads[0].number
                );
            }
            Error::LeaderHasOtherBlock { .. } => {
                "pass the op-node of that leader as --from or --to, or wait until the new op-node \
                 has received the block. Then run `handover` again"
            }
            Error::WitnessHasOtherBlock { .. } => {
                "wait until the new op-node has received the block, and run `handover` again. If \
                 the witness is on a branch that you want to discard, omit that witness"
            }
            Error::NoProxy { .. } => {
                "check that the leader runs with --rpc.enable-proxy, that it reaches its node, and \
                 that no gateway blocks admin_sequencerActive"
            }
            Error::TrialStartAccepted { .. } => {
                "shut down that node now, because any block that it publishes forks the chain. \
                 Replace it with op-node, and run `handover` again"
            }
            Error::LeftPaused { error, .. } => {
                return format!(
                    "{}. Paused op-conductors do not fail over. If you abandon the handover, call \
                     conductor_resume on those of the cluster that should produce blocks, and on \
                     no others",
                    error.next_step(calls)
                );
            }
        };
        step.to_owned()
    }
}

/// Returns how to start the sequencer at `url` on `block` without abandoning a published block.
fn manual_start_hint(url: &str, block: Hash, calls: ManualCalls<'_>) -> String {
    let check = ManualCalls::head_query_of_other_node();
    let start = calls.command(url, "admin_startSequencer", &[json!(block)]);
    let url = one_line(url);
    format!(
        "Before the start, read unsafe_l2 on another node of the chain:\n{check}\n\
         If that node has a later block than {url}, wait until {url} has received it, and put its \
         hash into the following command, because a start on an earlier block forks the chain. \
         After the start, resume any op-conductors of that sequencer:\n{start}"
    )
}

/// Returns the fix for an op-node that rejects `admin_startSequencer`.
fn start_hint(rejection: StartRejection) -> &'static str {
    match rejection {
        StartRejection::NotEnabled => {
            "restart the new op-node with --sequencer.enabled and --sequencer.stopped, and run \
             `handover` again"
        }
        StartRejection::NotLeader => {
            "set --conductor to the op-conductor that the new op-node uses in its --conductor.rpc"
        }
        StartRejection::NoUnsafeHead => {
            "the new op-node has only just started, so wait until it is in sync with the chain"
        }
        StartRejection::LeaderCheckFailed => {
            "check that the new op-node can reach its op-conductor at the URL in --conductor.rpc"
        }
        StartRejection::AlreadyRunning | StartRejection::HashMismatch => {
            "the state of the new op-node has just changed, so run `handover` again"
        }
    }
}

/// Returns the instructions for stopping one of two active sequencers.
///
/// `candidates` has one URL if it is known which sequencer must stop, and otherwise both.
fn stop_hint(candidates: &[&String], calls: ManualCalls<'_>) -> String {
    let commands: Vec<String> = candidates
        .iter()
        .map(|url| calls.command(url, "admin_stopSequencer", &[]))
        .collect();
    let instruction = if candidates.len() == 1 {
        "Stop this sequencer"
    } else {
        "Use one of these commands to stop the sequencer whose blocks the other nodes do not \
         receive"
    };
    format!(
        "two active sequencers fork the chain. {instruction}:\n{}\nIf you stopped the wrong \
         sequencer, run `handover` again, which starts the op-node in --to",
        commands.join("\n")
    )
}

/// The servers with which an operator returns sequencing to an old op-node that does not follow the
/// new sequencer. All URLs are redacted.
struct WayBack<'a> {
    to: &'a str,
    old_conductors: Vec<&'a str>,
    new_conductors: Vec<&'a str>,
}

impl WayBack<'_> {
    fn without_conductors(to: &str) -> WayBack<'_> {
        WayBack {
            to,
            old_conductors: Vec::new(),
            new_conductors: Vec::new(),
        }
    }

    /// Returns the instructions if a witness has the new sequencer's blocks. The old op-node at
    /// `from` may continue only from the last of them.
    fn lossless_hint(&self, from: &str, calls: ManualCalls<'_>) -> String {
        let commands = self.commands(from, "LAST_HASH", calls);
        let from = one_line(from);
        let to = one_line(self.to);
        format!(
            "keep the sequencer at {to}, because the network receives its blocks. Check the log \
             and the p2p peers of {from}. When that op-node has caught up, run `handover` again, \
             because op-conductors that are still paused do not fail over.\n\
             To go back instead, first check that {from} receives new blocks. Run each command only \
             if the previous one has returned no error, and replace LAST_HASH with the result of \
             admin_stopSequencer. Repeat the start until {from} has received that block. The chain \
             is halted meanwhile, and `handover` restarts the new sequencer if you run it again:\n\
             {commands}"
        )
    }

    /// Returns the instructions if the old op-node at `from` stays at `head`, and no witness has a
    /// new block.
    ///
    /// Either the old op-node lags, or no node accepts the new sequencer's blocks. The two op-nodes
    /// cannot show which is the case, so the operator decides.
    fn conditional_hint(&self, from: &str, head: Block, calls: ManualCalls<'_>) -> String {
        let commands = self.commands(from, &head.hash.to_string(), calls);
        let from = one_line(from);
        let to = one_line(self.to);
        let number = head.number;
        let check = ManualCalls::head_query_of_other_node();
        format!(
            "read unsafe_l2 on another node of the chain:\n{check}\n\
             If that node receives the blocks of {to}, keep that sequencer. Check the p2p peers of \
             {from}, and that --from and --to are not swapped. When {from} has caught up, run \
             `handover` again, because op-conductors that are still paused do not fail over.\n\
             If no node receives those blocks, the chain is halted for its users, and the usual \
             cause is a wrong --p2p.sequencer.key. \
             Go back to {from} only if it is still at block {number}, and no node other than {to} \
             has a later block. This discards every block that only {to} has. Make sure that no \
             op-conductor restarts that sequencer, and run each command only if the previous one \
             has returned no error. Then shut down {to} at once, because it may still publish the \
             discarded blocks. If the start fails, run `handover` again:\n{commands}"
        )
    }

    /// Returns the commands that stop the new sequencer, and start the one at `from` on `hash`.
    fn commands(&self, from: &str, hash: &str, calls: ManualCalls<'_>) -> String {
        let mut commands = Vec::new();
        for url in &self.new_conductors {
            commands.push(calls.command(url, "conductor_pause", &[]));
        }
        commands.push(calls.command(self.to, "admin_stopSequencer", &[]));
        commands.push(calls.command(from, "admin_startSequencer", &[json!(hash)]));
        for url in &self.old_conductors {
            commands.push(calls.command(url, "conductor_resume", &[]));
        }
        commands.join("\n")
    }
}
