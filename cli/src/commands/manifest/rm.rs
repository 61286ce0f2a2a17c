//! `minictl manifest rm`: removes lists from this host.

use engine::Reference;

use super::lists;
use crate::arguments::manifest::RmArgs;
use crate::failure::{Failure, Outcome, for_each};
use crate::invocation::Invocation;

pub(super) fn remove(args: &RmArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    for_each(&args.lists, |name| {
        let name: Reference = name.parse().map_err(|error| Failure::of(&error))?;
        Ok(lists::remove(&engine, &name)?)
    })
}
