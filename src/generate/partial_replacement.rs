//! Refuses to generate a part of a cluster that has produced blocks.
//!
//! A server with generated state has lost its log but still votes, so it can elect a leader that
//! lacks committed blocks. Replacing all servers at once has no such risk. One check
//! starts from the directories that stay, and the other from those that are replaced, whose cluster may
//! have members on other hosts.
//!
//! A server with an unreadable log counts as unused if it still has the term of the generated state
//! beside it, as in `verify`. That is wrong only if the other directories were generated again with
//! exactly the term that the server has reached.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Change, Error, UsedState, WriteOptions};
use crate::durable::Root;
use crate::plan::Plan;
use crate::raft::{Configuration, LogId, Term};
use crate::state::{CheckLevel, Node, StateDir, has_state};

/// The index at which `generate` stores the unsafe head. A leader's first block has a higher index,
/// because it follows the configuration and the leader's no-op entry.
const GENERATED_HEAD_INDEX: u64 = 2;

/// What has happened to a server's state, from the least to the most valuable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum History {
    Absent,
    Generated,
    /// Raft has used the state, but has stored no block in it.
    Started,
    /// The log cannot be read, so it may have produced blocks.
    Unknown,
    ProducedBlocks,
}

/// The facts about one directory of the output directory.
struct StoredServer<'a> {
    id: &'a str,
    history: History,
    last_log_id: LogId,
    members: Option<Arc<Configuration>>,
}

impl<'a> StoredServer<'a> {
    /// Reads the server `id`. `generated_terms` caches the result of [`read_generated_terms`], which
    /// only a server with an unreadable log needs.
    fn read(
        plan: &Plan<'_>,
        root: &Root,
        id: &'a str,
        generated_terms: &OnceCell<BTreeSet<Term>>,
    ) -> StoredServer<'a> {
        let directory = root.locate_after_recovery(id);
        let mut server = StoredServer {
            id,
            history: History::Unknown,
            last_log_id: LogId::default(),
            members: None,
        };
        if matches!(has_state(&directory), Ok(false)) {
            server.history = History::Absent;
        } else if let Ok(node) = Node::load(&StateDir::new(&directory), CheckLevel::Content) {
            let is_unreadable_but_unused = node.known_log().is_none()
                && !node
                    .may_have_run(generated_terms.get_or_init(|| read_generated_terms(plan, root)));
            server.history = if is_unreadable_but_unused {
                History::Generated
            } else {
                history_of(&node)
            };
            server.last_log_id = node.last_log_id();
            server.members = node.members().map(|members| members.configuration);
        }
        server
    }

    /// Returns whether the members in this state are known, and include the server `id`.
    fn lists(&self, id: &str) -> bool {
        let mut members = self.members.iter();
        members.any(|members| members.server(id).is_some())
    }
}

/// Returns the terms of the planned members that have freshly generated state in `root`.
fn read_generated_terms(plan: &Plan<'_>, root: &Root) -> BTreeSet<Term> {
    let mut terms = BTreeSet::new();
    for member in &plan.spec().configuration().servers {
        let directory = root.locate_after_recovery(member.id.as_str());
        if let Ok(node) = Node::load(&StateDir::new(&directory), CheckLevel::Content) {
            terms.extend(node.generated_term());
        }
    }
    terms
}

fn history_of(node: &Node) -> History {
    let has_produced_head = node
        .head
        .is_some_and(|stored| stored.in_snapshot || stored.index > GENERATED_HEAD_INDEX);
    if node.is_freshly_generated() {
        History::Generated
    } else if has_produced_head || node.has_unknown_head() {
        History::ProducedBlocks
    } else if node.known_log().is_none() {
        History::Unknown
    } else {
        History::Started
    }
}

