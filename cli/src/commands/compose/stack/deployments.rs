//! `minictl compose plan`, `history` and `rollback` for a stack.

use api::v1::RollbackStackRequest;
use compose::Request;

use super::deployed::Stack;
use super::up::check_prune;
use crate::arguments::compose::deployments::{HistoryArgs, PlanArgs, RollbackArgs};
use crate::arguments::compose::project::{Progress, Settings};
use crate::commands::compose::source::{ProjectSource, outline};
use crate::commands::compose::up::time_limit;
use crate::commands::stack::source::{DeployOptions, Selection};
use crate::commands::stack::up::{WaitArgs, show_plan};
use crate::commands::stack::{history, rollback};
use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::registry::RegistryArgs;

pub(super) fn plan(
    args: &PlanArgs,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let PlanArgs { remove_orphans } = args;
    let options = DeployOptions {
        prune: *remove_orphans || source.removes_orphans()?,
        resolve_image: None,
        registry: RegistryArgs {
            with_registry_auth: false,
        },
        allow_dip: false,
    };
    let request = Request {
        stack: stack.name.clone(),
        ..source.request(&[])?
    };
    if options.prune {
        check_prune(stack, &outline(request.clone())?)?;
    }
    let selection = Selection {
        uses_folders: true,
        ..Selection::default()
    };
    let spec = options.spec(&request, selection, &stack.client, true, invocation)?;
    show_plan(&stack.client, spec)
}

pub(super) fn history(args: &HistoryArgs, stack: &Stack) -> Outcome {
    let HistoryArgs { format } = args;
    history::show(stack.require_deployed()?, format.as_deref())
}

pub(super) fn roll_back(
    args: &RollbackArgs,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let RollbackArgs {
        to,
        data,
        wait_timeout,
    } = args;
    stack.require_deployed()?;
    let request = RollbackStackRequest {
        stack: stack.name.clone(),
        to: to.unwrap_or_default(),
        plan: source.args.dry_run,
        with_data: data.with_data,
        partial: data.partial,
    };
    let wait = WaitArgs {
        detach: false,
        wait_timeout: time_limit(*wait_timeout),
        quiet: Settings::current().progress == Progress::Quiet,
    };
    rollback::roll_back_and_wait(&stack.client, request, *data, wait, invocation)
}
