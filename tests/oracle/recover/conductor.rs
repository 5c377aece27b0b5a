//! Tests the recovery of clusters of unmodified op-conductor. The planned leader must win the first
//! election and start sequencing on the planned unsafe head.

use std::path::{Path, PathBuf};
use std::time::Duration;

use op_conductor_init::gate::testing::{ChainHead, ConductorCluster, Network};
use op_conductor_init::gate::{Image, check_docker};
use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{Configuration, Server, Suffrage};
use op_conductor_init::recover::{
    HeadChoice, MemberChanges, Members, PlanFile, PlanOptions, compare_with_plan, plan,
};
use op_conductor_init::state::{CheckLevel, Node, StateDir};
use op_conductor_init::testing::recover::read_input;
use tempfile::TempDir;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::{BLOCK_100, apply_plan, block_hash};
use crate::common::assert_no_docker_leftovers;
use crate::common::output::Capture;
use crate::common::program::program;
use crate::conductor_sequencing::wait_for_stored_state;
use crate::supplied_programs::conductor_image;

/// Limits the number of recovered clusters that run at the same time.
static RECOVERY_SLOTS: Semaphore = Semaphore::const_new(2);
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const ISTHMUS_BLOCK: &[u8] = include_bytes!("../../vectors/payload/v4.ssz");

/// A cluster of op-conductor containers on its own Docker network.
pub(crate) struct BootedCluster {
    conductors: ConductorCluster,
    network_name: String,
}

impl BootedCluster {
    /// Starts the servers `ids` on their directories in `state_dir`, each with a stub execution
    /// client at the block `head`.
    pub(crate) async fn start(
        release: &str,
        state_dir: &Path,
        ids: &[String],
        head: &[u8],
    ) -> BootedCluster {
        check_docker()
            .await
            .unwrap_or_else(|reason| panic!("{reason}"));
        let site = Network::create().await.unwrap();
        let network_name = site.name().to_owned();
        let image = conductor_image(release, &site).await;
        let stub = Image::stub(&|_| ()).await.unwrap();

        let mut conductors = ConductorCluster::new(site);
        for id in ids {
            conductors
                .start_stub(&stub, id, head, ChainHead::Seeded)
                .await
                .unwrap();
            conductors
                .start(&image, id, &state_dir.join(id), &[])
                .await
                .unwrap();
        }
        BootedCluster {
            conductors,
            network_name,
        }
    }

    /// Asserts that `leader` wins the first election unopposed, and starts sequencing on the block
    /// `head`. `label` identifies the case in failure messages.
    pub(crate) async fn assert_leader_sequences(&self, label: &str, leader: &str, head: &[u8]) {
        let starts = match self.conductors.wait_for_sequencing(TIMEOUT).await {
            Ok(starts) => starts,
            Err(error) => panic!("{label}: {error}\n{}", self.conductors.logs().await),
        };

        let campaigns = self.conductors.campaigns().await.unwrap();
        let first_win = campaigns
            .iter()
            .position(|campaign| campaign.leads)
            .unwrap();
        assert!(
            campaigns[..=first_win]
                .iter()
                .all(|campaign| campaign.node == leader),
            "{label}: {campaigns:?}"
        );

        let starts: Vec<_> = starts
            .into_iter()
            .map(|start| (start.node, start.hash))
            .collect();
        assert_eq!(starts, [(leader.to_owned(), block_hash(head))], "{label}");
    }

    /// Commits the child of `parent` through `leader`, and returns it.
    pub(crate) async fn commit_child(&self, leader: &str, parent: &[u8]) -> Vec<u8> {
        let child = Envelope::decode(parent).unwrap().child().unwrap();
        let params = serde_json::json!([child.to_json().unwrap()]);
        let result = self
            .conductors
            .call(leader, "conductor_commitUnsafePayload", &params)
            .await;
        if let Err(error) = result {
            panic!("{error}\n{}", self.conductors.logs().await);
        }
        child.encode()
    }

    /// Waits until the servers `ids` have all stored `block` as their unsafe head.
    async fn wait_for_replication(&self, ids: &[String], block: &[u8]) {
        let hash = block_hash(block);
        for id in ids {
            wait_for_stored_state(&self.conductors, id, |node| {
                node.head
                    .as_ref()
                    .is_some_and(|stored| stored.head.hash.to_string() == hash)
            })
            .await;
        }
    }

