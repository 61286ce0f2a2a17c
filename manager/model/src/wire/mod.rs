//! Converts times at the border of Protocol Buffers: a [`spec::Timestamp`] in Rust is an `int64` of
//! milliseconds on the wire.
//!
//! `prost` has no attribute for a scalar with a Rust type of its own. So a struct with such a field
//! names this module as its `prost_path`, and declares the field as a `message`. The derived code
//! then calls this module instead of `prost`; the two differ only in [`message`].
//!
//! The large specs name it too, because it decodes their lists without spare capacity.
//!
//! The epoch is 0, which proto3 doesn't write. In an `Option`, it is therefore read back as `None`,
//! and a list leaves it out. Lists are written unpacked, which every parser has to accept.

pub mod message;
#[cfg(test)]
mod tests;

pub use prost::{DecodeError, Message, alloc, bytes};

/// The functions that the derived code calls for each kind of field.
pub mod encoding {
    pub use prost::encoding::*;

    pub use super::message;
}
