//! Snapshots of the findings and results that `verify` prints, and tests of its exit status.

use std::fs;
use std::fs::File;

use insta::assert_snapshot;
use op_conductor_init::raft::LogType;
use op_conductor_init::state::{CheckLevel, Node, StateDir, Store};
use tempfile::TempDir;

use crate::common::command::{command, run_in};
use crate::common::output::{Capture, RunOutput};
use crate::common::state::{V3_PAYLOAD, append_log_entry};
use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, Cluster, block, noops};
use crate::fixtures::command_line::{run_line, split_args, transcript};
use crate::fixtures::sample_state::{
    corrupt_second_entry, generate_three, generate_three_with_head, run_generate, used_cluster,
};

/// Runs `verify` on `raft-state` with additional flags.
fn verify(dir: &TempDir, flags: &str) -> RunOutput {
    run_line(
        dir.path(),
        &format!("verify --state-dir raft-state {flags}"),
    )
}

#[test]
fn generated_state_passes() {
    let dir = generate_three_with_head();
    assert_snapshot!(verify(&dir, "").transcript());
}

#[test]
fn warning_fails_only_with_fail_on_warning() {
    let dir = generate_three(&[]);
    verify(&dir, "").expect_exit(0);
    verify(&dir, "--fail-on warning").expect_exit(1);
    assert_snapshot!(verify(&dir, "--format json").transcript());
}

#[test]
fn corruption_is_reported_with_its_location_and_fix() {
    let dir = generate_three_with_head();
    let state = dir.path().join("raft-state");

    // sequencer-1 has an empty stable store.
    fs::write(state.join("sequencer-1/raft-stable.db"), b"").unwrap();

    // sequencer-2 has the log of another cluster.
    let other = generate_three(&[]);
    fs::copy(
        other.path().join("raft-state/sequencer-2/raft-log.db"),
        state.join("sequencer-2/raft-log.db"),
    )
    .unwrap();

    // sequencer-3 has a flipped bit in a page header.
    let log = state.join("sequencer-3/raft-log.db");
    let mut bytes = fs::read(&log).unwrap();
    bytes[2 * 4096 + 8] ^= 1;
    fs::write(&log, bytes).unwrap();

    let output = run_line(dir.path(), "verify --state-dir raft-state").expect_exit(1);
    assert_snapshot!(output.transcript());
    assert_eq!(
        fs::read(state.join("sequencer-1/raft-stable.db")).unwrap(),
        b"",
        "bbolt would have filled it"
    );
}

#[test]
fn release_that_cannot_read_the_payload_is_an_error() {
    let payload = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v4.ssz");
    let dir = generate_three(&["--unsafe-head", payload]);

    verify(&dir, "--for v0.9.4").expect_exit(0);
    verify(&dir, "--for v0.1.0-rc.1").expect_exit(1);
    verify(&dir, "--for op-conductor:v0").expect_exit(2);
}

/// Truncates the log of a server to `len` bytes, and returns the ids of the findings of an
/// inspection that reads only the content.
fn findings_after_truncation(state: &StateDir, len: u64) -> Vec<&'static str> {
    let path = state.path().join("raft-log.db");
    File::options()
        .write(true)
        .open(path)
        .unwrap()
        .set_len(len)
        .unwrap();
    let node = Node::load(state, CheckLevel::Content).unwrap();
    node.findings
        .into_iter()
        .map(|finding| finding.id)
        .collect()
}

/// The truncation removes no page that is needed to read the content.
#[test]
fn truncated_file_is_detected_without_checking_all_pages() {
    let dir = generate_three_with_head();
    let state = StateDir::new(dir.path().join("raft-state/sequencer-1"));
    let path = state.path().join("raft-log.db");
    let file_len = fs::metadata(&path).unwrap().len();
    let page_count = Store::read(&path).unwrap().page_count;

    assert_eq!(findings_after_truncation(&state, file_len), [""; 0]);
    assert_eq!(
        findings_after_truncation(&state, page_count * 4096),
        [""; 0]
    );
    assert!(findings_after_truncation(&state, (page_count - 1) * 4096).contains(&"BOLT-006"));
}

