//! `recover`: from what is left of a cluster to a plan, and from the plan to the same state on every machine.

mod evidence;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, LogType};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::state::{StateDir, lock};
use serde_json::{Value, json};

use crate::common::state::{append, cluster, put, run, tree};
use crate::common::temp_dir;
use crate::schemas::assert_form;

const BLOCK_100: &[u8] = include_bytes!("../../vectors/payload/v3.ssz");

/// A cluster of a, b and c that has run: a led in term 1005, and c has not got the last block, 101.
struct Left {
    dir: tempfile::TempDir,
    state: PathBuf,
}

impl Left {
    fn new() -> Left {
        let dir = temp_dir();
        let state = cluster(dir.path());
        let block = Envelope::decode(BLOCK_100)
            .unwrap()
            .child()
            .unwrap()
            .encode();
        for id in ["a", "b", "c"] {
            let log = state.join(id).join(LOG_FILE);
            append(&log, 3, 4, LogType::Noop, None);
            append(&log, 4, 1005, LogType::Noop, None);
            if id != "c" {
                append(&log, 5, 1005, LogType::Command, Some(&block));
            }
            put(
                &state.join(id).join(STABLE_FILE),
                CONF_BUCKET,
                CURRENT_TERM.as_bytes(),
                &1005_u64.to_be_bytes(),
            );
        }
        Left { dir, state }
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).to_str().unwrap().to_owned()
    }

    fn server(&self, id: &str) -> String {
        self.state.join(id).to_str().unwrap().to_owned()
    }

    /// The answer, with the directory's name left out.
    fn run(&self, args: &[&str]) -> (i32, String, String) {
        let (code, stdout, stderr) = run(args);
        let plain = |text: String| text.replace(self.dir.path().to_str().unwrap(), "DIR");
        (code, plain(stdout), plain(stderr))
    }

    fn plan(&self, inputs: &[String]) -> Value {
        let plan = self.path("plan.json");
        let inputs = inputs.iter().map(String::as_str);
        let args: Vec<&str> = ["recover", "plan", "--output", &plan]
            .into_iter()
            .chain(inputs)
            .collect();
        let (code, _, stderr) = run(&args);
        assert_eq!(code, 0, "{stderr}");
        serde_json::from_slice(&fs::read(&plan).unwrap()).unwrap()
    }
}

/// Runs a command with `--format json`, and returns its exit status and output.
fn run_json(args: &[&str]) -> (i32, Value) {
    let (code, stdout, stderr) = run(&[args, &["--format", "json"]].concat());
    (
        code,
        serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}{stderr}")),
    )
}

#[test]
fn help_alone_leads_through_a_lost_quorum() {
    insta::assert_snapshot!(run(&["recover", "--help"]).1);
    insta::assert_snapshot!(run(&["recover", "plan", "--help"]).1);
    insta::assert_snapshot!(run(&["recover", "apply", "--help"]).1);
    insta::assert_snapshot!(run(&["recover", "collect", "--help"]).1);
}

#[test]
fn two_servers_of_three_are_planned_applied_and_verified() {
    let left = Left::new();
    let info = || {
        left.run(&["info", "--entries", "2", "--state-dir", &left.server("a")])
            .1
    };
    insta::assert_snapshot!(info());
    let plan = left.path("plan.json");
    let args = [
        "recover",
        "plan",
        &left.server("a"),
        &left.server("c"),
        "--output",
        &plan,
    ];
    let (code, stdout, stderr) = left.run(&args);
    assert_eq!((code, stderr.as_str()), (0, ""));
    insta::assert_snapshot!(stdout);
    fs::remove_dir_all(left.server("b")).unwrap();
    let state = left.state.to_str().unwrap();
    for id in ["a", "b", "c"] {
        let (code, answer) = run_json(&[
            "recover",
            "apply",
            &plan,
            "--state-dir",
            state,
            "--only",
            id,
        ]);
        assert_eq!(
            (code, &answer["servers"]),
            (0, &json!([{"id": id, "change": "written"}]))
        );
    }
    let (code, stdout, _) = left.run(&[
        "verify",
        "--state-dir",
        state,
        "--expect",
        &plan,
        "--fail-on",
        "warning",
    ]);
    assert_eq!(code, 0, "{stdout}");
    insta::assert_snapshot!(stdout);
    insta::assert_snapshot!(info());
    let (code, answer) = run_json(&["recover", "apply", &plan, "--state-dir", state]);
    let unchanged = ["a", "b", "c"].map(|id| json!({"id": id, "change": "unchanged"}));
    assert_eq!((code, &answer["servers"]), (0, &json!(unchanged)));
}

