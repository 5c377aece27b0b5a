//! Tests on real Raft that the terms in generated state prevent the loss of blocks when one server
//! is initialized again.
//!
//! The server is either bootstrapped on an empty disk or regenerated, possibly by another release
//! or after the cluster has grown. A first start on state from mixed releases is covered too.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;
use std::{fs, thread};

use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::gate::testing::{ChainHead, ConductorCluster, Network};
use op_conductor_init::gate::{Image, check_docker};
use op_conductor_init::payload::{Envelope, Head};
use op_conductor_init::plan::{Plan, Role};
use op_conductor_init::raft::{Index, LogType, Term};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::state::entries::Entries;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use self::Release::{Current, Legacy};
use crate::common::command::run;
use crate::common::state::{V3_PAYLOAD, V3_PAYLOAD_PATH};
use crate::common::{CLUSTER_SLOTS, assert_no_docker_leftovers, hex, query_oracle, temp_dir};
use crate::conductor_sequencing::wait_for_stored_state;
use crate::history_oracle::{HistoryOracle, write_chain_file};
use crate::supplied_programs::conductor_image;

/// The release of this tool that generated a server's state.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Release {
    Current,
    /// Release 0.3.0 or earlier.
    Legacy,
}

/// A situation in which badly chosen terms would lose acknowledged blocks.
#[derive(Debug, Clone, Copy)]
enum Scenario {
    /// One of three servers loses its disk, and starts `starts` times with `--raft.bootstrap=true`
    /// before the others reach it.
    Bootstrapped { old: Release, starts: u64 },
    /// A cluster of three has been running, and the state of `server` is generated again.
    Regenerated {
        old: Release,
        new: Release,
        server: u64,
    },
    /// A cluster grows from `from` to `to` servers. Its initial leader then loses its disk and is
    /// regenerated, while the others continue.
    Grown {
        old: Release,
        new: Release,
        from: u64,
        to: u64,
    },
    /// Three servers start for the first time.
    FirstStart([Release; 3]),
}

#[rustfmt::skip]
const SCENARIOS: [Scenario; 19] = [
    Scenario::Bootstrapped { old: Current, starts: 1 },
    Scenario::Bootstrapped { old: Current, starts: 2 },
    Scenario::Bootstrapped { old: Current, starts: 3 },
    Scenario::Bootstrapped { old: Current, starts: 4 },
    Scenario::Bootstrapped { old: Current, starts: 5 },
    Scenario::Bootstrapped { old: Current, starts: 6 },
    Scenario::Bootstrapped { old: Current, starts: 9 },
    Scenario::Regenerated { old: Legacy, new: Current, server: 1 },
    Scenario::Regenerated { old: Legacy, new: Current, server: 2 },
    Scenario::Regenerated { old: Current, new: Legacy, server: 1 },
    Scenario::Regenerated { old: Current, new: Current, server: 1 },
    Scenario::Grown { old: Legacy, new: Current, from: 1, to: 3 },
    Scenario::Grown { old: Legacy, new: Current, from: 2, to: 3 },
    Scenario::Grown { old: Legacy, new: Current, from: 3, to: 5 },
    Scenario::Grown { old: Current, new: Current, from: 1, to: 5 },
    Scenario::FirstStart([Current; 3]),
    Scenario::FirstStart([Current, Legacy, Legacy]),
    Scenario::FirstStart([Legacy, Current, Current]),
    Scenario::FirstStart([Legacy, Legacy, Current]),
];

fn server_id(server: u64) -> String {
    format!("n{server}")
}

fn server_address(server: u64) -> String {
    format!("n{server}.example:50050")
}

fn server_ids(servers: impl IntoIterator<Item = u64>) -> Vec<String> {
    servers.into_iter().map(server_id).collect()
}

