//! Runs the GitHub action and the scripts in docs/ci as a user's CI job does, with stubs in place
//! of Docker and the network.

use std::fs;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::common::command::{THREE_SERVER_FLAGS, command, run_in};
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{launcher, search_path};
use crate::common::{temp_dir, write_executable};
use crate::fixtures::files::first_path_in;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Returns the working directory of a job, with the state of three servers in raft-state.
fn job_dir() -> TempDir {
    let job = temp_dir();
    let head = format!("{ROOT}/tests/vectors/payload/v3.ssz");
    run_in(
        job.path(),
        &[
            &["generate", "--unsafe-head", &head],
            &THREE_SERVER_FLAGS[..],
        ]
        .concat(),
    )
    .expect_exit(0);
    job
}

/// Returns a bash command whose PATH has `stubs`, as pairs of name and script, and the built
/// program.
fn shell_with_stubs(dir: &Path, stubs: &[(&str, &str)]) -> Command {
    let bin = dir.join("bin");
    fs::create_dir_all(&bin).unwrap();
    for (name, script) in stubs {
        write_executable(bin.join(name), format!("#!/bin/sh\n{script}\n"));
    }
    let mut command = launcher("bash");
    command.current_dir(dir).env("PATH", search_path(&[&bin]));
    command
}

/// Runs the step `id` of action.yml for `version`, as GitHub's runner does (actions/runner:
/// ActionRunner.cs, CompositeActionHandler.cs). tests/templates.sh runs the steps together.
fn run_action_step(dir: &Path, id: &str, version: &str) -> RunOutput {
    let action = fs::read_to_string(format!("{ROOT}/action.yml")).unwrap();
    let step = action
        .split_once(&format!("id: {id}\n"))
        .unwrap()
        .1
        .split_once("    - name:")
        .unwrap()
        .0;
    let (variables, script) = step.split_once("      run: |\n").unwrap();
    let mut bash = shell_with_stubs(
        dir,
        &[("curl", "echo \"$@\"; exit 22"), ("cargo", "pwd; exit 1")],
    );
    for line in variables.lines() {
        let Some((name, value)) = line.trim().split_once(": ${{ ") else {
            continue;
        };
        bash.env(
            name,
            match value {
                "inputs.version }}" => version,
                "github.action_repository }}" => "OWNER/op-conductor-init",
                _ => "",
            },
        );
    }
    bash.env("GITHUB_ACTION_REPOSITORY", "")
        .env("GITHUB_ACTION_PATH", ROOT);
    bash.env("GITHUB_SERVER_URL", "https://github.com")
        .env("GITHUB_OUTPUT", dir.join("outputs"))
        .env("RUNNER_TEMP", dir);
    bash.args(["--noprofile", "--norc", "-eo", "pipefail", "-c", script])
        .capture()
}

#[test]
fn action_downloads_its_own_release_or_builds_from_source() {
    let dir = temp_dir();
    let releases = "https://github.com/OWNER/op-conductor-init/releases/download";
    let default_output = run_action_step(dir.path(), "download", "").stdout;
    assert!(
        default_output.contains(&format!(
            "{releases}/v{}/op-conductor-init-",
            env!("CARGO_PKG_VERSION")
        )),
        "{default_output}"
    );
    assert_eq!(
        fs::read_to_string(dir.path().join("outputs")).unwrap(),
        "unpublished=true\n"
    );
    let build = run_action_step(dir.path(), "build", "");
    assert_eq!(
        build.stdout.lines().last(),
        Some(ROOT),
        "built, with the toolchain of that directory"
    );
    let pinned = run_action_step(dir.path(), "download", "v0.1.9");
    assert_eq!(
        pinned.exit_code(),
        3,
        "what was asked for is not built: {pinned}"
    );
    assert!(
        pinned.stdout.contains("::error::op-conductor-init v0.1.9")
            && pinned.stderr.contains("no release v0.1.9 at https://"),
        "{pinned}"
    );
}

