//! Reads copies of the servers' files, and waits for them to change.

use std::path::Path;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep};

use super::{CheckContext, CheckError, CheckResult, fail};
use crate::durable::temp_dir;
use crate::gate::Error;
use crate::gate::cluster::node_spec::STORAGE_DIR;
use crate::gate::state_copy::describe_finding;
use crate::payload::has_longer_layout;
use crate::report::{Finding, FindingId, Severity, with_sources};
use crate::state::{CheckLevel, Node, StateDir};
use crate::verify::verify;

/// The longest pause between two copies of a server's files while a check waits for them to change.
const MAX_COPY_INTERVAL: Duration = Duration::from_secs(1);

impl CheckContext<'_> {
    /// Waits until every running server has stored the last block.
    pub(super) async fn wait_for_replication(&mut self) -> CheckResult<()> {
        let ids = self.cluster.started_ids();
        try_join_all(ids.iter().map(|id| self.wait_for_last_block(id))).await?;
        self.record_replication();
        Ok(())
    }

    /// Records that every running server has stored the last block.
    pub(super) fn record_replication(&mut self) {
        if self.cluster.started_ids().len() == self.state.nodes.len() {
            self.last_replicated_block = self.last_block();
        }
    }

    /// Waits until server `id` has stored the last block, and returns the content of its files.
    pub(super) async fn wait_for_last_block(&self, id: &str) -> CheckResult<Node> {
        let number = self.last_block().map_or(0, |block| block.number);
        let failure = format!("did not store block {number}");
        self.wait_for_state(id, &failure, |node| self.has_last_block(node))
            .await
    }

    /// Returns whether the last committed block is a server's unsafe head.
    pub(super) fn has_last_block(&self, node: &Node) -> bool {
        let (Some(stored), Some(expected)) = (node.head, self.last_block()) else {
            return false;
        };
        // Real op-nodes keep producing blocks while the state is copied.
        let allows_newer = self.cluster.has_real_stack();
        stored.head == expected || (allows_newer && stored.head.number > expected.number)
    }

    /// Like [`Self::wait_for_state`], but first tries `node`, which is an earlier copy of the files.
    pub(super) async fn wait_for_later_state(
        &self,
        id: &str,
        node: Node,
        failure: &str,
        condition: impl Fn(&Node) -> bool,
    ) -> CheckResult<Node> {
        if condition(&node) {
            return Ok(node);
        }
        self.wait_for_state(id, failure, condition).await
    }

    /// Waits until the files of server `id` satisfy `condition`, and returns their content.
    /// `failure` says what the server has failed to do, as in "took no snapshot".
    async fn wait_for_state(
        &self,
        id: &str,
        failure: &str,
        condition: impl Fn(&Node) -> bool,
    ) -> CheckResult<Node> {
        let start = Instant::now();
        let node = self
            .poll(|| async {
                // A copy of a running server's files may be torn, so errors are retried.
                let node = self.read_server(id).await.ok().filter(&condition);
                if node.is_none() {
                    // Docker starts a process for each copy, which takes CPU time from the servers.
                    sleep(start.elapsed().min(MAX_COPY_INTERVAL)).await;
                }
                Ok(node)
            })
            .await?;
        if let Some(node) = node {
            return Ok(node);
        }

        let node = self.read_server(id).await?;
        if condition(&node) {
            return Ok(node);
        }
        if let Some(finding) = self.find_undecodable_entry(&node) {
            let reason = format!(
                "{id} stored an entry in an unknown format: {}",
                describe_finding(finding)
            );
            return Err(Error::UndecodableHead { reason }.into());
        }
        // A release that stores its state in another way looks like one that stores nothing.
        if let Some(finding) = self.find_verify_error(id).await? {
            return fail(describe_invalid_files(id, &finding, failure));
        }
        let mut reason = format!(
            "{id} {failure} within {} s, according to its files in {STORAGE_DIR}/{id}; it logged: {}",
            self.timeout_secs(),
            self.cluster.most_relevant_log_line(id).await?
        );
        if let Some(leader) = self.raft_leader().await?.filter(|leader| leader != id) {
            let log_line = self.cluster.most_relevant_log_line(&leader).await?;
            reason += &format!("; the leader {leader} logged: {log_line}");
        }
        fail(reason)
    }

    /// Returns the first error that `verify` reports for a fresh copy of the files of server `id`.
    async fn find_verify_error(&self, id: &str) -> CheckResult<Option<Finding>> {
        let root = temp_dir("gate")?;
        let directory = root.path().join(id);
        self.cluster.copy_out(id, &directory).await?;
        let release = self.target(self.release_of(id)).release();
        let report =
            verify(&directory, release, &()).or_else(|error| fail(with_sources(&error)))?;
        let mut findings = report.findings.into_iter();
        Ok(findings.find(|finding| finding.severity == Severity::Error))
    }

    /// Returns the finding about a new entry that may be the last block in another encoding.
    fn find_undecodable_entry<'n>(&self, node: &'n Node) -> Option<&'n Finding> {
        let ids = [FindingId::CommandNotAPayload];
        let was_in_state = self.state.warnings.iter().any(|old| old.is_any(&ids));
        if was_in_state || self.has_last_block(node) {
            return None;
        }
        node.findings.iter().find(|finding| finding.is_any(&ids))
    }

    /// Reads a copy of the files of server `id`.
    pub(super) async fn read_server(&self, id: &str) -> CheckResult<Node> {
        let root = temp_dir("gate")?;
        let directory = root.path().join(id);
        self.cluster.copy_out(id, &directory).await?;
        let node = read_state(&directory)?;
        if node
            .read_head_envelope()
            .is_some_and(|bytes| has_longer_layout(&bytes))
        {
            let reason = format!("{id} stored a block in an unknown format");
            return Err(Error::UndecodableHead { reason }.into());
        }
        Ok(node)
    }
}

/// Describes the error that `verify` reports for the files of server `id`. It can be the reason why
/// they seem to show the `failure`.
fn describe_invalid_files(id: &str, finding: &Finding, failure: &str) -> String {
    let reason = format!(
        "the files of {id} are not as upstream writes them, and verify reports {}",
        describe_finding(finding)
    );
    if finding.is(FindingId::UnsupportedStore) {
        return reason + "; gate cannot judge a release with another log store";
    }
    format!("{reason}; that may be why they show that {id} {failure}")
}

/// Reads a server's directory. An unreadable state fails the check.
pub(super) fn read_state(directory: &Path) -> CheckResult<Node> {
    Node::read(StateDir::new(directory), CheckLevel::Content, &mut |_| {}).map_err(|error| {
        CheckError::Failed(format!("the state is unreadable: {}", with_sources(&error)))
    })
}
