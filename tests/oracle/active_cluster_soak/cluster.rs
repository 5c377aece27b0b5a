//! The cluster of the soak test, which commits blocks while leadership is transferred and servers
//! are stopped or killed.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use op_conductor_init::gate::testing::{ChainHead, ConductorCluster, Network};
use op_conductor_init::gate::{Image, check_docker};
use op_conductor_init::payload::{Envelope, Head};
use op_conductor_init::testing::SAMPLE_HEAD;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, sleep_until};

use crate::common::command::run;
use crate::common::{SplitMix, assert_no_docker_leftovers};
use crate::supplied_programs::conductor_image;

pub(super) const SERVER_IDS: [&str; 3] = ["s1", "s2", "s3"];
pub(super) const RELEASE: &str = "v0.9.4";

/// These flags cause frequent snapshots and a short log, so that the leader must send a snapshot to
/// a server that was down for a few seconds.
const CONDUCTOR_FLAGS: [&str; 3] = [
    "--raft.snapshot-interval=5s",
    "--raft.snapshot-threshold=32",
    "--raft.trailing-logs=16",
];
const BLOCK_TIME: Duration = Duration::from_millis(250);
/// The time within which there must be a leader with an active sequencer, even on a busy host.
const LEADER_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Three op-conductors in containers, whose state is in a directory of the host.
pub(super) struct SoakCluster {
    conductors: ConductorCluster,
    /// The prefix of the names of all containers.
    site_name: String,
    temp_dir: TempDir,
    history: Mutex<BlockHistory>,
    event_counts: Mutex<BTreeMap<&'static str, u64>>,
}

/// The blocks that were submitted to leaders.
struct BlockHistory {
    /// The hash of each block by number, including a block that is not acknowledged yet.
    hashes: BTreeMap<u64, String>,
    last_acknowledged: Envelope,
}

/// An event that disturbs the cluster.
#[derive(Clone, Copy)]
enum ClusterFault {
    TransferLeadership,
    StopServer,
    KillServer,
}

impl SoakCluster {
    /// Generates the state with the binary, and starts all servers on it.
    pub(super) async fn start() -> SoakCluster {
        check_docker()
            .await
            .unwrap_or_else(|reason| panic!("{reason}"));
        let site = Network::create().await.unwrap();
        let site_name = site.name().to_owned();
        let image = conductor_image(RELEASE, &site).await;
        let stub_image = Image::stub(&|_| ()).await.unwrap();

        let mut conductors = ConductorCluster::new(site);
        let temp_dir = tempfile::tempdir().unwrap();
        let state_dir = temp_dir.path().join("state");
        generate_state(&state_dir);
        for id in SERVER_IDS {
            conductors
                .start_stub(&stub_image, id, SAMPLE_HEAD, ChainHead::Seeded)
                .await
                .unwrap();
            conductors
                .start_in_place(&image, id, &state_dir.join(id), &CONDUCTOR_FLAGS)
                .await
                .unwrap();
        }

        let first_block = Envelope::decode(SAMPLE_HEAD).unwrap();
        let Head { number, hash, .. } = first_block.head();
        let history = BlockHistory {
            hashes: [(number, hash.to_string())].into(),
            last_acknowledged: first_block,
        };
        SoakCluster {
            conductors,
            site_name,
            temp_dir,
            history: Mutex::new(history),
            event_counts: Mutex::default(),
        }
    }

    /// Returns the directory that contains the directories of all servers.
    pub(super) fn state_dir(&self) -> PathBuf {
        self.temp_dir.path().join("state")
    }