/// Writes the state that `release` generates for `server` in a cluster whose initial leader is
/// server 1.
fn generate_server(release: Release, server: u64, cluster_size: u64, state_dir: &Path) {
    let addresses: Vec<String> = (1..=cluster_size).map(server_address).collect();
    let ids = server_ids(1..=cluster_size);
    let spec =
        ClusterSpec::parse(&SpecText::new(&addresses.join(","), &ids.join(","), "n1")).unwrap();
    let plan = Plan::new(&spec).with_payload(V3_PAYLOAD);
    let mut node = plan
        .nodes()
        .find(|node| node.server.id == server_id(server))
        .unwrap();

    // Legacy releases derived the term from the cluster size, and ended the leader's log with a
    // no-op.
    if release == Legacy {
        let term = 1 + cluster_size;
        if node.role == Role::Leader {
            let last = node.entries.last_mut().unwrap();
            last.kind = LogType::Noop;
            last.term = Term(term);
            last.data = None;
        }
        // The first two keys are `CurrentTerm` and `LastVoteTerm`.
        for (_, value) in node.stable.iter_mut().take(2) {
            *value = term.to_be_bytes().to_vec();
        }
    }

    let files = node.files(4096).unwrap();
    let server_dir = state_dir.join(server_id(server));
    fs::create_dir_all(&server_dir).unwrap();
    fs::write(server_dir.join(LOG_FILE), files.log).unwrap();
    fs::write(server_dir.join(STABLE_FILE), files.stable).unwrap();
}

/// Writes the state of a server that Raft bootstrapped as a cluster of one. Each of its `starts`
/// added one term and one no-op entry.
fn write_bootstrapped_server(server: u64, starts: u64, state_dir: &Path) {
    let last_term = 1 + starts;
    let member = json!({"suffrage": 0, "id": server_id(server), "address": server_address(server)});
    let mut log =
        vec![json!({"index": 1, "term": 1, "type": 5, "configuration": {"servers": [member]}})];
    for term in 2..=last_term {
        log.push(
            json!({"index": term, "term": term, "type": 1, "appended_at": "2026-03-01T10:00:00Z"}),
        );
    }
    let stable = json!([
        {"key": "CurrentTerm", "uint64": last_term},
        {"key": "LastVoteTerm", "uint64": last_term},
        {"key": "LastVoteCand", "bytes": hex(server_address(server).as_bytes())},
    ]);
    let node = json!({"dir": state_dir.join(server_id(server)), "log": log, "stable": stable});
    query_oracle(
        &["write"],
        "1.7.3",
        &[json!({"page_size": 4096, "nodes": [node]}).to_string()],
    );
}

/// Returns the numbers of the blocks in a server's log.
fn block_numbers(server_dir: &Path) -> BTreeSet<u64> {
    let mut entries = Entries::open(server_dir, Index(0)).unwrap();
    let mut numbers = BTreeSet::new();
    while let Some(log) = entries.next_log().unwrap() {
        if log.kind != LogType::Command {
            continue;
        }
        if let Some(data) = log.data.as_deref() {
            numbers.insert(Head::peek(data).unwrap().number);
        }
    }
    numbers
}

/// Returns the oracle step that starts `servers` and commits three blocks.
fn start_step(servers: impl IntoIterator<Item = u64>) -> Value {
    json!({"start": server_ids(servers), "apply": 3})
}

/// Returns the oracle step that starts `server`, adds it as a voter the way op-conductor does, and
/// commits two blocks.
fn add_voter_step(server: u64) -> Value {
    let params = json!([server_id(server), server_address(server), 0]);
    json!({"start": [server_id(server)], "method": "conductor_addServerAsVoter", "params": params, "apply": 2})
}

/// A cluster that the oracle boots several times on the same state directory.
struct OracleCluster<'a, 'chain> {
    oracle: &'a mut HistoryOracle<'chain>,
    state_dir: &'a Path,
    /// The numbers of the blocks that were acknowledged in any boot so far, as a JSON array.
    acknowledged: Value,
}

impl OracleCluster<'_, '_> {
    /// Generates the state of all servers.
    fn generate(&self, release: Release, cluster_size: u64) {
        for server in 1..=cluster_size {
            generate_server(release, server, cluster_size, self.state_dir);
        }
    }

    fn wipe_server(&self, server: u64) {
        fs::remove_dir_all(self.state_dir.join(server_id(server))).unwrap();
    }

    /// Boots the cluster by executing `steps`, and returns the oracle's response.
    fn boot(&mut self, cluster_size: u64, steps: &[Value]) -> Value {
        let history = json!({"servers": server_ids(1..=cluster_size), "acked": self.acknowledged});
        let request =
            json!({"dir": self.state_dir, "boot": history, "orders": steps, "patience": 25});
        let response = self.oracle.send_request(&request).unwrap();
        self.acknowledged = response["acked"].clone();
        response
    }

