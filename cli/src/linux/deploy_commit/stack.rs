//! Deploys the commit of a stack, whose authors have only the rights of a deploy key.
//!
//! A [reader](super::reader) returns the stack, and the managers judge it with its builds. Only
//! then is anything looked up, built or sent. This process never opens a file of the commit.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io, thread};

use api::v1::CheckRightsRequest;
use builder::{StepLimits, Tenant};
use client::Client;
use engine::{ErrorKind, NetworkSpec};
use model::following::PREVIEW_HOST_VARIABLE;
use model::http::Site;
use model::key::Resource;
use model::{BuildSpec, DataWarnings, StackSpec, StartMode};
use orchestrator::following::previews;
use orchestrator::stack::StackError;
use remote::reader::Reader;
use remote::{Caller, StackFiles};
use spec::limit::{Cpus, PidsLimit};
use spec::resources::Resources;
use spec::size::ByteSize;

use crate::commands::follow::job::{Channel, Job, Step};
use crate::commands::stack::build_or_pull::Builds;
use crate::commands::stack::source::{DeployOptions, Selection};
use crate::commands::stack::up::{WaitArgs, deploy_and_wait, deploy_quietly};
use crate::commands::stack::{build, files};
use crate::failure::{Failure, Outcome};
use crate::invocation::{Global, Invocation};
use crate::linux::host::Linux;
use crate::registry::RegistryArgs;

/// The most processes and threads of a build step.
const STEP_PROCESSES: u64 = 4096;

/// The least that a step can start with, whatever the quotas say.
const MIN_STEP_MEMORY: u64 = 8 << 20;
const MIN_STEP_NANO_CPUS: u64 = 10_000_000;

/// The most memory of this process, in bytes, and how often that is checked.
const OWN_MEMORY: u64 = 1 << 30;
const OWN_MEMORY_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn deploy(job: &Job, channel: &mut Channel, global: Global) -> Outcome {
    let half_of_host = follow::sandbox::host_memory().map_err(io::Error::other)? / 2;
    limit_own_memory(OWN_MEMORY.min(half_of_host))?;

    let (mut process, mut reader) = ReaderProcess::start(job)?;
    let run_sops = |arguments: &[&str], content: &[u8]| {
        if job.preview_of.is_some() && job.key_file.is_none() {
            return Err(io::Error::other(
                "a preview has no key; give previews their own variables with `minictl env`, or type `minictl follow add` again with --decrypt",
            ));
        }
        follow::sandbox::run_sops(arguments, content, job.key_file.as_deref())
    };
    let mut stack = match reader.load(&run_sops) {
        Err(remote::Error::Io(error)) => {
            drop(reader);
            return Err(process.explain(error));
        }
        loaded => loaded?,
    };

    if job.preview_of.is_some() {
        let host = job.of_commit.get(PREVIEW_HOST_VARIABLE);
        previews::isolate(&mut stack.stack, host.map(String::as_str))
            .map_err(|error| Failure::of(&error))?;
    }

    // Options take precedence, so the key is the only way to reach a cluster.
    let target = client::Target::find(None, None)?;
    let mut invocation = Invocation::new(global, target, Some(&Linux), Caller::default());
    let client = invocation.client()?;
    let builds = build::describe(&stack.sources, &stack.stack)?;
    let has_builds = !builds.is_empty();
    client.check_rights(CheckRightsRequest {
        spec: Some(files::without_contents(&stack)?),
        builds,
    })?;

    let authors = Authors {
        stack: job.name.clone(),
        limits: step_limits(&job.quotas, half_of_host),
        client: Mutex::new(client),
    };
    let logins = job.logins.iter().filter_map(|(registry, login)| {
        Some((
            registry.clone(),
            registries::config_file::decode_auth(login)?,
        ))
    });
    invocation.caller = reader.into_caller(job.commit.clone(), Arc::new(authors), logins.collect());

    let spec = if has_builds {
        let network = remote::build::network_of_tenant(&job.name);
        with_network(&network, &invocation, || {
            build_and_send(&stack, &invocation)
        })?
    } else {
        build_and_send(&stack, &invocation)?
    };
    release(spec, job, channel, &invocation)
}

