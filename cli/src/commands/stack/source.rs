//! Options that choose the compose files, and loading them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use api::v1::host_reply::State;
use api::v1::{
    DeployStackReply, DeployStackRequest, GetStackRequest, GetVariablesRequest,
    PrepareReleaseRequest,
};
use client::Client;
use compose::{Request, Stored};
use console::{print_stderr, warn};
use model::image::CLUSTER_PREFIX;
use model::{ServiceSpec, StackSpec};
use remote::{Caller, FileArgument, ProjectFiles, ProjectUse, StackFiles, compose_files};
use tonic::Code;

use super::build_or_pull::{self, Builds};
use super::files::{DataFiles, Sender};
use crate::arguments::reach::Reach;
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::registry::{
    RegistryArgs, Resolve, keep_image, keep_mounted_versions, keep_version, resolve,
};

/// The pause before a deployment is sent again that has to wait for the one before.
const RETRY_INTERVAL: Duration = Duration::from_millis(300);
/// A shorter build has probably come from the cache, and then leads to no release.
const CACHED_BUILD: Duration = Duration::from_secs(1);

/// Flags that say what is deployed.
#[derive(Debug, clap::Args)]
pub(super) struct FileArgs {
    /// Read this compose file, or - for standard input; several files are merged (default:
    /// compose.yaml and compose.override.yaml)
    #[arg(
        short = 'c',
        short_alias = 'f',
        long = "compose-file",
        visible_alias = "file",
        value_name = "FILE"
    )]
    compose_files: Vec<PathBuf>,
    /// Read variables for the compose files from this file of NAME=VALUE lines; later files
    /// override earlier ones (default: .env)
    #[arg(long = "env-file", value_name = "FILE")]
    env_files: Vec<PathBuf>,
    /// Also deploy the services of this profile
    #[arg(long = "profile", value_name = "PROFILE")]
    profiles: Vec<String>,
    /// Name of the stack (default: the name in the files, or that of the directory)
    #[arg(value_name = "STACK")]
    stack: Option<String>,
}

/// Flags that say how it is deployed.
#[derive(Debug, clap::Args)]
pub(super) struct DeployArgs {
    #[command(flatten)]
    files: FileArgs,
    #[command(flatten)]
    pub(super) options: DeployOptions,
}

/// The options of a deployment that are not in its files.
#[derive(Debug, clap::Args)]
pub(crate) struct DeployOptions {
    /// Remove services that are no longer in the files
    #[arg(long)]
    pub(crate) prune: bool,
    /// Resolve images to digests: always, changed or never (default: as pull_policy says; always
    /// for 'stack deploy')
    #[arg(long, value_name = "WHEN", value_parser = resolve)]
    pub(crate) resolve_image: Option<Resolve>,
    #[command(flatten)]
    pub(crate) registry: RegistryArgs,
    /// Stop old tasks first where old and new ones can't run at the same time
    #[arg(long)]
    pub(crate) allow_dip: bool,
}

/// The options of `minictl up` that choose which parts of the files are deployed.
#[derive(Clone, Copy, Default)]
pub(crate) struct Selection<'a> {
    /// The services by their names in the files; all if there are none.
    pub(crate) services: &'a [String],
    /// Whether the services that these depend on are left as they are.
    pub(crate) no_deps: bool,
    /// Which of the services with `build` are built.
    pub(crate) builds: Builds,
    /// Whether the folders are sent that were too large for `compose adopt`.
    pub(crate) sends_adopted: bool,
    /// Whether a single server mounts the folders of the project themselves.
    pub(crate) uses_folders: bool,
}

