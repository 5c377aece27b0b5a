//! Tests that the initial leader wins the first election when real hashicorp/raft runs, in
//! containers, on generated state.
//!
//! Each cluster has its own Docker network, and each test checks that no container or network is
//! left behind.

use std::fmt::Display;
use std::future::Future;
use std::path::Path;
use std::time::Duration;

use op_conductor_init::gate::testing::{Cluster, Network, NodeEvent, NodeEventKind};
use op_conductor_init::gate::{Image, Target, check_docker};
use op_conductor_init::raft::{Server, Suffrage};
use ring::digest::{SHA256, digest};
use tempfile::TempDir;
use tokio::sync::SemaphorePermit;
use tokio::time::sleep;

use crate::common::output::Capture;
use crate::common::program::program;
use crate::common::{CLUSTER_SLOTS, SplitMix, assert_no_docker_leftovers, hex};

/// Raft's own timeouts are 1 to 2 s. The rest is a margin for a host under load.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The state to generate, and the version of hashicorp/raft to run on it.
struct ClusterConfig {
    voter_count: usize,
    /// The number of the initial leader, counted from 1.
    leader: usize,
    /// The nonvoters are numbered after the voters.
    nonvoter_count: usize,
    generate_flags: Vec<&'static str>,
    raft_version: &'static str,
}

fn server_id(number: usize) -> String {
    format!("s{number}")
}

impl ClusterConfig {
    fn new(voter_count: usize, leader: usize) -> ClusterConfig {
        ClusterConfig {
            voter_count,
            leader,
            nonvoter_count: 0,
            generate_flags: Vec::new(),
            raft_version: "1.7.3",
        }
    }

    fn leader_id(&self) -> String {
        server_id(self.leader)
    }

    fn ids(&self) -> Vec<String> {
        (1..=self.voter_count + self.nonvoter_count)
            .map(server_id)
            .collect()
    }

    /// Returns the members that every server must know after the first election.
    fn expected_members(&self) -> Vec<Server> {
        let mut members = Vec::new();
        for (position, id) in self.ids().into_iter().enumerate() {
            let suffrage = if position < self.voter_count {
                Suffrage::Voter
            } else {
                Suffrage::Nonvoter
            };
            let address = Cluster::address(&id);
            members.push(Server {
                suffrage,
                id,
                address,
            });
        }
        members
    }

    /// Runs the `generate` command for this cluster.
    fn generate_state(&self, output_dir: &Path) {
        let ids = self.ids();
        let addresses: Vec<String> = ids.iter().map(|id| Cluster::address(id)).collect();
        let nonvoters = &ids[self.voter_count..];
        program()
            .arg("generate")
            .args(["--nodes", &addresses.join(",")])
            .args(["--server-ids", &ids.join(",")])
            .args(["--initial-leader", &self.leader_id()])
            .arg("--output-dir")
            .arg(output_dir)
            .args(["--nonvoters", &nonvoters.join(",")])
            .args(&self.generate_flags)
            .capture()
            .expect_exit(0);
    }
}

/// Returns the winner of each election in `events`, in order.
fn elected_leaders(events: &[NodeEvent]) -> Vec<String> {
    events
        .iter()
        .filter(|event| event.is_leader())
        .map(|event| event.node.clone())
        .collect()
}

/// Returns the members of the last configuration that server `id` reported.
fn latest_configuration<'a>(events: &'a [NodeEvent], id: &str) -> Option<&'a [Server]> {
    events.iter().rev().find_map(|event| match &event.kind {
        NodeEventKind::Configuration(members) if event.node == id => Some(members.as_slice()),
        _ => None,
    })
}

/// Returns whether `event` reports a configuration in which the reporting server is a voter.
fn reports_itself_as_voter(event: &NodeEvent) -> bool {
    let NodeEventKind::Configuration(members) = &event.kind else {
        return false;
    };
    members
        .iter()
        .any(|member| member.id == event.node && member.suffrage == Suffrage::Voter)
}

/// Generated state, and the Raft containers that run on it.
struct RaftCluster {
    containers: Cluster,
    /// The image for the next server that is started.
    image: Image,
    config: ClusterConfig,
    state_dir: TempDir,
    network_name: String,
    _slot: SemaphorePermit<'static>,
}

impl RaftCluster {
    /// Generates the state, without starting a server.
    async fn prepare(config: ClusterConfig) -> RaftCluster {
        let slot = CLUSTER_SLOTS.acquire().await.unwrap();
        check_docker()
            .await
            .unwrap_or_else(|reason| panic!("{reason}"));
        let image = Image::for_target(&Target::Raft(config.raft_version), &|_| ())
            .await
            .unwrap();
        let site = Network::create().await.unwrap();
        let network_name = site.name().to_owned();
        let containers = Cluster::new(site);
        let state_dir = tempfile::tempdir().unwrap();
        config.generate_state(state_dir.path());
        RaftCluster {
            containers,
            image,
            config,
            state_dir,
            network_name,
            _slot: slot,
        }
    }

