//! `minictl compose build`.

use console::warn;

use super::build_images::{BuildOptions, Naming, build_all};
use super::images::report_each;
use super::push::push_all;
use crate::arguments::compose::images::BuildArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::output::pairs;

pub(super) fn build(args: &BuildArgs, source: &ProjectSource, invocation: &Invocation) -> Outcome {
    let mut project = source.load_for_images(&args.services)?;
    for build in project
        .services
        .iter_mut()
        .flat_map(|one| &mut one.host.build)
    {
        let agents = args.ssh.iter();
        build
            .ssh
            .extend(agents.map(|text| remote::build_inputs::agent(text)));
    }
    let mut services = project::select(&project, &args.services, args.with_dependencies)?;
    services.retain(|service| service.host.build.is_some());
    if services.is_empty() {
        warn("no service has `build`");
    }
    if source.args.dry_run {
        report_each(&services, "Would be built");
        return Ok(0);
    }
    let given =
        spec::environment::resolve(&args.build_args, &|name| invocation.caller.variable(name));
    let options = BuildOptions {
        args: pairs(&given.map_err(String::from)?),
        no_cache: args.no_cache,
        pull: args.pull,
        quiet: args.quiet,
        naming: Naming::ImageAndTags,
    };
    build_all(
        &invocation.engine()?,
        &project,
        &services,
        &options,
        &invocation.caller,
    )?;
    if args.push {
        push_all(&services, args.quiet, invocation)
    } else {
        Ok(0)
    }
}
