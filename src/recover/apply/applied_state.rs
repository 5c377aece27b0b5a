//! Decides whether a server's state is a plan's state, descends from it, or is unrelated to it.
//!
//! Two plans for one cluster often have the same index and term, and the state of a later recovery
//! has higher ones, so numbers alone prove nothing. State descends from a plan only if everything
//! that it still holds of a recovery agrees with this plan, and the server has been used since.

use crate::durable::read_file;
use crate::payload::Head;
use crate::plan::{NodePlan, Plan, Snapshot};
use crate::raft::{Index, Log, LogType, STATE_FILE, SnapshotMeta, Term};
use crate::recover::error::{Difference, Error};
use crate::recover::plan_file::PlanFile;
use crate::state::entries::{self, Entries};
use crate::state::{Node, StateDir};

/// State of a server compared with a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AppliedState {
    /// The server has exactly the planned state.
    Planned,
    /// The server started from the planned state, or received it from the leader, and has been used
    /// since.
    UsedSincePlan,
    /// The server has other state, or state whose origin cannot be established.
    Other(Difference),
}

/// Compares one server's state with a plan.
pub(crate) fn applied_state(file: &PlanFile, node: &Node) -> Result<AppliedState, Error> {
    let spec = file.cluster()?;
    let head_bytes = file.head.bytes()?;
    let plan = Plan::recovered(&spec, file.index, &head_bytes)?;
    let Some(server) = plan.nodes().find(|planned| planned.server.id == node.id) else {
        return Ok(AppliedState::Other(Difference::Server {
            id: node.id.clone(),
        }));
    };
    let snapshot = plan.snapshot().expect("a recovery plan has a snapshot");
    let head = Head::peek(&head_bytes).expect("PlannedHead::bytes has decoded the head");
    let expected = ExpectedState {
        plan: &plan,
        server,
        snapshot,
        snapshot_index: file.index,
        head,
    };
    expected.compare(node)
}

/// How a server's newest snapshot relates to the planned one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SnapshotKind {
    /// The planned snapshot, as `recover apply` wrote it.
    Applied,
    /// The planned snapshot, received from a leader. Raft stores it under a new name.
    Received,
    /// A snapshot that a running cluster took at a higher index.
    Later,
}

/// The part of a log entry that Raft replicates unchanged and a plan determines.
#[derive(Debug, Clone, PartialEq, Eq)]
struct EntryContent {
    term: Term,
    kind: LogType,
    data: Option<Vec<u8>>,
}

impl From<&Log<'_>> for EntryContent {
    fn from(log: &Log<'_>) -> EntryContent {
        EntryContent {
            term: log.term,
            kind: log.kind,
            data: log.data.as_deref().map(<[u8]>::to_vec),
        }
    }
}

/// The entries that directly follow the index S of the planned snapshot.
#[derive(Debug, Default)]
struct LogStart {
    /// Entry S+1, which holds the planned members.
    members_entry: Option<EntryContent>,
    /// Entry S+2, which decides the first election.
    election_entry: Option<EntryContent>,
    /// The first block after these entries, unless a gap precedes it. It is read only if a later
    /// snapshot has replaced the planned head.
    first_block: Option<Head>,
}

impl LogStart {
    /// Reads the entries after `snapshot_index`, and stops as soon as all fields are known.
    fn read(
        node: &Node,
        snapshot_index: Index,
        snapshot_kind: SnapshotKind,
    ) -> Result<LogStart, entries::Error> {
        let mut start = LogStart::default();
        if node.log.count == 0 {
            return Ok(start);
        }
        let first_index = snapshot_index.0.saturating_add(1);
        let mut entries = Entries::open(&node.path, Index(first_index))?.with_small_first_chunk();
        let mut previous_index = snapshot_index;
        while let Some(log) = entries.next_log()? {
            // A server that has received a later snapshot lacks the blocks before that snapshot.
            let is_after_gap = previous_index.0.checked_add(1) != Some(log.index.0);
            previous_index = log.index;
            let needs_first_block = snapshot_kind == SnapshotKind::Later
                && start.election_entry.is_some()
                && !is_after_gap;
            match log.index.0.saturating_sub(first_index) {
                0 => start.members_entry = Some(EntryContent::from(&log)),
                1 => start.election_entry = Some(EntryContent::from(&log)),
                _ if needs_first_block => start.first_block = entries::block_head(&log),
                _ => break,
            }
            if start.first_block.is_some() {
                break;
            }
        }
        Ok(start)
    }
}

/// The state that a plan prescribes for one server.
struct ExpectedState<'a> {
    plan: &'a Plan<'a>,
    server: NodePlan<'a>,
    snapshot: Snapshot<'a>,
    /// The index S of the planned snapshot.
    snapshot_index: Index,
    head: Head,
}

