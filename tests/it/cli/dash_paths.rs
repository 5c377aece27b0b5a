//! The path `-` is a standard stream or is refused. It never names a file.

use std::fs::{self, File};

use tempfile::TempDir;

use crate::common::command::command;
use crate::common::output::Capture;
use crate::common::state::{create_test_cluster, read_file_tree};
use crate::common::temp_dir;
use crate::fixtures::command_line::{run_line, split_args};

/// Creates a directory with the cluster `state`, its `backups`, and the recovery plan `plan.json`.
fn working_dir() -> TempDir {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    for line in [
        "backup state backups",
        "recover plan state --allow RECOVER-001 --output plan.json",
    ] {
        run_line(dir.path(), line).expect_exit(0);
    }
    dir
}

#[test]
fn dash_is_refused_as_an_output_and_creates_nothing() {
    let dir = working_dir();
    let before = read_file_tree(dir.path());
    for line in [
        "generate --nodes a:1 --server-ids a --initial-leader a --output-dir -",
        "compact state --output-dir -",
        "backup state --backup-dir=-/",
        "salvage state/a --output-dir -",
        "restore backups - --force",
        "log export state/a --payloads -",
        "log import --state-dir - plan.json",
        "recover collect state --output -",
        "recover plan state -o -",
        "recover apply plan.json --output-dir '-'",
        "verify state --junit -",
        "status --html -",
    ] {
        run_line(dir.path(), line)
            .expect_exit(2)
            .expect_in_stderr("./-");
        assert!(read_file_tree(dir.path()) == before, "{line}");
    }
}

/// Release 0.6.0 created such a directory for `backup DIR -`.
#[test]
fn directory_named_dash_is_read_only_with_an_explicit_relative_path() {
    let dir = working_dir();
    fs::rename(dir.path().join("backups"), dir.path().join("-")).unwrap();
    for (line, refusal_status) in [
        ("backups list PATH", 2),
        ("verify PATH", 2),
        ("backups verify PATH", 1),
        ("restore PATH restored --force", 1),
    ] {
        run_line(dir.path(), &line.replace("PATH", "-"))
            .expect_exit(refusal_status)
            .expect_in_stderr("./-");

        run_line(dir.path(), &line.replace("PATH", "./-")).expect_exit(0);
    }
}

#[test]
fn dash_is_standard_input_for_every_input_file() {
    let dir = working_dir();
    let exported = run_line(dir.path(), "log export state/a").stdout;
    fs::write(dir.path().join("log.ndjson"), exported).unwrap();
    run_line(dir.path(), "recover collect state --output facts.json");
    for (line, input) in [
        ("verify state --expect -", "state/cluster.json"),
        ("recover plan - --allow RECOVER-001", "facts.json"),
        (
            "recover plan state --members - --allow RECOVER-001",
            "state/cluster.json",
        ),
        ("recover apply - --output-dir recovered", "plan.json"),
        ("log import imported/a -", "log.ndjson"),
    ] {
        command(dir.path(), &split_args(line))
            .stdin(File::open(dir.path().join(input)).unwrap())
            .capture()
            .expect_exit(0);
    }
}
