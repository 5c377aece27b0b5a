//! Asks the followers whether their execution clients keep up with the chain.
//!
//! Only `optimism_outputAtBlock` shows that. With `--syncmode=execution-layer`, op-node reports each
//! gossiped block as its head, and `eth_syncing` is `false` on a client without peers. The call holds
//! up op-node's event loop, so the leader does not get it here. (op-node/rollup/driver/driver.go
//! BlockRefWithStatus)

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::Sampler;
use crate::host::threads::map_concurrently;
use crate::rpc::responses::OutputAtBlock;
use crate::rpc::{CallError, Query, RpcAddress};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{
    Backend, ClientSync, Identity, NoResponse, Observations, ServerObservation,
};
use crate::status::observe::refusal::{CONTROL_QUERIES, RefusalTest};
use crate::status::observe::responses::ProxiedBackends;
use crate::status::observe::roster::Contact;

/// The most lookups at a server whose role keeps changing, as it does in a halt.
const MAX_LOOKUP_ATTEMPTS: usize = 5;
/// The pause before a missing block is requested again.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The time for which a fault is believed, before the follower is asked again.
const FAULT_LIFETIME: Duration = Duration::from_secs(1);

/// The answer to the question whether an execution client has a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::status::observe) enum BlockLookup {
    Found,
    /// A follower has refused the call, and the control request has not shown what that means.
    PossiblyFound,
    NotFound,
    /// The call has returned another error. A program may be down, or the client may be pruned.
    Failed,
    TimedOut,
    /// The request has failed in another way, the method is not available, or the follower refuses
    /// every call.
    Unanswered,
}

/// The state of a follower's backends, according to one probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Sync(ClientSync),
    ClientDown,
    OpNodeDown,
    /// The client may hang, or only be slow.
    TimedOut,
}

/// An outcome that later samples reuse, because a follower's proxy logs a warning for each call.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClientProbe {
    outcome: Outcome,
    expires_at: Duration,
}

