//! The next step if the old op-node does not follow a new sequencer that was left active.
//!
//! Either the old op-node lags, or no node accepts the new sequencer's blocks. The two op-nodes
//! cannot show which is the case, so the operator decides.

use serde_json::json;

use super::ManualCalls;
use super::nodes::Block;
use crate::text::one_line;

/// The servers with which an operator returns sequencing to the old op-node. All URLs are redacted.
pub(super) struct WayBack<'a> {
    pub(super) from: &'a str,
    /// The unsafe head of the old op-node.
    pub(super) head: Block,
    pub(super) to: &'a str,
    pub(super) old_conductors: Vec<&'a str>,
    pub(super) new_conductors: Vec<&'a str>,
}

impl WayBack<'_> {
    /// Returns the instructions for both cases, with the commands and their condition.
    pub(super) fn hint(&self, calls: ManualCalls<'_>) -> String {
        let no_params = json!([]);
        let mut commands = Vec::new();
        for url in &self.new_conductors {
            commands.push(calls.command(url, "conductor_pause", &no_params));
        }
        commands.push(calls.command(self.to, "admin_stopSequencer", &no_params));
        commands.push(calls.command(self.from, "admin_startSequencer", &json!([self.head.hash])));
        for url in &self.old_conductors {
            commands.push(calls.command(url, "conductor_resume", &no_params));
        }

        let from = one_line(self.from);
        let to = one_line(self.to);
        let number = self.head.number;
        format!(
            "check the unsafe head of another node of the chain. If that node receives the blocks \
             of {to}, keep that sequencer. Wait until {from} has caught up, check that --from and \
             --to are not swapped, and run `handover` again.\n\
             Go back to {from} only if it is still at block {number}, and no node other than {to} \
             has a later block. This discards every block that only {to} has. Make sure that no \
             op-conductor restarts that sequencer, and run each command only if the previous one \
             has returned no error. Then shut down {to} at once, because it may still publish the \
             discarded blocks. If the start fails, run `handover` again:\n{}",
            commands.join("\n")
        )
    }
}
