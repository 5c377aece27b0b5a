//! Signals that end a run, after which nothing may be left behind.

use futures_util::future::select_all;
use tokio::signal::unix::{SignalKind as Kind, signal};

use crate::cli::failure::Failure;

/// Waits for Ctrl-C, SIGTERM, or the end of the terminal: from now on they don't end the process. Must be called in a runtime.
pub(crate) fn listen() -> Result<impl Future<Output = Failure>, Failure> {
    let hang_up = (!ignores_hang_up()).then_some(("SIGHUP", Kind::hangup()));
    let mut all = Vec::new();
    for (name, kind) in [
        ("Ctrl-C", Kind::interrupt()),
        ("SIGTERM", Kind::terminate()),
    ]
    .into_iter()
    .chain(hang_up)
    {
        let mut signal = signal(kind).map_err(Failure::unable)?;
        all.push(Box::pin(async move {
            signal.recv().await;
            Failure::interrupted(name, kind.as_raw_value())
        }));
    }
    Ok(async { select_all(all).await.0 })
}

/// Whether the process was started so that it survives its terminal, as by `nohup`. Linux alone says so.
fn ignores_hang_up() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    ignored.is_some_and(|mask| mask & 1 == 1)
}
