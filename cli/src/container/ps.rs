//! `minictl ps`: containers in rows.

use engine::docker::filter::ContainerFilter;
use jiff::Timestamp;

use crate::container::view;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print};
use crate::output::filter;
use crate::output::format::listing;
use crate::output::short_id;

/// List containers
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example: minictl ps -a --filter status=exited --format '{{.Names}}: {{.Status}}'"
)]
pub(crate) struct Args {
    /// Show all containers (default: only running ones)
    #[arg(short, long)]
    all: bool,
    /// Print only IDs
    #[arg(short, long)]
    quiet: bool,
    /// Show the size of the files that each container has written, and with its image
    #[arg(short, long)]
    size: bool,
    /// Don't truncate the output
    #[arg(long)]
    no_trunc: bool,
    /// Show the newest container, running or not
    #[arg(short, long)]
    latest: bool,
    /// Show the newest containers, running or not
    #[arg(short = 'n', long, value_name = "NUMBER")]
    last: Option<usize>,
    /// Format the output: table, json, or a template such as '{{.ID}} {{.Names}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// Show only containers that match: name, id, status, exited, health, label, ancestor, network,
    /// volume, before, since, expose, publish or is-task
    #[arg(short, long = "filter", value_name = "FILTER")]
    filters: Vec<String>,
}

pub(crate) fn list(args: Args, context: &Context) -> Outcome {
    let filters = filter::parse_all(&args.filters, &ContainerFilter::KEYS)?;
    let newest = if args.latest { Some(1) } else { args.last };
    let engine = context.engine()?;
    let filter = ContainerFilter::new(
        filters,
        |name| engine.container(name),
        |name| engine.image_id(name),
    )?;
    let all = args.all || newest.is_some() || filter.asks_for_state();
    let mut containers = engine.containers(all)?;
    for error in engine.damaged_containers()? {
        Failure::from(error).report();
    }
    containers.retain(|container| filter.matches(container));
    containers.truncate(newest.unwrap_or(usize::MAX));
    if args.quiet && args.format.is_none() {
        let ids: String = containers
            .iter()
            .map(|container| format!("{}\n", short_id(container.id(), args.no_trunc)))
            .collect();
        print(&ids)?;
        return Ok(0);
    }
    let now = Timestamp::now();
    let format = args.format.as_deref();
    // Measuring reads every writable layer, so it is only done on request.
    let with_size = args.size || format.is_some_and(|format| format.contains(".Size"));
    let mut rows = Vec::new();
    for container in &containers {
        let mut row = view::row(container, args.no_trunc, now);
        if with_size {
            row["Size"] = engine.size(&container.record)?.map(view::size).into();
        }
        rows.push(row);
    }
    let columns = if args.size {
        &view::COLUMNS_WITH_SIZE
    } else {
        &view::COLUMNS
    };
    print(&listing(&rows, columns, format)?)?;
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::container::sample;

    #[test]
    fn filters_choose_containers() {
        fn check(texts: &[&str], expected: bool) {
            let texts: Vec<String> = texts.iter().map(|text| (*text).to_owned()).collect();
            let filters = filter::parse_all(&texts, &ContainerFilter::KEYS).unwrap();
            let filter =
                ContainerFilter::new(filters, |_| Ok(sample::container()), |_| Ok(None)).unwrap();
            assert_eq!(filter.matches(&sample::container()), expected, "{texts:?}");
        }
        check(&["name=web"], true);
        check(&["name=e"], true);
        check(&["name=^web$"], true);
        check(&["name=^/web$"], true);
        check(&["name=^eb"], false);
        check(&["name=db|w.*"], true);
        check(&["name=eb$"], true);
        check(&["id=0123"], true);
        check(&["id=123"], false);
        check(&["status=running"], true);
        check(&["status=exited"], false);
        check(&["exited=0"], false);
        check(&["health=none"], true);
        check(&["health=healthy"], false);
        check(&["label=app=shop"], true);
        check(&["ancestor=shop"], false);
        check(&["network=shop"], true);
        check(&["network=cdcdcdcdcdcd"], true);
        check(&["expose=400-500"], true);
        check(&["expose=443/udp"], false);
        check(&["publish=8080"], true);
        check(&["publish=443"], false);
        check(&["before=web"], false);
        check(&["is-task=false"], true);
        check(&["volume=data"], true);
        check(&["volume=/srv/data"], true);
        check(&["volume=other"], false);
    }
}
