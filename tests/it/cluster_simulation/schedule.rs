//! Runs many seeds at once, and then repeats alone each seed whose failure a slow host may explain.

use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

/// The pause between the starts of two workers, which spreads the load of their first commands.
const START_INTERVAL: Duration = Duration::from_millis(100);

/// The result of one attempt at a seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Passed,
    /// The seed has passed, but the host was so slow that a result could describe any moment.
    PassedRelaxed,
    Failed,
    /// A check has failed, but the host was so slow that the program may be right.
    Discarded,
}

/// The result of all attempts at a seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SeedResult {
    pub(super) seed: u64,
    /// The verdict of the last attempt.
    pub(super) verdict: Verdict,
    was_repeated: bool,
}

impl SeedResult {
    /// Returns the word that tells the test runner whether and when the seed was checked.
    pub(super) fn coverage(self) -> &'static str {
        match self.verdict {
            Verdict::Discarded => "skipped",
            Verdict::PassedRelaxed => "relaxed",
            Verdict::Passed | Verdict::Failed if self.was_repeated => "repeated",
            Verdict::Passed | Verdict::Failed => "checked",
        }
    }
}

/// The limits for running a list of seeds.
pub(super) struct Schedule {
    pub(super) worker_count: usize,
    /// The time from the start of the first repeat after which no further one starts.
    pub(super) max_repeat_time: Duration,
}

impl Schedule {
    /// Calls `attempt` for each seed, and again for each discarded one. The results are sorted by seed.
    pub(super) fn run(
        &self,
        seeds: &[u64],
        attempt: impl Fn(u64) -> Verdict + Sync,
    ) -> Vec<SeedResult> {
        let mut results = self.run_concurrently(seeds, &attempt);
        results.sort_unstable_by_key(|result| result.seed);

        let start = Instant::now();
        for result in &mut results {
            if result.verdict == Verdict::Discarded && start.elapsed() < self.max_repeat_time {
                result.verdict = attempt(result.seed);
                result.was_repeated = true;
            }
        }
        results
    }

    fn run_concurrently(
        &self,
        seeds: &[u64],
        attempt: &(impl Fn(u64) -> Verdict + Sync),
    ) -> Vec<SeedResult> {
        let queue = Mutex::new(seeds.iter().copied());
        let results = Mutex::new(Vec::new());
        thread::scope(|scope| {
            for _ in 0..self.worker_count.max(1).min(seeds.len()) {
                scope.spawn(|| {
                    loop {
                        let Some(seed) = queue.lock().unwrap().next() else {
                            break;
                        };
                        let result = SeedResult {
                            seed,
                            verdict: attempt(seed),
                            was_repeated: false,
                        };
                        results.lock().unwrap().push(result);
                    }
                });
                thread::sleep(START_INTERVAL);
            }
        });
        results.into_inner().unwrap()
    }
}

mod tests {
    use super::Verdict::{Discarded, Failed, Passed, PassedRelaxed};
    use super::*;

    /// The verdicts of the attempts at the seeds 0 to 5.
    const VERDICTS: [&[Verdict]; 6] = [
        &[Discarded, Passed],
        &[Discarded, Failed],
        &[Discarded, Discarded],
        &[Passed],
        &[Failed],
        &[PassedRelaxed],
    ];

    /// Returns the results for [`VERDICTS`], and the seeds in the order of their attempts.
    fn run_seeds(max_repeat_time: Duration) -> (Vec<SeedResult>, Vec<u64>) {
        let schedule = Schedule {
            worker_count: 2,
            max_repeat_time,
        };
        let attempts = Mutex::new(Vec::new());
        let results = schedule.run(&[0, 1, 2, 3, 4, 5], |seed| {
            let mut attempts = attempts.lock().unwrap();
            let earlier_count = attempts.iter().filter(|&&other| other == seed).count();
            attempts.push(seed);
            VERDICTS[usize::try_from(seed).unwrap()][earlier_count]
        });
        (results, attempts.into_inner().unwrap())
    }

    #[test]
    fn discarded_seed_is_repeated_once_after_all_others() {
        let (results, attempts) = run_seeds(Duration::MAX);
        assert_eq!(attempts[VERDICTS.len()..], [0, 1, 2]);
        let outcomes = results
            .iter()
            .map(|result| (result.coverage(), result.verdict));
        let expected = [
            ("repeated", Passed),
            ("repeated", Failed),
            ("skipped", Discarded),
            ("checked", Passed),
            ("checked", Failed),
            ("relaxed", PassedRelaxed),
        ];
        assert_eq!(Vec::from_iter(outcomes), expected);
    }

    #[test]
    fn discarded_seed_is_skipped_if_no_time_is_left() {
        let (results, attempts) = run_seeds(Duration::ZERO);
        assert_eq!(attempts.len(), VERDICTS.len());
        let words = Vec::from_iter(results.into_iter().map(SeedResult::coverage));
        assert_eq!(
            words,
            [
                "skipped", "skipped", "skipped", "checked", "checked", "relaxed"
            ]
        );
    }
}
