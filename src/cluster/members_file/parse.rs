//! Detects the format of a members file, and parses it.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Map, Value};

use super::json_object::{LenientObject, describe_value};
use super::member::MemberEntry;
use super::settings::check_format_version;
use super::{MemberList, MembersError, MembersFile, SequencerTables};
use crate::raft::{Server, Suffrage};
use crate::text::{
    KeyPolicy, ValueWithKeyPolicy, check_json_size, check_list_size, check_toml_size,
};

impl MembersFile {
    /// Parses the text of a file in any of the supported formats.
    ///
    /// # Errors
    /// Fails if the format is not supported, a member is invalid, or the file has no members.
    pub fn parse(text: &str) -> Result<MembersFile, MembersError> {
        let is_json = starts_like_json(text);
        let fits_as_toml = check_toml_size(text).is_ok();
        if check_json_size(text.as_bytes()).is_err() || !(is_json || fits_as_toml) {
            return Err(MembersError::TooManyValues);
        }

        let file = match parse_json_values(text) {
            Ok(value) => from_json(&value)?,
            Err(json_error) if !fits_as_toml => return Err(MembersError::Json(json_error)),
            Err(json_error) => match toml::from_str(text) {
                Ok(table) => from_toml(&table)?,
                Err(_) if is_json => return Err(MembersError::Json(json_error)),
                Err(toml_error) => return Err(MembersError::Toml(toml_error)),
            },
        };
        if file.lists.iter().all(|list| list.servers.is_empty()) {
            return Err(MembersError::Empty);
        }
        Ok(file)
    }
}

/// Returns whether `text` starts with a JSON object or list, and not with a TOML key or table.
fn starts_like_json(text: &str) -> bool {
    let text = text.trim_start();
    // A TOML table name can start with a quotation mark too, but none in the supported files does.
    match text.strip_prefix('[') {
        Some(rest) => rest.trim_start().starts_with(['{', '"', ']']),
        None => text.starts_with('{'),
    }
}

/// Parses JSON text. Several consecutive values, as jq prints the elements of a list, become one
/// array.
fn parse_json_values(text: &str) -> Result<Value, serde_json::Error> {
    let stream = serde_json::Deserializer::from_str(text)
        .into_iter::<ValueWithKeyPolicy<RefuseConflictingKeys>>();
    let mut values = Vec::new();
    for value in stream {
        values.push(value?.0);
        check_list_size::<serde_json::Error>(values.len(), text.len())?;
    }
    if values.len() == 1 {
        Ok(values.remove(0))
    } else {
        Ok(Value::Array(values))
    }
}

/// Finds the members in a list of servers, in an object with such a list, or in an RPC response.
fn from_json(json: &Value) -> Result<MembersFile, MembersError> {
    match json {
        Value::Array(elements) => from_json_array(elements),
        Value::Object(object) => from_json_object(object),
        other => Err(MembersError::NoList {
            form: "JSON",
            found: describe_value(other),
        }),
    }
}

/// Parses a list of servers, or unwraps an array around one of the other forms.
fn from_json_array(elements: &[Value]) -> Result<MembersFile, MembersError> {
    if elements.is_empty() {
        return Err(MembersError::Empty);
    }
    // `jq -s` and a JSON-RPC batch both wrap the actual content in an array.
    if let [only] = elements
        && (only.is_array() || only.get("servers").is_some() || is_rpc_response(only))
    {
        return from_json(only);
    }
    if elements.iter().all(is_rpc_response) {
        return Err(MembersError::Batch {
            count: elements.len(),
        });
    }
    if elements.iter().all(Value::is_string) {
        return Err(MembersError::OldPeers);
    }

    let mut servers = Vec::new();
    for (position, element) in (1..).zip(elements) {
        let entry = MemberEntry::new(format!("server {position}"), element);
        servers.push(Arc::new(entry.parse_server()?));
    }
    Ok(MembersFile {
        lists: Arc::new([MemberList {
            network: None,
            servers,
        }]),
        top_level_object: Map::new(),
        sequencer_tables: SequencerTables::default(),
        cert_path: None,
    })
}

fn is_rpc_response(value: &Value) -> bool {
    value.get("jsonrpc").is_some()
}

