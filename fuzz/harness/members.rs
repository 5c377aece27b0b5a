//! Files that say who should be in a cluster.

use op_conductor_init::cluster::{ClusterFile, ClusterSpec, MembersFile, check_address};
use op_conductor_init::raft::{Configuration, Term};
use serde_json::{Value, json};

use super::recipe::Recipe;
use super::{entries, json, servers};

const CONFIG_TOML: &str = "cert_path = './cacert.pem'\n[networks.one]\nsequencers = ['a', 'b']\n[networks.two]\nsequencers = ['c']\n\
    [sequencers.a]\nraft_addr = 'x:1'\nvoting = true\n[sequencers.b]\nraft_addr = 'y:2'\nvoting = false\n[sequencers.c]\nraft_addr = 'z:3'\n";

/// A file in one of the formats.
fn text(recipe: &mut Recipe<'_>) -> Vec<u8> {
    let (a, b) = (
        json!({"id": "a", "addr": "x:1", "suffrage": 0}),
        json!({"id": "b", "addr": "y:2", "suffrage": 1}),
    );
    let value = match recipe.below(6) {
        0 => servers::cluster_file(),
        1 => {
            json!([{"id": "a", "address": "x:1", "non_voter": false}, {"id": "b", "address": "y:2", "non_voter": true}])
        }
        2 => json!({"jsonrpc": "2.0", "id": 1, "result": {"servers": [a, b], "version": 7}}),
        3 => {
            json!({"jsonrpc": "2.0", "id": 1, "error": {"code": -32601, "message": "no such method"}})
        }
        4 => Value::Array(vec!["x:1".into(), "y:2".into()]),
        _ => {
            let mut text = CONFIG_TOML.as_bytes().to_vec();
            entries::bend(&mut text, recipe);
            return text;
        }
    };
    json::bent(&value, recipe)
}

/// Reads a file in any of the formats. A list that is taken has members that can be dialled, each
/// once.
pub fn members(input: &[u8]) {
    let made = Recipe::of(input).map(|mut recipe| text(&mut recipe));
    let bytes = made.as_deref().unwrap_or(input);
    if let Ok(file) = ClusterFile::decode(bytes) {
        assert_eq!(ClusterFile::decode(&file.encode()).unwrap(), file);
    }
    let Ok(text) = str::from_utf8(bytes) else {
        return;
    };
    let file = match MembersFile::parse(text) {
        Ok(file) => file,
        Err(error) => return assert!(!error.to_string().is_empty()),
    };
    for list in [
        file.list_of(&["a"]),
        file.list_of_network(None),
        file.list_of_network(Some("one")),
    ] {
        let servers = match list {
            Ok(list) => &list.servers,
            Err(error) => return assert!(!error.to_string().is_empty()),
        };
        assert!(
            !servers.is_empty()
                && servers
                    .iter()
                    .all(|server| check_address(&server.address).is_ok())
        );
        let members = Configuration {
            servers: servers.clone(),
        };
        assert!(
            members
                .servers
                .iter()
                .all(|server| members.server(&server.id) == Some(server))
        );
        if let Ok(spec) = ClusterSpec::from_members(&members, &members.servers[0].id, Term(1)) {
            assert!(spec.configuration().check().is_ok());
            let _ = spec.warnings();
        }
    }
}
