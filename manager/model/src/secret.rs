//! Secrets for services.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;

use crate::Meta;

/// A secret, kept by the cluster.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Secret {
    /// Drawn when it was made.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// Its name, labels and content.
    #[prost(message, required, tag = "3")]
    pub spec: SecretSpec,
}

/// The content of a secret. It is never printed: `{:?}` doesn't show `data`.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(skip_debug)]
pub struct SecretSpec {
    /// The unique name of the secret.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Labels, the only part that can be changed later.
    #[prost(btree_map = "string, string", tag = "2")]
    pub labels: BTreeMap<String, String>,
    /// Its content: at most [`SecretSpec::MAX_BYTES`].
    #[prost(bytes = "bytes", tag = "3")]
    pub data: Bytes,
}

impl SecretSpec {
    /// The maximum size in bytes, as in Swarm.
    pub const MAX_BYTES: usize = 500 << 10;
}

impl fmt::Debug for SecretSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretSpec")
            .field("name", &self.name)
            .field("labels", &self.labels)
            .field("data", &format_args!("{} bytes", self.data.len()))
            .finish()
    }
}
