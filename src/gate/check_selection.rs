//! The selection of optional checks with `--checks`.

use std::str::FromStr;

/// The names of the checks that `--checks` can leave out.
pub(super) const OPTIONAL_CHECKS: [&str; 22] = [
    "follower",
    "proxy",
    "large-block",
    "transfer",
    "behind",
    "pause",
    "unhealthy",
    "failover",
    "quorum",
    "restart",
    "crash",
    "restored",
    "snapshot",
    "own-snapshot",
    "catch-up",
    "membership",
    "standalone",
    "vote",
    "mixed-lead",
    "mixed-vote",
    "mixed-sync",
    "own-log",
];

/// The optional checks that a run includes. The other checks always run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CheckSelection {
    /// Whether the entry of [`OPTIONAL_CHECKS`] at the same index is included.
    is_included: [bool; OPTIONAL_CHECKS.len()],
}

/// A name in `--checks` is not an optional check.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected all, none, or a list of {}; found {found:?}", OPTIONAL_CHECKS.join(", "))]
pub(crate) struct ParseCheckError {
    found: String,
}

impl CheckSelection {
    pub(crate) const ALL: CheckSelection = CheckSelection {
        is_included: [true; OPTIONAL_CHECKS.len()],
    };

    /// Returns whether the check with this name in the reference runs.
    pub(super) fn includes(self, name: &str) -> bool {
        optional_check_index(name).is_none_or(|index| self.is_included[index])
    }
}

impl FromStr for CheckSelection {
    type Err = ParseCheckError;

    /// Parses `all`, `none`, or names that are separated by commas.
    fn from_str(text: &str) -> Result<CheckSelection, ParseCheckError> {
        if text == "all" {
            return Ok(CheckSelection::ALL);
        }
        let mut is_included = [false; OPTIONAL_CHECKS.len()];
        if text != "none" {
            for name in text.split(',') {
                let index = optional_check_index(name).ok_or_else(|| ParseCheckError {
                    found: name.to_owned(),
                })?;
                is_included[index] = true;
            }
        }
        Ok(CheckSelection { is_included })
    }
}

fn optional_check_index(name: &str) -> Option<usize> {
    OPTIONAL_CHECKS.iter().position(|known| *known == name)
}
