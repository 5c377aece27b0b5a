//! Decodes the responses of op-conductor and op-node into observations.

use serde::de::IgnoredAny;

use crate::payload::Hash;
use crate::rpc::responses::{
    ExecutionBlock, LeaderInfo, Member, Membership, Modules, PeerInfo, PeerStats, SyncStatus,
    UnsafeOrigin,
};
use crate::rpc::{BatchError, BatchResponse, CallError, NodeProgram, Query};
use crate::status::observation::{
    Backend, BlockRef, ConductorObservation, Derivation, NoResponse, NodeApi, OpNodeObservation,
    ProxyState,
};

/// The calls that op-conductor answers immediately, from its memory.
pub(super) const CONDUCTOR_QUERIES: [Query; 7] = [
    Query::LeaderWithId,
    Query::Leader,
    Query::ClusterMembership,
    Query::Paused,
    Query::Stopped,
    Query::SequencerHealthy,
    Query::LeaderOverridden,
];
/// The calls that the leader forwards to its op-node and its execution client. They are a separate
/// batch, because one call that hangs delays its entire batch.
pub(super) const LEADER_PROXY_QUERIES: [Query; 5] = [
    // op-conductor answers this call itself, which shows whose backends have responded.
    Query::LeaderWithId,
    Query::SyncStatus,
    Query::RollupConfig,
    Query::SequencerActive,
    Query::LatestBlock,
];
/// The calls that show whether a follower reaches its backends. It logs a warning for each.
pub(super) const FOLLOWER_PROXY_QUERIES: [Query; 2] = [Query::SyncStatus, Query::LatestBlock];
/// The calls that are sent directly to an op-node.
pub(super) const OP_NODE_QUERIES: [Query; 7] = [
    Query::Modules,
    Query::PeerInfo,
    Query::ConductorEnabled,
    Query::SyncStatus,
    Query::RollupConfig,
    Query::SequencerActive,
    Query::PeerStats,
];

/// The leader id that op-conductor reports under an override. (op-conductor/conductor/service.go
/// LeaderWithID)
const OVERRIDDEN_LEADER_ID: &str = "N/A (Leader overridden)";

impl From<BatchError> for NoResponse {
    fn from(error: BatchError) -> NoResponse {
        match error {
            BatchError::UnresolvedHost => NoResponse::UnresolvedHost,
            BatchError::Refused => NoResponse::Refused,
            BatchError::Timeout => NoResponse::Timeout,
            BatchError::Tls(reason) => NoResponse::Tls(reason),
            BatchError::ConnectionFailed => NoResponse::ConnectionFailed,
            BatchError::HttpStatus(status) => NoResponse::HttpStatus(status),
            BatchError::InvalidResponse => NoResponse::InvalidResponse,
        }
    }
}

/// Decodes the response to [`CONDUCTOR_QUERIES`]. The role and the membership are required, because
/// their absence would look like a follower without state.
pub(super) fn decode_conductor(
    response: &BatchResponse,
) -> Result<ConductorObservation, NoResponse> {
    let claims_leadership: bool = response
        .result(Query::Leader)
        .ok_or(NoResponse::InvalidResponse)?;
    let membership: Membership = response
        .result(Query::ClusterMembership)
        .ok_or(NoResponse::InvalidResponse)?;
    let leader = response.result::<LeaderInfo>(Query::LeaderWithId);
    let leader_address = leader
        .as_ref()
        .and_then(|leader| leader.addr.as_ref()?.parse().ok());
    let named_leader = leader.map(|leader| leader.id);
    let has_override = response.result(Query::LeaderOverridden) == Some(true)
        || named_leader.as_deref() == Some(OVERRIDDEN_LEADER_ID);

    let members = membership
        .into_members()
        .into_iter()
        .map(Member::into_server);
    Ok(ConductorObservation {
        is_leader: claims_leadership && !has_override,
        leader_id: named_leader.filter(|id| !id.is_empty() && !has_override),
        leader_address,
        has_override,
        members: members.collect(),
        is_paused: response.result(Query::Paused),
        is_stopped: response.result(Query::Stopped),
        is_healthy: response.result(Query::SequencerHealthy),
    })
}

