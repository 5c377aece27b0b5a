//! Directories that no command writes its output to: server directories and backups.

use std::path::Path;

use insta::assert_snapshot;

use super::{CLUSTER_FLAGS, Fixture, assert_unchanged, error_line};
use crate::backup::run_backup;
use crate::common::command::run;
use crate::common::state::read_file_tree;
use crate::restore::restore;

#[test]
fn output_inside_a_server_directory_is_refused_through_any_path() {
    let fixture = Fixture::new();
    let before = read_file_tree(&fixture.state);
    for output in [
        "state/a/out",
        "state/a/snapshots/x",
        "state/x/../a/out",
        "state/a",
    ] {
        fixture
            .compact(&["--output-dir", fixture.path(output).to_str().unwrap()])
            .expect_exit(1);
        run_backup(&fixture.state.join("a"), &fixture.path(output), &[]).expect_exit(1);
    }
    assert_unchanged(&fixture.state, &before);
}

#[test]
fn server_directory_is_refused_as_the_output_directory() {
    let fixture = Fixture::new();
    let state = fixture.state.to_str().unwrap().to_owned();
    let server_b = fixture.state.join("b").to_str().unwrap().to_owned();
    let server_c = fixture.state.join("c").to_str().unwrap().to_owned();
    let newer_b = fixture.newer.join("b").to_str().unwrap().to_owned();
    let before = read_file_tree(fixture.dir.path());
    let generate = fixture.generate(
        Path::new(&server_b),
        &["--force", "--only", "b", "--initial-term", "60"],
    );
    let others = [
        [
            "compact",
            "--state-dir",
            fixture.newer.to_str().unwrap(),
            "--output-dir",
            &server_b,
        ],
        [
            "salvage",
            "--state-dir",
            &newer_b,
            "--output-dir",
            &server_c,
        ],
        ["compact", "--state-dir", &state, "--output-dir", &server_b],
    ];
    let mut errors = Vec::new();
    for output in [generate].into_iter().chain(others.map(|args| run(&args))) {
        errors.push(error_line(&output.expect_exit(1).stderr, &fixture));
    }
    assert_snapshot!(errors.join("\n"));
    assert_eq!(read_file_tree(fixture.dir.path()), before);
}

#[test]
fn backup_is_not_restored_into_itself() {
    let fixture = Fixture::new();
    let backup = fixture.back_up(&fixture.state);
    let before = read_file_tree(&backup);
    for target in [backup.clone(), backup.join("a")] {
        let output = restore(&backup, &target, &["--force", "--node", "a"]).expect_exit(1);
        let expected = [&backup, &target]
            .map(|path| op_conductor_init::restore::Error::IntoBackup { path: path.clone() });
        assert!(
            expected
                .iter()
                .any(|error| output.stderr.contains(&error.to_string())),
            "{output}"
        );
    }
    assert!(read_file_tree(&backup) == before);
}

#[test]
fn backup_is_never_modified_in_place() {
    let fixture = Fixture::new();
    let backup = fixture.back_up(&fixture.state);
    let backup_dir = backup.to_str().unwrap().to_owned();
    let server_dir = backup.join("a").to_str().unwrap().to_owned();
    let before = read_file_tree(&backup);
    let mut errors = Vec::new();
    for arguments in [
        vec!["compact", "--in-place", "--state-dir", &backup_dir],
        vec!["compact", "--in-place", "--state-dir", &server_dir],
        [
            &["generate", "--force", "--output-dir", &backup_dir][..],
            &CLUSTER_FLAGS,
        ]
        .concat(),
    ] {
        let stderr = run(&arguments).expect_exit(1).stderr;
        errors.push(error_line(&stderr.replace(&backup_dir, "BACKUP"), &fixture));
        assert_eq!(read_file_tree(&backup), before, "{arguments:?}");
    }
    assert_snapshot!(errors.join("\n"));
}
