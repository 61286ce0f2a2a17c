//! Ports for programs that a test starts.

use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};

/// An unused port, which no other test gets. It is below the range from which the kernel picks
/// ports (ip(7)): a port that was found by binding port 0 can be given to another socket before the
/// program listens on it.
pub(crate) fn free_port() -> u16 {
    let claim = |port: &u16| -> std::io::Result<()> {
        let name = SocketAddr::from_abstract_name(format!("mini-test-port-{port}"))?;
        let claimed = UnixListener::bind_addr(&name)?;
        TcpListener::bind(("0.0.0.0", *port))?;
        // The name stays taken until this process ends.
        std::mem::forget(claimed);
        Ok(())
    };
    // Tests that follow each other get different ports, so that connections in TIME_WAIT don't
    // matter.
    let first = 20_000 + (std::process::id() % 1000) as u16 * 10;
    (first..32_768)
        .find(|port| claim(port).is_ok())
        .expect("a free port")
}
