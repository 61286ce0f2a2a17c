//! Finds out whether anything starts the periodic jobs of this host.

use std::process::Command;

use sys::debug_log::Logged;

use crate::failure::Failure;
use crate::invocation::Invocation;

/// Whether the system's timer is known to check this data root.
pub(crate) fn has_timer(invocation: &Invocation) -> Result<bool, Failure> {
    let is_default = invocation.config()?.data_root == engine::Config::defaults()?.data_root;
    let answer = Command::new("systemctl")
        .args(["is-active", "mini-jobs.timer"])
        .logged()
        .output();
    Ok(is_default
        && !engine::rootless::is_rootless()
        && answer.is_ok_and(|answer| answer.status.success()))
}
