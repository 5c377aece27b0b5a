//! Corrects the membership of a cluster that has not had its first election.
//!
//! Until then, each follower lists itself as a nonvoter, so that only the initial leader can win.
//! See `crate::plan`. No response then has the real membership.

use std::time::Duration;

use super::local_server::LocalConductor;
use crate::raft::{Server, Suffrage};
use crate::status::observation::{Observations, ServerObservation};

/// Counts a member as a voter if any server lists it as one, and no server knows a leader.
pub(super) fn correct_voters_from_responses(observations: &mut Observations) {
    if names_leader(observations) {
        return;
    }
    let listed: Vec<Server> = observations
        .all_servers()
        .filter_map(ServerObservation::response)
        .flat_map(|response| response.members.clone())
        .collect();
    promote(observations, &listed);
}

/// Reads the voters and the initial leader from the files of a local server that may be waiting for
/// the first election. Its response alone is the same as that of a real nonvoter.
pub(super) fn correct_voters_from_files(
    observations: &mut Observations,
    local: &mut LocalConductor,
    timeout: Duration,
) {
    let may_be_waiting = observations
        .server(&local.process.id)
        .is_some_and(|server| server.response().is_some() && !server.can_stand_for_election());
    if may_be_waiting && !names_leader(observations) {
        promote(observations, &local.read_first_election(timeout));
    }
}

fn names_leader(observations: &Observations) -> bool {
    observations
        .all_servers()
        .filter_map(ServerObservation::response)
        .any(|response| response.is_leader || response.leader_id.is_some())
}

/// Makes each member a voter that is one in `listed`.
fn promote(observations: &mut Observations, listed: &[Server]) {
    for member in observations
        .servers
        .iter_mut()
        .filter_map(|server| server.member.as_mut())
    {
        if listed
            .iter()
            .any(|entry| entry.id == member.id && entry.suffrage == Suffrage::Voter)
        {
            member.suffrage = Suffrage::Voter;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::tests::builder::Cluster;

    #[test]
    fn follower_that_demotes_itself_is_a_voter_only_before_the_first_election() {
        for (leader, is_voter) in [(None, true), (Some("a"), false)] {
            let Cluster(mut observations) = Cluster::healthy()
                .leader(leader)
                .demoted_by_itself(&["b", "c"])
                .server("c", |server| {
                    server.member.as_mut().unwrap().suffrage = Suffrage::Nonvoter;
                });
            correct_voters_from_responses(&mut observations);
            assert_eq!(observations.servers[2].is_voter(), is_voter);
        }
    }
}
