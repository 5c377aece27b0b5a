//! The terms in each server's log, and the index at which it leaves the most up-to-date log.

use std::collections::HashSet;

use super::history::{ServerLogs, TermSpan};
use super::node_queries::most_up_to_date;
use crate::raft::Index;
use crate::state::Node;

/// Only this many of a log's last terms are kept, because a corrupt log can have one per entry.
const MAX_TERMS: usize = 1000;

/// The terms in one server's log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct TermHistory {
    /// The ranges of entries that have the same term, in log order.
    pub terms: Vec<TermSpan>,
    /// The last index up to which this log matches the cluster's most up-to-date log. `None` for a
    /// server of another cluster.
    pub last_shared_index: Option<Index>,
}

/// Returns the term history of each server in `logs`. Only the `cluster_nodes` are compared with
/// the most up-to-date log, because the logs of other clusters have nothing in common with it.
pub(super) fn term_histories(logs: ServerLogs<'_>, cluster_nodes: &[&Node]) -> Vec<TermHistory> {
    let cluster_ids: HashSet<&str> = cluster_nodes.iter().map(|node| node.id.as_str()).collect();
    let newest =
        most_up_to_date(cluster_nodes.iter().copied()).and_then(|node| logs.find(&node.id));

    let mut histories = Vec::new();
    for log in logs.iter() {
        let last_shared_index = match newest {
            Some(newest) if cluster_ids.contains(log.id()) => Some(newest.last_shared_index(log)),
            _ => None,
        };
        histories.push(TermHistory {
            terms: last_terms(log.history.spans()),
            last_shared_index,
        });
    }
    histories
}

/// Returns the last [`MAX_TERMS`] of `spans`.
fn last_terms(spans: &[TermSpan]) -> Vec<TermSpan> {
    spans[spans.len().saturating_sub(MAX_TERMS)..].to_vec()
}
