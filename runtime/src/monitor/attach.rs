//! The protocol between a monitor and attached clients.
//!
//! A SOCK_SEQPACKET socket; the first byte of each packet is its type. Towards the container: 0 standard input (without
//! payload: its end), 3 size of the terminal (rows and columns, u16 little-endian). From it: 1 standard output, 2
//! standard error, 4 the exit code (i32 little-endian), the last packet before the socket's end. Unknown types are ignored.

pub(super) const STDIN: u8 = 0;
pub(super) const STDOUT: u8 = 1;
pub(super) const STDERR: u8 = 2;
pub(super) const RESIZE: u8 = 3;
pub(super) const EXIT: u8 = 4;

/// Largest payload of a packet in either direction, in bytes.
pub const MAX_PAYLOAD: usize = 32 * 1024;
