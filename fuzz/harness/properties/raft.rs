//! The fuzz targets for Raft's encodings of log entries, configurations and snapshot metadata.

use std::fs;

use op_conductor_init::raft::codec::{
    decode_configuration, decode_log, decode_peers, encode_configuration, encode_log, encode_peers,
    is_canonical,
};
use op_conductor_init::raft::{Configuration, Log, Server, Suffrage};
use op_conductor_init::state::snapshots;
use op_conductor_init::testing::{LogChecker, decode_meta, encode_meta};

use super::{assert_documented, assert_has_message};
use crate::harness::files::with_scratch_dir;
use crate::harness::generators::json::mutated_json;
use crate::harness::generators::log_entry::{generate_configuration, generate_entry};
use crate::harness::recipe::{Recipe, generated_or_raw};

/// The id and directory name of the snapshot that [`snapshot_meta`] reads.
const SNAPSHOT_ID: &str = "1-2-3";

/// Checks that a decoded log entry survives encoding and decoding, and that the log checker agrees
/// with the decoder.
pub fn log_entry(input: &[u8]) {
    let bytes = generated_or_raw(input, |recipe| {
        generate_entry(recipe.number(), recipe.number(), recipe)
    });
    let decoded = decode_log(&bytes).ok();
    assert_checker_agrees(&bytes, decoded.as_ref());

    let Some(log) = decoded else { return };
    assert_has_message(&log.kind);
    let mut encoded = Vec::new();
    encode_log(&log, &mut encoded);
    assert_eq!(decode_log(&encoded).unwrap(), log);
    assert!(is_canonical(&encoded));
    assert_eq!(is_canonical(&bytes), encoded == *bytes);
}

/// Checks a log that has the entry under its own index and under the next one, and asserts that the
/// checker decodes it as `expected` both times.
fn assert_checker_agrees(bytes: &[u8], expected: Option<&Log<'_>>) {
    let own_index = expected.map_or(1, |log| log.index.0);
    let mut checker = LogChecker::default();
    for index in [own_index, own_index.wrapping_add(1)] {
        assert_eq!(checker.push(&index.to_be_bytes(), bytes).as_ref(), expected);
    }

    let (summary, findings) = checker.finish();
    assert_documented(&findings);
    for form in summary.forms.keys() {
        assert_has_message(form);
    }
}

/// Checks that a decoded configuration or list of peers survives encoding and decoding.
pub fn configuration(input: &[u8]) {
    let bytes = generated_or_raw(input, generate_encoded_configuration);

    if let Ok(addresses) = decode_peers(&bytes) {
        let voters: Configuration = addresses
            .iter()
            .map(|address| Server {
                suffrage: Suffrage::Voter,
                id: String::new(),
                address: address.clone(),
            })
            .collect();
        let mut encoded = Vec::new();
        encode_peers(&voters, &mut encoded);
        assert_eq!(decode_peers(&encoded).unwrap(), addresses);
    }

    if let Ok(configuration) = decode_configuration(&bytes) {
        if configuration.check().is_ok() {
            assert!(configuration.quorum() <= configuration.voters().count());
        }
        let mut encoded = Vec::new();
        encode_configuration(&configuration, &mut encoded);
        assert_eq!(decode_configuration(&encoded).unwrap(), configuration);
    }
}

/// Encodes a configuration in the current format or as a legacy list of peers, and mutates the
/// bytes.
fn generate_encoded_configuration(recipe: &mut Recipe<'_>) -> Vec<u8> {
    let configuration = generate_configuration(recipe);
    let mut bytes = Vec::new();
    if recipe.one_in(4) {
        encode_peers(&configuration, &mut bytes);
    } else {
        encode_configuration(&configuration, &mut bytes);
    }
    recipe.mutate_bytes(&mut bytes);
    bytes
}

/// Checks that a snapshot's decoded `meta.json` survives encoding and decoding, and that listing
/// and checking the snapshot do not panic.
pub fn snapshot_meta(input: &[u8]) {
    let bytes = generated_or_raw(input, |recipe| mutated_json(&valid_snapshot_meta(), recipe));
    let Ok(meta) = decode_meta(&bytes, SNAPSHOT_ID) else {
        return;
    };
    let round_trip = decode_meta(&encode_meta(&meta), SNAPSHOT_ID).unwrap();
    assert_eq!(round_trip.id, meta.id);
    assert_eq!(round_trip.peers, meta.peers);
    assert_eq!(round_trip.configuration, meta.configuration);

    with_scratch_dir(|directory| {
        let snapshot_dir = directory.join(SNAPSHOT_ID);
        fs::create_dir_all(&snapshot_dir).unwrap();
        fs::write(snapshot_dir.join("meta.json"), &bytes).unwrap();
        fs::write(snapshot_dir.join("state.bin"), b"state").unwrap();
        for meta in snapshots::list(directory).unwrap().listed {
            let _ = snapshots::check(directory, &meta, true);
        }
    });
}

/// Returns a `meta.json` as Raft writes it.
fn valid_snapshot_meta() -> serde_json::Value {
    serde_json::json!({
        "Version": 1, "ID": SNAPSHOT_ID, "Index": 2, "Term": 1, "Peers": "kaNhOjE=",
        "Configuration": {"Servers": [{"Suffrage": 0, "ID": "a", "Address": "a:1"}]},
        "ConfigurationIndex": 1, "Size": 5, "CRC": "mV3Jux85Gfo=",
    })
}
