//! `minictl compose pull`.

use compose::Service;
use engine::{Engine, Reference};

use super::images::{further_images, image_of, pull_all, report_each};
use crate::arguments::compose::images::PullArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(super) fn pull(args: &PullArgs, source: &ProjectSource, invocation: &Invocation) -> Outcome {
    let project = source.load_for_images(&args.services)?;
    let services = project::select(&project, &args.services, args.include_deps)?;
    let engine = invocation.engine()?;
    let further = further_images(&services);
    let (services, skipped): (Vec<_>, Vec<_>) = services
        .into_iter()
        .chain(&further)
        .partition(|one| args.pulls(&engine, one));
    if !args.quiet {
        report_each(&skipped, "Skipped");
    }
    if source.args.dry_run {
        report_each(&services, "Would be pulled");
        return Ok(0);
    }
    let failures = pull_all(&engine, &project, &services, args.quiet);
    let code = i32::from(!failures.is_empty() && !args.ignore_pull_failures);
    for (_, failure) in failures {
        failure.report();
    }
    Ok(code)
}

impl PullArgs {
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
            "missing" => engine.images().get(name).is_err() || name.parse().is_ok_and(is_latest),
            _ => true,
        }
    }
}
