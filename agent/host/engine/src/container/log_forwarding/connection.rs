//! The connection to a receiver of logs.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream, ToSocketAddrs, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::socket::{setsockopt, sockopt};
use rustls::ClientConnection;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use spec::log::{Syslog, SyslogAddress};
use trust::TrustStore;

/// A receiver that takes nothing for this long is reported.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long a new connection is watched before it is used, in milliseconds. A proxy without a
/// server, or a server that rejects our certificate, first accepts it and then closes it.
const REFUSAL_MS: u16 = 250;

/// Called after each [`TIMEOUT`] without progress. Returns whether to wait on.
pub(super) type StallCallback<'a> = &'a mut dyn FnMut() -> bool;

pub(super) struct Connection {
    /// A connected socket of any type. Only calls that all types share are made on it.
    socket: UnixStream,
    is_stream: bool,
    tls: Option<ClientConnection>,
}

impl Connection {
    pub(super) fn open(receiver: &Syslog) -> io::Result<Connection> {
        let (socket, is_stream) = match &receiver.address {
            SyslogAddress::Unix(path) => unix(path)?,
            SyslogAddress::Udp(host, port) => (connect(host, *port, udp)?, false),
            SyslogAddress::Tcp(host, port) | SyslogAddress::Tls(host, port) => {
                (connect(host, *port, tcp)?, true)
            }
        };
        let mut socket = UnixStream::from(socket);
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        let mut tls = tls_client(receiver)?;
        while let Some(tls) = tls.as_mut().filter(|tls| tls.is_handshaking()) {
            tls.complete_io(&mut socket)?;
        }
        let connection = Connection {
            socket,
            is_stream,
            tls,
        };
        connection.check(if is_stream { REFUSAL_MS } else { 0 })?;
        Ok(connection)
    }

    /// Fails if the receiver closes the connection within `wait_ms`. A write would still succeed
    /// once, and its data would be lost.
    fn check(&self, wait_ms: u16) -> io::Result<()> {
        let closed = PollFlags::from_bits_retain(libc::POLLRDHUP);
        match poll(&mut [PollFd::new(self.socket.as_fd(), closed)], wait_ms)? {
            0 => Ok(()),
            _ => Err(self
                .socket
                .take_error()?
                .unwrap_or(ErrorKind::ConnectionReset.into())),
        }
    }

    /// Sends one message.
    pub(super) fn send(
        &mut self,
        mut message: &[u8],
        stalled: StallCallback<'_>,
    ) -> io::Result<()> {
        self.check(0)?;
        while !message.is_empty() {
            let written = match &mut self.tls {
                Some(tls) => tls.writer().write(message)?,
                None => retry(stalled, || self.socket.write(message))?,
            };
            message = &message[written..];
            self.flush(stalled)?;
        }
        Ok(())
    }

    fn flush(&mut self, stalled: StallCallback<'_>) -> io::Result<()> {
        while let Some(tls) = self.tls.as_mut().filter(|tls| tls.wants_write()) {
            retry(stalled, || tls.write_tls(&mut self.socket))?;
        }
        Ok(())
    }

    /// Waits until the receiver has read everything and closed its side. The kernel may discard
    /// the unsent data of a socket that is only dropped.
    pub(super) fn close(mut self, stalled: StallCallback<'_>) -> io::Result<()> {
        if !self.is_stream {
            return self.check(0);
        }
        if let Some(tls) = &mut self.tls {
            tls.send_close_notify();
        }
        self.flush(stalled)?;
        self.socket.shutdown(Shutdown::Write)?;
        while retry(stalled, || self.socket.read(&mut [0; 1024]))? > 0 {}
        Ok(())
    }
}

fn retry(
    stalled: StallCallback<'_>,
    mut call: impl FnMut() -> io::Result<usize>,
) -> io::Result<usize> {
    loop {
        match call() {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock && stalled() => {}
            result => return result,
        }
    }
}

/// Connects to a Unix socket. Returns the socket, and whether it is a stream socket.
fn unix(path: &Path) -> io::Result<(OwnedFd, bool)> {
    let socket = UnixDatagram::unbound()?;
    match socket.connect(path) {
        Err(error) if error.raw_os_error() == Some(libc::EPROTOTYPE) => {
            Ok((UnixStream::connect(path)?.into(), true))
        }
        connected => connected.map(|()| (socket.into(), false)),
    }
}

/// Tries each address of a host.
fn connect(
    host: &str,
    port: u16,
    open: fn(SocketAddr) -> io::Result<OwnedFd>,
) -> io::Result<OwnedFd> {
    let mut result = Err(ErrorKind::AddrNotAvailable.into());
    for address in (host, port).to_socket_addrs()? {
        result = result.or_else(|_| open(address));
    }
    result
}

fn udp(address: SocketAddr) -> io::Result<OwnedFd> {
    let socket = UdpSocket::bind(if address.is_ipv4() {
        "0.0.0.0:0"
    } else {
        "[::]:0"
    })?;
    socket.connect(address)?;
    Ok(socket.into())
}

fn tcp(address: SocketAddr) -> io::Result<OwnedFd> {
    let socket = TcpStream::connect_timeout(&address, TIMEOUT)?;
    setsockopt(&socket, sockopt::KeepAlive, &true)?;
    Ok(socket.into())
}

/// Reads the certificates, for each connection again so that they can be renewed. `None` if the
/// address has no TLS.
pub(super) fn tls_client(receiver: &Syslog) -> io::Result<Option<ClientConnection>> {
    let SyslogAddress::Tls(host, _) = &receiver.address else {
        return Ok(None);
    };
    let unreadable =
        |path: &Path, why: pem::Error| io::Error::other(format!("read {}: {why}", path.display()));
    let certificates = |path: &Path| {
        let all =
            CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        all.map_err(|why| unreadable(path, why))
    };
    let trusted = match &receiver.ca {
        Some(path) => TrustStore::Only(certificates(path)?),
        None => TrustStore::System,
    };
    if matches!(&trusted, TrustStore::Only(certificates) if certificates.is_empty()) {
        return Err(io::Error::other(
            "no certificate authority was found; name a PEM file in syslog-tls-ca-cert",
        ));
    }
    let builder = trusted.tls_client();
    let config = match (&receiver.certificate, &receiver.key) {
        (Some(certificate), Some(key)) => {
            let key = PrivateKeyDer::from_pem_file(key).map_err(|why| unreadable(key, why))?;
            builder
                .with_client_auth_cert(certificates(certificate)?, key)
                .map_err(io::Error::other)?
        }
        _ => builder.with_no_client_auth(),
    };
    let name = host.clone().try_into().map_err(io::Error::other)?;
    ClientConnection::new(Arc::new(config), name)
        .map(Some)
        .map_err(io::Error::other)
}
