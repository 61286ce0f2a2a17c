//! The plan of a container: everything that init has to do.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use oci_spec::runtime::{Hooks, Linux, LinuxResources, Spec};
use serde_json::Value;

use super::Bundle;
use super::namespaces::{Kind, Namespaces};
use super::process::ProcessPlan;
use super::sysctl::{self, Setting};
use crate::error::{Error, ErrorKind, Result};
use crate::mounts::{MountPlan, devices, options};
use crate::network::{self, NetDevice};
use crate::rootfs::RootPlan;
use crate::user_namespace::Mappings;

/// Everything that init has to do.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) process: ProcessPlan,
    pub(crate) root: RootPlan,
    pub(crate) namespaces: Namespaces,
    /// Existing namespaces to join.
    pub(crate) joined: Vec<(Kind, OwnedFd)>,
    /// The ID mappings of a new user namespace.
    pub(crate) mappings: Option<Mappings>,
    pub(crate) hostname: Option<String>,
    pub(crate) domainname: Option<String>,
    pub(crate) sysctl: Vec<Setting>,
    /// The content of `/proc/PID/timens_offsets` for a new time namespace.
    pub(crate) time_offsets: String,
    pub(crate) net_devices: Vec<NetDevice>,
    pub(crate) hooks: Hooks,
    /// `linux.cgroupsPath` of the specification.
    pub(crate) cgroups_path: Option<String>,
    pub(crate) resources: Option<LinuxResources>,
    pub(crate) annotations: BTreeMap<String, String>,
}

/// The annotation for programs that start with all signals blocked, so that they miss none.
const SIGNALS_WAIT: &str = "mini.signals-wait";

impl Plan {
    /// Plans the container of a bundle.
    pub(crate) fn new(bundle: &Bundle) -> Result<Plan> {
        let Bundle {
            directory, spec, ..
        } = bundle;
        check_version(spec)?;
        let linux = &*linux(spec);
        let namespaces = Namespaces::from_spec(linux.namespaces().as_deref().unwrap_or_default())?;
        let process = spec
            .process()
            .as_ref()
            .ok_or_else(|| Error::invalid("config.json has no process"))?;
        let process = ProcessPlan::new(process, linux)?;
        if linux.intel_rdt().is_some() {
            return Err(Error::new(
                ErrorKind::Unsupported,
                "linux.intelRdt is not supported",
            ));
        }
        let mappings = mappings(linux, &namespaces)?;
        let root = root(
            directory,
            spec,
            linux,
            &process,
            &namespaces,
            mappings.as_ref(),
        )?;
        if namespaces.has(Kind::User) && !namespaces.has(Kind::Mount) {
            return Err(Error::invalid(
                "a user namespace needs a mount namespace: add {\"type\": \"mount\"} to linux.namespaces",
            ));
        }
        let net_devices = network::plan(linux)?;
        if !net_devices.is_empty() && !namespaces.has(Kind::Network) {
            return Err(Error::invalid("linux.netDevices needs a network namespace"));
        }
        for (what, name) in [
            ("hostname", spec.hostname()),
            ("domainname", spec.domainname()),
        ] {
            if name.as_ref().is_some_and(|name| !name.is_empty()) && !namespaces.has(Kind::Uts) {
                return Err(Error::invalid(format!(
                    "{what} needs a uts namespace; otherwise it would change the host's"
                )));
            }
        }
        let sysctl = sysctl::plan(linux.sysctl().as_ref(), &namespaces)?;
        let cgroups_path = linux.cgroups_path().as_ref();
        let cgroups_path = cgroups_path.filter(|path| !path.as_os_str().is_empty());
        Ok(Plan {
            process,
            root,
            joined: namespaces.open()?,
            mappings: mappings.filter(|_| namespaces.is_new(Kind::User)),
            time_offsets: time_offsets(linux, &namespaces)?,
            net_devices,
            namespaces,
            hostname: spec.hostname().clone().filter(|name| !name.is_empty()),
            domainname: spec.domainname().clone().filter(|name| !name.is_empty()),
            sysctl,
            hooks: hooks(spec)?,
            cgroups_path: cgroups_path.map(|path| path.display().to_string()),
            resources: resources(bundle, linux),
            annotations: spec
                .annotations()
                .clone()
                .unwrap_or_default()
                .into_iter()
                .collect(),
        })
    }

    /// Whether the existing namespaces are joined before init is forked. A user namespace owns only
    /// namespaces that are created in it, and a process in it can't join those of the host.
    pub(crate) fn joins_before_fork(&self) -> bool {
        self.namespaces.has(Kind::User) && !self.joined.is_empty()
    }

    /// Whether the program starts with all signals blocked, as `minirun init` needs it.
    pub(crate) fn signals_wait(&self) -> bool {
        self.annotations.contains_key(SIGNALS_WAIT)
    }
}

