//! Tests of the usual spellings, such as `-v` and `--json`, and of the tips after a wrong guess.

use std::fs;
use std::path::Path;

use tempfile::TempDir;

use crate::common::command::command;
use crate::common::output::Capture;
use crate::common::state::read_file_tree;
use crate::fixtures::command_line::{file_names, run_line, split_args};
use crate::fixtures::sample_state::generate_abc;

const GENERATE: &str = "generate --nodes a.example:1,b.example:1 --server-ids a,b";

/// Returns a directory with the servers a, b and c in `raft-state`, and their backup in `backups`.
fn state_and_backup() -> TempDir {
    let dir = generate_abc();
    run_line(dir.path(), "backup raft-state backups").expect_exit(0);
    dir
}

/// Asserts that `line` has the same output with `alias` as with `long_form` in place of `{}`.
fn assert_same_output(dir: &Path, line: &str, alias: &str, long_form: &str, expected_code: i32) {
    let line = line.replace("GENERATE", GENERATE);
    let with_alias = run_line(dir, &line.replace("{}", alias)).expect_exit(expected_code);
    let with_long_form = run_line(dir, &line.replace("{}", long_form));
    let text = with_alias.transcript();
    assert_eq!(text, with_long_form.transcript(), "{line}: {alias}");
}

#[test]
fn alias_equals_its_long_form() {
    let dir = state_and_backup();
    for (line, alias, long_form) in [
        ("info {} raft-state", "-v", "--verbose"),
        ("verify raft-state {}", "-v", "--verbose"),
        ("info {} raft-state", "--json", "--format json"),
        ("snapshot list raft-state/a {}", "--json", "--format json"),
        (
            "GENERATE --dry-run -o new {} b",
            "--leader",
            "--initial-leader",
        ),
        (
            "GENERATE --dry-run -o new --leader a {} b",
            "--node",
            "--only",
        ),
        ("GENERATE --dry-run --leader a {} new", "-o", "--output-dir"),
        (
            "restore backups raft-state --dry-run {} a",
            "--only",
            "--node",
        ),
        ("info raft-state/a {} 1", "--tail", "--entries"),
        ("log raft-state/a {}", "--tail 2", "~2"),
        ("log {} raft-state/a", "--tail=2", "~2"),
        ("log {} raft-state/a", "-n 2", "~2"),
        ("log raft-state/a {}", "--entries 2", "~2"),
        ("log export raft-state/a {}", "--tail 1", "~1"),
        (
            "log search raft-state/a --index 1.. {} 1",
            "--limit",
            "--most",
        ),
    ] {
        assert_same_output(dir.path(), line, alias, long_form, 0);
    }
}

#[test]
fn alias_equals_its_long_form_if_the_command_fails() {
    let dir = state_and_backup();
    for (line, alias, long_form, code) in [
        ("info nowhere {}", "--json", "--format json", 2),
        ("info --nope {}", "--json", "--format json", 2),
        ("info $DIR {}", "--json", "--format json", 2),
        ("backup raft-state {}", "--json", "--format json", 2),
        (
            "info raft-state --format text {}",
            "--json",
            "--format json",
            2,
        ),
        ("GENERATE --leader a {}", "--json", "--format json", 1),
        ("info raft-state --entries {}", "-v", "--verbose", 2),
        ("GENERATE {} z", "--leader", "--initial-leader", 2),
        ("GENERATE --leader a {}", "-o", "--output-dir", 2),
        ("GENERATE --leader a {} z", "--node", "--only", 2),
        ("restore nowhere raft-state {}", "-y", "--force", 2),
        ("undo raft-state {}", "--yes", "--force", 2),
        ("log raft-state/a {}", "--tail x", "~x", 2),
        ("log raft-state {}", "--tail 2", "~2", 2),
    ] {
        assert_same_output(dir.path(), line, alias, long_form, code);
    }
}

#[test]
fn json_alias_reports_a_usage_error_as_json_where_there_is_no_format() {
    let dir = generate_abc();
    for line in ["log export raft-state/a --json", "--json info raft-state"] {
        let error = run_line(dir.path(), line).json();
        assert_eq!(error["error"]["exit_status"], 2, "{line}");
    }
}

