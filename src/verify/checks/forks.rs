//! Servers that look like one cluster and are two, or the other way round: a volume of a chain that
//! was reset, a copy that ran elsewhere, a backup that was restored with new names on some servers.

use crate::cluster::canonical_address;
use crate::raft::{Configuration, Index, LogType, Server, StableState, Term};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::state::entries::Entries;
use crate::verify::cluster::{ahead, members_of};
use crate::verify::history::{History, Successive, has_entry, walk};
use crate::verify::log_matching::content_at;

/// Reports servers that lack what a quorum of the others has confirmed, and have what no leader of
/// these others can have sent. Servers that were rolled back are none: all that they have is in the
/// newer logs. (Leader Completeness, Raft paper, 5.4.3)
pub(in crate::verify) fn forked(
    nodes: &[Node],
    histories: &[History],
    findings: &mut Vec<Finding>,
) {
    let all: Vec<(&Node, &History)> = nodes.iter().zip(histories).collect();
    let Some(Confirmed {
        index,
        term,
        holders,
    }) = Confirmed::of(&all)
    else {
        return;
    };
    for (node, history) in &all {
        // What a snapshot covers was confirmed, though the log below it was cut off or replaced.
        let is_covered = node
            .snapshots
            .listed
            .first()
            .is_some_and(|meta| meta.index >= index && meta.term >= term);
        if !node.has_run()
            || node.known_log().is_none()
            || is_covered
            || has_entry(node, history, index, term)
        {
            continue;
        }
        let lack = |index, term| {
            holders
                .iter()
                .all(|(holder, history)| !has_entry(holder, history, index, term))
        };
        let elected = history
            .last_elected()
            .filter(|(_, own)| *own > term)
            .map(|(_, own)| format!("entries of term {own}"));
        let snapshot = node
            .snapshots
            .listed
            .first()
            .filter(|meta| lack(meta.index, meta.term));
        let snapshot = || {
            snapshot.map(|meta| {
                format!(
                    "a snapshot up to entry {} of term {}",
                    meta.index, meta.term
                )
            })
        };
        let Some(own) = elected
            .or_else(snapshot)
            .or_else(|| confirmed_blocks(node, history, &holders))
        else {
            continue;
        };
        let message = format!(
            "this server has {own}, but lacks entry {index} of term {term}, which is committed on {}. Either it ran \
             in another cluster or in a copy of this one, or the other servers were restored and continued without \
             it",
            holders
                .iter()
                .map(|(holder, _)| holder.id.as_str())
                .collect::<Vec<_>>()
                .join(", ")
        );
        findings.push(
            Finding::error(FindingId::ConfigurationsDiffer, message)
                .in_node(&node.id)
                .at_index(index.0),
        );
    }
}

/// The blocks that only `node` has and that were confirmed, in words.
fn confirmed_blocks(
    node: &Node,
    history: &History,
    holders: &[(&Node, &History)],
) -> Option<String> {
    let shared = holders
        .iter()
        .map(|(holder, its)| history.matched(node, its, holder))
        .max()?;
    let blocks = Successive::from(node, Index(shared.0.saturating_add(1)))?;
    Some(format!(
        "consecutive blocks {} to {}",
        blocks.first, blocks.last
    ))
}

/// An entry that a quorum stored in the term in which it was appended: each later leader has it.
struct Confirmed<'a> {
    index: Index,
    term: Term,
    holders: Vec<(&'a Node, &'a History)>,
}

impl<'a> Confirmed<'a> {
    /// The last one that some servers have, which have seen no later term.
    fn of(all: &[(&'a Node, &'a History)]) -> Option<Confirmed<'a>> {
        let is_steady = |node: &Node| {
            let term = node.known_stable().map(StableState::term);
            node.has_run() && node.known_log().is_some() && term == Some(node.last().1)
        };
        let steady: Vec<(&Node, &History)> = all
            .iter()
            .copied()
            .filter(|(node, _)| is_steady(node))
            .collect();
        let mut terms: Vec<Term> = steady.iter().map(|(node, _)| node.last().1).collect();
        terms.sort_unstable();
        terms.dedup();
        terms.into_iter().rev().find_map(|term| {
            let holders = || {
                steady
                    .iter()
                    .copied()
                    .filter(|(node, _)| node.last().1 == term)
            };
            let members = ahead(holders().map(|(node, _)| node))?
                .members()?
                .configuration;
            let holders: Vec<_> = holders()
                .filter(|(node, _)| members.voters().any(|it| it.id == node.id))
                .collect();
            let index = holders.iter().map(|(node, _)| node.last().0).min()?;
            (holders.len() >= members.quorum()).then_some(Confirmed {
                index,
                term,
                holders,
            })
        })
    }
}

