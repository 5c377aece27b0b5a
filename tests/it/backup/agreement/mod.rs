//! Every command gives the same answer about the same directory of backups.
//!
//! `site` makes the backups, and `answers` asks the commands. `directories` has chosen directories,
//! and `differences` lists where the answers about those are meant to differ. `histories` generates
//! random directories, for which `model` computes the answers from the truth. `networks` and
//! `subdirectories` have the cases that need more than those answers.

mod answers;
mod differences;
mod directories;
mod histories;
mod model;
mod networks;
mod site;
mod subdirectories;

use std::collections::BTreeMap;

use self::answers::{ask_for_choices, ask_for_overdue};
use self::differences::{DIFFERENCES, Difference};
use self::directories::{DIRECTORIES, Directory};
use self::site::{Upload, Uploads};
use crate::common::for_each_concurrently;

#[test]
fn commands_agree_on_each_directory() {
    for_each_concurrently(DIRECTORIES, 2, |directory| {
        let mut uploads = Uploads::new();
        let mut site = uploads.start("one", &["a", "b", "c"], -100);
        (directory.build)(&mut uploads, &mut site);
        let name = directory.name;

        for (command, ids) in ask_for_overdue(&uploads) {
            assert_eq!(ids.concat(), directory.overdue, "{name}: {command}");
        }
        let mut members = None;
        for (command, choice) in ask_for_choices(&uploads) {
            let context = format!("{name}: {}", choice.output);
            assert_head(directory, command, &choice.backups, &context);
            if let Some(own) = choice.members {
                let ids: String = own.keys().map(String::as_str).collect();
                assert_eq!(ids, directory.members, "{context}");
                assert_eq!(*members.get_or_insert(own.clone()), own, "{context}");
            }
        }

        let pruned = uploads.dir.prune().0;
        let kept = pruned["kept"].as_array().unwrap().iter();
        let kept: Vec<_> = kept
            .map(|name| uploads.find(name.as_str().unwrap()))
            .collect();
        assert_head(directory, "backups prune", &kept, name);
    });
}

/// Asserts that the latest block in the `backups` that `command` has used is the expected one.
fn assert_head(directory: &Directory, command: &str, backups: &[&Upload], context: &str) {
    let expected = match find_difference(directory.name, command) {
        Some(difference) => difference.head_hour,
        None => directory.head_hour,
    };
    let head_hour = backups.iter().map(|backup| backup.head().hour).max();
    assert_eq!(head_hour, expected, "{command}: {context}");
}

fn find_difference(directory: &str, command: &str) -> Option<&'static Difference> {
    DIFFERENCES.iter().find(|difference| {
        difference.directories.contains(&directory) && difference.commands.contains(&command)
    })
}

#[test]
fn every_listed_difference_is_one() {
    let head_hours: BTreeMap<_, _> = DIRECTORIES
        .iter()
        .map(|directory| (directory.name, directory.head_hour))
        .collect();
    for difference in DIFFERENCES {
        for name in difference.directories {
            assert_ne!(
                head_hours[name], difference.head_hour,
                "{}",
                difference.reason
            );
        }
    }
}
