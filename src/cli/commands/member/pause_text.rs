//! The result of `member pause` and `member resume` as text.

use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::text::{ResultWord, paragraph, result_line, table, wrap};
use crate::member::Obstacle;
use crate::member::pause::{ConductorResult, Outcome, PauseReport, PauseTask};
use crate::rpc::PauseCall;
use crate::text::one_line;

pub(super) const AFTER_PAUSE: &str = "\
A paused op-conductor neither starts nor stops its sequencer, so there is no \
failover, and an active sequencer keeps running. A paused voter can still be \
elected, and then halts the chain. A restart forgets the pause.";
const AFTER_RESUME: &str = "Run `status` to check that the leader produces blocks.";

/// Returns the result in one sentence, which names the servers that have changed despite a failure.
pub(super) fn summary(call: PauseCall, report: &PauseReport) -> String {
    let state = describe_state(Some(call.pauses()));
    let mut servers = Vec::new();
    for conductor in &report.conductors {
        if report.obstacle().is_none() || report.outcome_of(conductor) == Outcome::Changed {
            servers.push(conductor.server.clone());
        }
    }
    let names = join_with_and(&servers);
    match report.obstacle() {
        None if report.outcome() == Outcome::WouldChange => {
            "all checks passed (dry run, nothing was changed)".to_owned()
        }
        None => format!("op-conductor is {state} on {names}"),
        Some(obstacle) if servers.is_empty() => obstacle.to_string(),
        Some(obstacle) => format!("{obstacle} (op-conductor is now {state} on {names})"),
    }
}

pub(super) fn render(task: &PauseTask, report: &PauseReport, summary: &str) -> String {
    let word = match report.outcome() {
        Outcome::Unchanged | Outcome::WouldChange | Outcome::Changed => ResultWord::Ok,
        Outcome::Refused => ResultWord::Refused,
        Outcome::Failed => ResultWord::Failed,
        Outcome::Unknown => ResultWord::Incomplete,
    };
    let mut text = result_line(word, &one_line(summary).to_string());
    if report.obstacle().is_some() && report.conductors.len() > 1 {
        let conductors = report.conductors.iter();
        let rows = conductors.map(|conductor| conductor_row(report, conductor));
        text += &format!("\n{}\n", table(&["SERVER", "STATE", "RESULT"], rows));
    }
    if task.is_dry_run && !report.calls.is_empty() {
        text += "These calls would be sent:\n";
        for record in &report.calls {
            let server = one_line(record.server.as_str());
            text += &format!("  {server}: {} []\n", task.call.method());
        }
    }
    if let Some(confirmation) = &report.confirmation {
        text += &paragraph(&format!("You must confirm that {confirmation}."));
    }
    if report.has_deferred_resume {
        text += "Not checked: whether the last calls become safe after the first ones\n";
    }
    if report.has_unidentified_server() {
        text += "Not checked: whether each URL leads to a different server\n";
    }
    if !report.unmanaged_ids.is_empty() {
        let servers = join_with_and(&report.unmanaged_ids);
        text += &wrap(
            "Not checked: ",
            2,
            &format!("op-conductor on {servers}, which only its own operator can change"),
        );
    }

    let has_succeeded = report.obstacle().is_none();
    match task.call {
        PauseCall::Pause if has_succeeded || !report.calls.is_empty() => {
            text += &paragraph(AFTER_PAUSE);
        }
        PauseCall::Resume if has_succeeded && !task.is_dry_run => text += &paragraph(AFTER_RESUME),
        _ => {}
    }
    if let Some(hint) = report.hint() {
        text += &wrap("hint: ", 6, hint);
    }
    text
}

fn conductor_row(report: &PauseReport, conductor: &ConductorResult) -> Vec<String> {
    let result = match report.outcome_of(conductor) {
        Outcome::Unchanged => "unchanged",
        Outcome::WouldChange => "would change",
        Outcome::Changed => "changed",
        Outcome::Refused | Outcome::Failed | Outcome::Unknown => {
            conductor.obstacle.as_ref().map_or("", Obstacle::id)
        }
    };
    let state = describe_state(conductor.is_paused);
    [conductor.server.as_str(), state, result]
        .map(|cell| one_line(cell).to_string())
        .to_vec()
}

fn describe_state(is_paused: Option<bool>) -> &'static str {
    match is_paused {
        Some(true) => "paused",
        Some(false) => "active",
        None => "unknown",
    }
}
