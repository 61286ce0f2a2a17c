//! The functions that the derived code calls for a field that is declared as a `message`. They have
//! the signatures of those in `prost`.

use prost::DecodeError;
use prost::bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType, int64, message};
use spec::Timestamp;

/// A nested message, or a time.
///
/// `Kind` is inferred. It only keeps the two implementations apart, since the compiler has
/// to assume that `Timestamp` might become a message one day.
pub trait Field<Kind>: Sized {
    /// Appends the field.
    fn encode(&self, tag: u32, buffer: &mut impl BufMut);

    /// Returns how many bytes [`Field::encode`] appends.
    fn encoded_len(&self, tag: u32) -> usize;

    /// Reads one occurrence of the field into `self`.
    fn merge(
        &mut self,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError>;

    /// Reads one occurrence of a repeated field, and appends its values.
    fn merge_repeated(
        values: &mut Vec<Self>,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError>;
}

/// Lists up to this length are decoded without spare capacity.
const SHORT_LIST: usize = 8;

/// The kind of a [`Field`] that really is a message.
pub enum Nested {}

impl<M: prost::Message + Default> Field<Nested> for M {
    fn encode(&self, tag: u32, buffer: &mut impl BufMut) {
        message::encode(tag, self, buffer);
    }

    fn encoded_len(&self, tag: u32) -> usize {
        message::encoded_len(tag, self)
    }

    fn merge(
        &mut self,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        message::merge(wire_type, self, buffer, context)
    }

    fn merge_repeated(
        values: &mut Vec<M>,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        // Most lists are short, and a manager keeps thousands of them. `Vec` would make room for
        // four values at once, and a service has kilobytes.
        if values.len() < SHORT_LIST {
            values.reserve_exact(1);
        }
        message::merge_repeated(wire_type, values, buffer, context)
    }
}

/// The kind of a [`Field`] that is an `int64` on the wire.
pub enum Millis {}

impl Field<Millis> for Timestamp {
    fn encode(&self, tag: u32, buffer: &mut impl BufMut) {
        if *self != Timestamp::EPOCH {
            int64::encode(tag, &self.as_millis(), buffer);
        }
    }

    fn encoded_len(&self, tag: u32) -> usize {
        if *self == Timestamp::EPOCH {
            return 0;
        }
        int64::encoded_len(tag, &self.as_millis())
    }

    fn merge(
        &mut self,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        let mut millis = 0;
        int64::merge(wire_type, &mut millis, buffer, context)?;
        *self = Timestamp::from_millis(millis);
        Ok(())
    }

    fn merge_repeated(
        values: &mut Vec<Timestamp>,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        let mut millis = Vec::new();
        int64::merge_repeated(wire_type, &mut millis, buffer, context)?;
        values.extend(millis.into_iter().map(Timestamp::from_millis));
        Ok(())
    }
}

/// Appends a field.
pub fn encode<Kind>(tag: u32, value: &impl Field<Kind>, buffer: &mut impl BufMut) {
    value.encode(tag, buffer);
}

/// Returns the encoded size of a field, in bytes.
pub fn encoded_len<Kind>(tag: u32, value: &impl Field<Kind>) -> usize {
    value.encoded_len(tag)
}

/// Returns the encoded size of a repeated field, in bytes.
pub fn encoded_len_repeated<Kind>(tag: u32, values: &[impl Field<Kind>]) -> usize {
    values.iter().map(|value| value.encoded_len(tag)).sum()
}

/// Reads one occurrence of a field.
pub fn merge<Kind>(
    wire_type: WireType,
    value: &mut impl Field<Kind>,
    buffer: &mut impl Buf,
    context: DecodeContext,
) -> Result<(), DecodeError> {
    value.merge(wire_type, buffer, context)
}

/// Reads one occurrence of a repeated field.
pub fn merge_repeated<Kind, F: Field<Kind>>(
    wire_type: WireType,
    values: &mut Vec<F>,
    buffer: &mut impl Buf,
    context: DecodeContext,
) -> Result<(), DecodeError> {
    F::merge_repeated(values, wire_type, buffer, context)
}
