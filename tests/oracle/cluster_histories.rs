//! Compares `verify` with random histories of real Raft clusters.
//!
//! In each history a cluster runs for a while, some of its disks are changed, `verify` checks the
//! state, and then all servers boot again. If `verify` has no findings, the boot must lose no
//! block, and the first leader must be one that `verify` predicted, or a removed server that it
//! warned against starting. Intact state must have no error, and at most 1 in 100 forecasts may be
//! too pessimistic. A forecast does not count as pessimistic if the cluster works only because a
//! member with a loopback address wins the election.
//!
//! The oracle's `history` subcommand runs the clusters, on raft 1.7.3 and 1.8.0. The environment
//! variables `CLUSTER_HISTORIES` and `CLUSTER_SEED` set the number of histories and the first seed.
//! docs/development/differential-testing.md lists the harm that no file can show.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use op_conductor_init::report::{Finding, Severity};
use op_conductor_init::state::Node;
use op_conductor_init::testing::verify::{ElectionOutcome, Repair, Sequencing, forecast, repair};
use op_conductor_init::verify::{Report, verify};
use serde_json::{Value, json};

use crate::common::env_number;
use crate::history_oracle::{HistoryOracle, copy_tree, write_chain_file};

const RAFT_VERSIONS: [&str; 2] = ["1.7.3", "1.8.0"];

/// There are more workers than cores, because a history spends most of its time waiting for timers.
const WORKER_COUNT: usize = 10;

/// The timeout of a repeated boot. A leader waits up to ten seconds before it retries a server that
/// was unreachable (`backoff` in hashicorp/raft util.go).
const RETRY_TIMEOUT_SECS: u32 = 25;

/// A way in which booting a cluster can go wrong.
#[derive(Debug, Clone, Copy, PartialEq)]
enum BootFailure {
    /// Raft panicked, which ended the oracle.
    Crashed,
    /// An acknowledged block is missing.
    LostBlocks,
    /// The cluster made no progress.
    Stuck,
    /// A server refused to start.
    RefusedToStart,
    /// A server did not converge with the leader.
    Diverged,
}

/// The result of booting real Raft on a cluster's directories.
#[derive(Default)]
struct BootResult {
    failures: Vec<BootFailure>,
    /// The id of the first leader. It is empty if no leader was elected.
    first_leader: String,
    /// Whether the only failure is the loss of blocks that are in no log or snapshot on any disk.
    /// No check could detect such a loss.
    is_undetectable_loss: bool,
    /// The ids of the servers that refused to start.
    refused_servers: Vec<String>,
    /// The number of the leader's highest block.
    head_number: u64,
    /// Whether another server took over after the leader was stopped.
    failed_over: bool,
}

/// Boots all servers of `history` on the state in `dir`. A timeout of 0 selects the oracle's
/// default.
fn boot_cluster(
    oracle: &mut HistoryOracle<'_>,
    dir: &Path,
    history: &Value,
    timeout_secs: u32,
) -> BootResult {
    let request = json!({"dir": dir, "boot": history, "patience": timeout_secs});
    let Some(response) = oracle.send_request(&request) else {
        return BootResult {
            failures: vec![BootFailure::Crashed],
            ..BootResult::default()
        };
    };

    let refused_servers: Vec<String> = response["refused"]
        .as_object()
        .unwrap()
        .keys()
        .cloned()
        .collect();
    let mut failures = Vec::new();
    if !response["lost"].as_array().unwrap().is_empty() {
        failures.push(BootFailure::LostBlocks);
    }
    if response["stuck"].as_bool().unwrap() {
        failures.push(BootFailure::Stuck);
    }
    if !refused_servers.is_empty() {
        failures.push(BootFailure::RefusedToStart);
    }
    if !response["apart"].as_array().unwrap().is_empty() {
        failures.push(BootFailure::Diverged);
    }

    BootResult {
        is_undetectable_loss: failures == [BootFailure::LostBlocks]
            && response["held"].as_array().unwrap().is_empty(),
        failures,
        first_leader: response["first"].as_str().unwrap().to_owned(),
        refused_servers,
        head_number: response["head"].as_u64().unwrap(),
        failed_over: response["goes_on"].as_bool().unwrap(),
    }
}

