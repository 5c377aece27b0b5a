//! The names of the files and directories that a replacement creates, and the timestamps in them.
//!
//! These names are a stored format, because a later release must recover what an earlier one left.

use std::ffi::OsStr;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::SystemTime;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

/// The prefix of all temporary names: stages, temporary directories and the lock file.
const TEMPORARY_PREFIX: &str = ".op-conductor-init";
/// The prefix of a stage's name.
pub(super) const STAGE_PREFIX: &str = ".op-conductor-init-";
/// The prefix of a directory that preserves replaced state.
pub(crate) const REPLACED_PREFIX: &str = ".replaced-";

/// The directory of a stage that holds the new versions of the entries.
pub(super) const NEW_DIR: &str = "new";
/// The directory of a stage that receives the old versions of the entries.
pub(super) const OLD_DIR: &str = "old";
/// The directory of a stage that receives whatever is in the way of a rollback.
pub(super) const ASIDE_DIR: &str = "aside";
/// The journal in a stage.
pub(super) const JOURNAL_FILE: &str = "journal.json";
/// The journal while it is being written.
pub(super) const JOURNAL_TEMP_FILE: &str = "journal.new";
/// The caller's record of a replacement. It is written to the stage, and ends up in
/// `.replaced-<time>`.
pub(crate) const RECORD_FILE: &str = ".replacement.json";

/// The format of a UTC time in a name, as in `20260131-235959`.
const TIME_FORMAT: &str = "%Y%m%d-%H%M%S";
/// The length of a time in [`TIME_FORMAT`].
const TIME_LEN: usize = 15;

/// Returns whether `name` is that of a temporary entry of this tool, or of replaced state.
pub(crate) fn is_internal_name(name: &OsStr) -> bool {
    has_prefix(name, TEMPORARY_PREFIX) || has_prefix(name, REPLACED_PREFIX)
}

/// Returns whether `name`, which need not be valid UTF-8, starts with `prefix`.
pub(super) fn has_prefix(name: &OsStr, prefix: &str) -> bool {
    name.as_encoded_bytes().starts_with(prefix.as_bytes())
}

/// Returns the names of the `.replaced-*` directories in `path`, unsorted. There are none if `path`
/// is not a directory.
pub(crate) fn list_replaced_dirs(path: &Path) -> io::Result<Vec<String>> {
    let entries = match fs::read_dir(path) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        if let Ok(name) = entry?.file_name().into_string()
            && name.starts_with(REPLACED_PREFIX)
        {
            names.push(name);
        }
    }
    Ok(names)
}

/// Returns the name of a `.replaced-*` directory for the current time.
pub(super) fn new_replaced_dir_name() -> String {
    format!("{REPLACED_PREFIX}{}", utc_now().strftime(TIME_FORMAT))
}

/// Parses the UTC time at the start of `name`, as in `20260131-235959`.
pub(crate) fn parse_time_prefix(name: &str) -> Option<Timestamp> {
    let civil = DateTime::strptime(TIME_FORMAT, name.get(..TIME_LEN)?).ok()?;
    let zoned = civil.to_zoned_datetime(TimeZone::UTC).ok()?;
    Some(zoned.timestamp())
}

/// Returns the current time, or the latest representable time if the clock is out of range.
pub(crate) fn utc_now() -> Timestamp {
    Timestamp::try_from(SystemTime::now()).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_names_are_recognized_by_prefix() {
        for name in [
            ".op-conductor-init-x7",
            ".op-conductor-init~new-x7",
            ".replaced-1",
        ] {
            assert!(is_internal_name(name.as_ref()), "{name}");
        }
        for name in ["a", ".ssh", "replaced-1"] {
            assert!(!is_internal_name(name.as_ref()), "{name}");
        }
    }

    #[test]
    fn directory_that_cannot_be_listed_is_not_taken_for_an_empty_one() {
        let temp = tempfile::tempdir().unwrap();
        fs::create_dir(temp.path().join(".replaced-1")).unwrap();
        fs::write(temp.path().join("file"), "").unwrap();
        // A loop of links fails for root too.
        std::os::unix::fs::symlink("loop", temp.path().join("loop")).unwrap();

        assert_eq!(list_replaced_dirs(temp.path()).unwrap(), [".replaced-1"]);
        for name in ["missing", "file"] {
            let names = list_replaced_dirs(&temp.path().join(name)).unwrap();
            assert!(names.is_empty(), "{name}");
        }
        assert!(list_replaced_dirs(&temp.path().join("loop")).is_err());
    }
}
