//! The standard streams of this process.

use rustix::stdio;

/// Makes the standard streams blocking. If the caller has left a pipe non-blocking, a slow reader
/// or writer at its other end would look like an error.
pub fn make_blocking() {
    for stream in [stdio::stdin(), stdio::stdout(), stdio::stderr()] {
        let _ = rustix::io::ioctl_fionbio(stream, false);
    }
}
