//! Checks the log messages that `explain` knows against the Go source of op-conductor, op-node,
//! Raft and bbolt.

use std::path::{Path, PathBuf};
use std::process::Command;

use op_conductor_init::testing::symptoms;

const RELEASE: &str = "v0.9.4";
const OPTIMISM: &str = "github.com/ethereum-optimism/optimism";
const BOLT: &str = "github.com/boltdb/bolt";
const BBOLT: &str = "go.etcd.io/bbolt";
const RAFT: &str = "github.com/hashicorp/raft";

/// Phrases that `explain` knows and that are not in the source of this release:
/// descriptions of symptoms, errors of Go and the operating system, a stack frame, and messages of
/// other releases.
const PHRASES_NOT_IN_SOURCE: &[&str] = &[
    "conductor paused",
    "sequencer down",
    "power failure",
    "corrupt database",
    "unexpected fault address",
    "SIGBUS",
    "missing port in address",
    "too many colons in address",
    "unknown port",
    "read-only file system",
    "input/output error",
    "disk quota exceeded",
    "too many open files",
    "cannot allocate memory",
    "i/o timeout",
    "connection reset by peer",
    "address already in use",
    "flag provided but not defined",
    // Messages of the parts of op-service that are not read.
    "address unavailable",
    "failed to dial address, but may connect later",
    "error getting latest header",
    "Failed to get payload",
    "Failed to share forkchoice-updated signal",
    "Unknown env var",
    // go-ethereum builds these messages from parts.
    "opp2p_peerStats does not exist",
    "admin_startSequencer does not exist",
    "admin_stopSequencer does not exist",
    "admin_sequencerActive does not exist",
    // go-msgpack builds this message from parts.
    "msgpack decode error",
    // A message of op-geth.
    "Ignoring already known beacon payload",
    // Messages of op-batcher.
    "Result of SetMaxDASize was false",
    "SetMaxDASize rpc unavailable or broken",
    // Messages of op-conductor v0.9.5 to v0.9.9.
    "failed to transfer leadership to target",
    "no strategy target accepted, falling back to default leader transfer",
    "all strategy targets failed",
    "no leadership transfer targets selected",
    "no eligible transfer targets",
    "missing execution RPC",
    "Ignoring deprecated op-conductor flag",
    "persisting empty snapshot",
    "persisting empty snapshot, no unsafe head has been committed yet",
    "restoring empty snapshot, no unsafe head has been committed yet",
    // Messages of later op-node releases, up to v1.22.0.
    "Failed to get L1 origin",
    "Failed to prefetch L1 receipts",
    "Giving up on publishing block",
    "Publish queue is full",
    "Dropping block, it has aged out of the gossip window",
    "Leader override is set",
    "Conductor leader override set",
    "Follow Source: local safe diverged from upstream",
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

/// Upstream log messages that need no section in docs/runbooks/log-messages.md.
const MESSAGES_WITHOUT_SECTION: &[&str] = &[
    // These need no action. They report that something was already done, or appear during
    // shutdown.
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
    // op-node recovers from these without help.
    "Canceling stale block-building job that was just started, as target to build onto has changed",
    "Cleared old block from async-gossip buffer, sequencing pre-state is different",
    "Detected new block-building from L1 derivation, avoiding sequencing for now.",
    "Found reusable payload from async gossiper, and no block was being built. Reusing payload.",
    "Sequencing temporarily without user transactions, in recover mode",
    // The same log line contains the cause, which has its own section.
    "failed to execute step, queueing another one to retry",
    "failed to take snapshot",
    "failed to accept connection",
    // The message itself says what to do.
    "conductorEnabled method not found, please upgrade your op-node",
    // Only Raft's own tests, or a peer that does not speak Raft, cause these.
    "got unexpected command",
    "expected heartbeat, got",
    "failed to flush response",
    "peer sees incorrect leader",
];

#[test]
fn every_symptom_phrase_appears_in_upstream_source() {
    let source = read_upstream_source(&[
        (
            OPTIMISM,
            &[
                "op-conductor",
                "op-node",
                "op-service/dial",
                "op-service/eth",
            ],
        ),
        (BOLT, &[""]),
        (BBOLT, &[""]),
        ("github.com/ethereum/go-ethereum", &["rpc"]),
        (RAFT, &[""]),
    ]);

    let missing: Vec<&str> = symptoms::all()
        .iter()
        .flat_map(|symptom| &symptom.phrases)
        .copied()
        .filter(|phrase| !PHRASES_NOT_IN_SOURCE.contains(phrase) && !source.contains(phrase))
        .collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn every_upstream_warning_and_error_is_explained_or_exempt() {
    let sequencer_dirs = [
        "op-conductor",
        "op-node/rollup/sequencing",
        "op-node/rollup/async",
        "op-node/rollup/conductor",
    ];
    let source = read_upstream_source(&[(OPTIMISM, &sequencer_dirs), (RAFT, &[""])]);
    let mut messages = Vec::new();
    for function in [".Warn", ".Error", ".Crit"] {
        messages.extend(first_string_arguments(&source, function));
    }
    assert!(
        messages.len() > 100,
        "only {} messages were found",
        messages.len()
    );

    messages.retain(|message| symptoms::in_line(message).is_empty() && !is_exempt(message));
    assert!(
        messages.is_empty(),
        "src/report/search_index.toml lacks {messages:#?}"
    );
}

#[test]
fn every_formatted_bolt_panic_is_explained() {
    let source = read_upstream_source(&[(BOLT, &[""]), (BBOLT, &[""])]);
    let mut messages = first_string_arguments(&source, "panic(fmt.Sprintf");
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
        "src/report/search_index.toml lacks {messages:#?}"
    );
}

fn is_exempt(message: &str) -> bool {
    MESSAGES_WITHOUT_SECTION
        .iter()
        .any(|exempt| message.contains(exempt))
}

/// Returns the first argument of each call of `function` that starts with a string literal.
fn first_string_arguments<'a>(go_source: &'a str, function: &str) -> Vec<&'a str> {
    let call_start = format!("{function}(\"");
    go_source
        .split(&call_start)
        .skip(1)
        .filter_map(|rest| rest.split('"').next())
        .collect()
}

