//! Each server against the configuration of the one with the last entry, and configurations against
//! each other.

use std::sync::Arc;

use crate::cluster::have_common_member;
use crate::raft::{Configuration, ConfigurationAt, Index, Server, Suffrage, Term};
use crate::report::{Finding, FindingId};
use crate::state::{Error, Node};
use crate::verify::cluster::{members, rank};
use crate::verify::history::{History, has_entry, joined_at};
use crate::verify::log_matching::{self, Logs};

/// Reports servers that the newest configuration has removed, demoted or moved while they were
/// away.
pub(in crate::verify) fn check(nodes: &[Node], histories: &[History], findings: &mut Vec<Finding>) {
    let known = |node: &&Node| node.known_log().is_some();
    // Not the newest configuration: a leader that was cut off may have one that another leader's
    // entries have replaced.
    let Some(newest) = members(nodes.iter().filter(known)) else {
        return;
    };
    let is_committed = has_quorum(&newest, nodes, histories);
    for node in nodes
        .iter()
        .filter(known)
        .filter(|node| !node.is_recovered())
    {
        let differs = |own: &ConfigurationAt| !are_same(&own.configuration, &newest.configuration);
        let Some(own) = node.latest_configuration().filter(differs) else {
            continue;
        };
        // Of generated state, which has no leader's entries, only the beginning is everybody's.
        if own.index == newest.index || (node.is_untouched() && own.index > newest.index) {
            continue;
        }
        let snapshot = node.snapshots.listed.first().map(|meta| meta.index);
        if own.index < newest.index && snapshot.is_some_and(|end| end >= newest.index) {
            findings.push(
                recovered_apart(&own, &newest)
                    .in_node(&node.id)
                    .at_index(newest.index.0),
            );
            continue;
        }
        let finding = judge(node, &own, &newest).map(|finding| {
            let mut finding = finding.in_node(&node.id).at_index(newest.index.0);
            if !is_committed {
                finding.message +=
                    ". The change may not be committed, because it was found on fewer than a quorum of the voters";
            }
            finding
        });
        findings.extend(finding);
    }
}

/// A server whose snapshot ends after the entry of the newest members, and has others.
fn recovered_apart(own: &ConfigurationAt, newest: &ConfigurationAt) -> Finding {
    let message = format!(
        "the snapshot has the configuration from index {}, although it covers the membership change at index {} \
         ({}). This server was recovered with a different peers.json, so it belongs to a separate cluster",
        own.index,
        newest.index,
        difference(&own.configuration, &newest.configuration)
    );
    Finding::error(FindingId::ConfigurationsDiffer, message)
}

/// Whether both have the same members, in whatever order: raft doesn't look at that, and people
/// write peers.json by hand.
fn are_same(one: &Configuration, other: &Configuration) -> bool {
    let sorted = |members: &Configuration| {
        let mut servers: Vec<Arc<Server>> = members.servers.clone();
        servers.sort_unstable_by(|a, b| (&a.id, &a.address).cmp(&(&b.id, &b.address)));
        servers
    };
    let has_other_order = || {
        one.servers
            .iter()
            .zip(&other.servers)
            .any(|(a, b)| !Arc::ptr_eq(a, b) && a.id != b.id)
    };
    one == other
        || (one.servers.len() == other.servers.len()
            && has_other_order()
            && sorted(one) == sorted(other))
}

/// Whether a quorum of the configuration's own voters has it.
fn has_quorum(at: &ConfigurationAt, nodes: &[Node], histories: &[History]) -> bool {
    let has = |(node, history): &(&Node, &History)| {
        has_entry(node, history, at.index, at.term)
            || node
                .latest_configuration()
                .is_some_and(|own| are_same(&own.configuration, &at.configuration))
    };
    let is_voter = |node: &Node| at.configuration.voters().any(|voter| voter.id == node.id);
    let holders = nodes
        .iter()
        .zip(histories)
        .filter(has)
        .filter(|(node, _)| is_voter(node))
        .count();
    holders >= at.configuration.quorum()
}

