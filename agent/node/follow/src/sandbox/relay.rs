//! Connects a sandbox to a server. The sandbox has no route to anywhere: it finds a listener at the
//! server's address, and this process passes the bytes on without reading them.

use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs};
use std::thread;
use std::time::Duration;

use crate::error::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);

/// How many connections one program may make. `git` needs one for each request to some servers.
const MAX_CONNECTIONS: usize = 64;

/// A server that a sandbox may reach over TCP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Server {
    /// A name, or an IP address without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Server {
    /// Returns the server of a URL; `None` if it names none. `default_port` is for a scheme that
    /// is not one of the web.
    pub(crate) fn of(url: &str, default_port: u16) -> Option<Server> {
        let url = url::Url::parse(url).ok()?;
        Some(Server {
            host: url.host_str()?.trim_matches(['[', ']']).to_owned(),
            port: url.port_or_known_default().unwrap_or(default_port),
        })
    }

    /// Returns its address in a sandbox, where every name stands for loopback.
    pub(super) fn address_inside(&self) -> SocketAddr {
        let ip: IpAddr = self.host.parse().unwrap_or(Ipv4Addr::LOCALHOST.into());
        SocketAddr::new(ip, self.port)
    }

    /// Passes the connections of `listener` on to the server, until the listener is
    /// [closed](close).
    ///
    /// # Errors
    /// [`Error::Unreachable`] if the server doesn't answer.
    pub(super) fn serve(&self, listener: &TcpListener) -> Result<(), Error> {
        let mut served = Ok(());
        for inside in listener
            .incoming()
            .map_while(Result::ok)
            .take(MAX_CONNECTIONS)
        {
            served = self.connect().and_then(|outside| pass_on(inside, outside));
            if served.is_err() {
                break;
            }
        }

        // Otherwise the next connection would wait for an answer.
        close(listener);
        served.map_err(|error| Error::Unreachable(self.to_string(), error))
    }

    fn connect(&self) -> io::Result<TcpStream> {
        let mut connected = Err(io::Error::other("it has no address"));
        for address in (self.host.as_str(), self.port).to_socket_addrs()? {
            connected = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT);
            if connected.is_ok() {
                break;
            }
        }
        connected
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "port {} of {}", self.port, self.host)
    }
}

/// Makes a listener refuse connections, and wakes the thread that waits for one.
pub(super) fn close(listener: &TcpListener) {
    // This only fails if it is closed already.
    let _ = rustix::net::shutdown(listener, rustix::net::Shutdown::Both);
}

/// Copies in both directions in the background. The program reports a connection that breaks.
fn pass_on(inside: TcpStream, outside: TcpStream) -> io::Result<()> {
    // Each small write of a protocol would otherwise wait for the acknowledgement of the last one.
    inside.set_nodelay(true)?;
    outside.set_nodelay(true)?;

    let copy = |mut from: TcpStream, mut to: TcpStream, at_end: Shutdown| {
        thread::Builder::new().spawn(move || {
            let _ = io::copy(&mut from, &mut to);
            let _ = to.shutdown(at_end);
        })
    };
    copy(outside.try_clone()?, inside.try_clone()?, Shutdown::Write)?;
    // When the program is gone, no server may keep the other thread waiting.
    copy(inside, outside, Shutdown::Both)?;
    Ok(())
}
