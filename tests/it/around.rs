//! What volumes, links and copies leave where the directories of servers are.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use op_conductor_init::verify::{Advice, Cause};
use serde_json::Value;

use crate::cases::typed_report;
use crate::common::state::{cluster, run_in};
use crate::common::temp_dir;

/// An answer of `verify` about `state`: its exit status, its JSON, and the ids of its errors with their servers.
fn verify(dir: &Path, flags: &[&str]) -> (i32, Value, Vec<String>) {
    let (code, stdout, stderr) = run_in(
        dir,
        &[
            &["verify", "--state-dir", "state", "--format", "json"],
            flags,
        ]
        .concat(),
    );
    let report: Value = serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{stderr}"));
    let errors = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["severity"] == "error");
    let place = |finding: &Value| {
        finding["place"]["node"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    let errors = errors
        .map(|finding| format!("{} {}", finding["id"].as_str().unwrap(), place(finding)))
        .collect();
    (code, report, errors)
}

fn names(report: &Value) -> Vec<&str> {
    report["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| node["id"].as_str().unwrap())
        .collect()
}

/// As `rsync -a a/ .` does it.
fn copy_files(from: &Path, to: &Path) {
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::copy(from.join(name), to.join(name)).unwrap();
    }
}

#[test]
fn files_beside_the_directories_of_servers_are_nobodys_state_and_stay() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    for is_empty in [false, true] {
        copy_files(&state.join("a"), &state);
        if is_empty {
            fs::write(state.join("raft-log.db"), "").unwrap();
            fs::remove_file(state.join("raft-stable.db")).unwrap();
        }
        let stray = fs::read(state.join("raft-log.db")).unwrap();
        let (code, report, errors) = verify(dir.path(), &[]);
        assert_eq!(
            (code, names(&report), errors),
            (0, vec!["a", "b", "c"], vec![]),
            "{report:#}"
        );
        assert!(report.to_string().contains("NODE-026"), "{report:#}");
        let backups = if is_empty { "two" } else { "one" };
        let (code, _, stderr) = run_in(
            dir.path(),
            &["backup", "--state-dir", "state", "--backup-dir", backups],
        );
        assert!(
            code == 0 && stderr.contains("state/raft-log.db"),
            "{stderr}"
        );
        let made = fs::read_dir(dir.path().join(backups))
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path();
        assert!(
            ["a", "b", "c"]
                .iter()
                .all(|id| made.join(id).join("raft-log.db").exists())
        );
        let (code, stdout, stderr) = run_in(dir.path(), &["info", "--state-dir", "state"]);
        assert!(
            code == 0 && stderr.contains("raft-log.db"),
            "{stdout}{stderr}"
        );
        let (_, info, _) = run_in(
            dir.path(),
            &["info", "--state-dir", "state", "--format", "json"],
        );
        assert_eq!(
            names(&serde_json::from_str(&info).unwrap()),
            ["a", "b", "c"]
        );
        let made = made.to_str().unwrap();
        for words in [
            &["compact", "--state-dir", "state", "--in-place"][..],
            &["compact", "--state-dir", "state/b", "--in-place"],
            &[
                "restore",
                "--force",
                "--state-dir",
                "state",
                "--backup-dir",
                made,
            ],
        ] {
            let (code, _, stderr) = run_in(dir.path(), words);
            assert_eq!(code, 0, "{words:?}: {stderr}");
            assert_eq!(
                fs::read(state.join("raft-log.db")).unwrap(),
                stray,
                "{words:?}"
            );
        }
        assert_eq!(verify(dir.path(), &[]).0, 0);
    }
}

#[test]
fn a_server_with_an_old_copy_in_its_directory_is_one_server() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    fs::create_dir(state.join("a/old")).unwrap();
    copy_files(&state.join("a"), &state.join("a/old"));
    let of = |name: &str| {
        run_in(
            dir.path(),
            &["info", "--state-dir", name, "--format", "json"],
        )
        .1
    };
    let report: Value = serde_json::from_str(&of("state/a")).unwrap();
    assert_eq!(names(&report), ["a"]);
    // Under another name too: no member is called `old`.
    fs::rename(state.join("a"), dir.path().join("copy")).unwrap();
    assert_eq!(names(&serde_json::from_str(&of("copy")).unwrap()), ["copy"]);
}

#[test]
fn an_empty_directory_of_a_member_is_an_error_before_the_start() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    // Not a member yet.
    fs::create_dir(state.join("d")).unwrap();
    assert_eq!(verify(dir.path(), &[]).2, [""; 0]);
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::remove_file(state.join("c").join(name)).unwrap();
    }
    let (code, report, errors) = verify(dir.path(), &[]);
    assert_eq!(
        (code, errors),
        (1, vec!["NODE-027 c".to_owned()]),
        "{report:#}"
    );
    let what_to_do = report["what_to_do"].to_string();
    assert!(what_to_do.contains("mv state/c "), "{what_to_do}");
    assert!(matches!(
        typed_report(&state).advice(),
        Advice::Mount { .. }
    ));
    fs::remove_dir(state.join("c")).unwrap();
    assert_eq!(verify(dir.path(), &[]).2, [""; 0], "it may run elsewhere");
}

#[test]
fn a_link_to_what_is_not_there_is_named_with_its_target() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    fs::remove_file(state.join("b/raft-log.db")).unwrap();
    symlink("/not/mounted/raft-log.db", state.join("b/raft-log.db")).unwrap();
    fs::remove_dir_all(state.join("c")).unwrap();
    symlink("/not/mounted/c", state.join("c")).unwrap();
    let (code, report, errors) = verify(dir.path(), &[]);
    assert_eq!(
        (code, errors),
        (1, vec!["NODE-028 b".to_owned(), "NODE-028 c".to_owned()]),
        "{report:#}"
    );
    let text = report.to_string();
    assert!(
        text.contains("/not/mounted/raft-log.db") && text.contains("/not/mounted/c"),
        "{report:#}"
    );
    let start = &report["outlook"]["start"][1];
    assert!(start["id"] == "b" && start["starts"] == false, "{start}");
    assert!(
        start["reason"].as_str().unwrap().contains("NODE-028"),
        "{start}"
    );
}

#[test]
fn a_file_in_the_place_of_the_snapshots_keeps_op_conductor_from_starting() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    fs::write(state.join("b/snapshots"), "").unwrap();
    let (code, report, errors) = verify(dir.path(), &[]);
    assert_eq!(
        (code, errors),
        (1, vec!["NODE-024 b".to_owned()]),
        "{report:#}"
    );
}

#[test]
fn a_text_in_the_place_of_a_database_is_no_copy_as_text() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    let pointer = "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 65536\n";
    fs::write(state.join("b/raft-log.db"), pointer).unwrap();
    let (code, report, _) = verify(dir.path(), &[]);
    let text = report.to_string();
    assert!(code == 1 && text.contains("git lfs pull"), "{report:#}");
    assert!(matches!(
        typed_report(&state).causes()[..],
        [Cause::TextInstead { .. }]
    ));
}
