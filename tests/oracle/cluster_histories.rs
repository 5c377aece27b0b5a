//! Random histories of real clusters: they live, something happens to some disks, `verify` looks, and then all servers
//! boot for real. What `verify` finds nothing in loses nothing, and the first leader is one that it named.
//!
//! Go is the oracle's `history`, of raft 1.7.3 and 1.8.0. CLUSTER_HISTORIES and CLUSTER_SEED in the environment run more,
//! or others; docs/development/differential-testing.md has the table of a long run and says what it means.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use op_conductor_init::payload::Envelope;
use op_conductor_init::report::{Finding, Severity};
use op_conductor_init::state::Node;
use op_conductor_init::verify::{Advice, Lead, Report, Sequence, verify};
use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempPath};

use crate::common::{number, oracle};

const VERSIONS: [&str; 2] = ["1.7.3", "1.8.0"];
/// Most of a history is waiting for timers.
const WORKERS: usize = 10;

/// Seconds for a second boot. A leader tries a server that was away again after up to ten. (`backoff` in hashicorp/raft util.go)
const PATIENCE: u32 = 25;

/// Blocks of one chain; no history commits more.
const BLOCKS: usize = 1500;

/// A file with blocks from number 1 on, as the oracle reads them: like the vector of this name, but empty.
pub(crate) fn chain(vector: &str) -> TempPath {
    let mut bytes = fs::read(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/vectors/payload")
            .join(vector),
    )
    .unwrap();
    // Where an envelope has its number. (op-service/eth/ssz.go)
    bytes[32 + 404..][..8].fill(0);
    let child = |block: &Envelope| Some(block.child().unwrap());
    let blocks = std::iter::successors(child(&Envelope::decode(&bytes).unwrap()), child);
    let mut file = NamedTempFile::new().unwrap();
    for block in blocks.take(BLOCKS).map(|block| block.encode()) {
        let len = u32::try_from(block.len()).unwrap();
        file.write_all(&[&len.to_be_bytes()[..], &block].concat())
            .unwrap();
    }
    file.into_temp_path()
}

/// A process of the oracle, started anew when raft's panic has ended it.
pub(crate) struct Oracle<'a> {
    version: &'static str,
    /// The blocks that it commits.
    blocks: &'a Path,
    running: Option<(Child, BufReader<ChildStdout>)>,
    /// Standard error of the last process.
    last_words: NamedTempFile,
}

impl<'a> Oracle<'a> {
    pub(crate) fn new(version: &'static str, blocks: &'a Path) -> Oracle<'a> {
        Oracle {
            version,
            blocks,
            running: None,
            last_words: NamedTempFile::new().unwrap(),
        }
    }

    fn start(&self) -> (Child, BufReader<ChildStdout>) {
        let mut child = Command::new(oracle(self.version))
            .arg("history")
            .arg("--blocks")
            .arg(self.blocks)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(fs::File::create(&self.last_words).unwrap())
            .spawn()
            .unwrap();
        let answers = BufReader::new(child.stdout.take().unwrap());
        (child, answers)
    }

    /// Makes the history that `job` asks for, in a directory that isn't there yet. Only Go takes part in that, and its timers make another
    /// history of one seed each time: so one that ends the process is told, and made again.
    pub(crate) fn history(&mut self, job: &Value) -> Value {
        for _ in 0..3 {
            if let Some(made) = self.ask(job) {
                return made;
            }
            println!(
                "{job} ended the oracle: {}",
                fs::read_to_string(&self.last_words).unwrap()
            );
            // With the images of its servers, which lie beside it.
            let dir = Path::new(job["dir"].as_str().unwrap());
            let name = dir.file_name().unwrap().to_str().unwrap();
            for entry in fs::read_dir(dir.parent().unwrap())
                .unwrap()
                .map(Result::unwrap)
            {
                if entry.file_name().to_str().unwrap().split(".image-").next() == Some(name) {
                    fs::remove_dir_all(entry.path()).unwrap();
                }
            }
        }
        panic!("no history can be made of {job}");
    }

    /// The answer to a job; none when the process ended instead.
    pub(crate) fn ask(&mut self, job: &Value) -> Option<Value> {
        let (mut child, mut answers) = self.running.take().unwrap_or_else(|| self.start());
        let sent = writeln!(child.stdin.as_mut().unwrap(), "{job}");
        let mut line = String::new();
        if sent.is_err() || answers.read_line(&mut line).unwrap_or(0) == 0 {
            child.wait().unwrap();
            return None;
        }
        self.running = Some((child, answers));
        Some(serde_json::from_str(&line).unwrap())
    }
}

