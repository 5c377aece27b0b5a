//! `verify --preflight` reports what keeps op-conductor from starting, on this host and on
//! simulated ones.

use std::fs;
use std::fs::{File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;

use op_conductor_init::bolt::Db;
use op_conductor_init::durable::Volume;
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{AppendedAt, Index, LOGS_BUCKET, Log, LogType, Term};
use op_conductor_init::report::Severity;
use op_conductor_init::state::dir::LOG_FILE;
use op_conductor_init::testing::verify::{
    HostEnvironment, Repair, User, forecast, repair, with_host,
};
use op_conductor_init::verify::verify;
use serde_json::Value;

use crate::common::command::{command, run, run_in};
use crate::common::output::Capture;
use crate::common::program::{PROGRAM, launcher};
use crate::common::state::{append_log_entry, create_test_cluster};
use crate::common::temp_dir;
use crate::fixtures::cluster::{Cluster, block, identical_servers, noop};
use crate::fixtures::verify_report::{
    finding_labels, findings_with_id, first_step_is_a_check_of, steps_text, verify_json,
};
use crate::host::local_host::{assert_contains, run_on_new_host};
use crate::verify::finding_ids::{
    COPY_NOT_WRITABLE, DATABASES_IN_USE, FILES_NOT_ACCESSIBLE, UNSAFE_KERNEL,
    UNSUITABLE_FILE_SYSTEM, VOLUME_FULL_OR_READ_ONLY,
};

/// Appends `count` entries of about 8 KiB to the log of a server, one second apart.
fn grow_log(server: &Path, count: u64) {
    let file = File::options()
        .read(true)
        .write(true)
        .open(server.join("raft-log.db"))
        .unwrap();
    let mut db = Db::open(file).unwrap();
    let mut tx = db.begin().unwrap();
    for index in 100..100 + count {
        let appended_at = AppendedAt::from_unix(1_800_000_000 + i64::try_from(index).unwrap(), 0);
        let data = Some(vec![7; 8000].into());
        let log = Log {
            appended_at,
            ..Log::new(Index(index), Term(4), LogType::Noop, data)
        };
        let mut value = Vec::new();
        encode_log(&log, &mut value);
        tx.put(LOGS_BUCKET, &log.index.to_key(), &value).unwrap();
    }
    tx.commit().unwrap();
}

/// Returns the volume and kernel findings for server a on a host with this kernel and volume.
fn host_findings(server: &Path, kernel: &str, volume: &Volume) -> Vec<(&'static str, Severity)> {
    let report = verify(server, None, &()).unwrap();
    let volumes = [("a".to_owned(), volume.clone())].into();
    let report = with_host(
        report,
        &HostEnvironment {
            kernel: kernel.to_owned(),
            user: None,
            volumes,
        },
    );
    let findings = report.findings.iter().filter(|finding| {
        [
            VOLUME_FULL_OR_READ_ONLY,
            UNSUITABLE_FILE_SYSTEM,
            UNSAFE_KERNEL,
        ]
        .contains(&finding.id)
    });
    findings
        .map(|finding| (finding.id, finding.severity))
        .collect()
}

/// Returns a writable volume with 1 TiB of free space.
fn volume(file_system: &str) -> Volume {
    let file_system = Some(file_system.to_owned());
    Volume {
        device: 1,
        file_system,
        free: 1 << 40,
        is_read_only: false,
        has_fast_commits: None,
    }
}

/// Returns the host findings for a server on a volume with `free` bytes available.
fn findings_with_free_space(server: &Path, free: u64) -> Vec<(&'static str, Severity)> {
    host_findings(
        server,
        "6.12.1",
        &Volume {
            free,
            ..volume("xfs")
        },
    )
}

/// Returns the host findings for a server on an ext4 volume.
fn findings_on_ext4(
    server: &Path,
    kernel: &str,
    has_fast_commits: Option<bool>,
) -> Vec<(&'static str, Severity)> {
    host_findings(
        server,
        kernel,
        &Volume {
            has_fast_commits,
            ..volume("ext4")
        },
    )
}

/// The result of the preflight checks for one user.
struct UserAccess {
    code: i32,
    unwritable_path_count: usize,
}

/// Runs the preflight checks for `user`.
fn preflight_as(server: &Path, user: &str) -> UserAccess {
    let output = verify_json(
        Path::new("/"),
        server.to_str().unwrap(),
        &[
            "--preflight",
            "--user",
            user,
            "--ignore",
            UNSUITABLE_FILE_SYSTEM,
        ],
    );
    let report = output.json();
    assert!(report["volumes"][0]["free_bytes"].as_u64().unwrap() > 0);
    UserAccess {
        code: output.exit_code(),
        unwritable_path_count: findings_with_id(&report, FILES_NOT_ACCESSIBLE).count(),
    }
}

#[test]
fn volume_that_fills_up_before_log_compaction_is_a_warning() {
    let dir = temp_dir();
    let server = create_test_cluster(dir.path()).join("a");

    assert_eq!(
        findings_with_free_space(&server, 100 << 20),
        [],
        "nothing is known of a log that never grew"
    );
    assert_eq!(
        findings_with_free_space(&server, (16 << 20) - 1),
        [(VOLUME_FULL_OR_READ_ONLY, Severity::Warning)]
    );
    assert_eq!(
        findings_with_free_space(&server, 16 << 20),
        [],
        "bbolt makes a file longer by this at a time"
    );
    grow_log(&server, 200);

    // 18,432 entries of 3 pages are 216 MiB.
    assert_eq!(
        findings_with_free_space(&server, 100 << 20),
        [(VOLUME_FULL_OR_READ_ONLY, Severity::Warning)]
    );
    assert_eq!(findings_with_free_space(&server, 300 << 20), []);
    let read_only = Volume {
        is_read_only: true,
        ..volume("xfs")
    };
    assert_eq!(
        host_findings(&server, "6.12.1", &read_only),
        [(VOLUME_FULL_OR_READ_ONLY, Severity::Error)]
    );
}

#[test]
fn file_systems_without_durability_or_locks_are_reported() {
    let dir = temp_dir();
    let server = create_test_cluster(dir.path()).join("a");
    for (kind, expected) in [
        ("ext4", None),
        ("xfs", None),
        ("btrfs", None),
        ("nfs4", Some(Severity::Warning)),
        ("9p", Some(Severity::Warning)),
        ("virtiofs", Some(Severity::Warning)),
        ("fuse.osxfs", Some(Severity::Warning)),
        ("tmpfs", Some(Severity::Error)),
        ("ramfs", Some(Severity::Error)),
        ("overlay", Some(Severity::Warning)),
        ("fuse.glusterfs", Some(Severity::Note)),
    ] {
        let expected: Vec<_> = expected
            .map(|severity| (UNSUITABLE_FILE_SYSTEM, severity))
            .into_iter()
            .collect();
        assert_eq!(
            host_findings(&server, "6.12.1", &volume(kind)),
            expected,
            "{kind}"
        );
    }
}

#[test]
fn kernel_with_the_fast_commit_bug_is_reported_if_the_volume_may_use_them() {
    let dir = temp_dir();
    let server = create_test_cluster(dir.path()).join("a");

    let warning = [(UNSAFE_KERNEL, Severity::Warning)];
    for kernel in [
        "5.10.0-9-amd64",
        "5.10.93",
        "5.14.21",
        "5.15.26-generic",
        "5.16.20",
    ] {
        assert_eq!(
            findings_on_ext4(&server, kernel, Some(true)),
            warning,
            "{kernel}"
        );
        assert_eq!(
            findings_on_ext4(&server, kernel, None),
            [(UNSAFE_KERNEL, Severity::Note)],
            "{kernel}"
        );
        assert_eq!(
            findings_on_ext4(&server, kernel, Some(false)),
            [],
            "{kernel}"
        );
    }

    // These kernels are older than the bug, have its fix, or have no known version.
    for kernel in [
        "5.4.0", "5.9.16", "5.10.94", "5.15.27", "5.17.0", "6.1.0", "", "unknown",
    ] {
        assert_eq!(
            findings_on_ext4(&server, kernel, Some(true)),
            [],
            "{kernel}"
        );
    }
}

#[test]
fn files_that_the_directory_owner_cannot_write_prevent_a_start() {
    let dir = temp_dir();
    let server = create_test_cluster(dir.path()).join("a");

    // Root can write any file, so give the directory to another user.
    if fs::metadata(&server).unwrap().uid() == 0 {
        chown(&server, Some(1000), Some(1000)).unwrap();
    }

    fs::set_permissions(server.join("raft-log.db"), Permissions::from_mode(0o400)).unwrap();
    run(&[
        "verify",
        "--state-dir",
        server.to_str().unwrap(),
        "--preflight",
    ])
    .expect_exit(1)
    .expect_in_stdout(&format!("error[{FILES_NOT_ACCESSIBLE}]: a"))
    .expect_in_stdout("chown -R ");
    let report = verify_json(dir.path(), "state/a", &["--preflight"]).json();
    assert_eq!(report["outlook"]["start"][0]["starts"], false, "{report:#}");
}

#[test]
fn permissions_are_checked_for_the_given_user() {
    let dir = temp_dir();
    let server = create_test_cluster(dir.path()).join("a");

    let root = preflight_as(&server, "root");
    assert_eq!(root.code, 0);
    assert_eq!(root.unwritable_path_count, 0);

    // Both databases have mode 0600.
    let files = fs::read_dir(&server).unwrap().count();
    let other_user = preflight_as(&server, "12345:12345");
    assert_eq!(other_user.code, 1);
    assert_eq!(
        other_user.unwritable_path_count,
        files + 1,
        "also the directory itself"
    );

    // The library also measures the free space when it checks for another user.
    let user = User {
        uid: 12345,
        gids: vec![12345],
    };
    let report = op_conductor_init::verify::verify(&server, None, &()).unwrap();
    assert!(
        HostEnvironment::local(&report.nodes, Some(user))
            .unwrap()
            .volumes["a"]
            .free
            > 0
    );

    // `--user` means nothing without `--preflight`.
    run(&[
        "verify",
        "--state-dir",
        server.to_str().unwrap(),
        "--user",
        "root",
    ])
    .expect_exit(2);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn process_that_locks_the_databases_is_reported() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);

    // The lock belongs to the open file, which only the child process holds after the spawn.
    let file = fs::File::open(cluster.path().join("a").join(LOG_FILE)).unwrap();
    file.lock().unwrap();
    let mut holder = std::process::Command::new("sleep")
        .arg("100")
        .stdin(file)
        .spawn()
        .unwrap();
    let text = run_in(cluster.path(), &["verify", "a"]).stdout;
    let report = verify_json(cluster.path(), "a", &["--preflight"]).json();
    holder.kill().and_then(|()| holder.wait()).unwrap();
    assert!(
        text.lines()
            .take(3)
            .any(|line| line.contains(&format!("process {}", holder.id()))),
        "{text}"
    );
    assert!(
        finding_labels(&report, "warning").contains(&DATABASES_IN_USE.to_owned()),
        "{report:#}"
    );
}

