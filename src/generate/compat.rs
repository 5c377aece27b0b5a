//! Names from earlier releases.

use std::time::Duration;

#[doc(hidden)]
pub use super::Generated as Outcome;
use super::{
    Error, UsedState, WriteOptions, check_server_in_plan, check_write, recover_interrupted,
};
use crate::durable::{Recovery, Root};
use crate::plan::Plan;

/// The former name of [`UsedState`].
#[deprecated(since = "0.5.0", note = "renamed to `UsedState`")]
pub type HasRun = UsedState;

/// The former name of [`recover_interrupted`].
#[doc(hidden)]
#[deprecated(since = "0.5.0", note = "renamed to `recover_interrupted`")]
pub fn settle(root: Root, lock_timeout: Duration) -> Result<Vec<Recovery>, Error> {
    recover_interrupted(root, lock_timeout)
}

/// The former name of [`check_write`].
#[doc(hidden)]
#[deprecated(since = "0.5.0", note = "renamed to `check_write`")]
pub fn look(plan: &Plan<'_>, root: &Root, options: &WriteOptions<'_>) -> Result<(), Error> {
    check_write(plan, root, options)
}

/// The former name of [`check_server_in_plan`].
#[doc(hidden)]
#[deprecated(since = "0.5.0", note = "renamed to `check_server_in_plan`")]
pub fn check_only(plan: &Plan<'_>, only: Option<&str>) -> Result<(), Error> {
    check_server_in_plan(plan, only)
}
