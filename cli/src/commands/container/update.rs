//! `minictl update`: other limits, or another restart policy, for containers that exist.

use console::warn;
use spec::resources::Resources;

use crate::arguments::container::lifecycle::UpdateArgs;
use crate::commands::container::request;
use crate::commands::container::suggest::explain;
use crate::failure::{Failure, Outcome, for_each, print};
use crate::invocation::Invocation;

pub(crate) fn update(args: UpdateArgs, invocation: &Invocation) -> Outcome {
    let limits = request::changeable(&args.limits)?;
    let restart = args.restart.as_deref().map(str::parse).transpose();
    let restart = restart.map_err(String::from)?;
    if limits == Resources::default() && restart.is_none() {
        return Err(Failure::new(
            "no limits or restart policy given; see `minictl update --help`",
        ));
    }
    let engine = invocation.engine()?;
    for_each(&args.containers, |name| {
        let warning = engine
            .containers()
            .update(name, &limits, restart)
            .map_err(explain(invocation, "update", name))?;
        if let Some(warning) = warning {
            warn(&warning);
        }
        print(&format!("{name}\n"))
    })
}