#[test]
fn collect_and_apply_print_their_result_first() {
    let left = Left::new();
    let (facts, plan, output) = (
        left.path("b.json"),
        left.path("plan.json"),
        left.path("new"),
    );
    let collected = left
        .run(&["recover", "collect", &left.server("b"), "--output", &facts])
        .1;
    left.plan(&[left.server("a"), facts]);
    let apply = ["recover", "apply", &plan, "--output-dir", &output];
    insta::assert_snapshot!([collected, left.run(&apply).1, left.run(&apply).1].join("--\n"));
}

#[test]
fn one_server_of_three_is_refused_with_what_may_be_lost() {
    let left = Left::new();
    let plan = left.path("plan.json");
    let (code, stdout, stderr) =
        left.run(&["recover", "plan", &left.server("c"), "--output", &plan]);
    assert_eq!(code, 1);
    insta::assert_snapshot!(stdout + "--\n" + &stderr);
    assert!(!Path::new(&plan).exists());
    let allow = "recover-001,RECOVER-002";
    let (code, _, stderr) = run(&[
        "recover",
        "plan",
        &left.server("c"),
        "--output",
        &plan,
        "--allow",
        allow,
    ]);
    assert_eq!(code, 0, "{stderr}");
}

#[test]
fn a_server_can_be_named_by_its_databases() {
    let left = Left::new();
    let files = [LOG_FILE, STABLE_FILE].map(|name| format!("{}/{name}", left.server("b")));
    let (code, stdout, stderr) =
        left.run(&["recover", "plan", &left.server("a"), &files[0], &files[1]]);
    assert!(code == 0 && stderr.is_empty(), "{stdout}{stderr}");
}

#[test]
fn servers_that_keep_their_old_state_beside_a_recovered_one_are_named() {
    let left = Left::new();
    let plan = left.path("plan.json");
    let planned = left.run(&[
        "recover",
        "plan",
        left.state.to_str().unwrap(),
        "--output",
        &plan,
    ]);
    assert_eq!(planned.0, 0, "{planned:?}");
    // The machine of b.
    fs::remove_dir_all(left.server("a")).unwrap();
    fs::remove_dir_all(left.server("c")).unwrap();
    let apply = |id: &str| {
        run(&[
            "recover",
            "apply",
            &plan,
            "--state-dir",
            left.state.to_str().unwrap(),
            "--only",
            id,
        ])
    };
    let (code, _, stderr) = apply("a");
    assert!(
        code == 0 && stderr.starts_with("warning:") && stderr.contains(" b."),
        "{stderr}"
    );
    let (code, _, stderr) = apply("b");
    assert!(code == 0 && !stderr.contains("warning:"), "{stderr}");
}

#[test]
fn a_salvaged_server_is_no_witness_of_what_was_committed() {
    let left = Left::new();
    let (plan, out) = (left.path("plan.json"), left.path("out"));
    let salvaged = run(&[
        "salvage",
        "--state-dir",
        &left.server("c"),
        "--output-dir",
        &out,
    ]);
    assert_eq!(salvaged.0, 0, "nothing was lost: {salvaged:?}");
    let inputs = [&left.server("a"), &left.path("out/c")];
    // A mark that cannot be read has the same effect.
    fs::write(left.state.join("b/salvage.json"), "{").unwrap();
    for salvaged in [inputs[1], &left.server("b")] {
        let (code, answer) = run_json(&["recover", "plan", inputs[0], salvaged, "--output", &plan]);
        assert_eq!(
            (code, &answer["plan"]["coverage"]["counted"]),
            (1, &json!(["a"]))
        );
    }
}

