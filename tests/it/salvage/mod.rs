//! Tests of `salvage` and `log cut`.

mod command;
mod entry_selection;
pub(crate) mod finding_ids;
mod log_cut;
mod random_corruption;
