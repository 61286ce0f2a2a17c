//! Gets the images of services onto this host.

use std::collections::{BTreeMap, BTreeSet};

use builder::{Dockerfile, Source};
use compose::{Build, Project, Service};
use engine::Engine;
use project::{Event, Runner};
use remote::Caller;
use spec::mode::PullPolicy;
use spec::network::NetworkAttach;

use super::source::report;
use super::uploads::Uploads;
use crate::arguments::compose::project::{ImageArgs, Settings};
use crate::arguments::image::build::ProgressMode;
use crate::commands::compose::source::ProjectSource;
use crate::commands::image::build::{build_image, caches};
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::progress::{Reporter, Target};

impl ImageArgs {
    /// Pulls and builds the images of services, as their policies say. An image that can be built
    /// is built if it can't be pulled.
    pub(super) fn ensure(
        &self,
        engine: &Engine,
        project: &Project,
        services: &[&Service],
        caller: &Caller,
    ) -> Result<(), Failure> {
        self.provide(engine, project, services, false, caller)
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
    ) -> Result<(), Failure> {
        let hooks = hook_images(services);
        let services = &services.iter().copied().chain(&hooks).collect::<Vec<_>>();
        let given = match self.pull.as_str() {
            "always" => Some(PullPolicy::Always),
            "never" => Some(PullPolicy::Never),
            "missing" | "if_not_present" | "build" => Some(PullPolicy::Missing),
            _ => None,
        };
        let find = |service: &Service| {
            let platform = service.host.platform.as_deref();
            engine.images().get_for(image_of(service), platform)
        };
        let is_missing = |service: &Service| find(service).is_err();
        let build_of = |service: &Service| service.host.build.clone().filter(|_| !self.no_build);
        let must_build = |service: &Service| {
            build_of(service)
                .is_some_and(|build| self.build || self.pull == "build" || build.always)
        };
        let builders = |name: &str| {
            let all = services.iter().copied();
            all.filter(|one| image_of(one) == name && build_of(one).is_some())
                .collect::<Vec<_>>()
        };
        let mut to_pull = services.clone();
        to_pull.retain(|service| {
            let policy = given.or(service.spec.task.container.pull_policy().ok());
            let is_built = builders(image_of(service)).into_iter().any(must_build);
            let has_name = !service
                .host
                .build
                .as_ref()
                .is_some_and(|build| build.is_only_source);
            let is_wanted = match policy.unwrap_or_default() {
                PullPolicy::Always => true,
                PullPolicy::Missing => is_missing(service),
                PullPolicy::Never => false,
            };
            is_wanted && has_name && !is_built
        });
        let to_build = || {
            let mut all = services.clone();
            all.retain(|one| must_build(one) || (build_of(one).is_some() && is_missing(one)));
            all
        };
        if dry_run {
            report_each(&to_pull, "Would be pulled");
            report_each(&to_build(), "Would be built");
            return Ok(());
        }
        for (name, failure) in pull_all(engine, project, &to_pull, self.quiet_pull) {
            if builders(name).is_empty() {
                return Err(failure);
            }
        }
        build_all(
            engine,
            project,
            &to_build(),
            &BuildOptions::quiet(self.quiet_build),
            caller,
        )?;
        // Two services may want one name for different platforms. No container is touched then.
        for service in services {
            let named = find(service)?.id.to_string();
            if Runner::new(engine, &project.name, &report).image_of(service)? != named {
                report(Event::Progress {
                    kind: "Service",
                    name: &service.name,
                    text: "Keeps its version of the image; update it with `minictl compose pull`",
                });
            }
            engine.images().find_for_task(image_of(service))?;
        }
        Ok(())
    }
}

/// Loads a project whose containers are to be created.
pub(super) fn load_to_run(
    source: &ProjectSource,
    services: &[String],
    invocation: &Invocation,
) -> Result<(Project, Uploads), Failure> {
    let mut project = source.load(services)?;
    super::application::refuse_data_of_stack(&project, invocation)?;
    let uploads = Uploads::plan(&mut project, source, invocation)?;
    Ok((project, uploads))
}

/// For each `pre_start` hook with an image of its own: its service, as if that had this image.
pub(super) fn hook_images(services: &[&Service]) -> Vec<Service> {
    let mut found = Vec::new();
    for &service in services {
        for image in service.host.pre_start.iter().flat_map(|hook| &hook.image) {
            let mut other = service.clone();
            (other.spec.task.container.image, other.host.build) = (image.clone(), None);
            found.push(other);
        }
    }
    found
}

/// Reports the same for the image of each service.
pub(super) fn report_each(services: &[&Service], text: &str) {
    for name in services
        .iter()
        .map(|one| image_of(one))
        .collect::<BTreeSet<_>>()
    {
        let kind = "Image";
        report(Event::Progress { kind, name, text });
    }
}