/// One part of the startup forecast of `verify`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ForecastPart {
    Startup,
    Election,
    Sequencing,
    FaultTolerance,
}

/// A history, with the report of `verify` on its final state and the result of booting that state.
struct HistoryRun {
    seed: u64,
    raft_version: &'static str,
    /// The oracle's name for the change that it made to the disks.
    damage: String,
    /// The events of the history, for failure messages.
    steps: Value,
    /// This is `None` if no state was left to verify, which counts as a finding.
    report: Option<Report>,
    boot: BootResult,
}

impl HistoryRun {
    /// Creates the history for `seed` below `scratch`, verifies its state, and boots it.
    fn execute(oracle: &mut HistoryOracle<'_>, scratch: &Path, seed: u64) -> HistoryRun {
        let dir = scratch.join(seed.to_string());
        let history = oracle.create_history(&json!({"dir": dir, "seed": seed}));
        let report = verify(&dir, None, &()).ok();
        let pristine = scratch.join(format!("{seed}.kept"));
        copy_tree(&dir, &pristine);
        let mut run = HistoryRun {
            seed,
            raft_version: oracle.raft_version,
            damage: history["damage"].as_str().unwrap().to_owned(),
            steps: history["steps"].clone(),
            report,
            boot: boot_cluster(oracle, &dir, &history, 0),
        };

        // On a busy host, any failure other than a lost block may only mean that a server was slow.
        let failures = &run.boot.failures;
        if run.is_clean() && !failures.is_empty() && !failures.contains(&BootFailure::LostBlocks) {
            fs::remove_dir_all(&dir).unwrap();
            copy_tree(&pristine, &dir);
            run.boot = boot_cluster(oracle, &dir, &history, RETRY_TIMEOUT_SECS);
        }

        fs::remove_dir_all(&dir).unwrap();
        fs::remove_dir_all(&pristine).unwrap();
        run
    }

