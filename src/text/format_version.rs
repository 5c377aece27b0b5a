//! Checks the format version of stored JSON files, such as manifests and plans.
//!
//! Every version that an earlier release wrote can be read. Only newer versions are refused.

use std::fmt;

use serde::Deserialize;
use serde_json::value::RawValue;

/// The error for a file whose format version only a newer release can read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct UnsupportedVersion {
    /// The format version of the file.
    pub found: u32,
    /// The release that wrote the file, if the file records it.
    pub written_by: Option<String>,
}

impl fmt::Display for UnsupportedVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "format version {} needs a newer op-conductor-init",
            self.found
        )?;
        if let Some(release) = &self.written_by {
            write!(f, ": {release} or later")?;
        }
        Ok(())
    }
}

/// The keys that all stored formats have in common, in every version.
#[derive(Deserialize)]
struct VersionHeader<'a> {
    #[serde(alias = "version")]
    format_version: u32,
    #[serde(borrow)]
    tool_version: Option<&'a RawValue>,
}

/// Fails if `json` declares a format version greater than `newest_supported`.
///
/// Input without a readable version passes, so that the parser of the format reports the error.
pub(crate) fn check_version(json: &[u8], newest_supported: u32) -> Result<(), UnsupportedVersion> {
    let Ok(header) = serde_json::from_slice::<VersionHeader<'_>>(json) else {
        return Ok(());
    };
    if header.format_version <= newest_supported {
        return Ok(());
    }
    let written_by = header
        .tool_version
        .and_then(|release| serde_json::from_str(release.get()).ok());
    Err(UnsupportedVersion {
        found: header.format_version,
        written_by,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(json: &str) -> Result<(), String> {
        check_version(json.as_bytes(), 2).map_err(|error| error.to_string())
    }

    #[test]
    fn only_a_newer_version_is_refused_and_the_error_names_the_release() {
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
