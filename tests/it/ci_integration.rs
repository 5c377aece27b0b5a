//! What docs/ci gives to others, as their jobs run it: without Docker, and with stubs for what
//! would use the network.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use tempfile::TempDir;

use crate::common::command::{THREE, command, run, shown};
use crate::common::temp_dir;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// A job's directory, with the state of three servers in raft-state.
fn job() -> TempDir {
    let job = temp_dir();
    let head = format!("{ROOT}/tests/vectors/payload/v3.ssz");
    assert!(
        run(
            job.path(),
            &[&["generate", "--unsafe-head", &head], &THREE[..]].concat()
        )
        .status
        .success()
    );
    job
}

/// A shell with the program and these stubs on its PATH.
fn shell(dir: &Path, stubs: &[(&str, &str)]) -> Command {
    let bin = dir.join("bin");
    fs::create_dir_all(&bin).unwrap();
    for (name, script) in stubs {
        fs::write(bin.join(name), format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(bin.join(name), PermissionsExt::from_mode(0o755)).unwrap();
    }
    let program = Path::new(env!("CARGO_BIN_EXE_op-conductor-init"))
        .parent()
        .unwrap();
    let mut command = Command::new("bash");
    let path = format!(
        "{}:{}:{}",
        bin.display(),
        program.display(),
        std::env::var("PATH").unwrap()
    );
    command.current_dir(dir).env_clear().env("PATH", path);
    command
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Runs the first step of action.yml as GitHub's runner does, for this version. (actions/runner
/// ActionRunner.cs, CompositeActionHandler.cs)
fn install(dir: &Path, version: &str) -> Output {
    let action = fs::read_to_string(format!("{ROOT}/action.yml")).unwrap();
    let step = action
        .split_once("id: install\n")
        .unwrap()
        .1
        .split_once("    - name:")
        .unwrap()
        .0;
    let (variables, script) = step.split_once("      run: |\n").unwrap();
    let mut bash = shell(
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
        .env("RUNNER_TEMP", dir);
    bash.args(["--noprofile", "--norc", "-eo", "pipefail", "-c", script])
        .output()
        .unwrap()
}

#[test]
fn the_action_downloads_its_own_release_or_is_built_where_it_is() {
    let dir = temp_dir();
    let releases = "https://github.com/OWNER/op-conductor-init/releases/download";
    let own = text(&install(dir.path(), "").stdout);
    assert!(
        own.contains(&format!(
            "{releases}/v{}/op-conductor-init-",
            env!("CARGO_PKG_VERSION")
        )),
        "{own}"
    );
    assert_eq!(
        own.lines().last(),
        Some(ROOT),
        "built, with the toolchain of that directory"
    );
    let wanted = install(dir.path(), "v0.1.9");
    let (shown, said) = (text(&wanted.stdout), text(&wanted.stderr));
    assert_eq!(
        wanted.status.code(),
        Some(3),
        "what was asked for is not built: {shown}"
    );
    assert!(
        shown.contains("::error::op-conductor-init v0.1.9")
            && said.contains("no release v0.1.9 at https://"),
        "{said}"
    );
}

#[test]
fn the_newest_release_is_booted_from_the_place_that_has_it() {
    let job = job();
    let tags = "echo 0 refs/tags/op-conductor/v0.9.10; echo 0 refs/tags/op-conductor/v0.9.9; echo 0 refs/tags/op-conductor/v0.9.11-rc.1";
    let stubs = [
        ("git", tags),
        ("docker", "echo \"$3\" | grep -q nexus"),
        ("op-conductor-init", "echo $OP_CONDUCTOR_INIT_GATE_IMAGE"),
    ];
    let mut bash = shell(job.path(), &stubs);
    let output = bash
        .env("NEWEST", "true")
        .args([&format!("{ROOT}/docs/ci/check.sh"), "gate"])
        .output()
        .unwrap();
    let image = "us-docker.pkg.dev/oplabs-tools-artifacts/images/nexus/op-conductor:v0.9.10";
    assert_eq!(text(&output.stdout).trim(), image, "{output:?}");
}

#[test]
fn of_each_release_only_the_last_build_is_kept() {
    let dir = temp_dir();
    let list = "3 x/op-conductor:v0.9.4-aa\n3 x/op-conductor:v0.9.4-ab\n2 x/stub:v0.9.4-cc\n1 x/op-conductor:v0.9.4-dd\n1 <none>:<none>";
    let docker = format!("[ \"$1\" = images ] && echo '{list}' || echo \"$@\"");
    let mut bash = shell(dir.path(), &[("docker", &docker)]);
    let saved = bash
        .args([&format!("{ROOT}/docs/ci/images.sh"), "save", "images.tar"])
        .output()
        .unwrap();
    let names = "x/op-conductor:v0.9.4-aa x/op-conductor:v0.9.4-ab x/stub:v0.9.4-cc";
    assert_eq!(
        text(&saved.stdout).trim(),
        format!("save --output images.tar {names}"),
        "{saved:?}"
    );
    let again = bash.output().unwrap();
    assert_eq!(
        (again.status.code(), text(&again.stdout)),
        (Some(0), String::new()),
        "unchanged ones are saved once"
    );
}

#[test]
fn a_job_takes_the_state_of_its_file_unless_it_is_given_another() {
    let job = job();
    let check = |variables: &[(&str, &str)]| {
        let mut bash = shell(job.path(), &[]);
        bash.envs(variables.iter().copied())
            .args([&format!("{ROOT}/docs/ci/check.sh"), "verify"]);
        // The second line ends with the path that was checked.
        text(&bash.output().unwrap().stdout)
            .lines()
            .nth(1)
            .unwrap()
            .rsplit(' ')
            .next()
            .unwrap()
            .to_owned()
    };
    assert_eq!(check(&[]), "raft-state");
    fs::rename(job.path().join("raft-state"), job.path().join("other")).unwrap();
    fs::write(
        job.path().join("gate.toml"),
        "verify = { state-dir = 'other' }",
    )
    .unwrap();
    assert_eq!(check(&[]), "other");
    assert_eq!(
        check(&[("STATE_DIR", "other/sequencer-1")]),
        "other/sequencer-1"
    );
}

#[test]
fn a_job_boots_no_sample_when_it_cannot_write_where_the_state_is() {
    let dir = temp_dir();
    fs::create_dir(dir.path().join("full")).unwrap();
    let mut bash = shell(
        dir.path(),
        &[
            ("mktemp", "echo full"),
            ("op-conductor-init", "echo booted"),
        ],
    );
    let output = bash
        .arg(format!("{ROOT}/docs/ci/check.sh"))
        .output()
        .unwrap();
    assert_eq!(
        (output.status.code(), text(&output.stdout)),
        (Some(2), String::new())
    );
}

#[test]
fn a_value_is_no_line_of_an_answer_and_no_command_of_github() {
    let job = job();
    fs::write(
        job.path().join("ci.toml"),
        "[verify]\nfail_on = \"x\\n::error title=forged::by a pull request\"",
    )
    .unwrap();
    let mut verify = command(
        job.path(),
        &["verify", "--state-dir", "raft-state", "--format", "github"],
    );
    let output = verify
        .env("OP_CONDUCTOR_INIT_CONFIG", "ci.toml")
        .output()
        .unwrap();
    let said = text(&output.stdout) + &text(&output.stderr);
    assert!(said.contains("forged"), "{said}");
    assert!(
        !said
            .lines()
            .any(|line| line.trim_start().starts_with("::error title=forged")),
        "{said}"
    );
    let label = ["--network", "x\nOK: forged", "--output-dir", "new"];
    let said = text(&run(job.path(), &[&["generate"], &THREE[..], &label].concat()).stdout);
    assert!(
        said.contains("x\\nOK:") && !said.contains("\nOK: forged"),
        "{said}"
    );
}

/// Docker isn't asked: there is none at this socket.
#[cfg(feature = "gate")]
#[test]
fn a_name_is_no_link_in_a_summary() {
    let dir = temp_dir();
    let mut gate = command(
        dir.path(),
        &["gate", "--image", "[x](y)", "--format", "github"],
    );
    let socket = format!("unix://{}/none", dir.path().display());
    let output = gate
        .env("DOCKER_HOST", socket)
        .env("GITHUB_STEP_SUMMARY", "summary")
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    let summary = fs::read_to_string(dir.path().join("summary")).unwrap();
    assert!(
        summary.contains("\\[x](y)") && !summary.contains(" [x](y)"),
        "{summary}"
    );
}

/// The reports of a call that can't be understood, and what it printed.
fn misunderstood(job: &Path, args: &[&str], variables: &[(&str, &str)]) -> [String; 3] {
    let files = ["--junit", "verify.xml", "--html", "verify.html"];
    let mut command = command(job, &[&["verify"], args, &files].concat());
    let output = command.envs(variables.iter().copied()).output().unwrap();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    let read = |name: &str| {
        let path = job.join(name);
        let text = fs::read_to_string(&path).unwrap();
        fs::remove_file(path).unwrap();
        text
    };
    [
        read("verify.xml"),
        read("verify.html"),
        text(&output.stdout),
    ]
}

#[test]
fn a_call_that_is_not_understood_says_so_in_all_its_reports() {
    let dir = temp_dir();
    let json = ("OP_CONDUCTOR_INIT_FORMAT", "json");
    for answer in misunderstood(dir.path(), &["--for", "latest"], &[json]) {
        assert!(
            answer.contains("latest") && answer.contains("--for"),
            "{answer}"
        );
    }
    for answer in misunderstood(
        dir.path(),
        &[],
        &[json, ("OP_CONDUCTOR_INIT_CONFIG", "nothere.toml")],
    ) {
        assert!(answer.contains("nothere.toml"), "{answer}");
    }
    // Other commands have no reports: a file that such a flag names is none.
    fs::write(dir.path().join("notes"), "mine").unwrap();
    run(dir.path(), &["info", "--html", "notes"]);
    assert_eq!(
        fs::read_to_string(dir.path().join("notes")).unwrap(),
        "mine"
    );
}

#[test]
fn a_backup_is_verified_as_the_state_that_is_in_it() {
    let job = job();
    let here = |args: &[&str]| shown(&run(job.path(), args));
    here(&[
        "backup",
        "--archive",
        "--state-dir",
        "raft-state",
        "--backup-dir",
        "backups",
    ]);
    let archive = fs::read_dir(job.path().join("backups"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let name = PathBuf::from("backups")
        .join(archive.file_name().unwrap())
        .display()
        .to_string();
    let expected = here(&["verify", "--state-dir", "raft-state"]).replace("raft-state", &name);
    assert!(expected.starts_with("exit 0"), "{expected}");
    assert_eq!(here(&["verify", "--state-dir", &name]), expected);
    assert_eq!(
        here(&["verify", "--state-dir", "backups"]),
        expected,
        "the newest"
    );
    let json = here(&["verify", "--state-dir", "backups", "--format", "json"]);
    assert!(
        json.contains(&format!("\"path\": \"{name}/sequencer-1\"")),
        "{json}"
    );

    // One that was cut off hides no older one.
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
    let refused = here(&["verify", "--state-dir", "backups"]);
    assert!(
        !refused.starts_with("exit 0")
            && refused.contains("29991231")
            && refused.contains("hint: "),
        "{refused}"
    );
}
