//! `minictl ps`: containers in rows.

use engine::Container;
use engine::docker::filter::ContainerFilter;
use jiff::Timestamp;

use crate::arguments::container::information::PsArgs;
use crate::commands::container::view;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::listing;
use crate::output::{filter, short_id};

pub(crate) fn list(args: PsArgs, invocation: &Invocation) -> Outcome {
    let filters = filter::parse_all(&args.filters, &ContainerFilter::KEYS)?;
    let newest = if args.latest { Some(1) } else { args.last };
    let engine = invocation.engine()?;
    let filter = ContainerFilter::new(
        filters,
        |name| engine.containers().get(name),
        |name| engine.images().id_of(name),
    )?;
    let all = args.all || newest.is_some() || filter.asks_for_state();
    let (mut containers, damaged) = engine.containers().list_with_damaged(all)?;
    for error in damaged {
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
            row["Size"] = engine
                .containers()
                .size(&container.record)?
                .map(view::size)
                .into();
        }
        rows.push(row);
    }
    let columns = if args.size {
        &view::COLUMNS_WITH_SIZE
    } else {
        &view::COLUMNS
    };
    print(&listing(&rows, columns, format)?)?;

    let is_task = |container: &Container| container.own_label(engine::TASK_LABEL).is_some();
    if format.is_none() && containers.iter().any(is_task) {
        console::print_stderr(
            "These are the containers of this node. `minictl compose ps` lists the tasks on all nodes.\n",
        );
    }
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::container::sample;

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
