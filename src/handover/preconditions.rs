//! Decides from the initial state whether a handover is safe, and how much of it remains to be
//! done.

use super::Error;
use super::initial_state::{ConductorFacts, ExecutionClientCheck, InitialState, Side};
use crate::raft::Server;
use crate::rpc::{NodeProgram, StartRejection};

/// The part of a handover that remains to be done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RemainingWork {
    /// The old sequencer is active, so the entire handover remains.
    StopAndStart,
    /// Neither sequencer is active, because an earlier handover ended between the stop and the
    /// start.
    Start,
    /// The new sequencer is active already. Its blocks must be confirmed, and its op-conductors
    /// resumed.
    Confirm,
}

impl InitialState {
    /// Returns the work that remains, or the first reason why the handover must not be attempted.
    pub(super) fn check_preconditions(&self) -> Result<RemainingWork, Error> {
        self.check_same_chain()?;
        let work = self.remaining_work()?;
        let must_start_new = match work {
            RemainingWork::StopAndStart | RemainingWork::Start => true,
            RemainingWork::Confirm => false,
        };

        let mut old_cluster = self.cluster(Side::Old);
        if self.to.has_conductor {
            // Between two clusters, no flag names the old leader, so it may be listed anywhere.
            old_cluster.sort_by_key(|conductor| !conductor.is_leader);
        }
        let new_cluster = self.cluster(Side::New);
        self.check_clusters_are_distinguishable(&new_cluster)?;
        check_single_leader(&old_cluster)?;
        check_single_leader(&new_cluster)?;
        self.check_conductors_match_op_nodes(&old_cluster, work)?;

        self.check_no_third_sequencer()?;
        if must_start_new {
            // Only a move between two clusters requires every old member. In a rollback to a single
            // sequencer, the op-conductor of the server that is kept has been stopped.
            if self.to.has_conductor {
                check_no_member_is_omitted(&old_cluster)?;
            }
            check_cluster_can_commit(&old_cluster, work)?;
        }
        check_cluster_can_commit(&new_cluster, work)?;
        check_execution_clients(&new_cluster)?;
        self.check_leader_can_confirm(&new_cluster)?;
        if must_start_new {
            self.check_no_start_obstacle()?;
        }
        Ok(work)
    }

    /// Checks that each op-conductor can be assigned to one side. An op-conductor of the old
    /// cluster that counted as new would be resumed, and could start a second sequencer.
    fn check_clusters_are_distinguishable(
        &self,
        new_cluster: &[&ConductorFacts],
    ) -> Result<(), Error> {
        if new_cluster
            .iter()
            .any(|conductor| conductor.is_declared_old)
        {
            return Err(Error::NoOldCluster {
                from: self.from.url.clone(),
            });
        }
        let mut leaders = new_cluster.iter().filter(|conductor| conductor.is_leader);
        if self.from.has_conductor
            && let (Some(first), Some(second)) = (leaders.next(), leaders.next())
        {
            return Err(Error::SameMembers {
                first: first.url.clone(),
                second: second.url.clone(),
            });
        }
        Ok(())
    }

    /// Checks that each active sequencer that a leader reports can be the op-node of its side.
    fn check_no_third_sequencer(&self) -> Result<(), Error> {
        for leader in &self.conductors {
            if leader.is_sequencer_active != Some(true) {
                continue;
            }
            let side = self.side_of(leader);
            let (node, other) = match side {
                Side::Old => (&self.from, &self.to),
                Side::New => (&self.to, &self.from),
            };
            if node.is_active && node.start_rejection() != Some(StartRejection::NotLeader) {
                continue;
            }
            if side == Side::New && other.is_active {
                return Err(Error::BothActive {
                    from: other.url.clone(),
                    to: leader.url.clone(),
                });
            }
            return Err(Error::ThirdSequencer {
                leader: leader.url.clone(),
                beside: other.is_active.then(|| other.url.clone()),
            });
        }
        Ok(())
    }

    /// Checks that the new leader reports the state of its sequencer, unless the new node is
    /// op-node. Nothing else shows that the blocks of another program reach Raft.
    fn check_leader_can_confirm(&self, new_cluster: &[&ConductorFacts]) -> Result<(), Error> {
        if self.to.program != NodeProgram::OpNode
            && let Some(leader) = new_cluster.first()
            && leader.is_sequencer_active.is_none()
        {
            return Err(Error::NoProxy {
                url: leader.url.clone(),
            });
        }
        Ok(())
    }

