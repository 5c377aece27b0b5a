//! Compares the changes of the membership. The server 0 leads, and receives all calls.

use std::fs;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{Event, Pair};
use crate::cluster_status::run_alone;
use crate::common::simulated_cluster::Liveness;
use crate::common::simulated_cluster::Process::Conductor;
use crate::devnet::{rpc, wait_until};

const ADD_NONVOTER: &str = "conductor_addServerAsNonvoter";
const ADD_VOTER: &str = "conductor_addServerAsVoter";
const REMOVE: &str = "conductor_removeServer";
/// A version that no configuration has.
const FUTURE_VERSION: u64 = (1 << 53) - 1;
/// The number of failed attempts to replicate after which the leader makes its longest pause.
const MAX_FAILURE_SCALE: usize = 12;

#[tokio::test(flavor = "multi_thread")]
async fn simulated_cluster_changes_members_like_the_real_programs() {
    run_alone(
        "conformance::membership::simulated_cluster_changes_members_like_the_real_programs",
        || {
            let mut pair = Pair::start();
            pair.apply(Event::Start(0));
            pair.apply(Event::Call(Conductor(0), "conductor_resume"));
            compare_versions(&pair);
            let is_compared = (0..5).any(|_| compare_replication_pause(&mut pair));
            assert!(
                is_compared,
                "op-conductor never started within the leader's pause"
            );
            compare_new_servers(&mut pair);
            compare_lost_quorums(&mut pair);
        },
    )
    .await;
}

/// Removes a server that keeps running, and adds it again with its state.
fn compare_versions(pair: &Pair) {
    println!("==== only the latest version is accepted, and asking for it changes nothing");
    let first = pair.read_versions();
    assert_eq!(pair.read_versions(), first);
    assert!(pair.remove("s2", first));
    assert!(!pair.add(ADD_NONVOTER, "s2", 2, first));
    assert!(!pair.remove("s1", first));
    pair.wait_until_alike();

    println!("==== the removal of an unknown id is a change too");
    let second = pair.read_versions();
    assert!(pair.remove("unknown", second));
    assert!(!pair.add(ADD_VOTER, "s2", 2, second));
    assert!(!pair.add(ADD_VOTER, "s2", 1, [0; 2]));
    assert!(pair.add(ADD_NONVOTER, "s2", 2, pair.read_versions()));
    pair.wait_until_alike();
}

/// Restarts the nonvoter s2 at the beginning of the leader's longest pause, after s2 has missed the
/// removal of s1. Returns `false` if this host was too slow to query s2 within the simulated pause.
fn compare_replication_pause(pair: &mut Pair) -> bool {
    println!("==== a server that returns names the leader before it gets entries");
    let earlier_count = pair.count_failures_to_replicate();
    let mut before_pause = Instant::now();
    let host = pair.real.devnet.host(2);
    pair.real.devnet.stop_program(&host, "op-conductor");
    wait_until("the leader's longest pause", || {
        let now = Instant::now();
        let has_begun = pair.count_failures_to_replicate() >= earlier_count + MAX_FAILURE_SCALE;
        if !has_begun {
            before_pause = now;
        }
        has_begun
    });
    let pause = {
        let world = &mut pair.simulated.state().world;
        world.crash_until_longest_backoff(2);
        Duration::from_millis(world.clusters[0].member(2).unwrap().retry_at_ms - world.now_ms)
    };

    assert!(pair.remove("s1", [0; 2]));
    pair.restart_conductor(2, &[]);
    let empty_list = json!([]);
    let no_params = [&empty_list; 2];
    wait_until("a heartbeat", || {
        pair.compare_query(Conductor(2), "conductor_leaderWithID", no_params)
            .is_none()
    });
    let memberships = pair.send(Conductor(2), "conductor_clusterMembership", no_params);
    let is_within_pause = before_pause.elapsed() + Duration::from_secs(1) < pause;
    if is_within_pause {
        for membership in memberships {
            assert_eq!(membership["result"]["servers"].as_array().unwrap().len(), 3);
        }
    }

    assert!(pair.add(ADD_NONVOTER, "s1", 1, [0; 2]));
    pair.simulated.state().world.advance(1_000);
    pair.wait_until_alike();
    assert!(pair.add(ADD_VOTER, "s1", 1, [0; 2]));
    pair.simulated.state().world.clusters[0].has_backoff = false;
    is_within_pause
}

fn compare_new_servers(pair: &mut Pair) {
    println!("==== a server that has bootstrapped itself");
    assert!(pair.remove("s2", [0; 2]));
    pair.erase_state(2);
    pair.simulated.state().world.form_cluster(&[2]);
    pair.restart_conductor(2, &["--raft.bootstrap=true"]);
    pair.wait_until_alike();
    // What the server does next depends on the terms of both logs, and is not simulated.
    assert!(pair.add(ADD_NONVOTER, "s2", 2, [0; 2]));
    assert!(pair.remove("s2", [0; 2]));

    println!("==== an empty server is added and promoted");
    pair.erase_state(2);
    pair.restart_conductor(2, &["--raft.bootstrap=false"]);
    pair.wait_until_alike();
    for method in [ADD_NONVOTER, ADD_VOTER] {
        assert!(pair.add(method, "s2", 2, pair.read_versions()));
        pair.wait_until_alike();
    }

    println!("==== a voter moves to another address");
    let address = format!("--consensus.advertised={}:50051", pair.real.devnet.host(2));
    pair.restart_conductor(2, &["--consensus.port=50051", &address]);
    pair.simulated.state().world.clusters[0].members[2].has_old_address = true;
    pair.wait_until_alike();
    assert!(pair.add(ADD_NONVOTER, "s2", 2, pair.read_versions()));
    pair.wait_until_alike();
}

