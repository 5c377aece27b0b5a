//! Tests of a state directory that root and op-conductor's unprivileged user share.
//! `permission_matrix` tests who can open replaced state.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use tempfile::TempDir;

use crate::common::copy_executable;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{PROGRAM, launcher};
use crate::common::state::{V3_PAYLOAD_PATH, create_test_cluster};

/// A directory in which `state` and `backups` belong to the service user.
struct Host(TempDir);

impl Host {
    fn new() -> Host {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();
        create_test_cluster(dir.path());
        // The service user may be unable to reach the build directory.
        let tool = dir.path().join("tool");
        if fs::hard_link(PROGRAM, &tool).is_err() {
            copy_executable(PROGRAM, &tool);
        }
        fs::copy(V3_PAYLOAD_PATH, dir.path().join("head")).unwrap();
        let host = Host(dir);
        host.expect(0, "mkdir backups; chown -R 4711:4711 state backups head");
        host
    }

    /// Runs a script as root. In it, `$SERVICE` runs the program as the service user.
    fn run(&self, script: &str) -> RunOutput {
        launcher("sh")
            .current_dir(self.0.path())
            .env(
                "SERVICE",
                "setpriv --reuid 4711 --regid 4711 --clear-groups ./tool",
            )
            .env(
                "CLUSTER",
                "--nodes a.example:50050,b.example:50050,c.example:50050 --server-ids a,b,c \
                 --initial-leader a --unsafe-head head --output-dir state",
            )
            .args(["-ec", script])
            .capture()
    }

    #[track_caller]
    fn expect(&self, status: i32, script: &str) {
        self.run(script).expect_exit(status);
    }
}

/// The commands that the service user runs without an operator.
const SERVICE_COMMANDS: &str = "$SERVICE generate $CLUSTER --if-absent --only a
    $SERVICE verify state
    $SERVICE backup state backups";

#[test]
#[ignore = "extended: needs root"]
fn backup_that_the_service_user_cannot_remove_is_reported_by_every_run() {
    const OLD: &str = "backups/raft-backup-20200101-000000";
    const HIDDEN: &str = "backups/.op-conductor-init~new-raft-backup-20200101-000000";
    const PRUNE: &str = "$SERVICE backups prune backups --keep 1";
    // If only a part belongs to root, the rest is deleted first or later, by the order of the entries.
    for owned_by_root in ["", "/b"] {
        let host = Host::new();
        host.expect(0, "$SERVICE backup state backups");
        host.expect(
            0,
            &format!("mv backups/* {OLD}; sleep 1; $SERVICE backup state backups"),
        );
        host.expect(
            0,
            &format!("chown -R 0:0 {OLD}{owned_by_root}; chmod -R a+rX {OLD}"),
        );
        for _ in 0..2 {
            host.run(PRUNE)
                .expect_exit(2)
                .expect_in_stdout("raft-backup-20200101-000000");
        }
        if owned_by_root.is_empty() {
            host.expect(0, &format!("$SERVICE backups verify {OLD}"));
            // Release 0.14.0 left such a backup under its hidden name.
            host.expect(2, &format!("mv {OLD} {HIDDEN}; {PRUNE}"));
        }
        host.expect(0, "./tool backups prune backups --keep 1");
        host.expect(0, "test $(ls -A backups | wc -l) = 1");
    }
}

#[test]
#[ignore = "extended: needs root"]
fn unreadable_directory_blocks_only_if_it_is_named_after_a_member() {
    let host = Host::new();
    host.expect(0, "mkdir -pm 700 state/certs state/restic/snapshots");
    host.expect(0, SERVICE_COMMANDS);

    host.expect(0, "chown 0 state/b; chmod 700 state/b");
    host.expect(2, "$SERVICE verify state");
    host.expect(2, "$SERVICE backup state backups");

    // Only the flags name the members now.
    let first_start = "$SERVICE generate $CLUSTER --if-absent --only a --first-start";
    host.expect(0, "rm -r state/a state/c state/cluster.json");
    host.expect(2, first_start);
    host.expect(0, "rm -r state/b");
    host.expect(0, first_start);
}

