//! Versions of stored forms. Each that a release wrote has a reader; only a later one is refused.

use std::fmt;

use serde::Deserialize;

/// A stored form that only a newer release can read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct Newer {
    /// Its version.
    pub found: u32,
    /// The release that wrote it, where the file names one.
    pub written_by: Option<String>,
}

impl fmt::Display for Newer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "format version {} needs a newer op-conductor-init",
            self.found
        )?;
        self.written_by
            .iter()
            .try_for_each(|release| write!(f, ": {release} or later"))
    }
}

/// Versions that each stored form has in it, whatever its other keys mean.
#[derive(Deserialize)]
struct Stored {
    #[serde(alias = "version")]
    format_version: u32,
    tool_version: Option<serde_json::Value>,
}

/// Checks that the JSON of a stored form is of the version `newest` or an earlier one. What names
/// no version is left to the reader of the form.
pub(crate) fn check_version(json: &[u8], newest: u32) -> Result<(), Newer> {
    match serde_json::from_slice::<Stored>(json) {
        Ok(Stored {
            format_version: found,
            tool_version,
        }) if found > newest => {
            let written_by = tool_version.and_then(|release| release.as_str().map(str::to_owned));
            Err(Newer { found, written_by })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_version_is_refused_with_the_release_that_reads_it() {
        let check =
            |json: &str| check_version(json.as_bytes(), 2).map_err(|error| error.to_string());
        for known in [
            r#"{"format_version":1}"#,
            r#"{"version":2,"other":[]}"#,
            "{}",
            "[]",
            "",
        ] {
            assert_eq!(check(known), Ok(()), "{known}");
        }
        let newer = "format version 3 needs a newer op-conductor-init";
        assert_eq!(check(r#"{"version":3}"#), Err(newer.to_owned()));
        let named = r#"{"format_version":3,"tool_version":"0.9.0","nodes":7}"#;
        assert_eq!(check(named), Err(format!("{newer}: 0.9.0 or later")));
    }
}
