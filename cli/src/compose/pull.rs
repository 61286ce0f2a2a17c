//! `minictl compose pull`.

use super::images::pull_all;
use super::source::ProjectArgs;
use crate::context::Context;
use crate::failure::Outcome;

/// Pull the images of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose pull db")]
pub(crate) struct Args {
    /// Don't show progress
    #[arg(short, long)]
    quiet: bool,
    /// Also pull the images of the services that they depend on
    #[arg(long)]
    include_deps: bool,
    /// Succeed even if some images can't be pulled
    #[arg(long)]
    ignore_pull_failures: bool,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn pull(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let project = project.load_for_images(&args.services)?;
    let mut services = project::select(&project, &args.services, args.include_deps)?;
    services.retain(|one| {
        !one.host
            .build
            .as_ref()
            .is_some_and(|build| build.is_only_source)
    });
    let failures = pull_all(&context.engine()?, &services, args.quiet);
    let code = i32::from(!failures.is_empty() && !args.ignore_pull_failures);
    for (_, failure) in failures {
        failure.report();
    }
    Ok(code)
}
