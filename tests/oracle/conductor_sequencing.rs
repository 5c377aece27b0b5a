//! Tests unmodified op-conductor, in containers, on generated state. The initial leader must win
//! the first election and start its sequencer on the stored unsafe head.

use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use op_conductor_init::gate::testing::{ChainHead, ConductorCluster, ConductorImage, Network};
use op_conductor_init::gate::{Image, check_docker};
use op_conductor_init::payload::{Envelope, Head};
use op_conductor_init::raft::Index;
use op_conductor_init::report::Severity;
use op_conductor_init::state::{CheckLevel, Node, StateDir};
use op_conductor_init::verify::verify;
use tempfile::TempDir;
use tokio::sync::SemaphorePermit;
use tokio::time::{sleep, timeout};

use crate::common::output::Capture;
use crate::common::program::program;
use crate::common::{CLUSTER_SLOTS, SplitMix, assert_no_docker_leftovers};
use crate::supplied_programs::conductor_image;

const TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The pause between two copies of a server's files, for each of which Docker starts a process.
const COPY_INTERVAL: Duration = Duration::from_secs(1);

/// The state to generate, and the op-conductor release to run on it.
#[derive(Clone, Copy)]
struct ClusterConfig {
    release: &'static str,
    server_count: usize,
    /// The number of the initial leader, counted from 1.
    leader: usize,
    /// The name of the test vector to store as the unsafe head, if any.
    unsafe_head: Option<&'static str>,
    /// The head of the stub execution clients, relative to that block.
    client_head: ChainHead,
    conductor_flags: &'static [&'static str],
}

impl ClusterConfig {
    /// Returns a cluster of three whose execution clients are at the unsafe head.
    const fn new(release: &'static str) -> ClusterConfig {
        ClusterConfig {
            release,
            server_count: 3,
            leader: 2,
            unsafe_head: Some("v3"),
            client_head: ChainHead::Seeded,
            conductor_flags: &[],
        }
    }

    fn ids(self) -> Vec<String> {
        (1..=self.server_count)
            .map(|number| format!("s{number}"))
            .collect()
    }

    fn leader_id(self) -> String {
        format!("s{}", self.leader)
    }

    /// Returns the path of the unsafe head. For state without one, returns a default block for the
    /// execution clients.
    fn payload_path(self) -> PathBuf {
        let name = self.unsafe_head.unwrap_or("v3");
        PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("tests/vectors/payload/{name}.ssz"))
    }

    fn head(self) -> Head {
        Head::peek(&fs::read(self.payload_path()).unwrap()).unwrap()
    }

    /// Runs the `generate` command for this cluster.
    fn generate_state(self, output_dir: &Path) {
        let addresses: Vec<String> = self
            .ids()
            .iter()
            .map(|id| ConductorCluster::address(id))
            .collect();
        let mut command = program();
        command
            .arg("generate")
            .args(["--nodes", &addresses.join(",")])
            .args(["--server-ids", &self.ids().join(",")])
            .args(["--initial-leader", &self.leader_id()])
            .arg("--output-dir")
            .arg(output_dir);
        if self.unsafe_head.is_some() {
            command.arg("--unsafe-head").arg(self.payload_path());
        }
        command.capture().expect_exit(0);
    }
}

/// Generated state, and the containers that run on it.
struct TestCluster {
    conductors: ConductorCluster,
    image: ConductorImage,
    config: ClusterConfig,
    state_dir: TempDir,
    network_name: String,
    _slot: SemaphorePermit<'static>,
}

impl TestCluster {
    /// Generates the state and starts the stubs for op-node and the execution client. No
    /// op-conductor runs yet.
    async fn prepare(config: ClusterConfig) -> TestCluster {
        let slot = CLUSTER_SLOTS.acquire_many(2).await.unwrap();
        check_docker()
            .await
            .unwrap_or_else(|reason| panic!("{reason}"));
        let site = Network::create().await.unwrap();
        let network_name = site.name().to_owned();
        let image = conductor_image(config.release, &site).await;
        let stub = Image::stub(&|_| ()).await.unwrap();
        let mut conductors = ConductorCluster::new(site);

        let state_dir = tempfile::tempdir().unwrap();
        config.generate_state(state_dir.path());

        let payload = fs::read(config.payload_path()).unwrap();
        for id in config.ids() {
            conductors
                .start_stub(&stub, &id, &payload, config.client_head)
                .await
                .unwrap();
        }
        TestCluster {
            conductors,
            image,
            config,
            state_dir,
            network_name,
            _slot: slot,
        }
    }

