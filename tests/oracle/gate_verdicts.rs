//! Tests the verdict of `gate` on each kind of state, and that its exit status and all of its
//! reports agree with that verdict.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Mutex;

use op_conductor_init::report::Severity;
use op_conductor_init::verify::verify;
use rustix::fs::{FlockOperation, flock};
use tempfile::TempDir;

use self::Verdict::{Accepted, Inconclusive, Rejected};
use crate::common::bolt_corruption::{CORRUPTION_CASES, corrupt_sample_store, sample_store};
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{
    docker_and_go_variables, launcher, program, program_path, program_with_docker,
};
use crate::common::{assert_no_docker_leftovers, docker, env_number, oracle_image_name, temp_dir};

const ISTHMUS_BLOCK_PATH: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v4.ssz");

/// The result of `gate` for one state and one release.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Accepted,
    Rejected,
    Inconclusive,
}

impl Verdict {
    /// Classifies the verdict sentence that `gate` prints.
    fn from_sentence(sentence: &str) -> Verdict {
        let failures = [
            " fails the check ",
            " cannot read the blocks ",
            " has errors, ",
        ];
        if failures.iter().any(|words| sentence.contains(words)) {
            Rejected
        } else if sentence.contains(" accepts ") {
            Accepted
        } else {
            Inconclusive
        }
    }

    fn exit_code(self) -> i32 {
        match self {
            Accepted => 0,
            Rejected => 1,
            Inconclusive => 2,
        }
    }
}

/// A release that decodes Isthmus blocks, one that does not, and one that cannot be started.
const RELEASES: [&str; 3] = ["v0.9.4", "v0.1.0-rc.1", "v0.9.6"];

/// A kind of state, and the results that `gate` must report for it.
struct StateCase {
    /// The name of the state directory.
    name: &'static str,
    /// The verdict for each of [`RELEASES`].
    verdicts: [Verdict; 3],
    /// A part of the verdict sentence for the first release.
    reason: &'static str,
}

const STATE_CASES: [StateCase; 7] = [
    StateCase {
        name: "never-run",
        verdicts: [Accepted, Rejected, Inconclusive],
        reason: "v0.9.4 accepts never-run",
    },
    StateCase {
        name: "sound",
        verdicts: [Accepted, Rejected, Inconclusive],
        reason: "v0.9.4 accepts sound",
    },
    StateCase {
        name: "one-missing",
        verdicts: [Accepted, Rejected, Inconclusive],
        reason: "v0.9.4 accepts one-missing with 2 of 3 servers",
    },
    // Every release can read state that has no block.
    StateCase {
        name: "without-head",
        verdicts: [Accepted, Accepted, Inconclusive],
        reason: "v0.9.4 accepts without-head",
    },
    StateCase {
        name: "damaged",
        verdicts: [Rejected; 3],
        reason: "damaged has errors, so no release was tested: BOLT-001 (c/raft-log.db)",
    },
    StateCase {
        name: "swapped",
        verdicts: [Rejected; 3],
        reason: "swapped has errors, so no release was tested: CLUSTER-019 (a)",
    },
    StateCase {
        name: "locked",
        verdicts: [Inconclusive; 3],
        reason: "locked by another process",
    },
];

const THREE_SERVERS: [&str; 2] = ["--server-ids=a,b,c", "--nodes=a:50050,b:50050,c:50050"];
/// Used where a third server would only cost time. The state `never-run` covers failover on the
/// real stack.
const TWO_SERVERS: [&str; 2] = ["--server-ids=a,b", "--nodes=a:50050,b:50050"];

/// Generates state with the initial leader b. `unsafe_head` is the path of a block.
fn generate_state(output_dir: &Path, unsafe_head: Option<&str>, flags: &[&str]) {
    let mut command = program();
    command
        .args(["generate", "--initial-leader=b"])
        .args(flags)
        .arg("--output-dir")
        .arg(output_dir);
    if let Some(path) = unsafe_head {
        command.args(["--unsafe-head", path]);
    }
    command.capture().expect_exit(0);
}