impl ExpectedState<'_> {
    /// Compares the server's snapshot, log and stable store with this state. An exact match is
    /// tried first. Any other state must prove that it descends from the plan.
    fn compare(&self, node: &Node) -> Result<AppliedState, Error> {
        let snapshot_kind = match self.classify_snapshot(node) {
            Ok(snapshot_kind) => snapshot_kind,
            Err(difference) => return Ok(AppliedState::Other(difference)),
        };
        if node.known_log().is_none() || node.known_stable().is_none() {
            return Ok(AppliedState::Other(Difference::Unreadable));
        }
        let log = match LogStart::read(node, self.snapshot_index, snapshot_kind) {
            Ok(log) => log,
            Err(entries::Error::Entry { .. }) => {
                return Ok(AppliedState::Other(Difference::Unreadable));
            }
            Err(error) => return Err(error.into()),
        };

        let has_planned_snapshot = snapshot_kind != SnapshotKind::Later;
        if has_planned_snapshot && self.has_planned_stores(node, &log) {
            if self.has_planned_head(node) {
                return Ok(AppliedState::Planned);
            }
            // The snapshot's checksum is the planned one, so its state file must be corrupt.
            return Ok(AppliedState::Other(Difference::Unreadable));
        }
        Ok(match self.check_descent(node, snapshot_kind, &log) {
            Ok(()) => AppliedState::UsedSincePlan,
            Err(difference) => AppliedState::Other(difference),
        })
    }

    /// Returns the index S+`offset`.
    fn index_after_snapshot(&self, offset: u64) -> Index {
        Index(self.snapshot.meta.index.0.saturating_add(offset))
    }

    /// Returns the planned entry S+1.
    fn planned_members_entry(&self) -> Option<EntryContent> {
        self.server.entries.first().map(EntryContent::from)
    }

    /// Returns the planned entry S+2, if this server has one.
    fn planned_election_entry(&self) -> Option<EntryContent> {
        self.server.entries.get(1).map(EntryContent::from)
    }

    /// Relates the server's newest snapshot to the planned one. Fails if it cannot descend from the
    /// plan.
    fn classify_snapshot(&self, node: &Node) -> Result<SnapshotKind, Difference> {
        let planned = &self.snapshot.meta;
        let Some(newest) = node.snapshots.listed.first() else {
            return Err(Difference::NoSnapshot {
                expected: planned.id.clone(),
            });
        };
        if (newest.index, newest.term) == (planned.index, planned.term) {
            if newest.crc != planned.crc || newest.configuration != planned.configuration {
                return Err(Difference::OtherPlan);
            }
            if newest.id == planned.id {
                return Ok(SnapshotKind::Applied);
            }
            return Ok(SnapshotKind::Received);
        }
        // Old state that kept running also reaches higher numbers, but its members predate the
        // plan.
        let is_later = newest.index > planned.index
            && newest.term >= planned.term
            && newest.configuration_index > planned.index;
        if !is_later {
            return Err(Difference::Snapshot {
                expected: planned.id.clone(),
                found: newest.id.clone(),
            });
        }
        if is_recovery_snapshot(newest) {
            return Err(Difference::OtherPlan);
        }
        Ok(SnapshotKind::Later)
    }

    /// Returns whether the log, the term and the vote are exactly as planned.
    fn has_planned_stores(&self, node: &Node, log: &LogStart) -> bool {
        node.stable == self.server.stable_state()
            && node.log.count == self.server.entries.len() as u64
            && !has_leader_appended_entries(node)
            && log.members_entry == self.planned_members_entry()
            && log.election_entry == self.planned_election_entry()
    }

    /// Returns whether the newest snapshot's state file holds the planned head, byte for byte.
    fn has_planned_head(&self, node: &Node) -> bool {
        let Some(newest) = node.snapshots.listed.first() else {
            return false;
        };
        let path = StateDir::new(&node.path)
            .snapshots_path()
            .join(&newest.directory)
            .join(STATE_FILE);
        let planned = self.snapshot.state;
        read_file(&path, planned.len() as u64).is_ok_and(|stored| stored == planned)
    }

    /// Checks that state which is not exactly as planned started from this plan, and has been used
    /// since.
    fn check_descent(
        &self,
        node: &Node,
        snapshot_kind: SnapshotKind,
        log: &LogStart,
    ) -> Result<(), Difference> {
        let planned_term = self.plan.final_term();
        if node.stable.term() < planned_term {
            return Err(Difference::Term {
                expected: planned_term,
                found: node.stable.term(),
            });
        }
        self.check_vote(node)?;
        self.check_members_entry(node, snapshot_kind, log)?;
        self.check_election_entry(node, snapshot_kind, log)?;
        if snapshot_kind == SnapshotKind::Later {
            self.check_later_snapshot(node, log)?;
        }
        // Unused state of this plan would have matched exactly, so another plan wrote this state.
        if !self.has_been_used(node) {
            return Err(Difference::OtherPlan);
        }
        Ok(())
    }

    /// Returns whether the server has seen an election or a leader. The first election is held in
    /// the term after the planned one.
    fn has_been_used(&self, node: &Node) -> bool {
        node.seen_term() > Some(self.plan.final_term()) || has_leader_appended_entries(node)
    }

    /// Checks that neither the planned vote nor a vote in the first election names another leader.
    fn check_vote(&self, node: &Node) -> Result<(), Difference> {
        let Some((term, candidate)) = node.stable.vote() else {
            return Ok(());
        };
        let spec = self.plan.spec();
        if candidate == spec.leader().address {
            return Ok(());
        }
        let planned_term = self.plan.final_term();
        // A real vote holds the address as resolved, so an unknown address may be the leader's.
        let is_other_member = spec
            .configuration()
            .servers
            .iter()
            .any(|server| server.address == candidate);
        let is_first_election = term.0 == planned_term.0.saturating_add(1);
        if term == planned_term || (is_first_election && is_other_member) {
            return Err(Difference::OtherPlan);
        }
        Ok(())
    }

    /// Checks that entry S+1 is the planned configuration, or that Raft had a reason to omit it.
    fn check_members_entry(
        &self,
        node: &Node,
        snapshot_kind: SnapshotKind,
        log: &LogStart,
    ) -> Result<(), Difference> {
        let last_index = node.log.last.map(|(index, _)| index);
        let is_as_expected = match (&log.members_entry, snapshot_kind) {
            (Some(_), _) => log.members_entry == self.planned_members_entry(),
            // Raft removes entries only up to its newest snapshot.
            (None, SnapshotKind::Applied) => false,
            // A server that has just received the snapshot has nothing after it yet.
            (None, SnapshotKind::Received) => last_index < Some(self.index_after_snapshot(1)),
            (None, SnapshotKind::Later) => true,
        };
        if !is_as_expected {
            return Err(Difference::Log {
                index: self.index_after_snapshot(1),
                term: self.snapshot.meta.term,
            });
        }
        Ok(())
    }

    /// Checks that entry S+2, if the log has it, was planned for this server or for the initial
    /// leader.
    fn check_election_entry(
        &self,
        node: &Node,
        snapshot_kind: SnapshotKind,
        log: &LogStart,
    ) -> Result<(), Difference> {
        if log.election_entry.is_none() || log.election_entry == self.planned_election_entry() {
            return Ok(());
        }
        // The leader overwrites every other server's second entry with its own.
        let leaders_entry = EntryContent {
            term: self.plan.final_term(),
            kind: LogType::Noop,
            data: None,
        };
        if log.election_entry != Some(leaders_entry) {
            return Err(Difference::OtherPlan);
        }
        // A log that ends with the leader's entry is also what another plan writes for its own
        // leader.
        let leader_address = &self.plan.spec().leader().address;
        let voted_for_leader = node
            .stable
            .vote()
            .is_some_and(|(_, candidate)| candidate == *leader_address);
        let ends_here = node
            .log
            .last
            .is_some_and(|(index, _)| index == self.index_after_snapshot(2));
        if ends_here && snapshot_kind == SnapshotKind::Applied && !voted_for_leader {
            return Err(Difference::OtherPlan);
        }
        Ok(())
    }

    /// Checks what remains of the plan after a later snapshot has replaced the planned one.
    fn check_later_snapshot(&self, node: &Node, log: &LogStart) -> Result<(), Difference> {
        let starts_from_other_head = log
            .first_block
            .is_some_and(|block| !block.sequences_on(&self.head));
        if starts_from_other_head {
            return Err(Difference::OtherPlan);
        }
        // The log still has the planned members, and `check_members_entry` has compared them.
        if log.members_entry.is_some() && log.first_block.is_some() {
            return Ok(());
        }
        // What the log lacks, the snapshot's members and the head must show.
        let has_planned_members = log.members_entry.is_some()
            || node.snapshots.listed.first().is_some_and(|newest| {
                newest.configuration_index == self.index_after_snapshot(1)
                    && newest.configuration == self.snapshot.meta.configuration
            });
        let has_reached_head = node.head.is_some_and(|stored| {
            stored.head.number > self.head.number || stored.head.hash == self.head.hash
        });
        if !has_planned_members || !has_reached_head {
            return Err(Difference::Unproven);
        }
        Ok(())
    }
}

/// Returns whether a leader appended any entry of the log. Only a leader adds timestamps to
/// entries.
fn has_leader_appended_entries(node: &Node) -> bool {
    node.log.dated > 0
}

/// Returns whether a recovery wrote this snapshot.
///
/// A snapshot that op-conductor takes never ends at a configuration entry, because Raft does not
/// pass those to its state machine. (hashicorp/raft fsm.go runFSM)
fn is_recovery_snapshot(meta: &SnapshotMeta) -> bool {
    meta.configuration_index == meta.index
}
