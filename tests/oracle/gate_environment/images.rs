//! The image that is tested is the image that will be deployed.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use serde_json::{Value, json};

use super::{INVALID_CMD, TestImage, gate, parse_report, remove_leftovers, run_target};
use crate::common::docker;
use crate::common::output::Capture;
use crate::common::temp_dir;

/// An init program, which runs its arguments like `tini --`.
const INIT_PROGRAM: &str = r#"package main

import (
	"os"
	"syscall"
)

func main() {
	panic(syscall.Exec(os.Args[1], os.Args[1:], os.Environ()))
}
"#;

/// Runs `gate`, and returns the user of the server's container and whether its root is read-only.
fn user_and_read_only(args: &[&str]) -> String {
    let output = gate(args).arg("--keep").capture();
    let report = output.json();
    let network = report["targets"][0]["kept"].as_str();
    let network = network.unwrap_or_else(|| panic!("{report:#}"));

    let servers = docker(&["ps", "-aq", "--filter", &format!("name={network}-node-")]);
    let format = "{{.Config.User}} {{.HostConfig.ReadonlyRootfs}}";
    let settings = docker(&["inspect", "--format", format, &servers]);
    remove_leftovers(network);
    parse_report(&output, 0);
    settings
}

/// Upgrades two servers without a rollback, asserts that this passes, and returns the report.
fn run_upgrade(args: &[&str]) -> Value {
    let cluster = ["--nodes=a:50050,b:50050", "--server-ids=a,b"];
    run_target(&[args, &cluster, &["--no-rollback"]].concat(), 0)
}

#[test]
fn name_of_both_a_local_image_and_a_release_is_refused() {
    let image = TestImage::tag("op-conductor:v0.7.3");
    let upgrade = format!("v0.9.4..{}", image.name);
    for args in [["--target", &image.name], ["--upgrade", &upgrade]] {
        let report = gate(&args).capture().expect_exit(2).json();
        let hint = report["error"]["hint"].as_str().unwrap();
        assert!(
            hint.contains(" docker.io/library/op-conductor:v0.7.3 "),
            "{hint}"
        );
        assert!(hint.contains(" v0.7.3 "), "{hint}");
    }

    let target = run_target(&["--target", "docker.io/library/op-conductor:v0.7.3"], 0);
    assert_eq!(target["images"][0]["version"], "v0.9.4");
}

#[test]
fn local_image_is_tested_if_its_version_is_not_a_known_release() {
    let image = TestImage::tag("op-conductor:v0.99.0");
    let target = run_target(&["--target", &image.name], 0);
    assert_eq!(target["images"][0]["name"], "op-conductor:v0.99.0");
}

