//! The three parts of a target's report, which the text, HTML and Markdown outputs all have after
//! the verdict: what was tested, what changes, and what was not tested.

use super::backup_age::backup_path;
use super::outcome::GateOutcome;
use super::state_source::TestedState;
use crate::cli::render::text::pluralize;
use crate::gate::{BootedImage, ChangeRow, RowSource, StateCopy, Status, TargetReport};
use crate::report::Finding;

pub(super) const TESTED_TITLE: &str = "What was tested";
pub(super) const CHANGES_TITLE: &str = "What changes";
pub(super) const UNTESTED_TITLE: &str = "What was not tested";
pub(super) const CHANGES_HEADER: [&str; 3] = ["Change", "Source", "Detail"];

/// A label with one or more lines of plain text.
#[derive(Debug)]
pub(super) struct Field {
    pub label: String,
    pub lines: Vec<String>,
}

impl Field {
    fn new(label: &str, lines: impl IntoIterator<Item = String>) -> Field {
        Field {
            label: label.to_owned(),
            lines: lines.into_iter().collect(),
        }
    }
}

/// The content of the three parts, as plain text.
#[derive(Debug)]
pub(super) struct ReportParts {
    pub tested: Vec<Field>,
    pub changes: Vec<ChangeRow>,
    /// The sentences that follow the changes, and that say how far their list can be trusted.
    pub change_remarks: Vec<String>,
    /// The stored format and upstream's deadlines.
    pub release_facts: Vec<Field>,
    /// A heading and a list, if something is known that would prevent a rollback.
    pub rollback_obstacles: Option<Field>,
    pub untested: Vec<String>,
}

impl ReportParts {
    pub(super) fn new(outcome: &GateOutcome<'_>, report: &TargetReport) -> ReportParts {
        let changes = report.change_rows();
        let mut release_facts = Vec::new();
        let mut rollback_obstacles = None;
        if let Some(known) = &report.known_changes {
            let format = known.stored_format.description.clone();
            release_facts.push(Field::new("Stored format", [format]));
            for deadline in &known.deadlines {
                release_facts.push(Field::new("Deadline", [deadline.description.to_owned()]));
            }
            if !known.rollback_obstacles.is_empty() {
                let label = format!("What would prevent a rollback to {}", known.rollback_to);
                rollback_obstacles = Some(Field::new(&label, known.rollback_obstacles.clone()));
            }
        }
        ReportParts {
            tested: tested_fields(outcome, report),
            change_remarks: change_remarks(report, &changes),
            changes,
            release_facts,
            rollback_obstacles,
            untested: report.untested_items(),
        }
    }
}

/// Returns the cells of a row of the table of changes.
pub(super) fn change_cells(row: &ChangeRow) -> [String; 3] {
    [
        row.kind.label().to_owned(),
        row.source.label().to_owned(),
        row.description.clone(),
    ]
}

/// Describes a warning about the state in one line.
pub(super) fn describe_warning(warning: &Finding) -> String {
    let location = warning.place.to_string();
    let separator = if location.is_empty() { "" } else { ": " };
    format!(
        "warning[{}]: {location}{separator}{}",
        warning.id, warning.message
    )
}

fn tested_fields(outcome: &GateOutcome<'_>, report: &TargetReport) -> Vec<Field> {
    let date = format!(
        "{}, for {:.0} s, with op-conductor-init {}",
        report.start_time.strftime("%Y-%m-%d %H:%M UTC"),
        report.seconds,
        env!("CARGO_PKG_VERSION")
    );
    let mut fields = vec![
        Field::new("Date", [date]),
        Field::new("Chain", describe_chain(outcome, report)),
        Field::new("State", describe_state(outcome)),
    ];
    fields.extend(image_fields(report));
    if report.has_conductor {
        fields.extend(settings_fields(report));
    }
    if report.has_conductor && !report.images.is_empty() {
        fields.push(Field::new("op-node", [describe_stack(report).to_owned()]));
    }
    if let Some(bugs) = report.describe_known_bugs() {
        fields.push(Field::new("Known bugs", [bugs]));
    }
    for note in report.test_notes() {
        fields.push(Field::new("Note", [note]));
    }
    fields.push(Field::new("Checks", [count_checks(report)]));
    fields
}

/// Names the network, and identifies the chain by the unsafe head of the state.
fn describe_chain(outcome: &GateOutcome<'_>, report: &TargetReport) -> Vec<String> {
    let copy = outcome.copy;
    let mut names = Vec::from_iter(copy.network.iter().map(|name| format!("network {name}")));
    let chain_id = report
        .rollup_config
        .as_ref()
        .and_then(|config| config.chain_id);
    names.extend(chain_id.map(|id| format!("chain id {id}")));
    let name = match outcome.tested_state {
        TestedState::Sample if names.is_empty() => "a sample".to_owned(),
        _ if names.is_empty() => "unnamed".to_owned(),
        _ => names.join(", "),
    };
    let blocks = report
        .block_version
        .map(|version| format!(", {version} blocks"))
        .unwrap_or_default();
    match (&copy.head, &copy.head_error) {
        (Some((head, _)), _) => vec![
            format!("{name}{blocks}, unsafe head {}", head.number),
            head.hash.to_string(),
        ],
        (None, Some(_)) => vec![format!("{name}, undecodable unsafe head")],
        (None, None) => vec![format!(
            "{name}{blocks}, no unsafe head (the test commits a sample block)"
        )],
    }
}

