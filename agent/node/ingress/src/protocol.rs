//! The protocol of the control socket: JSON with a four-byte big-endian length prefix.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use telemetry::SiteKey;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Interest};
use tokio::net::UnixStream;

use crate::config::{Config, Problem};
use crate::stats::{SiteTraffic, Stats};

/// A request to an ingress.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    /// Get the identity of the ingress.
    Hello,
    /// Apply this configuration.
    Configure(Box<Config>),
    /// Accept connections for this port on the listening socket that follows the message.
    Listen(u16),
    /// This port can't be listened on, for this reason.
    CannotListen(u16, String),
    /// Get the statistics.
    Stats,
    /// Probe the services with these names for the next few seconds.
    Probe(Vec<String>),
    /// Get the counters of all sites.
    Traffic,
    /// Stop accepting connections, finish the open ones, and exit.
    Stop,
    /// Pass the listening sockets to the caller.
    TakeOver,
    /// The new process is serving, so the old one may stop.
    Serving,
}

/// A reply of an ingress.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    /// The reply to `Hello`.
    Hello(Identity),
    /// The reply to `Configure`.
    Applied(Applied),
    /// The reply to `Listen`, `CannotListen` and `Probe`.
    Noted,
    /// The reply to `Stats`.
    Stats(Box<Stats>),
    /// The reply to `Traffic`.
    Traffic(Vec<(SiteKey, SiteTraffic)>),
    /// The reply to `Serving` and `Stop`.
    Stopping,
    /// The reply to `TakeOver`: the configuration, and the ports whose sockets follow in batches of
    /// [`SOCKETS_PER_MESSAGE`].
    Handed(Box<HandoverState>),
    /// The request is invalid, or not allowed now.
    Refused(String),
}

/// How many descriptors one message carries; the kernel takes up to 253.
pub(crate) const SOCKETS_PER_MESSAGE: usize = 128;

/// The state that a process passes to its successor.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct HandoverState {
    pub(crate) config: Config,
    pub(crate) ports: Vec<u16>,
}

/// Identifies a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) pid: u32,
    /// Device and inode of its executable.
    pub(crate) executable: (u64, u64),
    #[serde(default)]
    pub(crate) feature_level: u32,
}

/// The answer to a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// The version that is served now.
    pub version: u64,
    /// The parts that failed, such as a port in use or a certificate that doesn't match its key.
    /// The rest is served. [`Client::stats`](crate::Client::stats) tries the ports again.
    pub problems: Vec<Problem>,
    /// The ports that lack a listening socket.
    #[serde(default)]
    pub unbound: Vec<u16>,
}

/// No real configuration is this large.
const LONGEST: usize = 64 << 20;

pub(crate) async fn send<T: Serialize>(
    stream: &mut (impl AsyncWrite + Unpin),
    message: &T,
) -> io::Result<()> {
    let mut frame = vec![0; 4];
    serde_json::to_writer(&mut frame, message)?;
    let length = u32::try_from(frame.len() - 4)
        .ok()
        .filter(|length| *length as usize <= LONGEST)
        .ok_or_else(|| io::Error::other("the message is larger than 64 MiB"))?;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    stream.write_all(&frame).await
}

/// Reads the next message; `None` at EOF.
pub(crate) async fn receive<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
) -> io::Result<Option<T>> {
    let mut length = [0; 4];
    match stream.read_exact(&mut length).await {
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        Err(error) => return Err(error),
    }
    let length = u32::from_be_bytes(length) as usize;
    if length > LONGEST {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("a message of {length} bytes"),
        ));
    }
    let mut frame = Vec::new();
    stream.take(length as u64).read_to_end(&mut frame).await?;
    if frame.len() != length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(Some(serde_json::from_slice(&frame)?))
}

const SPACE: usize = rustix::cmsg_space!(ScmRights(SOCKETS_PER_MESSAGE));

/// Sends descriptors of sockets, with one byte.
pub(crate) async fn send_sockets(
    stream: &UnixStream,
    sockets: &[BorrowedFd<'_>],
) -> io::Result<()> {
    stream
        .async_io(Interest::WRITABLE, || {
            let mut space = [MaybeUninit::uninit(); SPACE];
            let mut control = SendAncillaryBuffer::new(&mut space);
            control.push(SendAncillaryMessage::ScmRights(sockets));
            sendmsg(
                stream,
                &[IoSlice::new(b"s")],
                &mut control,
                SendFlags::NOSIGNAL,
            )?;
            Ok(())
        })
        .await
}

/// Receives what [`send_sockets`] has sent.
pub(crate) async fn receive_sockets(stream: &UnixStream) -> io::Result<Vec<OwnedFd>> {
    stream
        .async_io(Interest::READABLE, || {
            let mut space = [MaybeUninit::uninit(); SPACE];
            let mut control = RecvAncillaryBuffer::new(&mut space);
            let mut byte = [0];
            recvmsg(
                stream,
                &mut [IoSliceMut::new(&mut byte)],
                &mut control,
                RecvFlags::CMSG_CLOEXEC,
            )?;
            let mut sockets = Vec::new();
            for message in control.drain() {
                if let RecvAncillaryMessage::ScmRights(descriptors) = message {
                    sockets.extend(descriptors);
                }
            }
            Ok(sockets)
        })
        .await
}
