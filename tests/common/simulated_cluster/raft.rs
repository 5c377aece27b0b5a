//! Raft as op-conductor sees it: the members, the leader, and the last committed block.
//!
//! Messages and votes are not simulated. tests/model covers those.

use super::chain::Block;
use super::log::{ClusterLog, Content};
use super::world::{Liveness, Process, TICK_MS, World};

/// The time from the loss of a leader to the election of the next one.
const ELECTION_MS: u64 = 1_500;
/// The pause after the first failed attempt to replicate. (hashicorp/raft replication.go failureWait)
const MIN_BACKOFF_MS: u64 = 10;
/// The number of failures at which that pause stops doubling, and is 10.24 s. (maxFailureScale)
const MAX_FAILURE_SCALE: u32 = 12;

/// An entry of a cluster's configuration.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub(crate) server: usize,
    /// The id of the entry, if it is mistyped. The server then follows and votes, but cannot lead.
    pub(super) wrong_id: Option<String>,
    /// The server whose Raft address the entry has. Any other than `server` is a mistake.
    pub(crate) address_of: usize,
    /// Whether the server has moved, and the entry still has its old address.
    pub(crate) has_old_address: bool,
    pub(crate) is_voter: bool,
    /// Whether the latest entry of the log reached the server when it was appended.
    has_latest_entry: bool,
    /// The number of the leader's consecutive failures to replicate to the server. Unless it is 0,
    /// the server gets only heartbeats.
    failure_count: u32,
    /// The time of the leader's next attempt.
    pub(crate) retry_at_ms: u64,
    /// The number of transfers that wait for the server to store its entries. The first fits into a
    /// channel, and the second blocks on it. (hashicorp/raft replication.go triggerDeferErrorCh)
    queued_transfer_count: u32,
}

