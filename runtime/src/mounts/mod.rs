//! The mounts of a specification. [`MountPlan`] has the decisions. The mounts are created in the
//! container's mount namespace, only by descriptor.

pub(crate) mod attributes;
pub(crate) mod cgroup;
pub(crate) mod devices;
pub(crate) mod filesystem;
pub(crate) mod idmap;
pub(crate) mod options;
pub(crate) mod overlay;
pub(crate) mod restrict;

use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::sys::stat::fstat;
use nix::sys::statfs::{PROC_SUPER_MAGIC, SYSFS_MAGIC};

use crate::error::{Error, ErrorKind, Result};
use crate::safefs::{self, Create, Root};
use crate::sys::mount::{self, attr};
use crate::user_namespace::Mappings;
use options::{Bind, Options};

/// A planned mount.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MountPlan {
    /// The absolute path inside the container.
    pub(crate) destination: PathBuf,
    /// The type of the file system; `bind` for bind mounts.
    pub(crate) kind: String,
    /// An absolute path of the host for binds, otherwise the source of the file system.
    pub(crate) source: PathBuf,
    pub(crate) options: Options,
    /// The mapping of the files' owners, if any. For an overlay, it applies to the layers.
    pub(crate) id_map: Option<IdMap>,
}

/// How a mount maps the owners of its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IdMap {
    pub(crate) mappings: Mappings,
    /// Whether the mapping also applies to all mounts below.
    pub(crate) recursive: bool,
}

impl IdMap {
    /// Uses the mount's own mappings. With the option `idmap` or `ridmap`, those of the container
    /// are the default.
    fn new(
        spec: &oci_spec::runtime::Mount,
        options: &Options,
        container: Option<&Mappings>,
    ) -> Result<Option<IdMap>> {
        let own = Mappings::new(
            spec.uid_mappings().as_deref().unwrap_or_default(),
            spec.gid_mappings().as_deref().unwrap_or_default(),
        );
        if own.is_none() && options.id_map.is_none() {
            return Ok(None);
        }
        let mappings = own.or_else(|| container.cloned()).ok_or_else(|| {
            Error::invalid(format!(
                "the idmapped mount at {} needs uidMappings and gidMappings, its own or those of the container",
                spec.destination().display()
            ))
        })?;
        Ok(Some(IdMap {
            mappings,
            recursive: options.id_map == Some(Bind::Tree),
        }))
    }
}

impl MountPlan {
    /// Plans a mount of the specification. Relative sources start from `bundle`. `container` has
    /// the ID mappings of the container.
    pub(crate) fn new(
        spec: &oci_spec::runtime::Mount,
        bundle: &Path,
        container: Option<&Mappings>,
    ) -> Result<MountPlan> {
        let destination = spec.destination().clone();
        let words = spec.options().iter().flatten().map(String::as_str);
        let mut options = options::parse(words);
        let mut kind = spec.typ().clone().unwrap_or_default();
        if kind == "bind" {
            options.bind = Some(options.bind.unwrap_or(Bind::One));
        }
        let source = match (spec.source(), options.bind) {
            (Some(source), Some(_)) => bundle.join(source),
            (Some(source), None) => source.clone(),
            (None, Some(_)) => {
                return Err(Error::invalid(format!(
                    "the bind mount at {} has no source",
                    destination.display()
                )));
            }
            (None, None) => PathBuf::from(&kind),
        };
        if options.bind.is_some() {
            "bind".clone_into(&mut kind);
        }
        if kind.is_empty() {
            return Err(Error::invalid(format!(
                "the mount at {} has neither type nor bind option",
                destination.display()
            )));
        }
        let id_map = IdMap::new(spec, &options, container)?;
        let is_root_overlay = kind == "overlay" && destination == Path::new("/");
        if id_map.is_some() && kind != "bind" && !is_root_overlay {
            return Err(Error::new(
                ErrorKind::Unsupported,
                format!(
                    "the {kind} mount at {} has ID mappings, which only bind mounts can have",
                    destination.display()
                ),
            ));
        }
        // Older specifications allow relative destinations, which start from the root.
        Ok(MountPlan {
            destination: Path::new("/").join(destination),
            kind,
            source,
            options,
            id_map,
        })
    }
}

