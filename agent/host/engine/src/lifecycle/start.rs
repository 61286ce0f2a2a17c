//! Starting a container. If a step fails, the same function cleans up as after its exit.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use spec::mount::MountSource;
use spec::security::SecurityOption;
use sys::files::Durable;

use crate::container::attach::AttachClient;
use crate::container::health;
use crate::container::records;
use crate::container::request::{RunSpec, Stdio};
use crate::container::{Container, ExitStatus, MountKind, Record};
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::events::Event;
use crate::files::mount_points;
use crate::files::rootfs;
use crate::host;
use crate::isolation::apparmor;
use crate::isolation::cdi;
use crate::isolation::namespaces;
use crate::isolation::userns;
use crate::lifecycle::launch::{self, Launch};
use crate::lifecycle::orphan;
use crate::lifecycle::remove;
use crate::lifecycle::restart;
use crate::lifecycle::stop;
use crate::log_forwarding;
use crate::networking::attachment::ContainerNetwork;
use crate::networking::etc_files::{self, Resolver};
use crate::networking::links;
use crate::oci::run;
use crate::oci::{self, Input, Namespaces, RootSource};
use crate::state::json;
use crate::state::lock::{self, Lock};
use crate::volume::mounted::{self, PreparedVolumes};
use crate::volume::writers;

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
pub(crate) fn start(engine: &Engine, name: &str, stdio: Stdio) -> Result<Started> {
    let layout = &engine.layout;
    let found = records::find(layout, name)?;
    let volumes = mounted::mount_all(engine, &found);
    let id = found.id;
    let Some(lock) = Lock::wait(&layout.container(&id))? else {
        return Err(Error::container(name));
    };
    let record = records::read(layout, &id)?.ok_or_else(|| Error::container(name))?;
    stop::wait_while_starting(engine, &record)?;
    if lock::is_held(&layout.monitor_lock(&id))? && !layout.exit(&id).exists() {
        drop((lock, volumes));
        let attach = match stdio {
            Stdio::Detached => None,
            Stdio::Attached { .. } => Some(AttachClient::connect(&layout.attach_socket(&id))?),
        };
        return started(engine, record, attach, Vec::new());
    }
    restart::reset(layout, &id)?;
    let (attach, warnings) = start_locked(engine, &record, stdio, volumes)?;
    drop(lock);
    started(engine, record, attach, warnings)
}

/// Starts a container after a boot. If that fails, its restart policy tries again.
pub(crate) fn at_boot(engine: &Engine, id: &str) -> Result<()> {
    by_policy(engine, id, || {
        if engine.layout.run_container(id).exists() {
            return Ok(false);
        }
        restart::reset(&engine.layout, id).map(|()| true)
    })
}

/// Waits for the pending restart of a container, if there is one, and carries it out.
pub(crate) fn when_due(engine: &Engine, id: &str) -> Result<()> {
    let pending = restart::sleep_until_due(&engine.layout, id)?;
    let Some(pending) = pending.filter(restart::Pending::is_current) else {
        return Ok(());
    };
    by_policy(engine, id, || {
        if !pending.is_current() {
            return Ok(false);
        }
        if engine.layout.run_container(id).exists() {
            // Another process has started it, and was killed. The end of that run decides about the
            // next restart.
            return restart::cancel(&engine.layout, id).map(|_| false);
        }
        Ok(true)
    })
}

/// Starts a container if `is_wanted`, which is called under its lock. A failure counts as an exit,
/// so another attempt may follow.
fn by_policy(engine: &Engine, id: &str, is_wanted: impl FnOnce() -> Result<bool>) -> Result<()> {
    let layout = &engine.layout;
    let Ok(Some(found)) = records::read(layout, id) else {
        return restart::cancel(layout, id).map(drop);
    };
    let volumes = mounted::mount_all(engine, &found);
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
    let Err(error) = start_locked(engine, &record, Stdio::Detached, volumes) else {
        return restart::cancel(layout, id).map(drop);
    };
    restart::schedule(layout, &record, &failure(&error, former), Duration::ZERO)?;
    restart::attend(engine, id)?;
    Err(error)
}

/// Starts a container that doesn't run. The caller holds its lock.
fn start_locked(
    engine: &Engine,
    record: &Record,
    stdio: Stdio,
    volumes: Result<PreparedVolumes>,
) -> Result<(Option<AttachClient>, Vec<String>)> {
    orphan::refuse(&engine.layout, record, "start")?;
    // The end of the last run may still be tidied up, or its tidying was killed.
    remove::end_run(engine, record)?;
    let former = records::exit(&engine.layout, &record.id)?;
    let started = volumes.and_then(|volumes| run_once(engine, record, stdio, volumes));
    match &started {
        Ok((client, _)) => {
            if client.is_some() {
                engine.record_event(Event::container("attach", record));
            }
            engine.record_mounts("mount", record);
            engine.record_event(Event::container("start", record));
        }
        Err(error) => give_up(engine, record, error, former)?,
    }
    started
}

/// More than a start writes: the bundle's configuration and some small files.
const RESERVED_SIZE: usize = 256 * 1024;

/// Takes the room on the disk that a start needs, for as long as the file is open. It has no name,
/// so that nothing is left of it.
pub(crate) fn reserve_space(engine: &Engine, record: &Record) -> Result<File> {
    let path = engine.layout.file(&record.id, "room");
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
    engine: &Engine,
    record: Record,
    attach: Option<AttachClient>,
    warnings: Vec<String>,
) -> Result<Started> {
    let endpoints = engine.networks.endpoints_of(&record.id)?;
    let container = records::container(&engine.layout, &engine.runtime, record, &endpoints)?;
    Ok(Started {
        container,
        attach,
        warnings,
    })
}

