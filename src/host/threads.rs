//! Concurrent work that tolerates a host on which no more threads can be started, such as a
//! container at its process limit.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread::{self, Builder};

/// The work on one item panicked. The caller must treat the item's result as unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("internal error: a thread panicked")]
pub(crate) struct Panicked;

/// Calls `work` for all items concurrently, and returns one result per item, in the same order.
///
/// If no thread can be started for an item, the calling thread does that work.
pub(crate) fn map_concurrently<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> R + Sync,
) -> Vec<Result<R, Panicked>> {
    let work = &work;
    thread::scope(|scope| {
        let threads: Vec<_> = items
            .iter()
            .map(|item| Builder::new().spawn_scoped(scope, move || work(item)))
            .collect();
        let results = threads
            .into_iter()
            .zip(items)
            .map(|(thread, item)| match thread {
                Ok(thread) => thread.join(),
                Err(_) => catch_unwind(AssertUnwindSafe(|| work(item))),
            });
        results.map(|result| result.map_err(|_| Panicked)).collect()
    })
}

/// Runs `background` on another thread, if one can be started, while the calling thread runs
/// `foreground`.
pub(crate) fn join<B: Send, F>(
    background: impl Fn() -> B + Sync,
    foreground: impl FnOnce() -> F,
) -> (Result<B, Panicked>, F) {
    thread::scope(|scope| {
        let thread = Builder::new().spawn_scoped(scope, &background);
        let foreground_result = foreground();
        let background_result = match thread {
            Ok(thread) => thread.join(),
            Err(_) => catch_unwind(AssertUnwindSafe(&background)),
        };
        (background_result.map_err(|_| Panicked), foreground_result)
    })
}

/// Checks that `count` more threads can run at the same time. Call it before using a library that
/// panics if they cannot.
#[cfg(feature = "gate")]
pub(crate) fn check_available(count: usize) -> std::io::Result<()> {
    let barrier = std::sync::RwLock::new(());
    thread::scope(|scope| {
        // Every thread waits for this lock, which is released when all have been started.
        let _closed = barrier.write();
        for _ in 0..count {
            Builder::new().spawn_scoped(scope, || drop(barrier.read()))?;
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panicking_item_keeps_its_position_in_the_results() {
        let results = map_concurrently(&[1_u32, 0, 2], |divisor| 10 / divisor);
        assert_eq!(results, [Ok(10), Err(Panicked), Ok(5)]);
    }
}
