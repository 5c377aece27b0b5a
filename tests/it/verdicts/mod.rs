//! Every way to ask whether state is valid gives the same answer.
//!
//! `states` has the damaged and sound inputs, `answers` puts the question to each command and to the
//! library, and `differences` lists where the answers are meant to differ. `running_cluster` has
//! the states that arise if a cluster keeps working during its backup.

mod answers;
mod differences;
mod library;
mod running_cluster;
mod states;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::sync::Mutex;

use self::answers::{Answer, ask_about_backup, ask_about_state};
use self::differences::DIFFERENCES;
use self::states::{BACKUP_DAMAGE, State, all_states, pack};
use crate::backup::back_up;
use crate::common::state::create_test_cluster;
use crate::common::{for_each_concurrently, temp_dir};

/// The results of comparing each answer with that of `verify` on the stopped servers.
#[derive(Default)]
struct Comparison {
    pair_count: usize,
    /// The reasons of the intended differences that have occurred.
    reasons: BTreeSet<&'static str>,
    disagreements: Vec<String>,
}

impl Comparison {
    fn add(&mut self, state: &State, answers: &[Answer]) {
        let (reference, others) = answers.split_first().unwrap();
        self.pair_count += others.len();
        for answer in others
            .iter()
            .filter(|answer| answer.is_valid != reference.is_valid)
        {
            match DIFFERENCES
                .iter()
                .find(|difference| difference.covers(state, answer))
            {
                Some(difference) => {
                    self.reasons.insert(difference.reason);
                }
                None => self
                    .disagreements
                    .push(format!("{}: {answer:?}", state.name)),
            }
        }
    }
}

fn compare(states: &[State]) -> Comparison {
    let comparison = Mutex::new(Comparison::default());
    for_each_concurrently(states, 3, |state| {
        let answers = ask_about_state(state);
        comparison.lock().unwrap().add(state, &answers);
    });
    let comparison = comparison.into_inner().unwrap();
    assert!(
        comparison.disagreements.is_empty(),
        "{}",
        comparison.disagreements.join("\n")
    );
    comparison
}

#[test]
fn commands_agree_on_common_states() {
    compare(&states::common_states());
}

#[test]
#[ignore = "extended: runs the program thousands of times"]
fn commands_agree_on_all_states() {
    let states = all_states();
    let comparison = compare(&states);
    for difference in DIFFERENCES {
        assert!(
            comparison.reasons.contains(difference.reason),
            "no longer occurs: {}",
            difference.reason
        );
    }
    writeln!(
        io::stderr(),
        "compared {} pairs on {} states",
        comparison.pair_count,
        states.len()
    )
    .unwrap();
}

#[test]
fn commands_agree_on_damaged_backups() {
    for (name, is_valid, damage) in BACKUP_DAMAGE {
        let dir = temp_dir();
        let backup = back_up(
            &create_test_cluster(dir.path()),
            &dir.path().join("backups"),
            &[],
        );
        damage(&backup);
        let archive = pack(&backup, &dir.path().join("archives"));

        let mut answers = ask_about_backup(&backup, "directory");
        answers.extend(ask_about_backup(&archive, "archive"));
        answers.retain(|answer| answer.is_valid != *is_valid);
        assert!(answers.is_empty(), "{name}: {answers:#?}");
    }
}