fn judge(node: &Node, own: &ConfigurationAt, newest: &ConfigurationAt) -> Option<Finding> {
    let mine = own.configuration.server(&node.id)?;
    let votes = mine.suffrage == Suffrage::Voter;
    let warn = |id, message: String| Some(Finding::warning(id, message));
    let Some(theirs) = newest.configuration.server(&node.id) else {
        let reuse = newest
            .configuration
            .servers
            .iter()
            .find(|server| server.address == mine.address);
        let effect = if votes {
            "will request votes indefinitely and never rejoin"
        } else {
            "will never rejoin"
        };
        let mut message = format!(
            "this server was removed from the cluster at index {}, but its own configuration (index {}) still lists \
             it as a member. On this state, it {effect}",
            newest.index, own.index
        );
        if let Some(successor) = reuse {
            message += &format!(". Its address now belongs to {}", successor.id);
        }
        return warn(FindingId::MembershipOutdated, message);
    };
    if theirs.address != mine.address {
        let message = format!(
            "this server's address changed to {1} at index {0}, but its own configuration (index {2}) still has {3}. \
             The other servers connect only to the new address",
            newest.index, theirs.address, own.index, mine.address
        );
        return warn(FindingId::AddressChanged, message);
    }
    if votes && theirs.suffrage != Suffrage::Voter {
        let message = format!(
            "this server was demoted to {1} at index {0}, but its own configuration (index {2}) still lists it as a \
             voter. It will request votes without success until the leader contacts it",
            newest.index, theirs.suffrage, own.index
        );
        return warn(FindingId::MembershipOutdated, message);
    }
    None
}

/// A configuration and where it is.
struct Held<'a> {
    node: &'a Node,
    index: Index,
    configuration: &'a Configuration,
    in_snapshot: bool,
}

/// Reports servers of another cluster than most: their configurations of one index differ and can't
/// both be right, which are the first ones and those of snapshots. `raft.RecoverCluster` with
/// different peers.json on two servers causes this, too.
pub(in crate::verify) fn compare(
    nodes: &[Node],
    histories: &[History],
    findings: &mut Vec<Finding>,
) {
    let mut sources: Vec<Held<'_>> = Vec::new();
    for (node, history) in nodes.iter().zip(histories) {
        let newest = node.snapshots.listed.first();
        let from_snapshot = newest.map(|meta| Held {
            node,
            index: meta.configuration_index,
            configuration: &meta.configuration,
            in_snapshot: true,
        });
        let first = node
            .log
            .first_configuration
            .as_ref()
            .filter(|at| at.index == Index(1));
        // Of later entries those count that the snapshot before them proves to be committed.
        let logged = history
            .configurations()
            .iter()
            .filter(|at| newest.is_some_and(|meta| meta.index >= at.index));
        let logged = logged.chain(first).map(|at| Held {
            node,
            index: at.index,
            configuration: &at.configuration,
            in_snapshot: false,
        });
        sources.extend(from_snapshot.into_iter().chain(logged));
    }
    sources.sort_by_key(|source| source.index);
    // A server counts once, however many places it has them in.
    let is_same = |a: &Held<'_>, b: &Held<'_>| {
        a.index == b.index && are_same(a.configuration, b.configuration)
    };
    sources.dedup_by(|a, b| std::ptr::eq(a.node, b.node) && is_same(a, b));
    for same_index in sources.chunk_by(|a, b| a.index == b.index) {
        findings.extend(differing(same_index, &|one, other| {
            let seen = |node: &Node| nodes.iter().zip(histories).find(|(it, _)| it.id == node.id);
            seen(one)
                .zip(seen(other))
                .is_some_and(|(one, other)| joined_at(one, other) > Some(same_index[0].index))
        }));
    }
}

/// Reports servers whose members have none in common with those that most have, and whose logs are
/// not one log. All members may have moved while a server was away, or by a recovery.
pub(in crate::verify) fn strangers(
    logs @ (nodes, ..): Logs<'_>,
    findings: &mut Vec<Finding>,
) -> Result<(), Error> {
    let known = nodes
        .iter()
        .filter(|node| !node.is_recovered())
        .filter_map(|node| Some((node, node.members()?)));
    let known: Vec<(&Node, ConfigurationAt)> = known
        .filter(|(_, at)| !at.configuration.servers.is_empty())
        .collect();
    let held = known.iter().map(|(node, at)| Held {
        node,
        index: at.index,
        configuration: &at.configuration,
        in_snapshot: false,
    });
    let held: Vec<Held<'_>> = held.collect();
    let distinct = distinct(&held);
    let Some(usual) = usual(&distinct) else {
        return Ok(());
    };
    for (first, _) in distinct
        .iter()
        .filter(|(it, _)| !have_common_member(it.configuration, usual.configuration))
    {
        if is_one_log(first.node, usual.node, logs)? {
            continue;
        }
        let message = format!(
            "this server and server {2} belong to different clusters, because their configurations (index {0} and index \
             {1}) have no member in common ({3})",
            first.index,
            usual.index,
            usual.node.id,
            difference(first.configuration, usual.configuration)
        );
        let of_these = held
            .iter()
            .filter(|it| are_same(it.configuration, first.configuration))
            .map(|it| &it.node.id);
        let finding = || {
            Finding::error(FindingId::ConfigurationsDiffer, message.clone()).at_index(first.index.0)
        };
        findings.extend(of_these.map(|id| finding().in_node(id)));
    }
    Ok(())
}

