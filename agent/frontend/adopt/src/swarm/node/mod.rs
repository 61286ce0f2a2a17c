//! Does the work on each node of a Swarm. The manager starts `minictl adopt --node` there, and they
//! exchange lines of JSON. That process lives for the whole move, because it knows what its copies
//! contain.

mod protocol;
mod server;
mod session;

pub(super) use self::protocol::{Inventory, Observed, Work};
pub(crate) use self::server::serve;
pub(super) use self::session::Session;
