//! Tests recovery after random histories of real Raft clusters.
//!
//! In a history, servers are killed and restarted, leaders are isolated with unreplicated entries,
//! snapshots are taken, and members are added and removed. At the end all servers are killed, and a
//! recovery is planned from every subset of their directories. The test knows which blocks were
//! acknowledged, so it can tell whether a plan loses one.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use op_conductor_init::payload::Envelope;
use op_conductor_init::recover::{Error, PlanFile};
use op_conductor_init::testing::recover::{coverage_summary, is_covered};
use rustix::process::Signal;
use tempfile::TempDir;

use super::recovered_cluster::{RecoveredCluster, StaleMember};
use super::{BLOCK_100, block_hash, plan_recovery};
use crate::common::output::Capture;
use crate::common::program::program;
use crate::common::{SplitMix, env_number};
use crate::loopback_node::{COMMIT_TIMEOUT, LoopbackNode, WAIT_TIMEOUT, eventually, wait_for};

/// Pairs of Raft versions. The history runs on the first, and the recovered cluster on the second.
const VERSION_PAIRS: [(&str, &str); 6] = [
    ("1.7.3", "1.7.3"),
    ("1.8.0", "1.8.0"),
    ("1.7.3", "1.8.0"),
    ("1.7.1", "1.7.3"),
    ("1.6.1", "1.6.1"),
    ("1.8.0", "1.7.3"),
];

/// On two cores, more concurrent histories would only slow each other down.
const WORKER_COUNT: usize = 2;

const MAX_SERVERS: usize = 6;

/// The number of directory subsets with each result.
#[derive(Debug, Default, Clone, Copy)]
struct SubsetCounts {
    /// The plan guarantees that no committed entry is lost.
    covered: u64,
    /// The plan gives no guarantee, but keeps the last acknowledged block.
    kept: u64,
    /// The plan gives no guarantee, and loses the last acknowledged block.
    lost: u64,
    /// No plan could be created.
    unplanned: u64,
}

impl SubsetCounts {
    fn add(&mut self, other: SubsetCounts) {
        self.covered += other.covered;
        self.kept += other.kept;
        self.lost += other.lost;
        self.unplanned += other.unplanned;
    }
}

/// A Raft cluster that is subjected to random events, and the record of its blocks.
pub(super) struct History {
    random: SplitMix,
    raft_version: &'static str,
    dir: TempDir,
    nodes: Vec<LoopbackNode>,
    /// Maps the hash of each block to the hash of the last block that was acknowledged before its
    /// creation.
    acknowledged_before: HashMap<String, String>,
    last_created_block: Vec<u8>,
    last_acknowledged_block: Vec<u8>,
}

/// Generates the state of `nodes` in `work_dir/state`, with s1 as the initial leader.
pub(super) fn generate_state(nodes: &[LoopbackNode], work_dir: &Path) {
    let head_path = work_dir.join("head.ssz");
    std::fs::write(&head_path, BLOCK_100).unwrap();
    let addresses: Vec<&str> = nodes
        .iter()
        .map(|node| node.raft_address.as_str())
        .collect();
    let ids: Vec<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    program()
        .arg("generate")
        .args(["--nodes", &addresses.join(",")])
        .args(["--server-ids", &ids.join(",")])
        .args(["--initial-leader", "s1", "--unsafe-head"])
        .arg(head_path)
        .arg("--output-dir")
        .arg(work_dir.join("state"))
        .capture()
        .expect_exit(0);
}

impl History {
    /// Generates and starts a cluster of three to five servers.
    pub(super) fn start(seed: u64, raft_version: &'static str) -> History {
        let mut random = SplitMix(seed);
        let dir = tempfile::tempdir().unwrap();
        let server_count = 3 + random.index(3);
        let nodes: Vec<LoopbackNode> = (1..=server_count)
            .map(|number| LoopbackNode::new(&format!("s{number}"), dir.path()))
            .collect();
        generate_state(&nodes, dir.path());

        let mut history = History {
            random,
            raft_version,
            dir,
            nodes,
            acknowledged_before: HashMap::new(),
            last_created_block: BLOCK_100.to_vec(),
            last_acknowledged_block: BLOCK_100.to_vec(),
        };
        history.start_all();
        history
    }

