//! Deletes replaced state, for the `--discard-replaced` flag of `compact` and `restore`.

use std::path::PathBuf;

use anyhow::Context;

use crate::cli::failure::Failure;
use crate::cli::render::output::notice;
use crate::durable::{Presence, presence};
use crate::state;

/// Deletes the Raft files in the directory `replaced`. Returns the directory if other files remain
/// in it.
///
/// The new state is already in place, so an error message starts with `completed_action`.
pub(super) fn discard_replaced(
    replaced: PathBuf,
    completed_action: &str,
) -> Result<Option<PathBuf>, Failure> {
    let remaining = state::discard(&replaced)
        .with_context(|| {
            format!(
                "{completed_action}, but {} could not be removed",
                replaced.display()
            )
        })
        .map_err(Failure::new)?;
    for path in &remaining {
        notice(format_args!(
            "note: {} was not deleted, because it is not a Raft file",
            path.display()
        ));
    }
    let may_remain = !matches!(presence(&replaced), Ok(Presence::Absent));
    Ok(may_remain.then_some(replaced))
}
