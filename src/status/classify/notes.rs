//! Finds the settings that are usually a mistake, but can be intended. They affect neither the state
//! nor the choice of the next step.

use std::fmt;

use super::clocks::{ClockSkew, find_large_skews};
use super::server_problems::missing_flag_causes;
use crate::status::cluster_status::{BlockProduction, ClusterStatus};
use crate::status::observation::{BackendHost, Observations, ServerObservation};
use crate::status::problem::Problem;

/// An unusual setting. It is displayed as a clause without a full stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Note<'a> {
    /// The URL in a `flag` of the server `id` names the host of the member `host_id`.
    BackendOnOtherHost {
        id: &'a str,
        flag: &'static str,
        host_id: &'a str,
    },
    /// An op-node lacks a flag that op-conductor needs, but may be meant to run without one.
    MissingFlag(Problem),
    ClockSkew(ClockSkew),
    /// The log of the server `id` ends in entries of an unknown format.
    UnknownHead {
        id: &'a str,
    },
}

impl fmt::Display for Note<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Note::BackendOnOtherHost { id, flag, host_id } => write!(
                f,
                "the {flag} of {id} names the host of {host_id}, so {id} cannot take over if that \
                 host fails"
            ),
            Note::MissingFlag(problem) => write!(f, "{problem}, so its op-conductor cannot start"),
            Note::ClockSkew(skew) => write!(f, "{skew}, unless a gateway has set the time"),
            Note::UnknownHead { id } => write!(
                f,
                "the Raft log of {id} ends in entries of an unknown format (PAY-003), so it was not \
                 compared with the chain"
            ),
        }
    }
}

/// Returns the notes about all servers. `status` must be the classification of `observations`.
pub(crate) fn find_notes<'a>(
    observations: &'a Observations,
    status: &ClusterStatus,
) -> Vec<Note<'a>> {
    let mut notes = Vec::new();
    for server in &observations.servers {
        for (flag, host) in [
            ("--node.rpc", &server.op_node_host),
            ("--execution.rpc", &server.client_host),
        ] {
            if let Some(BackendHost::Member(host_id)) = host {
                let id = &server.id;
                notes.push(Note::BackendOnOtherHost { id, flag, host_id });
            }
        }
        if server
            .local
            .as_ref()
            .is_some_and(|local| local.has_unknown_head)
        {
            notes.push(Note::UnknownHead { id: &server.id });
        }
        if server.response().is_none() && status.production != BlockProduction::External {
            notes.extend(unreported_flags(server, status));
        }
    }
    notes.extend(
        find_large_skews(observations)
            .into_iter()
            .map(Note::ClockSkew),
    );
    notes
}

/// Returns a note for each flag that the op-node of `server` lacks, unless a problem names it.
fn unreported_flags(server: &ServerObservation, status: &ClusterStatus) -> Vec<Note<'static>> {
    let mut notes = Vec::new();
    for cause in missing_flag_causes(server) {
        let mut problems = status.problems.iter();
        if !problems.any(|problem| problem.cause == cause && problem.affects(server)) {
            let servers = vec![server.key()];
            notes.push(Note::MissingFlag(Problem { cause, servers }));
        }
    }
    notes
}