pub(super) fn image_of(service: &Service) -> &str {
    &service.spec.task.container.image
}

/// What a command line adds to the `build` of each service.
#[derive(Debug, Default)]
pub(crate) struct BuildOptions {
    pub(super) args: BTreeMap<String, String>,
    pub(super) no_cache: bool,
    pub(super) pull: bool,
    pub(super) quiet: bool,
}

impl BuildOptions {
    pub(super) fn quiet(quiet: bool) -> Self {
        BuildOptions {
            quiet,
            ..BuildOptions::default()
        }
    }
}

/// Builds the images of services, one after another. Signals must not be caught meanwhile.
pub(crate) fn build_all(
    engine: &Engine,
    project: &Project,
    services: &[&Service],
    options: &BuildOptions,
    caller: &Caller,
) -> Result<(), Failure> {
    let progress = if options.quiet {
        ProgressMode::Quiet
    } else {
        Settings::current().steps()
    };
    for service in project::build_order(project, services)? {
        let Some(build) = &service.host.build else {
            continue;
        };
        let tell = |text| {
            if !options.quiet {
                report(Event::Progress {
                    kind: "Image",
                    name: image_of(service),
                    text,
                });
            }
        };
        tell("Building");
        let request = request(project, service, build, options, caller)?;
        build_image(engine, &request, progress)?;
        engine
            .images()
            .note_built(&project.name, &service.name, &request.tags)?;
        tell("Built");
    }
    Ok(())
}

fn request(
    project: &Project,
    service: &Service,
    build: &Build,
    options: &BuildOptions,
    caller: &Caller,
) -> Result<builder::Request, Failure> {
    let Build {
        context,
        dockerfile,
        dockerfile_inline,
        args,
        target,
        tags,
        labels,
        network,
        extra_hosts,
        shm_size,
        ulimits,
        secrets,
        ssh,
        contexts,
        no_cache,
        no_cache_stages,
        cache_from,
        cache_to,
        pull,
        platform,
        // These say when it is built, not how.
        always: _,
        is_only_source: _,
    } = build.clone();
    let source = |text: &str| {
        let name = text.strip_prefix("service:");
        match project
            .services
            .iter()
            .find(|other| Some(&*other.name) == name)
        {
            Some(other) => Source::Image(image_of(other).to_owned()),
            None => Source::parse(text, &project.directory),
        }
    };
    let request = builder::Request {
        context: source(&context),
        dockerfile: match (dockerfile, dockerfile_inline) {
            (Some(path), _) => Dockerfile::Path(path),
            (None, Some(text)) => Dockerfile::Text(text),
            (None, None) => Dockerfile::Default,
        },
        contexts: contexts
            .into_iter()
            .map(|(name, text)| (name, source(&text)))
            .collect(),
        args: args.into_iter().chain(options.args.clone()).collect(),
        target,
        platform: service.host.platform.clone().or(platform),
        tags: [image_of(service).to_owned()]
            .into_iter()
            .chain(tags)
            .collect(),
        labels,
        pull: pull || options.pull,
        no_cache: no_cache || options.no_cache,
        secrets: secrets.into_iter().map(remote::build::secret).collect(),
        ssh,
        allow_host_network: network == Some(NetworkAttach::Host),
        network,
        extra_hosts,
        shm_size,
        ulimits,
        no_cache_stages,
        cache_from: caches("cache_from", &cache_from, &project.directory)?,
        cache_to: caches("cache_to", &cache_to, &project.directory)?,
        ..builder::Request::default()
    };
    Ok(remote::build::adapt(request, caller)?)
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
        .map(|one| {
            (
                &*one.spec.task.container.image,
                one.host.platform.as_deref(),
            )
        })
        .collect();
    let count = images.len();
    let may_draw = [ProgressMode::Auto, ProgressMode::Tty].contains(&Settings::current().steps());
    let pull_one = |(name, platform): (&'a str, Option<&str>)| {
        let tell = |text| {
            if !quiet {
                report(Event::Progress {
                    kind: "Image",
                    name,
                    text,
                });
            }
        };
        // The progress of several pulls would overwrite each other.
        let progress = if count == 1 && !quiet && may_draw {
            Reporter::on(Target::Stderr)
        } else {
            Reporter::silent()
        };
        tell("Pulling");
        let options = engine.images().pull_options(platform);
        let pulled =
            options.and_then(|options| engine.images().pull_for_task(name, &options, &progress));
        progress.finish();
        let pulled = pulled.and_then(|()| request_updates(engine, project, services, name));
        let error = pulled.inspect(|_| tell("Pulled")).err()?;
        Some((name, Failure::from(error)))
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