/// Describes where the state comes from, and its servers.
fn describe_state(outcome: &GateOutcome<'_>) -> Vec<String> {
    let copy = outcome.copy;
    let mut lines = vec![format!("{}, {}", outcome.tested_state, count_servers(copy))];
    if let Some(age) = outcome.backup_age {
        lines.push(
            match (
                outcome.tested_state,
                backup_path(outcome.tested_state, copy),
            ) {
                (TestedState::Backups(_), Some(path)) => format!("{}, {age}", path.display()),
                _ => age.to_string(),
            },
        );
    }
    lines.extend(copy.backup_use.as_ref().map(ToString::to_string));
    lines
}

fn count_servers(copy: &StateCopy) -> String {
    let servers = pluralize(copy.members.servers.len() as u64, "server", "servers");
    let voters = pluralize(copy.members.voters().count() as u64, "voter", "voters");
    format!("{servers} ({voters})")
}

/// Identifies each image. The image around a program is gate's own, so the program takes its place.
fn image_fields(report: &TargetReport) -> Vec<Field> {
    let mut fields = Vec::new();
    for (index, image) in report.images.iter().enumerate() {
        let (labels, target) = match (&report.upgrade, index) {
            (Some(upgrade), 0) => (["Old image", "Old program"], upgrade.from.to_string()),
            (Some(upgrade), 1) => (["New image", "New program"], upgrade.to.to_string()),
            _ => (["Image", "Program"], report.target.clone()),
        };
        let [image_label, program_label] = labels;
        let field = if let Some(checksum) = &image.program_sha256 {
            let program = BootedImage {
                name: target,
                ..image.clone()
            };
            let lines = [program.to_string(), format!("sha256:{checksum}")];
            Field::new(program_label, lines.into_iter().chain(image.run_details()))
        } else {
            let lines = [image.to_string()].into_iter().chain(image.details());
            Field::new(image_label, lines)
        };
        fields.push(field);
    }
    fields
}

/// Identifies each settings file, and counts the settings that the releases got.
fn settings_fields(report: &TargetReport) -> Vec<Field> {
    let has_old_file = report.settings_files.iter().any(|file| file.is_old);
    let mut fields = Vec::new();
    for file in &report.settings_files {
        let label = if file.is_old {
            "Old settings"
        } else if has_old_file {
            "New settings"
        } else {
            "Settings"
        };
        let lines = [file.path.clone(), format!("sha256:{}", file.sha256)];
        fields.push(Field::new(label, lines));
    }
    let counts = count_settings(report);
    if has_old_file {
        fields.push(Field::new("Both settings", [counts]));
    } else if let Some(field) = fields.last_mut() {
        field.lines.push(counts);
    } else if report.has_settings() {
        fields.push(Field::new("Settings", [counts]));
    }
    if let Some(config) = &report.rollup_config {
        let checksum = format!("sha256:{}", config.sha256);
        fields.push(Field::new(
            "Rollup",
            ["the file of --rollup-config".to_owned(), checksum],
        ));
    }
    fields
}

/// Counts the settings that the releases got, and those that gate has replaced or left out.
fn count_settings(report: &TargetReport) -> String {
    let ignored = report.ignored_settings.iter();
    let replaced_count = ignored
        .filter(|setting| setting.reason.is_routine())
        .count();
    let untested_count = report.ignored_settings.len() - replaced_count;
    let mut text = format!("{} applied", report.applied_settings.len());
    if replaced_count > 0 {
        text += &format!(", {replaced_count} replaced for the test, such as addresses and paths");
    }
    if untested_count > 0 {
        text += &format!(", {untested_count} not tested");
    }
    text
}

/// Says what stood in for op-node and the execution client.
fn describe_stack(report: &TargetReport) -> &'static str {
    if report.chain.is_some() {
        "real, with op-geth on a test chain, from the check chain on; simulated before that"
    } else {
        "simulated, like the execution client"
    }
}

/// Counts the checks that passed, out of all that a run without `--checks` has.
fn count_checks(report: &TargetReport) -> String {
    let passed = report.count_checks(Status::Passed);
    let mut text = format!("{passed} of {} passed", report.full_check_count);
    match report.decisive_check() {
        Some(check) if check.outcome == Status::Failed => {
            text += &format!(", and {} failed", check.name);
        }
        Some(check) => text += &format!(", and {} was inconclusive", check.name),
        None => {}
    }
    text
}

/// Says what the list of `changes` rests on, and what it lacks.
fn change_remarks(report: &TargetReport, changes: &[ChangeRow]) -> Vec<String> {
    if report.upgrade.is_none() {
        return vec!["No releases were compared. To compare two, use --upgrade.".to_owned()];
    }
    let mut remarks = Vec::new();
    let has_own_rows = changes.iter().any(|row| row.source == RowSource::ThisRun);
    if report.decisive_check().is_some() {
        remarks.push("The run ended early, so it may have missed changes.".to_owned());
    } else if !has_own_rows && report.has_conductor {
        remarks.push("Both releases list the same flags, variables and defaults.".to_owned());
    }
    match &report.known_changes {
        Some(known) => remarks.push(format!(
            "The rows from upstream and the following facts describe upstream's {} and {}. This run \
             has not checked them.",
            known.from, known.to
        )),
        None => remarks.push(
            "This program has no data on the bugs, the behavior or the stored format of these \
             releases. Read their release notes."
                .to_owned(),
        ),
    }
    remarks
}
