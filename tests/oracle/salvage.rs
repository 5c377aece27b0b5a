//! `salvage` on logs that real bbolt wrote by raft's own calls: entries appended, conflicting ones
//! replaced, old ones removed after a snapshot. Real raft starts on what it makes of them.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::common::salvage::history::Leader;
use crate::common::salvage::{
    Case, Entries, KINDS, LogHistory, StableHistory, damage, judge, run, told,
};
use crate::common::state::snapshot;
use crate::common::{SplitMix, ask, hex, number};
use crate::differential::validators::Judge;

/// A log's calls, and what it had after them.
struct Calls {
    txs: Vec<Value>,
    leader: Leader,
    term: u64,
    last: Entries,
    before: Entries,
    ever: BTreeMap<(u64, u64), Vec<u8>>,
    /// Index and term.
    snapshot: Option<(u64, u64)>,
}

impl Calls {
    fn random(random: &mut SplitMix) -> Calls {
        let leader = Leader::new(random);
        let (last, before, ever) = (Entries::new(), Entries::new(), BTreeMap::new());
        let mut calls = Calls {
            txs: Vec::new(),
            leader,
            term: 1,
            last,
            before,
            ever,
            snapshot: None,
        };
        for _ in 0..4 + random.below(30) {
            match random.below(10) {
                0 if calls.last.len() > 3 => {
                    let last = *calls.last.keys().next_back().unwrap();
                    calls.remove(last - random.below(3), last);
                    calls.term += 1;
                }
                1 if calls.last.len() > 8 => {
                    let (first, last) = (
                        *calls.last.keys().next().unwrap(),
                        *calls.last.keys().next_back().unwrap(),
                    );
                    let index = last - random.below(3);
                    calls.snapshot = Some((index, calls.last[&index].0));
                    calls.remove(first, first + random.below(index - first));
                }
                _ => calls.append(random),
            }
        }
        calls
    }

    fn append(&mut self, random: &mut SplitMix) {
        self.before = self.last.clone();
        let covered = self.snapshot.map_or(0, |snapshot| snapshot.0);
        let next = self.last.keys().next_back().map_or(covered, |last| *last) + 1;
        let mut puts = Vec::new();
        for index in next..=next + random.below(3) {
            let value = self.leader.value(index, self.term, random);
            puts.push(json!({"key": hex(&index.to_be_bytes()), "value": hex(&value)}));
            self.last.insert(index, (self.term, value.clone()));
            self.ever.insert((index, self.term), value);
        }
        self.txs.push(json!({"bucket": "logs", "puts": puts}));
    }

    fn remove(&mut self, first: u64, last: u64) {
        self.before = self.last.clone();
        self.last.retain(|index, _| !(first..=last).contains(index));
        let keys = [first, last].map(|index| hex(&index.to_be_bytes()));
        self.txs.push(json!({"bucket": "logs", "delete": keys}));
    }

    /// Lets bbolt make the file, and the one before the last transaction.
    fn play(self, dir: &Path, page_size: usize) -> (LogHistory, Option<(u64, u64)>) {
        let file = |name: &str| dir.join(name).to_str().unwrap().to_owned();
        let line = |name, txs: &[Value]| {
            json!({"file": file(name), "page_size": page_size, "txs": txs}).to_string()
        };
        let lines = [
            line("before.db", &self.txs[..self.txs.len() - 1]),
            line("after.db", &self.txs),
        ];
        assert_eq!(ask(&["puts"], "1.7.3", &lines).len(), 2);
        let images = ["before.db", "after.db"].map(|name| fs::read(file(name)).unwrap());
        let Calls {
            last,
            before,
            ever,
            snapshot,
            ..
        } = self;
        (
            LogHistory {
                images,
                last,
                before,
                ever,
            },
            snapshot,
        )
    }
}

/// `SALVAGE_COUNT` says how many stores.
#[test]
fn logs_of_real_bbolt_are_salvaged_and_real_raft_starts_on_them() {
    let kinds = KINDS.len() as u64;
    let (first, count) = (
        number("SALVAGE_SEED", 0),
        number("SALVAGE_COUNT", 10 * kinds).div_ceil(kinds),
    );
    let dir = tempfile::tempdir().unwrap();
    let (mut failures, mut started, mut judges) = (Vec::new(), 0, Judge::new());
    for seed in first..first + count {
        let mut random = SplitMix(seed);
        let page_size = [4096, 4096, 16384, 65536][random.index(4)];
        let (log, covered) = Calls::random(&mut random).play(dir.path(), page_size);
        let (other, _) = Calls::random(&mut random).play(dir.path(), page_size);
        let stable = StableHistory::new(
            &mut random,
            page_size,
            log.ever.keys().map(|(_, term)| *term).max().unwrap(),
        );
        let _ = fs::remove_dir_all(dir.path().join("state"));
        if let Some((index, term)) = covered {
            snapshot(&dir.path().join("state/a"), index, term);
        }
        for kind in KINDS {
            let covered = covered.map_or(0, |snapshot| snapshot.0);
            let case = Case {
                kind,
                log: &log,
                other: &other,
                stable: &stable,
                covered,
            };
            let damaged = damage(kind, &log.images, &other.images[1], page_size, &mut random);
            let (salvaged, found) = run(dir.path(), &damaged, &stable.images[1]);
            let mut wrong = judge(&case, &damaged, &salvaged, &found).err();
            if wrong.is_none()
                && !salvaged
                    .doubts
                    .iter()
                    .any(|doubt| doubt.id == "SALVAGE-010")
            {
                wrong = judges
                    .fails(&dir.path().join("out/a"))
                    .map(|(step, error)| format!("raft fails: {step}: {error}"));
                started += 1;
            }
            if let Some(what) = wrong {
                let (from, to) = (log.last.keys().next(), log.last.keys().next_back());
                let what = format!(
                    "{what}; of {from:?} to {to:?}, snapshot {covered}:\n{}",
                    told(&salvaged)
                );
                failures.push(format!("seed {seed}, {kind}, pages of {page_size}: {what}"));
            }
        }
    }
    println!("real raft started on {started} of {}", count * kinds);
    assert!(
        failures.is_empty(),
        "{} of {}: {}",
        failures.len(),
        count * kinds,
        failures.join("\n")
    );
    assert!(started > count * kinds / 2, "{started}");
}