/// Provides the images and the files of a commit, and returns the stack that refers to them.
fn build_and_send(files: &StackFiles, invocation: &Invocation) -> Result<StackSpec, Failure> {
    let options = DeployOptions {
        // What the commit no longer has is removed.
        prune: true,
        resolve_image: None,
        registry: RegistryArgs {
            with_registry_auth: true,
        },
        allow_dip: false,
    };
    let selection = Selection {
        builds: Builds::Always,
        ..Selection::default()
    };
    let spec = options.complete(files, selection, &invocation.client()?, false, invocation);
    spec.map_err(|failure| {
        // The logins of this host are not the application's.
        if failure.message().contains("minictl login") && !failure.message().contains("--login") {
            failure.with_advice("then type `minictl follow add` again, and add `--login REGISTRY`")
        } else {
            failure
        }
    })
}

/// Fails if a service loses a mount at a path for which its image declares a volume, as databases
/// do. An empty one would take its place. The managers judge all other cases, but can't see images.
fn refuse_dropped_volumes(
    spec: &StackSpec,
    client: &Client,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let engine = invocation.engine_for_upload()?;
    let running = client.find_stack(&spec.name)?.unwrap_or_default().services;

    for old in running
        .into_iter()
        .filter_map(|view| Some(view.service?.spec))
    {
        let Some(new) = spec.services.iter().find(|new| new.name == old.name) else {
            continue;
        };
        // If only other nodes have the image, it may declare any path.
        let image = engine.images().get(&old.task.container.image).ok();
        let declared = image.map(|image| {
            let config = image.config.config().as_ref();
            config
                .and_then(|config| config.volumes().clone())
                .unwrap_or_default()
        });

        for mount in &old.task.container.mounts {
            let is_there = |path: &String| Path::new(path) == Path::new(&mount.target);
            if !mount.read_only
                && let Some(source) = mount.local_source()
                && !new
                    .task
                    .container
                    .mounts
                    .iter()
                    .any(|new| is_there(&new.target))
                && declared
                    .as_ref()
                    .is_none_or(|paths| paths.iter().any(is_there))
            {
                let warning = format!(
                    "service `{}` would start with nothing at {}, where it has {source}; to keep the data, mount it there again",
                    old.name, mount.target
                );
                return Err(Failure::of(&StackError::Unwatched {
                    stack: spec.name.clone(),
                    warnings: vec![warning],
                }));
            }
        }
    }
    Ok(())
}

/// Does the rest of what `up --detach --wait` does.
fn release(
    mut spec: StackSpec,
    job: &Job,
    channel: &mut Channel,
    invocation: &Invocation,
) -> Outcome {
    let client = invocation.client()?;
    let sites: Vec<Site> = spec.services.iter().flat_map(Site::served).collect();
    channel.ask(&Step::Built {
        inputs: invocation.caller.inputs_of_commit()?,
        addresses: sites.iter().filter_map(Site::url).collect(),
        hosts: sites
            .iter()
            .flat_map(|site| site.rules.names())
            .cloned()
            .collect(),
    })?;

    if !job.ignores_warnings {
        refuse_dropped_volumes(&spec, &client, invocation)?;
    }

    spec.set_data_warnings(if job.ignores_warnings {
        DataWarnings::Ignored
    } else {
        DataWarnings::Refused
    });
    if job.copies_data {
        spec.set_start(StartMode::Nothing);
        match deploy_quietly(&client, spec.clone())? {
            0 => channel.ask(&Step::CopyData)?,
            code => return Ok(code),
        }
    }

    // Nobody has asked for a stopped service that the commit doesn't change.
    spec.set_start(if job.preview_of.is_some() {
        StartMode::Listed
    } else {
        StartMode::Changed
    });
    let waiting = WaitArgs {
        detach: false,
        wait_timeout: None,
        quiet: false,
    };
    deploy_and_wait(&client, spec, waiting, invocation)
}

/// The process of a reader, which is killed when this is dropped.
struct ReaderProcess(Child);

impl ReaderProcess {
    fn start(job: &Job) -> io::Result<(ReaderProcess, Reader)> {
        let (ours, theirs) = UnixStream::pair()?;
        let child = Command::new(std::env::current_exe()?)
            .args(["internal", "read-commit"])
            .env_clear()
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            .spawn()?;

        // The reader opens whatever a commit names, so it gets no logins.
        let job = Job {
            logins: BTreeMap::new(),
            ..job.clone()
        };
        Ok((ReaderProcess(child), Reader::new(ours, &job)?))
    }

