//! A measurement beside that of a peer, and its limit.

use crate::table::{Cell, Table};

/// One line of the table.
pub(crate) struct Row {
    /// The work that was measured.
    pub(crate) work: String,
    /// How it was measured: rounds, trials.
    pub(crate) rounds: String,
    /// Our result, in `unit`.
    pub(crate) ours: f64,
    /// The peer's name and value, if it was measured too.
    pub(crate) peer: Option<(&'static str, f64)>,
    /// `ms`, `s`, `MB`, `KB`, `KiB`, `%`, `/s` or `times`.
    pub(crate) unit: &'static str,
    /// What ours must be within.
    pub(crate) bar: Bar,
}

/// When a row is good.
#[derive(Clone, Copy)]
pub(crate) enum Bar {
    /// Our result is at most this part of the peer's.
    AtMost(f64),
    /// Our result is at least this multiple of the peer's.
    AtLeast(f64),
    /// Less than so much.
    Below(f64),
    /// Our result is at least this value.
    Above(f64),
    /// The row has no bar, and is only for information.
    None,
}

impl Row {
    fn cells(self) -> Vec<Cell> {
        let Row {
            work,
            rounds,
            ours,
            peer,
            unit,
            bar,
        } = self;
        // Two zeros are equal too.
        let ratio = peer.map(|(_, peer)| if ours == peer { 1.0 } else { ours / peer });
        let digits = if unit == "/s" { 0 } else { 2 };
        let shown = |text: Option<String>| Cell::plain(text.as_deref().unwrap_or("-"));
        vec![
            Cell::plain(work),
            Cell::plain(rounds),
            Cell::plain(format!("{ours:.digits$} {unit}")),
            shown(peer.map(|(name, peer)| format!("{peer:.digits$} {unit} ({name})"))),
            shown(ratio.map(|ratio| format!("{ratio:.3}"))),
            match bar {
                Bar::AtMost(most) => Cell::judged(
                    format!("≤ {most:.3}"),
                    ratio.is_some_and(|ratio| ratio <= most),
                ),
                Bar::AtLeast(least) => Cell::judged(
                    format!("≥ {least:.3}"),
                    ratio.is_some_and(|ratio| ratio >= least),
                ),
                Bar::Below(most) => Cell::judged(format!("< {most} {unit}"), ours < most),
                Bar::Above(least) => Cell::judged(format!("≥ {least} {unit}"), ours >= least),
                Bar::None => shown(None),
            },
        ]
    }
}

/// A table of such rows.
pub(crate) fn table(title: &str, rows: Vec<Row>) -> Table {
    let mut table = Table::new(title, &["work", "rounds", "ours", "peer", "ratio", "bar"]);
    for row in rows {
        table.push(row.cells());
    }
    table
}
