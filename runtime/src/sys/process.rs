//! System calls for credentials, capabilities and other attributes of the current process.

use std::ffi::{CStr, CString};
use std::num::NonZeroU64;
use std::os::fd::{BorrowedFd, OwnedFd};

use nix::errno::Errno;
use rustix::process::{self, DumpableBehavior, Gid, Pid, Resource, Rlimit, Signal, Uid};
use rustix::thread::{self, CapabilitiesSecureBits, CapabilitySet, CapabilitySets};

use super::errno;

/// Asks for SIGKILL when the parent ends. It is forgotten whenever credentials change.
pub(crate) fn die_with_parent(wanted: bool) -> Result<(), Errno> {
    process::set_parent_process_death_signal(wanted.then_some(Signal::KILL)).map_err(errno)
}

/// Keeps this process out of the reach of others of the same user: no ptrace, no `/proc/PID/fd`.
pub(crate) fn undumpable() -> Result<(), Errno> {
    process::set_dumpable_behavior(DumpableBehavior::NotDumpable).map_err(errno)
}

/// No program executed from here on gives more privileges than its caller has.
pub(crate) fn no_new_privileges() -> Result<(), Errno> {
    thread::set_no_new_privs(true).map_err(errno)
}

/// Keeps the permitted capabilities when the user id ceases to be 0.
pub(crate) fn keep_capabilities(wanted: bool) -> Result<(), Errno> {
    thread::set_keep_capabilities(wanted).map_err(errno)
}

/// Removes a capability from the bounding set.
pub(crate) fn drop_bounding(capability: u32) -> Result<(), Errno> {
    thread::remove_capability_from_bounding_set(CapabilitySet::from_bits_retain(1 << capability))
        .map_err(errno)
}

/// Empties the ambient set.
pub(crate) fn clear_ambient() -> Result<(), Errno> {
    thread::clear_ambient_capability_set().map_err(errno)
}

/// Adds a capability to the ambient set; it must be permitted and inheritable.
pub(crate) fn raise_ambient(capability: u32) -> Result<(), Errno> {
    let capability = CapabilitySet::from_bits_retain(1 << capability);
    thread::configure_capability_in_ambient_set(capability, true).map_err(errno)
}

/// The effective, permitted and inheritable capabilities of this process.
pub(crate) fn capabilities() -> Result<[u64; 3], Errno> {
    let sets = thread::capabilities(None).map_err(errno)?;
    Ok([sets.effective, sets.permitted, sets.inheritable].map(|set| set.bits()))
}

/// Sets the effective, permitted and inheritable capabilities of this process.
pub(crate) fn set_capabilities(
    effective: u64,
    permitted: u64,
    inheritable: u64,
) -> Result<(), Errno> {
    let sets = CapabilitySets {
        effective: CapabilitySet::from_bits_retain(effective),
        permitted: CapabilitySet::from_bits_retain(permitted),
        inheritable: CapabilitySet::from_bits_retain(inheritable),
    };
    thread::set_capabilities(None, sets).map_err(errno)
}

/// Real, effective and saved user and group ids, and the further groups. The system calls, not the
/// C library's functions, which would ask other threads to follow.
pub(crate) fn set_user(uid: u32, gid: u32, groups: &[u32]) -> Result<(), Errno> {
    let uid = Uid::from_raw_unchecked(uid);
    let gid = Gid::from_raw_unchecked(gid);
    let groups: Vec<Gid> = groups
        .iter()
        .copied()
        .map(Gid::from_raw_unchecked)
        .collect();

    match thread::set_thread_groups(&groups).map_err(errno) {
        // The user namespace of an ordinary user without subordinate IDs does not allow the call.
        Err(Errno::EPERM) if groups.iter().all(|group| *group == gid) => {}
        other => other?,
    }
    thread::set_thread_res_gid(gid, gid, gid).map_err(errno)?;
    thread::set_thread_res_uid(uid, uid, uid).map_err(errno)
}

