//! What a container may see and use: namespaces, AppArmor, devices.

pub(crate) mod apparmor;
pub(crate) mod cdi;
pub(crate) mod namespaces;
pub(crate) mod userns;
