//! Runs parts of a build at the same time.

use std::thread;

use crate::error::{Error, Result};

/// Does `work` for all items at once.
pub(crate) fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    all(sys::parallel::in_parallel(items, work))
}

/// Does `work` for each of many small items. Each processor gets a run of neighbours.
pub(crate) fn for_each<I: Sync>(items: &[I], work: impl Fn(&I) -> Result<()> + Sync) -> Result<()> {
    /// A thread is not worth starting for fewer items.
    const SHORTEST_RUN: usize = 256;
    if items.len() <= SHORTEST_RUN {
        return items.iter().try_for_each(work);
    }
    let runs = items.chunks(items.len().div_ceil(processors()).max(SHORTEST_RUN));
    in_parallel(runs, |run| run.iter().try_for_each(&work)).map(drop)
}

/// How many threads can run at once.
pub(crate) fn processors() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Collects the results of threads. The error is that of the first one that has really failed,
/// rather than been cancelled.
fn all<T>(results: impl IntoIterator<Item = Result<T>>) -> Result<Vec<T>> {
    let mut values = Ok(Vec::new());
    for result in results {
        match (result, &mut values) {
            (Ok(value), Ok(values)) => values.push(value),
            (Err(error), Ok(_) | Err(Error::Cancelled)) => values = Err(error),
            _ => {}
        }
    }
    values
}
