//! A healthy cluster is never refused, although some of its servers caught up through a snapshot.
//!
//! Such a server keeps its old log below the snapshot, including entries that were never committed.
//! The test produces these logs with real Raft, and runs every command that judges stored state.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use op_conductor_init::payload::Envelope;
use serde_json::json;
use tempfile::TempDir;

use crate::common::command::run_in;
use crate::common::{CLUSTER_SLOTS, SplitMix, env_number, hex, temp_dir};
use crate::loopback_node::{COMMIT_TIMEOUT, LoopbackNode, WAIT_TIMEOUT, eventually, wait_for};

const BLOCK_100: &[u8] = include_bytes!("../vectors/payload/v3.ssz");
const RAFT_VERSIONS: [&str; 3] = ["1.6.1", "1.7.3", "1.8.0"];

/// The reason why a server has entries that the snapshot supersedes.
#[derive(Debug, Clone, Copy)]
enum Absence {
    /// The server has not run since `generate` or `recover apply` wrote its last entry.
    NeverStarted,
    /// The server was a leader, and no follower received its last block.
    UncommittedBlock,
    /// The server was a leader, and no follower received its last membership change.
    UncommittedChange,
}

/// A cluster of real Raft servers whose directories are in `state`.
struct Cluster {
    seed: u64,
    random: SplitMix,
    raft_version: &'static str,
    dir: TempDir,
    nodes: Vec<LoopbackNode>,
    last_block: Vec<u8>,
    /// The number of committed membership changes, which add and remove one nonvoter in turn.
    change_count: usize,
    /// A description of what has happened, for failure messages.
    events: Vec<String>,
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_refuses_a_cluster_whose_servers_received_a_snapshot() {
    let _slots = CLUSTER_SLOTS.acquire_many(2).await.unwrap();
    let first_seed = env_number("LATE_SEED", 0);
    let seeds = first_seed..first_seed + env_number("LATE_COUNT", 12);
    let refusals = tokio::task::spawn_blocking(|| seeds.flat_map(run_history).collect::<Vec<_>>())
        .await
        .unwrap();
    assert!(refusals.is_empty(), "{}", refusals.join("\n\n"));
}

/// Runs one history, and returns the output of each command that failed. Six consecutive seeds
/// cover each absence in a generated and in a recovered cluster.
fn run_history(seed: u64) -> Vec<String> {
    let mut cluster = Cluster::generate(seed);
    let is_recovered = seed % 2 == 1;
    if is_recovered {
        cluster.recover();
    }
    cluster.leave_servers_behind(match seed / 2 % 3 {
        0 => Absence::NeverStarted,
        1 => Absence::UncommittedBlock,
        _ => Absence::UncommittedChange,
    });
    cluster.catch_up_through_snapshot();

    // The late servers have no entry after the snapshot yet.
    let mut refusals = cluster.find_refusals(is_recovered);
    for _ in 0..2 {
        cluster.start_all();
        for _ in 0..=cluster.random.index(3) {
            cluster.run_random_event();
        }
        refusals.extend(cluster.find_refusals(is_recovered));
    }
    println!("seed {seed}: {}", cluster.events.join(", "));
    refusals
}

impl Cluster {
    /// Generates three or five voters, with s1 as the initial leader.
    fn generate(seed: u64) -> Cluster {
        let mut random = SplitMix(seed);
        let dir = temp_dir();
        let server_count = [3, 5][random.index(2)];
        // With the higher number, a late server keeps all of its old entries.
        let trailing_logs = [2, 8, 8][random.index(3)];
        let mut nodes = Vec::new();
        for number in 1..=server_count {
            let mut node = LoopbackNode::new(&format!("s{number}"), dir.path());
            node.trailing_logs = trailing_logs;
            nodes.push(node);
        }
        let raft_version = RAFT_VERSIONS[random.index(RAFT_VERSIONS.len())];
        let description =
            format!("Raft {raft_version}, {server_count} servers, {trailing_logs} trailing logs");
        let cluster = Cluster {
            seed,
            random,
            raft_version,
            dir,
            nodes,
            last_block: BLOCK_100.to_vec(),
            change_count: 0,
            events: vec![description],
        };
        fs::write(cluster.dir.path().join("head.ssz"), BLOCK_100).unwrap();
        cluster.assert_succeeds(&cluster.generate_command());
        cluster
    }

