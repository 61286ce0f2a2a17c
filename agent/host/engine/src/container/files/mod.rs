//! The files of a container as its processes see them, with its volumes and bind mounts, whether it
//! runs or not.
//!
//! The container is not trusted: it may have links to anywhere, and change them during a copy. So
//! paths are only ever opened inside its root, by the kernel ([`in_root`]), and trees are read and
//! written by descriptor ([`Extractor`]).

mod view;
pub(crate) mod writable_layer;

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};

use images::layer::{Extractor, IdShift, Owner, write_tar_of};
use nix::fcntl::OFlag;
use nix::sys::statvfs::{FsFlags, fstatvfs};
use spec::copy::{self, Existing, PathSuffix, Placement};
use sys::files::{beneath, if_there};

use crate::container::Containers;
use crate::error::{Error, Result};
use crate::record::{IdRange, MountKind, Record, records, running};
use crate::rootfs::{self, in_root};
use crate::volume::mounted::on_own_thread;
use view::View;

/// How files are copied. These are the options of `docker cp`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CopyOptions {
    /// If the source is a symlink, copy its target.
    pub follow_link: bool,
    /// Copies in the container belong to its user, if it has one; otherwise they keep the IDs of
    /// their owner and group. Copies on the host keep their owner; otherwise they belong to the
    /// caller.
    pub archive: bool,
}

impl CopyOptions {
    fn owner_on_host(self) -> Owner {
        if self.archive {
            Owner::Original
        } else {
            Owner::Caller
        }
    }
}

/// Access to the files of a container. A stopped container can't be started or removed until this
/// is dropped.
#[derive(Debug)]
pub struct ContainerFiles {
    record: Record,
    view: View,
}

/// A file or directory of a container.
#[derive(Debug)]
pub struct FileInfo {
    /// The last part of its path; `.` if the path ends like that.
    pub name: OsString,
    /// The metadata of the file. For a symlink, it describes the link itself.
    pub metadata: fs::Metadata,
    /// The absolute path in the container that the file leads to, if it is a symlink.
    pub link_target: Option<PathBuf>,
}

impl Containers<'_> {
    /// Opens the files of a container.
    ///
    /// # Errors
    /// No such container, or one of its volumes or bind mounts can't be mounted.
    pub fn files(&self, name: &str) -> Result<ContainerFiles> {
        let record = records::find(&self.base.layout, name)?;
        let view = View::open(self.base, &record)?;
        Ok(ContainerFiles { record, view })
    }
}

impl ContainerFiles {
    /// Describes what [`write_archive`](Self::write_archive) would write.
    ///
    /// # Errors
    /// The path is missing, or I/O errors.
    pub fn stat(&self, path: &Path) -> Result<FileInfo> {
        let side = self.side();
        let source = side.source(path, false)?;
        let metadata = fs::symlink_metadata(beneath(&source.directory, &source.name))
            .map_err(side.failed("look up", path))?;
        let follow = || in_root::resolve(side.root, &side.absolute(path)?);
        let link_target = metadata.is_symlink().then(follow).transpose();
        Ok(FileInfo {
            name: source.copy_name,
            metadata,
            link_target: link_target.map_err(side.failed("follow", path))?,
        })
    }

    /// Copies a file or directory of the host into the container, by the rules of `docker cp`.
    /// Returns the bytes of all files.
    ///
    /// # Errors
    /// The source or the directory of the target is missing, the target is read-only, a file and a
    /// directory have the same name, or I/O errors. Files that were copied before stay.
    pub fn copy_in(&self, source: &Path, target: &Path, options: &CopyOptions) -> Result<u64> {
        let host = open_host_root()?;
        let source = Side::host(&host).source(source, options.follow_link)?;
        let (directory, name) = self.side().target(target, &source)?;
        self.as_its_root(|| {
            let extractor = self.extractor(&directory, options)?;
            Ok(extractor.copy(source.directory.as_fd(), &source.name, &name)?)
        })
    }

    /// Makes `target` a copy of a file or a symbolic link of the host. Unlike with
    /// [`copy_in`](Self::copy_in), a link at `target` is replaced, not followed.
    ///
    /// # Errors
    /// As [`copy_in`](Self::copy_in).
    pub fn replace(&self, source: &Path, target: &Path) -> Result<u64> {
        let host = open_host_root()?;
        let source = Side::host(&host).source(source, false)?;
        let resolved = in_root::resolve_parent(self.view.root(), target)
            .map_err(self.side().failed("copy to", target))?;
        let (Some(directory), Some(name)) = (resolved.parent(), resolved.file_name()) else {
            let target = self.side().show(target);
            return Err(Error::Invalid(format!("can't replace {target} by a file")));
        };
        self.as_its_root(|| {
            let extractor = self.extractor(directory, &CopyOptions::default())?;
            Ok(extractor.copy(source.directory.as_fd(), &source.name, name)?)
        })
    }

