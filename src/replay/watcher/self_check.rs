//! Checks that the watcher could do the work of a stall, without doing any of it.
//!
//! A check reads only the last 128 blocks of the log, and normally sends only requests that the
//! programs answer from memory. If a follower's op-node cannot be queried directly, the watcher
//! tests whether that follower hides errors, normally every 10 minutes.

use std::io;
use std::path::Path;

use super::event::error_chain;
use crate::durable::{self, IoError};
use crate::payload::Block;
use crate::raft::Index;
use crate::replay::decision::{find_doubt, find_intervention, find_unseen_member};
use crate::replay::history::History;
use crate::replay::situation::find_newer_format;
use crate::replay::size_limit::find_large_block;
use crate::replay::{Obstacle, Replay, SizeLimit};
use crate::state::entries::log_tail::tail_start;
use crate::state::raft_chain::{self, BlockReader, RaftChain};
use crate::state::watcher::saved_blocks::{Amount, COPY_LIMIT, SavedBlocks, UNFLUSHED_BLOCKS};
use crate::state::watcher::watcher_record::{Protection, Reason};
use crate::status::observe::{Rehearsal, Survey};

/// The id of the one reason that does not keep the watcher from attempting a replay.
pub(super) const WRONG_HASH_ID: &str = "head_hash_mismatch";
/// The least space that a file takes on a volume.
const MIN_FILE_LEN: u64 = 4096;

pub(super) struct SelfCheck<'a> {
    replay: &'a Replay,
    saved_dir: &'a Path,
    rehearsal: Rehearsal,
    /// The result of the latest rehearsal.
    cluster: Survey,
    /// Whether the last read of the entire log has failed. Its end may be readable all the same.
    pub has_read_failed: bool,
}

/// The end of a log.
struct LogEnd {
    chain: Option<RaftChain>,
    /// The length of the latest block, or 0 if there is none.
    block_len: u64,
    /// Whether that block fails its hash check. After a hard fork, this tool may lack the new rule,
    /// or op-conductor may have dropped the new fields.
    has_wrong_hash: bool,
    /// The number of a block that a client can still lose, and that op-node would not take back.
    large_block: Option<u64>,
}

