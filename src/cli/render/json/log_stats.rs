//! The JSON output of `log stats`.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::raft::{Index, Term};
use crate::state::entries::EntryTotals;

/// The output of `log stats`.
#[derive(Serialize)]
pub(crate) struct StatsOutput<'a> {
    pub(crate) first_index: Option<Index>,
    pub(crate) last_index: Option<Index>,
    pub(crate) all: EntryTotals,
    pub(crate) by_type: &'a BTreeMap<String, EntryTotals>,
    pub(crate) by_term: Vec<TermTotals>,
    /// The number of terms that were omitted from `by_term`, because there are too many.
    pub(crate) older_terms: u64,
    pub(crate) first_appended_at: Option<String>,
    pub(crate) last_appended_at: Option<String>,
    pub(crate) entries_per_second: Option<f64>,
    pub(crate) bytes_per_hour: Option<u64>,
    /// The time until the disk is full, if no snapshot is taken.
    pub(crate) hours_to_fill: Option<u64>,
    pub(crate) lowest_block: Option<u64>,
    pub(crate) highest_block: Option<u64>,
}

/// The number and size of the entries of one term.
#[derive(Serialize)]
pub(crate) struct TermTotals {
    pub(crate) term: Term,
    pub(crate) count: EntryTotals,
}