    /// Copies a file or directory of the container to the host, by the rules of `docker cp`.
    /// Returns the bytes of all files.
    ///
    /// # Errors
    /// As [`copy_in`](Self::copy_in).
    pub fn copy_out(&self, source: &Path, target: &Path, options: &CopyOptions) -> Result<u64> {
        let source = self.side().source(source, options.follow_link)?;
        copy_to_host(&source, target, options, self.shift_out())
    }

    /// Writes a file or directory of the container to `out` as a tar archive.
    ///
    /// # Errors
    /// The source is missing, or I/O errors.
    pub fn write_archive(
        &self,
        source: &Path,
        options: &CopyOptions,
        out: impl Write,
    ) -> Result<()> {
        let source = self.side().source(source, options.follow_link)?;
        let directory = source.directory.as_fd();
        Ok(write_tar_of(
            directory,
            &source.name,
            &source.copy_name,
            self.shift_out(),
            out,
        )?)
    }

    /// Extracts a tar archive to a directory of the container. Returns the bytes of the expanded
    /// archive.
    ///
    /// # Errors
    /// The directory is missing or read-only, the archive is damaged, or I/O errors. Files that
    /// were extracted before stay.
    pub fn extract(
        &self,
        archive: impl Read + Send,
        directory: &Path,
        options: &CopyOptions,
    ) -> Result<u64> {
        self.as_its_root(|| Ok(self.extractor(directory, options)?.extract(archive)?))
    }

    /// Creates a directory and its missing parents.
    ///
    /// # Errors
    /// I/O errors.
    pub fn create_directories(&self, path: &Path) -> Result<()> {
        self.as_its_root(|| {
            in_root::create_directories(self.view.root(), path)
                .map(drop)
                .map_err(self.side().failed("create", path))
        })
    }

    /// Removes a file, or a directory with its content. It may be missing.
    ///
    /// # Errors
    /// I/O errors.
    pub fn remove(&self, path: &Path) -> Result<()> {
        if_there(in_root::remove(self.view.root(), path))
            .map(drop)
            .map_err(self.side().failed("remove", path))
    }

    fn extractor(&self, directory: &Path, options: &CopyOptions) -> Result<Extractor<'_>> {
        let side = self.side();
        let opened = side.open_directory(directory)?;
        if fstatvfs(&opened).is_ok_and(|mount| mount.flags().contains(FsFlags::ST_RDONLY)) {
            return Err(Error::Refused(format!(
                "can't copy to {}: it is read-only; copy to a writable volume of the container",
                side.show(directory)
            )));
        }
        let mounts = self.record.mounts.iter();
        let innermost = mounts
            .filter(|mount| directory.starts_with(&mount.target))
            .max_by_key(|mount| &mount.target);
        if !self.view.is_running
            && innermost.is_some_and(|mount| matches!(mount.kind, MountKind::Tmpfs { .. }))
        {
            return Err(Error::Refused(format!(
                "can't copy to {}: it is a tmpfs, which is empty at each start; start the container first",
                side.show(directory)
            )));
        }
        let user = &self.record.process.user;
        let owner = if options.archive && !user.is_empty() {
            let identity = rootfs::identity(self.view.root(), user, &[])?;
            Owner::Fixed(identity.uid, identity.gid)
        } else {
            Owner::Original
        };
        let shift_in = self.shift_out().map(|out| IdShift {
            from: out.to,
            to: out.from,
            ..out
        });
        Ok(Extractor::new(self.view.root().as_fd(), directory, owner)
            .with_shift(shift_in)
            .durable())
    }

    /// Returns the shift from the IDs that the view shows to those that the container sees, if they
    /// differ.
    fn shift_out(&self) -> Option<IdShift> {
        self.view.id_range.map(|range| IdShift {
            from: (range.uid, range.gid),
            to: (0, 0),
            count: IdRange::SIZE,
        })
    }

    /// Runs `work` so that new files belong to the container's root.
    fn as_its_root<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let Some(range) = self.view.id_range else {
            return work();
        };
        on_own_thread(|| {
            runtime::create_files_as(range.uid, range.gid)
                .map_err(running::failed("write to", &self.record.name))?;
            work()
        })
    }

    fn side(&self) -> Side<'_> {
        Side {
            root: self.view.root(),
            container: Some(&self.record.name),
        }
    }
}

/// Writes the content of a directory of the host to `out` as a tar archive.
///
/// # Errors
/// I/O errors.
pub fn archive_directory(path: &Path, out: impl Write) -> Result<()> {
    let directory = File::open(path).map_err(Error::io("open", path))?;
    let here = OsStr::new(".");
    Ok(write_tar_of(directory.as_fd(), here, here, None, out)?)
}