    /// Restarts all servers with their execution clients at `block`. Asserts that a leader starts
    /// sequencing on that block, and returns its id.
    async fn restart_all(&mut self, label: &str, ids: &[String], block: &[u8]) -> String {
        self.conductors.stop_all().await.unwrap();
        let stub = Image::stub(&|_| ()).await.unwrap();
        for id in ids {
            self.conductors
                .replace_stub(&stub, id, block, ChainHead::Seeded)
                .await
                .unwrap();
        }
        self.conductors.start_all().await.unwrap();

        let polling = timeout(TIMEOUT, async {
            loop {
                if let Some(leader) = self.conductors.sequencing_leader().await.unwrap() {
                    return leader;
                }
                sleep(POLL_INTERVAL).await;
            }
        });
        let Ok(leader) = polling.await else {
            panic!(
                "{label}: no active sequencer after the restart\n{}",
                self.conductors.logs().await
            )
        };

        let last_start = self
            .conductors
            .sequencer_starts()
            .await
            .unwrap()
            .pop()
            .unwrap();
        assert_eq!(
            (last_start.node, last_start.hash),
            (leader.clone(), block_hash(block)),
            "{label}: after the restart"
        );
        leader
    }

    /// Stops all servers, copies the state of `ids` into `output_dir`, and removes the containers.
    pub(crate) async fn shut_down(self, ids: &[String], output_dir: &Path) {
        self.conductors.stop_all().await.unwrap();
        for id in ids {
            let server_dir = output_dir.join(id);
            std::fs::create_dir_all(&server_dir).unwrap();
            self.conductors.copy_out(id, &server_dir).await.unwrap();
        }
        self.conductors.tear_down().await.unwrap();
        assert_no_docker_leftovers(&self.network_name);
    }
}

/// The state that the servers s1, s2 and s3 left after they committed a few blocks.
struct UsedState {
    dir: TempDir,
    last_block: Vec<u8>,
}

impl UsedState {
    /// Generates a cluster with the unsafe head `head`, and runs it on `release` for five blocks.
    async fn create(release: &str, head: &[u8]) -> UsedState {
        let dir = tempfile::tempdir().unwrap();
        let state_dir = dir.path().join("generated");
        let head_path = dir.path().join("head.ssz");
        std::fs::write(&head_path, head).unwrap();
        let addresses = ["s1", "s2", "s3"].map(ConductorCluster::address).join(",");
        program()
            .args(["generate", "--nodes", &addresses])
            .args(["--server-ids", "s1,s2,s3", "--initial-leader", "s2"])
            .arg("--unsafe-head")
            .arg(&head_path)
            .arg("--output-dir")
            .arg(&state_dir)
            .capture()
            .expect_exit(0);

        let ids = ["s1", "s2", "s3"].map(str::to_owned);
        let cluster = BootedCluster::start(release, &state_dir, &ids, head).await;
        cluster
            .assert_leader_sequences("generated", "s2", head)
            .await;
        let mut last_block = head.to_vec();
        for _ in 0..5 {
            last_block = cluster.commit_child("s2", &last_block).await;
        }
        cluster.wait_for_replication(&ids, &last_block).await;
        cluster.shut_down(&ids, &dir.path().join("left")).await;
        UsedState { dir, last_block }
    }

    fn server_dirs(&self, ids: &[&str]) -> Vec<PathBuf> {
        ids.iter()
            .map(|id| self.dir.path().join("left").join(id))
            .collect()
    }
}

/// The inputs of one recovery, and the release that runs on the result.
#[derive(Clone)]
struct Recovery<'a> {
    /// Identifies the case in failure messages.
    label: &'a str,
    release: &'a str,
    source_dirs: Vec<PathBuf>,
    members: Members,
    leader: &'a str,
    head: HeadChoice,
}

impl Recovery<'_> {
    /// Creates the plan, and asserts that no safety check refuses it.
    fn plan(&self) -> PlanFile {
        let inputs = self
            .source_dirs
            .iter()
            .map(|path| read_input(&StateDir::resolve(path).unwrap()).unwrap())
            .collect();
        let allow = ["RECOVER-003".to_owned()];
        let mut options = PlanOptions::new(&self.members, &self.head);
        options.leader = Some(self.leader);
        options.allow = &allow;
        let planned = plan(inputs, &options).unwrap();
        assert_eq!(
            planned.refused_by, [""; 0],
            "{}: {:?}",
            self.label, planned.findings
        );
        planned.accepted_file().unwrap().clone()
    }

    /// Plans, applies and boots the recovery, and asserts that the cluster commits a block before
    /// and after a full restart. Returns a directory that has the final state in `after/`.
    async fn run(&self) -> TempDir {
        let _slot = RECOVERY_SLOTS.acquire().await.unwrap();
        let plan = self.plan();
        let ids = plan.ids();
        let dir = tempfile::tempdir().unwrap();
        let recovered_dir = dir.path().join("recovered");
        let final_dir = dir.path().join("after");
        apply_plan(&plan, &recovered_dir);

        // The planned leader sequences on the planned head.
        let head = plan.head().bytes().unwrap();
        let mut cluster = BootedCluster::start(self.release, &recovered_dir, &ids, &head).await;
        cluster
            .assert_leader_sequences(self.label, self.leader, &head)
            .await;
        let block = cluster.commit_child(self.leader, &head).await;
        cluster.wait_for_replication(&ids, &block).await;

        // The cluster survives a restart of all servers.
        let leader = cluster.restart_all(self.label, &ids, &block).await;
        let block = cluster.commit_child(&leader, &block).await;
        cluster.wait_for_replication(&ids, &block).await;
        cluster.shut_down(&ids, &final_dir).await;

        // Every server's state descends from the plan, and ends with the last block.
        for id in ids {
            let server_dir = StateDir::resolve(&final_dir.join(&id)).unwrap();
            let node = Node::read(server_dir, CheckLevel::Pages, &mut |_| {}).unwrap();
            let findings = compare_with_plan(&plan, std::slice::from_ref(&node)).unwrap();
            assert_eq!(
                Vec::from_iter(findings.iter().map(|finding| finding.id)),
                ["RECOVER-010"],
                "{}: {id}",
                self.label
            );
            assert_eq!(
                node.head.unwrap().head.hash.to_string(),
                block_hash(&block),
                "{}: {id}",
                self.label
            );
        }
        dir
    }
}

