//! Deploys the commit of a stack, whose authors have only the rights of a deploy key.
//!
//! A [reader](super::reader) returns the stack, and the managers judge it with its builds. Only
//! then is anything looked up, built or sent. This process never opens a file of the commit.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io, thread};

use api::v1::CheckRightsRequest;
use builder::{StepLimits, Tenant};
use client::Client;
use engine::{ErrorKind, NetworkSpec};
use model::key::Resource;
use model::{BuildSpec, StackSpec};
use remote::Caller;
use remote::reader::Reader;
use spec::limit::{Cpus, PidsLimit};
use spec::resources::Resources;
use spec::size::ByteSize;

use crate::commands::compose::up_from_commit;
use crate::commands::follow::check::Job;
use crate::commands::stack::{build, files};
use crate::failure::{Failure, Outcome};
use crate::invocation::{Global, Invocation};
use crate::linux::host::Linux;

/// The most processes and threads of a build step.
const STEP_PROCESSES: u64 = 4096;

/// The least that a step can start with, whatever the quotas say.
const MIN_STEP_MEMORY: u64 = 8 << 20;
const MIN_STEP_NANO_CPUS: u64 = 10_000_000;

/// The most memory of this process, in bytes, and how often that is checked.
const OWN_MEMORY: u64 = 1 << 30;
const OWN_MEMORY_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn deploy(job: &Job, global: Global) -> Outcome {
    let half_of_host = follow::sandbox::host_memory().map_err(io::Error::other)? / 2;
    limit_own_memory(OWN_MEMORY.min(half_of_host))?;

    let (mut process, mut reader) = ReaderProcess::start(job)?;
    let run_sops = |arguments: &[&str], content: &[u8]| {
        follow::sandbox::run_sops(arguments, content, job.key_file.as_deref())
    };
    let stack = match reader.load(&run_sops) {
        Err(remote::Error::Io(error)) => {
            drop(reader);
            return Err(process.explain(error));
        }
        loaded => loaded?,
    };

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
    invocation.caller = reader.into_caller(job.commit.clone(), Arc::new(authors));

    let up = || up_from_commit(&stack, &invocation);
    if has_builds {
        with_network(
            &remote::build::network_of_tenant(&job.name),
            &invocation,
            up,
        )
    } else {
        up()
    }
}

/// The process of a reader, which is killed when this is dropped.
struct ReaderProcess(Child);

impl ReaderProcess {
    fn start(job: &Job) -> io::Result<(ReaderProcess, Reader)> {
        let (ours, theirs) = UnixStream::pair()?;
        let child = Command::new(std::env::current_exe()?)
            .args(["internal", "read-commit"])
            .env_clear()
            // Compose files often mount `${PWD}/x`. With this, it is a file of the commit.
            .env("PWD", ".")
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            .spawn()?;
        Ok((ReaderProcess(child), Reader::new(ours, job)?))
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

/// Runs `up` while this host has a network with this name. A killed `up` leaves it to the next one.
fn with_network(name: &str, invocation: &Invocation, up: impl FnOnce() -> Outcome) -> Outcome {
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

    let outcome = up();
    if let Err(error) = engine.networks().remove(name) {
        console::warn(&sys::error::chain(&error));
    }
    outcome
}
