//! Keeps the other users of this machine from a port that a command opens with its user's rights.
//!
//! All users can connect to a loopback address, and TCP doesn't say who has. So the socket at the
//! other end is looked up.

use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::geteuid;
use sys::debug_log::Logged;
use sys::error::at;

/// The kernel's tables can lack a socket if others come and go while they are read.
const LOOKUPS: usize = 3;

/// Accepts a connection. On a loopback address, it must come from the user of this process, from
/// the one who has started it with sudo, or from root. Any other address is open to everybody.
///
/// # Errors
/// The connection was refused, or has failed.
pub fn accept_own_user(listener: &TcpListener) -> io::Result<TcpStream> {
    let (stream, peer) = listener.accept()?;
    let local = canonical(listener.local_addr()?);
    if !local.ip().is_loopback() {
        return Ok(stream);
    }

    let mut users = vec![0, geteuid().as_raw()];
    users.extend(client::variable("SUDO_UID").and_then(|uid| uid.parse::<u32>().ok()));
    let is_owned = if cfg!(target_os = "linux") {
        is_owned_in_proc
    } else {
        is_owned_in_lsof
    };
    for _ in 0..LOOKUPS {
        if is_owned(canonical(peer), local, &users)? {
            return Ok(stream);
        }
    }
    Err(io::Error::new(
        io::ErrorKind::PermissionDenied,
        format!("{peer} belongs to another user, or is closed already; only you may use {local}"),
    ))
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// Whether one of the users has a socket that is connected `from` one address `to` another.
fn is_owned_in_proc(from: SocketAddr, to: SocketAddr, users: &[u32]) -> io::Result<bool> {
    let table = Path::new("/proc/net/tcp");
    let mut tables = fs::read_to_string(table).map_err(at(table))?;
    // A kernel may have no IPv6.
    tables += &fs::read_to_string("/proc/net/tcp6").unwrap_or_default();

    let mut owners = tables.lines().filter_map(|line| owner(line, from, to));
    Ok(owners.any(|user| users.contains(&user)))
}

/// Returns the user in a line of /proc/net/tcp, if that is the socket with these addresses.
fn owner(line: &str, from: SocketAddr, to: SocketAddr) -> Option<u32> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_, local, remote, _, _, _, _, user, _, inode, ..] = fields[..] else {
        return None;
    };
    // A socket that its program has closed has no inode, and is shown as root's.
    let is_wanted = inode != "0" && parse_address(local)? == from && parse_address(remote)? == to;
    user.parse().ok().filter(|_| is_wanted)
}

/// The kernel prints an address as 32-bit words in the processor's byte order (proc_net(5)).
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..ip.len()).step_by(8) {
        let word = u32::from_str_radix(ip.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }

    let ip = match <[u8; 4]>::try_from(bytes) {
        Ok(bytes) => IpAddr::from(bytes),
        Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    let port = u16::from_str_radix(port, 16).ok()?;
    Some(SocketAddr::new(ip.to_canonical(), port))
}

/// The same as [`is_owned_in_proc`], for macOS.
fn is_owned_in_lsof(from: SocketAddr, to: SocketAddr, users: &[u32]) -> io::Result<bool> {
    let users: Vec<String> = users.iter().map(u32::to_string).collect();
    let output = Command::new("lsof")
        .args(["-nP", "-Fn", "-a", "-u", &users.join(",")])
        .arg(format!("-iTCP:{}", from.port()))
        .stdin(Stdio::null())
        .logged()
        .output()
        .map_err(|error| {
            io::Error::other(format!("run lsof to find the user of {from}: {error}"))
        })?;

    let wanted = format!("n{from}->{to}");
    let sockets = String::from_utf8_lossy(&output.stdout);
    Ok(sockets.lines().any(|line| line == wanted))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_belongs_only_to_its_own_user() {
        let own = geteuid().as_raw();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let to = listener.local_addr().unwrap();
        let client = TcpStream::connect(to).unwrap();
        let from = client.local_addr().unwrap();
        let _accepted = accept_own_user(&listener).unwrap();
        assert!(!is_owned_in_proc(from, to, &[own + 1]).unwrap());
    }

    #[test]
    fn a_closed_socket_does_not_pass_for_one_of_root() {
        let ip = format!("{:08X}", u32::from_ne_bytes([127, 0, 0, 1]));
        let mapped = format!("{:016X}{:08X}{ip}", 0, u32::from_ne_bytes([0, 0, 255, 255]));
        let [from, to] = [0x9000, 0x50].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        for (addresses, user, inode, expected) in [
            (format!("{ip}:9000 {ip}:0050"), 1000, 17, Some(1000)),
            (format!("{mapped}:9000 {mapped}:0050"), 1000, 17, Some(1000)),
            (format!("{ip}:9000 {ip}:0050"), 0, 0, None),
            // The listener's own end of the connection.
            (format!("{ip}:0050 {ip}:9000"), 0, 17, None),
        ] {
            let line = format!("0: {addresses} 01 0:0 00:0 0 {user} 0 {inode} 1 0");
            assert_eq!(owner(&line, from, to), expected, "{line}");
        }
    }
}
