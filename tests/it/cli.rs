//! The built command: its help, its answers, its refusals.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::common::command::{THREE, command, run, shown};
use crate::common::state::{cluster, snapshot, tree};
use crate::common::temp_dir;
use insta::assert_snapshot;
use tempfile::TempDir;

fn generate(dir: &Path, args: &[&str]) -> Output {
    run(dir, &[&["generate"], &THREE[..], args].concat())
}

fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

fn temp() -> TempDir {
    temp_dir()
}

fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

#[test]
fn help_names_the_verbs_and_the_exit_status() {
    // With the feature `gate` it is among the first commands, and else among the others.
    let help = shown(&run(temp().path(), &["--help"])).replace("Test upgrades:\n", "");
    assert!(help.contains("\n  gate  "));
    let lines = help.lines().filter(|line| !line.starts_with("  gate  "));
    assert_snapshot!(
        lines
            .collect::<Vec<_>>()
            .join("\n")
            .replace("\n\n\n", "\n\n")
    );
}

#[test]
fn help_of_generate_explains_each_flag() {
    assert_snapshot!(shown(&run(temp().path(), &["generate", "--help"])));
}

#[test]
fn a_generated_cluster_is_told_with_its_next_steps() {
    let dir = temp();
    assert_snapshot!(shown(&generate(dir.path(), &["--network", "mainnet"])));
    assert_eq!(names(dir.path()), ["raft-state"]);
    assert_eq!(
        names(&dir.path().join("raft-state")),
        ["cluster.json", "sequencer-1", "sequencer-2", "sequencer-3"]
    );
    for id in ["sequencer-1", "sequencer-2", "sequencer-3"] {
        assert_eq!(
            names(&dir.path().join("raft-state").join(id)),
            ["raft-log.db", "raft-stable.db"]
        );
    }
}

#[test]
fn an_open_election_promises_no_leader() {
    assert_snapshot!(shown(&generate(temp().path(), &["--election", "open"])));
}

#[test]
fn only_writes_one_directory_and_says_when_that_is_sound() {
    let dir = temp();
    assert_snapshot!(shown(&generate(dir.path(), &["--only", "sequencer-2"])));
    assert_eq!(
        names(&dir.path().join("raft-state")),
        ["cluster.json", "sequencer-2"]
    );
}

#[test]
fn a_dry_run_shows_the_plan_and_writes_nothing() {
    let dir = temp();
    assert_snapshot!(shown(&generate(
        dir.path(),
        &["--dry-run", "--nonvoters", "sequencer-2"]
    )));
    assert_eq!(names(dir.path()), Vec::<String>::new());
}

#[test]
fn a_dry_run_of_an_open_election_explains_its_term() {
    assert_snapshot!(shown(&generate(
        temp().path(),
        &["--dry-run", "--election", "open", "--initial-term", "7"]
    )));
}

#[test]
fn json_has_the_whole_plan() {
    let output = shown(&generate(
        temp().path(),
        &["--format", "json", "--only", "sequencer-1"],
    ));
    assert_snapshot!(output.replace(env!("CARGO_PKG_VERSION"), "VERSION"));
}

#[test]
fn text_is_at_most_80_columns_wide() {
    for args in [
        &["--dry-run"][..],
        &[],
        &["--help"],
        &["--only", "sequencer-1"],
        &["-h"],
    ] {
        let output = generate(temp().path(), args);
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(!text.is_empty());
        // clap doesn't break its usage line, nor the lines of examples.
        for line in text.lines().filter(|line| !line.starts_with("Usage:")) {
            assert!(line.chars().count() <= 80, "{line}");
        }
    }
}

#[test]
fn the_same_again_is_fine_and_says_so() {
    let dir = temp();
    generate(dir.path(), &[]);
    let again = shown(&generate(dir.path(), &[]));
    assert_snapshot!(again);
}

#[test]
fn other_state_is_refused_with_the_list_of_files() {
    let dir = temp();
    generate(dir.path(), &[]);
    fs::write(dir.path().join("raft-state/sequencer-3/raft-log.db"), "x").unwrap();
    assert_snapshot!(shown(&generate(dir.path(), &["--network", "other"])));
}