    /// Returns whether every acknowledged block is in the logs of a majority.
    ///
    /// The state machines cannot show this. A server that ran alone has applied indexes that the
    /// cluster later overwrote, and it never applies an index twice.
    fn majority_has_acknowledged_blocks(&self) -> bool {
        let logs: Vec<BTreeSet<u64>> = fs::read_dir(self.state_dir)
            .unwrap()
            .map(|entry| block_numbers(&entry.unwrap().path()))
            .collect();
        self.acknowledged.as_array().unwrap().iter().all(|number| {
            let number = number.as_u64().unwrap();
            let copies = logs.iter().filter(|log| log.contains(&number)).count();
            2 * copies > logs.len()
        })
    }
}

impl Scenario {
    /// Plays the scenario, and returns the oracle's response to the last boot.
    fn play(self, cluster: &mut OracleCluster<'_, '_>) -> Value {
        let state_dir = cluster.state_dir;
        match self {
            Scenario::Bootstrapped { old, starts } => {
                cluster.generate(old, 3);
                cluster.boot(3, &[start_step(1..=3)]);
                cluster.wipe_server(3);
                write_bootstrapped_server(3, starts, state_dir);
                let failover = json!({"stop_leader": true, "apply": 5});
                cluster.boot(3, &[start_step(1..=3), failover, start_step(1..=3)])
            }
            Scenario::Regenerated { old, new, server } => {
                cluster.generate(old, 3);
                cluster.boot(3, &[start_step(1..=3)]);
                cluster.wipe_server(server);
                generate_server(new, server, 3, state_dir);
                cluster.boot(3, &[start_step(1..=3)])
            }
            Scenario::Grown { old, new, from, to } => {
                cluster.generate(old, from);
                let mut steps = vec![start_step(1..=from)];
                steps.extend((from + 1..=to).map(add_voter_step));
                cluster.boot(to, &steps);
                cluster.wipe_server(1);
                generate_server(new, 1, to, state_dir);
                cluster.boot(to, &[start_step(2..=to), start_step([1])])
            }
            Scenario::FirstStart(releases) => {
                for (server, release) in (1..=3).zip(releases) {
                    generate_server(release, server, 3, state_dir);
                }
                cluster.boot(3, &[start_step(1..=3)])
            }
        }
    }

    /// Plays the scenario in a new directory. Returns the oracle's last response as an error if an
    /// acknowledged block is lost, the cluster is stuck, or a first start elects the wrong leader.
    fn check(self, oracle: &mut HistoryOracle<'_>) -> Result<(), Value> {
        let dir = temp_dir();
        let mut cluster = OracleCluster {
            oracle,
            state_dir: dir.path(),
            acknowledged: json!([]),
        };
        let response = self.play(&mut cluster);

        let has_wrong_leader = matches!(self, Scenario::FirstStart(_)) && response["first"] != "n1";
        let is_healthy = cluster.majority_has_acknowledged_blocks() && response["stuck"] == false;
        if has_wrong_leader || !is_healthy {
            return Err(response);
        }
        Ok(())
    }
}

/// Checks the scenarios on four threads, and returns those that failed, each with the oracle's
/// response.
fn failed_scenarios(scenarios: &[Scenario]) -> Vec<(Scenario, Value)> {
    let chain_file = write_chain_file("v3.ssz");
    let queue = Mutex::new(scenarios.to_vec());
    let failures = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let mut oracle = HistoryOracle::new("1.7.3", &chain_file);
                loop {
                    let Some(scenario) = queue.lock().unwrap().pop() else {
                        break;
                    };
                    if let Err(response) = scenario.check(&mut oracle) {
                        failures.lock().unwrap().push((scenario, response));
                    }
                }
            });
        }
    });
    failures.into_inner().unwrap()
}

#[test]
fn no_acknowledged_block_is_lost_when_a_server_is_reinitialized() {
    let failures = failed_scenarios(&SCENARIOS);
    assert!(failures.is_empty(), "{failures:#?}");
}

/// This is the negative control. It shows that the test above can detect a loss.
#[test]
fn legacy_state_loses_blocks_when_a_server_is_bootstrapped_again() {
    let scenario = Scenario::Bootstrapped {
        old: Legacy,
        starts: 1,
    };
    assert_eq!(failed_scenarios(&[scenario]).len(), 1);
}

