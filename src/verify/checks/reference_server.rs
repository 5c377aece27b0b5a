//! Decides which servers are reported when they disagree, whatever order they were read in.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::hash::Hash;

use crate::state::Node;
use crate::verify::node_queries::has_errors;

/// Returns the position of the claim that the others are compared with.
///
/// The value that most servers hold wins. Ties go to a server without errors, then to the most
/// up-to-date log, and only then to the lowest id. The winner need not be right: if two of three
/// servers hold the same wrong value, the finding names the third.
pub(super) fn reference_position<T: Eq + Hash>(claims: &[(&Node, T)]) -> Option<usize> {
    let mut counts: HashMap<&T, usize> = HashMap::new();
    for (_, value) in claims {
        *counts.entry(value).or_default() += 1;
    }
    (0..claims.len()).max_by_key(|&position| {
        let (node, value) = &claims[position];
        (
            counts.get(value).copied(),
            !has_errors(node),
            node.last_log_id(),
            Reverse(&node.id),
        )
    })
}
