//! Handles the signals that interrupt `gate`. The first one ends the run in an orderly way, and the
//! second one ends the process.

use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::select_all;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::cli::failure::Failure;
use crate::cli::render::interruption::is_signal_ignored;
use crate::cli::render::output::print_error;

/// Signals within this time of the first one count as the same. For example, `timeout` sends its
/// signal both to the process and to its group.
const DUPLICATE_SIGNAL_WINDOW: Duration = Duration::from_millis(100);
/// The time for which a second signal waits until the reports are written.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The next step if containers may be left.
pub(super) const LEFTOVER_HINT: &str =
    "the next run of gate removes them; after a run with --keep, use `gate --clean`";

/// A signal that interrupted the run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Interrupt {
    name: &'static str,
    kind: SignalKind,
}

impl Interrupt {
    /// Returns the failure with this signal's exit status. `suffix` continues its message.
    pub(super) fn failure(self, suffix: &str) -> Failure {
        Failure::new(anyhow!("interrupted by {}{suffix}", self.name))
            .caused_by_signal(self.kind.as_raw_value())
    }
}

/// The connection to the task that listens for Ctrl-C, SIGTERM and SIGHUP.
pub(super) struct Signals {
    first_interrupt: watch::Receiver<Option<Interrupt>>,
    are_reports_written: watch::Sender<bool>,
}

impl Signals {
    /// Installs the handlers. This function must be called inside a multi-threaded tokio runtime.
    pub(super) fn listen() -> Result<Signals, Failure> {
        let mut kinds = vec![
            ("Ctrl-C", SignalKind::interrupt()),
            ("SIGTERM", SignalKind::terminate()),
        ];
        if !is_signal_ignored(SignalKind::hangup().as_raw_value()) {
            kinds.push(("SIGHUP", SignalKind::hangup()));
        }
        let mut listeners = Vec::new();
        for (name, kind) in kinds {
            let stream = signal(kind).map_err(Failure::new)?;
            listeners.push((Interrupt { name, kind }, stream));
        }

        let (interrupt_sender, first_interrupt) = watch::channel(None);
        let (are_reports_written, report_receiver) = watch::channel(false);
        tokio::spawn(handle_signals(listeners, interrupt_sender, report_receiver));
        Ok(Signals {
            first_interrupt,
            are_reports_written,
        })
    }

    /// Waits for the first signal, or returns at once if it has already arrived.
    pub(super) async fn interrupted(&self) -> Interrupt {
        let mut receiver = self.first_interrupt.clone();
        let interrupt = receiver.wait_for(Option::is_some).await.map(|value| *value);
        match interrupt {
            Ok(Some(interrupt)) => interrupt,
            _ => std::future::pending().await,
        }
    }

    /// Lets a second signal end the process without waiting.
    pub(super) fn confirm_reports_written(&self) {
        self.are_reports_written.send_replace(true);
    }
}

/// Announces the first signal, and ends the process at the second one.
async fn handle_signals(
    mut listeners: Vec<(Interrupt, Signal)>,
    first_interrupt: watch::Sender<Option<Interrupt>>,
    mut are_reports_written: watch::Receiver<bool>,
) {
    first_interrupt.send_replace(Some(next_signal(&mut listeners).await));
    let skip_duplicates = async {
        loop {
            next_signal(&mut listeners).await;
        }
    };
    _ = timeout(DUPLICATE_SIGNAL_WINDOW, skip_duplicates).await;

    let failure = next_signal(&mut listeners)
        .await
        .failure(" during the clean-up. Containers and temporary files may be left")
        .hint(LEFTOVER_HINT);
    let reports_written = are_reports_written.wait_for(|are_written| *are_written);
    _ = timeout(REPORT_TIMEOUT, reports_written).await;
    print_error(&failure);
    std::process::exit(failure.exit_code().into());
}

/// Waits until any of the signals arrives.
async fn next_signal(listeners: &mut [(Interrupt, Signal)]) -> Interrupt {
    let arrivals = listeners
        .iter_mut()
        .map(|(_, stream)| Box::pin(stream.recv()));
    let (_, index, _) = select_all(arrivals).await;
    listeners[index].0
}
