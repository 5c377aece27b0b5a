//! Reads the settings that a possibly hand-edited `cluster.json` has besides its members.

use std::cmp::Ordering;

use serde_json::Value;

use super::MembersError;
use super::json_object::{LenientObject, resembles};
use crate::cluster::Election;
use crate::cluster::cluster_file::FORMAT_VERSION;
use crate::raft::Term;
use crate::text::trim_pasted;

/// All keys of `cluster.json`, and `version` from a response of `conductor_clusterMembership`.
const KNOWN_KEYS: [&str; 11] = [
    "network",
    "leader",
    "election",
    "initial_term",
    "format_version",
    "servers",
    "current_term",
    "recovered_at",
    "page_size",
    "tool_version",
    "version",
];
/// The keys whose default would silently replace a misspelled setting.
///
/// `network` is only a label, and a missing `leader` is an error anyway.
const KEYS_WITH_DEFAULTS: [&str; 2] = ["election", "initial_term"];

/// The settings for generating a cluster. Those that the file does not have are `None`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ClusterSettings {
    /// The name of the network.
    pub network: Option<String>,
    /// The id of the initial leader.
    pub leader: Option<String>,
    /// Which servers can win the first election.
    pub election: Option<Election>,
    /// The term of the first log entry.
    pub initial_term: Option<Term>,
}

impl ClusterSettings {
    /// Reads the settings from the top-level object of a file.
    pub(super) fn read(object: LenientObject<'_>) -> Result<ClusterSettings, MembersError> {
        check_for_misspelled_keys(object)?;
        Ok(ClusterSettings {
            network: read_setting(object, "network", "a string", parse_string)?,
            leader: read_setting(object, "leader", "a string", parse_string)?,
            election: read_setting(object, "election", "named or open", parse_election)?,
            initial_term: read_setting(object, "initial_term", "a number", parse_number)?.map(Term),
        })
    }
}

/// Fails if the object declares a format version other than ours.
pub(super) fn check_format_version(object: LenientObject<'_>) -> Result<(), MembersError> {
    let Some(version) = object.get("format_version") else {
        return Ok(());
    };
    let found = version.to_string();
    match parse_number(version).map(|number| number.cmp(&u64::from(FORMAT_VERSION))) {
        Some(Ordering::Equal) => Ok(()),
        Some(Ordering::Greater) => Err(MembersError::Version {
            expected: FORMAT_VERSION,
            found,
        }),
        Some(Ordering::Less) | None => Err(MembersError::Field {
            key: "format_version".to_owned(),
            expected: "a positive whole number, such as 1",
            found,
        }),
    }
}

/// Fails if a setting with a default is missing, and an unknown key resembles its name.
fn check_for_misspelled_keys(object: LenientObject<'_>) -> Result<(), MembersError> {
    let unknown_keys = object.unknown_keys(&KNOWN_KEYS);
    for name in KEYS_WITH_DEFAULTS {
        if object.entry(&[name]).is_none()
            && let Some(&key) = unknown_keys.iter().find(|key| resembles(key, name))
        {
            return Err(MembersError::UnknownKeys {
                keys: key.to_owned(),
                missing: name.to_owned(),
            });
        }
    }
    Ok(())
}

/// Parses the setting `name`, if it is present. `expected` describes valid values in the error.
fn read_setting<T>(
    object: LenientObject<'_>,
    name: &str,
    expected: &'static str,
    parse: fn(&Value) -> Option<T>,
) -> Result<Option<T>, MembersError> {
    let Some((key, value)) = object.non_null_entry(name) else {
        return Ok(None);
    };
    match parse(value) {
        Some(setting) => Ok(Some(setting)),
        None => Err(MembersError::Field {
            key: key.to_owned(),
            expected,
            found: value.to_string(),
        }),
    }
}

fn parse_string(value: &Value) -> Option<String> {
    value.as_str().map(|text| trim_pasted(text).to_owned())
}

fn parse_election(value: &Value) -> Option<Election> {
    match value.as_str()?.trim().to_ascii_lowercase().as_str() {
        "named" => Some(Election::Named),
        "open" => Some(Election::Open),
        _ => None,
    }
}

/// Parses a number, which templates often write as a string.
fn parse_number(value: &Value) -> Option<u64> {
    value
        .as_u64()
        .or_else(|| value.as_str()?.trim().parse().ok())
}
