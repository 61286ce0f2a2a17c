//! Compact keys for IDs: a random ID is stored as its number.

use std::ops::Bound;
use std::sync::Arc;

/// Digits of a random ID: 128 bits in base 36.
const LENGTH: usize = 25;
const DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";
/// A bit that the value of no digit has.
const NOT_A_DIGIT: u8 = 64;
/// The value of each byte as a digit.
const VALUES: [u8; 256] = {
    let mut values = [NOT_A_DIGIT; 256];
    let mut value = 0;
    while value < 36 {
        values[DIGITS[value as usize] as usize] = value;
        value += 1;
    }
    values
};

/// A compact key for an ID or a name. Only texts that are not random IDs are allocated. Random IDs
/// sort before those with a number (`<random ID>.<number>`, as revisions have), and those before
/// others. Within each group, keys sort like their texts.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Key(Form);

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Form {
    /// The number's upper and lower half.
    Random(u64, u64),
    /// The upper and lower half of the part before the dot, and the number after it.
    Numbered(u64, u64, u32),
    Other(Arc<str>),
}

impl Key {
    /// The key of an ID.
    pub fn of(text: &str) -> Self {
        let bytes = text.as_bytes();
        if let Some(number) = number(bytes) {
            return Key::random(number);
        }
        Key(numbered(bytes).unwrap_or_else(|| Form::Other(Arc::from(text))))
    }

    /// The key of `<id>.<number>`, without building that text.
    pub(crate) fn of_numbered(id: &str, after: u64) -> Self {
        match (number(id.as_bytes()).map(halves), u32::try_from(after)) {
            (Some((upper, lower)), Ok(after)) => Key(Form::Numbered(upper, lower, after)),
            _ => Key::of(&format!("{id}.{after}")),
        }
    }

    fn random(number: u128) -> Self {
        let (upper, lower) = halves(number);
        Key(Form::Random(upper, lower))
    }

    /// The range of random IDs with this prefix; `None` if there can't be any.
    pub(crate) fn random_range(prefix: &str) -> Option<(Bound<Key>, Bound<Key>)> {
        let (from, last) = limits(prefix)?;
        Some((
            Bound::Included(Key::random(from)),
            Bound::Included(Key::random(last)),
        ))
    }

    /// The range of IDs with a number that have this prefix; `None` if there can't be any.
    pub(crate) fn numbered_range(prefix: &str) -> Option<(Bound<Key>, Bound<Key>)> {
        let (from, last) = limits(prefix.split('.').next()?)?;
        let key = |of: u128, number| {
            let (upper, lower) = halves(of);
            Bound::Included(Key(Form::Numbered(upper, lower, number)))
        };
        Some((key(from, 0), key(last, u32::MAX)))
    }

    /// The range that starts with other keys that have this prefix.
    pub(crate) fn others_from(prefix: &str) -> (Bound<Key>, Bound<Key>) {
        (
            Bound::Included(Key(Form::Other(Arc::from(prefix)))),
            Bound::Unbounded,
        )
    }
}

/// The id.
impl std::fmt::Display for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.0 {
            Form::Random(upper, lower) => write_random(f, *upper, *lower),
            Form::Numbered(upper, lower, number) => {
                write_random(f, *upper, *lower)?;
                write!(f, ".{number}")
            }
            Form::Other(text) => f.write_str(text),
        }
    }
}

fn write_random(f: &mut std::fmt::Formatter<'_>, upper: u64, lower: u64) -> std::fmt::Result {
    let mut number = u128::from(upper) << 64 | u128::from(lower);
    let mut digits = [0; LENGTH];
    for digit in digits.iter_mut().rev() {
        *digit = DIGITS[(number % 36) as usize];
        number /= 36;
    }
    f.write_str(std::str::from_utf8(&digits).unwrap_or_default())
}

// The halves, exactly.
#[expect(clippy::cast_possible_truncation)]
fn halves(number: u128) -> (u64, u64) {
    ((number >> 64) as u64, number as u64)
}

/// The smallest and the largest random ID with this prefix, as numbers; `None` if there can't be
/// any.
fn limits(prefix: &str) -> Option<(u128, u128)> {
    if prefix.len() > LENGTH {
        return None;
    }
    let filled = |digit: u8| {
        let mut digits = [digit; LENGTH];
        digits[..prefix.len()].copy_from_slice(prefix.as_bytes());
        digits
    };
    let from = number(&filled(b'0'))?;
    // Larger texts are not valid IDs.
    Some((from, number(&filled(b'z')).unwrap_or(u128::MAX)))
}

/// Parses a random ID with a number; `None` for other texts, and for numbers with leading zeros.
fn numbered(text: &[u8]) -> Option<Form> {
    let (random, rest) = text.split_at_checked(LENGTH)?;
    let digits = rest.strip_prefix(b".")?;
    let written = !digits.is_empty() && digits.iter().all(u8::is_ascii_digit);
    if !written || (digits[0] == b'0' && digits.len() > 1) {
        return None;
    }
    let after = std::str::from_utf8(digits).ok()?.parse().ok()?;
    let (upper, lower) = halves(number(random)?);
    Some(Form::Numbered(upper, lower, after))
}