#[test]
#[ignore = "extended: needs root"]
fn backup_does_not_omit_a_member_whose_volume_is_not_mounted() {
    let host = Host::new();
    host.expect(
        0,
        "ln -s unmounted state/logs; $SERVICE backup state backups",
    );
    host.expect(0, "rm -r state/b; ln -s unmounted state/b");
    host.expect(2, "$SERVICE backup state backups");
}

#[test]
#[ignore = "extended: needs root"]
fn commands_work_from_a_directory_that_the_user_cannot_enter() {
    let host = Host::new();
    host.expect(0, "mkdir out; chown 4711:4711 out; mkdir -m 700 root-home");
    for line in [
        "generate --nodes a=a.example:1 --initial-leader a --output-dir $TOP/out/generated",
        "verify $TOP/state",
        "backup $TOP/state $TOP/out/directories",
        "backup $TOP/state $TOP/backups --archive",
        "backup $TOP/state - >$TOP/stream",
        "backups verify $TOP/backups",
        "restore $TOP/backups $TOP/out/restored --force",
        "salvage $TOP/state/a --output-dir $TOP/out/salvaged",
        "compact $TOP/state --output-dir $TOP/out/compacted",
        "recover collect $TOP/state --output $TOP/out/facts.json",
    ] {
        let service = "setpriv --reuid 4711 --regid 4711 --clear-groups $TOP/tool";
        host.expect(0, &format!("TOP=$PWD; cd root-home; {service} {line}"));
    }
}

/// A preparation, and a command that writes to `state` or `backups`.
const WRITING_COMMANDS: [(&str, &str); 13] = [
    ("rm -r state/*", "generate $CLUSTER"),
    ("rm -r state; chown 4711 .", "generate $CLUSTER"),
    (
        "rm -r state/a; chown 0 state",
        "generate $CLUSTER --if-absent --only a --first-start",
    ),
    ("", "generate $CLUSTER --force --initial-term 5"),
    ("rmdir backups; chown 4711 .", "backup state backups"),
    ("", "backup state backups --archive"),
    ("./tool backup state old", "restore old state --force"),
    (
        "./tool backup state old; ./tool salvage state/a --output-dir disk
         rm -r state/a; ln -s ../disk/a state/a",
        "restore old state/a --node a --force",
    ),
    (
        "./tool recover plan state --output plan --allow RECOVER-001",
        "recover apply plan --state-dir state",
    ),
    ("", "compact state --in-place"),
    ("", "salvage state/a --in-place"),
    ("mv state/a .", "salvage a --output-dir state"),
    (
        "./tool log export state/b >log; rm -r state/b",
        "log import state/b log",
    ),
];

#[test]
#[ignore = "extended: needs root"]
fn service_user_owns_what_root_writes() {
    for (preparation, command) in WRITING_COMMANDS {
        let host = Host::new();
        host.expect(
            0,
            &format!("umask 077; {preparation}\n./tool {command}\n{SERVICE_COMMANDS}"),
        );
        let foreign =
            host.run("find -L state/* backups -name '.replaced-*' -prune -o ! -uid 4711 -print");
        assert_eq!(foreign.exit_code(), 0, "{command}: {foreign}");
        assert_eq!(foreign.stdout, "", "{command}");
    }
}

#[test]
#[ignore = "extended: needs root and strace"]
fn killed_command_of_root_blocks_the_service_user_only_after_its_commit_point() {
    for (preparation, command) in WRITING_COMMANDS {
        let mut kill_count = 0;
        for (syscall, occurrence) in [
            ("fsync", 1),
            ("/^rename", 1),
            ("renameat2", 1),
            ("unlinkat", 2),
        ] {
            let host = Host::new();
            host.expect(0, preparation);
            let killed = host.run(&format!(
                "umask 077; exec strace -f -o /dev/null -e trace={syscall} \
                 -e inject={syscall}:signal=KILL:when={occurrence} ./tool {command}"
            ));
            kill_count += usize::from(killed.status.code().is_none());

            let context = format!("# {command}, killed at {syscall}\n");
            let is_committed = !host.run("find . -name journal.json").stdout.is_empty();
            if is_committed {
                host.expect(
                    1,
                    &format!("{context}$SERVICE generate $CLUSTER --if-absent --only a"),
                );
            } else if host.run("ls state/a state/b").status.success() {
                host.expect(0, &format!("{context}{SERVICE_COMMANDS}"));
            } else {
                // The command was to create the missing state, which the service user now does.
                let generate = "chown 4711 state; $SERVICE generate $CLUSTER";
                host.expect(0, &format!("{context}{generate}\n{SERVICE_COMMANDS}"));
            }
        }
        assert!(kill_count >= 3, "{command}");
    }
}

