//! Prints a note about Raft files that are next to the servers' directories instead of inside one.

use std::path::Path;

use super::output::notice;
use super::text::name_list;
use crate::state::ServerDirs;

/// Prints the note for the servers in `path`. Errors are ignored, because the subcommand reports
/// them when it reads that directory.
pub(crate) fn note_strays_in(path: &Path) {
    if let Ok(servers) = ServerDirs::find(path) {
        note_strays(&servers);
    }
}

/// Prints the note if there are stray files next to `servers`.
pub(crate) fn note_strays(servers: &ServerDirs) {
    let strays = servers.stray_files();
    if !strays.is_empty() {
        notice(format_args!(
            "note: ignoring {} in {}, because op-conductor reads only the files inside a server's \
             directory",
            name_list(&strays),
            servers.root().display()
        ));
    }
}
