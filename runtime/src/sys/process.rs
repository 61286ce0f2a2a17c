//! System calls for credentials, capabilities and other attributes of the current process.

use std::ffi::CStr;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;

/// Calls prctl(2) with integer arguments.
fn prctl(
    option: libc::c_int,
    two: libc::c_ulong,
    three: libc::c_ulong,
) -> Result<libc::c_int, Errno> {
    let zero: libc::c_ulong = 0;
    // SAFETY: the options used below take integers, never pointers.
    Errno::result(unsafe { libc::prctl(option, two, three, zero, zero) })
}

/// Asks for SIGKILL when the parent ends. It is forgotten whenever credentials change.
pub(crate) fn die_with_parent(wanted: bool) -> Result<(), Errno> {
    prctl(
        libc::PR_SET_PDEATHSIG,
        if wanted {
            libc::SIGKILL as libc::c_ulong
        } else {
            0
        },
        0,
    )
    .map(drop)
}

/// Keeps this process out of the reach of others of the same user: no ptrace, no `/proc/PID/fd`.
pub(crate) fn undumpable() -> Result<(), Errno> {
    prctl(libc::PR_SET_DUMPABLE, 0, 0).map(drop)
}

/// No program executed from here on gives more privileges than its caller has.
pub(crate) fn no_new_privileges() -> Result<(), Errno> {
    prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0).map(drop)
}

/// Keeps the permitted capabilities when the user id ceases to be 0.
pub(crate) fn keep_capabilities(wanted: bool) -> Result<(), Errno> {
    prctl(libc::PR_SET_KEEPCAPS, libc::c_ulong::from(wanted), 0).map(drop)
}

/// Removes a capability from the bounding set.
pub(crate) fn drop_bounding(capability: u32) -> Result<(), Errno> {
    prctl(libc::PR_CAPBSET_DROP, libc::c_ulong::from(capability), 0).map(drop)
}

/// Whether a capability is in the bounding set; EINVAL if the kernel doesn't know it.
pub(crate) fn in_bounding(capability: u32) -> Result<bool, Errno> {
    prctl(libc::PR_CAPBSET_READ, libc::c_ulong::from(capability), 0).map(|set| set == 1)
}

/// Empties the ambient set.
pub(crate) fn clear_ambient() -> Result<(), Errno> {
    prctl(
        libc::PR_CAP_AMBIENT,
        libc::PR_CAP_AMBIENT_CLEAR_ALL as libc::c_ulong,
        0,
    )
    .map(drop)
}

/// Adds a capability to the ambient set; it must be permitted and inheritable.
pub(crate) fn raise_ambient(capability: u32) -> Result<(), Errno> {
    prctl(
        libc::PR_CAP_AMBIENT,
        libc::PR_CAP_AMBIENT_RAISE as libc::c_ulong,
        libc::c_ulong::from(capability),
    )
    .map(drop)
}

#[repr(C)]
struct Header {
    version: u32,
    pid: i32,
}

#[repr(C)]
#[derive(Clone, Copy, Default)]
struct Data {
    effective: u32,
    permitted: u32,
    inheritable: u32,
}

/// _LINUX_CAPABILITY_VERSION_3: 64 bits in two halves.
const VERSION: u32 = 0x2008_0522;

/// The effective, permitted and inheritable capabilities of this process.
pub(crate) fn capabilities() -> Result<[u64; 3], Errno> {
    let mut header = Header {
        version: VERSION,
        pid: 0,
    };
    let mut data = [Data::default(); 2];
    // SAFETY: version 3 reads one header and fills two structures, and that is what is there.
    Errno::result(unsafe { libc::syscall(libc::SYS_capget, &raw mut header, data.as_mut_ptr()) })?;
    let join = |low: u32, high: u32| u64::from(high) << 32 | u64::from(low);
    Ok([
        join(data[0].effective, data[1].effective),
        join(data[0].permitted, data[1].permitted),
        join(data[0].inheritable, data[1].inheritable),
    ])
}

