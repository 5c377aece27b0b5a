//! Compares the files that we generate for random clusters with Go. They must be byte-identical to
//! the files that raft-boltdb writes for the same calls, pass the check of bbolt 1.4.3, and be
//! readable by every version of raft-boltdb.
//!
//! The environment variables `SPECS_COUNT` and `SPECS_SEED` set the number of clusters and the
//! first seed.

use std::path::Path;
use std::{fs, thread};

use op_conductor_init::cluster::{ClusterSpec, Election, SpecText};
use op_conductor_init::plan::{NodePlan, Plan};
use op_conductor_init::raft::LogType;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::{Value, json};

use crate::common::{SplitMix, env_number, hex, query_oracle};

/// Randomly chosen inputs for state generation.
struct RandomCluster {
    spec: ClusterSpec,
    page_size: usize,
    /// The bytes to store as the unsafe head.
    payload: Option<Vec<u8>>,
}

/// Returns between 1 and `max_len` random lowercase letters.
fn random_name(random: &mut SplitMix, max_len: usize) -> String {
    let len = 1 + random.skewed(max_len - 1);
    (0..len)
        .map(|_| char::from(b'a' + u8::try_from(random.below(26)).unwrap()))
        .collect()
}

/// Returns an IPv4, IPv6 or DNS address that is unique to the server at `position`.
fn random_address(random: &mut SplitMix, position: usize) -> String {
    match random.below(3) {
        0 => format!(
            "10.0.{}.{}:{}",
            position / 250,
            position % 250,
            1 + random.below(65535)
        ),
        1 => format!("[2001:db8::{position:x}]:50050"),
        _ => format!("{}.n{position}.example:50050", random_name(random, 63)),
    }
}

impl RandomCluster {
    /// Returns a cluster of up to 40 servers, of which about a fifth are nonvoters.
    fn from_seed(seed: u64) -> RandomCluster {
        let mut random = SplitMix(seed);
        let server_count = 1 + random.skewed(39);
        let ids: Vec<String> = (0..server_count)
            .map(|position| format!("{}-{position}", random_name(&mut random, 60)))
            .collect();
        let addresses: Vec<String> = (0..server_count)
            .map(|position| random_address(&mut random, position))
            .collect();
        let leader = random.index(server_count);
        let mut nonvoters = Vec::new();
        for (position, id) in ids.iter().enumerate() {
            if position != leader && random.below(5) == 0 {
                nonvoters.push(id.as_str());
            }
        }

        let nonvoter_list = nonvoters.join(",");
        let address_list = addresses.join(",");
        let id_list = ids.join(",");
        let mut text = SpecText::new(&address_list, &id_list, &ids[leader]);
        text.nonvoters = &nonvoter_list;
        text.initial_term = 1 + random.next() % (1 << random.below(60));
        text.election = if random.below(4) == 0 {
            Election::Open
        } else {
            Election::Named
        };
        let spec = ClusterSpec::parse(&text).unwrap();

        let payload_len = random.skewed(300_000);
        let payload = if random.below(2) == 0 {
            Some(random.bytes(payload_len))
        } else {
            None
        };
        let page_size = [4096, 4096, 16384, 65536][random.index(4)];
        RandomCluster {
            spec,
            page_size,
            payload,
        }
    }

    fn plan(&self) -> Plan<'_> {
        match &self.payload {
            Some(payload) => Plan::new(&self.spec).with_payload(payload),
            None => Plan::new(&self.spec),
        }
    }
}

/// Returns the input that makes the oracle's `write` subcommand store a server's planned state in
/// `dir`.
fn oracle_write_input(node: &NodePlan<'_>, dir: &Path) -> Value {
    let log: Vec<Value> = node.entries.iter().map(|log| {
        json!({"index": log.index, "term": log.term, "type": log.kind.to_byte(), "data": log.data.as_deref().map(hex)})
    }).collect();
    let stable: Vec<Value> = node
        .stable
        .iter()
        .map(|(key, value)| {
            if *key == "LastVoteCand" {
                json!({"key": key, "bytes": hex(value)})
            } else {
                let term = u64::from_be_bytes(value.as_slice().try_into().unwrap());
                json!({"key": key, "uint64": term})
            }
        })
        .collect();
    json!({"dir": dir, "log": log, "stable": stable})
}

