//! Starting a container. If a step fails, the same function cleans up as after its exit.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use spec::mount::MountSource;
use spec::security::SecurityOption;
use sys::files::Durable;

use crate::base::Base;
use crate::container::attach::AttachClient;
use crate::container::lifecycle::launch::Launch;
use crate::container::lifecycle::operation::Operation;
use crate::container::lifecycle::{launch, remove, stop};
use crate::container::log_forwarding;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::host;
use crate::isolation::{apparmor, cdi, devices, namespaces, userns};
use crate::networking::attachment::ContainerNetwork;
use crate::networking::etc_files::Resolver;
use crate::networking::{self, etc_files, links};
use crate::oci::{self, Namespaces, RootSource};
use crate::record::lifecycle::stored::{self, StoredState};
use crate::record::lifecycle::{DesiredState, Input, Lifecycle, StartedBy};
use crate::record::request::{RunSpec, Stdio};
use crate::record::{Container, MountKind, Record, exit_file, health, orphan, records, restart};
use crate::rootfs::{self, mount_points};
use crate::run;
use crate::state::json;
use crate::state::lock::Lock;
use crate::volume::mounted::PreparedVolumes;
use crate::volume::{crash, mounted, writers};

/// A started container.
#[derive(Debug)]
pub struct Started {
    /// The container, running or ended already.
    pub container: Container,
    /// Its streams when it was started attached.
    pub attach: Option<AttachClient>,
    /// Warnings, one sentence each.
    pub warnings: Vec<String>,
}

/// Is called with the addresses of a container before its process starts. An error ends the start.
pub(crate) type OnConnected<'a> = &'a dyn Fn(&[IpAddr]) -> Result<()>;

/// Starts a container; one that runs already stays as it is. If a stop has begun, that is
/// finished first.
pub(crate) fn start(
    base: &Base,
    name: &str,
    stdio: Stdio,
    on_connected: OnConnected<'_>,
) -> Result<Started> {
    let layout = &base.layout;
    let found = records::find(layout, name)?;
    let _operation = turn_stop_into_restart(base, &found)?;
    let volumes = mounted::mount_all(base, &found);
    let id = found.id;
    let Some(lock) = Lock::wait(&layout.container(&id))? else {
        return Err(Error::container(name));
    };
    let record = records::read(layout, &id)?.ok_or_else(|| Error::container(name))?;
    stop::wait_while_starting(base, &record)?;
    let mut state = remove::open_state(base, &record)?;
    if state.get().is_being_removed() {
        return Err(Error::container(name));
    }

    if state.get().run().is_some() {
        orphan::refuse(layout, &record, "start")?;
        state.apply(Input::KeepRunning)?;
        drop((lock, volumes));
        let attach = match stdio {
            Stdio::Detached => None,
            Stdio::Attached { .. } => Some(AttachClient::connect(&layout.attach_socket(&id))?),
        };
        return started(base, record, attach, Vec::new());
    }

    let (attach, warnings) = start_locked(
        base,
        &mut state,
        StartedBy::Person,
        stdio,
        volumes,
        on_connected,
    )?;
    drop(lock);
    started(base, record, attach, warnings)
}

fn turn_stop_into_restart<'a>(base: &'a Base, record: &Record) -> Result<Option<Operation<'a>>> {
    let layout = &base.layout;
    if stored::read(layout, &record.id)?.stop().is_none() {
        return Ok(None);
    }

    let operation = Operation::begin(base, &record.id)?;
    if let Some(_lock) = Lock::wait(&layout.container(&record.id))? {
        StoredState::open(layout, record)?.apply(Input::KeepRunning)?;
    }
    let is_restart = stored::read(layout, &record.id)?.wanted == DesiredState::Restarted;
    stop::finish(base, record)?;
    if is_restart {
        refuse_if_overruled(&stored::read(layout, &record.id)?, record)?;
    }
    Ok(Some(operation))
}

