//! `RUN`: runs a command in a container, and makes a layer of its changes.

mod emulation;
mod mounts;
mod ssh;

use std::os::fd::{AsFd, AsRawFd};
use std::path::{Path, PathBuf};
use std::time::Duration;

use dockerfile::{MountKind, Network, Run};
use engine::{AttachClient, RunSpec, Stdio};
use images::{Digest, Layer};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::socket::{MsgFlags, recv};
use spec::ContainerConfig;
use spec::network::NetworkAttach;

use crate::document::Document;
use crate::error::{Error, Result};
use crate::files::Tree;
use crate::progress::Running;
use crate::request::Request;
use crate::session::Session;
use crate::tenant::Tenant;
use mounts::Mounts;

/// The hostname of a step. It is the same in every build, because commands write it into files.
const HOSTNAME: &str = "build";
/// The build argument that sets another name.
pub(crate) const HOSTNAME_ARGUMENT: &str = "BUILDKIT_SANDBOX_HOSTNAME";
/// The engine mounts these in every step.
const MOUNT_POINTS: [&str; 5] = ["/dev", "/proc", "/sys", "/etc/hosts", "/etc/resolv.conf"];
/// The free bytes below which a command has probably failed because of the disk. Not every program
/// says so.
const FULL_BELOW: u64 = 1 << 20;
/// Milliseconds between two checks for cancellation.
const CHECK_INTERVAL: u8 = 100;

/// Refuses a command that needs more than the request allows or provides.
pub(crate) fn check_allowed(run: &Run, request: &Request) -> Result<()> {
    let refuse = |option: &str, entitlement: &str| {
        Err(Error::Invalid(format!(
            "{option} is not allowed; build with --allow {entitlement}, or give the `build` of a compose file `entitlements: [{entitlement}]`"
        )))
    };

    let on_host = request.network == Some(NetworkAttach::Host);
    if run.network == Network::Host && !request.allow_host_network && !on_host {
        return refuse("--network=host", "network.host");
    }
    if run.privileged && !request.allow_privileged {
        return refuse("--security=insecure", "security.insecure");
    }
    Ok(())
}

/// The checksums of the files that are mounted. Secrets and the content of cache directories don't
/// count.
pub(crate) fn checksums(
    session: &Session<'_>,
    run: &Run,
    step: &Running<'_>,
) -> Result<Vec<Digest>> {
    let mut checksums = Vec::new();
    for (mount, input) in run.mounts.iter().zip(&run.mount_inputs) {
        if let (MountKind::Bind { source } | MountKind::Cache { source, .. }, Some(input)) =
            (&mount.kind, input)
        {
            checksums.push(session.checksum(input, mounts::query(source), step)?);
        }
    }
    Ok(checksums)
}

pub(crate) fn run(
    session: &Session<'_>,
    below: &Document,
    run: &Run,
    step: &Running<'_>,
) -> Result<Layer> {
    emulation::check(&below.platform)?;
    let engine = session.engine;
    let workspace = engine.build_workspace()?;
    let mounts = Mounts::prepare(session, run, &workspace, step)?;
    let mut options = session.layer_options();
    options.exclude = session.read_layers(&below.layers, |tree| mount_points(tree, &mounts))?;

    let limits = session.request.tenant.as_deref().map(Tenant::limits);
    // The mutex guards no data, so it doesn't matter whether it is poisoned.
    let takes_turns = limits.is_some_and(|limits| limits.one_at_a_time);
    let _turn = takes_turns.then(|| session.turn.lock());
    step.check()?;

    let spec = container(session.request, run, &mounts);
    let secret_env = [&run.proxy_env[..], &mounts.env].concat();
    let id = workspace.create_container(spec, &secret_env, &below.layers)?;
    let attached = Stdio::Attached {
        rows: 0,
        columns: 0,
    };
    let streams = match engine.containers().start(&id, attached) {
        Ok(started) => started.attach,
        // The name of the container means nothing to people.
        Err(engine::Error::Start { message, .. }) => return Err(Error::Invalid(message)),
        Err(error) => return Err(error.into()),
    };
    let relayed = streams.map_or(Ok(()), |streams| relay(&streams, &mounts, step));
    if let Err(error) = relayed {
        // The command must end before its cache directories are unlocked.
        drop(workspace);
        return Err(error);
    }
    let exit = engine.containers().wait(&id)?;
    match exit.exit_code {
        0 => {}
        _ if exit.oom_killed => {
            return Err(match limits.and_then(|limits| limits.resources.memory) {
                Some(limit) => Error::MemoryLimit(limit),
                None => Error::OutOfMemory,
            });
        }
        code if session
            .store
            .free_space()
            .is_ok_and(|free| free < FULL_BELOW) =>
        {
            return Err(Error::Invalid(format!(
                "the command exited with code {code}, and no space is left in {}; make room there, for example with `minictl system prune`",
                engine.config().data_root.display()
            )));
        }
        code => return Err(Error::Command(code)),
    }
    drop(mounts);
    let store = session.store;
    let lease = &session.lease;
    let draft = store.draft_from_snapshot(&id, &below.layers, lease)?;
    Ok(draft.commit(&options, lease)?)
}

