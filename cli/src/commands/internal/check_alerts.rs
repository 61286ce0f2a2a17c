//! `minictl internal check-alerts`: the `minid` of the leader runs it regularly.

use alerts::Store;
use diagnosis::{Problem, Subject};

use crate::commands::why::Report;
use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::problems;

pub(super) fn check(invocation: &Invocation) -> Outcome {
    let client = invocation.client()?;
    let mut list = problems::of_cluster(&client, false)?;
    list.retain(Problem::needs_action);

    let explain = |subject: &Subject| Report::of(subject.clone(), &list).to_string();
    alerts::check(&Store::new(client), &list, &explain)?;
    Ok(0)
}
