//! Single findings of `verify`, each triggered by a small change to a freshly generated cluster.

pub(crate) mod catalog;
pub(crate) mod fixture;
mod late_server;
mod log_matching;
mod snapshot_rules;
mod summary;
