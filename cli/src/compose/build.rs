//! `minictl compose build`.

use super::images::{BuildOptions, build_all};
use super::source::ProjectArgs;
use crate::context::Context;
use crate::failure::{Outcome, warn};
use crate::image::build::ProgressMode;
use crate::output::pairs;

/// Build the images of services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose build --no-cache web")]
pub(crate) struct Args {
    /// Set a build argument: NAME=VALUE, or NAME to pass on its current value
    #[arg(long = "build-arg", value_name = "ARG")]
    build_args: Vec<String>,
    /// Don't use the build cache
    #[arg(long)]
    no_cache: bool,
    /// Pull base images even if they are on this host
    #[arg(long)]
    pull: bool,
    /// Also build the images of the services that they depend on
    #[arg(long)]
    with_dependencies: bool,
    /// Don't show progress
    #[arg(short, long)]
    quiet: bool,
    /// Set how progress is shown
    #[arg(
        long,
        value_name = "MODE",
        value_enum,
        default_value_t,
        conflicts_with = "quiet"
    )]
    progress: ProgressMode,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn build(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let project = project.load_for_images(&args.services)?;
    let mut services = project::select(&project, &args.services, args.with_dependencies)?;
    services.retain(|service| service.host.build.is_some());
    if services.is_empty() {
        warn("no service has `build`");
    }
    let given = spec::environment::resolve(&args.build_args, &|name| std::env::var(name).ok());
    let options = BuildOptions {
        args: pairs(&given.map_err(String::from)?),
        no_cache: args.no_cache,
        pull: args.pull,
        progress: if args.quiet {
            ProgressMode::Quiet
        } else {
            args.progress
        },
    };
    build_all(&context.engine()?, &project, &services, &options)?;
    Ok(0)
}
