//! Gets the images of services onto this host.

use std::collections::BTreeSet;

use compose::{Project, Service};
use engine::Engine;
use project::{Event, Runner};
use remote::Caller;
use spec::mode::PullPolicy;

use super::build_images::{BuildOptions, Built, build_all};
use super::source::report;
use crate::arguments::compose::project::{ImageArgs, Settings};
use crate::arguments::image::build::ProgressMode;
use crate::commands::compose::source::ProjectSource;
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::progress::{Reporter, Target};

impl ImageArgs {
    /// Pulls and builds the images of services, as their policies say. An image that can be built
    /// is built if it can't be pulled. Returns the project with the IDs of those that were built.
    pub(super) fn ensure(
        &self,
        engine: &Engine,
        project: &Project,
        services: &[&Service],
        caller: &Caller,
    ) -> Result<Project, Failure> {
        let built = self.provide(engine, project, services, false, caller)?;
        Ok(built.pinned_in(project))
    }

    /// Works like [`ensure`](Self::ensure), but with `dry_run` it only reports what it would pull
    /// and build.
    pub(super) fn provide(
        &self,
        engine: &Engine,
        project: &Project,
        services: &[&Service],
        dry_run: bool,
        caller: &Caller,
    ) -> Result<Built, Failure> {
        let further = further_images(services);
        let services: Vec<&Service> = services.iter().copied().chain(&further).collect();
        let to_pull = self.to_pull(engine, &services);

        if dry_run {
            report_each(&to_pull, "Would be pulled");
            report_each(&self.to_build(engine, &services), "Would be built");
            return Ok(Built::default());
        }

        for (image, failure) in pull_all(engine, project, &to_pull, self.quiet_pull) {
            if !users_of(image, &services).any(|user| self.can_build(user)) {
                return Err(failure);
            }
        }

        let to_build = self.to_build(engine, &services);
        let options = BuildOptions::quiet(self.quiet_build);
        let built = build_all(engine, project, &to_build, &options, caller)?;

        // Two services may want one name for different platforms. No container is touched then.
        for service in services {
            match built.id_of(image_of(service)) {
                Some(id) => drop(
                    engine
                        .images()
                        .get_for(&id, service.host.platform.as_deref())?,
                ),
                None => require_image(engine, project, service)?,
            }
        }
        Ok(built)
    }

    fn to_pull<'a>(&self, engine: &Engine, services: &[&'a Service]) -> Vec<&'a Service> {
        let mut to_pull = Vec::new();
        for &service in services {
            let is_wanted = match self.pull_policy(service) {
                PullPolicy::Always => true,
                PullPolicy::Missing => local_image_id(engine, service).is_err(),
                PullPolicy::Never => false,
            };
            let build = service.host.build.as_ref();
            let has_name = build.is_none_or(|build| !build.is_only_source);
            let is_built = users_of(image_of(service), services).any(|user| self.must_build(user));

            if is_wanted && has_name && !is_built {
                to_pull.push(service);
            }
        }
        to_pull
    }

    fn to_build<'a>(&self, engine: &Engine, services: &[&'a Service]) -> Vec<&'a Service> {
        let mut to_build = services.to_vec();
        to_build.retain(|service| {
            self.must_build(service)
                || (self.can_build(service) && local_image_id(engine, service).is_err())
        });
        to_build
    }

    /// Returns the policy of the command line, or else that of the service.
    fn pull_policy(&self, service: &Service) -> PullPolicy {
        match self.pull.as_str() {
            "always" => PullPolicy::Always,
            "never" => PullPolicy::Never,
            "missing" | "if_not_present" | "build" => PullPolicy::Missing,
            _ => service
                .spec
                .task
                .container
                .pull_policy()
                .unwrap_or_default(),
        }
    }

    fn can_build(&self, service: &Service) -> bool {
        service.host.build.is_some() && !self.no_build
    }

    /// Whether the image of a service is built even if this host has it.
    fn must_build(&self, service: &Service) -> bool {
        let is_always_built = service
            .host
            .build
            .as_ref()
            .is_some_and(|build| build.always);
        self.can_build(service) && (self.build || self.pull == "build" || is_always_built)
    }
}

fn users_of<'a>(image: &str, services: &[&'a Service]) -> impl Iterator<Item = &'a Service> {
    services
        .iter()
        .copied()
        .filter(move |service| image_of(service) == image)
}