    /// Returns the reason why a transfer of leadership cannot keep the new sequencer from
    /// publishing blocks, as a clause for a message. Returns `None` if it can.
    pub(super) fn fencing_obstacle(&self) -> Option<&'static str> {
        if !self.to.has_conductor {
            return Some("it has no op-conductor");
        }
        if self.cluster(Side::New).len() < 2 {
            return Some("its cluster has no other server to become the leader");
        }
        match self.to.program {
            NodeProgram::OpNode => None,
            NodeProgram::Other => Some("it is not op-node, and may ignore its op-conductor"),
            NodeProgram::Unknown => Some("its responses do not show that it is op-node"),
        }
    }

    /// Checks that the trial start of the new sequencer has revealed no obstacle.
    fn check_no_start_obstacle(&self) -> Result<(), Error> {
        match &self.to.start_obstacle {
            Some(obstacle) => Err(Error::NewNodeCannotStart {
                url: self.to.url.clone(),
                cause: obstacle.message.clone(),
            }),
            None => Ok(()),
        }
    }

    /// Checks that the new op-node, and the op-node of the first leader, follow the old op-node's
    /// chain.
    fn check_same_chain(&self) -> Result<(), Error> {
        if self.to.chain != self.from.chain {
            return Err(Error::OtherChain {
                from: self.from.url.clone(),
                to: self.to.url.clone(),
            });
        }
        if let Some(leader) = self.conductors.iter().find(|conductor| conductor.is_leader)
            && leader
                .chain
                .as_ref()
                .is_some_and(|chain| *chain != self.from.chain)
        {
            return Err(Error::OtherChain {
                from: self.from.url.clone(),
                to: leader.url.clone(),
            });
        }
        Ok(())
    }

    /// Derives the remaining work from which sequencers are active. It is an error if both are.
    fn remaining_work(&self) -> Result<RemainingWork, Error> {
        match (self.from.is_active, self.to.is_active) {
            (true, false) => Ok(RemainingWork::StopAndStart),
            (false, false) => Ok(RemainingWork::Start),
            (false, true) => Ok(RemainingWork::Confirm),
            (true, true) => {
                let from = self.from.url.clone();
                let to = self.to.url.clone();
                let have_same_peer_id =
                    self.from.peer_id.is_some() && self.from.peer_id == self.to.peer_id;
                if have_same_peer_id {
                    Err(Error::SamePeerId { from, to })
                } else {
                    Err(Error::BothActive { from, to })
                }
            }
        }
    }

    /// Checks that op-conductors are listed exactly if an op-node uses one. If both op-nodes use
    /// one, they must belong to different clusters.
    fn check_conductors_match_op_nodes(
        &self,
        old_cluster: &[&ConductorFacts],
        work: RemainingWork,
    ) -> Result<(), Error> {
        let InitialState {
            from,
            to,
            conductors,
            ..
        } = self;
        match (from.has_conductor, to.has_conductor) {
            // All listed op-conductors belong to one cluster.
            (true, true) if old_cluster.is_empty() => {
                let is_neither_sequencing = work == RemainingWork::Start;
                if is_neither_sequencing {
                    Err(Error::BothStoppedInOneCluster {
                        from: from.url.clone(),
                    })
                } else {
                    Err(Error::BothHaveConductor)
                }
            }
            (false, false) if !conductors.is_empty() => Err(Error::NoneHasConductor),
            (true, false) if conductors.is_empty() => Err(Error::ConductorNeeded {
                node: from.url.clone(),
            }),
            (false, true) if conductors.is_empty() => Err(Error::ConductorNeeded {
                node: to.url.clone(),
            }),
            _ => Ok(()),
        }
    }

    /// Returns whether as many op-conductors of the new cluster are listed as it has members.
    pub(crate) fn is_new_cluster_complete(&self) -> bool {
        let cluster = self.cluster(Side::New);
        cluster
            .first()
            .is_some_and(|leader| cluster.len() >= leader.members.servers.len())
    }

    /// Returns the ids of the new cluster's voters whose op-conductors are not known to be listed,
    /// and are therefore not resumed.
    ///
    /// A follower does not report its own id. If the hosts in the URLs do not identify the listed
    /// followers, and a member is omitted, the result includes every voter that could be that one.
    pub(crate) fn unlisted_new_voters(&self) -> Vec<&str> {
        let cluster = self.cluster(Side::New);
        let Some(leader) = cluster.first() else {
            return Vec::new();
        };
        if self.is_new_cluster_complete() {
            return Vec::new();
        }
        leader
            .members
            .voters()
            .filter(|voter| voter.id != leader.leader_id && !is_listed_follower(voter, &cluster))
            .map(|voter| voter.id.as_str())
            .collect()
    }

    /// Returns whether the listed voters of the new cluster are more than a quorum.
    pub(crate) fn has_spare_new_voter(&self) -> bool {
        let cluster = self.cluster(Side::New);
        cluster
            .first()
            .is_some_and(|leader| count_known_voters(leader, &cluster) > leader.members.quorum())
    }

    /// Returns whether the op-conductors must be paused first. That is unnecessary only if the new
    /// sequencer is active already and has op-conductors.
    pub(super) fn must_pause_conductors(&self, work: RemainingWork) -> bool {
        work != RemainingWork::Confirm || !self.to.has_conductor
    }
}