impl Selection<'_> {
    /// Takes the other services out of a stack and its `sources`, and lists them as untouched.
    fn narrow(self, spec: &mut StackSpec, sources: &mut compose::Project) -> Result<(), Failure> {
        if self.services.is_empty() {
            return Ok(());
        }
        let is_unknown = |name: &&String| {
            sources
                .services
                .iter()
                .all(|service| service.name != **name)
        };
        if let Some(name) = self.services.iter().find(is_unknown) {
            return Err(Failure::new(format!("no such service: {name}")));
        }

        let chosen = if self.no_deps {
            self.services.iter().cloned().collect()
        } else {
            sources.with_dependencies(self.services)
        };
        let is_chosen = |service: &compose::Service| match &service.spec.task.pre_start {
            Some(hook) => chosen.contains(model::short_name(&spec.name, &hook.service)),
            None => chosen.contains(&service.name),
        };
        let others = sources
            .services
            .extract_if(.., |service| !is_chosen(service));
        spec.untouched = others.map(|service| service.spec.name).collect();
        spec.services
            .retain(|service| !spec.untouched.contains(&service.name));
        Ok(())
    }
}

impl FileArgs {
    /// The request for the files. If the command line has no name for the stack, it is that of a
    /// Compose project.
    pub(super) fn request(&self, caller: &Caller) -> Result<Request, Failure> {
        let mut request = Request {
            stack: self.stack.clone().unwrap_or_default(),
            profiles: self.profiles.clone(),
            ..compose_files::request(&self.compose_files, &self.env_files, None, caller)?
        };
        compose_files::require(&request, "-c")?;
        // If this fails, loading fails too, and says where the mistake is.
        if let Ok(name) = compose::project_name(&request) {
            request.stack = name;
        }
        Ok(request)
    }
}

/// Returns the variables that the cluster holds for a stack. A host without a cluster has none.
///
/// A key that may not see them may neither deploy nor plan, so it goes on without them.
pub(crate) fn stored_variables(client: &Client, stack: &str) -> Result<Stored, Failure> {
    let request = GetVariablesRequest {
        stack: stack.to_owned(),
    };
    let error = match client.get_variables(request) {
        Ok(variables) => return Ok(stored(variables)),
        Err(error) => error,
    };

    if error.is(Code::PermissionDenied) {
        return Ok(Stored::default());
    }
    if error.is(Code::FailedPrecondition) && client.host_once()?.state() == State::Inactive {
        return Ok(Stored::default());
    }
    Err(error.into())
}

/// Converts the variables of a reply.
pub(crate) fn stored(variables: api::v1::Variables) -> Stored {
    Stored {
        values: variables.values.into_iter().collect(),
        unaccepted: variables.unaccepted.into_iter().collect(),
    }
}

/// Loads a stack from its files and prints warnings.
pub(crate) fn load(request: &Request) -> Result<compose::Loaded, Failure> {
    let loaded = compose::load(request).map_err(|error| Failure::of(&error))?;
    for warning in &loaded.warnings {
        warn(&warning.to_string());
    }
    Ok(loaded)
}

impl DeployArgs {
    /// Declares where a verb with these options runs, and which files they name.
    pub(super) fn reach(&self) -> Reach {
        let DeployArgs {
            files,
            options:
                DeployOptions {
                    prune: _,
                    resolve_image: _,
                    registry: _,
                    allow_dip: _,
                },
        } = self;
        let FileArgs {
            compose_files,
            env_files,
            profiles,
            stack,
        } = files;
        Reach::cluster()
            .forwarded_by_client()
            .with_logins()
            .naming([FileArgument::Project(ProjectFiles {
                purpose: ProjectUse::Deploy,
                files: compose_files.clone(),
                env_files: env_files.clone(),
                name: stack.clone(),
                profiles: profiles.clone(),
                ..ProjectFiles::default()
            })])
    }

    /// Loads the files that the command line names.
    pub(super) fn load(&self, invocation: &Invocation) -> Result<StackFiles, Failure> {
        let request = self.files.request(&invocation.caller)?;
        let stored = stored_variables(&invocation.client()?, &request.stack)?;
        let request = compose::with_stored(request, stored).map_err(|error| Failure::of(&error))?;

        let loaded = load(&request)?;
        Ok(StackFiles::new(loaded.stack, loaded.sources, &request))
    }