#[test]
#[ignore = "extended: needs root"]
fn backup_with_a_file_of_root_is_not_given_away() {
    let host = Host::new();
    host.expect(0, "chown 0 state/cluster.json; ./tool backup state backups");
    assert_eq!(host.run("stat -c %u backups/*").stdout, "0\n");
}

#[test]
#[ignore = "extended: needs root"]
fn backup_into_a_server_directory_that_cannot_be_listed_is_refused() {
    let host = Host::new();
    host.expect(0, "mv backups state/a; chmod 311 state/a");
    let refused = host.run("$SERVICE backup state/a state/a/backups");
    assert!(!refused.status.success(), "{refused}");
    assert_eq!(host.run("ls -A state/a/backups").stdout, "");
}

#[test]
#[ignore = "extended: needs root"]
fn restore_by_root_takes_the_owner_of_the_other_servers_without_a_warning() {
    let host = Host::new();
    host.expect(
        0,
        "chown -R 4712 state; ./tool backup state old; chown -R 4711 state",
    );
    host.run("chown 0 state; rm -r state/b; ./tool restore old state --force >out")
        .expect_exit(0)
        .expect_in_stderr("owned by user 4711");
    host.expect(1, "grep NODE-007 out");
    host.expect(0, "$SERVICE verify state");
}

#[test]
#[ignore = "extended: needs root"]
fn restore_reports_the_changed_user_of_any_server() {
    let host = Host::new();
    host.expect(0, "./tool backup state old");
    host.run("chgrp -R 4999 state/a; chown -R 4712 state/b; ./tool restore old state --force")
        .expect_exit(0)
        .expect_in_stderr("owned by user 4712");
}

#[test]
#[ignore = "extended: needs root"]
fn restore_does_not_report_a_group_that_it_could_not_set() {
    let host = Host::new();
    let restore = host.run(
        "chown -R 0:0 state; ./tool backup state old; chgrp -R 4711 state
         setpriv --bounding-set -all --inh-caps -all --clear-groups ./tool restore old state --force",
    );
    let restore = restore.expect_exit(0);
    assert_eq!(host.run("stat -c %g state/a/raft-log.db").stdout, "0\n");
    assert!(!restore.stderr.contains("owned by"), "{restore}");
}

#[test]
#[ignore = "extended: needs root"]
fn backup_by_root_is_usable_although_root_owns_the_cluster_file() {
    let host = Host::new();
    host.expect(
        0,
        "chown 0 state/cluster.json; chmod 644 state/cluster.json",
    );
    host.expect(
        0,
        "./tool backup state backups; $SERVICE backups verify backups",
    );
}

#[test]
#[ignore = "extended: needs root"]
fn root_without_capabilities_is_told_how_to_restore() {
    let host = Host::new();
    host.expect(0, "./tool backup state old --archive");
    let restore = "setpriv --bounding-set -all --inh-caps -all ./tool restore old new --force";
    host.run(restore)
        .expect_exit(2)
        .expect_in_stderr("--owner 0:0");
    host.expect(0, &format!("{restore} --owner 0:0"));
}

/// Runs the program as another member of the service user's group.
const AS_MEMBER: &str = "setpriv --reuid 4712 --regid 4712 --groups 4711 ./tool";