/// Rejects a second leader in one cluster, which usually is the first one under another URL.
fn check_single_leader(cluster: &[&ConductorFacts]) -> Result<(), Error> {
    let mut leaders = cluster.iter().filter(|conductor| conductor.is_leader);
    if let Some(second_leader) = leaders.nth(1) {
        return Err(Error::DuplicateConductor {
            url: second_leader.url.clone(),
        });
    }
    Ok(())
}

/// Checks that each op-conductor can query its execution client. One that cannot could become the
/// leader, but could not start its sequencer.
fn check_execution_clients(cluster: &[&ConductorFacts]) -> Result<(), Error> {
    for conductor in cluster {
        if let ExecutionClientCheck::Failed(cause) = &conductor.execution_client {
            return Err(Error::ExecutionClientUnreachable {
                cause: cause.clone(),
            });
        }
    }
    Ok(())
}

/// Checks that as many op-conductors of the old cluster are listed as it has members. One that is
/// left out is not paused, and could start a second sequencer.
fn check_no_member_is_omitted(old_cluster: &[&ConductorFacts]) -> Result<(), Error> {
    let Some(first) = old_cluster.first() else {
        return Ok(());
    };
    let member_count = first.members.servers.len();
    if old_cluster.len() < member_count {
        return Err(Error::MembersOmitted {
            member_count,
            listed_count: old_cluster.len(),
        });
    }
    Ok(())
}

/// Checks that the first op-conductor is the leader, that a quorum follows it, and that all report
/// healthy sequencers. Without such a quorum, op-node cannot commit its blocks.
fn check_cluster_can_commit(cluster: &[&ConductorFacts], work: RemainingWork) -> Result<(), Error> {
    let [leader, followers @ ..] = cluster else {
        return Ok(());
    };
    check_is_leader(leader)?;
    for follower in followers {
        if follower.leader_id != leader.leader_id {
            return Err(Error::OtherLeader {
                url: follower.url.clone(),
                leader: leader.leader_id.clone(),
            });
        }
    }

    let quorum = leader.members.quorum();
    let given = count_known_voters(leader, cluster);
    if given < quorum {
        return Err(Error::NoQuorum { quorum, given });
    }

    // After a halt, op-conductor reports its sequencer as unhealthy until there are new blocks.
    let is_old_sequencer_active = work == RemainingWork::StopAndStart;
    if is_old_sequencer_active
        && let Some(unhealthy) = cluster.iter().find(|conductor| !conductor.is_healthy)
    {
        return Err(Error::Unhealthy {
            url: unhealthy.url.clone(),
        });
    }
    Ok(())
}

