//! Servers of forks of op-conductor, whose log is elsewhere than in raft-log.db: no command touches
//! them.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::common::state::{cluster, run, snapshot, tree};
use crate::common::temp_dir;

const GENERATE: &str = "generate --force --nodes a.example:50050,b.example:50050,c.example:50050 --server-ids a,b,c --initial-leader a --output-dir STATE";

/// Returns `server/file` for each finding with this id in a JSON report of `verify`.
fn places(report: &str, id: &str) -> Vec<String> {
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
fn no_command_writes_to_a_server_that_has_its_log_elsewhere() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    for id in ["a", "b", "c"] {
        snapshot(&state.join(id), 2, 1);
    }
    let text = |path: &Path| path.to_str().unwrap().to_owned();
    let call = |words: &str, backup: &str| {
        let words = words
            .replace("STATE", &text(&state))
            .replace("BACKUP", backup)
            .replace("NEW", &text(&dir.path().join("new")));
        run(&words.split(' ').collect::<Vec<_>>())
    };
    let backups = text(&dir.path().join("backups"));
    assert_eq!(
        call("backup --state-dir STATE --backup-dir BACKUP", &backups).0,
        0
    );
    let made = fs::read_dir(&backups)
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    fs::create_dir(state.join("b/raft-wal")).unwrap();
    fs::write(state.join("b/raft-wal/wal-meta.db"), "").unwrap();
    let before = tree(&state);
    for words in [
        GENERATE,
        "restore --force --state-dir STATE --backup-dir BACKUP",
        "restore --force --state-dir STATE/b --backup-dir BACKUP --node b --allow GUARD-005",
        "compact --state-dir STATE --in-place",
        "compact --state-dir STATE --output-dir NEW",
        "salvage --state-dir STATE/b --in-place",
        "salvage --state-dir STATE/b --output-dir NEW",
        "log cut --state-dir STATE/b --after 1",
        // These only read, but what they would store is from before.
        "backup --state-dir STATE --backup-dir NEW",
        "recover collect STATE --output NEW",
    ] {
        let (code, stdout, stderr) = call(words, &text(&made));
        assert!(
            code == 1 && stderr.contains("raft-wal"),
            "{words}: {code}\n{stdout}{stderr}"
        );
        assert!(tree(&state) == before, "{words}");
    }
}

#[test]
fn a_store_that_is_left_over_is_in_nobodys_way() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    fs::create_dir(state.join("a/raft-wal")).unwrap();
    fs::create_dir(state.join("b/raft-wal")).unwrap();
    let old = File::create(state.join("b/raft-wal/wal-meta.db")).unwrap();
    old.set_modified(SystemTime::now() - Duration::from_hours(48))
        .unwrap();
    let text = |path: &Path| path.to_str().unwrap().to_owned();
    let (state, backups) = (text(&state), text(&dir.path().join("backups")));
    let (code, stdout, _) = run(&["verify", "--state-dir", &state, "--format", "json"]);
    assert_eq!(
        (code, places(&stdout, "NODE-029")),
        (0, vec!["b/raft-wal".to_owned()]),
        "{stdout}"
    );
    assert!(places(&stdout, "NODE-022").is_empty(), "{stdout}");
    let (code, _, stderr) = run(&["backup", "--state-dir", &state, "--backup-dir", &backups]);
    assert_eq!(code, 0, "{stderr}");
    let (code, _, stderr) = run(&["compact", "--state-dir", &state, "--in-place"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(
        Path::new(&state).join("b/raft-wal/wal-meta.db").exists(),
        "it is left alone"
    );
}

#[test]
fn verify_says_which_store_has_the_log_and_nothing_of_the_old_one() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    for id in ["a", "b", "c"] {
        fs::create_dir(state.join(id).join("raft-wal")).unwrap();
        fs::write(state.join(id).join("raft-wal/wal-meta.db"), "").unwrap();
    }
    // As old as that is, it may also be damaged.
    fs::write(state.join("a/raft-log.db"), "old").unwrap();
    let before = tree(&state);
    let (code, stdout, stderr) = run(&[
        "verify",
        "--format",
        "json",
        "--state-dir",
        state.to_str().unwrap(),
    ]);
    let report: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    let errors: Vec<&str> = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["severity"] == "error")
        .map(|finding| finding["id"].as_str().unwrap())
        .collect();
    assert_eq!((code, errors), (1, vec!["NODE-022"; 3]), "{stdout}{stderr}");
    assert!(stdout.contains("hashicorp/raft-wal"), "{stdout}");
    insta::assert_snapshot!(
        format!("{:#}", report["what_to_do"]).replace(dir.path().to_str().unwrap(), "DIR")
    );
    assert!(tree(&state) == before);
}

#[test]
fn the_store_of_conductor_rs_is_named_and_no_backup_leaves_it_out() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    fs::write(state.join("b/raft-store.json"), r#"{"vote":null}"#).unwrap();
    let (state, backups) = (state.to_str().unwrap(), dir.path().join("backups"));
    let (code, stdout, _) = run(&["verify", state, "--format", "json"]);
    assert_eq!(
        (code, places(&stdout, "NODE-022")),
        (1, vec!["b/raft-store.json".to_owned()]),
        "{stdout}"
    );
    assert!(stdout.contains("conductor-rs"), "{stdout}");
    let (code, _, stderr) = run(&["backup", state, backups.to_str().unwrap()]);
    assert!(
        code == 1 && stderr.contains("raft-store.json") && !backups.exists(),
        "{stderr}"
    );
}

#[test]
fn an_unknown_file_that_is_a_day_newer_than_the_log_is_a_warning_unless_it_is_for_people() {
    let dir = temp_dir();
    let server = cluster(dir.path()).join("a");
    let files: [(&str, &[u8]); 5] = [
        ("state.redb", b"redb\x1a\n\0"),
        ("store.json", b"{}"),
        ("op-conductor.log.1", b"{}\n{}\n"),
        ("NOTES.txt", b"moved here in May\n"),
        ("why", b"see the ticket\n"),
    ];
    files
        .iter()
        .for_each(|(name, bytes)| fs::write(server.join(name), bytes).unwrap());
    let named_after = |hours| {
        let log = File::open(server.join("raft-log.db")).unwrap();
        log.set_modified(SystemTime::now() - Duration::from_hours(hours))
            .unwrap();
        let (_, stdout, _) = run(&["verify", server.to_str().unwrap(), "--format", "json"]);
        let reported = places(&stdout, "NODE-034");
        files.map(|(name, _)| reported.contains(&format!("a/{name}")))
    };
    assert_eq!(named_after(23), [false; 5]);
    assert_eq!(named_after(25), [true, true, false, false, false]);
}