/// Takes the second half of a restart, unless another process has done so.
pub(crate) fn after_restart(base: &Base, record: &Record, by: StartedBy) -> Result<()> {
    let mut exists = false;
    start_if(base, &record.id, by, |state| {
        exists = true;
        refuse_if_overruled(state.get(), record)?;
        Ok(state.get().is_restarting())
    })?;
    if !exists {
        return Err(Error::container(&record.name));
    }
    events::record(base, Event::container("restart", record));
    Ok(())
}

fn refuse_if_overruled(state: &Lifecycle, record: &Record) -> Result<()> {
    match state.wanted {
        DesiredState::Stopped(_) | DesiredState::Removed { .. } => Err(Error::State {
            operation: "start",
            object: format!("container {}", record.name),
            why: "a later command has stopped it".to_owned(),
        }),
        DesiredState::Nothing | DesiredState::Running | DesiredState::Restarted => Ok(()),
    }
}

/// Starts a container after a boot. If that fails, its restart policy tries again.
pub(crate) fn at_boot(base: &Base, id: &str) -> Result<()> {
    start_if(base, id, StartedBy::Host, |state| {
        Ok(state.get().starts_at_boot(state.record.spec.restart))
    })
}

/// Waits for the pending restart of a container, if there is one, and carries it out.
pub(crate) fn when_due(base: &Base, id: &str) -> Result<()> {
    let layout = &base.layout;
    let Some(pending) = restart::Pending::open(&layout.pending_restart(id))? else {
        return Ok(());
    };
    if let Some(backoff) = stored::read(layout, id)?.backoff {
        pending.sleep(backoff.remaining(Timestamp::now()))?;
    }
    if !pending.is_current() {
        return Ok(());
    }

    start_if(base, id, StartedBy::Policy, |state| {
        if !state.get().awaits_backoff() {
            // A process that was killed may have left the mark.
            restart::cancel(layout, id)?;
        }
        Ok(pending.is_current())
    })
}

