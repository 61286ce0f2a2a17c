//! The networks of a host, and how containers are attached to them.

pub(crate) mod addresses;
pub(crate) mod attachment;
pub(crate) mod etc_files;
pub(crate) mod links;
mod operations;
pub(crate) mod plan;
pub mod predefined;

use crate::base::Base;
pub use operations::answer_names;

/// The networks of a host.
#[derive(Debug, Clone, Copy)]
pub struct Networks<'a> {
    base: &'a Base,
}

impl<'a> Networks<'a> {
    pub(crate) fn new(base: &'a Base) -> Self {
        Self { base }
    }
}

/// The host's resolv.conf. If it only has the stub of systemd-resolved, the file with the real name
/// servers.
pub(crate) fn host_resolv_conf() -> String {
    let text = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    if etc_files::is_loopback_only(&text)
        && let Ok(behind) = std::fs::read_to_string("/run/systemd/resolve/resolv.conf")
    {
        return behind;
    }
    text
}
