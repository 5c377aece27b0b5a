//! The command `gate`, as a CI job and a person with Ctrl-C use it.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use crate::common::{nothing_left, strict_schema};
use quick_junit::{NonSuccessKind, Report, TestCaseStatus};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

/// A run of the built command, and the containers that it may leave.
struct Run {
    child: Child,
    temp: TempDir,
}

impl Run {
    fn start(args: &[&str]) -> Run {
        Run::start_with(args, &[])
    }

    fn start_with(args: &[&str], variables: &[(&str, &str)]) -> Run {
        let temp = tempfile::tempdir().unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
        command
            .arg("gate")
            .args(args)
            .env("TMPDIR", temp.path())
            .envs(variables.iter().copied());
        let child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        Run { child, temp }
    }

    /// Waits for its end; whatever it was, nothing is left.
    fn end(self) -> Output {
        let name = format!("oci{}-", self.child.id());
        let output = self.child.wait_with_output().unwrap();
        nothing_left(&name);
        let left: Vec<_> = std::fs::read_dir(self.temp.path())
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect();
        assert!(
            left.is_empty(),
            "{left:?} is left in the temporary directory"
        );
        output
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// The answer for programs, after it is compared with its schema.
fn json(output: &Output) -> Value {
    let answer = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {output:?}"));
    let schema = strict_schema("gate");
    let errors: Vec<String> = jsonschema::validator_for(&schema)
        .unwrap()
        .iter_errors(&answer)
        .map(|error| error.to_string())
        .collect();
    assert_eq!(errors, [""; 0], "{answer:#}");
    answer
}

fn verdict(report: &Value) -> &str {
    report["verdict"].as_str().unwrap()
}

/// Outcomes of a target's checks, by name.
fn outcomes(target: &Value) -> Vec<(String, String)> {
    let word = |value: &Value| value.as_str().unwrap().to_owned();
    target["checks"]
        .as_array()
        .unwrap()
        .iter()
        .map(|check| (word(&check["name"]), word(&check["outcome"])))
        .collect()
}

fn generate(directory: &Path, nodes: &str, more: &[&str]) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
    let ids = if nodes.contains(',') { "a,b,c" } else { "b" };
    command.args([
        "generate",
        "--server-ids",
        ids,
        "--initial-leader",
        "b",
        "--nodes",
        nodes,
    ]);
    let output = command
        .args(["--output-dir", directory.to_str().unwrap()])
        .args(more)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// A block of tests/vectors/payload.
fn vector(name: &str) -> String {
    format!(
        "{}/tests/vectors/payload/{name}.ssz",
        env!("CARGO_MANIFEST_DIR")
    )
}

#[test]
fn help_explains_what_is_looked_at() {
    let output = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"))
        .args(["gate", "--help"])
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(0));
    insta::assert_snapshot!(text(&output.stdout));
}

#[test]
fn a_sample_cluster_is_accepted_and_junit_says_so() {
    let directory = tempfile::tempdir().unwrap();
    let junit = directory.path().join("gate.xml");
    let target = "v0.7.3,raft:1.8.0";
    let run = Run::start(&[
        "--target",
        target,
        "--parallel",
        "2",
        "--junit",
        junit.to_str().unwrap(),
        "--format",
        "json",
    ]);
    let output = run.end();
    let found = json(&output);
    assert_eq!(output.status.code(), Some(0), "{found:#}");
    assert_eq!(
        found["verdict"],
        "v0.7.3 and raft:1.8.0 accept the sample cluster"
    );
    assert_eq!(found["state"], "the sample cluster");
    let all = [
        "state",
        "boot",
        "first-leader",
        "members",
        "health",
        "sequencing",
        "next-block",
        "restart",
        "state-left",
    ];
    let passed = |name: &&str| ((*name).to_owned(), "passed".to_owned());
    assert_eq!(
        outcomes(&found["targets"][0]),
        all.iter().map(passed).collect::<Vec<_>>()
    );
    let without = all
        .iter()
        .filter(|name| !["health", "sequencing"].contains(name))
        .map(passed)
        .collect::<Vec<_>>();
    assert_eq!(outcomes(&found["targets"][1]), without);
    let report = Report::deserialize_from_str(&std::fs::read_to_string(&junit).unwrap()).unwrap();
    assert_eq!(
        (
            report.tests,
            report.failures,
            report.errors,
            report.test_suites.len()
        ),
        (16, 0, 0, 2)
    );
}

/// No daemon answers here.
const NO_DOCKER: [(&str, &str); 1] = [("DOCKER_HOST", "unix:///nonexistent.sock")];

#[test]
fn what_no_release_could_run_is_refused_before_anything_is_booted() {
    let directory = tempfile::tempdir().unwrap();
    generate(directory.path(), "a:1000,b:1000,c:1000", &[]);
    let junit = directory.path().join("gate.xml");
    let (state, file) = (directory.path().to_str().unwrap(), junit.to_str().unwrap());
    let refused = |reason: &str| {
        // Without Docker: nothing asks for it.
        let output = Run::start_with(&["--state-dir", state, "--junit", file], &NO_DOCKER).end();
        let said = text(&output.stderr);
        assert_eq!(
            (output.status.code(), text(&output.stdout)),
            (Some(1), String::new()),
            "{said}"
        );
        assert!(said.contains(reason) && said.contains("\nhint: "), "{said}");
        let report =
            Report::deserialize_from_str(&std::fs::read_to_string(&junit).unwrap()).unwrap();
        let case = &report.test_suites[0].test_cases[0];
        assert!(
            matches!(
                case.status,
                TestCaseStatus::NonSuccess {
                    kind: NonSuccessKind::Failure,
                    ..
                }
            ),
            "{case:?}"
        );
    };
    std::fs::remove_dir_all(directory.path().join("a")).unwrap();
    std::fs::remove_dir_all(directory.path().join("c")).unwrap();
    refused("found state for 1 of 3 voters (2 required)");
}

#[test]
fn a_report_that_cannot_be_written_does_not_cost_the_verdict() {
    let output = Run::start(&["--target", "raft:1.7.3", "--html", "/nonexistent/gate.html"]).end();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let stderr = text(&output.stderr);
    assert!(
        stderr.contains("warning: --html") && stderr.contains("/nonexistent/gate.html"),
        "{output:?}"
    );
    assert!(text(&output.stdout).starts_with("OK: raft:1.7.3 accepts the sample cluster\n"));
}

#[test]
fn a_directory_of_backups_is_booted_with_the_newest() {
    let directory = tempfile::tempdir().unwrap();
    let (state, backups) = (
        directory.path().join("state"),
        directory.path().join("backups"),
    );
    generate(
        &state,
        "a:1000,b:1000,c:1000",
        &["--unsafe-head", &vector("v3")],
    );
    let mut command = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
    let made = command
        .arg("backup")
        .arg("--state-dir")
        .arg(&state)
        .arg("--backup-dir")
        .arg(&backups)
        .output()
        .unwrap();
    assert!(made.status.success(), "{made:?}");
    let backup = std::fs::read_dir(&backups)
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    for path in [&backups, &backup] {
        let args = [
            "--state-dir",
            path.to_str().unwrap(),
            "--target",
            "raft:1.7.3",
            "--format",
            "json",
        ];
        let found = json(&Run::start_with(&args, &NO_DOCKER).end());
        assert_eq!(found["servers"].as_array().unwrap().len(), 3, "{found:#}");
        assert_eq!(found["unsafe_head"]["number"], 100);
    }
}

#[test]
fn a_backup_of_one_server_is_refused_by_its_name() {
    let directory = tempfile::tempdir().unwrap();
    let (state, backups) = (
        directory.path().join("state"),
        directory.path().join("backups"),
    );
    generate(
        &state,
        "a:1000,b:1000,c:1000",
        &["--unsafe-head", &vector("v3")],
    );
    let mut command = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
    command
        .args(["backup", "--archive", "--state-dir"])
        .arg(state.join("a"))
        .arg("--backup-dir")
        .arg(&backups);
    assert!(command.output().unwrap().status.success());
    let output = Run::start_with(&["--state-dir", backups.to_str().unwrap()], &NO_DOCKER).end();
    let (said, name) = (
        text(&output.stderr),
        format!("--state-dir: {}/raft-backup-", backups.display()),
    );
    assert!(
        said.contains(&name) && said.contains("-a.tar.zst: found state for 1 of 3 voters"),
        "{said}"
    );
}

#[test]
fn the_next_command_has_the_flags_of_variables_and_any_path() {
    use std::os::unix::ffi::OsStringExt;
    let directory = tempfile::tempdir().unwrap();
    let state = directory
        .path()
        .join(std::ffi::OsString::from_vec(b"st\xffate".to_vec()));
    let made = directory.path().join("made");
    generate(
        &made,
        "a:1000,b:1000,c:1000",
        &["--unsafe-head", &vector("v3")],
    );
    std::fs::rename(made, &state).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
    command
        .args(["gate", "--target", "v0.9.6"])
        .env("OP_CONDUCTOR_INIT_STATE_DIR", &state)
        .envs(NO_DOCKER);
    let output = command
        .env("OP_CONDUCTOR_INIT_GATE_STACK", "real")
        .output()
        .unwrap();
    let shown = text(&output.stdout);
    let next = shown.lines().last().unwrap();
    assert!(
        next.contains("st\\377ate' --stack real --target us-docker"),
        "{output:?}"
    );
}

#[test]
fn without_arguments_the_state_that_is_here_is_taken() {
    let directory = tempfile::tempdir().unwrap();
    generate(
        &directory.path().join("raft-state"),
        "a:1000,b:1000,c:1000",
        &["--unsafe-head", &vector("v3")],
    );
    let state = |args: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
        command
            .current_dir(directory.path())
            .args(["gate", "--format", "json"])
            .args(args)
            .envs(NO_DOCKER);
        let found = json(&command.output().unwrap());
        (
            found["state_dir"].clone(),
            found["state"].as_str().unwrap().to_owned(),
        )
    };
    assert_eq!(state(&[]), ("raft-state".into(), "raft-state".to_owned()));
    assert_eq!(
        state(&["--sample"]),
        (Value::Null, "the sample cluster".to_owned())
    );
}

