//! Directory trees whose content a container controls. They can be deeper than the limits for
//! paths, descriptors and the stack, and can change at any time.

mod removal;
#[cfg(target_os = "linux")]
mod usage;

pub use removal::remove_at;
#[cfg(target_os = "linux")]
pub use usage::{Usage, usage};