impl Drop for Oracle<'_> {
    fn drop(&mut self) {
        if let Some((mut child, _)) = self.running.take() {
            drop(child.stdin.take());
            child.wait().unwrap();
        }
    }
}

/// What became of one history.
struct Outcome {
    seed: u64,
    version: &'static str,
    damage: String,
    /// Ids of errors and warnings.
    found: Vec<&'static str>,
    has_errors: bool,
    /// What went wrong at the boot.
    harm: Vec<String>,
    /// The first leader, when verify had not named it.
    unexpected_leader: Option<String>,
    /// All that was lost is on no disk any more, in no log and no snapshot: nothing could show that it ever was.
    left_no_trace: bool,
    /// Whether verify found nothing, and a good outlook for the whole cluster.
    is_ready: bool,
    /// What the outlook said and what happened instead, where it was too good.
    too_good: Vec<&'static str>,
    /// And where it was too bad.
    too_bad: Vec<&'static str>,
    /// Its advice takes these disks for the newest without saying so.
    claims_too_much: bool,
    steps: Value,
}

pub(crate) fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp")
        .arg("-a")
        .arg(from)
        .arg(to)
        .status()
        .unwrap();
    assert!(copied.success());
}

/// What became of the directories in a real cluster.
struct Booted {
    harm: Vec<String>,
    first: String,
    left_no_trace: bool,
    /// Ids of servers that refused to start.
    refused: Vec<String>,
    /// The highest block of the leader.
    head: u64,
    /// Whether the others led after the leader was lost.
    goes_on: bool,
}

fn boot(oracle: &mut Oracle<'_>, dir: &Path, made: &Value, patience: u32) -> Booted {
    let Some(booted) = oracle.ask(&json!({"dir": dir, "boot": made, "patience": patience})) else {
        let (first, refused) = (String::new(), Vec::new());
        return Booted {
            harm: vec!["crashed".to_owned()],
            first,
            left_no_trace: false,
            refused,
            head: 0,
            goes_on: false,
        };
    };
    let mut harm = Vec::new();
    for (key, is_empty) in [
        ("lost", booted["lost"].as_array().unwrap().is_empty()),
        ("stuck", !booted["stuck"].as_bool().unwrap()),
        ("refused", booted["refused"].as_object().unwrap().is_empty()),
        ("apart", booted["apart"].as_array().unwrap().is_empty()),
    ] {
        if !is_empty {
            harm.push(key.to_owned());
        }
    }
    let left_no_trace = harm == ["lost"] && booted["held"].as_array().unwrap().is_empty();
    Booted {
        harm,
        first: booted["first"].as_str().unwrap().to_owned(),
        left_no_trace,
        refused: booted["refused"]
            .as_object()
            .unwrap()
            .keys()
            .cloned()
            .collect(),
        head: booted["head"].as_u64().unwrap(),
        goes_on: booted["goes_on"].as_bool().unwrap(),
    }
}

