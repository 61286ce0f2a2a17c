//! `minictl compose top`.

use super::source::ProjectArgs;
use crate::container::top::table;
use crate::context::Context;
use crate::failure::{Outcome, print};

/// Show the processes of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose top web")]
pub(crate) struct Args {
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn top(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, containers) = project.replicas(&args.services, context)?;
    let mut texts = Vec::new();
    for container in containers.iter().filter(|one| one.is_alive()) {
        let processes = opened.engine.top(container.id())?;
        texts.push(format!("{}\n{}", container.name(), table(processes)));
    }
    print(&texts.join("\n"))?;
    Ok(0)
}
