//! Runs the RPC calls of docs/guides/operations.md that transfer leadership and change the
//! membership, against real op-conductors in containers.

use std::path::Path;
use std::time::Duration;

use op_conductor_init::gate::testing::{ChainHead, ConductorCluster, ConductorImage, Network};
use op_conductor_init::gate::{Image, Target, check_docker};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::common::program::program;
use crate::common::{CLUSTER_SLOTS, assert_no_docker_leftovers};

const GUIDE: &str = include_str!("../../docs/guides/operations.md");
const HEAD_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");
const RELEASE: &str = "v0.9.4";
const TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[tokio::test(flavor = "multi_thread")]
async fn operations_guide_changes_leader_and_members_of_running_cluster() {
    let _slots = CLUSTER_SLOTS.acquire_many(2).await.unwrap();
    check_docker()
        .await
        .unwrap_or_else(|reason| panic!("{reason}"));
    let site = Network::create().await.unwrap();
    let site_name = site.name().to_owned();

    // Start three servers on generated state.
    let mut cluster = ContainerCluster::new(site).await;
    let state_dir = tempfile::tempdir().unwrap();
    generate_state(state_dir.path());
    for id in ["s1", "s2", "s3"] {
        cluster.start_server(id, &state_dir.path().join(id)).await;
    }
    cluster.wait_for_leader(|id| id == "s1").await;

    // Transfer leadership to s2. A leader reports its own address in resolved form, at which the
    // other servers can reach it too.
    let transfer = guide_calls_of_method("Transfer leadership", "conductor_transferLeaderToServer");
    cluster.send_to_leader(&transfer).await;
    cluster.wait_for_leader(|id| id == "s2").await;
    let leader = cluster.call("s2", "conductor_leaderWithID").await;
    let resolved_address = leader["addr"].as_str().unwrap();

    // Add a fourth server with an empty directory.
    let empty_dir = tempfile::tempdir().unwrap();
    cluster.start_server("s4", empty_dir.path()).await;
    cluster
        .send_to_leader(&guide_calls("Add a server", ""))
        .await;
    assert_eq!(cluster.member_ids().await, ["s1", "s2", "s3", "s4"]);

    // Remove s3 twice. The second removal names a server that is not a member.
    cluster
        .conductors
        .stop_and_remove("s3", tempfile::tempdir().unwrap().path())
        .await
        .unwrap();
    for _ in 0..2 {
        cluster
            .send_to_leader(&guide_calls("Remove a server", ""))
            .await;
        assert_eq!(cluster.member_ids().await, ["s1", "s2", "s4"]);
    }

    // Re-add s3 with an empty directory.
    cluster.start_conductor("s3", empty_dir.path()).await;
    let add_voter = guide_calls_of_method("Re-add a removed server", "conductor_addServerAsVoter");
    cluster.send_to_leader(&add_voter).await;
    assert_eq!(cluster.member_ids().await, ["s1", "s2", "s4", "s3"]);

    // Change the address of s2 while it is a follower.
    cluster.call("s2", "conductor_transferLeader").await;
    cluster.wait_for_leader(|id| id != "s2").await;
    cluster
        .send_to_leader(&guide_calls("Change addresses", resolved_address))
        .await;
    let members = cluster.members().await;
    assert!(
        members
            .iter()
            .any(|member| member.id == "s2" && member.address == resolved_address)
    );

    cluster.conductors.tear_down().await.unwrap();
    assert_no_docker_leftovers(&site_name);
}

/// Generates the state of s1, s2 and s3, with s1 as the initial leader.
fn generate_state(state_dir: &Path) {
    let addresses = ["s1", "s2", "s3"].map(ConductorCluster::address).join(",");
    let output = program()
        .args([
            "generate",
            "--nodes",
            &addresses,
            "--server-ids",
            "s1,s2,s3",
        ])
        .args(["--initial-leader", "s1", "--unsafe-head", HEAD_FILE])
        .arg("--output-dir")
        .arg(state_dir)
        .output()
        .unwrap();
    assert!(output.status.success());
}

/// An RPC call that the guide sends to the leader.
struct GuideCall {
    method: String,
    params: Value,
}

impl GuideCall {
    /// Parses a line of the guide, and replaces its server ids and addresses with those of this
    /// test. Returns `None` if the line is not a call to the leader.
    fn parse(line: &str, new_address: &str) -> Option<GuideCall> {
        let line = line.trim();
        let call = line
            .strip_prefix("rpc \"$(leader)\" ")
            .or(line.strip_prefix("rpc \"$LEADER\" "))?;
        let (method, arguments) = call.split_once(' ').unwrap_or((call, ""));
        let quoted_params = arguments.split('\'').nth(1).unwrap_or_default();
        let params = quoted_params
            .replace("new-2.example:50050", new_address)
            .replace("sequencer-", "s")
            .replace("seq-", "s")
            .replace(".example", "");
        Some(GuideCall {
            method: method.to_owned(),
            params: serde_json::from_str(&format!("[{params}]")).expect("parameters are JSON"),
        })
    }
}

