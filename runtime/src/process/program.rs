//! The last steps of every process in a container: drops privileges and executes the program.

use std::ffi::{CString, OsString};
use std::io::{BufRead, Read};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, OpenHow, ResolveFlag, fcntl, openat2};
use nix::sys::stat::{Mode, SFlag, fstat, makedev, umask};
use nix::unistd::{Gid, Uid, fchdir, fchown};

use super::sync::{Channel, Report};
use crate::error::{Error, ErrorKind, Result};
use crate::safefs::{Proc, is_character_device};
use crate::spec::process::ProcessPlan;
use crate::sys::{descriptors, process};

/// Writes settings to the host's `/proc`, while it is still accessible.
pub(crate) fn write_settings(plan: &ProcessPlan, proc: &Proc) -> Result<()> {
    if let Some(value) = plan.oom_score_adj {
        set_oom_score(proc, "self", value)?;
    }
    if let Some(profile) = &plan.apparmor_profile {
        let value = format!("exec {profile}");
        let write = |path| proc.write(path, value.as_bytes());
        write("self/attr/apparmor/exec")
            .or_else(|_| write("self/attr/exec"))
            .map_err(|errno| match errno {
                Errno::ENOENT | Errno::EINVAL => Error::new(
                    ErrorKind::Unsupported,
                    format!(
                        "AppArmor profile {profile:?} is not loaded: load it with apparmor_parser, or run without it"
                    ),
                ),
                _ => Error::sys("set AppArmor profile", profile)(errno),
            })?;
    }
    if let Some(label) = &plan.selinux_label {
        proc.write("self/attr/exec", label.as_bytes())
            .map_err(Error::sys("set SELinux label", label))?;
    }
    Ok(())
}

/// Sets the OOM score adjustment of a process: `self`, or its ID.
pub(crate) fn set_oom_score(proc: &Proc, process: &str, value: i32) -> Result<()> {
    let path = format!("{process}/oom_score_adj");
    proc.write(&path, value.to_string().as_bytes())
        .map_err(|errno| {
            let kind = if errno == Errno::EACCES {
                ErrorKind::Limit
            } else {
                ErrorKind::Io
            };
            Error::sys("set oom_score_adj to", value)(errno).with_kind(kind)
        })
}

/// Raises the hard limits of process `pid` (0 for this one) as far as the plan needs it. In a user
/// namespace, it could not do that itself.
pub(crate) fn raise_hard_limits(plan: &ProcessPlan, pid: i32) {
    for limit in &plan.rlimits {
        // If this fails, setting the limit fails later, with an explanation.
        let _ = process::raise_hard_limit(pid, limit.resource, limit.hard);
    }
}

/// Sets scheduling and I/O priority, which needs privileges, and the memory policy and the
/// execution domain.
pub(crate) fn set_attributes(plan: &ProcessPlan) -> Result<()> {
    if let Some(policy) = &plan.memory_policy {
        process::set_memory_policy(policy.mode, &policy.nodes)
            .map_err(Error::sys("set", "linux.memoryPolicy"))?;
    }
    if let Some(domain) = plan.personality {
        process::set_personality(domain).map_err(Error::sys("set", "linux.personality"))?;
    }
    if let Some((class, priority)) = plan.io_priority {
        process::set_io_priority(class, priority)
            .map_err(Error::sys("set", "process.ioPriority"))?;
    }
    if let Some(scheduling) = plan.scheduling {
        process::set_scheduling(scheduling).map_err(Error::sys("set", "process.scheduler"))?;
    }
    Ok(())
}

/// Makes `streams` standard input, output and error.
pub(crate) fn place_streams(streams: &[OwnedFd; 3]) -> Result<()> {
    for (stream, number) in streams.iter().zip(0..) {
        descriptors::place(stream.as_fd(), number)
            .map_err(Error::sys("place standard stream", number))?;
    }
    Ok(())
}

