//! Directories that were copied, moved or renamed: whatever stops a cluster comes after the question whether that is all.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use op_conductor_init::raft::LogType;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::verify::{Advice, Cause};
use serde_json::{Value, json};

use crate::cases::{
    actions, command_of, commands, first_step_is_a_check_of, starts, typed_report, verify,
};
use crate::common::state::{append, cluster, run_in};
use crate::common::temp_dir;
use crate::quorum::{ABC, Cluster, block, noop};

/// The exit status and the advice of `verify`: what it is about, and each step with its command.
fn advice(dir: &Path, flags: &[&str]) -> (i32, Vec<String>) {
    let args = [&["verify", "--state-dir", ".", "--format", "json"], flags].concat();
    let (code, stdout, stderr) = run_in(dir, &args);
    let report: Value = serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{stderr}"));
    let word = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let steps = report["what_to_do"]["steps"].as_array().unwrap().iter();
    let steps = steps.map(|step| {
        format!(
            "{} {}",
            word(&step["text"]),
            command_of(step).unwrap_or_default()
        )
        .trim()
        .to_owned()
    });
    (
        code,
        [word(&report["what_to_do"]["situation"])]
            .into_iter()
            .chain(steps)
            .collect(),
    )
}

fn ran(term: u64, more: &[(u64, (LogType, Vec<u8>))]) -> Cluster {
    let it = Cluster::new();
    let entries = [&[(2, noop()), (2, block(100))], more].concat();
    ABC.iter()
        .for_each(|id| _ = it.server(id, term, ABC, &entries));
    it
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        if entry.path().is_dir() {
            copy(&entry.path(), &to.join(entry.file_name()));
        } else {
            fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    }
}

#[test]
fn copies_are_suspected_before_servers() {
    type Change = fn(&Path);
    let cases: [(bool, Change); 5] = [
        (true, |dir| {
            ABC.iter()
                .for_each(|id| fs::remove_file(dir.join(id).join(STABLE_FILE)).unwrap())
        }),
        (true, |dir| {
            for path in ABC
                .iter()
                .flat_map(|id| [LOG_FILE, STABLE_FILE].map(|name| dir.join(id).join(name)))
            {
                let bytes = fs::read(&path).unwrap();
                let mut packed = flate2::write::GzEncoder::new(
                    File::create(path).unwrap(),
                    flate2::Compression::fast(),
                );
                packed.write_all(&bytes).unwrap();
                packed.finish().unwrap();
            }
        }),
        (true, |dir| {
            let path = dir.join("a").join(LOG_FILE);
            let len = path.metadata().unwrap().len();
            File::options()
                .write(true)
                .open(path)
                .unwrap()
                .set_len(len / 2)
                .unwrap();
        }),
        (false, |dir| {
            let later = ran(3, &[(3, noop())]);
            fs::remove_dir_all(dir.join("c")).unwrap();
            copy(&later.0.path().join("c"), &dir.join("c"));
        }),
        // The log of the leader of term 3 is older than its vote.
        (false, |dir| {
            let later = ran(3, &[(3, noop())]);
            for id in ABC {
                fs::copy(
                    later.0.path().join(id).join(STABLE_FILE),
                    dir.join(id).join(STABLE_FILE),
                )
                .unwrap();
            }
            for id in ["b", "c"] {
                fs::copy(
                    later.0.path().join(id).join(LOG_FILE),
                    dir.join(id).join(LOG_FILE),
                )
                .unwrap();
            }
        }),
    ];
    for (number, (is_partial, change)) in cases.into_iter().enumerate() {
        let it = ran(2, &[]);
        change(it.0.path());
        let (code, steps) = advice(it.0.path(), &[]);
        let (_, report) = verify(it.0.path(), ".", &[]);
        let cause = typed_report(it.0.path()).causes().remove(0);
        assert!(
            code == 1 && ABC.iter().any(|id| first_step_is_a_check_of(&report, id)),
            "{number}: {steps:#?}"
        );
        if is_partial {
            assert!(
                matches!(cause, Cause::CopiedInPart { .. }),
                "{number}: {cause:?}"
            );
        } else {
            assert!(
                matches!(cause, Cause::CopiedWhileRunning { .. }),
                "{number}: {cause:?}"
            );
        }
    }
}

#[test]
fn generated_directories_of_servers_that_run_elsewhere_are_unused() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    for (index, kind) in [(3, LogType::Noop), (4, LogType::Barrier)] {
        append(&state.join("a").join(LOG_FILE), index, 4, kind, None);
    }
    let (code, report) = verify(&state, ".", &[]);
    assert!(
        code == 1
            && ["b", "c"]
                .iter()
                .all(|id| first_step_is_a_check_of(&report, id)),
        "{report:#}"
    );
    assert!(matches!(
        typed_report(&state).causes()[0],
        Cause::RunElsewhere { .. }
    ));
    ["b", "c"]
        .iter()
        .for_each(|id| fs::remove_dir_all(state.join(id)).unwrap());
    assert_eq!(advice(&state, &[]).0, 0);
}

