//! Tells how much memory a request will take, before it is decoded.
//!
//! Its size says little about that: an empty service has 2 bytes on the wire, and 2 KB in memory.
//! So the elements of all lists are counted first, with a table that is made from `proto/`.

use prost::encoding::{WireType, decode_key, decode_varint};

/// The most memory that the lists of a request may take, in bytes. Their strings come on top, but
/// are no larger than the request.
pub const MAX_LIST_BYTES: usize = 48 << 20;

/// prost refuses messages that are nested more deeply.
const MAX_DEPTH: usize = 100;

/// A message that some method receives or returns.
pub trait Incoming {
    /// Its row in the table. Replies have none, because they are not limited.
    const SHAPE: Option<usize>;
}

/// A field of a message.
struct Field {
    number: u32,
    /// The memory for each element, if it is a list or a map.
    element_bytes: usize,
    content: Content,
}

enum Content {
    Text,
    Numbers,
    /// A message, with its row in the table.
    Message(usize),
}

impl Field {
    const fn new(number: u32, element_bytes: usize, content: Content) -> Field {
        Field {
            number,
            element_bytes,
            content,
        }
    }
}

include!(concat!(env!("OUT_DIR"), "/shapes.rs"));

/// Returns whether an encoded message is well-formed, and its lists stay within [`MAX_LIST_BYTES`].
pub(crate) fn is_affordable<Message: Incoming>(encoded: &[u8]) -> bool {
    Message::SHAPE.is_none_or(|shape| {
        list_bytes(shape, encoded, 0).is_some_and(|bytes| bytes <= MAX_LIST_BYTES)
    })
}

/// Returns the memory that the lists of a message take; `None` if it is malformed.
fn list_bytes(shape: usize, mut encoded: &[u8], depth: usize) -> Option<usize> {
    let mut total = 0;
    while !encoded.is_empty() {
        let (number, wire_type) = decode_key(&mut encoded).ok()?;
        let length = match wire_type {
            WireType::Varint => decode_varint(&mut encoded).ok().map(|_| 0)?,
            WireType::ThirtyTwoBit => 4,
            WireType::SixtyFourBit => 8,
            WireType::LengthDelimited => decode_varint(&mut encoded).ok()?.try_into().ok()?,
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        let value = encoded.split_off(..length)?;
        let Some(field) = SHAPES[shape].iter().find(|field| field.number == number) else {
            continue;
        };
        total += field.element_bytes;
        total += match field.content {
            Content::Message(_) if depth == MAX_DEPTH => return None,
            Content::Message(inner) => list_bytes(inner, value, depth + 1)?,
            // In a packed list, each byte may be a number.
            Content::Numbers if field.element_bytes > 0 => 2 * size_of::<u64>() * value.len(),
            Content::Numbers | Content::Text => 0,
        };
    }
    Some(total)
}

#[cfg(test)]
mod tests {
    use model::{MountSpec, SecretSpec, ServiceSpec, StackSpec};
    use prost::Message;

    use super::*;
    use crate::v1::DeployStackRequest;

    fn encoded(spec: StackSpec) -> Vec<u8> {
        let spec = Some(spec);
        let request = DeployStackRequest {
            spec,
            plan: true,
            adoption: None,
        };
        request.encode_to_vec()
    }

    fn services(count: usize, mounts: usize) -> Vec<u8> {
        let mut service = ServiceSpec::default();
        service.task.container.mounts = vec![MountSpec::default(); mounts];
        encoded(StackSpec {
            services: vec![service; count],
            ..StackSpec::default()
        })
    }

    #[test]
    fn long_lists_are_refused_at_any_depth() {
        let is_accepted = |encoded: &[u8]| is_affordable::<DeployStackRequest>(encoded);
        assert!(is_accepted(&services(1000, 10)));
        assert!(!is_accepted(&services(20_000, 0)));
        assert!(!is_accepted(&services(100, 1000)));
        assert!(!is_accepted(&services(1, 0)[..5]));
    }

    #[test]
    fn the_estimate_is_not_too_low() {
        let shape = DeployStackRequest::SHAPE.unwrap();
        let estimate = |mounts| list_bytes(shape, &services(1, mounts), 0).unwrap();
        assert!(estimate(0) >= 2 * size_of::<ServiceSpec>());
        assert!(estimate(1) - estimate(0) >= 2 * size_of::<MountSpec>());
    }

    #[test]
    fn the_content_of_a_file_is_not_taken_for_a_list() {
        let secret = SecretSpec {
            data: services(20_000, 0).into(),
            ..SecretSpec::default()
        };
        let request = encoded(StackSpec {
            secrets: vec![secret],
            ..StackSpec::default()
        });
        assert!(is_affordable::<DeployStackRequest>(&request));
    }
}
