//! Computes the initial log and vote of each server, so that a chosen server wins the first
//! election.
//!
//! Use [`Plan::new`] for a new cluster, and [`Plan::recovered`] for a cluster that has run before.
//!
//! # The named election
//!
//! Let the cluster have n voters, the initial leader L and the initial term T0. The other voters
//! are numbered i = 1 to n-1, in the order of the members. The servers get these logs:
//!
//! ```text
//! index  L                          follower i                          nonvoter
//! 1      all members, term T0       the same entry                      the same entry
//! 2      the unsafe head, term T0   the same entry                      the same entry
//! last   all members, term T0+n     i as a nonvoter, term T0+i          (none)
//!        (but at least T0+3)
//!
//! On all servers: CurrentTerm = LastVoteTerm = T0+n+1000, LastVoteCand = L's address
//! ```
//!
//! Entry 2 exists only if the plan has an unsafe head. Without one, op-conductor elects a leader
//! but cannot produce blocks.
//!
//! A server uses the last configuration in its log, whether or not it is committed, and starts an
//! election only if it is a voter in that configuration (hashicorp/raft raft.go runFollower). So L
//! is the only candidate. Every follower votes for L, for three reasons (raft.go requestVote): a
//! server does not check its own suffrage before it votes, L is a voter in every configuration, and
//! L's last entry has the highest term. L wins in the term after `CurrentTerm`, and overwrites the
//! followers' last entries. All servers then have the same configuration.
//!
//! # A server that is bootstrapped again
//!
//! Raft's own bootstrap writes entry 1 with term 1 and a single member, and Raft compares entries
//! only by index and term. So a server that restarts on an empty disk with `--raft.bootstrap=true`
//! keeps its own entry 1 in place of the cluster's configuration. Three rules prevent it from later
//! leading alone. Tests with real Raft showed that each is needed.
//!
//! - L's last entry repeats the full configuration, and is replicated to that server. Its term is
//!   greater than its index. A lone server appends one entry per start, so its entry i has at most
//!   term i, and the two entries are never mistaken for each other.
//! - The entries that the cluster appends have terms above 1000, which a lone server would reach
//!   only after a thousand restarts.
//! - L's last entry has the same term and index as the no-op entry that releases up to 0.3.0 wrote
//!   in its place. With a higher term, a server that is regenerated for a cluster of those releases
//!   would win an election and discard all blocks.
//!
//! # Why it is safe
//!
//! Raft itself would never write these logs. A real leader commits an entry of its own before it
//! changes the configuration. Also, the configurations of two followers differ in two servers, so
//! their majorities need not overlap.
//!
//! Neither point matters, because only candidates and leaders count votes and commits, each by its
//! own configuration. Follower i is neither of these while its special configuration is its last
//! entry. It does not start an election as a nonvoter, and a leader asks it to start one
//! (TimeoutNow) only after it has all of the leader's entries, which replace the special one. That
//! entry never reaches another server either, because only a leader sends entries. All counting
//! therefore uses the configuration at index 1. Finally, entries with the same index and term are
//! identical on all servers, so Raft's log matching property holds from the start.
//!
//! # The cost
//!
//! If L never starts, no election starts and the cluster waits. A follower that has received
//! nothing cannot distinguish a leader that won and then failed from one that never started, so no
//! plan that guarantees L's victory can avoid this. Nothing has been committed at that point.
//! Either start L, or generate the state again with another leader for all servers, including L.
//!
//! # The open election
//!
//! Each server gets only entry 1 and `CurrentTerm` T0, and L also gets a vote for itself. That is
//! what Raft's own bootstrap writes, and any voter can win. Until the membership changes, there is
//! no later configuration entry that would correct a server that is bootstrapped again.
//!
//! # Recovery
//!
//! A recovery uses the named election on top of a snapshot whose index is above all that the
//! cluster ever stored. L's last entry is then a no-op with term T0+n. See [`recovered`].

mod files;
pub mod recovered;

use std::borrow::Cow;

pub use files::StateFiles;
pub use recovered::{Error, Snapshot};

use crate::cluster::{ClusterSpec, Election};
use crate::raft::{
    CURRENT_TERM, Index, LAST_VOTE_CAND, LAST_VOTE_TERM, Log, LogType, MAX_INDEX_OR_TERM, Server,
    StableState, Suffrage, Term, codec,
};
use crate::state::TERM_DISTANCE;

/// The lowest distance between the initial term and the term of the leader's last entry. It keeps
/// that term above the entry's index, which is at most 3.
const MIN_LEADER_TERM_OFFSET: u64 = 3;

