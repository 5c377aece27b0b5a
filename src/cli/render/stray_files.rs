//! The note of reading commands on raft's files beside the servers' directories.

use std::path::Path;

use super::output::notice;
use super::text::listed;
use crate::state::Servers;

/// Says that these files in `path` were not looked at. What can't be read is reported by the command itself.
pub(crate) fn note_in(path: &Path) {
    Servers::find(path).iter().for_each(note);
}

/// The same where the servers are known already.
pub(crate) fn note(servers: &Servers) {
    let strays = servers.strays();
    if !strays.is_empty() {
        notice(format_args!(
            "note: ignoring {} in {}, because op-conductor reads only the files inside a server's directory",
            listed(&strays),
            servers.root().display()
        ));
    }
}
