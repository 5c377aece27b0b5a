//! Tests on each version of Raft that a host which returns after a recovery catches up, and that
//! its old entries do no harm.

use std::fs;
use std::path::PathBuf;

use op_conductor_init::payload::Envelope;
use tempfile::TempDir;

use super::histories::generate_state;
use super::{BLOCK_100, block_hash};
use crate::common::command::run_in;
use crate::common::hex;
use crate::common::output::RunOutput;
use crate::loopback_node::{COMMIT_TIMEOUT, LoopbackNode, eventually};

/// The servers s1, s2 and s3, of which s1 misses every recovery.
struct Site {
    nodes: [LoopbackNode; 3],
    raft_version: &'static str,
    dir: TempDir,
    head: Vec<u8>,
}

impl Site {
    /// Generates a cluster, backs it up, and starts it.
    fn new(raft_version: &'static str) -> Site {
        let dir = tempfile::tempdir().unwrap();
        let nodes = ["s1", "s2", "s3"].map(|id| LoopbackNode::new(id, dir.path()));
        generate_state(&nodes, dir.path());
        let mut site = Site {
            nodes,
            raft_version,
            dir,
            head: BLOCK_100.to_vec(),
        };
        site.run("backup state backups");
        site.start(&[0, 1, 2]);
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn run(&self, line: &str) -> RunOutput {
        run_in(self.dir.path(), &Vec::from_iter(line.split(' '))).expect_exit(0)
    }

    fn start(&mut self, positions: &[usize]) {
        let state_dir = self.path("state");
        for &position in positions {
            // This is op-conductor's default, with which a server keeps its old entries.
            self.nodes[position].trailing_logs = 10_240;
            self.nodes[position].start(self.raft_version, &state_dir);
        }
    }

    fn kill_all(&mut self) {
        self.nodes.iter_mut().for_each(LoopbackNode::kill);
    }

    fn running(&self) -> impl Iterator<Item = &LoopbackNode> {
        self.nodes.iter().filter(|node| node.is_running())
    }

    fn commit(&mut self, block_count: usize) {
        for _ in 0..block_count {
            self.head = Envelope::decode(&self.head)
                .unwrap()
                .child()
                .unwrap()
                .encode();
            assert!(eventually(|| self
                .running()
                .any(|node| node.try_commit(&self.head, COMMIT_TIMEOUT))));
        }
        self.assert_all_have_head();
    }

    #[track_caller]
    fn assert_all_have_head(&self) {
        for node in self.running() {
            let has_head = eventually(|| node.last_applied() == Some(hex(&self.head)));
            assert!(has_head, "{} on Raft {}", node.id, self.raft_version);
        }
    }

    /// Recovers s2 and s3 from `backups` with the present head, and starts them.
    fn recover_without_s1(&mut self, backups: &str, plan: &str) {
        self.kill_all();
        fs::write(self.path("head.ssz"), &self.head).unwrap();
        self.run(&format!(
            "recover plan {backups} --unsafe-head head.ssz --initial-leader s3 --output {plan} \
             --allow RECOVER-001,RECOVER-002"
        ));
        for id in ["s2", "s3"] {
            fs::remove_dir_all(self.path("state").join(id)).unwrap();
            self.run(&format!("recover apply {plan} state --only {id}"));
        }
        self.start(&[1, 2]);
    }
}

#[test]
fn returned_host_catches_up_after_each_of_two_recoveries() {
    for raft_version in ["1.6.1", "1.7.1", "1.7.3", "1.8.0"] {
        // A leader copies only complete batches of 64 old entries to an empty server.
        let mut site = Site::new(raft_version);
        site.commit(70);
        site.recover_without_s1("backups", "first.json");
        site.commit(1);
        site.start(&[0]);
        site.commit(1);

        site.run("backup state/s2 later-backups");

        // The second plan discards the last blocks of s1.
        let kept = site.head.clone();
        site.commit(20);
        site.head = kept;
        site.recover_without_s1("later-backups", "second.json");
        site.commit(2);

        // In this election, s1 has the longer log, and only s2 has the committed head.
        site.kill_all();
        site.start(&[0, 1]);
        site.assert_all_have_head();
        site.commit(1);

        // Only s1 can lead an empty server, to which it replicates across both gaps.
        site.kill_all();
        fs::remove_dir_all(site.path("state/s3")).unwrap();
        site.start(&[0, 2]);
        site.assert_all_have_head();
        site.start(&[1]);
        site.commit(1);

        site.kill_all();
        site.run("verify state --expect second.json");
        for id in ["s1", "s3"] {
            let info = site.run(&format!("info state/{id} --format json")).json();
            assert_eq!(
                info["nodes"][0]["unsafe_head"]["hash"],
                block_hash(&site.head)
            );
        }

        // Compaction deletes a range that includes the gaps.
        site.start(&[0, 1]);
        site.commit(1);
        assert!(site.nodes[0].try_snapshot());
    }
}