#[test]
fn a_description_that_cannot_be_read_is_not_called_other_state() {
    let dir = temp();
    fs::create_dir(dir.path().join("raft-state")).unwrap();
    std::os::unix::fs::symlink("cluster.json", dir.path().join("raft-state/cluster.json")).unwrap();
    let output = generate(dir.path(), &[]);
    assert_eq!(output.status.code(), Some(2));
    assert!(
        stderr(&output).contains("./raft-state/cluster.json: "),
        "{}",
        stderr(&output)
    );
}

#[test]
fn force_keeps_what_it_replaces_and_leaves_the_rest() {
    let dir = temp();
    generate(dir.path(), &[]);
    let state = dir.path().join("raft-state");
    fs::create_dir(state.join("sequencer-9")).unwrap();
    let output = generate(dir.path(), &["--force", "--initial-term", "5"]);
    let note = stderr(&output);
    assert!(
        note.starts_with("note: ") && note.contains("sequencer-9") && note.lines().count() == 1,
        "{note}"
    );
    let answer = String::from_utf8(output.stdout).unwrap();
    let replaced = answer
        .lines()
        .last()
        .unwrap()
        .strip_prefix("  op-conductor-init restore ./raft-state/")
        .unwrap();
    assert_eq!(
        names(&state.join(replaced)),
        [
            ".replacement.json",
            "cluster.json",
            "sequencer-1",
            "sequencer-2",
            "sequencer-3"
        ]
    );
}

#[test]
fn a_running_node_is_named_and_nothing_is_replaced() {
    let dir = temp();
    generate(dir.path(), &[]);
    let log = File::open(dir.path().join("raft-state/sequencer-2/raft-log.db")).unwrap();
    log.lock().unwrap();
    let output = generate(
        dir.path(),
        &["--force", "--initial-term", "5", "--lock-timeout", "60ms"],
    );
    assert_snapshot!(shown(&output));
    assert_eq!(names(&dir.path().join("raft-state")).len(), 4);
}

#[test]
fn another_command_on_the_directory_is_waited_for() {
    let dir = temp();
    fs::create_dir(dir.path().join("raft-state")).unwrap();
    let held = File::open(dir.path().join("raft-state")).unwrap();
    held.lock().unwrap();
    assert_snapshot!(shown(&generate(dir.path(), &["--lock-timeout", "0s"])));
}

#[test]
fn all_that_is_wrong_with_a_cluster_is_told_at_once() {
    let args = [
        "generate",
        "--nodes",
        "a:0,a",
        "--server-ids",
        "x,../y,X",
        "--initial-leader",
        "z",
    ];
    let dir = temp();
    assert_snapshot!(shown(&run(dir.path(), &args)));
    assert_eq!(names(dir.path()), Vec::<String>::new());
}

#[test]
fn an_unknown_server_in_only_is_wrong_usage() {
    let dir = temp();
    for dry_run in ["--dry-run=false", "--dry-run"] {
        let output = generate(dir.path(), &["--only", "sequencer-4", dry_run]);
        assert_eq!(output.status.code(), Some(2));
        assert!(
            stderr(&output).starts_with("error: --only: \"sequencer-4\""),
            "{}",
            stderr(&output)
        );
    }
    assert_eq!(names(dir.path()), Vec::<String>::new());
}

#[test]
fn an_even_number_of_voters_is_a_warning() {
    let output = generate(temp().path(), &["--nonvoters", "sequencer-3"]);
    assert_eq!(output.status.code(), Some(0));
    assert_snapshot!(stderr(&output));
}

#[test]
fn wrong_values_are_wrong_usage() {
    for args in [
        ["--page-size", "4095"],
        ["--owner", "root"],
        ["--lock-timeout", "1"],
        ["--election", "mine"],
        ["--format", "xml"],
        ["--initial-term", "-1"],
        ["--initial-term", "0"],
        ["--initial-term", "18446744073709551615"],
        ["--force=perhaps", "--dry-run"],
    ] {
        let output = generate(temp().path(), &args);
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        assert!(stderr(&output).starts_with("error: "), "{args:?}");
    }
}

#[test]
fn missing_flags_are_named() {
    let output = run(temp().path(), &["generate"]);
    assert_eq!(output.status.code(), Some(2));
    for flag in ["--nodes", "--server-ids", "--initial-leader"] {
        assert!(stderr(&output).contains(flag), "{flag}");
    }
}

