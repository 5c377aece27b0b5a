//! `gate` starts the program that a deployment starts, in each kind of image.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{TestImage, gate, run_target};
use crate::common::output::Capture;
use crate::common::{docker, temp_dir};

/// The kinds of image, each with the directory of op-conductor, whether it has a shell, and its
/// Dockerfile lines. `env` stands for an init program, and `true` for another program of the chain.
#[rustfmt::skip]
const IMAGES: [(&str, &str, bool, &str); 6] = [
    ("upstream", "usr/local/bin", true, r#"CMD ["op-conductor"]"#),
    ("slim", "usr/local/bin", false, r#"CMD ["op-conductor"]"#),
    ("entry point", "usr/local/bin", true, r#"ENTRYPOINT ["op-conductor"]"#),
    ("init", "usr/local/bin", true, "ENTRYPOINT [\"/bin/env\"]\nCMD [\"op-conductor\"]"),
    ("several programs", "app", true, r#"ENTRYPOINT ["/bin/true"]"#),
    ("no command", "app", true, ""),
];

/// The ways to name a program, each with the kinds of image in which it starts op-conductor with all
/// settings. `FLAG` stands for a required flag. Without it, the environment has that setting.
#[rustfmt::skip]
const COMMANDS: [(&str, &[&str]); 10] = [
    ("", &["upstream", "slim", "entry point", "init"]),
    ("command: [FLAG]", &["entry point"]),
    ("command: [op-conductor]", &["upstream", "slim", "entry point", "init"]),
    ("command: [op-conductor, FLAG]", &["upstream", "slim", "init"]),
    ("command: [/app/op-conductor, FLAG]", &["no command"]),
    ("command: [sh, -c, exec op-conductor FLAG]", &["upstream", "init"]),
    ("entrypoint: []", &["upstream", "slim", "init"]),
    ("entrypoint: [/app/op-conductor, FLAG]", &["several programs", "no command"]),
    ("entrypoint: [./op-conductor], working_dir: /app", &["several programs", "no command"]),
    ("entrypoint: [/bin/sh, -c], command: ['PATH=/app op-conductor FLAG']", &["several programs", "no command"]),
];

/// The settings of one server, apart from the interval of its health checks.
const VARIABLES: &str = "\
OP_CONDUCTOR_CONSENSUS_ADDR=127.0.0.1
OP_CONDUCTOR_CONSENSUS_PORT=50050
OP_CONDUCTOR_RAFT_SERVER_ID=a
OP_CONDUCTOR_RAFT_STORAGE_DIR=/data
OP_CONDUCTOR_ROLLUP_CONFIG=/rollup.json
OP_CONDUCTOR_NODE_RPC=http://127.0.0.1:9545
OP_CONDUCTOR_EXECUTION_RPC=http://127.0.0.1:8551
OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL=10
OP_CONDUCTOR_HEALTHCHECK_MIN_PEER_COUNT=1
";
const INTERVAL_FLAG: &str = "--healthcheck.interval=1";
const INTERVAL_VARIABLE: &str = "OP_CONDUCTOR_HEALTHCHECK_INTERVAL=1";

/// Returns the path of op-conductor's program.
pub(super) fn conductor_program() -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("oracle/bin/op-conductor-v0.9.4");
    assert!(path.is_file(), "run oracle/build.sh op-conductor:v0.9.4");
    path
}

/// Builds the image of this `kind` from the host's programs.
pub(super) fn build_image(kind: &str) -> TestImage {
    let (_, directory, has_shell, lines) = IMAGES.iter().find(|image| image.0 == kind).unwrap();
    let context = temp_dir();
    let root = context.path().join("root");
    let program = root.join(directory).join("op-conductor");
    copy_to(&conductor_program(), &program);
    let rollup = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/oracle/op-conductor/rollup.json"
    );
    copy_to(Path::new(rollup), &root.join("rollup.json"));
    if *has_shell {
        for tool in ["/bin/sh", "/bin/env", "/bin/true"] {
            let libraries = Command::new("ldd").arg(tool).capture().stdout;
            let libraries = libraries
                .split_whitespace()
                .filter(|word| word.starts_with('/'));
            for path in libraries.chain([tool]) {
                copy_to(Path::new(path), &root.join(&path[1..]));
            }
        }
    }
    TestImage::build_from("scratch", context.path(), &["COPY root /", lines])
}

fn copy_to(source: &Path, destination: &Path) {
    fs::create_dir_all(destination.parent().unwrap()).unwrap();
    fs::copy(source, destination).unwrap();
}

/// Returns a Compose file with one op-conductor, which has no network and these further `keys`.
pub(super) fn compose_file(image: &str, keys: &str) -> String {
    let mut variables = Vec::from_iter(VARIABLES.lines());
    if !keys.contains("FLAG") {
        variables.push(INTERVAL_VARIABLE);
    }
    let variables = variables.join(", ");
    let keys = keys.replace("FLAG", INTERVAL_FLAG);
    format!(
        "services:\n  a: {{image: '{image}', network_mode: none, environment: [{variables}], {keys}}}\n"
    )
}

/// Returns whether op-conductor accepts its settings when Compose starts the file. It then dials its
/// execution client, and exits.
fn starts_with_compose(file: &Path) -> bool {
    let project = format!("oci{}-commands", std::process::id());
    let compose = [
        "compose",
        "--project-name",
        &project,
        "--file",
        file.to_str().unwrap(),
    ];
    let output = Command::new("docker").args(compose).arg("up").capture();
    docker(&[&compose[..], &["down"]].concat());
    output.text().contains("failed to dial address")
}

#[test]
#[ignore = "needs Docker Compose; tests/compose/run.sh runs it"]
fn verdict_agrees_with_compose_for_every_command_and_image() {
    let dir = temp_dir();
    let file = dir.path().join("compose.yaml");
    let mut disagreements = Vec::new();
    for (kind, ..) in IMAGES {
        let image = build_image(kind);
        for (keys, working_kinds) in COMMANDS {
            fs::write(&file, compose_file(&image.name, keys)).unwrap();
            let starts = starts_with_compose(&file);
            let output = gate(&["--conductor-settings", file.to_str().unwrap()]).capture();
            let passes = output.exit_code() == 0;
            if passes != starts || starts != working_kinds.contains(&kind) {
                let verdict = &output.json()["verdict"];
                disagreements.push(format!(
                    "{kind}, `{keys}`: starts: {starts}, gate: {verdict}"
                ));
            }
        }
    }
    assert!(disagreements.is_empty(), "{disagreements:#?}");
}

/// Runs `gate` with the `settings`, asserts its exit status, and returns the report of its target.
pub(super) fn run_with_settings(
    settings: &str,
    args: &[&str],
    exit_code: i32,
) -> serde_json::Value {
    let dir = temp_dir();
    let file = dir.path().join("settings");
    fs::write(&file, settings).unwrap();
    let flags = ["--conductor-settings", file.to_str().unwrap()];
    run_target(&[&flags, args].concat(), exit_code)
}

#[test]
fn command_that_the_image_cannot_start_fails_boot() {
    let image = build_image("slim");
    for (keys, cause) in [
        ("command: [/app/op-conductor]", "/app/op-conductor"),
        ("command: [sh, -c, op-conductor]", "cannot start sh"),
        ("command: [FLAG]", "names a program"),
    ] {
        let target = run_with_settings(&compose_file(&image.name, keys), &[], 1);
        let blocker = &target["blockers"][0];
        assert_eq!(blocker["name"], "boot", "{target:#}");
        assert!(blocker.to_string().contains(cause), "{target:#}");
    }
}

#[test]
fn command_of_every_server_must_start() {
    let image = build_image("slim");
    let second = compose_file(&image.name, "command: [/app/op-conductor]");
    let settings = compose_file(&image.name, "") + &second.replace("services:\n  a:", "  b:");
    run_with_settings(&settings, &[], 1);
}

#[test]
fn official_image_under_the_name_of_a_release_gets_the_command() {
    let image = build_image("slim");
    let official = TestImage {
        name: "us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor:v0.9.5".to_owned(),
    };
    docker(&["tag", &image.name, &official.name]);
    let settings = compose_file("other:1", "command: [FLAG]");
    let target = run_with_settings(&settings, &["--target=v0.9.5"], 1);
    assert!(target["image_notes"][0].to_string().contains("other:1"));
}

#[test]
fn script_is_never_run() {
    let image = build_image("upstream");
    let keys = "command: [sh, -c, 'exit 1; op-conductor']";
    let settings = compose_file(&image.name, keys);
    run_with_settings(&settings, &["--accept=untested:script"], 0);
}

#[test]
fn program_on_a_volume_needs_acceptance_even_if_the_image_has_it_too() {
    let image = build_image("slim");
    for keys in [
        "volumes: ['./new:/usr/local/bin/op-conductor']",
        "volumes: ['./bin:/opt'], command: [/opt/op-conductor]",
    ] {
        let settings = compose_file(&image.name, keys);
        let refusal = run_with_settings(&settings, &[], 2)["reason"].to_string();
        let accept = "--accept=untested:program";
        assert!(refusal.contains(accept), "{refusal}");
        let target = run_with_settings(&settings, &[accept], 0);
        assert_eq!(target["changes"][0]["name"], "untested:program");
    }
}

#[test]
fn list_selects_its_program_if_the_image_has_it() {
    let variables = Vec::from_iter(VARIABLES.lines().map(|line| format!("export {line}\n")));
    let list = format!("{}/app/op-conductor {INTERVAL_FLAG}", variables.concat());

    let several = build_image("several programs");
    let target = run_with_settings(&list, &["--target", &several.name], 0);
    assert_eq!(target["images"][0]["command"][0], "/app/op-conductor");
    let unnamed = list.replace("/app/op-conductor ", "");
    let target = run_with_settings(&unnamed, &["--target", &several.name], 2);
    assert!(target["reason"].to_string().contains("/app/op-conductor"));

    let slim = build_image("slim");
    let target = run_with_settings(&list, &["--target", &slim.name], 0);
    assert!(
        target["untested_parts"][0]
            .to_string()
            .contains("own command")
    );
}
