//! The passes that commands make over a backup, and how they report them.

use std::fs;
use std::sync::Mutex;
use std::time::Duration;

use op_conductor_init::backup::{self, BackupFormat};
use op_conductor_init::report::Progress;
use op_conductor_init::restore::{self, RestoreOptions};

use super::{back_up, cluster_with_snapshots};
use crate::common::output::Capture;
use crate::common::program::{PROGRAM, launcher};
use crate::fixtures::command_line::split_args;

#[derive(Debug, Default)]
pub(super) struct Phase {
    pub(super) name: &'static str,
    expected: u64,
    pub(super) done: u64,
}

/// Records the phases of an operation, and calls `on_advance` whenever one of them advances.
pub(super) struct PhaseLog<F> {
    phases: Mutex<Vec<Phase>>,
    on_advance: F,
}

impl<F: Fn() + Sync> PhaseLog<F> {
    pub(super) fn new(on_advance: F) -> PhaseLog<F> {
        PhaseLog {
            phases: Mutex::new(vec![Phase::default()]),
            on_advance,
        }
    }

    pub(super) fn into_phases(self) -> Vec<Phase> {
        self.phases.into_inner().unwrap()
    }
}

impl<F: Fn() + Sync> Progress for PhaseLog<F> {
    fn begin_phase(&self, name: &'static str) {
        self.phases.lock().unwrap().push(Phase {
            name,
            ..Phase::default()
        });
    }

    fn expect(&self, bytes: u64) {
        self.phases.lock().unwrap().last_mut().unwrap().expected += bytes;
    }

    fn advance(&self, bytes: u64) {
        self.phases.lock().unwrap().last_mut().unwrap().done += bytes;
        (self.on_advance)();
    }
}

#[test]
fn each_pass_over_an_archive_is_a_phase_that_reaches_its_total() {
    let (dir, state, backups) = cluster_with_snapshots();
    let log = PhaseLog::new(|| {});
    let archive = backup::backup(
        &state.join("a"),
        &backups,
        BackupFormat::Archive,
        Duration::ZERO,
        &log,
    )
    .unwrap()
    .path;
    backup::verify(&archive, None, &log).unwrap();
    restore::prepare(
        &RestoreOptions::new(&archive, &dir.path().join("new")),
        &log,
    )
    .unwrap();

    let mut phases = log.into_phases();
    phases.retain(|phase| phase.expected > 0 && phase.done > 0);
    let names: Vec<_> = phases.iter().map(|phase| phase.name).collect();
    assert_eq!(
        names.join(", "),
        "copying, verifying, compressing, checking checksums, unpacking, verifying, copying, verifying"
    );
    // Verification counts only the entries, which leave most of a small file empty.
    for phase in phases.iter().filter(|phase| phase.name != "verifying") {
        assert!(
            phase.done.abs_diff(phase.expected) < phase.expected / 10,
            "{phase:?}"
        );
    }
}

#[test]
#[ignore = "extended: needs strace"]
fn selected_archive_is_unpacked_once() {
    let (dir, state, backups) = cluster_with_snapshots();
    back_up(&state, &backups, &["--archive"]);
    for line in [
        "restore backups new --dry-run",
        "recover plan backups --allow RECOVER-001,RECOVER-002",
    ] {
        launcher("strace")
            .args(["-f", "-o", "trace", "-e", "trace=/^open", PROGRAM])
            .args(split_args(line))
            .current_dir(dir.path())
            .capture()
            .expect_exit(0);
        let trace = fs::read_to_string(dir.path().join("trace")).unwrap();
        let created_logs = trace
            .lines()
            .filter(|call| call.contains("raft-log.db") && call.contains("O_CREAT"));
        assert_eq!(created_logs.count(), 3, "{line}");
    }
}
