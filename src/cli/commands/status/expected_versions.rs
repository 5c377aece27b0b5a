//! Reads the values of `--expect-version`.

use anyhow::anyhow;

use crate::cli::args::values::parse_pair;
use crate::cli::failure::Failure;
use crate::status::observation::ExpectedVersions;
use crate::status::versions::MAX_VERSION_LEN;

const SYNTAX: &str = "VERSION or ID=VERSION, such as sequencer-1=v0.9.9";

/// One value of `--expect-version`.
#[derive(Debug, Clone)]
pub(super) struct VersionArgument {
    /// The server, or `None` for all servers.
    id: Option<String>,
    version: String,
}

impl VersionArgument {
    pub(super) fn parse(text: &str) -> Result<VersionArgument, String> {
        let (id, version) = if text.contains('=') {
            let (id, version) = parse_pair(text, SYNTAX)?;
            (Some(id), version)
        } else {
            (None, text.trim().to_owned())
        };
        if version.is_empty() {
            return Err(format!("expected {SYNTAX}"));
        }
        if version.chars().count() > MAX_VERSION_LEN {
            return Err(format!(
                "expected a version of at most {MAX_VERSION_LEN} characters"
            ));
        }
        Ok(VersionArgument { id, version })
    }
}

/// Combines all values. Fails if they demand two versions of the same server.
pub(super) fn combine(arguments: &[VersionArgument]) -> Result<ExpectedVersions, Failure> {
    let mut expected = ExpectedVersions::default();
    for VersionArgument { id, version } in arguments {
        let earlier = match id {
            Some(id) => expected.by_id.insert(id.clone(), version.clone()),
            None => expected.default.replace(version.clone()),
        };
        if let Some(earlier) = earlier
            && earlier != *version
        {
            let servers = id.as_deref().unwrap_or("all servers");
            let error =
                anyhow!("--expect-version names both {earlier:?} and {version:?} for {servers}");
            return Err(Failure::new(error).hint("give each server one version, as in ID=VERSION"));
        }
    }
    Ok(expected)
}