/// Refuses to write a server beside a directory that stays, may have produced blocks, and lists that
/// server. `changes` has one item for each server of `plan`, and `foreign_names` are the other entries
/// of `root`.
///
/// op-conductor opens the directory that has its id, so one such as `b.old` is no server.
pub(super) fn check_no_member_with_blocks_stays(
    plan: &Plan<'_>,
    root: &Root,
    changes: &[Change],
    foreign_names: &[String],
) -> Result<(), Error> {
    let mut written_ids = Vec::new();
    let mut staying_names: Vec<&str> = foreign_names.iter().map(String::as_str).collect();
    for ((server, _), change) in plan.roles().zip(changes) {
        if *change == Change::Written {
            written_ids.push(server.id.as_str());
        } else {
            staying_names.push(&server.id);
        }
    }
    staying_names.sort_unstable();

    let generated_terms = OnceCell::new();
    let mut directories = Vec::new();
    let mut used = Vec::new();
    for name in staying_names {
        let stored = StoredServer::read(plan, root, name, &generated_terms);
        if stored.history < History::Unknown {
            continue;
        }
        let is_planned = plan.spec().configuration().server(name).is_some();
        let is_in_same_cluster = if stored.members.is_some() {
            (is_planned || stored.lists(name)) && written_ids.iter().any(|id| stored.lists(id))
        } else {
            // Unreadable state belongs to the cluster that lists it.
            let mut replaced = written_ids.iter();
            is_planned
                || replaced
                    .any(|id| StoredServer::read(plan, root, id, &generated_terms).lists(name))
        };
        if is_in_same_cluster {
            directories.push(root.path().join(name));
            used.extend(UsedState::detect(name, &root.locate_after_recovery(name)));
        }
    }
    if directories.is_empty() {
        return Ok(());
    }
    Err(Error::BesideBlocks {
        ids: written_ids.into_iter().map(str::to_owned).collect(),
        directories,
        used,
    })
}

/// Refuses to replace the servers `replaced_ids` if one of them may have a produced block, unless
/// `root` holds the whole cluster of that server, and no member is left out by `options.only`.
pub(super) fn check_whole_cluster_is_replaced(
    plan: &Plan<'_>,
    root: &Root,
    options: &WriteOptions<'_>,
    replaced_ids: &[String],
) -> Result<(), Error> {
    let generated_terms = OnceCell::new();
    let replaced: Vec<StoredServer<'_>> = replaced_ids
        .iter()
        .map(|id| StoredServer::read(plan, root, id, &generated_terms))
        .collect();
    // The most advanced log has the latest members.
    let Some(latest) = replaced
        .iter()
        .filter(|server| server.history >= History::Unknown)
        .max_by_key(|server| (server.history, server.last_log_id))
    else {
        return Ok(());
    };
    let members = match &latest.members {
        Some(members) => members.as_ref(),
        None => plan.spec().configuration(),
    };

    let mut histories = Vec::new();
    for member in &members.servers {
        let id = member.id.as_str();
        let history = match replaced.iter().find(|server| server.id == id) {
            Some(server) => server.history,
            None if options.only.is_some_and(|only_id| only_id != id) => History::Absent,
            None => StoredServer::read(plan, root, id, &generated_terms).history,
        };
        histories.push((id, history));
    }

    let others = members_left_out(&histories, members.quorum());
    if others.is_empty() {
        return Ok(());
    }
    Err(Error::PartOfCluster {
        id: latest.id.to_owned(),
        others,
    })
}

/// Returns the members whose real state is not among `histories`.
///
/// A host often has unused directories for the other servers, because `generate` writes all of them
/// by default. Producing a block takes a quorum, so if fewer servers have been started here, the
/// others run elsewhere.
fn members_left_out(histories: &[(&str, History)], quorum: usize) -> Vec<String> {
    let started_count = histories
        .iter()
        .filter(|(_, history)| *history >= History::Started)
        .count();
    let has_unused_copies = started_count < quorum;
    histories
        .iter()
        .filter(|(_, history)| {
            *history == History::Absent || (has_unused_copies && *history == History::Generated)
        })
        .map(|(id, _)| (*id).to_owned())
        .collect()
}
