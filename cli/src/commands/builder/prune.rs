//! `minictl builder prune`: removes items from the build cache.

use builder::PruneSpec;
use jiff::ZonedDateTime;
use spec::units::decimal;

use crate::arguments::builder::PruneArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::{age, filter};
use crate::terminal::confirmed;

pub(crate) fn prune(args: PruneArgs, invocation: &Invocation) -> Outcome {
    let mut spec = PruneSpec {
        all: args.all,
        until: None,
        keep_storage: args.keep_storage.map_or(0, |size| size.0),
    };
    let keys = ["until", "unused-for"];
    if let Some(until) = filter::only(&filter::parse_all(&args.filter, &keys)?, &keys)? {
        let until = age::parse_moment(until, &ZonedDateTime::now())?;
        spec.until = Some(spec::moment::system_time(until));
    }
    let warning = if args.all {
        "This will remove all build cache."
    } else {
        "This will remove the build cache that no image uses."
    };
    if !args.force && !confirmed(warning, invocation)? {
        return Ok(0);
    }
    let report =
        builder::prune(&invocation.engine()?, &spec).map_err(|error| Failure::of(&error))?;
    let removed = report
        .removed
        .iter()
        .map(|item| (item, "removed".to_owned()));
    let kept = report
        .kept
        .iter()
        .map(|(item, why)| (item, format!("kept: {why}")));
    if !report.removed.is_empty() || !report.kept.is_empty() {
        print(&super::table("RESULT", removed.chain(kept)))?;
    }
    print(&format!(
        "Total reclaimed space: {}\n",
        decimal(report.space)
    ))?;
    Ok(0)
}
