//! Generates the OCI configuration of a container. Pure.

pub(crate) mod capabilities;
pub(crate) mod devices;
pub(crate) mod external_runtime;
pub(crate) mod mounts;
pub(crate) mod resources;

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

use oci_spec::runtime::{
    Box as ConsoleSize, BoxBuilder, Capability, Linux, LinuxCapabilities, LinuxIdMapping,
    LinuxIdMappingBuilder, LinuxNamespace, LinuxNamespaceType, LinuxSeccomp, PosixRlimit,
    PosixRlimitBuilder, PosixRlimitType, Process, Root, Spec, User,
};
use runtime::system_paths;
use spec::environment;
use spec::mode::Sharing;
use spec::security::SecurityOption;

use crate::error::{Error, Result};
use crate::host::Host;
use crate::record::request::RunSpec;
use crate::record::{IdRange, ProcessConfig, Record};
use crate::rootfs::users::Identity;
use crate::volume::MountedVolumes;

use devices::Device;

/// Everything that a container's OCI spec depends on.
#[derive(Debug)]
pub(crate) struct Input<'a> {
    pub(crate) record: &'a Record,
    pub(crate) identity: &'a Identity,
    pub(crate) root: RootSource<'a>,
    /// The directory that has `hosts`, `hostname` and `resolv.conf`.
    pub(crate) files: &'a Path,
    /// The directory of the volumes.
    pub(crate) volumes: &'a Path,
    /// The volumes that have a mount of their own.
    pub(crate) mounted: &'a MountedVolumes,
    /// The sources of the mounts that have a subpath, by their targets.
    pub(crate) subpaths: &'a BTreeMap<PathBuf, PathBuf>,
    pub(crate) hostname: &'a str,
    pub(crate) namespaces: &'a Namespaces,
    pub(crate) host: &'a Host,
    /// The requested devices.
    pub(crate) devices: &'a [Device],
    /// Weights and rates of block devices, looked up on the host.
    pub(crate) block_devices: &'a resources::BlockDevices,
    /// The runtime's program, which is an init too.
    pub(crate) minirun: &'a Path,
    /// The filter of a file that a security option names.
    pub(crate) seccomp_file: Option<&'a LinuxSeccomp>,
    /// A profile that the kernel has.
    pub(crate) apparmor_profile: Option<String>,
    /// Rows and columns of the terminal.
    pub(crate) console: Option<(u16, u16)>,
}

/// The layers that the root file system is made of.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RootSource<'a> {
    /// The read-only layers, the topmost first.
    pub(crate) lower: &'a [PathBuf],
    pub(crate) upper: &'a Path,
    pub(crate) work: &'a Path,
}

/// Namespaces that are not simply new ones.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Namespaces {
    /// `None` is the host's.
    pub(crate) network: Option<PathBuf>,
    /// The PID namespace of another container, if it is shared.
    pub(crate) pid: Option<PathBuf>,
    pub(crate) ipc: Option<SharedIpc>,
    /// `None` is the host's.
    pub(crate) user: Option<PathBuf>,
    /// The option that maps the IDs of each requested mount, by its target, if there is a user
    /// namespace.
    pub(crate) idmapped: BTreeMap<PathBuf, &'static str>,
}

/// What is shared with another container for `--ipc container:NAME`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SharedIpc {
    pub(crate) namespace: PathBuf,
    /// A mount of its `/dev/shm`.
    pub(crate) shm: PathBuf,
}

/// Tells the runtime that the program (`minirun init`) handles signals itself. An extension: all
/// signals are blocked when it starts.
const SIGNALS_WAIT: &str = "mini.signals-wait";
const PATH: &str = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// What dockerd itself has under systemd.
const OPEN_FILES: u64 = 1 << 20;

pub(crate) fn generate(input: &Input<'_>) -> Result<Spec> {
    let record = input.record;
    let spec = &record.spec;
    let mut root = Root::default();
    root.set_path("rootfs".into());
    root.set_readonly(Some(spec.container.read_only));

    let mut oci = Spec::default();
    oci.set_version("1.0.2".to_owned());
    oci.set_root(Some(root));
    oci.set_process(Some(process(input)?));
    let own_uts = spec.uts.0 == Sharing::Private;
    oci.set_hostname(own_uts.then(|| input.hostname.to_owned()));
    oci.set_domainname(spec.container.domainname.clone().filter(|_| own_uts));
    oci.set_mounts(Some(mounts::all(input)));
    oci.set_annotations(Some(annotations(spec)?));
    oci.set_linux(Some(linux(input)?));
    Ok(oci)
}