    /// Returns the temporary directory that holds all files of this history.
    pub(super) fn work_dir(&self) -> &Path {
        self.dir.path()
    }

    fn state_dir(&self) -> PathBuf {
        self.dir.path().join("state")
    }

    pub(super) fn server_dirs(&self) -> Vec<PathBuf> {
        self.nodes
            .iter()
            .map(|node| self.state_dir().join(&node.id))
            .collect()
    }

    pub(super) fn start_all(&mut self) {
        let state_dir = self.state_dir();
        for node in &mut self.nodes {
            node.start(self.raft_version, &state_dir);
        }
    }

    pub(super) fn kill_all(&mut self) {
        for node in &mut self.nodes {
            node.kill();
        }
    }

    /// Returns the position of the leader in `nodes`, or `None` if there is no leader within
    /// `timeout`.
    fn wait_for_leader(&self, timeout: Duration) -> Option<usize> {
        wait_for(timeout, || {
            self.nodes
                .iter()
                .position(|node| node.is_running() && node.is_leader())
        })
    }

    /// Returns the position of a random server that satisfies `is_eligible`.
    fn pick_node(&mut self, is_eligible: impl Fn(&LoopbackNode) -> bool) -> Option<usize> {
        let eligible: Vec<usize> = (0..self.nodes.len())
            .filter(|position| is_eligible(&self.nodes[*position]))
            .collect();
        if eligible.is_empty() {
            return None;
        }
        Some(eligible[self.random.index(eligible.len())])
    }

    /// Returns a block that is higher than all earlier ones, acknowledged or not. An unacknowledged
    /// block may still be committed, and op-conductor would ignore a second block with the same
    /// number.
    fn create_block(&mut self) -> Vec<u8> {
        let block = Envelope::decode(&self.last_created_block)
            .unwrap()
            .child()
            .unwrap()
            .encode();
        self.acknowledged_before.insert(
            block_hash(&block),
            block_hash(&self.last_acknowledged_block),
        );
        self.last_created_block.clone_from(&block);
        block
    }

    /// Commits `block_count` blocks, and then takes a snapshot on every server.
    pub(super) fn commit_blocks_and_snapshot(&mut self, block_count: usize) {
        for _ in 0..block_count {
            let block = self.create_block();
            let is_committed = eventually(|| {
                self.wait_for_leader(COMMIT_TIMEOUT)
                    .is_some_and(|leader| self.nodes[leader].try_commit(&block, COMMIT_TIMEOUT))
            });
            assert!(is_committed, "a block was not committed");
        }
        for node in &self.nodes {
            assert!(node.try_snapshot(), "{}", node.id);
        }
    }

    /// Applies 8 to 15 random events to the cluster, and then kills all servers.
    fn run_random_events(&mut self) {
        self.wait_for_leader(WAIT_TIMEOUT)
            .expect("the initial leader is elected");
        for _ in 0..8 + self.random.index(8) {
            match self.random.index(16) {
                0..=5 => self.submit_blocks(),
                6 | 7 => self.kill_random_server(),
                8 | 9 => self.restart_random_server(),
                10 | 11 => self.isolate_and_kill_leader(),
                12 | 13 => self.snapshot_random_server(),
                14 => self.remove_random_member(),
                _ => self.add_member(),
            }
        }
        self.kill_all();
    }

    /// Submits one to three blocks to the leader, if there is one.
    fn submit_blocks(&mut self) {
        for _ in 0..=self.random.index(3) {
            let block = self.create_block();
            let Some(leader) = self.wait_for_leader(Duration::from_secs(2)) else {
                return;
            };
            if self.nodes[leader].try_commit(&block, COMMIT_TIMEOUT) {
                self.last_acknowledged_block = block;
            }
        }
    }

    fn kill_random_server(&mut self) {
        if let Some(position) = self.pick_node(LoopbackNode::is_running) {
            self.nodes[position].kill();
        }
    }

