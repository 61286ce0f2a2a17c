//! The nodes with their tasks, and the updates, as lines.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{Objects, Phase, Subject};
use api::v1::{NodeSummary, TaskSummary};
use crossterm::style::Color;
use spec::Timestamp;

use super::line::{Column, Line, Target};
use console::order::natural;

/// The maximum number of lines that a box has for its detail.
const DETAIL_LINES: usize = 5;

/// Colour is never the only sign of a phase.
fn symbol(phase: Phase) -> (&'static str, Color) {
    match phase {
        Phase::Running => ("●", Color::DarkGreen),
        Phase::Starting => ("◐", Color::DarkCyan),
        Phase::Waiting => ("‖", Color::DarkYellow),
        Phase::Draining => ("▽", Color::DarkMagenta),
        Phase::Failed => ("✕", Color::DarkRed),
        Phase::Done => ("✓", Color::Reset),
        Phase::Stopped => ("■", Color::Reset),
        Phase::Unknown => ("?", Color::Reset),
    }
}

pub(super) fn matches(filter: &str, texts: &[&str]) -> bool {
    filter.is_empty()
        || texts
            .join(" ")
            .to_lowercase()
            .contains(&filter.to_lowercase())
}

/// A column of this width for each node, and a last one for tasks that have no node yet.
pub(super) fn nodes(objects: &Objects, filter: &str, width: usize, now: Timestamp) -> Vec<Column> {
    let mut grouped: BTreeMap<&str, BTreeMap<&str, Vec<&TaskSummary>>> = BTreeMap::new();
    for task in objects.tasks.values() {
        let stack = objects
            .services
            .get(&task.service)
            .map_or("", |service| &service.stack);
        let node = objects.nodes.get(&task.node).map_or("", |node| &node.name);
        if matches(filter, &[&task.name, stack, task.phase().name(), node]) {
            grouped
                .entry(&task.node)
                .or_default()
                .entry(stack)
                .or_default()
                .push(task);
        }
    }
    let mut nodes: Vec<&NodeSummary> = objects.nodes.values().collect();
    nodes.sort_by_key(|node| natural(&node.name));
    let unplaced = grouped
        .contains_key("")
        .then(|| ("", vec![Line::bold("No node yet")]));
    let heads = nodes
        .into_iter()
        .map(|node| (node.id.as_str(), head(node, width)))
        .chain(unplaced);
    let column = |(id, mut lines): (&str, Column)| {
        for (stack, mut tasks) in grouped.remove(id).unwrap_or_default() {
            lines.push(Line::default());
            lines.extend((!stack.is_empty()).then(|| stack_line(stack)));
            tasks.sort_by_key(|task| (natural(&task.name), !task.outdated));
            lines.extend(
                tasks
                    .into_iter()
                    .flat_map(|task| task_box(task, stack, width, now)),
            );
        }
        lines
    };
    heads.map(column).collect()
}

fn head(node: &NodeSummary, width: usize) -> Column {
    let state = format!(" {} {}", node.role, node.condition);
    let percent = |used: u64, total: u64| (100.0 * used as f64 / total.max(1) as f64).round();
    let usage = node.usage.map(|usage| {
        let memory = percent(usage.memory_bytes, usage.memory_total_bytes);
        let disk = percent(usage.disk_bytes, usage.disk_total_bytes);
        // The second kind of space keeps a number with its label when the line is wrapped.
        format!("cpu {}% mem {memory}% disk\u{a0}{disk}%", usage.cpu_percent)
    });
    let name =
        Line::bold(&node.name).and(Line::new(format!("{} v{}", state.trim_end(), node.version)));
    let mut lines = name
        .leading_to(Target::Open(Subject::Node(node.id.clone())))
        .wrapped(width);
    lines.extend(Line::new(usage.unwrap_or_default()).wrapped(width));
    lines
}

pub(super) fn stack_line(stack: &str) -> Line {
    Line::bold(stack).leading_to(Target::Open(Subject::Stack(stack.to_owned())))
}

fn task_box(task: &TaskSummary, stack: &str, width: usize, now: Timestamp) -> Column {
    let (symbol, colour) = symbol(task.phase());
    let name = Line::new(model::short_name(stack, &task.name));
    let phase = Line::coloured(format!(" {}", task.phase().name()), colour);
    let room = width
        .saturating_sub(phase.width() + 2)
        .min(name.width().max(32));
    let first = Line::coloured(format!("{symbol} "), colour)
        .and(name.fitted(room))
        .and(phase);
    let mut lines = vec![first.leading_to(Target::Open(Subject::Task(task.id.clone())))];
    let mut notes = Vec::new();
    if !task.detail.is_empty() {
        notes = Line::new(&task.detail).wrapped(width.saturating_sub(2));
        if notes.len() > DETAIL_LINES {
            notes.truncate(DETAIL_LINES - 1);
            notes.push(Line::new("… (Enter shows the rest)"));
        }
    }
    notes.extend((task.until_ms != 0).then(|| Line::new(waited(task, now))));
    lines.extend(notes.into_iter().map(|line| Line::new("  ").and(line)));
    lines
}

/// `0:12 of 5:00`
fn waited(task: &TaskSummary, now: Timestamp) -> String {
    let clock = |time: Duration| format!("{}:{:02}", time.as_secs() / 60, time.as_secs() % 60);
    let since = Timestamp::from_millis(task.since_ms);
    let total = Timestamp::from_millis(task.until_ms) - since;
    let waited = (now - since).min(total);
    format!("{} of {}", clock(waited), clock(total))
}

/// One line for each update, those in progress first:
/// `web updating 1/3 · 812 requests, 0 failed  old ●▽ new ●◐`.
pub(super) fn updates(objects: &Objects) -> impl Iterator<Item = Line> {
    let mut updates: Vec<_> = objects
        .services
        .values()
        .filter_map(|service| Some((service, service.update.as_ref()?)))
        .collect();
    updates.sort_by_key(|(service, update)| (!update.in_progress, &service.name));
    updates.into_iter().map(|(service, update)| {
        let requests = update
            .requests
            .map(|requests| format!(" · {} requests, {} failed", requests.total, requests.failed));
        let progress = format!(
            " {} {}/{}{}",
            update.state,
            update.updated,
            service.wanted,
            requests.unwrap_or_default()
        );
        let mut line = Line::bold(&service.name).and(Line::new(progress));
        let mut tasks: Vec<_> = objects
            .tasks
            .values()
            .filter(|task| task.service == service.id)
            .collect();
        tasks.sort_by_key(|task| (!task.outdated, natural(&task.name)));
        for group in tasks.chunk_by(|one, other| one.outdated == other.outdated) {
            line = line.and(Line::new(if group[0].outdated {
                "  old "
            } else {
                "  new "
            }));
            let symbols = group.iter().map(|task| symbol(task.phase()));
            line = symbols.fold(line, |line, (symbol, colour)| {
                line.and(Line::coloured(symbol, colour))
            });
        }
        line
    })
}