/// The source of a bind mount.
#[derive(Debug)]
pub(crate) enum Source {
    /// A file or directory in this mount namespace.
    Path(OwnedFd),
    /// A detached mount.
    Detached(OwnedFd),
    /// A path in the container, which exists once the earlier mounts are made.
    InRoot(PathBuf),
}

/// Creates a mount in `root`. A read-only tmpfs stays writable, so that mount points and devices
/// can be created in it. It is returned, and the caller has to make it read-only.
pub(crate) fn make(
    root: &Root,
    planned: &MountPlan,
    source: Option<Source>,
    context: &Context,
) -> Result<Option<OwnedFd>> {
    let failed = |error: Error| {
        error.within(format!(
            "mount {} at {}",
            planned.kind,
            planned.destination.display()
        ))
    };
    let made = match (planned.kind.as_str(), source) {
        ("bind", Some(source)) => bind(root, planned, source).map(|()| None),
        ("cgroup" | "cgroup2", _) => cgroup::mount(root, planned, context).map(|()| None),
        ("tmpfs", _) if (planned.options.own.set | planned.options.all.set) & attr::RDONLY != 0 => {
            let mut writable = planned.clone();
            writable.options.own.set &= !attr::RDONLY;
            writable.options.all.set &= !attr::RDONLY;
            new(root, &writable).map(Some)
        }
        _ => new(root, planned).map(|_| None),
    };
    made.map_err(failed)
}

/// Creates a detached mount. It exists while the descriptor is open, or while a container uses it:
/// as the source `/proc/self/fd/N` of a bind mount, with the descriptor inherited.
///
/// `kind`, `source` and `options` are those of a mount in a specification. Network file systems use
/// the caller's network, not that of the container. This may change the working directory, so call
/// it in a thread that does not share it (`CLONE_FS`).
pub fn mount_detached(kind: &str, source: &Path, options: &[String]) -> Result<OwnedFd> {
    let mut spec = oci_spec::runtime::Mount::default();
    spec.set_typ(Some(kind.to_owned()));
    spec.set_source(Some(source.to_owned()));
    spec.set_options(Some(options.to_vec()));
    let planned = MountPlan::new(&spec, Path::new("/"), None)?;
    let Some(source) = open_source(&planned)? else {
        return filesystem::make(&planned, None);
    };
    let path = || planned.source.display();
    let recursive = planned.options.bind == Some(Bind::Tree);
    let tree = mount::clone_tree(source.as_fd(), recursive).map_err(Error::sys("clone", path()))?;
    for change in [planned.options.own, planned.options.all] {
        mount::change(tree.as_fd(), change).map_err(Error::sys("set the options of", path()))?;
    }
    Ok(tree)
}

/// Clones a mount as a detached one. `mount` must be in the mount namespace of the calling thread.
pub fn clone_mount(mount: &OwnedFd) -> Result<OwnedFd> {
    mount::clone_tree(mount.as_fd(), true).map_err(Error::sys("clone", "a mount"))
}

/// What mounts need to know about the container.
#[derive(Debug)]
pub(crate) struct Context {
    /// The container's cgroups, by controller.
    pub(crate) cgroups: std::collections::BTreeMap<String, PathBuf>,
    pub(crate) own_cgroup_namespace: bool,
}

/// Opens the source of a bind mount in the runtime's mount namespace.
pub(crate) fn open_source(planned: &MountPlan) -> Result<Option<OwnedFd>> {
    if planned.kind != "bind" {
        return Ok(None);
    }
    let mut options = File::options();
    options.read(true).custom_flags(OFlag::O_PATH.bits());
    let file = options.open(&planned.source).map_err(|error| {
        let what = format!("bind source {}", planned.source.display());
        let kind = match error.kind() {
            std::io::ErrorKind::NotFound => ErrorKind::InvalidSpec,
            std::io::ErrorKind::PermissionDenied => ErrorKind::Permission,
            _ => ErrorKind::Io,
        };
        Error::sys("open", what)(error).with_kind(kind)
    })?;
    Ok(Some(file.into()))
}

