//! Records when blocks reach an execution client, to measure downtime and to detect lost blocks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::{rpc, wait_for};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The first observation of a block number.
#[derive(Clone)]
struct BlockArrival {
    time: Instant,
    hash: Value,
}

/// Polls the latest block of one execution client in a background thread, until it is dropped.
///
/// If several blocks arrive between two polls, the monitor sees only the last one.
pub(crate) struct BlockMonitor {
    url: String,
    /// The observed blocks by number.
    arrivals: Arc<Mutex<BTreeMap<u64, BlockArrival>>>,
}

impl BlockMonitor {
    /// Starts to monitor the execution client on `host`.
    pub(crate) fn start(host: &str) -> BlockMonitor {
        BlockMonitor::start_with_interval(host, POLL_INTERVAL)
    }

    /// Starts a monitor that polls at `interval`. A test that measures no time can poll rarely.
    pub(crate) fn start_with_interval(host: &str, interval: Duration) -> BlockMonitor {
        let monitor = BlockMonitor {
            url: rpc::execution_url(host),
            arrivals: Arc::default(),
        };
        let url = monitor.url.clone();
        let weak_arrivals = Arc::downgrade(&monitor.arrivals);
        std::thread::spawn(move || {
            while let Some(arrivals) = weak_arrivals.upgrade() {
                if let Some(block) = rpc::get_block(&url, "latest") {
                    let number = rpc::parse_quantity(&block["number"]).unwrap();
                    arrivals
                        .lock()
                        .unwrap()
                        .entry(number)
                        .or_insert(BlockArrival {
                            time: Instant::now(),
                            hash: block["hash"].clone(),
                        });
                }
                drop(arrivals);
                std::thread::sleep(interval);
            }
        });
        monitor
    }

    /// Returns the highest block number so far. Panics if no block has been observed.
    pub(crate) fn latest_number(&self) -> u64 {
        *self.arrivals.lock().unwrap().last_key_value().unwrap().0
    }

    /// Returns whether a block with this number or a higher one has been observed.
    pub(crate) fn has_reached(&self, number: u64) -> bool {
        self.arrivals
            .lock()
            .unwrap()
            .range(number..)
            .next()
            .is_some()
    }

    /// Returns whether both monitors saw the same hash for each block number that both observed.
    pub(crate) fn agrees_with(&self, other: &BlockMonitor) -> bool {
        let ours = self.arrivals.lock().unwrap().clone();
        let theirs = other.arrivals.lock().unwrap().clone();
        theirs.iter().all(|(number, their_block)| {
            ours.get(number)
                .is_none_or(|our_block| our_block.hash == their_block.hash)
        })
    }

    /// Asserts that the execution client still has every block that was ever observed.
    pub(crate) fn assert_no_block_lost(&self) {
        for (number, arrival) in &*self.arrivals.lock().unwrap() {
            let block = rpc::get_block(&self.url, &format!("{number:#x}")).unwrap();
            assert_eq!(block["hash"], arrival.hash, "block {number}");
        }
    }

    /// Asserts that the execution client at `url` has or receives every block that was observed.
    pub(crate) fn assert_blocks_kept_by(&self, url: &str) {
        for (number, arrival) in &*self.arrivals.lock().unwrap() {
            let block = wait_for(&format!("block {number} at {url}"), || {
                rpc::get_block(url, &format!("{number:#x}")).filter(Value::is_object)
            });
            assert_eq!(block["hash"], arrival.hash, "block {number}");
        }
    }
}

/// Returns the longest time in which none of the monitors saw a new block. Only gaps that ended
/// after `since` count.
pub(crate) fn longest_block_gap(monitors: &[BlockMonitor], since: Instant) -> Duration {
    let mut first_seen: BTreeMap<u64, Instant> = BTreeMap::new();
    for monitor in monitors {
        for (number, arrival) in &*monitor.arrivals.lock().unwrap() {
            let earliest = first_seen.entry(*number).or_insert(arrival.time);
            *earliest = arrival.time.min(*earliest);
        }
    }

    let times: Vec<Instant> = first_seen.into_values().collect();
    times
        .windows(2)
        .filter(|pair| pair[1] > since)
        .map(|pair| pair[1].saturating_duration_since(pair[0]))
        .max()
        .unwrap()
}