/// Starts a container if `is_wanted`, which is called under its lock.
fn start_if(
    base: &Base,
    id: &str,
    by: StartedBy,
    is_wanted: impl FnOnce(&StoredState<'_>) -> Result<bool>,
) -> Result<()> {
    let layout = &base.layout;
    let Ok(Some(found)) = records::read(layout, id) else {
        return restart::cancel(layout, id);
    };
    let volumes = mounted::mount_all(base, &found);
    let (Some(_lock), Some(record)) = (
        Lock::wait(&layout.container(id))?,
        records::read(layout, id)?,
    ) else {
        return Ok(());
    };

    let mut state = remove::open_state(base, &record)?;
    let mut result = Ok(());
    if is_wanted(&state)? {
        result =
            start_locked(base, &mut state, by, Stdio::Detached, volumes, &|_| Ok(())).map(drop);
    }
    restart::attend(base, id)?;
    result
}

/// Starts a container that doesn't run. The caller holds its lock.
fn start_locked(
    base: &Base,
    state: &mut StoredState<'_>,
    by: StartedBy,
    stdio: Stdio,
    volumes: Result<PreparedVolumes>,
    on_connected: OnConnected<'_>,
) -> Result<(Option<AttachClient>, Vec<String>)> {
    let record = state.record;
    // The end of the last run may still be tidied up, or its tidying was killed.
    let started = remove::end_run(base, state)
        .and(volumes)
        .and_then(|volumes| run_once(base, state, by, stdio, volumes, on_connected));
    match &started {
        Ok((client, _)) => {
            if client.is_some() {
                events::record(base, Event::container("attach", record));
            }
            events::record_mounts(base, "mount", record);
            events::record(base, Event::container("start", record));
        }
        Err(error) => give_up(base, state, by, error)?,
    }
    started
}

/// More than a start writes: the bundle's configuration and some small files.
const RESERVED_SIZE: usize = 256 * 1024;

/// Takes the room on the disk that a start needs, for as long as the file is open. It has no name,
/// so that nothing is left of it.
pub(crate) fn reserve_space(base: &Base, record: &Record) -> Result<File> {
    let path = base.layout.file(&record.id, "room");
    let held = File::create(&path).and_then(|mut file| {
        fs::remove_file(&path)?;
        file.write_all(&vec![0; RESERVED_SIZE])?;
        Ok(file)
    });
    held.map_err(Error::io(
        "reserve disk space to restart container",
        &record.name,
    ))
}

fn started(
    base: &Base,
    record: Record,
    attach: Option<AttachClient>,
    warnings: Vec<String>,
) -> Result<Started> {
    let endpoints = base.networks.endpoints_of(&record.id)?;
    let container = records::container(&base.layout, &base.runtime, record, &endpoints)?;
    Ok(Started {
        container,
        attach,
        warnings,
    })
}

/// Records why a start has failed, and cleans up. Removes a container with `--rm`.
fn give_up(base: &Base, state: &mut StoredState<'_>, by: StartedBy, error: &Error) -> Result<()> {
    state.apply(Input::StartFailed {
        by,
        exit_code: error.exit_code(),
        error: sys::error::chain(error),
    })?;
    let cleaned = remove::clean_up(base, state);
    cleaned.and_then(|()| Ok(base.networks.sweep()?))
}

fn run_once(
    base: &Base,
    state: &mut StoredState<'_>,
    by: StartedBy,
    stdio: Stdio,
    mut volumes: PreparedVolumes,
    on_connected: OnConnected<'_>,
) -> Result<(Option<AttachClient>, Vec<String>)> {
    let layout = &base.layout;
    let record = state.record;
    let id = &record.id;
    let admission = writers::admit(base, record)?;
    // If this process is killed from here on, `heal` cleans up: the directory exists, and its locks
    // are free.
    fs::create_dir_all(layout.run_container(id))
        .map_err(Error::io("make", layout.run_container(id)))?;
    admission.note_lease(base, record)?;
    let path = layout.monitor_lock(id);
    let lock = File::create(&path).map_err(Error::io("make", &path))?;
    lock.lock().map_err(Error::io("lock", &path))?;
    exit_file::remove(layout, id)?;
    // Other writers of its volumes see it from here on.
    drop(admission.guard);
    state.apply(Input::Launching(by))?;
    // A shutdown sets its mark before it reads the states, so it misses no task.
    if record.spec.of_cluster && json::exists(&layout.shutdown_mark())? {
        return Err(Error::Environment("the host is shutting down".to_owned()));
    }

    let emptied = check_sources(record)?;
    let record = &links::apply(base, record)?;
    let mut inherited = std::mem::take(&mut volumes.descriptors);
    let (mut network, namespaces) = namespaces::set_up(base, record, &mut inherited)?;
    on_connected(&network.addresses)?;
    let files = write_files(base, record, &network)?;
    write_spec(
        base,
        record,
        stdio,
        &network.hostname,
        &namespaces,
        &files,
        &volumes,
    )?;
    let probed = write_health_check(base, record, &mut network.warnings)?;
    if let Some(cgroup) = record.shared_cgroup()
        && let Err(error) = host::memory::keep_for_host(&cgroup)
    {
        network.warnings.push(error.to_string());
    }
    log_forwarding::start(base, record)?;
    let attach = launch::launch(Launch {
        base,
        record,
        stdio,
        probed,
        linger_file: network.linger_file,
        lease_file: admission.lease_file,
        lock: lock.into(),
        inherited,
    })?;
    drop(volumes.locks);
    remove::note_process(base, state)?;
    let limits = &record.spec.container.resources;
    let ignored = run::ignored_limit(&base.runtime, &record.id, limits);
    network.warnings.extend(ignored);
    network.warnings.extend(emptied);
    Ok((attach, network.warnings))
}

/// Creates missing directories again if the mount allows that, and returns a warning for each.
pub(crate) fn check_sources(record: &Record) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    for mount in &record.mounts {
        if let MountKind::Bind { source, .. } = &mount.kind {
            let create = record.spec.container.mounts.iter().any(|requested| {
                requested.target == mount.target
                    && matches!(requested.source, MountSource::Bind { create: true, .. })
            });
            if create && !source.exists() {
                warnings.push(format!(
                    "{} has disappeared since the container was created, so {} is empty now",
                    source.display(),
                    mount.target.display()
                ));
            }
            host::ensure_bind_source(source, create)?;
        }
    }
    Ok(warnings)
}

