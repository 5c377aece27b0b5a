//! No command touches a server of an op-conductor fork that keeps its log outside raft-log.db.

use std::fs;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::common::command::run;
use crate::common::output::RunOutput;
use crate::common::state::{add_snapshot, create_test_cluster, read_file_tree};
use crate::common::temp_dir;
use crate::fixtures::files::first_path_in;

const GENERATE: &str = "generate --force --nodes a.example:50050,b.example:50050,c.example:50050 \
                        --server-ids a,b,c --initial-leader a --output-dir STATE";

/// Returns `server/file` for each finding with this id in a JSON report of `verify`.
fn finding_locations(report: &str, id: &str) -> Vec<String> {
    let report: serde_json::Value = serde_json::from_str(report).unwrap();
    let mut places = Vec::new();
    for finding in report["findings"].as_array().unwrap() {
        if finding["id"] == id {
            let place = &finding["place"];
            places.push(format!(
                "{}/{}",
                place["node"].as_str().unwrap(),
                place["file"].as_str().unwrap()
            ));
        }
    }
    places
}

#[test]
fn no_command_writes_to_a_server_with_an_unsupported_store() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    for id in ["a", "b", "c"] {
        add_snapshot(&state.join(id), 2, 1);
    }

    let backups = dir.path().join("backups");
    run_template(
        "backup --state-dir STATE --backup-dir BACKUP",
        dir.path(),
        &backups,
    )
    .expect_exit(0);
    let backup = first_path_in(&backups);

    fs::create_dir(state.join("b/raft-wal")).unwrap();
    fs::write(state.join("b/raft-wal/wal-meta.db"), "").unwrap();
    let before = read_file_tree(&state);
    for template in [
        GENERATE,
        "restore --force --state-dir STATE --backup-dir BACKUP",
        "restore --force --state-dir STATE/b --backup-dir BACKUP --node b --allow GUARD-005",
        "compact --state-dir STATE --in-place",
        "compact --state-dir STATE --output-dir NEW",
        "salvage --state-dir STATE/b --in-place",
        "salvage --state-dir STATE/b --output-dir NEW",
        "log cut --state-dir STATE/b --after 1",
        // These commands only read, but they would save an outdated log.
        "backup --state-dir STATE --backup-dir NEW",
        "recover collect STATE --output NEW",
    ] {
        run_template(template, dir.path(), &backup)
            .expect_exit(1)
            .expect_in_stderr("raft-wal");
        assert!(read_file_tree(&state) == before, "{template}");
    }
}

/// Runs a command line in which `STATE` and `NEW` are replaced with paths in `dir`, and `BACKUP`
/// with `backup`.
fn run_template(template: &str, dir: &Path, backup: &Path) -> RunOutput {
    let line = template
        .replace("STATE", dir.join("state").to_str().unwrap())
        .replace("BACKUP", backup.to_str().unwrap())
        .replace("NEW", dir.join("new").to_str().unwrap());
    run(&line.split(' ').collect::<Vec<_>>())
}

#[test]
fn leftover_store_blocks_no_command() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    fs::create_dir(state.join("a/raft-wal")).unwrap();
    fs::create_dir(state.join("b/raft-wal")).unwrap();
    let old = File::create(state.join("b/raft-wal/wal-meta.db")).unwrap();
    old.set_modified(SystemTime::now() - Duration::from_hours(48))
        .unwrap();
    let state = state.to_str().unwrap().to_owned();
    let backups = dir.path().join("backups").to_str().unwrap().to_owned();

    let output = run(&["verify", "--state-dir", &state, "--format", "json"]).expect_exit(0);
    assert_eq!(
        finding_locations(&output.stdout, "NODE-029"),
        vec!["b/raft-wal".to_owned()],
        "{output}"
    );
    assert!(
        finding_locations(&output.stdout, "NODE-022").is_empty(),
        "{output}"
    );
    run(&["backup", "--state-dir", &state, "--backup-dir", &backups]).expect_exit(0);
    run(&["compact", "--state-dir", &state, "--in-place"]).expect_exit(0);
    assert!(
        Path::new(&state).join("b/raft-wal/wal-meta.db").exists(),
        "it is left alone"
    );
}

#[test]
fn verify_names_the_active_store_and_ignores_the_outdated_log() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    for id in ["a", "b", "c"] {
        fs::create_dir(state.join(id).join("raft-wal")).unwrap();
        fs::write(state.join(id).join("raft-wal/wal-meta.db"), "").unwrap();
    }

    // The outdated log may also be corrupt.
    fs::write(state.join("a/raft-log.db"), "old").unwrap();
    let before = read_file_tree(&state);
    let output = run(&[
        "verify",
        "--format",
        "json",
        "--state-dir",
        state.to_str().unwrap(),
    ])
    .expect_exit(1);
    let report = output.json();
    let errors: Vec<&str> = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["severity"] == "error")
        .map(|finding| finding["id"].as_str().unwrap())
        .collect();
    assert_eq!(errors, vec!["NODE-022"; 3], "{output}");
    assert!(output.stdout.contains("hashicorp/raft-wal"), "{output}");
    insta::assert_snapshot!(
        format!("{:#}", report["what_to_do"]).replace(dir.path().to_str().unwrap(), "DIR")
    );
    assert!(read_file_tree(&state) == before);
}

#[test]
fn conductor_rs_store_is_reported_and_refuses_a_backup() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    fs::write(state.join("b/raft-store.json"), r#"{"vote":null}"#).unwrap();
    let state = state.to_str().unwrap();
    let backups = dir.path().join("backups");
    let output = run(&["verify", state, "--format", "json"]).expect_exit(1);
    assert_eq!(
        finding_locations(&output.stdout, "NODE-022"),
        vec!["b/raft-store.json".to_owned()],
        "{output}"
    );
    assert!(output.stdout.contains("conductor-rs"), "{output}");
    let stderr = run(&["backup", state, backups.to_str().unwrap()])
        .expect_exit(1)
        .stderr;
    assert!(
        stderr.contains("raft-store.json") && !backups.exists(),
        "{stderr}"
    );
}

#[test]
fn unknown_file_a_day_newer_than_the_log_is_a_warning_unless_it_is_plain_text() {
    let dir = temp_dir();
    let server = create_test_cluster(dir.path()).join("a");
    let files: [(&str, &[u8]); 5] = [
        ("state.redb", b"redb\x1a\n\0"),
        ("store.json", b"{}"),
        ("op-conductor.log.1", b"{}\n{}\n"),
        ("NOTES.txt", b"moved here in May\n"),
        ("why", b"see the ticket\n"),
    ];
    for (name, bytes) in files {
        fs::write(server.join(name), bytes).unwrap();
    }

    for (hours, expected) in [(23, [false; 5]), (25, [true, true, false, false, false])] {
        let log = File::open(server.join("raft-log.db")).unwrap();
        log.set_modified(SystemTime::now() - Duration::from_hours(hours))
            .unwrap();
        let stdout = run(&["verify", server.to_str().unwrap(), "--format", "json"]).stdout;
        let reported = finding_locations(&stdout, "NODE-034");
        let is_reported = files.map(|(name, _)| reported.contains(&format!("a/{name}")));
        assert_eq!(is_reported, expected, "{hours} hours");
    }
}
