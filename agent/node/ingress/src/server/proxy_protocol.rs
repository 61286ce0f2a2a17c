//! Versions 1 and 2 of the PROXY protocol (HAProxy's doc/proxy-protocol.txt).

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use ppp::{v1, v2};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

/// Neither HTTP nor TLS begins with these bytes.
const V1: &[u8] = b"PROXY ";
const V2: &[u8] = b"\r\n\r\n\0\r";
const MAX_V1: usize = 107;
const MAX_V2: usize = 4096;

/// Consumes the header if there is one, and returns the client that it names.
pub(super) async fn read(stream: &mut TcpStream) -> io::Result<Option<IpAddr>> {
    let mut start = [0; V1.len()];
    loop {
        let length = stream.peek(&mut start).await?;
        match &start[..length] {
            V1 => return text(stream).await,
            V2 => return binary(stream).await,
            part if length > 0 && (V1.starts_with(part) || V2.starts_with(part)) => {
                tokio::time::sleep(Duration::from_millis(100)).await
            }
            _ => return Ok(None),
        }
    }
}

async fn text(stream: &mut TcpStream) -> io::Result<Option<IpAddr>> {
    let mut line = [0; MAX_V1];
    let mut length = 0;
    while !line[..length].ends_with(b"\n") && length < MAX_V1 {
        let rest = &mut line[length..];
        let arrived = stream.peek(rest).await?;
        let wanted = rest[..arrived]
            .iter()
            .position(|byte| *byte == b'\n')
            .map_or(arrived.max(1), |at| at + 1);
        length += stream.read_exact(&mut rest[..wanted]).await?;
    }
    Ok(
        match v1::Header::try_from(&line[..length])
            .map_err(io::Error::other)?
            .addresses
        {
            v1::Addresses::Tcp4(addresses) => Some(addresses.source_address.into()),
            v1::Addresses::Tcp6(addresses) => Some(addresses.source_address.to_canonical()),
            v1::Addresses::Unknown => None,
        },
    )
}

async fn binary(stream: &mut TcpStream) -> io::Result<Option<IpAddr>> {
    let mut bytes = vec![0; 16];
    stream.read_exact(&mut bytes).await?;
    bytes.resize(
        16 + MAX_V2.min(u16::from_be_bytes([bytes[14], bytes[15]]).into()),
        0,
    );
    stream.read_exact(&mut bytes[16..]).await?;
    let header = v2::Header::try_from(&bytes[..]).map_err(io::Error::other)?;
    Ok(match (header.command, header.addresses) {
        (v2::Command::Proxy, v2::Addresses::IPv4(addresses)) => {
            Some(addresses.source_address.into())
        }
        (v2::Command::Proxy, v2::Addresses::IPv6(addresses)) => {
            Some(addresses.source_address.to_canonical())
        }
        _ => None,
    })
}
