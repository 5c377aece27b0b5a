//! The conclusions that need more than one sample of a cluster.

pub(super) mod leader_changes;
pub(super) mod pace;
pub(super) mod progress;
