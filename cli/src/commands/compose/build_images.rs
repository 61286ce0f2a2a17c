//! Builds the images of services. A deployment then uses them by their IDs, because their names are
//! shared with everybody on this host, and may mean another image a moment later.

use std::collections::BTreeMap;

use builder::{Dockerfile, Source};
use compose::{Build, Project, Service};
use engine::{Digest, Engine, Reference};
use remote::Caller;

use super::images::{image_of, report_image};
use crate::arguments::compose::project::Settings;
use crate::arguments::image::build::ProgressMode;
use crate::commands::image::build::{BuiltImage, build_image, caches};
use crate::failure::Failure;

/// What a command line adds to the `build` of each service.
#[derive(Debug, Default)]
pub(crate) struct BuildOptions {
    pub(crate) args: BTreeMap<String, String>,
    pub(crate) no_cache: bool,
    pub(crate) pull: bool,
    pub(crate) quiet: bool,
    pub(crate) naming: Naming,
}

impl BuildOptions {
    pub(super) fn quiet(quiet: bool) -> Self {
        BuildOptions {
            quiet,
            ..BuildOptions::default()
        }
    }
}

/// The names that an image gets on this host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Naming {
    /// That of the service's image, as with Docker Compose, and the `tags` of its build.
    #[default]
    ImageAndTags,
    /// Only the `tags` of its build, which somebody has written for that purpose.
    OnlyTags,
}

/// The images that one command has built.
#[derive(Debug, Default)]
pub(crate) struct Built {
    by_service: BTreeMap<String, BuiltImage>,
    /// The IDs by the canonical names in the files. Of two builds with one name, the later counts.
    by_name: BTreeMap<String, Digest>,
}

impl Built {
    /// Returns the image that was built for the service with this name in the files.
    pub(crate) fn of_service(&self, name: &str) -> Option<&BuiltImage> {
        self.by_service.get(name)
    }

    /// Returns the ID of the image that was built for this name.
    pub(super) fn id_of(&self, name: &str) -> Option<String> {
        let id = self.by_name.get(&canonical(name)?)?;
        Some(id.to_string())
    }

    /// Returns a project whose services, mounts and hooks have these images, if they name one.
    pub(super) fn pinned_in(&self, project: &Project) -> Project {
        let mut project = project.clone();
        for service in &mut project.services {
            if let Some(id) = self.id_of(image_of(service)) {
                service.host.image_id = Some(id);
            }
            self.pin_mounts(service);

            for hook in &mut service.host.pre_start {
                if let Some(id) = self.id_of(image_of(hook)) {
                    hook.spec.task.container.image = id;
                }
                self.pin_mounts(hook);
            }
        }
        project
    }

    fn pin_mounts(&self, service: &mut Service) {
        for mount in &mut service.spec.task.container.mounts {
            if let Some(id) = mount.image().and_then(|name| self.id_of(name)) {
                mount.source = id;
            }
        }
    }
}

fn canonical(name: &str) -> Option<String> {
    Some(name.parse::<Reference>().ok()?.canonical())
}

/// Builds the images of services, one after another. Signals must not be caught meanwhile.
pub(crate) fn build_all(
    engine: &Engine,
    project: &Project,
    services: &[&Service],
    options: &BuildOptions,
    caller: &Caller,
) -> Result<Built, Failure> {
    let progress = if options.quiet {
        ProgressMode::Quiet
    } else {
        Settings::current().steps()
    };

    let mut built = Built::default();
    for service in project::build_order(project, services)? {
        let Some(build) = &service.host.build else {
            continue;
        };
        let name = image_of(service);
        report_image(name, "Building", options.quiet);

        let mut request = request(project, service, build, options)?;
        request.earlier_builds.clone_from(&built.by_name);
        let request = remote::build::adapt(request, caller)?;
        let result = build_image(engine, &request, progress)?;
        let image = &result.image;

        let images = engine.images();
        images.note_built(&project.name, &service.name, &image.id, name, &request.tags)?;
        report_image(name, "Built", options.quiet);

        built
            .by_name
            .extend(canonical(name).map(|name| (name, image.id.clone())));
        built.by_service.insert(service.name.clone(), result);
    }
    Ok(built)
}

/// Translates the `build` of a service. Nothing is read yet.
pub(crate) fn request(
    project: &Project,
    service: &Service,
    build: &Build,
    options: &BuildOptions,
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
        allow_host_network,
        allow_privileged,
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

    let own_name = (options.naming == Naming::ImageAndTags).then(|| image_of(service).to_owned());
    Ok(builder::Request {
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
        tags: own_name.into_iter().chain(tags).collect(),
        labels,
        pull: pull || options.pull,
        no_cache: no_cache || options.no_cache,
        secrets: secrets.into_iter().map(remote::build::secret).collect(),
        ssh,
        allow_host_network,
        allow_privileged,
        network,
        extra_hosts,
        shm_size,
        ulimits,
        no_cache_stages,
        cache_from: caches("cache_from", &cache_from, &project.directory)?,
        cache_to: caches("cache_to", &cache_to, &project.directory)?,
        ..builder::Request::default()
    })
}
