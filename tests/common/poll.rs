//! Waits for a condition in another process.

use std::thread::sleep;
use std::time::{Duration, Instant};

/// Calls `poll` every `interval` until it returns a value. Returns `None` after `timeout`.
pub(crate) fn poll_until<T>(
    timeout: Duration,
    interval: Duration,
    mut poll: impl FnMut() -> Option<T>,
) -> Option<T> {
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(value) = poll() {
            return Some(value);
        }
        if Instant::now() >= deadline {
            return None;
        }
        sleep(interval);
    }
}
