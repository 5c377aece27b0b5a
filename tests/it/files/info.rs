//! Tests of `info`, which summarises the stored state of a server or a cluster.

use std::fs;
use std::path::Path;

use insta::assert_snapshot;
use op_conductor_init::raft::{LogType, Suffrage};

use crate::common::command::run_in;
use crate::common::state::{V3_PAYLOAD_PATH, append_log_entry, put_store_value};
use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, Cluster, block, members_with_suffrage, noops, zero_log_metas};
use crate::fixtures::command_line::{run_line, transcript};
use crate::fixtures::sample_state::{generate_three, generate_three_with_head, run_generate};
#[test]
fn info_shows_a_server() {
    let dir = generate_three_with_head();
    assert_snapshot!(run_line(dir.path(), "info --state-dir raft-state/sequencer-2").transcript());
}

#[test]
fn info_shows_a_cluster_as_a_table() {
    let dir = generate_three(&[]);
    assert_snapshot!(run_line(dir.path(), "info --state-dir raft-state").transcript());
}

#[test]
fn info_prints_a_server_as_json() {
    let dir = generate_three_with_head();
    let output = run_line(
        dir.path(),
        "info --state-dir raft-state/sequencer-1 --format json",
    );
    assert_snapshot!(output.transcript());
}

#[test]
fn server_id_is_taken_from_the_directory_name() {
    let dir = generate_three_with_head();

    // The name is also found if the path is `.`.
    let info = run_in(
        &dir.path().join("raft-state/sequencer-3"),
        &["info", "--state-dir", ".", "--format", "json"],
    )
    .json();
    assert_eq!(info["nodes"][0]["id"], "sequencer-3");

    // A directory that is not named after a member is reported.
    fs::rename(
        dir.path().join("raft-state/sequencer-3"),
        dir.path().join("raft-state/other"),
    )
    .unwrap();
    run_line(dir.path(), "verify --state-dir raft-state/other").expect_in_stdout("NODE-002");
}

#[test]
fn info_marks_differing_and_unknown_values() {
    let cluster = Cluster::new();

    // Servers a and b are equal except for a snapshot, and c lags behind.
    let log = [
        noops(2, 3),
        vec![(3, block(99)), (3, block(100))],
        noops(3, 2),
    ]
    .concat();
    cluster
        .server("a", 3, ABC, &log)
        .server("b", 3, ABC, &log)
        .server("c", 2, ABC, &noops(2, 3));
    cluster.snapshot("a", 6, 3, 1, ABC);
    let intact = transcript(
        cluster.path(),
        &[
            "info --state-dir .",
            "info --state-dir . --verbose",
            "info --state-dir a --entries 3",
            "info --state-dir a --entries 3 --verbose",
            "info --state-dir c --entries 0",
        ],
    );

    // Add an unreadable log, an empty server, a nonvoter and a server with only the first entry.
    zero_log_metas(&cluster, "b");
    cluster.empty_server("d", 2);
    let configuration = members_with_suffrage(&[("a", Suffrage::Voter), ("e", Suffrage::Nonvoter)]);
    cluster
        .server("e", 3, ABC, &[(3, configuration)])
        .server("f", 3, ABC, &[]);
    assert_snapshot!(
        intact
            + &transcript(
                cluster.path(),
                &[
                    "info --state-dir .",
                    "info --state-dir b",
                    "info --state-dir d",
                    "info --state-dir f"
                ]
            )
    );
}

/// Runs `generate`, which must succeed, and returns its exit status and output.
fn generate(dir: &Path, flags: &[&str]) -> String {
    run_generate(dir, flags).expect_exit(0).transcript()
}

/// Returns the role of each server, without the explanation in parentheses.
fn roles(dir: &Path) -> [String; 3] {
    ["sequencer-1", "sequencer-2", "sequencer-3"].map(|id| {
        let text = run_in(dir, &["info", &format!("raft-state/{id}")]).transcript();
        let role = text
            .lines()
            .find_map(|line| line.strip_prefix("Role:"))
            .unwrap();
        role.split('(').next().unwrap().trim().to_owned()
    })
}

#[test]
fn generated_state_shows_the_planned_roles() {
    for (flags, expected) in [
        (&[][..], ["initial leader", "follower", "follower"]),
        (
            &[
                "--unsafe-head",
                V3_PAYLOAD_PATH,
                "--nonvoters",
                "sequencer-3",
            ],
            ["initial leader", "follower", "nonvoter"],
        ),
        (&["--election", "open"], ["voter", "voter", "voter"]),
    ] {
        let dir = temp_dir();
        generate(dir.path(), flags);
        assert_eq!(roles(dir.path()), expected, "{flags:?}");
    }
}

#[test]
fn used_state_has_no_initial_leader() {
    let dir = temp_dir();
    generate(dir.path(), &[]);
    append_log_entry(
        &dir.path().join("raft-state/sequencer-1/raft-log.db"),
        3,
        1005,
        LogType::Noop,
        None,
    );
    assert_eq!(roles(dir.path())[0], "voter");
}

#[test]
fn generate_with_a_head_and_info_print_no_warning() {
    let dir = temp_dir();
    let output = generate(dir.path(), &["--unsafe-head", V3_PAYLOAD_PATH]);
    // The block is from November 2023.
    let (before_age, rest) = output.split_once("Block age:    ").unwrap();
    let (days, after_age) = rest.split_once("d\n").unwrap();
    assert!(days.parse::<u64>().unwrap() > 365, "{output}");
    let mut text = format!("{before_age}Block age:    [days]d\n{after_age}");
    for path in ["raft-state", "raft-state/sequencer-2"] {
        text += &run_in(dir.path(), &["info", path]).transcript();
    }
    assert!(!text.to_lowercase().contains("warning"), "{text}");
    assert_snapshot!(text);
}

#[test]
fn used_state_shows_what_the_last_vote_says_about_the_leader() {
    let mut text = String::new();
    for (term, candidate) in [
        (2_u64, "a.example:50050"),
        (2, "b.example:50050"),
        (2, "10.0.0.1:50050"),
        (1, "a.example:50050"),
    ] {
        let cluster = Cluster::new();
        cluster.server("a", 2, ABC, &noops(2, 1));
        let stable = cluster.path().join("a/raft-stable.db");
        put_store_value(&stable, b"conf", b"LastVoteTerm", &term.to_be_bytes());
        put_store_value(&stable, b"conf", b"LastVoteCand", candidate.as_bytes());

        // `verify` omits the field if the vote shows nothing.
        let report = run_line(cluster.path(), "verify a").stdout;
        assert_eq!(
            report.contains("Leadership:"),
            candidate.contains("example"),
            "{report}"
        );

        let output = run_line(cluster.path(), "info a").expect_exit(0);
        let (fields, _) = output.stdout.split_once("\n\n").unwrap();
        text += &format!("{fields}\n\n");
    }
    assert_snapshot!(text);
}
