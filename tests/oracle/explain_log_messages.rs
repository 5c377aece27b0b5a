//! `explain` knows what op-conductor, raft and op-node's sequencer complain about, in their words.

use std::path::Path;
use std::process::Command;

use op_conductor_init::report::symptoms;

const RELEASE: &str = "v0.9.4";
const OPTIMISM: &str = "github.com/ethereum-optimism/optimism";
const BOLT: &str = "github.com/boltdb/bolt";
const BBOLT: &str = "go.etcd.io/bbolt";
const RAFT: &str = "github.com/hashicorp/raft";

/// Phrases of docs/runbooks/log-messages.md that are not in the source of this release:
/// descriptions of symptoms, errors of Go and the operating system, a stack frame, and messages of
/// other releases.
const NOT_UPSTREAMS: &[&str] = &[
    "conductor paused",
    "sequencer down",
    "corrupt database",
    "unexpected fault address",
    "SIGBUS",
    "missing port in address",
    "too many colons in address",
    "unknown port",
    "read-only file system",
    "input/output error",
    "disk quota exceeded",
    "i/o timeout",
    // go-msgpack builds this message from parts.
    "msgpack decode error",
    // Messages of later bbolt releases.
    "Page expected to be",
    "has unexpected type/flags",
    "op-conductor hangs",
    "op-conductor logs nothing",
    "unknown field",
    "chain stands still",
    "chain halted",
    "chain stuck",
    "no new blocks",
    "no leader",
    "lost quorum",
    "quorum lost",
    "split brain",
    "two leaders",
    "two sequencers",
    "no space left on device",
    "permission denied",
    "connection refused",
    "no such host",
    "network is unreachable",
    "no route to host",
    "hosts renamed",
    "addresses changed",
    "new addresses",
    "consensus.(*snapshot).Persist",
    "unsafe head is not progressing as expected",
];

/// Lines without a section of their own, by the reason.
const WITHOUT: [(&str, &[&str]); 6] = [
    (
        "nothing is to be done: they say what was done already, or at the end of a process",
        &[
            "sequencer already started",
            "sequencer already stopped",
            "failed to stop OpConductor",
            "failed to shutdown raft",
            "Error shutting down WebSocket server",
            "Timed out waiting for hub shutdown",
            "Payload from async-gossip buffer could not be turned into block-ref",
            "could not get configuration for stats",
            "pre-vote is disabled because it is not supported by the Transport",
            "Could not determine leadership while stopping. Skipping wait.",
        ],
    ),
    (
        "op-node goes on by itself",
        &[
            "Canceling stale block-building job that was just started, as target to build onto has changed",
            "Cleared old block from async-gossip buffer, sequencing pre-state is different",
            "Detected new block-building from L1 derivation, avoiding sequencing for now.",
            "Found reusable payload from async gossiper, and no block was being built. Reusing payload.",
            "Sequencing temporarily without user transactions, in recover mode",
        ],
    ),
    (
        "the same line has the cause, which is known",
        &["failed to execute step, queueing another one to retry"],
    ),
    (
        "the line says itself what to do",
        &["conductorEnabled method not found, please upgrade your op-node"],
    ),
    (
        "another program's call failed, which that one reports",
        &["proxy miner_setMaxDASize call failed"],
    ),
    (
        "only a program that isn't raft, or raft's own tests, bring them about",
        &[
            "got unexpected command",
            "expected heartbeat, got",
            "failed to flush response",
            "peer sees incorrect leader",
        ],
    ),
];

/// All Go files below a directory, without tests.
fn sources(directory: &Path, text: &mut String) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() {
            sources(&path, text);
        } else if name.ends_with(".go") && !name.ends_with("_test.go") {
            *text += &std::fs::read_to_string(path).unwrap();
        }
    }
}

/// The sources below these directories of modules that op-conductor is built from.
fn upstream(modules: &[(&str, &[&str])]) -> String {
    let module = format!(
        "{}/oracle/op-conductor/{RELEASE}",
        env!("CARGO_MANIFEST_DIR")
    );
    let mut text = String::new();
    for (package, below) in modules {
        let download = Command::new("go")
            .args(["mod", "download", package])
            .current_dir(&module)
            .status()
            .unwrap();
        assert!(download.success(), "{package}");
        let mut list = Command::new("go");
        let output = list
            .args(["list", "-m", "-f", "{{.Dir}}", package])
            .current_dir(&module)
            .output()
            .unwrap();
        let root = String::from_utf8(output.stdout).unwrap();
        below
            .iter()
            .for_each(|part| sources(&Path::new(root.trim()).join(part), &mut text));
    }
    text
}

#[test]
fn the_words_of_symptoms_are_in_upstreams_code() {
    let text = upstream(&[
        (OPTIMISM, &["op-conductor", "op-node", "op-service/dial"]),
        (BOLT, &[""]),
        (BBOLT, &[""]),
        ("github.com/ethereum/go-ethereum", &["rpc"]),
        (RAFT, &[""]),
    ]);
    let mut phrases: Vec<&str> = symptoms::all()
        .iter()
        .flat_map(|it| &it.phrases)
        .copied()
        .collect();
    phrases.retain(|phrase| !NOT_UPSTREAMS.contains(phrase) && !text.contains(phrase));
    assert!(phrases.is_empty(), "{phrases:?}");
}

/// The texts of warnings and errors in Go's source.
fn complaints(text: &str) -> Vec<&str> {
    let calls = [".Warn(\"", ".Error(\"", ".Crit(\""]
        .into_iter()
        .flat_map(|call| text.match_indices(call));
    calls
        .filter_map(|(at, call)| text[at + call.len()..].split('"').next())
        .collect()
}

#[test]
fn each_complaint_has_a_cause_and_a_cure_or_a_reason_why_not() {
    let sequencer = [
        "op-conductor",
        "op-node/rollup/sequencing",
        "op-node/rollup/async",
        "op-node/rollup/conductor",
    ];
    let text = upstream(&[(OPTIMISM, &sequencer), (RAFT, &[""])]);
    let complaints = complaints(&text);
    assert!(
        complaints.len() > 100,
        "only {} were found",
        complaints.len()
    );
    let is_excused = |line: &str| {
        WITHOUT
            .iter()
            .flat_map(|(_, lines)| *lines)
            .any(|known| line.contains(known))
    };
    let mut unknown: Vec<&str> = complaints;
    unknown.retain(|line| symptoms::in_line(line).is_empty() && !is_excused(line));
    assert!(
        unknown.is_empty(),
        "docs/runbooks/log-messages.md doesn't have {unknown:#?}"
    );
}

#[test]
fn every_formatted_bolt_panic_is_explained() {
    let text = upstream(&[(BOLT, &[""]), (BBOLT, &[""])]);
    let calls = text.split("panic(fmt.Sprintf(\"").skip(1);
    let mut messages: Vec<&str> = calls.filter_map(|call| call.split('"').next()).collect();
    assert!(
        messages.len() > 10,
        "only {} panics were found",
        messages.len()
    );
    // This prefix is followed by the text of the assertion, which has its own phrase.
    messages.retain(|message| {
        *message != "assertion failed: " && symptoms::in_line(message).is_empty()
    });
    assert!(
        messages.is_empty(),
        "docs/runbooks/log-messages.md lacks {messages:#?}"
    );
}
