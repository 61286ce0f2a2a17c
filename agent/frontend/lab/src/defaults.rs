//! The name and directory of a lab for which none are given.

/// The default name of a lab.
pub const DEFAULT_NAME: &str = "lab";
/// The default directory of labs.
pub const DEFAULT_ROOT: &str = "/var/lib/mini/labs";