/// Returns the names of the containers that `gate --keep` left on `network`.
fn kept_containers(network: &str) -> Vec<String> {
    let label = format!("label=op-conductor-init.cluster={network}");
    let names = docker(&["ps", "--all", "--filter", &label, "--format", "{{.Names}}"]);
    names.lines().map(str::to_owned).collect()
}

/// Removes the containers and the network that `gate --keep` left.
fn remove_kept_cluster(network: &str) {
    for container in kept_containers(network) {
        docker(&["rm", "--force", "--volumes", &container]);
    }
    docker(&["network", "rm", network]);
    assert_no_docker_leftovers(network);
}

/// Runs op-conductor on the state `name` in `work_dir`, and replaces that state with what the
/// servers wrote.
fn replace_with_used_state(work_dir: &Path, name: &str) {
    let report = program_with_docker()
        .current_dir(work_dir)
        .args(["gate", "--state-dir", name, "--keep", "--format", "json"])
        .arg("--checks=restart")
        .capture()
        .json();
    let network = report["targets"][0]["kept"]
        .as_str()
        .unwrap_or_else(|| panic!("{report:#}"));

    let state_dir = work_dir.join(name);
    fs::remove_dir_all(&state_dir).unwrap();
    fs::create_dir(&state_dir).unwrap();
    for container in kept_containers(network) {
        if container.contains("-node-") {
            docker(&[
                "cp",
                &format!("{container}:/data/."),
                state_dir.to_str().unwrap(),
            ]);
        }
    }
    remove_kept_cluster(network);
}

/// Creates a directory with the states of [`STATE_CASES`]. The returned file holds the lock on the
/// state `locked`.
fn create_states() -> (TempDir, File) {
    let dir = temp_dir();
    let root = dir.path();
    for StateCase { name, .. } in STATE_CASES {
        let unsafe_head = (name != "without-head").then_some(ISTHMUS_BLOCK_PATH);
        let servers = if name == "sound" || name == "without-head" {
            TWO_SERVERS
        } else {
            THREE_SERVERS
        };
        generate_state(&root.join(name), unsafe_head, &servers);
    }

    replace_with_used_state(root, "sound");
    fs::remove_dir_all(root.join("one-missing/c")).unwrap();
    File::create(root.join("damaged/c/raft-log.db")).unwrap();

    // Swap the directories of a and c.
    let swapped = root.join("swapped");
    for (from, to) in [("a", "x"), ("c", "a"), ("x", "c")] {
        fs::rename(swapped.join(from), swapped.join(to)).unwrap();
    }

    let locked_log = File::options()
        .write(true)
        .open(root.join("locked/a/raft-log.db"))
        .unwrap();
    flock(&locked_log, FlockOperation::LockExclusive).unwrap();
    (dir, locked_log)
}

/// Everything that one run of `gate --format github` produced. A missing file is an empty string.
struct GateReports {
    output: RunOutput,
    junit: String,
    html: String,
    github_output: String,
    github_summary: String,
}

impl GateReports {
    fn verdict_sentence(&self) -> &str {
        self.github_output
            .lines()
            .find_map(|line| line.strip_prefix("verdict="))
            .unwrap_or_default()
    }
}

fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

/// One invocation of `gate`, and its expected result.
struct GateCase {
    /// The name of the state directory.
    state: String,
    stack: &'static str,
    release: &'static str,
    verdict: Verdict,
    /// A part of the verdict sentence. It is checked only for the first of [`RELEASES`].
    reason: String,
}

impl GateCase {
    /// Returns a case for the first of [`RELEASES`] on the stub stack.
    fn on_stub_stack(state: String, verdict: Verdict, reason: String) -> GateCase {
        GateCase {
            state,
            stack: "stub",
            release: RELEASES[0],
            verdict,
            reason,
        }
    }

    fn name(&self) -> String {
        format!("{}-{}-{}", self.state, self.stack, self.release)
    }

