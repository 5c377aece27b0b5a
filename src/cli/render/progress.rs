//! A progress bar on stderr, for operations that take longer than a second.

use std::io::{self, IsTerminal};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use indicatif::{ProgressDrawTarget, ProgressStyle, WeakProgressBar};

use crate::report::Progress;

/// The bar stays hidden for this long, so that short operations show none.
const SHOW_AFTER: Duration = Duration::from_secs(1);
const BYTES_PER_UPDATE: u64 = 1 << 20;
const ENTRIES_PER_UPDATE: u64 = 1 << 10;
const TICK_INTERVAL: Duration = Duration::from_millis(200);

/// The bar that has most recently begun a phase, which other output must not overwrite.
static CURRENT_BAR: Mutex<Option<WeakProgressBar>> = Mutex::new(None);

/// Runs `work`, whose amount is unknown, and meanwhile shows the name of its phase.
pub(crate) fn with_spinner<T>(name: &'static str, work: impl FnOnce() -> T) -> T {
    let bar = ProgressBar::bytes(name);
    bar.begin_phase(name);
    work()
}

/// Hides the current bar while `write` prints to the terminal.
pub(super) fn suspend<T>(write: impl FnOnce() -> T) -> T {
    match current_bar() {
        Some(bar) => bar.suspend(write),
        None => write(),
    }
}

/// Removes the current bar from the terminal for good.
pub(super) fn clear() {
    if let Some(bar) = current_bar() {
        bar.finish_and_clear();
    }
}

fn current_bar() -> Option<indicatif::ProgressBar> {
    let current = CURRENT_BAR.lock().unwrap_or_else(PoisonError::into_inner);
    current.as_ref()?.upgrade()
}

/// A progress bar that appears only on a terminal, and is cleared when it is dropped.
#[derive(Debug)]
pub(crate) struct ProgressBar {
    bar: indicatif::ProgressBar,
    started_at: Instant,
    is_enabled: bool,
    /// The number of bytes or entries after which the bar is updated.
    units_per_update: u64,
    /// The number of bytes or entries since the last update.
    pending_units: AtomicU64,
    /// This is set by the first phase, to `None` if no thread can be started.
    ticker: OnceLock<Option<Ticker>>,
}

impl ProgressBar {
    /// Creates a bar that counts bytes. The operation reports their total as it proceeds.
    pub(crate) fn bytes(label: &'static str) -> ProgressBar {
        ProgressBar::new(
            label,
            0,
            "{binary_bytes} of {binary_total_bytes}, {binary_bytes_per_sec}",
            BYTES_PER_UPDATE,
        )
    }

    /// Creates a bar that counts log entries, for an operation that prints only at its end.
    pub(crate) fn entries(label: &'static str, total: u64) -> ProgressBar {
        ProgressBar::new(
            label,
            total,
            "{human_pos} of {human_len} entries",
            ENTRIES_PER_UPDATE,
        )
    }

    /// Creates a bar that counts blocks. The operation reports their total.
    pub(crate) fn blocks(label: &'static str) -> ProgressBar {
        ProgressBar::new(label, 0, "{human_pos} of {human_len} blocks", 1)
    }

    /// Creates a bar for an operation that prints each entry. It is disabled if stdout is a
    /// terminal, where it would be mixed with the entries.
    pub(crate) fn printed_entries(label: &'static str, total: u64) -> ProgressBar {
        let mut bar = ProgressBar::entries(label, total);
        if io::stdout().is_terminal() {
            bar.is_enabled = false;
        }
        bar
    }

    /// Creates a hidden bar. `counter_template` is the indicatif template of the position.
    fn new(
        label: &'static str,
        total: u64,
        counter_template: &str,
        units_per_update: u64,
    ) -> ProgressBar {
        let template = format!("{{msg}} {{wide_bar}} {counter_template}, {{eta}} left");
        let style = ProgressStyle::with_template(&template)
            .unwrap_or_else(|_| ProgressStyle::default_bar());
        let bar =
            indicatif::ProgressBar::with_draw_target(Some(total), ProgressDrawTarget::hidden());
        bar.set_style(style);
        bar.set_message(label);
        ProgressBar {
            bar,
            started_at: Instant::now(),
            is_enabled: io::stderr().is_terminal(),
            units_per_update,
            pending_units: AtomicU64::new(0),
            ticker: OnceLock::new(),
        }
    }
}

impl Progress for ProgressBar {
    fn expect(&self, units: u64) {
        self.bar.inc_length(units);
    }

    fn begin_phase(&self, name: &'static str) {
        if !self.is_enabled {
            return;
        }
        *CURRENT_BAR.lock().unwrap_or_else(PoisonError::into_inner) = Some(self.bar.downgrade());
        self.ticker
            .get_or_init(|| Ticker::start(self.bar.clone(), self.started_at));
        self.pending_units.store(0, Ordering::Relaxed);
        self.bar.set_style(spinner_style());
        self.bar.reset();
        self.bar.set_length(0);
        self.bar.set_message(name);
    }

    fn advance(&self, units: u64) {
        if !self.is_enabled {
            return;
        }
        let pending = self
            .pending_units
            .fetch_add(units, Ordering::Relaxed)
            .saturating_add(units);
        if pending < self.units_per_update {
            return;
        }

        self.bar.inc(self.pending_units.swap(0, Ordering::Relaxed));
        if self.bar.is_hidden() && self.started_at.elapsed() >= SHOW_AFTER {
            self.bar.set_draw_target(ProgressDrawTarget::stderr());
        }
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        if let Some(ticker) = self.ticker.take().flatten() {
            ticker.stop();
        }
        self.bar.finish_and_clear();
    }
}

/// A thread that keeps a bar moving. While the position does not advance or has passed the total,
/// as during a sync, it shows the elapsed time instead of an estimate.
#[derive(Debug)]
struct Ticker {
    /// The thread ends when this is dropped.
    keep_running: mpsc::Sender<()>,
    thread: JoinHandle<()>,
}

impl Ticker {
    fn start(bar: indicatif::ProgressBar, started_at: Instant) -> Option<Ticker> {
        let (keep_running, stopped) = mpsc::channel();
        let bar_style = bar.style();
        let thread = thread::Builder::new().spawn(move || {
            let mut position = 0;
            let mut moved_at = started_at;
            while stopped.recv_timeout(TICK_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
                if bar.position() != position {
                    position = bar.position();
                    moved_at = Instant::now();
                }
                let has_estimate = Some(position) < bar.length() && moved_at.elapsed() < SHOW_AFTER;
                bar.set_style(if has_estimate {
                    bar_style.clone()
                } else {
                    spinner_style()
                });
                if bar.is_hidden() && started_at.elapsed() >= SHOW_AFTER {
                    bar.set_draw_target(ProgressDrawTarget::stderr());
                }
                bar.tick();
            }
        });
        Some(Ticker {
            keep_running,
            thread: thread.ok()?,
        })
    }

    fn stop(self) {
        drop(self.keep_running);
        _ = self.thread.join();
    }
}

fn spinner_style() -> ProgressStyle {
    ProgressStyle::with_template("{msg} {spinner} {elapsed}")
        .unwrap_or_else(|_| ProgressStyle::default_spinner())
}
