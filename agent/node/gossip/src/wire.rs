//! Encodes and encrypts messages.

use std::time::Duration;

use foca::{Header, Member};

use crate::keys::Keyring;
use crate::member::Node;

/// Maximum length of a datagram. It fits into an Ethernet frame, also in a tunnel.
pub(crate) const MAX_DATAGRAM: usize = 1400;
/// Bytes that encryption adds.
pub(crate) const SEAL: usize = 40;
/// Maximum length of the complete state, enough for about 10,000 nodes.
pub(crate) const MAX_STATE: u32 = 1 << 20;

/// Encodes the complete state, to be exchanged over TCP.
pub(crate) fn pack(ring: &Keyring, members: &[Member<Node>]) -> Vec<u8> {
    // This can only fail with a fixed buffer.
    let plain = postcard::to_vec(members).unwrap_or_default();
    let sealed = ring.seal(&plain);
    let length = u32::try_from(sealed.len()).unwrap_or(0);
    let mut message = length.to_be_bytes().to_vec();
    message.extend(sealed);
    message
}

/// Decodes the state of another node; `None` if it is not from this cluster.
pub(crate) fn unpack(ring: &Keyring, sealed: &[u8], now: Duration) -> Option<Vec<Member<Node>>> {
    postcard::from_bytes(&ring.open(sealed, now)?).ok()
}

/// Returns all nodes in a datagram: the sender, the receiver, and the members that it lists.
/// Returns `None` if it is invalid.
pub(crate) fn mentioned_nodes(datagram: &[u8]) -> Option<Vec<Node>> {
    let (header, rest) = postcard::take_from_bytes::<Header<Node>>(datagram).ok()?;
    let mut nodes = vec![header.src, header.dst];
    // foca's format: the number of members (big-endian), and the members.
    let Some((count, mut rest)) = rest.split_first_chunk::<2>() else {
        return Some(nodes);
    };
    for _ in 0..u16::from_be_bytes(*count) {
        let (member, left) = postcard::take_from_bytes::<Member<Node>>(rest).ok()?;
        nodes.push(member.id().clone());
        rest = left;
    }
    Some(nodes)
}

#[cfg(test)]
mod tests {
    use identity::GossipKey;

    use super::*;
    use crate::keys::Keys;

    #[test]
    fn the_state_is_only_read_with_the_key() {
        let ring = || {
            let key = GossipKey::generate().bytes();
            Keyring::new(Keys::from_bytes(&key, &[]).expect("a key"))
        };
        let own = ring();
        let node = Node {
            address: "10.0.0.1:7946".parse().expect("an address"),
            id: "n1".to_owned(),
            life: 7,
        };
        let members = [Member::new(node, 3, foca::State::Suspect)];
        let message = pack(&own, &members);
        let sealed = &message[4..];
        assert_eq!(message[..4], (sealed.len() as u32).to_be_bytes());
        let now = Duration::ZERO;
        assert_eq!(unpack(&own, sealed, now).as_deref(), Some(&members[..]));
        assert_eq!(unpack(&ring(), sealed, now), None);
        assert_eq!(unpack(&own, &sealed[1..], now), None);
    }
}
