//! Runs the selected rows, and prints their tables.

use tests::table::Table;

pub(crate) struct Report {
    /// The names of rows; empty for all.
    pub(crate) selected: Vec<String>,
    /// Whether a row has missed its limit.
    pub(crate) has_missed_a_limit: bool,
}

impl Report {
    pub(crate) fn wants(&self, name: &str) -> bool {
        self.selected.is_empty() || self.selected.iter().any(|selected| selected == name)
    }

    /// Measures and prints a row, if it is selected.
    pub(crate) fn add(&mut self, name: &str, measure: impl FnOnce() -> Table) {
        if self.wants(name) {
            eprintln!("bench: measuring {name} ...");
            let table = measure();
            println!("{table}");
            self.has_missed_a_limit |= table.misses_a_limit();
        }
    }
}
