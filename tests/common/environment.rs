//! Helpers that depend on the host: temporary files, CPU time and environment variables.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;

use super::http_server::raise_open_file_limit;

/// Creates a temporary directory. It is in memory if there is enough free space, because the tests
/// would otherwise wait for thousands of fsyncs.
pub(crate) fn temp_dir() -> TempDir {
    const MEMORY_DIR: &str = "/dev/shm";
    const MIN_FREE_BYTES: u64 = 1 << 30;

    // Tests that run at the same time keep many files open.
    raise_open_file_limit();

    let has_free_space = rustix::fs::statvfs(MEMORY_DIR)
        .is_ok_and(|stat| stat.f_bavail * stat.f_frsize > MIN_FREE_BYTES);
    if has_free_space && let Ok(dir) = tempfile::tempdir_in(MEMORY_DIR) {
        return dir;
    }
    // The program resolves links in some paths that it prints, and on macOS, TMPDIR is behind one.
    tempfile::tempdir_in(std::env::temp_dir().canonicalize().unwrap()).unwrap()
}

/// Creates a file that the current user cannot read.
pub(crate) fn create_unreadable_file(path: &Path) {
    if rustix::process::geteuid().is_root() {
        // Permissions do not stop root, but root cannot read a write-only sysfs attribute.
        symlink("/sys/bus/cpu/drivers_probe", path).unwrap();
    } else {
        fs::write(path, "").unwrap();
        fs::set_permissions(path, Permissions::from_mode(0o000)).unwrap();
    }
}

/// Returns the CPU time of the current thread, which does not depend on the load of the host.
pub(crate) fn thread_cpu_time() -> Duration {
    nix::time::ClockId::CLOCK_THREAD_CPUTIME_ID
        .now()
        .unwrap()
        .into()
}

/// Returns the number in the environment variable `name`, or `default` if it is not set. Longer
/// test runs are configured this way.
pub(crate) fn env_number(name: &str, default: u64) -> u64 {
    let Ok(text) = std::env::var(name) else {
        return default;
    };
    text.parse()
        .unwrap_or_else(|_| panic!("{name}={text}: expected a number"))
}