    /// Generates the state and starts all servers, in an order that depends on `seed`.
    async fn start(config: ClusterConfig, seed: u64) -> RaftCluster {
        let mut cluster = RaftCluster::prepare(config).await;
        let mut random = SplitMix(seed);
        let mut ids = cluster.config.ids();
        while !ids.is_empty() {
            let id = ids.swap_remove(random.index(ids.len()));
            cluster.start_server(&id, &[]).await;
        }
        cluster
    }

    /// Starts server `id` on its generated state.
    async fn start_server(&mut self, id: &str, flags: &[&str]) {
        let server_dir = self.state_dir.path().join(id);
        self.start_server_on(id, &server_dir, flags).await;
    }

    /// Starts server `id` on the state in `server_dir`.
    async fn start_server_on(&mut self, id: &str, server_dir: &Path, flags: &[&str]) {
        let result = self
            .containers
            .start(&self.image, id, server_dir, flags)
            .await;
        self.unwrap_with_logs(result).await;
    }

    /// Returns the value of `result`, or panics with the logs of all containers.
    async fn unwrap_with_logs<T, E: Display>(&self, result: Result<T, E>) -> T {
        match result {
            Ok(value) => value,
            Err(error) => panic!("{error}\n{}", self.containers.logs().await),
        }
    }

    /// Polls the events of all servers until `find` returns a value. Panics after `timeout`.
    async fn wait_for<T>(
        &self,
        description: &str,
        timeout: Duration,
        find: impl FnMut(&[NodeEvent]) -> Option<T>,
    ) -> T {
        let result = self.containers.wait_for(description, timeout, find).await;
        self.unwrap_with_logs(result).await
    }

    /// Polls the events of all servers until they satisfy `condition`.
    async fn wait_until(&self, description: &str, condition: impl Fn(&[NodeEvent]) -> bool) {
        self.wait_for(description, ELECTION_TIMEOUT, |events| {
            condition(events).then_some(())
        })
        .await;
    }

    async fn wait_for_first_leader(&self) -> String {
        self.wait_for("a leader", ELECTION_TIMEOUT, |events| {
            elected_leaders(events).first().cloned()
        })
        .await
    }

    /// Asserts that the initial leader wins the first election, and that no other server requests
    /// votes before that.
    async fn assert_initial_leader_wins(&self) {
        let initial_leader = self.config.leader_id();
        let first_leader = self.wait_for_first_leader().await;

        let events = self.unwrap_with_logs(self.containers.events().await).await;
        let campaigns: Vec<&NodeEvent> =
            events.iter().filter(|event| event.is_campaign()).collect();
        let first_win = campaigns
            .iter()
            .position(|event| event.is_leader())
            .unwrap();
        let has_rival = campaigns[..first_win]
            .iter()
            .any(|event| event.node != initial_leader);
        if first_leader != initial_leader || has_rival {
            panic!(
                "first leader {first_leader}, campaigns {campaigns:?}\n{}",
                self.containers.logs().await
            );
        }
    }

    /// Asserts that the servers `ids` all reach the expected configuration.
    async fn assert_configuration_converges(&self, ids: &[String]) {
        let members = self.config.expected_members();
        self.wait_until("the same configuration on all nodes", |events| {
            ids.iter()
                .all(|id| latest_configuration(events, id) == Some(members.as_slice()))
        })
        .await;
    }

    /// Submits a command to `leader`, and asserts that the servers `ids` all apply it.
    async fn assert_command_replicates(&self, leader: &str, ids: &[String]) {
        let result = self
            .containers
            .call(leader, "POST", "/apply", r#"{"data":"c0ffee"}"#)
            .await;
        self.unwrap_with_logs(result).await;

        let applied = NodeEventKind::Applied(hex(digest(&SHA256, &[0xc0, 0xff, 0xee]).as_ref()));
        self.wait_until("the command on all nodes", |events| {
            ids.iter().all(|id| {
                events
                    .iter()
                    .any(|event| event.node == *id && event.kind == applied)
            })
        })
        .await;
    }

    /// Asserts that the initial leader wins, and replicates its configuration and a command to all
    /// servers.
    async fn assert_healthy_start(&self) {
        let ids = self.config.ids();
        self.assert_initial_leader_wins().await;
        self.assert_configuration_converges(&ids).await;
        self.assert_command_replicates(&self.config.leader_id(), &ids)
            .await;
    }

    /// Removes the containers and the network, and asserts that they are gone.
    async fn shut_down(self) {
        self.containers.tear_down().await.unwrap();
        assert_no_docker_leftovers(&self.network_name);
    }
}

/// Spawns all `futures`, and waits for them to finish.
async fn run_concurrently<F: Future<Output = ()> + Send + 'static>(
    futures: impl IntoIterator<Item = F>,
) {
    let tasks: Vec<_> = futures.into_iter().map(tokio::spawn).collect();
    for task in tasks {
        task.await.unwrap();
    }
}

