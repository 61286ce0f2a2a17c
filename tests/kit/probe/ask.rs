//! Probes ports like an attacker who knows their protocols but has no access.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::thread;
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt};

/// How long an answer may take. Of those that come in a datagram most never do.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const FOR_A_DATAGRAM: Duration = Duration::from_millis(500);

const HTTP: &[u8] = b"GET / HTTP/1.1\r\nHost: example.org\r\nConnection: close\r\n\r\n";
/// The address of `web` (RFC 1035, 4.1).
const NAME: &[u8] = b"\0\x07\x01\0\0\x01\0\0\0\0\0\0\x03web\0\0\x01\0\x01";
/// An Ethernet frame to all with an IPv4 packet from 192.0.2.66 to 192.0.2.67: an empty datagram of
/// UDP.
const FRAME: &[u8] = b"\xff\xff\xff\xff\xff\xff\x02\0\0\0\0\x42\x08\0\
    \x45\0\0\x1c\0\0\0\0\x40\x11\xf6\x4b\xc0\0\x02\x42\xc0\0\x02\x43\0\x09\0\x09\0\x08\0\0";

/// Asks at each of these, `tcp/ADDRESS:PORT` or `udp/ADDRESS:PORT`, at the same time. Prints a line
/// for each: what was asked, and whether it `answers`, `refuses`, is `silent` or `unreachable`.
/// Datagrams leave by the interface in `PROBE_LINK`, if that is set.
pub(crate) fn ask(targets: &[&str]) {
    let asked: Vec<_> = targets
        .iter()
        .map(|target| {
            let target = (*target).to_owned();
            thread::spawn(move || format!("{target} {}", outcome(&target)))
        })
        .collect();
    for told in asked {
        println!("{}", told.join().expect("it was asked"));
    }
}

fn outcome(target: &str) -> &'static str {
    let (protocol, address) = target.split_once('/').expect("tcp/... or udp/...");
    let address: SocketAddr = address.parse().expect("an address and a port");
    let answer = match protocol {
        "tcp" => by_tcp(address),
        _ => by_udp(address),
    };
    match answer {
        Ok(answer) if is_refusal(address.port(), &answer) => "refuses",
        Ok(_) => "answers",
        Err(error) => match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => "silent",
            ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
                "refuses"
            }
            _ => "unreachable",
        },
    }
}

fn by_tcp(address: SocketAddr) -> std::io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect_timeout(&address, RESPONSE_TIMEOUT)?;
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    let words = match address.port() {
        10053 => [&[0, NAME.len() as u8], NAME].concat(),
        _ => HTTP.to_vec(),
    };
    stream.write_all(&words)?;
    let mut answer = vec![0; 512];
    let length = stream.read(&mut answer)?;
    answer.truncate(length);
    Ok(answer)
}

fn by_udp(address: SocketAddr) -> std::io::Result<Vec<u8>> {
    let socket = UdpSocket::bind("0.0.0.0:0")?;
    socket.set_broadcast(true)?;
    if let Some(link) = std::env::var_os("PROBE_LINK") {
        setsockopt(&socket, sockopt::BindToDevice, &link)?;
    }
    socket.set_read_timeout(Some(FOR_A_DATAGRAM))?;
    socket.connect(address)?;
    socket.send(&match address.port() {
        10053 => NAME.to_vec(),
        4789 => in_vxlan(0x6d_696e),
        7948 => in_vxlan(4098),
        _ => HTTP.to_vec(),
    })?;
    let mut answer = vec![0; 512];
    let length = socket.recv(&mut answer)?;
    answer.truncate(length);
    Ok(answer)
}

/// The frame as one node sends it to another (RFC 7348, 5).
fn in_vxlan(id: u32) -> Vec<u8> {
    [&[8, 0, 0, 0], &(id << 8).to_be_bytes()[..], FRAME].concat()
}

/// Whether that says no more than that nothing is said: nothing at all, an alert of TLS (RFC 8446,
/// 6), an error in place of an address (RFC 1035, 4.1.1).
fn is_refusal(port: u16, answer: &[u8]) -> bool {
    const ALERT: u8 = 21;
    let has_failed = |flags: Option<&u8>| flags.is_some_and(|flags| flags & 0x0f != 0);
    match port {
        // Over TCP the message comes after its length.
        10053 if answer.get(2..4) == NAME.get(..2) => has_failed(answer.get(5)),
        10053 => has_failed(answer.get(3)),
        _ => matches!(answer.first(), None | Some(&ALERT)),
    }
}
