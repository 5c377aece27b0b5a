//! Keeps an address that does not respond from delaying the requests to the others.
//!
//! A host that is off drops packets, so each request to it takes its whole timeout. Once an address
//! has been silent, it is therefore retried in the background, and samples count it as timed out
//! until a retry gets a response. That response is not used, because it may be stale by then.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// How long a sample waits for a response once other addresses have responded quickly.
const MIN_PATIENCE: Duration = Duration::from_secs(2);
/// How often a waiting sample checks whether other addresses have responded.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The most retries for one address that are open at the same time.
const MAX_OPEN_RETRIES: u32 = 10;
/// The shortest pause between two retries.
const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The addresses, each identified by a `K`, whose latest request got no response in time.
#[derive(Debug)]
pub(super) struct SilentAddresses<K>(Arc<Mutex<State<K>>>);

#[derive(Debug)]
struct State<K> {
    silent: Vec<Silence<K>>,
    /// The longest time that any response has taken.
    slowest_response: Option<Duration>,
}

#[derive(Debug)]
struct Silence<K> {
    key: K,
    /// The time and the timeout of the first request without a response.
    began: Instant,
    timeout: Duration,
    last_sent: Instant,
}

impl<K: Clone + PartialEq + Send + 'static> SilentAddresses<K> {
    pub(super) fn new() -> SilentAddresses<K> {
        SilentAddresses(Arc::new(Mutex::new(State {
            silent: Vec::new(),
            slowest_response: None,
        })))
    }

    /// Returns whether an address counts as silent although its timeout has not expired.
    pub(super) fn has_open_requests(&self) -> bool {
        let state = lock(&self.0);
        let mut silent = state.silent.iter();
        silent.any(|silence| silence.began.elapsed() < silence.timeout)
    }

    /// Returns the result of `request`, or `None` if the address `key` is silent. `request` must
    /// return `None` if it gets no response within `timeout`.
    pub(super) fn send<T: Send + 'static>(
        &self,
        key: &K,
        timeout: Duration,
        request: impl Fn() -> Option<T> + Clone + Send + 'static,
    ) -> Option<T> {
        let mut state = lock(&self.0);
        if let Some(silence) = state.silent.iter_mut().find(|silence| silence.key == *key) {
            let interval = MIN_RETRY_INTERVAL.max(timeout / MAX_OPEN_RETRIES);
            if silence.last_sent.elapsed() >= interval {
                silence.last_sent = Instant::now();
                drop(state);
                // Without a thread for the retry, the sample has to wait for it.
                if self.spawn(key, request.clone()).is_none() {
                    return run(&self.0, key, request);
                }
            }
            return None;
        }
        drop(state);

        let began = Instant::now();
        let result = match self.spawn(key, request.clone()) {
            Some(receiver) => self.wait(&receiver, began, timeout),
            None => run(&self.0, key, request),
        };
        if result.is_none() {
            lock(&self.0).silent.push(Silence {
                key: key.clone(),
                began,
                timeout,
                last_sent: began,
            });
        }
        result
    }

    /// Runs `request` on a thread of its own, which may outlive the check. The thread inherits the
    /// caller's network namespace.
    fn spawn<T: Send + 'static>(
        &self,
        key: &K,
        request: impl Fn() -> Option<T> + Send + 'static,
    ) -> Option<mpsc::Receiver<Option<T>>> {
        let (sender, receiver) = mpsc::channel();
        let state = Arc::clone(&self.0);
        let key = key.clone();
        // The receiver is gone if the sample has stopped waiting.
        let work = move || drop(sender.send(run(&state, &key, request)));
        thread::Builder::new().spawn(work).ok()?;
        Some(receiver)
    }

    /// Waits for a response, unless it takes much longer than all others have.
    fn wait<T>(
        &self,
        receiver: &mpsc::Receiver<Option<T>>,
        began: Instant,
        timeout: Duration,
    ) -> Option<T> {
        loop {
            match receiver.recv_timeout(POLL_INTERVAL) {
                Ok(result) => return result,
                Err(RecvTimeoutError::Disconnected) => return None,
                Err(RecvTimeoutError::Timeout) => {}
            }
            let slowest_response = lock(&self.0).slowest_response;
            let patience = slowest_response.map(|slowest| MIN_PATIENCE.max(2 * slowest));
            if patience.is_some_and(|patience| patience < timeout && patience < began.elapsed()) {
                return None;
            }
        }
    }
}

/// Runs `request`, and notes its response.
fn run<K: PartialEq, T>(
    state: &Mutex<State<K>>,
    key: &K,
    request: impl Fn() -> Option<T>,
) -> Option<T> {
    let began = Instant::now();
    let result = request()?;
    let mut state = lock(state);
    state.silent.retain(|silence| silence.key != *key);
    state.slowest_response = state.slowest_response.max(Some(began.elapsed()));
    Some(result)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_address_is_not_awaited_until_it_responds() {
        let timeout = Duration::from_secs(3600);
        let addresses = SilentAddresses::new();
        assert_eq!(addresses.send(&"a", timeout, || Some(1)), Some(1));

        let outage = Arc::new(Mutex::new(()));
        let outage_guard = outage.lock().unwrap();
        let shared = Arc::clone(&outage);
        let request = move || shared.lock().ok().map(|_| 2);
        assert_eq!(addresses.send(&"b", timeout, request.clone()), None);
        assert_eq!(addresses.send(&"b", timeout, request.clone()), None);
        assert!(addresses.has_open_requests());

        drop(outage_guard);
        while addresses.has_open_requests() {
            thread::sleep(POLL_INTERVAL);
        }
        assert_eq!(addresses.send(&"b", timeout, request), Some(2));
    }
}