#[test]
fn the_named_leader_may_be_on_its_machine_already() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    fs::remove_dir_all(state.join("a")).unwrap();
    let (code, steps) = advice(&state, &[]);
    assert!(
        code == 0 && steps.len() == 2 && steps[1].contains("--initial-leader"),
        "{steps:#?}"
    );
}

#[test]
fn copies_with_other_names_get_those_of_their_servers() {
    let it = ran(2, &[]);
    let (code, steps) = {
        ABC.iter().for_each(|id| {
            fs::rename(it.0.path().join(id), it.0.path().join(format!("host-{id}"))).unwrap()
        });
        advice(it.0.path(), &[])
    };
    assert!(
        code == 1 && steps[1].ends_with("mv ./host-a ./a"),
        "{steps:#?}"
    );
    assert!(
        steps.iter().all(|step| !step.contains("recover plan")),
        "{steps:#?}"
    );
}

#[test]
fn a_backup_that_was_restored_half_renamed_is_restored_again_on_all() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    for id in ABC {
        append(&state.join(id).join(LOG_FILE), 3, 4, LogType::Noop, None);
    }
    let run = |args: &[&str]| {
        let (code, _, stderr) = run_in(dir.path(), args);
        assert_eq!(code, 0, "{stderr}");
    };
    run(&["backup", "--state-dir", "state", "--backup-dir", "backups"]);
    let backup = fs::read_dir(dir.path().join("backups"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let renamed = ABC
        .iter()
        .map(|id| format!("{id}.example:50050={id}.stage:50050"))
        .collect::<Vec<_>>()
        .join(",");
    let backup = backup.to_str().unwrap();
    run(&[
        "restore",
        "--backup-dir",
        backup,
        "--state-dir",
        "stage",
        "--force",
        "--rename-address",
        &renamed,
    ]);
    fs::remove_dir_all(state.join("a")).unwrap();
    copy(&dir.path().join("stage/a"), &state.join("a"));
    let (code, steps) = advice(&state, &[]);
    assert!(
        code == 1 && steps[1].contains("--rename-address"),
        "{steps:#?}"
    );
    assert_eq!(steps.len(), 3, "{steps:#?}");
    // Where the others have gone on, that disk is of another site, and they keep what they have.
    ["b", "c"]
        .iter()
        .for_each(|id| append(&state.join(id).join(LOG_FILE), 4, 4, LogType::Noop, None));
    let (code, report) = verify(&state, ".", &[]);
    assert_eq!(
        (code, commands(&report), starts(&report)),
        (1, vec!["mv ./a ./.a-old"], json!([["b", "c"], ["a"]]))
    );
}

#[test]
fn a_damaged_backup_says_nothing_of_its_servers() {
    let dir = temp_dir();
    let state = cluster(dir.path());
    let args = [
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        "backups",
    ];
    assert_eq!(run_in(dir.path(), &args).0, 0);
    let backup = fs::read_dir(dir.path().join("backups"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let log = backup.join("b").join(LOG_FILE);
    fs::set_permissions(&log, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    File::options()
        .write(true)
        .open(&log)
        .unwrap()
        .set_len(8192)
        .unwrap();
    let (code, steps) = advice(&backup, &[]);
    assert_eq!(
        (code, typed_report(&backup).advice()),
        (1, Advice::BackUpAgain)
    );
    assert!(steps[1].contains("backups verify"), "{steps:#?}");
    assert!(
        steps
            .iter()
            .all(|step| !step.contains("mv ") && !step.contains("recover")),
        "{steps:#?}"
    );
}

#[test]
fn a_storage_directory_with_the_name_of_its_server_is_sound_and_state_beside_it_is_not() {
    let it = ran(2, &[]);
    copy(&it.0.path().join("a"), &it.0.path().join("data/a/a"));
    let nested = |state_dir: &str| {
        let (_, stdout, _) = run_in(
            it.0.path(),
            &["verify", "--state-dir", state_dir, "--format", "json"],
        );
        stdout.contains("NODE-023")
    };
    assert!(!nested("data/a"));
    copy(&it.0.path().join("b"), &it.0.path().join("data/b"));
    assert!(nested("data/a") && nested("data"));
}

#[test]
fn clusters_of_one_server_each_are_joined_to_one_that_stays() {
    let it = Cluster::new();
    ABC.iter()
        .for_each(|id| _ = it.server(id, 2, &[id], &[(2, noop()), (2, block(100))]));
    let (code, report) = verify(it.0.path(), ".", &[]);
    assert_eq!(
        (code, commands(&report)),
        (1, vec!["mv ./b ./.b-old", "mv ./c ./.c-old"])
    );
    assert_eq!(starts(&report), json!([["a"], ["b"], ["c"]]));
    assert_eq!(
        actions(&report)
            .filter(|action| action["rpc"]["method"] == "conductor_addServerAsVoter")
            .count(),
        2
    );
    assert!(
        actions(&report)
            .all(|action| action["command"].is_null() || action["condition"].is_string())
    );
}