/// Enters the working directory. It must be inside the root, because a link to a descriptor of the
/// host could lead out of it (CVE-2024-21626).
///
/// # Errors
/// [`ErrorKind::Permission`] if this user has no access, otherwise
/// [`ErrorKind::CommandNotExecutable`].
pub(crate) fn enter_directory(path: &Path) -> Result<(), Error> {
    let failed = || {
        let fail = Error::sys("enter working directory", path.display());
        move |errno: Errno| match errno {
            Errno::EACCES => fail(errno),
            _ => fail(errno).with_kind(ErrorKind::CommandNotExecutable),
        }
    };
    let how = OpenHow::new()
        .flags(OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC)
        .resolve(ResolveFlag::RESOLVE_NO_MAGICLINKS);
    let directory = openat2(nix::fcntl::AT_FDCWD, path, how).map_err(failed())?;
    fchdir(&directory).map_err(failed())?;
    let now = process::working_directory().map_err(failed())?;
    if now.first() != Some(&b'/') {
        return Err(Error::invalid(format!(
            "working directory {} is outside the root file system",
            path.display()
        )));
    }
    Ok(())
}

/// Finds the program's file inside the container.
///
/// # Errors
/// [`ErrorKind::CommandNotFound`] and [`ErrorKind::CommandNotExecutable`].
pub(crate) fn find(plan: &ProcessPlan) -> Result<PathBuf> {
    let name = plan.name();
    let mut refusal = None;
    for candidate in plan.candidates() {
        match std::fs::metadata(&candidate) {
            Ok(metadata) if metadata.is_dir() => {
                refusal = Some("permission denied: it is a directory")
            }
            Ok(metadata) if metadata.permissions().mode() & 0o111 == 0 => {
                refusal = Some("permission denied: it is not executable")
            }
            Ok(_) => return Ok(candidate),
            // The container's user may have access where root does not.
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {
                return Ok(candidate);
            }
            Err(_) => {}
        }
    }
    let (kind, why) = match refusal {
        Some(why) => (ErrorKind::CommandNotExecutable, why),
        None if name.contains('/') => (
            ErrorKind::CommandNotFound,
            "no such file or directory in the container",
        ),
        None => (
            ErrorKind::CommandNotFound,
            "executable file not found in $PATH",
        ),
    };
    Err(cannot_execute(&name, kind, why))
}

/// Names only the first word of the program. A name with spaces is usually a whole command line,
/// whose arguments may be passwords, and the error reaches people who must not see those.
fn cannot_execute(name: &str, kind: ErrorKind, why: &str) -> Error {
    let message = match name.split_once(char::is_whitespace) {
        None => format!("can't execute {name:?}: {why}"),
        Some((first, _)) => format!(
            "can't execute {:?}: {why}; if that is a command line, pass the program and each argument separately",
            format!("{first} ...")
        ),
    };
    Error::new(kind, message)
}

/// The arguments of execve(2), which need no more allocation.
#[derive(Debug)]
pub(crate) struct PreparedExec {
    path: CString,
    args: Vec<*const libc::c_char>,
    env: Vec<*const libc::c_char>,
    /// Owns the strings that the pointers refer to.
    _strings: (Vec<CString>, Vec<CString>),
}

impl PreparedExec {
    /// Sets HOME from the container's `/etc/passwd` if it is not set.
    pub(crate) fn new(plan: &ProcessPlan, path: &Path) -> Result<PreparedExec> {
        let invalid = |_| Error::invalid("the path of the program contains a zero byte");
        let path = CString::new(path.as_os_str().as_bytes()).map_err(invalid)?;
        let args = plan.args.clone();
        let mut env = plan.env.clone();
        if plan.variable("HOME").is_none() {
            let mut home = b"HOME=".to_vec();
            home.extend(
                home_of(plan.uid)
                    .unwrap_or_else(|| OsString::from("/"))
                    .into_vec(),
            );
            env.extend(CString::new(home));
        }
        let pointers = |strings: &[CString]| {
            strings
                .iter()
                .map(|string| string.as_ptr())
                .chain([std::ptr::null()])
                .collect::<Vec<_>>()
        };
        Ok(PreparedExec {
            path,
            args: pointers(&args),
            env: pointers(&env),
            _strings: (args, env),
        })
    }

    fn execute(&self) -> Errno {
        // SAFETY: path, arguments and environment are terminated strings, the lists end in null,
        // and `self` owns them all.
        unsafe { libc::execve(self.path.as_ptr(), self.args.as_ptr(), self.env.as_ptr()) };
        Errno::last()
    }
}

