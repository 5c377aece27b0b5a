//! The one word of `gate`, for every kind of state: what it says, its exit status and all its
//! reports agree.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Mutex;

use op_conductor_init::report::Severity;
use rustix::fs::{FlockOperation, flock};
use serde_json::Value;
use tempfile::TempDir;

use crate::common::command::shown;
use crate::common::damage::{CASES, damaged, store};
use crate::common::{image_of_the_oracle, nothing_left, number};

const PROGRAM: &str = env!("CARGO_BIN_EXE_op-conductor-init");

/// What the gate can say of a state and a release.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Word {
    Accepts,
    Refuses,
    NotTried,
}

use Word::{Accepts, NotTried, Refuses};

/// Each state, and what is said with a release that reads its blocks, one that doesn't, and one
/// that nothing here builds; and words that the first verdict has.
const TABLE: [(&str, [Word; 3], &str); 7] = [
    (
        "never-run",
        [Accepts, Refuses, NotTried],
        "v0.9.4 accepts never-run",
    ),
    (
        "sound",
        [Accepts, Refuses, NotTried],
        "v0.9.4 accepts sound",
    ),
    (
        "one-missing",
        [Accepts, Refuses, NotTried],
        "v0.9.4 accepts one-missing with 2 of 3 servers",
    ),
    // Every release reads a state that has no block.
    (
        "without-head",
        [Accepts, Accepts, NotTried],
        "v0.9.4 accepts without-head",
    ),
    (
        "damaged",
        [Refuses; 3],
        "damaged has errors, so no release was tested: BOLT-001 (c/raft-log.db)",
    ),
    (
        "swapped",
        [Refuses; 3],
        "swapped has errors, so no release was tested: CLUSTER-019 (a)",
    ),
    ("locked", [NotTried; 3], "locked by another process"),
];
const RELEASES: [&str; 3] = ["v0.9.4", "v0.1.0-rc.1", "v0.9.6"];

const THREE: [&str; 2] = ["--server-ids=a,b,c", "--nodes=a:50050,b:50050,c:50050"];
/// Where a third server would only cost time: `never-run` has the failover of the real stack.
const TWO: [&str; 2] = ["--server-ids=a,b", "--nodes=a:50050,b:50050"];

fn generate(directory: &Path, head: bool, flags: &[&str]) {
    let mut command = Command::new(PROGRAM);
    command
        .args(["generate", "--initial-leader=b"])
        .args(flags)
        .arg("--output-dir")
        .arg(directory);
    if head {
        command.args([
            "--unsafe-head",
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v4.ssz"),
        ]);
    }
    assert!(command.output().unwrap().status.success());
}

fn gate(directory: &Path, args: &[&str]) -> Output {
    Command::new(PROGRAM)
        .current_dir(directory)
        .arg("gate")
        .args(args)
        .output()
        .unwrap()
}