/// Extracts a tar archive to a directory of the host, outside of which it can't write.
///
/// # Errors
/// The archive is damaged or has a device, or I/O errors.
pub fn extract_directory(archive: impl Read + Send, path: &Path) -> Result<()> {
    let root = File::open(path).map_err(Error::io("open", path))?;
    let extractor = Extractor::new(root.as_fd(), Path::new("/"), Owner::Original);
    extractor.without_devices().extract(archive)?;
    Ok(())
}

fn copy_to_host(
    source: &Source,
    target: &Path,
    options: &CopyOptions,
    shift: Option<IdShift>,
) -> Result<u64> {
    let host = open_host_root()?;
    let host = Side::host(&host);
    sys::root::refuse_link(target).map_err(host.failed("copy to", target))?;
    let (directory, name) = host.target(target, source)?;
    // The target directory is the root here, so that nothing from the container can be written
    // outside of it.
    let root = host.open_directory(&directory)?;
    let extractor = Extractor::new(root.as_fd(), Path::new("/"), options.owner_on_host())
        .with_shift(shift)
        .without_devices()
        .durable();
    Ok(extractor.copy(source.directory.as_fd(), &source.name, &name)?)
}

fn open_host_root() -> Result<OwnedFd> {
    Ok(File::open("/").map_err(Error::io("open", "/"))?.into())
}

/// One end of a copy: the host or the container.
struct Side<'a> {
    root: &'a OwnedFd,
    /// The name of the container; `None` for the host.
    container: Option<&'a str>,
}

/// The file or directory that is copied.
struct Source {
    directory: OwnedFd,
    /// Its name in `directory`.
    name: OsString,
    /// The name of its copy in a target directory; `.` if only its content is copied.
    copy_name: OsString,
    is_directory: bool,
}

impl<'a> Side<'a> {
    fn host(root: &'a OwnedFd) -> Side<'a> {
        Side {
            root,
            container: None,
        }
    }

    fn source(&self, given: &Path, follow_link: bool) -> Result<Source> {
        let find = || -> io::Result<Source> {
            let ending = PathSuffix::of(given);
            let path = self.absolute(given)?;
            let resolved = if follow_link || ending != PathSuffix::Name {
                in_root::resolve(self.root, &path)?
            } else {
                in_root::resolve_parent(self.root, &path)?
            };
            let here = OsStr::new(".");
            let name = resolved.file_name().unwrap_or(here);
            let parent = resolved.parent().unwrap_or(&resolved);
            let directory = in_root::open(self.root, parent, OFlag::O_PATH | OFlag::O_DIRECTORY)?;
            let is_directory = fs::symlink_metadata(beneath(&directory, name))?.is_dir();
            let copy_name = match ending {
                PathSuffix::Slash | PathSuffix::Dot if !is_directory => {
                    return Err(io::Error::from_raw_os_error(libc::ENOTDIR));
                }
                PathSuffix::Dot => here,
                PathSuffix::Slash | PathSuffix::Name => path.file_name().unwrap_or(name),
            };
            Ok(Source {
                directory,
                name: name.to_owned(),
                copy_name: copy_name.to_owned(),
                is_directory,
            })
        };
        find().map_err(self.failed("copy from", given))
    }

    /// The directory in which the copy is created, and its name there.
    fn target(&self, given: &Path, source: &Source) -> Result<(PathBuf, OsString)> {
        let find = || -> io::Result<(PathBuf, Existing)> {
            let resolved = in_root::resolve(self.root, &self.absolute(given)?)?;
            let existing = match if_there(in_root::open(self.root, &resolved, OFlag::O_PATH))? {
                None => Existing::Nothing,
                Some(found) => {
                    let found = File::from(found).metadata()?;
                    Existing::of(found.is_dir(), found.is_file())
                }
            };
            Ok((resolved, existing))
        };
        let (resolved, existing) = find().map_err(self.failed("copy to", given))?;
        let placement = copy::place(source.is_directory, existing, PathSuffix::of(given))
            .map_err(|why| Error::Invalid(format!("can't copy to {}: {why}", self.show(given))))?;
        Ok(match (placement, resolved.parent(), resolved.file_name()) {
            (Placement::AsTarget, Some(parent), Some(name)) => (parent.into(), name.into()),
            _ => (resolved, source.copy_name.clone()),
        })
    }

    fn open_directory(&self, path: &Path) -> Result<OwnedFd> {
        in_root::open(self.root, path, OFlag::O_PATH | OFlag::O_DIRECTORY)
            .map_err(self.failed("copy to directory", path))
    }

    /// Relative paths start at the container's root, or at the working directory on the host.
    fn absolute(&self, path: &Path) -> io::Result<PathBuf> {
        match self.container {
            Some(_) => Ok(Path::new("/").join(path)),
            None => std::path::absolute(path),
        }
    }

    fn show(&self, path: &Path) -> String {
        match self.container {
            Some(container) => format!("{container}:{}", path.display()),
            None => path.display().to_string(),
        }
    }

    fn failed(&self, operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
        Error::io(operation, self.show(path))
    }
}