    fn generate_command(&self) -> String {
        let ids: Vec<&str> = self.nodes.iter().map(|node| node.id.as_str()).collect();
        let addresses: Vec<&str> = self.nodes.iter().map(|node| &*node.raft_address).collect();
        format!(
            "generate --server-ids {} --nodes {} --initial-leader s1 --unsafe-head head.ssz \
             --output-dir state",
            ids.join(","),
            addresses.join(",")
        )
    }

    fn state_dir(&self) -> PathBuf {
        self.dir.path().join("state")
    }

    /// Commits a block, and then replaces the state of all servers with that of a recovery.
    fn recover(&mut self) {
        self.start_all();
        self.commit_block();
        self.wait_until_replicated();
        self.kill_all();
        self.assert_succeeds("recover plan state --initial-leader s1 --output plan.json");
        self.assert_succeeds("recover apply plan.json state");
        self.events.push("recovery".to_owned());
    }

    /// Leaves a minority of the servers stopped, and the others running.
    fn leave_servers_behind(&mut self, absence: Absence) {
        let state_dir = self.state_dir();
        let mut running_count = self.nodes.len() / 2 + 1;
        if !matches!(absence, Absence::NeverStarted) {
            running_count += 1;
        }
        for node in &mut self.nodes[..running_count] {
            node.start(self.raft_version, &state_dir);
        }
        self.events.push(format!("{absence:?}"));

        let (path, body) = match absence {
            Absence::NeverStarted => return,
            Absence::UncommittedBlock => {
                self.commit_block();
                // The block is not the one that the next leader commits first.
                let next_block = Envelope::decode(&self.last_block).unwrap().child().unwrap();
                let block = next_block.child().unwrap();
                ("/apply", json!({"data": hex(&block.encode())}))
            }
            Absence::UncommittedChange => {
                self.commit_block();
                let member = json!({"id": "lost", "address": "lost.invalid:1", "nonvoter": true});
                ("/add", member)
            }
        };
        self.wait_until_replicated();
        let leader = self.leader();
        // The leader still accepts the request, because its lease has not expired yet.
        for (position, node) in self.nodes.iter_mut().enumerate() {
            if position != leader {
                node.kill();
            }
        }
        self.nodes[leader].request("POST", path, &body.to_string(), Duration::from_millis(300));
        self.kill_all();
        for (position, node) in self.nodes[..running_count].iter_mut().enumerate() {
            if position != leader {
                node.start(self.raft_version, &state_dir);
            }
        }
    }

    /// Lets the running servers compact their logs, and then starts the others.
    fn catch_up_through_snapshot(&mut self) {
        if self.random.index(2) == 0 {
            self.change_members();
        }
        for _ in 0..self.nodes[0].trailing_logs + 4 {
            self.commit_block();
        }
        self.wait_until_replicated();
        for node in self.nodes.iter().filter(|node| node.is_running()) {
            assert!(node.try_snapshot(), "seed {}", self.seed);
            // Followers with equal files whose snapshots have the same millisecond cannot be told
            // from copies (CLUSTER-019). Raft's own snapshots are taken at random intervals.
            thread::sleep(Duration::from_millis(2));
        }
        self.start_all();
    }

    fn run_random_event(&mut self) {
        match self.random.index(4) {
            0 => {
                self.commit_block();
                self.events.push("block".to_owned());
            }
            1 => self.change_members(),
            2 => {
                self.nodes[self.leader()].request("POST", "/transfer", "", COMMIT_TIMEOUT);
                self.events.push("leadership transfer".to_owned());
            }
            _ => {
                self.commit_block();
                self.wait_until_replicated();
                let node = &self.nodes[self.random.index(self.nodes.len())];
                node.try_snapshot();
                self.events.push(format!("snapshot of {}", node.id));
            }
        }
    }

