//! Tests that `gate` accepts only what it has tested, and reports the checks that it could not run.

use std::fs;
use std::path::PathBuf;

use op_conductor_init::gate::{self, GateOptions, Job, StateCopy, Status};
use op_conductor_init::raft::LogType;
use op_conductor_init::testing::SAMPLE_HEAD;
use quick_junit::{Report, TestCaseStatus};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::output::{Capture, RunOutput};
use crate::common::program::{program, program_with_docker};
use crate::common::reports::assert_reports_agree;
use crate::common::state::append_log_entry;
use crate::common::{assert_matches_schema, temp_dir};
use crate::gate_defects::{BrokenRelease, assert_fails_on_the_bugs_of_v0_9_4};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
/// The flag that lets a settings file have only the settings that a test is about.
const PARTIAL: &str = "--accept=untested:required-flags";

/// A working directory with generated state in `raft-state`.
pub(crate) struct Workspace {
    directory: TempDir,
}

impl Workspace {
    /// Generates the servers `ids` with an unsafe head.
    pub(crate) fn new(ids: &[&str]) -> Workspace {
        Workspace::with_head(ids, "v3")
    }

    /// Generates the servers `ids` with a payload vector as the unsafe head.
    pub(crate) fn with_head(ids: &[&str], vector: &str) -> Workspace {
        let path = format!("{ROOT}/tests/vectors/payload/{vector}.ssz");
        Workspace::generate(ids, &["--unsafe-head", &path])
    }

    /// Generates the servers `ids` with additional `flags`. The first server is the initial leader.
    fn generate(ids: &[&str], flags: &[&str]) -> Workspace {
        let workspace = Workspace {
            directory: temp_dir(),
        };
        let addresses: Vec<String> = ids.iter().map(|id| format!("{id}:50050")).collect();
        let mut command = program();
        command.args([
            "generate",
            "--server-ids",
            &ids.join(","),
            "--nodes",
            &addresses.join(","),
        ]);
        command
            .args(["--initial-leader", ids[0], "--output-dir"])
            .arg(workspace.path("raft-state"))
            .args(flags)
            .capture()
            .expect_exit(0);
        workspace
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Runs `gate` on the generated state, with the configuration file gate.toml if it exists.
    fn run_gate(&self, args: &[&str]) -> RunOutput {
        let mut command = program_with_docker();
        command
            .current_dir(self.directory.path())
            .args(["gate", "--state-dir", "raft-state"]);
        if self.path("gate.toml").exists() {
            command.env("OP_CONDUCTOR_INIT_CONFIG", "gate.toml");
        }
        command.args(args).capture()
    }

    /// Runs `gate`, and returns its JSON output. Checks the schema of that output, the exit status,
    /// and that the reports gate.xml and gate.html agree with it.
    pub(crate) fn run_gate_json(&self, args: &[&str], exit_code: i32) -> Value {
        let formats = ["--format=json", "--junit=gate.xml", "--html=gate.html"];
        let output = self
            .run_gate(&[args, &formats].concat())
            .expect_exit(exit_code);
        assert_reports_agree(&self.path("gate.xml"), &self.path("gate.html"), &output);
        let report = output.json();
        assert_eq!(
            report["outcome"],
            ["passed", "failed", "unknown"][usize::try_from(exit_code).unwrap()]
        );
        assert_matches_schema("gate", &report);
        report
    }
}

/// Returns the names of the first target's checks that have this outcome.
pub(crate) fn checks_with_outcome<'a>(report: &'a Value, outcome: &str) -> Vec<&'a str> {
    let checks = report["targets"][0]["checks"].as_array().unwrap();
    checks
        .iter()
        .filter(|check| check["outcome"] == outcome)
        .map(|check| check["name"].as_str().unwrap())
        .collect()
}

pub(crate) fn verdict(report: &Value) -> &str {
    report["verdict"].as_str().unwrap()
}

