//! Chooses the window of the base for each segment of the target.
//!
//! Both streams are sampled at *anchors*: positions that depend only on the 64 bytes before them,
//! as in content-defined chunking. So the same content has the same anchors wherever it has moved.
//! A segment gets the window that has most of its anchors.

use std::io::{self, Read};
use std::ops::Range;
use std::thread;

use crate::Open;

/// The length of each segment but the last.
pub(crate) const SEGMENT_BYTES: u64 = 8 << 20;
/// The maximum length of a window.
pub(crate) const WINDOW_BYTES: u64 = 24 << 20;
/// How far a window extends beyond its first and its last anchor.
const MARGIN_BYTES: u64 = 256 << 10;

/// A position is an anchor if so many bits of its hash are zero: about one in 16 KiB.
const ANCHOR_BITS: u32 = 14;
/// Keeps repetitive content from having an anchor at every byte.
const MIN_ANCHOR_DISTANCE: u64 = 1 << 10;
/// Limits the memory to 16 MiB for each stream. That is enough for about 16 GiB.
const MAX_ANCHORS: usize = 1 << 20;
/// An odd number with well-mixed bits: 2^64 divided by the golden ratio.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Anchor {
    hash: u64,
    position: u64,
}

struct Samples {
    /// In the order of their positions.
    anchors: Vec<Anchor>,
    /// The length of the stream.
    length: u64,
}

/// Returns a window for each segment; `None` if the base has less than a quarter of the target.
pub(crate) fn windows(base: Open<'_>, target: Open<'_>) -> io::Result<Option<Vec<Range<u64>>>> {
    let (base, target) = thread::scope(|scope| {
        let base = scope.spawn(|| sample(base));
        let target = sample(target);
        (base.join().expect("sampling doesn't panic"), target)
    });
    let target = target?;
    let mut index = base?.anchors;
    index.sort_unstable();

    let mut windows = Vec::new();
    let mut earliest = 0;
    let mut found = 0;
    let mut rest = &target.anchors[..];
    for number in 1..=target.length.div_ceil(SEGMENT_BYTES) {
        let count = rest.partition_point(|anchor| anchor.position < number * SEGMENT_BYTES);
        let (anchors, later) = rest.split_at(count);
        rest = later;

        let positions = positions_in_base(anchors, &index, earliest);
        let window = match densest_run(&positions) {
            // A few matches, such as the text of a licence, are no reason to skip a part of the
            // base for good.
            run @ [first, .., last] if run.len() >= anchors.len() / 8 => {
                found += run.len();
                first.saturating_sub(MARGIN_BYTES).max(earliest)..last + MARGIN_BYTES
            }
            _ => earliest..earliest + WINDOW_BYTES,
        };
        earliest = window.start;
        windows.push(window);
    }

    Ok((found > target.anchors.len() / 4).then_some(windows))
}

fn sample(open: Open<'_>) -> io::Result<Samples> {
    let mut stream = open()?;
    let mut buffer = vec![0; 256 << 10];
    let mut anchors = Vec::new();
    let mut hash = 0u64;
    let mut position = 0;
    let mut next_allowed = 0;

    while let length @ 1.. = stream.read(&mut buffer)? {
        for &byte in &buffer[..length] {
            // After 64 shifts, a byte no longer affects the hash.
            hash = (hash << 1).wrapping_add((u64::from(byte) + 1).wrapping_mul(MULTIPLIER));
            if hash >> (64 - ANCHOR_BITS) == 0
                && position >= next_allowed
                && anchors.len() < MAX_ANCHORS
            {
                anchors.push(Anchor { hash, position });
                next_allowed = position + MIN_ANCHOR_DISTANCE;
            }
            position += 1;
        }
    }

    Ok(Samples {
        anchors,
        length: position,
    })
}

/// Returns where the base first has each of these anchors from `earliest` on, sorted.
fn positions_in_base(anchors: &[Anchor], index: &[Anchor], earliest: u64) -> Vec<u64> {
    let mut positions = Vec::new();
    for anchor in anchors {
        let wanted = Anchor {
            hash: anchor.hash,
            position: earliest,
        };
        let next = index.get(index.partition_point(|known| *known < wanted));
        if let Some(known) = next.filter(|known| known.hash == anchor.hash) {
            positions.push(known.position);
        }
    }

    positions.sort_unstable();
    positions
}

/// Returns the longest run of sorted positions that fits in one window with its margins.
fn densest_run(positions: &[u64]) -> &[u64] {
    let mut best: &[u64] = &[];
    for (index, first) in positions.iter().enumerate() {
        let limit = first + WINDOW_BYTES - 2 * MARGIN_BYTES;
        let end = positions.partition_point(|position| *position <= limit);
        if end - index > best.len() {
            best = &positions[index..end];
        }
    }
    best
}
