//! The answer to a query such as `v0.9.4..v0.9.9`: what changes between two releases of op-conductor.

use anyhow::anyhow;

use crate::cli::failure::Failure;
use crate::cli::render::text::{bullet_list, paragraph, pluralize, wrap, wrapped_table};
use crate::payload::{Release, ReleaseChanges};

const MISSING_DATA_HINT: &str = "to compare any two releases or images by running them, use \
                                 `op-conductor-init gate --upgrade FROM..TO`";

/// Returns the changes for a query of the form `FROM..TO`, or `None` for any other query. A query
/// has that form if at least one side names a release.
pub(super) fn look_up_range(query: &str) -> Option<Result<ReleaseChanges, Failure>> {
    let (from, to) = query.split_once("..")?;
    // Git and GitHub also write a range with three dots.
    let names = [from.trim(), to.trim_start_matches('.').trim()];
    if names.iter().any(|name| name.contains(char::is_whitespace)) {
        return None;
    }
    let result = match names.map(find_release) {
        [None, None] => return None,
        [Some(from), Some(to)] => ReleaseChanges::between(from, to).map_err(Failure::new),
        [None, _] => Err(unknown_release(names[0])),
        [_, None] => Err(unknown_release(names[1])),
    };
    Some(result.map_err(|failure| failure.hint(MISSING_DATA_HINT)))
}

/// Returns the changes between the two releases that a question names, as in "what changed between
/// v0.9.4 and v0.9.9".
pub(super) fn look_up_question(query: &str) -> Option<ReleaseChanges> {
    let words = query.split_whitespace();
    let names = words.map(|word| word.trim_end_matches(['?', ',', '.']));
    // A tag that begins with v1 is more likely a release of op-node.
    let names = names.filter(|name| name.trim_start_matches('v').starts_with("0."));
    match Vec::from_iter(names.filter_map(Release::find))[..] {
        [from, to] if from != to => ReleaseChanges::between(from, to).ok(),
        _ => None,
    }
}

fn find_release(name: &str) -> Option<Release> {
    if name == "latest" {
        return Some(Release::latest());
    }
    Release::find(name)
}

fn unknown_release(name: &str) -> Failure {
    Failure::new(anyhow!(
        "this program has no data on {name:?}, which is not the name of an op-conductor release"
    ))
}

/// Renders the changes, what they mean for the state and for a rollback, and how to test them.
pub(super) fn render(comparison: &ReleaseChanges) -> String {
    let ReleaseChanges { from, to, .. } = comparison;
    let count = match comparison.changes.len() {
        0 => "no known change".to_owned(),
        count => pluralize(count as u64, "known change", "known changes"),
    };
    let mut parts = vec![paragraph(&format!("op-conductor {from} to {to}: {count}"))];

    if !comparison.changes.is_empty() {
        let rows = comparison.changes.iter().map(|change| {
            [
                change.kind.label().to_owned(),
                change.release.to_owned(),
                change.description.clone(),
            ]
        });
        // A downgrade undoes what each release has changed.
        let is_downgrade = comparison.rollback_to != *from;
        let release_header = if is_downgrade { "Undoes" } else { "Since" };
        parts.push(wrapped_table(
            "",
            ["Change", release_header, "Detail"],
            rows,
        ));
    }

    parts.push(wrap(
        "Stored format: ",
        2,
        &comparison.stored_format.description,
    ));
    for deadline in &comparison.deadlines {
        parts.push(wrap("Deadline: ", 2, deadline.description));
    }
    parts.push(render_obstacles(comparison));

    let mut tests = Vec::from_iter(comparison.tests.iter().map(ToString::to_string));
    tests.extend(comparison.availability.clone());
    parts.push(format!(
        "About these releases:\n{}",
        bullet_list("  ", &tests)
    ));
    parts.push(format!(
        "Next step: test the change on your state, with your settings.\n  \
         op-conductor-init gate BACKUP --upgrade {from}..{to} \\\n    \
         --conductor-settings FILE --rollup-config rollup.json --html report.html\n"
    ));
    parts.join("\n")
}

fn render_obstacles(comparison: &ReleaseChanges) -> String {
    let older = comparison.rollback_to;
    if comparison.rollback_obstacles.is_empty() {
        return format!("Nothing is known that would prevent a rollback to {older}.\n");
    }
    let list = bullet_list("  ", &comparison.rollback_obstacles);
    format!("What would prevent a rollback to {older}:\n{list}")
}
