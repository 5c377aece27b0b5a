//! The safety checks that refuse a restore that could lose entries or votes.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use op_conductor_init::raft::{LAST_VOTE_CAND, LogType};
use op_conductor_init::restore::Error;
use op_conductor_init::state::StateDir;
use op_conductor_init::testing::lock;
use serde_json::json;

use super::finding_ids::{
    DIRECTORY_NAME_MISMATCH, LOG_ROLLBACK, OTHER_CLUSTER, PARTIAL_RESTORE, SERVER_RUNNING,
    TERM_ROLLBACK, VOTE_LOST,
};
use super::{
    ABC, Fixture, GENERATED_TERM, LATER_TERM, assert_refused_until_allowed, numbers_in, restore,
    single_line,
};
use crate::backup::{back_up, back_up_invalid};
use crate::common::command::{run, run_in};
use crate::common::state::{append_log_entry, create_test_cluster};
use crate::common::temp_dir;
use crate::fixtures::cluster::{Cluster, block, block_chain, identical_servers, members};

#[test]
fn locked_database_is_refused() {
    let fixture = Fixture::new();
    let _locks = lock(&[StateDir::new(fixture.state.join("b"))], Duration::ZERO).unwrap();
    assert_refused_until_allowed(&fixture, &["--lock-timeout", "10ms"], &[SERVER_RUNNING]);
}

/// A deleted database has no path, so its lock cannot be found.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn process_that_holds_a_deleted_database_open_is_refused_and_named() {
    let fixture = Fixture::new();
    let log = fixture.state.join("b/raft-log.db");
    let file = File::options().read(true).write(true).open(&log).unwrap();
    let mut holder = Command::new("sleep")
        .arg("1000")
        .stdin(file)
        .spawn()
        .unwrap();
    fs::remove_dir_all(fixture.state.join("b")).unwrap();
    let output = restore(&fixture.backup, &fixture.state, &["--force"]);
    holder.kill().and_then(|()| holder.wait()).unwrap();
    let process = format!("{} (sleep)", holder.id());
    let output = output.expect_exit(1).expect_in_stdout(SERVER_RUNNING);
    assert!(single_line(&output.stdout).contains(&process), "{output}");
}

#[test]
fn voters_of_a_later_generation_count_although_its_term_is_lower() {
    let old = Cluster::new();
    let current = Cluster::new();
    for id in ["a", "b", "c"] {
        old.server(id, 9, &["a", "b", "c"], &[(9, block(100))]);
        current.server(id, 2, &["a", "b", "c", "d"], &block_chain(1));
    }
    let backups = temp_dir();
    let backup = back_up(old.path(), backups.path(), &[]);

    let output = restore(&backup, current.path(), &["--dry-run", "--json"]).expect_exit(1);
    let refused_by = output.json()["plan"]["refused_by"].to_string();
    assert!(refused_by.contains(PARTIAL_RESTORE), "{output}");
}

#[test]
fn refusal_for_a_running_server_never_suggests_allow() {
    let fixture = Fixture::new();
    let _locks = lock(&[StateDir::new(fixture.state.join("b"))], Duration::ZERO).unwrap();
    let state = fixture.state.to_str().unwrap();
    for output in [
        fixture.restore(&["--force", "--lock-timeout", "10ms"]),
        run(&["recover", "plan", state]),
    ] {
        let text = output.expect_exit(1).text();
        assert!(!text.contains("--allow"), "{text}");
    }
}

/// The terms of generated state are planned, and are higher than those of a cluster that an earlier
/// release generated.
#[test]
fn freshly_generated_state_does_not_block_a_restore() {
    let used = Cluster::new();
    let dir = temp_dir();
    for id in ABC {
        used.server(id, 7, &ABC, &[(7, block(100))]);
    }
    let backup = back_up(used.0.path(), &dir.path().join("backups"), &[]);
    restore(&backup, &create_test_cluster(dir.path()), &["--force"]).expect_exit(0);
}

#[test]
fn rollback_of_a_term_vote_or_log_is_refused_if_the_state_of_a_member_is_missing() {
    let fixture_without_c = || {
        let fixture = Fixture::new();
        fs::remove_dir_all(fixture.state.join("c")).unwrap();
        fixture
    };
    let fixture = fixture_without_c();
    fixture.set_term("b", LATER_TERM);
    assert_refused_until_allowed(&fixture, &[], &[TERM_ROLLBACK]);

    let fixture = fixture_without_c();
    fixture.set_vote_term("b", GENERATED_TERM);
    fixture.set_stable("b", LAST_VOTE_CAND, b"c.example:50050");
    assert_refused_until_allowed(&fixture, &[], &[VOTE_LOST]);

    let fixture = fixture_without_c();
    fixture.append_noop("b", 4, 4);
    assert_refused_until_allowed(&fixture, &[], &[LOG_ROLLBACK]);
}

