//! Checks datagrams from `tests/fuzz`.

use std::net::SocketAddr;
use std::time::Duration;

use foca::Member;
use rand::SeedableRng;
use rand::rngs::SmallRng;

use crate::core::Core;
use crate::keys::{Keyring, Keys};
use crate::member::Node;
use crate::wire::{MAX_DATAGRAM, SEAL, pack, unpack};

/// The latest start of a life that is accepted.
const LATEST: u64 = 1 << 40;

/// Handles a datagram twice: unencrypted, and encrypted like from a node. Then runs for three
/// seconds. Returns whether the node knows others after that.
///
/// # Panics
/// If the unencrypted datagram is accepted, if a life is accepted that no later one could replace,
/// or if the node sends messages that are too large or invalid.
pub fn datagram(data: &[u8]) -> bool {
    let ring = Keyring::new(Keys::from_bytes(&[7; 32], &[]).expect("a key has 32 bytes"));
    let mut now = Duration::ZERO;
    assert!(ring.open(data, now).is_none(), "it was sealed without key");

    let own = Node {
        address: SocketAddr::from(([10, 0, 0, 1], 7946)),
        id: "n1".to_owned(),
        life: 1,
    };
    let mut core = Core::new(own, crate::core::PROBE_INTERVAL, SmallRng::seed_from_u64(1));
    if data.len() <= MAX_DATAGRAM - SEAL {
        core.receive(now, LATEST, data);
    }
    // Over TCP, the complete state arrives at once.
    if let Some(members) = unpack(&ring, &ring.seal(data), now) {
        core.learn(now, LATEST, members);
    }
    for _ in 0..30 {
        now += Duration::from_millis(100);
        core.tick(now);
        while let Some((_, message)) = core.outgoing(now) {
            assert!(message.len() <= MAX_DATAGRAM - SEAL, "{message:?}");
        }
    }

    let known = core.state();
    let latest = known.iter().map(|member| member.id().life).max();
    assert!(latest <= Some(LATEST + 1), "{known:?}");
    let received: Option<Vec<Member<Node>>> = unpack(&ring, &pack(&ring, &known)[4..], now);
    assert_eq!(received.as_ref(), Some(&known));
    !core.liveness().is_empty()
}

#[cfg(test)]
mod tests {
    #[test]
    fn seeds_are_understood() {
        let seeds = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../tests/fuzz/seeds/gossip"
        );
        for seed in std::fs::read_dir(seeds).expect("seeds") {
            let path = seed.expect("a seed").path();
            let data = std::fs::read(&path).expect("a seed");
            assert!(super::datagram(&data), "{}", path.display());
        }
    }
}
