//! Raft as op-conductor sees it: the members, the leader, and the last committed block.
//!
//! Messages and votes are not simulated. tests/model covers those.

use super::chain::Block;
use super::log::{ClusterLog, Content};
use super::world::{Liveness, World};

/// The time from the loss of a leader to the election of the next one.
const ELECTION_MS: u64 = 1_500;

/// The role that a call asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Suffrage {
    Voter,
    Nonvoter,
}

/// An entry of a cluster's configuration.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Member {
    pub(crate) server: usize,
    /// The server whose Raft address the entry has. Any other than `server` is a mistake.
    pub(crate) address_of: usize,
    /// Whether the server has moved, and the entry still has its old address.
    pub(crate) has_old_address: bool,
    pub(crate) is_voter: bool,
    /// Whether the latest entry of the log reached the server when it was appended.
    has_latest_entry: bool,
}

impl Member {
    pub(crate) fn voter(server: usize) -> Member {
        Member {
            server,
            address_of: server,
            has_old_address: false,
            is_voter: true,
            has_latest_entry: true,
        }
    }

    /// Returns whether the address of the entry leads to its server.
    pub(crate) fn has_right_address(&self) -> bool {
        self.address_of == self.server && !self.has_old_address
    }
}

/// The replicated state of one cluster.
#[derive(Debug, Clone)]
pub(crate) struct Raft {
    pub(crate) members: Vec<Member>,
    pub(crate) leader: Option<usize>,
    /// The highest block in the log.
    pub(crate) unsafe_head: Option<Block>,
    /// The server that wins the next election if it can. Real Raft may elect any voter.
    pub(crate) favorite: usize,
    election_at_ms: u64,
    pub(super) log: Option<ClusterLog>,
}

impl Raft {
    pub(super) fn new(members: Vec<Member>) -> Raft {
        Raft {
            leader: Some(members[0].server),
            members,
            unsafe_head: None,
            favorite: 0,
            election_at_ms: 0,
            log: None,
        }
    }

    pub(crate) fn servers(&self) -> Vec<usize> {
        self.members.iter().map(|member| member.server).collect()
    }

    pub(crate) fn voters(&self) -> Vec<usize> {
        let voters = self.members.iter().filter(|member| member.is_voter);
        voters.map(|member| member.server).collect()
    }

    /// Returns the voters in a circle that begins at the server `first`.
    pub(super) fn voters_from(&self, first: usize) -> Vec<usize> {
        let mut voters = self.voters();
        voters.sort_by_key(|&server| server < first);
        voters
    }
}

impl World {
    /// Returns whether the Raft messages of the server `sender` arrive at `member`.
    fn reaches(&self, cluster: usize, sender: usize, member: &Member) -> bool {
        let receiver = &self.servers[member.server].conductor;
        receiver.liveness == Liveness::Running
            && receiver.cluster == Some(cluster)
            && receiver.partition == self.servers[sender].conductor.partition
            && (member.has_right_address() || sender == member.server)
    }

    /// Returns the Raft address that the configuration has for `member`.
    pub(super) fn member_address(&self, member: &Member) -> &str {
        let owner = &self.servers[member.address_of];
        if member.has_old_address {
            &owner.old_raft_address
        } else {
            &owner.raft_address
        }
    }

    fn has_quorum(&self, cluster: usize, server: usize) -> bool {
        let mut margin = 0;
        for member in &self.clusters[cluster].members {
            if member.is_voter {
                margin += if self.reaches(cluster, server, member) {
                    1
                } else {
                    -1
                };
            }
        }
        margin > 0 && self.reaches(cluster, server, &Member::voter(server))
    }

    /// Returns the leader from which a server receives heartbeats, which may be the server itself.
    pub(crate) fn known_leader(&self, server: usize) -> Option<usize> {
        let cluster = self.servers[server].conductor.cluster?;
        let raft = &self.clusters[cluster];
        let member = raft.members.iter().find(|member| member.server == server)?;
        raft.leader
            .filter(|&leader| self.reaches(cluster, leader, member))
    }

    pub(crate) fn is_raft_leader(&self, server: usize) -> bool {
        let conductor = &self.servers[server].conductor;
        let Some(cluster) = conductor.cluster else {
            return false;
        };
        self.clusters[cluster].leader == Some(server) && conductor.liveness == Liveness::Running
    }

