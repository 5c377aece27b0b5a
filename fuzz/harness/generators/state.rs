//! Generates the state directories of servers: logs, stable stores, snapshots and metadata files.

use std::sync::LazyLock;

use op_conductor_init::cluster::{CLUSTER_FILE, ClusterSpec, SpecText};
use op_conductor_init::durable::Root;
use op_conductor_init::generate::{self, WriteOptions};
use op_conductor_init::plan::Plan;
use op_conductor_init::raft::codec::encode_peers;
use op_conductor_init::raft::{
    CONF_BUCKET, CURRENT_TERM, Index, LAST_VOTE_CAND, LAST_VOTE_TERM, LOGS_BUCKET, SnapshotMeta,
    Term,
};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::testing::SALVAGE_FILE;
use op_conductor_init::testing::{checksum, encode_meta};
use serde_json::{Value, json};

use super::database::{Database, Pairs, SMALL_PAGE_SIZE, truncate_unused_pages};
use super::json::mutated_json;
use super::log_entry::{SAMPLE_BLOCKS, generate_block, generate_configuration, generate_entry};
use crate::harness::LOCK_TIMEOUT;
use crate::harness::files::{Files, read_files};
use crate::harness::recipe::Recipe;

/// The valid state of a newly generated cluster with two servers and an unsafe head.
pub(crate) static VALID_STATE: LazyLock<Files> = LazyLock::new(|| {
    let directory = tempfile::tempdir().unwrap();
    let spec = ClusterSpec::parse(&SpecText::new("a:1,b:1", "a,b", "a")).unwrap();
    let plan = Plan::new(&spec).with_payload(SAMPLE_BLOCKS[0]);
    let root = Root::open(directory.path(), None, LOCK_TIMEOUT).unwrap();
    let options = WriteOptions {
        page_size: SMALL_PAGE_SIZE,
        ..WriteOptions::default()
    };
    generate::write(&plan, root, &options).unwrap();

    let mut files = read_files(directory.path());
    files.retain(|path, _| !path.starts_with('.') && !path.ends_with('/'));
    for (path, bytes) in &mut files {
        if path.ends_with(".db") {
            truncate_unused_pages(bytes);
        }
    }
    files
});

/// Generates up to three servers whose logs share a prefix, and sometimes a `cluster.json`.
pub(crate) fn generate_cluster(recipe: &mut Recipe<'_>) -> Files {
    let mut shared_log = Pairs::new();
    append_entries(&mut shared_log, 12, recipe);

    let mut files = Files::new();
    for id in ["a", "b", "c"].iter().take(1 + recipe.below(3)) {
        for (path, bytes) in generate_server(recipe, &shared_log) {
            files.insert(format!("{id}/{path}"), bytes);
        }
    }
    if recipe.one_in(3) {
        files.insert(
            CLUSTER_FILE.to_owned(),
            mutated_json(&valid_cluster_file(), recipe),
        );
    }
    files
}

/// Generates the files of one server, any of which may be corrupt or missing. Its log starts with a
/// prefix of `shared_log`.
pub(crate) fn generate_server(recipe: &mut Recipe<'_>, shared_log: &Pairs) -> Files {
    let mut files = Files::new();

    let mut entries = shared_log.clone();
    for _ in 0..recipe.below(4) {
        entries.pop_last();
    }
    append_entries(&mut entries, 4, recipe);
    files.insert(
        LOG_FILE.to_owned(),
        possibly_corrupt_database(LOGS_BUCKET, &entries, recipe),
    );

    let stable_pairs = generate_stable_store(recipe);
    files.insert(
        STABLE_FILE.to_owned(),
        possibly_corrupt_database(CONF_BUCKET, &stable_pairs, recipe),
    );

    for _ in 0..recipe.below(3) {
        add_snapshot(&mut files, recipe);
    }
    if recipe.one_in(8) {
        let record = json!({"format_version": 1, "nothing_lost": false, "doubts": ["one"], "is_replaced": false});
        files.insert(SALVAGE_FILE.to_owned(), mutated_json(&record, recipe));
    }
    if recipe.one_in(8) {
        files.remove(recipe.one_of(&[LOG_FILE, STABLE_FILE]));
    }
    files
}

