//! Checks that the log, the snapshots and the stable store of one server are consistent with each
//! other.

use std::fs::{self, Metadata};
use std::io;
use std::path::Path;
use std::time::Duration;

use super::Node;
use crate::durable::{Presence, parent, presence};
use crate::raft::{Index, check_stable};
use crate::report::{Finding, FindingId, Severity};
use crate::state::corruption::REJOIN_HINT;
use crate::state::database::swapped_databases;
use crate::state::dir::foreign_store;
use crate::state::dir::path_kind::readable_entries;
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::snapshots::{Ignored, MAX_CHECKED_SNAPSHOTS};
use crate::state::{CheckLevel, salvage_mark};

/// An unfinished snapshot that is older than this has been abandoned.
const MAX_SNAPSHOT_DURATION: Duration = Duration::from_mins(10);
/// If Raft ignores more snapshot directories than this, they are reported in a single finding.
const MAX_SEPARATE_IGNORED: usize = 3;
/// This number of snapshots shows that Raft fails to remove old ones.
const MANY_SNAPSHOTS: usize = 10;

/// Adds the findings that involve several files to `node`, and sets the server id on all of its
/// findings.
pub(super) fn add_findings(node: &mut Node, level: CheckLevel) {
    if level != CheckLevel::Content
        && let (Some(log), Some(stable)) = (node.known_log(), node.known_stable())
    {
        let findings = swapped_databases::check(&node.path, log, stable);
        node.findings.extend(findings);
    }
    downgrade_gaps_before_snapshot(node);
    if level == CheckLevel::Structure {
        node.findings.extend(node.check_snapshot_hash());
    }
    if node.has_newer_format() {
        node.report_newer_format_once();
    }

    // The order matters, because some checks consider the findings of earlier ones.
    for name in [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR] {
        node.findings.extend(check_path_usable(&node.path, name));
    }
    node.findings.extend(check_databases_exist(node));
    node.findings.extend(check_term_and_vote(node));
    node.findings.extend(check_log_start(node));
    node.findings.extend(check_empty_log(node));
    node.findings.extend(check_ignored_snapshots(node));
    node.findings.extend(check_snapshot_count(node));
    node.findings.extend(check_directory_name(node));
    node.findings.extend(salvage_mark::check(&node.path));
    node.findings.extend(foreign_store::check(&node.path));

    for finding in &mut node.findings {
        finding.place.node = Some(node.id.clone());
    }
}

/// Turns findings about log gaps into notes if the newest snapshot covers the gap.
///
/// A follower that receives a snapshot keeps the end of its old log and continues after the
/// snapshot. Raft reads no entry before the snapshot, and sends the snapshot to others instead.
/// (hashicorp/raft raft.go installSnapshot, snapshot.go compactLogsWithTrailing)
fn downgrade_gaps_before_snapshot(node: &mut Node) {
    let Some(Index(snapshot_index)) = node.newest_snapshot().map(|meta| meta.index) else {
        return;
    };
    for finding in &mut node.findings {
        let is_covered = finding
            .place
            .first_index
            .is_some_and(|index| index <= snapshot_index.saturating_add(1));
        if finding.is(FindingId::LogGap) && is_covered {
            finding.severity = Severity::Note;
            finding.message = format!(
                "the log has a gap before this entry, but the snapshot at index {snapshot_index} \
                 covers it. This is normal after a leader has sent a snapshot"
            );
        }
    }
}

/// Reports a path that op-conductor can neither open nor create: a dangling symbolic link, or a
/// file in place of the snapshots directory.
fn check_path_usable(directory: &Path, name: &str) -> Option<Finding> {
    let path = directory.join(name);
    let finding = match path.metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            check_dangling_link(directory, name)?
        }

        Ok(metadata) if name == SNAPSHOTS_DIR && !metadata.is_dir() => {
            let message = "the path is a file instead of a directory, so op-conductor cannot start";
            let hint = "move the file away. If the server had a snapshots directory, put that \
                        directory back";
            Finding::error(FindingId::NotARegularFile, message).hint(hint)
        }
        _ => return None,
    };
    Some(finding.in_file(name))
}

/// Reports the missing path `name` if it is a symbolic link whose target cannot be created.
fn check_dangling_link(directory: &Path, name: &str) -> Option<Finding> {
    let target = fs::read_link(directory.join(name)).ok()?;

    // bbolt creates the file that a link points to, but not its parent directory.
    let is_database = name != SNAPSHOTS_DIR;
    if is_database
        && matches!(
            presence(parent(&directory.join(&target))),
            Ok(Presence::Directory)
        )
    {
        return None;
    }

    let message = format!(
        "the symbolic link points to {}, which does not exist, so op-conductor cannot start",
        target.display()
    );
    Some(
        Finding::error(FindingId::DanglingSymlink, message)
            .hint("mount the volume that the link points to"),
    )
}

