//! The part of the base that is in memory.

use std::io::{self, Read};
use std::ops::Range;

use crate::plan::WINDOW_BYTES;

/// A range of a stream, which can only move forward.
pub(crate) struct Window {
    stream: Box<dyn Read + Send>,
    /// The position of `bytes` in the stream.
    start: u64,
    bytes: Vec<u8>,
}

impl Window {
    pub(crate) fn new(stream: Box<dyn Read + Send>) -> Window {
        Window {
            stream,
            start: 0,
            bytes: Vec::with_capacity(WINDOW_BYTES as usize),
        }
    }

    /// Returns the bytes of a range, as far as the stream has them.
    pub(crate) fn slide_to(&mut self, range: Range<u64>) -> io::Result<&[u8]> {
        let Some(distance) = range.start.checked_sub(self.start) else {
            return Err(crate::invalid("a window moves backwards"));
        };

        let dropped = distance.min(self.bytes.len() as u64);
        self.bytes.drain(..dropped as usize);
        let mut skipped = (&mut self.stream).take(distance - dropped);
        io::copy(&mut skipped, &mut io::sink())?;
        self.start = range.start;

        let length = range.end - range.start;
        let missing = length.saturating_sub(self.bytes.len() as u64);
        (&mut self.stream)
            .take(missing)
            .read_to_end(&mut self.bytes)?;
        Ok(&self.bytes[..self.bytes.len().min(length as usize)])
    }
}
