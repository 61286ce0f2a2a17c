//! `minictl builder du`: lists the build cache.

use spec::units::decimal;

use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn usage(invocation: &Invocation) -> Outcome {
    let items = builder::cache_usage(&invocation.engine()?).map_err(|error| Failure::of(&error))?;
    let rows = items.iter().map(|item| (item, item.used_by.join(", ")));
    let unused = items.iter().filter(|item| item.used_by.is_empty());
    print(&format!(
        "{}Total: {}, reclaimable: {}\n",
        super::table("USED BY", rows),
        decimal(items.iter().map(|item| item.size).sum()),
        decimal(unused.map(|item| item.size).sum()),
    ))?;
    Ok(0)
}
