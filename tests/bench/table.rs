//! What was measured, as tables for people.

use std::fmt;

/// A cell: what is to be read, and whether it is as good as it has to be (`None`: it need not be).
#[derive(Debug, Clone)]
pub(crate) struct Cell {
    /// What is to be read.
    pub(crate) text: String,
    /// Whether it is within its bar.
    pub(crate) good: Option<bool>,
}

impl Cell {
    /// Something without a bar.
    pub(crate) fn plain(text: impl Into<String>) -> Cell {
        Cell {
            text: text.into(),
            good: None,
        }
    }

    /// Something with a bar.
    pub(crate) fn judged(text: impl Into<String>, good: bool) -> Cell {
        Cell {
            text: text.into(),
            good: Some(good),
        }
    }
}

/// A table with a title above it.
#[derive(Debug)]
pub(crate) struct Table {
    title: String,
    head: Vec<&'static str>,
    rows: Vec<Vec<Cell>>,
}

impl Table {
    /// Creates a table without rows.
    pub(crate) fn new(title: impl Into<String>, head: &[&'static str]) -> Table {
        Table {
            title: title.into(),
            head: head.to_vec(),
            rows: Vec::new(),
        }
    }

    /// Adds a row.
    pub(crate) fn push(&mut self, row: Vec<Cell>) {
        self.rows.push(row);
    }

    /// Whether a cell is not within its bar.
    pub(crate) fn is_short(&self) -> bool {
        self.rows
            .iter()
            .flatten()
            .any(|cell| cell.good == Some(false))
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n", self.title)?;
        writeln!(f, "| {} |", self.head.join(" | "))?;
        writeln!(f, "|{}", "---|".repeat(self.head.len()))?;
        for row in &self.rows {
            let cells = row.iter().map(|cell| match cell.good {
                None => cell.text.clone(),
                Some(true) => format!("{} ok", cell.text),
                Some(false) => format!("{} **short**", cell.text),
            });
            writeln!(f, "| {} |", cells.collect::<Vec<_>>().join(" | "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{Cell, Table};

    #[test]
    fn one_cell_that_is_short_makes_the_table_short() {
        let mut table = Table::new("what", &["row", "value"]);
        table.push(vec![Cell::plain("a"), Cell::judged("1", true)]);
        assert!(!table.is_short());
        table.push(vec![Cell::plain("b"), Cell::judged("2", false)]);
        assert!(table.is_short());
        let text = table.to_string();
        assert_eq!(
            text,
            "what\n\n| row | value |\n|---|---|\n| a | 1 ok |\n| b | 2 **short** |\n"
        );
    }
}