/// Parses an object that has a list of `servers`, or the `result` or `error` of an RPC response.
fn from_json_object(map: &Map<String, Value>) -> Result<MembersFile, MembersError> {
    let object = LenientObject::new(map);
    match (
        object.get("servers"),
        object.get("result"),
        object.get("error"),
    ) {
        (Some(Value::Array(servers)), _, _) => {
            check_format_version(object)?;
            let mut file = from_json_array(servers)?;
            file.top_level_object = map.clone();
            Ok(file)
        }
        (None, Some(result), _) => from_json(result),
        (None, None, Some(error)) => Err(MembersError::Answer {
            code: error["code"].as_i64().unwrap_or_default(),
            message: error["message"]
                .as_str()
                .map_or_else(|| error.to_string(), str::to_owned),
        }),
        _ => Err(MembersError::NoList {
            form: "JSON",
            found: object.describe_keys(),
        }),
    }
}

/// Parses the `config.toml` of op-conductor-ops, or a TOML form of `cluster.json`.
/// (ethereum-optimism/infra op-conductor-ops/example.config.toml)
fn from_toml(table: &Map<String, Value>) -> Result<MembersFile, MembersError> {
    let object = LenientObject::new(table);
    if let Some(Value::Object(networks)) = object.get("networks")
        && let Some(Value::Object(sequencers)) = object.get("sequencers")
    {
        let mut lists = Vec::new();
        let mut parsed = BTreeMap::new();
        for (name, network) in networks {
            lists.push(parse_network(name, network, sequencers, &mut parsed)?);
        }
        return Ok(MembersFile {
            lists: lists.into(),
            top_level_object: Map::new(),
            sequencer_tables: SequencerTables(sequencers.clone()),
            cert_path: object
                .get("cert_path")
                .and_then(Value::as_str)
                .map(str::to_owned),
        });
    }

    if object.get("servers").is_some_and(Value::is_array) {
        return from_json_object(table);
    }
    Err(MembersError::NoList {
        form: "TOML",
        found: object.describe_keys(),
    })
}

/// Parses the table `[networks.NAME]` of op-conductor-ops, whose members are described in
/// `sequencers`.
///
/// `parsed` has the servers of earlier networks by id. They are shared, because a small file can list
/// a long address many times.
fn parse_network(
    name: &str,
    network: &Value,
    sequencers: &Map<String, Value>,
    parsed: &mut BTreeMap<String, Arc<Server>>,
) -> Result<MemberList, MembersError> {
    let Some(Value::Array(ids)) =
        LenientObject::from_value(network).and_then(|object| object.get("sequencers"))
    else {
        return Err(MembersError::Field {
            key: format!("networks.{name}"),
            expected: "a list of sequencers",
            found: match LenientObject::from_value(network) {
                Some(object) => object.describe_keys(),
                None => describe_value(network),
            },
        });
    };

    let mut entries = Vec::new();
    for id in ids {
        let id = id.as_str().map_or_else(|| id.to_string(), str::to_owned);
        let Some(table) = sequencers.get(&id) else {
            return Err(MembersError::Undescribed {
                network: name.to_owned(),
                id,
            });
        };
        let entry = MemberEntry::new(format!("sequencers.{id}"), table);
        entries.push((id, entry));
    }

    // If only some sequencers state their suffrage, it was probably forgotten for the others.
    let default_suffrage = if entries.iter().any(|(_, entry)| entry.has_suffrage_key()) {
        None
    } else {
        Some(Suffrage::Voter)
    };
    let mut servers = Vec::new();
    for (id, entry) in &entries {
        // Another network may allow a default suffrage where this one does not.
        let server = entry.parse_sequencer(id, default_suffrage)?;
        let shared = parsed.entry(id.clone()).or_insert_with(|| Arc::new(server));
        servers.push(Arc::clone(shared));
    }
    Ok(MemberList {
        network: Some(name.to_owned()),
        servers,
    })
}

/// Refuses a key that occurs twice with different values.
struct RefuseConflictingKeys;

impl KeyPolicy for RefuseConflictingKeys {
    fn add<E: serde::de::Error>(
        object: &mut Map<String, Value>,
        key: String,
        value: Value,
    ) -> Result<(), E> {
        if let Some(earlier) = object.get(&key)
            && *earlier != value
        {
            return Err(E::custom(format_args!("{key:?} has two different values")));
        }
        object.insert(key, value);
        Ok(())
    }
}
