//! Errors in a file that lists the members of a cluster.

use crate::cluster::NameError;

/// The formats that [`MembersFile::parse`](super::MembersFile::parse) reads.
const MEMBERS_FORMATS: &str = "Supported formats are cluster.json, peers.json, a response of \
                               conductor_clusterMembership, and the config.toml of \
                               op-conductor-ops";

/// The reason why a file does not provide a usable list of members.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum MembersError {
    #[error("invalid JSON ({0}). {MEMBERS_FORMATS}")]
    Json(serde_json::Error),
    /// The file is neither JSON nor valid TOML.
    #[error(
        "the file is neither JSON nor valid TOML ({}). {MEMBERS_FORMATS}",
        crate::text::describe_toml_error(.0)
    )]
    Toml(toml::de::Error),
    /// Parsing the file would take too much memory.
    #[error("the file has too many values for a list of members. {MEMBERS_FORMATS}")]
    TooManyValues,
    /// The file contains a JSON-RPC error response.
    #[error("the response is the RPC error {code}: {message}")]
    Answer { code: i64, message: String },
    /// The file contains a batch of JSON-RPC responses instead of a single response.
    #[error(
        "expected a single response of conductor_clusterMembership, found a batch of {count} \
         responses"
    )]
    Batch { count: usize },
    /// The file is a `peers.json` in the old format, which lists only addresses.
    #[error(
        "this peers.json has the old format, a list of addresses. Use the current format, with \
         one object per server: {{\"id\", \"address\", \"non_voter\"}}"
    )]
    OldPeers,
    /// A member lacks a valid value for the field that `expected` names.
    #[error("{place}: expected a valid {expected:?} field, found {found}")]
    Member {
        place: String,
        expected: &'static str,
        found: String,
    },
    /// A member has unknown `keys` that may be meant to say whether it is a voter.
    #[error(
        "cannot tell whether {id} is a voter, because the key {keys} is unknown. Use suffrage, \
         non_voter or voting"
    )]
    Vote { id: String, keys: String },
    /// Two keys of a member disagree on whether it is a voter.
    #[error("the keys {one} and {other} disagree on whether {id} is a voter")]
    Votes {
        id: String,
        one: String,
        other: String,
    },
    /// The file is valid JSON or TOML, but has no list of servers.
    #[error(
        "the file is valid {form}, but has no list of servers (found {found}). {MEMBERS_FORMATS}"
    )]
    NoList { form: &'static str, found: String },
    /// The file has a format version that only a newer release can read.
    #[error(
        "expected format_version {expected}, found {found}. The file was written by a newer \
         op-conductor-init"
    )]
    Version { expected: u32, found: String },
    /// The value of `key` is invalid.
    #[error("{key}: expected {expected}, found {found}")]
    Field {
        key: String,
        expected: &'static str,
        found: String,
    },
    /// An unknown key appears to be a misspelling of the key that `missing` names.
    #[error("unknown key {keys}. Did you mean {missing}?")]
    UnknownKeys { keys: String, missing: String },
    /// A member has an unknown suffrage.
    #[error("{id} has the unknown suffrage {found} (expected voter, nonvoter, staging, 0, 1 or 2)")]
    Suffrage { id: String, found: String },
    #[error("{id}: the address {address:?} {reason}")]
    Address {
        id: String,
        address: String,
        reason: NameError,
    },
    #[error("the server {id} is listed twice")]
    Duplicate { id: String },
    #[error("the list of servers is empty")]
    Empty,
    /// A network lists a server that has no `sequencers.<id>` table.
    #[error("networks.{network} lists {id}, but the table sequencers.{id} is missing")]
    Undescribed { network: String, id: String },
    #[error("the file has no network {name:?} (available: {})", networks.join(", "))]
    UnknownNetwork { name: String, networks: Vec<String> },
    #[error("the file describes several networks: {}", networks.join(", "))]
    SeveralNetworks { networks: Vec<String> },
    /// None of the file's networks has a server with one of the `ids`.
    #[error("none of the networks {} has a server named {}", networks.join(", "), ids.join(" or "))]
    OtherNetworks {
        networks: Vec<String>,
        ids: Vec<String>,
    },
}
