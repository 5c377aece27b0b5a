//! Formats that list a cluster's members: cluster.json, the config.toml of op-conductor-ops, raft's peers.json, and the answer of the
//! RPC conductor_clusterMembership.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::de::Error;
use serde_json::{Map, Value};

use super::described::{Fields, check_version};
use super::member::Member;
use super::{MemberList, MembersError, MembersFile};
use crate::report::{Json, Keys, shortened};

impl MembersFile {
    /// Parses a file's text, whichever of the formats it has.
    pub fn parse(text: &str) -> Result<MembersFile, MembersError> {
        let text = answer_in(text);
        // jq writes the objects of a list one after the other.
        let values = serde_json::Deserializer::from_str(text).into_iter::<Json<Distinct>>();
        let values: Result<Vec<Value>, _> = values.map(|value| value.map(|json| json.0)).collect();
        let file = match values {
            Ok(mut values) if values.len() == 1 => MembersFile::of_json(&values.remove(0))?,
            Ok(values) => MembersFile::of_json(&Value::Array(values))?,
            Err(json) => MembersFile::of_toml(text, json)?,
        };
        if file.lists.iter().all(|list| list.servers.is_empty()) {
            return Err(MembersError::Empty);
        }
        Ok(file)
    }

    /// The members of a list, an object with one, or an RPC's answer around it.
    fn of_json(json: &Value) -> Result<MembersFile, MembersError> {
        match json {
            Value::Array(list) if list.is_empty() => Err(MembersError::Empty),
            // `jq -s` puts a list around it.
            Value::Array(list)
                if let [only] = list.as_slice()
                    && (only.is_array() || only.get("servers").is_some()) =>
            {
                MembersFile::of_json(only)
            }
            Value::Array(list) if list.iter().all(Value::is_string) => Err(MembersError::OldPeers),
            Value::Array(list) if list.iter().all(|it| it.get("jsonrpc").is_some()) => {
                match list.as_slice() {
                    [only] => MembersFile::of_json(only),
                    several => Err(MembersError::Batch {
                        count: several.len(),
                    }),
                }
            }
            Value::Array(list) => {
                let server = |(position, member): (usize, &Value)| {
                    Member::new(format!("server {position}"), member)
                        .server()
                        .map(Arc::new)
                };
                let servers = (1..)
                    .zip(list)
                    .map(server)
                    .collect::<Result<_, MembersError>>()?;
                Ok(MembersFile {
                    lists: vec![MemberList {
                        network: None,
                        servers,
                    }],
                    object: Map::new(),
                })
            }
            Value::Object(object) => MembersFile::of_object(Fields(object)),
            other => Err(MembersError::NoList {
                form: "JSON",
                found: shortened(&other.to_string(), 60),
            }),
        }
    }

    fn of_object(fields: Fields<'_>) -> Result<MembersFile, MembersError> {
        match (
            fields.value("servers"),
            fields.value("result"),
            fields.value("error"),
        ) {
            (Some(list @ Value::Array(_)), ..) => {
                check_version(fields)?;
                Ok(MembersFile {
                    object: fields.0.clone(),
                    ..MembersFile::of_json(list)?
                })
            }
            (None, Some(result), _) => MembersFile::of_json(result),
            (None, None, Some(error)) => Err(MembersError::Answer {
                code: error["code"].as_i64().unwrap_or_default(),
                message: error["message"]
                    .as_str()
                    .map_or_else(|| error.to_string(), str::to_owned),
            }),
            _ => Err(MembersError::NoList {
                form: "JSON",
                found: fields.listed(),
            }),
        }
    }