    /// Generates the state and starts all servers in a shuffled order.
    async fn start(config: ClusterConfig) -> TestCluster {
        let mut cluster = TestCluster::prepare(config).await;
        let mut random = SplitMix(config.leader as u64);
        let mut ids = config.ids();
        while !ids.is_empty() {
            let id = ids.swap_remove(random.index(ids.len()));
            cluster.start_server(&id).await;
        }
        cluster
    }

    async fn start_server(&mut self, id: &str) {
        let server_dir = self.state_dir.path().join(id);
        let result = self
            .conductors
            .start(&self.image, id, &server_dir, self.config.conductor_flags)
            .await;
        self.unwrap_with_logs(result).await;
    }

    /// Returns the value of `result`, or panics with the logs of all containers.
    async fn unwrap_with_logs<T, E: Display>(&self, result: Result<T, E>) -> T {
        match result {
            Ok(value) => value,
            Err(error) => panic!("{error}\n{}", self.conductors.logs().await),
        }
    }

    /// Asserts that the initial leader wins the first election, and that no other server requests
    /// votes before that.
    async fn assert_initial_leader_wins(&self) {
        let elected = self.conductors.wait_for_leader(TIMEOUT).await;
        self.unwrap_with_logs(elected).await;

        let campaigns = self
            .unwrap_with_logs(self.conductors.campaigns().await)
            .await;
        let first_win = campaigns
            .iter()
            .position(|campaign| campaign.leads)
            .unwrap();
        let leader = self.config.leader_id();
        assert!(
            campaigns[..=first_win]
                .iter()
                .all(|campaign| campaign.node == leader),
            "{campaigns:?}"
        );
    }

    /// Asserts that only the initial leader starts its sequencer, and that it does so on the unsafe
    /// head.
    async fn assert_leader_sequences(&self) {
        self.assert_initial_leader_wins().await;
        let starts = self.conductors.wait_for_sequencing(TIMEOUT).await;
        let starts = self.unwrap_with_logs(starts).await;
        let starts: Vec<_> = starts
            .into_iter()
            .map(|start| (start.node, start.hash))
            .collect();
        assert_eq!(
            starts,
            [(self.config.leader_id(), self.config.head().hash.to_string())]
        );
    }

    /// Asserts that no sequencer has started five seconds after the election.
    async fn assert_no_sequencer_starts(&self) {
        self.assert_initial_leader_wins().await;
        sleep(Duration::from_secs(5)).await;
        assert_eq!(
            self.unwrap_with_logs(self.conductors.sequencer_starts().await)
                .await,
            []
        );
    }

    /// Commits `count` blocks on top of the unsafe head, and returns the last one in encoded form.
    async fn commit_blocks(&self, count: usize) -> Vec<u8> {
        let leader = self.config.leader_id();
        let mut block = Envelope::decode(&fs::read(self.config.payload_path()).unwrap()).unwrap();
        for _ in 0..count {
            block = block.child().unwrap();
            let params = serde_json::json!([block.to_json().unwrap()]);
            let result = self
                .conductors
                .call(&leader, "conductor_commitUnsafePayload", &params)
                .await;
            self.unwrap_with_logs(result).await;
        }
        block.encode()
    }

    /// Copies the servers' state out of their containers, asserts that `verify` reports no error or
    /// warning, and returns the state.
    async fn read_verified_state(&self) -> Vec<Node> {
        let copies = tempfile::tempdir().unwrap();
        for id in self.config.ids() {
            let copy = copies.path().join(&id);
            fs::create_dir(&copy).unwrap();
            let result = self.conductors.copy_out(&id, &copy).await;
            self.unwrap_with_logs(result).await;
        }

        let report = verify(copies.path(), None, &()).unwrap();
        let problems: Vec<_> = report
            .findings
            .iter()
            .filter(|finding| finding.severity > Severity::Note)
            .collect();
        assert!(problems.is_empty(), "{problems:?}");

        let mut nodes = Vec::new();
        for id in self.config.ids() {
            let dir = StateDir::new(copies.path().join(id));
            nodes.push(Node::read(dir, CheckLevel::Content, &mut |_| {}).unwrap());
        }
        nodes
    }

    /// Removes the containers and the network, and asserts that they are gone.
    async fn shut_down(self) {
        self.conductors.tear_down().await.unwrap();
        assert_no_docker_leftovers(&self.network_name);
    }
}