fn compare_lost_quorums(pair: &mut Pair) {
    println!("==== a follower is removed while the other one is down");
    pair.apply(Event::Crash(Conductor(2)));
    assert!(!pair.remove("s1", [0; 2]));
    pair.wait_until_alike();
    pair.restart_conductor(2, &[]);
    pair.wait_until_first_server_sequences();
    pair.wait_until_alike();

    println!("==== a transfer to a voter with a mistyped id");
    assert!(pair.remove("s2", [0; 2]));
    assert!(pair.add(ADD_VOTER, "typo", 2, [0; 2]));
    pair.wait_until_alike();
    let params = pair
        .raft_addresses(2)
        .map(|address| json!(["typo", address]));
    assert!(pair.call_leader("conductor_transferLeaderToServer", &params));
    pair.wait_until_alike();
    assert!(pair.remove("typo", [0; 2]));

    println!("==== a hung server is added as a voter that the quorum needs");
    let devnet = &pair.real.devnet;
    devnet.send_signal(&devnet.host(1), "op-conductor", Signal::STOP);
    pair.simulated.state().world.servers[1].conductor.liveness = Liveness::Frozen;
    assert!(pair.add(ADD_VOTER, "s1", 1, [0; 2]));
    pair.wait_until_alike();
    devnet.send_signal(&devnet.host(1), "op-conductor", Signal::CONT);
}

/// In each array of two, the first element belongs to the real cluster.
impl Pair {
    /// Adds the address of `server` under `id`, and returns whether the call succeeded.
    fn add(&self, method: &str, id: &str, server: usize, versions: [u64; 2]) -> bool {
        let addresses = self.raft_addresses(server);
        let params = [0, 1].map(|side| json!([id, addresses[side], versions[side]]));
        self.call_leader(method, &params)
    }

    /// Removes `id`, and returns whether the call succeeded.
    fn remove(&self, id: &str, versions: [u64; 2]) -> bool {
        self.call_leader(REMOVE, &versions.map(|version| json!([id, version])))
    }

    fn call_leader(&self, method: &str, params: &[Value; 2]) -> bool {
        self.compare_call(Conductor(0), method, params.each_ref())
    }

    /// Only s0 can win the election after the lost quorum, but it passes leadership to s2 if its first
    /// attempt to start the sequencer fails. That depends on timing, and is not simulated.
    fn wait_until_first_server_sequences(&self) {
        let [first, other] = [0, 2].map(|server| self.real.devnet.conductor_url(server));
        let params = json!(["s0", self.raft_addresses(0)[0]]);
        wait_until("the sequencer of s0", || {
            if rpc::returns_true(&other, "conductor_leader") {
                rpc::call_with(&other, "conductor_transferLeaderToServer", &params);
            }
            rpc::returns_true(&first, "admin_sequencerActive")
        });
    }

    /// Returns the versions that the refusals of a wrong version name.
    fn read_versions(&self) -> [u64; 2] {
        let params = json!(["", FUTURE_VERSION]);
        let prefix = format!("configuration changed since {FUTURE_VERSION} (latest is ");
        self.urls(Conductor(0)).map(|url| {
            let error = rpc::error_message(&url, REMOVE, &params);
            let version = error.strip_prefix(&prefix).expect(&error);
            version.trim_end_matches(')').parse().expect(&error)
        })
    }

    /// Returns how often the real leader has failed to send entries to s2.
    fn count_failures_to_replicate(&self) -> usize {
        let devnet = &self.real.devnet;
        let log = fs::read(devnet.log_path(&devnet.host(0), "op-conductor")).unwrap();
        String::from_utf8_lossy(&log)
            .lines()
            // From v0.9.5, the peer is printed with the names of its fields, as in `ID:s2`.
            .filter(|line| line.contains("failed to appendEntries") && line.contains("s2 "))
            .count()
    }

    fn raft_addresses(&self, server: usize) -> [String; 2] {
        let mut flags = self.real.conductor_flags[&self.real.devnet.host(server)].iter();
        let real = flags.find_map(|flag| flag.strip_prefix("--consensus.advertised="));
        let world = &self.simulated.state().world;
        [real.unwrap(), &world.servers[server].raft_address].map(str::to_owned)
    }

    fn erase_state(&mut self, server: usize) {
        let host = self.real.devnet.host(server);
        self.real.devnet.stop_program(&host, "op-conductor");
        fs::remove_dir_all(self.real.server_dir(&host)).unwrap();
        self.simulated.state().world.start_empty_conductor(server);
    }

    /// Starts an op-conductor paused, with other values for some of its flags.
    fn restart_conductor(&mut self, server: usize, new_flags: &[&str]) {
        let host = self.real.devnet.host(server);
        let flags = self.real.conductor_flags.get_mut(&host).unwrap();
        for &flag in new_flags {
            let (name, _) = flag.split_once('=').unwrap();
            flags.retain(|other| !other.starts_with(name));
            flags.push(flag.to_owned());
        }
        self.real.start_conductor(&host);

        let world = &mut self.simulated.state().world;
        world.restart(Conductor(server));
        world.servers[server].conductor.is_paused = true;
    }
}
