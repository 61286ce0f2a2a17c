//! Protects the runtime's own program from containers (CVE-2019-5736).
//!
//! A process that enters a container still runs the runtime's program. The container could open it
//! as `/proc/PID/exe` and write to it later. So it runs from a read-only clone: a detached mount of
//! the program's file, which costs only another execve(2). Before Linux 5.12, it is a sealed copy
//! in memory.

use std::ffi::{CString, OsStr, OsString};
use std::fs::File;
use std::io::copy;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{AtFlags, FcntlArg, SealFlag, fcntl};
use nix::sys::statvfs::{FsFlags, fstatvfs};
use nix::unistd::execveat;
use rustix::fs::{MemfdFlags, memfd_create};

use super::mount::{self, Change, attr};
use super::{errno, process};
use crate::error::{Error, ErrorKind, Result};

const EXE: &str = "/proc/self/exe";
/// Set for the second execution, so that there is no third.
pub(crate) const MARK: &str = "_MINIRUN_PROTECTED";
const NAME: &std::ffi::CStr = c"minirun";

/// Executes this program again from a clone of itself that can't be written, unless it already runs
/// from one. For the start of `main`, in a process that will enter a container.
///
/// # Errors
/// Neither a clone nor a copy in memory can be made.
pub fn protect() -> Result<()> {
    let failed = || Error::sys("protect", "minirun's own program");
    let program = crate::mounts::open_path(Path::new(EXE))?;
    if is_protected(&program) {
        // Executed by descriptor, it would be listed by a number.
        return process::set_name(NAME).map_err(failed());
    }
    if std::env::var_os(MARK).is_some() {
        return Err(Error::new(
            ErrorKind::Unsupported,
            "minirun's own program can't be protected: is /proc mounted?",
        ));
    }
    match read_only_clone(&program) {
        Ok(clone) => execute(clone.as_fd()).map_err(failed()),
        Err(_) => sealed_copy()
            .and_then(|copy| execute(copy.as_fd()))
            .map_err(failed()),
    }
}

/// Creates a read-only clone of a runtime's program. If it is executed as `/proc/self/fd/N`,
/// [`protect`] has nothing to do. A caller that starts many containers can create it once, and save
/// the second execve(2) for each of them.
///
/// # Errors
/// The program is missing, or the kernel is older than 5.12: then it is to be executed by its path.
pub fn protected(program: &Path) -> Result<OwnedFd> {
    let opened = crate::mounts::open_path(program)?;
    read_only_clone(&opened).map_err(Error::sys("protect", program.display()))
}

/// A clone in no mount namespace, or a sealed copy: both have names that no file of a mounted file
/// system has.
fn is_protected(program: &OwnedFd) -> bool {
    let name = std::fs::read_link(EXE)
        .map(|path| path.into_os_string().into_vec())
        .unwrap_or_default();
    if name.starts_with(b"/memfd:minirun") {
        return true;
    }
    let read_only =
        fstatvfs(program).is_ok_and(|status| status.flags().contains(FsFlags::ST_RDONLY));
    // A daemon keeps using its clone after an upgrade has replaced the file.
    let name = name.strip_suffix(b" (deleted)").unwrap_or(&name);
    read_only && (name == b"/" || name.starts_with(b"(unreachable)"))
}

fn read_only_clone(program: &OwnedFd) -> Result<OwnedFd, Errno> {
    let clone = mount::clone_tree(program.as_fd(), false)?;
    mount::change(
        clone.as_fd(),
        Change {
            set: attr::RDONLY | attr::NOSUID | attr::NODEV,
            ..Change::default()
        },
    )?;
    Ok(clone)
}

fn sealed_copy() -> Result<OwnedFd, Errno> {
    let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
    // Kernels before 6.3 refuse the flag `EXEC`.
    let memory = memfd_create(NAME, flags | MemfdFlags::EXEC)
        .or_else(|_| memfd_create(NAME, flags))
        .map_err(errno)?;

    let failed = |error: std::io::Error| Errno::from_raw(error.raw_os_error().unwrap_or(libc::EIO));
    let mut memory = File::from(memory);
    copy(&mut File::open(EXE).map_err(failed)?, &mut memory).map_err(failed)?;
    let seals = SealFlag::F_SEAL_SEAL
        | SealFlag::F_SEAL_SHRINK
        | SealFlag::F_SEAL_GROW
        | SealFlag::F_SEAL_WRITE;
    fcntl(&memory, FcntlArg::F_ADD_SEALS(seals))?;
    Ok(memory.into())
}

/// Returns only if it fails.
fn execute(program: BorrowedFd<'_>) -> Result<(), Errno> {
    let terminated = |text: &OsStr| CString::new(text.as_bytes()).map_err(|_| Errno::EINVAL);
    let args = std::env::args_os()
        .map(|arg| terminated(&arg))
        .collect::<Result<Vec<_>, _>>()?;
    let mark = (OsString::from(MARK), OsString::from("1"));
    let env = std::env::vars_os().chain([mark]).map(|(name, value)| {
        let mut variable = name;
        variable.push("=");
        variable.push(value);
        terminated(&variable)
    });
    let env = env.collect::<Result<Vec<_>, _>>()?;

    execveat(program, c"", &args, &env, AtFlags::AT_EMPTY_PATH).map(drop)
}