    /// Returns [the spec](DeployOptions::spec) of all services in these files.
    pub(super) fn spec(
        &self,
        files: &StackFiles,
        client: &Client,
        is_plan: bool,
        invocation: &Invocation,
    ) -> Result<StackSpec, Failure> {
        self.options
            .complete(files, Selection::default(), client, is_plan, invocation)
    }
}

impl DeployOptions {
    /// The complete spec for the managers. Images are built. They and the files of the project are
    /// pushed to the cluster, unless this is for a plan.
    pub(crate) fn spec(
        &self,
        request: &Request,
        selection: Selection<'_>,
        client: &Client,
        is_plan: bool,
        invocation: &Invocation,
    ) -> Result<StackSpec, Failure> {
        let loaded = load(request)?;
        let files = StackFiles::new(loaded.stack, loaded.sources, request);
        self.complete(&files, selection, client, is_plan, invocation)
    }

    /// Works like [`spec`](Self::spec), for files that are loaded already.
    pub(crate) fn complete(
        &self,
        files: &StackFiles,
        selection: Selection<'_>,
        client: &Client,
        is_plan: bool,
        invocation: &Invocation,
    ) -> Result<StackSpec, Failure> {
        let mut spec = files.stack.clone();
        let mut sources = files.sources.clone();
        let running = running(client, &spec.name)?;
        build_or_pull::decide(
            &mut spec,
            &mut sources,
            &running,
            selection.builds,
            invocation,
        )?;
        selection.narrow(&mut spec, &mut sources)?;
        super::host_objects::attach(&mut spec, client, invocation)?;
        if let Some(host) = invocation.this_host
            && self.resolve_image != Some(Resolve::Never)
        {
            let pulls_all = self.resolve_image == Some(Resolve::Always);
            host.send_own_images(&mut spec, &running, pulls_all, is_plan, invocation)?;
        }
        if self.resolve_image.is_none() {
            keep_versions(&mut spec, &sources, &running, invocation)?;
        }
        if selection.builds == Builds::Never {
            keep_built(&mut spec, &mut sources, &running)?;
        }
        let mut services = sources.services.iter();
        let has_builds = services.any(|service| service.host.build.is_some());
        let released = (has_builds && !is_plan && !running.is_empty()).then(|| spec.name.clone());
        while_preparing_release(client, released, || {
            self.provide_images(&mut spec, &sources, &running, is_plan, invocation)
        })?;
        spec.commit = invocation
            .caller
            .commit(&sources.directory)
            .unwrap_or_default();
        spec.prune = self.prune;
        spec.allow_dip = self.allow_dip;
        let sender = Sender {
            client,
            invocation,
            running: &running,
            is_plan,
            data: if selection.sends_adopted {
                DataFiles::All
            } else {
                DataFiles::Changed
            },
            uses_folders: selection.uses_folders,
        };
        sender.send(&mut spec, files)?;
        Ok(spec)
    }

    /// Builds or looks up the image of one service, and returns its exact name.
    #[cfg(target_os = "linux")]
    pub(crate) fn provide_image(
        &self,
        mut loaded: compose::Loaded,
        service: &str,
        builds: Builds,
        invocation: &Invocation,
    ) -> Result<String, Failure> {
        let selection = Selection {
            services: &[service.to_owned()],
            no_deps: true,
            ..Selection::default()
        };
        selection.narrow(&mut loaded.stack, &mut loaded.sources)?;
        build_or_pull::decide(
            &mut loaded.stack,
            &mut loaded.sources,
            &[],
            builds,
            invocation,
        )?;
        self.provide_images(&mut loaded.stack, &loaded.sources, &[], false, invocation)?;

        let mut services = loaded.stack.services.into_iter();
        let own = services.find(|spec| spec.task.pre_start.is_none());
        Ok(own.expect("it was selected").task.container.image)
    }

