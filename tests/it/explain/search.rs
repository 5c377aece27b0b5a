//! `explain` searches the manual for an operator's own words.

use std::fs;

use insta::assert_snapshot;
use serde_json::Value;

use crate::common::command::run;

/// Each line has a query, a tab, and the start of a reference that answers the query.
const QUERIES: &str = include_str!("../../vectors/search-queries.tsv");

fn explain_text(query: &str) -> String {
    run(&["explain", query]).expect_exit(0).stdout
}

fn explain_json(query: &str) -> Value {
    run(&["explain", query, "--json"]).expect_exit(0).json()
}

fn listed_references(query: &str) -> Vec<String> {
    let json = explain_json(query);
    let sections = json["sections"].as_array();
    let sections = sections.unwrap_or_else(|| panic!("{query}: {json}")).iter();
    sections
        .map(|section| section["reference"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn answer_is_among_the_first_three_matches() {
    for case in QUERIES.lines() {
        let (query, expected) = case.split_once('\t').unwrap();
        let references = listed_references(query);
        let mut first_three = references.iter().take(3);
        assert!(
            first_three.any(|reference| reference.starts_with(expected)),
            "{query}: {references:?}"
        );
    }
}

#[test]
fn matches_are_listed_without_a_procedure() {
    assert_snapshot!(explain_text("hard fork"), @r"
    Best matches in the manual. To read one, pass its name to `explain`:
      reference/compatibility#after-a-hard-fork
          After a hard fork
    ");
}

#[test]
fn every_listed_reference_prints_its_section() {
    for query in ["watcher", "checksum of a backup", "rejects block"] {
        for section in explain_json(query)["sections"].as_array().unwrap() {
            let json = explain_json(section["reference"].as_str().unwrap());
            let title = match json["id"].as_str() {
                Some(id) => format!("{id}: {}", json["title"].as_str().unwrap()),
                None => json["document"]["title"].as_str().unwrap().to_owned(),
            };
            assert_eq!(section["title"], title, "{query}");
        }
    }
}

#[test]
fn keyword_with_another_meaning_in_the_query_names_no_cause() {
    for query in [
        "hard fork",
        "is the Karst fork supported",
        "fork of the OP Stack",
        "move two sequencers to another host",
    ] {
        assert_eq!(explain_json(query)["symptoms"], Value::Array(Vec::new()));
    }
}

#[test]
fn search_for_restoring_never_leads_to_the_first_start() {
    for verb in ["restore", "recover", "disaster recovery", "move backup"] {
        for object in [
            "new cluster",
            "to a new kubernetes cluster",
            "bootstrap",
            "first start",
            "start the cluster with systemd",
            "from scratch",
        ] {
            let text = explain_text(&format!("{verb} {object}"));
            for first_start in [
                "guides/new-cluster`",
                "guides/new-cluster\n",
                "#start-the-cluster",
            ] {
                assert!(!text.contains(first_start), "{verb} {object}: {text}");
            }
        }
    }
    assert!(explain_text("new cluster").contains("guides/new-cluster`"));
}

#[test]
fn loss_of_all_servers_and_loss_of_one_lead_to_different_runbooks() {
    for query in [
        "all servers are gone",
        "lost all servers",
        "site lost",
        "the whole site burned down",
    ] {
        assert_eq!(
            listed_references(query)[0],
            "runbooks/disaster-recovery#recover-from-a-lost-site",
            "{query}"
        );
    }
    for query in ["server is gone", "lost a server"] {
        assert_eq!(listed_references(query)[0], "runbooks/replace-server");
    }
}

#[test]
fn power_failure_leads_to_the_replay() {
    for query in ["power failure", "power cut", "lost blocks"] {
        let text = explain_text(query);
        assert!(
            text.contains("sudo op-conductor-init replay"),
            "{query}: {text}"
        );
    }
}

#[test]
fn unknown_log_line_is_not_searched_for() {
    let message = "encrypt the backup";
    assert!(!listed_references(message).is_empty());
    for prefix in ["[ERROR]", "failed to"] {
        run(&["explain", &format!("{prefix} {message}")]).expect_exit(2);
    }
}

/// Returns the messages that a runbook quotes in a sentence about what a program logs.
fn quoted_log_messages(runbook: &str, commands: &[&str]) -> Vec<String> {
    let prose: Vec<&str> = runbook.split("```").step_by(2).collect();
    let words: Vec<&str> = prose
        .iter()
        .flat_map(|text| text.split_whitespace())
        .collect();
    let mut messages = Vec::new();
    for sentence in words.join(" ").split(". ") {
        let mut is_about_a_log = false;
        let mut parts = sentence.split('`');
        while let (Some(text), Some(code)) = (parts.next(), parts.next()) {
            is_about_a_log |= text
                .split(' ')
                .any(|word| ["log", "logs", "answers", "exits"].contains(&word));
            let is_message = code
                .split_once(' ')
                .is_some_and(|(first_word, _)| !commands.contains(&first_word));
            if is_about_a_log && is_message {
                messages.push(code.to_owned());
            }
        }
    }
    messages
}

#[test]
fn every_log_message_of_a_runbook_leads_to_that_runbook() {
    let help = run(&["--help"]).stdout;
    let mut commands = vec!["op-conductor-init", "sudo", "kubectl", "systemctl"];
    let help_rows = help.lines().filter_map(|line| line.strip_prefix("  "));
    commands.extend(help_rows.filter_map(|row| row.split(' ').next()));

    let mut message_count = 0;
    for entry in fs::read_dir("docs/runbooks").unwrap() {
        let path = entry.unwrap().path();
        let file_name = path.file_name().unwrap().to_str().unwrap();
        if file_name == "log-messages.md" {
            continue;
        }
        for message in quoted_log_messages(&fs::read_to_string(&path).unwrap(), &commands) {
            let json = explain_json(&message);
            let fix = json["symptoms"][0]["cure"].as_str().unwrap_or_default();
            assert!(fix.contains(&format!("]({file_name}")), "{message}: {json}");
            message_count += 1;
        }
    }
    assert!(message_count >= 8, "only {message_count} were found");
}
