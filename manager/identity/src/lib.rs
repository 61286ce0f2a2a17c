#![forbid(unsafe_code)]
//! Identities of nodes: keys, certificates, join tokens, the certificate authority, and disk
//! encryption.
//!
//! A node's certificate contains its ID (CN), its role (OU) and its cluster (O). The authority sets
//! all three, and ignores what a request says. A join token has the digest of the cluster's roots,
//! so that a new node can authenticate the cluster before it sends the secret part. This crate uses
//! no network and no clock.

mod authority;
mod base36;
mod bundle;
mod credential;
mod deploy_key;
mod error;
mod former;
mod peer;
mod seal;
pub mod site;
#[cfg(test)]
mod tests;
mod tls;
mod token;
mod vault;

pub use authority::{RootCa, Validity};
pub use bundle::TrustBundle;
pub use credential::{Credential, NodeKey};
pub use deploy_key::{DEPLOY_KEY_ROLE, DeployCredential, deploy_key_id};
pub use error::IdentityError;
pub use former::{FormerCertificate, key_digest};
pub use peer::{Peer, Role, peer};
pub use seal::{DataKey, GossipKey, UnlockKey, WrongKey};
pub use tls::{
    RAFT_ALPN, anonymous_config, client_config, provider, raft_config, server_config, server_name,
    unverified_config,
};
pub use token::JoinToken;
pub use vault::{Identity, Locked, Vault, VaultError};

const ID_LENGTH: usize = 25;

/// A new random ID for a node, a cluster or another object: 128 bits in base 36, 25 characters.
pub fn new_id() -> String {
    base36::encode(&secret::<16>(), ID_LENGTH)
}

/// Whether a word has the form of the IDs that [`new_id`] returns.
pub fn is_id(word: &str) -> bool {
    let is_digit = |byte: u8| byte.is_ascii_digit() || byte.is_ascii_lowercase();
    word.len() == ID_LENGTH && word.bytes().all(is_digit)
}

/// Random bytes from the operating system.
///
/// # Panics
/// If the operating system has no random bytes.
pub(crate) fn secret<const N: usize>() -> [u8; N] {
    use ring::rand::SecureRandom;
    let mut bytes = [0; N];
    ring::rand::SystemRandom::new()
        .fill(&mut bytes)
        .expect("the operating system gives random bytes");
    bytes
}