    /// Builds images, or finds out what their names mean now, and puts the results into the spec.
    pub(crate) fn provide_images(
        &self,
        spec: &mut StackSpec,
        sources: &compose::Project,
        running: &[ServiceSpec],
        is_plan: bool,
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        let mut services = sources.services.iter();
        if let Some(built) = services.find(|service| service.host.build.is_some()) {
            let host = invocation.this_host.ok_or_else(|| format!("service {}: this minictl builds only on a host with ssh://; use one, or set `image`", built.name))?;
            host.build(sources, spec, is_plan, invocation)?;
        }

        let services = spec.services.iter_mut();
        self.registry.prepare(
            services.filter(|service| service.task.image_lender().is_none()),
            running,
            self.resolve_image.unwrap_or(Resolve::Always),
            invocation,
        )?;
        model::pinning::lend_images(&mut spec.services);
        Ok(())
    }
}

/// Runs a `build`. If that takes long, the nodes begin the snapshot for the release of the `stack`
/// meanwhile.
fn while_preparing_release<T>(
    client: &Client,
    stack: Option<String>,
    build: impl FnOnce() -> T,
) -> T {
    let Some(stack) = stack else {
        return build();
    };
    let (building, built) = mpsc::channel::<()>();

    std::thread::scope(|scope| {
        scope.spawn(move || {
            if built.recv_timeout(CACHED_BUILD) == Err(RecvTimeoutError::Timeout) {
                // After a failure, the release copies the volumes itself.
                let _ = client.prepare_release(PrepareReleaseRequest { stack });
            }
        });

        let result = build();
        drop(building);
        result
    })
}

/// Keeps the images that run, except where `pull_policy` or a `compose pull` asks for the newest,
/// or where the project builds and pushes the image itself.
fn keep_versions(
    spec: &mut StackSpec,
    sources: &compose::Project,
    running: &[ServiceSpec],
    invocation: &Invocation,
) -> Result<(), Failure> {
    let pulled = match invocation.this_host.filter(|_| invocation.is_local()) {
        Some(host) => host.pulled_services(&spec.name, invocation)?,
        None => BTreeSet::new(),
    };
    let built = sources
        .services
        .iter()
        .filter(|service| service.host.is_built_elsewhere);
    let own_images: Vec<&String> = built
        .map(|service| &service.spec.task.container.image)
        .collect();

    for service in &mut spec.services {
        let container = &service.task.container;
        let is_asked =
            container.pull == "always" || pulled.contains(sources.short_name(&service.name));
        if is_asked {
            continue;
        }

        let is_own = |image: &str| own_images.iter().any(|own| *own == image);
        let mounts_own = container
            .mounts
            .iter()
            .any(|mount| mount.image().is_some_and(is_own));
        if !is_own(&container.image) {
            let written = container.image.clone();
            keep_version(service, running)?;
            if !invocation.is_local() {
                note_copy_in_cluster(&written, service);
            }
        }
        if !mounts_own {
            keep_mounted_versions(service, running)?;
        }
    }
    Ok(())
}

/// Says so if a name in the files stands for an image of the cluster. Somebody on another machine
/// may have built a new one, and expect that to be deployed.
fn note_copy_in_cluster(written: &str, service: &ServiceSpec) {
    let used = &service.task.container.image;
    if used.starts_with(CLUSTER_PREFIX) && !written.starts_with(CLUSTER_PREFIX) {
        print_stderr(&format!(
            "Using the cluster's image {used}; to deploy a new one, first run `minictl push --cluster {written}`\n"
        ));
    }
}

