//! Keeps an address that does not respond from delaying the requests to the others.
//!
//! A host that is off drops packets, so each request to it takes its whole timeout. Once an address
//! has been silent, it is therefore retried in the background, and samples count it as timed out
//! until a retry gets a response. That response is not used, because it may be stale by then.
//!
//! A sample also stops waiting before a long timeout has expired, if other addresses respond much
//! faster. If that happens to the first request to an address, the sample is incomplete. Should the
//! address then respond, later samples wait long enough for it.

use std::mem;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// How long a sample waits for a response once other addresses have responded quickly. Slower
/// responses add to this time, so that it always leaves room for a lost packet.
const MIN_WAIT: Duration = Duration::from_secs(2);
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
    /// The addresses that have responded at least once.
    responsive: Vec<K>,
    /// Whether `send` has counted an address as silent that can still give its first response.
    has_open_requests: bool,
    /// The longest time that any response has taken.
    slowest_response: Option<Duration>,
}

#[derive(Debug)]
struct Silence<K> {
    key: K,
    /// When the first request to the address times out, unless the address has responded before.
    open_until: Option<Instant>,
    last_sent: Instant,
}

impl<K> Silence<K> {
    fn is_open(&self) -> bool {
        self.open_until
            .is_some_and(|deadline| Instant::now() < deadline)
    }
}

impl<K: Clone + PartialEq + Send + 'static> SilentAddresses<K> {
    pub(super) fn new() -> SilentAddresses<K> {
        SilentAddresses(Arc::new(Mutex::new(State {
            silent: Vec::new(),
            responsive: Vec::new(),
            has_open_requests: false,
            slowest_response: None,
        })))
    }

    /// Returns whether, since the last call, an address has counted as silent although its first
    /// request was within its timeout.
    pub(super) fn take_has_open_requests(&self) -> bool {
        mem::take(&mut lock(&self.0).has_open_requests)
    }

    /// Returns the result of `request`, or `None` if the address `key` is silent. `request` must
    /// return `None` if it gets no response within `timeout`.
    pub(super) fn send<T: Send + 'static>(
        &self,
        key: &K,
        timeout: Duration,
        request: impl Fn() -> Option<T> + Clone + Send + 'static,
    ) -> Option<T> {
        let began = Instant::now();
        let mut state = lock(&self.0);
        if let Some(silence) = state.silent.iter_mut().find(|silence| silence.key == *key) {
            let is_open = silence.is_open();
            let is_retry_due =
                silence.last_sent.elapsed() >= MIN_RETRY_INTERVAL.max(timeout / MAX_OPEN_RETRIES);
            if is_retry_due {
                silence.last_sent = began;
            }
            state.has_open_requests |= is_open;
            drop(state);
            // Without a thread for the retry, the sample has to wait for it.
            if is_retry_due && self.spawn(key, request.clone()).is_none() {
                return run(&self.0, key, request);
            }
            return None;
        }
        let is_first_request = !state.responsive.contains(key);
        drop(state);

        let result = match self.spawn(key, request.clone()) {
            Some(receiver) => self.wait(&receiver, began, timeout),
            None => run(&self.0, key, request),
        };
        if result.is_none() {
            let silence = Silence {
                key: key.clone(),
                open_until: if is_first_request {
                    began.checked_add(timeout)
                } else {
                    None
                },
                last_sent: began,
            };
            let mut state = lock(&self.0);
            state.has_open_requests |= silence.is_open();
            state.silent.push(silence);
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
            let max_wait = slowest_response.map(|slowest| MIN_WAIT + 2 * slowest);
            if max_wait.is_some_and(|max_wait| max_wait < timeout && max_wait < began.elapsed()) {
                return None;
            }
        }
    }
}

/// Runs `request`, and notes its response.
fn run<K: Clone + PartialEq, T>(
    state: &Mutex<State<K>>,
    key: &K,
    request: impl Fn() -> Option<T>,
) -> Option<T> {
    let began = Instant::now();
    let result = request()?;
    let mut state = lock(state);
    state.silent.retain(|silence| silence.key != *key);
    if !state.responsive.contains(key) {
        state.responsive.push(key.clone());
    }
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

        // The sample that lacks the response stays incomplete, although the response arrives.
        drop(outage_guard);
        while addresses.send(&"b", timeout, request.clone()).is_none() {
            thread::sleep(POLL_INTERVAL);
        }
        assert!(addresses.take_has_open_requests());

        // An address that alternates between responses and silence cannot delay the verdict forever.
        assert_eq!(addresses.send(&"b", timeout, || None::<u8>), None);
        assert!(!addresses.take_has_open_requests());
    }
}