#[test]
fn a_slow_host_causes_no_warning() {
    let release = BrokenRelease::build("runs-on-slow-host");
    let args = [
        "--target",
        &release.image,
        "--checks=large-block,quorum",
        "--fail-on=warning",
    ];
    let report = Workspace::new(&["a", "b"]).run_gate_json(&args, 0);
    assert_eq!(checks_with_outcome(&report, "skipped"), ["quorum"]);
    assert!(verdict(&report).contains("quorum"), "{report:#}");
}

#[test]
fn a_check_that_the_state_cannot_support_is_a_warning() {
    let args = [
        "--target=raft:1.7.3",
        "--checks=quorum",
        "--fail-on=warning",
    ];
    let report = Workspace::new(&["a"]).run_gate_json(&args, 1);
    assert_eq!(checks_with_outcome(&report, "skipped"), ["quorum"]);
}

#[test]
fn a_release_that_ignores_the_paused_variable_fails_at_its_first_start() {
    let release = BrokenRelease::build("ignores-paused-variable");
    let workspace = Workspace::new(&["a"]);
    fs::write(workspace.path("settings"), "OP_CONDUCTOR_PAUSED=true").unwrap();
    for (job, check) in [
        (format!("--target={}", release.image), "boot"),
        (format!("--upgrade=v0.9.4..{}", release.image), "upgrade-1"),
    ] {
        let args = [
            &job,
            "--conductor-settings=settings",
            PARTIAL,
            "--checks=none",
        ];
        let report = workspace.run_gate_json(&args, 1);
        assert_eq!(checks_with_outcome(&report, "failed"), [check]);
        assert!(verdict(&report).contains("--paused"), "{report:#}");
    }
}

#[test]
fn checks_that_need_more_voters_are_skipped_and_listed_as_not_tested() {
    let checks = "transfer,failover,catch-up,membership";
    let report = Workspace::new(&["a", "b"]).run_gate_json(&["--checks", checks], 0);
    let skipped = ["failover", "catch-up", "membership"];
    assert_eq!(
        checks_with_outcome(&report, "skipped"),
        skipped,
        "{report:#}"
    );
    assert!(checks_with_outcome(&report, "passed").contains(&"transfer"));

    let not_tested = report["targets"][0]["not_tested"].as_array().unwrap();
    let names: Vec<&Value> = not_tested.iter().map(|check| &check["name"]).collect();
    for name in skipped.into_iter().chain(["chain", "soak", "crash"]) {
        assert!(names.contains(&&json!(name)), "{name}: {report:#}");
    }
    assert!(!names.contains(&&json!("transfer")), "{report:#}");
}

#[test]
fn a_release_that_halts_after_a_failover_fails_on_state_without_a_head() {
    let release = BrokenRelease::build("drops-transactions");
    let workspace = Workspace::generate(&["a", "b", "c"], &[]);
    let args = [
        "--target",
        &release.image,
        "--checks=failover",
        "--timeout=30s",
    ];
    let report = workspace.run_gate_json(&args, 1);
    assert_eq!(
        checks_with_outcome(&report, "failed"),
        ["failover"],
        "{report:#}"
    );
    assert!(
        verdict(&report).contains("has not started its sequencer"),
        "{report:#}"
    );
}

#[test]
fn an_upgrade_that_removes_the_flag_of_a_check_fails_and_warns_about_that_check() {
    let release = BrokenRelease::build("renames-proxy-flag");
    let upgrade = format!("--upgrade=v0.9.4..{}", release.image);
    let args = [upgrade.as_str(), "--no-rollback", "--checks=proxy"];
    let report = Workspace::new(&["a"]).run_gate_json(&args, 1);
    assert!(
        verdict(&report).ends_with("--accept=flag:rpc.enable-proxy"),
        "{report:#}"
    );
    assert_eq!(checks_with_outcome(&report, "skipped"), ["proxy"]);
    let warning = report["targets"][0]["warnings"][0].as_str().unwrap();
    assert!(warning.contains("--rpc.enable-proxy"), "{report:#}");
}