#[test]
fn release_workflow_installs_its_toolchain_before_it_adds_targets() {
    let workflow = fs::read_to_string(format!("{ROOT}/.github/workflows/release.yml")).unwrap();
    let (_, step) = workflow
        .split_once("- name: Install the targets and tools\n        run: |\n")
        .unwrap();
    let (script, _) = step.split_once("- name:").unwrap();
    // From 1.30 on, rustup does not install a missing toolchain for its own commands.
    let rustup = "[ \"$*\" != 'toolchain install' ] || touch installed; test -f installed";
    let dir = temp_dir();
    shell_with_stubs(dir.path(), &[("rustup", rustup), ("cargo", "true")])
        .args(["-e", "-c", script])
        .capture()
        .expect_exit(0);
}

#[test]
fn notes_of_a_release_are_only_its_own_section() {
    let notes = |version: &str| {
        let dir = temp_dir();
        shell_with_stubs(dir.path(), &[])
            .args([&format!("{ROOT}/release/notes.sh"), version, "BASE"])
            .capture()
    };
    let text = notes("0.14.0").expect_exit(0).stdout;
    assert!(text.trim_start().starts_with("### Before you upgrade"));
    assert!(!text.contains("\n## ") && !text.contains("### Upgrade notes"));
    assert!(text.contains("](BASE/docs/") && !text.contains("](docs/"));
    notes("0.14").expect_exit(1);
}

#[test]
fn newest_release_is_booted_from_the_usual_repository_whatever_docker_can_inspect() {
    let job = job_dir();
    let tags = "echo 0 refs/tags/op-conductor/v0.9.10; echo 0 refs/tags/op-conductor/v0.9.9; echo \
                0 refs/tags/op-conductor/v0.9.11-rc.1";
    let stubs = [
        ("git", tags),
        ("docker", "false"),
        ("op-conductor-init", "echo $OP_CONDUCTOR_INIT_GATE_IMAGE"),
    ];
    let mut bash = shell_with_stubs(job.path(), &stubs);
    let output = bash
        .env("NEWEST", "true")
        .args([&format!("{ROOT}/docs/ci/check.sh"), "gate"])
        .capture();
    let image = "us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor:v0.9.10";
    assert_eq!(output.stdout.trim(), image, "{output}");
}

#[test]
fn nightly_job_fails_for_an_unknown_release_and_still_tests_the_upgrade() {
    let known = "echo 0 refs/tags/op-conductor/v0.9.9; echo 0 refs/tags/op-conductor/v0.9.99-rc.1";
    let unknown = format!("{known}; echo 0 refs/tags/op-conductor/v0.9.99");
    for (tags, gate_status, newest, expected_status) in [
        (known, 0, "v0.9.9", 0),
        (known, 1, "v0.9.9", 1),
        (&unknown, 0, "v0.9.99", 1),
    ] {
        let job = job_dir();
        let program = format!("echo \"$@\"; exit {gate_status}");
        let stubs = [
            ("git", tags),
            ("docker", "true"),
            ("op-conductor-init", &program),
        ];
        let output = shell_with_stubs(job.path(), &stubs)
            .env("REPORTS", job.path().join("reports"))
            .arg(format!("{ROOT}/.ci/check-upstream.sh"))
            .capture()
            .expect_exit(expected_status);
        let image =
            format!("us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor:{newest}");
        assert!(output.stdout.contains(&format!("..{image} ")), "{output}");
        assert_eq!(output.stderr.contains("v0.9.99."), newest == "v0.9.99");
    }
}

#[test]
fn job_is_inconclusive_if_the_newest_release_cannot_be_listed() {
    let job = job_dir();
    let stubs = [
        ("git", "exit 128"),
        ("docker", "exit 1"),
        ("op-conductor-init", "echo started"),
    ];
    let earlier_report = job.path().join("reports/gate.xml");
    fs::create_dir(job.path().join("reports")).unwrap();
    fs::write(&earlier_report, "passed").unwrap();
    let output = shell_with_stubs(job.path(), &stubs)
        .env("NEWEST", "true")
        .args([&format!("{ROOT}/docs/ci/check.sh"), "gate"])
        .capture()
        .expect_exit(2);
    assert_eq!(output.stdout, "", "gate must not run");
    assert!(!earlier_report.exists());
}

/// Runs `check.sh` with these environment variables, and a program that only prints its arguments.
fn run_check_script(dir: &Path, variables: &[(&str, &str)]) -> RunOutput {
    shell_with_stubs(dir, &[("op-conductor-init", "echo \"$@\"")])
        .envs(variables.iter().copied())
        .arg(format!("{ROOT}/docs/ci/check.sh"))
        .capture()
}

