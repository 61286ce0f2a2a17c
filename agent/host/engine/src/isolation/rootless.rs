//! The options that an ordinary user can't have.

use spec::device::DeviceSpec;
use spec::mode::{Sharing, UsernsMode};

use crate::error::{Error, Result};
use crate::record::request::RunSpec;
use crate::rootless::is_rootless;

/// Refuses options that need the host's root.
pub(crate) fn check(spec: &RunSpec) -> Result<()> {
    match option_for_root(spec) {
        Some(option) if is_rootless() => Err(Error::Refused(format!(
            "{option} needs root; leave it out, or run the command with sudo"
        ))),
        _ => Ok(()),
    }
}

fn option_for_root(spec: &RunSpec) -> Option<&'static str> {
    let container = &spec.container;
    // Devices can't be created, only mounted from the same path of the host.
    let is_renamed = |device: &DeviceSpec| matches!(device, DeviceSpec::Path { source, target, .. } if source != target);
    let options = [
        ("--pid host", container.pid.0 == Sharing::Host),
        ("--ipc host", container.ipc.0 == Sharing::Host),
        ("--userns auto", spec.userns != UsernsMode::Host),
        (
            "--device with another path in the container",
            container.devices.iter().any(is_renamed),
        ),
        ("--device-cgroup-rule", !spec.device_cgroup_rules.is_empty()),
    ];
    options
        .into_iter()
        .find_map(|(option, is_used)| is_used.then_some(option))
}
