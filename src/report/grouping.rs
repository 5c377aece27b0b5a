//! Groups what holds for several servers, so that the text output states it once.
//!
//! If a detail differs, such as the latest block of each client, a list below the finding gives it.
//! The JSON output has a separate finding for each server or client.

use std::collections::BTreeMap;

/// The form of a message about one server that other servers can share, because it names none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SharedMessage {
    pub server: String,
    /// The part that does not differ between servers, as in "the op-node was not checked".
    pub statement: String,
    /// The remaining facts about this server, as in "connection refused".
    pub detail: Option<String>,
}

/// Collects the values that have equal keys. The groups and their values keep the order in which they
/// first occur.
pub(crate) fn group_by_key<K: Ord + Clone, V>(
    pairs: impl IntoIterator<Item = (K, V)>,
) -> Vec<(K, Vec<V>)> {
    let mut positions = BTreeMap::new();
    let mut groups: Vec<(K, Vec<V>)> = Vec::new();
    for (key, value) in pairs {
        let position = *positions.entry(key.clone()).or_insert(groups.len());
        match groups.get_mut(position) {
            Some((_, values)) => values.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}