impl Sampler<'_> {
    /// Adds to a sample whether the execution client of each follower has a recent block.
    pub(in crate::status::observe) fn probe_clients(&mut self, observations: &mut Observations) {
        let view = ClusterView::new(observations);
        let probes = map_concurrently(&observations.servers, |server| {
            if !needs_probe(&view, server) {
                return None;
            }
            match self.client_probes.get(&server.id) {
                Some(probe) if self.elapsed() < probe.expires_at => Some(*probe),
                _ => Some(self.probe_client(server, view.recent_block(server)?)),
            }
        });

        self.client_probes.clear();
        for (server, probe) in observations.servers.iter_mut().zip(probes) {
            let Ok(Some(probe)) = probe else {
                continue;
            };
            self.client_probes.insert(server.id.clone(), probe);
            match probe.outcome {
                Outcome::Sync(sync) => server.client_sync = sync,
                Outcome::ClientDown => {
                    server.execution_client = Backend::Failed(NoResponse::BackendError);
                }
                Outcome::OpNodeDown if server.op_node == Backend::NotVisible => {
                    server.op_node = Backend::Failed(NoResponse::BackendError);
                }
                // The sample has newer evidence about this op-node, and a timeout proves nothing.
                Outcome::OpNodeDown | Outcome::TimedOut => {}
            }
        }
    }

    fn probe_client(&self, server: &ServerObservation, number: u64) -> ClientProbe {
        let outcome = match self.wait_for_block(server, number, RETRY_INTERVAL) {
            BlockLookup::Found => Outcome::Sync(ClientSync::Current),
            BlockLookup::NotFound => Outcome::Sync(sync_without_block(server)),
            BlockLookup::Failed => self.find_failed_backend(server),
            BlockLookup::TimedOut => Outcome::TimedOut,
            BlockLookup::PossiblyFound | BlockLookup::Unanswered => {
                Outcome::Sync(ClientSync::Unknown)
            }
        };
        let lifetime = match outcome {
            Outcome::Sync(ClientSync::Current | ClientSync::Unknown) | Outcome::TimedOut => {
                self.timeouts.failover
            }
            _ => FAULT_LIFETIME,
        };
        ClientProbe {
            outcome,
            expires_at: self.elapsed() + lifetime,
        }
    }

    /// Asks a follower's op-conductor which of its backends is down, if any.
    fn find_failed_backend(&self, server: &ServerObservation) -> Outcome {
        if let Some(backends) = self.query_follower_proxy(server) {
            if backends.execution_client == Backend::Failed(NoResponse::BackendError) {
                return Outcome::ClientDown;
            }
            if backends.op_node == Backend::Failed(NoResponse::BackendError) {
                return Outcome::OpNodeDown;
            }
        }
        Outcome::Sync(ClientSync::Unknown)
    }

    /// Marks the standbys that do not receive the head that the leader has in this sample within
    /// `max_delay`. In a halt, no block is on its way, and the diagnosis compares the servers.
    pub(in crate::status::observe) fn probe_leader_head(
        &self,
        observations: &mut Observations,
        max_delay: Duration,
    ) {
        let view = ClusterView::new(observations);
        let leader_node = view.leader.and_then(|leader| leader.op_node.status());
        let (Some(leader_node), true) = (leader_node, view.is_advancing()) else {
            return;
        };
        let number = leader_node.unsafe_head.number;
        let results = map_concurrently(&observations.servers, |server| {
            server.is_voter()
                && needs_probe(&view, server)
                && !view.lacks_blocks(server)
                && self.misses_leader_head(server, number, max_delay)
        });
        for (server, is_missing) in observations.servers.iter_mut().zip(results) {
            if is_missing == Ok(true) {
                server.missing_leader_head = Some(number);
            }
        }
    }

    /// Returns whether the block does not arrive, or the lookup times out for the second time in a
    /// row. A transfer to a client that hangs would halt the chain.
    fn misses_leader_head(
        &self,
        server: &ServerObservation,
        number: u64,
        max_delay: Duration,
    ) -> bool {
        match self.wait_for_block(server, number, max_delay) {
            BlockLookup::NotFound => true,
            BlockLookup::TimedOut => {
                let probe = self.client_probes.get(&server.id);
                probe.is_some_and(|probe| probe.outcome == Outcome::TimedOut)
            }
            // A backend may have died since the last probe.
            BlockLookup::Failed => matches!(
                self.find_failed_backend(server),
                Outcome::ClientDown | Outcome::OpNodeDown
            ),
            BlockLookup::Found | BlockLookup::PossiblyFound | BlockLookup::Unanswered => false,
        }
    }

    /// Looks up a block, and repeats that for `patience` while the block is not found.
    fn wait_for_block(
        &self,
        server: &ServerObservation,
        number: u64,
        patience: Duration,
    ) -> BlockLookup {
        let mut lookup = self.look_up_block(server, number);
        let started = Instant::now();
        while lookup == BlockLookup::NotFound {
            sleep(RETRY_INTERVAL);
            let is_last_attempt = started.elapsed() >= patience;
            lookup = self.look_up_block(server, number);
            if is_last_attempt {
                break;
            }
        }
        lookup
    }

    /// Asks whether the execution client of `server` has a block with this number. This works
    /// through a follower too, if its op-conductor passes errors on.
    pub(in crate::status::observe) fn look_up_block(
        &self,
        server: &ServerObservation,
        number: u64,
    ) -> BlockLookup {
        let mut lookup = BlockLookup::Unanswered;
        let Some(contact) = self.contact(server) else {
            return lookup;
        };
        let mut addresses = Vec::new();
        if !server.has_wrong_url {
            addresses.extend(&contact.op_node);
        }
        addresses.extend(&contact.conductor);
        // A firewall in front of op-node would cost another timeout.
        if server.op_node_rpc_failure.is_some() {
            addresses.reverse();
        }

        for address in addresses {
            match self.look_up_block_at(contact, address, number) {
                BlockLookup::Unanswered => {}
                BlockLookup::Failed => lookup = BlockLookup::Failed,
                // A timeout is final too, because the other address leads to the same op-node.
                answer => return answer,
            }
        }
        lookup
    }

    fn look_up_block_at(
        &self,
        contact: &Contact,
        address: &RpcAddress,
        number: u64,
    ) -> BlockLookup {
        let query = Query::OutputAtBlock(number);
        for _ in 0..MAX_LOOKUP_ATTEMPTS {
            let response = match self.query(contact, address, &[query]) {
                Ok(response) => response,
                Err(NoResponse::Timeout) => return BlockLookup::TimedOut,
                Err(_) => return BlockLookup::Unanswered,
            };
            return match response.error(query) {
                Some(CallError::BlockNotFound) => BlockLookup::NotFound,
                Some(CallError::OutputUnavailable) => BlockLookup::Found,
                Some(CallError::Other) => BlockLookup::Failed,
                Some(CallError::NotLeader) => match self.test_refusals(contact) {
                    RefusalTest::PassesErrors => BlockLookup::Found,
                    RefusalTest::HidesErrors => BlockLookup::Unanswered,
                    RefusalTest::Unanswered => BlockLookup::PossiblyFound,
                    RefusalTest::AnsweredAsLeader => continue,
                },
                _ if response.result::<OutputAtBlock>(query).is_some() => BlockLookup::Found,
                _ => BlockLookup::Unanswered,
            };
        }
        BlockLookup::PossiblyFound
    }

    /// Sends the control request to an op-conductor, which logs a warning for it.
    pub(in crate::status::observe) fn test_refusals(&self, contact: &Contact) -> RefusalTest {
        let address = contact.conductor.as_ref();
        let response =
            address.and_then(|address| self.query(contact, address, &CONTROL_QUERIES).ok());
        RefusalTest::decode(response.as_ref(), contact.id.as_deref().unwrap_or_default())
    }

    /// Returns `backends` without the conclusions from refusals, if the follower hides errors. A
    /// follower that has reported a failed backend evidently does not.
    pub(super) fn discard_unproven_backends(
        &self,
        contact: &Contact,
        mut backends: ProxiedBackends,
    ) -> ProxiedBackends {
        let has_refusal = backends.op_node == Backend::Reachable
            || backends.execution_client == Backend::Reachable;
        let has_error = backends.op_node.seems_down() || backends.execution_client.seems_down();
        if has_refusal && !has_error && self.test_refusals(contact) == RefusalTest::HidesErrors {
            backends.op_node = Backend::NotVisible;
            backends.execution_client = Backend::NotVisible;
        }
        backends
    }
}

