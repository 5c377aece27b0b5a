//! Decides who the members of a cluster are, and whether two states belong to one cluster. Every
//! command on stored state asks here, so that all give the same answer.
//!
//! Raft stores no id of a cluster, so the evidence is the members and the name of the network.
//! Different names mean different clusters, because chains can have the same ids and addresses. A
//! missing name proves nothing.

use std::collections::HashMap;

use super::address::canonical_address;
use crate::raft::{Configuration, LogId, Server};

/// Returns the members according to the most up-to-date log that has any, and the last such log among
/// equals. Each of `servers` is the id of a last entry, and the members in that log.
///
/// The index of a configuration cannot decide, because a deposed leader keeps a change that was never
/// committed. Use this only within one backup or one set of disks, because `generate` resets the term.
pub(crate) fn current_members<M>(
    servers: impl IntoIterator<Item = (LogId, Option<M>)>,
) -> Option<M> {
    servers
        .into_iter()
        .filter_map(|(last, members)| Some((last, members?)))
        .max_by_key(|(last, _)| *last)
        .map(|(_, members)| members)
}

/// Returns whether both names are known, and differ.
pub(crate) fn are_different_networks(a: Option<&str>, b: Option<&str>) -> bool {
    a.is_some() && b.is_some() && a != b
}

/// Returns the name on which all of `networks` agree, unless there is none or they differ.
pub(crate) fn common_network<'a>(networks: impl IntoIterator<Item = &'a String>) -> Option<String> {
    let mut networks = networks.into_iter();
    let first = networks.next()?;
    networks.all(|other| other == first).then(|| first.clone())
}

/// Returns whether two configurations have a member with the same id and address.
///
/// Raft changes one member at a time, so configurations without a common member belong to different
/// clusters, or are many changes apart.
pub(crate) fn have_common_member(a: &Configuration, b: &Configuration) -> bool {
    // The first members usually match, which saves building the map.
    if let (Some(first_of_a), Some(first_of_b)) = (a.servers.first(), b.servers.first())
        && is_same_member(first_of_a, first_of_b)
    {
        return true;
    }

    let members_of_b: HashMap<&str, &Server> = b
        .servers
        .iter()
        .map(|server| (server.id.as_str(), server.as_ref()))
        .collect();
    a.servers.iter().any(|server| {
        members_of_b
            .get(server.id.as_str())
            .is_some_and(|other| is_same_member(server, other))
    })
}

fn is_same_member(a: &Server, b: &Server) -> bool {
    a.id == b.id && canonical_address(&a.address) == canonical_address(&b.address)
}