/// Returns the number of listed op-conductors that are known to be voters.
///
/// A follower does not report its own id. Every nonvoter of the cluster is therefore assumed to be
/// among the listed op-conductors, unless the hosts in the URLs identify more voters.
///
/// For example, a cluster has three voters and a nonvoter, and the leader and one follower are
/// listed through forwarded ports. The follower may be the nonvoter, so the count is 1 even if both
/// are voters, and the handover is refused for lack of a quorum.
fn count_known_voters(leader: &ConductorFacts, cluster: &[&ConductorFacts]) -> usize {
    let members = &leader.members;
    let nonvoter_count = members.servers.len() - members.voters().count();
    let identified_count = members
        .voters()
        .filter(|voter| voter.id == leader.leader_id || is_listed_follower(voter, cluster))
        .count();
    identified_count.max(cluster.len().saturating_sub(nonvoter_count))
}

/// Returns whether the URL of a follower names the host of `member`, and no other member is on that
/// host.
fn is_listed_follower(member: &Server, cluster: &[&ConductorFacts]) -> bool {
    let host = host_of(&member.address);
    cluster.iter().any(|conductor| {
        let members_on_host = conductor
            .members
            .servers
            .iter()
            .filter(|other| host_of(&other.address) == host);
        !conductor.is_leader
            && host_of(&conductor.rpc_address) == host
            && members_on_host.count() == 1
    })
}

