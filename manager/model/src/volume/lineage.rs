//! The stored forms of [`safeguards::lineage`].

use safeguards::lineage::{Lineage, Mark};

/// The stored form of [`Mark`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct StoredMark {
    /// See [`Mark::generation`].
    #[prost(uint64, tag = "1")]
    pub generation: u64,
    /// See [`Mark::run`].
    #[prost(uint64, tag = "2")]
    pub run: u64,
    /// See [`Mark::number`].
    #[prost(uint64, tag = "3")]
    pub number: u64,
}

/// The stored form of [`Lineage`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct StoredLineage {
    /// See [`Lineage::marks`].
    #[prost(message, repeated, tag = "1")]
    pub marks: Vec<StoredMark>,
}

impl From<Mark> for StoredMark {
    fn from(mark: Mark) -> StoredMark {
        StoredMark {
            generation: mark.generation,
            run: mark.run,
            number: mark.number,
        }
    }
}

impl From<StoredMark> for Mark {
    fn from(stored: StoredMark) -> Mark {
        Mark {
            generation: stored.generation,
            run: stored.run,
            number: stored.number,
        }
    }
}

impl From<&Lineage> for StoredLineage {
    fn from(lineage: &Lineage) -> StoredLineage {
        StoredLineage {
            marks: lineage.marks().iter().copied().map(Into::into).collect(),
        }
    }
}

impl From<&StoredLineage> for Lineage {
    fn from(stored: &StoredLineage) -> Lineage {
        stored.marks.iter().copied().map(Mark::from).collect()
    }
}
