//! What a container may see and use: namespaces, AppArmor, devices.

pub(crate) mod apparmor;
pub(crate) mod cdi;
pub(crate) mod devices;
pub(crate) mod namespaces;
pub(crate) mod rootless;
pub(crate) mod userns;