impl Member {
    pub(crate) fn voter(server: usize) -> Member {
        Member {
            server,
            wrong_id: None,
            address_of: server,
            has_old_address: false,
            is_voter: true,
            has_latest_entry: true,
            failure_count: 0,
            retry_at_ms: 0,
            queued_transfer_count: 0,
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
    /// The latest configuration. See [`World::known_members`] for that of one server.
    pub(crate) members: Vec<Member>,
    /// The index of the entry with `members`, which is the version that a change can require.
    pub(crate) members_index: u64,
    pub(super) last_index: u64,
    pub(crate) leader: Option<usize>,
    /// The highest block in the log.
    pub(crate) unsafe_head: Option<Block>,
    /// The server that wins the next election if it can. Real Raft may elect any voter.
    pub(crate) favorite: usize,
    /// Whether the leader pauses after a failed attempt to replicate. Otherwise every server returns
    /// at the best moment, just before an attempt.
    pub(crate) has_backoff: bool,
    election_at_ms: u64,
    pub(super) log: Option<ClusterLog>,
}

impl Raft {
    pub(super) fn new(members: Vec<Member>) -> Raft {
        Raft {
            leader: Some(members[0].server),
            members,
            members_index: 1,
            last_index: 1,
            unsafe_head: None,
            favorite: 0,
            has_backoff: false,
            election_at_ms: 0,
            log: None,
        }
    }

    pub(crate) fn member(&self, server: usize) -> Option<&Member> {
        self.members.iter().find(|member| member.server == server)
    }

    pub(crate) fn member_mut(&mut self, server: usize) -> Option<&mut Member> {
        self.members
            .iter_mut()
            .find(|member| member.server == server)
    }

    /// Returns whether the leader sends `server` no entries before its next attempt.
    pub(crate) fn is_backing_off(&self, server: usize) -> bool {
        self.member(server)
            .is_some_and(|member| member.failure_count > 0)
    }

    /// Returns whether a transfer waits for a follower that stores no entries.
    fn is_transfer_blocked(&self) -> bool {
        self.members
            .iter()
            .any(|member| member.queued_transfer_count > 1)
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
            && receiver.cluster.is_none_or(|own| own == cluster)
            && receiver.partition == self.servers[sender].conductor.partition
            && (member.has_right_address() || sender == member.server)
    }

    /// Returns whether `member` counts for the election and the lease of the server `sender`.
    fn supports(&self, cluster: usize, sender: usize, member: &Member) -> bool {
        self.reaches(cluster, sender, member)
            && self.now_ms >= self.servers[member.server].conductor.catches_up_at_ms
    }

    /// Returns whether `member` appends the entries of the server `sender` to its log.
    pub(super) fn stores_entries(&self, cluster: usize, sender: usize, member: &Member) -> bool {
        self.supports(cluster, sender, member) && self.accepts_entries(member)
    }

    fn accepts_entries(&self, member: &Member) -> bool {
        member.failure_count == 0 && !self.servers[member.server].conductor.is_disk_full
    }

    /// Ends the transfers that wait for a server which no longer rejects entries. The leader reads
    /// their channel only once a request has succeeded, or has got no response.
    /// (hashicorp/raft replication.go replicateTo)
    fn release_queued_transfers(&mut self, cluster: usize, leader: usize) {
        for index in 0..self.clusters[cluster].members.len() {
            let member = &self.clusters[cluster].members[index];
            if !self.servers[member.server].conductor.is_disk_full
                || !self.reaches(cluster, leader, member)
            {
                self.clusters[cluster].members[index].queued_transfer_count = 0;
            }
        }
    }

    /// Makes the attempts to replicate that are due. (hashicorp/raft replication.go replicateTo)
    fn retry_replication(&mut self, cluster: usize, leader: usize) {
        for index in 0..self.clusters[cluster].members.len() {
            let is_reached = self.reaches(cluster, leader, &self.clusters[cluster].members[index]);
            let member = &mut self.clusters[cluster].members[index];
            if self.now_ms < member.retry_at_ms {
                continue;
            }
            if is_reached {
                member.failure_count = 0;
            } else {
                member.failure_count += 1;
                let doublings = member.failure_count.clamp(2, MAX_FAILURE_SCALE) - 2;
                member.retry_at_ms = self.now_ms + (MIN_BACKOFF_MS << doublings);
            }
        }
    }

    /// Crashes a follower's op-conductor, and lets time pass until the leader begins its longest pause.
    pub(crate) fn crash_until_longest_backoff(&mut self, server: usize) {
        let cluster = self.servers[server].conductor.cluster.unwrap();
        self.clusters[cluster].has_backoff = true;
        self.crash(Process::Conductor(server));
        while self.clusters[cluster].member(server).unwrap().failure_count < MAX_FAILURE_SCALE {
            assert!(self.clusters[cluster].leader.is_some());
            self.advance(TICK_MS);
        }
    }

    /// Returns whether `server` leads, but can commit nothing until a follower stores its entries.
    pub(super) fn awaits_replication(&self, server: usize) -> bool {
        self.clusters.iter().any(|raft| {
            let voters = raft.members.iter().filter(|member| member.is_voter);
            let current = voters.clone().filter(|member| self.accepts_entries(member));
            raft.leader == Some(server)
                && (2 * current.count() <= voters.count() || self.check_unblocked(server).is_err())
        })
    }

    /// Fails with the error that a blocked `leader` returns for every commit and every change.
    pub(crate) fn check_unblocked(&self, leader: usize) -> Result<(), &'static str> {
        let conductor = &self.servers[leader].conductor;
        let raft = conductor.cluster.map(|cluster| &self.clusters[cluster]);
        if conductor.is_volume_hung {
            Err("timed out enqueuing operation")
        } else if conductor.has_stale_transfer_mark || raft.is_some_and(Raft::is_transfer_blocked) {
            Err("leadership transfer in progress")
        } else {
            Ok(())
        }
    }

    /// Returns the id that the configuration has for `member`.
    pub(crate) fn member_id<'a>(&'a self, member: &'a Member) -> &'a str {
        let own_id = &self.servers[member.server].id;
        member.wrong_id.as_ref().unwrap_or(own_id)
    }

    /// Returns the Raft address that the configuration has for `member`.
    pub(crate) fn member_address(&self, member: &Member) -> &str {
        let owner = &self.servers[member.address_of];
        if member.has_old_address {
            &owner.old_raft_address
        } else {
            &owner.raft_address
        }
    }

    pub(super) fn has_quorum(&self, cluster: usize, server: usize) -> bool {
        let mut margin = 0;
        for member in &self.clusters[cluster].members {
            if member.is_voter {
                margin += if self.supports(cluster, server, member) {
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
        self.clusters
            .iter()
            .enumerate()
            .find_map(|(cluster, raft)| {
                let member = raft.member(server)?;
                raft.leader
                    .filter(|&leader| self.reaches(cluster, leader, member))
            })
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
                self.depose_leader(cluster);
            } else if raft.has_backoff {
                self.retry_replication(cluster, leader);
            }
            self.release_queued_transfers(cluster, leader);
        } else if self.now_ms >= raft.election_at_ms {
            // A member with a wrong address receives no entries, so its log is too old to win.
            let winner = raft.voters_from(raft.favorite).into_iter().find(|&server| {
                self.has_quorum(cluster, server)
                    && self.can_be_elected(cluster, server)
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

    /// Returns whether a server has the log, and finds its own id in the latest configuration.
    fn can_be_elected(&self, cluster: usize, server: usize) -> bool {
        let member = self.clusters[cluster].member(server);
        self.has_latest_members(cluster, server)
            && !self.servers[server].conductor.is_disk_full
            && member.is_some_and(|member| member.wrong_id.is_none())
    }

    pub(super) fn depose_leader(&mut self, cluster: usize) {
        if let Some(leader) = self.clusters[cluster].leader
            && self.clusters[cluster].is_transfer_blocked()
        {
            let conductor = &mut self.servers[leader].conductor;
            conductor.has_stale_transfer_mark = conductor.liveness != Liveness::Down;
        }
        self.clusters[cluster].leader = None;
        self.clusters[cluster].election_at_ms = self.now_ms + ELECTION_MS;
    }

    /// Makes `server` the leader, which begins its term with an empty entry.
    fn install_leader(&mut self, cluster: usize, server: usize) {
        self.clusters[cluster].leader = Some(server);
        for member in &mut self.clusters[cluster].members {
            member.failure_count = 0;
            member.retry_at_ms = 0;
            member.queued_transfer_count = 0;
        }
        self.append_entry(cluster, server, Content::Noop);
    }

    pub(super) fn append_entry(&mut self, cluster: usize, leader: usize, content: Content) {
        self.clusters[cluster].last_index += 1;
        self.append_to_log(cluster, content);
        for index in 0..self.clusters[cluster].members.len() {
            let member = &self.clusters[cluster].members[index];
            self.clusters[cluster].members[index].has_latest_entry =
                self.reaches(cluster, leader, member);
        }
    }

    /// Returns the first of the other voters with the longest log, which may have failed since the
    /// latest entry. (hashicorp/raft raft.go pickServer)
    fn pick_successor(&self, cluster: usize, leader: usize) -> Option<usize> {
        let mut members = self.clusters[cluster].members.iter();
        let successor = members.find(|member| {
            member.is_voter
                && member.server != leader
                && !self.servers[member.server].conductor.is_disk_full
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
        self.check_unblocked(leader)?;
        self.replicate_members(cluster);
        let successor = target
            .or_else(|| self.pick_successor(cluster, leader))
            .ok_or("cannot find peer")?;
        if self.servers[successor].conductor.is_disk_full
            && let Some(member) = self.clusters[cluster].member_mut(successor)
        {
            member.queued_transfer_count += 1;
            return Err("leadership transfer timeout");
        }
        if !self.clusters[cluster].voters().contains(&successor)
            || self.known_leader(successor) != Some(leader)
            || !self.has_latest_members(cluster, successor)
            || self.clusters[cluster].is_backing_off(successor)
        {
            return Err("leadership transfer timeout");
        }
        if self.can_be_elected(cluster, successor) {
            self.install_leader(cluster, successor);
        } else {
            // The target gets no vote, but its higher term ends that of the leader.
            self.depose_leader(cluster);
        }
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