    /// Returns the optional checks to run. Other tests run all of them with the stub.
    fn checks(&self) -> &'static str {
        if self.stack == "real" {
            "transfer,failover,restart,restored"
        } else {
            "restart"
        }
    }

    /// Runs `gate` in `work_dir`, and collects all of its reports.
    fn run(&self, work_dir: &Path) -> GateReports {
        let files = ["xml", "html", "output", "summary"]
            .map(|extension| format!("{}.{extension}", self.name()));
        let [junit_file, html_file, output_file, summary_file] = &files;
        let mut command = program_with_docker();
        if self.release == RELEASES[2] {
            // Without a daemon, no registry is asked for the release's image.
            command.env("DOCKER_HOST", "unix:///nonexistent");
        }
        let output = command
            .current_dir(work_dir)
            .args(["gate", "--state-dir", &self.state])
            .args(["--stack", self.stack])
            .args(["--target", self.release])
            .args(["--checks", self.checks()])
            .args(["--format", "github"])
            .args(["--junit", junit_file])
            .args(["--html", html_file])
            .env("GITHUB_OUTPUT", output_file)
            .env("GITHUB_STEP_SUMMARY", summary_file)
            .capture();

        let [junit, html, github_output, github_summary] =
            files.map(|file| fs::read_to_string(work_dir.join(file)).unwrap_or_default());
        GateReports {
            output,
            junit,
            html,
            github_output,
            github_summary,
        }
    }

    /// Returns the names of the properties of `reports` that disagree with the expected result.
    fn mismatches(&self, reports: &GateReports) -> Vec<&'static str> {
        let sentence = reports.verdict_sentence();
        let is_accepted = self.verdict == Accepted;
        let mut mismatches = Vec::new();

        if Verdict::from_sentence(sentence) != self.verdict {
            mismatches.push("verdict");
        }
        if reports.output.status.code() != Some(self.verdict.exit_code()) {
            mismatches.push("exit status");
        }
        if self.release.starts_with(RELEASES[0]) && !sentence.contains(&self.reason) {
            mismatches.push("reason");
        }

        // An accepting verdict must mention the checks that were skipped.
        if is_accepted && sentence.contains(" not tested)") != reports.junit.contains("<skipped") {
            mismatches.push("skipped checks");
        }
        let skips_failover = self.stack == "real" && self.state != "never-run";
        if is_accepted && sentence.contains("failover") != skips_failover {
            mismatches.push("failover");
        }

        if reports.junit.contains("<failure") != (self.verdict == Rejected) {
            mismatches.push("JUnit failure");
        }
        if reports.junit.contains("<error") != (self.verdict == Inconclusive) {
            mismatches.push("JUnit error");
        }
        let reason = sentence
            .split_once(": ")
            .map_or(sentence, |(_, reason)| reason);
        if !reports.html.contains(&escape_html(reason)) {
            mismatches.push("HTML report");
        }

        if reports.github_summary.is_empty() {
            mismatches.push("job summary");
        }
        let annotation = if is_accepted { "::notice" } else { "::error" };
        if !reports.output.stdout.starts_with(annotation) {
            mismatches.push("first annotation");
        }
        if reports.github_output.contains("failed=\n") != is_accepted {
            mismatches.push("list of failed targets");
        }
        mismatches
    }

    /// Runs the case, and returns a description of the mismatches if there are any.
    fn check(&self, work_dir: &Path) -> Result<(), String> {
        let reports = self.run(work_dir);
        let mismatches = self.mismatches(&reports);
        if mismatches.is_empty() {
            return Ok(());
        }
        Err(format!(
            "{}: {mismatches:?}: {}\n{}",
            self.name(),
            reports.verdict_sentence(),
            reports.output
        ))
    }
}

