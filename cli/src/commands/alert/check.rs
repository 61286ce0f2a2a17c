//! `minictl alert check`.

use alerts::Store;
use diagnosis::Subject;

use super::scope::{host_store, problems_for};
use crate::arguments::alert::CheckArgs;
use crate::commands::why::Report;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

pub(crate) fn check(args: &CheckArgs, invocation: &Invocation) -> Outcome {
    if args.cluster {
        check_with(Store::Cluster(Box::new(invocation.client()?)), invocation)?;
    } else {
        check_host(invocation)?;
    }
    Ok(0)
}

/// Sends the alerts that are due for this host.
pub(crate) fn check_host(invocation: &Invocation) -> Result<(), Failure> {
    check_with(host_store(invocation)?, invocation)
}

fn check_with(store: Store, invocation: &Invocation) -> Result<(), Failure> {
    let list = problems_for(&store, invocation)?;
    let explain = |subject: &Subject| Report::of(subject.clone(), &list).to_string();
    Ok(alerts::check(&store, &list, &explain)?)
}
