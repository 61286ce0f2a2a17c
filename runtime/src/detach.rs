//! Detaches a process from its caller. The caller may be a shell, a systemd unit, a CI job or a web
//! server. A monitor that inherits their state would end with them, hold their locks, and run the
//! container at their priority.
//!
//! | inherited | in a detached process |
//! |---|---|
//! | cgroups, v1 and v2 | our own, beside those of the containers, which systemd does not change |
//! | session, process group, controlling terminal | a new session without a terminal |
//! | standard streams, open files, working directory, environment | `/dev/null`, only those for this process, `/`, only `PATH`: its caller has to do this |
//! | signal actions and mask | the defaults, nothing blocked |
//! | scheduling policy, nice value, processors, timer slack, NUMA policy | the defaults of a new process |
//! | I/O priority, resource limits, umask | the same |
//! | OOM score | so low that it is killed last, if we may lower it; a container gets the default |
//! | session keyring | a new one |
//! | execution domain, core dump filter, huge pages, I/O flusher, memory merging | as after boot |
//! | ambient and inheritable capabilities, securebits | none |
//! | `no_new_privs`, seccomp filters, the bounding set, locked securebits | kept, because the kernel does not allow changes |
//! | audit login id | kept, because it shows who is responsible |
//! | namespaces | kept, so `PrivateTmp=` or `ProtectSystem=` of a systemd unit also apply to its containers |

use nix::errno::Errno;
use nix::sys::stat::{Mode, umask};

use crate::cgroup::monitors;
use crate::error::Result;
use crate::rlimits;
use crate::sys::clone::Cloned;
use crate::sys::process::{self, Scheduling};

pub use monitors::tidy;

/// The `PATH` of processes without another environment.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

const OOM_SCORE: &str = "/proc/self/oom_score_adj";

/// The settings to reset, in this order.
const SETTINGS: [fn() -> Result<(), Errno>; 16] = [
    process::reset_signals,
    // Like in all our programs, a closed pipe is a normal error.
    process::ignore_broken_pipes,
    || process::set_scheduling(Scheduling::default()),
    process::allow_all_processors,
    process::reset_timer_slack,
    || process::set_memory_policy(0, &[]),
    || process::set_io_priority(0, 0),
    || write(OOM_SCORE, "0"),
    || write("/proc/self/coredump_filter", "0x33"),
    rlimits::reset,
    process::leave_session_keyring,
    || process::set_personality(0),
    process::reset_memory_settings,
    process::clear_ambient,
    process::clear_inheritable,
    process::reset_securebits,
];

/// Resets inherited settings to their defaults. Settings that need more privileges stay as they
/// are.
pub fn reset_inherited() {
    for set in SETTINGS {
        let _ = set();
    }
    umask(Mode::from_bits_truncate(0o022));
}

/// Resets the nice value, the CPU affinity and the limit of open files, so that a container does
/// not depend on the shell that starts it. The OOM score stays, as the OCI runtime specification
/// demands. Settings that need more privileges stay too.
pub(crate) fn reset_for_container() {
    let _ = process::set_scheduling(Scheduling::default());
    let _ = process::allow_all_processors();
    let _ = rlimits::reset_open_files();
}

/// Makes the kernel kill this process and its later children after almost all others. Without
/// CAP_SYS_RESOURCE the score stays, and only the limit on all containers protects the process.
pub(crate) fn lower_oom_score() {
    let _ = write(OOM_SCORE, "-900");
}

/// Gives up an inherited protection from the OOM killer. This only fails if there is none.
pub fn reset_oom_score() {
    let _ = write(OOM_SCORE, "0");
}

fn write(path: &str, value: &str) -> Result<(), Errno> {
    let failed = |error: std::io::Error| Errno::from_raw(error.raw_os_error().unwrap_or(libc::EIO));
    std::fs::write(path, value).map_err(failed)
}

/// Forks a process that is detached from the caller of this one. `cgroup_parent` is the parent of
/// the containers' cgroups. The calling process must have one thread.
pub(crate) fn fork(cgroup_parent: &str) -> Result<Cloned> {
    // First, because a realtime process may not be allowed to join another cgroup.
    reset_inherited();
    let cloned = monitors::fork(cgroup_parent)?;
    if matches!(cloned, Cloned::Child) {
        // This can't fail, because a new child is not a process group leader.
        let _ = nix::unistd::setsid();
    }
    Ok(cloned)
}

/// Continues in a forked process that is detached from the caller. The current process exits at
/// once. It must have one thread.
///
/// # Errors
/// If the cgroup or the process can't be created.
pub(crate) fn detach(cgroup_parent: &str) -> Result<()> {
    match fork(cgroup_parent)? {
        Cloned::Child => {
            lower_oom_score();
            Ok(())
        }
        Cloned::Parent(..) => process::exit_now(0),
    }
}

/// Call this at the end of a detached process. Removes its cgroup if no other process is in it.
pub fn end(cgroup_parent: &str) {
    // If this fails, a later command removes it.
    let _ = monitors::remove_after_exit(cgroup_parent);
}