/// Asserts that all `cases` have their expected result.
///
/// Two threads run the cases that boot a cluster, starting with the slow real stack. A third thread
/// runs the other cases, which at most wait for a lock.
fn assert_cases_pass(work_dir: &Path, mut cases: Vec<GateCase>) {
    // The threads take cases from the end.
    cases.sort_by_key(|case| case.stack == "real");
    let (slow_cases, fast_cases): (Vec<_>, Vec<_>) =
        cases.into_iter().partition(|case| case.verdict == Accepted);
    let slow_queue = Mutex::new(slow_cases);
    let fast_queue = Mutex::new(fast_cases);
    let failures = Mutex::new(Vec::new());

    std::thread::scope(|scope| {
        for queue in [&slow_queue, &slow_queue, &fast_queue] {
            scope.spawn(|| {
                loop {
                    let Some(case) = queue.lock().unwrap().pop() else {
                        break;
                    };
                    if let Err(failure) = case.check(work_dir) {
                        failures.lock().unwrap().push(failure);
                    }
                }
            });
        }
    });

    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn verdict_exit_status_and_reports_agree_for_every_state() {
    let (dir, _lock) = create_states();
    let mut cases = Vec::new();
    for state in STATE_CASES {
        for (release, verdict) in RELEASES.into_iter().zip(state.verdicts) {
            // Building an old release takes minutes, and other tests already boot it.
            if verdict == Accepted && release != RELEASES[0] {
                continue;
            }
            for stack in ["stub", "real"] {
                cases.push(GateCase {
                    state: state.name.to_owned(),
                    stack,
                    release,
                    verdict,
                    reason: state.reason.to_owned(),
                });
            }
        }
    }
    assert_cases_pass(dir.path(), cases);
}

/// On a slow host, the first block of the test chain is older than op-node normally accepts. A clock
/// that is behind gives the genesis such an age.
#[test]
fn slow_start_of_the_real_stack_does_not_reject_a_release() {
    let dir = temp_dir();
    let state_dir = dir.path().join("state");
    generate_state(&state_dir, Some(ISTHMUS_BLOCK_PATH), &THREE_SERVERS);
    launcher("faketime")
        .envs(docker_and_go_variables())
        .args(["--exclude-monotonic", "-f", "-70"])
        .arg(program_path())
        .args(["gate", "--stack=real", "--checks=none", "--target=v0.9.4"])
        .arg(&state_dir)
        .capture()
        .expect_exit(0);
}

/// Generates three servers in `state_dir`, and replaces the stable stores of the first ones with
/// `stable_stores`. Returns the id of the first error that `verify` then reports.
fn generate_with_stable_stores(
    state_dir: &Path,
    stable_stores: &[Vec<u8>],
) -> Option<&'static str> {
    // The term must match the one in the replacement stores.
    let flags = [THREE_SERVERS, ["--election=open", "--initial-term=4"]].concat();
    generate_state(state_dir, Some(ISTHMUS_BLOCK_PATH), &flags);
    for (id, bytes) in ["a", "b", "c"].iter().zip(stable_stores) {
        fs::write(state_dir.join(id).join("raft-stable.db"), bytes).unwrap();
    }

    let report = verify(state_dir, None, &()).unwrap();
    report
        .findings
        .iter()
        .find(|finding| finding.severity == Severity::Error)
        .map(|finding| finding.id)
}

/// Returns one corrupted stable store for each finding id or, with `ALL_DAMAGE=1`, for every known
/// corruption.
fn corrupted_stable_stores() -> Vec<Vec<u8>> {
    let mut covered_ids = BTreeSet::new();
    let mut stores = Vec::new();
    for (_, finding_ids, corrupt) in CORRUPTION_CASES {
        let is_new_finding = covered_ids.insert(finding_ids[0]);
        if is_new_finding || env_number("ALL_DAMAGE", 0) == 1 {
            stores.push(corrupt_sample_store(*corrupt).0);
        }
    }
    stores
}