/// Returns whether the response to [`LEADER_PROXY_QUERIES`] names another leader than the same URL
/// did in `earlier`. Either leadership has moved, or a load balancer has chosen another server.
pub(super) fn names_other_leader(response: &BatchResponse, earlier: &ConductorObservation) -> bool {
    let named = response.result::<LeaderInfo>(Query::LeaderWithId);
    named
        .zip(earlier.leader_id.as_ref())
        .is_some_and(|(leader, earlier_id)| leader.id != *earlier_id)
}

/// Decodes the response of an op-node, which may have come through op-conductor.
fn decode_op_node(response: &BatchResponse, program: NodeProgram) -> Option<OpNodeObservation> {
    let status: SyncStatus = response.result(Query::SyncStatus)?;
    // If L1 does not respond, kona-node reports a head of zeros, and keeps the last one in
    // `current_l1`. (kona's service/src/actors/l1_watcher/actor.rs) op-node reports zeros only just
    // after its start, when its `current_l1` can be hours old.
    let mut l1_head = status.head_l1.filter(is_set);
    if program != NodeProgram::OpNode {
        l1_head = l1_head.or(status.current_l1.filter(is_set));
    }
    Some(OpNodeObservation {
        program,
        unsafe_head: Some(status.unsafe_l2).filter(is_set)?,
        safe_head: status.safe_l2.filter(is_set),
        l1_head,
        l1_origin: response
            .result::<UnsafeOrigin>(Query::SyncStatus)
            .map(|origin| origin.number()),
        derivation: decode_derivation(&status),
        clock: response.clock,
        clock_offset_seconds: response.clock_offset_seconds,
        is_conductor_enabled: response.result(Query::ConductorEnabled),
        is_sequencing: response.result(Query::SequencerActive),
        peer_count: response
            .result::<PeerStats>(Query::PeerStats)
            .map(|stats| stats.connected),
        ..OpNodeObservation::default()
    })
}

/// Returns the stage of derivation that the zero blocks in a sync status show.
///
/// Only derivation sets `pending_safe_l2`, whereas the end of an execution-layer sync sets
/// `safe_l2` too. A follow source supplies `current_l1`. (op-node/rollup/status/status.go OnEvent,
/// op-node/rollup/driver/driver.go eventLoop)
fn decode_derivation(status: &SyncStatus) -> Derivation {
    let lacks_pending_head = is_zero(status.pending_safe_l2);
    if !is_zero(status.current_l1) {
        return if lacks_pending_head {
            Derivation::Following
        } else {
            Derivation::Running
        };
    }
    // kona-node has no `pending_safe_l2`.
    let has_derived = status.pending_safe_l2.as_ref().is_some_and(is_set);
    if is_zero(status.safe_l2) && !has_derived {
        Derivation::AwaitingClientSync
    } else if lacks_pending_head {
        Derivation::NotStarted
    } else {
        Derivation::Rewinding
    }
}

/// Decodes the response to [`OP_NODE_QUERIES`], and infers which APIs the node lacks.
///
/// A node that does not serve an API and a gateway that hides it can return the same error, so the
/// response to `rpc_modules` decides:
///
/// | `rpc_modules` | The API's method | Conclusion |
/// |---|---|---|
/// | Does not list the API | "does not exist" | op-node lacks the API. |
/// | Lists the API | Any error | A gateway hides the API. |
/// | "Method not found", from kona-node | "Method not found" | kona-node lacks the API. |
/// | "does not exist" | "does not exist" | A gateway may hide the admin API. |
/// | Any response | "method is not whitelisted" | A gateway hides the API. |
///
/// An API that may be hidden is not reported, even if the node lacks it too. Conversely, a gateway
/// in front of kona-node that answers "Method not found" makes the API appear to be missing.
pub(super) fn decode_direct(response: &BatchResponse) -> Option<OpNodeObservation> {
    let mut op_node = decode_op_node(response, response.node_program())?;

    op_node.peer_id = response
        .result::<PeerInfo>(Query::PeerInfo)
        .map(|peer| peer.id);

    let modules: Option<Modules> = response.result(Query::Modules);
    for (api, namespace, query) in [
        (NodeApi::Admin, "admin", Query::SequencerActive),
        (NodeApi::P2p, "opp2p", Query::PeerStats),
    ] {
        let lacks_method = match response.error(query) {
            Some(CallError::UnknownMethod) => true,
            Some(CallError::MethodNotFound) => op_node.program == NodeProgram::Other,
            _ => false,
        };
        let may_be_gateway = match &modules {
            Some(modules) => modules.contains_key(namespace),
            // op-node always lists its modules, whereas kona-node never does. So if both calls fail
            // in the same words, those may be a gateway's. A missing p2p API is reported only if
            // the health check confirms it.
            None => {
                api == NodeApi::Admin
                    && op_node.program != NodeProgram::Other
                    && response.error(Query::Modules) == response.error(query)
            }
        };
        if lacks_method && !may_be_gateway {
            op_node.missing_apis.push(api);
        }
    }
    Some(op_node)
}

