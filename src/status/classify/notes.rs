//! Finds the settings that are usually a mistake, but can be intended. They affect neither the state
//! nor the choice of the next step.
//!
//! One such setting is a `--node.rpc` or `--execution.rpc` that only names another member's host.

use std::fmt;

use super::clocks::{ClockSkew, find_large_skews};
use super::server_problems::missing_flag_causes;
use crate::report::group_by_key;
use crate::status::cluster_status::{BlockProduction, ClusterStatus};
use crate::status::observation::{BackendHost, Derivation, Observations, ServerObservation};
use crate::status::problem::{Problem, ProblemCause};

/// An unusual setting. It is displayed as a clause without a full stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Note<'a> {
    /// The URL in a `flag` of the servers `ids` names the host of the member `host_id`.
    BackendOnOtherHost {
        ids: Vec<&'a str>,
        flag: &'static str,
        host_id: &'a str,
    },
    /// An op-node lacks a flag that op-conductor needs, but may be meant to run without one.
    MissingFlag(Problem),
    ClockSkew(ClockSkew),
    /// The log of the servers `ids` ends in entries of an unknown format.
    UnknownHead {
        ids: Vec<&'a str>,
    },
    /// The op-nodes of the servers `ids` have had no response from their follow source.
    FollowSourceNotReached {
        ids: Vec<&'a str>,
    },
}

impl fmt::Display for Note<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Note::BackendOnOtherHost { ids, flag, host_id } => write!(
                f,
                "the {flag} of {ids} names the host of {host_id}, so {ids} cannot take over if that \
                 host fails",
                ids = ids.join(", ")
            ),
            Note::MissingFlag(problem) => write!(f, "{problem}, so its op-conductor cannot start"),
            Note::ClockSkew(skew) => write!(f, "{skew}, unless a gateway has set the time"),
            Note::UnknownHead { ids } => write!(
                f,
                "the Raft state of {} has blocks in an unknown format (PAY-003), so it was not \
                 compared with the chain",
                ids.join(", ")
            ),
            Note::FollowSourceNotReached { ids } => write!(
                f,
                "the op-node of {} has not reached its --l2.follow.source. It can sequence, but its \
                 safe head does not advance",
                ids.join(", ")
            ),
        }
    }
}

/// Returns the notes about all servers. `status` must be the classification of `observations`.
pub(crate) fn find_notes<'a>(
    observations: &'a Observations,
    status: &ClusterStatus,
) -> Vec<Note<'a>> {
    let mut backends = Vec::new();
    let mut unknown_heads = Vec::new();
    let mut missing_flags = Vec::new();
    let mut without_source = Vec::new();
    for server in &observations.servers {
        for (flag, host) in [
            ("--node.rpc", &server.op_node_host),
            ("--execution.rpc", &server.client_host),
        ] {
            if let Some(BackendHost::Member(host_id)) = host {
                backends.push(((flag, host_id.as_str()), server.id.as_str()));
            }
        }
        if server
            .local
            .as_ref()
            .is_some_and(|local| local.has_unknown_head)
        {
            unknown_heads.push(server.id.as_str());
        }
        if server
            .op_node
            .status()
            .is_some_and(|op_node| op_node.derivation == Derivation::SourceNotReached)
        {
            without_source.push(server.id.as_str());
        }
        if server.response().is_none() && status.production != BlockProduction::External {
            for cause in unreported_flags(server, status) {
                missing_flags.push((cause, server.key()));
            }
        }
    }

    let mut notes = Vec::new();
    for ((flag, host_id), ids) in group_by_key(backends) {
        notes.push(Note::BackendOnOtherHost { ids, flag, host_id });
    }
    if !unknown_heads.is_empty() {
        notes.push(Note::UnknownHead { ids: unknown_heads });
    }
    if !without_source.is_empty() {
        notes.push(Note::FollowSourceNotReached {
            ids: without_source,
        });
    }
    for (cause, servers) in group_by_key(missing_flags) {
        notes.push(Note::MissingFlag(Problem { cause, servers }));
    }
    notes.extend(
        find_large_skews(observations)
            .into_iter()
            .map(Note::ClockSkew),
    );
    notes
}

/// Returns a cause for each flag that the op-node of `server` lacks, unless a problem names it.
fn unreported_flags(server: &ServerObservation, status: &ClusterStatus) -> Vec<ProblemCause> {
    let mut causes = Vec::new();
    for cause in missing_flag_causes(server) {
        let mut problems = status.problems.iter();
        if !problems.any(|problem| problem.cause == cause && problem.affects(server)) {
            causes.push(cause);
        }
    }
    causes
}
