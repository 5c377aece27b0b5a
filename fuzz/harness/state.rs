//! Servers' directories: verified, and saved from damage.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use op_conductor_init::bolt::{self, Reader};
use op_conductor_init::compact::{self, Destination, compact};
use op_conductor_init::raft::codec::decode_log;
use op_conductor_init::raft::{CONF_BUCKET, LOGS_BUCKET};
use op_conductor_init::report::explain;
use op_conductor_init::salvage::{self, WhichLog};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::state::{Depth, Node, StateDir};
use op_conductor_init::verify::verify;

use super::database::{Database, Pairs};
use super::recipe::Recipe;
use super::{LOCK_TIMEOUT, entries, in_directory, servers};

/// Verifies a cluster by recipe. Or one server with these two databases: the first byte says how
/// many of the others are the log's, in 64ths; the rest is the stable store's.
pub fn verify_directory(input: &[u8]) {
    in_directory(|directory| {
        if let Some(mut recipe) = Recipe::of(input) {
            servers::write(directory, &servers::cluster(&mut recipe));
        } else if let Some((at, rest)) = input.split_first() {
            let (log, stable) = rest.split_at(rest.len() * usize::from(*at % 65) / 64);
            fs::create_dir(directory.join("a")).unwrap();
            fs::write(directory.join("a").join(LOG_FILE), log).unwrap();
            fs::write(directory.join("a").join(STABLE_FILE), stable).unwrap();
        }
        let Ok(report) = verify(directory, None, &()) else {
            return;
        };
        for finding in &report.findings {
            assert!(explain::find(finding.id).is_some());
        }
        let dir = StateDir::new(directory.join("a"));
        let _ = Node::read(&dir, Depth::Content, &mut |_| {})
            .unwrap()
            .candidacy();
    });
}

/// The entries of a database, which must be sound.
fn pairs(path: &Path) -> Pairs {
    let file = fs::read(path).unwrap();
    assert_eq!(bolt::check(&file[..]).unwrap().problems, []);
    let reader = Reader::open(&file[..]).unwrap();
    let mut found = Pairs::new();
    let Some(logs) = reader.bucket(LOGS_BUCKET).unwrap() else {
        return found;
    };
    let mut cursor = logs.cursor();
    while let Some(entry) = cursor.next().unwrap() {
        found.insert(entry.key.to_vec(), entry.value.to_vec());
    }
    found
}

/// Salvages a server: what is written is sound, has only entries that were there, and the input
/// stays as it was.
pub fn salvage(input: &[u8]) {
    let Some(mut recipe) = Recipe::of(input) else {
        return;
    };
    in_directory(|directory| {
        let (state, out) = (directory.join("state/a"), directory.join("out"));
        let which = recipe.one_of(&[WhichLog::Newest, WhichLog::Newest, WhichLog::Older]);
        let in_place = recipe.one_in(8);
        let files = servers::server(&mut recipe, &Pairs::new());
        servers::write(&state, &files);
        let before = servers::read(&state);
        let target = if in_place {
            Destination::InPlace
        } else {
            Destination::Directory(&out)
        };
        let salvaged = match salvage::salvage(&state, which, target, LOCK_TIMEOUT, &()) {
            Ok(salvaged) => salvaged,
            Err(error) => return assert!(!error.to_string().is_empty()),
        };
        assert!(
            salvaged
                .doubts
                .iter()
                .chain(&salvaged.damage)
                .all(|it| explain::find(it.id).is_some())
        );
        if !in_place || !salvaged.nothing_lost {
            assert!(servers::read(&state) == before, "the input stays as it was");
        }
        let Some(written) = salvaged.directory else {
            return assert!(in_place && !salvaged.nothing_lost);
        };
        pairs(&written.join(STABLE_FILE));
        let found = pairs(&written.join(LOG_FILE));
        let (log, none) = (files.get(LOG_FILE), Vec::new());
        let log = log.unwrap_or(&none);
        for (key, value) in found.iter().take(4).chain(found.iter().rev().take(2)) {
            // The older state is copied as it was.
            let is_entry = || decode_log(value).is_ok_and(|log| log.index.to_key() == key[..]);
            assert!(
                which == WhichLog::Older || is_entry(),
                "an entry that raft can't read"
            );
            // The first byte alone first: each comparison of more is a call that the fuzzer listens
            // to.
            let is_same = |bytes: &[u8]| bytes.first() == value.first() && bytes == value;
            let is_there = value.is_empty() || log.windows(value.len()).any(is_same);
            assert!(is_there, "an entry that was nowhere");
        }
    });
}

/// A log of 9 MiB: from 4 MiB on several threads check a file, read it ahead, or write it.
static LONG: LazyLock<Database> = LazyLock::new(|| {
    // One is longer than any buffer.
    let len = |index| if index == 500 { 1_200_000 } else { 9000 };
    let entry = |index: u64| {
        (
            index.to_be_bytes().to_vec(),
            entries::command(index, 1, &vec![7; len(index)]),
        )
    };
    Database::long(LOGS_BUCKET, &(1..=1000).map(entry).collect())
});

/// Verifies a long log by recipe: threads find what one does. What they find nothing in can be
/// packed.
pub fn long_log(input: &[u8]) {
    let Some(mut recipe) = Recipe::of(input) else {
        return;
    };
    in_directory(|directory| {
        let (state, mut log) = (directory.join("state"), LONG.clone());
        log.bend(&mut recipe);
        fs::create_dir(&state).unwrap();
        fs::write(state.join(LOG_FILE), &log.file).unwrap();
        fs::write(
            state.join(STABLE_FILE),
            Database::long(CONF_BUCKET, &Pairs::new()).file,
        )
        .unwrap();
        let problems = bolt::check(&log.file[..]).unwrap().problems;
        let Ok(report) = verify(&state, None, &()) else {
            return;
        };
        let is_found = report
            .findings
            .iter()
            .any(|finding| finding.id.starts_with("BOLT-"));
        assert_eq!(is_found, !problems.is_empty());
        if !problems.is_empty() {
            return;
        }
        let compacted = compact(
            &state,
            Destination::Directory(&directory.join("out")),
            LOCK_TIMEOUT,
            &(),
        );
        if let Err(compact::Error::MissingEntries { .. }) = compacted {
            assert!(
                report
                    .findings
                    .iter()
                    .any(|finding| finding.id.starts_with("RAFT-")),
                "verify finds the gap too"
            );
            return;
        }
        compacted.unwrap();
        let packed =
            Reader::open(fs::File::open(directory.join("out/state").join(LOG_FILE)).unwrap())
                .unwrap();
        assert_eq!(packed.check().unwrap().problems, []);
    });
}
