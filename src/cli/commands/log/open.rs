//! Opens the log of a single server, and converts read errors into failures.

use std::path::Path;
use std::thread;
use std::time::Duration;

use anyhow::anyhow;

use crate::cli::args::state_source::ShownState;
use crate::cli::failure::{Failure, RUN_VERIFY_HINT};
use crate::cli::render::output::notice;
use crate::raft::Index;
use crate::state::dir::LOG_FILE;
use crate::state::entries::{self, Bounds, Entries};
use crate::state::{ServerDirs, read_committed};

/// The time to wait before an invalid meta page is read again.
const META_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Opens the state at `path`, and fails unless it is that of one server.
pub(crate) fn open_server(path: &Path) -> Result<ShownState, Failure> {
    let state = ShownState::open(path)?;
    ensure_single_server(state.directory())
        .map_err(|failure| state.replace_temp_path_in(failure))?;
    Ok(state)
}

/// Opens the log in `directory` at index `start`.
///
/// Opening the log at index 0 also prints a note if a meta page is corrupt.
pub(super) fn open_log(directory: &Path, start: Index) -> Result<Entries, Failure> {
    if start == Index(0) && has_corrupt_meta_page(&directory.join(LOG_FILE)) {
        notice(format_args!(
            "note: the latest entries of {} may be missing, because one of the two meta pages of \
             {LOG_FILE} is corrupt. Run `verify` for details",
            directory.display()
        ));
    }
    Entries::open(directory, start).map_err(read_failure)
}

/// Returns the first and last index of the log in `directory`.
pub(super) fn read_bounds(directory: &Path) -> Result<Bounds, Failure> {
    open_log(directory, Index(0))?
        .bounds()
        .map_err(read_failure)
}

/// Returns whether one of the two meta pages is corrupt, in which case the other one may describe
/// an older transaction.
///
/// A running server may be in the middle of writing the page, so it must be invalid twice.
pub(super) fn has_corrupt_meta_page(path: &Path) -> bool {
    if !has_invalid_meta_page(path) {
        return false;
    }
    thread::sleep(META_RETRY_DELAY);
    has_invalid_meta_page(path)
}

fn has_invalid_meta_page(path: &Path) -> bool {
    read_committed(path, |database| {
        Ok(database.metas().slots.iter().any(Result::is_err))
    })
    .unwrap_or(false)
}

/// Fails unless `directory` is the directory of one server.
pub(crate) fn ensure_single_server(directory: &Path) -> Result<(), Failure> {
    let servers = ServerDirs::find(directory).map_err(Failure::new)?;
    if servers.is_single_server() {
        return Ok(());
    }

    let directory = directory.display();
    let server_paths: Vec<String> = servers
        .dirs()
        .iter()
        .map(|dir| dir.path().display().to_string())
        .collect();
    if let [only] = server_paths.as_slice() {
        let error = anyhow!("{directory} is the parent of a server directory");
        return Err(Failure::new(error).hint(format!("pass the server's directory, {only}")));
    }
    let error = anyhow!("{directory} contains {} servers", server_paths.len());
    let hint = format!(
        "pass the directory of one server: {}",
        server_paths.join(", ")
    );
    Err(Failure::new(error).hint(hint))
}

/// Converts an error from reading the log into a failure, with a hint if the file is corrupt.
pub(super) fn read_failure(error: entries::Error) -> Failure {
    let is_corrupt = matches!(
        error,
        entries::Error::Bolt { .. } | entries::Error::Entry { .. }
    );
    Failure::new(error).optional_hint(is_corrupt.then_some(RUN_VERIFY_HINT))
}
