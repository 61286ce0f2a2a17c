//! `minictl system prune`: removes unused objects.

use engine::{Engine, PruneCondition, PruneReport, PruneSpec};
use jiff::Timestamp;
use spec::units::decimal;

use crate::context::Context;
use crate::failure::{Failure, Outcome, print};
use crate::network::cluster;
use crate::output::filter;
use crate::terminal::confirmed;

/// Remove unused data
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl system prune -f --volumes")]
pub(crate) struct Args {
    /// Remove all unused images, not only those without a name
    #[arg(short, long)]
    all: bool,
    /// Remove anonymous volumes that no container uses
    #[arg(long)]
    volumes: bool,
    /// Remove only objects that match: until=TIME|AGE (created before), label=KEY[=VALUE] or
    /// label!=KEY[=VALUE]
    #[arg(long = "filter", value_name = "FILTER")]
    filters: Vec<String>,
    /// Don't ask for confirmation
    #[arg(short, long)]
    force: bool,
}

/// Asks for confirmation, removes the objects, and prints what was removed.
pub(crate) fn prune(args: Args, context: &Context) -> Outcome {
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
        conditions: conditions(&args.filters, Timestamp::now())?,
        ..PruneSpec::default()
    };
    carry_out(&spec, args.force, &warning, context)
}

/// Reads the filters `until`, `label` and `label!`, and refuses others.
pub(crate) fn conditions(
    filters: &[String],
    now: Timestamp,
) -> engine::Result<Vec<PruneCondition>> {
    let filters = filter::parse_all(filters, &["until", "label", "label!"])?;
    PruneCondition::parse_all(&filters, now)
}

/// Asks for confirmation unless `force` is set, removes the objects, and prints what was removed.
pub(crate) fn carry_out(
    spec: &PruneSpec,
    force: bool,
    warning: &str,
    context: &Context,
) -> Outcome {
    let rest = if spec.conditions.is_empty() {
        ""
    } else {
        "\nWhat doesn't match the filters stays."
    };
    if !force && !confirmed(&format!("{warning}{rest}"))? {
        return Ok(0);
    }
    let engine = context.engine()?;
    let mut report = engine.prune(spec)?;
    let of_cluster = if spec.networks {
        cluster::prune(context, spec, &mut report.networks)
    } else {
        Ok(())
    };
    // Only `system prune` removes both.
    if spec.containers && spec.images {
        report.space += prune_build_cache(&engine, &spec.conditions)?;
    }
    print(&summary(&report))?;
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
                spec.until = Some((*until).try_into().map_err(|error| Failure::of(&error))?);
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
    fn what_went_is_told() {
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
