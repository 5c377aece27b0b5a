//! The fuzz targets for verifying, salvaging and compacting state directories.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use op_conductor_init::bolt::{self, Reader};
use op_conductor_init::raft::codec::decode_log;
use op_conductor_init::raft::{CONF_BUCKET, LOGS_BUCKET};
use op_conductor_init::report::Finding;
use op_conductor_init::salvage::{self, WhichLog};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::state::{CheckLevel, Node, StateDir};
use op_conductor_init::state::{Destination, dir};
use op_conductor_init::testing::compact;
use op_conductor_init::verify::verify;

use super::bolt::read_log_bucket;
use super::{assert_documented, assert_has_message};
use crate::harness::LOCK_TIMEOUT;
use crate::harness::files::{read_files, with_scratch_dir, write_files};
use crate::harness::generators::database::{Database, Pairs};
use crate::harness::generators::log_entry::encode_command;
use crate::harness::generators::state::{generate_cluster, generate_server};
use crate::harness::recipe::Recipe;

/// Checks that any state can be verified without a panic, and that all findings are documented.
///
/// Input that is not a recipe holds the two databases of one server. Its first byte is the log's
/// share of the remaining bytes, in 64ths.
pub fn verify_directory(input: &[u8]) {
    with_scratch_dir(|directory| {
        let server_dir = directory.join("a");
        if let Some(mut recipe) = Recipe::from_input(input) {
            write_files(directory, &generate_cluster(&mut recipe));
        } else if let Some((log_share, databases)) = input.split_first() {
            let log_len = databases.len() * usize::from(log_share % 65) / 64;
            let (log, stable) = databases.split_at(log_len);
            write_databases(&server_dir, log, stable);
        }

        let Ok(report) = verify(directory, None, &()) else {
            return;
        };
        assert_documented(&report.findings);
        let server =
            Node::read(StateDir::new(server_dir), CheckLevel::Content, &mut |_| {}).unwrap();
        let _ = server.candidacy();
    });
}

/// Creates a server's directory with these two database files.
fn write_databases(server_dir: &Path, log: &[u8], stable: &[u8]) {
    fs::create_dir(server_dir).unwrap();
    fs::write(server_dir.join(LOG_FILE), log).unwrap();
    fs::write(server_dir.join(STABLE_FILE), stable).unwrap();
}

/// Asserts that the database at `path` is valid, and returns the pairs of its `logs` bucket.
fn read_valid_database(path: &Path) -> Pairs {
    let file = fs::read(path).unwrap();
    assert_eq!(bolt::check(&file[..]).unwrap().problems, []);
    read_log_bucket(&Reader::open(&file[..]).unwrap()).unwrap()
}

/// Checks that `salvage` writes valid databases that hold only entries of its input, and changes
/// the input only for a lossless repair in place.
pub fn salvage(input: &[u8]) {
    let Some(mut recipe) = Recipe::from_input(input) else {
        return;
    };
    with_scratch_dir(|directory| {
        let server_dir = directory.join("state/a");
        let output_dir = directory.join("out");
        let which_log = recipe.one_of(&[WhichLog::Newest, WhichLog::Newest, WhichLog::Older]);
        let is_in_place = recipe.one_in(8);
        write_files(&server_dir, &generate_server(&mut recipe, &Pairs::new()));
        let files_before = read_files(&server_dir);

        let destination = if is_in_place {
            Destination::InPlace
        } else {
            Destination::Directory(&output_dir)
        };
        let salvaged =
            match salvage::salvage(&server_dir, which_log, destination, LOCK_TIMEOUT, &()) {
                Ok(salvaged) => salvaged,
                Err(error) => return assert_has_message(&error),
            };
        assert_documented(&salvaged.possible_losses);
        assert_documented(&salvaged.corruption);
        if !is_in_place || !salvaged.nothing_lost {
            assert!(
                read_files(&server_dir) == files_before,
                "the input was changed"
            );
        }

        let Some(salvaged_dir) = salvaged.directory else {
            assert!(is_in_place && !salvaged.nothing_lost);
            return;
        };
        read_valid_database(&salvaged_dir.join(STABLE_FILE));
        let entries = read_valid_database(&salvaged_dir.join(LOG_FILE));
        let original_log = files_before.get(LOG_FILE).map_or(&[][..], Vec::as_slice);
        assert_entries_come_from(original_log, &entries, which_log);
    });
}

/// Asserts that the first and last few salvaged entries occur in `original_log`, and can be
/// decoded.
fn assert_entries_come_from(original_log: &[u8], entries: &Pairs, which_log: WhichLog) {
    for (key, value) in entries.iter().take(4).chain(entries.iter().rev().take(2)) {
        // The older version of the log is copied as it is, even if its entries are invalid.
        if which_log != WhichLog::Older {
            assert_eq!(decode_log(value).unwrap().index.to_key(), key[..]);
        }
        // The fuzzer intercepts each comparison of slices, which is slow, so compare one byte
        // first.
        let occurs = value.is_empty()
            || original_log
                .windows(value.len())
                .any(|window| window[0] == value[0] && window == value);
        assert!(occurs, "a salvaged entry does not occur in the input");
    }
}

/// A log of 9 MiB. From 4 MiB on, the library checks, reads and writes a file with several threads.
static LONG_LOG: LazyLock<Database> = LazyLock::new(|| {
    let mut entries = Pairs::new();
    for index in 1..=1000_u64 {
        // One entry is larger than any read buffer.
        let data_len = if index == 500 { 1_200_000 } else { 9000 };
        entries.insert(
            index.to_be_bytes().to_vec(),
            encode_command(index, 1, &vec![7; data_len]),
        );
    }
    Database::large(LOGS_BUCKET, &entries)
});

/// Checks that the multi-threaded `verify` finds corruption in a long log exactly if the
/// single-threaded check does, and that a valid log can be compacted.
pub fn long_log(input: &[u8]) {
    let Some(mut recipe) = Recipe::from_input(input) else {
        return;
    };
    with_scratch_dir(|directory| {
        let mut log = LONG_LOG.clone();
        log.corrupt(&mut recipe);
        let server_dir = directory.join("state");
        write_databases(
            &server_dir,
            &log.file,
            &Database::large(CONF_BUCKET, &Pairs::new()).file,
        );

        let is_corrupt = !bolt::check(&log.file[..]).unwrap().problems.is_empty();
        let Ok(report) = verify(&server_dir, None, &()) else {
            return;
        };
        assert_eq!(has_id_prefix(&report.findings, "BOLT-"), is_corrupt);
        if is_corrupt {
            return;
        }

        let output_dir = directory.join("out");
        match compact(
            &server_dir,
            Destination::Directory(&output_dir),
            LOCK_TIMEOUT,
            &(),
        ) {
            Ok(_) => {
                let compacted = fs::File::open(output_dir.join("state").join(LOG_FILE)).unwrap();
                assert_eq!(
                    Reader::open(compacted).unwrap().check().unwrap().problems,
                    []
                );
            }
            Err(dir::Error::MissingEntries { .. }) => assert!(
                has_id_prefix(&report.findings, "RAFT-"),
                "verify missed the gap"
            ),
            Err(error) => panic!("{error}"),
        }
    });
}

fn has_id_prefix(findings: &[Finding], prefix: &str) -> bool {
    findings
        .iter()
        .any(|finding| finding.id.starts_with(prefix))
}
