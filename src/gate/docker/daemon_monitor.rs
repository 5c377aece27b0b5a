//! Notices when the Docker daemon stalls or hangs.
//!
//! If the daemon does not respond for the duration of `--timeout`, the target is incomplete. While
//! it responds, the upload of a server's state may take hours, so that a large state also works
//! with a slow disk or a remote daemon.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bollard::Docker;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::connect;
use crate::gate::{Error, lock};

/// The time between a response of the daemon and the next ping.
const PING_INTERVAL: Duration = Duration::from_millis(500);
/// A longer gap between two responses is a stall. It is half of the timeout of an RPC call.
const MAX_PING_GAP: Duration = Duration::from_secs(5);

/// Pings the Docker daemon in the background, until it is dropped.
pub(crate) struct DaemonMonitor {
    pings: Arc<Mutex<Pings>>,
    task: JoinHandle<()>,
}

/// The timing of the daemon's responses.
struct Pings {
    last_response: Instant,
    stalls: Vec<Stall>,
}

/// A gap between two responses that is longer than [`MAX_PING_GAP`].
struct Stall {
    end: Instant,
    duration: Duration,
}

impl DaemonMonitor {
    /// Starts the pings.
    pub(crate) async fn start() -> Result<DaemonMonitor, Error> {
        let pings = Arc::new(Mutex::new(Pings {
            last_response: Instant::now(),
            stalls: Vec::new(),
        }));
        let task = tokio::spawn(ping_forever(connect().await?, Arc::clone(&pings)));
        Ok(DaemonMonitor { pings, task })
    }

    /// Runs `work`, but cancels it if the daemon does not respond for `timeout`.
    ///
    /// Work that takes long is not cancelled while the daemon responds.
    pub(crate) async fn cancel_on_hang<T>(
        &self,
        timeout: Duration,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let timeout = timeout.max(MAX_PING_GAP);
        tokio::select! {
            result = Box::pin(work) => result,
            () = self.wait_for_silence(timeout) => Err(Error::DockerHangs {
                seconds: timeout.as_secs(),
            }),
        }
    }

    /// Waits until the daemon has not responded for `timeout`.
    async fn wait_for_silence(&self, timeout: Duration) {
        // Intervals are counted, because the clock also advances while this process is suspended.
        let mut silence = Duration::ZERO;
        while silence < timeout {
            let previous_response = lock(&self.pings).last_response;
            sleep(PING_INTERVAL).await;
            if lock(&self.pings).last_response == previous_response {
                silence += PING_INTERVAL;
            } else {
                silence = Duration::ZERO;
            }
        }
    }

    /// Returns the duration of the longest stall that has lasted beyond `start`, if there was one.
    pub(crate) fn longest_stall_since(&self, start: Instant) -> Option<Duration> {
        let pings = lock(&self.pings);
        let ended = pings.stalls.iter().filter(|stall| stall.end > start);
        let gaps = ended
            .map(|stall| stall.duration)
            .chain([pings.last_response.elapsed()]);
        gaps.max().filter(|gap| *gap > MAX_PING_GAP)
    }
}

impl Drop for DaemonMonitor {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Pings the daemon, and records when it responds. A gap also appears if this process gets no
/// processor time.
async fn ping_forever(docker: Docker, pings: Arc<Mutex<Pings>>) {
    loop {
        if docker.ping().await.is_ok() {
            let mut pings = lock(&pings);
            let end = Instant::now();
            let duration = end - pings.last_response;
            if duration > MAX_PING_GAP {
                pings.stalls.push(Stall { end, duration });
            }
            pings.last_response = end;
        }
        sleep(PING_INTERVAL).await;
    }
}