/// Runs `verify` with `flags` on server a on a full volume, in new namespaces without a network.
/// Returns two reports: one for a mere copy, and one for a directory that a systemd service uses.
/// An overlay hides that the volume is in memory, which would be another error.
fn verify_on_full_volume(cluster: &Cluster, flags: &str) -> [Value; 2] {
    let start = "argv[]=x --raft.server.id=a --raft.storage.dir=$PWD/full";
    let script = format!(
        r#"mkdir full small bin && mount -t tmpfs -o size=20m none small && mkdir small/lower small/upper small/work &&
        mount -t overlay -o lowerdir=small/lower,upperdir=small/upper,workdir=small/work none full &&
        cp -a a full/ && ! cat /dev/zero >full/.rest &&
        "$0" verify full/a --format json {flags} >copy.json &&
        printf '#!/bin/sh\ncat unit' >bin/systemctl && chmod +x bin/systemctl &&
        printf "Id=op-conductor.service\nLoadState=loaded\nExecStart={{ {start} ; }}" >unit &&
        PATH=$PWD/bin:$PATH "$0" verify full/a --format json {flags} >own.json"#
    );
    let mut command = launcher("unshare");
    command.args([
        "--map-root-user",
        "--mount",
        "--net",
        "sh",
        "-c",
        &script,
        PROGRAM,
    ]);
    let transcript = command.current_dir(cluster.path()).capture().transcript();
    ["copy.json", "own.json"].map(|name| {
        serde_json::from_slice(&fs::read(cluster.path().join(name)).expect(&transcript))
            .expect(&transcript)
    })
}