/// Returns the calls to the leader in a section of the guide. `new_address` replaces the address to
/// which the guide moves a server.
fn guide_calls(heading: &str, new_address: &str) -> Vec<GuideCall> {
    let after_heading = GUIDE
        .split(&format!("\n## {heading}\n"))
        .nth(1)
        .expect("the guide has this heading");
    let section = after_heading.split("\n## ").next().unwrap_or_default();
    let calls: Vec<GuideCall> = section
        .lines()
        .filter_map(|line| GuideCall::parse(line, new_address))
        .collect();
    assert!(!calls.is_empty(), "{heading}");
    calls
}

/// Returns only the calls of `method` in a section of the guide.
fn guide_calls_of_method(heading: &str, method: &str) -> Vec<GuideCall> {
    let mut calls = guide_calls(heading, "");
    calls.retain(|call| call.method == method);
    calls
}

/// A server in the response to `conductor_clusterMembership`.
struct ClusterMember {
    id: String,
    address: String,
}

/// Real op-conductors in containers, each with a stub for its op-node and execution client.
struct ContainerCluster {
    conductors: ConductorCluster,
    conductor_image: ConductorImage,
    stub_image: Image,
}

impl ContainerCluster {
    /// Prepares the images, without starting a server.
    async fn new(site: Network) -> ContainerCluster {
        let target: Target = format!("op-conductor:{RELEASE}").parse().unwrap();
        let image = Image::for_target(&target, &|_| ()).await.unwrap();
        let conductor_image = ConductorImage::from_image(image, &site).await.unwrap();
        let stub_image = Image::stub(&|_| ()).await.unwrap();
        ContainerCluster {
            conductors: ConductorCluster::new(site),
            conductor_image,
            stub_image,
        }
    }

    /// Starts the stub and the op-conductor of a new server.
    async fn start_server(&mut self, id: &str, server_dir: &Path) {
        let payload = std::fs::read(HEAD_FILE).unwrap();
        self.conductors
            .start_stub(&self.stub_image, id, &payload, ChainHead::Seeded)
            .await
            .unwrap();
        self.start_conductor(id, server_dir).await;
    }

    /// Starts an op-conductor and waits until it responds, which implies that its Raft is running.
    async fn start_conductor(&mut self, id: &str, server_dir: &Path) {
        self.conductors
            .start(&self.conductor_image, id, server_dir, &[])
            .await
            .unwrap();
        let deadline = Instant::now() + TIMEOUT;
        while self
            .conductors
            .call(id, "conductor_active", &json!([]))
            .await
            .is_err()
        {
            assert!(
                Instant::now() < deadline,
                "{id} does not respond\n{}",
                self.conductors.logs().await
            );
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Calls a method without parameters, which must succeed.
    async fn call(&self, id: &str, method: &str) -> Value {
        self.conductors.call(id, method, &json!([])).await.unwrap()
    }

    /// Waits until a server that `is_expected` accepts is both the leader and the active sequencer,
    /// and returns its id.
    async fn wait_for_leader(&self, is_expected: impl Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            if let Some(leader) = self.conductors.sequencing_leader().await.unwrap()
                && is_expected(&leader)
            {
                return leader;
            }
            sleep(POLL_INTERVAL).await;
        }
        panic!(
            "the expected server is not the leader\n{}",
            self.conductors.logs().await
        );
    }

    /// Sends each call to the server that is the leader at that time. All calls must succeed.
    async fn send_to_leader(&self, calls: &[GuideCall]) {
        for GuideCall { method, params } in calls {
            let leader = self.wait_for_leader(|_| true).await;
            let deadline = Instant::now() + TIMEOUT;
            while let Err(error) = self.conductors.call(&leader, method, params).await {
                // The leader may still be waiting for a DNS query that it sent while the server was
                // gone.
                let error = format!("{error:?}");
                let can_retry = error.contains("dial tcp: lookup ") && Instant::now() < deadline;
                assert!(
                    can_retry,
                    "{method} {params}: {error}\n{}",
                    self.conductors.logs().await
                );
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Returns the members that the leader reports.
    async fn members(&self) -> Vec<ClusterMember> {
        let leader = self.wait_for_leader(|_| true).await;
        let membership = self.call(&leader, "conductor_clusterMembership").await;
        membership["servers"]
            .as_array()
            .unwrap()
            .iter()
            .map(|server| ClusterMember {
                id: server["id"].as_str().unwrap().to_owned(),
                address: server["addr"].as_str().unwrap().to_owned(),
            })
            .collect()
    }

    async fn member_ids(&self) -> Vec<String> {
        self.members()
            .await
            .into_iter()
            .map(|member| member.id)
            .collect()
    }
}
