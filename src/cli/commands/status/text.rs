//! The status of a running cluster as text. An unreachable server is never reported as down.

use crate::cli::render::actions::RenderedStep;
use crate::cli::render::shell::MAX_COLUMNS;
use crate::cli::render::text::wrap;
use crate::status::{Live, Member, ProbeError};
use crate::text::one_line;

const LINES: usize = 15;
/// A newest block that is older than this many seconds, and has a successor, is of an op-node that
/// catches up.
const LATE: i64 = 10;
/// Fewer blocks than that are on their way.
const BEHIND: u64 = 2;
/// Letters of an id in a row.
const ID: usize = 40;

/// An answer with the first of the steps. The servers get the lines that are left.
pub(crate) fn page(live: &Live, steps: &[RenderedStep]) -> String {
    let top: String = [headline(live), reserve(live)]
        .iter()
        .filter(|paragraph| !paragraph.is_empty())
        .map(|paragraph| wrapped(paragraph))
        .collect();
    let mut end = steps.first().map(said).unwrap_or_default();
    // There is a blank line before each part.
    let left = |end: &str| {
        LINES.saturating_sub(
            top.lines().count() + end.lines().count() + 1 + usize::from(!end.is_empty()),
        )
    };
    if steps.len() > 1 && left(&end) > 0 {
        end += &format!("Then look again: {} more to do.\n", steps.len() - 1);
    }
    let rows = rows(live, left(&end));
    [top, rows, end]
        .into_iter()
        .filter(|part| !part.is_empty())
        .collect::<Vec<_>>()
        .join("\n")
}

/// A step with its command.
pub(crate) fn said(step: &RenderedStep) -> String {
    wrapped(&step.text) + &step.command_lines(2)
}

/// Sentences in lines; the names in them are one line each, whatever they hold.
fn wrapped(text: &str) -> String {
    wrap("", 0, &one_line(text))
}

/// Whether the chain goes on, who leads, and on which block.
fn headline(live: &Live) -> String {
    let at = live.head.as_ref().map_or_else(
        || "no known block".to_owned(),
        |head| format!("block {}", head.number),
    );
    let (old, leader) = (span(live.age), live.leader.as_deref());
    match (live.goes_on, leader) {
        (None, _) if live.head.is_some() => {
            format!(
                "Whether the chain goes on can't be seen from here. The newest, {at}, is {old} \
                 old."
            )
        }
        (None, _) => "Whether the chain goes on can't be seen from here.".to_owned(),
        (Some(true), _) if live.is_elsewhere => format!(
            "The chain goes on at {at}, but not by this cluster: {} leader_guard, and another \
             sequencer makes the blocks.",
            leader.unwrap_or("nobody")
        ),
        (Some(true), None) => {
            format!("The chain goes on at {at}. Who leads can't be seen from here.")
        }
        (Some(true), Some(leader)) => {
            let is_late = live.sequences == Some(true)
                && live.age > i64::try_from(live.block_seconds).unwrap_or_default() + LATE;
            let late = if is_late {
                format!(", {old} old and catching up")
            } else {
                String::new()
            };
            format!("The chain goes on: {leader} leader_guard, {at}{late}.")
        }
        (Some(false), _) => {
            let rest = if live.sequences == Some(false) {
                ", and doesn't sequence"
            } else {
                ""
            };
            format!(
                "THE CHAIN STANDS STILL at {at} for {old}. {} leads{rest}.",
                leader.unwrap_or("Nobody")
            )
        }
    }
}

/// Whether one more loss is survived. Only who answers counts as running: a proxy accepts
/// connections for the dead.
fn reserve(live: &Live) -> String {
    if live.goes_on != Some(true) || live.leader.is_none() || live.is_elsewhere {
        return String::new();
    }
    let count =
        |holds: &dyn Fn(&Member) -> bool| live.voters().filter(|member| holds(member)).count();
    let (all, needed) = (live.voters().count(), live.quorum());
    let (up, most) = (
        count(&|member| member.answer.is_some()),
        count(&|member| !member.is_down),
    );
    let (able, unable) = (
        count(&|member| member.could_lead == Some(true)),
        count(&|member| member.could_lead == Some(false)),
    );
    match () {
        () if all == 1 => "It is the only server: its loss stops the chain.".to_owned(),
        () if most <= needed => {
            let at_most = if most > up { "at most " } else { "" };
            format!(
                "One more loss stops it: {at_most}{most} of {all} servers run, {needed} are \
                 needed."
            )
        }
        () if all - unable < 2 => {
            "One more loss stops it: no other server could take over.".to_owned()
        }
        () if up > needed && able > 1 => "One more server may fail.".to_owned(),
        () => "Whether one more may fail isn't known: not all could be asked.".to_owned(),
    }
}

