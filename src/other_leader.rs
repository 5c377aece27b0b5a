//! Finds the leader that a cluster still has, on behalf of `restore` and `recover`.
//!
//! A member's state is not replaced while another member is the leader (GUARD-013). Such a leader
//! has every committed entry and replicates it, so the right repair is to re-add the server.
//! Replacing its state would make it lose votes and entries while it remains a voter.

use std::path::Path;
use std::sync::Arc;

use crate::host::Processes;
use crate::raft::Server;
use crate::report::{Finding, FindingId};
use crate::status::observation::{Observations, PortState, ServerObservation};
use crate::status::observe::{StatusTimeouts, observe_leader};

/// A leader on another host, in the cluster of a local server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OtherLeader {
    /// The id of the local server whose state would be replaced.
    pub local_id: String,
    pub leader_id: String,
    pub leader_rpc: String,
}

impl OtherLeader {
    /// Returns the error finding that refuses to replace the local server's state.
    pub(crate) fn to_finding(&self) -> Finding {
        let OtherLeader {
            local_id: id,
            leader_id: leader,
            leader_rpc: rpc,
        } = self;

        let message = format!(
            "the cluster is running with {leader} as its leader. If the state of {id} were \
             replaced, {id} would lose votes and log entries but still take part in elections"
        );
        let hint = format!(
            "keep {id} stopped, and replace it with `member remove` and `member add`, as `explain \
             runbooks/replace-server` shows. The leader is at {rpc}. Intact state needs no \
             replacement, unless the cluster was recovered without {id}"
        );
        Finding::error(FindingId::RestoreClusterHasLeader, message).hint(hint)
    }
}

/// Queries the cluster of the local op-conductors that use one of `dirs`, and returns its leader if
/// that is another member. `None` does not prove that there is no leader, because members may be
/// unreachable.
///
/// `fallback_members` are queried for a server whose own state lists no members. No request is sent
/// unless this host is a member's, because the members of a copy may be production servers.
pub(crate) fn find_other_leader(
    dirs: &[&Path],
    fallback_members: &[Arc<Server>],
) -> Option<OtherLeader> {
    if dirs.is_empty() {
        return None;
    }
    let conductors = Processes::local().conductors_using(dirs);
    let fallback_members: Vec<Server> = fallback_members
        .iter()
        .map(|member| Server::clone(member))
        .collect();
    let observations = observe_leader(&conductors, &fallback_members, StatusTimeouts::default())?;

    let local = observations
        .servers
        .iter()
        .find(|server| server.local.is_some())?;
    let leader = find_leader(&observations)?;
    if leader.local.is_some() {
        return None;
    }
    Some(OtherLeader {
        local_id: local.id.clone(),
        leader_id: leader.id.clone(),
        leader_rpc: leader.rpc.display.clone(),
    })
}

/// Returns the only member that responds as the leader or, if none does, the member that most
/// servers name. Followers keep naming a leader that is down until they have elected another.
fn find_leader(observations: &Observations) -> Option<&ServerObservation> {
    let members = observations
        .servers
        .iter()
        .filter(|server| server.member.is_some());
    let leaders: Vec<_> = members
        .clone()
        .filter(|server| {
            server
                .conductor
                .as_ref()
                .is_ok_and(|conductor| conductor.is_leader)
        })
        .collect();
    match leaders.as_slice() {
        [leader] => Some(leader),
        [] => members
            .filter(|server| {
                server.raft_port != PortState::Refused && count_naming(observations, &server.id) > 0
            })
            .max_by_key(|server| count_naming(observations, &server.id)),
        _ => None,
    }
}

/// Returns how many servers name `id` as their leader.
fn count_naming(observations: &Observations, id: &str) -> usize {
    let responses = observations
        .servers
        .iter()
        .filter_map(|server| server.conductor.as_ref().ok());
    responses
        .filter(|conductor| conductor.leader_id.as_deref() == Some(id))
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Suffrage;
    use crate::status::observation::{ConductorObservation, RpcEndpoint};

    fn member(id: &str) -> ServerObservation {
        let member = Server {
            suffrage: Suffrage::Voter,
            id: id.to_owned(),
            address: format!("{id}:50050"),
        };
        ServerObservation::new(id, Some(member), RpcEndpoint::default())
    }

    #[test]
    fn named_leader_counts_unless_it_is_down() {
        let mut follower = member("n1");
        follower.conductor = Ok(ConductorObservation {
            leader_id: Some("n2".to_owned()),
            ..ConductorObservation::default()
        });
        let mut observations = Observations {
            servers: vec![follower, member("n2"), member("n3")],
            ..Observations::default()
        };
        assert_eq!(find_leader(&observations).unwrap().id, "n2");

        observations.servers[1].raft_port = PortState::Refused;
        assert_eq!(find_leader(&observations), None);
    }
}
