//! Decisions that depend only on the state in the server's own volume.

use std::fs;
use std::os::unix::fs::symlink;
use std::time::Duration;

use insta::assert_snapshot;
use op_conductor_init::raft::LogType;
use op_conductor_init::state::StateDir;
use op_conductor_init::testing::lock;

use super::Volume;
use crate::common::state::append_log_entry;

/// The link may point to a volume with the server's state that is not mounted yet.
#[test]
fn dangling_link_is_not_treated_as_absent_state() {
    let volume = Volume::new();
    symlink("../disk", volume.path("a")).unwrap();
    let output = volume.start("a", &["--first-start"]);
    assert_ne!(output.exit_code(), 0, "{output}");
    assert!(
        output.single_line().contains("following the link"),
        "{output}"
    );
    assert!(volume.path("a").is_symlink());
    assert!(!volume.dir.path().join("disk").exists());
}

#[test]
fn unreadable_neighbor_prevents_generation() {
    let volume = Volume::new();
    symlink("b", volume.path("b")).unwrap();
    let output = volume.start("a", &["--first-start"]);
    assert_ne!(output.exit_code(), 0, "{output}");
    assert!(output.single_line().contains("(os error"), "{output}");
    assert!(!volume.path("a").exists());
}

#[test]
fn running_server_is_read_without_its_locks() {
    let volume = Volume::new();
    volume.add_used_member("a");
    let _locks = lock(&[StateDir::new(volume.path("a"))], Duration::ZERO).unwrap();
    let output = volume.start("a", &[]).single_line();
    assert_snapshot!(volume.without_path(&output));
    assert_eq!(volume.start_json("a", &[])["outcome"], "kept");
}

#[test]
fn concurrent_containers_generate_the_state_once() {
    let volume = Volume::new();
    let results: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..4)
            .map(|_| scope.spawn(|| volume.start("a", &["--lock-timeout", "30s", "--first-start"])))
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .collect()
    });
    for output in results {
        output.expect_exit(0);
    }
    assert_eq!(fs::read_dir(volume.data()).unwrap().count(), 2);
}

#[test]
fn order_and_spelling_of_members_do_not_matter() {
    let volume = Volume::new();
    volume.generate(&["--only", "a"]);
    let flags = [
        "--nodes",
        "c.example:50050,A.example.:50050,b.example:50050",
        "--server-ids",
        "c,a,b",
    ];
    let output = volume.start("a", &flags).expect_exit(0).single_line();
    assert!(output.starts_with("OK: "), "{output}");
    assert_eq!(volume.start_json("a", &flags)["outcome"], "kept");
}

#[test]
fn generated_neighbor_does_not_prevent_generation() {
    let volume = Volume::new();
    volume.generate(&["--only", "a"]);
    let output = volume
        .start("b", &["--first-start"])
        .expect_exit(0)
        .single_line();
    assert!(volume.path("b").join("raft-log.db").exists(), "{output}");
}

#[test]
fn invalid_id_is_not_used_as_a_path() {
    let volume = Volume::new();
    volume.add_used_member("b");
    for id in ["", "../data/b", "."] {
        let output = volume.start(id, &[]).expect_exit(2).single_line();
        assert!(output.contains("--only"), "{id:?}: {output}");
    }
}

#[test]
fn generated_state_of_the_leader_is_refused_for_another_server() {
    let volume = Volume::new();
    volume.generate(&["--only", "a"]);
    fs::rename(volume.path("a"), volume.path("b")).unwrap();
    let output = volume.start("b", &[]).expect_exit(1).single_line();
    assert_snapshot!(volume.without_path(&output));

    // An initial leader that is not the first member recognizes its own state.
    let volume = Volume::new();
    for extra_flags in [
        &["--initial-leader", "b", "--first-start"][..],
        &["--initial-leader", "b"],
    ] {
        volume.start("b", extra_flags).expect_exit(0);
    }
}

/// Starts server `a` with `leader` as the initial leader, and asserts that its state is kept.
/// Returns whether the output warns that the state was generated from other flags.
fn warns_of_other_flags(volume: &Volume, leader: &str) -> bool {
    let flags = ["--initial-leader", leader];
    let output = volume.start("a", &flags).expect_exit(0).single_line();
    assert_eq!(volume.start_json("a", &flags)["outcome"], "kept");
    output.starts_with("WARNING: ") && output.contains("--first-start")
}

#[test]
fn changed_flags_cause_a_warning_until_the_server_has_run() {
    let original_leader = "a";
    let changed_leader = "b";
    let volume = Volume::new();

    // Freshly generated state is compared with the flags.
    volume.generate(&["--only", "a"]);
    assert!(!warns_of_other_flags(&volume, original_leader));
    assert!(warns_of_other_flags(&volume, changed_leader));

    // Once the state has been used, the initial leader no longer matters.
    fs::remove_dir_all(volume.path("a")).unwrap();
    volume.add_used_member("a");
    assert!(!warns_of_other_flags(&volume, original_leader));
    assert!(!warns_of_other_flags(&volume, changed_leader));
}

/// Operators would otherwise forget to clear the first-start marker in Kubernetes.
#[test]
fn first_start_on_used_state_prints_the_command_that_clears_the_marker() {
    let volume = Volume::new();
    volume.generate(&[]);
    let command = r#"kubectl patch configmap op-conductor-first-start --patch '{"data":{"first-start":"false"}}'"#;

    let output = volume.start("a", &["--first-start"]).single_line();
    assert!(!output.contains(command), "no server has run yet");

    // An entry that a leader has appended marks the state as used.
    let index = 3;
    let term = 4;
    append_log_entry(
        &volume.path("a").join("raft-log.db"),
        index,
        term,
        LogType::Noop,
        None,
    );
    let output = volume.start("a", &["--first-start"]).single_line();
    assert!(output.contains(command), "{output}");
}
