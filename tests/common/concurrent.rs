//! Runs the cases of one test at the same time, so that their waiting overlaps.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// Calls `check` for each case, on `worker_count` threads. Panics at the end if a call has panicked.
pub(crate) fn for_each_concurrently<T: Sync>(
    cases: &[T],
    worker_count: usize,
    check: impl Fn(&T) + Sync,
) {
    let next_case = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..worker_count {
            scope.spawn(|| {
                while let Some(case) = cases.get(next_case.fetch_add(1, Ordering::Relaxed)) {
                    check(case);
                }
            });
        }
    });
}