#[test]
fn a_change_is_only_a_note_if_it_is_accepted_or_the_settings_avoid_it() {
    let release = BrokenRelease::build("changes-default-port");
    let workspace = Workspace::new(&["a"]);
    let settings = include_str!("../../deploy/systemd/op-conductor.env");
    fs::write(
        workspace.path("settings"),
        format!("{settings}--rpc.port=9000"),
    )
    .unwrap();
    let upgrade = format!("--upgrade=v0.9.4..{}", release.image);
    for (flag, config, status) in [
        (Some("--accept=default:rpc.port"), "", "accepted"),
        (None, "[gate]\naccept = [\"default:rpc.port\"]", "accepted"),
        (Some("--conductor-settings=settings"), "", "unaffected"),
    ] {
        fs::write(workspace.path("gate.toml"), config).unwrap();
        let mut args = vec![
            &upgrade,
            "--checks=none",
            "--no-rollback",
            "--fail-on=warning",
        ];
        args.extend(flag);
        let report = workspace.run_gate_json(&args, 0);
        assert_eq!(
            report["targets"][0]["changes"][0]["status"], status,
            "{report:#}"
        );
    }
}

#[test]
fn advice_for_servers_that_differ_keeps_the_accepted_names_of_the_configuration() {
    let workspace = Workspace::new(&["a"]);
    let compose = "services:\n  a: {command: op-conductor --raft.lease-timeout=400ms}\n  \
                   b: {command: op-conductor --raft.lease-timeout=2s}";
    fs::write(workspace.path("settings"), compose).unwrap();
    fs::write(
        workspace.path("gate.toml"),
        "[gate]\naccept = ['flag:stale', 'untested:required-flags']",
    )
    .unwrap();
    let mut args = vec![
        "--target=v0.9.4",
        "--conductor-settings=settings",
        "--checks=none",
        "--fail-on=warning",
    ];
    let refusal = workspace.run_gate(&args).expect_exit(2).stderr;
    args.extend(refusal.split_whitespace().next_back());

    let target = &workspace.run_gate_json(&args, 0)["targets"][0];
    let mut changes = target["changes"].as_array().unwrap().iter();
    assert!(changes.any(|change| change["name"] == "setting:raft.lease-timeout"));
    assert_eq!(target["unmatched_names"], json!(["flag:stale"]));
}

#[test]
fn a_target_that_never_exits_on_sigterm_is_a_warning_that_can_be_accepted() {
    let release = BrokenRelease::build("ignores-sigterm");
    let workspace = Workspace::new(&["a"]);
    let args = [
        "--target",
        &release.image,
        "--checks=none",
        "--fail-on=warning",
    ];
    workspace.run_gate_json(&args, 1);
    workspace.run_gate_json(&[&args[..], &["--accept=shutdown"]].concat(), 0);
}

#[test]
fn the_printed_flag_accepts_every_missing_feature_of_a_check() {
    for (name, check, features) in [
        ("lacks-batcher-proxy", "proxy", "feature:miner_setMaxDASize"),
        (
            "lacks-version-parameter",
            "membership",
            "feature:configuration-version,feature:conductor_demoteVoter",
        ),
    ] {
        let release = BrokenRelease::build(name);
        let workspace = Workspace::new(&["a", "b", "c"]);
        let args = [
            "--target",
            &release.image,
            "--checks",
            check,
            "--fail-on=warning",
        ];
        let report = workspace.run_gate_json(&args, 1);
        assert_eq!(checks_with_outcome(&report, "failed"), [check]);
        let flag = verdict(&report).rsplit(' ').next().unwrap();
        assert_eq!(flag, format!("--accept={features}"), "{report:#}");

        let report = workspace.run_gate_json(&[&args[..], &[flag]].concat(), 0);
        let target = &report["targets"][0];
        assert_eq!(target["changes"][0]["status"], "accepted", "{report:#}");
        assert!(target["unmatched_names"].is_null(), "{report:#}");
    }
}

