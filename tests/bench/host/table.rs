//! What was measured, as one table for people.

use std::fmt;

/// The lines above the first row.
pub(crate) const HEAD: &str = "medians; lower is better

| work | rounds | ours | peer | ratio | bar | |
|---|---|---|---|---|---|---|";

/// One line of the table.
#[derive(Debug)]
pub(crate) struct Row {
    /// What was done.
    pub(crate) work: String,
    /// How often each was measured.
    pub(crate) rounds: usize,
    /// The program to compare with.
    pub(crate) peer_name: &'static str,
    /// Ours, in `unit`.
    pub(crate) ours: f64,
    /// The peer's, in `unit`.
    pub(crate) peer: f64,
    /// `ms`, `s`, `MB` or `lines`.
    pub(crate) unit: &'static str,
    /// What ours must be within.
    pub(crate) bar: Bar,
}

/// When a row is good.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Bar {
    /// At most this part of the peer's.
    Ratio(f64),
    /// Less than so much.
    Below(f64),
    /// For information.
    None,
}

impl Row {
    fn ratio(&self) -> f64 {
        match self.ours == self.peer {
            // Also if both are zero.
            true => 1.0,
            false => self.ours / self.peer,
        }
    }

    /// Whether it is not within its bar.
    pub(crate) fn is_short(&self) -> bool {
        match self.bar {
            Bar::Ratio(most) => self.ratio() > most,
            Bar::Below(most) => self.ours >= most,
            Bar::None => false,
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = self.unit;
        let digits = if unit == "ms" { 1 } else { 2 };
        let bar = match self.bar {
            Bar::Ratio(most) => format!("≤ {most:.3}"),
            Bar::Below(most) => format!("< {most} {unit}"),
            Bar::None => "-".to_owned(),
        };
        let verdict = match self.bar {
            Bar::None => "",
            _ if self.is_short() => "short",
            _ => "ok",
        };
        write!(
            f,
            "| {} | {} | {:.digits$} {unit} | {:.digits$} {unit} ({}) | {:.3} | {bar} | {verdict} |",
            self.work,
            self.rounds,
            self.ours,
            self.peer,
            self.peer_name,
            self.ratio(),
        )
    }
}
