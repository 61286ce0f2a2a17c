//! Configuration files for services.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::Meta;

/// A configuration file, kept by the cluster.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Config {
    /// Drawn when it was made.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// Its name, labels and content.
    #[prost(message, required, tag = "3")]
    pub spec: ConfigSpec,
}

/// What a configuration file is.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ConfigSpec {
    /// The unique name of the config.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Labels, the only part that can be changed later.
    #[prost(btree_map = "string, string", tag = "2")]
    pub labels: BTreeMap<String, String>,
    /// Its content: at most [`ConfigSpec::MAX_BYTES`].
    #[prost(bytes = "bytes", tag = "3")]
    pub data: Bytes,
}

impl ConfigSpec {
    /// The maximum size in bytes, as in Swarm.
    pub const MAX_BYTES: usize = 1000 << 10;
}
