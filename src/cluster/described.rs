//! Fields of cluster.json besides the members, also after somebody has edited it: keys count without case and separators, and none is
//! passed over in silence that may be meant to be a missing one.

use serde_json::{Map, Value};

use super::file::FORMAT_VERSION;
use super::{Election, MembersError};
use crate::raft::Term;
use crate::report::plain;

/// Start of a cluster, as far as a file describes it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Described {
    /// The label.
    pub network: Option<String>,
    /// Id of the named leader.
    pub leader: Option<String>,
    /// Servers that may win the first election.
    pub election: Option<Election>,
    /// Term of the first entry.
    pub initial_term: Option<Term>,
}

/// Keys that describe the start of a cluster.
const WANTED: [&str; 4] = ["network", "leader", "election", "initial_term"];
/// Keys that only the tool needs, and those of the answer of conductor_clusterMembership.
const OTHERS: [&str; 7] = [
    "format_version",
    "servers",
    "current_term",
    "recovered_at",
    "page_size",
    "tool_version",
    "version",
];

/// Refuses what a later release wrote.
pub(super) fn check_version(fields: Fields<'_>) -> Result<(), MembersError> {
    match fields.some(&["format_version"]) {
        Some((_, version)) if number(version) != Some(u64::from(FORMAT_VERSION)) => {
            Err(MembersError::Version {
                expected: FORMAT_VERSION,
                found: version.to_string(),
            })
        }
        _ => Ok(()),
    }
}

impl Described {
    /// Reads the fields beside the list of servers.
    pub(super) fn read(fields: Fields<'_>) -> Result<Described, MembersError> {
        let unknown = fields.unknown(&[&WANTED[..], &OTHERS].concat());
        // The first is a label without effect, and without the second --initial-leader is needed.
        for name in WANTED
            .into_iter()
            .skip(2)
            .filter(|name| fields.get(&[name]).is_none())
        {
            if let Some(key) = unknown.iter().find(|key| is_like(key, name)) {
                return Err(MembersError::UnknownKeys {
                    keys: (*key).to_owned(),
                    missing: name.to_owned(),
                });
            }
        }
        Ok(Described {
            network: text(fields, "network")?,
            leader: text(fields, "leader")?,
            election: read(fields, "election", "named or open", |value| {
                let word = value.as_str()?.trim().to_ascii_lowercase();
                [Election::Named, Election::Open]
                    .into_iter()
                    .find(|election| election.to_string() == word)
            })?,
            initial_term: read(fields, "initial_term", "a number", number)?.map(Term),
        })
    }
}

fn text(fields: Fields<'_>, name: &str) -> Result<Option<String>, MembersError> {
    read(fields, name, "a string", |value| {
        value.as_str().map(|text| plain(text).to_owned())
    })
}

fn read<T>(
    fields: Fields<'_>,
    name: &str,
    expected: &'static str,
    of: impl Fn(&Value) -> Option<T>,
) -> Result<Option<T>, MembersError> {
    let Some((key, value)) = fields.some(&[name]) else {
        return Ok(None);
    };
    let wrong = || MembersError::Field {
        key: key.to_owned(),
        expected,
        found: value.to_string(),
    };
    of(value).map(Some).ok_or_else(wrong)
}

/// A number, or one in quotes, as templates write it.
fn number(value: &Value) -> Option<u64> {
    value
        .as_u64()
        .or_else(|| value.as_str()?.trim().parse().ok())
}

/// The fields of an object.
#[derive(Clone, Copy)]
pub(super) struct Fields<'a>(pub(super) &'a Map<String, Value>);

impl<'a> Fields<'a> {
    pub(super) fn of(value: &'a Value) -> Option<Fields<'a>> {
        value.as_object().map(Fields)
    }

    /// The key as it is written, and the value, of the first of `names` that is there.
    pub(super) fn get(self, names: &[&str]) -> Option<(&'a str, &'a Value)> {
        // Most write it as it is meant.
        let exact = |name: &&str| self.0.get_key_value(*name);
        let alike = |name: &&str| self.0.iter().find(|(key, _)| is_same(key, name));
        let (key, value) = names
            .iter()
            .find_map(exact)
            .or_else(|| names.iter().find_map(alike))?;
        Some((key, value))
    }

    /// As [`Fields::get`], but null is nothing.
    pub(super) fn some(self, names: &[&str]) -> Option<(&'a str, &'a Value)> {
        self.get(names).filter(|(_, value)| !value.is_null())
    }

    /// The value of `name`, unless it is null.
    pub(super) fn value(self, name: &str) -> Option<&'a Value> {
        self.some(&[name]).map(|(_, value)| value)
    }

    /// Keys that are none of `known`. Those that begin with a sign are comments.
    pub(super) fn unknown(self, known: &[&str]) -> Vec<&'a str> {
        let is_unknown = |key: &&String| {
            key.starts_with(char::is_alphanumeric)
                && !known.iter().any(|name| *name == *key || is_same(key, name))
        };
        self.0
            .keys()
            .filter(is_unknown)
            .map(String::as_str)
            .collect()
    }

    /// All keys, for a message.
    pub(super) fn listed(self) -> String {
        let keys: Vec<&str> = self.0.keys().map(String::as_str).collect();
        if keys.is_empty() {
            "an empty object".to_owned()
        } else {
            format!("only {}", keys.join(", "))
        }
    }
}

/// Whether two keys differ in case and separators alone: `non_voter`, `NonVoter`, `non-voter`.
fn is_same(one: &str, other: &str) -> bool {
    letters(one).eq(letters(other))
}

/// Whether `key` may be meant to be `name`: it is misspelled, or shorter or longer.
pub(super) fn is_like(key: &str, name: &str) -> bool {
    let [key, name] = [key, name].map(|text| letters(text).collect::<String>());
    // `hosting` and `routing` are less like `voting`.
    key.contains(&name)
        || key.len() > 3 && name.contains(&key)
        || strsim::jaro_winkler(&key, &name) > 0.87
}

fn letters(key: &str) -> impl Iterator<Item = char> {
    key.chars()
        .filter(|letter| letter.is_alphanumeric())
        .flat_map(char::to_lowercase)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn case_and_separators_of_keys_do_not_count() {
        let object = json!({"Non-Voter": 1, "addr": null, "zone": 2, "$schema": 3});
        let fields = Fields::of(&object).unwrap();
        assert_eq!(fields.get(&["non_voter"]), Some(("Non-Voter", &json!(1))));
        assert_eq!(
            (fields.get(&["addr"]).is_some(), fields.some(&["addr"])),
            (true, None)
        );
        assert_eq!(fields.unknown(&["nonvoter", "addr"]), ["zone"]);
    }
}