/// Returns why a response has no unsafe head. It blames op-node only if op-node has answered.
pub(super) fn missing_head_reason(response: &BatchResponse) -> NoResponse {
    if response.error(Query::SyncStatus) == Some(CallError::Filtered) {
        return NoResponse::Filtered;
    }
    let is_sequencing: Option<bool> = response.result(Query::SequencerActive);
    let is_seen_sequencing = is_sequencing == Some(true);
    let has_zero_head = response.result::<SyncStatus>(Query::SyncStatus).is_some();
    let has_answered =
        is_sequencing.is_some() || response.result::<IgnoredAny>(Query::RollupConfig).is_some();
    let has_failed = has_answered && response.error(Query::SyncStatus) == Some(CallError::Other);
    if has_zero_head || has_failed || is_seen_sequencing {
        NoResponse::NoHead { is_seen_sequencing }
    } else {
        NoResponse::InvalidResponse
    }
}

/// Returns whether a block is real. An op-node that is starting reports blocks that are all zeros.
fn is_set(block: &BlockRef) -> bool {
    block.hash != Hash::default()
}

/// Returns whether a block is reported, and is all zeros.
fn is_zero(block: Option<BlockRef>) -> bool {
    block.is_some_and(|block| !is_set(&block))
}

/// The state of op-conductor's backends, according to the calls that it forwards.
#[derive(Debug, PartialEq)]
pub(super) struct ProxiedBackends {
    pub(super) proxy: ProxyState,
    pub(super) op_node: Backend<OpNodeObservation>,
    pub(super) execution_client: Backend<()>,
    pub(super) is_client_behind: bool,
}

/// Decodes the response to [`LEADER_PROXY_QUERIES`] or [`FOLLOWER_PROXY_QUERIES`].
pub(super) fn decode_proxied(response: &Result<BatchResponse, NoResponse>) -> ProxiedBackends {
    let response = match response {
        Ok(response) => response,
        // The batch has calls for both op-node and the execution client. If it fails as a whole,
        // either may be the cause, so both count as failed.
        Err(reason) => {
            // It is op-conductor that has refused the connection, and not a backend.
            let reason = match reason {
                NoResponse::Refused => &NoResponse::ConnectionFailed,
                other => other,
            };
            return ProxiedBackends {
                proxy: ProxyState::Unknown,
                op_node: Backend::Failed(reason.clone()),
                execution_client: Backend::Failed(reason.clone()),
                is_client_behind: false,
            };
        }
    };
    let is_disabled = FOLLOWER_PROXY_QUERIES
        .iter()
        .all(|query| response.error(*query) == Some(CallError::UnknownMethod));
    let latest_block = response.result::<IgnoredAny>(Query::LatestBlock).map(drop);
    ProxiedBackends {
        proxy: if is_disabled {
            ProxyState::Disabled
        } else {
            ProxyState::Enabled
        },
        op_node: match (
            decode_op_node(response, NodeProgram::Unknown),
            response.error(Query::SyncStatus),
        ) {
            (None, None) => Backend::Failed(missing_head_reason(response)),
            (op_node, error) => proxied_backend(op_node, error),
        },
        execution_client: proxied_backend(latest_block, response.error(Query::LatestBlock)),
        is_client_behind: is_client_behind(response).unwrap_or(false),
    }
}

/// Returns whether the execution client is more than one block below op-node's unsafe head. A
/// gateway may send the calls of a batch in any order, and a block can arrive between them, so a
/// difference of one block proves nothing.
fn is_client_behind(response: &BatchResponse) -> Option<bool> {
    let head = response.result::<SyncStatus>(Query::SyncStatus)?.unsafe_l2;
    let latest: ExecutionBlock = response.result(Query::LatestBlock)?;
    Some(head.number.saturating_sub(latest.number()?) > 1)
}

