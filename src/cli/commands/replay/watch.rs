//! Runs `replay --watch`, and prints one line for each of its events.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use jiff::Timestamp;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag::register_conditional_shutdown;

use crate::cli::args::values::Format;
use crate::cli::commands::log::open::ensure_single_server;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::replay::EventJson;
use crate::cli::render::output::{LineStream, error_if_quiet};
use crate::cli::render::watcher::describe_reason;
use crate::replay::watcher::{self, Event, Task, is_part_of_startup};
use crate::replay::{Obstacle, Replay};
use crate::state::ServerDirs;
use crate::state::watcher::watcher_record::{Protection, Reason};
use crate::text::one_line;

/// Runs the watcher. This returns only if the arguments cannot work.
pub(super) fn run(replay: &Replay, format: Format) -> Result<Verdict, Failure> {
    // A new server gets its state later.
    if ServerDirs::find(&replay.server_dir).is_ok() {
        ensure_single_server(&replay.server_dir)?;
    }
    let Some(saved_dir) = &replay.saved_dir else {
        return Err(
            Failure::new(anyhow!("the saved blocks have no default directory here"))
                .hint("pass --saved-blocks"),
        );
    };
    // Process 1 of a container ignores a signal that has no handler. Every write is atomic, so the
    // watcher can end at any moment.
    for signal in [SIGINT, SIGTERM] {
        register_conditional_shutdown(signal, 0, Arc::new(AtomicBool::new(true)))
            .map_err(Failure::new)?;
    }

    let started = Instant::now();
    watcher::watch(replay, saved_dir, &|event| {
        let message = one_line(&describe(event, replay, saved_dir, started.elapsed()));
        // The blocks matter more than the log, so a failure to write it is ignored.
        _ = print_event(event, &message, format);
    })
}

fn print_event(event: &Event, message: &str, format: Format) -> Result<(), Failure> {
    let time = Timestamp::now();
    if matches!(
        event,
        Event::Error { .. } | Event::NotImported(_) | Event::Checked(Protection::CannotSave(_))
    ) {
        error_if_quiet(message);
    }
    let mut stream = LineStream::new();
    match format {
        Format::Text => stream.write_text(&format!("{time:.0} {message}"))?,
        Format::Json => stream.write_json(&EventJson::new(event, time, message))?,
    };
    stream.finish()?;
    Ok(())
}

fn describe(event: &Event, replay: &Replay, saved_dir: &Path, uptime: Duration) -> String {
    match event {
        Event::Started(reason) => {
            let mut message = format!(
                "watching {} for the op-node at {}",
                replay.server_dir.display(),
                replay.node.op_node_address()
            );
            if let Some(reason) = reason {
                message += &format!("; {}", saves_only(reason, uptime));
            }
            message
        }
        Event::Checked(Protection::Protected) => "self-check passed".to_owned(),
        Event::Checked(Protection::SavesOnly(reason)) => saves_only(reason, uptime),
        Event::Checked(Protection::CannotSave(reason)) => {
            format!("cannot save: {}", describe_reason(reason))
        }
        Event::Saved(blocks) => format!("saved {blocks} in {}", saved_dir.display()),
        Event::Waiting(obstacle) if is_part_of_startup(obstacle.id(), uptime) => {
            format!("not replaying yet: {obstacle}")
        }
        Event::Waiting(obstacle) => with_hint("not replaying", obstacle),
        Event::StoodDown(obstacle) => with_hint("standing down until the chain advances", obstacle),
        Event::Reset => "resetting op-node to the head of its execution client".to_owned(),
        Event::Replaying(blocks) => format!("replaying {blocks}"),
        Event::Replayed {
            blocks,
            left_to_conductor,
        } => {
            let mut message = format!("the execution client has imported {blocks}");
            if let Some(number) = left_to_conductor {
                message += &format!("; block {number} is left to the leader's op-conductor");
            }
            message
        }
        Event::ReplayedClientHead(head) => super::text::client_head_taken(*head),
        Event::NotImported(obstacle) => with_hint("giving up", obstacle),
        Event::InvalidMembersFile(message) => format!("keeping the previous members: {message}"),
        Event::Error { task, message } => {
            let effect = match task {
                Task::Read => "cannot read the blocks",
                Task::Save => "cannot save the blocks",
                Task::Remember => "not replaying, because the history cannot be kept",
            };
            format!("{effect}: {message}")
        }
    }
}

fn saves_only(reason: &Reason, uptime: Duration) -> String {
    if is_part_of_startup(reason.id(), uptime) {
        format!(
            "saves only (normal if a server is still starting): {}",
            reason.message
        )
    } else {
        format!("saves only: {}", describe_reason(reason))
    }
}

fn with_hint(action: &str, obstacle: &Obstacle) -> String {
    format!("{action}: {obstacle}; hint: {}", obstacle.hint())
}
