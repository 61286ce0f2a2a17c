#![forbid(unsafe_code)]
//! Describes a stream, the *target*, by its differences from an earlier one, the *base*.
//!
//! This is what `zstd --patch-from` does, but that keeps the whole base in memory. Here the target
//! is cut into segments of 8 MiB. Each is compressed with zstd against a window of at most 24 MiB
//! of the base, which `plan` chooses. Windows only move forward, so both streams can come straight
//! from a decompressor, and neither memory nor disk space grows with their size.
//!
//! ```text
//! patch    = MAGIC segment*
//! segment  = window start, window length, frame length (each 8 bytes, little-endian), zstd frame
//! ```
//!
//! A patch has no checksum. Its receiver must compare the result with a digest that it trusts.

mod plan;
#[cfg(test)]
mod tests;
mod window;

use std::io::{self, BufRead, Read, Write};
use std::ops::Range;

use zstd::zstd_safe::{self, CCtx, CParameter, DCtx};

use plan::{SEGMENT_BYTES, WINDOW_BYTES};
use window::Window;

const MAGIC: &[u8] = b"mini patch 1\n";
/// The default level of zstd.
const LEVEL: i32 = 3;
/// How far a match may reach back, as a power of two: across a segment and its window.
const DISTANCE_LOG: u32 = (SEGMENT_BYTES + WINDOW_BYTES).next_power_of_two().ilog2();

/// Opens a stream at its beginning.
pub type Open<'a> = &'a (dyn Fn() -> io::Result<Box<dyn Read + Send>> + Sync);

/// Writes a patch that turns `base` into `target`. Each of them is read twice.
///
/// Returns false, and leaves an incomplete patch, if it would be larger than `max_bytes`. Streams
/// that have little in common are recognised before anything is compressed.
pub fn create(
    base: Open<'_>,
    target: Open<'_>,
    max_bytes: u64,
    patch: &mut dyn Write,
) -> io::Result<bool> {
    let Some(windows) = plan::windows(base, target)? else {
        return Ok(false);
    };

    let mut base = Window::new(base()?);
    let mut target = target()?;
    let mut segment = Vec::new();
    let mut written = 0;
    patch.write_all(MAGIC)?;

    for window in windows {
        segment.clear();
        (&mut target)
            .take(SEGMENT_BYTES)
            .read_to_end(&mut segment)?;
        let frame = compress(&segment, base.slide_to(window.clone())?)?;

        written += frame.len() as u64;
        if written > max_bytes {
            return Ok(false);
        }
        for number in [window.start, window.end - window.start, frame.len() as u64] {
            patch.write_all(&number.to_le_bytes())?;
        }
        patch.write_all(&frame)?;
    }
    Ok(true)
}

/// Writes the target of a patch, which is not trusted.
///
/// # Errors
/// `InvalidData` if the patch is malformed, or its target is larger than `max_bytes`.
pub fn apply(
    base: Box<dyn Read + Send>,
    patch: &mut dyn BufRead,
    max_bytes: u64,
    target: &mut dyn Write,
) -> io::Result<()> {
    if read_exactly(patch, MAGIC.len() as u64)? != MAGIC {
        return Err(invalid("it has an unknown format"));
    }

    let mut base = Window::new(base);
    let mut segment = Vec::with_capacity(SEGMENT_BYTES as usize);
    let mut written = 0;
    while !patch.fill_buf()?.is_empty() {
        // Without this, a long series of tiny segments could keep the receiver busy.
        if written % SEGMENT_BYTES != 0 {
            return Err(invalid("it continues after its last segment"));
        }
        let (window, frame) = read_segment(patch)?;
        decompress(&frame, base.slide_to(window)?, &mut segment)?;

        written += segment.len() as u64;
        if segment.is_empty() || written > max_bytes {
            return Err(invalid("its result has the wrong size"));
        }
        target.write_all(&segment)?;
    }
    Ok(())
}

/// Returns the window and the frame of the next segment.
fn read_segment(patch: &mut dyn BufRead) -> io::Result<(Range<u64>, Vec<u8>)> {
    let start = read_number(patch)?;
    let length = read_number(patch)?;
    let frame_length = read_number(patch)?;

    let max_frame = zstd_safe::compress_bound(SEGMENT_BYTES as usize) as u64;
    match start.checked_add(length) {
        Some(end) if length <= WINDOW_BYTES && frame_length <= max_frame => {
            Ok((start..end, read_exactly(patch, frame_length)?))
        }
        _ => Err(invalid("a segment is too large")),
    }
}

fn read_number(patch: &mut dyn BufRead) -> io::Result<u64> {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&read_exactly(patch, 8)?);
    Ok(u64::from_le_bytes(bytes))
}

fn read_exactly(patch: &mut dyn BufRead, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length as usize);
    if patch.take(length).read_to_end(&mut bytes)? as u64 == length {
        Ok(bytes)
    } else {
        Err(invalid("it ends too early"))
    }
}

fn compress(segment: &[u8], window: &[u8]) -> io::Result<Vec<u8>> {
    let mut context = CCtx::create();
    for parameter in [
        CParameter::CompressionLevel(LEVEL),
        CParameter::WindowLog(DISTANCE_LOG),
        CParameter::EnableLongDistanceMatching(true),
    ] {
        context.set_parameter(parameter).map_err(zstd_error)?;
    }
    context.ref_prefix(window).map_err(zstd_error)?;

    let mut frame = Vec::with_capacity(zstd_safe::compress_bound(segment.len()));
    context.compress2(&mut frame, segment).map_err(zstd_error)?;
    Ok(frame)
}

/// Replaces the content of `segment`, whose capacity limits the result.
fn decompress(frame: &[u8], window: &[u8], segment: &mut Vec<u8>) -> io::Result<()> {
    let mut context = DCtx::create();
    context.ref_prefix(window).map_err(zstd_error)?;

    segment.clear();
    context.decompress(segment, frame).map_err(zstd_error)?;
    Ok(())
}

fn zstd_error(code: zstd_safe::ErrorCode) -> io::Error {
    invalid(zstd_safe::get_error_name(code))
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("invalid patch: {why}"))
}