/// Sets the effective, permitted and inheritable capabilities of this process.
pub(crate) fn set_capabilities(
    effective: u64,
    permitted: u64,
    inheritable: u64,
) -> Result<(), Errno> {
    let mut header = Header {
        version: VERSION,
        pid: 0,
    };
    let half = |shift: u32| Data {
        effective: (effective >> shift) as u32,
        permitted: (permitted >> shift) as u32,
        inheritable: (inheritable >> shift) as u32,
    };
    let data = [half(0), half(32)];
    // SAFETY: version 3 reads one header and two structures, and that is what is there.
    Errno::result(unsafe { libc::syscall(libc::SYS_capset, &raw mut header, data.as_ptr()) })
        .map(drop)
}

/// Real, effective and saved user and group ids, and the further groups. The system calls, not the
/// C library's functions, which would ask other threads to follow.
pub(crate) fn set_user(uid: u32, gid: u32, groups: &[u32]) -> Result<(), Errno> {
    // SAFETY: pointer and length are those of one slice, read only.
    let result = unsafe { libc::syscall(libc::SYS_setgroups, groups.len(), groups.as_ptr()) };
    match Errno::result(result) {
        // The user namespace of an ordinary user without subordinate IDs does not allow the call.
        Err(Errno::EPERM) if groups.iter().all(|group| *group == gid) => {}
        other => drop(other?),
    }
    // SAFETY: no memory is involved.
    Errno::result(unsafe { libc::syscall(libc::SYS_setresgid, gid, gid, gid) })?;
    // SAFETY: no memory is involved.
    Errno::result(unsafe { libc::syscall(libc::SYS_setresuid, uid, uid, uid) }).map(drop)
}

/// Sets one resource limit, RLIMIT_*.
pub(crate) fn set_limit(resource: u32, soft: u64, hard: u64) -> Result<(), Errno> {
    let limit = libc::rlimit64 {
        rlim_cur: soft,
        rlim_max: hard,
    };
    // SAFETY: the limit is read, and outlives the call; no old value is asked for.
    let result = unsafe {
        libc::syscall(
            libc::SYS_prlimit64,
            0,
            resource,
            &raw const limit,
            std::ptr::null::<libc::rlimit64>(),
        )
    };
    Errno::result(result).map(drop)
}

/// Raises a hard limit of process `pid` (0 for this one) if it is lower than `hard`.
pub(crate) fn raise_hard_limit(pid: i32, resource: u32, hard: u64) -> Result<(), Errno> {
    let mut limit = libc::rlimit64 {
        rlim_cur: 0,
        rlim_max: 0,
    };
    let none = std::ptr::null_mut::<libc::rlimit64>();
    // SAFETY: the kernel writes one limit, which outlives the call; no new one is given.
    Errno::result(unsafe {
        libc::syscall(libc::SYS_prlimit64, pid, resource, none, &raw mut limit)
    })?;
    if limit.rlim_max >= hard {
        return Ok(());
    }
    limit.rlim_max = hard;
    // SAFETY: the limit is read, and outlives the call; no old value is asked for.
    Errno::result(unsafe {
        libc::syscall(libc::SYS_prlimit64, pid, resource, &raw const limit, none)
    })
    .map(drop)
}

/// Installs a filter program with SECCOMP_FILTER_FLAG_*. Returns the descriptor for notifications,
/// if the flags ask for one.
pub(crate) fn set_seccomp(
    program: &[libc::sock_filter],
    flags: u32,
) -> Result<Option<OwnedFd>, Errno> {
    let length = u16::try_from(program.len()).map_err(|_| Errno::E2BIG)?;
    // The kernel reads the program and doesn't write it.
    let program = libc::sock_fprog {
        len: length,
        filter: program.as_ptr().cast_mut(),
    };
    // SAFETY: `program` names a slice that outlives the call, with its length.
    let result = unsafe {
        libc::syscall(
            libc::SYS_seccomp,
            libc::SECCOMP_SET_MODE_FILTER,
            flags,
            &raw const program,
        )
    };
    match flags & libc::SECCOMP_FILTER_FLAG_NEW_LISTENER as u32 {
        0 => Errno::result(result).map(|_| None),
        _ => super::owned(result).map(Some),
    }
}

/// Leaves for a session keyring of its own, keyctl(2).
pub(crate) fn new_session_keyring(name: &CStr) -> Result<(), Errno> {
    join_session_keyring(name.as_ptr())
}

