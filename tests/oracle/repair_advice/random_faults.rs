//! Tests the advice for clusters with random histories and faults.
//!
//! The environment variable `ADVICE_CLUSTERS` sets the number of clusters per scenario, and
//! `CLUSTER_SEED` sets the first seed. `ADVICE_KEEP` names a directory that receives a copy of each
//! cluster that was not repaired.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::{Value, json};
use tempfile::TempDir;

use super::operator::Operator;
use super::{RAFT_VERSION, flip_page_header_bit, servers_with_directory, stored_head_number};
use crate::common::env_number;
use crate::history_oracle::{HistoryOracle, copy_tree, write_chain_file};

/// The number of clusters that are tested in parallel. They mostly wait for Raft's timers.
const WORKER_COUNT: usize = 6;

/// Does not extend the time that the oracle waits for a leader.
const DEFAULT_BOOT_TIMEOUT: u32 = 0;
/// The timeout for the second attempt to boot a repaired cluster.
const RETRY_BOOT_TIMEOUT_SECS: u32 = 12;

/// The oracle's names for the faults that affect the disk of a single server.
const SINGLE_SERVER_FAULTS: [&str; 10] = [
    "nothing",
    "older image",
    "wiped",
    "regenerated",
    "log of another",
    "stable store of another",
    "files exchanged",
    "snapshots of another time",
    "snapshots lost",
    "the term edited",
];

/// The first of two faults. Each makes the advice rely on servers other than its victim.
const FIRST_FAULTS: [&str; 4] = [
    "another address",
    "regenerated",
    "peers.json on some",
    "peers.json",
];

/// How a random cluster is broken, and what `verify` sees of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scenario {
    /// All servers are stopped, and `verify` sees every directory that is left.
    AllStopped,
    /// `verify` sees one server, while the others have a leader.
    OthersRun,
    /// As `AllStopped`, but one server's log is also truncated, or its directory is gone.
    TwoFaults,
}

#[test]
fn advice_repairs_random_clusters() {
    assert_advice_repairs_random_clusters(&[Scenario::AllStopped, Scenario::OthersRun]);
}

#[test]
fn advice_repairs_random_clusters_with_two_faults() {
    assert_advice_repairs_random_clusters(&[Scenario::TwoFaults]);
}

/// Asserts that at most a tenth of the repairs fail in each scenario, and that no seed fails twice.
///
/// Single failures are tolerated, because timers give a seed a different history in each run, and a
/// few histories cannot be repaired (see docs/development/differential-testing.md).
fn assert_advice_repairs_random_clusters(scenarios: &[Scenario]) {
    let cluster_count = usize::try_from(env_number("ADVICE_CLUSTERS", 30)).unwrap();
    let blocks_file = write_chain_file("v3.ssz");
    let blocks = fs::read(&blocks_file).unwrap();
    let mut repeated_failures = Vec::new();

    for &scenario in scenarios {
        let batch = RepairBatch {
            scenario,
            cluster_count,
            blocks_file: &blocks_file,
            blocks: &blocks,
            next_seed: AtomicU64::new(env_number("CLUSTER_SEED", 0)),
            outcomes: Mutex::default(),
            repeated_failures: Mutex::default(),
        };
        std::thread::scope(|scope| {
            for _ in 0..WORKER_COUNT {
                scope.spawn(|| batch.run_worker());
            }
        });

        let outcomes = batch.outcomes.into_inner().unwrap();
        let total = outcomes.len();
        let errors: Vec<String> = outcomes.into_iter().filter_map(Result::err).collect();
        println!(
            "{scenario:?}: {} of {total} repaired\n{}",
            total - errors.len(),
            errors.join("\n")
        );
        assert!(
            errors.len() * 10 <= total,
            "too many clusters were not repaired"
        );
        repeated_failures.extend(batch.repeated_failures.into_inner().unwrap());
    }
    assert_eq!(
        repeated_failures,
        [],
        "the repair failed twice for these seeds"
    );
}

/// The state that the workers of one scenario share.
struct RepairBatch<'a> {
    scenario: Scenario,
    cluster_count: usize,
    /// The file with the blocks that the oracle commits.
    blocks_file: &'a Path,
    /// The content of `blocks_file`.
    blocks: &'a [u8],
    next_seed: AtomicU64,
    /// The outcome of the first attempt for each seed.
    outcomes: Mutex<Vec<Result<(), String>>>,
    /// The seeds for which the second attempt failed too.
    repeated_failures: Mutex<Vec<(u64, Scenario)>>,
}