#[test]
fn an_accepted_absence_does_not_excuse_a_wrong_answer() {
    let release = BrokenRelease::build("ignores-configuration-version");
    let args = [
        "--target",
        &release.image,
        "--checks=membership",
        "--accept=feature:configuration-version",
    ];
    let report = Workspace::new(&["a", "b", "c"]).run_gate_json(&args, 1);
    assert!(
        verdict(&report).contains("stale configuration"),
        "{report:#}"
    );
}

#[test]
fn bugs_of_an_unknown_version_are_notes_unless_the_old_release_has_the_fixes() {
    let fork = BrokenRelease::build("reports-unknown-version");
    let args = [
        "--target",
        &fork.image,
        "--checks=standalone",
        "--fail-on=warning",
    ];
    let report = Workspace::new(&["a"]).run_gate_json(&args, 0);
    let bugs = report["targets"][0]["known_bugs"].as_array().unwrap();
    let sources = Vec::from_iter(bugs.iter().map(|bug| &bug["source"]));
    assert_eq!(sources, ["this-run"; 4], "{report:#}");

    let old = BrokenRelease::build("reports-v0.9.9");
    let upgrade = format!("--upgrade={}..{}", old.image, fork.image);
    assert_fails_on_the_bugs_of_v0_9_4(&[&upgrade, "--no-rollback"], "the old release");
}

#[test]
fn standalone_does_not_pass_if_a_required_fix_cannot_be_tested() {
    let release = BrokenRelease::build("reports-v0.9.8-and-renames-threshold");
    let workspace = Workspace::new(&["a"]);
    let args = ["--target", &release.image, "--checks=standalone"];
    let doubt = "whether the release crashes at the first snapshot";
    let accept_flag = "--accept=untested:fix/empty-snapshot";

    let report = workspace.run_gate_json(&args, 2);
    assert!(verdict(&report).contains(doubt), "{report:#}");
    assert!(verdict(&report).contains(accept_flag), "{report:#}");

    let report = workspace.run_gate_json(&[&args[..], &[accept_flag]].concat(), 0);
    assert!(report.to_string().contains(doubt), "{report:#}");
}

#[test]
fn a_moved_directory_is_named_and_leaves_the_result_inconclusive() {
    let release = BrokenRelease::build("moves-directory");
    let args = ["--target", &release.image, "--checks=none"];
    let report = Workspace::new(&["a"]).run_gate_json(&args, 2);
    assert!(
        verdict(&report).contains("moved or removed /data/a"),
        "{report:#}"
    );
}

#[test]
fn a_hidden_flag_does_not_count_as_removed() {
    let release = BrokenRelease::build("hides-chain-flags");
    let workspace = Workspace::new(&["a"]);
    let settings = "--rollup.config=/etc/rollup.json\nOP_CONDUCTOR_NETWORK=op-mainnet";
    fs::write(workspace.path("settings"), settings).unwrap();
    let args = [
        &format!("--upgrade=v0.9.4..{}", release.image),
        "--conductor-settings=settings",
        PARTIAL,
        "--checks=none",
        "--no-rollback",
        "--fail-on=warning",
    ];
    let target = &workspace.run_gate_json(&args, 0)["targets"][0];
    assert_eq!(
        target["hidden_flags"],
        json!(["--network", "--rollup.config"])
    );
    assert_eq!(target["flag_changes"]["removed"], json!([]));
}

#[test]
fn a_release_without_the_chain_flags_fails_only_if_the_settings_have_one() {
    let release = BrokenRelease::build("lacks-chain-flags");
    let workspace = Workspace::new(&["a"]);
    let target = format!("--target={}", release.image);
    workspace.run_gate_json(&[&target, "--checks=none"], 0);

    fs::write(workspace.path("settings"), "--network=op-mainnet").unwrap();
    let report = workspace.run_gate_json(&[&target, "--conductor-settings=settings", PARTIAL], 1);
    assert!(verdict(&report).contains("--network"), "{report:#}");
}

