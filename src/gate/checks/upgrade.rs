//! The `upgrade-N` and `rollback-N` checks. Servers are replaced one at a time, with the leader
//! last.

use super::{CheckContext, CheckResult, ClusterPurpose, SavedState, Side};
use crate::durable::temp_dir;
use crate::gate::settings::Phase;

impl CheckContext<'_> {
    pub(super) async fn check_upgrade(&mut self) -> CheckResult {
        self.replace_next_server(Side::New).await
    }

    pub(super) async fn check_rollback(&mut self) -> CheckResult {
        self.replace_next_server(Side::Old).await
    }

    /// Replaces the next server with the release of `side`, and checks that the cluster still commits
    /// blocks.
    pub(super) async fn replace_next_server(&mut self, side: Side) -> CheckResult {
        if side == Side::New && self.upgraded.is_empty() {
            self.observe_old_release().await?;
        }
        if self.is_first_step(side) {
            self.replaced.clear();
        }
        let leader = self.wait_for_leader().await?;
        let id = self.next_server_to_replace(side, &leader);
        let mut step = String::new();
        if id == leader && self.state.present_voter_count() > 1 {
            step = self.transfer_leadership(&id).await? + ", ";
        }

        let shutdown_note = self.stop_server(&id).await?;
        let saved = SavedState {
            id: id.clone(),
            state_root: temp_dir("gate")?,
        };
        self.cluster.remove_stopped(&id, &saved.state_dir()).await?;
        // In the cluster, the new release never gets the settings that the checks override.
        let has_overrides = !self
            .new_program
            .settings
            .overridden(Phase::Checks)
            .is_empty();
        if self.upgraded.is_empty() && has_overrides && self.purpose == ClusterPurpose::General {
            self.check_isolated_load(side, std::slice::from_ref(&saved))
                .await?;
        }
        match side {
            Side::New => self.upgraded.insert(id.clone()),
            Side::Old => self.upgraded.remove(&id),
        };
        self.start_servers(std::slice::from_ref(&id), saved.state_root.path())
            .await?;
        self.replaced.push(saved);
        step += &format!("{id} now runs {}", self.target(side));

        let block = self
            .converge_and_verify()
            .await
            .map_err(|error| error.after(&step))?;
        Ok(format!(
            "{step}, block {block} on all servers{shutdown_note}"
        ))
    }

    /// Returns whether no server runs the release of `side` yet.
    fn is_first_step(&self, side: Side) -> bool {
        let nodes = &self.state.nodes;
        nodes.iter().all(|id| self.release_of(id) != side)
    }

    /// Returns the next server that does not yet run the release of `side`.
    ///
    /// The leader comes last. A voter comes first and the nonvoters follow it, so that both
    /// releases have a voter whenever the mixed cluster is tested.
    fn next_server_to_replace(&self, side: Side, leader: &str) -> String {
        let is_first = self.is_first_step(side);
        self.state
            .nodes
            .iter()
            .filter(|id| self.release_of(id) != side && *id != leader)
            .min_by_key(|id| self.is_voter(id) != is_first)
            .map_or(leader, String::as_str)
            .to_owned()
    }

    /// Waits until the cluster has converged and `verify` finds no error, and returns the number of
    /// the last block.
    async fn converge_and_verify(&mut self) -> CheckResult<u64> {
        let number = self.converge().await?.number;
        // A copy of a running server's files may be torn.
        let verified = self
            .poll(|| async { Ok(self.verify_cluster_state().await.ok()) })
            .await?;
        if verified.is_none() {
            // Polling ignores failures, so the verification is repeated to obtain the reason.
            self.verify_cluster_state().await?;
        }
        Ok(number)
    }
}
