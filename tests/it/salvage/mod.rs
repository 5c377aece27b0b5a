//! Tests of `salvage` and `log cut`.

mod command;
mod entry_selection;
mod log_cut;
mod random_corruption;
