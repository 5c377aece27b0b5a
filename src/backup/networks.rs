//! Tells apart the networks among backups that have common members.
//!
//! Each name is a cluster of its own, so a renamed chain looks like a retired cluster and its
//! successor. A backup without a name counts for the latest name.
//!
//! The exception is a cluster whose hosts disagree about the name, as in the middle of a rename. Its
//! backups stay together, because neither name has all of them. Two networks look like that too if they
//! have the same genesis time and block time, and only one of them backs up a certain member.

use std::cmp::Reverse;

use jiff::Timestamp;

use super::catalog_entry::CatalogEntry;
use crate::report::group_by_key;

/// Returns a number for the network of each of `backups`. The name of the latest backup has 0.
pub(super) fn number_networks(backups: &[&CatalogEntry]) -> Vec<usize> {
    let mut newest_first = Vec::from_iter(backups.iter().rev().copied());
    newest_first.sort_by_key(|entry| (entry.is_from_future, Reverse(entry.info.created)));
    // A corrupt manifest must not introduce a name.
    newest_first.retain(|entry| entry.has_reliable_manifest());
    let named = newest_first
        .into_iter()
        .filter_map(|entry| Some((entry.network()?, entry)));

    let mut other_names = Vec::new();
    if let Some(((_, latest), others)) = group_by_key(named).split_first() {
        for (name, own) in others {
            if !are_names_of_one_cluster(latest, own) {
                other_names.push(Some(*name));
            }
        }
    }
    let positions = backups
        .iter()
        .map(|entry| other_names.iter().position(|name| *name == entry.network()));
    positions
        .map(|position| position.map_or(0, |position| position + 1))
        .collect()
}

/// Returns whether some hosts of a cluster use the name of the `latest` backups, and others still or
/// already use that of the `other` backups. Both lists are sorted newest first, and are not empty.
fn are_names_of_one_cluster(latest: &[&CatalogEntry], other: &[&CatalogEntry]) -> bool {
    let mut is_other_in_use = false;
    let mut has_member_with_one_name = false;
    for member in latest[0]
        .configuration()
        .iter()
        .flat_map(|own| &own.servers)
    {
        let latest_date = last_backup_date(latest, &member.id);
        let other_date = last_backup_date(other, &member.id);
        is_other_in_use |= other_date > latest_date;
        has_member_with_one_name |= other_date.is_some() != latest_date.is_some();
    }
    is_other_in_use
        && has_member_with_one_name
        && latest[0]
            .leading_position(None)
            .zip(other[0].leading_position(None))
            .is_none_or(|(own, others)| own.may_share_chain_with(others))
}

/// Returns the date of the first of `backups` that has the server `id`.
fn last_backup_date(backups: &[&CatalogEntry], id: &str) -> Option<Timestamp> {
    let entry = backups.iter().find(|entry| entry.server(id).is_some())?;
    entry.info.created
}
