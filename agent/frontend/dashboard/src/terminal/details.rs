//! The details and the logs of a subject, as lines. Pure.

use std::time::Duration;

use crate::{Chart, LogLine, Panel, Plot, Subject};
use api::v1::DeploymentSummary;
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
        (!matches!(
            panel.subject,
            Subject::Node(_) | Subject::Volume(_) | Subject::Build(_)
        ))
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
    if !panel.history.is_empty() {
        lines.extend([Line::default(), Line::bold("Deployments")]);
    }
    for summary in &panel.history {
        lines.extend(deployment(summary, width, now));
    }
    for (title, text) in [
        ("Last change", &panel.last_change),
        ("Build log", &panel.log),
    ] {
        if !text.is_empty() {
            lines.extend([Line::default(), Line::bold(title)]);
        }
        lines.extend(text.iter().flat_map(|line| Line::new(line).wrapped(width)));
    }
    lines
}

/// Draws a deployment. Its first line leads to its build log, if it has one.
fn deployment(summary: &DeploymentSummary, width: usize, now: Timestamp) -> Column {
    let colour = match summary.status.as_str() {
        "running" => Color::DarkGreen,
        "building" | "converging" => Color::DarkCyan,
        _ if !summary.error.is_empty() => Color::DarkRed,
        _ => Color::Reset,
    };
    let number = match summary.number {
        0 => "Commit".to_owned(),
        number => format!("Deployment {number} ({})", summary.reason),
    };
    let at = time(Timestamp::from_millis(summary.at_ms), now);
    let mut title = Line::new(format!("{number} "))
        .and(Line::coloured(&summary.status, colour))
        .and(Line::new(format!(", {at} by {}", summary.actor)));
    if !summary.build_id.is_empty() {
        title = title.leading_to(Target::Open(Subject::Build(summary.build_id.clone())));
    }

    let commit = format!(
        "{} {} ({})",
        summary.commit, summary.subject, summary.author
    );
    let commit = (!summary.subject.is_empty()).then_some(commit.as_str());
    let error = Some(summary.error.as_str()).filter(|error| !error.is_empty());
    let changes = summary.details.iter().map(String::as_str);
    let texts = commit
        .into_iter()
        .chain(error)
        .chain(changes)
        .chain(summary.log_tail.lines());

    let below = texts.flat_map(|text| Line::new(text).wrapped(width.saturating_sub(2)));
    [title]
        .into_iter()
        .chain(below.map(|line| Line::new("  ").and(line)))
        .collect()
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
