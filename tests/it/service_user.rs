//! Tests of a state directory that root and op-conductor's unprivileged user share.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Output;

use tempfile::TempDir;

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
            fs::copy(PROGRAM, &tool).unwrap();
        }
        fs::copy(V3_PAYLOAD_PATH, dir.path().join("head")).unwrap();
        let host = Host(dir);
        host.expect(0, "mkdir backups; chown -R 4711:4711 state backups head");
        host
    }

    /// Runs a script as root. In it, `$SERVICE` runs the program as the service user.
    fn run(&self, script: &str) -> Output {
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
            .output()
            .unwrap()
    }

    #[track_caller]
    fn expect(&self, status: i32, script: &str) {
        let output = self.run(script);
        assert_eq!(output.status.code(), Some(status), "{script}\n{output:?}");
    }
}

/// The commands that the service user runs without an operator.
const SERVICE_COMMANDS: &str = "$SERVICE generate $CLUSTER --if-absent --only a
    $SERVICE verify state
    $SERVICE backup state backups";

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
