//! `salvage` on databases whose complete history is known, after every kind of corruption.
//! `SALVAGE_COUNT` sets the number of corrupted databases, and `SALVAGE_SEED` the first seed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use op_conductor_init::bolt::Reader;
use op_conductor_init::report::explain;
use op_conductor_init::salvage::Salvaged;

use super::finding_ids::{
    ALREADY_SALVAGED, PREVIOUS_TRANSACTION_SELECTED, SNAPSHOT_NOT_REBUILT, SNAPSHOT_REBUILT,
};
use crate::common::salvage::history::StableValues;
use crate::common::salvage::{
    CORRUPTION_KINDS, LogHistory, SalvageCase, StableHistory, check_salvage_result, corrupt_file,
    describe_entry_ranges, describe_salvage, run_salvage,
};
use crate::common::{SplitMix, env_number, temp_dir};

/// The number of databases per kind of corruption, unless `SALVAGE_COUNT` is set.
const DEFAULT_ROUNDS: u64 = 5;

/// The database of a server that a test corrupts.
#[derive(Clone, Copy)]
enum Store {
    Log,
    Stable,
}

/// The histories of two servers, so that a file of one can be corrupted with pages of the other.
struct Histories {
    page_size: usize,
    log: LogHistory,
    other_log: LogHistory,
    stable: StableHistory,
    other_stable: StableHistory,
}

impl Histories {
    fn new(random: &mut SplitMix) -> Histories {
        let page_size = [4096, 4096, 16384, 65536][random.index(4)];
        let log = LogHistory::new(random, page_size);
        let other_log = LogHistory::new(random, page_size);

        let stable = StableHistory::new(random, page_size, last_term(&log));
        let other_stable = StableHistory::new(random, page_size, last_term(&other_log));
        Histories {
            page_size,
            log,
            other_log,
            stable,
            other_stable,
        }
    }

    /// Returns one database of the first server after a corruption of this kind.
    fn corrupt(&self, store: Store, kind: &'static str, random: &mut SplitMix) -> Vec<u8> {
        let (images, other_images) = match store {
            Store::Log => (&self.log.images, &self.other_log.images),
            Store::Stable => (&self.stable.images, &self.other_stable.images),
        };
        corrupt_file(kind, images, &other_images[1], self.page_size, random)
    }
}

fn last_term(log: &LogHistory) -> u64 {
    log.last.values().next_back().unwrap().0
}

/// Salvages a server whose log is `corrupted`. Returns whether salvage reported that nothing was
/// lost, or an error if its result contradicts the history.
fn check_log_salvage(dir: &Path, case: &SalvageCase<'_>, corrupted: &[u8]) -> Result<bool, String> {
    let (salvaged, entries) = run_salvage(dir, corrupted, &case.stable.images[1]);
    if let Err(problem) = check_salvage_result(case, corrupted, &salvaged, &entries) {
        return Err(format!(
            "{problem}; of {} entries:\n{}",
            case.log.last.len(),
            describe_salvage(&salvaged)
        ));
    }
    Ok(salvaged.nothing_lost)
}

/// Like [`check_log_salvage`], for a server whose stable store is `corrupted`.
fn check_stable_salvage(
    dir: &Path,
    case: &SalvageCase<'_>,
    corrupted: &[u8],
) -> Result<bool, String> {
    let stable = case.stable;
    let (salvaged, entries) = run_salvage(dir, &case.log.images[1], corrupted);
    let salvaged_vote = match &salvaged.vote {
        Some(vote) => (salvaged.current_term.0, vote.term.0, vote.candidate.clone()),
        None => (salvaged.current_term.0, 0, String::new()),
    };

    let is_last = salvaged_vote == reported_vote(&stable.last);
    let is_previous = salvaged_vote == reported_vote(&stable.before);
    // The previous vote is correct if the file does not show that the last transaction committed.
    let is_committed = Reader::open(corrupted).ok().map(|reader| reader.meta())
        != Reader::open(&stable.images[0][..])
            .ok()
            .map(|reader| reader.meta());
    // If all reachable pages belong to another server, nothing in the file reveals that.
    let is_foreign = case.kind == "two generations" && !is_last && !is_previous;
    let is_acceptable = is_last || (is_previous && !is_committed) || is_foreign;

    let problem = if entries != case.log.last {
        "the log has other entries"
    } else if salvaged.nothing_lost && !is_acceptable {
        "nothing lost, but another vote"
    } else {
        return Ok(salvaged.nothing_lost);
    };
    Err(format!(
        "{problem}: {salvaged_vote:?} of {:?}\n{}",
        stable.last,
        describe_salvage(&salvaged)
    ))
}

/// Returns a stored vote as salvage reports it. A vote term without a candidate is not a vote yet.
fn reported_vote(stored: &StableValues) -> StableValues {
    let (current_term, _, candidate) = stored;
    if candidate.is_empty() {
        (*current_term, 0, String::new())
    } else {
        stored.clone()
    }
}

