//! Tests of the comparison of two releases, and of the manual's table that comes from it.

use super::changes::{ReleaseChangeKind, ReleaseChanges};
use super::notes::FIRST_DESCRIBED;
use super::{Fault, Release, is_final_release};

const DOCUMENT: &str = include_str!("../../../docs/reference/compatibility.md");

fn compare(from: &str, to: &str) -> ReleaseChanges {
    ReleaseChanges::between(from.parse().unwrap(), to.parse().unwrap()).unwrap()
}

fn described_releases() -> &'static [Release] {
    &Release::all()[FIRST_DESCRIBED.index()..]
}

/// Returns the comparison of each final release with the previous one, newest first.
fn steps() -> Vec<ReleaseChanges> {
    let mut releases = described_releases().to_vec();
    releases.retain(|release| is_final_release(release.name));
    let pairs = releases.windows(2).rev();
    Vec::from_iter(pairs.map(|pair| compare(pair[0].name, pair[1].name)))
}

fn count(comparison: &ReleaseChanges, kind: ReleaseChangeKind) -> usize {
    let changes = comparison.changes.iter();
    changes.filter(|change| change.kind == kind).count()
}

#[test]
fn downgrade_brings_back_the_fixed_bugs_and_has_the_same_obstacles() {
    for from in described_releases() {
        for to in described_releases() {
            let forward = compare(from.name, to.name);
            let backward = compare(to.name, from.name);
            assert_eq!(
                count(&forward, ReleaseChangeKind::FixedBug),
                count(&backward, ReleaseChangeKind::NewBug)
            );
            assert_eq!(forward.rollback_obstacles, backward.rollback_obstacles);
            assert!(from != to || forward.changes.is_empty());
        }
    }
}

#[test]
fn bug_that_came_and_went_between_two_releases_is_no_change() {
    let description = Fault::HaltsSingleVoter.description();
    for (from, to, kind) in [
        ("v0.9.3", "v0.9.4", Some(ReleaseChangeKind::NewBug)),
        ("v0.9.4", "v0.9.9", Some(ReleaseChangeKind::FixedBug)),
        ("v0.9.3", "v0.9.9", None),
    ] {
        let mut changes = compare(from, to).changes.into_iter();
        let change = changes.find(|change| change.description.contains(description));
        assert_eq!(change.map(|change| change.kind), kind, "{from}..{to}");
    }
}

#[test]
fn deadline_stays_while_the_new_release_has_it() {
    assert_eq!(compare("v0.9.8", "v0.9.9").deadlines.len(), 1);
    assert_eq!(compare("v0.9.4", "v0.9.7").deadlines, []);
}

#[test]
fn release_outside_the_table_or_before_its_notes_is_not_compared() {
    for name in ["v0.9.2", "v0.9.3-rc.1", "v0.9.6-rc.2", "v0.99.0"] {
        let release = name.parse().unwrap();
        assert!(ReleaseChanges::between(release, Release::gate_default()).is_err());
        assert!(ReleaseChanges::between(Release::gate_default(), release).is_err());
    }
}

/// Marks the flags, metrics, methods and keys in a sentence as code.
fn to_markdown(text: &str) -> String {
    let words = text.split(' ').map(|word| {
        let name = word.trim_end_matches([',', '.']);
        if name.starts_with("--") || name.contains('_') {
            format!("`{name}`{}", &word[name.len()..])
        } else {
            word.to_owned()
        }
    });
    Vec::from_iter(words).join(" ")
}

/// Returns the rows of the manual's table for the step to one release.
fn table_rows(step: &ReleaseChanges, previous: Option<&ReleaseChanges>) -> Vec<String> {
    let mut cells = Vec::new();
    for change in &step.changes {
        cells.push((change.kind.label(), change.description.clone()));
    }
    for deadline in &step.deadlines {
        if previous.is_none_or(|previous| !previous.deadlines.contains(deadline)) {
            cells.push(("Deadline", deadline.description.to_owned()));
        }
    }
    if step.stored_format.changes {
        cells.push(("Stored format", step.stored_format.description.clone()));
    }
    if !step.rollback_obstacles.is_empty() {
        cells.push(("Prevents a rollback", step.rollback_obstacles.join(" ")));
    }
    if cells.is_empty() {
        cells.push(("None", format!("It behaves like {}.", step.from)));
    }
    let rows = cells
        .iter()
        .map(|(label, text)| format!("| {} | {label} | {} |\n", step.to, to_markdown(text)));
    rows.collect()
}

#[test]
fn documented_changes_match_the_code() {
    let steps = steps();
    let mut table = "| Release | Change | Detail |\n|---|---|---|\n".to_owned();
    for (index, step) in steps.iter().enumerate() {
        table.extend(table_rows(step, steps.get(index + 1)));
    }
    table += "\n";
    assert!(DOCUMENT.contains(&table), "the table must be:\n{table}");
}

#[test]
fn documented_op_nodes_match_the_code() {
    let mut list = String::new();
    for release in described_releases() {
        for tests in compare(release.name, release.name).tests {
            if !tests.op_nodes.is_empty() {
                list += &format!("- {tests}\n");
            }
        }
    }
    let list = format!("\n\n{list}\n");
    assert!(DOCUMENT.contains(&list), "the list must be:{list}");
}

#[test]
fn each_fault_is_a_documented_change_or_a_known_issue_of_the_same_releases() {
    let lower_case = DOCUMENT.to_lowercase();
    for fault in Fault::ALL {
        let is_change = DOCUMENT.contains(&to_markdown(fault.description()));
        let row = format!("\n| {} |", fault.releases());
        assert!(is_change || lower_case.contains(&row), "{fault:?}: {row}");
    }
}