/// Returns the host of a `host:port` address.
fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// Checks that an op-conductor is the leader. The error names the actual leader, if there is one.
fn check_is_leader(conductor: &ConductorFacts) -> Result<(), Error> {
    if conductor.is_leader {
        return Ok(());
    }
    let url = conductor.url.clone();
    if conductor.leader_id.is_empty() {
        Err(Error::NoLeader { url })
    } else {
        Err(Error::NotLeader {
            url,
            leader: conductor.leader_id.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::mem::swap;

    use super::*;
    use crate::handover::initial_state::OpNodeFacts;
    use crate::payload::Hash;
    use crate::raft::Suffrage;
    use crate::rpc::{Block, Chain};

    /// Returns a stopped op-node without an op-conductor. Its block and chain are arbitrary, but
    /// the same for all op-nodes.
    fn op_node(url: &str) -> OpNodeFacts {
        OpNodeFacts {
            url: url.to_owned(),
            program: NodeProgram::OpNode,
            is_active: false,
            has_conductor: false,
            unsafe_head: Block {
                number: 7,
                hash: Hash([7; 32]),
            },
            chain: Chain {
                genesis: Hash([1; 32]),
                block_seconds: 1,
            },
            peer_id: None,
            is_reached_directly: false,
            start_obstacle: None,
        }
    }

    /// Returns a paused, healthy op-conductor whose URL is its id.
    fn conductor(id: &str, leader_id: &str, member_ids: &[&str]) -> ConductorFacts {
        let members = member_ids.iter().map(|id| Server {
            suffrage: Suffrage::Voter,
            id: (*id).to_owned(),
            address: format!("{id}:1"),
        });
        ConductorFacts {
            url: id.to_owned(),
            rpc_address: format!("{id}:8547"),
            is_declared_old: false,
            is_leader: id == leader_id,
            leader_id: leader_id.to_owned(),
            is_paused: true,
            is_healthy: true,
            members: members.collect(),
            chain: None,
            unsafe_head: None,
            is_sequencer_active: None,
            execution_client: ExecutionClientCheck::NoError,
        }
    }

    /// Returns a single active sequencer, and a new cluster in which two of three op-conductors
    /// run: the leader "b", followed by "c".
    fn migration_state() -> InitialState {
        let members = ["a", "b", "c"];
        InitialState {
            from: OpNodeFacts {
                is_active: true,
                ..op_node("old")
            },
            to: OpNodeFacts {
                has_conductor: true,
                ..op_node("new")
            },
            conductors: vec![conductor("b", "b", &members), conductor("c", "b", &members)],
            witnesses: Vec::new(),
        }
    }

    /// Returns the error for [`migration_state`] after `modify` has changed it.
    fn error_after(modify: impl FnOnce(&mut InitialState)) -> Error {
        let mut state = migration_state();
        modify(&mut state);
        state.check_preconditions().unwrap_err()
    }

    #[test]
    fn remaining_work_follows_from_the_active_sequencer() {
        for (is_old_active, is_new_active, expected) in [
            (true, false, RemainingWork::StopAndStart),
            (false, false, RemainingWork::Start),
            (false, true, RemainingWork::Confirm),
        ] {
            let mut state = migration_state();
            state.from.is_active = is_old_active;
            state.to.is_active = is_new_active;
            assert_eq!(
                state.check_preconditions().unwrap(),
                expected,
                "into a cluster"
            );

            swap(&mut state.from.has_conductor, &mut state.to.has_conductor);
            assert_eq!(
                state.check_preconditions().unwrap(),
                expected,
                "out of a cluster"
            );

            state.from.has_conductor = false;
            state.conductors.clear();
            assert_eq!(
                state.check_preconditions().unwrap(),
                expected,
                "without op-conductor"
            );
        }
    }

    #[test]
    fn two_active_sequencers_are_refused() {
        let error = error_after(|state| state.to.is_active = true);
        assert!(matches!(error, Error::BothActive { .. }));
    }

    #[test]
    fn two_active_sequencers_with_one_peer_id_are_reported_as_one_op_node() {
        let error = error_after(|state| {
            state.to.is_active = true;
            state.from.peer_id = Some("a".to_owned());
            state.to.peer_id = Some("a".to_owned());
        });
        assert!(matches!(error, Error::SamePeerId { .. }));
    }

    #[test]
    fn old_sequencer_must_stop_if_another_member_of_the_new_cluster_is_active() {
        let mut state = migration_state();
        state.conductors[0].is_sequencer_active = Some(true);
        assert!(
            matches!(state.check_preconditions(), Err(Error::BothActive { from, .. }) if from == "old")
        );
        assert_eq!(state.sequencer_to_stop().unwrap(), "old");
    }

    #[test]
    fn sequencer_whose_conductor_is_a_follower_must_stop_if_both_have_one() {
        let mut state = migration_state();
        state.to.is_active = true;
        state.from.has_conductor = true;
        assert_eq!(state.sequencer_to_stop(), None);

        state.from.start_obstacle = Some(crate::handover::initial_state::StartObstacle {
            message: String::new(),
            rejection: StartRejection::NotLeader,
        });
        assert_eq!(state.sequencer_to_stop().unwrap(), "old");
    }

    #[test]
    fn each_failed_precondition_has_its_own_error() {
        let error = error_after(|state| state.to.chain.genesis = Hash([2; 32]));
        assert!(matches!(error, Error::OtherChain { .. }));

        let error = error_after(|state| state.from.has_conductor = true);
        assert!(matches!(error, Error::BothHaveConductor));

        let error = error_after(|state| {
            state.from.has_conductor = true;
            state.from.is_active = false;
        });
        assert!(matches!(error, Error::BothStoppedInOneCluster { from } if from == "old"));

        let error = error_after(|state| state.to.has_conductor = false);
        assert!(matches!(error, Error::NoneHasConductor));

        let error = error_after(|state| state.conductors.clear());
        assert!(matches!(error, Error::ConductorNeeded { node } if node == "new"));
    }

    #[test]
    fn follower_listed_first_is_refused() {
        let error = error_after(|state| state.conductors.reverse());
        assert!(matches!(error, Error::NotLeader { leader, .. } if leader == "b"));
    }

    #[test]
    fn follower_that_does_not_know_the_leader_is_refused() {
        let error = error_after(|state| state.conductors[1].leader_id.clear());
        assert!(matches!(error, Error::OtherLeader { .. }));
    }

    #[test]
    fn second_leader_is_refused() {
        // The leader is listed again, under another name of its host.
        let error = error_after(|state| state.conductors[1].is_leader = true);
        assert!(matches!(error, Error::DuplicateConductor { url } if url == "c"));
    }

    #[test]
    fn fewer_conductors_than_a_quorum_are_refused() {
        // One op-conductor remains, and the quorum of three members is two.
        let error = error_after(|state| state.conductors.truncate(1));
        assert!(matches!(
            error,
            Error::NoQuorum {
                quorum: 2,
                given: 1
            }
        ));
    }

    /// Returns the result for a new cluster of the voters "a", "b" and "c" and the nonvoter "n", of
    /// which the `listed` are passed to the handover.
    fn check_with_nonvoter(
        listed: &[&str],
        is_behind_gateway: bool,
    ) -> Result<RemainingWork, Error> {
        let mut state = migration_state();
        state.conductors.clear();
        for id in listed {
            let mut listed_conductor = conductor(id, "b", &["a", "b", "c"]);
            let nonvoter = Server {
                suffrage: Suffrage::Nonvoter,
                id: "n".to_owned(),
                address: "n:1".to_owned(),
            };
            listed_conductor.members.servers.push(nonvoter.into());
            if is_behind_gateway {
                listed_conductor.rpc_address = "gateway:443".to_owned();
            }
            state.conductors.push(listed_conductor);
        }
        state.check_preconditions()
    }

    #[test]
    fn nonvoter_does_not_count_toward_the_quorum() {
        for is_behind_gateway in [false, true] {
            let result = check_with_nonvoter(&["b", "n"], is_behind_gateway);
            assert!(
                matches!(
                    result,
                    Err(Error::NoQuorum {
                        quorum: 2,
                        given: 1
                    })
                ),
                "{result:?}"
            );
            assert!(check_with_nonvoter(&["b", "n", "c"], is_behind_gateway).is_ok());
        }
    }

    #[test]
    fn nonvoter_may_be_omitted_only_if_the_urls_identify_the_voters() {
        assert!(check_with_nonvoter(&["b", "c"], false).is_ok());
        assert!(matches!(
            check_with_nonvoter(&["b", "c"], true),
            Err(Error::NoQuorum { .. })
        ));
    }

    #[test]
    fn every_voter_that_may_be_omitted_is_unlisted() {
        let mut state = migration_state();
        assert_eq!(state.unlisted_new_voters(), ["a"]);

        state.conductors[1].rpc_address = "gateway:443".to_owned();
        assert_eq!(state.unlisted_new_voters(), ["a", "c"]);

        state.conductors.push(conductor("a", "b", &["a", "b", "c"]));
        assert!(state.unlisted_new_voters().is_empty());
    }

    #[test]
    fn old_leader_may_be_listed_after_its_followers() {
        let mut state = migration_state();
        state.from.has_conductor = true;
        state.conductors.push(conductor("y", "x", &["x", "y"]));
        state.conductors.push(conductor("x", "x", &["x", "y"]));
        assert_eq!(
            state.check_preconditions().unwrap(),
            RemainingWork::StopAndStart
        );
    }

    #[test]
    fn conductor_of_an_old_cluster_is_refused_if_the_old_op_node_has_none() {
        let error = error_after(|state| state.conductors[1].is_declared_old = true);
        assert!(matches!(error, Error::NoOldCluster { .. }));
    }

    #[test]
    fn unhealthy_conductor_is_refused() {
        let error = error_after(|state| state.conductors[1].is_healthy = false);
        assert!(matches!(error, Error::Unhealthy { .. }));
    }

    #[test]
    fn cluster_without_a_leader_is_refused() {
        let error = error_after(|state| {
            state.conductors[0].is_leader = false;
            state.conductors[0].leader_id.clear();
        });
        assert!(matches!(error, Error::NoLeader { .. }));
    }

    #[test]
    fn conductor_may_be_unhealthy_after_a_halt() {
        let mut state = migration_state();
        state.from.is_active = false;
        state.conductors[0].is_healthy = false;
        assert_eq!(state.check_preconditions().unwrap(), RemainingWork::Start);
    }

    #[test]
    fn every_member_of_the_old_cluster_must_be_listed() {
        let mut state = migration_state();
        state.from.has_conductor = true;
        state.conductors.push(conductor("x", "x", &["x", "y"]));
        state.conductors.push(conductor("y", "x", &["x", "y"]));
        assert_eq!(
            state.check_preconditions().unwrap(),
            RemainingWork::StopAndStart
        );
        let old_urls: Vec<&str> = state
            .cluster(Side::Old)
            .iter()
            .map(|conductor| conductor.url.as_str())
            .collect();
        assert_eq!(old_urls, ["x", "y"]);

        state.conductors.pop();
        assert!(matches!(
            state.check_preconditions(),
            Err(Error::MembersOmitted {
                member_count: 2,
                listed_count: 1
            })
        ));
    }
}