#[test]
fn addresses_of_another_machine_are_changed_in_the_copy_alone() {
    let directory = tempfile::tempdir().unwrap();
    generate(
        directory.path(),
        "192.0.2.7:50050,192.0.2.8:50051,c.example.:50052",
        &[],
    );
    let log = directory.path().join("b/raft-log.db");
    let before = std::fs::read(&log).unwrap();
    let args = [
        "--state-dir",
        directory.path().to_str().unwrap(),
        "--target",
        "raft:1.7.3",
        "--format",
        "json",
    ];
    let output = Run::start(&args).end();
    let found = json(&output);
    assert_eq!(output.status.code(), Some(0), "{found:#}");
    let moved: Vec<&str> = found["moved"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["from"].as_str().unwrap())
        .collect();
    assert_eq!(moved, ["192.0.2.7:50050", "192.0.2.8:50051"]);
    assert_eq!(found["first_leaders"], serde_json::json!(["b"]));
    assert_eq!(std::fs::read(&log).unwrap(), before);
}

#[test]
fn a_signal_in_the_middle_leaves_nothing() {
    let moments = [
        (Signal::INT, 130, 3000),
        (Signal::TERM, 143, 1500),
        (Signal::TERM, 143, 300),
    ];
    for (signal, code, after) in moments {
        let run = Run::start(&["--target", "op-conductor:v0.9.4"]);
        std::thread::sleep(Duration::from_millis(after));
        kill_process(Pid::from_child(&run.child), signal).unwrap();
        let output = run.end();
        let said = text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{said}");
        assert!(said.contains("interrupted by"), "{said}");
    }
}