/// A row for each server; where there is no room, only for those of which there is something to
/// say.
fn rows(live: &Live, room: usize) -> String {
    let id = |member: &Member| one_line(member.id()).chars().take(ID).collect::<String>();
    let width = live
        .members
        .iter()
        .map(|member| id(member).chars().count())
        .max()
        .unwrap_or_default();
    let row = |member: &Member| {
        let here = if live.at(member.id()).is_some() {
            '*'
        } else {
            ' '
        };
        let remarks = remarks(live, member);
        let is_usual = remarks.is_empty() && !member.is_down && live.leader.is_some();
        let cells: Vec<String> = role(live, member)
            .map(str::to_owned)
            .into_iter()
            .chain(remarks)
            .collect();
        let line = format!("{here} {:<width$}  {}", id(member), cells.join(", "))
            .trim_end()
            .to_owned();
        (
            is_usual,
            line.chars().take(MAX_COLUMNS).collect::<String>() + "\n",
        )
    };
    let mut rows: Vec<(bool, String)> = live.members.iter().map(row).collect();
    if rows.len() > room {
        rows.retain(|(is_usual, _)| !is_usual);
    }
    let mut lines: Vec<String> = rows.into_iter().map(|(_, line)| line).collect();
    if lines.len() > room {
        let more = lines.split_off(room.saturating_sub(1)).len();
        lines.extend((room > 0).then(|| format!("  and {more} more\n")));
    }
    lines.concat()
}

/// Returns the role of a server, or `None` if the server did not respond and is not known to be the
/// leader.
fn role(live: &Live, server: &Member) -> Option<&'static str> {
    if server.is_down {
        Some("doesn't run")
    } else if live.leader.as_deref() == Some(server.id()) {
        Some("leads")
    } else if server.answer.is_none() {
        None
    } else if live.leader.is_some() {
        Some("follows")
    } else {
        Some("runs")
    }
}

/// Returns everything that is unusual about a server.
fn remarks(live: &Live, member: &Member) -> Vec<String> {
    let is = |method| member.is(method) == Some(true);
    let mut words = Vec::new();
    let silence = member
        .reason
        .map(|reason| reason.to_string())
        .unwrap_or_default();
    words.push(if member.is_silent() {
        silence
    } else {
        String::new()
    });
    let marks = [
        (!member.listed.is_voter, "has no vote"),
        (is("conductor_paused"), "PAUSED"),
        (is("conductor_leaderOverridden"), "override"),
    ];
    words.extend(
        marks
            .into_iter()
            .filter(|(holds, _)| *holds)
            .map(|(_, word)| word.to_owned()),
    );
    if let Some(lacks) = member.lacks {
        words.push(format!("its {lacks} DOESN'T ANSWER"));
    } else if member.answer.is_some() && member.reason == Some(ProbeError::Timeout) {
        words.push(format!("its op-node or client: {}", ProbeError::Timeout));
    } else if member.is("conductor_sequencerHealthy") == Some(false) {
        words.push("UNHEALTHY".to_owned());
    }
    let own = live.nodes.get(member.id()).and_then(|node| {
        node.get("optimism_syncStatus")?
            .pointer("/unsafe_l2/number")?
            .as_u64()
    });
    let behind = live
        .head
        .as_ref()
        .and_then(|head| head.number.checked_sub(own?))
        .unwrap_or_default();
    if behind > BEHIND {
        words.push(format!("{behind} blocks behind"));
    }
    words.retain(|word| !word.is_empty());
    words
}

/// Seconds in the unit that people would take.
pub(crate) fn span(seconds: i64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        _ => format!("{} h", seconds / 3600),
    }
}

/// Several names in a sentence, as many as a line has room for.
pub(crate) fn few(names: &[String]) -> String {
    let count = (2..=names.len())
        .take_while(|count| names[..*count].join(", ").len() <= 140)
        .count()
        + 1;
    let (shown, more) = names.split_at(count.min(names.len()));
    if more.is_empty() {
        shown.join(", ")
    } else {
        format!("{} and {} more", shown.join(", "), more.len())
    }
}
