//! Detects from the traces of earlier replacements that a server's state is half replaced or rolled
//! back.

use std::cmp::Ordering;
use std::path::Path;

use jiff::Timestamp;

use super::facts::Corruption;
use crate::durable::{self, PendingReplacement};
use crate::payload::Head;
use crate::recover::Error;
use crate::report::FindingId;
use crate::state::entries::has_entry;
use crate::state::{CheckLevel, Node, ReplacedState, StateDir, is_behind_replaced_block};

/// The journals of interrupted replacements in the parent of the servers' directories.
pub(super) struct ReplacementTraces {
    interrupted: Vec<PendingReplacement>,
}

impl ReplacementTraces {
    pub(crate) fn read(parent: &Path) -> Result<ReplacementTraces, Error> {
        Ok(ReplacementTraces {
            interrupted: durable::find_pending_replacements(parent)?,
        })
    }

    /// Reports corruption if a replacement of `dir` was interrupted, because `dir` may then hold
    /// either the old or the new state.
    pub(super) fn check_interrupted(&self, dir: &StateDir) -> Result<Option<Corruption>, Error> {
        if !self.may_be_half_replaced(dir)? {
            return Ok(None);
        }
        Ok(Some(Corruption {
            id: FindingId::ReplacementInterrupted.code().to_owned(),
            message: "a command that was replacing this directory was interrupted, and must be \
                      run again"
                .to_owned(),
        }))
    }

    /// Returns whether the journal of an interrupted replacement may concern `dir`. An unreadable
    /// journal may concern any server.
    fn may_be_half_replaced(&self, dir: &StateDir) -> Result<bool, Error> {
        if self
            .interrupted
            .iter()
            .any(|pending| pending.may_have_moved(dir.id()))
        {
            return Ok(true);
        }
        // A mounted volume has its journal inside.
        let inner_journals = durable::find_pending_replacements(dir.path())?;
        Ok(inner_journals
            .iter()
            .any(PendingReplacement::may_be_partial))
    }
}

/// Returns a message if one of the `replaced` states has a term, an entry or a block that the
/// `current` state lacks, and the cluster has not moved on since. `last_block_time` is when a leader
/// appended the current state's last block.
pub(crate) fn rollback_evidence(
    current: &Node,
    last_block_time: Option<Timestamp>,
    replaced: &[ReplacedState],
) -> Option<String> {
    let newer = replaced.iter().find(|replaced| {
        !has_moved_on(current, last_block_time, replaced) && has_lost_data(current, replaced)
    })?;
    let point = newer.point.file_name()?.display();
    Some(match lost_block(current, newer) {
        Some(block) => format!("{point} has the later block {}", block.number),
        None => format!("{point} has a higher term or additional entries"),
    })
}

/// Returns whether the `current` state has superseded the `replaced` one.
///
/// State that was generated again starts over with its terms and indexes, so the unsafe heads are
/// compared. If the replaced state ends at block 100, the current state needs this evidence:
///
/// | Current head | Evidence |
/// |---|---|
/// | Later than block 100 | A leader has appended any entry. |
/// | Block 100 | A leader has appended an entry since the replacement. |
/// | Earlier than block 100 | A leader has appended a block since the replacement. |
///
/// The last case needs a block because rolled-back servers can elect a leader among themselves,
/// which does not show that the chain has continued. A missing time counts as no evidence. The
/// times come from the clocks of two hosts, so a leader whose clock is ahead can hide a rollback.
fn has_moved_on(
    current: &Node,
    last_block_time: Option<Timestamp>,
    replaced: &ReplacedState,
) -> bool {
    let own = current.head.map(|stored| stored.head);
    let [own, old] =
        [own, replaced.last_block()].map(|head| head.map(|head| (head.timestamp, head.number)));
    let appended_at = match own.cmp(&old) {
        Ordering::Greater => return current.has_been_used(),
        Ordering::Equal => current.log.times.map(|(_, last)| last),
        Ordering::Less => last_block_time,
    };
    appended_at
        .zip(replaced.replaced_at())
        .is_some_and(|(appended_at, replaced_at)| appended_at > replaced_at)
}

/// Returns whether `current` lacks the term, the last entry or the last block of `replaced`.
///
/// For example, a server had reached entry 120 when a backup that ends at entry 100 was restored.
/// It may have acknowledged the entries 101 to 120, which only `replaced` still shows.
///
/// If the current log cannot be read, the entry counts as lost. If the old state cannot be loaded
/// or was never used, nothing counts as lost, so a rollback from such state goes unnoticed here.
fn has_lost_data(current: &Node, replaced: &ReplacedState) -> bool {
    let old = Node::load(&StateDir::new(&replaced.path), CheckLevel::Content);
    let Some(old) = old.ok().filter(Node::has_been_used) else {
        return false;
    };
    let (index, term) = old.last();
    old.seen_term() > Some(current.stable.term())
        || !matches!(has_entry(current, index, term), Ok(true))
        || lost_block(current, replaced).is_some()
}

/// Returns the last block of `replaced` if `current` is behind it. Terms and indexes can hide that,
/// because the leader of a halted chain keeps appending entries without blocks.
fn lost_block(current: &Node, replaced: &ReplacedState) -> Option<Head> {
    // The plan that wrote unused state has named the blocks that it discards. Planning again from
    // that state, as for another initial leader, discards no more.
    if current.is_recovered() {
        return None;
    }
    let head = current.head.map(|stored| stored.head);
    replaced
        .last_block()
        .filter(|&block| is_behind_replaced_block(head, block))
}
