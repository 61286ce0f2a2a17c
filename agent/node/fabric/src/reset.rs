//! Ends the TCP connections of a backend whose host is gone, also for clients that only wait.
//!
//! A reset needs the client's sequence number, which this host doesn't know. But a client answers
//! an unexpected SYN with an acknowledgement (RFC 5961, section 4). Its flow is deleted by then, so
//! that segment is refused, or goes to another backend. Either one sends the reset.

use std::net::{IpAddr, SocketAddr};

use etherparse::PacketBuilder;
use network::conntrack::Flow;
use network::{Error, Result};
use socket2::{Domain, Protocol, Socket, Type};

/// The number of routers that a segment may pass.
const HOP_LIMIT: u8 = 64;

/// Makes the clients of these deleted flows send a segment.
pub(crate) fn provoke(flows: &[Flow]) -> Result<()> {
    for is_ipv6 in [false, true] {
        let mut flows = flows
            .iter()
            .filter(|flow| flow.source.0.is_ipv6() == is_ipv6)
            .peekable();
        if flows.peek().is_none() {
            continue;
        }

        let domain = if is_ipv6 { Domain::IPV6 } else { Domain::IPV4 };
        let socket = Socket::new(domain, Type::RAW, Some(Protocol::from(libc::IPPROTO_RAW)))
            .map_err(Error::system("open", "a raw socket"))?;
        for flow in flows {
            if let Some(packet) = syn_ack(flow) {
                // The client may be gone too.
                let _ = socket.send_to(&packet, &SocketAddr::new(flow.source.0, 0).into());
            }
        }
    }
    Ok(())
}

/// Returns a packet from the server that the client knows. Connection tracking begins no flow with
/// a SYN that has an ACK, so it doesn't take the client's answer for a part of one.
fn syn_ack(flow: &Flow) -> Option<Vec<u8>> {
    let (server, server_port) = flow.destination;
    let (client, client_port) = flow.source;
    let builder = match (server, client) {
        (IpAddr::V4(server), IpAddr::V4(client)) => {
            PacketBuilder::ipv4(server.octets(), client.octets(), HOP_LIMIT)
        }
        (IpAddr::V6(server), IpAddr::V6(client)) => {
            PacketBuilder::ipv6(server.octets(), client.octets(), HOP_LIMIT)
        }
        _ => return None,
    };

    let mut packet = Vec::new();
    let segment = builder.tcp(server_port, client_port, 0, 0).syn().ack(0);
    segment.write(&mut packet, &[]).ok()?;
    Some(packet)
}