#[test]
fn alias_overrides_the_variable_of_its_flag_and_has_none_of_its_own() {
    let dir = generate_abc();
    let output = command(dir.path(), &split_args("log --json --tail 1"))
        .env("OP_CONDUCTOR_INIT_FORMAT", "text")
        .env("OP_CONDUCTOR_INIT_STATE_DIR", "raft-state/a")
        .capture();
    assert_eq!(output.json()["index"], 3);

    let output = command(dir.path(), &split_args("log raft-state/a"))
        .env("OP_CONDUCTOR_INIT_LOG_JSON", "true")
        .env("OP_CONDUCTOR_INIT_LOG_TAIL", "1")
        .capture();
    let plain = run_line(dir.path(), "log raft-state/a");
    assert_eq!(output.stdout, plain.stdout);
}

#[test]
fn yes_answers_the_prompt_of_restore() {
    let dir = state_and_backup();
    let unconfirmed = run_line(dir.path(), "restore backups restored");
    assert_ne!(unconfirmed.exit_code(), 0, "{unconfirmed}");
    run_line(dir.path(), "restore backups restored -y").expect_exit(0);
    assert!(dir.path().join("restored/a/raft-log.db").exists());
}

#[test]
fn yes_neither_overwrites_state_nor_overrides_a_safety_check() {
    let dir = state_and_backup();
    let other_cluster = "generate --nodes x:1,y:1,z:1 --server-ids a,b,c --leader b -o other";
    run_line(dir.path(), other_cluster).expect_exit(0);
    let files = read_file_tree(dir.path());
    for flag in ["-y", "--yes"] {
        for line in [
            "GENERATE --leader a {}",
            "log cut raft-state/a --after 1 {}",
            "restore backups other {}",
        ] {
            let line = line.replace("GENERATE", GENERATE).replace("{}", flag);
            run_line(dir.path(), &line).expect_exit(1);
        }
    }
    assert!(read_file_tree(dir.path()) == files);
}

#[test]
fn o_names_the_output_path() {
    let dir = generate_abc();
    for (line, created) in [
        ("backup -o backups raft-state", "backups"),
        ("compact raft-state -o ./json", "json/a"),
        ("compact raft-state --output-dir yaml", "yaml/a"),
        ("salvage raft-state/a -o salvaged", "salvaged/a"),
        (
            "recover plan raft-state -o plan.json --allow RECOVER-001",
            "plan.json",
        ),
        ("recover apply plan.json -o recovered", "recovered/a"),
    ] {
        run_line(dir.path(), line).expect_exit(0);
        assert!(dir.path().join(created).exists(), "{line}");
    }
}

#[test]
fn o_rejects_the_name_of_a_format() {
    let dir = generate_abc();
    for line in [
        "backup raft-state -o json",
        "compact raft-state -o=JSON",
        "recover plan raft-state -o yaml",
        "info raft-state -o json",
    ] {
        run_line(dir.path(), line)
            .expect_exit(2)
            .expect_in_stderr("--json");
    }
    assert_eq!(file_names(dir.path()), ["raft-state"]);
}

#[test]
fn snapshot_commands_of_etcd_lead_to_backup_and_restore() {
    let dir = state_and_backup();
    for line in [
        "snapshot save",
        "snapshot save snap.db",
        "snapshot restore snap.db",
    ] {
        run_line(dir.path(), line)
            .expect_exit(2)
            .expect_in_stderr("`op-conductor-init backup` or `op-conductor-init restore`");
    }
}

#[test]
fn backup_list_suggests_backups_list_only_if_it_fails() {
    let dir = state_and_backup();
    for (line, suggestion) in [
        ("backup list", "backups list"),
        ("backup list backups", "backups list"),
        ("backup verify backups", "backups verify"),
        ("backup prune backups --keep 1", "backups prune"),
    ] {
        run_line(dir.path(), line)
            .expect_exit(2)
            .expect_in_stderr(suggestion);
    }

    fs::rename(dir.path().join("raft-state"), dir.path().join("list")).unwrap();
    run_line(dir.path(), "backup list more").expect_exit(0);
    assert_eq!(file_names(&dir.path().join("more")).len(), 1);
}

#[test]
fn unknown_subcommand_suggests_the_one_with_that_job() {
    let dir = generate_abc();
    for (typed, suggestion) in [
        ("create", "'generate'"),
        ("repair", "'salvage'"),
        ("rollback", "'undo'"),
        ("recover raft-state", "plan, apply"),
    ] {
        run_line(dir.path(), typed)
            .expect_exit(2)
            .expect_in_stderr(suggestion);
    }
}