fn process(input: &Input<'_>) -> Result<Process> {
    let spec = &input.record.spec;
    let config = &input.record.process;
    let mut process = Process::default();
    process.set_terminal(Some(config.tty));
    process.set_console_size(console_size(input.console.filter(|_| config.tty))?);
    process.set_user(user(input.identity, spec.container.umask));
    let mut args = config.args();
    if spec.container.init {
        args.splice(0..0, [mounts::INIT.to_owned(), "init".to_owned()]);
    }
    process.set_args(Some(args));
    process.set_env(Some(env(config, input.hostname, &input.identity.home)));
    process.set_cwd(config.workdir.clone());
    process.set_capabilities(Some(capability_sets(&capabilities::effective(
        spec,
        &input.host.capabilities,
    ))));
    process.set_rlimits(Some(rlimits(input.record, input.host)?));
    process.set_no_new_privileges(Some(no_new_privileges(&spec.container.security_opt)));
    process.set_apparmor_profile(input.apparmor_profile.clone());
    // A build can be repeated, so the kernel kills it before anything that serves.
    let of_build = spec.build_step.then_some(1000);
    process.set_oom_score_adj(spec.container.oom_score_adj.or(of_build));
    Ok(process)
}

/// The environment: defaults, then image and request, and HOME if it isn't set.
pub(crate) fn env(config: &ProcessConfig, hostname: &str, home: &str) -> Vec<String> {
    let mut result = vec![PATH.to_owned(), format!("HOSTNAME={hostname}")];
    if config.tty {
        result.push("TERM=xterm".to_owned());
    }
    for entry in &config.env {
        environment::set(&mut result, entry.clone());
    }
    if environment::get(&result, "HOME").is_none_or(str::is_empty) {
        environment::set(&mut result, format!("HOME={home}"));
    }
    result
}

/// A user in the OCI form.
pub(crate) fn user(identity: &Identity, umask: Option<u32>) -> User {
    let mut user = User::default();
    user.set_umask(umask);
    user.set_uid(identity.uid);
    user.set_gid(identity.gid);
    user.set_additional_gids(Some(identity.groups.clone()));
    user
}

/// Bounding, permitted and effective alike; inheritable and ambient stay empty.
pub(crate) fn capability_sets(list: &[Capability]) -> LinuxCapabilities {
    let set = || Some(list.iter().copied().collect());
    let mut sets = LinuxCapabilities::default();
    sets.set_bounding(set());
    sets.set_permitted(set());
    sets.set_effective(set());
    sets.set_inheritable(Some(Default::default()));
    sets.set_ambient(Some(Default::default()));
    sets
}

fn console_size(size: Option<(u16, u16)>) -> Result<Option<ConsoleSize>> {
    size.map(|(rows, columns)| {
        BoxBuilder::default()
            .height(rows)
            .width(columns)
            .build()
            .map_err(Error::from)
    })
    .transpose()
}

/// The limits of every process of the container, also of `exec`.
pub(crate) fn rlimits(record: &Record, host: &Host) -> Result<Vec<PosixRlimit>> {
    let limit = |kind: PosixRlimitType, soft: u64, hard: u64| {
        PosixRlimitBuilder::default()
            .typ(kind)
            .soft(soft)
            .hard(hard)
            .build()
            .map_err(Error::from)
    };
    let ulimits = &record.spec.container.ulimits;
    let mut result = Vec::new();
    if !ulimits.iter().any(|ulimit| ulimit.name == "nofile") {
        // Don't inherit the limit of the caller.
        let files = host.open_files.min(OPEN_FILES);
        result.push(limit(PosixRlimitType::RlimitNofile, files, files)?);
    }
    for ulimit in ulimits {
        let kind: PosixRlimitType = format!("RLIMIT_{}", ulimit.name.to_uppercase())
            .parse()
            .map_err(|_| Error::Invalid(format!("unknown ulimit {}", ulimit.name)))?;
        result.retain(|have| have.typ() != kind);
        result.push(limit(kind, ulimit.soft, ulimit.hard)?);
    }
    Ok(result)
}

pub(crate) fn no_new_privileges(options: &[SecurityOption]) -> bool {
    options
        .iter()
        .rev()
        .find_map(|option| match option {
            SecurityOption::NoNewPrivileges(on) => Some(*on),
            _ => None,
        })
        .unwrap_or(false)
}

fn annotations(spec: &RunSpec) -> Result<HashMap<String, String>> {
    let mut all: HashMap<String, String> = environment::labels(&spec.annotations)?
        .into_iter()
        .collect();
    if spec.container.init {
        all.insert(SIGNALS_WAIT.to_owned(), "true".to_owned());
    }
    Ok(all)
}

