//! Tests that the text output prints a finding of several servers once, and loses none of its facts.

use std::fs;

use tempfile::TempDir;

use crate::common::http_server::{Response, serve};
use crate::common::output::RunOutput;
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;
use crate::recover::kept_blocks::{main_branch, start_client, start_dead_client};

const IDS: [&str; 5] = ["s1", "s2", "s3", "s4", "s5"];
const GENERATE: &str = "generate --initial-leader s1 --nodes \
    s1=10.0.0.1:50050,s2=10.0.0.2:50050,s3=10.0.0.3:50050,s4=10.0.0.4:50050,s5=10.0.0.5:50050";

/// Returns a directory in which `state` has five servers at block 110.
fn five_servers() -> TempDir {
    let dir = temp_dir();
    let head = main_branch(110).pop().unwrap();
    fs::write(dir.path().join("head.ssz"), head.encode()).unwrap();
    let line = format!("{GENERATE} --unsafe-head head.ssz --output-dir state");
    run_line(dir.path(), &line).expect_exit(0);
    dir
}

/// Returns the flag that assigns one of `urls` to each server.
fn clients_flag(urls: &[String; 5]) -> String {
    let pairs: Vec<String> = IDS
        .iter()
        .zip(urls)
        .map(|(id, url)| format!("{id}={url}"))
        .collect();
    format!("--execution-rpc {}", pairs.join(","))
}

fn start_clients(blocks: [u64; 5]) -> String {
    clients_flag(&blocks.map(|number| start_client(main_branch(number))))
}

/// Asserts that each of `parts` occurs exactly once in the output, wherever its lines are broken.
#[track_caller]
fn assert_once(output: &RunOutput, parts: &[&str]) {
    let text = output.single_line();
    for part in parts {
        assert_eq!(text.matches(part).count(), 1, "{part}\n{}", output.text());
    }
}

fn count_in_json(output: &RunOutput, id: &str) -> usize {
    let report = output.json();
    let findings = report["findings"].as_array().unwrap();
    findings
        .iter()
        .filter(|finding| finding["id"] == id)
        .count()
}

#[test]
fn clients_that_are_behind_share_a_finding_with_their_blocks() {
    let dir = five_servers();
    let clients = start_clients([105, 105, 106, 105, 103]);

    for (command, id) in [("recover plan", "RECOVER-007"), ("verify", "PAY-010")] {
        let line = format!("{command} state {clients}");
        assert_once(
            &run_line(dir.path(), &line).expect_exit(1),
            &[
                &format!("error[{id}]"),
                "the missing blocks with `replay`",
                "s1, s2, s4: at block 105",
                "s3: at block 106",
                "s5: at block 103",
            ],
        );
        let json = run_line(dir.path(), &format!("{line} --json"));
        assert_eq!(count_in_json(&json, id), 5);
    }
}

#[test]
fn plan_suggests_no_override_for_clients_that_are_behind() {
    let dir = five_servers();
    let line = format!("recover plan state {}", start_clients([105; 5]));
    let text = run_line(dir.path(), &line).expect_exit(1).single_line();
    assert!(text.contains("#recover-from-a-lost-site"), "{text}");
    assert!(!text.contains("--allow RECOVER-007"), "{text}");
}

#[test]
fn unchecked_clients_share_a_warning_with_their_urls() {
    let dir = five_servers();
    let mut urls = IDS.map(|_| start_dead_client());
    urls[0] = start_client(main_branch(110));
    let clients = clients_flag(&urls);

    for command in ["recover plan state", GENERATE] {
        let output = run_line(dir.path(), &format!("{command} {clients}"));
        assert_once(
            &output,
            &["4 servers: the execution client was not checked"],
        );
        for (id, url) in IDS.iter().zip(&urls).skip(1) {
            assert_once(&output, &[&format!("{id}: request to {url}")]);
        }
    }
}

