//! Starting a container. If a step fails, the same function cleans up as after its exit.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use spec::mount::MountSource;
use spec::security::SecurityOption;
use sys::files::Durable;

use crate::base::Base;
use crate::container::attach::AttachClient;
use crate::container::lifecycle::launch::Launch;
use crate::container::lifecycle::{launch, remove, stop};
use crate::container::log_forwarding;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::host;
use crate::isolation::{apparmor, cdi, devices, namespaces, userns};
use crate::networking::attachment::ContainerNetwork;
use crate::networking::etc_files::Resolver;
use crate::networking::{self, etc_files, links};
use crate::oci::{self, Input, Namespaces, RootSource};
use crate::record::request::{RunSpec, Stdio};
use crate::record::{
    Container, ExitStatus, MountKind, Record, health, orphan, records, restart, running,
};
use crate::rootfs::{self, mount_points};
use crate::run;
use crate::sites::Sites;
use crate::state::lock::Lock;
use crate::state::{json, lock};
use crate::volume::mounted::PreparedVolumes;
use crate::volume::{mounted, writers};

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

/// Starts a container; one that runs already stays as it is.
pub(crate) fn start(base: &Base, name: &str, stdio: Stdio) -> Result<Started> {
    let layout = &base.layout;
    let found = records::find(layout, name)?;
    let volumes = mounted::mount_all(base, &found);
    let id = found.id;
    let Some(lock) = Lock::wait(&layout.container(&id))? else {
        return Err(Error::container(name));
    };
    let record = records::read(layout, &id)?.ok_or_else(|| Error::container(name))?;
    stop::wait_while_starting(base, &record)?;
    if lock::is_held(&layout.monitor_lock(&id))? && !layout.exit(&id).exists() {
        drop((lock, volumes));
        let attach = match stdio {
            Stdio::Detached => None,
            Stdio::Attached { .. } => Some(AttachClient::connect(&layout.attach_socket(&id))?),
        };
        return started(base, record, attach, Vec::new());
    }
    restart::reset(layout, &id)?;
    let (attach, warnings) = start_locked(base, &record, stdio, volumes)?;
    drop(lock);
    started(base, record, attach, warnings)
}

/// Starts a container after a boot. If that fails, its restart policy tries again.
pub(crate) fn at_boot(base: &Base, id: &str) -> Result<()> {
    by_policy(base, id, || {
        if base.layout.run_container(id).exists() {
            return Ok(false);
        }
        restart::reset(&base.layout, id).map(|()| true)
    })
}

/// Waits for the pending restart of a container, if there is one, and carries it out.
pub(crate) fn when_due(base: &Base, id: &str) -> Result<()> {
    let pending = restart::sleep_until_due(&base.layout, id)?;
    let Some(pending) = pending.filter(restart::Pending::is_current) else {
        return Ok(());
    };
    by_policy(base, id, || {
        if !pending.is_current() {
            return Ok(false);
        }
        if base.layout.run_container(id).exists() {
            // Another process has started it, and was killed. The end of that run decides about the
            // next restart.
            return restart::cancel(&base.layout, id).map(|_| false);
        }
        Ok(true)
    })
}

/// Starts a container if `is_wanted`, which is called under its lock. A failure counts as an exit,
/// so another attempt may follow.
fn by_policy(base: &Base, id: &str, is_wanted: impl FnOnce() -> Result<bool>) -> Result<()> {
    let layout = &base.layout;
    let Ok(Some(found)) = records::read(layout, id) else {
        return restart::cancel(layout, id).map(drop);
    };
    let volumes = mounted::mount_all(base, &found);
    let (Some(_lock), Some(record)) = (
        Lock::wait(&layout.container(id))?,
        records::read(layout, id)?,
    ) else {
        return Ok(());
    };
    if !is_wanted()? {
        return Ok(());
    }
    let former = records::exit(layout, id)?;
    let Err(error) = start_locked(base, &record, Stdio::Detached, volumes) else {
        return restart::cancel(layout, id).map(drop);
    };
    restart::schedule_after_failed_start(layout, &record, &failure(&error, former))?;
    restart::attend(base, id)?;
    Err(error)
}