/// Entries at the end of a log among which a block is looked for.
const END: u64 = 1000;

/// The servers that were restored with new names: they have the members under other names than the
/// first one, in an entry that both have, and the same blocks.
pub(in crate::verify) fn renamed(nodes: &[Node]) -> Vec<String> {
    let Some(first) = nodes.iter().find(|node| known(node).next().is_some()) else {
        return Vec::new();
    };
    let is_renamed = |node: &&Node| {
        let pairs = known(first).flat_map(|one| known(node).map(move |other| (one, other)));
        let mut pairs = pairs.filter(|((index, _), (other, _))| index == other);
        pairs.any(|((_, one), (_, other))| {
            are_renamed(one, other) && has_its_blocks(first, node, has_same_ids(one, other))
        })
    };
    nodes
        .iter()
        .filter(|node| node.id != first.id)
        .filter(is_renamed)
        .map(|node| node.id.clone())
        .collect()
}

/// The members that a server knows of, each with the index of their entry.
pub(in crate::verify) fn known(node: &Node) -> impl Iterator<Item = (Index, &Configuration)> {
    let logged = [
        &node.log.first_configuration,
        &node.log.latest_configuration,
    ]
    .into_iter()
    .flatten();
    let logged = logged.map(|at| (at.index, &*at.configuration));
    logged.chain(
        node.snapshots
            .listed
            .iter()
            .map(|meta| (meta.configuration_index, &meta.configuration)),
    )
}

/// Whether they can be the same members, some under other names: a restore keeps their order.
fn are_renamed(one: &Configuration, other: &Configuration) -> bool {
    let suffrages = |members: &Configuration| {
        members
            .servers
            .iter()
            .map(|server| server.suffrage)
            .collect::<Vec<_>>()
    };
    // Of a cluster of one there are no other servers.
    one != other && one.servers.len() > 1 && suffrages(one) == suffrages(other)
}

/// Whether all members have the same ids in both.
fn has_same_ids(one: &Configuration, other: &Configuration) -> bool {
    one.servers
        .iter()
        .map(|server| &server.id)
        .eq(other.servers.iter().map(|server| &server.id))
}

/// Whether the last block of a log that ends with, or before, the other one is also in that.
/// `or_none`: whether logs without a block will do, which differ in none.
fn has_its_blocks(one: &Node, other: &Node, or_none: bool) -> bool {
    let (older, newer) = if one.last().0 <= other.last().0 {
        (one, other)
    } else {
        (other, one)
    };
    let start = Index(older.last().0.0.saturating_sub(END));
    let entries = walk(Entries::open(&older.path, start).ok(), |log| {
        (log.kind == LogType::Command).then_some((log.index.0, log.term.0))
    });
    let last = entries.flatten().last();
    last.map_or(or_none, |(index, term)| {
        content_at(older, index, term) == content_at(newer, index, term)
    })
}

/// Reports members of other clusters than that of `kin` at an address that one of its members has:
/// raft doesn't check who sends entries, so both leaders write to the server there. Where all
/// addresses are the same, it is one site under other names.
pub(in crate::verify) fn shared_addresses(nodes: &[Node], kin: &[&Node]) -> Vec<Finding> {
    let own = members_of(kin.iter().copied());
    let strangers = nodes
        .iter()
        .filter(|node| node.has_run() && kin.iter().all(|it| it.id != node.id));
    let at = |it: &Server| {
        own.servers
            .iter()
            .find(|own| canonical_address(&own.address) == canonical_address(&it.address))
    };
    let shared = |other: &Server| {
        let Server { id, address, .. } = &**at(other).filter(|own| own.id != other.id)?;
        let message = format!(
            "{id} and {} belong to different clusters but have the same address, {address}. Both leaders replicate \
             to the server at that address, so blocks can be lost",
            other.id
        );
        let hint = format!(
            "find out whether {id} or {} listens at {address}, and remove the other one by calling \
             conductor_removeServer on the leader of its cluster",
            other.id
        );
        Some(Finding::error(FindingId::AddressSharedByClusters, message).hint(hint))
    };
    let theirs = strangers
        .map(|node| members_of([node]))
        .filter(|it| it.servers.iter().any(|it| at(it).is_none()));
    theirs
        .flat_map(|theirs| {
            theirs
                .servers
                .iter()
                .filter_map(|it| shared(it))
                .collect::<Vec<_>>()
        })
        .collect()
}
