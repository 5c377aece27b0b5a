//! What the fuzz targets do with their inputs. tests/it/corpus.rs does the same with the corpus, on
//! stable Rust.
//!
//! An input that begins with 0xff is a [`recipe`]: it says how to make something sound, and where
//! to bend it. All others are taken as they are.
#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::panic,
    reason = "a target fails by panicking"
)]

mod backups;
mod bolt;
mod database;
mod entries;
mod json;
mod members;
mod raft;
mod recipe;
mod recovery;
mod servers;
mod state;

use std::cell::RefCell;
use std::fs;
use std::path::Path;
use std::time::Duration;

pub use backups::{backups, manifest, restore};
pub use bolt::{bolt_check, bolt_live, bolt_read, bolt_write};
#[allow(
    unused_imports,
    reason = "the one is for tests, the other for the fuzzer"
)]
pub use database::{bent, mend_metas};
pub use members::members;
pub use raft::{configuration, log_entry, snapshot_meta};
pub use recovery::{plan_file, recover};
pub use state::{long_log, salvage, verify_directory};

/// A command that another test starts has our handles for a moment, and with them the locks.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Decodes a block; what was decoded is the same after it was encoded.
pub fn payload(input: &[u8]) {
    use op_conductor_init::payload::{Envelope, Head, PayloadChecker};

    let made = recipe::Recipe::of(input).map(|mut recipe| entries::block(&mut recipe));
    let bytes = made.as_deref().unwrap_or(input);
    let mut checker = PayloadChecker::new(true);
    (1..)
        .zip(entries::BLOCKS.into_iter().chain([bytes]))
        .for_each(|(index, block)| checker.push(index, 1, block));
    let found = checker
        .finish()
        .2
        .iter()
        .any(|finding| ["PAY-001", "PAY-003"].contains(&finding.id));
    // Several blocks are hashed at once: each has the hash that it has alone.
    assert_eq!(
        found,
        Envelope::decode(bytes)
            .and_then(|envelope| envelope.check_hash())
            .is_err()
    );
    let head = Head::peek(bytes);
    let Ok(envelope) = Envelope::decode(bytes) else {
        return;
    };
    assert_eq!(head.unwrap(), envelope.head());
    let _ = (envelope.check_hash(), envelope.to_json());
    assert_eq!(envelope.encode(), bytes);
    if let Ok(child) = envelope.child() {
        assert!(child.head().sequences_on(&envelope.head()));
    }
}

/// An empty directory that is kept from call to call: making one each time takes longer than what
/// is to be tried.
fn in_directory(run: impl FnOnce(&Path)) {
    thread_local! {
        static DIRECTORY: RefCell<Option<tempfile::TempDir>> = const { RefCell::new(None) };
    }
    DIRECTORY.with_borrow_mut(|kept| {
        let directory = kept.get_or_insert_with(|| {
            // In memory, where there is such a place.
            let shared = Path::new("/dev/shm");
            let made = if shared.is_dir() {
                tempfile::tempdir_in(shared)
            } else {
                tempfile::tempdir()
            };
            made.unwrap()
        });
        run(directory.path());
        for entry in fs::read_dir(directory.path()).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                fs::remove_dir_all(path)
            } else {
                fs::remove_file(path)
            }
            .unwrap();
        }
    });
}