#[test]
fn the_limit_of_raft_1_6_skips_only_the_election_that_it_prevents() {
    let args = [
        "--upgrade",
        "raft:1.6.1..raft:1.7.3",
        "--no-rollback",
        "--checks",
        "mixed-vote",
    ];
    let report = Workspace::new(&["a", "b", "c"]).run_gate_json(&args, 0);
    assert_eq!(
        checks_with_outcome(&report, "skipped"),
        ["mixed-vote-2"],
        "{report:#}"
    );
    assert!(checks_with_outcome(&report, "passed").contains(&"mixed-vote-1"));
}

#[test]
fn a_working_release_without_raft_log_lines_passes() {
    let release = BrokenRelease::build("no-raft-log");
    let report = Workspace::new(&["a", "b"]).run_gate_json(
        &[
            "--target",
            &release.image,
            "--soak",
            "1s",
            "--checks",
            "transfer,unhealthy,restart",
        ],
        0,
    );
    assert!(
        checks_with_outcome(&report, "passed").contains(&"soak"),
        "{report:#}"
    );
}

#[test]
fn a_lagging_leader_need_not_halt_the_chain_as_upstream_does() {
    for (name, reaction) in [
        ("supplies-missing-blocks", "gave its op-node the missing"),
        ("hands-over-when-behind", "lost leadership"),
    ] {
        let release = BrokenRelease::build(name);
        let args = ["--target", &release.image, "--checks=behind"];
        let report = Workspace::new(&["a", "b"]).run_gate_json(&args, 0);
        let checks = report["targets"][0]["checks"].to_string();
        assert!(checks.contains(reaction), "{report:#}");
    }
}

#[test]
fn an_unlisted_version_that_fails_on_the_v4_sample_is_told_to_use_a_v3_head() {
    let release = BrokenRelease::build("unlisted-before-isthmus");
    let args = ["--target", &release.image, "--checks=none", "--timeout=15s"];
    let report = Workspace::with_head(&["a"], "v4").run_gate_json(&args, 1);
    assert!(verdict(&report).contains("--unsafe-head"), "{report:#}");
    Workspace::with_head(&["a"], "v3").run_gate_json(&args, 0);
}

#[test]
fn a_mandatory_flag_can_be_passed_verbatim() {
    let release = BrokenRelease::build("requires-flag");
    let workspace = Workspace::new(&["a"]);
    let report = workspace.run_gate_json(&["--target", &release.image], 1);
    assert!(
        verdict(&report).contains("missing --cluster.name=prod"),
        "the release's own message: {report:#}"
    );

    let report = workspace.run_gate_json(
        &[
            "--target",
            &release.image,
            "--conductor-flag",
            "--cluster.name=prod",
            "--checks=none",
        ],
        0,
    );
    assert_eq!(
        report["targets"][0]["applied_settings"],
        json!(["--cluster.name"])
    );
}

/// Raft rejects a lease timeout that is longer than the heartbeat timeout, which is 1 s by default.
#[test]
fn settings_in_yaml_reach_the_release_or_are_listed_as_ignored() {
    let workspace = Workspace::new(&["a"]);
    let yaml =
        "environment:\n  OP_CONDUCTOR_RAFT_LEASE_TIMEOUT: '1.5s'\n  OP_CONDUCTOR_RPC_PORT: '1'\n";
    fs::write(workspace.path("settings"), yaml).unwrap();
    let flags = ["--target=v0.9.4", "--conductor-settings=settings", PARTIAL];
    let report = workspace.run_gate_json(&flags, 1);
    assert_eq!(
        checks_with_outcome(&report, "failed"),
        ["boot"],
        "{report:#}"
    );
    let target = &report["targets"][0];
    assert_eq!(
        target["applied_settings"],
        json!(["--raft.lease-timeout=1.5s"])
    );
    assert_eq!(
        target["ignored_settings"],
        json!([{"name": "OP_CONDUCTOR_RPC_PORT", "reason": "set-by-gate"}])
    );

    fs::write(
        workspace.path("settings"),
        "OP_CONDUCTOR_RAFT_LEASE_TIMEOUT 5s",
    )
    .unwrap();
    workspace.run_gate(&flags).expect_exit(2);
}

