//! Existing state that must not be replaced casually, because it has been used or is unreadable.

use std::fs;
use std::path::Path;

use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::{Value, json};

use super::{Fixture, assert_unchanged};
use crate::backup::set_file_len;
use crate::common::command::run;
use crate::common::state::{add_snapshot, read_file_tree};
use crate::restore::restore;

/// The finding that the restore would roll back the term.
const TERM_ROLLED_BACK: &str = "GUARD-002";

/// The finding that the restore would lose a vote.
const VOTE_LOST: &str = "GUARD-003";

/// The finding that the restore would roll back the log.
const LOG_ROLLED_BACK: &str = "GUARD-004";

/// The finding that the current state cannot be read.
const STATE_UNREADABLE: &str = "GUARD-010";

/// Makes the state in a server directory unreadable.
type Corruption = fn(&Path);

const CORRUPTIONS: [(&str, Corruption); 4] = [
    ("all logs cut", |server| {
        set_file_len(&server.join(LOG_FILE), 5000);
    }),
    ("all stable stores cut", |server| {
        set_file_len(&server.join(STABLE_FILE), 5000);
    }),
    ("both cut", |server| {
        set_file_len(&server.join(LOG_FILE), 100);
        set_file_len(&server.join(STABLE_FILE), 100);
    }),
    ("stable stores missing", |server| {
        fs::remove_file(server.join(STABLE_FILE)).unwrap();
    }),
];

/// Returns whether `stderr` names server `b` together with the term and the unsafe head of its used
/// state.
fn describes_used_state(stderr: &str) -> bool {
    const TERM: &str = "1004";
    const HEAD_NUMBER: &str = "100";

    let words: Vec<&str> = stderr
        .split(|character: char| !character.is_alphanumeric())
        .collect();
    ["b", TERM, HEAD_NUMBER]
        .iter()
        .all(|expected| words.contains(expected))
}

#[test]
fn unreadable_state_is_not_assumed_to_be_older_than_the_backup() {
    let fixture = Fixture::new();
    let backup = fixture.back_up(&fixture.state);
    for (case, corrupt) in CORRUPTIONS {
        let state = fixture.path(&case.replace(' ', "-"));
        fixture
            .generate(&state, &["--initial-term", "50"])
            .expect_exit(0);
        for id in ["a", "b", "c"] {
            corrupt(&state.join(id));
        }
        let before = read_file_tree(&state);

        // The restore is refused, and the plan shows the current state as unknown.
        let output = restore(&backup, &state, &["--force", "--format", "json"]);
        assert_eq!(output.exit_code(), 1, "{case}: {output}");
        let plan = output.json();
        assert!(
            plan["plan"]["refused_by"]
                .as_array()
                .unwrap()
                .contains(&json!(STATE_UNREADABLE)),
            "{case}: {plan:#}"
        );
        assert_eq!(plan["plan"]["nodes"][0]["now"], Value::Null);

        // Even if the checks are allowed, the unreadable state cannot be discarded, because it may
        // be the only copy.
        let guards = [
            TERM_ROLLED_BACK,
            VOTE_LOST,
            LOG_ROLLED_BACK,
            STATE_UNREADABLE,
        ];
        let allow: Vec<&str> = guards.iter().flat_map(|id| ["--allow", id]).collect();
        for mode in ["--dry-run", "--force"] {
            restore(
                &backup,
                &state,
                &[&[mode, "--discard-replaced"], &allow[..]].concat(),
            )
            .expect_exit(1);
            assert!(read_file_tree(&state) == before, "{case}");
        }

        // The restore succeeds if the unreadable state is kept.
        let output = restore(&backup, &state, &[&["--force"], &allow[..]].concat());
        assert_eq!(output.exit_code(), 0, "{case}: {output}");
    }
}

