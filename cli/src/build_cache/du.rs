//! `minictl builder du`: lists the build cache.

use spec::units::decimal;

use crate::context::Context;
use crate::failure::{Failure, Outcome, print};

/// Show the disk usage of the build cache
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl builder du")]
pub(crate) struct Args {}

pub(crate) fn usage(context: &Context) -> Outcome {
    let items = builder::cache_usage(&context.engine()?).map_err(|error| Failure::of(&error))?;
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
