//! Replaces a large state with a small one, once every release has opened it.
//!
//! The checks read the servers' files after every event, which takes many seconds for the log of a
//! production cluster. A snapshot would not help, because a bolt file never shrinks.

use super::{CheckContext, CheckResult, Job, SavedState, Side};
use crate::durable::{IoError, temp_dir};
use crate::gate::StateCopy;
use crate::raft::LOG_FILE;

/// The size of a server's log file from which the state is replaced.
const LARGE_LOG_LEN: u64 = 64 << 20;

impl CheckContext<'_> {
    /// Restarts the servers on a new state with the same members and the last block, if the state is
    /// large and the first block has been committed on it.
    pub(super) async fn replace_large_state(&mut self) -> CheckResult<()> {
        let Some(envelope) = &self.last_committed_envelope else {
            return Ok(());
        };
        if self.has_replaced_state || self.cluster.has_real_stack() || !has_large_state(self.state)
        {
            return Ok(());
        }
        // `generate` refuses some members that Raft accepts. Their checks are then only slower.
        let leader = &self.state.candidates.first().cloned().unwrap_or_default();
        let Ok(small_state) = self.state.regenerate_with_head(leader, envelope) else {
            return Ok(());
        };

        self.check_large_state()
            .await
            .map_err(|error| error.after("a block was committed on the original state"))?;
        self.has_replaced_state = true;
        self.cluster.restart_stubs().await?;
        self.start_servers(&self.state.nodes, small_state.root.path())
            .await?;
        self.expect_recovery("all servers restarted on a state with only the last block")
            .await?;
        Ok(())
    }

    /// Removes the servers, and checks the state that they leave. In an upgrade, the new release must
    /// also load it.
    async fn check_large_state(&mut self) -> CheckResult<()> {
        self.stop_cluster().await?;
        let root = temp_dir("gate")?;
        self.cluster.remove_all_stopped(root.path()).await?;
        self.verify_directory(root.path())?;
        if !matches!(self.job, Job::Upgrade(_)) {
            return Ok(());
        }

        let mut servers = Vec::new();
        for id in &self.state.nodes {
            let server = SavedState {
                id: id.clone(),
                state_root: temp_dir("gate")?,
            };
            let source = root.path().join(id);
            std::fs::rename(&source, server.state_dir())
                .map_err(IoError::context("moving", &source))?;
            servers.push(server);
        }
        self.check_isolated_load(Side::New, &servers).await
    }
}

/// Returns whether the state is so large that each copy of it takes noticeable time.
pub(in crate::gate) fn has_large_state(state: &StateCopy) -> bool {
    state.nodes.iter().any(|id| {
        let log = state.directory(id).join(LOG_FILE);
        log.metadata()
            .is_ok_and(|metadata| metadata.len() >= LARGE_LOG_LEN)
    })
}