#[test]
fn deployed_release_is_upgraded_to_each_image_or_refused() {
    let dir = temp_dir();
    let run = |images, upgrades| {
        let variables = [
            ("DEPLOYED", "v0.9.4"),
            ("OP_CONDUCTOR_INIT_GATE_IMAGE", images),
            ("UPGRADES", upgrades),
        ];
        run_check_script(dir.path(), &variables)
    };
    run("a:1,b:2", "")
        .expect_exit(0)
        .expect_in_stdout("--upgrade v0.9.4..a:1,v0.9.4..b:2 ");
    for images in ["", " ", ", \n"] {
        let output = run(images, "").expect_exit(2).expect_in_stderr("DEPLOYED");
        assert_eq!(output.stdout, "", "no command may run");
    }

    let config = "[gate]\nupgrade = ['v0.9.3..v0.9.4']\n";
    fs::write(dir.path().join("gate.toml"), config).unwrap();
    run("a:1", "").expect_exit(2).expect_in_stderr("gate.toml");
    run("a:1", "v0.9.3..v0.9.4")
        .expect_exit(0)
        .expect_in_stdout("--upgrade v0.9.3..v0.9.4,v0.9.4..a:1 ");
}

#[test]
fn script_refuses_a_variable_that_would_cancel_another() {
    let dir = temp_dir();
    let sample = [("STATE_DIR", "state"), ("SAMPLE", "true")];
    let deployed = [
        ("OP_CONDUCTOR_INIT_GATE_UPGRADE", "v0.9.3..v0.9.4"),
        ("DEPLOYED", "v0.9.4"),
        ("OP_CONDUCTOR_INIT_GATE_IMAGE", "a:1"),
    ];
    for variables in [&sample[..], &deployed] {
        let (cancelled, _) = variables[0];
        let output = run_check_script(dir.path(), variables)
            .expect_exit(2)
            .expect_in_stderr(cancelled);
        assert_eq!(output.stdout, "", "no command may run");

        // The action passes an input that is not set as an empty variable.
        let with_empty = [&[(cancelled, "")], &variables[1..]].concat();
        run_check_script(dir.path(), &with_empty).expect_exit(0);
    }
}

#[test]
fn switch_of_the_script_must_be_true_false_or_empty() {
    let dir = temp_dir();
    let earlier_report = dir.path().join("reports/gate.xml");
    for name in ["NEWEST", "SAMPLE"] {
        for value in ["false", ""] {
            run_check_script(dir.path(), &[(name, value)])
                .expect_exit(0)
                .expect_in_stdout("verify ");
        }
        for value in ["True", "1", "no"] {
            fs::write(&earlier_report, "passed").unwrap();
            let output = run_check_script(dir.path(), &[(name, value)])
                .expect_exit(2)
                .expect_in_stderr(name);
            assert_eq!(output.stdout, "", "no command may run");
            assert!(!earlier_report.exists());
        }
    }
    // The flag cancels `sample = true` in a configuration file.
    run_check_script(dir.path(), &[("SAMPLE", "false")]).expect_in_stdout("gate --sample=false ");
}

#[test]
fn cancelled_job_passes_the_signal_to_gate_and_waits_for_its_report() {
    let dir = temp_dir();
    let gate = "trap 'sleep 1; echo report; exit 7' TERM; sleep 1; kill -TERM $PPID
                for _ in $(seq 300); do sleep 0.1; done";
    shell_with_stubs(dir.path(), &[("op-conductor-init", gate)])
        .args([&format!("{ROOT}/docs/ci/check.sh"), "gate"])
        .capture()
        .expect_exit(7)
        .expect_in_stdout("report");
}