fn possibly_corrupt_database(
    bucket: &'static [u8],
    pairs: &Pairs,
    recipe: &mut Recipe<'_>,
) -> Vec<u8> {
    let mut database = Database::with_pairs(recipe, bucket, pairs);
    database.corrupt(recipe);
    database.file
}

/// Appends up to `max_count` entries to `log`. Occasionally the index jumps or the term increases.
fn append_entries(log: &mut Pairs, max_count: usize, recipe: &mut Recipe<'_>) {
    let mut index = log.len() as u64;
    let mut term = 1;
    for _ in 0..recipe.below(max_count + 1) {
        let choice = recipe.byte();
        let index_step = if choice < 240 { 1 } else { recipe.number() };
        index = index.wrapping_add(index_step);
        if choice % 8 == 7 {
            term += 1;
        }
        log.insert(
            index.to_be_bytes().to_vec(),
            generate_entry(index, term, recipe),
        );
    }
}

/// Generates a current term and a vote. The vote may be missing, incomplete or inconsistent.
fn generate_stable_store(recipe: &mut Recipe<'_>) -> Pairs {
    // One byte selects the term and all the irregularities. Half of the stores have a complete
    // vote, a quarter have a candidate without a term, and a quarter have no vote. One in eight
    // votes has an arbitrary term, and one in sixteen stores has a garbage value.
    let flags = recipe.byte();
    let term = 1 + u64::from(flags & 0x07);
    let has_vote_term = flags & 0x08 != 0;
    let has_candidate = flags & 0x18 != 0;
    let has_arbitrary_vote_term = flags & 0x70 == 0x70;
    let has_garbage_value = flags >= 0xf0;

    let mut pairs = Pairs::new();
    pairs.insert(CURRENT_TERM.into(), term.to_be_bytes().into());
    if has_vote_term {
        let vote_term = if has_arbitrary_vote_term {
            recipe.number()
        } else {
            term
        };
        pairs.insert(LAST_VOTE_TERM.into(), vote_term.to_be_bytes().into());
    }
    if has_candidate {
        pairs.insert(
            LAST_VOTE_CAND.into(),
            recipe.one_of(&["a:1", "b:1", "c:1", "x"]).into(),
        );
    }
    if has_garbage_value {
        let key = recipe.one_of(&[CURRENT_TERM, LAST_VOTE_TERM, "new"]);
        pairs.insert(key.into(), recipe.bytes().into());
    }
    pairs
}

/// Adds a snapshot to a server's files. It may lack its state, be unfinished, or have a corrupt
/// `meta.json`.
fn add_snapshot(files: &mut Files, recipe: &mut Recipe<'_>) {
    let index = Index(1 + recipe.below(16) as u64);
    let term = Term(1 + recipe.below(4) as u64);
    let state = generate_block(recipe);
    let configuration = generate_configuration(recipe);
    let mut peers = Vec::new();
    encode_peers(&configuration, &mut peers);

    let mut name = format!("{term}-{index}-1");
    let mut meta = encode_meta(&SnapshotMeta {
        directory: name.clone(),
        id: name.clone(),
        index,
        term,
        configuration,
        configuration_index: Index(1),
        size: state.len() as u64,
        crc: checksum(&state).to_vec(),
        peers,
        version: 1,
    });

    let mut has_state_file = true;
    match recipe.below(8) {
        0..5 => {}
        5 => has_state_file = false,
        6 => name += ".tmp",
        _ => meta = mutated_json(&serde_json::from_slice(&meta).unwrap(), recipe),
    }
    files.insert(format!("snapshots/{name}/meta.json"), meta);
    if has_state_file {
        files.insert(format!("snapshots/{name}/state.bin"), state);
    }
}

/// Returns a `cluster.json` as `generate` writes it for the servers a, b and c.
pub(crate) fn valid_cluster_file() -> Value {
    let servers = ["a", "b", "c"]
        .map(|id| json!({"suffrage": "voter", "id": id, "address": format!("{id}:1")}));
    json!({
        "format_version": 1, "network": null, "servers": servers, "leader": "a",
        "election": "named", "initial_term": 1, "current_term": 4, "page_size": 4096,
        "tool_version": "0.2.0",
    })
}