fn container(request: &Request, run: &Run, mounts: &Mounts) -> RunSpec {
    let network = match run.network {
        Network::Default => request.network.clone(),
        Network::None => Some(NetworkAttach::None),
        Network::Host => Some(NetworkAttach::Host),
    };
    let has_own_name = !matches!(network, Some(NetworkAttach::Container(_)));
    let limits = request.tenant.as_deref().map(Tenant::limits);
    RunSpec {
        container: ContainerConfig {
            resources: limits
                .map(|limits| limits.resources.clone())
                .unwrap_or_default(),
            command: run.arguments.clone(),
            env: run.env.clone(),
            user: Some(run.user.clone()).filter(|user| !user.is_empty()),
            workdir: Some(run.workdir.clone()),
            hostname: has_own_name.then(|| {
                request
                    .args
                    .get(HOSTNAME_ARGUMENT)
                    .map_or(HOSTNAME, String::as_str)
                    .to_owned()
            }),
            mounts: mounts.specs.clone(),
            privileged: run.privileged,
            extra_hosts: request.extra_hosts.clone(),
            shm_size: request.shm_size,
            ulimits: request.ulimits.clone(),
            discard_logs: true,
            ..ContainerConfig::default()
        },
        networks: network.into_iter().collect(),
        linger: Some(Duration::ZERO),
        ..RunSpec::default()
    }
}

/// Where the runtime creates mount points if they are missing. They must not become part of the
/// layer.
fn mount_points(image: &Tree, mounts: &Mounts) -> Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    // The engine replaces a link at one of these.
    for path in MOUNT_POINTS.map(Path::new) {
        let parent = image.resolve(path.parent().unwrap_or(path))?;
        paths.push(parent.join(path.file_name().unwrap_or_default()));
    }
    for mount in &mounts.specs {
        paths.push(image.resolve(&mount.target)?);
    }
    Ok(paths)
}

/// Reports the container's output, and serves its SSH agents, until it has ended.
fn relay(streams: &AttachClient, mounts: &Mounts, step: &Running<'_>) -> Result<()> {
    let failed = |errno| Error::io("read", "the output of the command")(errno);
    let mut packet = vec![0; 256 << 10];
    loop {
        step.check()?;
        let agents = mounts.agents.iter().map(AsFd::as_fd);
        let sockets = agents.chain([streams.as_fd()]);
        let mut sockets: Vec<_> = sockets
            .map(|fd| PollFd::new(fd, PollFlags::POLLIN))
            .collect();
        match poll(&mut sockets, CHECK_INTERVAL) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(errno) => return Err(failed(errno)),
        }
        mounts.agents.iter().for_each(ssh::Agent::accept);
        let socket = streams.as_fd().as_raw_fd();
        match recv(socket, &mut packet, MsgFlags::MSG_DONTWAIT) {
            Ok(0) | Err(Errno::ECONNRESET) => return Ok(()),
            // The first byte says what it is: see `AttachClient`.
            Ok(length) if matches!(packet[0], 1 | 2) => step.output(&packet[1..length]),
            Ok(_) | Err(Errno::EAGAIN | Errno::EINTR) => {}
            Err(errno) => return Err(failed(errno)),
        }
    }
}