#[test]
fn image_cache_keeps_only_the_last_build_of_each_release() {
    let dir = temp_dir();
    let list = "3 x/op-conductor:v0.9.4-aa\n3 x/op-conductor:v0.9.4-ab\n2 x/stub:v0.9.4-cc\n1 \
                x/op-conductor:v0.9.4-dd\n1 <none>:<none>";
    let docker = format!("[ \"$1\" = images ] && echo '{list}' || echo \"$@\"");
    let mut bash = shell_with_stubs(dir.path(), &[("docker", &docker)]);
    let saved = bash
        .args([&format!("{ROOT}/docs/ci/images.sh"), "save", "images.tar"])
        .capture();
    let names = "x/op-conductor:v0.9.4-aa x/op-conductor:v0.9.4-ab x/stub:v0.9.4-cc";
    assert_eq!(
        saved.stdout.trim(),
        format!("save --output images.tar {names}"),
        "{saved}"
    );
    let again = bash.capture().expect_exit(0);
    assert_eq!(again.stdout, "", "unchanged ones are saved once");
}

/// Runs `check.sh verify` with these environment variables, and returns the path that it checked.
fn checked_path(dir: &Path, variables: &[(&str, &str)]) -> String {
    let mut bash = shell_with_stubs(dir, &[]);
    bash.envs(variables.iter().copied())
        .args([&format!("{ROOT}/docs/ci/check.sh"), "verify"]);
    let stdout = bash.capture().stdout;

    // The second line ends with the path.
    let line = stdout.lines().nth(1).unwrap();
    line.rsplit(' ').next().unwrap().to_owned()
}

#[test]
fn job_uses_the_configured_state_unless_a_variable_overrides_it() {
    let job = job_dir();

    assert_eq!(checked_path(job.path(), &[]), "raft-state");
    fs::rename(job.path().join("raft-state"), job.path().join("other")).unwrap();
    fs::write(
        job.path().join("gate.toml"),
        "verify = { state-dir = 'other' }",
    )
    .unwrap();
    assert_eq!(checked_path(job.path(), &[]), "other");
    assert_eq!(
        checked_path(job.path(), &[("STATE_DIR", "other/sequencer-1")]),
        "other/sequencer-1"
    );
}

#[test]
fn job_boots_no_sample_if_it_cannot_record_the_state_directory() {
    let dir = temp_dir();
    fs::create_dir(dir.path().join("full")).unwrap();
    let mut bash = shell_with_stubs(
        dir.path(),
        &[
            ("mktemp", "echo full"),
            ("op-conductor-init", "echo booted"),
        ],
    );
    let output = bash
        .arg(format!("{ROOT}/docs/ci/check.sh"))
        .capture()
        .expect_exit(2);
    assert_eq!(output.stdout, "");
}

#[test]
fn values_cannot_inject_output_lines_or_github_commands() {
    let job = job_dir();
    fs::write(
        job.path().join("ci.toml"),
        "[verify]\nfail_on = \"x\\n::error title=forged::by a pull request\"",
    )
    .unwrap();
    let mut verify = command(
        job.path(),
        &["verify", "--state-dir", "raft-state", "--format", "github"],
    );
    let printed = verify
        .env("OP_CONDUCTOR_INIT_CONFIG", "ci.toml")
        .capture()
        .text();
    assert!(printed.contains("forged"), "{printed}");
    assert!(
        !printed
            .lines()
            .any(|line| line.trim_start().starts_with("::error title=forged")),
        "{printed}"
    );
    let label = ["--network", "x\nOK: forged", "--output-dir", "new"];
    let printed = run_in(
        job.path(),
        &[&["generate"], &THREE_SERVER_FLAGS[..], &label].concat(),
    )
    .stdout;
    assert!(
        printed.contains("x\\nOK:") && !printed.contains("\nOK: forged"),
        "{printed}"
    );
}

/// The test needs no Docker, because `DOCKER_HOST` names a socket that does not exist.
#[cfg(feature = "gate")]
#[test]
fn image_name_cannot_inject_a_link_into_the_summary() {
    let dir = temp_dir();
    let mut gate = command(
        dir.path(),
        &["gate", "--image", "[x](y)", "--format", "github"],
    );
    let socket = format!("unix://{}/none", dir.path().display());
    gate.env("DOCKER_HOST", socket)
        .env("GITHUB_STEP_SUMMARY", "summary")
        .capture()
        .expect_exit(2);
    let summary = fs::read_to_string(dir.path().join("summary")).unwrap();
    assert!(
        summary.contains("\\[x](y)") && !summary.contains(" [x](y)"),
        "{summary}"
    );
}

