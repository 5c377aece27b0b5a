//! Changes to the `.copy.json` that `restore` has written, which move the restore into the past.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::Value;

const MARK_FILE: &str = ".copy.json";
/// The keys of a mark that release 0.12.0 wrote.
const OLDER_KEYS: [&str; 4] = ["format_version", "last_entry", "appended_until", "backup"];
/// A time before every entry of a simulated history, in the year 2000.
const EARLY_TIME: Duration = Duration::from_secs(946_684_800);

/// Turns the mark in a server's directory into one that release 0.12.0 wrote.
pub(super) fn downgrade_mark(server_dir: &Path) {
    let mut mark = read_mark(server_dir);
    mark.retain(|key, _| OLDER_KEYS.contains(&key.as_str()));
    write_mark(server_dir, &mark);
}

/// Dates the mark in a server's directory before the history, whose clock is behind the host's.
pub(super) fn backdate_mark(server_dir: &Path) {
    let file = fs::File::open(server_dir.join(MARK_FILE)).unwrap();
    file.set_modified(UNIX_EPOCH + EARLY_TIME).unwrap();
}

fn read_mark(server_dir: &Path) -> BTreeMap<String, Value> {
    serde_json::from_slice(&fs::read(server_dir.join(MARK_FILE)).unwrap()).unwrap()
}

fn write_mark(server_dir: &Path, mark: &BTreeMap<String, Value>) {
    let bytes = serde_json::to_vec(mark).unwrap();
    fs::write(server_dir.join(MARK_FILE), bytes).unwrap();
}
