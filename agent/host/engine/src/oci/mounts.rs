//! Every mount of a container, in the order in which it is made.

use std::path::{Path, PathBuf};

use oci_spec::runtime::Mount as OciMount;
use spec::mode::Sharing;

use super::Input;
use crate::record::{Mount, MountKind};
use crate::volume;

const DEVICES: &str = "/dev";
const SHM_SIZE: u64 = 64 << 20;
/// Where `--init` finds its program.
pub(crate) const INIT: &str = "/sbin/minirun-init";

/// The root, the default file systems, our files and the requested mounts. A requested mount
/// replaces a default one with the same target. As in Docker, a directory of the host at `/dev`
/// also replaces those below it, because it brings its own. Parents come before their children.
pub(crate) fn all(input: &Input<'_>) -> Vec<OciMount> {
    let mut own = default_mounts(input);
    own.extend(files(input));
    if input.record.spec.container.init {
        let program = input.minirun.display().to_string();
        own.push(mount(
            INIT,
            "bind",
            &program,
            ["bind", "ro", "nosuid", "nodev"]
                .map(str::to_owned)
                .to_vec(),
        ));
    }
    let requested: Vec<OciMount> = input
        .record
        .mounts
        .iter()
        .map(|mount| requested_mount(mount, input))
        .collect();
    let has_host_devices = input.record.mounts.iter().any(|mount| {
        mount.target == Path::new(DEVICES) && matches!(mount.kind, MountKind::Bind { .. })
    });
    own.retain(|mount| {
        let target = mount.destination();
        let is_covered = has_host_devices && target.starts_with(DEVICES);
        !is_covered && requested.iter().all(|other| other.destination() != target)
    });
    own.extend(requested);
    own.sort_by_key(|mount| mount.destination().components().count());
    own.insert(0, root(input));
    own
}

/// The overlay that becomes the root (an extension of our runtime: a first mount on `/`).
fn root(input: &Input<'_>) -> OciMount {
    let root = &input.root;
    let lower: Vec<String> = root
        .lower
        .iter()
        .map(|path| path.display().to_string())
        .collect();
    let mut options = vec![
        format!("lowerdir={}", lower.join(":")),
        format!("upperdir={}", root.upper.display()),
        format!("workdir={}", root.work.display()),
    ];
    options.extend(images::Snapshot::OPTIONS.map(|(key, value)| format!("{key}={value}")));
    options.extend(input.host.in_user_namespace.then(|| "userxattr".to_owned()));
    // The store syncs a step's files when they become a layer, so programs such as dpkg need not
    // wait for the disk.
    options.extend(input.record.spec.build_step.then(|| "volatile".to_owned()));
    options.extend(idmap(input));
    mount("/", "overlay", "overlay", options)
}

/// The option that lets a container with a user namespace see our files with the owners that they
/// have on the disk.
fn idmap(input: &Input<'_>) -> Option<String> {
    input.record.id_range.map(|_| "idmap".to_owned())
}

fn default_mounts(input: &Input<'_>) -> Vec<OciMount> {
    let spec = &input.record.spec;
    let access = if spec.container.privileged {
        "rw"
    } else {
        "ro"
    };
    let list = |options: &[&str]| {
        options
            .iter()
            .map(|option| (*option).to_owned())
            .collect::<Vec<_>>()
    };
    let sysfs = if input.host.in_user_namespace && input.namespaces.network.is_none() {
        // Only the owner of a network namespace may mount its sysfs.
        mount("/sys", "bind", "/sys", list(&["rbind", "rprivate", "rro"]))
    } else {
        let options = list(&["nosuid", "noexec", "nodev", access]);
        mount("/sys", "sysfs", "sysfs", options)
    };
    let mut result = vec![
        mount(
            "/proc",
            "proc",
            "proc",
            list(&["nosuid", "noexec", "nodev"]),
        ),
        mount(
            "/dev",
            "tmpfs",
            "tmpfs",
            list(&["nosuid", "strictatime", "mode=755", "size=65536k"]),
        ),
        mount(
            "/dev/pts",
            "devpts",
            "devpts",
            list(&[
                "nosuid",
                "noexec",
                "newinstance",
                "ptmxmode=0666",
                "mode=0620",
                "gid=5",
            ]),
        ),
        sysfs,
        mount(
            "/sys/fs/cgroup",
            "cgroup",
            "cgroup",
            list(&["nosuid", "noexec", "nodev", "relatime", access]),
        ),
    ];
    let mqueue = mount(
        "/dev/mqueue",
        "mqueue",
        "mqueue",
        list(&["nosuid", "noexec", "nodev"]),
    );
    match spec.container.ipc.0 {
        Sharing::Host | Sharing::Container(_) => {
            // A new mount of mqueue shows the messages of the IPC namespace it is made in. The host
            // itself may have no such mount.
            result.push(mqueue);
            let shared = input.namespaces.ipc.as_ref();
            let source = shared.map_or("/dev/shm".to_owned(), |ipc| ipc.shm.display().to_string());
            result.push(mount(
                "/dev/shm",
                "bind",
                &source,
                list(&["rbind", "rprivate"]),
            ));
        }
        _ => {
            let size = spec.container.shm_size.map_or(SHM_SIZE, |size| size.0);
            let mut options = list(&["nosuid", "noexec", "nodev", "mode=1777"]);
            options.push(format!("size={size}"));
            result.push(mqueue);
            result.push(mount("/dev/shm", "tmpfs", "shm", options));
        }
    }
    result
}

