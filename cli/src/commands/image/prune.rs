//! `minictl image prune`: removes images that nothing uses.

use engine::{Container, ImagePrune, KeepReason, PruneReport};
use jiff::ZonedDateTime;
use spec::units::decimal;

use crate::arguments::image::store::PruneArgs;
use crate::commands::system::prune::{conditions, summary};
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::table::Table;
use crate::terminal::confirmed;

/// Asks for confirmation, removes the images, and prints what was removed.
pub(crate) fn prune(args: PruneArgs, invocation: &Invocation) -> Outcome {
    let conditions = conditions(&args.filters, &ZonedDateTime::now())?;
    if !args.force && !args.dry_run && !confirmed(&warning(&args), invocation)? {
        return Ok(0);
    }
    let engine = invocation.engine()?;
    let report = engine.images().prune(&ImagePrune {
        all: args.all,
        dry_run: args.dry_run,
        min_free_space: args.min_free_space.map(|size| size.0),
        conditions: &conditions,
    })?;
    if (args.verbose || args.dry_run) && !report.kept.is_empty() {
        print(&format!(
            "{}\n",
            kept(&report.kept, &engine.containers().list(true)?)
        ))?;
    }
    if args.dry_run {
        let names: String = report
            .removed
            .iter()
            .map(|name| format!("Would delete: {name}\n"))
            .collect();
        print(&format!(
            "{names}Reclaimable space: {}\n",
            decimal(report.space)
        ))?;
        return Ok(0);
    }
    print(&summary(&PruneReport {
        images: report.removed,
        space: report.space,
        ..PruneReport::default()
    }))?;
    Ok(0)
}

fn warning(args: &PruneArgs) -> String {
    let which = if args.all {
        "images without at least one container"
    } else {
        "dangling images"
    };
    let matching = if args.filters.is_empty() {
        ""
    } else {
        " that match the filters"
    };
    let until = if args.min_free_space.is_some() {
        ", until enough space is free"
    } else {
        ""
    };
    format!("This will remove all {which}{matching}{until}.")
}

/// A table of the images that stay. The store knows containers by their IDs, and people by their
/// names.
fn kept(images: &[(String, KeepReason)], containers: &[Container]) -> Table {
    let mut table = Table::new(["KEPT IMAGE", "REASON"]);
    for (image, reason) in images {
        let user = containers
            .iter()
            .find(|container| matches!(reason, KeepReason::Container(id) if id == container.id()));
        let reason = user.map_or_else(
            || reason.to_string(),
            |user| format!("container {} uses it", user.record.name),
        );
        table.row([image.clone(), reason]);
    }
    table
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn an_image_that_a_filter_does_not_match_stays_for_a_reason() {
        let now: ZonedDateTime = "2026-01-10T00:00:00[UTC]".parse().unwrap();
        let created = "2026-01-05T00:00:00Z".parse().ok();
        let labels = BTreeMap::from([("team".to_owned(), "a".to_owned())]);
        for (filter, created, expected) in [
            ("until=24h", created, None),
            (
                "until=2026-01-02",
                created,
                Some("it was created after 2026-01-02T00:00:00Z"),
            ),
            ("until=24h", None, Some("its age is unknown")),
            ("label=team", created, None),
            (
                "label=team=b",
                created,
                Some("it does not have the label team=b"),
            ),
            ("label!=team=b", created, None),
            ("label!=team", created, Some("it has the label team")),
        ] {
            let condition = conditions(&[filter.to_owned()], &now).unwrap().remove(0);
            assert_eq!(
                condition.objection(created, &labels).as_deref(),
                expected,
                "{filter}"
            );
        }
        assert!(conditions(&["until=soon".to_owned()], &now).is_err());
    }
}
