//! Changes to the `.copy.json` that `restore` has written, which move the restore into the past.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::Value;

const MARK_FILE: &str = ".copy.json";
/// The keys of a mark that release 0.12.0 wrote.
const OLDER_KEYS: [&str; 4] = ["format_version", "last_entry", "appended_until", "backup"];
/// A time before every entry of a simulated history.
const EARLY_TIME: &str = "2000-01-01T00:00:00Z";

/// Turns the mark in a server's directory into one that release 0.12.0 wrote.
pub(super) fn downgrade_mark(server_dir: &Path) {
    let mut mark = read_mark(server_dir);
    mark.retain(|key, _| OLDER_KEYS.contains(&key.as_str()));
    write_mark(server_dir, &mark);
}

/// Dates the mark in a server's directory before the history, whose clock is behind the host's.
pub(super) fn backdate_mark(server_dir: &Path) {
    let mut mark = read_mark(server_dir);
    mark.insert("copied_at".to_owned(), EARLY_TIME.into());
    write_mark(server_dir, &mark);
}

fn read_mark(server_dir: &Path) -> BTreeMap<String, Value> {
    serde_json::from_slice(&fs::read(server_dir.join(MARK_FILE)).unwrap()).unwrap()
}

fn write_mark(server_dir: &Path, mark: &BTreeMap<String, Value>) {
    let bytes = serde_json::to_vec(mark).unwrap();
    fs::write(server_dir.join(MARK_FILE), bytes).unwrap();
}