#[test]
#[ignore = "extended: needs unshare and a mount namespace"]
fn full_volume_is_an_error_for_a_service_and_a_note_for_a_copy() {
    let [copy, in_use] =
        verify_on_full_volume(&identical_servers(&[(2, noop()), (2, block(100))]), "");
    assert!(
        finding_labels(&copy, "note").contains(&format!("{COPY_NOT_WRITABLE} a")),
        "{copy:#}"
    );
    assert!(
        copy["what_to_do"]["steps"][0]["only_if"]["condition"].is_string(),
        "{copy:#}"
    );
    assert_eq!(
        finding_labels(&in_use, "error"),
        [format!("{VOLUME_FULL_OR_READ_ONLY} a")]
    );
    assert!(first_step_is_a_check_of(&in_use, "volume"), "{in_use:#}");
}

#[test]
#[ignore = "extended: needs unshare and a mount namespace"]
fn volume_filled_by_free_pages_is_no_error_and_compaction_is_advised() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    for data in [Some(&vec![7; 3 << 20][..]), None, None] {
        append_log_entry(
            &cluster.path().join("a").join(LOG_FILE),
            4,
            2,
            LogType::Noop,
            data,
        );
    }

    let [_, in_use] = verify_on_full_volume(&cluster, "--preflight");
    assert_eq!(finding_labels(&in_use, "error"), [""; 0]);
    assert!(
        steps_text(&in_use).contains("compact full/a --output-dir OTHER-DISK && cp "),
        "{in_use:#}"
    );
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn bootstrap_flag_is_a_warning_for_its_own_server() {
    let temp = temp_dir();
    let state = create_test_cluster(temp.path());
    for (value, dir, expected_count) in [("true", ".", 1), ("false", ".", 0), ("true", "a", 0)] {
        let report = command(&state, &["verify", dir, "--preflight", "--json"])
            .args(["--ignore", UNSUITABLE_FILE_SYSTEM])
            .env("OP_CONDUCTOR_RAFT_SERVER_ID", "b")
            .env("OP_CONDUCTOR_RAFT_STORAGE_DIR", &state)
            .env("OP_CONDUCTOR_RAFT_BOOTSTRAP", value)
            .capture()
            .expect_exit(0)
            .json();
        let findings = findings_with_id(&report, "NODE-039");
        assert_eq!(findings.count(), expected_count, "{report}");
    }
}