    /// Returns the errors and warnings of `verify`.
    fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.report
            .iter()
            .flat_map(|report| &report.findings)
            .filter(|finding| finding.severity > Severity::Note)
    }

    /// Returns whether `verify` found state, and reported no error or warning.
    fn is_clean(&self) -> bool {
        self.report.is_some() && self.findings().next().is_none()
    }

    /// Returns whether the state is clean, and the forecast is that the cluster starts and elects a
    /// leader.
    fn is_forecast_ready(&self) -> bool {
        let Some(report) = &self.report else {
            return false;
        };
        self.is_clean()
            && forecast(report).is_ready()
            && matches!(forecast(report).election, ElectionOutcome::CheckedServer(_))
    }

    /// Returns the parts of the forecast that promised more than the boot delivered.
    ///
    /// Fault tolerance is compared only for a clean state, because a server that the leader has
    /// repaired counts toward the quorum again.
    fn optimistic_forecasts(&self) -> Vec<ForecastPart> {
        let Some(report) = &self.report else {
            return Vec::new();
        };
        let forecast = forecast(report);
        let boot = &self.boot;
        let mut parts = Vec::new();

        if forecast
            .server_starts
            .iter()
            .any(|server| server.obstacle.is_none() && boot.refused_servers.contains(&server.id))
        {
            parts.push(ForecastPart::Startup);
        }
        if !self.is_forecast_ready() {
            return parts;
        }

        if boot.failures.contains(&BootFailure::Stuck) {
            parts.push(ForecastPart::Election);
        }
        // An edited block is detected by its hash, and the blocks of this test have no valid hash.
        let is_head_comparable = self.damage != "an entry edited" && boot.head_number > 0;
        let is_head_predicted = matches!(&forecast.sequencing, Sequencing::Continues { head } if head.number == boot.head_number);
        if is_head_comparable && !is_head_predicted {
            parts.push(ForecastPart::Sequencing);
        }
        if forecast.fault_tolerance > 0 && !boot.failed_over {
            parts.push(ForecastPart::FaultTolerance);
        }
        parts
    }

    /// Returns the parts of the forecast that predicted a failure that did not happen.
    fn pessimistic_forecasts(&self) -> Vec<ForecastPart> {
        let Some(report) = &self.report else {
            return Vec::new();
        };
        let forecast = forecast(report);
        let boot = &self.boot;
        let mut parts = Vec::new();

        let started_unexpectedly = forecast
            .server_starts
            .iter()
            .any(|server| server.obstacle.is_some() && !boot.refused_servers.contains(&server.id));
        if started_unexpectedly && !boot.failures.contains(&BootFailure::Crashed) {
            parts.push(ForecastPart::Startup);
        }

        let predicts_no_stable_leader = match &forecast.election {
            // An unreachable member does no harm if it happens to win the first election.
            ElectionOutcome::Unstable(unreachable) => !unreachable.contains(&boot.first_leader),
            election => *election == ElectionOutcome::Impossible,
        };
        if predicts_no_stable_leader && boot.failures.is_empty() {
            parts.push(ForecastPart::Election);
        }

        let has_all_voters = report.nodes.len() >= forecast.voter_count;
        if self.is_forecast_ready()
            && has_all_voters
            && forecast.fault_tolerance == 0
            && boot.failed_over
        {
            parts.push(ForecastPart::FaultTolerance);
        }
        parts
    }

    /// Returns whether the first leader is a server that `verify` did not list as a possible
    /// winner.
    fn has_unexpected_leader(&self) -> bool {
        let leader = &self.boot.first_leader;
        let Some(report) = &self.report else {
            return false;
        };
        // If no server can win with the votes on disk, servers that return with an empty disk
        // decide the election.
        if leader.is_empty()
            || !matches!(forecast(report).election, ElectionOutcome::CheckedServer(_))
        {
            return false;
        }
        // `verify` warns against starting a removed server, which can win with the vote of a member
        // that lost its state.
        let is_removed = self.findings().any(|finding| {
            finding.id == "CLUSTER-016" && finding.place.node.as_ref() == Some(leader)
        });
        !is_removed
            && report
                .winners
                .as_ref()
                .is_some_and(|winners| !winners.contains(leader))
    }

    /// Returns whether the advice to do nothing lacks its caveat.
    ///
    /// Disks that were all rolled back together look healthy. So this advice must name the newest
    /// entry, for the operator to confirm, exactly if the state has been used.
    fn has_overconfident_advice(&self) -> bool {
        let Some(report) = &self.report else {
            return false;
        };
        let has_been_used = report.nodes.iter().any(Node::has_been_used);
        matches!(repair(report), Repair::NotNeeded { newest, .. } if newest.is_some() != has_been_used)
    }

    /// Returns whether this run shows a defect in `verify`.
    fn contradicts_verify(&self) -> bool {
        let is_false_negative = self.is_forecast_ready()
            && !self.boot.failures.is_empty()
            && !self.boot.is_undetectable_loss;
        let is_false_positive = self.damage == "nothing"
            && self
                .findings()
                .any(|finding| finding.severity == Severity::Error);
        is_false_negative
            || is_false_positive
            || self.has_overconfident_advice()
            || self.has_unexpected_leader()
            || !self.optimistic_forecasts().is_empty()
    }

    /// Returns a one-line summary for a failure message.
    fn describe(&self) -> String {
        let HistoryRun {
            seed,
            raft_version,
            damage,
            steps,
            boot,
            ..
        } = self;
        let finding_ids: Vec<&str> = if self.report.is_some() {
            self.findings().map(|finding| finding.id).collect()
        } else {
            vec!["no state"]
        };
        let unexpected_leader = self.has_unexpected_leader().then_some(&boot.first_leader);
        format!(
            "{seed} (raft {raft_version}, {damage}): findings {finding_ids:?}, failures {:?}, \
             unexpected leader {unexpected_leader:?}, too optimistic {:?}, {steps}",
            boot.failures,
            self.optimistic_forecasts()
        )
    }
}