    /// Returns why the reader has sent no stack, given the `error` of its connection.
    fn explain(&mut self, error: io::Error) -> Failure {
        // Without its connection, a reader that has sent nonsense ends too.
        match self.0.wait() {
            // It has printed its error.
            Ok(status) if status.code() == Some(1) => Failure::silent(1),
            Ok(status) if status.signal() == Some(libc::SIGABRT) => Failure::new(format!(
                "loading the compose files needs more than {} of memory; make them and the files that they name smaller",
                ByteSize(follow::sandbox::MEMORY)
            )),
            _ => Failure::new(format!("read the compose files: {error}")),
        }
    }
}

impl Drop for ReaderProcess {
    fn drop(&mut self) {
        // These only fail if it has ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The authors of a commit, for the builder.
struct Authors {
    stack: String,
    limits: StepLimits,
    /// It has their deploy key.
    client: Mutex<Client>,
}

impl Tenant for Authors {
    fn name(&self) -> &str {
        &self.stack
    }

    fn limits(&self) -> &StepLimits {
        &self.limits
    }

    fn check_image(&self, name: &str) -> io::Result<()> {
        let request = CheckRightsRequest {
            spec: Some(StackSpec {
                name: self.stack.clone(),
                ..StackSpec::default()
            }),
            builds: vec![BuildSpec {
                service: self.stack.clone(),
                base_images: vec![name.to_owned()],
                ..BuildSpec::default()
            }],
        };
        let client = self.client.lock().unwrap_or_else(PoisonError::into_inner);
        client
            .check_rights(request)
            .map(drop)
            .map_err(io::Error::other)
    }
}

impl fmt::Debug for Authors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authors").finish_non_exhaustive()
    }
}

/// Returns the limits for the build steps of a key with these quotas. They never get more than
/// `most_memory` bytes, because the leader needs the rest.
fn step_limits(quotas: &BTreeMap<String, u64>, most_memory: u64) -> StepLimits {
    let memory = quotas.get(Resource::Memory.name()).copied();
    let nano_cpus = quotas.get(Resource::Cpus.name()).copied();
    let processors = thread::available_parallelism().map_or(1, usize::from) as u64;

    let bytes = memory
        .unwrap_or(u64::MAX)
        .min(most_memory)
        .max(MIN_STEP_MEMORY);
    let resources = Resources {
        memory: Some(ByteSize(bytes)),
        cpus: nano_cpus
            .map(|quota| Cpus(quota.clamp(MIN_STEP_NANO_CPUS, processors * 1_000_000_000))),
        pids_limit: Some(PidsLimit(Some(STEP_PROCESSES))),
        ..Resources::default()
    };
    StepLimits {
        resources,
        one_at_a_time: memory.is_some() || nano_cpus.is_some(),
    }
}

/// Ends this process when it has more than `limit` bytes of memory, as the variables or the stages
/// of a Dockerfile can make it. A resource limit would pass to the containers that it starts.
fn limit_own_memory(limit: u64) -> io::Result<()> {
    // If the memory can't be measured here, there would be no limit.
    follow::sandbox::own_memory().map_err(io::Error::other)?;

    thread::spawn(move || {
        while !follow::sandbox::own_memory().is_ok_and(|bytes| bytes > limit) {
            thread::sleep(OWN_MEMORY_INTERVAL);
        }
        console::print_error(&format!(
            "preparing this commit needs more than {} of memory; make its Dockerfiles simpler, or deploy with a key from CI",
            spec::units::decimal(limit)
        ));
        std::process::exit(1);
    });
    Ok(())
}

/// Runs a `build` while this host has a network with this name. One that is killed leaves the
/// network to the next.
fn with_network<T>(
    name: &str,
    invocation: &Invocation,
    build: impl FnOnce() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let engine = invocation.engine_for_upload()?;
    match engine.networks().get(name) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            engine.networks().create(&NetworkSpec {
                name: name.to_owned(),
                ..NetworkSpec::default()
            })?
        }
        found => found?,
    };

    let outcome = build();
    if let Err(error) = engine.networks().remove(name) {
        console::warn(&sys::error::chain(&error));
    }
    outcome
}