/// Starts a container that doesn't run. The caller holds its lock.
fn start_locked(
    base: &Base,
    record: &Record,
    stdio: Stdio,
    volumes: Result<PreparedVolumes>,
) -> Result<(Option<AttachClient>, Vec<String>)> {
    orphan::refuse(&base.layout, record, "start")?;
    // The end of the last run may still be tidied up, or its tidying was killed.
    remove::end_run(base, record)?;
    let former = records::exit(&base.layout, &record.id)?;
    let started = volumes.and_then(|volumes| run_once(base, record, stdio, volumes));
    match &started {
        Ok((client, _)) => {
            if client.is_some() {
                events::record(base, Event::container("attach", record));
            }
            events::record_mounts(base, "mount", record);
            events::record(base, Event::container("start", record));
        }
        Err(error) => give_up(base, record, error, former)?,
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

/// Cleans up after a failed start and records the reason. Removes a container with `--rm`. A
/// container that ran before keeps its exit status.
fn give_up(base: &Base, record: &Record, error: &Error, former: Option<ExitStatus>) -> Result<()> {
    if record.spec.remove {
        remove::locked(base, record, true)?;
        return Ok(base.networks.sweep()?);
    }
    remove::tear_down(base, &record.id)?;
    let exit = failure(error, former);
    json::write(&base.layout.exit(&record.id), &exit, Durable::No)?;
    base.networks.sweep()?;
    Ok(())
}

/// The exit status after a failed start.
fn failure(error: &Error, former: Option<ExitStatus>) -> ExitStatus {
    let never_ran = ExitStatus {
        exit_code: error.exit_code(),
        signal: None,
        oom_killed: false,
        pid: None,
        started_at: None,
        finished_at: None,
        error: None,
    };
    let former = former.filter(|exit| exit.started_at.is_some());
    ExitStatus {
        error: Some(sys::error::chain(error)),
        ..former.unwrap_or(never_ran)
    }
}

fn run_once(
    base: &Base,
    record: &Record,
    stdio: Stdio,
    mut volumes: PreparedVolumes,
) -> Result<(Option<AttachClient>, Vec<String>)> {
    let layout = &base.layout;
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
    let mark = layout.started_mark(id);
    fs::write(&mark, host::boot_id()).map_err(Error::io("write", &mark))?;
    json::remove(&layout.exit(id))?;
    // Other writers of its volumes see it from here on.
    drop(admission.turn);
    if !record.spec.is_temporary() {
        json::sync_parent(&mark)?;
    }

    let emptied = check_sources(record)?;
    let record = &links::apply(base, record)?;
    let mut inherited = std::mem::take(&mut volumes.descriptors);
    let (mut network, namespaces) = namespaces::set_up(base, record, &mut inherited)?;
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
    if let Some(status) = running::status(&base.runtime, id) {
        orphan::note_process(layout, id, status.pid)?;
    }
    let limits = &record.spec.container.resources;
    let ignored = run::ignored_limit(&base.runtime, &record.id, limits);
    network.warnings.extend(ignored);
    network.warnings.extend(admission.warnings);
    network.warnings.extend(emptied);
    network.warnings.extend(
        Sites::new(base)
            .update(record)
            .err()
            .map(|error| sys::error::chain(&error)),
    );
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
    let invalid = Error::Invalid;
    let hosts = if network.on_host {
        let extra = etc_files::extra_hosts(&spec.container.extra_hosts, Some(Ipv4Addr::LOCALHOST))
            .map_err(invalid)?;
        fs::read_to_string("/etc/hosts").unwrap_or_default() + &extra
    } else {
        etc_files::hosts(
            &spec.container.extra_hosts,
            network.gateway,
            &network.addresses,
            &network.hostname,
            spec.container.domainname.as_deref(),
        )
        .map_err(invalid)?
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
    let mut config = oci::generate(&Input {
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
    if let Some(check) = health::runtime_check(requested) {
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
