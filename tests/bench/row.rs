//! A measurement beside that of a peer, with its limit and its goal.

use tests::table::{Cell, Table};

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
    /// The limit and the goal for our result.
    pub(crate) bar: Bar,
}

/// What is expected of a row.
#[derive(Clone, Copy)]
pub(crate) struct Bar {
    /// The product meets this with a margin for slower machines, so missing it fails the run.
    limit: Option<Bound>,
    /// We would like to meet this. It is only printed.
    goal: Option<Bound>,
}

impl Bar {
    /// The row is only for information.
    pub(crate) const NONE: Bar = Bar {
        limit: None,
        goal: None,
    };

    pub(crate) const fn limit(limit: Bound) -> Bar {
        Bar {
            limit: Some(limit),
            goal: None,
        }
    }

    pub(crate) const fn goal(self, goal: Bound) -> Bar {
        Bar {
            goal: Some(goal),
            ..self
        }
    }

    /// Returns the cells for the limit and for the goal. `ratio` is `ours` divided by the result of
    /// the peer, if there is one.
    pub(crate) fn cells(self, ours: f64, ratio: Option<f64>, unit: &str) -> [Cell; 2] {
        let cell = |bound: Option<Bound>, judged: fn(String, bool) -> Cell| match bound {
            Some(bound) => judged(bound.text(unit), bound.is_met(ours, ratio)),
            None => Cell::plain("-"),
        };
        [cell(self.limit, Cell::limit), cell(self.goal, Cell::goal)]
    }
}

/// The range in which a result should be.
#[derive(Clone, Copy)]
pub(crate) enum Bound {
    /// Our result is at most this part of the peer's.
    AtMost(f64),
    /// Our result is at least this multiple of the peer's.
    AtLeast(f64),
    /// Our result is less than this value.
    Below(f64),
    /// Our result is at least this value.
    Above(f64),
}

impl Bound {
    fn is_met(self, ours: f64, ratio: Option<f64>) -> bool {
        match self {
            Bound::AtMost(most) => ratio.is_some_and(|ratio| ratio <= most),
            Bound::AtLeast(least) => ratio.is_some_and(|ratio| ratio >= least),
            Bound::Below(most) => ours < most,
            Bound::Above(least) => ours >= least,
        }
    }

    fn text(self, unit: &str) -> String {
        match self {
            Bound::AtMost(most) => format!("≤ {most:.3}"),
            Bound::AtLeast(least) => format!("≥ {least:.3}"),
            Bound::Below(most) => format!("< {most} {unit}"),
            Bound::Above(least) => format!("≥ {least} {unit}"),
        }
    }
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
        let [limit, goal] = bar.cells(ours, ratio, unit);
        vec![
            Cell::plain(work),
            Cell::plain(rounds),
            Cell::plain(format!("{ours:.digits$} {unit}")),
            shown(peer.map(|(name, peer)| format!("{peer:.digits$} {unit} ({name})"))),
            shown(ratio.map(|ratio| format!("{ratio:.3}"))),
            limit,
            goal,
        ]
    }
}

/// A table of such rows.
pub(crate) fn table(title: &str, rows: Vec<Row>) -> Table {
    let mut table = Table::new(
        title,
        &["work", "rounds", "ours", "peer", "ratio", "limit", "goal"],
    );
    for row in rows {
        table.push(row.cells());
    }
    table
}
