//! `explain` finds entries by error code, log line and keyword, and prints them as plain text.

mod logs;
mod release_changes;
mod search;

use std::path::Path;

use op_conductor_init::report::explain;
use op_conductor_init::testing::symptoms;
use serde_json::Value;

use crate::common::command::run;

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn explain_text(query: &str) -> String {
    run(&["explain", query]).expect_exit(0).stdout
}

fn find_symptoms(query: &str) -> Vec<Value> {
    let json = run(&["explain", query, "--format", "json"])
        .expect_exit(0)
        .json();
    json["symptoms"]
        .as_array()
        .unwrap_or_else(|| panic!("{query}: {json}"))
        .clone()
}

/// Asserts that each query finds exactly one entry, which has the given title.
fn assert_titles(cases: &[(&str, &str)]) {
    for (query, title) in cases {
        let matches = find_symptoms(query);
        let titles: Vec<_> = matches
            .iter()
            .map(|symptom| symptom["phrases"][0].as_str().unwrap())
            .collect();
        assert_eq!(titles, [*title], "{query}");
    }
}

#[test]
fn keywords_find_their_symptom() {
    assert_titles(&[
        ("chain stalled", "chain halted"),
        ("The chain is stalling", "chain halted"),
        ("stalled", "chain halted"),
        ("disk full", "no space left on device"),
        ("raft disk is full", "no space left on device"),
        ("corrupt", "corrupt database"),
        ("database corrupted", "corrupt database"),
        ("conductor paused", "conductor paused"),
        ("all op-conductors are paused", "conductor paused"),
        ("sequencer down", "sequencer down"),
        ("quorum", "no leader"),
        ("leader election", "no leader"),
        ("reorg", "unsafe head mismatch"),
    ]);
}

#[test]
fn log_lines_find_their_cause() {
    assert_titles(&[
        (
            "SetMaxDASize rpc unavailable or broken, shutting down",
            "SetMaxDASize rpc unavailable or broken",
        ),
        (
            "cannot connect to rollup boost rpc endpoints",
            "cannot connect to rollup boost rpc endpoints",
        ),
        (
            r#"msg="health monitor failed to get peer stats" err="the method opp2p_peerStats does not exist""#,
            "health monitor failed to get peer stats",
        ),
        ("panic: page 77 already freed", "corrupt database"),
        ("panic: invalid page type: 0: 0", "corrupt database"),
        ("panic: cannot free page 0 or 1: 0", "corrupt database"),
        (
            r#"raft-net: failed to decode incoming command: error="unknown rpc type 71""#,
            "failed to decode incoming command",
        ),
        (
            r#"msg="safe head is not progressing as expected""#,
            "safe head is not progressing as expected",
        ),
        (
            r#"msg="unsafe head is not progressing as expected""#,
            "unsafe head is not progressing as expected",
        ),
        (
            "payload has bad block hash: 0x11, actual block hash is: 0x22",
            "payload has bad block hash",
        ),
        (
            "failed to find an active sequencer, tried following urls: []",
            "failed to find an active sequencer",
        ),
        (
            "dial tcp: address http://10.9.0.2:50050: too many colons in address",
            "missing port in address",
        ),
        (
            r#"{"error":{"code":-32000,"message":"node is not the leader"}}"#,
            "node is not the leader",
        ),
        (
            "leadership transfer timeout",
            "failed to transfer leadership",
        ),
        ("transferring leadership", "transferring leadership"),
        (
            "found duplicate address in configuration: 10.9.0.2:50050",
            "found duplicate address in configuration",
        ),
    ]);
}

#[test]
fn missing_port_is_explained_before_name_resolution() {
    let line = r#"failed to resolve advertised TCP address "seq-1": address seq-1: missing port in address"#;
    assert_eq!(
        find_symptoms(line)[0]["phrases"][0],
        "missing port in address"
    );
}

