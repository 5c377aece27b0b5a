//! Parses the id, address and suffrage of one member, whichever format names its keys.

use serde_json::Value;

use super::MembersError;
use super::json_object::{LenientObject, describe_value, resembles};
use crate::raft::{Server, Suffrage};
use crate::text::trim_pasted;

const ID_KEYS: [&str; 2] = ["id", "server_id"];
const ADDRESS_KEYS: [&str; 3] = ["address", "addr", "raft_addr"];
const SUFFRAGE_KEY: &str = "suffrage";
const MANAGED_KEY: &str = "managed";
/// Boolean keys that are true for a nonvoter.
const NONVOTER_FLAGS: [&str; 2] = ["non_voter", "is_non_voter"];
/// Boolean keys that are true for a voter.
const VOTER_FLAGS: [&str; 4] = ["voting", "voter", "is_voter", "is_voting"];
/// Keys with which other programs express suffrage. Their values are not understood, so they are
/// refused rather than ignored.
const UNSUPPORTED_SUFFRAGE_KEYS: [&str; 3] = ["role", "learner", "is_learner"];

/// The unparsed entry of one member in a file.
pub(super) struct MemberEntry<'a> {
    /// Identifies the entry in error messages, for example as `server 2`.
    label: String,
    value: &'a Value,
}

/// A suffrage, and the key that states it.
struct StatedSuffrage<'a> {
    key: &'a str,
    suffrage: Suffrage,
}

impl<'a> MemberEntry<'a> {
    pub(super) fn new(label: String, value: &'a Value) -> Self {
        MemberEntry { label, value }
    }

    /// Parses an element of a list of servers. A server that states no suffrage is a voter.
    pub(super) fn parse_server(&self) -> Result<Server, MembersError> {
        let id = self.required_string("id", &ID_KEYS)?;
        let address = self.required_string("address", &ADDRESS_KEYS)?;
        if let Some(suffrage) = self.suffrage(&id)? {
            return Ok(Server {
                suffrage,
                id,
                address,
            });
        }

        // A misspelled key must not turn a nonvoter into a voter.
        let known_keys: Vec<&str> = suffrage_keys().chain(ID_KEYS).chain(ADDRESS_KEYS).collect();
        let mut suspect_keys = self.object()?.unknown_keys(&known_keys);
        suspect_keys.retain(|key| {
            resembles_suffrage_key(key)
                || UNSUPPORTED_SUFFRAGE_KEYS.contains(&key.to_lowercase().as_str())
        });
        if !suspect_keys.is_empty() {
            return Err(MembersError::Vote {
                id,
                keys: suspect_keys.join(", "),
            });
        }
        Ok(Server {
            suffrage: Suffrage::Voter,
            id,
            address,
        })
    }

    /// Parses a `[sequencers.ID]` table of op-conductor-ops.
    ///
    /// If the table states no suffrage, `default_suffrage` applies. Without a default that is an
    /// error, as it is in op-conductor-ops. (op_conductor_ops/config.py read_config)
    pub(super) fn parse_sequencer(
        &self,
        id: &str,
        default_suffrage: Option<Suffrage>,
    ) -> Result<Server, MembersError> {
        let id = id.to_owned();
        let address = self.required_string("raft_addr", &["raft_addr"])?;
        self.is_managed()?;
        if let Some(suffrage) = self.suffrage(&id)? {
            return Ok(Server {
                suffrage,
                id,
                address,
            });
        }

        let object = self.object()?;
        let suspect_keys: Vec<&str> = object
            .keys()
            .filter(|key| resembles_suffrage_key(key))
            .collect();
        if !suspect_keys.is_empty() {
            return Err(MembersError::Vote {
                id,
                keys: suspect_keys.join(", "),
            });
        }
        match default_suffrage {
            Some(suffrage) => Ok(Server {
                suffrage,
                id,
                address,
            }),
            None => Err(self.invalid_field("voting", object.describe_keys())),
        }
    }

    /// Returns whether the server may be contacted and changed from here, which it may unless the
    /// entry has `managed = false`. (op_conductor_ops/config.py read_config)
    pub(super) fn is_managed(&self) -> Result<bool, MembersError> {
        let Some(value) = self.object()?.get(MANAGED_KEY) else {
            return Ok(true);
        };
        self.parse_flag(MANAGED_KEY, value)
    }

    fn parse_flag(&self, flag: &'static str, value: &Value) -> Result<bool, MembersError> {
        parse_bool(value).ok_or_else(|| {
            self.invalid_field(flag, format!("{value}, which is neither true nor false"))
        })
    }

    /// Returns whether the entry has any key that states its suffrage.
    pub(super) fn has_suffrage_key(&self) -> bool {
        let keys: Vec<&str> = suffrage_keys().collect();
        LenientObject::from_value(self.value).is_some_and(|object| object.entry(&keys).is_some())
    }