/// Writes hosts, hostname and resolv.conf; returns the directory in which they are.
fn write_files(base: &Base, record: &Record, network: &ContainerNetwork) -> Result<PathBuf> {
    let layout = &base.layout;
    if let Some(owner) = &network.files_of {
        return Ok(layout.container(owner));
    }
    let spec = &record.spec;
    let hosts = if network.on_host {
        let extra = etc_files::extra_hosts(&spec.container.extra_hosts, Some(Ipv4Addr::LOCALHOST))?;
        fs::read_to_string("/etc/hosts").unwrap_or_default() + &extra
    } else {
        etc_files::hosts(
            &spec.container.extra_hosts,
            network.gateway,
            &network.addresses,
            &network.hostname,
            spec.container.domainname.as_deref(),
        )?
    };
    let resolv_conf = resolv_conf(spec, network.on_host, network.resolver);
    let hostname = format!("{}\n", network.hostname);
    write_file(base, record, "hosts", &hosts)?;
    write_file(base, record, "hostname", &hostname)?;
    write_resolv_conf(base, record, &resolv_conf)?;
    Ok(layout.container(&record.id))
}

/// Written in place, because the file may be mounted in this container and in those that share its
/// network.
pub(crate) fn write_file(base: &Base, record: &Record, name: &str, text: &str) -> Result<()> {
    let path = base.layout.file(&record.id, name);
    write_in_place(&path, text)
        .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o644)))
        .map_err(Error::io("write", &path))
}

/// The most blank lines that take the place of text that was longer.
const MAX_BLANK_LINES: usize = 64 << 10;

/// Writes the text with one system call, so that the file is never empty, even if this process is
/// killed. The rest of a longer text becomes blank lines, which are then truncated.
fn write_in_place(path: &Path, text: &str) -> io::Result<()> {
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    let length = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    let blank = length.saturating_sub(text.len()).min(MAX_BLANK_LINES);
    file.write_all((text.to_owned() + &"\n".repeat(blank)).as_bytes())?;
    file.set_len(text.len() as u64)
}

/// Writes a container's resolv.conf, and keeps a copy to detect later changes by the container.
pub(crate) fn write_resolv_conf(base: &Base, record: &Record, text: &str) -> Result<()> {
    write_file(base, record, "resolv.conf", text)?;
    let given = base.layout.given_resolv_conf(&record.id);
    fs::write(&given, text).map_err(Error::io("write", &given))
}

/// The text of resolv.conf(5); `resolver` is that of a user-made network.
pub(crate) fn resolv_conf(spec: &RunSpec, on_host: bool, resolver: Option<Ipv4Addr>) -> String {
    let host = if on_host {
        fs::read_to_string("/etc/resolv.conf").unwrap_or_default()
    } else {
        networking::host_resolv_conf()
    };
    etc_files::resolv_conf(&Resolver {
        host: &host,
        on_host_network: on_host,
        network: resolver,
        dns: &spec.container.dns,
        search: &spec.container.dns_search,
        options: &spec.container.dns_options,
    })
}

