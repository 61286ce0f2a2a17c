//! Runs the selected rows, and prints their tables.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use tests::table::Table;

pub(crate) struct Report {
    /// The names of rows; empty for all.
    selected: Vec<String>,
    /// The rows that have missed a limit.
    missed: Vec<String>,
    /// The rows that have panicked, and so have no result.
    failed: Vec<String>,
}

impl Report {
    pub(crate) fn new(selected: Vec<String>) -> Report {
        Report {
            selected,
            missed: Vec::new(),
            failed: Vec::new(),
        }
    }

    pub(crate) fn wants(&self, name: &str) -> bool {
        self.selected.is_empty() || self.selected.iter().any(|selected| selected == name)
    }

    /// Measures and prints a row, if it is selected. A row that panics doesn't end the run, which
    /// takes hours.
    pub(crate) fn add(&mut self, name: &str, measure: impl FnOnce() -> Table) {
        if !self.wants(name) {
            return;
        }
        eprintln!("bench: measuring {name} ...");
        let Ok(table) = catch_unwind(AssertUnwindSafe(measure)) else {
            self.failed.push(name.to_owned());
            return;
        };
        println!("{table}");
        if table.misses_a_limit() {
            self.missed.push(name.to_owned());
        }
    }

    /// Names the rows that fail the run, and returns its exit code.
    pub(crate) fn finish(self, limits_apply: bool) -> ExitCode {
        let mut code = ExitCode::SUCCESS;
        if limits_apply && !self.missed.is_empty() {
            eprintln!(
                "bench: these rows have missed a limit: {}",
                self.missed.join(" ")
            );
            code = ExitCode::FAILURE;
        }
        if !self.failed.is_empty() {
            eprintln!(
                "bench: these rows could not be measured: {}",
                self.failed.join(" ")
            );
            code = ExitCode::FAILURE;
        }
        code
    }
}
