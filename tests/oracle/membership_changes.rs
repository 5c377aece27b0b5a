//! The calls of docs/guides/operations.md, as they stand there, change a cluster of real
//! op-conductors that runs.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use op_conductor_init::gate::testing::{ChainHead, ConductorImage, Conductors, Site};
use op_conductor_init::gate::{Image, Target, docker_answers};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::common::{SLOTS, nothing_left};

const PAGE: &str = include_str!("../../docs/guides/operations.md");
const HEAD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");
const PATIENCE: Duration = Duration::from_secs(40);
const PAUSE: Duration = Duration::from_millis(100);
const RELEASE: &str = "v0.9.4";

/// The calls to the leader under a heading of the page: method, and parameters with the names of
/// this test.
fn calls(heading: &str, moved_to: &str) -> Vec<(String, Value)> {
    let section = PAGE
        .split(&format!("\n## {heading}\n"))
        .nth(1)
        .expect("the page has this heading");
    let section = section.split("\n## ").next().unwrap_or_default();
    let call = |line: &str| {
        let line = line.trim();
        let call = ["rpc \"$(leader)\" ", "rpc \"$LEADER\" "]
            .iter()
            .find_map(|to| line.strip_prefix(to))?;
        let (method, rest) = call.split_once(' ').unwrap_or((call, ""));
        let params = rest.split('\'').nth(1).unwrap_or_default();
        let params = params
            .replace("new-2.example:50050", moved_to)
            .replace("sequencer-", "s");
        let params = params.replace("seq-", "s").replace(".example", "");
        Some((
            method.to_owned(),
            serde_json::from_str(&format!("[{params}]")).expect("parameters are JSON"),
        ))
    };
    section.lines().filter_map(call).collect()
}

struct Cluster {
    conductors: Conductors,
    image: ConductorImage,
    stub: Image,
}

impl Cluster {
    async fn add_host(&mut self, id: &str, directory: &Path) {
        let payload = std::fs::read(HEAD).unwrap();
        self.conductors
            .start_stub(&self.stub, id, &payload, ChainHead::Seeded)
            .await
            .unwrap();
        self.start(id, directory).await;
    }

    /// Starts an op-conductor, and waits until it answers: its raft is up by then.
    async fn start(&mut self, id: &str, directory: &Path) {
        self.conductors
            .start(&self.image, id, directory, &[])
            .await
            .unwrap();
        let end = Instant::now() + PATIENCE;
        while self
            .conductors
            .call(id, "conductor_active", &json!([]))
            .await
            .is_err()
        {
            assert!(
                Instant::now() < end,
                "{id} doesn't answer\n{}",
                self.conductors.logs().await
            );
            sleep(PAUSE).await;
        }
    }

    /// The one server that leads and sequences, once there is one that `fits`.
    async fn leader(&self, fits: impl Fn(&str) -> bool) -> String {
        let end = Instant::now() + PATIENCE;
        while Instant::now() < end {
            if let Some(leader) = self
                .conductors
                .sequencing_leader()
                .await
                .unwrap()
                .filter(|leader| fits(leader))
            {
                return leader;
            }
            sleep(PAUSE).await;
        }
        panic!("no such leader\n{}", self.conductors.logs().await);
    }

    /// Follows the page on the server that leads now.
    async fn follow(&self, heading: &str, moved_to: &str, wanted: impl Fn(&str) -> bool) -> Value {
        let mut answer = Value::Null;
        let calls = calls(heading, moved_to);
        assert!(!calls.is_empty(), "{heading}");
        for (method, params) in calls.iter().filter(|(method, _)| wanted(method)) {
            let (leader, end) = (self.leader(|_| true).await, Instant::now() + PATIENCE);
            answer = loop {
                match self
                    .conductors
                    .call(&leader, method, params)
                    .await
                    .map_err(|error| format!("{error:?}"))
                {
                    Ok(answer) => break answer,
                    // The leader asked for a server's name while it was gone, and that question
                    // isn't answered yet.
                    Err(error) if error.contains("dial tcp: lookup ") && Instant::now() < end => {
                        sleep(PAUSE).await
                    }
                    Err(error) => panic!(
                        "{heading}: {method} {params}: {error}\n{}",
                        self.conductors.logs().await
                    ),
                }
            };
        }
        answer
    }

