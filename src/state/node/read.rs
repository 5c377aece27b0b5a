//! Reads a server directory into a [`Node`].
//!
//! Reading takes no lock and creates no file. The server may be running.

use std::io;

use super::{Node, consistency};
use crate::durable::{IoError, Presence, presence};
use crate::payload::StoredHead;
use crate::raft::Log;
use crate::report::{Finding, FindingId};
use crate::state::database::log_store::read_log_store;
use crate::state::database::stable_store::read_stable_store;
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::snapshots::{self, Snapshots, newest_snapshot_head, read_content};
use crate::state::{CheckLevel, Error, ForeignStore, StateDir};

/// Returns whether `error` reports that a path is not a regular file. Unlike `EINVAL`, which has
/// the same kind, that error has no OS error code.
pub(crate) fn is_not_regular_file(error: &IoError) -> bool {
    error.source.kind() == io::ErrorKind::InvalidInput && error.source.raw_os_error().is_none()
}

impl Node {
    /// Reads the server directory `dir`, which is a [`StateDir`] or a path, and calls `visit` in
    /// order for every log entry that can be decoded.
    ///
    /// If a running server removes or replaces the entry that was read last, `visit` is called with
    /// [`None`] and then for all entries again.
    pub fn read(
        dir: impl Into<StateDir>,
        level: CheckLevel,
        visit: &mut dyn FnMut(Option<&Log<'_>>),
    ) -> Result<Node, Error> {
        let dir = dir.into();

        // The order matters if the server is running. Raft takes a snapshot before it removes
        // entries, so the snapshots are read after the log. Raft stores a term before it appends an
        // entry of that term, so the stable store is read last.
        let mut log = read_log_store(&dir.log_path(), level, visit)?;
        let (snapshots, snapshot_content) = read_snapshots(&dir, level)?;
        let stable = read_stable_store(&dir.stable_path(), level)?;

        log.discard_superseded_blocks(snapshots.latest_index());
        let head = log
            .head()
            .into_iter()
            .chain(snapshot_content.head)
            .max_by_key(|stored| stored.head.number);
        let unknown_head_warning = log.take_unknown_head_warning(snapshot_content.head);
        let log_findings = log
            .findings
            .into_iter()
            .map(|finding| finding.in_file(LOG_FILE));
        let stable_findings = stable
            .findings
            .into_iter()
            .map(|finding| finding.in_file(STABLE_FILE));

        let mut node = Node {
            id: dir.id().to_owned(),
            path: dir.path().to_owned(),
            log_store: log.store,
            stable_store: stable.store,
            log: log.summary,
            stable: stable.state,
            head,
            payload_versions: log.payload_versions,
            snapshots,
            findings: log_findings
                .chain(unknown_head_warning)
                .chain(stable_findings)
                .chain(snapshot_content.findings)
                .collect(),
        };
        consistency::add_findings(&mut node, level);
        Ok(node)
    }

    /// Reads the server directory `dir` like [`Node::read`], without a callback for the entries.
    pub fn load(dir: &StateDir, level: CheckLevel) -> Result<Node, Error> {
        Node::read(dir, level, &mut |_| {})
    }

    /// Creates a placeholder for a server whose files cannot be read because of `error`.
    pub(crate) fn from_io_error(dir: &StateDir, error: &IoError) -> Node {
        let finding = if is_not_regular_file(error) {
            let message = "the path is a directory or a special file instead of a regular file, \
                           so op-conductor cannot start";
            let hint = "remove the path and put the database file back. Docker creates a \
                        directory when the source of a file mount is missing";
            let name = error.path.file_name().unwrap_or_default().to_string_lossy();
            Finding::error(FindingId::NotARegularFile, message)
                .hint(hint)
                .in_file(&name)
        } else {
            let message = format!("cannot read {}: {}", error.path.display(), error.source);
            let hint = "run the command as a user who can read the file. If the disk is failing, \
                        avoid unnecessary reads";
            Finding::error(FindingId::FileUnreadable, message).hint(hint)
        };
        Node::placeholder(dir, finding)
    }

    /// Creates a placeholder for a server whose log is in a foreign `store`. Its bolt databases are
    /// not read, because they may be outdated.
    pub(crate) fn from_foreign_store(dir: &StateDir, store: &ForeignStore) -> Node {
        let log_remark = if matches!(presence(&dir.log_path()), Ok(Presence::Absent)) {
            ""
        } else if store.is_at_least_as_new_as_log(dir.path()) {
            ". The older raft-log.db was not checked"
        } else {
            ". It is unclear which log is in use, because raft-log.db was modified at about the \
             same time. raft-log.db was not checked"
        };
        let message = format!(
            "the server's log is in a store that upstream op-conductor cannot read \
             ({}){log_remark}",
            store.writer
        );
        let hint = "contact the maintainers of the op-conductor fork that writes this store, and \
                    do not start any other op-conductor on this directory";
        let name = store.path.file_name().unwrap_or_default().to_string_lossy();
        let finding = Finding::error(FindingId::UnsupportedStore, message)
            .in_file(&name)
            .hint(hint);
        Node::placeholder(dir, finding)
    }

    /// Creates a node without state, whose only `finding` explains why.
    fn placeholder(dir: &StateDir, finding: Finding) -> Node {
        Node {
            id: dir.id().to_owned(),
            path: dir.path().to_owned(),
            findings: vec![finding.in_node(dir.id())],
            ..Node::default()
        }
    }
}

/// The unsafe head and the findings from the files of a server's snapshots.
#[derive(Default)]
struct SnapshotContent {
    /// The unsafe head in the newest snapshot.
    head: Option<StoredHead>,
    findings: Vec<Finding>,
}

/// Lists and reads the snapshots of `dir`.
fn read_snapshots(
    dir: &StateDir,
    level: CheckLevel,
) -> Result<(Snapshots, SnapshotContent), IoError> {
    let directory = dir.snapshots_path();
    let result = snapshots::read_consistently(&directory, |snapshots| SnapshotContent {
        head: newest_snapshot_head(dir.path(), snapshots),
        findings: if level == CheckLevel::Content {
            let newest = snapshots.listed.first();
            let warning = newest.and_then(|meta| read_content(dir.path(), meta)?.warning());
            Vec::from_iter(warning)
        } else {
            snapshots::check_all(&directory, &snapshots.listed)
        },
    });
    match result {
        // The consistency checks report a file in place of the directory.
        Err(error) if error.source.kind() == io::ErrorKind::NotADirectory => Ok(Default::default()),
        result => result,
    }
}