/// Reads a copy of a running server's state. Returns `None` if a concurrent write made the copy
/// unreadable.
async fn read_running_state(conductors: &ConductorCluster, id: &str) -> Option<Node> {
    let copies = tempfile::tempdir().unwrap();
    let copy = copies.path().join(id);
    fs::create_dir(&copy).unwrap();
    conductors.copy_out(id, &copy).await.ok()?;
    Node::read(StateDir::new(copy), CheckLevel::Content, &mut |_| {}).ok()
}

/// Waits until the state on the disk of the running server `id` satisfies `condition`.
///
/// A quorum commits an entry before all servers have it, and Raft waits up to ten seconds before it
/// retries a follower that was unreachable (`backoff` in hashicorp/raft util.go).
pub(crate) async fn wait_for_stored_state(
    conductors: &ConductorCluster,
    id: &str,
    condition: impl Fn(&Node) -> bool,
) {
    let polling = timeout(TIMEOUT, async {
        while !read_running_state(conductors, id)
            .await
            .is_some_and(|node| condition(&node))
        {
            sleep(COPY_INTERVAL).await;
        }
    });
    if polling.await.is_err() {
        panic!(
            "{id} has {:?}\n{}",
            read_running_state(conductors, id).await,
            conductors.logs().await
        )
    }
}

async fn assert_cluster_sequences(config: ClusterConfig) {
    let cluster = TestCluster::start(config).await;
    cluster.assert_leader_sequences().await;
    cluster.shut_down().await;
}

async fn assert_cluster_never_sequences(config: ClusterConfig) {
    let cluster = TestCluster::start(config).await;
    cluster.assert_no_sequencer_starts().await;
    cluster.shut_down().await;
}

