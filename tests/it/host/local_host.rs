//! Tests how the built program inspects its host: systemd units, hidden processes, database locks,
//! user accounts and name resolution. Each test runs in new namespaces, so it sees no process,
//! mount or network of the machine.

use crate::common::output::Capture;
use crate::common::program::{HIDE_CONDUCTORS, PROGRAM, launcher};
use crate::common::state::V3_PAYLOAD_PATH;
use crate::common::temp_dir;

/// Prepares a working directory with the generated state of server `a` in `state`.
///
/// `run` runs the program with only the directory `bin` on its `PATH`, and prints its exit status.
/// `program NAME SCRIPT` adds a shell script to that directory.
const SETUP: &str = r#"
    set -eu
    exec 2>&1
    BINARY=$0
    chmod 755 . && mkdir bin
    run() { env -i PATH="$PWD/bin" "$BINARY" "$@" && echo "status 0" || echo "status $?"; }
    program() { printf '#!/bin/sh\n%s\n' "$2" >"bin/$1" && chmod +x "bin/$1"; }
    CLUSTER="--nodes a:1,b:1,c:1 --server-ids a,b,c --initial-leader a"
    "$BINARY" generate $CLUSTER --output-dir state >/dev/null
"#;

/// Starts a process of another user that looks like an op-conductor, and waits until it runs.
const START_CONDUCTOR_OF_OTHER_USER: &str = r#"
    cp "$(command -v sleep)" op-conductor
    setpriv --reuid 4711 --regid 4711 --clear-groups ./op-conductor 600 &
    until grep -q op-conductor "/proc/$!/comm"; do sleep 0.01; done
"#;