    fn restart_random_server(&mut self) {
        if let Some(position) = self.pick_node(|node| !node.is_running()) {
            let state_dir = self.state_dir();
            self.nodes[position].start(self.raft_version, &state_dir);
        }
    }

    /// Submits a block to the leader while all other servers are suspended, and then kills the
    /// leader.
    fn isolate_and_kill_leader(&mut self) {
        let block = self.create_block();
        let Some(leader) = self.wait_for_leader(Duration::from_secs(1)) else {
            return;
        };

        self.signal_followers(leader, Signal::STOP);
        let is_acknowledged = self.nodes[leader].try_commit(&block, Duration::from_millis(300));
        self.nodes[leader].kill();
        self.signal_followers(leader, Signal::CONT);

        // This happens if the leader was the only voter.
        if is_acknowledged {
            self.last_acknowledged_block = block;
        }
    }

    /// Sends `signal` to every running server except the one at position `leader`.
    fn signal_followers(&self, leader: usize, signal: Signal) {
        for (position, node) in self.nodes.iter().enumerate() {
            if position != leader {
                node.send_signal(signal);
            }
        }
    }

    fn snapshot_random_server(&mut self) {
        if let Some(position) = self.pick_node(LoopbackNode::is_running) {
            self.nodes[position].try_snapshot();
        }
    }

