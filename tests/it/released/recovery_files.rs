//! The plans and collected files of every release are decoded without loss.
//!
//! A stored key that no field reads is ignored without an error, so a command that opens the file
//! still succeeds after the evidence in that key is lost.

use std::io::Read;

use op_conductor_init::recover::{CollectedFile, PlanFile};
use serde_json::Value;

use super::{read_archive, versions};

#[test]
fn stored_plans_keep_all_keys_and_values() {
    assert_files_round_trip("op-conductor-init recover plan", |bytes| {
        PlanFile::decode(bytes).unwrap().encode()
    });
}

#[test]
fn stored_collected_files_keep_all_keys_and_values() {
    assert_files_round_trip("op-conductor-init recover facts", |bytes| {
        CollectedFile::decode(bytes).unwrap().encode()
    });
}

/// Asserts that `reencode` keeps the content of each stored file that has this `format`.
fn assert_files_round_trip(format: &str, reencode: fn(&[u8]) -> Vec<u8>) {
    // Release 0.1.0 has no `recover`.
    for version in versions().iter().filter(|version| *version != "0.1.0") {
        let mut file_count = 0;
        for (path, bytes) in read_json_files(version) {
            let stored: Value = serde_json::from_slice(&bytes).unwrap_or_default();
            if stored["format"] == format {
                let encoded = serde_json::from_slice(&reencode(&bytes)).unwrap();
                assert_is_kept(&stored, Some(&encoded), &format!("{version}: {path}"));
                file_count += 1;
            }
        }
        assert!(file_count > 0, "{version} has stored no {format}");
    }
}

/// Returns the path and the content of each JSON file that a release stored.
fn read_json_files(version: &str) -> Vec<(String, Vec<u8>)> {
    let archive = read_archive(version);
    let mut files = Vec::new();
    for entry in tar::Archive::new(archive.as_slice()).entries().unwrap() {
        let mut entry = entry.unwrap();
        let path = entry.path().unwrap().display().to_string();
        if path.ends_with(".json") {
            let mut bytes = Vec::new();
            entry.read_to_end(&mut bytes).unwrap();
            files.push((path, bytes));
        }
    }
    files
}

/// Asserts that `encoded` equals `stored`, except for keys that later releases have added.
fn assert_is_kept(stored: &Value, encoded: Option<&Value>, place: &str) {
    match (stored, encoded) {
        (Value::Object(stored), Some(Value::Object(encoded))) => {
            for (key, value) in stored {
                assert_is_kept(value, encoded.get(key), &format!("{place}/{key}"));
            }
        }
        (Value::Array(stored), Some(Value::Array(encoded))) => {
            assert_eq!(encoded.len(), stored.len(), "{place}");
            for (position, value) in stored.iter().enumerate() {
                assert_is_kept(value, encoded.get(position), &format!("{place}/{position}"));
            }
        }
        _ => assert_eq!(encoded, Some(stored), "{place}"),
    }
}
