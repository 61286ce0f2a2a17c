//! Groups of tasks that replicate their data among themselves, such as the members of an etcd or a
//! Galera cluster. Too many of them must never be away at once.
//!
//! Nothing here knows a product.
//!
//! - `group` finds the groups by the shape of their services.
//! - `stop` is asked before an update, a move or a reboot stops a member.
//! - `spread` counts the members on each node, so that they stay apart.
//! - `addresses` says which addresses belong to a member, whichever task or node it has.
//! - `recovery` decides what a member that doesn't work has to expect of its peers.

pub(crate) mod addresses;
mod group;
mod hold;
pub(crate) mod recovery;
mod spread;
mod stop;
#[cfg(test)]
mod tests;

pub use group::member_services;
pub(crate) use group::{Group, may_be_member, name, of_application};
pub use hold::{Hold, Member};
pub(crate) use recovery::{failover_warnings, rewind_warning, snapshot_warnings};
pub use spread::{Crowding, crowding};
pub(crate) use spread::{members_on, slots_on};
pub use stop::may_reboot;
pub(crate) use stop::{has_turn, may_stop, next_check, stranded_member, waits_for_turn};
