//! Runs subcommands while the cluster is active, and checks their results against the acknowledged
//! blocks.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::FutureExt;
use op_conductor_init::payload::Envelope;
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::cluster::{SERVER_IDS, SoakCluster, expected_members};
use crate::common::SplitMix;
use crate::common::command::run;
use crate::common::output::RunOutput;

/// The number of backups that `backups prune` keeps.
const MAX_BACKUPS: usize = 3;
/// The time for which the cluster may have no leader after its leader was killed.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(15);
/// The finding for log entries that only one server has.
const UNREPLICATED_ENTRIES: &str = "CLUSTER-015";

/// A check, named after the subcommand that it tests.
#[derive(Debug, Clone, Copy)]
enum SoakCheck {
    Info,
    Verify,
    Log,
    Backup,
    Restore,
    Compact,
    Recover,
}

/// The checks of one round, which run in random order.
const ROUND: [SoakCheck; 8] = [
    SoakCheck::Info,
    SoakCheck::Verify,
    SoakCheck::Log,
    SoakCheck::Backup,
    SoakCheck::Backup,
    SoakCheck::Restore,
    SoakCheck::Compact,
    SoakCheck::Recover,
];

#[derive(Clone)]
struct TakenBackup {
    path: PathBuf,
    /// The latest block that was acknowledged before the backup began.
    min_block: u64,
}

/// A backup that was restored into a temporary directory.
struct RestoredState {
    temp_dir: TempDir,
    state_dir: PathBuf,
    /// The block that a quorum of the servers must have.
    min_block: u64,
}

/// The output of a recovery in a temporary directory.
pub(super) struct RecoveredState {
    _temp_dir: TempDir,
    pub(super) state_dir: PathBuf,
    pub(super) initial_leader: &'static str,
}

/// Runs the checks and collects their failures.
pub(super) struct SoakChecker<'a> {
    cluster: &'a SoakCluster,
    /// The directory for backups and restored copies.
    scratch_dir: &'a Path,
    random: SplitMix,
    /// The highest term that `info` has reported for each server.
    highest_terms: BTreeMap<String, u64>,
    latest_backup: Option<TakenBackup>,
    /// The number of invocations of each subcommand.
    pub(super) invocation_counts: BTreeMap<String, u64>,
    /// The failed checks, and the findings that were reported for healthy state.
    pub(super) failures: Vec<String>,
}

