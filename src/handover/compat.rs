//! Names from earlier releases.

use super::{Error, HandoverOutcome, Nodes, PlannedCalls, SequencingStatus, Timeouts, dry_run};

/// The former name of [`Timeouts`].
#[deprecated(since = "0.5.0", note = "renamed to `Timeouts`")]
pub type Limits = Timeouts;

/// The former name of [`HandoverOutcome`].
#[deprecated(since = "0.5.0", note = "renamed to `HandoverOutcome`")]
pub type Done = HandoverOutcome;

/// The former name of [`PlannedCalls`].
#[deprecated(since = "0.5.0", note = "renamed to `PlannedCalls`")]
pub type Calls = PlannedCalls;

/// The former name of [`SequencingStatus`].
#[deprecated(since = "0.5.0", note = "renamed to `SequencingStatus`")]
pub type Now = SequencingStatus;

/// The former name of [`dry_run()`].
#[deprecated(since = "0.5.0", note = "renamed to `dry_run`")]
pub fn look(nodes: &Nodes) -> Result<PlannedCalls, Error> {
    dry_run(nodes)
}

impl SequencingStatus {
    /// The former name of [`SequencingStatus::query`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `query`")]
    pub fn of(nodes: &Nodes) -> SequencingStatus {
        SequencingStatus::query(nodes)
    }
}
