//! Catches the signals that interrupt `gate`, so that it can remove its containers before it exits.

use futures_util::future::select_all;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::failure::Failure;

/// The bit of SIGHUP, which is signal 1, in a signal mask.
const SIGHUP_MASK: u64 = 1;

/// Installs handlers for Ctrl-C, SIGTERM and SIGHUP, so that they no longer end the process.
/// Returns a future that completes when one of them arrives.
///
/// This function must be called inside a tokio runtime.
pub(super) fn listen() -> Result<impl Future<Output = Failure>, Failure> {
    let mut kinds = vec![
        ("Ctrl-C", SignalKind::interrupt()),
        ("SIGTERM", SignalKind::terminate()),
    ];
    if !is_sighup_ignored() {
        kinds.push(("SIGHUP", SignalKind::hangup()));
    }

    let mut listeners = Vec::new();
    for (name, kind) in kinds {
        let mut stream = signal(kind).map_err(Failure::new)?;
        listeners.push(Box::pin(async move {
            stream.recv().await;
            Failure::interrupted(name, kind.as_raw_value())
        }));
    }
    Ok(async {
        let (failure, ..) = select_all(listeners).await;
        failure
    })
}

/// Returns whether the process was started with SIGHUP ignored, as `nohup` does. Only Linux reports
/// this.
fn is_sighup_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let Some(mask) = status.lines().find_map(|line| line.strip_prefix("SigIgn:")) else {
        return false;
    };
    u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & SIGHUP_MASK != 0)
}
