//! `minictl compose stats`.

use crate::arguments::compose::information::StatsArgs;
use crate::commands::compose::source::ProjectSource;
use crate::commands::container::stats::show;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn stats(args: &StatsArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let (opened, _) = project.replicas(&args.services, invocation)?;
    let list = || {
        let mut containers = opened.runner().replicas(&args.services)?;
        containers.retain(|one| args.options.all || one.is_alive());
        Ok(containers)
    };
    show(&opened.engine, &args.options, list, false)
}
