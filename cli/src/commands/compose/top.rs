//! `minictl compose top`.

use crate::arguments::compose::information::TopArgs;
use crate::commands::compose::source::ProjectSource;
use crate::commands::container::top::table;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(super) fn top(args: &TopArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let (opened, containers) = project.replicas(&args.services, invocation)?;
    let mut texts = Vec::new();
    for container in containers.iter().filter(|one| one.is_alive()) {
        let processes = opened.engine.containers().top(container.id())?;
        texts.push(format!("{}\n{}", container.name(), table(processes)));
    }
    print(&texts.join("\n"))?;
    Ok(0)
}