/// A follower's death stops no election and no block.
#[test]
fn a_server_that_ends_on_its_own_is_not_accepted() {
    let mut run = Run::start(&["--target", "v0.9.4"]);
    let (mut said, stderr) = (String::new(), run.child.stderr.take().unwrap());
    let mut lines = BufReader::new(stderr).lines().map(Result::unwrap);
    while !said.contains("first-leader: passed") {
        said += &lines.next().expect("it gets that far");
    }
    // It waits, however long Docker takes.
    let gate = Pid::from_child(&run.child);
    kill_process(gate, Signal::STOP).unwrap();
    let name = format!("name=oci{}-", run.child.id());
    let listed = Command::new("docker")
        .args(["ps", "--filter", &name, "--format", "{{.Names}}"])
        .output()
        .unwrap();
    let listed = text(&listed.stdout);
    let last = listed
        .lines()
        .filter(|name| name.contains("-node-"))
        .max()
        .unwrap();
    assert!(
        Command::new("docker")
            .args(["kill", last])
            .output()
            .unwrap()
            .status
            .success()
    );
    kill_process(gate, Signal::CONT).unwrap();
    // The pipe must not fill up.
    let rest = std::thread::spawn(move || lines.count());
    let output = run.end();
    rest.join().unwrap();
    let shown = text(&output.stdout);
    assert!(
        output.status.code() == Some(1) && shown.contains("exited with code 137"),
        "{last}: {shown}"
    );
}