/// Returns the ID of the image that has the name and the platform which a service asks for.
fn local_image_id(engine: &Engine, service: &Service) -> Result<String, engine::Error> {
    let platform = service.host.platform.as_deref();
    let image = engine.images().get_for(image_of(service), platform)?;
    Ok(image.id.to_string())
}

/// Fails unless this host has the image of a service, and reports if it keeps an older version.
fn require_image(engine: &Engine, project: &Project, service: &Service) -> Result<(), Failure> {
    let named = local_image_id(engine, service)?;
    if Runner::new(engine, &project.name, &report).image_of(service)? != named {
        report(Event::Progress {
            kind: "Service",
            name: &service.name,
            text: "Keeps its version of the image; update it with `minictl compose pull`",
        });
    }

    engine.images().find_for_task(image_of(service))?;
    Ok(())
}

/// Loads a project whose containers are to be created.
pub(super) fn load_to_run(
    source: &ProjectSource,
    services: &[String],
    invocation: &Invocation,
) -> Result<Project, Failure> {
    let mut project = source.load(services)?;
    super::application::refuse_data_of_stack(&project, invocation)?;
    super::remote_files::prepare(&mut project, &invocation.caller)?;
    Ok(project)
}

/// For each image that a service mounts, and for each `pre_start` hook with an image of its own:
/// the service, as if it had this image.
pub(super) fn further_images(services: &[&Service]) -> Vec<Service> {
    let mut found = Vec::new();
    for &service in services {
        let hooks = service.host.pre_start.iter();
        found.extend(
            hooks
                .filter(|hook| hook.spec.task.image_lender().is_none())
                .cloned(),
        );

        let mounts = &service.spec.task.container.mounts;
        for image in mounts.iter().filter_map(model::MountSpec::image) {
            // No registry is asked for the name of an image that is built here.
            if users_of(image, services).all(|user| user.host.build.is_none()) {
                let mut other = service.clone();
                image.clone_into(&mut other.spec.task.container.image);
                other.host.build = None;
                other.host.platform = None;
                other.host.image_id = None;
                found.push(other);
            }
        }
    }
    found
}

/// Reports the same for the image of each service.
pub(super) fn report_each(services: &[&Service], text: &str) {
    let names: BTreeSet<&str> = services.iter().copied().map(image_of).collect();
    for name in names {
        report_image(name, text, false);
    }
}

pub(super) fn report_image(name: &str, text: &str, quiet: bool) {
    if !quiet {
        report(Event::Progress {
            kind: "Image",
            name,
            text,
        });
    }
}

pub(super) fn image_of(service: &Service) -> &str {
    &service.spec.task.container.image
}

/// Pulls the images of services, several at a time. Returns those that can't be pulled, each with
/// the reason.
pub(super) fn pull_all<'a>(
    engine: &Engine,
    project: &Project,
    services: &[&'a Service],
    quiet: bool,
) -> Vec<(&'a str, Failure)> {
    let images: BTreeSet<(&str, Option<&str>)> = services
        .iter()
        .map(|service| (image_of(service), service.host.platform.as_deref()))
        .collect();

    let count = images.len();
    let may_draw = [ProgressMode::Auto, ProgressMode::Tty].contains(&Settings::current().steps());

    let pull_one = |(name, platform): (&'a str, Option<&str>)| {
        // The progress of several pulls would overwrite each other.
        let progress = if count == 1 && !quiet && may_draw {
            Reporter::on(Target::Stderr)
        } else {
            Reporter::silent()
        };

        report_image(name, "Pulling", quiet);
        let options = engine.images().pull_options(platform);
        let pulled =
            options.and_then(|options| engine.images().pull_for_task(name, &options, &progress));
        progress.finish();

        if let Err(error) = pulled.and_then(|()| request_updates(engine, project, services, name)) {
            return Some((name, Failure::from(error)));
        }
        report_image(name, "Pulled", quiet);
        None
    };

    let failures = sys::parallel::at_most(Settings::current().parallel_pulls(), images, pull_one);
    failures.into_iter().flatten().collect()
}

/// Lets the next `up` give an image to the services that name it, in a project or in a stack.
fn request_updates(
    engine: &Engine,
    project: &Project,
    pulled: &[&Service],
    name: &str,
) -> engine::Result<()> {
    let all = project.services.iter().chain(pulled.iter().copied());
    let users: BTreeSet<&String> = all
        .filter(|service| image_of(service) == name)
        .map(|service| &service.name)
        .collect();
    for service in users {
        engine
            .images()
            .request_update(&project.name, service, name)?;
    }
    Ok(())
}