#[test]
fn all_members_may_go_back_by_an_election_but_not_by_another_entry() {
    let fixture = Fixture::new();
    fixture.set_term("b", LATER_TERM);
    fixture.set_vote_term("b", LATER_TERM);
    fixture.append_noop("b", 4, LATER_TERM);
    fixture.restore(&["--dry-run"]).expect_exit(0);

    let log = fixture.state.join("b/raft-log.db");
    append_log_entry(&log, 5, LATER_TERM, LogType::Barrier, None);
    fixture.restore(&["--dry-run"]).expect_exit(0);

    let (kind, data) = members(&ABC);
    append_log_entry(&log, 6, LATER_TERM, kind, Some(&data));
    assert_refused_until_allowed(&fixture, &[], &[LOG_ROLLBACK]);
}

#[test]
fn members_of_a_recovery_are_not_discarded_like_an_election() {
    let fixture = Fixture::new();
    let state = fixture.state.to_str().unwrap();
    let plan = fixture.state.with_file_name("plan.json");
    let plan = plan.to_str().unwrap();
    let planning = [
        "recover",
        "plan",
        state,
        "--remove=c",
        "--allow=RECOVER-001,RECOVER-002",
        "--output",
        plan,
    ];
    for command in [&planning[..], &["recover", "apply", plan, state]] {
        run(command).expect_exit(0);
    }
    fixture.restore(&["--dry-run"]).expect_exit(1);
}

#[test]
fn peer_that_is_ahead_of_the_backup_is_refused() {
    let fixture = Fixture::new();
    let other = Fixture::new();
    other.set_term("c", LATER_TERM);
    other.set_vote_term("c", LATER_TERM);
    other.append_noop("c", 4, LATER_TERM);
    let peer = other.state.join("c");
    assert_refused_until_allowed(
        &fixture,
        &["--peer-state", peer.to_str().unwrap()],
        &[TERM_ROLLBACK, VOTE_LOST, LOG_ROLLBACK],
    );
}

#[test]
fn server_in_the_same_directory_counts_as_a_peer() {
    let fixture = Fixture::new();
    fixture.set_term("b", LATER_TERM);
    fixture.set_vote_term("b", LATER_TERM);
    fixture.set_stable("b", LAST_VOTE_CAND, b"a.example:50050");
    assert_refused_until_allowed(&fixture, &["--node", "a"], &[TERM_ROLLBACK, VOTE_LOST]);
}

/// In a cluster that never ran, no server can have acknowledged an entry.
#[test]
fn single_server_may_be_restored_alone_only_if_the_cluster_never_ran() {
    for has_run in [false, true] {
        let dir = temp_dir();
        let state = create_test_cluster(dir.path());
        if has_run {
            append_log_entry(&state.join("a/raft-log.db"), 4, 4, LogType::Noop, None);
        }
        // Unused servers beside one that has run are an error.
        let create = if has_run { back_up_invalid } else { back_up };
        let backup = create(&state, &dir.path().join("backups"), &[]);
        for id in ["b", "c"] {
            fs::remove_dir_all(state.join(id)).unwrap();
        }

        // A server that has not changed since the backup may always be restored.
        restore(&backup, &state, &["--force", "--node", "a"]).expect_exit(0);

        // A server that has newer entries may not.
        append_log_entry(&state.join("a/raft-log.db"), 5, 4, LogType::Noop, None);
        restore(&backup, &state, &["--force", "--node", "a"])
            .expect_exit(1)
            .expect_in_stdout(PARTIAL_RESTORE);

        // Without any current state, the backup decides.
        fs::remove_dir_all(&state).unwrap();
        let output =
            restore(&backup, &state, &["--force", "--node", "a"]).expect_exit(i32::from(has_run));
        assert_eq!(output.stdout.contains(PARTIAL_RESTORE), has_run, "{output}");
    }
}

#[test]
fn single_server_of_a_used_cluster_is_refused() {
    let fixture = Fixture::new();
    fs::remove_dir_all(fixture.state.join("a")).unwrap();
    assert_refused_until_allowed(&fixture, &["--node", "a"], &[PARTIAL_RESTORE]);
}

