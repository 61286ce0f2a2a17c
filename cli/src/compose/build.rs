//! `minictl compose build`.

use super::images::{BuildOptions, build_all, report_each};
use super::push::push_all;
use super::settings::Progress;
use super::source::ProjectArgs;
use crate::context::Context;
use crate::failure::{Outcome, warn};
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
    #[arg(long, value_name = "MODE")]
    pub(super) progress: Option<Progress>,
    /// Push the images of services that have `image`
    #[arg(long)]
    push: bool,
    /// Provide an SSH agent for RUN --mount=type=ssh: default, or ID=SOCKET
    #[arg(long, value_name = "AGENT")]
    ssh: Vec<String>,
    /// There is only one builder
    #[arg(long = "builder", hide = true, value_parser = only("default", "there is one builder"))]
    _builder: Option<()>,
    /// Images have no attestations
    #[arg(long = "provenance", alias = "sbom", hide = true, value_parser = only("false", "images have neither provenance nor an SBOM"))]
    _attestations: Option<()>,
    /// Ignored, as by Docker Compose
    #[arg(long = "parallel", aliases = ["compress", "force-rm", "no-rm"], hide = true)]
    _obsolete: bool,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

/// Accepts only the value that asks for what is done anyway.
fn only(value: &'static str, why: &'static str) -> impl Fn(&str) -> Result<(), String> + Clone {
    move |text| {
        (text == value)
            .then_some(())
            .ok_or_else(|| format!("{why}; use {value}"))
    }
}

pub(super) fn build(args: &Args, source: &ProjectArgs, context: &Context) -> Outcome {
    let mut project = source.load_for_images(&args.services)?;
    for build in project
        .services
        .iter_mut()
        .flat_map(|one| &mut one.host.build)
    {
        build
            .ssh
            .extend(args.ssh.iter().map(|text| match text.split_once('=') {
                Some((id, socket)) => (id.to_owned(), Some(socket.into())),
                None => (text.clone(), None),
            }));
    }
    crate::caller::build_inputs::offer_project(&project);
    context.forward_if_remote()?;
    let mut services = project::select(&project, &args.services, args.with_dependencies)?;
    services.retain(|service| service.host.build.is_some());
    if services.is_empty() {
        warn("no service has `build`");
    }
    if source.dry_run {
        report_each(&services, "Would be built");
        return Ok(0);
    }
    let given = spec::environment::resolve(&args.build_args, &crate::caller::variable);
    let options = BuildOptions {
        args: pairs(&given.map_err(String::from)?),
        no_cache: args.no_cache,
        pull: args.pull,
        quiet: args.quiet,
    };
    build_all(&context.engine()?, &project, &services, &options)?;
    if args.push {
        push_all(&services, args.quiet, context)
    } else {
        Ok(0)
    }
}