#[test]
fn every_report_has_the_id_of_the_image() {
    let image = TestImage::build(&[r#"CMD ["--help"]"#]);
    let id = docker(&["inspect", "--format", "{{.Id}}", &image.name]);
    let dir = temp_dir();
    let args = ["--target", &image.name];

    assert_eq!(run_target(&args, 0)["images"][0]["id"], id.as_str());

    gate(&args)
        .arg("--format=text")
        .capture()
        .expect_in_stdout(&id);

    gate(&args)
        .current_dir(dir.path())
        .args(["--format=github", "--junit=gate.xml", "--html=gate.html"])
        .env("GITHUB_STEP_SUMMARY", "summary.md")
        .capture()
        .expect_exit(0);
    for name in ["gate.xml", "gate.html", "summary.md"] {
        let report = fs::read_to_string(dir.path().join(name)).unwrap();
        assert!(
            report.contains(id.trim_start_matches("sha256:")),
            "{name}: {report}"
        );
    }
}

#[test]
fn flags_in_cmd_reach_the_release() {
    let image = TestImage::build(&[INVALID_CMD]);
    let target = run_target(&["--target", &image.name], 1);
    assert_eq!(target["fault"], "release");
    assert_eq!(
        target["images"][0]["command"],
        json!(["--raft.lease-timeout"])
    );
}

/// op-conductor would exit, because nothing listens at this address in its container.
#[test]
fn address_in_the_environment_of_the_image_is_not_contacted() {
    let image = TestImage::build(&["ENV OP_CONDUCTOR_ROLLUPBOOST_WS_URL=ws://127.0.0.1:9"]);
    run_target(&["--target", &image.name], 0);
}

#[test]
fn image_with_an_init_program_and_a_named_user_runs_as_that_user() {
    let context = temp_dir();
    fs::write(context.path().join("init.go"), INIT_PROGRAM).unwrap();
    let build = Command::new("go")
        .current_dir(context.path())
        .args(["build", "-o", "init", "init.go"])
        .envs([("CGO_ENABLED", "0"), ("GOOS", "linux")])
        .output()
        .unwrap();
    assert!(build.status.success(), "{build:?}");
    let etc = context.path().join("etc");
    fs::create_dir(&etc).unwrap();
    fs::write(
        etc.join("users"),
        "nonroot:x:65532:65532::/:/sbin/nologin\n",
    )
    .unwrap();
    symlink("users", etc.join("passwd")).unwrap();
    let lines = [
        "COPY init /init",
        "COPY etc /etc",
        "USER nonroot",
        r#"ENTRYPOINT ["/init"]"#,
        r#"CMD ["/main"]"#,
    ];
    let image = TestImage::build_in(context.path(), &lines);

    assert_eq!(
        user_and_read_only(&["--target", &image.name]),
        "nonroot false"
    );
}

#[test]
fn user_and_read_only_root_of_a_deployment_are_applied() {
    assert_eq!(
        user_and_read_only(&["--user=1000:1000", "--read-only", "--checks=restart"]),
        "1000:1000 true"
    );
}

#[test]
fn security_context_of_the_settings_is_applied() {
    let manifest = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/deploy/kubernetes/statefulset.yaml"
    );
    let args = ["--target=v0.9.4", "--conductor-settings", manifest];
    assert_eq!(user_and_read_only(&args), "1000:1000 true");

    // The kubelet would not start this image, which runs as root.
    let image = TestImage::build(&[r#"CMD ["--help"]"#]);
    let dir = temp_dir();
    let pod = dir.path().join("pod.yaml");
    let container = "{args: [--paused=false], securityContext: {runAsNonRoot: true}}";
    fs::write(
        &pod,
        format!("kind: Pod\nspec: {{containers: [{container}]}}"),
    )
    .unwrap();
    let args = [
        "--target",
        &image.name,
        "--conductor-settings",
        pod.to_str().unwrap(),
        "--accept=untested:required-flags",
    ];
    let target = run_target(&args, 1);
    assert!(
        target["blockers"].to_string().contains("runAsNonRoot"),
        "{target:#}"
    );
}

#[test]
fn image_that_cannot_be_run_is_inconclusive_and_identified() {
    let image = TestImage::build(&["ENTRYPOINT []"]);
    for (args, reason) in [
        (["--target", &image.name], "neither an ENTRYPOINT nor a CMD"),
        (["--user", "nobody"], "does not list the user nobody"),
    ] {
        let target = run_target(&args, 2);
        assert!(
            target["reason"].as_str().unwrap().contains(reason),
            "{target:#}"
        );
        assert!(target["images"][0]["id"].is_string(), "{target:#}");
    }
}

#[test]
fn change_of_the_user_from_a_built_release_is_a_warning_unless_the_user_is_set() {
    let image = TestImage::build(&["USER 65532:65532"]);
    let upgrade = format!("--upgrade=v0.9.4..{}", image.name);

    let target = run_upgrade(&[&upgrade]);
    let warning = target["warnings"][0].as_str().unwrap();
    assert!(
        warning.contains("root") && warning.contains("65532:65532"),
        "{warning}"
    );

    let target = run_upgrade(&[&upgrade, "--user=1000"]);
    assert_eq!(target["warnings"], Value::Null);
}

#[test]
fn change_of_the_user_between_named_images_fails_until_it_is_accepted() {
    let old = TestImage::build(&[]);
    let new = TestImage::build(&["USER 65532:65532"]);
    let upgrade = format!("--upgrade={}..{}", old.name, new.name);

    let target = run_target(&[&upgrade, "--no-rollback"], 1);
    assert_eq!(target["blockers"][0]["accept"], "user", "{target:#}");
    assert_eq!(target["fault"], "release");

    run_target(&[&upgrade, "--no-rollback", "--accept=user"], 0);
}

#[test]
fn upgrade_lists_the_flags_that_were_added() {
    let target = run_upgrade(&["--upgrade=v0.7.3..v0.9.4"]);
    let added = target["flag_changes"]["added"].as_array().unwrap();
    assert!(added.contains(&json!("--override.karst")), "{added:?}");
    assert!(!added.contains(&json!("--raft.server.id")), "{added:?}");
}