/// The initial state of all servers of a cluster.
#[derive(Debug, Clone)]
pub struct Plan<'a> {
    spec: &'a ClusterSpec,
    /// The encoded configuration of all members, which is the data of every server's first entry.
    encoded_configuration: Vec<u8>,
    /// For each member, the offset of its suffrage byte in `encoded_configuration`.
    suffrage_offsets: Vec<usize>,
    /// The encoded unsafe head. It is stored in entry 2, or in the snapshot if there is one.
    payload: Option<&'a [u8]>,
    /// The index of the snapshot that precedes the log. Only a recovery has one.
    snapshot_index: Option<Index>,
    leader_entry: LeaderEntry,
}

/// The kind of the initial leader's last entry in a named election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LeaderEntry {
    /// The configuration of all members, repeated.
    Configuration,
    /// A no-op. A recovery uses this, and so did `generate` up to release 0.3.0.
    Noop,
}

/// The role of a server in the first election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The initial leader.
    Leader,
    /// Another voter. Followers are numbered from 1, in the order of the members.
    Follower(u64),
    /// A server that neither votes nor starts elections.
    Nonvoter,
}

/// The content of one server's two stores.
///
/// All entries are written in one transaction, and then each stable key in a transaction of its
/// own. This order determines the bytes of the files.
#[derive(Debug)]
pub struct NodePlan<'a> {
    /// The server that the stores belong to.
    pub server: &'a Server,
    /// The server's role in the first election.
    pub role: Role,
    /// The log, from index 1 or from the index after the snapshot.
    pub entries: Vec<Log<'a>>,
    /// The keys and values of the stable store.
    pub stable: Vec<(&'static str, Vec<u8>)>,
}

impl<'a> Plan<'a> {
    /// Plans the first election of a new cluster.
    pub fn new(spec: &'a ClusterSpec) -> Plan<'a> {
        let mut encoded_configuration = Vec::new();
        let mut suffrage_offsets = Vec::new();
        codec::encode_configuration_with_offsets(
            spec.configuration(),
            &mut encoded_configuration,
            |offset| suffrage_offsets.push(offset),
        );
        Plan {
            spec,
            encoded_configuration,
            suffrage_offsets,
            payload: None,
            snapshot_index: None,
            leader_entry: LeaderEntry::Configuration,
        }
    }

    /// Returns the plan that releases up to 0.3.0 wrote for the same cluster.
    pub(crate) fn to_legacy_plan(&self) -> Plan<'a> {
        Plan {
            leader_entry: LeaderEntry::Noop,
            ..self.clone()
        }
    }

