//! Predicts what the survey of a halted cluster would show, without disturbing a running one.
//!
//! A follower that is upgraded between two rehearsals can hide errors for [`CONTROL_INTERVAL`] before
//! that is noticed. Neither the leader nor an op-node gets the control request, so a gateway in
//! front of them that rejects only `optimism_outputAtBlock` is not detected.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::refusal::{ABSENT_BLOCK, RefusalTest};
use super::sampler::{BlockLookup, Sampler};
use super::survey::{ClusterAccess, Survey, SurveyedServer, identify_server, with_sampler};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::ServerObservation;

/// The time after which a control request is repeated, because a restart between two rehearsals
/// leaves no trace in op-conductor's responses.
const CONTROL_INTERVAL: Duration = Duration::from_secs(600);

/// A follower's answer to the control request.
#[derive(Debug)]
struct ControlAnswer {
    passes_errors: bool,
    /// The leader that the follower named. Every rollout changes the leader.
    leader_id: Option<String>,
    received_at: Instant,
}

/// Rehearses the surveys of one cluster.
#[derive(Debug, Default)]
pub(crate) struct Rehearsal {
    /// The ids and the addresses of the servers behind a gateway that have answered a real request
    /// for a block. That request causes a warning, so it is not repeated.
    proven_servers: BTreeSet<(String, String)>,
    /// The answers of the servers that have responded in every rehearsal since, by server id.
    control_answers: BTreeMap<String, ControlAnswer>,
}

impl Rehearsal {
    /// Returns the survey that would result if no server sequenced or had a block above Raft's head.
    pub(crate) fn survey(&mut self, access: &ClusterAccess) -> Survey {
        with_sampler(access, |sampler| {
            let mut sampler = sampler.quiet();
            let observations = sampler.sample().observations;
            // A server that does not respond may return with another release.
            self.control_answers.retain(|id, _| {
                observations
                    .server(id)
                    .is_some_and(|server| server.response().is_some())
            });
            let mut servers: Vec<SurveyedServer> = Vec::new();
            let is_any_healthy = observations
                .all_servers()
                .any(|server| server.is_healthy() == Some(true));
            for server in ClusterView::new(&observations).servers() {
                let mut surveyed = identify_server(server);
                // op-conductor lists its proxy even while its op-node is down. A server that fails
                // its health check is logging errors already, so it gets the real request.
                let can_query = if !surveyed.is_confirmed {
                    false
                } else if is_any_healthy && server.is_healthy() == Some(false) {
                    answers_block_request(&sampler, server)
                } else {
                    self.can_query_blocks(&sampler, server)
                        && self.shows_missing_blocks(&sampler, server)
                };
                if can_query {
                    surveyed.has_later_block = Some(false);
                }
                servers.push(surveyed);
            }
            Survey {
                servers,
                foreign_cluster: observations.foreign_cluster,
                ..Survey::default()
            }
        })
    }

    fn can_query_blocks(&mut self, sampler: &Sampler<'_>, server: &ServerObservation) -> bool {
        if let Some(can_query) = sampler.can_query_blocks(server) {
            return can_query;
        }
        let key = (server.id.clone(), server.rpc.display.clone());
        let is_proven =
            self.proven_servers.contains(&key) || answers_block_request(sampler, server);
        if is_proven {
            self.proven_servers.insert(key);
        }
        is_proven
    }

    /// Returns whether `server` would report a missing block as a follower, which any server can be
    /// in a halt. A leader cannot be tested, and passes unless it has failed as a follower.
    fn shows_missing_blocks(&mut self, sampler: &Sampler<'_>, server: &ServerObservation) -> bool {
        let has_direct_access =
            server.op_node_rpc.is_some() && server.op_node_rpc_failure.is_none();
        if has_direct_access {
            return true;
        }
        let leader_id = server
            .response()
            .and_then(|response| response.leader_id.clone());
        let earlier = self.control_answers.get(&server.id);
        let is_current = earlier.is_some_and(|answer| {
            answer.leader_id == leader_id && answer.received_at.elapsed() < CONTROL_INTERVAL
        });
        let has_passed = earlier.map(|answer| answer.passes_errors);
        if is_current || server.responds_as_leader() || server.has_override() {
            return has_passed != Some(false);
        }

        let contact = sampler.contact(server);
        let passes_errors = match contact.map(|contact| sampler.test_refusals(contact)) {
            Some(RefusalTest::PassesErrors) => true,
            Some(RefusalTest::HidesErrors) => false,
            Some(RefusalTest::AnsweredAsLeader) => return has_passed != Some(false),
            Some(RefusalTest::Unanswered) | None => return false,
        };
        let answer = ControlAnswer {
            passes_errors,
            leader_id,
            received_at: Instant::now(),
        };
        self.control_answers.insert(server.id.clone(), answer);
        passes_errors
    }
}

fn answers_block_request(sampler: &Sampler<'_>, server: &ServerObservation) -> bool {
    sampler.look_up_block(server, ABSENT_BLOCK) == BlockLookup::NotFound
}
