//! `verify --preflight`: what speaks against a start on this machine, and on machines that are made up.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;

use op_conductor_init::bolt::Db;
use op_conductor_init::durable::Volume;
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{AppendedAt, Index, LOGS_BUCKET, Log, LogType, Term};
use op_conductor_init::report::Severity;
use op_conductor_init::verify::{Site, User, verify};

use crate::common::state::{cluster, run};
use crate::common::temp_dir;

/// Adds entries of 8 KiB to the log of a server, one a second.
fn append(server: &Path, count: u64) {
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

/// What is found in the directory of `a` on a machine with this kernel and this volume: NODE-015 and above.
fn found(server: &Path, kernel: &str, volume: &Volume) -> Vec<(&'static str, Severity)> {
    let mut report = verify(server, None, &()).unwrap();
    let volumes = [("a".to_owned(), volume.clone())].into();
    report.preflight(&Site {
        kernel: kernel.to_owned(),
        user: None,
        volumes,
    });
    let of_machines = report
        .findings
        .iter()
        .filter(|finding| ("NODE-015".."NODE-018").contains(&finding.id));
    of_machines
        .map(|finding| (finding.id, finding.severity))
        .collect()
}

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

#[test]
fn a_volume_that_fills_up_before_snapshots_help_is_a_warning() {
    let dir = temp_dir();
    let a = cluster(dir.path()).join("a");
    let with_free = |free| {
        found(
            &a,
            "6.12.1",
            &Volume {
                free,
                ..volume("xfs")
            },
        )
    };
    assert_eq!(
        with_free(100 << 20),
        [],
        "nothing is known of a log that never grew"
    );
    assert_eq!(with_free((16 << 20) - 1), [("NODE-015", Severity::Warning)]);
    assert_eq!(
        with_free(16 << 20),
        [],
        "bbolt makes a file longer by this at a time"
    );
    append(&a, 200);
    // 18,432 entries of 3 pages are 216 MiB.
    assert_eq!(with_free(100 << 20), [("NODE-015", Severity::Warning)]);
    assert_eq!(with_free(300 << 20), []);
    let read_only = Volume {
        is_read_only: true,
        ..volume("xfs")
    };
    assert_eq!(
        found(&a, "6.12.1", &read_only),
        [("NODE-015", Severity::Error)]
    );
}

#[test]
fn file_systems_that_lose_data_or_have_no_locks_are_named() {
    let dir = temp_dir();
    let a = cluster(dir.path()).join("a");
    for (kind, expected) in [
        ("ext4", None),
        ("xfs", None),
        ("btrfs", None),
        ("nfs4", Some(Severity::Warning)),
        ("9p", Some(Severity::Warning)),
        ("virtiofs", Some(Severity::Warning)),
        ("fuse.osxfs", Some(Severity::Warning)),
        ("tmpfs", Some(Severity::Warning)),
        ("overlay", Some(Severity::Warning)),
        ("fuse.glusterfs", Some(Severity::Note)),
    ] {
        let expected: Vec<_> = expected
            .map(|severity| ("NODE-016", severity))
            .into_iter()
            .collect();
        assert_eq!(found(&a, "6.12.1", &volume(kind)), expected, "{kind}");
    }
}

#[test]
fn a_kernel_that_loses_fast_commits_is_told_where_the_volume_may_have_them() {
    let dir = temp_dir();
    let a = cluster(dir.path()).join("a");
    let on = |kernel: &str, has_fast_commits| {
        found(
            &a,
            kernel,
            &Volume {
                has_fast_commits,
                ..volume("ext4")
            },
        )
    };
    let warning = [("NODE-017", Severity::Warning)];
    for kernel in [
        "5.10.0-9-amd64",
        "5.10.93",
        "5.14.21",
        "5.15.26-generic",
        "5.16.20",
    ] {
        assert_eq!(on(kernel, Some(true)), warning, "{kernel}");
        assert_eq!(on(kernel, None), [("NODE-017", Severity::Note)], "{kernel}");
        assert_eq!(on(kernel, Some(false)), [], "{kernel}");
    }
    for kernel in [
        "5.4.0", "5.9.16", "5.10.94", "5.15.27", "5.17.0", "6.1.0", "", "unknown",
    ] {
        assert_eq!(on(kernel, Some(true)), [], "{kernel}");
    }
}

#[test]
fn files_that_the_directorys_owner_cannot_write_keep_op_conductor_from_starting() {
    let dir = temp_dir();
    let a = cluster(dir.path()).join("a");
    // What belongs to root is closed to nobody.
    if fs::metadata(&a).unwrap().uid() == 0 {
        chown(&a, Some(1000), Some(1000)).unwrap();
    }
    fs::set_permissions(a.join("raft-log.db"), Permissions::from_mode(0o400)).unwrap();
    let (code, stdout, stderr) =
        run(&["verify", "--state-dir", a.to_str().unwrap(), "--preflight"]);
    assert_eq!(code, 1, "{stdout}{stderr}");
    assert!(
        stdout.contains("error[NODE-007]: a") && stdout.contains("chown -R "),
        "{stdout}"
    );
    let (_, report) = crate::cases::verify(dir.path(), "state/a", &["--preflight"]);
    assert_eq!(report["outlook"]["start"][0]["starts"], false, "{report:#}");
}

#[test]
fn the_command_judges_for_the_user_that_is_named() {
    let dir = temp_dir();
    let a = cluster(dir.path()).join("a");
    let verify = |user: &str| {
        let flags = [
            "verify",
            "--state-dir",
            a.to_str().unwrap(),
            "--preflight",
            "--format",
            "json",
            "--user",
            user,
        ];
        let (code, stdout, stderr) = run(&flags);
        let report: serde_json::Value =
            serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{stderr}"));
        assert!(report["volumes"][0]["free_bytes"].as_u64().unwrap() > 0);
        let findings = report["findings"].as_array().unwrap().iter();
        (
            code,
            findings
                .filter(|finding| finding["id"] == "NODE-007")
                .count(),
        )
    };
    assert_eq!(verify("root"), (0, 0));
    // Both databases have mode 0600.
    let files = fs::read_dir(&a).unwrap().count();
    assert_eq!(
        verify("12345:12345"),
        (1, files + 1),
        "also the directory itself"
    );
    let user = User {
        uid: 12345,
        gids: vec![12345],
    };
    let report = op_conductor_init::verify::verify(&a, None, &()).unwrap();
    assert!(Site::here(&report.nodes, Some(user)).unwrap().volumes["a"].free > 0);
    let (code, ..) = run(&[
        "verify",
        "--state-dir",
        a.to_str().unwrap(),
        "--user",
        "root",
    ]);
    assert_eq!(code, 2, "--user means nothing without --preflight");
}