/// The `linux` section, which may be missing. The default of its type is not empty, but a template.
pub(crate) fn linux(spec: &Spec) -> Cow<'_, Linux> {
    let empty = || Cow::Owned(serde_json::from_str("{}").expect("all fields are optional"));
    spec.linux().as_ref().map_or_else(empty, Cow::Borrowed)
}

fn resources(bundle: &Bundle, linux: &Linux) -> Option<LinuxResources> {
    let mut resources = linux.resources().clone()?;
    // The type does not tell 0 from a missing limit.
    if resources.pids().is_some_and(|pids| pids.limit() == 0) {
        let config: Value = serde_json::from_slice(&bundle.text).unwrap_or_default();
        let json = &config["linux"]["resources"];
        super::honour_zero_pids(bundle.spec.version(), json, &mut resources);
    }
    Some(resources)
}

fn time_offsets(linux: &Linux, namespaces: &Namespaces) -> Result<String> {
    let mut lines = String::new();
    for (clock, offset) in linux.time_offsets().iter().flatten() {
        if !namespaces.is_new(Kind::Time) {
            return Err(Error::invalid(
                "linux.timeOffsets needs a new time namespace",
            ));
        }
        if !["monotonic", "boottime"].contains(&clock.as_str()) {
            return Err(Error::invalid(format!(
                "linux.timeOffsets: {clock:?} is not a valid clock; use monotonic or boottime"
            )));
        }
        let seconds = offset.secs().unwrap_or(0);
        let nanoseconds = offset.nanosecs().unwrap_or(0);
        lines.push_str(&format!("{clock} {seconds} {nanoseconds}\n"));
    }
    Ok(lines)
}

fn check_version(spec: &Spec) -> Result<()> {
    let version = spec.version();
    if version.starts_with("1.") || version.is_empty() {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "ociVersion {version:?} is not supported; use 1.x"
    )))
}

fn root(
    bundle: &Path,
    spec: &Spec,
    linux: &Linux,
    process: &ProcessPlan,
    namespaces: &Namespaces,
    mappings: Option<&Mappings>,
) -> Result<RootPlan> {
    let root = spec
        .root()
        .as_ref()
        .ok_or_else(|| Error::invalid("config.json has no root"))?;
    let path = bundle.join(root.path());
    let path = std::fs::canonicalize(&path)
        .map_err(Error::sys("open root file system", path.display()))
        .map_err(|error| error.with_kind(ErrorKind::InvalidSpec))?;
    if !path.is_dir() {
        return Err(Error::invalid(format!(
            "root file system {} is not a directory",
            path.display()
        )));
    }
    let mut mounts = Vec::new();
    let mut overlay = None;
    for (index, mount) in spec.mounts().iter().flatten().enumerate() {
        let planned = MountPlan::new(mount, bundle, mappings)?;
        if planned.destination != Path::new("/") {
            mounts.push(planned);
        } else if index == 0 && planned.kind != "bind" {
            overlay = Some(planned);
        } else {
            return Err(Error::invalid(
                "only the first mount may have the destination / and be the root file system",
            ));
        }
    }
    let paths = |list: &Option<Vec<String>>| list.iter().flatten().map(PathBuf::from).collect();
    let propagation = match linux.rootfs_propagation().as_deref() {
        None | Some("") => None,
        Some(name) => Some(options::propagation(name).ok_or_else(|| {
            Error::invalid(format!("linux.rootfsPropagation {name:?} is not valid"))
        })?),
    };
    let mut devices = devices::plan(linux.devices().as_deref().unwrap_or_default())?;
    // A mount takes the place of a device, as with runc: /dev/urandom on /dev/random is common.
    devices.retain(|device| mounts.iter().all(|mount| mount.destination != device.path));
    // Nothing may be created in a `/dev` that belongs to the host.
    let dev = mounts
        .iter()
        .rfind(|mount| mount.destination == Path::new("/dev"));
    let own_dev = dev.is_none_or(|mount| !["bind", "devtmpfs"].contains(&mount.kind.as_str()));
    devices.retain(|device| own_dev || !device.path.starts_with("/dev"));
    Ok(RootPlan {
        path,
        overlay,
        read_only: root.readonly().unwrap_or(false),
        propagation,
        mounts,
        devices,
        own_dev,
        bind_devices: namespaces.has(Kind::User),
        masked: paths(linux.masked_paths()),
        read_only_paths: paths(linux.readonly_paths()),
        working_directory: process.cwd.clone(),
    })
}

