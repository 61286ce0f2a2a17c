//! Tests certificates and handshakes through the public interface.

mod bundle;
mod handshake;
mod renewal;
mod requests;
