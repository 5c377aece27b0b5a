//! Tests `salvage` on corrupted logs that real bbolt wrote, and starts real Raft on the results.
//!
//! The logs result from the calls that Raft makes: appending entries, replacing conflicting
//! entries, and deleting old entries after a snapshot.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::common::salvage::history::EntryGenerator;
use crate::common::salvage::{
    CORRUPTION_KINDS, EntriesByIndex, LogHistory, SalvageCase, StableHistory, check_salvage_result,
    corrupt_file, describe_salvage, run_salvage,
};
use crate::common::state::add_snapshot;
use crate::common::{SplitMix, env_number, hex, query_oracle};
use crate::differential::validators::GoValidator;

/// The last entry that a snapshot covers.
#[derive(Clone, Copy)]
struct SnapshotPosition {
    index: u64,
    term: u64,
}

/// A sequence of transactions on a log store, and the entries that result from it.
struct LogScript {
    /// The transactions, as input for the oracle's `puts` subcommand.
    transactions: Vec<Value>,
    leader: EntryGenerator,
    term: u64,
    entries: EntriesByIndex,
    /// The entries before the last transaction.
    previous_entries: EntriesByIndex,
    /// Every entry that was ever written, by index and term.
    all_entries: BTreeMap<(u64, u64), Vec<u8>>,
    snapshot: Option<SnapshotPosition>,
}

impl LogScript {
    /// Returns a script of 4 to 33 random transactions.
    fn random(random: &mut SplitMix) -> LogScript {
        let mut script = LogScript {
            transactions: Vec::new(),
            leader: EntryGenerator::new(random),
            term: 1,
            entries: EntriesByIndex::new(),
            previous_entries: EntriesByIndex::new(),
            all_entries: BTreeMap::new(),
            snapshot: None,
        };
        for _ in 0..4 + random.below(30) {
            match random.below(10) {
                0 if script.entries.len() > 3 => script.delete_conflicting_entries(random),
                1 if script.entries.len() > 8 => script.take_snapshot(random),
                _ => script.append_entries(random),
            }
        }
        script
    }

    /// Returns the index of the last entry in the log or, if the log is empty, in the snapshot.
    fn last_index(&self) -> u64 {
        self.entries
            .keys()
            .next_back()
            .copied()
            .unwrap_or(self.snapshot_index())
    }

    /// Returns the index of the snapshot, or 0 if there is none.
    fn snapshot_index(&self) -> u64 {
        self.snapshot.map_or(0, |snapshot| snapshot.index)
    }

    /// Deletes the last one to three entries and starts a new term, as after a change of leader.
    fn delete_conflicting_entries(&mut self, random: &mut SplitMix) {
        let last = self.last_index();
        self.delete_range(last - random.below(3), last);
        self.term += 1;
    }

    /// Takes a snapshot near the end of the log, and deletes some of the entries that it covers.
    fn take_snapshot(&mut self, random: &mut SplitMix) {
        let first = *self.entries.keys().next().unwrap();
        let index = self.last_index() - random.below(3);
        let (term, _) = self.entries[&index];
        self.snapshot = Some(SnapshotPosition { index, term });
        self.delete_range(first, first + random.below(index - first));
    }

    /// Appends one to three entries in one transaction.
    fn append_entries(&mut self, random: &mut SplitMix) {
        self.previous_entries = self.entries.clone();
        let next = self.last_index() + 1;
        let mut puts = Vec::new();
        for index in next..=next + random.below(3) {
            let value = self.leader.next_entry(index, self.term, random);
            puts.push(json!({"key": hex(&index.to_be_bytes()), "value": hex(&value)}));
            self.entries.insert(index, (self.term, value.clone()));
            self.all_entries.insert((index, self.term), value);
        }
        self.transactions
            .push(json!({"bucket": "logs", "puts": puts}));
    }

    /// Deletes the entries `first..=last` in one transaction.
    fn delete_range(&mut self, first: u64, last: u64) {
        self.previous_entries = self.entries.clone();
        self.entries
            .retain(|index, _| !(first..=last).contains(index));
        let keys = [first, last].map(|index| hex(&index.to_be_bytes()));
        self.transactions
            .push(json!({"bucket": "logs", "delete": keys}));
    }

