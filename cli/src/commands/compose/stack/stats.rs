//! `minictl compose stats` for a stack.

use super::deployed::Stack;
use crate::arguments::compose::information;
use crate::arguments::container::information::StatsOptions;
use crate::commands::task::stats::{ClusterStats, OF_TASKS, StatsArgs, watch};
use crate::failure::Outcome;

pub(super) fn stats(args: information::StatsArgs, stack: &Stack) -> Outcome {
    let information::StatsArgs {
        options:
            StatsOptions {
                all,
                no_stream,
                no_trunc,
                format,
            },
        services,
    } = args;
    stack.refuse(&[(all, "--all", "tasks that have ended use nothing")])?;
    let services = stack.services(&services)?.into_iter();
    let ids: Vec<String> = services.map(|service| service.id.clone()).collect();
    let args = StatsArgs {
        no_stream,
        no_trunc,
        format,
    };
    let rows = |known: &ClusterStats, full| known.of_services(&ids, full);
    watch(&args, &OF_TASKS, rows, &stack.client)
}
