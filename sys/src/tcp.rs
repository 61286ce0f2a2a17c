//! What the kernel knows about a TCP connection: `TCP_INFO` in tcp(7).

use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::time::Duration;

/// The places of fields in `struct tcp_info` of linux/tcp.h, in units of four bytes. The C
/// library's definition ends before the last one, which came with Linux 5.4.
const UNACKED: usize = 6;
const LAST_ACK_RECV: usize = 14;
const SND_WND: usize = 57;

/// Returns how long the other host has been silent although it owes an acknowledgement. Returns
/// `None` if it owes none, or has said that its program doesn't read at the moment.
///
/// # Errors
/// It is no TCP socket.
pub fn silence(socket: impl AsFd) -> io::Result<Option<Duration>> {
    let mut info = [0_u32; SND_WND + 1];
    let mut length = size_of_val(&info) as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes to `info`, and any bytes are valid there.
    let result = unsafe {
        libc::getsockopt(
            socket.as_fd().as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info.as_mut_ptr().cast(),
            &raw mut length,
        )
    };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    let is_owed = info[UNACKED] > 0 && info[SND_WND] > 0;
    Ok(is_owed.then(|| Duration::from_millis(info[LAST_ACK_RECV].into())))
}