/// Cleans up after a failed start and records the reason. Removes a container with `--rm`. A
/// container that ran before keeps its exit status.
fn give_up(
    engine: &Engine,
    record: &Record,
    error: &Error,
    former: Option<ExitStatus>,
) -> Result<()> {
    if record.spec.remove {
        remove::locked(engine, record, true)?;
        return Ok(engine.networks.sweep()?);
    }
    remove::tear_down(engine, &record.id)?;
    let exit = failure(error, former);
    json::write(&engine.layout.exit(&record.id), &exit, Durable::No)?;
    engine.networks.sweep()?;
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
    engine: &Engine,
    record: &Record,
    stdio: Stdio,
    mut volumes: PreparedVolumes,
) -> Result<(Option<AttachClient>, Vec<String>)> {
    let layout = &engine.layout;
    let id = &record.id;
    let admission = writers::admit(engine, record)?;
    // If this process is killed from here on, `heal` cleans up: the directory exists, and its locks
    // are free.
    fs::create_dir_all(layout.run_container(id))
        .map_err(Error::io("make", layout.run_container(id)))?;
    admission.note_lease(engine, record)?;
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
    let record = &links::apply(engine, record)?;
    let mut inherited = std::mem::take(&mut volumes.descriptors);
    let (mut network, namespaces) = namespaces::set_up(engine, record, &mut inherited)?;
    let files = write_files(engine, record, &network)?;
    write_spec(
        engine,
        record,
        stdio,
        &network.hostname,
        &namespaces,
        &files,
        &volumes,
    )?;
    let probed = write_health_check(engine, record, &mut network.warnings)?;
    log_forwarding::start(engine, record)?;
    let attach = launch::launch(Launch {
        engine,
        record,
        stdio,
        probed,
        linger_file: network.linger_file,
        lease_file: admission.lease_file,
        lock: lock.into(),
        inherited,
    })?;
    drop(volumes.locks);
    if let Some(status) = run::status(&engine.runtime, id) {
        orphan::note_process(layout, id, status.pid)?;
    }
    let limits = &record.spec.container.resources;
    let ignored = run::ignored_limit(&engine.runtime, &record.id, limits);
    network.warnings.extend(ignored);
    network.warnings.extend(admission.warnings);
    network.warnings.extend(emptied);
    network.warnings.extend(
        engine
            .update_site(record)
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
fn write_files(engine: &Engine, record: &Record, network: &ContainerNetwork) -> Result<PathBuf> {
    let layout = &engine.layout;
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
    write_file(engine, record, "hosts", &hosts)?;
    write_file(engine, record, "hostname", &hostname)?;
    write_resolv_conf(engine, record, &resolv_conf)?;
    Ok(layout.container(&record.id))
}

/// Written in place, because the file may be mounted in this container and in those that share its
/// network.
pub(crate) fn write_file(engine: &Engine, record: &Record, name: &str, text: &str) -> Result<()> {
    let path = engine.layout.file(&record.id, name);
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
pub(crate) fn write_resolv_conf(engine: &Engine, record: &Record, text: &str) -> Result<()> {
    write_file(engine, record, "resolv.conf", text)?;
    let given = engine.layout.given_resolv_conf(&record.id);
    fs::write(&given, text).map_err(Error::io("write", &given))
}

/// The text of resolv.conf(5); `resolver` is that of a user-made network.
pub(crate) fn resolv_conf(spec: &RunSpec, on_host: bool, resolver: Option<Ipv4Addr>) -> String {
    let host = if on_host {
        fs::read_to_string("/etc/resolv.conf").unwrap_or_default()
    } else {
        host::resolv_conf()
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
    engine: &Engine,
    record: &Record,
    stdio: Stdio,
    hostname: &str,
    namespaces: &Namespaces,
    files: &Path,
    volumes: &PreparedVolumes,
) -> Result<()> {
    let request = &record.spec;
    let snapshot = rootfs::snapshot(engine, record, "start")?;
    let root = rootfs::open(&snapshot)?;
    let identity = rootfs::identity(&root, &record.process.user, &request.container.group_add)?;
    userns::check_identity(record, &identity)?;
    mount_points::clear(&snapshot, &root, request.build_step)?;
    drop(root);
    let edits = cdi::edits(&request.container.devices)?;
    let mut devices = if request.container.privileged {
        host::all_devices()
    } else {
        Vec::new()
    };
    for own in [host::devices(&request.container.devices)?, edits.devices()?] {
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
        volumes: &engine.layout.volumes(),
        mounted: &volumes.sources,
        subpaths: &volumes.subpaths,
        hostname,
        namespaces,
        host: engine.host()?,
        devices: &devices,
        block_devices: &host::block_devices(&request.container.resources)?,
        minirun: &engine.config.minirun,
        seccomp_file: seccomp_file.as_ref(),
        apparmor_profile: apparmor::profile(&engine.layout, request)?,
        console: match stdio {
            Stdio::Attached { rows, columns } if rows > 0 && columns > 0 => Some((rows, columns)),
            _ => None,
        },
    })?;
    edits.apply(&mut config)?;
    let path = engine.layout.file(&record.id, "config.json");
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
fn write_health_check(
    engine: &Engine,
    record: &Record,
    warnings: &mut Vec<String>,
) -> Result<bool> {
    let Some(requested) = &record.health else {
        return Ok(false);
    };
    if let Some(check) = health::runtime_check(requested) {
        json::write(&engine.layout.health_check(&record.id), &check, Durable::No)?;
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