    fn object(&self) -> Result<LenientObject<'a>, MembersError> {
        LenientObject::from_value(self.value)
            .ok_or_else(|| self.invalid_field("id", describe_value(self.value)))
    }

    fn invalid_field(&self, field: &'static str, found: String) -> MembersError {
        MembersError::Member {
            place: self.label.clone(),
            expected: field,
            found,
        }
    }

    /// Returns the string under the first of `keys` that is present. Errors call it `field`.
    fn required_string(&self, field: &'static str, keys: &[&str]) -> Result<String, MembersError> {
        let object = self.object()?;
        match object.entry(keys) {
            Some((_, Value::String(text))) => Ok(trim_pasted(text).to_owned()),
            Some((_, other)) => {
                let found = format!("{}, which is not a string", describe_value(other));
                Err(self.invalid_field(field, found))
            }
            None => Err(self.invalid_field(field, object.describe_keys())),
        }
    }

    /// Returns the suffrage that the entry states, if any. If several keys state one, they must
    /// agree on whether the member is a voter.
    fn suffrage(&self, id: &str) -> Result<Option<Suffrage>, MembersError> {
        let mut first = None;
        if let Some((key, value)) = self.object()?.entry(&[SUFFRAGE_KEY]) {
            first = Some(StatedSuffrage {
                key,
                suffrage: parse_suffrage(id, value)?,
            });
        }

        for flag in NONVOTER_FLAGS.into_iter().chain(VOTER_FLAGS) {
            let Some(stated) = self.suffrage_from_flag(flag)? else {
                continue;
            };
            match &first {
                None => first = Some(stated),
                Some(first) if first.is_voter() != stated.is_voter() => {
                    return Err(MembersError::Votes {
                        id: id.to_owned(),
                        one: first.key.to_owned(),
                        other: stated.key.to_owned(),
                    });
                }
                Some(_) => {}
            }
        }
        Ok(first.map(|stated| stated.suffrage))
    }

    /// Returns the suffrage that the boolean key `flag` states, if the entry has that key.
    fn suffrage_from_flag(
        &self,
        flag: &'static str,
    ) -> Result<Option<StatedSuffrage<'a>>, MembersError> {
        let Some((key, value)) = self.object()?.entry(&[flag]) else {
            return Ok(None);
        };
        let true_means_voter = VOTER_FLAGS.contains(&flag);
        // Go writes null for an unset flag, and reads it as false. That is the default only for a
        // nonvoter flag.
        if value.is_null() && !true_means_voter {
            return Ok(None);
        }

        let is_set = self.parse_flag(flag, value)?;
        let suffrage = if is_set == true_means_voter {
            Suffrage::Voter
        } else {
            Suffrage::Nonvoter
        };
        Ok(Some(StatedSuffrage { key, suffrage }))
    }
}

impl StatedSuffrage<'_> {
    fn is_voter(&self) -> bool {
        self.suffrage == Suffrage::Voter
    }
}

/// Returns all supported keys that state a suffrage.
fn suffrage_keys<'a>() -> impl Iterator<Item = &'a str> {
    [SUFFRAGE_KEY]
        .into_iter()
        .chain(NONVOTER_FLAGS)
        .chain(VOTER_FLAGS)
}

/// Returns whether `key` states a suffrage, or may be a misspelling of a key that does.
fn resembles_suffrage_key(key: &str) -> bool {
    key.to_lowercase().contains("vot") || suffrage_keys().any(|name| resembles(key, name))
}

/// Parses a suffrage from Raft's name or number for it. The number may be written as a string.
fn parse_suffrage(id: &str, value: &Value) -> Result<Suffrage, MembersError> {
    let found = value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned);
    let normalized: String = found.chars().filter(|c| c.is_alphanumeric()).collect();
    match normalized.to_ascii_lowercase().as_str() {
        "voter" => return Ok(Suffrage::Voter),
        "nonvoter" => return Ok(Suffrage::Nonvoter),
        "staging" => return Ok(Suffrage::Staging),
        _ => {}
    }

    // Normalizing would turn -1 and 0.1 into valid numbers.
    let is_unsigned_integer = !found.contains(['-', '.']);
    match normalized.parse().map(Suffrage::from_byte) {
        Ok(suffrage @ (Suffrage::Voter | Suffrage::Nonvoter | Suffrage::Staging))
            if is_unsigned_integer =>
        {
            Ok(suffrage)
        }
        _ => Err(MembersError::Suffrage {
            id: id.to_owned(),
            found,
        }),
    }
}

/// Parses a boolean, which templates often write as a string.
fn parse_bool(value: &Value) -> Option<bool> {
    value
        .as_bool()
        .or_else(|| value.as_str()?.trim().to_ascii_lowercase().parse().ok())
}
