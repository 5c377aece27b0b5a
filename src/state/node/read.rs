//! The directory of one server, read as it is: what raft would start from.
//!
//! No lock is taken or waited for and nothing is created. A database that changes while it is read
//! is read again.

use std::io;

use super::consistency::check;
use crate::durable::IoError;
use crate::raft::Log;
use crate::report::{Finding, FindingId};
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::log_store::read_log;
use crate::state::snapshots::{self, Snapshots, head_of_snapshot};
use crate::state::store::read_stable;
use crate::state::{Depth, Error, Node, OtherStore, StateDir};

/// Whether something else than a file is in its place; what the system itself says has a number.
pub(crate) fn is_no_file(error: &IoError) -> bool {
    error.source.kind() == io::ErrorKind::InvalidInput && error.source.raw_os_error().is_none()
}

impl Node {
    /// A server of which a file can't be opened or read, because of `error`: nothing is known of
    /// it.
    pub(crate) fn closed(dir: &StateDir, error: &IoError) -> Node {
        if is_no_file(error) {
            let message = "the path is a directory or a special file instead of a regular file, so op-conductor cannot start";
            let hint = "remove the path and put the database file back. Docker creates a directory when the source of a file mount is missing";
            let finding = Finding::error(FindingId::NotARegularFile, message).hint(hint);
            let name = error.path.file_name().unwrap_or_default().to_string_lossy();
            return Node::unknown(dir, finding.in_file(&name));
        }
        let message = format!("cannot read {}: {}", error.path.display(), error.source);
        let hint = "run the command as a user who can read the file. If the disk is failing, avoid unnecessary reads";
        Node::unknown(
            dir,
            Finding::error(FindingId::FileUnreadable, message).hint(hint),
        )
    }

    /// A server whose log is in `store`: what raft-log.db and raft-stable.db have is from before,
    /// and says nothing of it.
    pub(crate) fn elsewhere(dir: &StateDir, store: &OtherStore) -> Node {
        let name = store.path.file_name().unwrap_or_default().to_string_lossy();
        let stale = match (dir.log_path().exists(), store.is_newer(dir.path())) {
            (true, true) => ". The older raft-log.db was not checked",
            (true, false) => {
                ". It is unclear which log is in use, because raft-log.db was modified at about the same time. raft-log.db was not checked"
            }
            (false, _) => "",
        };
        let message = format!(
            "the server's log is in a store that upstream op-conductor cannot read ({}){stale}",
            store.writer
        );
        let hint = "contact the maintainers of the op-conductor fork that writes this store, and do not start any other op-conductor on this directory";
        Node::unknown(
            dir,
            Finding::error(FindingId::UnsupportedStore, message)
                .in_file(&name)
                .hint(hint),
        )
    }

    /// A server of which only this is known.
    fn unknown(dir: &StateDir, finding: Finding) -> Node {
        let findings = vec![finding.in_node(dir.id())];
        Node {
            id: dir.id().to_owned(),
            path: dir.path().to_owned(),
            findings,
            ..Node::default()
        }
    }

    /// Reads the directory `dir`, a [`StateDir`] or its path; `each` sees every entry of the log
    /// that can be decoded, in order.
    ///
    /// If the log changes during the read, `each` is called with [`None`] and then for all entries
    /// again.
    pub fn read(
        dir: impl Into<StateDir>,
        depth: Depth,
        each: &mut dyn FnMut(Option<&Log<'_>>),
    ) -> Result<Node, Error> {
        let dir = dir.into();
        let path = dir.path();
        // The log comes first: raft makes a snapshot before it cuts off what that has. The stable
        // store comes last: raft raises its term before it appends an entry of that term.
        let log = read_log(&dir.log_path(), depth, each)?;
        let snapshots = match snapshots::list(&dir.snapshots_path()) {
            // A file in their place is a finding.
            Err(error) if error.source.kind() == io::ErrorKind::NotADirectory => {
                Snapshots::default()
            }
            snapshots => snapshots?,
        };
        let (stable_store, stable, of_stable) = read_stable(&dir.stable_path(), depth)?;
        let head = log
            .head
            .into_iter()
            .chain(head_of_snapshot(path, &snapshots));
        let findings = log
            .findings
            .into_iter()
            .map(|finding| finding.in_file(LOG_FILE));
        let mut node = Node {
            id: dir.id().to_owned(),
            path: path.to_owned(),
            log_store: log.store,
            stable_store,
            log: log.summary,
            stable,
            head: head.max_by_key(|stored| stored.head.number),
            payload_versions: log.payload_versions,
            snapshots,
            findings: findings
                .chain(
                    of_stable
                        .into_iter()
                        .map(|finding| finding.in_file(STABLE_FILE)),
                )
                .collect(),
        };
        check(&mut node, depth != Depth::Content);
        Ok(node)
    }

    /// Reads the directory `dir` alone.
    pub fn look(dir: &StateDir, depth: Depth) -> Result<Node, Error> {
        Node::read(dir, depth, &mut |_| {})
    }
}