    fn remove_random_member(&mut self) {
        let Some(leader) = self.wait_for_leader(Duration::from_secs(1)) else {
            return;
        };
        let Some(position) = self.pick_node(|_| true) else {
            return;
        };
        let body = format!(r#"{{"id": "{}"}}"#, self.nodes[position].id);
        self.nodes[leader].request("POST", "/remove", &body, COMMIT_TIMEOUT);
    }

    /// Starts a new server on an empty directory, and requests that the leader adds it.
    fn add_member(&mut self) {
        let Some(leader) = self.wait_for_leader(Duration::from_secs(1)) else {
            return;
        };
        if self.nodes.len() >= MAX_SERVERS {
            return;
        }
        let mut node = LoopbackNode::new(&format!("s{}", self.nodes.len() + 1), self.dir.path());
        node.start(self.raft_version, &self.state_dir());
        let body = format!(
            r#"{{"id": "{}", "address": "{}"}}"#,
            node.id, node.raft_address
        );
        self.nodes[leader].request("POST", "/add", &body, COMMIT_TIMEOUT);
        self.nodes.push(node);
    }

    /// Returns whether the block `head_hash` is the last acknowledged block, or was created after
    /// that one was acknowledged.
    fn includes_last_acknowledged_block(&self, head_hash: &str) -> bool {
        let acknowledged_hash = block_hash(&self.last_acknowledged_block);
        let mut hash = head_hash;
        while hash != acknowledged_hash {
            match self.acknowledged_before.get(hash) {
                Some(earlier) => hash = earlier,
                None => return false,
            }
        }
        true
    }

    /// Plans a recovery from every subset of the server directories, and asserts that each plan
    /// that guarantees no loss keeps the last acknowledged block. Returns the counts and those
    /// plans.
    fn plan_from_all_subsets(&self, seed: u64) -> (SubsetCounts, Vec<PlanFile>) {
        // A server that was killed right after it was added has no directory.
        let mut server_dirs = self.server_dirs();
        server_dirs.retain(|dir| dir.is_dir());

        let mut counts = SubsetCounts::default();
        let mut covered_plans = Vec::new();
        for subset in nonempty_subsets(&server_dirs) {
            let plan = match plan_recovery(&subset, None) {
                Ok(plan) => plan,
                // The source server cannot be the leader if it was removed from the cluster.
                Err(Error::InitialLeaderRequired { .. }) => {
                    match self.plan_with_any_leader(&subset) {
                        Some(plan) => plan,
                        None => continue,
                    }
                }
                // For example, a server that was just added may have an empty log.
                Err(_) => {
                    counts.unplanned += 1;
                    continue;
                }
            };

            let keeps_last_block = self.includes_last_acknowledged_block(&plan.head().hash);
            if is_covered(&plan) {
                assert!(
                    keeps_last_block,
                    "seed {seed}: a block is lost, although {}",
                    coverage_summary(&plan)
                );
                counts.covered += 1;
                covered_plans.push(plan);
            } else if keeps_last_block {
                counts.kept += 1;
            } else {
                counts.lost += 1;
            }
        }
        (counts, covered_plans)
    }

    /// Returns a plan with the first server that is accepted as the leader.
    fn plan_with_any_leader(&self, server_dirs: &[PathBuf]) -> Option<PlanFile> {
        self.nodes
            .iter()
            .find_map(|node| plan_recovery(server_dirs, Some(&node.id)).ok())
    }

    /// One time in three, picks a follower that keeps its old state. It is behind, so the leader
    /// must send it a snapshot.
    fn pick_stale_member(&mut self, plan: &PlanFile) -> Option<StaleMember> {
        if self.random.index(3) != 0 {
            return None;
        }
        let cluster = plan.cluster().unwrap();
        let position = self.pick_node(|node| node.id != cluster.leader().id)?;
        Some(StaleMember {
            id: self.nodes[position].id.clone(),
            state_dir: self.state_dir(),
        })
    }

    /// Applies and boots `plan`. Asserts that the planned leader wins, and that the cluster commits
    /// blocks before and after a full restart.
    fn assert_plan_boots(&mut self, seed: u64, plan: &PlanFile, raft_version: &'static str) {
        let stale_member = self.pick_stale_member(plan);
        let label = format!("seed {seed}, raft {raft_version}, stale member {stale_member:?}");
        let mut cluster =
            RecoveredCluster::start(label, plan, self.dir.path(), raft_version, stale_member);
        cluster.assert_planned_leader_wins();
        let block = cluster.commit_child(&plan.head().bytes().unwrap());
        cluster.assert_verify_accepts();

        cluster.assert_restart_keeps(&block);
        cluster.commit_child(&block);
        cluster.assert_verify_accepts();
    }
}

fn nonempty_subsets(paths: &[PathBuf]) -> Vec<Vec<PathBuf>> {
    let mut subsets = Vec::new();
    for mask in 1..1_u32 << paths.len() {
        let positions = (0..paths.len()).filter(|position| mask & (1 << position) != 0);
        subsets.push(positions.map(|position| paths[position].clone()).collect());
    }
    subsets
}

/// Runs the history for `seed`, checks the plans from all subsets, and boots one of those that
/// guarantee no loss.
fn check_history(seed: u64) -> SubsetCounts {
    let (old_version, new_version) =
        VERSION_PAIRS[usize::try_from(seed).unwrap() % VERSION_PAIRS.len()];
    let mut history = History::start(seed, old_version);
    history.run_random_events();

    let (counts, covered_plans) = history.plan_from_all_subsets(seed);
    if !covered_plans.is_empty() {
        let plan = &covered_plans[history.random.index(covered_plans.len())];
        history.assert_plan_boots(seed, plan, new_version);
    }
    println!("seed {seed}, raft {old_version} to {new_version}: {counts:?}");
    counts
}

/// The environment variables `RECOVER_HISTORIES` and `RECOVER_SEED` set the number of histories and
/// the first seed.
#[test]
fn covered_plan_loses_no_acknowledged_block_and_elects_its_leader() {
    let count = env_number("RECOVER_HISTORIES", 12);
    let first_seed = env_number("RECOVER_SEED", 1);
    let next_seed = AtomicU64::new(first_seed);
    let total = Mutex::new(SubsetCounts::default());
    std::thread::scope(|scope| {
        for _ in 0..WORKER_COUNT {
            scope.spawn(|| {
                loop {
                    let seed = next_seed.fetch_add(1, Ordering::Relaxed);
                    if seed >= first_seed + count {
                        return;
                    }
                    let counts = check_history(seed);
                    total.lock().unwrap().add(counts);
                }
            });
        }
    });

    let total = total.into_inner().unwrap();
    println!("{count} histories: {total:?}");
    assert!(
        total.covered > 0 && total.lost > 0,
        "the histories must yield both covered plans and plans that lose blocks: {total:?}"
    );
}
