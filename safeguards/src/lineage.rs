//! Which copies of a volume descend from which, without trusting a clock.
//!
//! Whenever a node copies a volume for its replicas or backups, it adds a [`Mark`] to the
//! [`Lineage`] that it stores beside the files. Copies take the lineage along. A disk that was
//! restored from an image lacks the later marks, and never makes the same ones again, because each
//! run of the daemon draws a new number for its marks. PostgreSQL's timelines work in the same way.

use serde::{Deserialize, Serialize};

/// The number of runs that a lineage remembers.
const MAX_RUNS: usize = 32;

/// A point in the history of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The generation that the volume had.
    pub generation: u64,
    /// The random number of the process that has made the mark.
    pub run: u64,
    /// Counts the marks of the volume over all runs, from 1.
    pub number: u64,
}

impl Mark {
    fn is_of_same_run(self, other: Mark) -> bool {
        self.generation == other.generation && self.run == other.run
    }
}

/// The history of a volume's files: the last mark of each run, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage(Vec<Mark>);

/// How a copy is related to a live volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// The volume descends from the copy, so nothing is lost if the copy is overwritten.
    Ancestor,
    /// The copy may have writes that the volume lacks, but a later failover or restore has given
    /// these up. A copy that is older than all that the volume remembers also counts as diverged.
    Diverged,
    /// The volume should have the writes of the copy, and lacks them: it has gone back in time.
    Ahead,
}

impl Lineage {
    /// Returns the last mark of each run, oldest first.
    pub fn marks(&self) -> &[Mark] {
        &self.0
    }

    /// Returns the latest mark; `None` if the volume was never copied.
    pub fn last(&self) -> Option<Mark> {
        self.0.last().copied()
    }

    /// Adds a mark for a volume in this `generation`.
    pub fn advance(&mut self, generation: u64, run: u64) {
        let next = Mark {
            generation,
            run,
            number: self.last().map_or(1, |last| last.number.saturating_add(1)),
        };

        self.0.pop_if(|last| last.is_of_same_run(next));
        self.0.push(next);
        self.0.drain(..self.0.len().saturating_sub(MAX_RUNS));
    }

    /// Says how the copy with a mark is related to a volume with this lineage and `generation`.
    pub fn relation(&self, generation: u64, copy: Mark) -> Relation {
        let is_forgotten = self.0.len() >= MAX_RUNS && copy.number < self.0[0].number;

        if self.includes(copy) {
            Relation::Ancestor
        } else if copy.generation < generation || is_forgotten {
            Relation::Diverged
        } else {
            Relation::Ahead
        }
    }

    /// Whether files that have just been marked may overwrite the copy with a mark. If that copy
    /// has the new mark already, a virtual machine was restored together with its memory, and has
    /// made the mark a second time.
    pub fn may_overwrite(&self, copy: Mark) -> bool {
        self.includes(copy) && self.last() != Some(copy)
    }

    fn includes(&self, mark: Mark) -> bool {
        let mut runs = self.0.iter();
        runs.any(|last| last.is_of_same_run(mark) && last.number >= mark.number)
    }
}

impl FromIterator<Mark> for Lineage {
    fn from_iter<T: IntoIterator<Item = Mark>>(marks: T) -> Lineage {
        Lineage(marks.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::Relation::{Ahead, Ancestor, Diverged};
    use super::*;

    /// Returns the lineage after one mark by each of these runs, in generation 0.
    fn after(runs: impl IntoIterator<Item = u64>) -> Lineage {
        let mut lineage = Lineage::default();
        for run in runs {
            lineage.advance(0, run);
        }
        lineage
    }

    #[test]
    fn a_volume_that_has_gone_back_never_catches_up_with_its_copy() {
        let copy = after([7, 7, 7]).last().unwrap();
        let table: [(&[u64], _, _); 6] = [
            (&[7, 7, 7, 7], Ancestor, true),
            (&[7, 7, 7, 8], Ancestor, true),
            (&[7, 7, 7], Ancestor, false),
            (&[], Ahead, false),
            (&[7, 7], Ahead, false),
            (&[7, 7, 8, 8, 8], Ahead, false),
        ];

        for (runs, relation, may_overwrite) in table {
            let volume = after(runs.iter().copied());
            assert_eq!(volume.relation(0, copy), relation, "{runs:?}");
            assert_eq!(volume.may_overwrite(copy), may_overwrite, "{runs:?}");
        }
    }

    #[test]
    fn a_later_generation_has_given_up_the_marks_that_it_lacks() {
        let copy = after([7, 7]).last().unwrap();
        let mut volume = after([7]);
        volume.advance(1, 7);
        volume.advance(1, 7);

        assert_eq!(volume.relation(1, copy), Diverged);
        assert!(!volume.may_overwrite(copy));
    }

    #[test]
    fn a_copy_from_before_many_restarts_is_not_taken_for_a_newer_one() {
        let volume = after(0..100);

        assert_eq!(volume.marks().len(), MAX_RUNS);
        assert_eq!(volume.relation(0, after(0..1).last().unwrap()), Diverged);
        assert_eq!(volume.relation(0, after(0..90).last().unwrap()), Ancestor);
        assert_eq!(volume.relation(0, after(0..101).last().unwrap()), Ahead);
    }
}