#[test]
fn directory_named_after_another_server_is_refused() {
    let fixture = Fixture::new();
    let other = fixture.dir.path().join("other");
    restore(
        &fixture.backup,
        &other.join("x"),
        &["--force", "--node", "a", "--format", "json"],
    )
    .expect_exit(1);

    // A backup of a single server is refused only because its peers are unknown.
    let single = back_up(&fixture.state.join("a"), &fixture.backups(), &[]);
    let plan = restore(&single, &other.join("x"), &["--force", "--format", "json"])
        .expect_exit(1)
        .json();
    assert_eq!(
        plan["plan"]["refused_by"],
        json!([PARTIAL_RESTORE]),
        "{plan:#}"
    );
    assert!(!other.exists());

    // If that is allowed, the server gets a subdirectory.
    let lower_case_id = DIRECTORY_NAME_MISMATCH.to_lowercase();
    let allow = [
        "--force",
        "--allow",
        PARTIAL_RESTORE,
        "--allow",
        &lower_case_id,
    ];
    restore(&single, &other.join("x"), &allow).expect_exit(0);
    assert!(
        other.join("x/a/raft-log.db").is_file(),
        "x is not a server id, so it is the parent directory"
    );

    // A target that holds state is a server directory, so its name must match.
    fs::rename(other.join("x/a"), other.join("y")).unwrap();
    let stdout = restore(&single, &other.join("y"), &["--force"])
        .expect_exit(1)
        .stdout;
    let text = single_line(&stdout);
    assert!(
        text.contains(&format!("error[{DIRECTORY_NAME_MISMATCH}]: y:")),
        "{stdout}"
    );
    assert!(text.contains("\"y\""), "{stdout}");
    assert!(text.contains("\"a\""), "{stdout}");
    restore(&single, &other.join("y"), &allow).expect_exit(0);
}

/// Returns the ids of the safety checks that refuse a dry run of a restore over the fixture's
/// state.
fn refusals(fixture: &Fixture, backup: &Path, flags: &[&str]) -> Vec<String> {
    let output = restore(
        backup,
        &fixture.state,
        &[&["--dry-run", "--format", "json"], flags].concat(),
    )
    .json();
    serde_json::from_value(output["plan"]["refused_by"].clone()).unwrap()
}

/// Returns whether a restore is refused because the backup belongs to another cluster.
fn is_refused_as_foreign(fixture: &Fixture, backup: &Path, flags: &[&str]) -> bool {
    refusals(fixture, backup, flags).contains(&OTHER_CLUSTER.to_owned())
}

/// Appends a configuration entry with these members to the log of server `id`.
fn append_configuration(fixture: &Fixture, id: &str, index: u64, member_ids: &[&str]) {
    let (kind, data) = members(member_ids);
    append_log_entry(
        &fixture.state.join(id).join("raft-log.db"),
        index,
        4,
        kind,
        Some(&data),
    );
}

#[test]
fn backup_of_another_cluster_with_the_same_ids_is_refused() {
    let fixture = Fixture::new();
    let staging = temp_dir();
    let nodes = "a.staging:50050,b.staging:50050,c.staging:50050";
    let state = staging.path().join("state");
    let args = [
        "generate",
        "--server-ids",
        "a,b,c",
        "--initial-leader",
        "a",
        "--nodes",
        nodes,
        "--output-dir",
    ];
    run(&[&args[..], &[state.to_str().unwrap()]].concat()).expect_exit(0);
    let other = back_up(&state, &staging.path().join("backups"), &[]);

    // The addresses show that the clusters differ.
    assert!(is_refused_as_foreign(&fixture, &other, &[]));
    assert!(is_refused_as_foreign(&fixture, &other, &["--node", "a"]));
    let stdout = restore(&other, &fixture.state, &["--dry-run"]).stdout;
    let text = single_line(&stdout);
    assert!(
        text.contains(&format!("error[{OTHER_CLUSTER}]")),
        "{stdout}"
    );
    assert!(text.contains("a.staging:50050"), "{stdout}");

    // The backup is accepted if its addresses are renamed to those of the target.
    let renamed = "a.staging:50050=a.example:50050,b.staging:50050=b.example:50050,c.staging:\
                   50050=c.example:50050";
    assert!(!is_refused_as_foreign(
        &fixture,
        &other,
        &["--rename-address", renamed]
    ));

    // If the server has no state, its neighbors identify the cluster.
    fs::remove_dir_all(fixture.state.join("a")).unwrap();
    assert!(is_refused_as_foreign(&fixture, &other, &["--node", "a"]));
}

#[test]
fn restore_is_refused_if_members_were_added_since_the_backup() {
    let fixture = Fixture::new();
    append_configuration(&fixture, "a", 4, &["a", "d", "e"]);
    let refused = refusals(&fixture, &fixture.backup, &[]);
    assert!(
        refused.contains(&PARTIAL_RESTORE.to_owned()),
        "d and e keep newer state: {refused:?}"
    );
}

