//! Compiles seccomp profiles of the OCI specification, without a library.

mod agent;
mod bpf;
mod compile;
mod error;
mod profile;
mod rule;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use agent::Agent;
use error::SeccompError;
pub(crate) use profile::allow;
pub use profile::docker_default;

use libc::sock_filter;
use oci_spec::runtime::{LinuxSeccomp, LinuxSeccompFilterFlag};

/// Compiles a profile into a classic BPF program for seccomp(2).
///
/// The filter covers this machine's architecture, and those of the profile that this machine can
/// execute. Names that an architecture does not have are ignored. Calls that are newer than all
/// calls in the profile get ENOSYS instead of the default error, so that programs use a fallback.
///
/// # Errors
/// An argument index above 5, an error number above 4095, a program longer than 4096 instructions.
pub(crate) fn compile(profile: &LinuxSeccomp) -> crate::Result<Vec<sock_filter>> {
    Ok(compile::compile_for(compile::native(), profile)?)
}

/// The flags for seccomp(2). The default is SECCOMP_FILTER_FLAG_SPEC_ALLOW, which disables a slow
/// mitigation that modern processors don't need. TSYNC is ignored, because there is only one thread
/// before the program is executed.
pub(crate) fn flags(profile: &LinuxSeccomp, notifies: bool) -> u32 {
    let default = [LinuxSeccompFilterFlag::SeccompFilterFlagSpecAllow];
    let bit = |flag: &LinuxSeccompFilterFlag| match flag {
        LinuxSeccompFilterFlag::SeccompFilterFlagLog => libc::SECCOMP_FILTER_FLAG_LOG,
        LinuxSeccompFilterFlag::SeccompFilterFlagSpecAllow => libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW,
        LinuxSeccompFilterFlag::SeccompFilterFlagWaitKillableRecv if notifies => 1 << 5,
        LinuxSeccompFilterFlag::SeccompFilterFlagWaitKillableRecv
        | LinuxSeccompFilterFlag::SeccompFilterFlagTsync => 0,
    };
    let listener = if notifies {
        libc::SECCOMP_FILTER_FLAG_NEW_LISTENER
    } else {
        0
    };
    let flags = profile.flags().as_deref().unwrap_or(&default);
    flags.iter().fold(listener, |bits, flag| bits | bit(flag)) as u32
}
