//! Sets of numbers, such as addresses and ports, as ranges.

/// A set of numbers. Its ranges include both ends, are in order, and don't touch each other.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Ranges(Vec<(u128, u128)>);

impl Ranges {
    pub(crate) fn between(first: u128, last: u128) -> Ranges {
        [(first, last)].into_iter().collect()
    }

    pub(crate) fn only(number: impl Into<u128>) -> Ranges {
        let number = number.into();
        Ranges::between(number, number)
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (u128, u128)> {
        self.0.iter().copied()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, number: impl Into<u128>) -> bool {
        let number = number.into();
        self.iter()
            .any(|(first, last)| (first..=last).contains(&number))
    }

    pub(crate) fn union(&self, other: &Ranges) -> Ranges {
        self.iter().chain(other.iter()).collect()
    }

    pub(crate) fn intersection(&self, other: &Ranges) -> Ranges {
        self.without(&other.complement())
    }

    pub(crate) fn without(&self, other: &Ranges) -> Ranges {
        self.complement().union(other).complement()
    }

    fn complement(&self) -> Ranges {
        let mut gaps = Vec::new();
        let mut next = Some(0);
        for (first, last) in self.iter() {
            gaps.extend(next.zip(first.checked_sub(1)));
            next = last.checked_add(1);
        }
        gaps.extend(next.map(|next| (next, u128::MAX)));
        Ranges(gaps)
    }
}

impl FromIterator<(u128, u128)> for Ranges {
    fn from_iter<I: IntoIterator<Item = (u128, u128)>>(ranges: I) -> Ranges {
        let mut ranges: Vec<_> = ranges
            .into_iter()
            .filter(|(first, last)| first <= last)
            .collect();
        ranges.sort_unstable();

        let mut merged: Vec<(u128, u128)> = Vec::new();
        for (first, last) in ranges {
            match merged.last_mut() {
                Some((_, end)) if first <= end.saturating_add(1) => *end = last.max(*end),
                _ => merged.push((first, last)),
            }
        }
        Ranges(merged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_merged_and_cut() {
        let some: Ranges = [(7, 9), (0, 2), (3, 4), (8, 8), (6, 5)]
            .into_iter()
            .collect();
        let high = Ranges::between(4, u128::MAX);
        assert_eq!(some.0, [(0, 4), (7, 9)]);
        assert_eq!(some.intersection(&high).0, [(4, 4), (7, 9)]);
        assert_eq!(high.without(&some).0, [(5, 6), (10, u128::MAX)]);
        assert!(some.union(&high).complement().is_empty());
    }
}
