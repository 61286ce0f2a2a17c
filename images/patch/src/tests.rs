use std::io::Cursor;
use std::sync::Arc;

use super::*;

const MIB: usize = 1 << 20;

/// Returns bytes that can't be compressed, and that differ for each seed (xorshift).
fn noise(seed: u64, length: usize) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x2545_f491_4f6c_dd1d) | 1;
    let mut bytes = Vec::new();
    while bytes.len() < length {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.extend(state.to_le_bytes());
    }
    bytes.truncate(length);
    bytes
}

fn opener(bytes: &[u8]) -> impl Fn() -> io::Result<Box<dyn Read + Send>> + Sync + use<> {
    let bytes: Arc<[u8]> = bytes.into();
    move || Ok(Box::new(Cursor::new(bytes.clone())))
}

fn patch_of(base: &[u8], target: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    let mut patch = Vec::new();
    let is_complete = create(&opener(base), &opener(target), max_bytes as u64, &mut patch);
    is_complete.unwrap().then_some(patch)
}

fn applied(base: &[u8], mut patch: &[u8], max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut target = Vec::new();
    apply(opener(base)()?, &mut patch, max_bytes as u64, &mut target)?;
    Ok(target)
}

#[test]
fn a_patch_has_little_more_than_the_new_bytes() {
    let base = noise(1, 64 * MIB);
    let mut scattered = base.clone();
    for position in (0..base.len()).step_by(64 << 10) {
        scattered[position] ^= 1;
    }
    let larger_than_a_window = noise(2, 30 * MIB + 7);
    let (start, end) = base.split_at(8 * MIB);

    for (case, target, new_bytes) in [
        ("unchanged", base.clone(), 0),
        ("scattered bytes", scattered, 0),
        ("shifted by one", [b"x", &base[..]].concat(), 0),
        ("cut", [start, &end[32 * MIB + 3..]].concat(), 0),
        (
            "inserted",
            [start, &larger_than_a_window, end].concat(),
            larger_than_a_window.len(),
        ),
    ] {
        let patch = patch_of(&base, &target, usize::MAX).expect(case);
        assert!(patch.len() < new_bytes + MIB / 8, "{case}: {}", patch.len());
        assert!(applied(&base, &patch, target.len()).unwrap() == target);
    }
}

#[test]
fn a_patch_that_saves_little_is_given_up() {
    let base = noise(1, 4 * MIB);
    let half_new = [&base[..2 * MIB], &noise(2, 2 * MIB)].concat();

    assert!(patch_of(&base, &noise(2, 4 * MIB), usize::MAX).is_none());
    assert!(patch_of(&base, b"", usize::MAX).is_none());
    assert!(patch_of(b"", &base, usize::MAX).is_none());
    assert!(patch_of(&base, &half_new, MIB).is_none());
    assert!(patch_of(&base, &half_new, 3 * MIB).is_some());
}

#[test]
fn a_malformed_patch_is_an_error() {
    let base = noise(1, MIB);
    let patch = patch_of(&base, &base, MIB).unwrap();
    let with_number = |index: usize, number: u64| {
        let mut changed = patch.clone();
        changed[MAGIC.len() + 8 * index..][..8].copy_from_slice(&number.to_le_bytes());
        changed
    };

    for (malformed, max_bytes, reason) in [
        (patch[1..].to_vec(), MIB, "unknown format"),
        (patch[..patch.len() - 1].to_vec(), MIB, "ends too early"),
        (patch.clone(), MIB - 1, "wrong size"),
        (with_number(0, u64::MAX), MIB, "too large"),
        (with_number(1, WINDOW_BYTES + 1), MIB, "too large"),
        (with_number(2, 1 << 40), MIB, "too large"),
        (
            [&patch, &patch[MAGIC.len()..]].concat(),
            2 * MIB,
            "continues",
        ),
    ] {
        let error = applied(&base, &malformed, max_bytes).unwrap_err();
        assert!(error.to_string().contains(reason), "{reason}: {error}");
    }
}