#[test]
fn incidents_point_to_the_commands_and_codes_for_them() {
    for query in [
        "chain halted",
        "no leader",
        "split brain",
        "conductor paused",
        "sequencer down",
    ] {
        let check = find_symptoms(query)[0]["look"].to_string();
        assert!(
            check.contains("op-conductor-init status"),
            "{query}: {check}"
        );
    }
    let panic = explain_text("panic: page 77 already freed");
    assert!(
        panic.contains("op-conductor-init verify") && panic.contains("op-conductor-init salvage"),
        "{panic}"
    );
    let mismatch = explain_text("previous log term mis-match");
    assert!(
        mismatch.contains("SNAP-011") && mismatch.contains("CLUSTER-026"),
        "{mismatch}"
    );
}

#[test]
fn topics_point_only_to_their_guide() {
    for (query, guide) in [
        ("install", "guides/install"),
        ("replace a node", "runbooks/replace-server"),
        ("how to add a node", "guides/operations"),
        ("disaster recovery", "runbooks/disaster-recovery"),
        ("rclone", "guides/backup-restore"),
        ("helm", "guides/kubernetes"),
        ("alerts", "guides/monitoring"),
        ("exit code", "reference/cli"),
    ] {
        assert_eq!(find_symptoms(query).len(), 1, "{query}");
        assert!(
            explain_text(query).contains(&format!("(`explain {guide}`)")),
            "{query}"
        );
    }
}

#[test]
fn manual_start_is_printed_with_every_command_of_the_runbook() {
    let runbook = include_str!("../../../docs/runbooks/chain-halted.md");
    let section = runbook
        .split("\n## ")
        .find(|section| section.starts_with("Start the sequencer manually"))
        .unwrap();
    let commands: Vec<&str> = section
        .split("```")
        .skip(1)
        .step_by(2)
        .flat_map(|block| block.trim_end().lines().skip(1))
        .collect();
    assert!(commands.len() > 5, "{commands:?}");

    for query in ["no unsafe head", "unsafe head mismatch", "no_unsafe_head"] {
        let text = explain_text(query);
        for command in &commands {
            assert!(text.contains(command.trim()), "{query}: {command}");
        }
    }
}

#[test]
fn check_name_that_is_also_a_topic_shows_both_and_keeps_its_json() {
    assert!(explain_text("upgrade").contains("`explain guides/upgrade-testing`"));
    let json = run(&["explain", "upgrade", "--format", "json"]).json();
    assert_eq!(json["id"], "upgrade");
}

#[test]
fn check_that_is_named_like_an_incident_is_found_with_a_prefix() {
    for name in ["quorum", "vote", "follower"] {
        assert!(!explain_text(name).contains("Gate check"), "{name}");
        let text = explain_text(&format!("gate {name}"));
        assert!(text.starts_with(&format!("Gate check {name}:")), "{text}");
    }
}

#[test]
fn fix_for_the_peers_of_the_execution_client_names_their_flag() {
    let text = explain_text("el p2p peer count is below minimum");
    assert!(
        text.contains("--healthcheck.execution-p2p-min-peer-count"),
        "{text}"
    );
}

#[test]
fn flapping_leader_is_explained_by_transfers() {
    for query in ["leader flapping", "leader keeps flapping"] {
        let text = explain_text(query);
        assert!(
            text.starts_with("transferring leadership\n"),
            "{query}: {text}"
        );
    }
}

#[test]
fn unknown_code_document_or_section_is_an_error() {
    for query in [
        "NODE-999",
        "guard-099",
        "[BOLT-17]",
        "restore fails with GUARD-099",
        "guides/restore-a-backup",
        "docs/runbooks/chain-halted-again.md",
        "runbooks/chain-halted#restore-a-backup",
        "reference/cli#recover-backup",
        "architecture#backups",
    ] {
        for format in ["--format=text", "--format=json"] {
            run(&["explain", query, format]).expect_exit(2);
        }
    }
    run(&["explain", "guides/restore-a-backup"])
        .expect_in_stderr("guides/backup-restore#restore-a-backup");
}

