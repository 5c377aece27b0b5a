//! State whose addresses a recovery or a restore has changed, while the flags still describe the
//! first start.

use std::fs;

use super::{Volume, read_files};
use crate::common::state::V3_PAYLOAD_PATH;
use crate::fixtures::command_line::split_args;
use crate::fixtures::verify_report::run_ok;

const NEW_ADDRESSES: [&str; 2] = ["--nodes", "a.new:50050,b.new:50050,c.new:50050"];

/// Returns a volume with the generated state of all three servers, after `commands` have run in its
/// parent directory.
fn volume_after(commands: &[&str]) -> Volume {
    let volume = Volume::new();
    volume.generate(&["--unsafe-head", V3_PAYLOAD_PATH, "--network", "mainnet"]);
    for command in commands {
        run_ok(volume.dir.path(), &split_args(command));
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
    run_ok(volume.dir.path(), &split_args(&restore));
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
            let (code, output) = volume.start(id, &[]);
            assert_eq!(code, 0, "{id}: {output}");
        }
        assert!(read_files(&volume.data()) == before);
    }
}

#[test]
fn state_without_a_shared_member_is_refused_until_the_flags_are_updated() {
    let volume = recovered_volume("--set a=a.new:50050 --set b=b.new:50050 --set c=c.new:50050");
    let (code, output) = volume.start("b", &[]);
    assert_eq!(code, 1, "{output}");
    assert!(output.contains("update the flags"), "{output}");
    assert!(output.contains("c=c.new:50050"), "{output}");

    let (code, output) = volume.start("b", &NEW_ADDRESSES);
    assert_eq!(code, 0, "{output}");
}

#[test]
fn recovered_state_of_another_server_is_refused() {
    let volume = recovered_volume("--set a=a.new:50050 --initial-leader c");
    fs::remove_dir_all(volume.path("a")).unwrap();
    fs::rename(volume.path("b"), volume.path("a")).unwrap();
    let (code, output) = volume.start("a", &[]);
    assert_eq!(code, 1, "{output}");
    assert!(output.contains("for server b"), "{output}");
}

#[test]
fn recovered_state_of_another_network_is_refused() {
    let volume = recovered_volume("--set a=a.new:50050");
    for (network, expected_status) in [("mainnet", 0), ("sepolia", 1)] {
        let (code, output) = volume.start("a", &["--network", network]);
        assert_eq!(code, expected_status, "{network}: {output}");
    }
}

#[test]
fn generated_state_with_another_address_of_its_own_is_refused() {
    let flags = ["--nodes", "a.new:50050,b.example:50050,c.example:50050"];
    let (code, output) = volume_after(&[]).start("a", &flags);
    assert_eq!(code, 1, "{output}");
}