impl RepairBatch<'_> {
    /// Tests one seed after another until the batch has enough outcomes.
    fn run_worker(&self) {
        let mut oracle = HistoryOracle::new(RAFT_VERSION, self.blocks_file);
        while self.outcomes.lock().unwrap().len() < self.cluster_count {
            let seed = self.next_seed.fetch_add(1, Ordering::Relaxed);
            let Some(outcome) = self.break_and_repair(&mut oracle, seed) else {
                continue;
            };
            if outcome.is_err() && matches!(self.break_and_repair(&mut oracle, seed), Some(Err(_)))
            {
                self.repeated_failures
                    .lock()
                    .unwrap()
                    .push((seed, self.scenario));
            }
            self.outcomes.lock().unwrap().push(outcome);
        }
    }

    /// Breaks a random cluster, repairs it as `verify` recommends, and boots it. Returns `None` for
    /// a history that does not fit the scenario.
    fn break_and_repair(
        &self,
        oracle: &mut HistoryOracle<'_>,
        seed: u64,
    ) -> Option<Result<(), String>> {
        let scenario = self.scenario;
        let cluster = BrokenCluster::create(oracle, self.blocks, seed, scenario)?;
        let victim = &cluster.victim;
        let mut operator = Operator::new(cluster.work_dir.path());
        let mut verified_dir = "state".to_owned();

        // This scenario requires that the other servers elect a leader without the victim.
        if scenario == Scenario::OthersRun {
            let others: Vec<&String> = cluster
                .server_ids
                .iter()
                .filter(|id| *id != victim)
                .collect();
            operator.other_servers_run = true;
            operator
                .boot_orders
                .push(json!({"start": others, "lead": true}));
            let boot = cluster.boot_copy(oracle, &operator.boot_orders, DEFAULT_BOOT_TIMEOUT)?;
            if boot["stuck"] != false || others.is_empty() {
                return None;
            }
            fs::create_dir_all(cluster.state_dir.join(victim)).unwrap();
            verified_dir = format!("state/{victim}");
        }

        // Repair the cluster, and start all servers.
        let repair = operator.follow_advice(&format!(
            "op-conductor-init verify --state-dir {verified_dir}"
        ));
        operator
            .boot_orders
            .push(json!({ "start": servers_with_directory(&cluster.state_dir, &cluster.history) }));
        let Err(error) = repair.and_then(|()| cluster.check_boot(oracle, &operator.boot_orders))
        else {
            return Some(Ok(()));
        };

        if let Some(keep_dir) = std::env::var_os("ADVICE_KEEP") {
            copy_tree(
                cluster.work_dir.path(),
                &Path::new(&keep_dir).join(format!("{seed}-{scenario:?}")),
            );
        }
        Some(Err(format!(
            "{seed} ({}, {victim}): {error}\n  {}",
            cluster.history["damage"],
            json!(operator.transcript)
        )))
    }
}

/// The files of a stopped cluster after its faults were injected.
struct BrokenCluster {
    /// Contains `state_dir`, and the latest acknowledged block as `head.ssz`.
    work_dir: TempDir,
    state_dir: PathBuf,
    /// The oracle's description of what happened to the cluster.
    history: Value,
    /// The servers that had a directory after the oracle injected its fault.
    server_ids: Vec<String>,
    /// The server whose files the test may have corrupted in addition.
    victim: String,
    /// The latest acknowledged block that is still on any disk.
    expected_head: u64,
}

impl BrokenCluster {
    /// Runs a random cluster and injects the faults of `scenario`. Returns `None` if no block was
    /// acknowledged, or if no server has a block left.
    fn create(
        oracle: &mut HistoryOracle<'_>,
        blocks: &[u8],
        seed: u64,
        scenario: Scenario,
    ) -> Option<BrokenCluster> {
        let work_dir = temp_dir_in_memory();
        let state_dir = work_dir.path().join("state");
        let selector = usize::try_from(seed).unwrap();

        // The oracle injects the first fault. An empty name lets it choose one.
        let fault = match scenario {
            Scenario::AllStopped => "",
            Scenario::OthersRun => SINGLE_SERVER_FAULTS[selector % SINGLE_SERVER_FAULTS.len()],
            Scenario::TwoFaults => FIRST_FAULTS[selector % FIRST_FAULTS.len()],
        };
        let history =
            oracle.create_history(&json!({"dir": state_dir, "seed": seed, "damage": fault}));
        let server_ids = servers_with_directory(&state_dir, &history);

        // The test may inject a second fault.
        let victim = choose_victim(&history, &server_ids, selector, scenario)?.to_owned();
        let victim_dir = state_dir.join(&victim);
        if victim_dir.join("raft-log.db").exists() && history["damage"] != "files exchanged" {
            inject_file_fault(&victim_dir, selector, scenario);
        }

        let acknowledged = history["acked"].as_array().unwrap().last()?.as_u64()?;
        let highest_stored = server_ids
            .iter()
            .filter_map(|id| stored_head_number(&state_dir, id))
            .max()?;
        fs::write(
            work_dir.path().join("head.ssz"),
            encoded_block(blocks, acknowledged),
        )
        .unwrap();

        Some(BrokenCluster {
            work_dir,
            state_dir,
            history,
            server_ids,
            victim,
            expected_head: highest_stored.min(acknowledged),
        })
    }

