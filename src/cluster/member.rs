//! One member in a file, in the words of any of the formats: who it is, and whether it votes.

use serde_json::Value;

use super::MembersError;
use super::described::{Fields, is_like};
use crate::raft::{Server, Suffrage};
use crate::report::plain;

const ID: [&str; 2] = ["id", "server_id"];
const ADDRESS: [&str; 3] = ["address", "addr", "raft_addr"];
const SUFFRAGE: &str = "suffrage";
/// Switches, and what true says.
const SWITCHES: [(&str, Suffrage); 6] = [
    ("non_voter", Suffrage::Nonvoter),
    ("is_non_voter", Suffrage::Nonvoter),
    ("voting", Suffrage::Voter),
    ("voter", Suffrage::Voter),
    ("is_voter", Suffrage::Voter),
    ("is_voting", Suffrage::Voter),
];
/// Words of other programs for what [`SWITCHES`] say. What they mean isn't known.
const OTHER_WORDS: [&str; 3] = ["role", "learner", "is_learner"];

/// A member, and its place for messages.
pub(super) struct Member<'a> {
    place: String,
    value: &'a Value,
}

impl<'a> Member<'a> {
    pub(super) fn new(place: String, value: &'a Value) -> Member<'a> {
        Member { place, value }
    }

    /// A member of a list.
    pub(super) fn server(&self) -> Result<Server, MembersError> {
        let (id, address) = (self.text("id", &ID)?, self.text("address", &ADDRESS)?);
        let says_vote =
            |key: &&str| is_like_vote(key) || OTHER_WORDS.contains(&key.to_lowercase().as_str());
        let doubtful: Vec<&str> = self
            .fields()?
            .unknown(&known())
            .into_iter()
            .filter(says_vote)
            .collect();
        match self.suffrage(&id)? {
            Some(suffrage) => Ok(Server {
                suffrage,
                id,
                address,
            }),
            None if doubtful.is_empty() => Ok(Server {
                suffrage: Suffrage::Voter,
                id,
                address,
            }),
            None => Err(MembersError::Vote {
                id,
                keys: doubtful.join(", "),
            }),
        }
    }

    /// A sequencer of op-conductor-ops. One that says nothing of its vote has one where the others of its network are as
    /// `silent`; else the word was forgotten, and op-conductor-ops refuses the file, too. (op_conductor_ops/config.py read_config)
    pub(super) fn sequencer(&self, id: &str, silent: bool) -> Result<Server, MembersError> {
        let address = self.text("raft_addr", &["raft_addr"])?;
        let fields = self.fields()?;
        let misspelt = fields
            .0
            .keys()
            .filter(|key| is_like_vote(key))
            .map(String::as_str)
            .collect::<Vec<_>>();
        match self.suffrage(id)? {
            Some(suffrage) => Ok(Server {
                suffrage,
                id: id.to_owned(),
                address,
            }),
            None if !misspelt.is_empty() => Err(MembersError::Vote {
                id: id.to_owned(),
                keys: misspelt.join(", "),
            }),
            None if silent => Ok(Server {
                suffrage: Suffrage::Voter,
                id: id.to_owned(),
                address,
            }),
            None => Err(self.wrong("voting", fields.listed())),
        }
    }

    /// Whether no field says that it votes, or doesn't.
    pub(super) fn is_silent(&self) -> bool {
        let names = SWITCHES.map(|(name, _)| name);
        Fields::of(self.value).is_none_or(|fields| {
            fields
                .get(&[SUFFRAGE])
                .or_else(|| fields.get(&names))
                .is_none()
        })
    }

    fn fields(&self) -> Result<Fields<'a>, MembersError> {
        Fields::of(self.value).ok_or_else(|| self.wrong("id", self.value.to_string()))
    }

    fn wrong(&self, expected: &'static str, found: String) -> MembersError {
        MembersError::Member {
            place: self.place.clone(),
            expected,
            found,
        }
    }

    fn text(&self, expected: &'static str, keys: &[&str]) -> Result<String, MembersError> {
        let fields = self.fields()?;
        match fields.get(keys) {
            Some((_, Value::String(text))) => Ok(plain(text).to_owned()),
            Some((_, other)) => {
                Err(self.wrong(expected, format!("{other}, which is not a string")))
            }
            None => Err(self.wrong(expected, fields.listed())),
        }
    }

    /// The suffrage that the member's fields state; all that do must agree. None when none does.
    fn suffrage(&self, id: &str) -> Result<Option<Suffrage>, MembersError> {
        let fields = self.fields()?;
        let mut said: Option<(&str, Suffrage)> = None;
        let named = fields
            .get(&[SUFFRAGE])
            .map(|(key, value)| Ok((key, suffrage(id, value)?)));
        let switches = SWITCHES.into_iter().filter_map(|(name, meaning)| {
            // Go writes null for what isn't set, and reads it as false.
            let (key, value) = fields
                .get(&[name])
                .filter(|(_, value)| !value.is_null() || meaning == Suffrage::Voter)?;
            let is_on = switch(value).ok_or_else(|| {
                self.wrong(name, format!("{value}, which is neither true nor false"))
            });
            let other = if meaning == Suffrage::Voter {
                Suffrage::Nonvoter
            } else {
                Suffrage::Voter
            };
            Some(is_on.map(|is_on| (key, if is_on { meaning } else { other })))
        });
        for statement in named.into_iter().chain(switches) {
            let (key, suffrage) = statement?;
            match said {
                Some((first, before))
                    if (before == Suffrage::Voter) != (suffrage == Suffrage::Voter) =>
                {
                    let (one, other) = (first.to_owned(), key.to_owned());
                    return Err(MembersError::Votes {
                        id: id.to_owned(),
                        one,
                        other,
                    });
                }
                Some(_) => {}
                None => said = Some((key, suffrage)),
            }
        }
        Ok(said.map(|(_, suffrage)| suffrage))
    }
}

fn known() -> Vec<&'static str> {
    let switches = SWITCHES.into_iter().map(|(name, _)| name);
    ID.into_iter()
        .chain(ADDRESS)
        .chain([SUFFRAGE])
        .chain(switches)
        .collect()
}

/// Whether a key is, or may be meant to be, one that says who votes.
fn is_like_vote(key: &str) -> bool {
    let mut names = SWITCHES.into_iter().map(|(name, _)| name).chain([SUFFRAGE]);
    key.to_lowercase().contains("vot") || names.any(|name| is_like(key, name))
}

/// raft's word or number, also in quotes.
fn suffrage(id: &str, value: &Value) -> Result<Suffrage, MembersError> {
    let found = value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned);
    let letters: String = found
        .chars()
        .filter(|letter| letter.is_alphanumeric())
        .collect();
    let number = letters.parse().ok().map(Suffrage::from_byte);
    match letters.to_ascii_lowercase().as_str() {
        "voter" => Ok(Suffrage::Voter),
        "nonvoter" => Ok(Suffrage::Nonvoter),
        "staging" => Ok(Suffrage::Staging),
        _ => match number {
            Some(known @ (Suffrage::Voter | Suffrage::Nonvoter | Suffrage::Staging))
                if !found.contains(['-', '.']) =>
            {
                Ok(known)
            }
            _ => Err(MembersError::Suffrage {
                id: id.to_owned(),
                found,
            }),
        },
    }
}

/// A switch, also in quotes, as templates write it.
fn switch(value: &Value) -> Option<bool> {
    value
        .as_bool()
        .or_else(|| value.as_str()?.trim().to_ascii_lowercase().parse().ok())
}