    /// Plans the first election after a recovery, as described in [`recovered`].
    ///
    /// The spec's initial term must be above every term that any server of the cluster ever had,
    /// and `index` above every index. `head` is the encoded payload envelope from which all servers
    /// start.
    ///
    /// # Errors
    /// Fails if `index` is 0, or too high for further entries.
    pub fn recovered(
        spec: &'a ClusterSpec,
        index: Index,
        head: &'a [u8],
    ) -> Result<Plan<'a>, Error> {
        recovered::check_snapshot_index(index)?;
        Ok(Plan {
            payload: Some(head),
            snapshot_index: Some(index),
            leader_entry: LeaderEntry::Noop,
            ..Plan::new(spec)
        })
    }

    /// Sets the unsafe head, as an encoded payload envelope. Without one, the cluster elects a
    /// leader but cannot produce blocks.
    #[must_use]
    pub fn with_payload(self, payload: &'a [u8]) -> Plan<'a> {
        Plan {
            payload: Some(payload),
            ..self
        }
    }

    /// Returns the encoded unsafe head, if the plan has one.
    pub fn payload(&self) -> Option<&'a [u8]> {
        self.payload
    }

    /// Returns the cluster that the plan is for.
    pub fn spec(&self) -> &'a ClusterSpec {
        self.spec
    }

    /// Returns the snapshot from which every server starts. Only the plan of a recovery has one.
    pub fn snapshot(&self) -> Option<Snapshot<'a>> {
        Some(Snapshot::new(
            self.spec,
            self.snapshot_index?,
            self.payload.unwrap_or_default(),
        ))
    }

    /// Returns the `CurrentTerm` of every server. The first election takes place in the next term.
    pub fn final_term(&self) -> Term {
        match (self.spec.election(), self.leader_entry) {
            (Election::Named, LeaderEntry::Configuration) => {
                self.initial_term_plus(self.voter_count() + TERM_DISTANCE)
            }
            (Election::Named, LeaderEntry::Noop) => self.initial_term_plus(self.voter_count()),
            (Election::Open, _) => self.spec.initial_term(),
        }
    }

    /// Returns the plan of each server, in the order of the members. Each is built on demand,
    /// because those of a large cluster do not fit in memory together.
    pub fn nodes(&self) -> impl Iterator<Item = NodePlan<'_>> {
        self.roles().map(|(server, role)| self.node(server, role))
    }

    /// Returns each server with its role, in the order of the members.
    pub(crate) fn roles(&self) -> impl Iterator<Item = (&Server, Role)> {
        let mut follower_count = 0;
        self.spec.configuration().servers.iter().map(move |server| {
            let role = if server.suffrage != Suffrage::Voter {
                Role::Nonvoter
            } else if server.id == self.spec.leader().id {
                Role::Leader
            } else {
                follower_count += 1;
                Role::Follower(follower_count)
            };
            (server.as_ref(), role)
        })
    }

    /// Returns the plan of one server, given the role that [`Plan::roles`] assigns to it.
    pub(crate) fn node<'s>(&'s self, server: &'s Server, role: Role) -> NodePlan<'s> {
        NodePlan {
            server,
            role,
            entries: self.log_entries(server, role),
            stable: self.stable_pairs(role),
        }
    }

    fn voter_count(&self) -> u64 {
        self.spec.configuration().voters().count() as u64
    }

    /// Adds `offset` to the initial term, but always leaves one term for the first election.
    fn initial_term_plus(&self, offset: u64) -> Term {
        let term = self.spec.initial_term().0.saturating_add(offset);
        Term(term.min(MAX_INDEX_OR_TERM - 1))
    }

    /// Builds a server's log: the entries that all servers share, and the one that decides the
    /// election.
    fn log_entries(&self, server: &Server, role: Role) -> Vec<Log<'_>> {
        let initial_term = self.spec.initial_term();
        let first_index = self.snapshot_index.map_or(1, |index| index.0 + 1);
        let mut entries = vec![configuration_entry(
            Index(first_index),
            initial_term,
            Cow::Borrowed(&self.encoded_configuration),
        )];

        // After a recovery, the unsafe head is in the snapshot instead.
        if self.snapshot_index.is_none()
            && let Some(payload) = self.payload
        {
            entries.push(Log::new(
                Index(2),
                initial_term,
                LogType::Command,
                Some(Cow::Borrowed(payload)),
            ));
        }

        let last_index = Index(first_index + entries.len() as u64);
        match (self.spec.election(), role) {
            (Election::Named, Role::Leader) => entries.push(self.last_entry_of_leader(last_index)),
            (Election::Named, Role::Follower(number)) => {
                // This cannot overflow, because `ClusterSpec` reserves one term for each voter.
                let term = Term(initial_term.0 + number);
                let configuration = self.configuration_with_demoted(server);
                entries.push(configuration_entry(
                    last_index,
                    term,
                    Cow::Owned(configuration),
                ));
            }
            (Election::Open, _) | (_, Role::Nonvoter) => {}
        }
        entries
    }

    /// Builds the entry whose term is higher than that of every follower's last entry.
    fn last_entry_of_leader(&self, index: Index) -> Log<'_> {
        match self.leader_entry {
            LeaderEntry::Configuration => {
                let term = self.initial_term_plus(self.voter_count().max(MIN_LEADER_TERM_OFFSET));
                configuration_entry(index, term, Cow::Borrowed(&self.encoded_configuration))
            }
            LeaderEntry::Noop => Log::new(index, self.final_term(), LogType::Noop, None),
        }
    }

    /// Returns the encoded configuration with `server`, which must be a member, changed to a
    /// nonvoter.
    ///
    /// Only one byte differs, so patching it is much faster in a large cluster than encoding all
    /// members again.
    fn configuration_with_demoted(&self, server: &Server) -> Vec<u8> {
        let mut encoded = self.encoded_configuration.clone();
        let members = &self.spec.configuration().servers;
        let position = members
            .iter()
            .position(|member| member.id == server.id)
            .expect("the server comes from the same configuration");
        encoded[self.suffrage_offsets[position]] = Suffrage::Nonvoter.to_byte();
        encoded
    }

    /// Returns the current term and the vote of a server. In an open election, only the initial
    /// leader has a vote.
    fn stable_pairs(&self, role: Role) -> Vec<(&'static str, Vec<u8>)> {
        let term = self.final_term().0.to_be_bytes().to_vec();
        let mut pairs = vec![(CURRENT_TERM, term.clone())];
        if self.spec.election() == Election::Named || role == Role::Leader {
            // Raft records the candidate's address, not its id. (hashicorp/raft raft.go
            // persistVote)
            let candidate = self.spec.leader().address.clone().into_bytes();
            pairs.push((LAST_VOTE_TERM, term));
            pairs.push((LAST_VOTE_CAND, candidate));
        }
        pairs
    }
}

impl NodePlan<'_> {
    /// Returns the term and vote as Raft will read them from the stable store.
    pub fn stable_state(&self) -> StableState {
        let mut state = StableState::default();
        for (key, value) in &self.stable {
            state
                .insert(key.as_bytes(), value)
                .expect("a plan's terms have 8 bytes");
        }
        state
    }
}

/// Creates a configuration entry. Like Raft's `BootstrapCluster`, it leaves the append time at
/// zero.
fn configuration_entry(index: Index, term: Term, encoded: Cow<'_, [u8]>) -> Log<'_> {
    Log::new(index, term, LogType::Configuration, Some(encoded))
}