impl<'a> SelfCheck<'a> {
    /// Creates the check, and makes its first survey of the cluster.
    pub(super) fn new(replay: &'a Replay, saved_dir: &'a Path) -> SelfCheck<'a> {
        let mut rehearsal = Rehearsal::default();
        SelfCheck {
            replay,
            saved_dir,
            cluster: rehearsal.survey(&replay.cluster.access()),
            rehearsal,
            has_read_failed: false,
        }
    }

    /// Returns the reason why the cluster would keep the watcher from posting, if there is one.
    pub(super) fn cluster_doubt(&self) -> Option<Obstacle> {
        find_doubt(&self.cluster)
    }

    pub(super) fn repeat_survey(&mut self) {
        self.cluster = self.rehearsal.survey(&self.replay.cluster.access());
    }

    /// Runs all checks on the latest survey, except that of writing, which the record itself proves.
    pub(super) fn run(&mut self) -> Protection {
        // The client is asked before the log is read, so that the log cannot seem to be behind.
        let client_head = self.replay.node.client_head();
        let client_number = client_head.as_ref().map_or(0, |head| head.number);
        let end = match self.check_saving(client_number) {
            Ok(end) => end,
            Err(reason) => return Protection::CannotSave(reason),
        };
        let history = match History::read(self.saved_dir) {
            Ok(history) => history,
            Err(error) => {
                let hint = "give the file to the watcher's user, and restart the watcher";
                let reason = Reason::new("history_unreadable", error_chain(&error), hint);
                return Protection::SavesOnly(reason);
            }
        };
        let obstacle = end
            .chain
            .as_ref()
            .and_then(find_newer_format)
            .or(client_head.err())
            .or_else(|| self.replay.node.op_node_state().err())
            .or_else(|| self.cluster_doubt())
            .or_else(|| history?.stand_down_obstacle())
            .or(end.large_block.map(|number| Obstacle::BlockTooLarge {
                number,
                limit: SizeLimit::OpNode,
            }));
        match obstacle {
            Some(obstacle) => Protection::SavesOnly(self.describe(&obstacle)),
            None if end.has_wrong_hash => Protection::SavesOnly(Reason::new(
                WRONG_HASH_ID,
                "the latest block in the Raft log does not match its hash, so op-node may reject it",
                "after a hard fork, upgrade op-conductor and op-conductor-init. Otherwise run `verify`",
            )),
            None => Protection::Protected,
        }
    }

    /// Checks that the latest blocks can be read and would fit.
    fn check_saving(&mut self, client_number: u64) -> Result<LogEnd, Reason> {
        let end = self.read_log_end().map_err(|error| {
            if durable::is_volume_failure(&error) {
                return Reason::volume_failed(error_chain(&error));
            }
            let hint = "run the watcher as op-conductor's user, on <raft.storage.dir>/<server id>. \
                        If the log is corrupt, run `verify`";
            match error {
                raft_chain::Error::UnknownHead => self.describe(&Obstacle::NewerFormat),
                _ => Reason::new("log_unreadable", error_chain(&error), hint),
            }
        })?;
        self.has_read_failed = false;

        // The log of a standby site or of a stopped server is expected to get no blocks.
        let should_grow = find_intervention(&self.cluster).is_none()
            && find_unseen_member(&self.cluster) != Some(Obstacle::MembersUnknown);
        let log_number = end.chain.as_ref().map_or(0, |chain| chain.head.number);
        if should_grow && client_number.saturating_sub(log_number) > UNFLUSHED_BLOCKS {
            let dir = self.replay.server_dir.display();
            return Err(Reason::new(
                "log_behind",
                format!("the Raft log in {dir} is far behind the execution client"),
                "check that op-conductor uses this directory, and has contact with the leader",
            ));
        }
        check_capacity(self.saved_dir, end.block_len)?;
        Ok(end)
    }

    fn read_log_end(&self) -> Result<LogEnd, raft_chain::Error> {
        let dir = &self.replay.server_dir;
        let tail = tail_start(dir)?;
        let start = if self.has_read_failed { Index(0) } else { tail };
        let chain = RaftChain::read(dir, start)?;
        let mut head = None;
        if let Some(chain) = &chain {
            let trace = chain.trace(chain.head.number, Amount::UNLIMITED)?;
            head = BlockReader::new(chain, trace).next_block()?;
        }
        Ok(LogEnd {
            chain,
            block_len: head.as_ref().map_or(0, |head| head.bytes.len() as u64),
            has_wrong_hash: head.is_some_and(|head| {
                Block::decode(&head.bytes)
                    .and_then(Block::check_hash)
                    .is_err()
            }),
            large_block: find_large_block(dir, Index(tail.0.saturating_sub(UNFLUSHED_BLOCKS)))?,
        })
    }

    /// Describes `obstacle`, together with the addresses that were tried.
    pub(super) fn describe(&self, obstacle: &Obstacle) -> Reason {
        let mut message = obstacle.to_string();
        let addresses = self.tried_addresses(obstacle);
        if !addresses.is_empty() {
            message += &format!(" (tried {})", addresses.join(", "));
        }
        Reason::new(obstacle.id(), message, obstacle.hint())
    }

    fn tried_addresses(&self, obstacle: &Obstacle) -> Vec<String> {
        let node = &self.replay.node;
        let servers = self.cluster.servers.iter();
        match obstacle {
            Obstacle::ClientDown(_) => vec![node.client_address().to_string()],
            Obstacle::OpNodeDown(_) | Obstacle::AdminApiMissing => {
                vec![node.op_node_address().to_string()]
            }
            Obstacle::MembersUnknown => servers.map(|server| server.address.clone()).collect(),
            Obstacle::MemberUnreachable { server: name } => servers
                .filter(|server| server.name == *name)
                .map(|server| server.address.clone())
                .collect(),
            Obstacle::OpNodeUnknown { server: name } => servers
                .filter(|server| server.name == *name)
                .flat_map(|server| server.op_node_address.iter().chain([&server.address]))
                .cloned()
                .collect(),
            _ => Vec::new(),
        }
    }
}

/// Checks that `dir` and its volume have room for the blocks that a client can lose, if they are
/// as long as the latest one.
fn check_capacity(dir: &Path, block_len: u64) -> Result<(), Reason> {
    let saved = SavedBlocks::read(dir).map_err(|error| unwritable(&error))?;
    if !saved.has_room_for(block_len) {
        return Err(Reason::new(
            "directory_full",
            format!(
                "{} is full of blocks that the execution client may lack",
                dir.display()
            ),
            "start the execution client, and let it catch up",
        ));
    }
    let free_len =
        free_space(dir).map_err(|error| unwritable(&IoError::context("writing to", dir)(error)))?;
    check_free_space(dir, free_len, block_len)
}

