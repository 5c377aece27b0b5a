//! What the command is asked while the cluster works, and what must be in its answers.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::FutureExt;
use op_conductor_init::payload::Envelope;
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, IDS, members};
use crate::common::SplitMix;
use crate::common::state::run;

/// What is done in turn, in random order.
const LOOKS: [&str; 8] = [
    "info", "verify", "log", "backup", "backup", "restore", "compact", "recover",
];
/// Backups that are kept.
const KEPT: usize = 3;
/// How long there may be no leader after one was killed.
const A_NEW_LEADER: Duration = Duration::from_secs(15);

/// Asks the command, and knows what it must answer at least.
pub(super) struct Looks<'a> {
    cluster: &'a Cluster,
    /// Where backups and copies go.
    place: &'a Path,
    random: SplitMix,
    /// The highest term that each server was seen in.
    terms: BTreeMap<String, u64>,
    /// The last backup, and the block that was acknowledged before it began.
    backup: Option<(PathBuf, u64)>,
    /// How often the command was asked what.
    asked: BTreeMap<String, u64>,
    /// What it found in state that is sound.
    found: Vec<String>,
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn number(value: &Value) -> u64 {
    value
        .as_u64()
        .unwrap_or_else(|| panic!("expected a number, found {value}"))
}

impl Looks<'_> {
    pub(super) fn new<'a>(cluster: &'a Cluster, place: &'a Path, random: SplitMix) -> Looks<'a> {
        Looks {
            cluster,
            place,
            random,
            terms: BTreeMap::new(),
            backup: None,
            asked: BTreeMap::new(),
            found: Vec::new(),
        }
    }

    pub(super) fn asked(&self) -> &BTreeMap<String, u64> {
        &self.asked
    }

    /// What was wrong, or should not have been found.
    pub(super) fn found(&self) -> &[String] {
        &self.found
    }

    /// Looks in each way, in one random order after the other. Three quarters of the time it rests.
    pub(super) async fn until(&mut self, end: Instant) {
        let mut looks = Vec::new();
        while Instant::now() < end {
            if looks.is_empty() {
                looks.extend(LOOKS);
            }
            let (began, look) = (
                Instant::now(),
                looks.swap_remove(self.random.index(looks.len())),
            );
            // One that fails has said why, and the others go on.
            if AssertUnwindSafe(self.look(look))
                .catch_unwind()
                .await
                .is_err()
            {
                self.found.push(format!("{look} failed"));
            }
            sleep(3 * began.elapsed()).await;
        }
    }

    async fn look(&mut self, look: &str) {
        match look {
            "info" => self.info().await,
            "verify" => self.verify().await,
            "log" => self.log().await,
            "backup" => self.backup().await,
            "restore" => drop(self.restored().await),
            "compact" => self.compact().await,
            _ => drop(self.recovered().await),
        }
    }

    /// What the command prints. It must succeed.
    async fn output(&mut self, args: &[&str]) -> String {
        let (code, stdout, stderr) = self.run(args).await;
        assert_eq!(code, 0, "{args:?}\n{stdout}{stderr}");
        stdout
    }

    async fn run(&mut self, args: &[&str]) -> (i32, String, String) {
        let verb: Vec<&str> = args
            .iter()
            .copied()
            .take_while(|word| !word.starts_with(['-', '/']))
            .collect();
        *self.asked.entry(verb.join(" ")).or_default() += 1;
        let args: Vec<String> = args.iter().map(ToString::to_string).collect();
        let run = move || run(&args.iter().map(String::as_str).collect::<Vec<_>>());
        tokio::task::spawn_blocking(run).await.unwrap()
    }

    async fn ask(&mut self, args: &[&str]) -> Value {
        let stdout = self.output(&[args, &["--format", "json"]].concat()).await;
        serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{args:?}: {error}: {stdout}"))
    }

    /// The servers in a directory, by `info`. They have the block with the number `least`, or a
    /// later one, on a quorum.
    async fn servers(&mut self, directory: &Path, least: u64) -> Value {
        let mut info = self.ask(&["info", "--state-dir", text(directory)]).await;
        let servers = info["nodes"].take();
        self.are_a_quorum_with(&servers, least);
        for server in servers.as_array().unwrap() {
            assert_eq!(server["configuration"]["servers"], members(), "{server:#}");
        }
        servers
    }

    fn are_a_quorum_with(&self, servers: &Value, least: u64) {
        let servers = servers.as_array().unwrap();
        assert!(
            servers.iter().map(|server| &server["id"]).eq(&IDS),
            "{servers:#?}"
        );
        let mut heads: Vec<u64> = servers.iter().map(|server| self.head(server)).collect();
        heads.sort_unstable();
        // Any two must have it between them.
        assert!(
            heads[1] >= least,
            "block {least} was acknowledged, and two of three have {heads:?}: {servers:#?}"
        );
    }

    /// Number of a server's highest block, which is one that a leader was given.
    fn head(&self, server: &Value) -> u64 {
        let head = &server["unsafe_head"];
        let hash = self.cluster.hash_of(number(&head["number"]));
        assert_eq!(head["hash"].as_str(), hash.as_deref(), "{server:#}");
        number(&head["number"])
    }

    /// Number of the last block that was acknowledged.
    fn acknowledged(&self) -> u64 {
        self.cluster.acknowledged().head().number
    }

    async fn info(&mut self) {
        let (state, least) = (self.cluster.state(), self.acknowledged());
        let servers = self.servers(&state, least).await;
        for server in servers.as_array().unwrap() {
            let seen = self.terms.entry(server["id"].to_string()).or_default();
            let term = number(&server["current_term"]);
            assert!(term >= *seen, "it was in term {seen}: {server:#}");
            *seen = term;
        }
    }

    async fn verify(&mut self) {
        let (state, least) = (self.cluster.state(), self.acknowledged());
        let mut report = self.report(&state).await;
        // A leader that was killed may have appended an entry that nobody else has, until another
        // one appends.
        let (end, is_alone) = (Instant::now() + A_NEW_LEADER, |finding: &Value| {
            finding["id"] == "CLUSTER-015"
        });
        while report["findings"].as_array().unwrap().iter().any(is_alone) && Instant::now() < end {
            sleep(Duration::from_millis(500)).await;
            report = self.report(&state).await;
        }
        self.note(&state, &report);
        self.are_a_quorum_with(&report["nodes"], least);
        assert_eq!(report["configuration"]["servers"], members(), "{report:#}");
        let one = state.join(IDS[self.random.index(IDS.len())]);
        self.is_sound(&one).await;
    }

    /// Notes what `verify` finds, but for notes.
    async fn is_sound(&mut self, directory: &Path) -> Value {
        let report = self.report(directory).await;
        self.note(directory, &report);
        report
    }

    async fn report(&mut self, directory: &Path) -> Value {
        let (_, stdout, stderr) = self
            .run(&["verify", "--format", "json", "--state-dir", text(directory)])
            .await;
        serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}{stderr}"))
    }

    fn note(&mut self, directory: &Path, report: &Value) {
        // The servers were copied one after the other, so a copy of the last one may have more.
        let is_known = |finding: &Value| {
            finding["severity"] == "note"
                || finding["id"] == "CLUSTER-015" && directory.starts_with(self.place)
        };
        let findings = report["findings"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|finding| !is_known(finding));
        for finding in findings {
            println!("{}: {finding}", directory.display());
            self.found
                .push(format!("{}: {finding}", directory.display()));
        }
    }

    /// The log of one server has no gap, and ends no earlier than it did.
    async fn log(&mut self) {
        let state = self.cluster.state().join(IDS[self.random.index(IDS.len())]);
        let (least, before) = (
            self.acknowledged(),
            self.ask(&["info", "--state-dir", text(&state)]).await,
        );
        let head = &before["nodes"][0]["unsafe_head"];
        let export = self
            .output(&["log", "export", "--state-dir", text(&state)])
            .await;
        let entry = |line: &str| number(&serde_json::from_str::<Value>(line).unwrap()["index"]);
        let indexes: Vec<u64> = export.lines().map(entry).collect();
        let after = self.ask(&["info", "--state-dir", text(&state)]).await;
        // A server that was sent a snapshot keeps the entries from before, and misses some that the
        // snapshot has.
        let snapshot = after["nodes"][0]["snapshots"][0]["index"]
            .as_u64()
            .unwrap_or(0);
        let follows =
            |pair: &[u64]| pair[1] == pair[0] + 1 || pair[0] < pair[1] && pair[1] <= snapshot + 1;
        assert!(
            indexes.windows(2).all(follows),
            "{indexes:?}, and a snapshot of {snapshot}"
        );
        let stats = self
            .ask(&["log", "stats", "--state-dir", text(&state)])
            .await;
        // What is acknowledged stays, and what isn't may be replaced by another leader.
        if number(&head["number"]) <= least {
            let least = number(&head["index"]);
            assert!(
                indexes.last().is_some_and(|last| *last >= least),
                "{before:#}\n{indexes:?}"
            );
            assert!(
                number(&stats["last_index"]) >= least,
                "{before:#}\n{stats:#}"
            );
        }
    }

    pub(super) async fn backup(&mut self) {
        let (state, least, backups) = (
            self.cluster.state(),
            self.acknowledged(),
            self.place.join("backups"),
        );
        let mut args = vec![
            "backup",
            "--state-dir",
            text(&state),
            "--backup-dir",
            text(&backups),
        ];
        if self.random.below(3) == 0 {
            args.push("--archive");
        }
        let made = self.ask(&args).await;
        let made = PathBuf::from(made["backup"].as_str().unwrap());
        let (_, verified, stderr) = self
            .run(&["backups", "verify", "--format", "json", text(&made)])
            .await;
        let verified = serde_json::from_str(&verified)
            .unwrap_or_else(|error| panic!("{error}: {verified}{stderr}"));
        self.note(&made, &verified);
        if made.is_dir() {
            self.servers(&made, least).await;
        }
        self.ask(&[
            "backups",
            "prune",
            "--keep",
            &KEPT.to_string(),
            text(&backups),
        ])
        .await;
        let left = std::fs::read_dir(&backups).unwrap().count();
        assert!(left <= KEPT, "{left} backups are left");
        self.backup = Some((made, least));
    }

    /// The last backup, restored elsewhere; and the least block that it has.
    async fn restored(&mut self) -> (TempDir, u64) {
        if self.backup.is_none() {
            self.backup().await;
        }
        let (backup, least) = self.backup.clone().unwrap();
        let place = tempfile::tempdir_in(self.place).unwrap();
        let to = place.path().join("state");
        self.ask(&[
            "restore",
            "--force",
            "--backup-dir",
            text(&backup),
            "--state-dir",
            text(&to),
        ])
        .await;
        self.is_sound(&to).await;
        self.servers(&to, least).await;
        (place, least)
    }

    /// Small files with the same entries.
    async fn compact(&mut self) {
        let (place, least) = self.restored().await;
        let state = place.path().join("state");
        let exports = async |looks: &mut Self| {
            let mut all = Vec::new();
            for id in IDS {
                all.push(
                    looks
                        .output(&["log", "export", "--state-dir", text(&state.join(id))])
                        .await,
                );
            }
            all
        };
        let before = exports(self).await;
        self.ask(&[
            "compact",
            "--in-place",
            "--discard-replaced",
            "--state-dir",
            text(&state),
        ])
        .await;
        assert!(exports(self).await == before, "the entries are others");
        self.is_sound(&state).await;
        self.servers(&state, least).await;
    }

    /// The last backup, restored and then recovered for a leader; that, and where its state is.
    pub(super) async fn recovered(&mut self) -> (TempDir, PathBuf, &'static str) {
        let (place, least) = self.restored().await;
        let (state, plan, to) = (
            place.path().join("state"),
            place.path().join("plan.json"),
            place.path().join("new"),
        );
        let leader = IDS[self.random.index(IDS.len())];
        let directories = IDS.map(|id| state.join(id));
        let [a, b, c] = directories.each_ref().map(|directory| text(directory));
        let args = [
            "recover",
            "plan",
            a,
            b,
            c,
            "--initial-leader",
            leader,
            "--output",
            text(&plan),
        ];
        let planned = self.ask(&args).await;
        assert_eq!(planned["plan"]["coverage"]["covered"], true, "{planned:#}");
        self.ask(&["recover", "apply", text(&plan), "--output-dir", text(&to)])
            .await;
        self.output(&["verify", "--state-dir", text(&to), "--expect", text(&plan)])
            .await;
        let servers = self.ask(&["info", "--state-dir", text(&to)]).await["nodes"].take();
        self.are_a_quorum_with(&servers, least);
        assert!(
            servers
                .as_array()
                .unwrap()
                .iter()
                .all(|server| self.head(server) == self.head(&servers[0]))
        );
        (place, to, leader)
    }

    /// The last block of the cluster, once a backup of it can't be older.
    pub(super) async fn last(&mut self) -> Envelope {
        sleep(Duration::from_secs(1)).await;
        self.backup().await;
        self.cluster.acknowledged()
    }
}