/// Where the outlook was too good, and where it was too bad. What it says of one lost server counts only for a cluster in which nothing
/// else was found, since servers that a leader has mended count again.
fn compare(
    report: &Report,
    booted: &Booted,
    is_fine: bool,
    damage: &str,
) -> [Vec<&'static str>; 2] {
    let outlook = &report.outlook;
    let has = |harm: &str| booted.harm.iter().any(|it| it == harm);
    let starts = |server: &op_conductor_init::verify::Start| server.obstacle.is_none();
    let is_refused =
        |server: &op_conductor_init::verify::Start| booted.refused.contains(&server.id);
    let is_whole = report.nodes.len() >= outlook.one_lost.voters;
    let has_head =
        |number| matches!(&outlook.sequence, Sequence::On { head } if head.number == number);
    let good = [
        (
            "start",
            outlook
                .start
                .iter()
                .any(|server| starts(server) && is_refused(server)),
        ),
        ("lead", is_fine && has("stuck")),
        // An edited block is found by its hash, which these don't have.
        (
            "sequence",
            is_fine && damage != "an entry edited" && booted.head > 0 && !has_head(booted.head),
        ),
        (
            "one lost",
            is_fine && outlook.one_lost.spare > 0 && !booted.goes_on,
        ),
    ];
    // Nobody needs to reach a member that happens to lead first.
    let is_unled = match &outlook.lead {
        Lead::Turns(unreached) => !unreached.contains(&booted.first),
        lead => *lead == Lead::Nobody,
    };
    let bad = [
        (
            "start",
            !has("crashed")
                && outlook
                    .start
                    .iter()
                    .any(|server| !starts(server) && !is_refused(server)),
        ),
        ("lead", is_unled && booted.harm.is_empty()),
        (
            "one lost",
            is_fine && is_whole && outlook.one_lost.spare == 0 && booted.goes_on,
        ),
    ];
    let which = |list: &[(&'static str, bool)]| {
        list.iter()
            .filter(|(_, is)| *is)
            .map(|(name, _)| *name)
            .collect()
    };
    [which(&good), which(&bad)]
}

/// Disks that were all set back together look sound. So advice to do nothing names the newest entry, for people to compare
/// with what they know, or says that nothing has run on this state.
fn claims_too_much(report: &Report) -> bool {
    let ran = report.nodes.iter().any(Node::has_run);
    matches!(report.advice(), Advice::Nothing { newest, .. } if newest.is_some() != ran)
}

fn is_no_note(finding: &&Finding) -> bool {
    finding.severity > Severity::Note
}

fn live(oracle: &mut Oracle<'_>, scratch: &Path, seed: u64) -> Outcome {
    let dir = scratch.join(seed.to_string());
    let made = oracle.history(&json!({"dir": dir, "seed": seed}));
    // No directory at all is an error of its own.
    let report: Option<Report> = verify(&dir, None, &()).ok();
    let kept = scratch.join(format!("{seed}.kept"));
    copy(&dir, &kept);
    let mut booted = boot(oracle, &dir, &made, 0);
    let found: Vec<&Finding> = report
        .iter()
        .flat_map(|report| report.findings.iter().filter(is_no_note))
        .collect();
    let is_fine = report.is_some() && found.is_empty();
    // On a busy machine the others may only be late.
    if is_fine && !booted.harm.is_empty() && !booted.harm.iter().any(|harm| harm == "lost") {
        fs::remove_dir_all(&dir).unwrap();
        copy(&kept, &dir);
        booted = boot(oracle, &dir, &made, PATIENCE);
    }
    let leads =
        |report: &Report| report.outlook.is_ready() && matches!(report.outlook.lead, Lead::One(_));
    let is_ready = is_fine && report.as_ref().is_some_and(leads);
    let compared = report
        .as_ref()
        .map(|report| compare(report, &booted, is_ready, made["damage"].as_str().unwrap()));
    let [too_good, too_bad] = compared.unwrap_or_default();
    let Booted {
        harm,
        first,
        left_no_trace,
        ..
    } = booted;
    // Where nobody can win by the votes that are here, servers that come back empty decide.
    let winners = report
        .as_ref()
        .filter(|report| matches!(report.outlook.lead, Lead::One(_)));
    let winners = winners.and_then(|report| report.winners.clone());
    // Who was removed is not to be started: with a member that comes back without its state it could lead.
    let is_removed = found
        .iter()
        .any(|it| it.id == "CLUSTER-016" && it.place.node.as_ref() == Some(&first));
    let is_named =
        first.is_empty() || is_removed || winners.is_none_or(|winners| winners.contains(&first));
    let outcome = Outcome {
        seed,
        version: oracle.version,
        damage: made["damage"].as_str().unwrap().to_owned(),
        has_errors: found
            .iter()
            .any(|finding| finding.severity == Severity::Error),
        found: if report.is_none() {
            vec!["no state"]
        } else {
            found.iter().map(|finding| finding.id).collect()
        },
        harm,
        unexpected_leader: (!is_named).then_some(first),
        left_no_trace,
        is_ready,
        too_good,
        too_bad,
        claims_too_much: report.as_ref().is_some_and(claims_too_much),
        steps: made["steps"].clone(),
    };
    [dir, kept]
        .iter()
        .for_each(|dir| fs::remove_dir_all(dir).unwrap());
    outcome
}

/// A line for each damage: how the boot went, and whether `verify` had found something.
fn table(outcomes: &[Outcome]) -> String {
    let mut rows: BTreeMap<&str, [u64; 4]> = BTreeMap::new();
    for outcome in outcomes {
        let column =
            usize::from(outcome.harm.is_empty()) * 2 + usize::from(outcome.found.is_empty());
        rows.entry(&outcome.damage).or_default()[column] += 1;
        rows.entry("~ all").or_default()[column] += 1;
    }
    let mut text = "| what happened | harm, found | harm, nothing found | no harm, found | no harm, nothing found |\n|---|---|---|---|---|\n".to_owned();
    for (damage, [told, missed, warned, fine]) in rows {
        let damage = damage.trim_start_matches("~ ");
        writeln!(text, "| {damage} | {told} | {missed} | {warned} | {fine} |").unwrap();
    }
    text
}

#[test]
fn what_verify_finds_nothing_in_loses_nothing() {
    let (count, seed) = (number("CLUSTER_HISTORIES", 320), number("CLUSTER_SEED", 0));
    let shared = Path::new("/dev/shm");
    let kept = if shared.is_dir() {
        tempfile::tempdir_in(shared)
    } else {
        tempfile::tempdir()
    }
    .unwrap();
    let scratch = kept.path();
    let (next, outcomes, blocks) = (AtomicU64::new(0), Mutex::new(Vec::new()), chain("v3.ssz"));
    std::thread::scope(|scope| {
        for worker in 0..WORKERS {
            let (next, outcomes, blocks) = (&next, &outcomes, &blocks);
            scope.spawn(move || {
                let mut oracle = Oracle::new(VERSIONS[worker % 2], blocks);
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    if at >= count {
                        break;
                    }
                    let outcome = live(&mut oracle, scratch, seed + at);
                    outcomes.lock().unwrap().push(outcome);
                }
            });
        }
    });
    let outcomes = outcomes.into_inner().unwrap();
    println!("{}", table(&outcomes));
    let is_missed = |it: &&Outcome| it.is_ready && !it.harm.is_empty() && !it.left_no_trace;
    let is_false = |it: &&Outcome| it.damage == "nothing" && it.has_errors;
    let mut wrong = String::new();
    let is_wrong = |it: &&Outcome| {
        is_missed(it)
            || is_false(it)
            || it.claims_too_much
            || it.unexpected_leader.is_some()
            || !it.too_good.is_empty()
    };
    for it in outcomes.iter().filter(is_wrong) {
        let Outcome {
            seed,
            version,
            damage,
            found,
            harm,
            unexpected_leader,
            too_good,
            steps,
            ..
        } = it;
        let line = format!(
            "{seed} (raft {version}, {damage}): found {found:?}, harm {harm:?}, leader {unexpected_leader:?}, too good {too_good:?}, {steps}"
        );
        writeln!(wrong, "{line}").unwrap();
    }
    let mut too_bad: BTreeMap<(&str, &str), Vec<u64>> = BTreeMap::new();
    for it in &outcomes {
        it.too_bad
            .iter()
            .for_each(|part| too_bad.entry((part, &it.damage)).or_default().push(it.seed));
    }
    println!("the outlook was too bad: {too_bad:?}");
    assert_eq!(wrong, "");
    let too_bad: usize = too_bad.values().map(Vec::len).sum();
    assert!(
        too_bad * 100 <= outcomes.len().max(100),
        "{too_bad} of {} were better than their outlook",
        outcomes.len()
    );
    let kinds = |test: fn(&Outcome) -> bool| outcomes.iter().filter(|it| test(it)).count();
    assert!(
        kinds(|it| it.harm.iter().any(|harm| harm == "lost")) > 0,
        "nothing was ever lost: the test shows nothing"
    );
    assert!(
        kinds(|it| it.found.is_empty() && it.harm.is_empty()) > 0,
        "verify is never content"
    );
}