#[test]
fn corruption_is_rejected_unless_op_conductor_tolerates_it() {
    let dir = temp_dir();
    assert_eq!(
        generate_with_stable_stores(&dir.path().join("undamaged"), &[sample_store()]),
        None
    );

    // If `verify` reports an error, `gate` must reject the state and name that error.
    let mut cases = Vec::new();
    let mut harmless_stores = Vec::new();
    for (position, bytes) in corrupted_stable_stores().into_iter().enumerate() {
        let state = format!("damage-{position}");
        match generate_with_stable_stores(&dir.path().join(&state), std::slice::from_ref(&bytes)) {
            Some(id) => {
                let reason = format!("no release was tested: {id}");
                cases.push(GateCase::on_stub_stack(state, Rejected, reason));
            }
            None => harmless_stores.push(bytes),
        }
    }
    assert!(
        cases.len() > 10 && !harmless_stores.is_empty(),
        "{} are rejected",
        cases.len()
    );

    // op-conductor must run on all other stores. Each cluster tests three of them.
    for (position, stores) in harmless_stores.chunks(3).enumerate() {
        let state = format!("harmless-{position}");
        assert_eq!(
            generate_with_stable_stores(&dir.path().join(&state), stores),
            None
        );
        cases.push(GateCase::on_stub_stack(
            state,
            Accepted,
            "v0.9.4 accepts".to_owned(),
        ));
    }

    assert_cases_pass(dir.path(), cases);
}

/// Waits until the `gate` process `pid` has created its Docker network, and returns the network's
/// name.
fn wait_for_network(pid: u32) -> String {
    let filter = format!("name=oci{pid}-");
    loop {
        let networks = docker(&[
            "network",
            "ls",
            "--filter",
            &filter,
            "--format",
            "{{.Name}}",
        ]);
        if let Some(network) = networks.lines().next() {
            return network.to_owned();
        }
    }
}

/// Starts a Raft server from `image` that is reachable as `host_name` on `network`, and returns its
/// container id.
fn start_listener(image: &str, network: &str, host_name: &str) -> String {
    let label = format!("op-conductor-init.cluster={network}");
    let run_args = [
        "run",
        "--detach",
        "--label",
        &label,
        "--network",
        network,
        "--network-alias",
        host_name,
        "--tmpfs",
        "/data/x",
        image,
    ];
    let node_args = [
        "node",
        "--id",
        "x",
        "--dir",
        "/data",
        "--bind",
        "0.0.0.0:50050",
        "--advertise",
        "127.0.0.1:1",
        "--http",
        "0.0.0.0:8545",
    ];
    docker(&[&run_args[..], &node_args].concat())
}

/// Returns the number of Raft connections that a listener has logged.
fn connection_count(container: &str) -> usize {
    let output = Command::new("docker")
        .args(["logs", container])
        .output()
        .unwrap();
    String::from_utf8(output.stderr)
        .unwrap()
        .matches("accepted connection")
        .count()
}

/// A member whose state is missing may be running elsewhere under its real address.
#[test]
fn missing_server_is_never_contacted_at_its_real_address() {
    let dir = temp_dir();
    let state_dir = dir.path().join("state");
    generate_state(&state_dir, Some(ISTHMUS_BLOCK_PATH), &THREE_SERVERS);
    fs::remove_dir_all(state_dir.join("c")).unwrap();
    let image = oracle_image_name();
    let gate = program_with_docker()
        .args([
            "gate",
            "--keep",
            "--target",
            "raft:1.7.3",
            "--checks=restart",
        ])
        .arg("--state-dir")
        .arg(&state_dir)
        .stdout(Stdio::null())
        .spawn()
        .unwrap();

    // Listen under the server's real name, and under the name that `gate` gives it in the copy of
    // the state. The second listener is the positive control.
    let network = wait_for_network(gate.id());
    let real_listener = start_listener(&image, &network, "c");
    let substitute_listener = start_listener(&image, &network, "server-3.gate.test");
    let output = RunOutput::from_child(gate);

    let real_count = connection_count(&real_listener);
    let substitute_count = connection_count(&substitute_listener);
    remove_kept_cluster(&network);
    assert!(
        real_count == 0 && substitute_count > 0,
        "{real_count} real and {substitute_count} substitute connections: {output}"
    );
}
