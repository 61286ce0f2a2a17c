//! `minictl system prune`: removes unused objects.

use engine::{Engine, PruneCondition, PruneReport, PruneSpec};
use jiff::ZonedDateTime;
use spec::units::decimal;

use crate::arguments::system::PruneArgs;
use crate::commands::network::cluster;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::filter;
use crate::terminal::confirmed;

/// Asks for confirmation, removes the objects, and prints what was removed.
pub(crate) fn prune(args: PruneArgs, invocation: &Invocation) -> Outcome {
    if args.volumes
        && args
            .filters
            .iter()
            .any(|filter| filter.starts_with("until="))
    {
        return Err(Failure::new(
            "the filter until doesn't apply to volumes; leave out --volumes",
        ));
    }
    let images = if args.all {
        "all images without at least one container"
    } else {
        "all dangling images"
    };
    let volumes = if args.volumes {
        "\n  - all anonymous volumes not used by at least one container"
    } else {
        ""
    };
    let warning = format!(
        "This will remove:\n  - all stopped containers\n  - all networks not used by at least one container or service{volumes}\n  - {images}\n  - the build cache that no image uses\n"
    );
    let spec = PruneSpec {
        containers: true,
        networks: true,
        volumes: args.volumes,
        images: true,
        all_images: args.all,
        conditions: conditions(&args.filters, &ZonedDateTime::now())?,
        ..PruneSpec::default()
    };
    carry_out(&spec, args.force, &warning, invocation)
}

/// Reads the filters `until`, `label` and `label!`, and refuses others.
pub(crate) fn conditions(
    filters: &[String],
    now: &ZonedDateTime,
) -> engine::Result<Vec<PruneCondition>> {
    let filters = filter::parse_all(filters, &["until", "label", "label!"])?;
    PruneCondition::parse_all(&filters, now)
}

/// Asks for confirmation unless `force` is set, removes the objects, and prints what was removed.
pub(crate) fn carry_out(
    spec: &PruneSpec,
    force: bool,
    warning: &str,
    invocation: &Invocation,
) -> Outcome {
    let rest = if spec.conditions.is_empty() {
        ""
    } else {
        "\nWhat doesn't match the filters stays."
    };
    if !force && !confirmed(&format!("{warning}{rest}"), invocation)? {
        return Ok(0);
    }
    let engine = invocation.engine()?;
    let mut report = engine.prune(spec)?;
    let of_cluster = if spec.networks {
        cluster::prune(invocation, spec, &mut report.networks)
    } else {
        Ok(())
    };
    // Only `system prune` removes both.
    if spec.containers && spec.images {
        report.space += prune_build_cache(&engine, &spec.conditions)?;
    }
    print(&summary(&report))?;
    if spec.all_images && !engine.images().of_cluster()?.is_empty() {
        console::warn(
            "images that were pushed to the cluster stay; on a manager, `minictl images --cluster` lists them and `minictl rmi --cluster` removes them",
        );
    }
    of_cluster.map(|()| 0)
}

/// Returns the freed bytes.
fn prune_build_cache(engine: &Engine, conditions: &[PruneCondition]) -> Result<u64, Failure> {
    let mut spec = builder::PruneSpec::default();
    for condition in conditions {
        // The cache has no labels.
        match condition {
            PruneCondition::HasLabel(_) => return Ok(0),
            PruneCondition::LacksLabel(_) => {}
            PruneCondition::CreatedBefore(until) => {
                spec.until = Some(spec::moment::system_time(*until));
            }
        }
    }
    let pruned = builder::prune(engine, &spec);
    Ok(pruned.map_err(|error| Failure::of(&error))?.space)
}

/// What was removed, for people.
pub(crate) fn summary(report: &PruneReport) -> String {
    let nouns = [
        ("Containers", &report.containers),
        ("Networks", &report.networks),
        ("Volumes", &report.volumes),
        ("Images", &report.images),
    ];
    let mut text = String::new();
    for (noun, names) in nouns {
        if !names.is_empty() {
            text.push_str(&format!("Deleted {noun}:\n{}\n\n", names.join("\n")));
        }
    }
    text.push_str(&format!(
        "Total reclaimed space: {}\n",
        decimal(report.space)
    ));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_objects_are_listed() {
        fn check(report: &PruneReport, expected: &str) {
            assert_eq!(summary(report), expected);
        }
        check(&PruneReport::default(), "Total reclaimed space: 0B\n");
        check(
            &PruneReport {
                containers: vec!["a".into(), "b".into()],
                space: 1500,
                ..PruneReport::default()
            },
            "Deleted Containers:\na\nb\n\nTotal reclaimed space: 1.5kB\n",
        );
    }
}