#[test]
fn a_plan_has_the_form_of_its_schema_and_reading_changes_nothing() {
    let left = Left::new();
    let before = tree(&left.state);
    let plan = left.plan(&[left.server("a"), left.server("b"), left.server("c")]);
    assert_form("recover-plan-file", &plan);
    assert_eq!(tree(&left.state), before);
    let (code, stdout, _) = run(&[
        "recover",
        "plan",
        left.state.to_str().unwrap(),
        "--format",
        "json",
    ]);
    let answer: Value = serde_json::from_str(&stdout).unwrap();
    assert_form("recover-plan", &answer);
    assert_eq!(
        (code, &answer["status"], &answer["plan"]["servers"]),
        (0, &"planned".into(), &plan["servers"])
    );
}

#[test]
fn every_answer_for_programs_has_the_form_of_its_schema() {
    let left = Left::new();
    let answer = |args: &[&str]| -> Value {
        let (_, stdout, stderr) = run(&[args, &["--format", "json"]].concat());
        serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}{stderr}"))
    };
    let (plan, facts) = (left.path("plan.json"), left.path("b.json"));
    let refused = answer(&["recover", "plan", &left.server("c"), "--output", &plan]);
    assert_form("recover-plan", &refused);
    assert_eq!(refused["status"], "refused");
    assert_form(
        "recover-collect",
        &answer(&["recover", "collect", &left.server("b"), "--output", &facts]),
    );
    left.plan(&[left.server("a"), left.server("b"), left.server("c")]);
    let apply = [
        "recover",
        "apply",
        &plan,
        "--state-dir",
        left.state.to_str().unwrap(),
    ];
    assert_form("recover-apply", &answer(&apply));
    assert_form("recover-apply", &answer(&apply));
}

#[test]
fn another_plan_is_never_written_over() {
    let left = Left::new();
    left.plan(&[left.server("a"), left.server("b")]);
    left.plan(&[left.server("b"), left.server("a")]);
    let plan = left.path("plan.json");
    let before = fs::read(&plan).unwrap();
    let (code, _, stderr) = run(&[
        "recover",
        "plan",
        &left.server("a"),
        &left.server("c"),
        "--output",
        &plan,
    ]);
    assert!(code == 1 && stderr.contains(&plan), "{stderr}");
    assert_eq!(fs::read(&plan).unwrap(), before);
}

#[test]
fn a_server_that_ran_again_is_told_to_plan_anew() {
    let left = Left::new();
    left.plan(&[left.server("a"), left.server("b")]);
    put(
        &left.state.join("b").join(STABLE_FILE),
        CONF_BUCKET,
        CURRENT_TERM.as_bytes(),
        &1006_u64.to_be_bytes(),
    );
    let before = tree(&left.state);
    let (plan, state) = (left.path("plan.json"), left.state.to_str().unwrap());
    let (code, _, stderr) = run(&[
        "recover",
        "apply",
        &plan,
        "--state-dir",
        state,
        "--only",
        "b",
    ]);
    assert!(
        code == 1 && stderr.contains("op-conductor-init recover plan "),
        "{stderr}"
    );
    assert_eq!(tree(&left.state), before);
    let (code, stdout, _) = run(&["verify", "--state-dir", state, "--expect", &plan]);
    assert!(code == 1 && stdout.contains("RECOVER-009"), "{stdout}");
}

#[test]
fn who_lacks_the_planned_state_is_told_to_apply_the_plan() {
    let left = Left::new();
    let (plan, state) = (left.path("plan.json"), left.state.to_str().unwrap());
    let (code, _, stderr) = run(&["recover", "plan", state, "--remove", "b", "--output", &plan]);
    assert_eq!(code, 0, "{stderr}");
    assert_eq!(
        run(&[
            "recover",
            "apply",
            &plan,
            "--state-dir",
            state,
            "--only",
            "a"
        ])
        .0,
        0
    );
    let (code, stdout, _) = left.run(&[
        "verify",
        "--state-dir",
        state,
        "--expect",
        &plan,
        "--format",
        "json",
    ]);
    assert_eq!(code, 1);
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let steps = report["what_to_do"]["steps"].as_array().unwrap();
    let commands: Vec<&str> = steps
        .iter()
        .filter_map(|step| step["command"].as_str())
        .collect();
    assert_eq!(
        commands,
        [
            "op-conductor-init recover apply DIR/plan.json --state-dir DIR/state --only c",
            "mv DIR/state/b DIR/state/.b-old"
        ]
    );
}

