//! `gate` gives each release the settings that it will get, and can test a program.

use std::fs;

use ring::digest::{SHA256, digest};

use super::commands::{build_image, compose_file, conductor_program, run_with_settings};
use super::run_target;
use crate::common::temp_dir;

const ROLLUP_CONFIG: &str = "OP_CONDUCTOR_ROLLUP_CONFIG=/rollup.json,";

#[test]
fn release_that_needs_a_rollup_config_fails_if_the_settings_have_none() {
    let settings = compose_file("other:1", "").replace(ROLLUP_CONFIG, "");
    let rollup = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/oracle/op-conductor/rollup.json"
    );
    let args = ["--upgrade=v0.9.4..v0.9.4", "--rollup-config", rollup];
    let blocker = run_with_settings(&settings, &args, 1)["blockers"][0].to_string();
    for part in [
        "the old release, op-conductor:v0.9.4,",
        "failed to load rollup config",
        "neither --rollup.config nor --network",
        "--old-conductor-settings",
    ] {
        assert!(blocker.contains(part), "{blocker}");
    }
}

/// Raft rejects a lease timeout that is longer than the heartbeat timeout, which is 1 s by default.
#[test]
fn each_release_gets_its_own_settings_in_the_image_that_they_name() {
    let image = build_image("slim");
    let valid = compose_file(&image.name, "");
    let invalid = compose_file(
        &image.name,
        "command: [op-conductor, --raft.lease-timeout=1h]",
    );
    let other_user = compose_file(&image.name, "user: '1000'");
    let dir = temp_dir();
    let old_file = dir.path().join("old.yaml");
    let args = ["--old-conductor-settings", old_file.to_str().unwrap()];

    for (old, new, blocker) in [
        (&invalid, &valid, Some("boot")),
        (&valid, &invalid, Some("upgrade-1")),
        (&valid, &other_user, Some("user")),
        (&valid, &valid, None),
    ] {
        fs::write(&old_file, old).unwrap();
        let target = run_with_settings(new, &args, blocker.is_some().into());
        assert_eq!(
            target["blockers"][0]["name"].as_str(),
            blocker,
            "{target:#}"
        );
    }
}

#[test]
fn program_is_tested_with_a_command_that_is_meant_for_an_image() {
    let program = conductor_program();
    let checksum = const_hex::encode(digest(&SHA256, &fs::read(&program).unwrap()));
    let settings = compose_file("other:1", "command: [op-conductor, FLAG]");
    let upgrade = format!("--upgrade=v0.9.4..{}", program.display());

    let target = run_with_settings(&settings, &[&upgrade], 0);
    assert_eq!(target["images"][1]["program_sha256"], checksum);
    assert!(
        target["untested_parts"][1]
            .to_string()
            .contains("not tested")
    );
}

#[test]
fn program_that_cannot_run_alone_is_refused_with_the_way_forward() {
    for (program, advice) in [("/bin/true", "CGO_ENABLED=0"), ("./missing", "./missing")] {
        let reason = run_target(&["--target", program], 2)["reason"].to_string();
        assert!(reason.contains(advice), "{reason}");
    }
}