/// Starts a cluster in the order that `seed` selects, checks its first election, and removes it.
async fn assert_elects_initial_leader(config: ClusterConfig, seed: u64) {
    let cluster = RaftCluster::start(config, seed).await;
    cluster.assert_healthy_start().await;
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn initial_leader_wins_in_every_cluster_size() {
    let checks = [1, 2, 5, 7].map(|size| {
        assert_elects_initial_leader(ClusterConfig::new(size, 1 + size / 2), size as u64)
    });
    run_concurrently(checks).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn initial_leader_wins_in_twenty_random_start_orders() {
    let mut checks = Vec::new();
    for seed in 1..=20_u64 {
        let leader = 1 + usize::try_from(seed % 3).unwrap();
        let mut config = ClusterConfig::new(3, leader);
        if seed.is_multiple_of(2) {
            config.generate_flags = vec!["--initial-term", "57", "--page-size", "16384"];
        }
        checks.push(assert_elects_initial_leader(config, seed));
    }
    run_concurrently(checks).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn initial_leader_wins_on_every_raft_version() {
    let mut checks = Vec::new();
    for (position, raft_version) in ["1.6.1", "1.7.1", "1.8.0"].into_iter().enumerate() {
        let config = ClusterConfig {
            raft_version,
            ..ClusterConfig::new(3, 1 + position % 3)
        };
        checks.push(assert_elects_initial_leader(config, position as u64));
    }
    run_concurrently(checks).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nonvoters_receive_the_log_and_never_campaign() {
    let config = ClusterConfig {
        nonvoter_count: 2,
        ..ClusterConfig::new(3, 2)
    };
    assert_elects_initial_leader(config, 7).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_election_starts_before_the_initial_leader_runs() {
    let mut cluster = RaftCluster::prepare(ClusterConfig::new(3, 2)).await;
    cluster.start_server("s1", &[]).await;
    cluster.start_server("s3", &[]).await;
    sleep(Duration::from_secs(3)).await;
    let events = cluster.containers.events().await.unwrap();
    assert!(
        events
            .iter()
            .any(|event| event.kind == NodeEventKind::Started),
        "{events:?}"
    );
    assert!(!events.iter().any(NodeEvent::is_campaign), "{events:?}");

    cluster.start_server("s2", &[]).await;
    cluster.assert_healthy_start().await;
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn initial_leader_wins_while_one_follower_is_down() {
    let mut cluster = RaftCluster::prepare(ClusterConfig::new(3, 1)).await;
    cluster.start_server("s2", &[]).await;
    cluster.start_server("s1", &[]).await;

    let running_ids = ["s1", "s2"].map(str::to_owned);
    cluster.assert_initial_leader_wins().await;
    cluster.assert_configuration_converges(&running_ids).await;
    cluster.assert_command_replicates("s1", &running_ids).await;
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_takes_over_when_the_initial_leader_is_killed() {
    let cluster = RaftCluster::start(ClusterConfig::new(3, 1), 3).await;
    cluster.assert_initial_leader_wins().await;

    // A follower considers itself a voter only after it has stored the leader's entries.
    cluster
        .wait_until("a follower with the leader's entries", |events| {
            events
                .iter()
                .any(|event| event.node != "s1" && reports_itself_as_voter(event))
        })
        .await;

    cluster.containers.kill("s1").await.unwrap();
    let new_leader = cluster
        .wait_for("another leader", Duration::from_secs(10), |events| {
            elected_leaders(events).into_iter().find(|id| id != "s1")
        })
        .await;
    cluster
        .assert_command_replicates(&new_leader, &["s2", "s3"].map(str::to_owned))
        .await;
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_recovers_if_the_initial_leader_exits_as_it_wins() {
    // s1 wins the election and exits at once.
    let mut cluster = RaftCluster::prepare(ClusterConfig::new(3, 1)).await;
    cluster.start_server("s2", &[]).await;
    cluster.start_server("s3", &[]).await;
    cluster.start_server("s1", &["--exit-on-leader"]).await;
    cluster.assert_initial_leader_wins().await;
    let exit = tokio::time::timeout(ELECTION_TIMEOUT, async {
        while cluster.containers.exit_code("s1").await.unwrap().is_none() {
            sleep(Duration::from_millis(100)).await;
        }
    });
    exit.await.expect("the leader exits when it wins");
    assert_eq!(cluster.containers.exit_code("s1").await.unwrap(), Some(9));

    // Give the followers time for an election, and then restart s1 on the state that it left.
    sleep(Duration::from_secs(4)).await;
    let server_dir = tempfile::tempdir().unwrap();
    cluster
        .containers
        .stop_and_remove("s1", server_dir.path())
        .await
        .unwrap();
    let earlier_leaders = elected_leaders(&cluster.containers.events().await.unwrap());
    cluster.start_server_on("s1", server_dir.path(), &[]).await;

    // The next leader is either s1 again, or a follower that received its entries in time.
    let next_leader = cluster
        .wait_for("a leader after the restart", ELECTION_TIMEOUT, |events| {
            let leaders = elected_leaders(events);
            let elected_after_restart = leaders.get(earlier_leaders.len().max(1));
            elected_after_restart.or(earlier_leaders.get(1)).cloned()
        })
        .await;
    assert!(
        earlier_leaders.len() > 1 || next_leader == "s1",
        "no follower took over, so s1 must win again, not {next_leader}"
    );
    cluster
        .assert_configuration_converges(&cluster.config.ids())
        .await;
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_is_elected_after_all_servers_restart() {
    let cluster = RaftCluster::start(ClusterConfig::new(3, 3), 5).await;
    cluster.assert_healthy_start().await;

    let ids = cluster.config.ids();
    for id in &ids {
        cluster.containers.kill(id).await.unwrap();
    }
    let election_count = elected_leaders(&cluster.containers.events().await.unwrap()).len();
    for id in &ids {
        cluster.containers.restart(id).await.unwrap();
    }

    cluster
        .wait_until("a leader after the restart", |events| {
            elected_leaders(events).len() > election_count
        })
        .await;
    cluster.assert_configuration_converges(&ids).await;
    cluster.shut_down().await;
}

/// Starts three servers on state for an open election, and returns the id of the winner.
async fn run_open_election(seed: u64) -> String {
    let config = ClusterConfig {
        generate_flags: vec!["--election", "open"],
        ..ClusterConfig::new(3, 1)
    };
    let cluster = RaftCluster::start(config, seed).await;
    let winner = cluster.wait_for_first_leader().await;
    cluster
        .assert_configuration_converges(&cluster.config.ids())
        .await;
    cluster.shut_down().await;
    winner
}

/// This is the negative control. If all servers have the same configuration, the winner is random,
/// and these tests must be able to observe that.
#[tokio::test(flavor = "multi_thread")]
async fn open_election_is_not_always_won_by_the_initial_leader() {
    for round in 0..6_u64 {
        let elections =
            [2 * round, 2 * round + 1].map(|seed| tokio::spawn(run_open_election(seed)));
        let mut winners = Vec::new();
        for election in elections {
            winners.push(election.await.unwrap());
        }
        if winners.iter().any(|winner| winner != "s1") {
            return;
        }
    }
    panic!(
        "s1 won 12 of 12 open elections, so they are not random or the test misses other winners"
    );
}

/// Runs the first `old_count` followers on raft 1.6.1, and the other servers on raft 1.7.3. The
/// initial leader must win with one old follower, and no server may win with two.
async fn check_mixed_version_election(old_count: usize) {
    let start_order = ["s3", "s2", "s1"];
    let (old_ids, new_ids) = start_order.split_at(old_count);
    let mut cluster = RaftCluster::prepare(ClusterConfig::new(3, 1)).await;

    let old_image = Image::for_target(&Target::Raft("1.6.1"), &|_| ())
        .await
        .unwrap();
    let new_image = std::mem::replace(&mut cluster.image, old_image);
    for id in old_ids {
        cluster.start_server(id, &[]).await;
    }
    cluster.image = new_image;
    for id in new_ids {
        cluster.start_server(id, &[]).await;
    }

    if old_count == 1 {
        cluster.assert_initial_leader_wins().await;
    } else {
        sleep(Duration::from_secs(8)).await;
        let events = cluster.containers.events().await.unwrap();
        assert!(!events.iter().any(NodeEvent::is_leader));
    }
    cluster.shut_down().await;
}

/// A candidate on raft 1.7 needs pre-votes from a majority, and raft 1.6 does not support them.
#[tokio::test(flavor = "multi_thread")]
async fn leader_on_raft_1_7_needs_a_majority_on_raft_1_7() {
    run_concurrently([1, 2].map(check_mixed_version_election)).await;
}
