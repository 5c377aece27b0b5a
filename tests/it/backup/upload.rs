//! The shell commands that send a backup to another host: those of the hint, the guide and the
//! systemd unit. Stand-ins for rclone and ssh keep the remote files in a local directory.

use std::fs;
use std::path::Path;

use super::{Verification, set_file_len, verify_backup};
use crate::common::command::run_in;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{launcher, search_path};
use crate::common::state::{create_test_cluster, read_file_tree};
use crate::common::{temp_dir, write_executable};

const RCLONE: &str = r#"#!/bin/sh
cd remote || exit
case $1 in
rcat) cat >"${2##*/}" ;;
moveto) mv "${2##*/}" "${3##*/}" ;;
*) exit 1 ;;
esac
"#;
const SSH: &str = "#!/bin/sh\ncd remote && shift && eval \"$*\"\n";
const UNAME: &str = "#!/bin/sh\necho \"$HOSTNAME\"\n";
/// All uploads happen in the same second.
const DATE: &str = "#!/bin/sh\necho 20260131-235959\n";

fn run_script(dir: &Path, host: &str, script: &str) -> RunOutput {
    launcher("bash")
        .args(["-c", script])
        .current_dir(dir)
        .env("PATH", search_path(&[dir]))
        .env("HOSTNAME", host)
        .capture()
}

/// Asserts that `script` uploads a valid backup of `./state`. Once that state is corrupt, the script
/// must fail, and leave the uploaded archives as they are. Two hosts must not share a file name.
fn assert_uploads_safely(script: &str) {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let remote = dir.path().join("remote");
    fs::create_dir(&remote).unwrap();
    for (name, content) in [
        ("rclone", RCLONE),
        ("ssh", SSH),
        ("uname", UNAME),
        ("date", DATE),
    ] {
        write_executable(dir.path().join(name), content);
    }

    let hosts = ["seq-1", "seq-2"];
    for host in hosts {
        run_script(dir.path(), host, script).expect_exit(0);
    }
    let uploaded = read_file_tree(&remote);
    assert_eq!(uploaded.len(), hosts.len(), "{:?}", uploaded.keys());
    for name in uploaded.keys() {
        // `backups prune` ignores other names.
        assert!(name.starts_with("raft-backup-20260131-235959"), "{name}");
        assert!(name.ends_with(".tar.zst"), "{name}");
        assert_eq!(verify_backup(&remote.join(name)), Verification::CLEAN);
    }

    set_file_len(&state.join("b/raft-log.db"), 9000);
    for host in hosts {
        run_script(dir.path(), host, script).expect_exit(1);
    }
    // Each failed upload leaves its temporary file.
    let mut after_failure = read_file_tree(&remote);
    assert_eq!(
        after_failure.len(),
        2 * hosts.len(),
        "{:?}",
        after_failure.keys()
    );
    after_failure.retain(|name, _| name.ends_with(".tar.zst"));
    assert!(after_failure == uploaded, "{:?}", after_failure.keys());
}

#[test]
fn hint_for_a_remote_destination_uploads_safely() {
    for destination in ["offsite:bucket", "host:/backups", "s3://bucket"] {
        let stderr = run_in(temp_dir().path(), &["backup", "state", destination])
            .expect_exit(2)
            .expect_in_stderr("./")
            .stderr;
        let commands: Vec<&str> = stderr
            .lines()
            .filter(|line| line.starts_with(' '))
            .collect();
        assert_uploads_safely(&commands.join("\n").replace("DIR", "state"));
    }
}

#[test]
fn pipe_of_the_guide_uploads_safely() {
    let guide = fs::read_to_string("docs/guides/backup-restore.md").unwrap();
    let mut blocks = guide
        .split("```")
        .filter_map(|block| block.strip_prefix("sh\n"));
    let commands = blocks.find(|block| block.contains("ssh")).unwrap();
    assert_uploads_safely(&commands.replace("raft-state", "state"));
}

#[test]
fn systemd_service_uploads_safely() {
    let unit = fs::read_to_string("deploy/systemd/op-conductor-offsite-backup.service").unwrap();
    let command = unit
        .lines()
        .find_map(|line| line.strip_prefix("ExecStart=/usr/local/bin/"))
        .unwrap()
        .replace("${OP_CONDUCTOR_RAFT_STORAGE_DIR}", "state");
    let deploy_dir = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/systemd");
    assert_uploads_safely(&format!("'{deploy_dir}'/{command}"));
}
