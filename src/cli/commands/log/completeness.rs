//! The check that keeps a `log` subcommand from reporting success on a log that it read only in
//! part.

use std::ops::RangeInclusive;
use std::path::Path;

use crate::cli::failure::Failure;
use crate::cli::render::output::notice;
use crate::raft::Index;
use crate::state::{Completeness, StateDir, check_completeness};

/// The hint for a log from which entries are missing.
pub(super) const MISSING_ENTRIES_HINT: &str = "run `verify` for details. To save the entries that \
                                               are still in the file, run `salvage` with \
                                               --output-dir";

/// Fails if the log in `directory` may have entries within `range` that a reader does not find.
///
/// `read_count` is the number of entries that the caller has read from the range. If that is all of
/// them, the rest of the file does not matter and is not read.
pub(super) fn ensure_complete(
    directory: &Path,
    range: &RangeInclusive<Index>,
    read_count: u64,
) -> Result<(), Failure> {
    if read_count > range.end().0.saturating_sub(range.start().0) {
        return Ok(());
    }
    let dir = StateDir::new(directory);
    let path = dir.log_path().display().to_string();
    match check_completeness(&dir, range).map_err(Failure::new)? {
        Completeness::Complete => Ok(()),
        Completeness::Incomplete(defect) => Err(Failure::new(defect)
            .context(path)
            .hint(MISSING_ENTRIES_HINT)),
        Completeness::Unchecked => {
            notice(format_args!(
                "note: the pages of {path} were not checked, because the running server changes \
                 the file faster than it can be read"
            ));
            Ok(())
        }
    }
}
