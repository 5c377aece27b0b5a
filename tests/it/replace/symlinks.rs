//! Symbolic links in or to the state, which are never followed by accident or replaced by a copy.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use insta::assert_snapshot;
use op_conductor_init::durable;

use super::{Fixture, assert_unchanged, error_line};
use crate::backup::run_backup;
use crate::common::command::run;
use crate::common::output::RunOutput;
use crate::common::state::{add_snapshot, read_file_tree};
use crate::fixtures::command_line::run_line;
use crate::restore::restore;

/// The finding that only part of a used cluster would be restored.
const PARTIAL_RESTORE: &str = "GUARD-005";

/// Returns the message of the error for a symbolic link at `path`.
fn symlink_error(path: PathBuf) -> String {
    durable::Error::Symlink { path }.to_string()
}

#[test]
fn linked_server_directory_is_refused_or_stays_a_link() {
    let fixture = Fixture::new();
    let backup = fixture.back_up(&fixture.newer);
    fs::create_dir(fixture.path("disk")).unwrap();
    fs::rename(fixture.state.join("b"), fixture.path("disk/volume-7")).unwrap();
    symlink("../disk/volume-7", fixture.state.join("b")).unwrap();

    // Commands on the parent directory would replace the link, so they are refused.
    let state_before = read_file_tree(&fixture.state);
    let disk_before = read_file_tree(&fixture.path("disk"));
    for output in [
        fixture.generate(&fixture.state, &["--initial-term", "50", "--force"]),
        fixture.restore(&backup, &["--force"]),
        fixture.compact(&["--in-place"]),
    ] {
        output
            .expect_exit(1)
            .expect_in_stderr(&symlink_error(fixture.state.join("b")));
        assert_unchanged(&fixture.state, &state_before);
        assert_unchanged(&fixture.path("disk"), &disk_before);
    }

    // Commands on the link itself change the files in its target.
    let server = fixture.state.join("b");
    for output in [
        run(&[
            "compact",
            "--in-place",
            "--discard-replaced",
            "--state-dir",
            server.to_str().unwrap(),
        ]),
        restore(
            &backup,
            &server,
            &["--force", "--node", "b", "--allow", PARTIAL_RESTORE],
        ),
    ] {
        output.expect_exit(0);
        assert!(server.is_symlink());
    }

    assert!(
        fs::read(fixture.path("disk/volume-7/raft-stable.db")).unwrap()
            == fs::read(fixture.newer.join("b/raft-stable.db")).unwrap()
    );
}

#[test]
fn replacement_is_refused_if_a_server_has_linked_files() {
    let fixture = Fixture::new();
    let backup = fixture.back_up(&fixture.newer);
    let plan = fixture.plan_recovery();
    fs::create_dir(fixture.path("disk")).unwrap();
    for name in ["snapshots", "raft-log.db"] {
        // Move the file to another disk, and leave a link in its place.
        let link = fixture.state.join("b").join(name);
        _ = fs::rename(&link, fixture.path("disk").join(name));
        fs::create_dir_all(fixture.path("disk/snapshots")).unwrap();
        symlink(fixture.path("disk").join(name), &link).unwrap();
        let state_before = read_file_tree(&fixture.state);
        let disk_before = read_file_tree(&fixture.path("disk"));

        // Each command that would replace the link is refused.
        let mut results = vec![
            fixture.generate(&fixture.state, &["--initial-term", "50", "--force"]),
            fixture.restore(&backup, &["--force"]),
            fixture.apply_recovery(&plan),
        ];
        if name == "raft-log.db" {
            // Compaction replaces only the databases, so linked snapshots do not affect it.
            results.push(fixture.compact(&["--in-place"]));
        }
        for output in results {
            output
                .expect_exit(1)
                .expect_in_stderr(&symlink_error(link.clone()));
            assert_unchanged(&fixture.state, &state_before);
            assert_unchanged(&fixture.path("disk"), &disk_before);
        }

        // Move the file back for the next round.
        fs::remove_file(&link).unwrap();
        fs::rename(fixture.path("disk").join(name), &link).unwrap();
    }
}