    /// Deposes a leader that has no quorum, and elects another one after the election timeout.
    pub(super) fn run_election(&mut self, cluster: usize) {
        let raft = &self.clusters[cluster];
        if let Some(leader) = raft.leader {
            if !self.has_quorum(cluster, leader) {
                self.clusters[cluster].leader = None;
                self.clusters[cluster].election_at_ms = self.now_ms + ELECTION_MS;
            }
        } else if self.now_ms >= raft.election_at_ms {
            // A member with a wrong address receives no entries, so its log is too old to win.
            let winner = raft.voters_from(raft.favorite).into_iter().find(|&server| {
                self.has_quorum(cluster, server)
                    && raft
                        .members
                        .iter()
                        .any(|member| member.address_of == server && !member.has_old_address)
            });
            if let Some(winner) = winner {
                self.install_leader(cluster, winner);
            }
            self.clusters[cluster].election_at_ms = self.now_ms + ELECTION_MS;
        }
    }

    /// Makes `server` the leader, which begins its term with an empty entry.
    fn install_leader(&mut self, cluster: usize, server: usize) {
        self.clusters[cluster].leader = Some(server);
        self.append_entry(cluster, server, Content::Noop);
    }

    fn append_entry(&mut self, cluster: usize, leader: usize, content: Content) {
        self.append_to_log(cluster, content);
        for index in 0..self.clusters[cluster].members.len() {
            let member = self.clusters[cluster].members[index];
            self.clusters[cluster].members[index].has_latest_entry =
                self.reaches(cluster, leader, &member);
        }
    }

    /// Returns the first of the other voters with the longest log, which may have failed since the
    /// latest entry. (hashicorp/raft raft.go pickServer)
    fn pick_successor(&self, cluster: usize, leader: usize) -> Option<usize> {
        let mut members = self.clusters[cluster].members.iter();
        let successor = members.find(|member| {
            member.is_voter
                && member.server != leader
                && (member.has_latest_entry || self.reaches(cluster, leader, member))
        });
        successor.map(|member| member.server)
    }

    /// Transfers leadership to `target`, or else to the voter that Raft picks.
    /// (hashicorp/raft raft.go leadershipTransfer)
    pub(crate) fn transfer_leadership(
        &mut self,
        leader: usize,
        target: Option<usize>,
    ) -> Result<(), &'static str> {
        if !self.is_raft_leader(leader) {
            return Err("node is not the leader");
        }
        if target == Some(leader) {
            return Err("cannot transfer leadership to itself");
        }
        let cluster = self.servers[leader].conductor.cluster.unwrap();
        let successor = target
            .or_else(|| self.pick_successor(cluster, leader))
            .ok_or("cannot find peer")?;
        if !self.clusters[cluster].voters().contains(&successor)
            || self.known_leader(successor) != Some(leader)
        {
            return Err("leadership transfer timeout");
        }
        self.install_leader(cluster, successor);
        Ok(())
    }

    /// Sets the address of the member `id`. Adding a new server is not simulated. A voter that is
    /// added as a nonvoter stays a voter. (hashicorp/raft configuration.go nextConfiguration)
    pub(super) fn update_member(
        &mut self,
        leader: usize,
        id: &str,
        address: &str,
        suffrage: Suffrage,
    ) -> Result<(), &'static str> {
        // op-conductor first connects to the address. (op-conductor/consensus/raft.go AddVoter)
        let owner = self
            .servers
            .iter()
            .position(|server| {
                server.raft_address == address && server.conductor.liveness != Liveness::Down
            })
            .ok_or("connection refused")?;
        if !self.is_raft_leader(leader) {
            return Err("node is not the leader");
        }
        let cluster = self.servers[leader].conductor.cluster.unwrap();
        let mut members = self.clusters[cluster].members.iter_mut();
        let member = members
            .find(|member| self.servers[member.server].id == id)
            .ok_or("new servers are not simulated")?;
        member.address_of = owner;
        member.has_old_address = false;

        member.is_voter |= suffrage == Suffrage::Voter;
        self.append_entry(cluster, leader, Content::Configuration);
        Ok(())
    }

    /// Commits a block. The state machine keeps the one with the highest number, on any branch.
    /// (op-conductor/consensus/raft_fsm.go Apply)
    pub(super) fn commit(&mut self, leader: usize, block: Block) {
        let cluster = self.servers[leader].conductor.cluster.unwrap();
        let head = &mut self.clusters[cluster].unsafe_head;
        if head.is_none_or(|head| head.number < block.number) {
            *head = Some(block);
        }
        self.append_entry(cluster, leader, Content::Command(block));
    }
}
