//! Idmapped mounts (mount_setattr(2), Linux 5.12): they show files with other owners than those on
//! the disk, so that a user namespace can use them without a chown. Only a process outside of that
//! namespace may create them, so the parent of init does it.

use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::MsFlags;
use nix::unistd::{setfsgid, setfsuid};

use super::options::Bind;
use super::{IdMap, MountPlan, filesystem, open_path, open_source, overlay};
use crate::error::{Error, ErrorKind, Result};
use crate::sys::{clone, mount, process};
use crate::user_namespace::Mappings;

/// The detached idmapped mounts of a container.
#[derive(Debug)]
pub(crate) struct MappedMounts {
    /// The overlay that becomes the root, if its layers are mapped.
    pub(crate) overlay: Option<OwnedFd>,
    /// The detached mount for each planned mount, if it is idmapped.
    pub(crate) mounts: Vec<Option<OwnedFd>>,
}

impl MappedMounts {
    /// Creates those of the planned mounts that have ID mappings.
    pub(crate) fn create(root: Option<&MountPlan>, mounts: &[MountPlan]) -> Result<MappedMounts> {
        let mut namespaces = Namespaces::default();
        let mut create = |planned: &MountPlan| -> Result<Option<OwnedFd>> {
            let Some(map) = &planned.id_map else {
                return Ok(None);
            };
            let namespace = namespaces.with(&map.mappings)?;
            match open_source(planned)? {
                Some(source) => mapped_bind(planned, &source, map, namespace).map(Some),
                None => mapped_overlay(planned, &map.mappings, namespace).map(Some),
            }
        };
        Ok(MappedMounts {
            overlay: root.map(&mut create).transpose()?.flatten(),
            mounts: mounts.iter().map(create).collect::<Result<_>>()?,
        })
    }
}

/// The kernel takes the mappings of a mount from a user namespace. Mounts with the same mappings
/// share one.
#[derive(Default)]
struct Namespaces(Vec<(Mappings, OwnedFd)>);

impl Namespaces {
    fn with(&mut self, mappings: &Mappings) -> Result<&OwnedFd> {
        let known = self.0.iter().position(|(known, _)| known == mappings);
        let index = known.unwrap_or(self.0.len());
        if known.is_none() {
            let namespace = mappings.create_namespace()?;
            self.0.push((mappings.clone(), namespace));
        }
        Ok(&self.0[index].1)
    }
}

/// Whether the file system at `path` can be mapped to a user namespace. With `recursive`, whether
/// all mounts below it can, too.
pub fn can_map_ids(path: &Path, recursive: bool, user_namespace: &OwnedFd) -> bool {
    let tree = open_path(path)
        .ok()
        .and_then(|source| mount::clone_tree(source.as_fd(), recursive).ok());
    tree.is_some_and(|tree| mount::map_ids(tree.as_fd(), user_namespace.as_fd(), recursive).is_ok())
}

fn mapped_bind(
    planned: &MountPlan,
    source: &OwnedFd,
    map: &IdMap,
    namespace: &OwnedFd,
) -> Result<OwnedFd> {
    let path = &planned.source;
    let tree = mount::clone_tree(source.as_fd(), planned.options.bind == Some(Bind::Tree))
        .map_err(Error::sys("clone", path.display()))?;
    mount::map_ids(tree.as_fd(), namespace.as_fd(), map.recursive).map_err(not_mapped(path))?;
    // The clone is a peer of the host's mount, to which the container's mounts must not propagate.
    mount::propagate(tree.as_fd(), MsFlags::MS_SLAVE | MsFlags::MS_REC)
        .map_err(Error::sys("set the propagation of", path.display()))?;
    Ok(tree)
}

/// An overlay can't be mapped itself, but its layers can (Linux 5.19). Before Linux 6.15, they must
/// be attached. So a thread with its own mount namespace covers each layer with a mapped mount of
/// itself.
fn mapped_overlay(
    planned: &MountPlan,
    mappings: &Mappings,
    namespace: &OwnedFd,
) -> Result<OwnedFd> {
    let create = || {
        clone::unshare(libc::CLONE_NEWNS).map_err(Error::sys("create", "a mount namespace"))?;
        let root = open_path(Path::new("/"))?;
        mount::propagate(root.as_fd(), MsFlags::MS_PRIVATE | MsFlags::MS_REC)
            .map_err(Error::sys("make private", "/"))?;
        // All are cloned before one is attached, because one may be below another.
        let mut covers = Vec::new();
        for path in layer_directories(planned)? {
            let directory = open_path(&path)?;
            let cover = mount::clone_tree(directory.as_fd(), false)
                .map_err(Error::sys("clone", path.display()))?;
            mount::map_ids(cover.as_fd(), namespace.as_fd(), false).map_err(not_mapped(&path))?;
            covers.push((cover, directory, path));
        }
        for (cover, directory, path) in covers {
            mount::attach(cover.as_fd(), directory.as_fd())
                .map_err(Error::sys("attach", path.display()))?;
        }
        // An overlay writes to its upper layer with the credentials of whoever mounted it.
        let (uid, gid) = mappings.root()?;
        create_files_as(uid.as_raw(), gid.as_raw())?;
        filesystem::make(planned, None)
    };
    clone::in_thread(create).map_err(|error| error.within("mount overlay as the root file system"))
}

/// Makes the calling thread create files as this user and group of the host, with its capabilities
/// unchanged. An idmapped mount refuses users that it can't map, and so does a file system of a
/// user namespace.
///
/// # Errors
/// If the kernel refuses to change the thread's capabilities.
pub fn create_files_as(uid: u32, gid: u32) -> Result<()> {
    let [effective, permitted, inheritable] =
        process::capabilities().map_err(Error::sys("read", "the capabilities"))?;
    setfsgid(gid.into());
    setfsuid(uid.into());
    // That has dropped the capabilities for files.
    process::set_capabilities(effective, permitted, inheritable)
        .map_err(Error::sys("set", "the capabilities"))
}

/// The lower layers, and the directory that contains `upperdir` and `workdir`: these two must be on
/// one mount.
fn layer_directories(planned: &MountPlan) -> Result<Vec<PathBuf>> {
    let option = |name: &str| {
        let found = planned.options.data.iter().find(|(key, _)| key == name);
        found.and_then(|(_, value)| value.as_deref())
    };
    let lower = option("lowerdir").map(overlay::split).unwrap_or_default();
    let mut directories: Vec<PathBuf> = lower.into_iter().map(PathBuf::from).collect();
    let parent = |name: &str| option(name).and_then(|path| Path::new(path).parent());
    if parent("upperdir") != parent("workdir") {
        return Err(Error::invalid(
            "with ID mappings, upperdir and workdir must be in the same directory",
        ));
    }
    directories.extend(parent("upperdir").map(Path::to_owned));
    Ok(directories)
}

fn not_mapped(path: &Path) -> impl FnOnce(Errno) -> Error {
    move |errno| {
        let why = match errno {
            Errno::ENOSYS => "idmapped mounts need Linux 5.12 or newer",
            Errno::EINVAL => "its file system does not support idmapped mounts",
            _ => return Error::sys("map the IDs of", path.display())(errno),
        };
        let message = format!("map the IDs of {}: {why}", path.display());
        Error::new(ErrorKind::Unsupported, message)
    }
}
