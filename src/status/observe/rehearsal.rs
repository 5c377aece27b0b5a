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
            for server in ClusterView::new(&observations).servers() {
                let mut surveyed = identify_server(server);
                if surveyed.is_confirmed && self.can_query_blocks(&sampler, server) {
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
        let is_proven = self.proven_servers.contains(&key)
            || matches!(
                sampler.look_up_block(server, ABSENT_BLOCK),
                BlockLookup::NotFound
            );
        if is_proven {
            self.proven_servers.insert(key);
        }
        is_proven
    }
}