    /// Ids and addresses of the members.
    async fn members(&self) -> Vec<(String, String)> {
        let leader = self.leader(|_| true).await;
        let answer = self
            .conductors
            .call(&leader, "conductor_clusterMembership", &json!([]))
            .await
            .unwrap();
        let text = |server: &Value, key: &str| server[key].as_str().unwrap().to_owned();
        answer["servers"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| (text(it, "id"), text(it, "addr")))
            .collect()
    }

    async fn ids(&self) -> Vec<String> {
        self.members().await.into_iter().map(|(id, _)| id).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_cluster_is_changed_by_the_calls_of_the_page() {
    let _slot = SLOTS.acquire_many(2).await.unwrap();
    docker_answers()
        .await
        .unwrap_or_else(|reason| panic!("{reason}"));
    let site = Site::create().await.unwrap();
    let name = site.name().to_owned();
    let target: Target = format!("op-conductor:{RELEASE}").parse().unwrap();
    let image = ConductorImage::of(Image::of(&target, &|_| ()).await.unwrap(), &site)
        .await
        .unwrap();
    let stub = Image::stub(&|_| ()).await.unwrap();
    let mut cluster = Cluster {
        conductors: Conductors::new(site),
        image,
        stub,
    };
    let state = tempfile::tempdir().unwrap();
    let nodes = ["s1", "s2", "s3"].map(Conductors::address).join(",");
    let mut generate = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
    generate.args([
        "generate",
        "--nodes",
        &nodes,
        "--server-ids",
        "s1,s2,s3",
        "--initial-leader",
        "s1",
    ]);
    generate
        .args(["--unsafe-head", HEAD, "--output-dir"])
        .arg(state.path());
    assert!(generate.output().unwrap().status.success());
    for id in ["s1", "s2", "s3"] {
        cluster.add_host(id, &state.path().join(id)).await;
    }
    cluster.leader(|leader| leader == "s1").await;

    let moved = |method: &str| method == "conductor_transferLeaderToServer";
    cluster.follow("Transfer leadership", "", moved).await;
    cluster.leader(|leader| leader == "s2").await;
    let leads = cluster
        .conductors
        .call("s2", "conductor_leaderWithID", &json!([]))
        .await
        .unwrap();
    // A leader knows itself by its resolved address, by which the others reach it too.
    let resolved = leads["addr"].as_str().unwrap().to_owned();

    let empty = tempfile::tempdir().unwrap();
    cluster.add_host("s4", empty.path()).await;
    cluster.follow("Add a server", "", |_| true).await;
    assert_eq!(cluster.ids().await, ["s1", "s2", "s3", "s4"]);

    cluster
        .conductors
        .take_away("s3", tempfile::tempdir().unwrap().path())
        .await
        .unwrap();
    // The second time its id is in no cluster.
    for _ in 0..2 {
        cluster.follow("Remove a server", "", |_| true).await;
        assert_eq!(cluster.ids().await, ["s1", "s2", "s4"]);
    }
    cluster.start("s3", empty.path()).await;
    cluster
        .follow("Re-add a removed server", "", |method| {
            method == "conductor_addServerAsVoter"
        })
        .await;
    assert_eq!(cluster.ids().await, ["s1", "s2", "s4", "s3"]);

    cluster
        .conductors
        .call("s2", "conductor_transferLeader", &json!([]))
        .await
        .unwrap();
    cluster.leader(|leader| leader != "s2").await;
    cluster
        .follow("Change addresses", &resolved, |_| true)
        .await;
    assert!(
        cluster
            .members()
            .await
            .contains(&("s2".to_owned(), resolved))
    );
    cluster.conductors.end().await.unwrap();
    nothing_left(&name);
}
