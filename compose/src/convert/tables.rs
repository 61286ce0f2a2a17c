//! The networks, volumes, secrets and configs that services refer to.

use super::files::Files;
use super::mounts::Volumes;
use super::networks::Networks;

/// What services refer to.
pub(super) struct Tables<'a> {
    pub(super) stack: &'a str,
    pub(super) networks: Networks,
    pub(super) volumes: Volumes,
    pub(super) secrets: Files<'a>,
    pub(super) configs: Files<'a>,
}