fn join_session_keyring(name: *const libc::c_char) -> Result<(), Errno> {
    const KEYCTL_JOIN_SESSION_KEYRING: libc::c_long = 1;
    // SAFETY: callers pass a terminated string for the length of the call, or null for a keyring
    // without a name.
    Errno::result(unsafe { libc::syscall(libc::SYS_keyctl, KEYCTL_JOIN_SESSION_KEYRING, name) })
        .map(drop)
}

/// The domain name of this UTS namespace.
pub(crate) fn set_domain_name(name: &[u8]) -> Result<(), Errno> {
    // SAFETY: pointer and length are those of one slice, read only.
    Errno::result(unsafe { libc::setdomainname(name.as_ptr().cast(), name.len()) }).map(drop)
}

/// The host name of this UTS namespace.
pub(crate) fn set_host_name(name: &[u8]) -> Result<(), Errno> {
    // SAFETY: pointer and length are those of one slice, read only.
    Errno::result(unsafe { libc::sethostname(name.as_ptr().cast(), name.len()) }).map(drop)
}

/// Makes a terminal the controlling one of this session.
pub(crate) fn control_terminal(terminal: BorrowedFd<'_>) -> Result<(), Errno> {
    // SAFETY: TIOCSCTTY takes an integer.
    Errno::result(unsafe { libc::ioctl(terminal.as_raw_fd(), libc::TIOCSCTTY, 0) }).map(drop)
}

/// Class and priority of block I/O, ioprio_set(2).
pub(crate) fn set_io_priority(class: u32, priority: u32) -> Result<(), Errno> {
    const IOPRIO_WHO_PROCESS: libc::c_int = 1;
    // SAFETY: no memory is involved.
    let result = unsafe {
        libc::syscall(
            libc::SYS_ioprio_set,
            IOPRIO_WHO_PROCESS,
            0,
            class << 13 | priority,
        )
    };
    Errno::result(result).map(drop)
}

/// How the processor is shared, sched_setattr(2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C)]
pub(crate) struct Scheduling {
    pub(crate) size: u32,
    pub(crate) policy: u32,
    pub(crate) flags: u64,
    pub(crate) nice: i32,
    pub(crate) priority: u32,
    pub(crate) runtime: u64,
    pub(crate) deadline: u64,
    pub(crate) period: u64,
}

/// Sets how the processor is shared.
pub(crate) fn set_scheduling(mut scheduling: Scheduling) -> Result<(), Errno> {
    scheduling.size = size_of::<Scheduling>() as u32;
    // SAFETY: the structure says its own size and outlives the call.
    Errno::result(unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const scheduling, 0) })
        .map(drop)
}

/// Allows all processors of the cgroup.
pub(crate) fn allow_all_processors() -> Result<(), Errno> {
    // For more than any machine has: the kernel takes what it needs.
    set_affinity(&[u64::MAX; 128])
}

/// Allows the processors whose bits are set.
pub(crate) fn set_affinity(mask: &[u64]) -> Result<(), Errno> {
    let bytes = size_of_val(mask);
    // SAFETY: pointer and length are those of one slice, read only.
    Errno::result(unsafe { libc::syscall(libc::SYS_sched_setaffinity, 0, bytes, mask.as_ptr()) })
        .map(drop)
}

/// Resets the timer slack to the kernel's default.
pub(crate) fn reset_timer_slack() -> Result<(), Errno> {
    const NANOSECONDS: libc::c_ulong = 50_000;
    prctl(libc::PR_SET_TIMERSLACK, NANOSECONDS, 0).map(drop)
}

/// Sets the NUMA policy: MPOL_* with its flags, for the nodes whose bits are set.
pub(crate) fn set_memory_policy(mode: u32, nodes: &[u64]) -> Result<(), Errno> {
    // The kernel reads one bit less than it is told.
    let bits = nodes.len() * 64 + 1;
    // SAFETY: the kernel reads no more than the slice has.
    Errno::result(unsafe { libc::syscall(libc::SYS_set_mempolicy, mode, nodes.as_ptr(), bits) })
        .map(drop)
}

/// Resets huge pages, memory merging and I/O flusher. Older kernels do not have all of these.
pub(crate) fn reset_memory_settings() -> Result<(), Errno> {
    const PR_SET_THP_DISABLE: libc::c_int = 41;
    const PR_SET_IO_FLUSHER: libc::c_int = 57;
    const PR_SET_MEMORY_MERGE: libc::c_int = 67;
    let all = [PR_SET_THP_DISABLE, PR_SET_IO_FLUSHER, PR_SET_MEMORY_MERGE];
    let set = all.map(|option| prctl(option, 0, 0).map(drop));
    set.into_iter().collect()
}