/// Returns what it means that the client of `server` lacks a block. A visible op-node is never
/// asked for a block above its own head.
pub(super) fn sync_without_block(server: &ServerObservation) -> ClientSync {
    if server.op_node.status().is_some() {
        ClientSync::BehindOpNode
    } else {
        ClientSync::BehindChain
    }
}

/// Returns whether `server` is an identified follower without a known fault. The diagnosis examines
/// the other servers, whose op-nodes may hang.
fn needs_probe(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    let may_sequence = view.is_leader(server)
        || server.responds_as_leader()
        || server.has_override()
        || server.is_sequencing() == Some(true);
    let has_failed = server.is_healthy() == Some(false) || server.has_failed_backend();
    let is_identified = server.response().is_some() && server.identity != Identity::Guessed;
    is_identified && !may_sequence && !has_failed
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use serde_json::json;

    use super::*;
    use crate::http_server::{Response, serve};
    use crate::raft::Suffrage;
    use crate::status::observation::Vantage;
    use crate::status::observe::StatusTimeouts;
    use crate::status::observe::network::NetworkView;
    use crate::status::observe::roster::Roster;
    use crate::status::tests::builder::{Cluster, HEAD, block};

    /// A timeout that a busy machine does not reach.
    const LONG_TIMEOUT: Duration = Duration::from_secs(600);
    /// The timeout for a server that never responds.
    const SHORT_TIMEOUT: Duration = Duration::from_millis(100);
    const NOT_LEADER: &str = "refusing to proxy request to non-leader sequencer";
    const NOT_FOUND: &str = "failed to get L2 block ref with sync status: not found";
    const MISSING: Reply = Reply::Error(NOT_FOUND);
    const REFUSED: Reply = Reply::Error(NOT_LEADER);
    const NO_PROOF: Reply = Reply::Error(
        "failed to get L2 output at block 0x01:7: distance to target block exceeds maximum proof window",
    );
    const FAILED: Reply = Reply::Error("connection refused");

    static NETWORK: LazyLock<NetworkView> =
        LazyLock::new(|| NetworkView::from_system(LONG_TIMEOUT));

    /// The reaction of a mock server to one request.
    #[derive(Debug, Clone, Copy)]
    enum Reply {
        Block,
        Null,
        Error(&'static str),
        /// The reply of a follower's op-conductor that reaches only its execution client.
        OpNodeDown,
        /// The reply to the control request, with the error "not found".
        Control {
            is_leader: bool,
        },
        Disconnect,
        Hang,
    }

    /// Starts a server that gives the `replies` in order, and then repeats the last one.
    fn serve_replies(replies: &[Reply]) -> RpcAddress {
        let replies = replies.to_vec();
        let request_count = AtomicUsize::new(0);
        let address = serve(move |request| {
            let position = request_count.fetch_add(1, Ordering::SeqCst);
            match replies[position.min(replies.len() - 1)] {
                Reply::Block => Response::json_rpc(request, |_, _| {
                    Ok(json!({"blockRef": {"hash": block(HEAD).hash}}))
                }),
                Reply::Null => Response::json_rpc(request, |_, _| Ok(json!(null))),
                Reply::Error(message) => Response::json_rpc(request, |_, _| Err(message.into())),
                Reply::OpNodeDown => Response::json_rpc(request, |method, _| match method {
                    "eth_getBlockByNumber" => Err(NOT_LEADER.into()),
                    _ => Err("connection refused".into()),
                }),
                Reply::Control { is_leader } => {
                    Response::json_rpc(request, |method, _| match method {
                        "conductor_leader" => Ok(json!(is_leader)),
                        _ => Err(NOT_FOUND.into()),
                    })
                }
                Reply::Disconnect => Response::Disconnect,
                Reply::Hang => Response::Hang,
            }
        });
        RpcAddress::new("127.0.0.1", address.port())
    }

    /// Returns a sampler that reaches only the op-conductor of b, which gives the `replies`.
    fn sampler_with(replies: &[Reply]) -> Sampler<'static> {
        let timeouts = StatusTimeouts {
            failover: LONG_TIMEOUT,
            ..StatusTimeouts::from_request_timeout(LONG_TIMEOUT)
        };
        let roster = Roster::new(Vec::new(), Vec::new());
        let mut sampler = Sampler::new(&NETWORK, roster, Vec::new(), Vantage::Remote, timeouts);
        sampler.contacts.push(Contact {
            id: Some("b".to_owned()),
            member: None,
            identity: Identity::Confirmed,
            conductor: Some(serve_replies(replies)),
            op_node: None,
            target_index: None,
            url_number: None,
            local: None,
            is_unmanaged: false,
            is_listed: false,
            listed_as: None,
            announced_address: None,
            has_wrong_url: false,
            is_foreign: false,
            own_address: None,
        });
        sampler
    }

    fn server_b(cluster: &Cluster) -> ServerObservation {
        cluster.0.server("b").unwrap().clone()
    }

    /// Returns b after a probe of the execution clients.
    fn probe_b(sampler: &mut Sampler<'_>, cluster: Cluster) -> ServerObservation {
        let mut cluster = cluster.server("b", |server| server.client_sync = ClientSync::Unknown);
        sampler.probe_clients(&mut cluster.0);
        server_b(&cluster)
    }

    #[test]
    fn proxy_is_asked_unless_op_node_gives_a_definite_answer() {
        let server = server_b(&Cluster::healthy());
        for (direct, proxied, expected) in [
            (Reply::Block, MISSING, BlockLookup::Found),
            (MISSING, Reply::Block, BlockLookup::NotFound),
            (Reply::Disconnect, MISSING, BlockLookup::NotFound),
            (FAILED, Reply::Block, BlockLookup::Found),
            (NO_PROOF, Reply::Disconnect, BlockLookup::Found),
            (FAILED, Reply::Disconnect, BlockLookup::Failed),
            (Reply::Null, Reply::Null, BlockLookup::Unanswered),
        ] {
            let mut sampler = sampler_with(&[proxied]);
            sampler.contacts[0].op_node = Some(serve_replies(&[direct]));
            let lookup = sampler.look_up_block(&server, HEAD);
            assert_eq!(lookup, expected, "{direct:?}, {proxied:?}");
        }
    }

    #[test]
    fn refusal_proves_a_block_only_if_the_follower_passes_errors_on() {
        let server = server_b(&Cluster::healthy());
        for (control, expected) in [
            (Reply::Control { is_leader: false }, BlockLookup::Found),
            (Reply::Control { is_leader: true }, BlockLookup::NotFound),
            (REFUSED, BlockLookup::Unanswered),
            (Reply::Disconnect, BlockLookup::PossiblyFound),
        ] {
            let sampler = sampler_with(&[REFUSED, control, MISSING]);
            assert_eq!(
                sampler.look_up_block(&server, HEAD),
                expected,
                "{control:?}"
            );
        }
    }

    #[test]
    fn refusal_proves_a_backend_only_if_the_follower_passes_errors_on() {
        let server = server_b(&Cluster::healthy());
        for (control, expected) in [
            (Reply::Control { is_leader: false }, Backend::Reachable),
            (REFUSED, Backend::NotVisible),
        ] {
            let backends = sampler_with(&[REFUSED, control]).query_follower_proxy(&server);
            assert_eq!(backends.unwrap().op_node, expected, "{control:?}");
        }
    }

    #[test]
    fn proxy_decides_if_the_url_of_op_node_is_wrong_or_has_failed() {
        let mut sampler = sampler_with(&[MISSING]);
        sampler.contacts[0].op_node = Some(serve_replies(&[Reply::Block]));
        for cluster in [
            Cluster::healthy().server("b", |server| server.has_wrong_url = true),
            Cluster::healthy().server("b", |server| {
                server.op_node_rpc_failure = Some(NoResponse::Timeout);
            }),
        ] {
            let lookup = sampler.look_up_block(&server_b(&cluster), HEAD);
            assert_eq!(lookup, BlockLookup::NotFound);
        }
    }

    #[test]
    fn late_block_is_found_only_within_the_patience() {
        let server = server_b(&Cluster::healthy());
        for (patience, expected) in [
            (LONG_TIMEOUT, BlockLookup::Found),
            (Duration::ZERO, BlockLookup::NotFound),
        ] {
            let sampler = sampler_with(&[MISSING, MISSING, Reply::Block]);
            assert_eq!(sampler.wait_for_block(&server, HEAD, patience), expected);
        }
    }

    #[test]
    fn probe_is_reused_until_it_expires() {
        let mut sampler = sampler_with(&[Reply::Block, MISSING]);
        for _ in 0..2 {
            let server = probe_b(&mut sampler, Cluster::healthy());
            assert_eq!(server.client_sync, ClientSync::Current);
        }
        assert!(sampler.client_probes["b"].expires_at >= LONG_TIMEOUT);

        sampler.client_probes.get_mut("b").unwrap().expires_at = Duration::ZERO;
        let server = probe_b(&mut sampler, Cluster::healthy());
        assert_eq!(server.client_sync, ClientSync::BehindChain);
        assert!(sampler.client_probes["b"].expires_at <= sampler.elapsed() + FAULT_LIFETIME);
    }

    #[test]
    fn probe_does_not_outlive_a_restart() {
        let mut sampler = sampler_with(&[Reply::Block, MISSING]);
        for (cluster, expected) in [
            (Cluster::healthy(), ClientSync::Current),
            (Cluster::healthy().down("b"), ClientSync::Unknown),
            (Cluster::healthy(), ClientSync::BehindChain),
        ] {
            assert_eq!(probe_b(&mut sampler, cluster).client_sync, expected);
        }
    }

    #[test]
    fn proxy_shows_a_dead_op_node_unless_that_op_node_has_responded() {
        let mut sampler = sampler_with(&[Reply::OpNodeDown]);
        let hidden = probe_b(&mut sampler, Cluster::healthy());
        assert_eq!(hidden.op_node, Backend::Failed(NoResponse::BackendError));
        assert_eq!(hidden.execution_client, Backend::NotVisible);

        let visible = probe_b(&mut sampler, Cluster::healthy().with_members_file());
        assert!(!visible.has_failed_backend());
    }

    #[test]
    fn possible_sequencer_and_failed_or_guessed_server_are_not_probed() {
        let healthy = Cluster::healthy;
        let clusters = [
            healthy().leader(Some("b")),
            healthy().conductors(&["b"], |response| response.is_leader = true),
            healthy().overridden("b"),
            healthy().sequencing("b", Some(true)),
            healthy().unhealthy(&["b"]),
            healthy().server("b", |server| {
                server.op_node = Backend::Failed(NoResponse::Timeout);
            }),
            healthy().server("b", |server| server.identity = Identity::Guessed),
            healthy().unreachable("b"),
        ];
        let mut sampler = sampler_with(&[Reply::Block]);
        for (row, cluster) in clusters.into_iter().enumerate() {
            let server = probe_b(&mut sampler, cluster);
            assert_eq!(server.client_sync, ClientSync::Unknown, "row {row}");
        }
        assert_eq!(
            probe_b(&mut sampler, healthy()).client_sync,
            ClientSync::Current
        );
    }

    #[test]
    fn head_is_missed_if_a_backend_has_died_since_the_last_probe() {
        let mut sampler = sampler_with(&[Reply::Block, Reply::OpNodeDown]);
        let server = probe_b(&mut sampler, Cluster::healthy());
        assert_eq!(server.client_sync, ClientSync::Current);
        assert!(sampler.misses_leader_head(&server, HEAD, Duration::ZERO));
    }

    #[test]
    fn head_is_missed_only_by_a_standby_of_an_advancing_chain_that_times_out_twice() {
        let healthy = Cluster::healthy;
        let nonvoter = healthy().server("b", |server| {
            server.member.as_mut().unwrap().suffrage = Suffrage::Nonvoter;
        });
        let cases = [
            (healthy(), Outcome::TimedOut, Some(HEAD)),
            (healthy(), Outcome::Sync(ClientSync::Current), None),
            (nonvoter, Outcome::TimedOut, None),
            (healthy().unhealthy(&["b"]), Outcome::TimedOut, None),
            (healthy().behind("b", 20), Outcome::TimedOut, None),
            (healthy().halted(), Outcome::TimedOut, None),
        ];
        let mut sampler = sampler_with(&[Reply::Hang]);
        sampler.request_timeout = SHORT_TIMEOUT;
        for (row, (mut cluster, outcome, expected)) in cases.into_iter().enumerate() {
            let earlier = ClientProbe {
                outcome,
                expires_at: LONG_TIMEOUT,
            };
            sampler.client_probes.insert("b".to_owned(), earlier);
            sampler.probe_leader_head(&mut cluster.0, Duration::ZERO);
            assert_eq!(
                server_b(&cluster).missing_leader_head,
                expected,
                "row {row}"
            );
        }
    }
}
