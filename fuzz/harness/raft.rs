//! What raft stores: entries, members, snapshots' metas.

use std::fs;

use op_conductor_init::raft::codec::{
    decode_configuration, decode_log, decode_peers, encode_configuration, encode_log, encode_peers,
    is_written_form,
};
use op_conductor_init::raft::{Configuration, LogChecker, Suffrage, decode_meta, encode_meta};
use op_conductor_init::report::explain;
use op_conductor_init::state::snapshots;

use super::recipe::Recipe;
use super::{entries, in_directory, json};

/// Decodes an entry; what was decoded is the same after it was encoded. And checks a log of it,
/// twice.
pub fn log_entry(input: &[u8]) {
    let made = Recipe::of(input)
        .map(|mut recipe| entries::entry(recipe.number(), recipe.number(), &mut recipe));
    let bytes = made.as_deref().unwrap_or(input);
    let mut checker = LogChecker::default();
    let decoded = decode_log(bytes);
    let index = decoded.as_ref().map_or(1, |log| log.index.0);
    for index in [index, index.wrapping_add(1)] {
        assert_eq!(
            checker.push(&index.to_be_bytes(), bytes).as_ref(),
            decoded.as_ref().ok()
        );
    }
    let (summary, findings) = checker.finish();
    assert!(
        findings
            .iter()
            .all(|finding| explain::find(finding.id).is_some())
    );
    assert!(
        summary
            .forms
            .keys()
            .all(|form| !form.to_string().is_empty())
    );
    let Ok(log) = decoded else { return };
    assert!(!log.kind.to_string().is_empty());
    let mut again = Vec::new();
    encode_log(&log, &mut again);
    assert!(is_written_form(&again));
    assert_eq!(decode_log(&again).unwrap(), log);
    assert_eq!(is_written_form(bytes), again == bytes);
}

/// Decodes members, and a list of peers; what was decoded is the same after it was encoded.
pub fn configuration(input: &[u8]) {
    let made = Recipe::of(input).map(|mut recipe| {
        let (members, mut bytes) = (entries::members(&mut recipe), Vec::new());
        if recipe.one_in(4) {
            encode_peers(&members, &mut bytes);
        } else {
            encode_configuration(&members, &mut bytes);
        };
        entries::bend(&mut bytes, &mut recipe);
        bytes
    });
    let bytes = made.as_deref().unwrap_or(input);
    if let Ok(peers) = decode_peers(bytes) {
        let server = |address: String| op_conductor_init::raft::Server {
            suffrage: Suffrage::Voter,
            id: String::new(),
            address,
        };
        let members: Configuration = peers.iter().cloned().map(server).collect();
        let mut again = Vec::new();
        encode_peers(&members, &mut again);
        assert_eq!(decode_peers(&again).unwrap(), peers);
    }
    let members = decode_configuration(bytes);
    let Ok(members) = members else { return };
    if members.check().is_ok() {
        assert!(members.quorum() <= members.voters().count());
    }
    let mut again = Vec::new();
    encode_configuration(&members, &mut again);
    assert_eq!(decode_configuration(&again).unwrap(), members);
}

/// Decodes the meta.json of a snapshot; what was decoded is the same after it was encoded. Then
/// lists and checks the snapshot.
pub fn snapshot_meta(input: &[u8]) {
    let made = Recipe::of(input).map(|mut recipe| json::bent(&meta(), &mut recipe));
    let bytes = made.as_deref().unwrap_or(input);
    let Ok(meta) = decode_meta(bytes, "1-2-3") else {
        return;
    };
    let again = decode_meta(&encode_meta(&meta), "1-2-3").unwrap();
    // An unknown suffrage is any number that isn't 0, 1 or 2.
    assert_eq!(
        (again.id, again.peers, again.configuration),
        (meta.id, meta.peers, meta.configuration)
    );
    in_directory(|directory| {
        let snapshot = directory.join("1-2-3");
        fs::create_dir_all(&snapshot).unwrap();
        fs::write(snapshot.join("meta.json"), bytes).unwrap();
        fs::write(snapshot.join("state.bin"), b"state").unwrap();
        for meta in snapshots::list(directory).unwrap().listed {
            let _ = snapshots::check(directory, &meta, true);
        }
    });
}

/// A meta.json as raft writes it.
fn meta() -> serde_json::Value {
    serde_json::json!({
        "Version": 1, "ID": "1-2-3", "Index": 2, "Term": 1, "Peers": "kaNhOjE=",
        "Configuration": {"Servers": [{"Suffrage": 0, "ID": "a", "Address": "a:1"}]},
        "ConfigurationIndex": 1, "Size": 5, "CRC": "mV3Jux85Gfo=",
    })
}
