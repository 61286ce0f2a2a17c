//! Blocking work on several items at once, in threads that end with the call.

use std::panic::resume_unwind;
use std::sync::{Mutex, PoisonError};
use std::thread;

/// Calls `work` for all items at once, so one call may wait for another. Returns the results in the
/// order of the items.
pub fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    at_most(usize::MAX, items, work)
}

/// Calls `work` for each item, at most `limit` at a time. Returns the results in the order of the
/// items.
///
/// The calling thread takes part, so a single item needs no other. A panic of `work` is passed on
/// when all calls have ended.
pub fn at_most<I: Send, T: Send>(
    limit: usize,
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    let items: Vec<I> = items.into_iter().collect();
    let threads = limit.min(items.len());
    let queue = Mutex::new(items.into_iter().enumerate());
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
    let drain = || -> Vec<(usize, T)> {
        std::iter::from_fn(next)
            .map(|(index, item)| (index, work(item)))
            .collect()
    };
    let mut results = thread::scope(|scope| {
        let others: Vec<_> = (1..threads).map(|_| scope.spawn(drain)).collect();
        let mut results = drain();
        for other in others {
            results.extend(other.join().unwrap_or_else(|panic| resume_unwind(panic)));
        }
        results
    });
    results.sort_unstable_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn calls_can_wait_for_each_other() {
        let barrier = Barrier::new(5);
        let doubled = in_parallel(0..5, |number| {
            barrier.wait();
            number * 2
        });
        assert_eq!(doubled, [0, 2, 4, 6, 8]);
    }

    #[test]
    fn the_limit_is_the_number_of_threads() {
        let barrier = Barrier::new(3);
        let threads = at_most(3, 0..30, |_| {
            barrier.wait();
            thread::current().id()
        });
        assert_eq!(threads.into_iter().collect::<HashSet<_>>().len(), 3);
    }
}
