//! A fixture that applies a recovery plan, runs real Raft on the result, and checks how the cluster
//! behaves.

use std::path::{Path, PathBuf};

use op_conductor_init::payload::Envelope;
use op_conductor_init::recover::PlanFile;

use super::apply_plan;
use crate::common::hex;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::program;
use crate::loopback_node::{
    COMMIT_TIMEOUT, Campaign, LoopbackNode, WAIT_TIMEOUT, eventually, wait_for,
};

/// A member to which the plan was not applied, so that it starts on its old state.
#[derive(Debug)]
pub(super) struct StaleMember {
    pub(super) id: String,
    /// The parent of the member's old directory.
    pub(super) state_dir: PathBuf,
}

struct Member {
    node: LoopbackNode,
    /// The parent of the member's directory.
    state_dir: PathBuf,
}

/// The running members of a recovery plan.
pub(super) struct RecoveredCluster<'a> {
    /// Identifies the case in failure messages.
    label: String,
    plan: &'a PlanFile,
    plan_path: PathBuf,
    raft_version: &'static str,
    members: Vec<Member>,
    stale_member_id: Option<String>,
}

impl<'a> RecoveredCluster<'a> {
    /// Applies `plan` below `work_dir`, and starts all of its members.
    pub(super) fn start(
        label: String,
        plan: &'a PlanFile,
        work_dir: &Path,
        raft_version: &'static str,
        stale_member: Option<StaleMember>,
    ) -> RecoveredCluster<'a> {
        let recovered_dir = work_dir.join("recovered");
        let events_dir = work_dir.join("events");
        let plan_path = work_dir.join("plan.json");
        apply_plan(plan, &recovered_dir);
        std::fs::create_dir(&events_dir).unwrap();
        std::fs::write(&plan_path, plan.encode()).unwrap();

        let mut members = Vec::new();
        for server in &plan.cluster().unwrap().configuration().servers {
            let mut node = LoopbackNode::new(&server.id, &events_dir);
            node.raft_address.clone_from(&server.address);
            let state_dir = match &stale_member {
                Some(stale) if stale.id == server.id => stale.state_dir.clone(),
                _ => recovered_dir.clone(),
            };
            members.push(Member { node, state_dir });
        }

        let mut cluster = RecoveredCluster {
            label,
            plan,
            plan_path,
            raft_version,
            members,
            stale_member_id: stale_member.map(|stale| stale.id),
        };
        cluster.start_all();
        cluster
    }

    fn start_all(&mut self) {
        for member in &mut self.members {
            member.node.start(self.raft_version, &member.state_dir);
        }
    }

    fn nodes(&self) -> impl Iterator<Item = &LoopbackNode> {
        self.members.iter().map(|member| &member.node)
    }

    fn leader(&self) -> Option<&LoopbackNode> {
        self.nodes().find(|node| node.is_leader())
    }

    /// Panics with `reason` and the history of elections.
    fn fail(&self, reason: &str) -> ! {
        panic!("{}: {reason}: {:?}", self.label, self.campaigns())
    }

    /// Returns the campaigns of all members in chronological order.
    fn campaigns(&self) -> Vec<Campaign> {
        let mut campaigns: Vec<_> = self.nodes().flat_map(LoopbackNode::campaigns).collect();
        campaigns.sort();
        campaigns
    }

    /// Returns the campaigns up to and including the first one that was won, if there is one.
    fn first_election(&self) -> Option<Vec<Campaign>> {
        let mut campaigns = self.campaigns();
        let first_win = campaigns
            .iter()
            .position(|campaign| campaign.state == "leader")?;
        campaigns.truncate(first_win + 1);
        Some(campaigns)
    }

    /// Asserts that the planned leader wins the first election, and that no other recovered member
    /// requests votes before that.
    pub(super) fn assert_planned_leader_wins(&self) {
        // This polls the logged events, because the control API reports a leader before its event
        // is written.
        let Some(campaigns) = wait_for(WAIT_TIMEOUT, || self.first_election()) else {
            self.fail("no leader was elected")
        };
        let leader = self.plan.cluster().unwrap().leader().id.clone();
        let (winner, earlier_campaigns) = campaigns.split_last().unwrap();
        if winner.server_id != leader {
            self.fail(&format!("{leader} did not win the first election"));
        }

        // The stale member may request votes, but receives none.
        for campaign in earlier_campaigns {
            let is_stale = self.stale_member_id.as_ref() == Some(&campaign.server_id);
            if campaign.server_id != leader && !is_stale {
                self.fail("another member requested votes first");
            }
        }
    }

    /// Commits the child of `parent`, waits until all members have applied it, and returns it.
    pub(super) fn commit_child(&self, parent: &[u8]) -> Vec<u8> {
        let block = Envelope::decode(parent).unwrap().child().unwrap().encode();
        // The timeouts are so short that the leader may have changed since the first election.
        let is_committed = eventually(|| {
            self.leader()
                .is_some_and(|leader| leader.try_commit(&block, COMMIT_TIMEOUT))
        });
        if !is_committed {
            self.fail("the next block was not committed");
        }
        self.assert_all_apply(&block);
        block
    }

    /// Waits until `block` is the last applied command on every member.
    fn assert_all_apply(&self, block: &[u8]) {
        if !eventually(|| {
            self.nodes()
                .all(|node| node.last_applied() == Some(hex(block)))
        }) {
            self.fail("not all members have the last block");
        }
    }

    pub(super) fn snapshot_all(&self) {
        for node in self.nodes() {
            assert!(node.try_snapshot(), "{}", node.id);
        }
    }

    /// Kills and restarts all members, and asserts that they elect a leader and still have `block`.
    pub(super) fn assert_restart_keeps(&mut self, block: &[u8]) {
        for member in &mut self.members {
            member.node.kill();
        }
        self.start_all();
        if wait_for(WAIT_TIMEOUT, || self.leader()).is_none() {
            self.fail("no leader was elected after all members restarted");
        }
        self.assert_all_apply(block);
    }

    /// Asserts that `verify --expect` accepts the directory of every running member.
    pub(super) fn assert_verify_accepts(&self) {
        for Member { node, state_dir } in &self.members {
            let output = run_verify_expect(&state_dir.join(&node.id), &self.plan_path);
            if !output.status.success() {
                self.fail(&format!("verify {}: {output}", node.id));
            }
        }
    }

    /// Kills all members, and returns the path of the plan file.
    pub(super) fn shut_down(self) -> PathBuf {
        self.plan_path
    }
}

/// Runs `verify --expect` on a server's directory.
pub(super) fn run_verify_expect(server_dir: &Path, plan_path: &Path) -> RunOutput {
    program()
        .args(["verify", "--state-dir"])
        .arg(server_dir)
        .arg("--expect")
        .arg(plan_path)
        .capture()
}