    /// The networks of op-conductor-ops's config.toml, or a list as in JSON, of a text that isn't JSON for the reason `json`.
    /// (ethereum-optimism/infra op-conductor-ops/example.config.toml)
    fn of_toml(text: &str, json: serde_json::Error) -> Result<MembersFile, MembersError> {
        let config: Value = toml::from_str(text).map_err(|toml| why_neither(text, json, toml))?;
        let table = |name| {
            Fields::of(&config)?
                .get(&[name])
                .and_then(|(_, value)| value.as_object())
        };
        let (Some(networks), Some(sequencers)) = (table("networks"), table("sequencers")) else {
            if Fields::of(&config)
                .and_then(|fields| fields.value("servers"))
                .is_some_and(Value::is_array)
            {
                return MembersFile::of_json(&config);
            }
            let found = Fields::of(&config).map_or_else(String::new, Fields::listed);
            return Err(MembersError::NoList {
                form: "TOML",
                found,
            });
        };
        let list = |(network, listed): (&String, &Value)| {
            let ids =
                Fields::of(listed).and_then(|fields| fields.get(&["sequencers"])?.1.as_array());
            let ids = ids.ok_or_else(|| MembersError::Field {
                key: format!("networks.{network}"),
                expected: "a list of sequencers",
                found: listed.to_string(),
            })?;
            let member = |id: &Value| {
                let id = id.as_str().map_or_else(|| id.to_string(), str::to_owned);
                let undescribed = || MembersError::Undescribed {
                    network: network.clone(),
                    id: id.clone(),
                };
                let member = Member::new(
                    format!("sequencers.{id}"),
                    sequencers.get(&id).ok_or_else(undescribed)?,
                );
                Ok((id, member))
            };
            let members = ids
                .iter()
                .map(member)
                .collect::<Result<Vec<_>, MembersError>>()?;
            let silent = members.iter().all(|(_, member)| member.is_silent());
            let server =
                |(id, member): &(String, Member<'_>)| member.sequencer(id, silent).map(Arc::new);
            let servers = members
                .iter()
                .map(server)
                .collect::<Result<_, MembersError>>()?;
            Ok(MemberList {
                network: Some(network.clone()),
                servers,
            })
        };
        let lists = networks
            .iter()
            .map(list)
            .collect::<Result<_, MembersError>>()?;
        Ok(MembersFile {
            lists,
            object: Map::new(),
        })
    }
}

/// An answer without what `kubectl exec` and `kubectl run --rm` print before and after it.
pub(crate) fn answer_in(mut text: &str) -> &str {
    const BEFORE: [&str; 5] = [
        "Defaulted container ",
        "If you don't see a command",
        "All commands and output",
        "Unable to use a TTY",
        "Warning: ",
    ];
    while BEFORE.iter().any(|start| text.starts_with(start)) {
        text = text.split_once('\n').map_or("", |(_, rest)| rest);
    }
    let last = text
        .rsplit_once("pod \"")
        .filter(|(_, rest)| rest.trim_end().lines().count() == 1 && rest.contains("\" deleted"));
    last.map_or(text, |(answer, _)| answer)
}

/// The reason why a text is neither JSON nor TOML: the error of the format that it looks like, or the format that it has.
fn why_neither(text: &str, json: serde_json::Error, toml: toml::de::Error) -> MembersError {
    let quoted = |line: &str| {
        line.chars()
            .find(|letter| matches!(letter, '\u{201c}'..='\u{201f}'))
    };
    if let Some((line, quote)) = (1..)
        .zip(text.lines())
        .find_map(|(number, line)| Some((number, quoted(line)?)))
    {
        return MembersError::Quote { line, quote };
    }
    let text = text.trim_start();
    // A table's name in TOML can begin with a quote, too, but none of these does.
    let is_json = text.starts_with('{')
        || text
            .strip_prefix('[')
            .is_some_and(|rest| rest.trim_start().starts_with(['{', '"', ']']));
    let first = text.lines().next().unwrap_or_default();
    let is_table = !first.contains('=')
        && [',', ';', '\t']
            .iter()
            .any(|sign| first.split(*sign).count() > 1);
    match text {
        _ if is_json => MembersError::Json(json),
        _ if text.starts_with('<') => MembersError::Form {
            found: "an HTML page",
        },
        _ if first.starts_with("---") || first.ends_with(':') || first.contains(": ") => {
            MembersError::Form {
                found: "YAML. Convert it to JSON first, for example with yq -o json",
            }
        }
        _ if BASE64_STANDARD
            .decode(text.split_whitespace().collect::<String>())
            .is_ok()
            && !text.trim_end().contains(' ') =>
        {
            MembersError::Form {
                found: "base64, as in a Kubernetes Secret. Decode it first with base64 -d",
            }
        }
        _ if is_table => MembersError::Form {
            found: "a CSV table",
        },
        _ => MembersError::Toml(toml),
    }
}

/// Each key has one value, or the same several times.
pub(super) struct Distinct;

impl Keys for Distinct {
    fn add<E: Error>(object: &mut Map<String, Value>, key: String, value: Value) -> Result<(), E> {
        if let Some(before) = object.get(&key).filter(|before| **before != value) {
            return Err(E::custom(format_args!(
                "{key:?} has two values, {before} and {value}"
            )));
        }
        object.insert(key, value);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Suffrage;

    fn servers(text: &str) -> Result<Vec<(String, String, Suffrage)>, String> {
        let file = MembersFile::parse(text).map_err(|error| error.to_string())?;
        let list = file.list_of(&["a"]).map_err(|error| error.to_string())?;
        Ok(list
            .servers
            .iter()
            .map(|it| (it.id.clone(), it.address.clone(), it.suffrage))
            .collect())
    }

    /// Returns each of these invalid files with its error.
    fn errors(files: &[impl AsRef<str>]) -> String {
        let mut text = String::new();
        for file in files {
            text += &format!(
                "{}\n=> {}\n\n",
                file.as_ref().trim_end(),
                servers(file.as_ref()).unwrap_err()
            );
        }
        text
    }

    #[test]
    fn the_formats_say_the_same() {
        let expected = [
            ("a", "x:1", Suffrage::Voter),
            ("b", "y:2", Suffrage::Nonvoter),
        ];
        let expected =
            expected.map(|(id, address, suffrage)| (id.to_owned(), address.to_owned(), suffrage));
        for text in [
            r#"{"servers":[{"suffrage":"voter","id":"a","address":"x:1"},{"suffrage":"nonvoter","id":"b","address":"y:2"}],"leader":"a"}"#,
            r#"[{"id":"a","address":"x:1","non_voter":false},{"id":"b","address":"y:2","non_voter":true}]"#,
            r#"{"servers":[{"id":"a","addr":"x:1","suffrage":0},{"id":"b","addr":"y:2","suffrage":1}],"version":7}"#,
            r#"{"jsonrpc":"2.0","id":1,"result":{"servers":[{"id":"a","addr":"x:1","suffrage":0},{"id":"b","addr":"y:2","suffrage":1}],"version":7}}"#,
            "[[servers]]\nid = 'a'\naddress = 'x:1'\n[[servers]]\nid = 'b'\naddress = 'y:2'\nnon_voter = true\n",
            "cert_path = './cacert.pem'\n[networks.other]\nsequencers = ['c']\n[networks.one]\nsequencers = ['a', 'b']\n\
             [sequencers.a]\nraft_addr = 'x:1'\nvoting = true\n[sequencers.b]\nraft_addr = 'y:2'\nVoting = false\n\
             [sequencers.c]\nraft_addr = ''\n",
        ] {
            assert_eq!(servers(text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn who_votes_is_read_in_the_words_and_cases_of_each_writer() {
        let suffrage =
            |rest: &str| servers(&format!(r#"[{{"ID":"a","Address":"x:1"{rest}}}]"#)).unwrap()[0].2;
        let nonvoter = [
            r#","Suffrage":1"#,
            r#","non_voter":true"#,
            r#","NonVoter":true"#,
            r#","voting":false"#,
            r#","Suffrage":"Nonvoter""#,
            r#","non-voter":true"#,
            r#","is_voter":false"#,
            r#","Voting":"False""#,
            r#","suffrage":"non-voter""#,
            r#","suffrage":"1","zone":"eu""#,
        ];
        assert_eq!(nonvoter.map(suffrage), [Suffrage::Nonvoter; 10]);
        let voter = [
            "",
            r#","non_voter":null"#,
            r#","voting":true"#,
            r#","zone":"eu","hosting":"x""#,
        ];
        assert_eq!(voter.map(suffrage), [Suffrage::Voter; 4]);
    }

    #[test]
    fn a_nonvoter_never_becomes_a_voter_by_spelling() {
        let fields = [
            r#""votng":false"#,
            r#""sufrage":false"#,
            r#""role":false"#,
            r#""learner":false"#,
            r#""non_voter":true,"suffrage":0"#,
            r#""voting":null"#,
            r#""suffrage":"learner""#,
        ];
        insta::assert_snapshot!(errors(
            &fields.map(|field| format!(r#"[{{"id":"a","address":"x:1",{field}}}]"#))
        ));
    }

    #[test]
    fn sequencers_vote_where_none_says_whether_it_does() {
        let file = |a: &str, b: &str| {
            let servers = servers(&format!(
                "[networks.n]\nsequencers = ['a', 'b']\n[sequencers.a]\nraft_addr = 'x:1'\n{a}\n[sequencers.b]\nraft_addr = 'y:1'\n{b}\n"
            ));
            servers.map(|servers| {
                servers
                    .into_iter()
                    .map(|(_, _, suffrage)| suffrage)
                    .collect::<Vec<_>>()
            })
        };
        assert_eq!(file("", "").unwrap(), [Suffrage::Voter; 2]);
        assert_eq!(
            file("hosting = 'x'", "node_rpc_url = 'y'").unwrap(),
            [Suffrage::Voter; 2]
        );
        let lines = [
            "voting = true",
            "votng = false",
            "votes = false",
            "sufrage = false",
            "boting = false",
        ];
        insta::assert_snapshot!(lines.map(|line| file("", line).unwrap_err()).join("\n"));
    }

    #[test]
    fn what_is_no_list_of_members_is_named() {
        let answer = r#"{"jsonrpc":"2.0","id":1,"result":{"servers":[{"id":"a","addr":"x:1"}]}}"#;
        assert_eq!(servers(&format!("[{answer}]")).unwrap().len(), 1);
        let batch = format!("[{answer},{answer}]");
        insta::assert_snapshot!(errors(&[
            "id;address\na;x:1\n",
            "servers:\n  - id: a\n",
            "{\n\u{201c}id\u{201d}: 1}",
            "null",
            &batch,
            "<html><body>Bad gateway"
        ]));
        assert_eq!(
            servers("{\"id\":\"a\",\"addr\":\"x:1\"}\n{\"id\":\"b\",\"addr\":\"y:1\"}\n")
                .unwrap()
                .len(),
            2
        );
    }

    #[test]
    fn a_mistake_in_a_list_is_named_with_its_place() {
        let first = r#"{"id":"a","address":"x:1"}"#;
        let second = [
            "{}",
            r#"{"id":"b","adress":"y:1"}"#,
            r#"{"id":7,"address":"y:1"}"#,
            r#"{"id":"b","address":"y:1","voting":"no"}"#,
            "7",
            r#"{"id":"a","address":"x:1"},"#,
            r#"{"id":"b","address":"y:1","address":"z:1"}"#,
        ];
        insta::assert_snapshot!(errors(
            &second.map(|member| format!("[{first},\n {member}]"))
        ));
        assert!(
            servers(r#"[{"id":"a","address":"x:1","id":"a"}]"#).is_ok(),
            "they agree"
        );
    }

    #[test]
    fn what_names_nobody_is_refused_with_its_reason() {
        let staging = r#"[{"id":"a","address":"x:1","suffrage":"staging"}]"#;
        assert_eq!(servers(staging).unwrap()[0].2, Suffrage::Staging);
        let other_networks = "[networks.m]\nsequencers = ['b']\n[networks.n]\nsequencers = ['c']\n\
                              [sequencers.b]\nraft_addr = 'x:1'\n[sequencers.c]\nraft_addr = 'y:2'\n";
        insta::assert_snapshot!(errors(&[
            r#"{"servers": 1}"#,
            "{",
            "x = ",
            "[]",
            r#"[{"id":"a","address":"raft.50050"}]"#,
            r#"[{"id":"a","address":"x:1"},{"id":"a","address":"y:1"}]"#,
            r#"[{"id":"a","address":"x:1","suffrage":9}]"#,
            r#"[{"id":"a","address":"x:1","suffrage":"other"}]"#,
            r#"{"jsonrpc":"2.0","id":1,"error":{"code":-32601,"message":"the method does not exist"}}"#,
            r#"["x:1", "y:2"]"#,
            other_networks,
            "[networks.n]\nsequencers = ['a']\n[sequencers]\n"
        ]));
    }
}