/// Whether the newer of two logs has the end of the other one, and they contradict each other
/// nowhere.
fn is_one_log(
    one: &Node,
    other: &Node,
    (nodes, histories, digests): Logs<'_>,
) -> Result<bool, Error> {
    let (newer, older) = if rank(one) >= rank(other) {
        (one, other)
    } else {
        (other, one)
    };
    let at = |node: &Node| nodes.iter().position(|known| known.id == node.id);
    let (Some(newest), Some(oldest)) = (at(newer), at(older)) else {
        return Ok(false);
    };
    let (index, term) = older.last();
    if !has_entry(newer, &histories[newest], index, term) {
        return Ok(false);
    }
    let both = [newest, oldest];
    let (nodes, histories) = (
        both.map(|at| nodes[at].clone()),
        both.map(|at| histories[at].clone()),
    );
    Ok(log_matching::find((&nodes, &histories, &both.map(|at| digests[at].clone())))?.is_empty())
}

/// Each configuration by the newest server that has it, and how many have it: comparing all with
/// all takes long with 1,000 servers.
fn distinct<'a, 'n>(sources: &'a [Held<'n>]) -> Vec<(&'a Held<'n>, usize)> {
    let mut distinct: Vec<(&Held<'_>, usize)> = Vec::new();
    for source in sources {
        match distinct
            .iter_mut()
            .find(|(known, _)| are_same(known.configuration, source.configuration))
        {
            Some((known, count)) => {
                *count += 1;
                if weight(source.node) > weight(known.node) {
                    *known = source;
                }
            }
            None => distinct.push((source, 1)),
        }
    }
    distinct
}

/// State that has run says more than any that was generated.
fn weight(node: &Node) -> (bool, (Term, Index)) {
    (node.has_run(), rank(node))
}

/// The one that most have of those that ran, or of all; of those that as many have, that of the
/// newest log, and the first.
fn usual<'a, 'n>(distinct: &[(&'a Held<'n>, usize)]) -> Option<&'a Held<'n>> {
    distinct
        .iter()
        .rev()
        .max_by_key(|(held, count)| (held.node.has_run(), *count, rank(held.node)))
        .map(|(usual, _)| *usual)
}

/// Findings about the sources that are not as most are, one a server.
fn differing(sources: &[Held<'_>], are_joined: &dyn Fn(&Node, &Node) -> bool) -> Vec<Finding> {
    let Some(usual) = usual(&distinct(sources)) else {
        return Vec::new();
    };
    let mut found: Vec<Finding> = Vec::new();
    for source in sources
        .iter()
        .filter(|source| !are_same(source.configuration, usual.configuration))
    {
        // One server's own snapshot and log are compared elsewhere (SNAP-012).
        let is_known = found
            .iter()
            .any(|finding| finding.place.node.as_ref() == Some(&source.node.id));
        if source.node.id == usual.node.id || is_known || are_joined(source.node, usual.node) {
            continue;
        }
        let place = |source: &Held<'_>| {
            if source.in_snapshot {
                "snapshot"
            } else {
                "log"
            }
        };
        let message = format!(
            "this server and server {3} belong to different clusters, because the configuration at index {0} differs \
             between this server's {1} and the {2} of server {3} ({4})",
            source.index,
            place(source),
            place(usual),
            usual.node.id,
            difference(source.configuration, usual.configuration)
        );
        found.push(
            Finding::error(FindingId::ConfigurationsDiffer, message)
                .in_node(&source.node.id)
                .at_index(source.index.0),
        );
    }
    found
}

/// The first member that differs, in words.
fn difference(here: &Configuration, there: &Configuration) -> String {
    let words = |server: &Arc<Server>| {
        format!("{2} {0} at {1}", server.id, server.address, server.suffrage)
    };
    let only = |a: &Configuration, b: &Configuration| {
        a.servers
            .iter()
            .find(|it| !b.servers.contains(it))
            .map(words)
    };
    match (only(here, there), only(there, here)) {
        (Some(here), Some(there)) => {
            format!("this server lists {here}, and the other lists {there}")
        }
        (Some(one), None) => format!("only this server lists {one}"),
        (None, one) => format!("only the other server lists {}", one.unwrap_or_default()),
    }
}