/// Executes `count` histories with consecutive seeds, in parallel.
fn run_histories(first_seed: u64, count: u64, scratch: &Path) -> Vec<HistoryRun> {
    let chain_file = write_chain_file("v3.ssz");
    let next_offset = AtomicU64::new(0);
    let runs = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for worker in 0..WORKER_COUNT {
            let mut oracle = HistoryOracle::new(RAFT_VERSIONS[worker % 2], &chain_file);
            let next_offset = &next_offset;
            let runs = &runs;
            scope.spawn(move || {
                loop {
                    let offset = next_offset.fetch_add(1, Ordering::Relaxed);
                    if offset >= count {
                        break;
                    }
                    let run = HistoryRun::execute(&mut oracle, scratch, first_seed + offset);
                    runs.lock().unwrap().push(run);
                }
            });
        }
    });
    runs.into_inner().unwrap()
}

/// Renders a Markdown table that counts, for each kind of damage, how often the boot failed and how
/// often `verify` had findings.
fn render_table(runs: &[HistoryRun]) -> String {
    let mut rows: BTreeMap<&str, [u64; 4]> = BTreeMap::new();
    let mut total = [0; 4];
    for run in runs {
        let column = usize::from(run.boot.failures.is_empty()) * 2 + usize::from(run.is_clean());
        rows.entry(&run.damage).or_default()[column] += 1;
        total[column] += 1;
    }

    let mut table = "| what happened | harm, found | harm, nothing found | no harm, found | no \
                     harm, nothing found |\n|---|---|---|---|---|\n"
        .to_owned();
    for (damage, [detected, missed, warned, healthy]) in rows.into_iter().chain([("all", total)]) {
        writeln!(
            table,
            "| {damage} | {detected} | {missed} | {warned} | {healthy} |"
        )
        .unwrap();
    }
    table
}

#[test]
fn state_without_findings_loses_no_block() {
    let count = env_number("CLUSTER_HISTORIES", 320);
    let first_seed = env_number("CLUSTER_SEED", 0);
    let shared_memory = Path::new("/dev/shm");
    let scratch = if shared_memory.is_dir() {
        tempfile::tempdir_in(shared_memory).unwrap()
    } else {
        tempfile::tempdir().unwrap()
    };

    let runs = run_histories(first_seed, count, scratch.path());
    println!("{}", render_table(&runs));
    let mut pessimistic_seeds: BTreeMap<(ForecastPart, &str), Vec<u64>> = BTreeMap::new();
    for run in &runs {
        for part in run.pessimistic_forecasts() {
            pessimistic_seeds
                .entry((part, &run.damage))
                .or_default()
                .push(run.seed);
        }
    }
    println!("the forecast was too pessimistic: {pessimistic_seeds:?}");

    // No run may contradict `verify`.
    let contradictions: Vec<String> = runs
        .iter()
        .filter(|run| run.contradicts_verify())
        .map(HistoryRun::describe)
        .collect();
    assert!(contradictions.is_empty(), "{}", contradictions.join("\n"));

    // The forecast may be too pessimistic once in a hundred runs.
    let pessimistic_count: usize = pessimistic_seeds.values().map(Vec::len).sum();
    assert!(
        pessimistic_count * 100 <= runs.len().max(100),
        "{pessimistic_count} of {} runs went better than forecast",
        runs.len()
    );

    // The runs must include both harmful and harmless histories.
    assert!(
        runs.iter()
            .any(|run| run.boot.failures.contains(&BootFailure::LostBlocks)),
        "no history lost a block, so the test proves nothing"
    );
    assert!(
        runs.iter()
            .any(|run| run.is_clean() && run.boot.failures.is_empty()),
        "no history both passed verify and booted"
    );
}
