//! Lets serde carry the types that a project shares with a cluster. Each becomes the Base64 of its
//! protobuf encoding, which later versions can read.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost::Message;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

fn encode(message: &impl Message) -> String {
    BASE64_STANDARD.encode(message.encode_to_vec())
}

fn decode<M: Message + Default, E: Error>(text: String) -> Result<M, E> {
    let bytes = BASE64_STANDARD.decode(text).map_err(E::custom)?;
    M::decode(&bytes[..]).map_err(E::custom)
}

/// For a field with one message.
pub mod one {
    use crate::encoded::*;

    /// Writes the field.
    pub fn serialize<S: Serializer>(value: &impl Message, to: S) -> Result<S::Ok, S::Error> {
        encode(value).serialize(to)
    }

    /// Reads the field.
    pub fn deserialize<'de, M: Message + Default, D: Deserializer<'de>>(
        from: D,
    ) -> Result<M, D::Error> {
        decode(String::deserialize(from)?)
    }
}

/// For a field with a list of messages.
pub mod list {
    use crate::encoded::*;

    /// Writes the field.
    pub fn serialize<S: Serializer>(values: &[impl Message], to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(values.iter().map(encode))
    }

    /// Reads the field.
    pub fn deserialize<'de, M: Message + Default, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Vec<M>, D::Error> {
        Vec::deserialize(from)?.into_iter().map(decode).collect()
    }
}