#[test]
fn health_settings_and_the_bootstrap_flag_of_a_deployment_are_tested() {
    let release = BrokenRelease::build("pauses-with-bootstrap");
    let workspace = Workspace::new(&["a", "b", "c"]);
    let variables = [
        "HEALTHCHECK_INTERVAL=600",
        "HEALTHCHECK_UNSAFE_INTERVAL=60",
        "HEALTHCHECK_EXECUTION_P2P_ENABLED=true",
        "HEALTHCHECK_EXECUTION_P2P_MIN_PEER_COUNT=8",
        "ROLLUP_BOOST_ENABLED=true",
        "RAFT_BOOTSTRAP=true",
    ];
    let text = variables.map(|variable| format!("OP_CONDUCTOR_{variable}\n"));
    fs::write(workspace.path("settings"), text.concat()).unwrap();
    let flags = [
        &format!("--target={}", release.image),
        "--conductor-settings=settings",
        PARTIAL,
        "--checks=unhealthy,restart",
    ];
    let report = workspace.run_gate_json(&flags, 0);

    let target = &report["targets"][0];
    assert_eq!(
        target["applied_settings"].as_array().unwrap().len(),
        variables.len()
    );
    assert_eq!(
        target["overridden_settings"],
        json!(["--healthcheck.interval=1"])
    );
    assert!(
        target["checks"]
            .to_string()
            .contains("the builder went down"),
        "{report:#}"
    );
    assert!(
        target["warnings"][0]
            .as_str()
            .unwrap()
            .contains("starts paused"),
        "{report:#}"
    );
}

/// Only the new release has this flag, and it exits unless a second one is set too.
#[test]
fn new_release_of_an_upgrade_starts_once_with_the_overridden_settings() {
    let flag = "--conductor-flag=--healthcheck.rollup-boost-partial-healthiness-tolerance-limit=3";
    let flags = ["--upgrade=v0.7.3..v0.9.4", "--checks=none", flag];
    let report = Workspace::new(&["a"]).run_gate_json(&flags, 1);
    assert_eq!(checks_with_outcome(&report, "failed"), ["upgrade-1"]);
    assert!(verdict(&report).contains("define both"), "{report:#}");
}

#[test]
fn large_state_is_compacted_after_the_release_has_committed_on_it() {
    let workspace = Workspace::new(&["a", "b"]);
    // bolt ignores the space after the last page.
    let log = workspace.path("raft-state/a/raft-log.db");
    let file = fs::OpenOptions::new().write(true).open(log).unwrap();
    file.set_len(64 << 20).unwrap();

    let report = workspace.run_gate_json(&["--checks=follower"], 0);
    assert_eq!(report["targets"][0]["compacted"], true, "{report:#}");
    assert!(checks_with_outcome(&report, "passed").contains(&"follower"));
}

#[test]
fn renamed_variable_of_the_settings_fails_the_release_until_it_is_accepted() {
    let release = BrokenRelease::build("renames-variable");
    let workspace = Workspace::new(&["a"]);
    fs::write(workspace.path("settings"), "OP_CONDUCTOR_PAUSED=false").unwrap();
    let target = format!("--target={}", release.image);
    let upgrade = format!("--upgrade=v0.9.4..{}", release.image);
    let flags = ["--conductor-settings=settings", PARTIAL, "--checks=none"];
    let accept = "--accept=unread:OP_CONDUCTOR_PAUSED";

    let summary = workspace
        .run_gate(&[&flags[..], &[&target, "--format=markdown"]].concat())
        .expect_exit(1)
        .stdout;
    let parts = [
        "gate: FAILED",
        "** line 1",
        &format!("pass {PARTIAL},unread:OP_CONDUCTOR_PAUSED"),
        "- **Date:** ",
        "- **State:** ",
        "| Breaking change | this run | line 1",
        "| passed | state-left",
    ];
    let positions = parts.map(|part| summary.find(part).expect(&summary));
    assert!(positions.is_sorted(), "{summary}");

    // Another deployment may have adapted its settings, and have accepted the change of the release.
    let args = [
        &flags[..],
        &[
            &upgrade,
            "--no-rollback",
            "--accept=env:OP_CONDUCTOR_PAUSED",
        ],
    ]
    .concat();
    let output = workspace.run_gate(&args).expect_exit(1);
    let (early_output, _) = output.stderr.split_once("starting the servers").unwrap();
    assert!(early_output.contains("breaking change: line 1"), "{output}");
    workspace.run_gate_json(&[&args[..], &[accept]].concat(), 0);
}