/// Clears the inheritable capabilities.
pub(crate) fn clear_inheritable() -> Result<(), Errno> {
    let [effective, permitted, _] = capabilities()?;
    set_capabilities(effective, permitted, 0)
}

/// Resets the securebits, unless they are locked.
pub(crate) fn reset_securebits() -> Result<(), Errno> {
    prctl(libc::PR_SET_SECUREBITS, 0, 0).map(drop)
}

/// Leaves for a new session keyring without a name.
pub(crate) fn leave_session_keyring() -> Result<(), Errno> {
    join_session_keyring(std::ptr::null())
}

/// The execution domain, personality(2).
pub(crate) fn set_personality(domain: u32) -> Result<(), Errno> {
    // SAFETY: no memory is involved.
    Errno::result(unsafe { libc::personality(libc::c_ulong::from(domain)) }).map(drop)
}

/// Resets all signal actions, and unblocks all signals.
pub(crate) fn reset_signals() -> Result<(), Errno> {
    for signal in 1..=64 {
        // SAFETY: SIG_DFL installs no code. Numbers whose action can't be set are refused.
        unsafe { libc::signal(signal, libc::SIG_DFL) };
    }
    // The C library refuses the signals that it reserves, and its posix_spawn(3) leaves them
    // ignored.
    for signal in 32..libc::SIGRTMIN() {
        // The kernel's `struct sigaction`, which starts with the handler. Zeros mean SIG_DFL.
        let mut action = [0usize; 4];
        let default = [0usize; 4];
        let call = libc::SYS_rt_sigaction;
        let mask_size = size_of::<u64>();
        // SAFETY: both arrays have the size of that structure, and SIG_DFL installs no code.
        unsafe {
            libc::syscall(call, signal, 0usize, &raw mut action, mask_size);
            if action[0] == libc::SIG_IGN {
                libc::syscall(call, signal, &raw const default, 0usize, mask_size);
            }
        }
    }
    nix::sys::signal::SigSet::empty().thread_set_mask()
}

/// Exits on the signals that ask a process to end, until a program is executed. The first process
/// of a PID namespace does not get signals that have no handler.
pub(crate) fn exit_on_signals() {
    extern "C" fn exit(signal: libc::c_int) {
        exit_now(128 + signal)
    }
    for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGTERM] {
        // SAFETY: the handler only calls _exit(2), which is allowed there.
        unsafe { libc::signal(signal, exit as *const () as libc::sighandler_t) };
    }
}

/// Ignores SIGPIPE, so that writes to a closed pipe fail with an error.
pub(crate) fn ignore_broken_pipes() -> Result<(), Errno> {
    // SAFETY: SIG_IGN installs no code.
    match unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) } {
        libc::SIG_ERR => Err(Errno::last()),
        _ => Ok(()),
    }
}

/// Blocks all signals.
pub(crate) fn block_signals() -> Result<(), Errno> {
    nix::sys::signal::SigSet::all().thread_set_mask()
}

/// The working directory as the kernel names it: `(unreachable)...` when it is outside the root.
pub(crate) fn working_directory() -> Result<Vec<u8>, Errno> {
    let mut buffer = vec![0_u8; 4096];
    // SAFETY: pointer and length are those of one buffer.
    let length = Errno::result(unsafe {
        libc::syscall(libc::SYS_getcwd, buffer.as_mut_ptr(), buffer.len())
    })?;
    buffer.truncate(usize::try_from(length).unwrap_or(0).saturating_sub(1));
    Ok(buffer)
}

/// Ends this process without the C library's clean-up, which is for the process that it was copied
/// from.
pub(crate) fn exit_now(code: i32) -> ! {
    // SAFETY: it doesn't return, and runs no code of ours.
    unsafe { libc::_exit(code) }
}

/// Sets the name of this process.
pub(crate) fn set_name(name: &CStr) -> Result<(), Errno> {
    // SAFETY: PR_SET_NAME reads a terminated string of at most 16 bytes.
    Errno::result(unsafe { libc::prctl(libc::PR_SET_NAME, name.as_ptr()) }).map(drop)
}