#[test]
fn words_that_only_resemble_a_code_or_a_document_are_searched_for() {
    for query in ["SHA-256", "replace node-1", "backup/restore"] {
        run(&["explain", query]).expect_exit(0);
    }
}

#[test]
fn unrelated_text_finds_nothing() {
    for query in [
        "xyzzy",
        "the",
        "tall",
        "could not install the printer driver today",
    ] {
        run(&["explain", query]).expect_exit(2);
    }
}

#[test]
fn every_entry_is_plain_text_that_fits_the_terminal_and_names_existing_documents() {
    let ids: Vec<_> = explain::all().iter().map(|finding| finding.id).collect();
    let mut text = explain_text("") + &explain_text(&ids.join(" "));
    let titles: Vec<_> = symptoms::all()
        .iter()
        .map(|symptom| symptom.phrases[0])
        .collect();
    text += &explain_text(&titles.join("\n"));

    for line in text.lines() {
        assert!(
            !line.contains("](") && !line.contains("**") && !line.contains("../"),
            "{line}"
        );
        let is_command = line.starts_with("  ") || line.starts_with('`');
        assert!(is_command || line.chars().count() <= 80, "{line}");
        for path in line
            .split(['(', ')'])
            .filter(|part| part.starts_with("docs/"))
        {
            assert!(repository().join(path).is_file(), "{path}");
        }
    }
}

#[test]
fn every_fix_has_the_steps_of_its_standard_repair() {
    for finding in explain::all() {
        assert!(!finding.cure.contains("](#"), "{finding:?}");
    }
    let text = explain_text("RAFT-003");
    for runbook in ["runbooks/replace-server", "runbooks/disaster-recovery"] {
        assert!(text.contains(runbook), "{text}");
    }
}

#[test]
fn entry_without_an_example_keeps_the_json_key_and_prints_no_label() {
    let json = run(&["explain", "BOLT-009", "--format", "json"]).json();
    assert_eq!(json["example"], "");
    assert!(!explain_text("BOLT-009").contains("Example:"));
}

#[test]
fn every_link_of_a_problem_leads_into_the_manual() {
    for id in ids_in_source("src/status/problem/mod.rs") {
        let text = explain_text(&id);
        assert!(!text.contains("(docs/"), "{text}");
    }
}

/// Returns the ids to which the arms of a `match` in this source file evaluate.
fn ids_in_source(path: &str) -> Vec<String> {
    let source = std::fs::read_to_string(repository().join(path)).unwrap();
    let ids: Vec<String> = source
        .lines()
        .filter_map(|line| line.split_once("=> \"")?.1.strip_suffix("\","))
        .filter(|text| !text.contains([' ', '-']))
        .map(str::to_owned)
        .collect();
    assert!(ids.len() > 5, "{path}: {ids:?}");
    ids
}

#[test]
fn every_problem_and_reason_has_an_entry_for_its_command() {
    for (path, command) in [
        ("src/status/problem/mod.rs", "status --verbose"),
        ("src/member/obstacle.rs", "of `member`"),
        ("src/replay/obstacle.rs", "of `replay`"),
    ] {
        for id in ids_in_source(path) {
            let mut entries = find_symptoms(&id).into_iter();
            let is_explained = entries
                .any(|entry| entry["phrases"][0] == id && entry.to_string().contains(command));
            assert!(is_explained, "{id}");
        }
    }
}

#[test]
fn ids_of_checks_steps_results_and_the_watcher_are_explained() {
    for path in [
        "src/status/cluster_status.rs",
        "src/cli/render/json/member.rs",
    ] {
        for id in ids_in_source(path).iter().filter(|id| id.contains('_')) {
            run(&["explain", id]).expect_exit(0);
        }
    }
    let ids = [
        "op_node_rpc",
        "keep_paused",
        "no_other_sequencer",
        "would_replay",
        "stood_down",
        "saves_only",
        "record_outdated",
        "l1_unchanged",
    ];
    assert_titles(&ids.map(|id| (id, id)));
}
