//! The cluster that works all the time: blocks are committed, leadership moves, and nodes are
//! stopped and killed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use op_conductor_init::gate::testing::{ChainHead, ConductorImage, Conductors, Site};
use op_conductor_init::gate::{Image, SAMPLE_HEAD, docker_answers};
use op_conductor_init::payload::{Envelope, Head};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, sleep_until};

use crate::common::state::run;
use crate::common::{SplitMix, nothing_left};

pub(super) const IDS: [&str; 3] = ["s1", "s2", "s3"];
pub(super) const RELEASE: &str = "v0.9.4";
/// Snapshots are taken all the time, and little log is kept: a node that was away for some seconds
/// is sent one.
const FLAGS: [&str; 3] = [
    "--raft.snapshot-interval=5s",
    "--raft.snapshot-threshold=32",
    "--raft.trailing-logs=16",
];
/// Between two blocks.
const BLOCK_TIME: Duration = Duration::from_millis(250);
/// Until somebody leads and sequences, on a machine under load.
const PATIENCE: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(100);

/// Three op-conductors on directories of this machine.
pub(super) struct Cluster {
    conductors: Conductors,
    name: String,
    directory: TempDir,
    chain: Mutex<Chain>,
    events: Mutex<BTreeMap<&'static str, u64>>,
}

/// The blocks that leaders were given.
struct Chain {
    /// Hash of each by its number, also of one that nobody acknowledged yet.
    hashes: BTreeMap<u64, String>,
    acknowledged: Envelope,
}

impl Cluster {
    /// Generates the state with the command, and starts it.
    pub(super) async fn start() -> Cluster {
        docker_answers()
            .await
            .unwrap_or_else(|reason| panic!("{reason}"));
        let site = Site::create().await.unwrap();
        let name = site.name().to_owned();
        let image = Image::of(&format!("op-conductor:{RELEASE}").parse().unwrap(), &|_| ())
            .await
            .unwrap();
        let image = ConductorImage::of(image, &site).await.unwrap();
        let stub = Image::stub(&|_| ()).await.unwrap();
        let (mut conductors, directory) = (Conductors::new(site), tempfile::tempdir().unwrap());
        let state = directory.path().join("state");
        generate(&state);
        for id in IDS {
            conductors
                .start_stub(&stub, id, SAMPLE_HEAD, ChainHead::Seeded)
                .await
                .unwrap();
            conductors
                .start_on(&image, id, &state.join(id), &FLAGS)
                .await
                .unwrap();
        }
        let acknowledged = Envelope::decode(SAMPLE_HEAD).unwrap();
        let Head { number, hash, .. } = acknowledged.head();
        let chain = Mutex::new(Chain {
            hashes: [(number, hash.to_string())].into(),
            acknowledged,
        });
        Cluster {
            conductors,
            name,
            directory,
            chain,
            events: Mutex::default(),
        }
    }

    /// The directory that has those of the nodes.
    pub(super) fn state(&self) -> PathBuf {
        self.directory.path().join("state")
    }

    fn chain(&self) -> MutexGuard<'_, Chain> {
        self.chain.lock().unwrap()
    }

    /// The last block that a leader acknowledged.
    pub(super) fn acknowledged(&self) -> Envelope {
        self.chain().acknowledged.clone()
    }

    /// The hash of the block with this number, if a leader was given one.
    pub(super) fn hash_of(&self, number: u64) -> Option<String> {
        self.chain().hashes.get(&number).cloned()
    }

    fn count(&self, event: &'static str) {
        *self.events.lock().unwrap().entry(event).or_default() += 1;
    }

    /// What happened to the nodes, and how often.
    pub(super) async fn events(&self) -> BTreeMap<&'static str, u64> {
        let led = self
            .conductors
            .campaigns()
            .await
            .unwrap()
            .iter()
            .filter(|campaign| campaign.leads)
            .count();
        let mut events = self.events.lock().unwrap().clone();
        events.insert("leaders, one after the other", led as u64);
        events
    }

    /// Commits a block after the other, through whoever leads, and gives it to all execution
    /// clients, as gossip does.
    pub(super) async fn commits_until(&self, end: Instant) {
        let mut leader = self.leader().await;
        while Instant::now() < end {
            let block = self.acknowledged().child().unwrap();
            let Head { number, hash, .. } = block.head();
            self.chain().hashes.insert(number, hash.to_string());
            let params = json!([block.to_json().unwrap()]);
            while self
                .conductors
                .call(&leader, "conductor_commitUnsafePayload", &params)
                .await
                .is_err()
            {
                leader = self.leader().await;
            }
            self.chain().acknowledged = block;
            self.count("blocks");
            self.conductors.post_to_stubs(&params[0]).await.unwrap();
            sleep(BLOCK_TIME).await;
        }
    }

    /// The node that leads, and whose sequencer runs.
    async fn leader(&self) -> String {
        let end = Instant::now() + PATIENCE;
        loop {
            for id in IDS {
                // Only a leader hands this on to its op-node.
                let active = self
                    .conductors
                    .call(id, "admin_sequencerActive", &json!([]))
                    .await;
                if active.is_ok_and(|active| active == true) {
                    return id.to_owned();
                }
            }
            if Instant::now() > end {
                panic!(
                    "nobody leads and sequences\n{}",
                    self.conductors.logs().await
                );
            }
            sleep(POLL).await;
        }
    }

    /// Moves leadership, and stops and kills nodes, one at a time.
    pub(super) async fn is_disturbed_until(&self, end: Instant, mut random: SplitMix) {
        let mut events = Vec::new();
        loop {
            let next = Instant::now() + Duration::from_millis(6_000 + random.below(10_000));
            // The last one is over some time before the end.
            if next + Duration::from_secs(15) > end {
                return sleep_until(end).await;
            }
            sleep_until(next).await;
            if events.is_empty() {
                events.extend(["transfers", "stops", "kills"]);
            }
            let event = events.swap_remove(random.index(events.len()));
            self.count(event);
            let id = IDS[random.index(IDS.len())];
            match event {
                "transfers" => {
                    // The leader may be another one by now.
                    let _ = self
                        .conductors
                        .call(&self.leader().await, "conductor_transferLeader", &json!([]))
                        .await;
                    continue;
                }
                "stops" => self.conductors.stop(id).await.unwrap(),
                _ => self.conductors.kill(id).await.unwrap(),
            }
            sleep(Duration::from_millis(random.below(9_000))).await;
            self.conductors.restart(id).await.unwrap();
        }
    }

    /// Removes the containers, and then the directories.
    pub(super) async fn end(self) {
        self.conductors.end().await.unwrap();
        nothing_left(&self.name);
        self.directory.close().unwrap();
    }
}

fn generate(state: &Path) {
    let nodes = IDS.map(Conductors::address).join(",");
    let head = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");
    let ids = IDS.join(",");
    let flags = [
        "generate",
        "--nodes",
        &nodes,
        "--server-ids",
        &ids,
        "--initial-leader",
        "s2",
        "--unsafe-head",
        head,
    ];
    let (code, _, stderr) = run(&[&flags[..], &["--output-dir", state.to_str().unwrap()]].concat());
    assert_eq!(code, 0, "{stderr}");
}

/// The members as the command shows them.
pub(super) fn members() -> Value {
    let member =
        |id: &str| json!({"suffrage": "voter", "id": id, "address": Conductors::address(id)});
    Value::Array(IDS.map(member).into())
}