/// Reports a missing database, unless its path has already been reported as unusable.
fn check_databases_exist(node: &Node) -> Option<Finding> {
    let has_log = node.log_store.file_len.is_some() || has_unusable_path(node, LOG_FILE);
    let has_stable = node.stable_store.file_len.is_some() || has_unusable_path(node, STABLE_FILE);
    let consequence = match (has_log, has_stable) {
        (true, true) => return None,
        (true, false) => {
            "the server would lose its term and its vote, and could vote twice in one term"
        }
        (false, true) => "the server would lose its log but keep its vote",
        (false, false) => {
            "the server would lose its term, its vote and its log, because only its snapshots are \
             left"
        }
    };
    let missing_file = if has_log { STABLE_FILE } else { LOG_FILE };
    let message = format!(
        "the file is missing. If op-conductor starts, it creates an empty database, and \
         {consequence}"
    );
    Some(
        Finding::error(FindingId::DatabaseMissing, message)
            .in_file(missing_file)
            .hint(REJOIN_HINT),
    )
}

fn has_unusable_path(node: &Node, file: &str) -> bool {
    node.findings_in(file)
        .any(|finding| finding.is_any(&[FindingId::NotARegularFile, FindingId::DanglingSymlink]))
}

/// Checks the stored term and vote against the highest term in the log and the newest snapshot.
fn check_term_and_vote(node: &Node) -> Vec<Finding> {
    let Some(stable) = node.known_stable() else {
        return Vec::new();
    };
    let snapshot = node.newest_snapshot().map(|meta| (meta.index, meta.term));
    let highest = snapshot
        .into_iter()
        .chain(node.log.last)
        .max_by_key(|(_, term)| *term);
    check_stable(stable, highest)
        .into_iter()
        .map(|finding| finding.in_file(STABLE_FILE))
        .collect()
}

/// Reports a log that neither starts at index 1 nor continues the newest snapshot.
fn check_log_start(node: &Node) -> Option<Finding> {
    let (Index(first), _) = node.known_log()?.first?;
    // op-conductor keeps one snapshot, and Raft loads only the newest by term.
    let snapshot_index = node.newest_snapshot().map_or(0, |meta| meta.index.0);
    if first <= snapshot_index.saturating_add(1) {
        return None;
    }
    let message = format!(
        "the log starts at index {first}, but no snapshot covers the entries up to index {}, so \
         Raft panics with \"log not found\"",
        first - 1
    );
    let hint = "if you still have the snapshots directory that belongs to this log, put it back";
    Some(
        Finding::error(FindingId::LogStartUncovered, message)
            .in_file(LOG_FILE)
            .hint(hint),
    )
}

/// Reports a server that has no entry and no snapshot. Raft starts such a server without members,
/// and it waits for a leader.
///
/// Raft stores a term before the first entry, so a server that has only a term has either just been
/// added or lost its data.
fn check_empty_log(node: &Node) -> Option<Finding> {
    if !node.is_empty() {
        return None;
    }
    let has_misplaced_content = node
        .findings
        .iter()
        .any(|finding| finding.is_any(&[FindingId::DatabasesSwapped, FindingId::UnusedContent]));
    let message = match node.known_stable()?.current_term {
        Some(term) => format!(
            "the server is in term {term}, but has no log entries and no snapshot. Either it has \
             just been added to the cluster, or it has lost its data"
        ),
        // The data is in the other database, which has already been reported.
        None if has_misplaced_content => return None,
        None => "the server has no term, no log entries and no snapshot, because op-conductor was \
                 started on an empty directory"
            .to_owned(),
    };
    Some(Finding::warning(FindingId::NoEntriesOrSnapshots, message).in_file(LOG_FILE))
}

/// Reports the snapshot directories that Raft ignores, except those that may still be in progress.
fn check_ignored_snapshots(node: &Node) -> Vec<Finding> {
    let snapshots_dir = node.path.join(SNAPSHOTS_DIR);
    let ignored: Vec<&(String, Ignored)> = node
        .snapshots
        .ignored
        .iter()
        .filter(|(name, _)| !is_snapshot_in_progress(&snapshots_dir.join(name)))
        .collect();

    if ignored.len() > MAX_SEPARATE_IGNORED
        && let [(first, reason), .., (last, _)] = ignored.as_slice()
    {
        let count = ignored.len();
        let size: u64 = ignored
            .iter()
            .map(|(name, _)| total_file_len(&snapshots_dir.join(name)))
            .sum();
        let message = format!(
            "Raft ignores {count} snapshots ({size} bytes in total) in the directories {first} to \
             {last}. Reason for the first one: {reason}"
        );
        let mut finding =
            Finding::warning(FindingId::SnapshotIgnored, message).in_file(SNAPSHOTS_DIR);
        finding.count = count as u64;
        return vec![finding];
    }
    ignored
        .into_iter()
        .map(|(name, reason)| reason.finding(name))
        .collect()
}