#[test]
fn collected_facts_and_backups_are_inputs_too() {
    let left = Left::new();
    let facts = left.path("b.json");
    let (code, stdout, stderr) =
        left.run(&["recover", "collect", &left.server("b"), "--output", &facts]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let backups = left.path("backups");
    run(&[
        "backup",
        "--state-dir",
        &left.server("c"),
        "--backup-dir",
        &backups,
        "--archive",
    ]);
    let backup = fs::read_dir(&backups)
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let text = fs::read_to_string(&facts).unwrap();
    let utf16 = |bytes: fn(u16) -> [u8; 2]| {
        format!("\u{feff}{text}")
            .encode_utf16()
            .flat_map(bytes)
            .collect()
    };
    for saved in [
        format!("\u{feff}{text}").into_bytes(),
        utf16(u16::to_le_bytes),
        utf16(u16::to_be_bytes),
    ] {
        let by_editor = left.path("saved.json");
        fs::write(&by_editor, saved).unwrap();
        assert_eq!(
            left.plan(&[left.server("a"), by_editor])["inputs"][1]["origin"],
            "collected"
        );
        fs::remove_file(left.path("plan.json")).unwrap();
    }
    let plan = left.plan(&[left.server("a"), facts, backup.to_str().unwrap().to_owned()]);
    let origins: Vec<_> = plan["inputs"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["origin"].as_str().unwrap())
        .collect();
    assert_eq!(origins, ["directory", "collected", "backup"]);
    assert_eq!(plan["coverage"]["counted"], json!(["a", "b"]));
    assert_eq!(plan["head"]["number"], 101);
}

#[test]
fn what_is_no_input_is_named() {
    let left = Left::new();
    let file = left.path("file");
    fs::write(&file, "hello").unwrap();
    let (code, _, stderr) = left.run(&["recover", "plan", &file]);
    assert!(code == 2 && stderr.contains("DIR/file"), "{stderr}");
    let empty = left.path("empty");
    fs::create_dir(&empty).unwrap();
    let (code, _, stderr) = left.run(&["recover", "plan", &empty]);
    assert!(code == 2 && stderr.contains("DIR/empty"), "{stderr}");
    fs::create_dir(left.dir.path().join("empty/raft-backup-20260101-000000")).unwrap();
    let (_, _, stderr) = left.run(&["recover", "plan", &empty]);
    assert!(
        stderr.contains("DIR/empty") && stderr.contains("raft-backup-20260101-000000"),
        "{stderr}"
    );
    let (code, _, stderr) = left.run(&["recover", "apply", &file, "--state-dir", "."]);
    assert!(code == 2 && stderr.contains("DIR/file"), "{stderr}");
}

#[test]
fn a_server_that_runs_and_a_damaged_base_have_guards_of_their_own() {
    let left = Left::new();
    let servers = ["a", "b"].map(|id| left.server(id));
    let refused = || {
        let (code, answer) = run_json(&["recover", "plan", &servers[0], &servers[1]]);
        assert_eq!(code, 1, "{answer}");
        answer["refused_by"].clone()
    };
    let running = lock(&[StateDir::new(&servers[0])], Duration::ZERO).unwrap();
    // Nor does it count as a witness.
    assert_eq!(
        refused(),
        json!(["RECOVER-001", "RECOVER-002", "RECOVER-008"])
    );
    drop(running);
    let mut block = Envelope::decode(BLOCK_100)
        .unwrap()
        .child()
        .unwrap()
        .child()
        .unwrap()
        .encode();
    // The root of its state, behind the parent beacon block's root, the parent's hash and the fee's recipient.
    block[32 + 32 + 20] ^= 1;
    servers.iter().for_each(|server| {
        append(
            &Path::new(server).join(LOG_FILE),
            6,
            1005,
            LogType::Command,
            Some(&block),
        )
    });
    assert_eq!(refused(), json!(["RECOVER-005"]));
}

#[test]
fn a_file_of_a_later_version_is_refused_with_the_release_that_reads_it() {
    let left = Left::new();
    let (facts, plan) = (left.path("b.json"), left.path("plan.json"));
    left.run(&["recover", "collect", &left.server("b"), "--output", &facts]);
    left.plan(&[left.server("a"), facts.clone()]);
    for file in [&facts, &plan] {
        let text = fs::read_to_string(file).unwrap();
        fs::write(
            file,
            text.replace("\"format_version\": 1", "\"format_version\": 2"),
        )
        .unwrap();
    }
    let newer = env!("CARGO_PKG_VERSION");
    for args in [
        ["recover", "plan", &facts, "--quiet"],
        ["recover", "apply", &plan, "--state-dir=."],
    ] {
        let (code, _, stderr) = left.run(&args);
        assert!(
            code == 2 && stderr.contains("version 2") && stderr.contains(newer),
            "{args:?}: {stderr}"
        );
    }
}

#[test]
fn members_leader_and_head_are_changed_by_flags() {
    let left = Left::new();
    let state = left.state.to_str().unwrap();
    let head = left.path("head.ssz");
    fs::write(&head, BLOCK_100).unwrap();
    let flags = [
        "--set",
        "a=new:1",
        "--remove",
        "b",
        "--add",
        "d=d:1",
        "--nonvoters",
        "c",
        "--initial-leader",
        "d",
    ];
    let (code, stdout, stderr) = left.run(
        &[
            &[
                "recover",
                "plan",
                state,
                "--unsafe-head",
                &head,
                "--allow",
                "RECOVER-003",
            ],
            &flags[..],
        ]
        .concat(),
    );
    assert_eq!(code, 0, "{stderr}");
    insta::assert_snapshot!(stdout);
}

#[test]
fn a_cluster_that_never_ran_is_to_be_generated_again() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    let head = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");
    let (code, stdout, stderr) = run(&[
        "recover",
        "plan",
        state.join("a").to_str().unwrap(),
        "--unsafe-head",
        head,
    ]);
    assert_eq!(code, 1, "{stderr}");
    assert!(
        stdout.contains("RECOVER-001") && stdout.contains("`generate`"),
        "{stdout}"
    );
}

