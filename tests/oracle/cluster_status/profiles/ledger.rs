//! Records the blocks that the execution clients have served, to detect a loss or a fork.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use crate::devnet::{rpc, wait_for};

const POLL_INTERVAL: Duration = Duration::from_millis(400);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Block {
    number: u64,
    hash: String,
}

/// Every latest block that was seen on a client, also if another one has replaced it since.
/// Background threads poll the clients until the ledger is dropped.
pub(super) struct Ledger {
    hosts: Vec<String>,
    /// When each block was first seen.
    blocks: Arc<Mutex<BTreeMap<Block, Instant>>>,
}

impl Ledger {
    pub(super) fn start(hosts: Vec<String>) -> Ledger {
        let ledger = Ledger {
            hosts,
            blocks: Arc::default(),
        };
        for host in ledger.hosts.clone() {
            let weak_blocks = Arc::downgrade(&ledger.blocks);
            thread::spawn(move || {
                loop {
                    let latest = query_block(&host, "latest");
                    let Some(blocks) = weak_blocks.upgrade() else {
                        return;
                    };
                    if let Some(block) = latest {
                        blocks
                            .lock()
                            .unwrap()
                            .entry(block)
                            .or_insert(Instant::now());
                    }
                    drop(blocks);
                    thread::sleep(POLL_INTERVAL);
                }
            });
        }
        ledger
    }

    /// Returns the highest block number that any client has served.
    pub(super) fn highest_number(&self) -> u64 {
        let blocks = self.blocks.lock().unwrap();
        blocks.keys().next_back().map_or(0, |block| block.number)
    }

    /// Returns when a client first served a block with this number or a higher one.
    pub(super) fn time_of_reaching(&self, number: u64) -> Instant {
        wait_for("a new block", || {
            let blocks = self.blocks.lock().unwrap();
            let later = blocks.iter().filter(|(block, _)| block.number >= number);
            later.map(|(_, time)| *time).min()
        })
    }

    /// Returns whether every client has a block with this number.
    pub(super) fn is_on_all_clients(&self, number: u64) -> bool {
        self.hosts
            .iter()
            .all(|host| query_block(host, "latest").is_some_and(|latest| latest.number >= number))
    }

    /// Returns the numbers at which a client now has another block than was recorded, and forgets
    /// the checked blocks. The highest one stays, because its hash covers its ancestors.
    pub(super) fn take_replaced_numbers(&self) -> BTreeSet<u64> {
        self.take_replaced_numbers_on(&self.hosts)
    }

    /// Does the same as [`Ledger::take_replaced_numbers`], but queries only the clients on `hosts`.
    pub(super) fn take_replaced_numbers_on(&self, hosts: &[String]) -> BTreeSet<u64> {
        let highest_number = self.highest_number();
        let recorded = self.blocks.lock().unwrap().clone();
        let mut replaced = BTreeSet::new();
        for block in recorded.into_keys() {
            let tag = format!("{:#x}", block.number);
            for host in hosts {
                if wait_for("a published block", || query_block(host, &tag)) != block {
                    replaced.insert(block.number);
                }
            }
            if block.number < highest_number || replaced.contains(&block.number) {
                self.blocks.lock().unwrap().remove(&block);
            }
        }
        replaced
    }
}

fn query_block(host: &str, tag: &str) -> Option<Block> {
    let block = rpc::get_block(&rpc::execution_url(host), tag)?;
    Some(Block {
        number: rpc::parse_quantity(&block["number"])?,
        hash: block["hash"].as_str()?.to_owned(),
    })
}
