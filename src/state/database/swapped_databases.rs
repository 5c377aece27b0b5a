//! Detects databases that were swapped or copied over each other, by the content of the bucket that
//! Raft does not read.
//!
//! raft-boltdb creates both buckets in either file, but op-conductor uses only `logs` in
//! raft-log.db and `conf` in raft-stable.db. (op-conductor consensus/raft.go NewRaftConsensus,
//! raft-boltdb bolt_store.go initialize)

use std::path::Path;

use crate::bolt;
use crate::raft::{CONF_BUCKET, LOGS_BUCKET, LogSummary, StableState};
use crate::report::{Finding, FindingId};
use crate::state::dir::{LOG_FILE, STABLE_FILE, StateDir};
use crate::state::read_committed;

/// Counting the pairs of a bucket stops at this number.
const MAX_COUNTED_PAIRS: usize = 100_000;

/// Reports data that is stored in the wrong database of the server directory `directory`.
pub(crate) fn check(directory: &Path, log: &LogSummary, stable: &StableState) -> Vec<Finding> {
    let keys_in_log = count_pairs(directory, LOG_FILE, CONF_BUCKET);
    let entries_in_stable = count_pairs(directory, STABLE_FILE, LOGS_BUCKET);
    let has_entries = log.count > 0;
    let has_stable_keys = *stable != StableState::default();

    if keys_in_log > 0 && entries_in_stable > 0 && !has_entries && !has_stable_keys {
        let message = format!(
            "the two database files are swapped, so Raft would start with empty state. {LOG_FILE} \
             has the term and the vote but no entries, and {STABLE_FILE} has {entries_in_stable} \
             entries but no term"
        );
        let hint = "stop the server and swap the names of the two files";
        return vec![Finding::error(FindingId::DatabasesSwapped, message).hint(hint)];
    }

    let mut findings = Vec::new();
    if keys_in_log > 0 {
        let content = format!("{keys_in_log} stable store keys");
        findings.push(misplaced_content_finding(&content, has_entries).in_file(LOG_FILE));
    }
    if entries_in_stable > 0 {
        let content = format!("{entries_in_stable} log entries");
        findings.push(misplaced_content_finding(&content, has_stable_keys).in_file(STABLE_FILE));
    }
    findings
}

/// Returns whether each database has data that belongs in the other one, and no data of its own.
pub(crate) fn are_databases_swapped(dir: &StateDir) -> bool {
    count_pairs(dir.path(), LOG_FILE, CONF_BUCKET) > 0
        && count_pairs(dir.path(), STABLE_FILE, LOGS_BUCKET) > 0
        && count_pairs(dir.path(), LOG_FILE, LOGS_BUCKET) == 0
        && count_pairs(dir.path(), STABLE_FILE, CONF_BUCKET) == 0
}

/// Reports `content` that belongs in the other database. That is an error unless the file also has
/// its own data.
fn misplaced_content_finding(content: &str, has_own_data: bool) -> Finding {
    if has_own_data {
        let message = format!(
            "the file contains {content} that belong in the other database. Raft never reads them"
        );
        Finding::warning(FindingId::UnusedContent, message)
    } else {
        let message = format!(
            "the file contains {content} and none of its own data, so it is probably a copy of \
             the other database"
        );
        Finding::error(FindingId::UnusedContent, message)
    }
}

/// Counts the pairs in `bucket` of a database, up to [`MAX_COUNTED_PAIRS`]. Returns 0 if the bucket
/// cannot be read.
fn count_pairs(directory: &Path, file: &str, bucket: &[u8]) -> usize {
    let count = read_committed(
        &directory.join(file),
        |database| -> Result<usize, bolt::Error> {
            let Some(bucket) = database.bucket(bucket)? else {
                return Ok(0);
            };
            let mut cursor = bucket.cursor();
            let mut count = 0;
            while count < MAX_COUNTED_PAIRS && cursor.next()?.is_some() {
                count += 1;
            }
            Ok(count)
        },
    );
    count.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::Db;

    /// Writes a database with both buckets, and one pair in each of `filled_buckets`.
    fn write_database(path: &Path, filled_buckets: &[&[u8]]) {
        let mut db = Db::create(Vec::new(), 4096).unwrap();
        let mut tx = db.begin().unwrap();
        for name in [LOGS_BUCKET, CONF_BUCKET] {
            tx.create_bucket_if_not_exists(name).unwrap();
        }
        for name in filled_buckets {
            tx.put(name, b"key", b"value").unwrap();
        }
        tx.commit().unwrap();
        std::fs::write(path, db.into_storage()).unwrap();
    }

    #[test]
    fn databases_are_swapped_only_if_each_has_only_the_data_of_the_other() {
        let temp = tempfile::tempdir().unwrap();
        let dir = StateDir::new(temp.path());
        let bucket_sets: [&[&[u8]]; 4] = [
            &[],
            &[LOGS_BUCKET],
            &[CONF_BUCKET],
            &[LOGS_BUCKET, CONF_BUCKET],
        ];
        for in_log in bucket_sets {
            for in_stable in bucket_sets {
                write_database(&dir.log_path(), in_log);
                write_database(&dir.stable_path(), in_stable);
                let expected = in_log == [CONF_BUCKET] && in_stable == [LOGS_BUCKET];
                assert_eq!(
                    are_databases_swapped(&dir),
                    expected,
                    "{in_log:?}, {in_stable:?}"
                );
            }
        }
    }
}