    /// Adds or removes a nonvoter that never runs.
    fn change_members(&mut self) {
        let path = if self.change_count % 2 == 1 {
            "/remove"
        } else {
            "/add"
        };
        let member = json!({"id": "extra", "address": "127.0.0.1:1", "nonvoter": true}).to_string();
        let is_committed = eventually(|| {
            let leader = &self.nodes[self.leader()];
            let response = leader.request("POST", path, &member, COMMIT_TIMEOUT);
            response.is_some()
        });
        assert!(is_committed, "seed {}: {path}", self.seed);
        self.change_count += 1;
        self.events.push("membership change".to_owned());
    }

    fn commit_block(&mut self) {
        let parent = Envelope::decode(&self.last_block).unwrap();
        let block = parent.child().unwrap().encode();
        let is_committed =
            eventually(|| self.nodes[self.leader()].try_commit(&block, COMMIT_TIMEOUT));
        assert!(is_committed, "seed {}: no commit", self.seed);
        self.last_block = block;
    }

    /// Waits for a leader, and returns its position.
    fn leader(&self) -> usize {
        let leader = wait_for(WAIT_TIMEOUT, || {
            let mut nodes = self.nodes.iter();
            nodes.position(|node| node.is_running() && node.is_leader())
        });
        leader.unwrap_or_else(|| panic!("seed {}: no leader", self.seed))
    }

    /// Waits until every running server has applied the last block.
    fn wait_until_replicated(&self) {
        let expected = Some(hex(&self.last_block));
        for node in self.nodes.iter().filter(|node| node.is_running()) {
            let has_block = eventually(|| node.last_applied() == expected);
            assert!(has_block, "seed {}: {} lags", self.seed, node.id);
        }
    }

    fn start_all(&mut self) {
        let state_dir = self.state_dir();
        for node in self.nodes.iter_mut().filter(|node| !node.is_running()) {
            node.start(self.raft_version, &state_dir);
        }
    }

    fn kill_all(&mut self) {
        for node in &mut self.nodes {
            node.kill();
        }
    }

    /// Backs up the running cluster, stops it, and runs the other commands. Returns the output of
    /// each command that failed.
    fn find_refusals(&mut self, is_recovered: bool) -> Vec<String> {
        self.wait_until_replicated();
        let work_dir = tempfile::tempdir_in(self.dir.path()).unwrap();
        let output_dir = work_dir.path().display();
        let mut refusals = Vec::from_iter(self.refusal(&format!("backup state {output_dir}/live")));
        self.kill_all();
        for command in self.commands_for_stopped_cluster(work_dir.path(), is_recovered) {
            refusals.extend(self.refusal(&command));
        }
        self.events.push("restart".to_owned());
        refusals
    }

    /// Returns commands that must succeed, and that leave the state unchanged.
    fn commands_for_stopped_cluster(&self, output_dir: &Path, is_recovered: bool) -> Vec<String> {
        let output_dir = output_dir.display();
        let mut commands = vec![
            "verify state".to_owned(),
            format!("backup state {output_dir}/backups"),
            format!("restore {output_dir}/backups state --dry-run"),
            format!("restore {output_dir}/backups {output_dir}/restored --force"),
            format!("compact state --output-dir {output_dir}/compacted"),
            "recover plan state".to_owned(),
        ];
        // After a membership change and a compaction, nothing proves that state is from this plan.
        if is_recovered && self.change_count == 0 {
            commands.push("recover apply plan.json state".to_owned());
        }
        for LoopbackNode { id, .. } in &self.nodes {
            commands.extend([
                format!("verify state/{id}"),
                format!("backup state/{id} {output_dir}/{id}"),
                format!("{} --if-absent --only {id}", self.generate_command()),
                format!("recover collect state/{id} --output {output_dir}/{id}.json"),
            ]);
        }
        commands
    }

    /// Runs a command line, and describes its failure.
    fn refusal(&self, command: &str) -> Option<String> {
        let args: Vec<&str> = command.split_whitespace().collect();
        let output = run_in(self.dir.path(), &args);
        if output.status.success() {
            return None;
        }
        let events = self.events.join(", ");

        Some(format!("seed {}: {events}\n{output}", self.seed))
    }

    fn assert_succeeds(&self, command: &str) {
        assert_eq!(self.refusal(command), None);
    }
}