#[test]
fn variables_set_flags() {
    let dir = temp();
    let variables = [
        // Those of the Go tool, and of flags that can do no harm, work without the verb.
        ("NODES", "a:1,b:2\n"),
        ("SERVER_IDS", "a,b"),
        ("INITIAL_LEADER", "a\n"),
        ("INITIAL_TERM", "7\n"),
        ("NETWORK", "mainnet"),
        ("OUTPUT_DIR", "out\n"),
        ("FORCE", "1\n"),
        ("FORMAT", "json\n"),
        ("LOCK_TIMEOUT", "2s"),
        ("GENERATE_NONVOTERS", "b"),
        ("GENERATE_ELECTION", " open"),
        ("GENERATE_ONLY", "a"),
        ("GENERATE_PAGE_SIZE", "1024"),
        ("GENERATE_DRY_RUN", "false"),
    ];
    let mut command = command(dir.path(), &["generate"]);
    let command =
        command.envs(variables.map(|(name, value)| (format!("OP_CONDUCTOR_INIT_{name}"), value)));
    let output = command.output().unwrap();
    let answer: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(answer["cluster"]["network"], "mainnet");
    assert_eq!(answer["cluster"]["current_term"], 7);
    assert_eq!(answer["cluster"]["election"], "open");
    assert_eq!(answer["cluster"]["page_size"], 1024);
    assert_eq!(answer["cluster"]["servers"][1]["suffrage"], "nonvoter");
    assert_eq!(answer["nodes"][1]["change"], "skipped");
    assert_eq!(names(dir.path()), ["out"]);

    let command = command
        .env("OP_CONDUCTOR_INIT_GENERATE_DRY_RUN", "1")
        .env("OP_CONDUCTOR_INIT_OWNER", "x");
    let wrong = stderr(&command.output().unwrap());
    assert!(wrong.contains("--owner"), "{wrong}");
    assert!(
        wrong.contains("\nnote: ") && wrong.contains("OP_CONDUCTOR_INIT_OWNER"),
        "{wrong}"
    );
    let output = command
        .env("OP_CONDUCTOR_INIT_OWNER", "1:1")
        .output()
        .unwrap();
    let answer: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(answer["dry_run"], true);
}

#[test]
fn a_variable_that_no_flag_has_is_reported() {
    let dir = temp();
    let mut command = command(dir.path(), &["explain", "BOLT-001"]);
    let output = command
        .env("OP_CONDUCTOR_INIT_STATEDIR", "x")
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(0));
    assert_snapshot!(stderr(&output));
}

#[test]
fn an_empty_variable_is_unset() {
    let dir = temp();
    let mut command = command(dir.path(), &[&["generate"], &THREE[..]].concat());
    for name in [
        "GENERATE_NONVOTERS",
        "INITIAL_TERM",
        "OUTPUT_DIR",
        "FORCE",
        "GENERATE_DRY_RUN",
        "FORMAT",
        "NODES",
    ] {
        command.env(format!("OP_CONDUCTOR_INIT_{name}"), "");
    }
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    assert_eq!(names(dir.path()), ["raft-state"]);
}

#[test]
fn a_flag_goes_before_its_variable() {
    let dir = temp();
    let mut command = command(
        dir.path(),
        &[&["generate"], &THREE[..], &["--dry-run=false"]].concat(),
    );
    assert!(
        command
            .env("OP_CONDUCTOR_INIT_GENERATE_DRY_RUN", "true")
            .output()
            .unwrap()
            .status
            .success()
    );
    assert_eq!(names(dir.path()), ["raft-state"]);
}

#[test]
fn scripts_of_the_go_tool_go_on_working() {
    let dir = temp();
    let logs = [
        "--log.level=debug",
        "--log.format",
        "json",
        "--log.color",
        "--log.pid=true",
    ];
    let output = run(
        dir.path(),
        &[&["raft", "generate"], &THREE[..], &logs].concat(),
    );
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    assert_eq!(names(dir.path()), ["raft-state"]);
}