/// Returns whether a running server may still be writing the snapshot in `directory`: its name ends
/// in `.tmp`, and it was modified within [`MAX_SNAPSHOT_DURATION`].
///
/// Raft renames the directory when the snapshot is complete, so a healthy server briefly has one
/// too. The remains of a crash look the same until that time has passed, and so does a fresh copy
/// of them. A directory whose time cannot be read counts as old, unless it is gone.
fn is_snapshot_in_progress(directory: &Path) -> bool {
    if directory
        .extension()
        .is_none_or(|extension| extension != "tmp")
    {
        return false;
    }
    match fs::metadata(directory).and_then(|metadata| metadata.modified()) {
        // The clock of a network file system can be ahead of this host's.
        Ok(modified) => {
            modified.elapsed().unwrap_or_else(|ahead| ahead.duration()) < MAX_SNAPSHOT_DURATION
        }
        // Raft has finished or cancelled the snapshot since it was listed.
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Returns the total length of the regular files that are directly in `directory`.
fn total_file_len(directory: &Path) -> u64 {
    readable_entries(directory)
        .filter_map(|entry| entry.metadata().ok())
        .filter(Metadata::is_file)
        .map(|metadata| metadata.len())
        .sum()
}

/// Reports accumulated snapshots. op-conductor normally deletes a snapshot after taking the next
/// one.
fn check_snapshot_count(node: &Node) -> Option<Finding> {
    let count = node.snapshots.listed.len();
    if count < MANY_SNAPSHOTS {
        return None;
    }
    let size: u64 = node.snapshots.listed.iter().map(|meta| meta.size).sum();
    let message = format!(
        "the server has {count} snapshots ({size} bytes in total) instead of one, so op-conductor \
         is failing to delete old snapshots. At most the latest {MAX_CHECKED_SNAPSHOTS} were \
         checked"
    );
    let mut finding = Finding::note(FindingId::ManySnapshots, message).in_file(SNAPSHOTS_DIR);
    finding.count = count as u64;
    Some(finding)
}

/// Reports a directory whose name is not the id of a member of the latest configuration.
fn check_directory_name(node: &Node) -> Option<Finding> {
    let latest = node.latest_configuration()?;
    if node.known_log().is_none() || latest.server(&node.id).is_some() {
        return None;
    }
    let message = format!(
        "the directory is named {:?}, but no member of the latest configuration (index {}) has \
         that id",
        node.id, latest.index
    );
    let hint =
        "make sure that the directory name and --raft.server.id both equal the id of a member";
    Some(Finding::warning(FindingId::DirectoryNotAMember, message).hint(hint))
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::time::SystemTime;

    use super::*;
    use crate::state::StateDir;

    /// Creates snapshot directories that were `modified` at that time, each with an invalid
    /// meta.json of two bytes, and returns the findings about them.
    fn ignored_findings(names: &[&str], modified: SystemTime) -> Vec<Finding> {
        let temp = tempfile::tempdir().unwrap();
        for name in names {
            let directory = temp.path().join(SNAPSHOTS_DIR).join(name);
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join("meta.json"), "{[").unwrap();
            File::open(directory)
                .unwrap()
                .set_modified(modified)
                .unwrap();
        }
        let found = Node::load(&StateDir::new(temp.path()), CheckLevel::Content)
            .unwrap()
            .findings;
        found
            .into_iter()
            .filter(|finding| finding.id == "SNAP-001")
            .collect()
    }

    #[test]
    fn more_than_three_ignored_snapshots_share_one_finding() {
        let now = SystemTime::now();
        assert_eq!(ignored_findings(&["1", "2", "3"], now).len(), 3);
        let all = ignored_findings(&["1", "2", "3", "4"], now);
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
    fn snapshot_in_progress_is_not_reported() {
        let now = SystemTime::now();
        for (name, modified, expected_count) in [
            ("1.tmp", now, 0),
            ("1.tmp", now + Duration::from_mins(5), 0),
            ("1.tmp", now + 2 * MAX_SNAPSHOT_DURATION, 1),
            (
                "1.tmp",
                now - MAX_SNAPSHOT_DURATION - Duration::from_secs(1),
                1,
            ),
            ("1", now, 1),
        ] {
            let findings = ignored_findings(&[name], modified);
            assert_eq!(findings.len(), expected_count, "{name} {modified:?}");
        }
    }

    #[test]
    fn snapshot_that_is_finished_after_the_listing_is_not_reported() {
        let temp = tempfile::tempdir().unwrap();
        let unfinished = temp.path().join(SNAPSHOTS_DIR).join("1-5-9.tmp");
        fs::create_dir_all(&unfinished).unwrap();
        let node = Node::load(&StateDir::new(temp.path()), CheckLevel::Content).unwrap();
        assert_eq!(node.snapshots.ignored.len(), 1);

        fs::rename(&unfinished, unfinished.with_extension("")).unwrap();
        let findings = check_ignored_snapshots(&node);
        assert!(findings.is_empty(), "{findings:?}");
    }
}