/// Returns the concatenated source of Go modules that op-conductor is built from.
///
/// Each element of `modules` is a module path and the subdirectories to read. An empty name selects
/// the entire module.
fn read_upstream_source(modules: &[(&str, &[&str])]) -> String {
    let mut source = String::new();
    for (module, subdirs) in modules {
        let module_dir = download_go_module(module);
        for subdir in *subdirs {
            append_go_files(&module_dir.join(subdir), &mut source);
        }
    }
    source
}

/// Downloads the version of a Go module that op-conductor uses, and returns its directory.
fn download_go_module(module: &str) -> PathBuf {
    let conductor_dir = format!(
        "{}/oracle/op-conductor/{RELEASE}",
        env!("CARGO_MANIFEST_DIR")
    );
    let status = Command::new("go")
        .args(["mod", "download", module])
        .current_dir(&conductor_dir)
        .status()
        .unwrap();
    assert!(status.success(), "{module}");

    let output = Command::new("go")
        .args(["list", "-m", "-f", "{{.Dir}}", module])
        .current_dir(&conductor_dir)
        .output()
        .unwrap();
    PathBuf::from(String::from_utf8(output.stdout).unwrap().trim())
}

/// Appends all Go files below `dir` to `source`, except for tests.
fn append_go_files(dir: &Path, source: &mut String) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() {
            append_go_files(&path, source);
        } else if name.ends_with(".go") && !name.ends_with("_test.go") {
            *source += &std::fs::read_to_string(path).unwrap();
        }
    }
}