/// Returns a host with a backup and a plan, whose state `owner` has since shared as `fsGroup` does.
fn shared_host(owner: &str) -> Host {
    let host = Host::new();
    host.expect(
        0,
        &format!(
            "./tool backup state old; ./tool recover plan state --output plan --allow RECOVER-001
         chmod -R a+rX old plan; chown -R {owner} state; chmod -R g=u,o= state
         chmod g+s state state/*/"
        ),
    );
    host
}

#[track_caller]
fn assert_service_user_can_write(host: &Host, context: &str) {
    let denied = host.run(
        "setpriv --reuid 4711 --regid 4711 --clear-groups \
         find state/* -name '.*' -prune -o ! -writable -print",
    );
    assert_eq!(denied.expect_exit(0).stdout, "", "{context}");
}

/// Runs the program as a user who shares no group with the service user.
const AS_OUTSIDER: &str = "setpriv --reuid 4712 --regid 4712 --clear-groups ./tool";

#[test]
#[ignore = "extended: needs root and setfacl"]
fn former_owner_and_group_keep_their_access_whatever_the_default_list_says() {
    for (owner, entries) in [
        ("4711:4711", "d:u:4711:rwX"),
        ("4711:4711", "d:g:4711:rwX"),
        ("4711:4711", "d:g:4711:rw"),
        ("4711:4711", "d:u:4711:rw"),
        ("4711:4711", "d:g:4713:rwX"),
        ("4711:4711", "d:g:4711:rwX,d:u:4711:rX"),
        ("daemon:4711", "d:g:4713:rwX"),
    ] {
        let host = shared_host(owner);
        host.expect(0, &format!("setfacl -R -m u:4712:rwX,{entries} state"));
        host.expect(0, &format!("{AS_OUTSIDER} restore old state --force"));
        assert_service_user_can_write(&host, entries);
    }
}

#[test]
#[ignore = "extended: needs root and setfacl"]
fn neither_a_backup_nor_a_default_list_widens_the_access_to_a_database() {
    for preparation in [
        "setfacl -R -m u:4712:rwX state; ./tool backup state old",
        "chmod 660 state/*/*.db; ./tool backup state old; chmod 600 state/*/*.db",
        "chmod 660 state/*/*.db; ./tool backup state old; setfacl -R -m d:u:4712:rwX state",
    ] {
        let host = Host::new();
        host.expect(0, preparation);
        let list = "getfacl state/a state/a/*.db";
        let before = host.run(list).expect_exit(0).stdout;
        host.expect(0, "./tool restore old state --force");
        assert_eq!(host.run(list).stdout, before, "{preparation}");
    }
}

#[test]
#[ignore = "extended: needs root"]
fn owner_copies_state_although_its_group_cannot_be_set() {
    Host::new().expect(
        0,
        "chgrp -R 0 state; $SERVICE salvage state/a -o backups/1
         $SERVICE compact state -o backups/2",
    );
}

#[test]
#[ignore = "extended: needs root"]
fn copy_in_the_directory_of_another_user_keeps_its_owner_without_a_warning() {
    let host = Host::new();
    let copied = host.run(
        "chown 4712 backups; ./tool compact state -o backups/1 --quiet
         stat -c '%u %a' backups/1/a/raft-log.db",
    );
    assert_eq!(copied.stderr, "");
    assert_eq!(copied.stdout, "4711 600\n");
}

#[test]
#[ignore = "extended: needs root"]
fn empty_volume_is_filled_although_its_group_cannot_be_set() {
    let host = shared_host("0:4711");
    host.expect(
        0,
        "rm -r state/*; chmod g-s state
         setpriv --bounding-set -all --inh-caps -all --clear-groups ./tool generate $CLUSTER",
    );
    assert_eq!(host.run("stat -c %a state/a/raft-log.db").stdout, "600\n");
}

#[test]
#[ignore = "extended: needs root, setfacl and strace"]
fn denied_group_or_list_is_fatal_only_if_it_locks_the_owner_out() {
    for (preparation, syscall) in [
        ("chmod -R g-s state", "fchownat,fsetxattr"),
        ("setfacl -R -m u:4712:rwX state", "fsetxattr"),
    ] {
        let host = shared_host("4711:4711");
        host.expect(0, preparation);
        let strace = format!("strace -f -o /dev/null -e inject={syscall}:error=EOPNOTSUPP");
        for command in [
            "restore old state --force",
            "restore old state --dry-run",
            "recover apply plan state --dry-run",
        ] {
            host.run(&format!("{strace} {AS_MEMBER} {command}"))
                .expect_exit(2)
                .expect_in_stderr("--owner");
        }
        assert_eq!(host.run("find state ! -uid 4711").stdout, "");
        host.expect(0, &format!("{strace} $SERVICE restore old state --force"));
    }

    // If only the group is denied, the owner keeps access through the list.
    let host = shared_host("4711:4711");
    let strace = "strace -f -o /dev/null -e inject=fchownat:error=EOPNOTSUPP";
    host.expect(
        0,
        &format!("chmod -R g-s state; {strace} {AS_MEMBER} restore old state --force"),
    );
    assert_service_user_can_write(&host, "without the group");
}

#[test]
#[ignore = "extended: needs root, setfacl and unshare"]
fn inherited_list_takes_the_place_of_one_that_cannot_be_copied() {
    let host = shared_host("0:0");
    host.expect(
        0,
        "chmod -R g= state; setfacl -R -m u:4711:rwX -m d:u:4711:rwx state",
    );
    host.run("unshare --map-root-user ./tool recover apply plan state --quiet")
        .expect_exit(0)
        .expect_in_stderr("does not keep its access control list");
    assert_service_user_can_write(&host, "in a user namespace");
}

#[test]
#[ignore = "extended: needs root and strace"]
fn transient_io_error_does_not_lock_the_service_user_out() {
    let host = Host::new();
    for call_number in 1.. {
        let script = format!(
            "rm -r state; mkdir -p state/a; chgrp 4711 state/a; chmod 2770 state/a
             strace -f -o trace -P state/a -e inject=statx:error=EIO:when={call_number} \
                 ./tool generate $CLUSTER --only a --quiet || exit 0
             setpriv --reuid 4711 --regid 4711 --clear-groups test -w state/a/raft-log.db"
        );
        host.expect(0, &script);
        let trace = fs::read_to_string(host.0.path().join("trace")).unwrap();
        if !trace.contains("INJECTED") {
            assert!(call_number > 1, "{trace}");
            break;
        }
    }
    host.expect(0, "test -f state/a/raft-log.db");
}

#[test]
#[ignore = "extended: needs root and strace"]
fn transient_io_error_does_not_change_the_group_or_mode_of_a_database() {
    let host = Host::new();
    host.expect(0, "chgrp 4712 state/a/*.db; chmod 640 state/a/*.db");
    host.expect(0, "mv state original");
    for call_number in 1.. {
        let output = host.run(&format!(
            "rm -rf state; cp -a original state
             strace -f -o trace -P state/a/raft-stable.db -e inject=statx:error=EIO:when={call_number} \
                 ./tool generate $CLUSTER --force --initial-term 5"
        ));
        let access = host.run("stat -c '%g %a' state/a/raft-stable.db");
        assert_eq!(access.stdout, "4712 640\n", "call {call_number}");
        let trace = fs::read_to_string(host.0.path().join("trace")).unwrap();
        if !trace.contains("INJECTED") {
            assert!(call_number > 1, "{trace}");
            output.expect_exit(0);
            break;
        }
    }
}

#[test]
#[ignore = "extended: needs root and strace"]
fn snapshot_that_cannot_be_inspected_does_not_block_its_restore() {
    Host::new().expect(
        0,
        "./tool recover plan state --output plan --allow RECOVER-001
         ./tool recover apply plan --state-dir state
         ./tool backup state old
         strace -f -o trace -P state/a/snapshots/*/state.bin -e inject=statx,openat:error=EIO \
             ./tool restore old state --force
         grep -q INJECTED trace
         $SERVICE verify state",
    );
}

#[test]
#[ignore = "extended: needs root"]
fn restore_gives_the_group_back_the_access_that_the_backup_records() {
    let host = shared_host("0:4711");
    let line =
        "./tool backup state new; chmod -R g-w state/*/*.db; ./tool restore new state --force";
    host.expect(0, line);
    assert_service_user_can_write(&host, line);
}

#[test]
#[ignore = "extended: needs root"]
fn requested_owner_ends_the_access_of_other_users() {
    let host = Host::new();
    host.expect(
        0,
        "chmod -R 777 state; ./tool generate $CLUSTER --force --initial-term 5 --owner 4712:4712",
    );
    let shared = host.run("find state/a -name '*.db' -perm /077");
    assert_eq!(shared.expect_exit(0).stdout, "");
}