/// Here it is taken for good, by op-conductor's own RPC.
#[test]
fn a_port_that_is_taken_costs_a_second_start_and_is_no_refusal() {
    let directory = tempfile::tempdir().unwrap();
    generate(directory.path(), "b:8545", &[]);
    let output = Run::start(&[
        "--state-dir",
        directory.path().to_str().unwrap(),
        "--format",
        "json",
    ])
    .end();
    let target = &json(&output)["targets"][0];
    let starts = target["timeline"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|moment| moment["event"] == "started")
        .count();
    assert_eq!((output.status.code(), starts), (Some(2), 2), "{target:#}");
    assert!(
        target["reason"]
            .as_str()
            .unwrap()
            .contains("address already in use"),
        "{target:#}"
    );
}

#[test]
fn what_is_kept_is_named() {
    let run = Run::start(&["--target", "raft:1.7.3", "--keep", "--format", "json"]);
    let output = run.child.wait_with_output().unwrap();
    let found = json(&output);
    let kept = found["targets"][0]["kept"].as_str().unwrap();
    let label = format!("label=op-conductor-init.cluster={kept}");
    let containers = Command::new("docker")
        .args(["ps", "-aq", "--filter", &label])
        .output()
        .unwrap();
    let containers = text(&containers.stdout);
    assert_eq!(containers.lines().count(), 3, "{found:#}");
    assert!(
        Command::new("docker")
            .args(["rm", "-f"])
            .args(containers.lines())
            .output()
            .unwrap()
            .status
            .success()
    );
    assert!(
        Command::new("docker")
            .args(["network", "rm", kept])
            .output()
            .unwrap()
            .status
            .success()
    );
    nothing_left(kept);
}

#[test]
fn without_docker_all_answers_say_so_and_the_status_is_2() {
    let directory = tempfile::tempdir().unwrap();
    let (junit, page) = (
        directory.path().join("gate.xml"),
        directory.path().join("gate.html"),
    );
    let files = [
        "--junit",
        junit.to_str().unwrap(),
        "--html",
        page.to_str().unwrap(),
    ];
    let output = Run::start_with(&[&["--format", "json"][..], &files].concat(), &NO_DOCKER).end();
    assert!(
        output.status.code() == Some(2) && !text(&output.stderr).contains("Docker"),
        "{output:?}"
    );
    let found = json(&output);
    let verdict = found["verdict"].as_str().unwrap();
    assert!(
        verdict.starts_with(
            "v0.9.4 could not be tested on the sample cluster: cannot connect to Docker"
        ),
        "{verdict}"
    );
    assert_eq!(found["targets"][0]["target"], "op-conductor:v0.9.4");
    let first = &found["targets"][0]["checks"][1];
    assert!(
        first["detail"]
            .as_str()
            .unwrap()
            .starts_with("cannot connect to Docker"),
        "{first}"
    );
    let report = Report::deserialize_from_str(&std::fs::read_to_string(&junit).unwrap()).unwrap();
    assert_eq!((report.tests, report.errors, report.failures), (9, 1, 0));
    assert!(
        std::fs::read_to_string(&page)
            .unwrap()
            .contains("cannot connect to Docker")
    );

    let quiet = Run::start_with(&["--quiet"], &NO_DOCKER).end();
    assert!(
        quiet.stdout.is_empty()
            && text(&quiet.stderr).starts_with("error: op-conductor:v0.9.4: cannot connect")
    );
    let shown = text(&Run::start_with(&[], &NO_DOCKER).end().stdout);
    assert_eq!(
        shown.matches("cannot connect to Docker").count(),
        1,
        "{shown}"
    );

    let empty = Run::start_with(&["--quiet"], &[("DOCKER_HOST", "")]).end();
    assert!(
        text(&empty.stderr).contains("DOCKER_HOST is empty; unset it"),
        "{}",
        text(&empty.stderr)
    );
}

