//! Tests of parsing members files in each format.

use super::*;
use crate::cluster::Election;
use crate::raft::{Suffrage, Term};

/// Parses a file, and returns the id, address and suffrage of each server in the network of server
/// `a`.
fn servers(text: &str) -> Result<Vec<(String, String, Suffrage)>, String> {
    let file = MembersFile::parse(text).map_err(|error| error.to_string())?;
    let list = file.list_of(&["a"]).map_err(|error| error.to_string())?;
    Ok(list
        .servers
        .iter()
        .map(|server| (server.id.clone(), server.address.clone(), server.suffrage))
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
fn all_formats_give_the_same_members() {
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
        "[[servers]]\nid = 'a'\naddress = 'x:1'\n[[servers]]\nid = 'b'\naddress = \
         'y:2'\nnon_voter = true\n",
        "cert_path = './cacert.pem'\n[networks.other]\nsequencers = \
         ['c']\n[networks.one]\nsequencers = ['a', 'b']\n[sequencers.a]\nraft_addr = \
         'x:1'\nvoting = true\n[sequencers.b]\nraft_addr = 'y:2'\nVoting = \
         false\n[sequencers.c]\nraft_addr = ''\n",
    ] {
        assert_eq!(servers(text).unwrap(), expected, "{text}");
    }
}

/// Parses a list with one server that has `extra_fields`, and returns its suffrage.
fn suffrage_with(extra_fields: &str) -> Suffrage {
    let text = format!(r#"[{{"ID":"a","Address":"x:1"{extra_fields}}}]"#);
    let (_, _, suffrage) = servers(&text).unwrap()[0];
    suffrage
}

#[test]
fn suffrage_is_read_in_the_spelling_of_each_program() {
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
    assert_eq!(nonvoter.map(suffrage_with), [Suffrage::Nonvoter; 10]);
    let voter = [
        "",
        r#","non_voter":null"#,
        r#","voting":true"#,
        r#","zone":"eu","hosting":"x""#,
    ];
    assert_eq!(voter.map(suffrage_with), [Suffrage::Voter; 4]);
}

#[test]
fn misspelled_suffrage_key_is_refused() {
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

/// Parses a config.toml with two sequencers, each with one extra line, and returns their suffrages.
fn sequencer_suffrages(line_a: &str, line_b: &str) -> Result<Vec<Suffrage>, String> {
    let text = format!(
        "[networks.n]\nsequencers = ['a', 'b']\n[sequencers.a]\nraft_addr = \
         'x:1'\n{line_a}\n[sequencers.b]\nraft_addr = 'y:1'\n{line_b}\n"
    );
    Ok(servers(&text)?
        .into_iter()
        .map(|(_, _, suffrage)| suffrage)
        .collect())
}

#[test]
fn sequencers_are_voters_if_none_states_its_suffrage() {
    assert_eq!(sequencer_suffrages("", "").unwrap(), [Suffrage::Voter; 2]);
    assert_eq!(
        sequencer_suffrages("hosting = 'x'", "node_rpc_url = 'y'").unwrap(),
        [Suffrage::Voter; 2]
    );
    let lines = [
        "voting = true",
        "votng = false",
        "votes = false",
        "sufrage = false",
        "boting = false",
    ];
    insta::assert_snapshot!(
        lines
            .map(|line| sequencer_suffrages("", line).unwrap_err())
            .join("\n")
    );
}

#[test]
fn unsupported_format_gets_the_error_of_the_parser() {
    let response = r#"{"jsonrpc":"2.0","id":1,"result":{"servers":[{"id":"a","addr":"x:1"}]}}"#;
    assert_eq!(servers(&format!("[{response}]")).unwrap().len(), 1);
    let batch = format!("[{response},{response}]");
    insta::assert_snapshot!(errors(&[
        "id;address\na;x:1\n",
        "servers:\n  - id: a\n",
        "{\n\u{201c}id\u{201d}: 1}",
        "null",
        &batch,
        "# Servers, by owner: us\n[sequencers.a]\nnode_rpc_url = \"https://me:secret@a\n",
        "[networks.n]\nsequencers = ['a']\n[sequencers]\na = 'secret'\n",
    ]));
    assert_eq!(
        servers("{\"id\":\"a\",\"addr\":\"x:1\"}\n{\"id\":\"b\",\"addr\":\"y:1\"}\n")
            .unwrap()
            .len(),
        2
    );
}

#[test]
fn invalid_member_is_reported_with_its_position() {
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
        "a repeated key with the same value is accepted"
    );
}

#[test]
fn file_without_usable_members_is_refused() {
    let staging = r#"[{"id":"a","address":"x:1","suffrage":"staging"}]"#;
    assert_eq!(servers(staging).unwrap()[0].2, Suffrage::Staging);
    let other_networks = "[networks.m]\nsequencers = ['b']\n[networks.n]\nsequencers = \
                          ['c']\n[sequencers.b]\nraft_addr = 'x:1'\n[sequencers.c]\nraft_addr = \
                          'y:2'\n";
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

#[test]
fn duplicate_id_is_refused_by_every_way_of_selecting_a_list() {
    let server = r#"{"id":"a","addr":"x:1","suffrage":0}"#;
    let file = MembersFile::parse(&format!(r#"{{"servers":[{server},{server}]}}"#)).unwrap();
    for list in [
        file.list_of(&["a"]),
        file.list_of_network(None),
        file.list_of_network(Some("x")),
    ] {
        assert!(
            matches!(list, Err(MembersError::Duplicate { .. })),
            "{list:?}"
        );
    }
}

/// Parses a cluster.json that has `extra_fields`, and returns its settings.
fn settings_with(extra_fields: &str) -> Result<ClusterSettings, String> {
    let text = format!(r#"{{"servers":[{{"id":"a","address":"x:1"}}]{extra_fields}}}"#);
    MembersFile::parse(&text)
        .and_then(|file| file.settings())
        .map_err(|error| error.to_string())
}

#[test]
fn cluster_settings_are_read_or_refused() {
    let settings =
        settings_with(r#","Network":"x","leader":" a ","election":"Open","initial-term":"5""#)
            .unwrap();
    assert_eq!(
        (settings.network.as_deref(), settings.leader.as_deref()),
        (Some("x"), Some("a"))
    );
    assert_eq!(
        (settings.election, settings.initial_term),
        (Some(Election::Open), Some(Term(5)))
    );
    assert_eq!(settings_with("").unwrap(), ClusterSettings::default());
    assert_eq!(
        settings_with(r#","comment":"prod","network_id":7"#).unwrap(),
        ClusterSettings::default()
    );
    let invalid = [
        r#","format_version":2"#,
        r#","election":"opne""#,
        r#","term":5,"network":"x","leader":"a","election":"open""#,
    ];
    insta::assert_snapshot!(
        invalid
            .map(|rest| settings_with(rest).unwrap_err())
            .join("\n")
    );
}

/// Selects a network from a file, and returns the id of its first server.
fn first_id_in_network(text: &str, name: Option<&str>) -> Result<String, String> {
    let file = MembersFile::parse(text).unwrap();
    let list = file
        .list_of_network(name)
        .map_err(|error| error.to_string())?;
    Ok(list.servers[0].id.clone())
}

#[test]
fn network_is_selected_by_name() {
    let two = "[networks.one]\nsequencers = ['a']\n[networks.two]\nsequencers = \
               ['b']\n[sequencers.a]\nraft_addr = 'x:1'\n[sequencers.b]\nraft_addr = 'y:2'\n";
    assert_eq!(first_id_in_network(two, Some("two")), Ok("b".to_owned()));
    let one = "[networks.one]\nsequencers = ['a']\n[sequencers.a]\nraft_addr = 'x:1'\n";
    let errors = [
        first_id_in_network(two, None),
        first_id_in_network(two, Some("x")),
        first_id_in_network(one, Some("two")),
    ];
    insta::assert_snapshot!(errors.map(Result::unwrap_err).join("\n"));
    let peers = r#"[{"id":"a","address":"x:1"}]"#;
    assert_eq!(first_id_in_network(peers, Some("any")), Ok("a".to_owned()));
    assert_eq!(first_id_in_network(peers, None), Ok("a".to_owned()));
}

#[test]
fn unmanaged_member_has_no_url_and_the_key_must_be_a_boolean() {
    let parse = |value: &str| {
        MembersFile::parse(&format!(
            "[networks.n]\nsequencers = ['a']\n[sequencers.a]\nraft_addr = 'a:1'\n\
             node_rpc_url = 'http://a:2'\nmanaged = {value}"
        ))
    };
    for (value, url) in [
        ("true", Some("http://a:2")),
        ("false", None),
        ("'False'", None),
    ] {
        assert_eq!(
            parse(value).unwrap().sequencer_url("a", "node_rpc_url"),
            url
        );
    }
    assert!(matches!(parse("'no'"), Err(MembersError::Member { .. })));
}
