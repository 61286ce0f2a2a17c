//! `minictl compose logs` for a stack.

use api::v1::LogLine;

use super::deployed::Stack;
use crate::arguments::compose::information::LogsArgs;
use crate::arguments::compose::project::Style;
use crate::arguments::container::information::LogArgs;
use crate::commands::service::logs::{LogOptions, of_stack};
use crate::failure::Outcome;

pub(super) fn logs(args: LogsArgs, stack: &Stack) -> Outcome {
    let LogsArgs {
        log,
        index,
        style,
        services,
    } = args;
    stack.services(&services)?;
    show(stack, log, style, |service, slot| {
        (services.is_empty() || services.iter().any(|name| name == service))
            && index.is_none_or(|index| index.to_string() == slot)
    })
}

/// Prints the logs of the tasks for whose service and slot `is_shown` returns true.
pub(super) fn show(
    stack: &Stack,
    log: LogArgs,
    style: Style,
    is_shown: impl Fn(&str, &str) -> bool,
) -> Outcome {
    let LogArgs {
        follow,
        tail,
        since,
        until,
        timestamps,
    } = log;
    let options = LogOptions {
        follow,
        tail,
        since,
        until,
        timestamps,
        no_trunc: false,
        no_task_ids: true,
        raw: style.no_log_prefix,
        no_color: style.no_color,
    };
    let select = |line: LogLine| {
        let task_name = stack.short_name(&line.task_name);
        let (service, slot) = task_name.rsplit_once('.').unwrap_or((task_name, ""));
        let is_shown = is_shown(service, slot);
        is_shown.then_some(LogLine {
            // As for a project, both streams are one log.
            stderr: false,
            ..line
        })
    };
    of_stack(&stack.client, &stack.name, &options, &select)
}
