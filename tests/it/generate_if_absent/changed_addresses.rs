//! State whose addresses a recovery or a restore has changed, while the flags still describe the
//! first start.

use std::fs;

use super::{Volume, read_files};
use crate::common::command::run_in;
use crate::common::state::V3_PAYLOAD_PATH;
use crate::fixtures::command_line::split_args;

const NEW_ADDRESSES: [&str; 2] = ["--nodes", "a.new:50050,b.new:50050,c.new:50050"];

/// Returns a volume with the generated state of all three servers, after `commands` have run in its
/// parent directory.
fn volume_after(commands: &[&str]) -> Volume {
    let volume = Volume::new();
    volume.generate(&["--unsafe-head", V3_PAYLOAD_PATH, "--network", "mainnet"]);
    for command in commands {
        run_in(volume.dir.path(), &split_args(command)).expect_exit(0);
    }
    volume
}

fn recovered_volume(plan_flags: &str) -> Volume {
    volume_after(&[
        &format!("recover plan data {plan_flags} --allow RECOVER-001 --output plan.json"),
        "recover apply plan.json data",
    ])
}

/// Returns a volume to which a backup was restored before any server had run.
fn restored_volume(restore_flags: &str) -> Volume {
    let volume = volume_after(&["backup data backups"]);
    fs::remove_dir_all(volume.data()).unwrap();
    let restore = format!("restore backups data --force {restore_flags}");
    run_in(volume.dir.path(), &split_args(&restore)).expect_exit(0);
    volume
}

#[test]
fn recovered_or_restored_state_that_shares_a_member_with_the_flags_is_kept() {
    for volume in [
        recovered_volume("--set a=a.new:50050"),
        recovered_volume("--set a=a.new:50050 --set b=b.new:50050 --initial-leader b"),
        recovered_volume("--set b=b.new:50050 --remove c --add d=d.new:50050"),
        restored_volume("--rename-address a.example:50050=a.new:50050"),
    ] {
        let before = read_files(&volume.data());
        for id in ["a", "b"] {
            volume.start(id, &[]).expect_exit(0);
        }
        assert!(read_files(&volume.data()) == before);
    }
}

#[test]
fn state_without_a_shared_member_is_refused_until_the_flags_are_updated() {
    let volume = recovered_volume("--set a=a.new:50050 --set b=b.new:50050 --set c=c.new:50050");
    let output = volume.start("b", &[]).expect_exit(1).single_line();
    assert!(output.contains("update the flags"), "{output}");
    assert!(output.contains("c=c.new:50050"), "{output}");

    volume.start("b", &NEW_ADDRESSES).expect_exit(0);
}

#[test]
fn recovered_state_of_another_server_is_refused() {
    let volume = recovered_volume("--set a=a.new:50050 --initial-leader c");
    fs::remove_dir_all(volume.path("a")).unwrap();
    fs::rename(volume.path("b"), volume.path("a")).unwrap();
    let output = volume.start("a", &[]).expect_exit(1).single_line();
    assert!(output.contains("for server b"), "{output}");
}

#[test]
fn recovered_state_of_another_network_is_refused() {
    let volume = recovered_volume("--set a=a.new:50050");
    for (network, expected_status) in [("mainnet", 0), ("sepolia", 1)] {
        volume
            .start("a", &["--network", network])
            .expect_exit(expected_status);
    }
}

#[test]
fn generated_state_with_another_address_of_its_own_is_refused() {
    let flags = ["--nodes", "a.new:50050,b.example:50050,c.example:50050"];
    volume_after(&[]).start("a", &flags).expect_exit(1);
}
