//! The details and the logs of a subject, as lines. Pure.

use std::time::Duration;

use crate::{Chart, LogLine, Panel, Plot, Subject};
use crossterm::style::Color;
use jiff::tz::TimeZone;
use spec::Timestamp;

use super::line::{Column, Line, Target};

/// The width of the names of facts and plots.
const NAME_WIDTH: usize = 16;
const PLOT_WIDTH: usize = 24;

pub(super) fn panel(
    panel: &Panel,
    chart: &Chart,
    notes: &[String],
    width: usize,
    now: Timestamp,
) -> Column {
    let choice = |label: &str, target| Line::new(format!("[{label}]")).leading_to(target);
    let named = |name: &str, value: Line| {
        let lines = value.wrapped(width.saturating_sub(NAME_WIDTH)).into_iter();
        let names = [name].into_iter().chain(std::iter::repeat(""));
        names
            .zip(lines)
            .map(|(name, line)| Line::new(name).fitted(NAME_WIDTH).and(line))
            .collect::<Vec<_>>()
    };
    let mut lines = vec![Line::bold(&panel.title)];
    lines.extend(
        (!matches!(panel.subject, Subject::Node(_) | Subject::Volume(_)))
            .then(|| choice("Logs", Target::Logs)),
    );
    lines.extend(panel.shell.as_ref().map(|_| choice("Shell", Target::Shell)));
    lines.extend(
        panel
            .offers
            .iter()
            .map(|offer| choice(offer.label, Target::Act(offer.action))),
    );
    lines.push(Line::default());
    for fact in &panel.facts {
        let since = Timestamp::from_field(fact.at_ms).map(|at| format!(" since {}", time(at, now)));
        lines.extend(named(
            &fact.name,
            Line::new(format!("{}{}", fact.value, since.unwrap_or_default())),
        ));
    }
    for plot in &chart.plots {
        lines.extend(named(plot.title, sparkline(plot)));
    }
    for note in notes {
        lines.extend(named("", Line::coloured(note, Color::DarkYellow)));
    }
    lines.push(Line::default());
    let links = panel
        .links
        .iter()
        .filter_map(|link| Some((link, link.to.clone()?.subject?)));
    lines.extend(links.map(|(link, to)| {
        let at = Timestamp::from_field(link.at_ms).map(|at| format!(" ({})", time(at, now)));
        Line::new(format!("→ {}{}", link.label, at.unwrap_or_default()))
            .leading_to(Target::Open(to))
    }));
    if !panel.health.is_empty() {
        lines.extend([Line::default(), Line::bold("Health checks")]);
    }
    for result in &panel.health {
        let outcome = match result.exit_code {
            0 => "✓ passed".to_owned(),
            code => format!("✕ exit code {code}"),
        };
        let line = Line::new(format!(
            "{} {outcome} {}",
            time(Timestamp::from_millis(result.at_ms), now),
            result.output
        ));
        lines.extend(line.wrapped(width).into_iter().take(3));
    }
    for deployment in &panel.deployments {
        let at = Timestamp::from_field(deployment.at_ms).map(|at| format!(" {}", time(at, now)));
        lines.extend([
            Line::default(),
            Line::bold(&deployment.title).and(Line::new(at.unwrap_or_default())),
        ]);
        lines.extend(
            deployment
                .changes
                .iter()
                .flat_map(|change| Line::new(change).wrapped(width)),
        );
    }
    lines
}

/// Draws the first line of a plot. Each character shows the highest value of its time, or a gap.
fn sparkline(plot: &Plot) -> Line {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let series = &plot.lines[0];
    let highest = |values: &[Option<f32>]| values.iter().flatten().copied().reduce(f32::max);
    let (Some(peak), Some(last)) = (
        highest(&series.values),
        series.values.iter().flatten().next_back(),
    ) else {
        return Line::default();
    };
    let bar = |value: f32| BARS[((value / peak * 7.0).round() as usize).min(7)];
    let cells = series
        .values
        .chunks(series.values.len().div_ceil(PLOT_WIDTH));
    let bars: String = cells.map(|cell| highest(cell).map_or(' ', bar)).collect();
    let summary = format!(
        " {} {} (up to {} in the last hour)",
        series.label,
        plot.unit.format(*last),
        plot.unit.format(peak)
    );
    Line::coloured(bars, Color::DarkCyan).and(Line::new(summary))
}

/// The last lines that fit into this size.
pub(super) fn logs<'a>(
    lines: impl DoubleEndedIterator<Item = &'a LogLine>,
    with_source: bool,
    (width, height): (usize, usize),
    now: Timestamp,
) -> Column {
    let rows = lines.rev().flat_map(|line| {
        let line = match (line.source.as_str(), time(line.at, now)) {
            ("", _) => Line::coloured(format!("-- {}", line.text), Color::DarkYellow),
            (source, time) if with_source => {
                Line::coloured(format!("{time} {source} "), Color::DarkCyan)
                    .and(Line::new(&line.text))
            }
            (_, time) => {
                Line::coloured(format!("{time} "), Color::DarkCyan).and(Line::new(&line.text))
            }
        };
        line.wrapped(width).into_iter().rev()
    });
    let mut rows: Column = rows.take(height).collect();
    rows.reverse();
    rows
}

/// A local time of day, with its date if that is more than 12 hours ago.
fn time(at: Timestamp, now: Timestamp) -> String {
    let format = if now - at < Duration::from_hours(12) {
        "%T"
    } else {
        "%F %T"
    };
    let at = jiff::Timestamp::from(at);
    at.to_zoned_datetime(TimeZone::system())
        .strftime(format)
        .to_string()
}
