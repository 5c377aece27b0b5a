//! Content in buckets that raft never reads: databases that were swapped or copied over each other.
//!
//! raft-boltdb makes both buckets in either file. op-conductor uses `logs` of raft-log.db and
//! `conf` of raft-stable.db. (op-conductor consensus/raft.go NewRaftConsensus, raft-boltdb
//! bolt_store.go initialize)

use std::path::Path;

use super::dir::{LOG_FILE, STABLE_FILE, StateDir};
use super::node::Node;
use super::read_committed;
use crate::bolt;
use crate::raft::{CONF_BUCKET, LOGS_BUCKET, StableState};
use crate::report::{Finding, FindingId, Severity};

/// Pairs are counted up to this number.
const MOST_COUNTED: usize = 100_000;

/// Reports pairs in the bucket of each database that raft doesn't use.
pub(super) fn check(node: &Node) -> Vec<Finding> {
    let (Some(log), Some(stable)) = (node.known_log(), node.known_stable()) else {
        return Vec::new();
    };
    let in_log = count(&node.path, LOG_FILE, CONF_BUCKET);
    let in_stable = count(&node.path, STABLE_FILE, LOGS_BUCKET);
    let has_no_entries = log.count == 0;
    let has_no_keys = *stable == StableState::default();
    if in_log > 0 && in_stable > 0 && has_no_entries && has_no_keys {
        let message = format!(
            "the two database files are swapped, so Raft would start with empty state. {LOG_FILE} has the term and the vote but no entries, and {STABLE_FILE} has {in_stable} entries but no term"
        );
        let hint = "stop the server and swap the names of the two files";
        return vec![Finding::error(FindingId::DatabasesSwapped, message).hint(hint)];
    }
    let keys = finding(LOG_FILE, in_log, "stable store keys", has_no_entries);
    let entries = finding(STABLE_FILE, in_stable, "log entries", has_no_keys);
    keys.into_iter().chain(entries).collect()
}

/// Whether each database has what belongs into the other one, and nothing of its own.
pub(crate) fn are_exchanged(dir: &StateDir) -> bool {
    let has = |file: &str, name: &[u8]| count(dir.path(), file, name) > 0;
    has(LOG_FILE, CONF_BUCKET)
        && has(STABLE_FILE, LOGS_BUCKET)
        && !has(LOG_FILE, LOGS_BUCKET)
        && !has(STABLE_FILE, CONF_BUCKET)
}

fn finding(file: &str, count: usize, what: &str, instead: bool) -> Option<Finding> {
    let (severity, rest) = if instead {
        (
            Severity::Error,
            "and none of its own data, so it is probably a copy of the other database",
        )
    } else {
        (
            Severity::Warning,
            "that belong in the other database. Raft never reads them",
        )
    };
    let message = format!("the file contains {count} {what} {rest}");
    (count > 0)
        .then(|| Finding::with_severity(FindingId::UnusedContent, severity, message).in_file(file))
}

/// Number of pairs in `bucket` of the database, up to [`MOST_COUNTED`]; 0 when it can't be read.
fn count(directory: &Path, file: &str, bucket: &[u8]) -> usize {
    let read = read_committed(
        &directory.join(file),
        |database| -> Result<usize, bolt::Error> {
            let Some(bucket) = database.bucket(bucket)? else {
                return Ok(0);
            };
            let mut cursor = bucket.cursor();
            let mut count = 0;
            while count < MOST_COUNTED && cursor.next()?.is_some() {
                count += 1;
            }
            Ok(count)
        },
    );
    read.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::Db;

    #[test]
    fn databases_are_exchanged_only_if_each_has_all_of_the_other_and_nothing_of_its_own() {
        let write = |path: &Path, buckets: &[&[u8]]| {
            let mut db = Db::create(Vec::new(), 4096).unwrap();
            let mut tx = db.begin().unwrap();
            for name in [LOGS_BUCKET, CONF_BUCKET] {
                tx.create_bucket_if_not_exists(name).unwrap();
            }
            buckets
                .iter()
                .for_each(|name| tx.put(name, b"key", b"value").unwrap());
            tx.commit().unwrap();
            std::fs::write(path, db.into_storage()).unwrap();
        };
        let sets: [&[&[u8]]; 4] = [
            &[],
            &[LOGS_BUCKET],
            &[CONF_BUCKET],
            &[LOGS_BUCKET, CONF_BUCKET],
        ];
        let (place, mut found) = (tempfile::tempdir().unwrap(), Vec::new());
        let dir = StateDir::new(place.path());
        for (log, in_log) in sets.iter().enumerate() {
            for (stable, in_stable) in sets.iter().enumerate() {
                write(&dir.log_path(), in_log);
                write(&dir.stable_path(), in_stable);
                if are_exchanged(&dir) {
                    found.push((log, stable));
                }
            }
        }
        assert_eq!(found, [(2, 1)]);
    }
}