/// Gives the services that would be built the images that they run, and takes their `build` out.
fn keep_built(
    spec: &mut StackSpec,
    sources: &mut compose::Project,
    running: &[ServiceSpec],
) -> Result<(), Failure> {
    for source in &mut sources.services {
        if source.host.build.take().is_none() {
            continue;
        }
        let has_name = |service: &ServiceSpec| service.name == source.spec.name;
        let known = running.iter().find(|one| has_name(one)).ok_or_else(|| {
            format!(
                "service {} has no image yet; leave out --no-build",
                source.name
            )
        })?;
        for service in spec.services.iter_mut().filter(|one| has_name(one)) {
            keep_image(service, known);
        }
    }
    Ok(())
}

/// The services of a stack as they are; none of a new one.
fn running(client: &Client, stack: &str) -> Result<Vec<ServiceSpec>, Failure> {
    let request = GetStackRequest {
        stack: stack.to_owned(),
    };
    match client.get_stack(request) {
        Ok(view) => Ok(view
            .services
            .into_iter()
            .filter_map(|view| Some(view.service?.spec))
            .collect()),
        Err(error) if error.is(Code::NotFound) => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    }
}

/// Deploys a stack, or plans the deployment. It waits up to `limit` for the one before.
pub(super) fn deploy(
    client: &Client,
    spec: StackSpec,
    plan: bool,
    limit: Option<Duration>,
) -> Result<DeployStackReply, Failure> {
    let request = DeployStackRequest {
        spec: Some(spec),
        plan,
        adoption: None,
    };

    // The managers refuse it while visitors try the deployment before, or its migration runs.
    let began = Instant::now();
    let has_time = || limit.is_none_or(|limit| began.elapsed() < limit);
    let mut has_told = false;
    let reply = loop {
        match client.deploy_stack(request.clone()) {
            Err(error) if error.is(Code::Aborted) && has_time() => {
                if !std::mem::replace(&mut has_told, true) {
                    console::print_stderr(&format!("waiting: {error}\n"));
                }
                std::thread::sleep(RETRY_INTERVAL);
            }
            result => break result?,
        }
    };
    reply.warnings.iter().for_each(|warning| warn(warning));
    Ok(reply)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn files(paths: &[PathBuf], stack: Option<&str>) -> FileArgs {
        FileArgs {
            compose_files: paths.to_vec(),
            env_files: Vec::new(),
            profiles: Vec::new(),
            stack: stack.map(str::to_owned),
        }
    }

    #[test]
    fn a_stack_is_named_by_the_line_the_file_or_the_directory() {
        let directory = std::env::temp_dir().join(format!("minictl-stack-{}", std::process::id()));
        fs::create_dir_all(directory.join("Shop")).unwrap();
        let write = |name: &str, text: &str| {
            let path = directory.join("Shop").join(name);
            fs::write(&path, text).unwrap();
            path
        };
        let bare = write("bare.yml", "services: {web: {image: nginx}}\n");
        let named = write("named.yml", "name: blog\nservices: {web: {image: nginx}}\n");
        let wrong = write("wrong.yml", "name: '?'\nservices: {web: {image: nginx}}\n");
        let broken = write("broken.yml", "services: {web: {imaeg: nginx}}\n");
        let name = |path: &PathBuf, stack| {
            let request = files(std::slice::from_ref(path), stack).request(&Caller::default());
            load(&request.unwrap()).map(|loaded| loaded.stack.name)
        };
        assert_eq!(name(&bare, None).unwrap(), "shop");
        assert_eq!(name(&bare, Some("x")).unwrap(), "x");
        assert_eq!(name(&named, None).unwrap(), "blog");
        assert_eq!(name(&named, Some("x")).unwrap(), "x");
        let refused = [&wrong, &broken].map(|path| name(path, None).unwrap_err().into_message());
        assert!(
            refused[0].contains("not a valid stack name"),
            "{}",
            refused[0]
        );
        assert!(refused[1].contains("imaeg"), "{}", refused[1]);
        fs::remove_dir_all(&directory).unwrap();
    }
}