/// A server that missed a removal, or was removed itself, is restored as it was.
#[test]
fn members_removed_before_the_backup_do_not_block_a_full_restore() {
    let fixture = Fixture::new();

    // Server `c` was down when `d` was removed.
    for id in ABC {
        append_configuration(&fixture, id, 4, &["a", "b", "c", "d"]);
    }
    for id in ["a", "b"] {
        append_configuration(&fixture, id, 5, &ABC);
    }
    let backup = back_up_invalid(&fixture.state, &fixture.backups(), &[]);
    let flags = ["--dry-run", "--rename-server", "a=x,b=y,c=z"];
    let stderr = restore(&backup, &fixture.dir.path().join("new"), &flags).stderr;
    assert!(
        !stderr.contains(
            Error::PartialRename {
                missing: Vec::new()
            }
            .hint()
            .unwrap()
        ),
        "{stderr}"
    );

    // Server `c` was removed.
    let fixture = Fixture::new();
    for id in ["a", "b"] {
        append_configuration(&fixture, id, 4, &["a", "b"]);
    }
    let backup = back_up_invalid(&fixture.state, &fixture.backups(), &[]);
    let refused = refusals(&fixture, &backup, &[]);
    assert!(
        !refused.contains(&DIRECTORY_NAME_MISMATCH.to_owned()),
        "c has its own name: {refused:?}"
    );
}

/// Returns the last line of `text`, without its indentation.
fn last_line(text: &str) -> &str {
    text.lines().last().unwrap().trim()
}

/// This is the most common refusal during an incident, and operators copy its last line.
#[test]
fn rollback_to_an_older_block_is_reported_once_and_ends_with_the_next_command() {
    // Back up a cluster at block 100, and then append block 101.
    let servers = identical_servers(&[(2, block(100))]);
    let backups = temp_dir();
    let state = servers.0.path();
    let backup = back_up(state, backups.path(), &[]);
    let (_, (_, block_101)) = &block_chain(1)[1];
    for id in ABC {
        append_log_entry(
            &state.join(id).join("raft-log.db"),
            3,
            2,
            LogType::Command,
            Some(block_101),
        );
    }

    // The refusal is short, names both blocks, and does not suggest `--allow`.
    let output = restore(&backup, state, &["--force"]).expect_exit(1);
    let text = single_line(&output.stdout);
    assert_eq!(output.stdout.matches("GUARD-").count(), 1, "{output}");
    let (_, finding) = text
        .split_once(&format!("error[{LOG_ROLLBACK}]: "))
        .unwrap();
    assert!(finding.contains("a, b, c"), "{output}");
    assert_eq!(numbers_in(finding), [101, 100], "{output}");
    assert!(output.stdout.starts_with("REFUSED:"), "{output}");
    assert!(output.stdout.lines().count() < 20, "{output}");
    assert!(!output.text().contains("--allow"), "{output}");

    let dir = state.to_str().unwrap();
    assert_eq!(
        last_line(&output.stderr),
        format!("op-conductor-init verify {dir} --execution-rpc URL")
    );

    // If two stable stores are missing, the suggestion is to recover from the remaining state.
    for id in ["a", "b"] {
        fs::remove_file(state.join(id).join("raft-stable.db")).unwrap();
    }
    let stderr = restore(&backup, state, &["--force"]).stderr;
    assert_eq!(
        last_line(&stderr),
        format!(
            "op-conductor-init recover plan {dir} --execution-rpc \"$CLIENTS\" --output plan.json"
        )
    );

    // If no log is readable, the suggestion is to recover from the backup.
    for id in ABC {
        fs::write(state.join(id).join("raft-log.db"), "").unwrap();
    }
    let stderr = restore(&backup, state, &["--force"]).stderr;
    let backup = backup.to_str().unwrap();
    assert_eq!(
        last_line(&stderr),
        format!(
            "op-conductor-init recover plan {backup} --execution-rpc \"$CLIENTS\" --output plan.json"
        )
    );
}

#[test]
fn recovery_plan_for_other_state_is_refused_with_the_next_command() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    run_in(dir, &["recover", "plan", "state", "--output", "plan.json"]).expect_exit(0);
    let apply = ["recover", "apply", "plan.json", "state"];

    // A server has advanced since the plan was made.
    fixture.append_noop("a", 4, GENERATED_TERM);
    let stderr = run_in(dir, &apply).expect_exit(1).stderr;
    assert!(
        stderr.ends_with("plan state --execution-rpc \"$CLIENTS\" --output plan-2.json\n"),
        "{stderr}"
    );

    // A server has become unreadable.
    fs::write(fixture.state.join("a/raft-log.db"), "noise").unwrap();
    let stderr = run_in(dir, &apply).expect_exit(1).stderr;
    assert!(stderr.ends_with("--output plan-2.json\n"), "{stderr}");

    // A new plan that includes the state can replace it. No server has produced a block, so nothing
    // shows that the unreadable directory is the server's last disk.
    run_in(
        dir,
        &[
            "recover",
            "plan",
            "state",
            "--output",
            "plan-2.json",
            "--allow",
            "RECOVER-001,RECOVER-002",
        ],
    )
    .expect_exit(0);
    run_in(dir, &["recover", "apply", "plan-2.json", "state"]).expect_exit(0);
}
