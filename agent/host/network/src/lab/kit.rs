//! Small servers and clients in network namespaces. The crate `fabric` includes this file for its
//! own tests.

use std::ffi::OsString;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use super::{EndpointSpec, Netns, Networks, Options, PortMapping, Protocol};

/// Runs `work` in a thread with its own network namespace; without privileges the test is skipped.
pub(crate) fn in_own_netns(work: impl FnOnce() + Send) {
    if !testkit::has(testkit::Need::Networking) {
        return;
    }
    let netns = Netns::create().unwrap();
    inside(&netns, work);
}

/// Runs `work` in a thread inside the namespace.
pub(super) fn inside<T: Send>(netns: impl AsFd, work: impl FnOnce() -> T + Send) -> T {
    Netns::enter(netns, || Ok(work())).unwrap()
}

/// Networks with state directories of their own.
pub(super) fn open_networks(roots: &Path, resolver: Vec<OsString>) -> Networks {
    let options = Options {
        data_root: roots.join("data"),
        run_root: roots.join("run"),
        resolver,
    };
    Networks::open(options).unwrap()
}

pub(super) fn spec<'a>(
    id: &'a str,
    netns: &'a OwnedFd,
    network: &'a str,
    ports: &[PortMapping],
) -> EndpointSpec<'a> {
    EndpointSpec {
        id,
        netns,
        network,
        ifname: "eth0",
        hostname: id.to_owned(),
        aliases: vec![],
        dns: vec![],
        ip: None,
        former_ip: None,
        ip6: None,
        link_local_ips: &[],
        links: &[],
        sysctls: &[],
        mac: None,
        ports: ports.to_vec(),
        cloud_metadata: false,
        of_cluster: false,
    }
}

pub(super) fn port(
    host_ip: &str,
    host_port: u16,
    container_port: u16,
    protocol: Protocol,
) -> PortMapping {
    PortMapping {
        host_ip: host_ip.parse().ok(),
        host_port,
        container_port,
        protocol,
    }
}

/// A server that answers each connection or packet with `NAME PEER`.
pub(super) struct Server {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    pub(super) fn tcp(netns: &OwnedFd, name: &str, port: u16) -> Server {
        let listener = inside(netns, || TcpListener::bind(("0.0.0.0", port)).unwrap());
        listener.set_nonblocking(true).unwrap();
        let name = name.to_owned();
        Server::spin(move || {
            if let Ok((mut stream, peer)) = listener.accept() {
                let _ = stream.write_all(format!("{name} {}", peer.ip()).as_bytes());
            }
        })
    }

    pub(super) fn udp(netns: &OwnedFd, name: &str, port: u16) -> Server {
        let socket = inside(netns, || UdpSocket::bind(("0.0.0.0", port)).unwrap());
        socket.set_nonblocking(true).unwrap();
        let name = name.to_owned();
        Server::spin(move || {
            let mut buffer = [0; 100];
            if let Ok((_, peer)) = socket.recv_from(&mut buffer) {
                let _ = socket.send_to(format!("{name} {}", peer.ip()).as_bytes(), peer);
            }
        })
    }

    /// Repeats a step until the server is dropped.
    pub(super) fn spin(mut step: impl FnMut() + Send + 'static) -> Server {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = std::thread::spawn(move || {
            while !stopped.load(Ordering::Relaxed) {
                step();
                std::thread::sleep(Duration::from_millis(2));
            }
        });
        Server {
            stop,
            thread: Some(thread),
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The timeout for requests that must get no answer.
pub(super) const SILENCE_TIMEOUT: Duration = Duration::from_millis(300);

/// What a TCP server says to a client in `netns`; `None` when it is not reached.
pub(super) fn ask_tcp(netns: &OwnedFd, to: &str, max_wait: Duration) -> Option<String> {
    inside(netns, || {
        let mut stream =
            TcpStream::connect_timeout(&to.parse::<SocketAddr>().unwrap(), max_wait).ok()?;
        stream.set_read_timeout(Some(max_wait)).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        Some(answer)
    })
}

pub(super) fn ask_udp(netns: &OwnedFd, to: &str, max_wait: Duration) -> Option<String> {
    inside(netns, || {
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.set_read_timeout(Some(max_wait)).unwrap();
        socket.connect(to.parse::<SocketAddr>().unwrap()).ok()?;
        socket.send(b"?").ok()?;
        let mut buffer = [0; 100];
        let length = socket.recv(&mut buffer).ok()?;
        Some(String::from_utf8_lossy(&buffer[..length]).into_owned())
    })
}

pub(super) fn sh(netns: &OwnedFd, command: &str) -> bool {
    inside(netns, || {
        Command::new("sh")
            .args(["-c", command])
            .status()
            .is_ok_and(|status| status.success())
    })
}