impl<'a> SoakChecker<'a> {
    pub(super) fn new(
        cluster: &'a SoakCluster,
        scratch_dir: &'a Path,
        random: SplitMix,
    ) -> SoakChecker<'a> {
        SoakChecker {
            cluster,
            scratch_dir,
            random,
            highest_terms: BTreeMap::new(),
            latest_backup: None,
            invocation_counts: BTreeMap::new(),
            failures: Vec::new(),
        }
    }

    /// Runs one round of checks after another. It sleeps for three quarters of the time.
    pub(super) async fn run_checks_until(&mut self, deadline: Instant) {
        let mut pending = Vec::new();
        while Instant::now() < deadline {
            if pending.is_empty() {
                pending.extend(ROUND);
            }
            let start = Instant::now();
            let check = pending.swap_remove(self.random.index(pending.len()));

            // A failed check has printed its panic message, and the test continues with the others.
            let outcome = AssertUnwindSafe(self.run_check(check)).catch_unwind().await;
            if outcome.is_err() {
                self.failures.push(format!("{check:?} failed"));
            }
            sleep(3 * start.elapsed()).await;
        }
    }

    async fn run_check(&mut self, check: SoakCheck) {
        match check {
            SoakCheck::Info => self.check_info().await,
            SoakCheck::Verify => self.check_verify().await,
            SoakCheck::Log => self.check_log().await,
            SoakCheck::Backup => self.take_backup().await,
            SoakCheck::Restore => drop(self.restore_latest_backup().await),
            SoakCheck::Compact => self.check_compact().await,
            SoakCheck::Recover => drop(self.recover_latest_backup().await),
        }
    }

    /// Checks that `info` reports the acknowledged blocks, and that no server's term decreases.
    async fn check_info(&mut self) {
        let min_block = self.acknowledged_number();
        let servers = self
            .inspect_servers(&self.cluster.state_dir(), min_block)
            .await;
        for server in servers.as_array().unwrap() {
            let highest_term = self
                .highest_terms
                .entry(server["id"].to_string())
                .or_default();
            let term = expect_u64(&server["current_term"]);
            assert!(
                term >= *highest_term,
                "the term was {highest_term} before: {server:#}"
            );
            *highest_term = term;
        }
    }

    /// Checks that `verify` finds no problem in the cluster, or in a single server.
    async fn check_verify(&mut self) {
        let state_dir = self.cluster.state_dir();
        let min_block = self.acknowledged_number();
        let mut report = self.run_verify(&state_dir).await;

        // A killed leader may have an entry that no other server has, until the next leader appends
        // one.
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        while has_finding(&report, UNREPLICATED_ENTRIES) && Instant::now() < deadline {
            sleep(Duration::from_millis(500)).await;
            report = self.run_verify(&state_dir).await;
        }
        self.record_findings(&state_dir, &report);
        self.assert_quorum_has_block(&report["nodes"], min_block);
        assert_eq!(
            report["configuration"]["servers"],
            expected_members(),
            "{report:#}"
        );

        let server_dir = state_dir.join(self.random_server());
        self.verify_and_record(&server_dir).await;
    }

    /// Checks that the log of a random server has no gap, and that it keeps its acknowledged
    /// entries.
    async fn check_log(&mut self) {
        let server_dir = self.cluster.state_dir().join(self.random_server());
        let acknowledged = self.acknowledged_number();
        let info_before = self.run_info(&server_dir).await;
        let export = self.export_log(&server_dir).await;
        let indexes: Vec<u64> = export.lines().map(entry_index).collect();
        let info_after = self.run_info(&server_dir).await;

        // A server that received a snapshot keeps its older entries, and lacks some that the
        // snapshot covers.
        let snapshot_index = info_after["nodes"][0]["snapshots"][0]["index"]
            .as_u64()
            .unwrap_or(0);
        for pair in indexes.windows(2) {
            let is_consecutive = pair[1] == pair[0] + 1;
            let snapshot_covers_gap = pair[0] < pair[1] && pair[1] <= snapshot_index + 1;
            assert!(
                is_consecutive || snapshot_covers_gap,
                "{indexes:?}, with a snapshot at index {snapshot_index}"
            );
        }

        // Another leader may replace an entry, unless its block was acknowledged. The log never had
        // the entry of a snapshot that the server received from the leader.
        let stats = self
            .run_json(&["log", "stats", "--state-dir", path_str(&server_dir)])
            .await;
        let head = &info_before["nodes"][0]["unsafe_head"];
        let head_index = expect_u64(&head["index"]);
        let is_head_in_received_snapshot = head["in_snapshot"] == true
            && info_before["nodes"][0]["last_index"].as_u64() < Some(head_index);
        if expect_u64(&head["number"]) <= acknowledged && !is_head_in_received_snapshot {
            assert!(
                indexes.last().is_some_and(|last| *last >= head_index),
                "{info_before:#}\n{indexes:?}"
            );
            assert!(
                expect_u64(&stats["last_index"]) >= head_index,
                "{info_before:#}\n{stats:#}"
            );
        }
    }

    /// Takes a backup, checks it, and prunes the old ones. A third of the backups are archives.
    async fn take_backup(&mut self) {
        let state_dir = self.cluster.state_dir();
        let min_block = self.acknowledged_number();
        let backups_dir = self.scratch_dir.join("backups");
        let mut args = vec![
            "backup",
            "--state-dir",
            path_str(&state_dir),
            "--backup-dir",
            path_str(&backups_dir),
        ];
        if self.random.below(3) == 0 {
            args.push("--archive");
        }
        let report = self.run_json(&args).await;
        let path = PathBuf::from(report["backup"].as_str().unwrap());

        let verification = self
            .run_binary(&["backups", "verify", "--format", "json", path_str(&path)])
            .await
            .json();
        self.record_findings(&path, &verification);
        if path.is_dir() {
            self.inspect_servers(&path, min_block).await;
        }

        self.run_json(&[
            "backups",
            "prune",
            "--keep",
            &MAX_BACKUPS.to_string(),
            path_str(&backups_dir),
        ])
        .await;
        let backup_count = std::fs::read_dir(&backups_dir).unwrap().count();
        assert!(
            backup_count <= MAX_BACKUPS,
            "{backup_count} backups are left"
        );
        self.latest_backup = Some(TakenBackup { path, min_block });
    }

    /// Takes a backup after the last commit has reached all servers, and returns the last block.
    pub(super) async fn take_final_backup(&mut self) -> Envelope {
        sleep(Duration::from_secs(1)).await;
        self.take_backup().await;
        self.cluster.last_acknowledged()
    }

    /// Restores the latest backup into a new directory, and checks the result.
    async fn restore_latest_backup(&mut self) -> RestoredState {
        if self.latest_backup.is_none() {
            self.take_backup().await;
        }
        let TakenBackup { path, min_block } = self.latest_backup.clone().unwrap();
        let temp_dir = tempfile::tempdir_in(self.scratch_dir).unwrap();
        let state_dir = temp_dir.path().join("state");

        self.run_json(&[
            "restore",
            "--force",
            "--backup-dir",
            path_str(&path),
            "--state-dir",
            path_str(&state_dir),
        ])
        .await;
        self.verify_and_record(&state_dir).await;
        self.inspect_servers(&state_dir, min_block).await;
        RestoredState {
            temp_dir,
            state_dir,
            min_block,
        }
    }

    /// Checks that `compact` keeps all entries of a restored backup.
    async fn check_compact(&mut self) {
        let restored = self.restore_latest_backup().await;
        let state_dir = &restored.state_dir;
        let logs_before = self.export_all_logs(state_dir).await;

        self.run_json(&[
            "compact",
            "--in-place",
            "--discard-replaced",
            "--state-dir",
            path_str(state_dir),
        ])
        .await;

        assert!(
            self.export_all_logs(state_dir).await == logs_before,
            "compact changed the entries"
        );
        self.verify_and_record(state_dir).await;
        self.inspect_servers(state_dir, restored.min_block).await;
    }

    /// Restores the latest backup, recovers it with a random initial leader, and checks that all
    /// servers get the same unsafe head.
    pub(super) async fn recover_latest_backup(&mut self) -> RecoveredState {
        let restored = self.restore_latest_backup().await;
        let plan_file = restored.temp_dir.path().join("plan.json");
        let output_dir = restored.temp_dir.path().join("new");
        let initial_leader = self.random_server();

        let server_dirs = SERVER_IDS.map(|id| restored.state_dir.join(id));
        let mut args = vec!["recover", "plan"];
        args.extend(server_dirs.iter().map(|dir| path_str(dir)));
        args.extend([
            "--initial-leader",
            initial_leader,
            "--output",
            path_str(&plan_file),
            // The servers have run since the backup, so restored state is no quorum.
            "--allow",
            "RECOVER-001,RECOVER-002",
        ]);
        let report = self.run_json(&args).await;
        assert_eq!(report["plan"]["coverage"]["covered"], false, "{report:#}");

        self.run_json(&[
            "recover",
            "apply",
            path_str(&plan_file),
            "--output-dir",
            path_str(&output_dir),
        ])
        .await;
        self.run_binary(&[
            "verify",
            "--state-dir",
            path_str(&output_dir),
            "--expect",
            path_str(&plan_file),
        ])
        .await
        .expect_exit(0);

        let servers = self.run_info(&output_dir).await["nodes"].take();
        self.assert_quorum_has_block(&servers, restored.min_block);
        for server in servers.as_array().unwrap() {
            assert_eq!(
                self.checked_head_number(server),
                self.checked_head_number(&servers[0])
            );
        }
        RecoveredState {
            _temp_dir: restored.temp_dir,
            state_dir: output_dir,
            initial_leader,
        }
    }

    /// Returns the servers that `info` reports for `state_dir`. Asserts that all have the expected
    /// members, and that a quorum has `min_block`.
    async fn inspect_servers(&mut self, state_dir: &Path, min_block: u64) -> Value {
        let servers = self.run_info(state_dir).await["nodes"].take();
        self.assert_quorum_has_block(&servers, min_block);
        for server in servers.as_array().unwrap() {
            assert_eq!(
                server["configuration"]["servers"],
                expected_members(),
                "{server:#}"
            );
        }
        servers
    }

    /// Asserts that `servers` lists all three servers, and that two of them have `min_block` or a
    /// later block.
    fn assert_quorum_has_block(&self, servers: &Value, min_block: u64) {
        let servers = servers.as_array().unwrap();
        assert!(
            servers.iter().map(|server| &server["id"]).eq(&SERVER_IDS),
            "{servers:#?}"
        );

        let mut heads: Vec<u64> = servers
            .iter()
            .map(|server| self.checked_head_number(server))
            .collect();
        heads.sort_unstable();
        assert!(
            heads[1] >= min_block,
            "block {min_block} was acknowledged, but the servers have {heads:?}: {servers:#?}"
        );
    }

    /// Returns the number of a server's unsafe head. Asserts that this block was submitted to a
    /// leader.
    fn checked_head_number(&self, server: &Value) -> u64 {
        let head = &server["unsafe_head"];
        let number = expect_u64(&head["number"]);
        assert_eq!(
            head["hash"].as_str(),
            self.cluster.block_hash(number).as_deref(),
            "{server:#}"
        );
        number
    }

    /// Runs `verify`, and records its unexpected findings as failures.
    async fn verify_and_record(&mut self, dir: &Path) {
        let report = self.run_verify(dir).await;
        self.record_findings(dir, &report);
    }

    /// Records the warnings and errors in the report for `path` as failures.
    fn record_findings(&mut self, path: &Path, report: &Value) {
        // A backup copies one server after another, so the last copy may have more entries than the
        // others.
        let is_copy = path.starts_with(self.scratch_dir);
        for finding in report["findings"].as_array().unwrap() {
            if finding["severity"] == "note" || (is_copy && finding["id"] == UNREPLICATED_ENTRIES) {
                continue;
            }
            let failure = format!("{}: {finding}", path.display());
            println!("{failure}");
            self.failures.push(failure);
        }
    }

    /// Returns the number of the latest block that a leader has acknowledged.
    fn acknowledged_number(&self) -> u64 {
        self.cluster.last_acknowledged().head().number
    }

    fn random_server(&mut self) -> &'static str {
        SERVER_IDS[self.random.index(SERVER_IDS.len())]
    }

    async fn run_info(&mut self, dir: &Path) -> Value {
        self.run_json(&["info", "--state-dir", path_str(dir)]).await
    }

    async fn run_verify(&mut self, dir: &Path) -> Value {
        self.run_binary(&["verify", "--format", "json", "--state-dir", path_str(dir)])
            .await
            .json()
    }

    /// Returns the log of one server, with one JSON object per line.
    async fn export_log(&mut self, server_dir: &Path) -> String {
        self.run_binary(&["log", "export", "--state-dir", path_str(server_dir)])
            .await
            .expect_exit(0)
            .stdout
    }

    async fn export_all_logs(&mut self, state_dir: &Path) -> Vec<String> {
        let mut logs = Vec::new();
        for id in SERVER_IDS {
            logs.push(self.export_log(&state_dir.join(id)).await);
        }
        logs
    }

    /// Runs a subcommand with `--format json`, asserts that it succeeds, and parses its output.
    async fn run_json(&mut self, args: &[&str]) -> Value {
        let args = [args, &["--format", "json"]].concat();
        self.run_binary(&args).await.expect_exit(0).json()
    }

    /// Runs the binary on a blocking thread, and counts the invocation.
    async fn run_binary(&mut self, args: &[&str]) -> RunOutput {
        let subcommand: Vec<&str> = args
            .iter()
            .copied()
            .take_while(|arg| !arg.starts_with(['-', '/']))
            .collect();
        *self
            .invocation_counts
            .entry(subcommand.join(" "))
            .or_default() += 1;

        let owned_args: Vec<String> = args.iter().map(ToString::to_string).collect();
        let task = tokio::task::spawn_blocking(move || {
            let args: Vec<&str> = owned_args.iter().map(String::as_str).collect();
            run(&args)
        });
        task.await.unwrap()
    }
}

fn has_finding(report: &Value, id: &str) -> bool {
    report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .any(|finding| finding["id"] == id)
}

/// Returns the index of the entry in one line of `log export`.
fn entry_index(json_line: &str) -> u64 {
    let entry: Value = serde_json::from_str(json_line).unwrap();
    expect_u64(&entry["index"])
}

fn expect_u64(value: &Value) -> u64 {
    value
        .as_u64()
        .unwrap_or_else(|| panic!("expected a number, found {value}"))
}

fn path_str(path: &Path) -> &str {
    path.to_str().unwrap()
}
