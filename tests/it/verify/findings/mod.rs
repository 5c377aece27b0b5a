//! Single findings of `verify`, each triggered by a small change to a freshly generated cluster.

mod catalog;
mod fixture;
mod late_server;
mod log_matching;
mod snapshot_rules;
mod summary;
