//! The fuzz target for files that list the members of a cluster.

use op_conductor_init::cluster::{ClusterFile, ClusterSpec, MemberList, MembersFile};
use op_conductor_init::raft::{Configuration, Term};
use op_conductor_init::testing::check_address;
use serde_json::json;

use super::assert_has_message;
use crate::harness::generators::json::mutated_json;
use crate::harness::generators::state::valid_cluster_file;
use crate::harness::recipe::{Recipe, generated_or_raw};

/// A valid configuration file of op-conductor-ops.
const CONFIG_TOML: &str = "cert_path = './cacert.pem'\n[networks.one]\nsequencers = ['a', \
                           'b']\n[networks.two]\nsequencers = ['c']\n[sequencers.a]\nraft_addr = \
                           'x:1'\nvoting = true\n[sequencers.b]\nraft_addr = 'y:2'\nvoting = \
                           false\n[sequencers.c]\nraft_addr = 'z:3'\n";

/// Checks that any file parses without a panic, and that every accepted list is usable.
pub fn members(input: &[u8]) {
    let bytes = generated_or_raw(input, generate_members_file);
    if let Ok(file) = ClusterFile::decode(&bytes) {
        assert_eq!(ClusterFile::decode(&file.encode()).unwrap(), file);
    }

    let Ok(text) = str::from_utf8(&bytes) else {
        return;
    };
    let file = match MembersFile::parse(text) {
        Ok(file) => file,
        Err(error) => return assert_has_message(&error),
    };
    for list in [
        file.list_of(&["a"]),
        file.list_of_network(None),
        file.list_of_network(Some("one")),
    ] {
        match list {
            Ok(list) => assert_usable(list),
            Err(error) => assert_has_message(&error),
        }
    }
}

/// Asserts that a list is not empty, has valid addresses and unique ids, and never yields a spec
/// that Raft rejects.
fn assert_usable(list: &MemberList) {
    assert!(!list.servers.is_empty());
    let configuration = Configuration {
        servers: list.servers.clone(),
    };
    for server in &configuration.servers {
        assert!(check_address(&server.address).is_ok());
        assert!(configuration.server(&server.id) == Some(server));
    }

    if let Ok(spec) = ClusterSpec::from_members(&configuration, &list.servers[0].id, Term(1)) {
        assert!(spec.configuration().check().is_ok());
        // Computing the warnings must not panic.
        let _ = spec.warnings();
    }
}

/// Generates a mutated cluster.json, peers.json, RPC response or config.toml.
fn generate_members_file(recipe: &mut Recipe<'_>) -> Vec<u8> {
    let document = match recipe.below(6) {
        0 => valid_cluster_file(),
        1 => json!([
            {"id": "a", "address": "x:1", "non_voter": false},
            {"id": "b", "address": "y:2", "non_voter": true},
        ]),
        2 => json!({"jsonrpc": "2.0", "id": 1, "result": {"version": 7, "servers": [
            {"id": "a", "addr": "x:1", "suffrage": 0},
            {"id": "b", "addr": "y:2", "suffrage": 1},
        ]}}),
        3 => {
            json!({"jsonrpc": "2.0", "id": 1, "error": {"code": -32601, "message": "no such method"}})
        }
        4 => json!(["x:1", "y:2"]),
        _ => {
            let mut text = CONFIG_TOML.as_bytes().to_vec();
            recipe.mutate_bytes(&mut text);
            return text;
        }
    };
    mutated_json(&document, recipe)
}