fn home_of(uid: u32) -> Option<OsString> {
    const LONGEST: u64 = 16 << 20;
    // The image may have a FIFO there, or a link to a device without an end or to a descriptor of
    // ours.
    let how = OpenHow::new()
        .flags(OFlag::O_RDONLY | OFlag::O_NONBLOCK | OFlag::O_NOCTTY | OFlag::O_CLOEXEC)
        .resolve(ResolveFlag::RESOLVE_NO_MAGICLINKS);
    let file = std::fs::File::from(openat2(nix::fcntl::AT_FDCWD, "/etc/passwd", how).ok()?);
    file.metadata().ok().filter(std::fs::Metadata::is_file)?;
    // name:password:uid:gid:comment:home:shell
    std::io::BufReader::new(file.take(LONGEST))
        .split(b'\n')
        .map_while(Result::ok)
        .find_map(|line| {
            let mut fields = line.split(|byte| *byte == b':').skip(2);
            let id: u32 = std::str::from_utf8(fields.next()?).ok()?.parse().ok()?;
            let home = fields.nth(2).filter(|home| home.starts_with(b"/"))?;
            (id == uid).then(|| OsString::from_vec(home.to_vec()))
        })
}

/// What the last steps need besides the plan.
#[derive(Debug)]
pub(crate) struct ExecContext<'a> {
    /// Gets the result.
    pub(crate) channel: &'a Channel,
    pub(crate) die_with_parent: bool,
    /// Descriptors from 3 on that stay open.
    pub(crate) preserve_fds: u32,
    /// Root could not enter the working directory, but its owner may be able to.
    pub(crate) directory_pending: bool,
    /// The program starts with all signals blocked, so that it gets them when it is ready.
    pub(crate) signals_wait: bool,
}

/// Drops all privileges that the plan does not grant, and executes the program. Returns only on
/// failure. `before` may run programs of the image, so it is confined like the program.
pub(crate) fn exec_program(
    plan: &ProcessPlan,
    program: &PreparedExec,
    context: &ExecContext<'_>,
    before: impl FnOnce() -> Result<()>,
) -> Error {
    let prepared = drop_privileges(plan, context)
        .and_then(|()| confine(plan, context.channel))
        .and_then(|()| before());
    match prepared {
        Ok(()) => exec_error(plan, program.execute()),
        Err(error) => error,
    }
}

fn drop_privileges(plan: &ProcessPlan, context: &ExecContext<'_>) -> Result<()> {
    chown_streams(plan.uid, plan.gid);
    if context.signals_wait {
        process::block_signals().map_err(Error::sys("block", "signals"))?;
    }
    umask(Mode::from_bits_truncate(plan.umask));
    // If one of the preserved numbers was not open, a descriptor of ours may have it. All of these
    // are closed on exec anyway.
    let first = context.preserve_fds.saturating_add(3);
    descriptors::close_on_exec_from(first)
        .map_err(Error::sys("mark", "descriptors to be closed"))?;
    for limit in &plan.rlimits {
        process::set_limit(limit.resource, limit.soft, limit.hard).map_err(|errno| {
            let what = format!(
                "resource limit {} to {} (hard {})",
                limit.resource as u32, limit.soft, limit.hard
            );
            let kind = if errno == Errno::EPERM {
                ErrorKind::Limit
            } else {
                ErrorKind::Io
            };
            Error::sys("set", what)(errno).with_kind(kind)
        })?;
    }
    plan.capabilities.apply_bounding()?;
    process::keep_capabilities(true).map_err(Error::sys("keep", "capabilities"))?;
    process::set_user(plan.uid, plan.gid, &plan.groups).map_err(|errno| {
        let hint = match errno {
            Errno::EINVAL => ", whose IDs or groups the user namespace does not map",
            _ => "",
        };
        Error::sys("become user", format!("{}:{}{hint}", plan.uid, plan.gid))(errno)
    })?;
    process::keep_capabilities(false).map_err(Error::sys("keep", "capabilities"))?;
    if context.directory_pending {
        enter_directory(&plan.cwd)
            .map_err(|error| error.with_kind(ErrorKind::CommandNotExecutable))?;
    }
    if context.die_with_parent {
        process::die_with_parent(true)
            .map_err(Error::sys("ask for", "a signal at the parent's end"))?;
        if context.channel.is_orphaned() {
            return Err(Error::new(ErrorKind::Io, "the parent has ended"));
        }
    }
    if plan.no_new_privileges {
        plan.capabilities.apply()?;
        process::no_new_privileges().map_err(Error::sys("set", "no_new_privs"))?;
    }
    Ok(())
}

