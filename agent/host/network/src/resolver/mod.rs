//! Names on user-made networks: one small server per host.
//!
//! It runs while a user-made network has endpoints and listens on each such network's gateway (the
//! table brings port 53 to it). What it knows is read from the endpoint records and the file of
//! shared names, which it watches; so it holds no state, and after a `kill -9` the monitors of
//! containers have it started again, or the next connect or heal does.
//!
//! It also listens on 127.0.0.11 in the namespace of each endpoint. Configurations that were
//! written for Docker name that address, and macvlan and ipvlan networks can't reach the host.
//!
//! It is two processes, and each exits when the other one has ended. A confined child holds the
//! sockets and parses all DNS messages. Its parent does what needs rights.
//!
//! - `parent`: the privileged process; `channel`: the child's requests to it.
//! - `zone`: which names and addresses an asking endpoint sees. Pure.
//! - `shared`: the names on networks that hosts share, as the caller has written them.
//! - `answer`: answers a query from a zone, or decides to forward it. Pure.
//! - `upstream`: the servers that other questions are passed on to: the client's own name servers,
//!   or those of the host.
//! - `resolv_conf`: the host's own name servers.
//! - `shares`: how many connections and pending questions each client may have. Pure.
//! - `server`: the sockets and the loop; `tcp`: connections, one thread each; `relay`: UDP
//!   questions passed on.

mod answer;
mod channel;
#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz;
mod parent;
mod relay;
pub(crate) mod resolv_conf;
mod server;
mod shared;
mod shares;
mod start;
mod tcp;
mod upstream;
mod zone;

pub use answer::TTL;
pub use shared::{NetworkNames, SharedNames};
pub use start::{USER, serve, serve_confined};
pub(crate) use start::{ensure, is_running};
pub(crate) use zone::is_name;
