//! The selection of optional checks with `--checks`.

use std::str::FromStr;

use super::CheckKind;

/// The optional checks that a run includes. The other checks always run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CheckSelection {
    /// Whether the entry of [`CheckKind::ALL`] at the same index is left out.
    is_omitted: [bool; CheckKind::ALL.len()],
}

/// A name in `--checks` is not an optional check.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected all, none, or a list of {}; found {found:?}",
    CheckSelection::names().join(", ")
)]
pub(crate) struct ParseCheckError {
    found: String,
}

impl CheckSelection {
    pub(crate) const ALL: CheckSelection = CheckSelection {
        is_omitted: [false; CheckKind::ALL.len()],
    };

    /// Returns the names that `--checks` accepts, in the order in which an upgrade runs the checks.
    pub(crate) fn names() -> Vec<&'static str> {
        entry_names(CheckKind::is_optional)
    }

    /// Returns the names of the checks on which `--checks` has no effect.
    pub(crate) fn other_names() -> Vec<&'static str> {
        entry_names(|kind| !kind.is_optional())
    }

    pub(super) fn includes(self, kind: CheckKind) -> bool {
        !self.is_omitted[kind as usize]
    }
}

/// Returns the name of each selected check once.
fn entry_names(is_selected: fn(CheckKind) -> bool) -> Vec<&'static str> {
    let mut names = Vec::new();
    for &kind in CheckKind::ALL {
        if is_selected(kind) && !names.contains(&kind.entry_name()) {
            names.push(kind.entry_name());
        }
    }
    names
}

impl FromStr for CheckSelection {
    type Err = ParseCheckError;

    /// Parses `all`, `none`, or names that are separated by commas.
    fn from_str(text: &str) -> Result<CheckSelection, ParseCheckError> {
        let known_names = CheckSelection::names();
        let names = match text {
            "all" => return Ok(CheckSelection::ALL),
            "none" => Vec::new(),
            _ => Vec::from_iter(text.split(',')),
        };
        if let Some(name) = names.iter().find(|name| !known_names.contains(name)) {
            return Err(ParseCheckError {
                found: (*name).to_owned(),
            });
        }

        let mut selection = CheckSelection::ALL;
        for (kind, is_omitted) in CheckKind::ALL.iter().zip(&mut selection.is_omitted) {
            *is_omitted = kind.is_optional() && !names.contains(&kind.entry_name());
        }
        Ok(selection)
    }
}
