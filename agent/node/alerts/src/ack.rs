//! Acknowledges problems, so that they send no alert for a time.

use std::time::Duration;

use client::acknowledged::{Acknowledgement, name_of};
use diagnosis::{Kind, Problem};
use spec::Timestamp;

use crate::error::Error;
use crate::store::Store;

/// Names the problems that the operator means.
#[derive(Clone, Copy, Debug)]
pub struct Selector<'a> {
    /// The name of their subject.
    pub subject: &'a str,
    /// The name of their kind; `None` for all kinds.
    pub kind: Option<&'a str>,
}

impl Selector<'_> {
    fn matches(self, subject: &str, kind: &str) -> bool {
        self.subject == subject && self.kind.is_none_or(|wanted| wanted == kind)
    }
}

/// Acknowledges the selected ones of the current `problems`, and returns them.
///
/// # Errors
/// [`Error::NoSuchProblem`] if none is selected.
pub fn acknowledge(
    store: &Store,
    mut problems: Vec<Problem>,
    selector: Selector<'_>,
    duration: Duration,
) -> Result<Vec<Problem>, Error> {
    // A check that has failed may hide any other problem.
    problems.retain(|problem| problem.kind != Kind::Unchecked);
    let (chosen, others): (Vec<_>, Vec<_>) = problems
        .into_iter()
        .partition(|problem| selector.matches(name_of(&problem.subject), problem.kind.name()));
    if chosen.is_empty() {
        return Err(Error::NoSuchProblem(others));
    }

    let until = Timestamp::from(jiff::Timestamp::now()) + duration;
    store.change_acknowledged(|entries| {
        for problem in &chosen {
            entries.retain(|entry| !entry.covers(problem));
            entries.push(Acknowledgement {
                noun: problem.subject.noun().to_owned(),
                name: selector.subject.to_owned(),
                kind: problem.kind.to_string(),
                until,
            });
        }
    })?;
    Ok(chosen)
}

/// Withdraws the selected acknowledgements.
pub fn withdraw(store: &Store, selector: Selector<'_>) -> Result<(), Error> {
    let is_chosen = |entry: &Acknowledgement| selector.matches(&entry.name, &entry.kind);
    if !store.acknowledged()?.0.iter().any(is_chosen) {
        return Err(Error::NotAcknowledged(selector.subject.to_owned()));
    }

    store.change_acknowledged(|entries| entries.retain(|entry| !is_chosen(entry)))
}
