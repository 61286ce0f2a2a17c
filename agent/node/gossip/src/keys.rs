//! The keys that encrypt the gossip. When a node is removed, the key is replaced. All nodes accept
//! both keys before any node encrypts with the new one, and for a while afterwards, so no message
//! is lost.

use std::time::Duration;

use identity::GossipKey;

/// How long the previous key is accepted. All nodes get the new one at once, except those that are
/// connecting to a manager.
const PREVIOUS_KEY_TIME: Duration = Duration::from_secs(15);

/// The gossip keys of a cluster, which the managers distribute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keys {
    /// The key that all nodes encrypt with.
    current: GossipKey,
    /// The key that replaces it soon.
    next: Option<GossipKey>,
}

impl Keys {
    /// Reads the current and the next key, which may be empty. `None` if the current one does not
    /// have 32 bytes.
    pub fn from_bytes(current: &[u8], next: &[u8]) -> Option<Self> {
        Some(Keys {
            current: GossipKey::from_bytes(current)?,
            next: GossipKey::from_bytes(next),
        })
    }

    /// Returns the [proof](GossipKey::proof) of each key. Two nodes have one in common, also while
    /// the key is replaced.
    pub fn proofs(&self) -> Vec<Vec<u8>> {
        let keys = std::iter::once(&self.current).chain(&self.next);
        keys.map(|key| key.proof().to_vec()).collect()
    }
}

/// The keys that a node accepts.
pub(crate) struct Keyring {
    keys: Keys,
    /// The previous key, and how long it is accepted.
    previous: Option<(GossipKey, Duration)>,
}

impl Keyring {
    pub(crate) fn new(keys: Keys) -> Self {
        Keyring {
            keys,
            previous: None,
        }
    }

    /// Uses new keys from the managers.
    pub(crate) fn set_keys(&mut self, keys: Keys, now: Duration) {
        let before = std::mem::replace(&mut self.keys, keys);
        if before.current != self.keys.current {
            self.previous = Some((before.current, now + PREVIOUS_KEY_TIME));
        }
    }

    pub(crate) fn seal(&self, plain: &[u8]) -> Vec<u8> {
        self.keys.current.seal(plain)
    }

    /// Decrypts a message; `None` if it was not encrypted by a node.
    pub(crate) fn open(&self, sealed: &[u8], now: Duration) -> Option<Vec<u8>> {
        let previous = self.previous.as_ref().filter(|(_, until)| now < *until);
        let previous = previous.map(|(key, _)| key);
        let keys = [Some(&self.keys.current), self.keys.next.as_ref(), previous];
        keys.into_iter().flatten().find_map(|key| key.open(sealed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nodes_with_current_keys_read_messages_during_a_rotation() {
        let [old, new] = [(); 2].map(|()| GossipKey::generate().bytes());
        let keys: [(&[u8], &[u8]); 3] = [(&old, &[]), (&old, &new), (&new, &[])];
        let keys = keys.map(|(current, next)| Keys::from_bytes(current, next).expect("a key"));
        let second = Duration::from_secs(1);
        // A node that has just received this many steps of the rotation.
        let node = |steps: usize| {
            let mut ring = Keyring::new(keys[0].clone());
            for keys in &keys[1..=steps] {
                ring.set_keys(keys.clone(), second);
            }
            ring
        };
        let can_read =
            |one: &Keyring, other: &Keyring, now| one.open(&other.seal(b"x"), now).is_some();
        for (one, other) in [(0, 0), (0, 1), (1, 1), (1, 2), (2, 2)] {
            let one = node(one);
            let other = node(other);
            assert!(can_read(&one, &other, second) && can_read(&other, &one, second));
        }
        let removed = node(0);
        let node = node(2);
        assert!(!can_read(&removed, &node, second));
        assert!(can_read(&node, &removed, PREVIOUS_KEY_TIME));
        assert!(!can_read(&node, &removed, PREVIOUS_KEY_TIME + second));
        assert_eq!(Keys::from_bytes(&[], &new), None);
    }
}