/// Runs a shell script after [`SETUP`], and returns its output on one line. All processes that the
/// script starts end with it.
pub(crate) fn run_on_new_host(script: &str) -> String {
    let dir = temp_dir();
    let output = launcher("unshare")
        .args([
            "--mount",
            "--net",
            "--pid",
            "--fork",
            "--mount-proc",
            "sh",
            "-c",
        ])
        .arg(format!("{SETUP}{script}"))
        .arg(PROGRAM)
        .env_remove(HIDE_CONDUCTORS)
        .current_dir(dir.path())
        .capture()
        .expect_exit(0);
    let transcript = output.transcript();
    transcript.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub(crate) fn assert_contains(output: &str, expected: &[&str]) {
    for text in expected {
        assert!(output.contains(text), "expected {text:?} in: {output}");
    }
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn unit_is_read_by_the_rules_of_systemd_without_other_programs() {
    let output = run_on_new_host(
        r#"
        echo "OP_CONDUCTOR_RAFT_SERVER_ID='b'" >first.env
        echo "OP_CONDUCTOR_RAFT_STORAGE_DIR='state'" >second.env
        program systemctl "echo 'Id=op-conductor.service
LoadState=loaded
ExecStart={ argv[]=op-conductor ; }
Environment=OP_CONDUCTOR_RAFT_SERVER_ID=c
EnvironmentFiles=$PWD/first.env (ignore_errors=no)
EnvironmentFiles=$PWD/second.env (ignore_errors=no)
WorkingDirectory=$PWD'"
        run info
        "#,
    );
    assert_contains(
        &output,
        &["local op-conductor in /", "/state/b", "status 0"],
    );
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn wildcards_in_an_environment_file_are_expanded() {
    // Only the files that glob(3) finds, in its order, select the server `b`.
    for pattern in [
        "env.d/*.env",
        "env.d/**.env",
        "env.d/[0-9]?.env",
        "env.d/[!x]0.env",
        "env.d/[^x]0.env",
        "env.d/[]2-]0.env",
        "env.d/*0*v",
        "env*/*.env",
        r"env.d/\20.env",
    ] {
        let output = run_on_new_host(&format!(
            r#"
            mkdir env.d && touch env.file
            echo OP_CONDUCTOR_RAFT_SERVER_ID=b >env.d/20.env
            echo OP_CONDUCTOR_RAFT_SERVER_ID=a >env.d/10.env
            echo OP_CONDUCTOR_RAFT_SERVER_ID=c >env.d/30.env.old
            echo OP_CONDUCTOR_RAFT_STORAGE_DIR=/hidden | tee env.d/.0.env >env.d/.env
            program systemctl "printf %s 'Id=op-conductor.service
LoadState=loaded
ExecStart={{ argv[]=op-conductor ; }}
Environment=OP_CONDUCTOR_RAFT_STORAGE_DIR=$PWD/state
EnvironmentFiles=$PWD/{pattern} (ignore_errors=no)
EnvironmentFiles=$PWD/missing/*.env (ignore_errors=yes)'"
            run info
            "#
        ));
        assert!(output.contains("/state/b"), "{pattern}: {output}");
        assert_contains(&output, &["status 0"]);
    }
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn wildcard_that_cannot_be_expanded_does_not_mean_that_there_is_no_service() {
    for pattern in ["private/env.d/*.env", "[[:digit:]].env"] {
        let output = run_on_new_host(&format!(
            r#"
            mkdir -m 700 private private/env.d
            program systemctl "echo 'Id=op-conductor.service
LoadState=loaded
ExecStart={{ argv[]=op-conductor ; }}
EnvironmentFiles=$PWD/{pattern} (ignore_errors=no)'"
            cp "$BINARY" tool
            setpriv --reuid 4712 --regid 4712 --clear-groups env -i PATH="$PWD/bin" ./tool info ||
                echo "status $?"
            "#
        ));
        assert_contains(&output, &["cannot read an environment file", "status 2"]);
    }
}

#[test]
#[ignore = "extended: needs root, unshare and ip"]
fn copied_state_is_recognized_although_any_address_can_be_bound() {
    for (host, is_own) in [
        ("192.0.2.1", true),
        ("192.0.2.2", true),
        ("192.0.2.3", false),
        ("[2001:db8::1]", true),
        ("[2001:db8::3]", false),
    ] {
        let output = run_on_new_host(&format!(
            r#"
            ip link add near type veth peer name far
            for link in lo near far; do ip link set $link up; done
            ip address add 192.0.2.1/24 dev near
            ip address add 192.0.2.2/24 dev near
            ip address add 2001:db8::1/64 dev near nodad
            echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind
            echo 1 >/proc/sys/net/ipv6/ip_nonlocal_bind
            "$BINARY" generate --quiet --server-ids a --nodes '{host}:50050' --initial-leader a \
                --output-dir copy
            OP_CONDUCTOR_RAFT_SERVER_ID=a OP_CONDUCTOR_RAFT_STORAGE_DIR=$PWD/copy PATH=$PWD/bin \
                "$BINARY" status || true
            "#
        ));
        let is_copy = output.contains("does not have the server's Raft address");
        assert_eq!(is_copy, !is_own, "{host}: {output}");
    }
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn hanging_systemctl_does_not_mean_that_there_is_no_service() {
    let output = run_on_new_host(
        r#"
        mv state raft-state
        program systemctl "exec $(command -v sleep) 600"
        run info
        "#,
    );
    assert_contains(&output, &["systemctl timed out", "status 2"]);

    let with_directory = run_on_new_host(
        r#"
        program systemctl "exec $(command -v sleep) 600"
        run verify state
        "#,
    );
    assert_contains(&with_directory, &["systemctl timed out", "status 0"]);
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn environment_file_that_blocks_does_not_hang_the_command() {
    let output = run_on_new_host(
        r#"
        mkfifo blocks.env
        program systemctl "echo 'Id=op-conductor.service
LoadState=loaded
ExecStart={ argv[]=op-conductor ; }
EnvironmentFiles=$PWD/blocks.env (ignore_errors=no)'"
        run info
        "#,
    );
    assert_contains(&output, &["cannot read an environment file", "status 2"]);
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn root_without_cap_sys_ptrace_says_that_open_files_are_hidden() {
    let generate = r#""$BINARY" generate $CLUSTER --output-dir state --force"#;
    let privileged = run_on_new_host(&format!("{START_CONDUCTOR_OF_OTHER_USER}{generate}"));
    assert!(!privileged.contains("cannot inspect"), "{privileged}");

    for command in [generate, r#""$BINARY" compact state --in-place"#] {
        let restricted = run_on_new_host(&format!(
            "{START_CONDUCTOR_OF_OTHER_USER} setpriv --bounding-set -sys_ptrace {command}"
        ));
        assert_contains(&restricted, &["cannot inspect op-conductor process"]);
    }
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn hidepid_is_reported_by_a_command_that_replaces_state() {
    for level in [1, 2] {
        let output = run_on_new_host(&format!(
            r#"
            mount -o remount,hidepid={level} /proc
            cp "$BINARY" tool && install -d -o 4712 own
            setpriv --reuid 4712 --regid 4712 --clear-groups ./tool generate $CLUSTER --output-dir own
            "#
        ));
        assert_contains(&output, &["cannot inspect the processes of other users"]);
    }
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn users_are_found_in_etc_and_through_getent_but_not_through_nss() {
    let output = run_on_new_host(
        r#"
        echo 'local:x:4711:4711::/:' >passwd && mount --bind passwd /etc/passwd
        echo 'passwd: none' >nsswitch.conf && mount --bind nsswitch.conf /etc/nsswitch.conf
        run verify state/a --preflight --user local
        program getent '[ "$*" = "passwd ldap" ] && echo ldap:x:4712:4712::/:'
        run verify state/a --preflight --user ldap
        run verify state/a --preflight --user missing
        "#,
    );
    assert_contains(
        &output,
        &["4711", "4712", "the user \"missing\" does not exist"],
    );
}

/// With this nsswitch.conf, as with one that ends in `myhostname`, the C library reports that the
/// name does not exist although no name server has responded.
#[test]
#[ignore = "extended: needs root and unshare"]
fn first_start_is_refused_while_the_name_server_is_unreachable() {
    let output = run_on_new_host(
        r#"
        echo 'hosts: dns files' >nsswitch.conf && mount --bind nsswitch.conf /etc/nsswitch.conf
        echo 'nameserver 127.0.0.1' >resolv.conf && mount --bind resolv.conf /etc/resolv.conf
        mkdir new
        run generate $CLUSTER --output-dir new --only a --if-absent --first-start --peer-rpc http://b.invalid:8547
        test ! -e new/a
        "#,
    );
    assert_contains(&output, &["no name server confirmed", "status 1"]);
}

/// Shell functions for the tests of database locks.
///
/// `hold FILE COMMAND...` starts a command that holds the lock of a file in `state`. `conductor ID`
/// prints such a command, which looks like the op-conductor of a server. `preflight DIR WRAPPER...`
/// prints the findings of `verify --preflight` about locks and permissions.
const LOCK_FUNCTIONS: &str = r#"
    cp "$(command -v sleep)" op-conductor && cp "$BINARY" bin/op-conductor-init
    AS_SERVICE_USER="setpriv --reuid 4711 --regid 4711 --clear-groups"
    conductor() {
        echo env OP_CONDUCTOR_RAFT_SERVER_ID="$1" OP_CONDUCTOR_RAFT_STORAGE_DIR="${2-$PWD/state}" \
            ./op-conductor 600
    }
    wait_for_start() { until grep -qx 'op-conductor\|sleep' "/proc/$!/comm"; do sleep 0.01; done; }
    hold() { file=$1 && shift; flock --no-fork "state/$file" "$@" & wait_for_start; }
    preflight() {
        dir=$1 && shift
        "$@" bin/op-conductor-init verify "$dir" --preflight --format json |
            jq -r --arg dir "$dir" '
            [.findings[] | select(.id | test("NODE-0(07|32|36)")) | .severity + " " + .id]
            | "\($dir): \(sort | join(", "));"'
    }
"#;

#[test]
#[ignore = "extended: needs root, unshare and jq"]
fn only_the_lock_of_the_servers_own_conductor_is_no_warning() {
    let script = r"
        hold a/raft-log.db $(conductor a)
        hold b/raft-log.db $(conductor b)
        hold b/raft-stable.db sleep 600
        hold c/raft-log.db $(conductor a /elsewhere)
        for dir in state/a state/b state/c state; do preflight $dir; done
    ";
    assert_contains(
        &run_on_new_host(&format!("{LOCK_FUNCTIONS}{script}")),
        &[
            "state/a: note NODE-032;",
            "state/b: warning NODE-032;",
            "state/c: warning NODE-032;",
            "state: note NODE-032, warning NODE-032, warning NODE-032;",
        ],
    );
}

#[test]
#[ignore = "extended: needs root, unshare and jq"]
fn conductor_that_blocks_a_second_one_is_a_warning() {
    let script = r"
        hold a/raft-log.db $(conductor a)
        preflight state/a
        $(conductor a) 3<>state/a/raft-log.db & wait_for_start
        preflight state/a
    ";
    assert_contains(
        &run_on_new_host(&format!("{LOCK_FUNCTIONS}{script}")),
        &["state/a: note NODE-032; state/a: warning NODE-032;"],
    );
}

#[test]
#[ignore = "extended: needs root, unshare and jq"]
fn service_user_sees_the_locks_of_other_users() {
    let script = r"
        chown -R 4711:4711 state
        hold a/raft-log.db $AS_SERVICE_USER $(conductor a)
        hold b/raft-log.db sleep 600
        hold c/raft-log.db $(conductor c)
        for dir in state/a state/b state/c; do preflight $dir $AS_SERVICE_USER; done
    ";
    assert_contains(
        &run_on_new_host(&format!("{LOCK_FUNCTIONS}{script}")),
        &[
            "state/a: note NODE-032;",
            "state/b: warning NODE-032;",
            "state/c: note NODE-036;",
        ],
    );
}

#[test]
#[ignore = "extended: needs root, unshare and jq"]
fn lock_outside_the_pid_namespace_is_reported_as_not_checked() {
    let script = r"
        hold a/raft-log.db sleep 600
        preflight state/a unshare --pid --fork --mount-proc
    ";
    assert_contains(
        &run_on_new_host(&format!("{LOCK_FUNCTIONS}{script}")),
        &["state/a: note NODE-036;"],
    );
}

/// Only root can enter the directory in which Docker keeps its volumes.
#[test]
#[ignore = "extended: needs root, unshare and jq"]
fn conductor_in_a_container_needs_no_access_to_the_parent_directories_on_the_host() {
    let script = r#"
        mkdir -m 700 volumes && mkdir data && chown -R 4711:4711 state && mv state volumes
        preflight volumes/state/a
        unshare --mount sh -c "mount --bind volumes/state data &&
            exec flock --no-fork data/a/raft-log.db $(conductor a "$PWD/data")" & wait_for_start
        preflight volumes/state/a
    "#;
    assert_contains(
        &run_on_new_host(&format!("{LOCK_FUNCTIONS}{script}")),
        &["warning NODE-007; volumes/state/a: note NODE-032;"],
    );
}

/// Starts an op-conductor that has the databases of `a` open for writing. It runs in a container, in
/// which an absolute link leads to the storage directory.
const START_WRITING_CONDUCTOR: &str = r#"
    mkdir host && ln -s "$PWD/host/state" link
    unshare --mount sh -ec "mount --bind . host
        exec 3<>link/a/raft-log.db 4<>link/a/raft-stable.db; flock 3; flock 4
        exec $(conductor a "$PWD/link")" & wait_for_start
"#;

#[test]
#[ignore = "extended: needs root and unshare"]
fn databases_that_were_moved_under_a_running_server_count_as_deleted() {
    for change in [
        "mv state old; cp -a old state",
        "mv state/a old; cp -a old state/a",
        "mv state/a/raft-log.db state/a/raft-log.old; cp state/a/raft-log.old state/a/raft-log.db",
    ] {
        let output = run_on_new_host(&format!(
            r#"{LOCK_FUNCTIONS}
            (exec 3<>state/a/raft-log.db 4<>state/a/raft-stable.db; flock 3; flock 4
                exec $(conductor a state)) & wait_for_start
            echo before: $(run backup state backups | tail -n 1)
            {change}
            echo backup: $(run backup state backups | tail -n 1)
            echo restore: $(run restore backups state --force | tail -n 1)
            run status --json"#
        ));
        assert_contains(
            &output,
            &[
                "before: status 0",
                "backup: status 1",
                "restore: status 1",
                "databases_deleted",
                "/state/a/raft-log.db &&",
            ],
        );
    }
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn link_inside_a_container_is_not_taken_for_moved_databases() {
    let output = run_on_new_host(&format!(
        "{LOCK_FUNCTIONS}{START_WRITING_CONDUCTOR}run status --json"
    ));
    assert_contains(&output, &["\"problems\""]);
    assert!(!output.contains("databases_deleted"), "{output}");
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn databases_are_not_copied_back_beside_the_snapshot_of_an_older_copy() {
    for (copy, is_rescued) in [("older", false), ("current", true)] {
        // Each recovery writes a snapshot, and a log that starts after it.
        let output = run_on_new_host(&format!(
            r#"{LOCK_FUNCTIONS}
            for name in older current; do
                "$BINARY" recover plan -q state -o $name.json --allow RECOVER-001 \
                    --unsafe-head '{V3_PAYLOAD_PATH}'
                "$BINARY" recover apply -q $name.json state
                cp -a state $name
            done
            (exec 3<>state/a/raft-log.db 4<>state/a/raft-stable.db; flock 3; flock 4
                exec $(conductor a)) & wait_for_start
            mv state moved; mv {copy} state
            run status --json"#
        ));
        assert_contains(&output, &["databases_deleted"]);
        assert_eq!(
            output.contains("restore_deleted_databases"),
            is_rescued,
            "{output}"
        );
    }
}

/// Defines the stopped services of two clusters, whose servers both have the id `a`.
const SERVICES_OF_TWO_CLUSTERS: &str = r#"
    "$BINARY" generate --nodes x:1,y:1,z:1 --server-ids a,b,c --initial-leader a \
        --output-dir other >/dev/null
    unit() {
        printf 'Id=op-conductor-%s.service\nLoadState=loaded\n' "$1"
        echo "ExecStart={ argv[]=op-conductor --raft.server.id=a --raft.storage.dir=$PWD/$1 ; }"
    }
    program systemctl "echo '$(unit state; echo; unit other)'"
"#;

#[test]
#[ignore = "extended: needs root and unshare"]
fn plain_verify_checks_the_files_of_each_cluster() {
    for (corrupt, intact) in [("state", "other"), ("other", "state")] {
        let output = run_on_new_host(&format!(
            "{SERVICES_OF_TWO_CLUSTERS} truncate -s 9000 {corrupt}/a/raft-log.db; run verify"
        ));
        assert!(output.contains("-- stdout FAILED: "), "{output}");
        let (failed, passed) = output.split_once("State files: no errors").unwrap();
        assert_contains(failed, &[&format!("/{corrupt}/a"), "BOLT-006"]);
        assert_contains(passed, &[&format!("/{intact}/a"), "status 1"]);
    }
}

#[test]
#[ignore = "extended: needs root, unshare and jq"]
fn plain_verify_lists_forbidden_files_as_not_checked() {
    let script = r#"
        chown -R 4712 other && chmod 755 state state/a && chmod 600 state/a/raft-log.db
        cp "$BINARY" tool
        setpriv --reuid 4712 --regid 4712 --clear-groups env -i PATH="$PWD/bin" \
            ./tool verify --json | jq -c '[.counts.errors, .local_files[].not_checked]'
    "#;
    assert_contains(
        &run_on_new_host(&format!("{SERVICES_OF_TWO_CLUSTERS}{script}")),
        &[r#"[0,null,"permission denied"]"#],
    );
}

#[test]
#[ignore = "extended: needs root, unshare and ip"]
fn host_of_a_crashed_server_is_recognized_by_its_address() {
    for (host, expected) in [
        ("192.0.2.1", "belongs on this host"),
        ("192.0.2.2", "verify_other_servers"),
        ("127.0.0.1", "verify_other_servers"),
    ] {
        let output = run_on_new_host(&format!(
            r#"
            ip link set lo up
            ip address add 192.0.2.1/32 dev lo
            printf '%s\n' '[networks.test]' 'sequencers = ["a"]' '[sequencers.a]' \
                'raft_addr = "{host}:50050"' 'conductor_rpc_url = "http://{host}:8547"' >config.toml
            run status --members config.toml --json
            "#
        ));
        assert_contains(&output, &[expected, "status 2"]);
    }
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn default_cluster_is_not_changed_from_a_host_of_another_cluster() {
    for (raft_address, is_refused) in [("other:1", true), ("b:1", false)] {
        let output = run_on_new_host(&format!(
            r#"
            printf '%s\n' 'networks.n.sequencers = ["b"]' '[sequencers.b]' >config.toml \
                'raft_addr = "{raft_address}"' 'conductor_rpc_url = "http://127.0.0.1:1"'
            env -i PATH="$PWD/bin" OP_CONDUCTOR_INIT_CLUSTER=config.toml \
                OP_CONDUCTOR_RAFT_SERVER_ID=a OP_CONDUCTOR_RAFT_STORAGE_DIR="$PWD/state" \
                "$BINARY" replay --dry-run || true
            "#
        ));
        assert_eq!(output.contains("another cluster"), is_refused, "{output}");
    }
}
