//! The space that `backup` leaves on the file system of the state.

use std::fs;

use super::jobs::{DOCKER, checklist_script};
use crate::host::local_host::{assert_contains, run_on_new_host};

/// Copies the state to the file system `disk`, and mounts a second one at `other`. `leave DIR KIB`
/// fills a file system until that much is free.
const SETUP: &str = r#"
    mkdir disk other && mount -t tmpfs -o size=20m none disk && mount -t tmpfs -o size=4m none other
    cp -a state disk/state
    leave() {
        rm -f "$1/filler"
        head -c $(($(df -k --output=avail "$1" | tail -n 1) - $2))K /dev/zero >"$1/filler"
    }
"#;

#[test]
#[ignore = "extended: needs root and unshare"]
fn backup_leaves_the_reserve_only_on_the_file_system_of_the_state() {
    // The state has less than 1 MiB.
    for (free_kib, command, status) in [
        (18_432, "backup disk/state disk/backups --archive", 0),
        (16_400, "backup disk/state disk/backups", 2),
        (16_400, "backup disk/state/a disk/backups --archive", 2),
        (16_400, "backup disk/state other/backups", 0),
        (16_384, "backup disk/state - >disk/archive", 2),
        (16_400, "backup disk/state - >other/archive", 0),
    ] {
        for temp_dir in ["other", "disk"] {
            let output = run_on_new_host(&format!(
                r#"{SETUP}leave disk {free_kib}
                TMPDIR=$PWD/{temp_dir} "$BINARY" {command} && echo "status 0" || echo "status $?"
                [ "$(df -k --output=avail disk | tail -n 1)" -lt 16384 ] || echo reserved"#
            ));
            let is_staged_beside_state = temp_dir == "disk" && command.contains(" - ");
            let status = if is_staged_beside_state { 2 } else { status };
            assert_contains(&output, &[&format!("status {status} reserved")]);
            assert_eq!(output.contains("16 MiB"), status == 2, "{output}");
        }
    }
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn supplied_scripts_prune_after_a_backup_that_lacks_the_reserve() {
    let compose_script = fs::read_to_string("docker/backup.sh").unwrap();
    for script in [
        checklist_script(),
        compose_script.replace("raft-state", "state"),
    ] {
        let job = script.replace("--keep 14", "--keep 1");
        let output = run_on_new_host(&format!(
            r#"{SETUP}cat >disk/job <<'END'
{job}END
            cat >bin/docker <<'END'
{DOCKER}END
            chmod +x bin/docker
            for _ in 1 2 3; do "$BINARY" backup disk/state disk/backups --archive >/dev/null 2>&1; done
            leave disk 16400
            (cd disk && TMPDIR=$PWD PATH=$OLDPWD/bin:$PATH bash job) || echo "job fails"
            echo "$(ls disk/backups | wc -l) remains""#
        ));
        assert_contains(&output, &["16 MiB", "job fails 1 remains"]);
    }
}
