//! The requests of the confined child to its parent, over a Unix socket that is its standard input.
//!
//! A message is its length and JSON, and may carry descriptors. Each request gets one reply.

use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;

use rustix::io::retry_on_intr;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Everything that the child can have its parent do.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Read the endpoints.
    Records,
    /// Open the file of shared names for reading, if there is one.
    SharedNames,
    /// Read the name servers of the host.
    NameServers,
    /// Tell whether the host has this address.
    IsOwn(Ipv4Addr),
    /// Open the UDP and the TCP socket of a [place](super::zone::Directory::places), unless its
    /// namespace is gone.
    Listen(Ipv4Addr),
    /// Make a socket in the namespace of an endpoint, or in that of the host.
    Socket {
        netns: Option<u64>,
        is_ipv6: bool,
        is_tcp: bool,
    },
}

/// The room for the descriptors of one message.
const SPACE: usize = rustix::cmsg_space!(ScmRights(2));

/// Returns the parent's reply to a request.
pub(super) fn ask<T: DeserializeOwned>(request: &Request) -> io::Result<T> {
    exchange(request).map(|(value, _)| value)
}

/// Returns the descriptors that the parent opens for a request.
pub(super) fn open(request: &Request) -> io::Result<Vec<OwnedFd>> {
    exchange::<()>(request).map(|(_, descriptors)| descriptors)
}

fn exchange<T: DeserializeOwned>(request: &Request) -> io::Result<(T, Vec<OwnedFd>)> {
    // With the lock, no thread reads the reply to another.
    let input = io::stdin().lock();
    let stream = UnixStream::from(input.as_fd().try_clone_to_owned()?);
    send(&stream, request, &[])?;
    let (reply, descriptors) = receive::<Result<T, String>>(&stream, u32::MAX)?;
    Ok((reply.map_err(io::Error::other)?, descriptors))
}

pub(super) fn send(
    mut stream: &UnixStream,
    message: &impl Serialize,
    descriptors: &[OwnedFd],
) -> io::Result<()> {
    let body = serde_json::to_vec(message)?;
    let length = u32::try_from(body.len()).map_err(io::Error::other)?;
    let frame = [&length.to_be_bytes(), body.as_slice()].concat();

    let descriptors: Vec<_> = descriptors.iter().map(AsFd::as_fd).collect();
    let mut space = [MaybeUninit::uninit(); SPACE];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    let parts = [IoSlice::new(&frame)];
    let sent = retry_on_intr(|| sendmsg(stream, &parts, &mut control, SendFlags::NOSIGNAL))?;
    stream.write_all(&frame[sent..])
}

/// Reads a message of up to `limit` bytes.
pub(super) fn receive<T: DeserializeOwned>(
    mut stream: &UnixStream,
    limit: u32,
) -> io::Result<(T, Vec<OwnedFd>)> {
    let mut length = [0; 4];
    let mut space = [MaybeUninit::uninit(); SPACE];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let mut parts = [IoSliceMut::new(&mut length)];
    let first =
        retry_on_intr(|| recvmsg(stream, &mut parts, &mut control, RecvFlags::CMSG_CLOEXEC))?;
    let mut descriptors = Vec::new();
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(received) = message {
            descriptors.extend(received);
        }
    }

    stream.read_exact(&mut length[first.bytes..])?;
    let length = u32::from_be_bytes(length);
    if length > limit {
        return Err(io::Error::other(format!("a message of {length} bytes")));
    }
    let mut body = vec![0; length as usize];
    stream.read_exact(&mut body)?;
    Ok((serde_json::from_slice(&body)?, descriptors))
}
