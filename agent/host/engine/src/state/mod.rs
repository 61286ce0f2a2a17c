//! The engine's own files: their paths, format, locks and permissions.

pub(crate) mod json;
pub(crate) mod layout;
pub(crate) mod lock;
pub(crate) mod private;
