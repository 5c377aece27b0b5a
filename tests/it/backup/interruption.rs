//! Ctrl-C ends a command, which first says what it leaves behind.

use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::{back_up, cluster_with_snapshots};
use crate::common::output::RunOutput;
use crate::common::program::{PROGRAM, launcher};
use crate::fixtures::command_line::split_args;

fn handles_ctrl_c(child: &Child) -> bool {
    let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let sigint_bit = 1 << (Signal::INT.as_raw() - 1);
    u64::from_str_radix(caught.unwrap().trim(), 16).unwrap() & sigint_bit != 0
}

fn has_opened_state(child: &Child) -> bool {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", child.id())).unwrap();
    descriptors.flatten().any(|fd| {
        fd.path()
            .read_link()
            .is_ok_and(|path| path.ends_with("state"))
    })
}

#[test]
fn ctrl_c_ends_the_command_and_names_the_place_of_its_remains() {
    let (dir, state, backups) = cluster_with_snapshots();
    back_up(&state, &backups, &[]);
    fs::create_dir(dir.path().join("scratch")).unwrap();
    // Each command waits for this lock, so it cannot finish before the signal.
    let state_lock = File::open(&state).unwrap();
    state_lock.lock().unwrap();

    for (line, place) in [
        ("backup state nightly --archive", "nightly"),
        ("backup state -", "/scratch"),
        ("restore backups state --force", "destination"),
    ] {
        // A test runner in the background has SIGINT ignored, and the program would inherit that.
        let mut child = launcher("env")
            .args(["--default-signal=INT", PROGRAM])
            .args(split_args(line))
            .args(["--lock-timeout", "5m"])
            .env("TMPDIR", dir.path().join("scratch"))
            .current_dir(dir.path())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        while !handles_ctrl_c(&child) || !has_opened_state(&child) {
            assert!(child.try_wait().unwrap().is_none(), "{line}");
            std::thread::sleep(Duration::from_millis(10));
        }
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();

        let output = RunOutput::from_child(child).expect_in_stderr(place);
        assert_eq!(output.status.signal(), Some(Signal::INT.as_raw()));
    }
}