/// Installs the seccomp filter, and drops the capabilities that were kept for that.
fn confine(plan: &ProcessPlan, channel: &Channel) -> Result<()> {
    channel.report(&Report::Executing)?;
    if plan.no_new_privileges {
        return set_filter(plan, channel);
    }
    // Installing a filter needs no_new_privs or CAP_SYS_ADMIN, which the program must not have.
    let [_, permitted, inheritable] =
        process::capabilities().map_err(Error::sys("read", "the capabilities"))?;
    process::set_capabilities(permitted, permitted, inheritable)
        .map_err(Error::sys("set", "the capabilities"))?;
    set_filter(plan, channel)?;
    plan.capabilities.apply()
}

fn set_filter(plan: &ProcessPlan, channel: &Channel) -> Result<()> {
    let Some(filter) = &plan.seccomp else {
        return Ok(());
    };
    let listener = process::set_seccomp(&filter.program, filter.flags)
        .map_err(Error::sys("install", "the seccomp filter"))?;
    if let Some(listener) = listener {
        channel.report(&Report::Listener(listener))?;
        if !channel.wait()? {
            process::exit_now(1);
        }
    }
    Ok(())
}

/// Gives standard streams that are pipes or terminals to the container's user, so that it can open
/// `/dev/stdout`. The null device is opened again inside the container, because the host's file
/// must not be changed.
fn chown_streams(uid: u32, gid: u32) {
    let input = std::io::stdin();
    let output = std::io::stdout();
    let errors = std::io::stderr();
    for stream in [input.as_fd(), output.as_fd(), errors.as_fd()] {
        let Ok(status) = fstat(stream) else { continue };
        let kind = SFlag::from_bits_truncate(status.st_mode & SFlag::S_IFMT.bits());
        if kind == SFlag::S_IFCHR && status.st_rdev == makedev(1, 3) {
            // If the container has no such device, the host's stays.
            let _ = reopen_null(stream);
        } else if status.st_uid != uid
            && [SFlag::S_IFIFO, SFlag::S_IFCHR, SFlag::S_IFSOCK].contains(&kind)
        {
            // A terminal keeps the group `tty`.
            let group = (kind == SFlag::S_IFIFO).then_some(Gid::from_raw(gid));
            // If this fails (a read-only file system, another user namespace), the stream itself
            // still works.
            let _ = fchown(stream, Some(Uid::from_raw(uid)), group);
        }
    }
}

fn reopen_null(stream: BorrowedFd<'_>) -> Result<(), Errno> {
    let access = OFlag::from_bits_truncate(fcntl(stream, FcntlArg::F_GETFL)?) & OFlag::O_ACCMODE;
    let how = OpenHow::new()
        .flags(access | OFlag::O_CLOEXEC | OFlag::O_NOCTTY | OFlag::O_NONBLOCK)
        .resolve(ResolveFlag::RESOLVE_NO_SYMLINKS);
    // Non-blocking, because the container may have a FIFO there, which would block until its other
    // end is opened.
    let null = openat2(nix::fcntl::AT_FDCWD, "/dev/null", how)?;
    if !is_character_device(&null, 1, 3)? {
        return Err(Errno::ENODEV);
    }
    fcntl(&null, FcntlArg::F_SETFL(OFlag::empty()))?;
    descriptors::place(null.as_fd(), stream.as_raw_fd())
}

/// Why the kernel did not execute the program.
fn exec_error(plan: &ProcessPlan, errno: Errno) -> Error {
    let name = plan.name();
    let (kind, why) = match errno {
        Errno::ENOENT => (
            ErrorKind::CommandNotFound,
            "no such file or directory: the program or its interpreter is not in the container",
        ),
        Errno::ENOTDIR => (
            ErrorKind::CommandNotFound,
            "a part of its path is not a directory",
        ),
        Errno::ENOEXEC => (
            ErrorKind::CommandNotExecutable,
            "exec format error: it is not a program for this architecture, nor a script with an interpreter line",
        ),
        Errno::EACCES => (
            ErrorKind::CommandNotExecutable,
            "permission denied: the user can't access the file or its directory, or it is on a noexec mount",
        ),
        Errno::E2BIG => (
            ErrorKind::CommandNotExecutable,
            "arguments and environment are too long",
        ),
        Errno::ENOMEM => (ErrorKind::Limit, "not enough memory within the limits"),
        other => (ErrorKind::CommandNotExecutable, other.desc()),
    };
    cannot_execute(&name, kind, why)
}