#[test]
fn volume_in_memory_must_be_replaced_but_does_not_prevent_a_start() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let host = HostEnvironment {
        kernel: "6.12.1".to_owned(),
        user: None,
        volumes: ["a", "b", "c"]
            .map(|id| (id.to_owned(), volume("tmpfs")))
            .into(),
    };
    let before = verify(&state, None, &()).unwrap();
    let election = forecast(&before).election.clone();

    let report = with_host(before, &host);

    assert_eq!(repair(&report), Repair::RemoveHazards);
    assert_eq!(forecast(&report).election, election);
}

#[test]
#[ignore = "extended: needs root, unshare and ip"]
fn volume_in_memory_fails_only_the_preflight_check() {
    let output = run_on_new_host(
        r#"
        ip link set lo up
        echo '127.0.0.1 a b c' >hosts && mount --bind hosts /etc/hosts
        mkdir memory && mount -t tmpfs none memory && cp -a state/. memory
        program systemctl "echo 'Id=op-conductor.service
LoadState=loaded
ExecStart={ argv[]=op-conductor --raft.server.id=a --raft.storage.dir=$PWD/memory ; }'"
        echo "preflight: $(run verify memory --preflight | tail -1)"
        echo "ignored: $(run verify memory --preflight --ignore NODE-016 | tail -1)"
        echo "plain: $(run verify memory | tail -1)"
        run status --json
        "#,
    );
    assert_contains(
        &output,
        &[
            "preflight: status 1",
            "ignored: status 0",
            "plain: status 0",
            "server_down",
        ],
    );
    assert!(!output.contains("corrupt_state"), "{output}");
}
