//! The hash by which `recover apply` detects that a server's state has changed since it was planned
//! for.

use crate::durable::Sha256;
use crate::raft::{Log, SnapshotMeta, codec};
use crate::state::Node;

/// A hash of a server's logical content, which does not depend on the page layout of its databases.
#[derive(Debug, Default, Clone)]
pub(crate) struct ContentHash(Sha256);

impl ContentHash {
    /// Hashes the next log entry.
    pub(crate) fn add_entry(&mut self, entry: &Log<'_>) {
        self.add_u64(entry.index.0);
        self.add_u64(entry.term.0);
        self.0.update([entry.kind.to_byte()]);
        self.add_bytes(entry.data.as_deref());
        self.add_bytes(entry.extensions.as_deref());
        self.0.update(entry.appended_at.seconds.to_be_bytes());
        self.0.update(entry.appended_at.nanos.to_be_bytes());
    }

    /// Hashes the stable store and the snapshot metadata, and returns the hexadecimal digest.
    pub(crate) fn finish(mut self, node: &Node) -> String {
        // A missing CurrentTerm is hashed as 0, because Raft writes that value back when it starts.
        self.add_u64(node.stable.term().0);
        let vote_term = node.stable.last_vote_term.map(|term| term.0.to_be_bytes());
        self.add_bytes(vote_term.as_ref().map(|bytes| &bytes[..]));
        self.add_bytes(node.stable.last_vote_cand.as_deref());

        for meta in &node.snapshots.listed {
            self.add_snapshot(meta);
        }
        self.0.finish()
    }

    fn add_snapshot(&mut self, meta: &SnapshotMeta) {
        let mut configuration = Vec::new();
        codec::encode_configuration(&meta.configuration, &mut configuration);

        self.add_bytes(Some(meta.id.as_bytes()));
        self.add_u64(meta.index.0);
        self.add_u64(meta.term.0);
        self.add_u64(meta.configuration_index.0);
        self.add_u64(meta.size);
        self.add_bytes(Some(&configuration));
        self.add_bytes(Some(&meta.crc));
    }

    /// Hashes a value with its length. The length `u64::MAX` distinguishes a missing value from an
    /// empty one.
    fn add_bytes(&mut self, bytes: Option<&[u8]>) {
        self.add_u64(bytes.map_or(u64::MAX, |bytes| bytes.len() as u64));
        self.0.update(bytes.unwrap_or_default());
    }

    fn add_u64(&mut self, value: u64) {
        self.0.update(value.to_be_bytes());
    }
}