/// Parses a random ID; `None` for other texts.
fn number(text: &[u8]) -> Option<u128> {
    if text.len() != LENGTH {
        return None;
    }
    // No branch depends on a digit: digits and letters alternate at random, so half of them would
    // be mispredicted.
    let mut seen = 0;
    let mut parse = |digits: &[u8]| {
        digits.iter().fold(0u64, |number, character| {
            let value = VALUES[usize::from(*character)];
            seen |= value;
            number * 36 + u64::from(value)
        })
    };
    // Twelve digits at a time fit into 64 bits.
    let parts = [&text[..12], &text[12..24], &text[24..]].map(&mut parse);
    if seen & NOT_A_DIGIT != 0 {
        return None;
    }
    const TWELVE: u128 = 36u128.pow(12);
    let upper = u128::from(parts[0]) * TWELVE + u128::from(parts[1]);
    upper.checked_mul(36)?.checked_add(u128::from(parts[2]))
}

#[cfg(test)]
mod tests {
    use super::{Form, Key, number};

    #[test]
    fn keys_sort_like_their_texts() {
        let texts = [
            "0000000000000000000000000",
            "0000000000000000000000001",
            "000000000000z00000000000a",
            "280jh8959hd5cao5jd0s67fph",
            "a00000000000000000000000z",
            "f5lxx1zz5pnorynqglhzmsp33",
        ];
        for pair in texts.windows(2) {
            assert!(matches!(Key::of(pair[0]).0, Form::Random(..)));
            assert!(Key::of(pair[0]) < Key::of(pair[1]), "{pair:?}");
        }
        assert_eq!(number(texts[5].as_bytes()), Some(u128::MAX));
        let others = [
            "",
            "280jh8959hd5cao5jd0s67fp",
            "280jh8959hd5cao5jd0s67fph.",
            "280jh8959hd5cao5jd0s67fph.01",
            "280jh8959hd5cao5jd0s67fph.+1",
            "280jh8959hd5cao5jd0s67fph.4294967296",
            "f5lxx1zz5pnorynqglhzmsp34.1",
            "280jh8959hd5cao5jd0s67fpH",
            "f5lxx1zz5pnorynqglhzmsp34",
            "web",
            "-------------------------",
            "zzzzzzzzzzzzzzzzzzzzzzzzz",
        ];
        for other in others {
            assert!(matches!(Key::of(other).0, Form::Other(text) if &*text == other));
        }
    }

    #[test]
    fn a_key_with_a_number_is_as_small_as_one_without() {
        let numbered = [
            "280jh8959hd5cao5jd0s67fph.0",
            "280jh8959hd5cao5jd0s67fph.2",
            "280jh8959hd5cao5jd0s67fph.10",
            "280jh8959hd5cao5jd0s67fph.4294967295",
            "f5lxx1zz5pnorynqglhzmsp33.1",
        ];
        for pair in numbered.windows(2) {
            assert!(matches!(Key::of(pair[0]).0, Form::Numbered(..)));
            assert!(Key::of(pair[0]) < Key::of(pair[1]), "{pair:?}");
        }
        assert_eq!(size_of::<Key>(), 24);
        for (id, after) in [
            (&numbered[0][..25], 10),
            (&numbered[0][..25], 1 << 32),
            ("web", 1),
        ] {
            let text = model::Revision::id_of(id, after);
            assert_eq!(Key::of_numbered(id, after), Key::of(&text));
        }
    }

    #[test]
    fn keys_are_displayed_as_their_ids() {
        for id in [
            "0000000000000000000000001",
            "f5lxx1zz5pnorynqglhzmsp33",
            "280jh8959hd5cao5jd0s67fph.17",
            "web.1",
        ] {
            assert_eq!(Key::of(id).to_string(), id);
        }
    }

    #[test]
    fn a_prefix_finds_its_random_ids() {
        use std::ops::RangeBounds;
        let id = "280jh8959hd5cao5jd0s67fph";
        for length in 0..=id.len() {
            let range = Key::random_range(&id[..length]).expect("a range");
            assert!(range.contains(&Key::of(id)), "{length}");
        }
        let with_number = "280jh8959hd5cao5jd0s67fph.17";
        for length in 0..=with_number.len() {
            let range = Key::numbered_range(&with_number[..length]).expect("a range");
            assert!(range.contains(&Key::of(with_number)), "{length}");
        }
        let range = Key::random_range("28").expect("a range");
        assert!(!range.contains(&Key::of("2700000000000000000000000")));
        assert!(!range.contains(&Key::of("2900000000000000000000000")));
        assert!(Key::random_range("f").is_some() && Key::random_range("g").is_none());
        assert!(Key::random_range("é").is_none() && Key::random_range("A").is_none());
    }
}