    fn history(&self) -> MutexGuard<'_, BlockHistory> {
        self.history.lock().unwrap()
    }

    /// Returns the latest block that a leader has acknowledged.
    pub(super) fn last_acknowledged(&self) -> Envelope {
        self.history().last_acknowledged.clone()
    }

    /// Returns the hash of the block with this number, if one was submitted to a leader.
    pub(super) fn block_hash(&self, number: u64) -> Option<String> {
        self.history().hashes.get(&number).cloned()
    }

    fn count_event(&self, event: &'static str) {
        *self.event_counts.lock().unwrap().entry(event).or_default() += 1;
    }

    /// Returns the number of blocks, faults and won elections so far.
    pub(super) async fn event_counts(&self) -> BTreeMap<&'static str, u64> {
        let campaigns = self.conductors.campaigns().await.unwrap();
        let won_count = campaigns.iter().filter(|campaign| campaign.leads).count();
        let mut counts = self.event_counts.lock().unwrap().clone();
        counts.insert("leaders", won_count as u64);
        counts
    }

    /// Commits one block after another through the current leader, and sends each to all execution
    /// clients as gossip would.
    pub(super) async fn commit_blocks_until(&self, deadline: Instant) {
        let mut leader = self.wait_for_leader().await;
        while Instant::now() < deadline {
            let block = self.last_acknowledged().child().unwrap();
            let Head { number, hash, .. } = block.head();
            self.history().hashes.insert(number, hash.to_string());

            let params = json!([block.to_json().unwrap()]);
            while self
                .conductors
                .call(&leader, "conductor_commitUnsafePayload", &params)
                .await
                .is_err()
            {
                leader = self.wait_for_leader().await;
            }
            self.history().last_acknowledged = block;
            self.count_event("blocks");

            self.conductors.post_to_stubs(&params[0]).await.unwrap();
            sleep(BLOCK_TIME).await;
        }
    }

    /// Waits for a leader whose sequencer is active, and returns its id.
    async fn wait_for_leader(&self) -> String {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            for id in SERVER_IDS {
                // Only the leader forwards this call to its op-node.
                let response = self
                    .conductors
                    .call(id, "admin_sequencerActive", &json!([]))
                    .await;
                if response.is_ok_and(|is_active| is_active == true) {
                    return id.to_owned();
                }
            }
            if Instant::now() > deadline {
                panic!(
                    "no leader has an active sequencer\n{}",
                    self.conductors.logs().await
                );
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Injects one fault every 6 to 16 seconds. Each kind of fault occurs once before any kind is
    /// repeated.
    pub(super) async fn inject_faults_until(&self, deadline: Instant, mut random: SplitMix) {
        let mut pending = Vec::new();
        loop {
            let fault_time = Instant::now() + Duration::from_millis(6_000 + random.below(10_000));
            // The cluster needs time to recover from the last fault before the deadline.
            if fault_time + Duration::from_secs(15) > deadline {
                return sleep_until(deadline).await;
            }
            sleep_until(fault_time).await;

            if pending.is_empty() {
                pending.extend([
                    ClusterFault::TransferLeadership,
                    ClusterFault::StopServer,
                    ClusterFault::KillServer,
                ]);
            }
            let fault = pending.swap_remove(random.index(pending.len()));
            self.inject_fault(fault, &mut random).await;
        }
    }

    /// Injects one fault. A server that is stopped or killed restarts after up to 9 seconds.
    async fn inject_fault(&self, fault: ClusterFault, random: &mut SplitMix) {
        let id = SERVER_IDS[random.index(SERVER_IDS.len())];
        match fault {
            ClusterFault::TransferLeadership => {
                self.count_event("transfers");
                let leader = self.wait_for_leader().await;
                // The call fails if the leader has changed in the meantime.
                let _ = self
                    .conductors
                    .call(&leader, "conductor_transferLeader", &json!([]))
                    .await;
                return;
            }
            ClusterFault::StopServer => {
                self.count_event("stops");
                self.conductors.stop(id).await.unwrap();
            }
            ClusterFault::KillServer => {
                self.count_event("kills");
                self.conductors.kill(id).await.unwrap();
            }
        }
        sleep(Duration::from_millis(random.below(9_000))).await;
        remove_unfinished_snapshots(&self.state_dir().join(id));
        self.conductors.restart(id).await.unwrap();
    }

    /// Removes the containers, and then the state.
    pub(super) async fn shut_down(self) {
        self.conductors.tear_down().await.unwrap();
        assert_no_docker_leftovers(&self.site_name);
        self.temp_dir.close().unwrap();
    }
}

/// Removes the `.tmp` snapshots of a stopped server, as the fix for SNAP-001 says. A kill can leave
/// one, and `verify` rightly warns about it after ten minutes.
fn remove_unfinished_snapshots(server_dir: &Path) {
    for entry in fs::read_dir(server_dir.join("snapshots")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "tmp") {
            fs::remove_dir_all(path).unwrap();
        }
    }
}

/// Generates the state of all servers, with s2 as the initial leader.
fn generate_state(state_dir: &Path) {
    let addresses = SERVER_IDS.map(ConductorCluster::address).join(",");
    let head_file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");
    let ids = SERVER_IDS.join(",");
    run(&[
        "generate",
        "--nodes",
        &addresses,
        "--server-ids",
        &ids,
        "--initial-leader",
        "s2",
        "--unsafe-head",
        head_file,
        "--output-dir",
        state_dir.to_str().unwrap(),
    ])
    .expect_exit(0);
}

/// Returns the members of the cluster as they appear in the JSON output of `info` and `verify`.
pub(super) fn expected_members() -> Value {
    let members = SERVER_IDS
        .map(|id| json!({"suffrage": "voter", "id": id, "address": ConductorCluster::address(id)}));
    Value::Array(members.into())
}