#[test]
fn flag_that_upstream_has_removed_fails_the_release_that_lacks_it() {
    let workspace = Workspace::new(&["a"]);
    let settings = "op-conductor --healthcheck.interval=1 --supervisor.rpc=http://localhost:9546";
    fs::write(workspace.path("settings"), settings).unwrap();
    let flags = ["--target=v0.9.4", "--conductor-settings=settings", PARTIAL];
    let report = workspace.run_gate_json(&flags, 1);
    assert_eq!(checks_with_outcome(&report, "failed"), ["boot"]);
    assert!(verdict(&report).contains("--supervisor.rpc"), "{report:#}");
}

#[test]
fn state_without_a_head_passes_with_the_settings_of_a_migration() {
    let workspace = Workspace::generate(&["a"], &[]);
    fs::write(workspace.path("settings"), "OP_CONDUCTOR_PAUSED=true").unwrap();
    let flags = [
        "--target=v0.9.4",
        "--conductor-settings=settings",
        PARTIAL,
        "--checks=none",
    ];
    workspace.run_gate_json(&flags, 0);
}

#[test]
fn password_that_the_release_logs_is_in_no_report() {
    let workspace = Workspace::new(&["a"]);
    let flag = "--conductor-flag=--rollupboost.ws-url=ws://ops:hunter2@127.0.0.1:9";
    let report = workspace.run_gate_json(&[flag, "--checks=none", "--timeout=15s"], 1);
    assert!(!report.to_string().contains("hunter2"), "{report:#}");
    for name in ["gate.xml", "gate.html"] {
        let text = fs::read_to_string(workspace.path(name)).unwrap();
        assert!(
            text.contains("@127.0.0.1:9") && !text.contains("hunter2"),
            "{text}"
        );
    }
}

#[test]
fn the_library_fails_a_breaking_change_until_it_is_accepted() {
    let release = BrokenRelease::build("changes-default-port");
    let workspace = Workspace::new(&["a"]);
    let state = StateCopy::copy(&workspace.path("raft-state")).unwrap();
    let job = Job::Upgrade(format!("v0.9.4..{}", release.image).parse().unwrap());
    let options = GateOptions::default();
    let runtime = tokio::runtime::Runtime::new().unwrap();

    let report = runtime.block_on(gate::run(&state, &job, options, &|_| ()));
    assert_eq!(report.outcome, Status::Failed);
    let reason = report.failure_reason().unwrap();
    assert!(reason.ends_with("--accept=default:rpc.port"), "{reason}");

    let accepted = ["default:rpc.port".parse().unwrap()];
    let options = options.accepting(&accepted);
    let report = runtime.block_on(gate::run(&state, &job, options, &|_| ()));
    assert_eq!(report.failure_reason(), None);
    assert_eq!(report.outcome, Status::Passed);
}