fn proxied_backend<T>(status: Option<T>, error: Option<CallError>) -> Backend<T> {
    match (status, error) {
        (Some(status), _) => Backend::Responding(status),
        (None, Some(CallError::NotLeader)) => Backend::Reachable,
        (
            None,
            Some(CallError::UnknownMethod | CallError::MethodNotFound | CallError::Filtered),
        ) => Backend::NotVisible,
        (
            None,
            Some(CallError::BlockNotFound | CallError::OutputUnavailable | CallError::Other),
        ) => Backend::Failed(NoResponse::BackendError),
        (None, None) => Backend::Failed(NoResponse::InvalidResponse),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn conductor(
        claims_leadership: bool,
        leader_id: &str,
        membership: Value,
    ) -> Result<ConductorObservation, NoResponse> {
        decode_conductor(&BatchResponse::from_calls([
            (Query::Leader, Ok(json!(claims_leadership))),
            (Query::LeaderWithId, Ok(json!({"id": leader_id}))),
            (Query::ClusterMembership, Ok(membership)),
        ]))
    }

    #[test]
    fn override_is_recognized_by_its_leader_id() {
        let observed = conductor(true, OVERRIDDEN_LEADER_ID, json!({"servers": []})).unwrap();
        assert!(observed.has_override && !observed.is_leader);
        assert_eq!(observed.leader_id, None);
    }

    #[test]
    fn proxied_response_must_name_the_same_leader() {
        let earlier = conductor(true, "a", json!({"servers": []})).unwrap();
        for (id, expected) in [("a", false), ("b", true), (OVERRIDDEN_LEADER_ID, true)] {
            let response =
                BatchResponse::from_calls([(Query::LeaderWithId, Ok(json!({"id": id})))]);
            assert_eq!(names_other_leader(&response, &earlier), expected);
        }
    }

    #[test]
    fn empty_membership_differs_from_an_invalid_one() {
        let observed = conductor(false, "", json!({"servers": null})).unwrap();
        assert_eq!((observed.members, observed.leader_id), (Vec::new(), None));
        assert_eq!(
            conductor(false, "", json!({"servers": [{"id": 1}]})),
            Err(NoResponse::InvalidResponse)
        );
    }

    #[test]
    fn missing_and_zero_blocks_are_unknown() {
        let block = json!({"number": 7, "hash": Hash([1; 32]), "timestamp": 9});
        let zero = json!({"number": 0, "hash": Hash::default(), "timestamp": 0});
        let status = json!({"unsafe_l2": block, "head_l1": zero});
        let op_node = decode_direct(&BatchResponse::from_calls([(
            Query::SyncStatus,
            Ok(status),
        )]))
        .unwrap();
        assert_eq!(
            (
                op_node.unsafe_head.number,
                op_node.safe_head,
                op_node.l1_head
            ),
            (7, None, None)
        );

        let starting =
            BatchResponse::from_calls([(Query::SyncStatus, Ok(json!({"unsafe_l2": zero})))]);
        assert_eq!(decode_direct(&starting), None);
        assert_eq!(
            missing_head_reason(&starting),
            NoResponse::NoHead {
                is_seen_sequencing: false
            }
        );
    }

    #[test]
    fn failing_sync_status_is_blamed_on_an_op_node_that_answers() {
        for (is_active, expected) in [
            (
                Ok(json!(true)),
                NoResponse::NoHead {
                    is_seen_sequencing: true,
                },
            ),
            (
                Ok(json!(false)),
                NoResponse::NoHead {
                    is_seen_sequencing: false,
                },
            ),
            (Err(CallError::Other), NoResponse::InvalidResponse),
        ] {
            let response = BatchResponse::from_calls([
                (Query::SyncStatus, Err(CallError::Other)),
                (Query::SequencerActive, is_active),
            ]);
            assert_eq!(missing_head_reason(&response), expected);
        }
    }

    #[test]
    fn only_kona_node_keeps_its_last_l1_head_in_current_l1() {
        let block = json!({"number": 7, "hash": Hash([1; 32]), "timestamp": 9});
        let status = json!({"unsafe_l2": block, "current_l1": block});
        for (modules, has_l1_head) in [
            (Err(CallError::MethodNotFound), true),
            (Ok(json!({"optimism": "1.0"})), false),
        ] {
            let response = BatchResponse::from_calls([
                (Query::Modules, modules),
                (Query::SyncStatus, Ok(status.clone())),
            ]);
            assert_eq!(
                decode_direct(&response).unwrap().l1_head.is_some(),
                has_l1_head
            );
        }
    }

    #[test]
    fn zero_blocks_show_the_stage_of_derivation() {
        let block = json!({"number": 7, "hash": Hash([1; 32]), "timestamp": 9});
        let zeros = json!({"number": 0, "hash": Hash([0; 32]), "timestamp": 0});
        let absent = Value::Null;
        for (safe, pending_safe, current_l1, expected) in [
            (&zeros, &zeros, &zeros, Derivation::AwaitingClientSync),
            (&block, &zeros, &zeros, Derivation::NotStarted),
            (&block, &block, &zeros, Derivation::Rewinding),
            (&block, &block, &block, Derivation::Running),
            (&block, &zeros, &block, Derivation::Following),
            (&zeros, &absent, &zeros, Derivation::AwaitingClientSync),
            (&block, &absent, &zeros, Derivation::Rewinding),
            (&block, &absent, &block, Derivation::Running),
        ] {
            let status = json!({
                "unsafe_l2": block,
                "safe_l2": safe,
                "pending_safe_l2": pending_safe,
                "current_l1": current_l1,
            });
            let response = BatchResponse::from_calls([(Query::SyncStatus, Ok(status))]);
            let op_node = decode_direct(&response).unwrap();
            assert_eq!(op_node.derivation, expected);
        }
    }

    #[test]
    fn api_that_the_node_lists_is_not_missing() {
        let block = json!({"number": 7, "hash": Hash([1; 32]), "timestamp": 9});
        let response = BatchResponse::from_calls([
            (Query::Modules, Ok(json!({"opp2p": "1.0"}))),
            (Query::SyncStatus, Ok(json!({"unsafe_l2": block}))),
            (Query::SequencerActive, Err(CallError::UnknownMethod)),
            (Query::PeerStats, Err(CallError::UnknownMethod)),
        ]);
        assert_eq!(
            decode_direct(&response).unwrap().missing_apis,
            [NodeApi::Admin]
        );
    }

    #[test]
    fn admin_api_is_not_missing_if_a_gateway_hides_the_modules_too() {
        let block = json!({"number": 7, "hash": Hash([1; 32]), "timestamp": 9});
        let response = BatchResponse::from_calls([
            (Query::Modules, Err(CallError::UnknownMethod)),
            (Query::SyncStatus, Ok(json!({"unsafe_l2": block}))),
            (Query::SequencerActive, Err(CallError::UnknownMethod)),
        ]);
        assert_eq!(decode_direct(&response).unwrap().missing_apis, []);
    }

    #[test]
    fn client_is_compared_with_its_op_node_unless_a_gateway_hides_it() {
        let head = json!({"number": 18, "hash": Hash([1; 32]), "timestamp": 9});
        let block = |number| Ok(json!({"number": number, "hash": Hash([2; 32])}));
        for (latest, execution_client, is_behind) in [
            (block("0x11"), Backend::Responding(()), false),
            (block("0x10"), Backend::Responding(()), true),
            (Err(CallError::Filtered), Backend::NotVisible, false),
        ] {
            let backends = decode_proxied(&Ok(BatchResponse::from_calls([
                (Query::SyncStatus, Ok(json!({"unsafe_l2": head}))),
                (Query::LatestBlock, latest),
            ])));
            assert_eq!(backends.execution_client, execution_client);
            assert_eq!(backends.is_client_behind, is_behind);
        }
    }

    #[test]
    fn proxied_errors_show_which_backend_fails() {
        let response = BatchResponse::from_calls([
            (Query::SyncStatus, Err(CallError::NotLeader)),
            (Query::LatestBlock, Err(CallError::Other)),
        ]);
        let expected = ProxiedBackends {
            proxy: ProxyState::Enabled,
            op_node: Backend::Reachable,
            execution_client: Backend::Failed(NoResponse::BackendError),
            is_client_behind: false,
        };
        assert_eq!(decode_proxied(&Ok(response)), expected);

        let response = BatchResponse::from_calls(
            FOLLOWER_PROXY_QUERIES.map(|query| (query, Err(CallError::UnknownMethod))),
        );
        let expected = ProxiedBackends {
            proxy: ProxyState::Disabled,
            op_node: Backend::NotVisible,
            execution_client: Backend::NotVisible,
            is_client_behind: false,
        };
        assert_eq!(decode_proxied(&Ok(response)), expected);
    }
}
