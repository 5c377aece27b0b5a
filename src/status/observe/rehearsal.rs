//! Predicts what the survey of a halted cluster would show, without disturbing a running one.

use std::collections::BTreeSet;

use super::sampler::{BlockLookup, Sampler};
use super::survey::{ClusterAccess, Survey, SurveyedServer, identify_server, with_sampler};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::ServerObservation;

/// A block that no chain has, so that a request for it costs the execution client nothing.
const ABSENT_BLOCK: u64 = 1 << 40;

/// Rehearses the surveys of one cluster.
#[derive(Debug, Default)]
pub(crate) struct Rehearsal {
    /// The ids and the addresses of the servers behind a gateway that have answered a real request
    /// for a block. That request causes a warning, so it is not repeated.
    proven_servers: BTreeSet<(String, String)>,
}

impl Rehearsal {
    /// Returns the survey that would result if no server sequenced or had a block above Raft's head.
    pub(crate) fn survey(&mut self, access: &ClusterAccess) -> Survey {
        with_sampler(access, |sampler| {
            let mut sampler = sampler.quiet();
            let observations = sampler.sample().observations;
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
                };
                if can_query {
                    surveyed.has_later_block = Some(false);
                }
                servers.push(surveyed);
            }
            Survey {
                servers,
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
}

fn answers_block_request(sampler: &Sampler<'_>, server: &ServerObservation) -> bool {
    sampler.look_up_block(server, ABSENT_BLOCK) == BlockLookup::NotFound
}