#[test]
fn result_line_agrees_with_the_exit_status() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]);
    for (level, code, prefix) in [("error", 0, "WARNING: "), ("warning", 1, "FAILED: ")] {
        let text = run_in(
            dir.path(),
            &["verify", "--state-dir", "raft-state", "--fail-on", level],
        )
        .expect_exit(code)
        .stdout;
        assert!(text.starts_with(prefix), "{text}");
    }
}

/// Returns the GitHub annotations, the GitHub step summary and the JUnit report for a cluster.
fn ci_reports(cluster: &Cluster) -> String {
    let summary = cluster.path().join("summary.md");
    let github = command(
        cluster.path(),
        &split_args("verify --state-dir . --format github"),
    )
    .env("GITHUB_STEP_SUMMARY", &summary)
    .capture();

    let junit = cluster.path().join("junit.xml");
    run_in(
        cluster.path(),
        &[
            "verify",
            "--state-dir",
            ".",
            "--junit",
            junit.to_str().unwrap(),
        ],
    );

    github.transcript()
        + &fs::read_to_string(summary).unwrap()
        + &fs::read_to_string(junit)
            .unwrap()
            .replace(env!("CARGO_PKG_VERSION"), "VERSION")
}

#[test]
fn ci_reports_show_findings_of_each_severity_or_none() {
    let corrupt = used_cluster([3, 7, 4]);
    corrupt_second_entry(&corrupt, "a");
    let healthy = Cluster::new();
    for id in ABC {
        healthy.server(id, 2, ABC, &[(2, block(100))]);
    }

    assert_snapshot!([&corrupt, &healthy].map(ci_reports).join("\n"));
}

#[test]
fn long_lists_of_findings_and_members_are_abridged() {
    let cluster = Cluster::new();
    let ids: Vec<String> = (0..105).map(|number| format!("server-{number}")).collect();
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    for id in &ids[..4] {
        cluster.server(id, 2, &ids, &noops(2, 3));
        corrupt_second_entry(&cluster, id);
    }

    let text = transcript(cluster.path(), &["verify --state-dir . --ignore PAY-002"]);
    assert_snapshot!(text);
}

/// The directories of a real op-conductor hardly ever have these problems.
#[test]
fn rare_findings_are_printed_with_their_severity() {
    let cluster = used_cluster([3, 3, 100]);
    let root = cluster.path();

    // A block has one trailing byte.
    append_log_entry(
        &root.join("a/raft-log.db"),
        5,
        2,
        LogType::Command,
        Some(&[V3_PAYLOAD, &[0]].concat()),
    );

    // A leaf page of a long log is marked as a branch page.
    let log = fs::read(root.join("c/raft-log.db")).unwrap();
    let leaf = log
        .chunks(4096)
        .rposition(|page| page[8] == 2 && page[10] > 2)
        .unwrap();
    fs::write(
        root.join("c/raft-log.db"),
        [&log[..leaf * 4096 + 8], &[1], &log[leaf * 4096 + 9..]].concat(),
    )
    .unwrap();

    // Two servers share one file.
    fs::remove_file(root.join("b/raft-stable.db")).unwrap();
    fs::hard_link(root.join("a/raft-stable.db"), root.join("b/raft-stable.db")).unwrap();

    // Old snapshots were never removed.
    for number in 0..20 {
        fs::create_dir_all(root.join(format!("a/snapshots/1-{number}-9"))).unwrap();
    }

    // A salvage record is not valid JSON.
    fs::write(root.join("b/salvage.json"), "{").unwrap();

    assert_snapshot!(transcript(
        cluster.path(),
        &[
            "verify --state-dir .",
            "verify --state-dir b",
            "verify --state-dir c"
        ]
    ));
}