/// The ID mappings of the container. Those of a joined user namespace are optional, and only used
/// for idmapped mounts.
fn mappings(linux: &Linux, namespaces: &Namespaces) -> Result<Option<Mappings>> {
    let mappings = Mappings::new(
        linux.uid_mappings().as_deref().unwrap_or_default(),
        linux.gid_mappings().as_deref().unwrap_or_default(),
    );
    match mappings {
        None if namespaces.is_new(Kind::User) => Err(Error::invalid(
            "a new user namespace needs linux.uidMappings and linux.gidMappings",
        )),
        Some(_) if !namespaces.has(Kind::User) => Err(Error::invalid(
            "linux.uidMappings and linux.gidMappings need a user namespace",
        )),
        _ => Ok(mappings),
    }
}

fn hooks(spec: &Spec) -> Result<Hooks> {
    let hooks = spec.hooks().clone().unwrap_or_default();
    crate::hooks::check(&hooks)?;
    Ok(hooks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn plan(change: impl FnOnce(&mut Value)) -> Result<Plan> {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("rootfs")).unwrap();
        let mut config = json!({
            "ociVersion": "1.0.2",
            "root": {"path": "rootfs"},
            "process": {"args": ["sh"], "cwd": "/", "user": {"uid": 0, "gid": 0}},
            "mounts": [{"destination": "/proc", "type": "proc", "source": "proc"}],
            "linux": {"namespaces": [{"type": "mount"}, {"type": "pid"}]},
        });
        change(&mut config);
        std::fs::write(directory.path().join("config.json"), config.to_string()).unwrap();
        let bundle = super::super::load(directory.path())?;
        Plan::new(&bundle)
    }

    #[test]
    fn containers_are_planned() {
        let check = |pointer: &str, value: Value, refused: Option<&str>| {
            let planned = plan(|config| {
                let (parent, key) = pointer.rsplit_once('/').unwrap();
                let parent = config.pointer_mut(parent).unwrap();
                parent
                    .as_object_mut()
                    .unwrap()
                    .insert(key.to_owned(), value.clone());
            });
            match (planned, refused) {
                (Ok(_), None) => {}
                (Err(error), Some(part)) => assert!(
                    error.chain().contains(part),
                    "{pointer} {value}: {}",
                    error.chain()
                ),
                (planned, _) => panic!("{pointer} {value}: {planned:?}"),
            }
        };
        check("/ociVersion", json!("1.2.0"), None);
        check("/ociVersion", json!("2.0.0"), Some("2.0.0"));
        check("/root", Value::Null, Some("no root"));
        check("/process", Value::Null, Some("no process"));
        check("/root/path", json!("nosuch"), Some("nosuch"));
        check("/root/path", json!("config.json"), Some("not a directory"));
        check("/hostname", json!("x"), Some("uts"));
        check("/linux/rootfsPropagation", json!("rshared"), None);
        check("/linux/rootfsPropagation", json!("bogus"), Some("bogus"));
        check(
            "/linux/sysctl",
            json!({"vm.swappiness": "1"}),
            Some("vm.swappiness"),
        );
        check("/linux/namespaces", json!([{"type": "pid"}]), None);
        check(
            "/linux/timeOffsets",
            json!({"boottime": {"secs": 1}}),
            Some("time namespace"),
        );
        check(
            "/linux/netDevices",
            json!({"eth0": {}}),
            Some("network namespace"),
        );
        check(
            "/linux/netDevices",
            json!({"eth0": {"name": "a/b"}}),
            Some("a/b"),
        );
        check(
            "/linux/memoryPolicy",
            json!({"mode": "MPOL_BIND", "nodes": "x"}),
            Some("nodes"),
        );
        check(
            "/linux/namespaces",
            json!([{"type": "mount"}, {"type": "user"}]),
            Some("uidMappings"),
        );
        check(
            "/linux/uidMappings",
            json!([{"containerID": 0, "hostID": 1000, "size": 1}]),
            Some("user namespace"),
        );
        check("/linux/intelRdt", json!({}), Some("intelRdt"));
        check(
            "/hooks",
            json!({"prestart": [{"path": "relative"}]}),
            Some("relative"),
        );
        check(
            "/linux/seccomp",
            json!({"defaultAction": "SCMP_ACT_NONSENSE"}),
            Some("SCMP_ACT_NONSENSE"),
        );
    }

    #[test]
    fn a_first_mount_may_be_the_root() {
        let overlay = json!({"destination": "/", "type": "overlay", "source": "overlay", "options": ["lowerdir=/a:/b"]});
        let planned = plan(|config| {
            config["mounts"]
                .as_array_mut()
                .unwrap()
                .insert(0, overlay.clone())
        })
        .unwrap();
        assert_eq!(planned.root.overlay.unwrap().kind, "overlay");
        assert_eq!(planned.root.mounts.len(), 1);
        assert_eq!(planned.cgroups_path, None);
        assert!(
            plan(|config| config["mounts"]
                .as_array_mut()
                .unwrap()
                .push(overlay.clone()))
            .is_err()
        );
    }
}