    /// Boots a copy of the state and returns the oracle's report, or `None` if the oracle crashed.
    fn boot_copy(
        &self,
        oracle: &mut HistoryOracle<'_>,
        orders: &[Value],
        timeout_secs: u32,
    ) -> Option<Value> {
        let boot_dir = tempfile::tempdir_in(self.work_dir.path()).unwrap();
        let state_copy = boot_dir.path().join("state");
        copy_tree(&self.state_dir, &state_copy);
        oracle.send_request(&json!({
            "dir": state_copy,
            "boot": self.history,
            "orders": orders,
            "patience": timeout_secs,
        }))
    }

    /// Checks that the cluster elects a leader and continues from the expected block.
    fn check_boot(&self, oracle: &mut HistoryOracle<'_>, orders: &[Value]) -> Result<(), String> {
        let first_boot = self.boot_copy(oracle, orders, DEFAULT_BOOT_TIMEOUT);
        if first_boot.is_some_and(|boot| self.is_successful_boot(&boot)) {
            return Ok(());
        }

        // On a busy host the election may only have been slow.
        match self.boot_copy(oracle, orders, RETRY_BOOT_TIMEOUT_SECS) {
            Some(boot) if self.is_successful_boot(&boot) => Ok(()),
            Some(boot) => Err(format!(
                "block {} of {}, stuck: {}, refused: {}",
                boot["head"], self.expected_head, boot["stuck"], boot["refused"]
            )),
            None => Err("a call or a server failed".to_owned()),
        }
    }

    fn is_successful_boot(&self, boot: &Value) -> bool {
        boot["stuck"] == false
            && boot["refused"] == json!({})
            && boot["head"].as_u64() >= Some(self.expected_head)
    }
}

/// Creates a temporary directory, in memory if the host supports that.
fn temp_dir_in_memory() -> TempDir {
    let shared_memory = Path::new("/dev/shm");
    if shared_memory.is_dir() {
        tempfile::tempdir_in(shared_memory).unwrap()
    } else {
        tempfile::tempdir().unwrap()
    }
}

/// Chooses the server for the second fault. If the other servers must keep running, it is the
/// server that the first fault affected.
fn choose_victim<'a>(
    history: &'a Value,
    server_ids: &'a [String],
    selector: usize,
    scenario: Scenario,
) -> Option<&'a str> {
    let first_victim = history["victims"]
        .as_array()
        .unwrap()
        .last()
        .and_then(Value::as_str);
    if scenario == Scenario::OthersRun && first_victim.is_some() {
        return first_victim;
    }
    server_ids
        .get(selector / 3 % server_ids.len().max(1))
        .map(String::as_str)
}

/// Corrupts or deletes files of a server: always in the scenario with two faults, and otherwise for
/// a third of the values of `selector`.
fn inject_file_fault(server_dir: &Path, selector: usize, scenario: Scenario) {
    let log_path = server_dir.join("raft-log.db");
    if scenario == Scenario::TwoFaults {
        if selector % 9 < 3 {
            fs::remove_dir_all(server_dir).unwrap();
        } else {
            let log = File::options().write(true).open(log_path).unwrap();
            log.set_len(9000).unwrap();
        }
        return;
    }

    match selector % 9 {
        0 => flip_page_header_bit(&log_path),
        3 => fs::write(log_path, "").unwrap(),
        6 => fs::remove_file(server_dir.join("raft-stable.db")).unwrap(),
        _ => {}
    }
}

/// Returns one block from a sequence of length-prefixed blocks that all have the same length. The
/// first block has the number 1.
fn encoded_block(blocks: &[u8], block_number: u64) -> &[u8] {
    const PREFIX_LEN: usize = 4;

    let block_len = u32::from_be_bytes(blocks[..PREFIX_LEN].try_into().unwrap()) as usize;
    let position = usize::try_from(block_number).unwrap() - 1;
    let record = blocks.chunks(PREFIX_LEN + block_len).nth(position).unwrap();
    &record[PREFIX_LEN..]
}