fn write_spec(
    base: &Base,
    record: &Record,
    stdio: Stdio,
    hostname: &str,
    namespaces: &Namespaces,
    files: &Path,
    volumes: &PreparedVolumes,
) -> Result<()> {
    let request = &record.spec;
    let snapshot = rootfs::snapshot(base, record, "start")?;
    let root = rootfs::open(&snapshot)?;
    let identity = rootfs::identity(&root, &record.process.user, &request.container.group_add)?;
    userns::check_identity(record, &identity)?;
    mount_points::clear(&snapshot, &root, request.build_step)?;
    drop(root);
    let edits = cdi::edits(&request.container.devices)?;
    let mut devices = if request.container.privileged {
        devices::all()
    } else {
        Vec::new()
    };
    for own in [
        devices::requested(&request.container.devices)?,
        edits.devices()?,
    ] {
        devices.retain(|device| own.iter().all(|own| own.path != device.path));
        devices.extend(own);
    }
    let seccomp_file = seccomp_filter(&request.container.security_opt)?;
    let mut config = oci::generate(&oci::Input {
        record,
        identity: &identity,
        root: RootSource {
            lower: &snapshot.lower,
            upper: &snapshot.upper,
            work: &snapshot.work,
        },
        files,
        volumes: &base.layout.volumes(),
        mounted: &volumes.sources,
        subpaths: &volumes.subpaths,
        hostname,
        namespaces,
        host: base.host()?,
        devices: &devices,
        block_devices: &devices::block_devices(&request.container.resources)?,
        minirun: &base.config.minirun,
        seccomp_file: seccomp_file.as_ref(),
        apparmor_profile: apparmor::profile(&base.layout, request)?,
        console: match stdio {
            Stdio::Attached { rows, columns } if rows > 0 && columns > 0 => Some((rows, columns)),
            _ => (request.docker.as_ref())
                .map(|options| options.console_size)
                .filter(|(rows, columns)| *rows > 0 && *columns > 0),
        },
    })?;
    edits.apply(&mut config)?;
    let path = base.layout.file(&record.id, "config.json");
    let Some(secrets) = &request.secret_env else {
        return json::write(&path, &config, Durable::No);
    };
    let variables: Vec<String> = json::read(secrets)?
        .ok_or_else(|| Error::io("read", secrets)(io::ErrorKind::NotFound.into()))?;
    if let Some(process) = config.process_mut() {
        let env = process.env_mut().get_or_insert_default();
        for variable in variables {
            spec::environment::set(env, variable);
        }
    }
    let in_memory = secrets.with_file_name("config.json");
    json::write(&in_memory, &config, Durable::No)?;
    symlink(&in_memory, &path).map_err(Error::io("create", &path))
}

/// Writes the health check for the monitor. Returns whether there is one.
fn write_health_check(base: &Base, record: &Record, warnings: &mut Vec<String>) -> Result<bool> {
    let Some(requested) = &record.health else {
        return Ok(false);
    };
    if let Some(mut check) = health::runtime_check(requested) {
        crash::allow_recovery(base, record, &mut check)?;
        json::write(&base.layout.health_check(&record.id), &check, Durable::No)?;
        return Ok(true);
    }
    if !requested.is_disabled() {
        warnings.push(
            "the container has no health check: neither --health-cmd nor its image sets one"
                .to_owned(),
        );
    }
    Ok(false)
}

fn seccomp_filter(options: &[SecurityOption]) -> Result<Option<oci_spec::runtime::LinuxSeccomp>> {
    use SecurityOption::{SeccompFile, SeccompFilter};
    let mut options = options.iter();
    let file = match options.rfind(|option| matches!(option, SeccompFile(_) | SeccompFilter(_))) {
        Some(SeccompFile(file)) => file,
        Some(SeccompFilter(text)) => {
            let invalid = |error| Error::Invalid(format!("invalid seccomp filter: {error}"));
            return serde_json::from_str(text).map_err(invalid);
        }
        _ => return Ok(None),
    };
    match json::read(file)? {
        Some(filter) => Ok(Some(filter)),
        None => Err(Error::NotFound {
            what: "seccomp file",
            name: file.display().to_string(),
        }),
    }
}
