//! Names that earlier releases exported from this module.
//!
//! Enums are re-exported rather than aliased, so that programs can still import their variants.

use super::{
    ApplyOutcome, Error, ExecutionClient, PlanFile, PlanOutcome, ServerFacts, SourceServer,
    compare_with_plan,
};
pub use crate::raft::{ConfigurationAt as MembersAt, Vote};
use crate::raft::{Index, Term};
use crate::report::Finding;
use crate::state::Node;

/// The former name of [`ApplyOutcome`].
#[deprecated(since = "0.5.0", note = "renamed to `ApplyOutcome`")]
pub type Applied = ApplyOutcome;

/// The former name of [`SourceServer`].
#[deprecated(since = "0.5.0", note = "renamed to `SourceServer`")]
pub type Base<'a> = SourceServer<'a>;

/// The former name of `ServerOutcome`.
#[deprecated(since = "0.5.0", note = "renamed to `ServerOutcome`")]
pub use super::ServerOutcome as Change;

/// The former name of [`ExecutionClient`].
#[deprecated(since = "0.5.0", note = "renamed to `ExecutionClient`")]
pub type Client = ExecutionClient;

/// The former name of [`ServerFacts`].
#[deprecated(since = "0.5.0", note = "renamed to `ServerFacts`")]
pub type Facts = ServerFacts;

/// The former name of [`PlanOutcome`].
#[deprecated(since = "0.5.0", note = "renamed to `PlanOutcome`")]
pub type Planned = PlanOutcome;

/// The former name of [`compare_with_plan`].
#[deprecated(since = "0.5.0", note = "renamed to `compare_with_plan`")]
pub fn compare(plan: &PlanFile, nodes: &[Node]) -> Result<Vec<Finding>, Error> {
    compare_with_plan(plan, nodes)
}

impl PlanFile {
    /// The former name of [`PlanFile::is_plan`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `is_plan`")]
    pub fn is_one(bytes: &[u8]) -> bool {
        PlanFile::is_plan(bytes)
    }
}

impl ServerFacts {
    /// The former name of [`ServerFacts::last_log_id`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `last_log_id`")]
    pub fn rank(&self) -> Option<(Term, Index)> {
        self.last_log_id()
    }
}