fn check_free_space(dir: &Path, free_len: u64, block_len: u64) -> Result<(), Reason> {
    let needed_len = block_len.max(MIN_FILE_LEN).saturating_mul(UNFLUSHED_BLOCKS);
    if free_len < needed_len.min(COPY_LIMIT.len) {
        return Err(Reason::new(
            "disk_full",
            format!(
                "the volume of {} has no room for {UNFLUSHED_BLOCKS} blocks",
                dir.display()
            ),
            "free some space, or enlarge the volume",
        ));
    }
    Ok(())
}

/// Creates `dir` if it is missing, and returns the number of bytes that can be written to it.
fn free_space(dir: &Path) -> io::Result<u64> {
    std::fs::create_dir_all(dir)?;
    Ok(durable::free_space(dir)?)
}

/// Returns the reason for an error in the watcher's own directory.
pub(super) fn unwritable(error: &IoError) -> Reason {
    let hint = "create the directory for the watcher's user on a writable volume with free space, \
                or name another one in --saved-blocks";
    Reason::new("directory_unwritable", error_chain(error), hint)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replay::L2Node;
    use crate::replay::node::tests::MockReplay;
    use crate::replay::tests::power_failure;
    use crate::rpc::RpcAddress;
    use crate::status::observation::NoResponse;

    #[test]
    fn volume_is_full_without_room_for_the_blocks_that_a_client_can_lose() {
        let dir = Path::new("saved");
        for (block_len, needed_len) in [(0, 512 << 10), (1 << 20, 128 << 20), (u64::MAX, 256 << 20)]
        {
            assert_eq!(check_free_space(dir, needed_len, block_len), Ok(()));
            let reason = check_free_space(dir, needed_len - 1, block_len).unwrap_err();
            assert_eq!(reason.id(), "disk_full");
        }
    }

    #[test]
    fn block_that_exceeds_the_capacity_of_the_directory_cannot_be_saved() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(check_capacity(&dir.path().join("new"), 1000), Ok(()));
        let reason = check_capacity(dir.path(), 3 * COPY_LIMIT.len).unwrap_err();
        assert_eq!(reason.id(), "directory_full");
    }

    #[test]
    fn log_of_an_active_cluster_may_lag_by_the_blocks_that_a_client_can_lose() {
        let mock = MockReplay::new(&[9], &[9]);
        let dir = tempfile::tempdir().unwrap();
        let mut check = SelfCheck::new(&mock.replay, dir.path());
        let active = power_failure().cluster;
        let mut paused = active.clone();
        paused.servers[0].is_paused = true;
        for (cluster, lag, expected) in [
            (active.clone(), UNFLUSHED_BLOCKS, None),
            (active, UNFLUSHED_BLOCKS + 1, Some("log_behind")),
            (paused, UNFLUSHED_BLOCKS + 1, None),
            (Survey::default(), UNFLUSHED_BLOCKS + 1, None),
        ] {
            check.cluster = cluster;
            let reason = check.check_saving(9 + lag).err();
            assert_eq!(reason.as_ref().map(Reason::id), expected);
        }
    }

    #[test]
    fn reason_names_the_addresses_that_were_tried_and_the_flag_that_helps() {
        let mut mock = MockReplay::new(&[9], &[9]);
        // Nothing is sent to these addresses.
        mock.replay.node =
            L2Node::new(RpcAddress::new("node", 1), RpcAddress::new("geth", 2), None);
        let mut check = SelfCheck::new(&mock.replay, Path::new("saved"));
        check.cluster = power_failure().cluster;
        for server in &mut check.cluster.servers {
            server.address = format!("{}:3", server.name);
            server.op_node_address = Some(format!("{}:4", server.name));
        }
        let client_down = Obstacle::ClientDown(NoResponse::Timeout);
        let op_node_down = Obstacle::OpNodeDown(NoResponse::Timeout);
        let unreachable = Obstacle::MemberUnreachable { server: "b".into() };
        let unknown = Obstacle::OpNodeUnknown { server: "b".into() };
        for (obstacle, addresses, flag) in [
            (client_down, "geth:2", "--execution-rpc"),
            (op_node_down, "node:1", "--node-rpc"),
            (Obstacle::AdminApiMissing, "node:1", "--rpc.enable-admin"),
            (Obstacle::MembersUnknown, "a:3 b:3 c:3", "--conductor-rpc"),
            (unreachable, "b:3", "--members"),
            (unknown, "b:4 b:3", "--members"),
            (Obstacle::OperatorTookOver, "", "--watch"),
        ] {
            assert_eq!(check.tried_addresses(&obstacle).join(" "), addresses);
            assert!(check.describe(&obstacle).hint.contains(flag), "{obstacle}");
        }
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn volume_that_reports_no_size_is_not_full() {
        assert_eq!(free_space(Path::new("/proc")).unwrap(), u64::MAX);
    }
}
