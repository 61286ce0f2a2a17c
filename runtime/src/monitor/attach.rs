//! The protocol between a monitor and attached clients.
//!
//! They use a SOCK_SEQPACKET socket. The first byte of each packet is its type, and unknown types
//! are ignored.

/// The packet type for standard input to the container. Without a payload, it ends the input.
pub const STDIN: u8 = 0;
/// The packet type for standard output from the container.
pub const STDOUT: u8 = 1;
/// The packet type for standard error from the container.
pub const STDERR: u8 = 2;
/// The packet type that tells the container the size of the terminal. Rows and columns, each a
/// little-endian `u16`.
pub const RESIZE: u8 = 3;
/// The type of the container's last packet, which has the exit code as a little-endian `i32`.
pub const EXIT: u8 = 4;

/// Largest payload of a packet in either direction, in bytes.
pub const MAX_PAYLOAD: usize = 32 * 1024;