#[test]
fn generate_describes_the_used_state_that_it_would_replace() {
    let fixture = Fixture::new();
    for id in ["a", "b"] {
        add_snapshot(&fixture.state.join(id), 2, 1);
    }
    let before = read_file_tree(&fixture.state);
    for flags in [&[][..], &["--dry-run"]] {
        let stderr = fixture
            .generate(&fixture.state, &[&["--initial-term", "9"], flags].concat())
            .expect_exit(1)
            .stderr;
        assert!(describes_used_state(&stderr), "{stderr}");
        assert!(
            !stderr.contains("--force"),
            "--force must not be suggested for used state: {stderr}"
        );
        assert_unchanged(&fixture.state, &before);
    }

    // The same holds for a cluster with other servers, because cluster.json would be replaced.
    let nodes = [
        "--nodes",
        "x.example:1,y.example:1,z.example:1",
        "--server-ids",
        "x,y,z",
        "--initial-leader",
        "x",
    ];
    let output = ["generate", "--output-dir", fixture.state.to_str().unwrap()];
    let stderr = run(&[&output[..], &nodes].concat()).expect_exit(1).stderr;
    assert!(describes_used_state(&stderr), "{stderr}");
    assert!(!stderr.contains("--force"), "{stderr}");

    // With `--force`, the state is still described.
    let stderr = fixture
        .generate(&fixture.state, &["--initial-term", "9", "--force"])
        .expect_exit(0)
        .stderr;
    assert!(describes_used_state(&stderr), "{stderr}");
}

/// A server with generated state could vote against entries that the others have committed.
#[test]
fn single_server_is_not_generated_next_to_used_servers() {
    let fixture = Fixture::new();
    add_snapshot(&fixture.state.join("b"), 2, 1);
    // An existing server is left unchanged.
    fixture
        .generate(&fixture.state, &["--only", "a"])
        .expect_exit(0);

    // A missing server must be re-added through the leader, even with `--force`.
    fs::remove_dir_all(fixture.state.join("a")).unwrap();
    let before = read_file_tree(&fixture.state);
    let stderr = fixture
        .generate(&fixture.state, &["--only", "a"])
        .expect_exit(1)
        .stderr;
    assert!(describes_used_state(&stderr), "{stderr}");
    assert!(stderr.contains("`member add`"), "{stderr}");
    assert!(!stderr.contains("--force"), "{stderr}");
    assert_unchanged(&fixture.state, &before);
    fixture
        .generate(&fixture.state, &["--only", "a", "--force"])
        .expect_exit(1);
    assert_unchanged(&fixture.state, &before);
}

#[test]
fn force_is_not_suggested_if_only_snapshots_remain() {
    let fixture = Fixture::new();
    for id in ["a", "b", "c"] {
        add_snapshot(&fixture.state.join(id), 9, 4);
        for name in ["raft-log.db", "raft-stable.db"] {
            fs::remove_file(fixture.state.join(id).join(name)).unwrap();
        }
    }
    let stderr = fixture.generate(&fixture.state, &[]).expect_exit(1).stderr;
    assert!(!stderr.contains("--force"), "{stderr}");
}

#[test]
fn restore_of_the_clusters_own_backup_may_change_an_address() {
    let fixture = Fixture::new();
    let backup = fixture.back_up(&fixture.state);

    // Only one host has moved.
    let renames = ["--rename-address", "a.example:50050=a.new:50050"];
    // A vote for the old address counts as the same vote.
    fixture
        .restore(&backup, &[&["--force"], &renames[..]].concat())
        .expect_exit(0);
}

#[test]
fn renames_are_validated_like_the_names_of_a_new_cluster() {
    let fixture = Fixture::new();
    let backup = fixture.back_up(&fixture.state);
    let target = fixture.path("new");
    let invalid_ids = [
        ".op-conductor-init-x",
        "../x",
        "x/y",
        "cluster.json",
        "snapshots",
        "raft-log.db",
        ".",
        "B",
    ];
    let invalid_addresses = [
        "nonsense",
        "a:0",
        "http://x:1",
        "b.example.:50050",
        "B.example:50050",
    ];
    let id_renames = invalid_ids.map(|id| ("--rename-server", format!("a={id}")));
    let address_renames =
        invalid_addresses.map(|address| ("--rename-address", format!("a.example:50050={address}")));

    for (flag, rename) in id_renames.into_iter().chain(address_renames) {
        restore(&backup, &target, &["--force", flag, &rename]).expect_exit(1);
        assert!(!target.exists(), "{rename:?}");
    }

    // A valid id is accepted.
    restore(&backup, &target, &["--force", "--rename-server", "a=A1"]).expect_exit(0);
}