#[test]
fn generate_warns_once_about_clients_that_are_ahead() {
    let dir = temp_dir();
    let clients = start_clients([103, 105, 105, 105, 106]);
    let line = format!("{GENERATE} {clients} --block 103");
    assert_once(
        &run_line(dir.path(), &line).expect_exit(0),
        &[
            "roll the client back",
            "s2, s3, s4: blocks 104 to 105",
            "s5: blocks 104 to 106",
        ],
    );

    let report = run_line(dir.path(), &format!("{line} --json")).json();
    let warnings = report["warnings"].to_string();
    assert_eq!(warnings.matches("discards").count(), 4, "{warnings}");
}

#[test]
fn generate_names_the_blocks_that_it_refuses_to_discard_once() {
    let mut urls = IDS.map(|_| start_client(main_branch(105)));
    urls[0] = start_client(main_branch(103));
    let (leader, clients) = (urls[0].clone(), clients_flag(&urls));
    let line = format!("{GENERATE} {clients} --execution-rpc {leader}");
    assert_once(
        &run_line(temp_dir().path(), &line).expect_exit(1),
        &["clients of s2, s3, s4, s5 have", "blocks 104 to 105"],
    );
}

#[test]
fn verify_names_every_server_that_has_a_finding() {
    let dir = five_servers();
    for id in IDS {
        fs::write(dir.path().join("state").join(id).join("raft-log.db"), "").unwrap();
    }
    let output = run_line(dir.path(), "verify state").expect_exit(1);
    assert_once(&output, &["raft-log.db on servers s1, s2, s3, s4, s5:"]);
}

#[test]
fn findings_that_differ_are_counted_by_default_and_listed_on_request() {
    let dir = five_servers();
    for (id, len) in IDS.iter().zip(10_001..) {
        let path = dir.path().join("state").join(id).join("raft-log.db");
        let file = fs::File::options().write(true).open(path).unwrap();
        file.set_len(len).unwrap();
    }
    for (line, count) in [("verify state", 3), ("verify state --verbose", 5)] {
        let text = run_line(dir.path(), line).expect_exit(1).single_line();
        assert_eq!(text.matches("truncated (1000").count(), count, "{text}");
    }
}

#[test]
fn changed_files_of_a_backup_share_their_fix() {
    let dir = five_servers();
    run_line(dir.path(), "backup state backups").expect_exit(0);
    let mut backups = fs::read_dir(dir.path().join("backups")).unwrap();
    let backup = backups
        .find_map(|entry| Some(entry.unwrap().path()).filter(|path| path.join("s1").is_dir()))
        .unwrap();
    for (id, len) in IDS.iter().zip([10, 10, 10, 10, 20]) {
        fs::write(backup.join(id).join("raft-stable.db"), vec![0; len]).unwrap();
    }

    let backup = backup.display();
    for line in [
        format!("backups verify {backup}"),
        format!("restore {backup} new --dry-run"),
    ] {
        assert_once(
            &run_line(dir.path(), &line).expect_exit(1),
            &[
                "s3/raft-stable.db, s4/raft-stable.db: the file has 10 bytes",
                "s5/raft-stable.db: the file has 20 bytes",
                "use a different backup or create a new one",
            ],
        );
    }
}

#[test]
fn backups_of_several_hosts_share_their_error() {
    let dir = five_servers();
    for id in IDS {
        run_line(dir.path(), &format!("backup state/{id} backups")).expect_exit(0);
    }
    for entry in fs::read_dir(dir.path().join("backups")).unwrap() {
        let backup = entry.unwrap().path();
        for id in IDS.iter().filter(|id| backup.join(id).is_dir()) {
            fs::write(backup.join(id).join("raft-log.db"), "short").unwrap();
        }
    }

    let output = run_line(dir.path(), "backups verify backups").expect_exit(1);
    assert_once(&output, &["the file has 5 bytes"]);
    for id in IDS {
        assert_once(&output, &[&format!("-{id} ({id}/raft-log.db)")]);
    }
}

#[test]
fn status_states_the_reason_of_silent_servers_once() {
    let urls = IDS.map(|_| {
        format!(
            "http://{}",
            serve(|_| Response::new("503 Service Unavailable", ""))
        )
    });
    let output = run_line(temp_dir().path(), &format!("status {}", urls.join(" ")));
    assert_once(&output, &["No response from", "HTTP status 503"]);
}
