//! New file systems, by fsopen(2).

use std::ffi::{CString, OsStr};
use std::fs::{File, Permissions};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, openat, readlinkat};
use nix::sys::stat::{Mode, fstat};
use nix::unistd::{chdir, fchdir};

use super::MountPlan;
use super::options::Options;
use super::overlay;
use crate::error::{Error, ErrorKind, Result};
use crate::safefs;
use crate::sys::mount::{Context, attr};

/// Virtual file systems. For these, read-only is a flag of the mount, not of the file system.
const VIRTUAL: [&str; 8] = [
    "proc", "sysfs", "tmpfs", "mqueue", "devpts", "cgroup", "cgroup2", "overlay",
];

/// Creates a file system and a detached mount of it, which will hide the directory `covered` if
/// that exists already.
pub(crate) fn make(planned: &MountPlan, covered: Option<&OwnedFd>) -> Result<OwnedFd> {
    let kind = terminated(&planned.kind)?;
    let context = Context::open(&kind).map_err(|errno| match errno {
        Errno::ENODEV => Error::new(
            ErrorKind::Unsupported,
            format!(
                "the kernel does not support the file system {:?}",
                planned.kind
            ),
        ),
        _ => Error::sys("open file system", &planned.kind)(errno),
    })?;
    let refused = |what: &str, errno: Errno| {
        let what = match context.last_message() {
            Some(complaint) => format!("{what} ({complaint})"),
            None => what.to_owned(),
        };
        Error::sys("configure", what)(errno)
    };
    set_source(&context, &planned.source).map_err(|errno| refused("source", errno))?;
    let options = &planned.options;
    let mut numbered = None;
    for (key, value) in data(planned, covered)? {
        if let ("overlay", "lowerdir", Some(layers)) = (planned.kind.as_str(), key.as_str(), &value)
        {
            numbered = overlay::set_layers(&context, layers)?;
            continue;
        }
        let name = terminated(&key)?;
        let set = match &value {
            Some(value) => context.string(&name, &terminated(value)?),
            None => context.flag(&name),
        };
        set.map_err(|errno| refused(&format!("option {key}"), errno))?;
    }
    for flag in &options.superblock {
        context
            .flag(&terminated(flag)?)
            .map_err(|errno| refused(flag, errno))?;
    }
    let read_only = options.own.set & attr::RDONLY != 0;
    if read_only && !VIRTUAL.contains(&planned.kind.as_str()) {
        context.flag(c"ro").map_err(|errno| refused("ro", errno))?;
    }
    let mount = || {
        context
            .mount(options.own.set)
            .map_err(|errno| refused("it", errno))
    };
    let made = match &numbered {
        Some(_) => in_directory(overlay::DESCRIPTORS, mount)?,
        None => mount()?,
    };
    if let Some(covered) = covered.filter(|_| options.copy_up && planned.kind == "tmpfs") {
        copy_directory(covered, &made).map_err(Error::sys("copy up into", "the new tmpfs"))?;
    }
    Ok(made)
}

/// Runs `work` in another working directory.
fn in_directory<T>(directory: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let before = super::open_path(Path::new("."))?;
    chdir(directory).map_err(Error::sys("enter", directory))?;
    let done = work();
    fchdir(before).map_err(Error::sys("return from", directory))?;
    done
}

/// Options of the file system. A tmpfs without a mode gets that of the directory that it covers, or
/// else the kernel's 1777.
fn data(planned: &MountPlan, covered: Option<&OwnedFd>) -> Result<Vec<(String, Option<String>)>> {
    let mut data = planned.options.data.clone();
    if let Some(covered) = covered
        && planned.kind == "tmpfs"
        && !data.iter().any(|(key, _)| key == "mode")
    {
        let status = fstat(covered).map_err(Error::sys("stat", planned.destination.display()))?;
        data.push((
            "mode".to_owned(),
            Some(format!("{:o}", status.st_mode & 0o7777)),
        ));
    }
    Ok(data)
}

fn set_source(context: &Context, source: &Path) -> Result<(), Errno> {
    let source = CString::new(source.as_os_str().as_encoded_bytes()).map_err(|_| Errno::EINVAL)?;
    if source.is_empty() {
        Ok(())
    } else {
        context.string(c"source", &source)
    }
}

/// Copies a directory into a new tmpfs. Each file is opened once, without following links, because
/// another container may replace it meanwhile with a link to a file of the host.
fn copy_directory(from: &OwnedFd, to: &OwnedFd) -> std::io::Result<()> {
    let open = |directory: &OwnedFd, name: &OsStr| {
        let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        openat(directory, name, flags, Mode::empty())
    };
    for entry in std::fs::read_dir(safefs::path_of(from))? {
        let name = entry?.file_name();
        let source = open(from, &name)?;
        let target = safefs::path_of(to).join(&name);
        let status = fstat(&source)?;
        let kind = status.st_mode & libc::S_IFMT;
        match kind {
            libc::S_IFLNK => symlink(readlinkat(&source, "")?, &target)?,
            libc::S_IFDIR => {
                std::fs::create_dir(&target)?;
                copy_directory(&source, &open(to, &name)?)?;
            }
            libc::S_IFREG => {
                let mut content = File::open(safefs::path_of(&source))?;
                std::io::copy(&mut content, &mut File::create_new(&target)?)?;
            }
            _ => continue,
        }
        lchown(&target, Some(status.st_uid), Some(status.st_gid))?;
        if kind != libc::S_IFLNK {
            std::fs::set_permissions(&target, Permissions::from_mode(status.st_mode & 0o7777))?;
        }
    }
    Ok(())
}

pub(super) fn terminated(text: &str) -> Result<CString> {
    CString::new(text)
        .map_err(|_| Error::invalid(format!("mount option {text:?} contains a zero byte")))
}

/// Creates a private file system with these options.
pub(crate) fn private(kind: &str, words: &[&str]) -> Result<OwnedFd> {
    let options: Options = super::options::parse(words.iter().copied());
    let planned = MountPlan {
        destination: PathBuf::from("/"),
        kind: kind.to_owned(),
        source: PathBuf::from(kind),
        options,
        id_map: None,
    };
    make(&planned, None)
}
