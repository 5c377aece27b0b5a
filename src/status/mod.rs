//! The status of a running cluster: whether the chain advances, and whether it can survive a
//! failure.
//!
//! [`observe`] does all I/O. It takes samples until the pure [`timeline::Timeline`] has seen enough,
//! and returns the last one as immutable [`observation::Observations`]. The pure functions
//! [`classify()`] and [`choose_next_step`] turn them into a [`cluster_status::ClusterStatus`] and
//! at most one next step. Both health and the precondition of a step must be proven by the
//! observations.
//!
//! A [`summary::WatchSummary`] condenses all samples and checks of `status --watch`.
//!
//! To find out why a step is printed, read [`mod@classify`] for the problems and their order, and
//! then [`next_step`]. The step's words and command are in `cli::render::cluster_status::steps`.

mod classify;
pub(crate) mod cluster_status;
pub(crate) mod cluster_view;
pub(crate) mod durability;
pub(crate) mod next_step;
pub(crate) mod observation;
pub(crate) mod observe;
pub(crate) mod problem;
pub(crate) mod summary;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod timeline;
pub(crate) mod versions;

pub(crate) use classify::{classify, clocks, notes, takeover};
pub(crate) use next_step::choose_next_step;