fn bind(root: &Root, planned: &MountPlan, source: Source) -> Result<()> {
    let tree = match source {
        Source::Path(source) => clone_source(planned, source)?,
        Source::Detached(tree) => tree,
        Source::InRoot(path) => {
            let source = root
                .find(&path)
                .map_err(Error::sys("open bind source", planned.source.display()))?;
            clone_source(planned, source)?
        }
    };
    let is_directory = safefs::is_directory(&tree);
    let (make, kind) = if is_directory.map_err(Error::sys("stat", planned.source.display()))? {
        (Create::Directory, "directory")
    } else {
        (Create::File, "file")
    };
    let target = mount_point(root, planned, make).map_err(|error| match error.kind() {
        ErrorKind::InvalidSpec => {
            let source = planned.source.display();
            error.within(format!("its source {source} is a {kind}"))
        }
        _ => error,
    })?;
    place(&tree, &target, planned)
}

/// Finds or creates the destination of a mount. It must not be a link to the root: `exec` would
/// enter that mount instead of the root.
fn mount_point(root: &Root, planned: &MountPlan, kind: Create) -> Result<OwnedFd> {
    let target = root.find_or_create(&planned.destination, kind)?;
    let identity = |fd| fstat(fd).map(|status| (status.st_dev, status.st_ino));
    if identity(target.as_fd()) == identity(root.as_fd()) {
        return Err(Error::invalid(format!(
            "{} leads to the root directory of the container",
            planned.destination.display()
        )));
    }
    Ok(target)
}

/// Creates the detached mount for a bind.
pub(crate) fn clone_source(planned: &MountPlan, source: OwnedFd) -> Result<OwnedFd> {
    let path = planned.source.display();
    match mount::clone_tree(source.as_fd(), planned.options.bind == Some(Bind::Tree)) {
        // From `mount_detached`. In another mount namespace than its own, it can be attached but
        // not cloned.
        Err(Errno::EINVAL) if planned.source.starts_with("/proc/self/fd") => Ok(source),
        Err(errno @ Errno::EINVAL) => Err(Error::caused(
            ErrorKind::Unsupported,
            format!(
                "clone {path}: something mounted there can't be cloned (a namespace file, or an unbindable mount)"
            ),
            errno,
        )),
        other => other.map_err(Error::sys("clone", path)),
    }
}

/// Mounts a new file system, and returns the mount.
fn new(root: &Root, planned: &MountPlan) -> Result<OwnedFd> {
    let kernel = matches!(planned.kind.as_str(), "proc" | "sysfs");
    let existed = planned.kind == "tmpfs" && root.find(&planned.destination).is_ok();
    let target = if kernel {
        // Writes to these must reach the kernel, so no symlinks are allowed (CVE-2019-16884,
        // CVE-2023-27561).
        match root.find_no_symlinks(&planned.destination) {
            Err(Errno::ELOOP) => {
                return Err(Error::invalid(format!(
                    "{} must not be a symbolic link",
                    planned.destination.display()
                )));
            }
            Err(Errno::ENOENT) => root.find_or_create(&planned.destination, Create::Directory)?,
            other => other.map_err(Error::sys(
                "open in the root file system",
                planned.destination.display(),
            ))?,
        }
    } else {
        mount_point(root, planned, Create::Directory)?
    };
    let (tree, lacking) = match filesystem::make(planned, existed.then_some(&target)) {
        // Another user namespace can't mount a file system of the host's network namespace, but can
        // bind it.
        Err(error) if planned.kind == "sysfs" && error.kind() == ErrorKind::Permission => {
            let host = open_path(Path::new("/sys"))?;
            let tree = mount::clone_tree(host.as_fd(), true).map_err(|_| error)?;
            // The host's cgroups and other file systems of the kernel come with it.
            (tree, Some(planned.options.own.set & !attr::ATIME))
        }
        other => (other?, None),
    };
    place(&tree, &target, planned)?;
    if let Some(attributes) = lacking {
        attributes::set_on_tree(&tree, attributes)?;
    }
    if kernel {
        let magic = if planned.kind == "proc" {
            PROC_SUPER_MAGIC
        } else {
            SYSFS_MAGIC
        };
        let there = root
            .find_no_symlinks(&planned.destination)
            .and_then(safefs::file_system);
        if there != Ok(magic) {
            return Err(Error::invalid(format!(
                "{} is not the expected mount",
                planned.destination.display()
            )));
        }
    }
    Ok(tree)
}

