//! The protocol between a monitor and attached clients.
//!
//! They use a SOCK_SEQPACKET socket. The first byte of each packet is its type, and unknown types
//! are ignored.

/// To the container: standard input. Without a payload, its end.
pub const STDIN: u8 = 0;
/// From the container: standard output.
pub const STDOUT: u8 = 1;
/// From the container: standard error.
pub const STDERR: u8 = 2;
/// To the container: the size of the terminal. Rows and columns, each a little-endian `u16`.
pub const RESIZE: u8 = 3;
/// From the container, as the last packet: the exit code, a little-endian `i32`.
pub const EXIT: u8 = 4;

/// Largest payload of a packet in either direction, in bytes.
pub const MAX_PAYLOAD: usize = 32 * 1024;
