//! The file with a node's identity. It is replaced atomically, so that key and certificate always
//! match.

use std::fs;
use std::io;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use sys::files::{self, Durable};

use crate::bundle::TrustBundle;
use crate::credential::Credential;
use crate::error::IdentityError;
use crate::peer::Peer;
use crate::seal::{DataKey, UnlockKey, WrongKey};

/// The identity of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Its certificate and its key.
    pub credential: Credential,
    /// Encrypts a manager's log and snapshots.
    pub data_key: DataKey,
}

/// The file can't be read or written.
#[derive(Debug, thiserror::Error)]
pub enum VaultError {
    /// An I/O error.
    #[error("{action} {}: {source}", path.display())]
    Io {
        /// What was being done.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file is damaged.
    #[error("{} is damaged: {reason}; if there is no backup, move the directory aside and join the node again; keep it if this was the only manager", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The symptom.
        reason: String,
    },
}

/// The file.
#[derive(Clone, Debug)]
pub struct Vault {
    path: PathBuf,
}

/// The content of the file.
#[derive(Debug)]
enum VaultContent {
    Open(Identity),
    Locked(Locked),
}

/// An identity whose secrets are encrypted with the unlock key.
#[derive(Clone, Debug)]
pub struct Locked {
    chain_pem: String,
    bundle: TrustBundle,
    wrapped: String,
}

#[derive(Serialize, Deserialize)]
struct Document {
    certificate: String,
    roots: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    secrets: Option<Secrets>,
    #[serde(skip_serializing_if = "Option::is_none")]
    locked: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Secrets {
    key: String,
    data_key: String,
}

impl Locked {
    /// The node, which is not secret.
    pub fn peer(&self) -> Result<Peer, IdentityError> {
        Credential {
            key_pem: String::new(),
            chain_pem: self.chain_pem.clone(),
            bundle: self.bundle.clone(),
        }
        .peer()
    }

    /// Decrypts the identity with the unlock key.
    pub fn unlock(&self, key: &UnlockKey) -> Result<Identity, WrongKey> {
        let secrets: Secrets =
            serde_json::from_slice(&key.unwrap(&self.wrapped)?).map_err(|_| WrongKey)?;
        let data_key = DataKey::from_text(&secrets.data_key).ok_or(WrongKey)?;
        let credential = Credential {
            key_pem: secrets.key,
            chain_pem: self.chain_pem.clone(),
            bundle: self.bundle.clone(),
        };
        Ok(Identity {
            credential,
            data_key,
        })
    }
}

impl Vault {
    /// The identity file at this path.
    pub fn at(path: PathBuf) -> Self {
        Vault { path }
    }

    /// Loads the identity; `None` if the node belongs to no cluster. A [`Locked`] one needs its
    /// unlock key.
    pub fn load(&self) -> Result<Option<Result<Identity, Locked>>, VaultError> {
        let bytes = match fs::read(&self.path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(self.error("read", source)),
        };
        Ok(Some(match self.parse(&bytes)? {
            VaultContent::Open(identity) => Ok(identity),
            VaultContent::Locked(locked) => Err(locked),
        }))
    }

    fn parse(&self, bytes: &[u8]) -> Result<VaultContent, VaultError> {
        let damaged = |reason: String| VaultError::Damaged {
            path: self.path.clone(),
            reason,
        };
        let document: Document =
            serde_json::from_slice(bytes).map_err(|error| damaged(error.to_string()))?;
        let bundle =
            TrustBundle::from_pem(&document.roots).map_err(|error| damaged(error.to_string()))?;
        let chain_pem = document.certificate;
        match (document.secrets, document.locked) {
            (Some(secrets), None) => {
                let data_key = DataKey::from_text(&secrets.data_key)
                    .ok_or_else(|| damaged("its data key is none".to_owned()))?;
                Ok(VaultContent::Open(Identity {
                    credential: Credential {
                        key_pem: secrets.key,
                        chain_pem,
                        bundle,
                    },
                    data_key,
                }))
            }
            (None, Some(wrapped)) => Ok(VaultContent::Locked(Locked {
                chain_pem,
                bundle,
                wrapped,
            })),
            _ => Err(damaged("it holds no key".to_owned())),
        }
    }

    /// Replaces the identity. With an unlock key, its secrets are encrypted.
    pub fn save(&self, identity: &Identity, lock: Option<&UnlockKey>) -> Result<(), VaultError> {
        let secrets = Secrets {
            key: identity.credential.key_pem.clone(),
            data_key: identity.data_key.text(),
        };
        let (secrets, locked) = match lock {
            None => (Some(secrets), None),
            Some(key) => (
                None,
                Some(key.wrap(&serde_json::to_vec(&secrets).expect("strings are JSON"))),
            ),
        };
        let document = Document {
            certificate: identity.credential.chain_pem.clone(),
            roots: identity.credential.bundle.pem().to_owned(),
            secrets,
            locked,
        };
        let bytes = serde_json::to_vec_pretty(&document).expect("strings are JSON");
        files::replace(&self.path, &bytes, Durable::Yes)
            .map_err(|source| self.error("write", source))
    }

    /// Removes the identity.
    pub fn remove(&self) -> Result<(), VaultError> {
        files::remove(&self.path).map_err(|source| self.error("remove", source))
    }

    fn error(&self, action: &'static str, source: io::Error) -> VaultError {
        VaultError::Io {
            action,
            path: self.path.clone(),
            source,
        }
    }
}
