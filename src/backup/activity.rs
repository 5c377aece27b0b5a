//! Recognizes a backup of state that no op-conductor is adding blocks to.
//!
//! A scheduled job that keeps the old path of a moved storage directory makes valid backups of the
//! same blocks forever. The files of a halted chain look the same, so neither case is an error.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::state::Node;

/// The age above which a server's latest block is reported.
const MAX_HEAD_AGE_SECS: u64 = 24 * 60 * 60;

/// Whether the servers in a backup were receiving blocks.
#[derive(Debug)]
pub(crate) enum StateActivity {
    /// No server has ever run.
    Unused,
    /// The servers with these ids have run, but their latest block is more than a day old.
    Stale(Vec<String>),
    Current,
}

impl StateActivity {
    /// Classifies the `servers` of a backup that was started at `created`.
    pub(super) fn new(servers: &[Node], created: Timestamp) -> StateActivity {
        if !servers.iter().any(Node::has_been_used) {
            return StateActivity::Unused;
        }
        let created_secs = u64::try_from(created.as_second()).unwrap_or(0);
        let mut stale_ids = Vec::new();
        for server in servers {
            if server.has_been_used()
                && let Some(stored) = server.known_head()
                && created_secs.saturating_sub(stored.head.timestamp) > MAX_HEAD_AGE_SECS
            {
                stale_ids.push(server.id.clone());
            }
        }
        if stale_ids.is_empty() {
            StateActivity::Current
        } else {
            StateActivity::Stale(stale_ids)
        }
    }
}

/// Returns the times that a manifest records for `servers`.
pub(super) fn head_timestamps(servers: &[Node]) -> BTreeMap<String, u64> {
    servers
        .iter()
        .filter_map(|server| Some((server.id.clone(), server.known_head()?.head.timestamp)))
        .collect()
}