/// Sets one resource limit.
pub(crate) fn set_limit(resource: Resource, soft: u64, hard: u64) -> Result<(), Errno> {
    let limit = Rlimit {
        current: Some(soft),
        maximum: Some(hard),
    };
    process::setrlimit(resource, limit).map_err(errno)
}

/// Raises a hard limit of process `pid` (0 for this one) if it is lower than `hard`.
pub(crate) fn raise_hard_limit(pid: i32, resource: Resource, hard: u64) -> Result<(), Errno> {
    let mut limit = libc::rlimit64 {
        rlim_cur: 0,
        rlim_max: 0,
    };
    let none = std::ptr::null_mut::<libc::rlimit64>();
    // `rustix` can't read the limit of another process without setting it.
    // SAFETY: the kernel writes one limit, which outlives the call; no new one is given.
    Errno::result(unsafe {
        libc::syscall(
            libc::SYS_prlimit64,
            pid,
            resource as u32,
            none,
            &raw mut limit,
        )
    })?;
    if limit.rlim_max >= hard {
        return Ok(());
    }

    let raised = Rlimit {
        current: Some(limit.rlim_cur),
        maximum: Some(hard),
    };
    process::prlimit(Pid::from_raw(pid), resource, raised)
        .map(drop)
        .map_err(errno)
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
    rustix::system::setdomainname(name).map_err(errno)
}

/// The host name of this UTS namespace.
pub(crate) fn set_host_name(name: &[u8]) -> Result<(), Errno> {
    rustix::system::sethostname(name).map_err(errno)
}

/// Makes a terminal the controlling one of this session.
pub(crate) fn control_terminal(terminal: BorrowedFd<'_>) -> Result<(), Errno> {
    process::ioctl_tiocsctty(terminal).map_err(errno)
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

/// Allows the processors whose bits are set. The set of `rustix` has room for only 1,024.
pub(crate) fn set_affinity(mask: &[u64]) -> Result<(), Errno> {
    let bytes = size_of_val(mask);
    // SAFETY: pointer and length are those of one slice, read only.
    Errno::result(unsafe { libc::syscall(libc::SYS_sched_setaffinity, 0, bytes, mask.as_ptr()) })
        .map(drop)
}

/// Resets the timer slack to the kernel's default.
pub(crate) fn reset_timer_slack() -> Result<(), Errno> {
    const NANOSECONDS: u64 = 50_000;
    thread::set_current_timer_slack(NonZeroU64::new(NANOSECONDS)).map_err(errno)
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
    const PR_SET_MEMORY_MERGE: libc::c_int = 67;

    let huge_pages = thread::disable_transparent_huge_pages(false).map_err(errno);
    let flusher = process::configure_io_flusher_behavior(false).map_err(errno);
    // SAFETY: this option takes only integers.
    let merging = unsafe { libc::prctl(PR_SET_MEMORY_MERGE, 0_u64, 0_u64, 0_u64, 0_u64) };

    huge_pages
        .and(flusher)
        .and(Errno::result(merging).map(drop))
}

/// Clears the inheritable capabilities.
pub(crate) fn clear_inheritable() -> Result<(), Errno> {
    let [effective, permitted, _] = capabilities()?;
    set_capabilities(effective, permitted, 0)
}

/// Resets the securebits, unless they are locked.
pub(crate) fn reset_securebits() -> Result<(), Errno> {
    thread::set_capabilities_secure_bits(CapabilitiesSecureBits::empty()).map_err(errno)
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
    process::getcwd(Vec::new())
        .map(CString::into_bytes)
        .map_err(errno)
}

/// Ends this process without the C library's clean-up, which is for the process that it was copied
/// from.
pub(crate) fn exit_now(code: i32) -> ! {
    // SAFETY: it doesn't return, and runs no code of ours.
    unsafe { libc::_exit(code) }
}

/// Sets the name of this process.
pub(crate) fn set_name(name: &CStr) -> Result<(), Errno> {
    thread::set_name(name).map_err(errno)
}
