//! The gate's answer, for people.

use std::fmt::Write;

use crate::gate::{Check, MovedServer, StateCopy, Status, TargetReport};
use crate::raft::Server;

use super::outcome::{Outcome, short};
use super::source::Source;
use crate::cli::text::{count, filled, table};

/// Columns before what was seen.
const INDENT: usize = 25;

/// The answer, or what is left of it when the state and each check were shown.
pub(super) fn answer(outcome: &Outcome<'_>, were_seen: bool) -> String {
    let mut text = if were_seen { String::new() } else { state(outcome.source, outcome.staged) };
    for report in outcome.reports {
        let mut of_target = notes(report);
        if !were_seen {
            // The check before them says why the others were not done.
            let done = report.checks.iter().filter(|check| check.outcome != Status::Skipped);
            done.for_each(|check| of_target += &row("", check));
        }
        if !of_target.is_empty() {
            let word = report.outcome.word();
            text += &format!("\n{}  {word}  ({:.1} s)\n{of_target}", report.target, report.seconds);
        }
    }
    _ = write!(text, "\nVerdict: {}.\n", outcome.verdict());
    if !outcome.next.is_empty() {
        text += "\nNot tried yet:\n";
        outcome.next.iter().for_each(|command| text += &format!("  {command}\n"));
    }
    text
}

/// The state that is booted.
pub(super) fn state(source: &Source, staged: &StateCopy) -> String {
    let servers = &staged.members.servers;
    let count = count(servers.len() as u64, "server", "servers");
    let mut text = format!("State: {}, {count}\n", source.words());
    text += &table(&["ID", "SUFFRAGE", "ADDRESS"], servers.iter().map(|server| member(staged, server)));
    if !staged.moved.is_empty() {
        text += "Nothing outside is reached: in the copy, these addresses are others:\n";
        let row = |moved: &MovedServer| vec![moved.from.clone(), moved.reason.to_owned(), moved.to.clone()];
        text += &table(&["ADDRESS", "IS", "IN THE COPY"], staged.moved.iter().map(row));
    }
    _ = match staged.candidates.as_slice() {
        [] => writeln!(text, "First leader: nobody can win"),
        [only] => writeln!(text, "First leader: only {only} can win"),
        several => writeln!(text, "First leader: any of {}", several.join(", ")),
    };
    _ = match &staged.head {
        Some((head, _)) => writeln!(text, "Unsafe head: block {} {}", head.number, head.hash),
        None => writeln!(text, "Unsafe head: none, so op-conductor is started with --paused"),
    };
    text
}

fn member(staged: &StateCopy, server: &Server) -> Vec<String> {
    let moved = staged.moved.iter().find(|moved| moved.id == server.id);
    let address = moved.map_or(&server.address, |moved| &moved.from);
    let started = if staged.nodes.contains(&server.id) { "" } else { " (not started: it has no directory)" };
    vec![server.id.clone(), server.suffrage.to_string(), format!("{address}{started}")]
}

/// What is worth knowing about a target besides its checks.
fn notes(report: &TargetReport) -> String {
    let mut text = String::new();
    report.images.iter().for_each(|image| text += &filled("  image                  ", INDENT, &image.to_string()));
    report.notes().iter().for_each(|note| text += &filled("  note                   ", INDENT, note));
    if let Some(kept) = &report.kept {
        _ = writeln!(text, "  kept: docker ps --all --filter label=op-conductor-init.cluster={kept}");
    }
    text
}

/// A check, and whose it is where several run at the same time.
pub(super) fn row(target: &str, check: &Check) -> String {
    let (sign, name) = (sign(check.outcome), &check.name);
    let target = if target.is_empty() { String::new() } else { format!("{}: ", short(target)) };
    filled(&format!("  {sign} {:<8}{name:<14}", check.outcome.word()), INDENT, &format!("{target}{}", check.detail))
}

/// A sign that needs no colour.
pub(super) const fn sign(status: Status) -> &'static str {
    match status {
        Status::Passed => "\u{2713}",
        Status::Failed => "\u{2717}",
        Status::Skipped => "\u{2013}",
        Status::Unknown => "?",
    }
}