/// The call is killed at any moment: each server is as it was, or as planned, and the next call finishes it for all.
#[test]
fn an_apply_that_is_killed_leaves_old_or_new_and_the_next_one_finishes() {
    let left = Left::new();
    left.plan(&[left.server("a"), left.server("b"), left.server("c")]);
    let (plan, state, before) = (
        left.path("plan.json"),
        left.state.to_str().unwrap(),
        left.path("before"),
    );
    fs::rename(state, &before).unwrap();
    let mut interrupted = 0;
    for step in 0..25 {
        assert!(
            std::process::Command::new("cp")
                .args(["-a", &before, state])
                .status()
                .unwrap()
                .success()
        );
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
        command
            .args(["recover", "apply", &plan, "--state-dir", state])
            .env_clear();
        let mut child = command.stdout(std::process::Stdio::null()).spawn().unwrap();
        std::thread::sleep(std::time::Duration::from_millis(step * 4));
        let _ = child.kill();
        interrupted += usize::from(!child.wait().unwrap().success());
        let (code, _, stderr) = run(&["recover", "apply", &plan, "--state-dir", state]);
        assert_eq!(code, 0, "after {step}: {stderr}");
        let (code, stdout, _) = run(&["verify", "--state-dir", state, "--expect", &plan]);
        assert_eq!(code, 0, "after {step}: {stdout}");
        fs::remove_dir_all(state).unwrap();
    }
    assert!(interrupted > 0, "some calls were killed in time");
}