#[test]
fn modes_do_not_depend_on_the_umask() {
    for umask in ["077", "000"] {
        let dir = temp();
        let state = cluster(dir.path());
        ["a", "b", "c"]
            .iter()
            .for_each(|id| snapshot(&state.join(id), 2, 1));
        let script = format!(
            "umask {umask}; set -e; chmod -R u=rwX,go=rX state/*/snapshots
            $0 generate {} --output-dir generated
            $0 backup --state-dir state --backup-dir backups; mv backups/* backup
            $0 backup --state-dir state --backup-dir backups --archive; mv backups/* backup.tar.zst
            $0 restore --force --state-dir restored --backup-dir backup.tar.zst
            $0 recover plan state/a state/b state/c --initial-leader a --output plan.json
            $0 recover apply plan.json --output-dir recovered
            $0 salvage --state-dir state/a --output-dir salvaged
            $0 compact --state-dir state --output-dir compacted
            $0 log export --state-dir state/a | $0 log import --state-dir imported/a -",
            THREE.join(" ")
        );
        let output = Command::new("sh")
            .current_dir(dir.path())
            .args(["-c", &script, env!("CARGO_BIN_EXE_op-conductor-init")])
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", stderr(&output));
        // The servers are alike.
        let is_first = |path: &String| {
            !["state/", "/b/", "/c/", "-2/", "-3/"]
                .iter()
                .any(|other| path.contains(other))
        };
        let mode = |path: String| format!("{:04o} {path}\n", mode(&dir.path().join(&path)));
        assert_snapshot!(
            "modes",
            tree(dir.path())
                .into_keys()
                .filter(is_first)
                .map(mode)
                .collect::<String>()
        );
    }
}

#[test]
fn an_owner_gets_directories_and_files() {
    let dir = temp();
    let me = fs::metadata(dir.path()).unwrap();
    let owner = format!("{}:{}", me.uid(), me.gid());
    assert!(generate(dir.path(), &["--owner", &owner]).status.success());
    // Root may give files away; anybody else is told so, and nothing stays.
    let output = generate(
        dir.path(),
        &["--owner", "12345:54321", "--output-dir", "theirs"],
    );
    let theirs = dir.path().join("theirs");
    if me.uid() == 0 {
        for path in [
            "",
            "sequencer-1",
            "sequencer-1/raft-log.db",
            "sequencer-1/raft-stable.db",
            "cluster.json",
        ] {
            let metadata = fs::metadata(theirs.join(path)).unwrap();
            assert_eq!((metadata.uid(), metadata.gid()), (12345, 54321), "{path}");
        }
    } else {
        assert_eq!(output.status.code(), Some(2));
        assert!(!theirs.exists());
    }
}

#[test]
fn a_path_that_cannot_be_made_leaves_nothing_behind() {
    let dir = temp();
    fs::write(dir.path().join("file"), "").unwrap();
    let output = generate(dir.path(), &["--output-dir", "file/x/y"]);
    assert_eq!(output.status.code(), Some(2));
    assert_snapshot!(stderr(&output));
    let output = generate(dir.path(), &["--output-dir", "file"]);
    assert_eq!(output.status.code(), Some(2));
    assert_snapshot!(stderr(&output));
    assert_eq!(names(dir.path()), ["file"]);
}

#[test]
fn an_interrupted_replacement_is_judged_as_if_finished_and_left_by_a_refusal() {
    let dir = temp();
    let state = dir.path().join("raft-state");
    let stage = state.join(".op-conductor-init-x");
    fs::create_dir_all(stage.join("new/sequencer-1")).unwrap();
    fs::set_permissions(&stage, Permissions::from_mode(0o700)).unwrap();
    fs::write(stage.join("new/sequencer-1/raft-log.db"), "interrupted").unwrap();
    let new = crate::replace::identity(&stage.join("new/sequencer-1"));
    let entries = serde_json::json!([{"name": "sequencer-1", "new": new, "old": null}]);
    let journal = serde_json::json!({"version": 1, "replaced": ".replaced-1", "entries": entries});
    fs::write(stage.join("journal.json"), journal.to_string()).unwrap();
    assert_snapshot!(shown(&generate(dir.path(), &[])));
    assert_eq!(names(&state), [".op-conductor-init-x"]);
    let forced = generate(dir.path(), &["--force"]);
    assert_eq!(forced.status.code(), Some(0));
    let told = stderr(&forced);
    assert_snapshot!(told.lines().next().unwrap());
    assert!(stage.symlink_metadata().is_err());
}

#[test]
fn init_containers_may_start_at_once_on_a_shared_volume() {
    let dir = temp();
    let ids = ["sequencer-1", "sequencer-2", "sequencer-3"];
    let args = |id| {
        [
            &["generate"],
            &THREE[..],
            &[
                "--output-dir",
                "a/b/c",
                "--lock-timeout",
                "30s",
                "--only",
                id,
            ],
        ]
        .concat()
    };
    let children: Vec<_> = ids
        .iter()
        .map(|id| {
            command(dir.path(), &args(id))
                .stdout(Stdio::null())
                .spawn()
                .unwrap()
        })
        .collect();
    for mut child in children {
        assert!(child.wait().unwrap().success());
    }
    let all = ["cluster.json", "sequencer-1", "sequencer-2", "sequencer-3"];
    assert_eq!(names(&dir.path().join("a/b/c")), all);
}

#[test]
fn a_quiet_call_that_fails_says_its_errors_and_its_verdict() {
    let dir = temp();
    generate(dir.path(), &[]);
    assert!(
        run(dir.path(), &["backup", "-q", "raft-state", "backups"])
            .status
            .success()
    );
    let backup = std::fs::read_dir(dir.path().join("backups"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    for state in [&dir.path().join("raft-state"), &backup] {
        std::fs::write(state.join("sequencer-2/raft-log.db"), "no database").unwrap();
    }
    let backup = format!("backups verify {}", backup.display());
    for line in [
        "verify raft-state",
        "verify raft-state --format json",
        &backup,
    ] {
        let output = run(
            dir.path(),
            &line.split(' ').chain(["-q"]).collect::<Vec<_>>(),
        );
        let said = stderr(&output);
        assert!(
            output.status.code() == Some(1) && output.stdout.is_empty(),
            "{line}: {}",
            shown(&output)
        );
        assert!(
            said.contains("error[") && said.contains("FAILED: "),
            "{line}: {said}"
        );
        assert!(
            !said.contains("warning[") && !said.contains("sequencer-3  "),
            "{line}: {said}"
        );
    }
}

#[test]
fn the_short_help_of_each_command_is_one_screen() {
    let dir = temp();
    let verbs = "generate,handover,verify,explain,recover,recover plan,recover apply,backup,backups,backups prune,restore,info,log,log search,salvage,compact,snapshot,pages,gate,";
    for verb in verbs.split(',') {
        let output = run(
            dir.path(),
            &verb.split_whitespace().chain(["-h"]).collect::<Vec<_>>(),
        );
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(
            output.status.success() && text.contains("Usage: op-conductor-init"),
            "{verb}: {text}"
        );
        assert!(
            text.lines().count() < 24 && text.lines().all(|line| line.chars().count() <= 80),
            "{verb}: {text}"
        );
    }
}

#[test]
fn quiet_leaves_the_exit_status_and_errors() {
    let dir = temp();
    let output = generate(dir.path(), &["--quiet", "--nonvoters", "sequencer-3"]);
    assert_eq!(shown(&output), "exit 0\n-- stdout\n-- stderr\n");
    for verb in ["verify", "info", "log stats"] {
        let words: Vec<&str> = verb
            .split(' ')
            .chain(["-q", "--state-dir", "raft-state/sequencer-1"])
            .collect();
        assert_eq!(
            shown(&run(dir.path(), &words)),
            "exit 0\n-- stdout\n-- stderr\n",
            "{verb}"
        );
    }
    let failed = run(dir.path(), &["verify", "-q", "--state-dir", "nowhere"]);
    assert_eq!(failed.status.code(), Some(2));
    assert!(
        stderr(&failed).starts_with("error: "),
        "{}",
        stderr(&failed)
    );
}

#[test]
fn a_report_does_not_go_where_the_answer_goes() {
    let dir = temp();
    generate(dir.path(), &[]);
    let output = run(
        dir.path(),
        &["verify", "--state-dir", "raft-state", "--junit", "-"],
    );
    assert_eq!(output.status.code(), Some(2));
    assert!(
        stderr(&output).contains("'-' for '--junit"),
        "{}",
        stderr(&output)
    );
}

#[cfg(not(feature = "gate"))]
#[test]
fn a_build_without_the_gate_says_how_to_get_it() {
    let help = run(temp().path(), &["gate", "--help"]);
    assert!(
        String::from_utf8(help.stdout)
            .unwrap()
            .contains("cargo install --path . --features gate")
    );
    let called = run(temp().path(), &["gate", "--state-dir", "x"]);
    assert_eq!(called.status.code(), Some(2));
    assert!(
        stderr(&called).contains("--features gate"),
        "{}",
        stderr(&called)
    );
}

#[test]
fn an_unknown_flag_suggests_no_flag_that_help_hides() {
    for word in ["--log.levels", "--log.colour"] {
        let output = run(temp().path(), &["info", word]);
        assert_eq!(output.status.code(), Some(2));
        assert!(!stderr(&output).contains("similar"), "{}", stderr(&output));
    }
}

#[test]
fn the_verdict_says_what_the_exit_status_says() {
    let dir = temp();
    generate(dir.path(), &[]);
    for (level, code, words) in [("error", 0, "WARNING: "), ("warning", 1, "FAILED: ")] {
        let output = run(
            dir.path(),
            &["verify", "--state-dir", "raft-state", "--fail-on", level],
        );
        assert_eq!(output.status.code(), Some(code));
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(text.starts_with(words), "{text}");
    }
}

#[test]
fn help_of_each_command_has_examples_and_the_exit_status() {
    let dir = temp();
    let verbs = [
        "generate", "info", "verify", "explain", "log", "pages", "snapshot", "compact", "backup",
        "backups",
    ];
    for verb in verbs
        .iter()
        .chain(&["restore", "recover", "completions", "man"])
    {
        let help = String::from_utf8(run(dir.path(), &[verb, "--help"]).stdout).unwrap();
        for part in ["Examples:", "[env: OP_CONDUCTOR_INIT_", "\nExit status"] {
            assert!(help.contains(part), "{verb} --help has no {part:?}");
        }
    }
}

#[test]
fn a_command_of_op_cdtr_is_answered_to_programs_too() {
    let output = run(
        temp().path(),
        &["raft", "edit", "unsafehead", "--format", "json"],
    );
    assert_eq!(output.status.code(), Some(2));
    let answer: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(answer["error"]["exit_status"], 2);
}

#[test]
fn quiet_leaves_out_the_note_about_variables_of_op_cdtr() {
    let dir = temp();
    let mut command = command(dir.path(), &["explain", "BOLT-001", "--quiet"]);
    let output = command.env("OP_CDTR_NODES", "a:1").output().unwrap();
    assert_eq!(shown(&output), "exit 0\n-- stdout\n-- stderr\n");
}

#[test]
fn a_lock_that_is_released_in_time_is_taken() {
    let dir = temp();
    generate(dir.path(), &[]);
    let log = File::open(dir.path().join("raft-state/sequencer-2/raft-log.db")).unwrap();
    log.lock().unwrap();
    let more = ["--force", "--initial-term", "5", "--lock-timeout", "30s"];
    let mut waiting = command(dir.path(), &[&["generate"], &THREE[..], &more].concat());
    let mut child = waiting
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    std::thread::sleep(std::time::Duration::from_millis(300));
    assert!(child.try_wait().unwrap().is_none(), "it waits");
    drop(log);
    assert!(child.wait().unwrap().success());
}

/// Where the tests run as root: nobody else may give files away.
#[test]
fn what_was_there_before_is_not_given_to_the_owner() {
    let dir = temp();
    let state = dir.path().join("raft-state");
    fs::create_dir(&state).unwrap();
    fs::write(state.join("notes"), "mine").unwrap();
    let owner = |path: &Path| fs::metadata(path).map(|it| (it.uid(), it.gid())).unwrap();
    let before = [owner(&state), owner(&state.join("notes"))];
    generate(dir.path(), &["--owner", "12345:54321"]);
    assert_eq!([owner(&state), owner(&state.join("notes"))], before);
}

#[test]
fn booleans_take_true_false_1_and_0() {
    for (value, is_written) in [("true", false), ("1", false), ("false", true), ("0", true)] {
        let dir = temp();
        let mut command = command(dir.path(), &[&["generate"], &THREE[..]].concat());
        let output = command
            .env("OP_CONDUCTOR_INIT_GENERATE_DRY_RUN", value)
            .output()
            .unwrap();
        assert_eq!(
            output.status.code(),
            Some(0),
            "{value}: {}",
            stderr(&output)
        );
        assert_eq!(
            dir.path().join("raft-state").exists(),
            is_written,
            "{value}"
        );
    }
}
