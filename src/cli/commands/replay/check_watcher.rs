//! Runs `replay --check-watcher`, which turns the record of a watcher into an exit status.

use std::path::Path;

use anyhow::anyhow;
use jiff::Timestamp;

use crate::cli::args::shared::FormatOption;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::text::{ResultWord, result_line};
use crate::cli::render::watcher::{WatcherJson, describe_watcher};
use crate::state::watcher::saved_blocks::SavedBlocks;
use crate::state::watcher::watcher_record::watched_server_id;
use crate::status::durability::{WatcherState, WatcherStatus};
use crate::status::observe::{SavedBlocksPath, StatusTimeouts, observe_watcher};

pub(super) fn run(
    state_dir: Option<&Path>,
    saved_dir: Option<&Path>,
    format: &FormatOption,
) -> Result<Verdict, Failure> {
    let default_dir = state_dir.and_then(SavedBlocks::default_dir);
    let Some(dir) = saved_dir.map(Path::to_owned).or(default_dir) else {
        return Err(
            Failure::new(anyhow!("the watcher's directory is not known"))
                .hint("pass <raft.storage.dir>/<server id>, or --saved-blocks"),
        );
    };
    let timeout = StatusTimeouts::default().files;
    let server = match state_dir {
        Some(state_dir) => watched_server_id(state_dir),
        None => SavedBlocksPath::inspect(&dir, timeout)
            .owner
            .unwrap_or_else(|| watched_server_id(&dir)),
    };
    let observation = observe_watcher(&server, dir, timeout);
    let watcher = WatcherStatus::new(observation, None, Timestamp::now());

    let (word, verdict) = match watcher.state {
        WatcherState::Protected => (ResultWord::Ok, Verdict::Passed),
        WatcherState::SavesOnly => (ResultWord::Warning, Verdict::Passed),
        WatcherState::CannotSave | WatcherState::NoRecentRecord => {
            (ResultWord::Failed, Verdict::Failed)
        }
        WatcherState::NotChecked => (ResultWord::Incomplete, Verdict::Inconclusive),
    };
    let line = format!("watcher of {server}: {}", describe_watcher(&watcher));
    format.print(|| result_line(word, &line), || WatcherJson::new(&watcher))?;
    Ok(verdict)
}
