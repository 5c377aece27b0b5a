//! Checks that need several files of one server: whether its log, its snapshots and its stable
//! store fit together.

use std::fs::{self, Metadata};
use std::io;
use std::path::Path;
use std::time::Duration;

use super::Node;
use crate::raft::{ConfigurationAt, Index, check_stable};
use crate::report::{Finding, FindingId, Severity};
use crate::state::corruption::ADD_AGAIN;
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::snapshots::{self, Ignored, MOST_CHECKED};
use crate::state::store::Store;
use crate::state::{foreign_store, salvage_mark, swapped_databases};

/// An unfinished snapshot that is older than this was abandoned.
const LONGEST_SNAPSHOT: Duration = Duration::from_mins(10);
/// Up to this number, each directory that raft ignores has its own finding.
const MOST_NAMED: usize = 3;
/// From this number of snapshots on, something prevents raft from removing old ones.
const MANY_SNAPSHOTS: usize = 10;

/// Adds the findings that need several files, and the server's id to all of its findings.
pub(super) fn check(node: &mut Node, with_snapshots: bool) {
    if with_snapshots {
        node.findings.extend(snapshots::check_all(
            &node.path.join(SNAPSHOTS_DIR),
            &node.snapshots.listed,
        ));
        node.findings.extend(swapped_databases::check(node));
    }
    downgrade_gaps_before_snapshot(node);
    let checks = [
        misplaced,
        missing_files,
        terms_and_votes,
        log_start,
        lost_log,
        ignored_snapshots,
        many_snapshots,
        directory_name,
        salvage_mark::check,
        |node: &Node| foreign_store::check(&node.path),
    ];
    for check in checks {
        node.findings.extend(check(node));
    }
    node.findings
        .iter_mut()
        .for_each(|finding| finding.place.node = Some(node.id.clone()));
}

/// A follower that received its leader's snapshot keeps the end of its old log, and continues after
/// the snapshot: raft reads nothing before that, and sends others the snapshot instead.
/// (hashicorp/raft raft.go installSnapshot, snapshot.go compactLogsWithTrailing)
fn downgrade_gaps_before_snapshot(node: &mut Node) {
    let Some(Index(snapshot)) = node.snapshots.listed.first().map(|meta| meta.index) else {
        return;
    };
    for finding in node
        .findings
        .iter_mut()
        .filter(|finding| finding.is(FindingId::LogGap))
    {
        if finding
            .place
            .first_index
            .is_some_and(|index| index <= snapshot.saturating_add(1))
        {
            finding.severity = Severity::Note;
            finding.message = format!(
                "the log has a gap before this entry, but the snapshot at index {snapshot} covers it. This is normal after a leader has sent a snapshot"
            );
        }
    }
}

/// Links that lead nowhere, and a file where the snapshots' directory should be: op-conductor can't
/// make what is missing there.
fn misplaced(node: &Node) -> Vec<Finding> {
    let finding = |name: &str| {
        let path = node.path.join(name);
        let (id, message, hint) = match (path.metadata(), fs::read_link(&path)) {
            (Err(error), Ok(target)) if error.kind() == io::ErrorKind::NotFound => {
                // bbolt makes the file that a link leads to, but no directory.
                if name != SNAPSHOTS_DIR
                    && node.path.join(&target).parent().is_some_and(Path::is_dir)
                {
                    return None;
                }
                let message = format!(
                    "the symbolic link points to {}, which does not exist",
                    target.display()
                );
                (
                    FindingId::DanglingSymlink,
                    message,
                    "mount the volume that the link points to",
                )
            }
            (Ok(metadata), _) if name == SNAPSHOTS_DIR && !metadata.is_dir() => {
                let hint = "move the file away. If the server had a snapshots directory, put that directory back";
                (
                    FindingId::NotARegularFile,
                    "the path is a file instead of a directory".to_owned(),
                    hint,
                )
            }
            _ => return None,
        };
        let message = format!("{message}, so op-conductor cannot start");
        Some(Finding::error(id, message).in_file(name).hint(hint))
    };
    [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR]
        .into_iter()
        .filter_map(finding)
        .collect()
}

