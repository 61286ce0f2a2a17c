//! The codec for messages: tonic's own, with smaller buffers, because there are thousands of mostly
//! idle streams. It refuses a request that would [take too much memory](crate::cost).

use std::marker::PhantomData;

use bytes::Buf;
use prost::Message;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use crate::cost::{self, Incoming};

/// The initial buffer of a stream (tonic: 8 KiB). It grows for larger messages.
const BUFFER_BYTES: usize = 1 << 10;
/// Ready messages are sent together up to this size, as in tonic.
const YIELD_THRESHOLD: usize = 32 << 10;

/// The codec of all services.
#[derive(Clone, Debug)]
pub struct SmallCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for SmallCodec<T, U> {
    fn default() -> Self {
        SmallCodec(PhantomData)
    }
}

impl<T, U> Codec for SmallCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Incoming + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = SmallEncoder<T>;
    type Decoder = SmallDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        SmallEncoder(PhantomData)
    }

    fn decoder(&mut self) -> Self::Decoder {
        SmallDecoder(PhantomData)
    }
}

/// Uses buffers of the size of each message. A stream keeps its last buffer, perhaps for hours.
#[derive(Debug)]
pub struct SmallEncoder<T>(PhantomData<T>);

impl<T: Message> Encoder for SmallEncoder<T> {
    type Item = T;
    type Error = Status;

    fn encode(&mut self, message: T, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.reserve(message.encoded_len());
        let written = message.encode(buffer);
        written.map_err(|error| Status::internal(format!("write a message: {error}")))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, YIELD_THRESHOLD)
    }
}

/// Decodes a message if it can afford to.
#[derive(Debug)]
pub struct SmallDecoder<U>(PhantomData<U>);

impl<U: Message + Incoming + Default> Decoder for SmallDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // tonic has the whole message in one piece.
        if !cost::is_affordable::<U>(buffer.chunk()) {
            return Err(Status::resource_exhausted(
                "the request is malformed, or has too many entries; send it in smaller parts",
            ));
        }
        let decoded = U::decode(buffer).map_err(|error| Status::internal(error.to_string()))?;
        Ok(Some(decoded))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, YIELD_THRESHOLD)
    }
}
