//! The details and the logs of a subject, as lines. Pure.

use crate::{Chart, LogLine, Panel, Plot, Subject};
use crossterm::style::Color;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::line::{Column, Line, Target};

/// The width of the names of facts and plots.
const NAME_WIDTH: usize = 16;
const PLOT_WIDTH: usize = 24;

pub(super) fn panel(
    panel: &Panel,
    chart: &Chart,
    notes: &[String],
    width: usize,
    now_ms: i64,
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
        let since = (fact.at_ms != 0).then(|| format!(" since {}", time(fact.at_ms, now_ms)));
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
        let at = (link.at_ms != 0).then(|| format!(" ({})", time(link.at_ms, now_ms)));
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
            time(result.at_ms, now_ms),
            result.output
        ));
        lines.extend(line.wrapped(width).into_iter().take(3));
    }
    for deployment in &panel.deployments {
        let at = (deployment.at_ms != 0).then(|| format!(" {}", time(deployment.at_ms, now_ms)));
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
    now_ms: i64,
) -> Column {
    let rows = lines.rev().flat_map(|line| {
        let line = match (line.source.as_str(), time(line.at_ms, now_ms)) {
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
fn time(at_ms: i64, now_ms: i64) -> String {
    let format = if now_ms.saturating_sub(at_ms) < 12 * 3_600_000 {
        "%T"
    } else {
        "%F %T"
    };
    let at = Timestamp::from_millisecond(at_ms).unwrap_or_default();
    at.to_zoned(TimeZone::system()).strftime(format).to_string()
}