#[test]
fn what_cannot_be_booted_is_named_and_the_status_is_2() {
    let image = crate::common::image_of_the_oracle();
    let output = Run::start(&["--image", &image, "--target", "v0.9.0", "--format", "json"]).end();
    let found = json(&output);
    assert_eq!(output.status.code(), Some(2), "{found:#}");
    let reason = |number: usize| found["targets"][number]["reason"].as_str().unwrap();
    assert!(
        reason(0).contains("v0.9.0 cannot be built") && reason(0).contains("release, v0.9.3"),
        "{}",
        reason(0)
    );
    let next = found["next"][0].as_str().unwrap();
    assert!(
        next.starts_with("op-conductor-init gate --target us-docker") && next.ends_with(":v0.9.0"),
        "{next}"
    );
    assert!(reason(1).contains("is not op-conductor"), "{}", reason(1));

    let no_directory = Run::start(&["--state-dir", "/nonexistent"]).end();
    assert_eq!(no_directory.status.code(), Some(2));
    let error = text(&no_directory.stderr);
    assert!(
        error.contains("--state-dir") && error.contains("/nonexistent"),
        "{error}"
    );
}

#[test]
fn a_cluster_is_upgraded_server_by_server_and_goes_back() {
    let output = Run::start(&[
        "--upgrade",
        "v0.7.3..v0.9.4,raft:1.7.3..raft:1.8.0",
        "--format",
        "json",
    ])
    .end();
    let found = json(&output);
    assert_eq!(output.status.code(), Some(0), "{found:#}");
    let steps = [
        "snapshot",
        "upgrade-1",
        "upgrade-2",
        "upgrade-3",
        "own-log",
        "restart",
        "new-health",
        "new-snapshot",
    ];
    let back = [
        "rollback-1",
        "rollback-2",
        "rollback-3",
        "rollback-log",
        "state-left",
    ];
    assert_eq!(
        verdict(&found)
            .matches("passed, including the rollback")
            .count(),
        2,
        "{found:#}"
    );
    let all = [
        &[
            "state",
            "boot",
            "first-leader",
            "members",
            "health",
            "sequencing",
            "next-block",
        ][..],
        &steps,
        &back,
    ]
    .concat();
    let passed = |name: &&str| ((*name).to_owned(), "passed".to_owned());
    assert_eq!(
        outcomes(&found["targets"][0]),
        all.iter().map(passed).collect::<Vec<_>>()
    );
    let raft = outcomes(&found["targets"][1]);
    assert_eq!(
        raft.len(),
        all.len() - 5,
        "without health, sequencing and snapshots: {raft:?}"
    );
    let detail = |number: usize| {
        found["targets"][0]["checks"][number]["detail"]
            .as_str()
            .unwrap()
    };
    assert!(
        detail(10).starts_with("leadership moved from sequencer-2 to"),
        "the leader is the last: {}",
        detail(10)
    );
    assert!(
        detail(17).starts_with("leadership moved from"),
        "and so on the way back: {}",
        detail(17)
    );
    let versions: Vec<&Value> = (0..2)
        .map(|number| &found["targets"][0]["images"][number]["version"])
        .collect();
    assert_eq!(versions, ["v0.7.3", "v0.9.4"]);
}

