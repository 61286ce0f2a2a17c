//! Shows tasks, the single attempts to run a service's containers, for the verbs that list them.

#[cfg(target_os = "linux")]
pub(crate) mod inspect;
pub(crate) mod stats;
pub(crate) mod view;
