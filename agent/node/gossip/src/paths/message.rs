//! The messages that test paths.

use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Probe;

/// Begins each message. No SWIM message begins this way.
const MARK: &[u8] = b"\x7fpath ";

/// A message about the path between two nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Message {
    /// The gossip address of the sender. The source of the datagram may be another one.
    pub(crate) from: SocketAddr,
    /// The number of the round, as counted by the node that tests.
    pub(crate) round: u32,
    pub(crate) body: Body,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Body {
    /// Begins a round. `sent` is by the sender's clock.
    Greeting { sent: Duration },
    /// Answers a greeting, and says what can be tested.
    Welcome {
        sent: Duration,
        /// The names of the overlay links that take packets of the greeting node.
        links: Vec<String>,
        /// Whether datagrams to the ports of overlay links will be answered.
        hears_ports: bool,
        /// Whether the overlay loses the packets that go to the greeting node.
        loses_packets: bool,
    },
    /// Travels the way that it names.
    Probe(Probe),
    /// Answers a probe.
    Arrived(Probe),
}

impl Message {
    /// Encodes the message, and pads it to at least `length` bytes.
    pub(crate) fn encode(&self, length: usize) -> Vec<u8> {
        // This can only fail with a fixed buffer.
        let mut bytes = MARK.to_vec();
        bytes.extend(postcard::to_vec(self).unwrap_or_default());
        bytes.resize(length.max(bytes.len()), 0);
        bytes
    }

    /// Decodes a message; `None` if it is of another kind.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Message> {
        postcard::from_bytes(bytes.strip_prefix(MARK)?).ok()
    }
}