/// Creates `dir`, and writes a server's planned state into it with our own bolt writer.
fn write_with_rust(node: &NodePlan<'_>, page_size: usize, dir: &Path) {
    fs::create_dir(dir).unwrap();
    let files = node.files(page_size).unwrap();
    fs::write(dir.join(LOG_FILE), files.log).unwrap();
    fs::write(dir.join(STABLE_FILE), files.stable).unwrap();
}

/// Asserts that our files for a random cluster equal those that Go writes, and pass bbolt's check.
fn assert_files_match_go(seed: u64) {
    let cluster = RandomCluster::from_seed(seed);
    let rust_dir = tempfile::tempdir().unwrap();
    let go_dir = tempfile::tempdir().unwrap();

    // Write every server's state with both implementations.
    let plan = cluster.plan();
    let mut go_inputs = Vec::new();
    let mut rust_files = Vec::new();
    for node in plan.nodes() {
        let dir = rust_dir.path().join(&node.server.id);
        write_with_rust(&node, cluster.page_size, &dir);
        rust_files.extend([dir.join(LOG_FILE), dir.join(STABLE_FILE)]);
        go_inputs.push(oracle_write_input(
            &node,
            &go_dir.path().join(&node.server.id),
        ));
    }
    let request = json!({"page_size": cluster.page_size, "no_sync": true, "nodes": go_inputs});
    query_oracle(&["write"], "1.7.3", &[request.to_string()]);

    for file in &rust_files {
        let relative = file.strip_prefix(rust_dir.path()).unwrap();
        let is_identical =
            fs::read(file).unwrap() == fs::read(go_dir.path().join(relative)).unwrap();
        assert!(
            is_identical,
            "seed {seed}: {} differs from what Go wrote",
            relative.display()
        );
    }

    let mut check_args = vec!["check"];
    check_args.extend(rust_files.iter().map(|file| file.to_str().unwrap()));
    for result in query_oracle(&check_args, "1.8.0", &[]) {
        assert_eq!(result["ok"], true, "seed {seed}: bbolt check: {result}");
    }
}

#[test]
fn files_of_random_clusters_are_byte_identical_to_go() {
    let count = env_number("SPECS_COUNT", 200);
    let first_seed = env_number("SPECS_SEED", 1);
    println!(
        "{count} clusters, seeds {first_seed}..={}",
        first_seed + count - 1
    );
    thread::scope(|scope| {
        for worker in 0..2 {
            scope.spawn(move || {
                for seed in (first_seed + worker..first_seed + count).step_by(2) {
                    assert_files_match_go(seed);
                }
            });
        }
    });
}

/// Asserts that `stores`, the output of the oracle's `read` subcommand, has the entries and stable
/// keys of `node`.
fn assert_stores_match_plan(stores: &Value, node: &NodePlan<'_>, member_count: usize, label: &str) {
    let entries = stores["log"]["entries"].as_array().unwrap();
    assert_eq!(entries.len(), node.entries.len(), "{label}");
    for (entry, planned) in entries.iter().zip(&node.entries) {
        assert_eq!(entry["index"], json!(planned.index));
        assert_eq!(entry["term"], json!(planned.term));
        assert_eq!(entry["type"], planned.kind.to_byte());
        let planned_data = hex(planned.data.as_deref().unwrap_or_default());
        assert_eq!(
            entry["data"].as_str().unwrap_or_default(),
            planned_data,
            "index {}",
            planned.index
        );

        let members = entry["configuration"]["servers"].as_array();
        let expected_count = (planned.kind == LogType::Configuration).then_some(member_count);
        assert_eq!(members.map(Vec::len), expected_count);
    }

    let stable = stores["stable"].to_string();
    for (key, value) in &node.stable {
        assert!(
            stable.contains(key) && stable.contains(&hex(value)),
            "{key} in {stable}"
        );
    }
}

#[test]
fn every_raft_boltdb_version_reads_the_planned_state() {
    for (seed, version) in (1..).zip(["1.6.1", "1.7.1", "1.7.3", "1.8.0", "1.6.1", "1.8.0"]) {
        let cluster = RandomCluster::from_seed(seed);
        let member_count = cluster.spec.configuration().servers.len();
        let directory = tempfile::tempdir().unwrap();
        for node in cluster.plan().nodes() {
            let dir = directory.path().join(&node.server.id);
            write_with_rust(&node, cluster.page_size, &dir);
            let stores =
                query_oracle(&["read", "--dir", dir.to_str().unwrap()], version, &[]).remove(0);
            assert_stores_match_plan(
                &stores,
                &node,
                member_count,
                &format!("seed {seed}, raft {version}"),
            );
        }
    }
}