/// Corrupts `store` in every way for a range of seeds, and checks each result of salvage.
fn check_random_corruptions(store: Store) {
    let kind_count = CORRUPTION_KINDS.len() as u64;
    let first_seed = env_number("SALVAGE_SEED", 0);
    let rounds = env_number("SALVAGE_COUNT", DEFAULT_ROUNDS * kind_count).div_ceil(kind_count);
    let dir = temp_dir();
    let mut failures = Vec::new();
    let mut lossless_counts = BTreeMap::new();

    for seed in first_seed..first_seed + rounds {
        let mut random = SplitMix(seed);
        let histories = Histories::new(&mut random);
        for kind in CORRUPTION_KINDS {
            let case = SalvageCase {
                kind,
                log: &histories.log,
                other: &histories.other_log,
                stable: &histories.stable,
                covered: 0,
            };
            let corrupted = histories.corrupt(store, kind, &mut random);
            let result = match store {
                Store::Log => check_log_salvage(dir.path(), &case, &corrupted),
                Store::Stable => check_stable_salvage(dir.path(), &case, &corrupted),
            };
            match result {
                Ok(nothing_lost) => {
                    *lossless_counts.entry(kind).or_insert(0) += u64::from(nothing_lost);
                }
                Err(problem) => failures.push(format!(
                    "seed {seed}, {kind}, pages of {}: {problem}",
                    histories.page_size
                )),
            }
        }
    }

    println!("nothing lost, of {rounds} each: {lossless_counts:?}");
    assert!(
        failures.is_empty(),
        "{} of {}: {}",
        failures.len(),
        rounds * kind_count,
        failures.join("\n")
    );
    assert_eq!(
        lossless_counts["free pages"], rounds,
        "corruption outside the content must be reported as lossless"
    );
    assert_eq!(
        lossless_counts["freelist"], rounds,
        "corruption outside the content must be reported as lossless"
    );
}

#[test]
fn entries_of_a_corrupt_log_are_recovered_or_reported_as_lost() {
    check_random_corruptions(Store::Log);
}

#[test]
fn vote_of_a_corrupt_stable_store_is_recovered_or_reported_as_lost() {
    check_random_corruptions(Store::Stable);
}

#[test]
fn every_salvage_finding_is_produced() {
    let mut seen = BTreeSet::new();
    let dir = temp_dir();

    // With this seed, all findings occur in the first few rounds.
    let mut random = SplitMix(4);

    // The findings about salvaged state, the older meta page and snapshots are tested in `command`.
    let ids = explain::all()
        .iter()
        .map(|finding| finding.id)
        .filter(|id| id.starts_with("SALVAGE-"));
    let expected: BTreeSet<&str> = ids
        .filter(|id| {
            ![
                ALREADY_SALVAGED,
                PREVIOUS_TRANSACTION_SELECTED,
                SNAPSHOT_NOT_REBUILT,
                SNAPSHOT_REBUILT,
            ]
            .contains(id)
        })
        .collect();
    for _ in 0..40 {
        let histories = Histories::new(&mut random);
        for kind in CORRUPTION_KINDS {
            let corrupted = histories.corrupt(Store::Log, kind, &mut random);
            let (salvaged, _) = run_salvage(dir.path(), &corrupted, &histories.stable.images[0]);
            seen.extend(salvaged.possible_losses.iter().map(|loss| loss.id));
        }
        if seen.len() >= expected.len() {
            break;
        }
    }
    assert_eq!(seen, expected);
}

/// Formats a result for the snapshot: a summary line, and one line for each finding.
fn describe_result(salvaged: &Salvaged) -> String {
    let Salvaged {
        nothing_lost,
        current_term,
        ..
    } = salvaged;
    let vote = match &salvaged.vote {
        Some(vote) => format!("{} in term {}", vote.candidate, vote.term),
        None => "none".to_owned(),
    };
    let entries = describe_entry_ranges(salvaged)
        .collect::<Vec<_>>()
        .join(", ");
    let mut lines = vec![format!(
        "  nothing lost: {nothing_lost}; entries {entries}; term {current_term}, vote {vote}"
    )];
    for finding in &salvaged.corruption {
        lines.push(format!(
            "  damage {}",
            serde_json::to_string(finding).unwrap()
        ));
    }
    for finding in &salvaged.possible_losses {
        lines.push(format!(
            "  doubt {}",
            serde_json::to_string(finding).unwrap()
        ));
    }
    lines.join("\n")
}

#[test]
fn findings_for_each_kind_of_corruption_match_the_snapshot() {
    let dir = temp_dir();
    let mut random = SplitMix(1);
    let mut results = Vec::new();
    let histories = Histories::new(&mut random);
    for kind in CORRUPTION_KINDS {
        let log = histories.corrupt(Store::Log, kind, &mut random);
        let (salvaged, _) = run_salvage(dir.path(), &log, &histories.stable.images[1]);
        results.push(format!(
            "{kind}, of the log\n{}",
            describe_result(&salvaged)
        ));

        let stable = histories.corrupt(Store::Stable, kind, &mut random);
        let (salvaged, _) = run_salvage(dir.path(), &histories.log.images[1], &stable);
        results.push(format!(
            "{kind}, of the vote\n{}",
            describe_result(&salvaged)
        ));
    }
    insta::assert_snapshot!(results.join("\n"));
}

#[test]
fn fix_for_every_bolt_finding_names_a_command() {
    for finding in explain::all()
        .iter()
        .filter(|finding| finding.id.starts_with("BOLT-"))
    {
        let fix = &finding.cure;
        assert!(
            ["`salvage", "`compact`", "`verify`"]
                .iter()
                .any(|subcommand| fix.contains(subcommand)),
            "{}: {fix}",
            finding.id
        );
    }
}
