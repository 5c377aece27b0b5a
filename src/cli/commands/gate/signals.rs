//! Catches the signals that interrupt `gate`, so that it can remove its containers before it exits.

use futures_util::future::select_all;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::failure::Failure;
use crate::cli::render::interruption::is_signal_ignored;

/// Installs handlers for Ctrl-C, SIGTERM and SIGHUP, so that they no longer end the process.
/// Returns a future that completes when one of them arrives.
///
/// This function must be called inside a tokio runtime.
pub(super) fn listen() -> Result<impl Future<Output = Failure>, Failure> {
    let mut kinds = vec![
        ("Ctrl-C", SignalKind::interrupt()),
        ("SIGTERM", SignalKind::terminate()),
    ];
    if !is_signal_ignored(SignalKind::hangup().as_raw_value()) {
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