fn unchanged_members() -> Members {
    Members::Changed(MemberChanges::default())
}

/// Returns a member list that consists of the voters `ids`.
fn new_members(ids: &[&str]) -> Members {
    let servers = ids.iter().map(|id| Server {
        suffrage: Suffrage::Voter,
        id: (*id).to_owned(),
        address: ConductorCluster::address(id),
    });
    Members::List(Configuration::from_iter(servers))
}

fn explicit_head(block: &[u8]) -> HeadChoice {
    HeadChoice::Given {
        bytes: block.to_vec(),
        source: "a test".to_owned(),
    }
}

/// Recovers the cluster of `base` to the single server s3, and then recovers that server to a new
/// cluster of three.
async fn shrink_and_grow(base: &Recovery<'_>) {
    let mut removal = MemberChanges::default();
    removal.remove = vec!["s1".to_owned(), "s2".to_owned()];
    let shrink = Recovery {
        label: "three to one",
        leader: "s3",
        members: Members::Changed(removal),
        ..base.clone()
    };
    let shrunk = shrink.run().await;

    let mut addition = MemberChanges::default();
    addition.add = ["s4", "s5"]
        .map(|id| (id.to_owned(), ConductorCluster::address(id)))
        .to_vec();
    let grow = Recovery {
        label: "one to three",
        source_dirs: vec![shrunk.path().join("after/s3")],
        leader: "s5",
        members: Members::Changed(addition),
        ..base.clone()
    };
    grow.run().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn v1_19_0_sequences_after_each_kind_of_recovery() {
    let release = "v1.19.0";
    let used = UsedState::create(release, BLOCK_100).await;
    let base = Recovery {
        label: "same members",
        release,
        source_dirs: used.server_dirs(&["s1", "s3"]),
        members: unchanged_members(),
        leader: "s3",
        head: HeadChoice::Base(None),
    };
    assert_eq!(
        base.plan().head().hash,
        block_hash(&used.last_block),
        "no block may be lost"
    );

    let next_block = Envelope::decode(&used.last_block)
        .unwrap()
        .child()
        .unwrap()
        .encode();
    let lower_head = Recovery {
        label: "lower head",
        leader: "s1",
        head: explicit_head(BLOCK_100),
        ..base.clone()
    };
    let higher_head = Recovery {
        label: "higher head",
        leader: "s2",
        head: explicit_head(&next_block),
        ..base.clone()
    };
    let renamed = Recovery {
        label: "new ids and addresses",
        leader: "n2",
        members: new_members(&["n1", "n2", "n3"]),
        ..base.clone()
    };
    tokio::join!(
        base.run(),
        lower_head.run(),
        higher_head.run(),
        renamed.run(),
        shrink_and_grow(&base)
    );
}

/// Asserts that `release` sequences on the last block after a recovery from two of three servers.
async fn assert_recovers_with_same_members(release: &str, head: &[u8]) {
    let used = UsedState::create(release, head).await;
    let recovery = Recovery {
        label: release,
        release,
        source_dirs: used.server_dirs(&["s1", "s2"]),
        members: unchanged_members(),
        leader: "s1",
        head: HeadChoice::Base(None),
    };
    assert_eq!(recovery.plan().head().hash, block_hash(&used.last_block));
    recovery.run().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn v1_9_3_sequences_after_a_recovery() {
    assert_recovers_with_same_members("v1.9.3", BLOCK_100).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn v1_13_7_sequences_after_a_recovery_on_an_isthmus_block() {
    assert_recovers_with_same_members("v1.13.7", ISTHMUS_BLOCK).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "builds a release that no other test needs: just recover-newest"]
async fn v1_19_6_sequences_after_a_recovery() {
    assert_recovers_with_same_members("v1.19.6", ISTHMUS_BLOCK).await;
}
