//! Adapts the process to its resource limits before a subcommand runs.

use std::sync::Arc;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use signal_hook::consts::SIGXFSZ;

/// Raises the soft limit on open files to the hard limit, as the Go runtime does. Locking a cluster
/// takes two file descriptors per server.
pub(super) fn raise_open_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    // If this fails, only very large clusters are affected, and they get a clear error.
    _ = setrlimit(Resource::Nofile, raised);
}

/// Handles `SIGXFSZ`, so that a write beyond the file size limit fails like a write to a full disk.
/// By default the signal kills the process before it can clean up.
pub(super) fn handle_file_size_signal() {
    // If this fails, the next command cleans up.
    _ = signal_hook::flag::register(SIGXFSZ, Arc::default());
}
