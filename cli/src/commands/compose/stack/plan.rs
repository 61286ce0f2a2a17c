//! `minictl plan` for a stack.

use compose::Request;

use super::deployed::Stack;
use super::up::check_prune;
use crate::arguments::compose::deployments::PlanArgs;
use crate::commands::compose::source::{ProjectSource, outline};

use crate::commands::stack::source::{DeployOptions, Selection};
use crate::commands::stack::up::show_plan;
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