fn missing_files(node: &Node) -> Vec<Finding> {
    let is_misplaced = |name: &str| {
        node.findings.iter().any(|it| {
            it.is_any(&[FindingId::NotARegularFile, FindingId::DanglingSymlink])
                && it.place.file.as_deref() == Some(name)
        })
    };
    let exists = |name, store: &Store| store.file_len.is_some() || is_misplaced(name);
    let (file, consequence) = match (
        exists(LOG_FILE, &node.log_store),
        exists(STABLE_FILE, &node.stable_store),
    ) {
        (true, true) => return Vec::new(),
        (true, false) => (
            STABLE_FILE,
            "the server would lose its term and its vote, and could vote twice in one term",
        ),
        (false, true) => (LOG_FILE, "the server would lose its log but keep its vote"),
        (false, false) => (
            LOG_FILE,
            "the server would lose its term, its vote and its log, because only its snapshots are left",
        ),
    };
    let message = format!(
        "the file is missing. If op-conductor starts, it creates an empty database, and {consequence}"
    );
    vec![
        Finding::error(FindingId::DatabaseMissing, message)
            .in_file(file)
            .hint(ADD_AGAIN),
    ]
}

fn terms_and_votes(node: &Node) -> Vec<Finding> {
    let snapshot = node
        .snapshots
        .listed
        .first()
        .map(|meta| (meta.index, meta.term));
    let highest = snapshot
        .into_iter()
        .chain(node.log.last)
        .max_by_key(|(_, term)| *term);
    let found = node
        .known_stable()
        .map(|stable| check_stable(stable, highest));
    found
        .unwrap_or_default()
        .into_iter()
        .map(|finding| finding.in_file(STABLE_FILE))
        .collect()
}

/// Whether what comes before the log's first entry is in a snapshot.
fn log_start(node: &Node) -> Vec<Finding> {
    let Some((Index(first), _)) = node.known_log().and_then(|log| log.first) else {
        return Vec::new();
    };
    // op-conductor keeps one snapshot, and raft loads only the newest by term.
    let newest = node.snapshots.listed.first().map(|meta| meta.index.0);
    if first <= 1 || newest.is_some_and(|index| index.saturating_add(1) >= first) {
        return Vec::new();
    }
    let message = format!(
        "the log starts at index {first}, but no snapshot covers the entries up to index {}, so Raft panics with \"log not found\"",
        first - 1
    );
    let finding = Finding::error(FindingId::LogStartUncovered, message).in_file(LOG_FILE);
    vec![
        finding.hint(
            "if you still have the snapshots directory that belongs to this log, put it back",
        ),
    ]
}

fn ignored_snapshots(node: &Node) -> Vec<Finding> {
    let is_old = |name: &str| !is_being_made(&node.path.join(SNAPSHOTS_DIR).join(name));
    let old: Vec<&(String, Ignored)> = node
        .snapshots
        .ignored
        .iter()
        .filter(|(name, _)| is_old(name))
        .collect();
    if let [(first, reason), .., (last, _)] = old.as_slice()
        && old.len() > MOST_NAMED
    {
        let size: u64 = old
            .iter()
            .map(|(name, _)| dir_len(&node.path.join(SNAPSHOTS_DIR).join(name)))
            .sum();
        let message = format!(
            "Raft ignores {} snapshots ({size} bytes in total) in the directories {first} to {last}. Reason for the first one: {reason}",
            old.len()
        );
        let finding = Finding::warning(FindingId::SnapshotIgnored, message).in_file(SNAPSHOTS_DIR);
        return vec![Finding {
            count: old.len() as u64,
            ..finding
        }];
    }
    old.into_iter()
        .map(|(name, reason)| reason.finding(name))
        .collect()
}

/// op-conductor keeps one snapshot, and removes the one before when it has made the next.
fn many_snapshots(node: &Node) -> Vec<Finding> {
    let count = node.snapshots.listed.len();
    if count < MANY_SNAPSHOTS {
        return Vec::new();
    }
    let size: u64 = node.snapshots.listed.iter().map(|meta| meta.size).sum();
    let message = format!(
        "the server has {count} snapshots ({size} bytes in total) instead of one, so op-conductor is failing to delete old snapshots. At most the latest {MOST_CHECKED} were checked"
    );
    vec![Finding {
        count: count as u64,
        ..Finding::note(FindingId::ManySnapshots, message).in_file(SNAPSHOTS_DIR)
    }]
}