fn linux(input: &Input<'_>) -> Result<Linux> {
    let record = input.record;
    let spec = &record.spec;
    let mut linux = Linux::default();
    linux.set_namespaces(Some(namespaces(input)));
    if let Some(range) = record.id_range {
        linux.set_uid_mappings(Some(id_mapping(range.uid)?));
        linux.set_gid_mappings(Some(id_mapping(range.gid)?));
    }
    linux.set_cgroups_path(Some(record.cgroup_path().into()));
    linux.set_resources(Some(resources::resources(
        spec,
        input.host.cpus,
        input.devices,
        input.block_devices,
    )?));
    linux.set_devices(Some(devices::nodes(input.devices)));
    linux.set_rootfs_propagation(rootfs_propagation(record));
    let sysctl: HashMap<String, String> = spec
        .container
        .sysctls
        .iter()
        .map(|sysctl| (sysctl.name.clone(), sysctl.value.clone()))
        .collect();
    linux.set_sysctl((!sysctl.is_empty()).then_some(sysctl));
    linux.set_seccomp(seccomp(input));
    let bare = spec.container.privileged
        || spec
            .container
            .security_opt
            .contains(&SecurityOption::SystemPathsUnconfined);
    let (masked, read_only) = if bare {
        (Vec::new(), Vec::new())
    } else {
        (input.host.masked.clone(), system_paths::read_only())
    };
    linux.set_masked_paths(Some(masked));
    linux.set_readonly_paths(Some(read_only));
    Ok(linux)
}

/// The mapping of a container's IDs from 0 on to those of the host from `first` on.
pub(crate) fn id_mapping(first: u32) -> Result<Vec<LinuxIdMapping>> {
    let mapping = LinuxIdMappingBuilder::default()
        .container_id(0_u32)
        .host_id(first)
        .size(IdRange::SIZE);
    Ok(vec![mapping.build()?])
}

/// A bind mount with shared or slave propagation needs the same of the root that it is mounted in.
fn rootfs_propagation(record: &Record) -> Option<String> {
    let has = |what: &str| {
        record
            .mounts
            .iter()
            .any(|mount| mount.propagation.ends_with(what))
    };
    match (has("shared"), has("slave")) {
        (true, _) => Some("shared".to_owned()),
        (_, true) => Some("slave".to_owned()),
        _ => None,
    }
}

fn seccomp(input: &Input<'_>) -> Option<LinuxSeccomp> {
    let spec = &input.record.spec;
    let unconfined = spec
        .container
        .security_opt
        .contains(&SecurityOption::SeccompUnconfined);
    match input.seccomp_file {
        _ if spec.container.privileged || unconfined => None,
        Some(filter) => Some(filter.clone()),
        None => Some(runtime::seccomp::docker_default(
            &capabilities::effective(spec, &input.host.capabilities)
                .into_iter()
                .collect(),
        )),
    }
}

fn namespaces(input: &Input<'_>) -> Vec<LinuxNamespace> {
    let spec = &input.record.spec;
    let namespace = |kind: LinuxNamespaceType, path: Option<&PathBuf>| {
        let mut namespace = LinuxNamespace::default();
        namespace.set_typ(kind);
        namespace.set_path(path.cloned());
        namespace
    };
    let mut result = vec![namespace(LinuxNamespaceType::Mount, None)];
    match (&spec.container.pid.0, &input.namespaces.pid) {
        (Sharing::Host, _) => {}
        (_, path) => result.push(namespace(LinuxNamespaceType::Pid, path.as_ref())),
    }
    if let Some(path) = &input.namespaces.network {
        result.push(namespace(LinuxNamespaceType::Network, Some(path)));
    }
    if let Some(path) = &input.namespaces.user {
        result.push(namespace(LinuxNamespaceType::User, Some(path)));
    }
    let shared_ipc = input.namespaces.ipc.as_ref().map(|ipc| &ipc.namespace);
    for (mode, kind, path) in [
        (&spec.uts.0, LinuxNamespaceType::Uts, None),
        (&spec.container.ipc.0, LinuxNamespaceType::Ipc, shared_ipc),
        (&spec.cgroupns.0, LinuxNamespaceType::Cgroup, None),
    ] {
        if *mode != Sharing::Host {
            result.push(namespace(kind, path));
        }
    }
    result
}

/// A record with nothing special.
#[cfg(test)]
pub(crate) fn test_record() -> Record {
    Record {
        id: "c0ffee".to_owned(),
        name: "web".to_owned(),
        created: jiff::Timestamp::UNIX_EPOCH,
        image: "busybox".to_owned(),
        image_id: "sha256:0".to_owned(),
        process: ProcessConfig {
            command: vec!["sh".to_owned()],
            workdir: "/".into(),
            stop_signal: "SIGTERM".to_owned(),
            ..ProcessConfig::default()
        },
        labels: Default::default(),
        exposed: Vec::new(),
        mounts: Vec::new(),
        health: None,
        spec: crate::record::request::RunSpec::new("busybox"),
        cgroup_parent: "mini".to_owned(),
        id_range: None,
    }
}

#[cfg(test)]
mod tests;
