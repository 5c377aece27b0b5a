//! Reads the blocks of a server whose state is about to be replaced, even if it is corrupt.

use std::path::Path;

use crate::durable::{Presence, presence};
use crate::payload::{Ancestry, Head};
use crate::raft::{Index, LogType, Term};
use crate::report::with_sources;
use crate::state::block_scan::{may_hide_blocks, scan_blocks};
use crate::state::dir::LOG_FILE;
use crate::state::entries::block_head;
use crate::state::{self, CheckLevel, Node, has_state, heads_of_snapshots};

/// The state of one server before it is replaced.
#[derive(Default)]
pub(crate) struct CurrentServer {
    /// The name of the server's directory.
    pub(crate) name: String,
    /// The state as far as it can be read.
    pub(crate) node: Option<Node>,
    /// The reason why the state cannot be read completely. Missing state is not unreadable.
    pub(crate) unreadable_reason: Option<String>,
    /// The highest block and the last block. They differ after a reorg.
    pub(crate) tips: Vec<ChainTip>,
    /// The last entry that a leader appended and that carries data, or the snapshot that covers it.
    pub(crate) last_data_entry: Option<(Index, Term)>,
    /// Whether the directory was found beside the replaced ones, and was not named by the user.
    pub(crate) is_sibling: bool,
}

/// A block at which a server's chain ends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ChainTip {
    pub(crate) block: Head,
    /// The index of its entry, or `None` if the block was found by searching corrupt state.
    pub(crate) index: Option<Index>,
}

impl CurrentServer {
    /// Reads the server `name` from `directory`, and adds its blocks to `ancestry`.
    pub(crate) fn read(
        directory: &Path,
        name: &str,
        ancestry: &mut Ancestry,
    ) -> Result<CurrentServer, state::Error> {
        let mut server = CurrentServer {
            name: name.to_owned(),
            ..CurrentServer::default()
        };
        if presence(directory)? != Presence::Directory || !has_state(directory)? {
            return Ok(server);
        }

        let mut last = None;
        let mut last_data_entry = None;
        let result = Node::read(directory, CheckLevel::Content, &mut |entry| {
            let Some(entry) = entry else { return };
            // A new leader appends a no-op, and op-conductor adds a barrier before it sequences.
            // (op-conductor consensus/raft.go LatestUnsafePayload)
            let has_data = !matches!(entry.kind, LogType::Noop | LogType::Barrier);
            if has_data && !entry.appended_at.is_zero() {
                last_data_entry = Some((entry.index, entry.term));
            }
            if let Some(block) = block_head(entry) {
                ancestry.insert(&block);
                last = Some(ChainTip {
                    block,
                    index: Some(entry.index),
                });
            }
        });
        match result {
            Ok(mut node) => {
                // The directory that was read may have another name than the server.
                name.clone_into(&mut node.id);
                server.tips.extend(node.head.map(|stored| ChainTip {
                    block: stored.head,
                    index: Some(Index(stored.index)),
                }));
                // Raft never applies the entries that a snapshot covers. They are evidence only if
                // the snapshot has lost its block.
                let snapshot_index = node.snapshots.listed.first().map(|meta| meta.index);
                server
                    .tips
                    .extend(last.filter(|tip| tip.index > snapshot_index || node.head.is_none()));
                server.tips.dedup_by_key(|tip| tip.block);
                let snapshot = node.snapshots.listed.first();
                let snapshot = snapshot.filter(|meta| !meta.is_from_recovery());
                server.last_data_entry =
                    last_data_entry.max(snapshot.map(|meta| (meta.index, meta.term)));
                if !node.is_readable() {
                    server.unreadable_reason = Some(describe_unreadable(&node).to_owned());
                }
                server.node = Some(node);
            }
            Err(error) => server.unreadable_reason = Some(with_sources(&error)),
        }
        if server.node.as_ref().is_none_or(may_hide_blocks) {
            server.add_hidden_tip(directory, ancestry);
        }
        Ok(server)
    }

    /// Searches corrupt state for a block above the known tips. Lower blocks are no tips, because
    /// free pages still hold entries that Raft has deleted.
    fn add_hidden_tip(&mut self, directory: &Path, ancestry: &mut Ancestry) {
        let mut blocks = scan_blocks(&directory.join(LOG_FILE));
        // If the snapshots cannot be listed, the server is already reported as unreadable.
        let snapshots = heads_of_snapshots(directory).unwrap_or_default();
        blocks.extend(snapshots.iter().map(|stored| stored.head));
        for block in &blocks {
            ancestry.insert(block);
        }
        if let Some(block) = blocks.into_iter().max_by_key(|block| block.number)
            && self.tips.iter().all(|tip| tip.block.number < block.number)
        {
            self.tips.push(ChainTip { block, index: None });
        }
    }

    /// Returns whether the state has blocks in an unknown format.
    pub(crate) fn has_unknown_head(&self) -> bool {
        self.node.as_ref().is_some_and(Node::has_unknown_head)
    }

    /// Returns the state if it exists and was read completely.
    pub(crate) fn readable(&self) -> Option<&Node> {
        match self.unreadable_reason {
            Some(_) => None,
            None => self.node.as_ref(),
        }
    }
}

/// Returns why the state of `node` was read only in part.
fn describe_unreadable(node: &Node) -> &'static str {
    if node.log_store.file_len.is_none() || node.stable_store.file_len.is_none() {
        "a database is missing"
    } else {
        "a database cannot be read completely"
    }
}