#[test]
fn files_without_usable_content_are_refused_before_the_run() {
    let workspace = Workspace::new(&["a"]);
    for (flag, content, cause) in [
        ("--conductor-settings", "\n", "the file is empty"),
        ("--rollup-config", "", "the file is empty"),
        ("--rollup-config", "chain_id = 901", "found no JSON"),
        (
            "--rollup-config",
            r#"{"genesis":{}}"#,
            "without /genesis/l1/hash",
        ),
        (
            "--rollup-config",
            r#"{"result":{"genesis":{}}}"#,
            "jq .result",
        ),
    ] {
        fs::write(workspace.path("file"), content).unwrap();
        workspace
            .run_gate(&[flag, "file"])
            .expect_exit(2)
            .expect_in_stderr(cause);
    }
}

#[test]
fn without_an_unsafe_head_no_check_is_skipped_and_the_warning_is_shown() {
    let workspace = Workspace::generate(&["a", "b"], &[]);
    let report = workspace.run_gate_json(&["--checks=pause,crash"], 0);
    assert_eq!(
        checks_with_outcome(&report, "skipped"),
        [""; 0],
        "{report:#}"
    );
    assert_eq!(report["targets"][0]["first_block"], "supplied-by-gate");
    assert!(verdict(&report).contains("gate supplied"), "{report:#}");
    assert!(
        report["warnings"]
            .as_array()
            .unwrap()
            .iter()
            .any(|warning| warning["id"] == "PAY-002"),
        "{report:#}"
    );

    let xml = fs::read_to_string(workspace.path("gate.xml")).unwrap();
    let junit = Report::deserialize_from_str(&xml).unwrap();
    let case = junit.test_suites[0]
        .test_cases
        .iter()
        .find(|case| case.name.as_str() == "sequencing")
        .unwrap();
    assert!(
        matches!(case.status, TestCaseStatus::Success { .. }),
        "{xml}"
    );
    assert!(xml.contains("PAY-002"), "{xml}");
    assert!(
        fs::read_to_string(workspace.path("gate.html"))
            .unwrap()
            .contains("PAY-002")
    );
}

#[test]
fn an_undecodable_unsafe_head_is_inconclusive() {
    let workspace = Workspace::new(&["a", "b"]);
    for id in ["a", "b"] {
        let path = workspace.path(&format!("raft-state/{id}/raft-log.db"));
        let mut bytes = fs::read(&path).unwrap();
        let start = bytes
            .windows(SAMPLE_HEAD.len())
            .position(|window| window == SAMPLE_HEAD)
            .unwrap();
        bytes[start..start + SAMPLE_HEAD.len()].fill(0xff);
        fs::write(path, bytes).unwrap();
    }
    let report = workspace.run_gate_json(&[], 2);
    assert_eq!(
        checks_with_outcome(&report, "unknown"),
        ["state"],
        "{report:#}"
    );
    assert_eq!(checks_with_outcome(&report, "passed"), [""; 0]);
    for format in ["text", "github"] {
        workspace
            .run_gate(&["--format", format])
            .expect_in_stdout("PAY-003");
    }
}

#[test]
fn a_corrupt_state_is_not_blamed_on_the_release() {
    let workspace = Workspace::new(&["a", "b", "c"]);
    fs::write(workspace.path("raft-state/c/raft-log.db"), "").unwrap();
    let report = workspace.run_gate_json(&["--target", "v0.9.4"], 1);
    assert_eq!(report["targets"][0]["fault"], "state");
    assert!(
        verdict(&report).contains("BOLT-001") && !verdict(&report).contains("v0.9.4"),
        "{report:#}"
    );
}

/// The first blocks of a new fork look like this: the log contains an older head that can still be
/// decoded.
#[test]
fn an_undecodable_command_after_the_last_block_is_inconclusive() {
    let workspace = Workspace::new(&["a"]);
    append_log_entry(
        &workspace.path("raft-state/a/raft-log.db"),
        4,
        4,
        LogType::Command,
        Some(b"a block of a newer fork"),
    );
    let report = workspace.run_gate_json(&[], 2);
    assert_eq!(
        checks_with_outcome(&report, "unknown"),
        ["state"],
        "{report:#}"
    );
    assert!(verdict(&report).contains("PAY-003"), "{report:#}");
}