#[test]
fn raft_alone_has_no_real_stack() {
    let output = Run::start(&["--target", "raft:1.7.3", "--stack", "real"]).end();
    assert_eq!(output.status.code(), Some(2));
    assert!(
        text(&output.stderr).contains("--stack real: raft:1.7.3 is Raft alone"),
        "{output:?}"
    );
}

#[test]
fn the_page_shows_what_json_says() {
    let directory = tempfile::tempdir().unwrap();
    let page = directory.path().join("gate.html");
    let output = Run::start(&[
        "--target",
        "raft:1.7.3",
        "--format",
        "json",
        "--html",
        page.to_str().unwrap(),
    ])
    .end();
    let (found, page) = (json(&output), std::fs::read_to_string(&page).unwrap());
    let target = &found["targets"][0];
    let timeline = target["timeline"].as_array().unwrap();
    assert_eq!(page.matches("<li>").count(), timeline.len());
    let count = |event: &str| {
        timeline
            .iter()
            .filter(|moment| moment["event"] == event)
            .count()
    };
    assert_eq!(
        page.matches("<rect class=\"leader\"").count(),
        count("leader")
    );
    assert_eq!(page.matches("\u{25b6}<title>").count(), count("started"));
    assert_eq!(page.matches("\u{25c6}<title>").count(), count("committed"));
    for check in target["checks"].as_array().unwrap() {
        assert!(page.contains(check["detail"].as_str().unwrap()), "{check}");
    }
    for foreign in ["<script", "http://", "https://", "src=", "url("] {
        assert!(
            !page.contains(foreign),
            "the page is self-contained: {foreign}"
        );
    }
}

#[test]
fn any_image_of_op_conductor_is_booted_and_its_version_is_named() {
    use op_conductor_init::gate::Image;
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let image = runtime
        .block_on(Image::of(&"v0.9.4".parse().unwrap(), &|_| ()))
        .unwrap()
        .name;
    let output = Run::start(&["--image", &image, "--format", "json"]).end();
    let found = json(&output);
    assert_eq!(output.status.code(), Some(0), "{found:#}");
    assert_eq!(found["targets"][0]["images"][0]["version"], "v0.9.4");
}

/// Releases up to v0.9.3 end at a field that they don't know.
#[test]
fn a_field_or_a_flag_that_a_release_does_not_know_is_refused_and_no_address_is_used() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let rollup = include_str!("../../oracle/op-conductor/rollup.json");
    std::fs::write(
        path("rollup.json"),
        rollup.replacen('{', "{\"a_fork_of_next_year_time\": 7,", 1),
    )
    .unwrap();
    let env = "OP_CONDUCTOR_NODE_RPC=http://192.0.2.7:8545\nOP_CONDUCTOR_RAFT_TRAILING_LOGS=9\n";
    std::fs::write(path("env"), env).unwrap();
    let (rollup, env) = (path("rollup.json"), path("env"));
    let own = [
        "--rollup-config",
        &rollup,
        "--conductor-settings",
        &env,
        "--format",
        "json",
    ];
    let output = Run::start(&[&["--target", "v0.7.3,v0.9.4"][..], &own].concat()).end();
    let found = json(&output);
    assert_eq!(output.status.code(), Some(1), "{found:#}");
    let verdict = found["verdict"].as_str().unwrap();
    assert!(
        verdict.starts_with("v0.7.3 does not accept")
            && verdict.contains("a_fork_of_next_year_time"),
        "{verdict}"
    );
    assert!(
        verdict.ends_with("v0.9.4 accepts the sample cluster"),
        "{verdict}"
    );
    assert_eq!(
        found["targets"][1]["unused_settings"],
        serde_json::json!(["OP_CONDUCTOR_NODE_RPC"])
    );
    std::fs::write(&env, "--raft.trailing-logs=9 --flag.of.next-year=1").unwrap();
    let found = json(&Run::start(&[&["--target", "v0.9.4"][..], &own].concat()).end());
    assert!(
        found["verdict"]
            .as_str()
            .unwrap()
            .contains("has no flag --flag.of.next-year"),
        "{found:#}"
    );
}
