//! `minictl compose pull`.

use compose::Service;
use engine::{Engine, Reference};

use super::images::{hook_images, image_of, pull_all, report_each};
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
    /// Leave out images that can be built
    #[arg(long)]
    ignore_buildable: bool,
    /// Set which images are pulled (default: the pull_policy of each service, or always)
    #[arg(long, value_name = "WHEN", value_parser = ["always", "missing"])]
    policy: Option<String>,
    /// Ignored, as by Docker Compose
    #[arg(long = "parallel", alias = "no-parallel", hide = true)]
    _obsolete: bool,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

pub(super) fn pull(args: &Args, source: &ProjectArgs, context: &Context) -> Outcome {
    let project = source.load_for_images(&args.services)?;
    let services = project::select(&project, &args.services, args.include_deps)?;
    let engine = context.engine()?;
    let hooks = hook_images(&services);
    let (services, skipped): (Vec<_>, Vec<_>) = services
        .into_iter()
        .chain(&hooks)
        .partition(|one| args.pulls(&engine, one));
    if !args.quiet {
        report_each(&skipped, "Skipped");
    }
    if source.dry_run {
        report_each(&services, "Would be pulled");
        return Ok(0);
    }
    let failures = pull_all(&engine, &services, args.quiet);
    let code = i32::from(!failures.is_empty() && !args.ignore_pull_failures);
    for (_, failure) in failures {
        failure.report();
    }
    Ok(code)
}

impl Args {
    fn pulls(&self, engine: &Engine, service: &Service) -> bool {
        if let Some(build) = &service.host.build
            && (build.is_only_source
                || self.ignore_buildable
                || (build.always && self.policy.is_none()))
        {
            return false;
        }
        let name = image_of(service);
        let is_latest = |reference: Reference| {
            reference.digest().is_none() && reference.tag().is_none_or(|tag| tag == "latest")
        };
        match self
            .policy
            .as_deref()
            .unwrap_or(&service.spec.task.container.pull)
        {
            "never" => false,
            "missing" => engine.image(name).is_err() || name.parse().is_ok_and(is_latest),
            _ => true,
        }
    }
}
