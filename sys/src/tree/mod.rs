//! Directory trees whose content a container controls. They can be deeper than the limits for
//! paths, descriptors and the stack, and can change at any time.

mod removal;
mod usage;

pub use removal::remove_at;
pub use usage::{Usage, usage};
