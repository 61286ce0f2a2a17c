//! The system calls that a sandbox allows. All others fail with ENOSYS, so that libraries fall back
//! to older ones.

use oci_spec::runtime::{
    LinuxSeccomp, LinuxSeccompAction, LinuxSeccompArgBuilder, LinuxSeccompOperator, LinuxSyscall,
};

use super::Role;
use crate::seccomp::allow;

/// Memory, threads, signals, time, and descriptors that are open already.
const BASIC: &str = "brk madvise mremap munmap membarrier \
    exit exit_group futex getcpu getpid gettid restart_syscall rseq sched_getaffinity sched_yield set_robust_list \
    rt_sigaction rt_sigprocmask rt_sigreturn sigaltstack \
    clock_gettime clock_nanosleep gettimeofday nanosleep getrandom \
    close dup2 dup3 epoll_create1 epoll_ctl epoll_pwait epoll_wait eventfd2 fcntl flock fstat ftruncate lseek \
    poll ppoll pread64 read readv write writev \
    accept4 connect getpeername getsockname getsockopt recvfrom recvmsg sendmsg sendto setsockopt shutdown";

/// Finding and opening files.
const READ_FILES: &str = "access faccessat faccessat2 open openat openat2 getdents64 getcwd readlink readlinkat \
    fstatfs lstat newfstatat stat statfs statx";

/// Changing files, and what the C library needs to look up host names.
const WRITE_FILES: &str = "\
    link linkat mkdir mkdirat mknodat rename renameat renameat2 rmdir symlinkat unlink unlinkat \
    chmod fchmod fchmodat fchmodat2 fchown fchownat lchown umask utimensat \
    fgetxattr flistxattr fremovexattr fsetxattr getxattr lgetxattr listxattr llistxattr lremovexattr lsetxattr removexattr setxattr \
    copy_file_range fadvise64 fallocate fdatasync fsync pwrite64 pwritev sync_file_range syncfs \
    getegid geteuid getgid getuid pipe2 sendmmsg sysinfo uname";

/// Returns the profile of a role.
pub(super) fn allowed(role: &Role) -> LinuxSeccomp {
    let own_pid = std::process::id().into();
    let mut rules = vec![
        allow(BASIC),
        // Threads, but no processes.
        with_bits("clone", 0, libc::CLONE_THREAD, libc::CLONE_THREAD),
        with_value("tgkill", 0, own_pid),
        with_value("prctl", 0, libc::PR_SET_NAME as u64),
        with_value("ioctl", 1, libc::FIONBIO),
    ];
    // The low bits are the type of a socket, and the others its flags.
    let socket = |family: i32, kind: i32| {
        let mut rule = with_value("socket", 0, family as u64);
        let type_rule = with_bits("socket", 1, 0xf, kind);
        let arguments = [rule.args(), type_rule.args()].into_iter().flatten();
        rule.set_args(Some(arguments.flatten().copied().collect()));
        rule
    };
    let tcp = [libc::AF_INET, libc::AF_INET6].map(|family| socket(family, libc::SOCK_STREAM));
    let no_new_code = with_bits("mmap mprotect", 2, libc::PROT_EXEC, 0);
    match role {
        Role::Proxy { .. } => rules.extend(tcp.into_iter().chain([no_new_code])),
        Role::Reader { .. } => rules.extend([allow(READ_FILES), allow("chdir"), no_new_code]),
        Role::Archiver(_) => rules.extend(tcp.into_iter().chain([
            allow(READ_FILES),
            allow(WRITE_FILES),
            allow("mmap mprotect"),
            socket(libc::AF_INET, libc::SOCK_DGRAM),
            socket(libc::AF_INET6, libc::SOCK_DGRAM),
            with_value("ioctl", 1, libc::FIONREAD),
            // Signal 0 only tells whether the owner of a lock still runs.
            with_value("kill", 1, 0),
        ])),
    }
    let mut profile = LinuxSeccomp::default();
    profile.set_default_action(LinuxSeccompAction::ScmpActErrno);
    profile.set_default_errno_ret(Some(libc::ENOSYS as u32));
    profile.set_syscalls(Some(rules));
    profile
}

/// Allows calls if the argument with this index has this value.
fn with_value(names: &str, index: usize, value: u64) -> LinuxSyscall {
    let argument = LinuxSeccompArgBuilder::default()
        .op(LinuxSeccompOperator::ScmpCmpEq)
        .value(value);
    with_argument(names, index, argument)
}

/// Allows calls if the bits of `mask` in the argument with this index are those of `value`.
fn with_bits(names: &str, index: usize, mask: i32, value: i32) -> LinuxSyscall {
    let argument = LinuxSeccompArgBuilder::default()
        .op(LinuxSeccompOperator::ScmpCmpMaskedEq)
        .value(mask as u64)
        .value_two(value as u64);
    with_argument(names, index, argument)
}

fn with_argument(names: &str, index: usize, argument: LinuxSeccompArgBuilder) -> LinuxSyscall {
    let argument = argument.index(index).build();
    let mut rule = allow(names);
    rule.set_args(Some(vec![argument.expect("every field has a value")]));
    rule
}
