//! The two bolt databases of a server: its log store and its stable store.

pub(super) mod integrity_scan;
pub(super) mod log_store;
mod running_log;
pub(crate) mod stable_store;
pub(super) mod store;
pub(super) mod swapped_databases;