    /// Makes bbolt execute the script in `dir`, once without and once with the last transaction.
    fn execute(self, dir: &Path, page_size: usize) -> LogHistory {
        let before = dir.join("before.db");
        let after = dir.join("after.db");
        let (_, all_but_last) = self.transactions.split_last().unwrap();
        let requests = [
            json!({"file": before, "page_size": page_size, "txs": all_but_last}).to_string(),
            json!({"file": after, "page_size": page_size, "txs": self.transactions}).to_string(),
        ];
        assert_eq!(query_oracle(&["puts"], "1.7.3", &requests).len(), 2);

        LogHistory {
            images: [before, after].map(|path| fs::read(path).unwrap()),
            last: self.entries,
            before: self.previous_entries,
            ever: self.all_entries,
        }
    }
}

/// The results of all cases so far.
#[derive(Default)]
struct SalvageResults {
    failures: Vec<String>,
    /// The number of salvaged directories on which Raft was started.
    raft_start_count: u64,
}

/// Creates the random log for `seed`, and salvages it after each kind of corruption.
fn salvage_each_corruption(
    seed: u64,
    dir: &Path,
    go: &mut GoValidator,
    results: &mut SalvageResults,
) {
    // Create the server's state, and an unrelated log whose pages some corruptions mix in.
    let mut random = SplitMix(seed);
    let page_size = [4096, 4096, 16384, 65536][random.index(4)];
    let script = LogScript::random(&mut random);
    let snapshot_position = script.snapshot;
    let snapshot_index = script.snapshot_index();
    let log = script.execute(dir, page_size);
    let other = LogScript::random(&mut random).execute(dir, page_size);
    let max_term = log.ever.keys().map(|(_, term)| *term).max().unwrap();
    let stable = StableHistory::new(&mut random, page_size, max_term);
    let _ = fs::remove_dir_all(dir.join("state"));
    if let Some(position) = snapshot_position {
        add_snapshot(&dir.join("state/a"), position.index, position.term);
    }

    for kind in CORRUPTION_KINDS {
        let case = SalvageCase {
            kind,
            log: &log,
            other: &other,
            stable: &stable,
            covered: snapshot_index,
        };
        let corrupted = corrupt_file(kind, &log.images, &other.images[1], page_size, &mut random);
        let (salvaged, entries) = run_salvage(dir, &corrupted, &stable.images[1]);

        let mut result = check_salvage_result(&case, &corrupted, &salvaged, &entries);
        // SALVAGE-010 warns that Raft cannot start on the result.
        let is_startable = !salvaged
            .possible_losses
            .iter()
            .any(|doubt| doubt.id == "SALVAGE-010");
        if result.is_ok() && is_startable {
            result = go
                .validate(&dir.join("out/a"))
                .map_err(|failure| format!("raft fails: {failure}"));
            results.raft_start_count += 1;
        }

        if let Err(problem) = result {
            let first = log.last.keys().next();
            let last = log.last.keys().next_back();
            results.failures.push(format!(
                "seed {seed}, {kind}, page size {page_size}: {problem}; entries {first:?} to \
                 {last:?}, snapshot {snapshot_index}:\n{}",
                describe_salvage(&salvaged)
            ));
        }
    }
}

/// The environment variables `SALVAGE_COUNT` and `SALVAGE_SEED` set the number of cases and the
/// first seed.
#[test]
fn raft_starts_on_salvaged_logs_written_by_bbolt() {
    let kind_count = CORRUPTION_KINDS.len() as u64;
    let first_seed = env_number("SALVAGE_SEED", 0);
    let seed_count = env_number("SALVAGE_COUNT", 10 * kind_count).div_ceil(kind_count);
    let case_count = seed_count * kind_count;

    let dir = tempfile::tempdir().unwrap();
    let mut go = GoValidator::start();
    let mut results = SalvageResults::default();
    for seed in first_seed..first_seed + seed_count {
        salvage_each_corruption(seed, dir.path(), &mut go, &mut results);
    }

    let SalvageResults {
        failures,
        raft_start_count,
    } = results;
    println!("real raft started on {raft_start_count} of {case_count}");
    assert!(
        failures.is_empty(),
        "{} of {case_count}: {}",
        failures.len(),
        failures.join("\n")
    );
    assert!(raft_start_count > case_count / 2, "{raft_start_count}");
}
