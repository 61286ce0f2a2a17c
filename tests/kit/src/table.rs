//! What was measured, as tables for people.

use std::fmt;

/// A cell of a table.
#[derive(Debug, Clone)]
pub struct Cell {
    text: String,
    verdict: Option<Verdict>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Met,
    GoalMissed,
    LimitMissed,
}

impl Cell {
    /// Creates a cell that is not judged.
    pub fn plain(text: impl Into<String>) -> Cell {
        Cell {
            text: text.into(),
            verdict: None,
        }
    }

    /// Creates a cell that fails the run unless it is met.
    pub fn limit(text: String, is_met: bool) -> Cell {
        Cell::judged(text, is_met, Verdict::LimitMissed)
    }

    /// Creates a cell that only says whether it is met.
    pub fn goal(text: String, is_met: bool) -> Cell {
        Cell::judged(text, is_met, Verdict::GoalMissed)
    }

    fn judged(text: String, is_met: bool, otherwise: Verdict) -> Cell {
        let verdict = Some(if is_met { Verdict::Met } else { otherwise });
        Cell { text, verdict }
    }
}

/// A table with a title above it.
#[derive(Debug)]
pub struct Table {
    title: String,
    head: Vec<&'static str>,
    rows: Vec<Vec<Cell>>,
}

impl Table {
    /// Creates a table without rows.
    pub fn new(title: impl Into<String>, head: &[&'static str]) -> Table {
        Table {
            title: title.into(),
            head: head.to_vec(),
            rows: Vec::new(),
        }
    }

    /// Adds a row.
    pub fn push(&mut self, row: Vec<Cell>) {
        self.rows.push(row);
    }

    /// Whether a limit is missed.
    pub fn misses_a_limit(&self) -> bool {
        self.rows
            .iter()
            .flatten()
            .any(|cell| cell.verdict == Some(Verdict::LimitMissed))
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n", self.title)?;
        writeln!(f, "| {} |", self.head.join(" | "))?;
        writeln!(f, "|{}", "---|".repeat(self.head.len()))?;
        for row in &self.rows {
            let cells = row.iter().map(|cell| match cell.verdict {
                None => cell.text.clone(),
                Some(Verdict::Met) => format!("{} ok", cell.text),
                Some(Verdict::GoalMissed) => format!("{} not yet", cell.text),
                Some(Verdict::LimitMissed) => format!("{} **missed**", cell.text),
            });
            writeln!(f, "| {} |", cells.collect::<Vec<_>>().join(" | "))?;
        }
        Ok(())
    }
}