#[test]
fn backup_follows_no_link_to_a_foreign_file() {
    let fixture = Fixture::new();
    for id in ["a", "b", "c"] {
        add_snapshot(&fixture.state.join(id), 2, 1);
    }
    fs::write(fixture.path("secret"), "root's").unwrap();
    fs::remove_file(fixture.state.join("cluster.json")).unwrap();
    symlink(fixture.path("secret"), fixture.state.join("cluster.json")).unwrap();
    let backup = fixture.back_up(&fixture.state);
    assert!(!backup.join("cluster.json").exists());

    // A link inside a snapshot is an error.
    symlink(
        fixture.path("secret"),
        fixture.state.join("a/snapshots/1-2-1/note"),
    )
    .unwrap();
    run_backup(&fixture.state, &fixture.path("backups"), &[])
        .expect_exit(2)
        .expect_in_stderr("snapshots/1-2-1/note");
}

#[test]
fn output_inside_a_linked_snapshots_directory_is_refused() {
    let fixture = Fixture::new();
    fs::create_dir_all(fixture.path("disk/1-2-3")).unwrap();
    symlink(fixture.path("disk"), fixture.state.join("a/snapshots")).unwrap();

    // A link named `snapshots` inside a snapshot is not followed.
    symlink("..", fixture.path("disk/1-2-3/snapshots")).unwrap();
    let output = fixture.path("disk/1-2-3/output");

    let mut errors = Vec::new();
    for result in [
        run_backup(&fixture.state, &output, &[]),
        fixture.compact(&["--output-dir", output.to_str().unwrap()]),
    ] {
        errors.push(error_line(&result.expect_exit(1).stderr, &fixture));
        assert!(!output.exists());
    }
    assert_snapshot!(errors.join("\n"));

    // Another output directory works, and the inner link is not copied.
    fixture
        .compact(&["--output-dir", fixture.path("compacted").to_str().unwrap()])
        .expect_exit(0);
    assert_eq!(
        fs::read_dir(fixture.path("compacted/a/snapshots/1-2-3"))
            .unwrap()
            .count(),
        0
    );
}

/// Runs `verify` with a JUnit report at `report`.
fn verify_with_report(state: &Path, report: &Path) -> RunOutput {
    run(&[
        "verify",
        "--state-dir",
        state.to_str().unwrap(),
        "--junit",
        report.to_str().unwrap(),
    ])
}

#[test]
fn output_file_replaces_a_link_and_not_its_target() {
    let fixture = Fixture::new();
    let before = read_file_tree(&fixture.state);
    symlink(
        fixture.state.join("a/raft-log.db"),
        fixture.path("report.xml"),
    )
    .unwrap();

    verify_with_report(&fixture.state, &fixture.path("report.xml")).expect_exit(0);
    assert!(!fixture.path("report.xml").is_symlink());

    // A report cannot overwrite a database directly either.
    verify_with_report(&fixture.state, &fixture.state.join("a/raft-log.db")).expect_exit(2);

    // The same holds for manual pages.
    fs::create_dir(fixture.path("man")).unwrap();
    symlink(
        fixture.state.join("b/raft-log.db"),
        fixture.path("man/op-conductor-init.1"),
    )
    .unwrap();
    run(&["man", "--output-dir", fixture.path("man").to_str().unwrap()]).expect_exit(0);
    assert_unchanged(&fixture.state, &before);
}

#[test]
fn compacted_copy_does_not_omit_snapshots_on_an_unmounted_volume() {
    let fixture = Fixture::new();
    symlink("unmounted", fixture.state.join("a/snapshots")).unwrap();
    let output = fixture.path("compacted");
    fixture
        .compact(&["--output-dir", output.to_str().unwrap()])
        .expect_exit(2);
    assert!(!output.exists());
}

#[test]
fn only_snapshots_are_copied_from_a_linked_snapshots_directory() {
    let fixture = Fixture::new();
    add_snapshot(&fixture.path("disk"), 2, 1);
    let linked = fixture.path("disk/snapshots");
    fs::create_dir(linked.join("keys")).unwrap();
    for path in ["notes", "keys/meta.json", "1-2-1/notes"] {
        fs::write(linked.join(path), "secret").unwrap();
    }
    symlink(linked, fixture.state.join("a/snapshots")).unwrap();

    for (command, output) in [
        ("salvage a --output-dir", "salvaged"),
        ("compact a --output-dir", "compacted"),
        ("backup a", "saved"),
    ] {
        let result = run_line(&fixture.state, &format!("{command} ../{output}"));
        assert!(fixture.path(output).exists(), "{result}");
        let copy = read_file_tree(&fixture.path(output));
        assert!(
            copy.keys().any(|path| path.ends_with("1-2-1/state.bin")),
            "{command}"
        );
        assert!(copy.values().all(|bytes| bytes != b"secret"), "{command}");
    }
}
