//! Verbs that change several containers at the same time.

use engine::Engine;

use super::suggest::explain;
use crate::failure::{Outcome, for_each, print};
use crate::invocation::Invocation;

/// How many containers are changed at the same time. Most of a stop is waiting.
const LIMIT: usize = 64;

/// Calls `change` for all containers at once, as Docker does: stopping ten takes one timeout, not
/// ten. Then prints the name of each for which it returned true, and the errors, in the order
/// given. `verb` selects the advice for a name that belongs to a service.
pub(super) fn at_once(
    invocation: &Invocation,
    verb: &'static str,
    names: &[String],
    change: impl Fn(&Engine, &str) -> engine::Result<bool> + Sync,
) -> Outcome {
    let engine = invocation.engine()?;
    let results = sys::parallel::at_most(LIMIT, names, |name| change(&engine, name));
    let mut results = results.into_iter();
    for_each(names, |name| match results.next() {
        Some(Ok(true)) => print(&format!("{name}\n")),
        Some(Err(error)) => Err(explain(invocation, verb, name)(error)),
        Some(Ok(false)) | None => Ok(()),
    })
}
