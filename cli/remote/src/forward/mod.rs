//! The two ends of the ssh connection. The relay on the server gives the command pipes or a
//! terminal like those of the client, and passes on signals and the exit code. One more stream lets
//! the command ask for the client's files.

mod client;
mod frame;
#[cfg(target_os = "linux")]
mod server;

pub use self::client::{Forwarding, Hangup, forward};
#[cfg(target_os = "linux")]
pub use server::relay;