/// Runs `verify` with a usage error, and returns its JUnit report, its HTML report and its stdout.
fn usage_error_reports(job: &Path, args: &[&str], variables: &[(&str, &str)]) -> [String; 3] {
    let files = ["--junit", "verify.xml", "--html", "verify.html"];
    let mut command = command(job, &[&["verify"], args, &files].concat());
    let output = command
        .envs(variables.iter().copied())
        .capture()
        .expect_exit(2);
    let [junit, html] = ["verify.xml", "verify.html"].map(|name| {
        let path = job.join(name);
        let report = fs::read_to_string(&path).unwrap();
        fs::remove_file(path).unwrap();
        report
    });
    [junit, html, output.stdout]
}

#[test]
fn usage_error_appears_in_every_report() {
    let dir = temp_dir();
    let json = ("OP_CONDUCTOR_INIT_FORMAT", "json");
    for report in usage_error_reports(dir.path(), &["--for", "latest"], &[json]) {
        assert!(
            report.contains("latest") && report.contains("--for"),
            "{report}"
        );
    }

    for report in usage_error_reports(
        dir.path(),
        &[],
        &[json, ("OP_CONDUCTOR_INIT_CONFIG", "nothere.toml")],
    ) {
        assert!(report.contains("nothere.toml"), "{report}");
    }

    // Other subcommands write no reports, so they leave the named file alone.
    fs::write(dir.path().join("notes"), "mine").unwrap();
    run_in(dir.path(), &["info", "--html", "notes"]);
    assert_eq!(
        fs::read_to_string(dir.path().join("notes")).unwrap(),
        "mine"
    );
}

#[test]
fn backup_is_verified_like_the_state_that_it_contains() {
    let job = job_dir();

    run_in(
        job.path(),
        &[
            "backup",
            "--archive",
            "--state-dir",
            "raft-state",
            "--backup-dir",
            "backups",
        ],
    );
    let archive = first_path_in(job.path().join("backups"));
    let name = PathBuf::from("backups")
        .join(archive.file_name().unwrap())
        .display()
        .to_string();
    let expected = run_in(job.path(), &["verify", "--state-dir", "raft-state"])
        .transcript()
        .replace("raft-state", &name);
    assert!(expected.starts_with("exit 0"), "{expected}");
    assert_eq!(
        run_in(job.path(), &["verify", "--state-dir", &name]).transcript(),
        expected
    );
    assert_eq!(
        run_in(job.path(), &["verify", "--state-dir", "backups"]).transcript(),
        expected,
        "the newest"
    );
    let json = run_in(
        job.path(),
        &["verify", "--state-dir", "backups", "--format", "json"],
    )
    .transcript();
    assert!(
        json.contains(&format!("\"path\": \"{name}/sequencer-1\"")),
        "{json}"
    );

    // A truncated newest backup is an error, even though an older one is valid.
    let newest = job
        .path()
        .join("backups/raft-backup-29991231-235959.tar.zst");
    fs::copy(&archive, &newest).unwrap();
    File::options()
        .write(true)
        .open(&newest)
        .unwrap()
        .set_len(1000)
        .unwrap();
    let refused = run_in(job.path(), &["verify", "--state-dir", "backups"]).transcript();
    assert!(
        !refused.starts_with("exit 0")
            && refused.contains("29991231")
            && refused.contains("hint: "),
        "{refused}"
    );
}

#[test]
#[cfg(feature = "gate")]
fn upgrade_that_latest_makes_empty_is_refused() {
    let dir = temp_dir();
    let newest = op_conductor_init::payload::Release::latest();
    for (upgrade, is_planned) in [
        (format!("{}..latest", newest.name).as_str(), false),
        (&format!("{}..latest", newest.image()), false),
        ("v0.99.0..latest", false),
        ("latest..latest", false),
        (&format!("latest..{}", newest.name), false),
        ("v0.9.4..latest", true),
        ("latest..v0.9.4", true),
        ("v0.9.4..v0.9.4", true),
    ] {
        let output = command(
            dir.path(),
            &["gate", "--sample", "--json", "--upgrade", upgrade],
        )
        .env(
            "DOCKER_HOST",
            format!("unix://{}/absent.sock", dir.path().display()),
        )
        .capture()
        .expect_exit(2);
        assert_eq!(
            output.json()["targets"][0].is_object(),
            is_planned,
            "{output}"
        );
    }
}