/// `resolv.conf`, `hostname` and `hosts`, writable as with Docker. A build step can't write to the
/// other two, because its changes would be lost; its `hostname` is a file of the image.
fn files(input: &Input<'_>) -> Vec<OciMount> {
    let is_step = input.record.spec.build_step;
    ["resolv.conf", "hostname", "hosts"]
        .into_iter()
        .filter(|name| !is_step || *name != "hostname")
        .map(|name| {
            let target = format!("/etc/{name}");
            let source = input.files.join(name).display().to_string();
            let mut options = vec!["rbind".to_owned(), "rprivate".to_owned()];
            options.extend(idmap(input));
            options.extend(is_step.then(|| "ro".to_owned()));
            mount(&target, "bind", &source, options)
        })
        .collect()
}

fn requested_mount(requested: &Mount, input: &Input<'_>) -> OciMount {
    let mounted = match &requested.kind {
        MountKind::Volume { name, .. } => input.mounted.get(name),
        _ => None,
    };
    let read_only = requested.read_only || mounted.is_some_and(|source| source.read_only);
    let access = if read_only { "ro" } else { "rw" }.to_owned();
    let bind = |source: PathBuf, recursive: bool| {
        let kind = if recursive { "rbind" } else { "bind" }.to_owned();
        // Not all other runtimes know the option.
        let knows_rro = input.host.read_only_trees && input.record.spec.runtime.is_none();
        let access = if read_only && recursive && knows_rro {
            "rro".to_owned()
        } else {
            access.clone()
        };
        let mut options = vec![kind, requested.propagation.clone(), access];
        let idmap = input.namespaces.idmapped.get(&requested.target);
        options.extend(idmap.map(|option| (*option).to_owned()));
        (Some(source), "bind", options)
    };
    let (source, kind, options) = match &requested.kind {
        MountKind::Bind { source, recursive } => bind(source.clone(), *recursive),
        MountKind::Volume { name, .. } => {
            let own = || volume::data(input.volumes, name);
            let part = input.subpaths.get(&requested.target);
            let source = part.or(mounted.map(|source| &source.path));
            bind(source.cloned().unwrap_or_else(own), true)
        }
        MountKind::Image { .. } => {
            let source = input.subpaths.get(&requested.target);
            bind(source.cloned().unwrap_or_default(), false)
        }
        MountKind::Tmpfs { options } => {
            let mut options = options.clone();
            options.push(access.clone());
            (Some("tmpfs".into()), "tmpfs", options)
        }
    };
    let mut mount = OciMount::default();
    mount.set_destination(requested.target.clone());
    mount.set_typ(Some(kind.to_owned()));
    mount.set_source(source);
    mount.set_options(Some(options));
    mount
}

fn mount(target: &str, kind: &str, source: &str, options: Vec<String>) -> OciMount {
    let mut mount = OciMount::default();
    mount.set_destination(target.into());
    mount.set_typ(Some(kind.to_owned()));
    mount.set_source(Some(source.into()));
    mount.set_options(Some(options));
    mount
}