fn docker(args: &[&str]) -> String {
    let output = Command::new("docker").args(args).output().unwrap();
    assert!(output.status.success(), "{args:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Names of what a run kept.
fn kept(name: &str) -> Vec<String> {
    let label = format!("label=op-conductor-init.cluster={name}");
    docker(&["ps", "--all", "--filter", &label, "--format", "{{.Names}}"])
        .lines()
        .map(str::to_owned)
        .collect()
}

fn remove(name: &str) {
    kept(name)
        .iter()
        .for_each(|container| drop(docker(&["rm", "--force", "--volumes", container])));
    docker(&["network", "rm", name]);
    nothing_left(name);
}

/// A directory with the states of the table; the handle has the lock of one.
fn states() -> (TempDir, File) {
    let dir = crate::common::temp_dir();
    let path = |name: &str| dir.path().join(name);
    for (name, _, _) in TABLE {
        generate(
            &path(name),
            name != "without-head",
            if ["sound", "without-head"].contains(&name) {
                &TWO
            } else {
                &THREE
            },
        );
    }
    // What real op-conductors left.
    let output = gate(
        dir.path(),
        &["--state-dir", "sound", "--keep", "--format", "json"],
    );
    let found: Value = serde_json::from_slice(&output.stdout).unwrap();
    let name = found["targets"][0]["kept"]
        .as_str()
        .unwrap_or_else(|| panic!("{found:#}"));
    fs::remove_dir_all(path("sound")).unwrap();
    fs::create_dir(path("sound")).unwrap();
    for node in kept(name)
        .iter()
        .filter(|container| container.contains("-node-"))
    {
        docker(&[
            "cp",
            &format!("{node}:/data/."),
            path("sound").to_str().unwrap(),
        ]);
    }
    remove(name);
    fs::remove_dir_all(path("one-missing/c")).unwrap();
    File::create(path("damaged/c/raft-log.db")).unwrap();
    for (from, to) in [("a", "x"), ("c", "a"), ("x", "c")] {
        fs::rename(path("swapped").join(from), path("swapped").join(to)).unwrap();
    }
    let log = File::options()
        .write(true)
        .open(path("locked/a/raft-log.db"))
        .unwrap();
    flock(&log, FlockOperation::LockExclusive).unwrap();
    (dir, log)
}

/// One call, all its reports, and what is wrong with them.
fn judge(
    dir: &Path,
    (state, stack, release): (&str, &str, &str),
    expected: Word,
    words: &str,
) -> Result<(), String> {
    let name = format!("{state}-{stack}-{release}");
    let file = |end: &str| PathBuf::from(format!("{name}.{end}"));
    let (xml, html) = (file("xml"), file("html"));
    let flags = [
        "--state-dir",
        state,
        "--stack",
        stack,
        "--target",
        release,
        "--format",
        "github",
    ];
    let mut command = Command::new(PROGRAM);
    command
        .current_dir(dir)
        .arg("gate")
        .args(flags)
        .arg("--junit")
        .arg(&xml)
        .arg("--html")
        .arg(&html);
    command
        .env("GITHUB_OUTPUT", file("output"))
        .env("GITHUB_STEP_SUMMARY", file("summary"));
    let output = command.output().unwrap();
    let read = |file: PathBuf| fs::read_to_string(dir.join(file)).unwrap_or_default();
    let (outputs, xml) = (read(file("output")), read(xml));
    let verdict = outputs
        .lines()
        .find_map(|line| line.strip_prefix("verdict="))
        .unwrap_or_default();
    let first = String::from_utf8_lossy(&output.stdout)
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned();
    let escaped = verdict
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;");
    let word = match verdict {
        said if said.contains(" not accept ") || said.contains(" has errors, ") => Refuses,
        said if said.contains(" accepts ") => Accepts,
        _ => NotTried,
    };
    let status = [(Accepts, 0), (Refuses, 1), (NotTried, 2)]
        .into_iter()
        .find(|(word, _)| *word == expected);
    let has = |word: &str| xml.contains(&format!("<{word}"));
    let agree = [
        ("word", word == expected),
        (
            "status",
            output.status.code() == status.map(|(_, code)| code),
        ),
        (
            "reason",
            !release.starts_with(RELEASES[0]) || verdict.contains(words),
        ),
        (
            "untested",
            expected != Accepts || verdict.contains(" not tested)") == has("skipped"),
        ),
        (
            "JUnit",
            (has("failure"), has("error")) == (expected == Refuses, expected == NotTried),
        ),
        (
            "failover",
            expected != Accepts
                || verdict.contains("failover") == (stack == "real" && state != "never-run"),
        ),
        ("page", read(html).contains(&escaped)),
        ("summary", !read(file("summary")).is_empty()),
        (
            "first annotation",
            first.starts_with(if expected == Accepts {
                "::notice"
            } else {
                "::error"
            }),
        ),
        (
            "failed",
            outputs.contains("failed=\n") == (expected == Accepts),
        ),
    ];
    let wrong: Vec<&str> = agree
        .into_iter()
        .filter(|(_, agrees)| !agrees)
        .map(|(what, _)| what)
        .collect();
    let said = || format!("{name}: {wrong:?}: {verdict}\n{}", shown(&output));
    if wrong.is_empty() {
        Ok(())
    } else {
        Err(said())
    }
}

#[test]
fn the_word_the_status_and_all_reports_agree_for_every_state() {
    let (dir, _lock) = states();
    let mut calls = Vec::new();
    for (state, expected, words) in TABLE {
        for (release, expected) in RELEASES.into_iter().zip(expected) {
            // An old release takes minutes to build, and is booted elsewhere.
            let is_built = expected != Accepts || release == RELEASES[0];
            let stacks = ["stub", "real"].into_iter().filter(|_| is_built);
            calls.extend(stacks.map(|stack| ((state, stack, release), expected, words)));
        }
    }
    judge_all(dir.path(), calls);
}

/// Two at a time are booted, the longest first; meanwhile the others are judged, which at most wait
/// for a lock.
fn judge_all(dir: &Path, mut calls: Vec<((&str, &str, &str), Word, &str)>) {
    calls.sort_by_key(|((_, stack, _), _, _)| *stack == "real");
    let (booted, others): (Vec<_>, Vec<_>) = calls
        .into_iter()
        .partition(|(_, expected, _)| *expected == Accepts);
    let (booted, others, wrong) = (
        Mutex::new(booted),
        Mutex::new(others),
        Mutex::new(Vec::new()),
    );
    std::thread::scope(|scope| {
        for calls in [&booted, &booted, &others] {
            scope.spawn(|| {
                for (call, expected, words) in std::iter::from_fn(|| calls.lock().unwrap().pop()) {
                    // Before the lock is taken, or the others wait for this call.
                    let judged = judge(dir, call, expected, words);
                    wrong.lock().unwrap().extend(judged.err());
                }
            });
        }
    });
    let wrong = wrong.into_inner().unwrap();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// One damage for each finding, or with ALL_DAMAGE each one, in a server's stable store. What
/// `verify` calls an error is refused with its id; op-conductor is booted on the others, three in a
/// state.
#[test]
fn damage_is_refused_unless_op_conductor_runs_on_it() {
    let dir = crate::common::temp_dir();
    let put = |state: &str, files: &[Vec<u8>]| {
        let state = dir.path().join(state);
        // The term of the store that is damaged.
        generate(
            &state,
            true,
            &[THREE, ["--election=open", "--initial-term=4"]].concat(),
        );
        for (id, file) in ["a", "b", "c"].iter().zip(files) {
            fs::write(state.join(id).join("raft-stable.db"), file).unwrap();
        }
        let errors = op_conductor_init::verify::verify(&state, None, &())
            .unwrap()
            .findings
            .into_iter();
        errors
            .filter(|finding| finding.severity == Severity::Error)
            .map(|finding| finding.id)
            .next()
    };
    assert_eq!(put("undamaged", &[store()]), None);
    let (mut families, mut states, mut harmless) = (BTreeSet::new(), Vec::new(), Vec::new());
    let mut is_wanted =
        |ids: &[&'static str]| families.insert(ids[0]) || number("ALL_DAMAGE", 0) == 1;
    for (at, (_, _, damage)) in CASES
        .iter()
        .filter(|(_, ids, _)| is_wanted(ids))
        .enumerate()
    {
        let (name, file) = (format!("damage-{at}"), [damaged(*damage).0]);
        match put(&name, &file) {
            Some(id) => states.push((name, Refuses, format!("no release was tested: {id}"))),
            None => harmless.extend(file),
        }
    }
    assert!(
        states.len() > 10 && !harmless.is_empty(),
        "{} are refused",
        states.len()
    );
    for (at, files) in harmless.chunks(3).enumerate() {
        let name = format!("harmless-{at}");
        assert_eq!(put(&name, files), None);
        states.push((name, Accepts, "v0.9.4 accepts".to_owned()));
    }
    let calls = states
        .iter()
        .map(|(name, word, words)| ((name.as_str(), "stub", RELEASES[0]), *word, words.as_str()));
    judge_all(dir.path(), calls.collect());
}

/// A server that isn't started may run elsewhere, under its own name.
#[test]
fn a_missing_server_is_not_called_by_its_name() {
    let dir = crate::common::temp_dir();
    generate(&dir.path().join("state"), true, &THREE);
    fs::remove_dir_all(dir.path().join("state/c")).unwrap();
    let mut command = Command::new(PROGRAM);
    command
        .args(["gate", "--keep", "--target", "raft:1.7.3", "--state-dir"])
        .arg(dir.path().join("state"));
    let image = image_of_the_oracle();
    let gate = command.stdout(std::process::Stdio::null()).spawn().unwrap();
    let name = format!("name=oci{}-", gate.id());
    let network = loop {
        if let Some(network) =
            docker(&["network", "ls", "--filter", &name, "--format", "{{.Name}}"])
                .lines()
                .next()
        {
            break network.to_owned();
        }
    };
    // One has the server's name, and the other the one of the copy: that hears what the first must
    // not.
    let label = format!("op-conductor-init.cluster={network}");
    let listen = |alias: &str| {
        let on = [
            "run",
            "--detach",
            "--label",
            &label,
            "--network",
            &network,
            "--network-alias",
            alias,
            "--tmpfs",
            "/data/x",
        ];
        let node = [
            "node",
            "--id",
            "x",
            "--dir",
            "/data",
            "--bind",
            "0.0.0.0:50050",
            "--advertise",
            "127.0.0.1:1",
        ];
        docker(&[&on[..], &[&image], &node, &["--http", "0.0.0.0:8545"]].concat())
            .trim()
            .to_owned()
    };
    let (outside, copy) = (listen("c"), listen("server-3.gate.test"));
    let output = gate.wait_with_output().unwrap();
    let heard = |listener: &str| {
        let output = Command::new("docker")
            .args(["logs", listener])
            .output()
            .unwrap();
        String::from_utf8(output.stderr)
            .unwrap()
            .matches("accepted connection")
            .count()
    };
    let heard = (heard(&outside), heard(&copy));
    remove(&network);
    assert!(heard.0 == 0 && heard.1 > 0, "{heard:?}: {output:?}");
}