/// Sets the attributes of a detached mount and attaches it.
pub(crate) fn place(tree: &OwnedFd, target: &OwnedFd, planned: &MountPlan) -> Result<()> {
    let words = || format!("the options of {}", planned.destination.display());
    // New file systems have their attributes already.
    let own = match planned.kind.as_str() {
        "bind" | "cgroup" => planned.options.own,
        _ => mount::Change::default(),
    };
    mount::attach_changed(tree.as_fd(), target.as_fd(), own)
        .map_err(Error::sys("attach at", planned.destination.display()))?;
    mount::change(tree.as_fd(), planned.options.all).map_err(Error::sys("set", words()))?;
    if let Some(propagation) = planned.options.propagation {
        mount::propagate(tree.as_fd(), propagation).map_err(Error::sys("set", words()))?;
    }
    Ok(())
}

/// Opens a path in the runtime's mount namespace.
pub(crate) fn open_path(path: &Path) -> Result<OwnedFd> {
    let mut options = File::options();
    let file = options
        .read(true)
        .custom_flags(OFlag::O_PATH.bits())
        .open(path);
    file.map(OwnedFd::from)
        .map_err(Error::sys("open", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_are_planned() {
        let check = |json: &str, expected: Result<(&str, &str, &str), &str>| {
            let spec: oci_spec::runtime::Mount = serde_json::from_str(json).unwrap();
            let planned = MountPlan::new(&spec, Path::new("/bundle"), None);
            match (planned, expected) {
                (Ok(planned), Ok((destination, kind, source))) => {
                    assert_eq!(
                        (
                            planned.destination.to_str().unwrap(),
                            planned.kind.as_str(),
                            planned.source.to_str().unwrap()
                        ),
                        (destination, kind, source),
                        "{json}"
                    );
                }
                (Err(error), Err(part)) => {
                    assert!(error.chain().contains(part), "{json}: {}", error.chain())
                }
                (planned, _) => panic!("{json}: {planned:?}"),
            }
        };
        check(
            r#"{"destination": "/proc", "type": "proc", "source": "proc"}"#,
            Ok(("/proc", "proc", "proc")),
        );
        check(
            r#"{"destination": "tmp", "type": "tmpfs"}"#,
            Ok(("/tmp", "tmpfs", "tmpfs")),
        );
        check(
            r#"{"destination": "/a", "source": "rel", "options": ["rbind"]}"#,
            Ok(("/a", "bind", "/bundle/rel")),
        );
        check(
            r#"{"destination": "/a", "type": "none", "source": "/abs", "options": ["bind"]}"#,
            Ok(("/a", "bind", "/abs")),
        );
        check(
            r#"{"destination": "/a", "type": "bind", "source": "/abs"}"#,
            Ok(("/a", "bind", "/abs")),
        );
        check(r#"{"destination": "/a", "type": "bind"}"#, Err("no source"));
        check(r#"{"destination": "/a"}"#, Err("neither type"));
        check(
            r#"{"destination": "/a", "source": "/b", "options": ["bind", "idmap"]}"#,
            Err("needs uidMappings"),
        );
        check(
            r#"{"destination": "/a", "type": "tmpfs", "uidMappings": [{"containerID": 0, "hostID": 9, "size": 1}]}"#,
            Err("only bind mounts"),
        );
    }
}