/// The time that an election or a membership update may take on a host under load.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Calls `method` on the servers `ids` in turn, until one of them returns a result that satisfies
/// `is_expected`.
async fn wait_for_rpc_result(
    conductors: &ConductorCluster,
    ids: &[&str],
    method: &str,
    params: &Value,
    is_expected: impl Fn(&Value) -> bool,
) {
    let polling = timeout(TIMEOUT, async {
        loop {
            for id in ids {
                let result = conductors.call(id, method, params).await;
                if result.is_ok_and(|result| is_expected(&result)) {
                    return;
                }
            }
            sleep(Duration::from_millis(100)).await;
        }
    });
    if polling.await.is_err() {
        panic!(
            "{method} never returned the expected result on {ids:?}\n{}",
            conductors.logs().await
        );
    }
}

/// Runs [`Scenario::Bootstrapped`] on unmodified op-conductor.
#[tokio::test(flavor = "multi_thread")]
async fn op_conductor_bootstrapped_on_an_empty_disk_rejoins_the_cluster() {
    let _slot = CLUSTER_SLOTS.acquire_many(2).await.unwrap();
    check_docker()
        .await
        .unwrap_or_else(|reason| panic!("{reason}"));
    let site = Network::create().await.unwrap();
    let network_name = site.name().to_owned();
    let image = conductor_image("v0.9.4", &site).await;
    let stub = Image::stub(&|_| ()).await.unwrap();
    let mut conductors = ConductorCluster::new(site);

    // Generate a cluster of three and start it. Only s3 has the bootstrap flag.
    let dir = tempfile::tempdir().unwrap();
    let state = dir.path().join("state");
    let ids = ["s1", "s2", "s3"];
    let addresses = ids.map(ConductorCluster::address).join(",");
    run(&[
        "generate",
        "--nodes",
        &addresses,
        "--server-ids",
        "s1,s2,s3",
        "--initial-leader",
        "s1",
        "--unsafe-head",
        V3_PAYLOAD_PATH,
        "--output-dir",
        state.to_str().unwrap(),
    ])
    .expect_exit(0);
    for id in ids {
        conductors
            .start_stub(&stub, id, V3_PAYLOAD, ChainHead::Seeded)
            .await
            .unwrap();
        let flags: &[&str] = if id == "s3" {
            &["--raft.bootstrap=true"]
        } else {
            &[]
        };
        conductors
            .start_in_place(&image, id, &state.join(id), flags)
            .await
            .unwrap();
    }
    conductors.wait_for_sequencing(TIMEOUT).await.unwrap();

    // s3 loses its disk, and bootstraps a cluster of its own.
    conductors.stop("s3").await.unwrap();
    for file in [LOG_FILE, STABLE_FILE] {
        fs::remove_file(state.join("s3").join(file)).unwrap();
    }
    conductors.restart("s3").await.unwrap();
    let membership = "conductor_clusterMembership";
    let no_params = json!([]);
    wait_for_rpc_result(&conductors, &["s3"], membership, &no_params, |result| {
        result["servers"].is_array()
    })
    .await;

    // After another restart, s3 learns all three members.
    conductors.stop("s3").await.unwrap();
    conductors.restart("s3").await.unwrap();
    wait_for_rpc_result(&conductors, &["s3"], membership, &no_params, |result| {
        result["servers"]
            .as_array()
            .is_some_and(|servers| servers.len() == 3)
    })
    .await;

    // A block that is committed while the initial leader is down reaches all three servers.
    conductors.stop("s1").await.unwrap();
    let block = Envelope::decode(V3_PAYLOAD).unwrap().child().unwrap();
    let params = json!([block.to_json().unwrap()]);
    wait_for_rpc_result(
        &conductors,
        &["s2", "s3"],
        "conductor_commitUnsafePayload",
        &params,
        |_| true,
    )
    .await;
    conductors.restart("s1").await.unwrap();
    for id in ids {
        wait_for_stored_state(&conductors, id, |node| {
            node.head.is_some_and(|stored| stored.head == block.head())
        })
        .await;
    }

    conductors.tear_down().await.unwrap();
    assert_no_docker_leftovers(&network_name);
}