/// Bytes of the files in a directory.
fn dir_len(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.metadata().ok())
        .filter(Metadata::is_file)
        .map(|it| it.len())
        .sum()
}

/// A term is stored before the first entry of a log. Without any entry or snapshot, a server was
/// added a moment ago, or it has lost both: raft starts it without members, and it waits for a
/// leader.
fn lost_log(node: &Node) -> Vec<Finding> {
    let Some(stable) = node.known_stable().filter(|_| node.is_empty()) else {
        return Vec::new();
    };
    let message = match stable.current_term {
        Some(term) => format!(
            "the server is in term {term}, but has no log entries and no snapshot. Either it has just been added to the cluster, or it has lost its data"
        ),
        // What belongs there is in the other file.
        None if node
            .findings
            .iter()
            .any(|finding| finding.is_any(&[FindingId::DatabasesSwapped, FindingId::UnusedContent])) =>
        {
            return Vec::new();
        }
        None => "the server has no term, no log entries and no snapshot, because op-conductor was started on an empty directory"
            .to_owned(),
    };
    vec![Finding::warning(FindingId::NoEntriesOrSnapshots, message).in_file(LOG_FILE)]
}

fn directory_name(node: &Node) -> Vec<Finding> {
    let latest = node
        .latest_configuration()
        .filter(|_| node.known_log().is_some());
    let Some(ConfigurationAt { index, .. }) =
        latest.filter(|latest| latest.server(&node.id).is_none())
    else {
        return Vec::new();
    };
    let message = format!(
        "the directory is named {:?}, but no member of the latest configuration (index {index}) has that id",
        node.id
    );
    let hint =
        "make sure that the directory name and --raft.server.id both equal the id of a member";
    vec![Finding::warning(FindingId::DirectoryNotAMember, message).hint(hint)]
}

/// Whether a running node may still be writing this snapshot: its name says that it is unfinished,
/// and it is new.
fn is_being_made(directory: &Path) -> bool {
    let age = || directory.metadata().ok()?.modified().ok()?.elapsed().ok();
    directory
        .extension()
        .is_some_and(|extension| extension == "tmp")
        && age().is_some_and(|age| age < LONGEST_SNAPSHOT)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::time::SystemTime;

    use super::*;
    use crate::state::{Depth, StateDir};

    /// Findings about these directories in `snapshots/`, each with a meta.json of two bytes, and
    /// made `age` ago.
    fn ignored(names: &[&str], age: Duration) -> Vec<Finding> {
        let temp = tempfile::tempdir().unwrap();
        for name in names {
            let directory = temp.path().join(SNAPSHOTS_DIR).join(name);
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join("meta.json"), "{[").unwrap();
            File::open(directory)
                .unwrap()
                .set_modified(SystemTime::now() - age)
                .unwrap();
        }
        let found = Node::look(&StateDir::new(temp.path()), Depth::Content)
            .unwrap()
            .findings;
        found
            .into_iter()
            .filter(|finding| finding.id == "SNAP-001")
            .collect()
    }

    #[test]
    fn snapshots_that_raft_ignores_are_named_up_to_three_and_counted_beyond() {
        assert_eq!(ignored(&["1", "2", "3"], Duration::ZERO).len(), 3);
        let all = ignored(&["1", "2", "3", "4"], Duration::ZERO);
        let [
            Finding {
                count: 4, message, ..
            },
        ] = &all[..]
        else {
            panic!("{all:?}")
        };
        let numbers: Vec<&str> = message.matches(char::is_numeric).take(4).collect();
        assert_eq!(
            numbers,
            ["4", "8", "1", "4"],
            "count, bytes, first name and last name: {message}"
        );
    }

    #[test]
    fn a_snapshot_that_may_still_be_written_is_no_finding() {
        let old = LONGEST_SNAPSHOT + Duration::from_secs(1);
        let found = [
            ("1.tmp", Duration::ZERO),
            ("1.tmp", old),
            ("1", Duration::ZERO),
        ]
        .map(|(name, age)| ignored(&[name], age).len());
        assert_eq!(found, [0, 1, 1]);
    }
}
