//! The encoding on disk and between nodes: a byte with the format's number, and then postcard.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Postcard has no field tags, so this must rise whenever an encoded type changes.
const FORMAT: u8 = 3;

/// The reason why bytes can't be decoded.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// They are in the format of another version.
    #[error("the history is in another format; install the same version of mini everywhere")]
    OtherFormat,
    /// They are malformed.
    #[error("the history is malformed: {0}")]
    Malformed(postcard::DeserializerError<postcard::UnexpectedEnd, std::convert::Infallible>),
}

/// Encodes a query, an answer or a record.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![FORMAT];
    postcard::to_extend(value, &mut bytes).expect("all our sequences have a known length");
    bytes
}

/// Decodes the result of [`encode`].
///
/// # Errors
/// The bytes are malformed, or from another version.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let body = bytes
        .strip_prefix(&[FORMAT])
        .ok_or(DecodeError::OtherFormat)?;
    postcard::from_bytes(body).map_err(DecodeError::Malformed)
}
