//! `log` and `info` read backup archives and directories of backups.

use std::fs;

use tempfile::TempDir;

use crate::common::command::command;
use crate::common::output::Capture;
use crate::fixtures::command_line::{file_names, run_line, split_args};
use crate::fixtures::files::first_path_in;
use crate::fixtures::sample_state::generate_abc;

/// Returns a directory with `raft-state`, its archive `all.tar.zst`, and the archive `a.tar.zst` of
/// server a. The directories `all` and `a` each hold a copy of that archive.
fn state_and_archives() -> TempDir {
    let dir = generate_abc();
    for (source, name) in [("raft-state", "all"), ("raft-state/a", "a")] {
        run_line(dir.path(), &format!("backup {source} {name} --archive")).expect_exit(0);
        let archive = dir.path().join(format!("{name}.tar.zst"));
        fs::copy(first_path_in(dir.path().join(name)), archive).unwrap();
    }
    dir
}

#[test]
fn log_of_a_backup_equals_that_of_the_server() {
    let dir = state_and_archives();
    run_line(dir.path(), "backup raft-state/a plain").expect_exit(0);
    for line in [
        "log {} --tail 2",
        "log export {}",
        "log search {} --block 100",
        "log stats {}",
    ] {
        let expected = run_line(dir.path(), &line.replace("{}", "raft-state/a")).stdout;
        for path in ["a.tar.zst", "all.tar.zst/a", "a", "plain"] {
            let output = run_line(dir.path(), &line.replace("{}", path)).expect_exit(0);
            assert_eq!(output.stdout, expected, "{line}: {path}");
        }
    }
}

#[test]
fn diff_compares_an_archive_with_a_server() {
    let dir = state_and_archives();
    for (server, code) in [("a", 0), ("b", 1)] {
        run_line(
            dir.path(),
            &format!("log diff all.tar.zst/a raft-state/{server}"),
        )
        .expect_exit(code)
        .expect_in_stdout("all.tar.zst/a");
    }
}

#[test]
fn info_shows_the_servers_of_an_archive_under_its_path() {
    let dir = state_and_archives();
    let servers = run_line(dir.path(), "info raft-state --json").json();
    let archived = run_line(dir.path(), "info all.tar.zst --json").json();
    let expected = servers.to_string().replace("raft-state/", "all.tar.zst/");
    assert_eq!(archived.to_string(), expected);

    let latest = run_line(dir.path(), "info all --json").json();
    assert_eq!(latest["nodes"].as_array().unwrap().len(), 3);
    let single = run_line(dir.path(), "info all.tar.zst/b --json").json();
    assert_eq!(single["nodes"][0]["path"], "all.tar.zst/b");
}

#[test]
fn failure_names_the_archive_and_leaves_no_temporary_copy() {
    let dir = state_and_archives();
    let archive = fs::read(dir.path().join("a.tar.zst")).unwrap();
    fs::write(
        dir.path().join("cut.tar.zst"),
        &archive[..archive.len() / 2],
    )
    .unwrap();
    let temp = dir.path().join("temp");
    fs::create_dir(&temp).unwrap();

    for (line, named) in [
        ("log all.tar.zst", "all.tar.zst/b"),
        ("info all.tar.zst/z", "all.tar.zst/z"),
        ("info cut.tar.zst", "cut.tar.zst"),
        // Exit status 1 would mean that the search found nothing, or that the logs differ.
        ("log search cut.tar.zst --block 100", "cut.tar.zst"),
        ("log diff a.tar.zst cut.tar.zst", "cut.tar.zst"),
    ] {
        command(dir.path(), &split_args(line))
            .env("TMPDIR", &temp)
            .capture()
            .expect_exit(2)
            .expect_in_stderr(named);
        assert_eq!(file_names(&temp), [""; 0], "{line}");
    }
}
