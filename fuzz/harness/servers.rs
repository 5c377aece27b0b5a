//! Servers' directories by recipe: logs that began as one, votes, snapshots, and what lies beside
//! them.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use op_conductor_init::cluster::CLUSTER_FILE;
use op_conductor_init::raft::codec::encode_peers;
use op_conductor_init::raft::{
    CONF_BUCKET, CURRENT_TERM, Index, LAST_VOTE_CAND, LAST_VOTE_TERM, LOGS_BUCKET, SnapshotMeta,
    Term, checksum, encode_meta,
};
use op_conductor_init::state::SALVAGE_FILE;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::json;

use super::database::{Database, Pairs};
use super::recipe::Recipe;
use super::{entries, json};

/// Bytes of files by their paths; the path of an empty directory ends in a slash.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

/// The directories of up to three servers, and cluster.json.
pub(crate) fn cluster(recipe: &mut Recipe<'_>) -> Files {
    let mut files = Files::new();
    let shared = log(recipe, &Pairs::new(), 12);
    for id in ["a", "b", "c"].iter().take(1 + recipe.below(3)) {
        files.extend(
            server(recipe, &shared)
                .into_iter()
                .map(|(path, bytes)| (format!("{id}/{path}"), bytes)),
        );
    }
    if recipe.one_in(3) {
        files.insert(CLUSTER_FILE.to_owned(), json::bent(&cluster_file(), recipe));
    }
    files
}

/// What is in one server's directory. Its log begins as `shared` does.
pub(crate) fn server(recipe: &mut Recipe<'_>, shared: &Pairs) -> Files {
    let mut files = Files::new();
    let kept = shared.len().saturating_sub(recipe.below(4));
    let shared: Pairs = shared
        .iter()
        .take(kept)
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    let pairs = log(recipe, &shared, 4);
    let mut log = Database::of(recipe, LOGS_BUCKET, &pairs);
    log.bend(recipe);
    files.insert(LOG_FILE.to_owned(), log.file);
    let votes = votes(recipe);
    let mut stable = Database::of(recipe, CONF_BUCKET, &votes);
    stable.bend(recipe);
    files.insert(STABLE_FILE.to_owned(), stable.file);
    for _ in 0..recipe.below(3) {
        let (name, meta, state) = snapshot(recipe);
        files.insert(format!("snapshots/{name}/meta.json"), meta);
        files.extend(state.map(|state| (format!("snapshots/{name}/state.bin"), state)));
    }
    if recipe.one_in(8) {
        let mark = json!({"format_version": 1, "nothing_lost": false, "doubts": ["one"], "is_replaced": false});
        files.insert(SALVAGE_FILE.to_owned(), json::bent(&mark, recipe));
    }
    if recipe.one_in(8) {
        let name = recipe.one_of(&[LOG_FILE, STABLE_FILE]);
        files.remove(name);
    }
    files
}

/// Up to `most` entries after those of `before`.
fn log(recipe: &mut Recipe<'_>, before: &Pairs, most: usize) -> Pairs {
    let mut pairs = before.clone();
    let (mut index, mut term) = (before.len() as u64, 1);
    for _ in 0..recipe.below(most + 1) {
        let step = recipe.byte();
        index = if step < 240 {
            index.wrapping_add(1)
        } else {
            index.wrapping_add(recipe.number())
        };
        term = if step & 7 == 7 { term + 1 } else { term };
        pairs.insert(
            index.to_be_bytes().to_vec(),
            entries::entry(index, term, recipe),
        );
    }
    pairs
}

fn votes(recipe: &mut Recipe<'_>) -> Pairs {
    let mut pairs = Pairs::new();
    let mut put = |key: &str, value: Vec<u8>| _ = pairs.insert(key.as_bytes().to_vec(), value);
    let shape = recipe.byte();
    let term = 1 + u64::from(shape & 7);
    put(CURRENT_TERM, term.to_be_bytes().to_vec());
    if shape & 8 != 0 {
        let vote = if shape & 0x70 == 0x70 {
            recipe.number()
        } else {
            term
        };
        put(LAST_VOTE_TERM, vote.to_be_bytes().to_vec());
    }
    if shape & 24 != 0 {
        put(
            LAST_VOTE_CAND,
            recipe.one_of(&["a:1", "b:1", "c:1", "x"]).into(),
        );
    }
    if shape >= 0xf0 {
        put(
            recipe.one_of(&[CURRENT_TERM, LAST_VOTE_TERM, "new"]),
            recipe.bytes().to_vec(),
        );
    }
    pairs
}

/// A snapshot: its directory's name, its meta.json, and its state unless that is gone.
fn snapshot(recipe: &mut Recipe<'_>) -> (String, Vec<u8>, Option<Vec<u8>>) {
    let (index, term) = (1 + recipe.below(16) as u64, 1 + recipe.below(4) as u64);
    let state = entries::block(recipe);
    let id = format!("{term}-{index}-1");
    let configuration = entries::members(recipe);
    let mut peers = Vec::new();
    encode_peers(&configuration, &mut peers);
    let meta = encode_meta(&SnapshotMeta {
        directory: id.clone(),
        id: id.clone(),
        index: Index(index),
        term: Term(term),
        configuration,
        configuration_index: Index(1),
        size: state.len() as u64,
        crc: checksum(&state).to_vec(),
        peers,
        version: 1,
    });
    match recipe.below(8) {
        0..5 => (id, meta, Some(state)),
        5 => (id, meta, None),
        6 => (id + ".tmp", meta, Some(state)),
        _ => (
            id,
            json::bent(&serde_json::from_slice(&meta).unwrap(), recipe),
            Some(state),
        ),
    }
}

/// A cluster.json as `generate` writes it.
pub(crate) fn cluster_file() -> serde_json::Value {
    let server = |id: &str| json!({"suffrage": "voter", "id": id, "address": format!("{id}:1")});
    json!({
        "format_version": 1, "network": null, "servers": [server("a"), server("b"), server("c")], "leader": "a",
        "election": "named", "initial_term": 1, "current_term": 4, "page_size": 4096, "tool_version": "0.2.0",
    })
}

/// Writes files to an empty directory.
pub(crate) fn write(directory: &Path, files: &Files) {
    for (path, bytes) in files {
        let path = directory.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
}

/// Everything in a directory.
pub(crate) fn read(directory: &Path) -> Files {
    fn walk(directory: &Path, prefix: &str, found: &mut Files) {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            let name = format!("{prefix}{}", path.file_name().unwrap().to_string_lossy());
            if path.symlink_metadata().unwrap().is_dir() {
                found.insert(name.clone() + "/", Vec::new());
                walk(&path, &(name + "/"), found);
            } else {
                found.insert(name, fs::read(&path).unwrap());
            }
        }
    }
    let mut found = Files::new();
    walk(directory, "", &mut found);
    found
}