/// Asserts that `release` sequences on the unsafe head, but not if the state has none, or if the
/// execution client is ahead of it.
async fn assert_sequences_only_on_the_unsafe_head(release: &'static str) {
    let config = ClusterConfig::new(release);
    assert_cluster_sequences(config).await;

    let cluster = TestCluster::start(ClusterConfig {
        unsafe_head: None,
        ..config
    })
    .await;
    cluster.assert_no_sequencer_starts().await;
    let log = cluster
        .conductors
        .stdout(&config.leader_id())
        .await
        .unwrap();
    assert!(
        log.contains("no unsafe head"),
        "op-conductor must log the reason"
    );
    cluster.shut_down().await;

    assert_cluster_never_sequences(ClusterConfig {
        client_head: ChainHead::Child,
        ..config
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn v0_1_0_sequences_only_on_the_unsafe_head() {
    assert_sequences_only_on_the_unsafe_head("v0.1.0-rc.1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn v0_7_3_sequences_only_on_the_unsafe_head() {
    assert_sequences_only_on_the_unsafe_head("v0.7.3").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn v0_9_4_sequences_only_on_the_unsafe_head() {
    assert_sequences_only_on_the_unsafe_head("v0.9.4").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn isthmus_block_requires_a_newer_release() {
    let new = ClusterConfig {
        unsafe_head: Some("v4"),
        ..ClusterConfig::new("v0.9.4")
    };
    let old = ClusterConfig {
        release: "v0.1.0-rc.1",
        ..new
    };
    assert_cluster_sequences(new).await;
    assert_cluster_never_sequences(old).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn execution_client_one_block_behind_receives_the_unsafe_head() {
    let config = ClusterConfig {
        client_head: ChainHead::Parent,
        ..ClusterConfig::new("v0.9.4")
    };
    let cluster = TestCluster::start(config).await;
    cluster.assert_leader_sequences().await;

    let calls = cluster.conductors.calls(&config.leader_id()).await.unwrap();
    assert!(
        calls
            .iter()
            .any(|call| call.event == "admin_postUnsafePayload"),
        "{calls:?}"
    );
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn five_servers_sequence_with_a_late_leader_and_one_server_down() {
    let config = ClusterConfig {
        server_count: 5,
        leader: 4,
        ..ClusterConfig::new("v0.9.4")
    };
    let mut cluster = TestCluster::prepare(config).await;
    for id in ["s1", "s3", "s5"] {
        cluster.start_server(id).await;
    }
    sleep(Duration::from_secs(5)).await;
    assert_eq!(
        cluster.conductors.campaigns().await.unwrap(),
        [],
        "no election may start before the initial leader runs"
    );

    cluster.start_server("s4").await;
    cluster.assert_leader_sequences().await;
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn used_state_passes_verify() {
    let config = ClusterConfig::new("v0.9.4");
    let cluster = TestCluster::start(config).await;
    cluster.assert_leader_sequences().await;

    // Wait until every server has stored the configuration in which it is a voter.
    for id in config.ids() {
        wait_for_stored_state(&cluster.conductors, &id, |node| {
            node.has_been_used() && node.candidacy().will
        })
        .await;
    }

    for node in cluster.read_verified_state().await {
        assert_eq!(node.head.unwrap().head, config.head());
    }
    cluster.shut_down().await;
}

/// Returns whether a server has taken a snapshot, has truncated its log, and stores `head`.
fn is_compacted_at(node: &Node, head: &Head) -> bool {
    let is_truncated = node
        .log
        .first
        .is_some_and(|(first_index, _)| first_index > Index(1));
    let has_head = node
        .head
        .as_ref()
        .is_some_and(|stored| stored.head == *head);
    is_truncated && !node.snapshots.listed.is_empty() && has_head
}

/// Asserts that the state stays valid through snapshots and log truncation, and that `release` can
/// restart on it.
async fn assert_sequencing_resumes_after_snapshot(release: &'static str) {
    let conductor_flags = &[
        "--raft.snapshot-interval=1s",
        "--raft.snapshot-threshold=8",
        "--raft.trailing-logs=8",
    ];
    let config = ClusterConfig {
        conductor_flags,
        ..ClusterConfig::new(release)
    };
    let mut cluster = TestCluster::start(config).await;
    cluster.assert_leader_sequences().await;

    // Commit enough blocks for every server to take a snapshot.
    let block = cluster.commit_blocks(50).await;
    let head = Envelope::decode(&block).unwrap().head();
    for id in config.ids() {
        wait_for_stored_state(&cluster.conductors, &id, |node| {
            is_compacted_at(node, &head)
        })
        .await;
    }

    // Stop all servers and check their state.
    cluster.conductors.stop_all().await.unwrap();
    for node in cluster.read_verified_state().await {
        assert_eq!(node.head.unwrap().head, head, "{}", node.id);
    }

    // Restart them, with the execution clients at the last block.
    let stub = Image::stub(&|_| ()).await.unwrap();
    for id in config.ids() {
        cluster
            .conductors
            .replace_stub(&stub, &id, &block, ChainHead::Seeded)
            .await
            .unwrap();
    }
    cluster.conductors.start_all().await.unwrap();

    // A leader starts sequencing on that block.
    let polling = timeout(TIMEOUT, async {
        while cluster
            .conductors
            .sequencing_leader()
            .await
            .unwrap()
            .is_none()
        {
            sleep(POLL_INTERVAL).await;
        }
    });
    cluster.unwrap_with_logs(polling.await).await;
    let last_start = cluster
        .conductors
        .sequencer_starts()
        .await
        .unwrap()
        .pop()
        .unwrap();
    assert_eq!(last_start.hash, head.hash.to_string());
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sequencing_resumes_after_a_snapshot_and_a_restart() {
    assert_sequencing_resumes_after_snapshot("v0.9.4").await;
    assert_sequencing_resumes_after_snapshot("v0.1.0-rc.1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_restarts_a_server_once_if_its_port_was_taken() {
    // The conflict is permanent, because op-conductor's own RPC server uses this port.
    let cluster = TestCluster::start(ClusterConfig {
        server_count: 1,
        leader: 1,
        conductor_flags: &["--consensus.port=8545"],
        ..ClusterConfig::new("v0.9.4")
    })
    .await;
    let conductors = &cluster.conductors;

    // Each round lets the server exit, and then gives a wait the chance to restart it.
    for _ in 0..3 {
        let exit = timeout(TIMEOUT, async {
            while conductors.exit_code("s1").await.unwrap().is_none() {
                sleep(POLL_INTERVAL).await;
            }
        });
        cluster.unwrap_with_logs(exit.await).await;
        let wait = conductors.wait_for("nothing", TIMEOUT, |_| Some(()));
        cluster.unwrap_with_logs(wait.await).await;
    }

    let logs = conductors.logs().await;
    let exits = logs
        .lines()
        .filter(|line| line.contains("lvl=crit") && line.contains("address already in use"));
    assert_eq!(exits.count(), 2, "{logs}");
    cluster.shut_down().await;
}
