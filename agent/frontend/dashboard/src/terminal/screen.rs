//! Lays out the whole screen: the headline at the top, the page, and keys or a question at the
//! bottom. Pure.

use crate::Subject;
use crossterm::style::Color;
use spec::Timestamp;

use super::line::{Column, Line};
use super::state::{Prompt, State, View};
use super::{applications, board, details};

/// The width of a node's column, with the margin for the cursor and a separator. Three fit into 80
/// characters.
const MIN_COLUMN_WIDTH: usize = 26;
const MAX_COLUMN_WIDTH: usize = 60;
/// Problems and updates each take at most this part of the height.
const TOP_SHARE: usize = 8;
const MAX_PROBLEM_LINES: usize = 5;
/// The maximum number of changes that a question lists.
const PREVIEW_LINES: usize = 8;

const HELP: &str = "\
Keys
  arrows, j, k     move; also Page Up, Page Down, Home and End
  Enter            show details, or choose the selected action
  Esc              go back, or clear the filter
  Tab              switch between nodes and sites, services and volumes
  c, m, n          sort the services by CPU, memory or name
  l                show the logs of a task, a service or a stack
  s                open a shell in a task
  /                filter tasks and services, or search logs
  u                undo the last action
  q                quit

Actions are in the details of sites, services, stacks, volumes and nodes.
Each shows its command and asks before it runs.

Tasks
  ● running   ◐ starting   ‖ waiting   ▽ draining   ✕ failed
  ✓ done      ■ stopped    ? unknown, because its node is down";

/// The columns of the page, and the lines above and below it.
pub(super) fn layout(
    state: &State,
    (width, height): (u16, u16),
    now: Timestamp,
) -> (Vec<Column>, Column, Column) {
    let width = usize::from(width);
    let height = usize::from(height);
    let now = state.leaders_time(now);
    let top = top(state, width, height / TOP_SHARE);
    let bottom = bottom(state, width);
    let inner = width.saturating_sub(2);
    let columns = match (&state.page.view, &state.panel) {
        (View::Nodes, _) => board::nodes(
            &state.objects,
            &state.filter,
            column_width(state, width).saturating_sub(3),
            now,
        ),
        (View::Services, _) => vec![applications::list(
            &state.objects,
            &state.trends,
            &state.filter,
            state.order,
        )],
        (View::Help, _) => vec![HELP.lines().map(Line::new).collect()],
        (View::Details(_), None) => vec![vec![Line::new("Loading…")]],
        (View::Details(_), Some(Err(reason))) => {
            vec![Line::new(format!("No details: {reason}.")).wrapped(inner)]
        }
        (View::Details(_), Some(Ok(panel))) => vec![details::panel(
            panel,
            &state.chart,
            &state.chart_notes,
            inner,
            now,
        )],
        (View::Logs(subject, _, below), panel) => {
            let title = panel
                .iter()
                .flatten()
                .next()
                .map_or("", |panel| &panel.title);
            let paused = if *below > 0 {
                " (paused; End follows again)"
            } else {
                ""
            };
            let lines = state
                .logs
                .iter()
                .take(state.logs.len().saturating_sub(*below));
            let size = (inner, height.saturating_sub(top.len() + bottom.len() + 1));
            let lines = details::logs(lines, !matches!(subject, Subject::Task(_)), size, now);
            vec![
                [Line::bold(format!("Logs: {title}{paused}"))]
                    .into_iter()
                    .chain(lines)
                    .collect(),
            ]
        }
    };
    (columns, top, bottom)
}

fn column_width(state: &State, width: usize) -> usize {
    if state.page.view != View::Nodes {
        return width;
    }
    let has_unplaced = state
        .objects
        .tasks
        .values()
        .any(|task| task.node.is_empty());
    let count =
        (state.objects.nodes.len() + usize::from(has_unplaced)).min(width / MIN_COLUMN_WIDTH);
    (width / count.max(1)).min(MAX_COLUMN_WIDTH)
}

/// All lines of a terminal of this size.
pub(super) fn draw(state: &State, size: (u16, u16), now: Timestamp) -> Vec<Line> {
    let (columns, mut lines, bottom) = layout(state, size, now);
    let width = usize::from(size.0);
    let height = usize::from(size.1);
    let column_width = column_width(state, width).max(1);
    let rows = height.saturating_sub(lines.len() + bottom.len());
    let (column, row) = state.page.cursor.find(&columns);
    let has_cursor = !matches!(state.page.view, View::Logs(..));
    // The columns are turned like pages, and the selected one scrolls so that its cursor stays in
    // the middle.
    let count = (width / column_width).max(1);
    let first = column / count * count;
    if let Some(rule) = lines.last_mut().filter(|_| columns.len() > count) {
        let label = format!(
            "── columns {}-{} of {} (← →) ",
            first + 1,
            (first + count).min(columns.len()),
            columns.len()
        );
        *rule = Line::new(format!("{label:─<width$}"));
    }
    let separator = Line::new(if state.page.view == View::Nodes {
        "│"
    } else {
        ""
    });
    for offset in 0..rows {
        let cells = columns
            .iter()
            .enumerate()
            .skip(first)
            .take(count)
            .map(|(index, own)| {
                let scroll = if index == column {
                    row.saturating_sub(rows / 2)
                        .min(own.len().saturating_sub(rows))
                } else {
                    0
                };
                let hidden = own.len().saturating_sub(scroll + rows);
                match own.get(scroll + offset).cloned().unwrap_or_default() {
                    line if has_cursor && (index, scroll + offset) == (column, row) => {
                        line.selected()
                    }
                    _ if hidden > 0 && offset + 1 == rows => {
                        Line::new(format!(" ↓ {} more lines", hidden + 1))
                    }
                    line => Line::new(" ").and(line),
                }
                .fitted(column_width.saturating_sub(separator.width()))
                .and(separator.clone())
            });
        lines.push(cells.fold(Line::default(), Line::and));
    }
    lines.extend(bottom);
    lines.drain(..lines.len().saturating_sub(height));
    lines.into_iter().map(|line| line.fitted(width)).collect()
}

/// The headline, at most `limit` problems and updates, and a rule.
fn top(state: &State, width: usize, limit: usize) -> Column {
    let Some(headline) = &state.headline else {
        return Vec::new();
    };
    let verdict = match headline.problem_count {
        _ if !state.stale.is_empty() => Line::coloured(
            format!("! Out of date: {}. Trying again…", state.stale),
            Color::DarkYellow,
        ),
        0 => Line::coloured("✓ All is well", Color::DarkGreen),
        1 => Line::coloured("✕ 1 problem", Color::DarkRed),
        count => Line::coloured(format!("✕ {count} problems"), Color::DarkRed),
    };
    let mut lines = verdict
        .and(Line::new(format!(" · {}", headline.text)))
        .wrapped(width);
    if matches!(state.page.view, View::Nodes | View::Services) {
        let is_cut = headline.problem_count > limit;
        let problems = headline
            .problems
            .iter()
            .take(limit.saturating_sub(is_cut.into()));
        let more = headline.problem_count - problems.len();
        for problem in problems {
            let line = Line::coloured(format!("✕ {}", problem.text), Color::DarkRed);
            add_with_advice(&mut lines, line, limit, width);
        }
        lines.extend((more > 0).then(|| {
            Line::coloured(
                format!("✕ {more} more; see `minictl doctor`"),
                Color::DarkRed,
            )
        }));
        for notice in headline.notices.iter().take(limit) {
            let line = Line::new(format!("note: {}", notice.text));
            add_with_advice(&mut lines, line, limit, width);
        }
        lines.extend(board::updates(&state.objects).take(limit));
    }
    lines.push(Line::new("─".repeat(width.min(1000))));
    lines
}

/// Adds a problem or a notice. One that is cut off loses its advice, so that only happens when
/// there are many more lines than `limit`.
fn add_with_advice(lines: &mut Vec<Line>, line: Line, limit: usize, width: usize) {
    if lines.len() <= limit.saturating_add(MAX_PROBLEM_LINES) {
        lines.extend(line.wrapped(width).into_iter().take(MAX_PROBLEM_LINES));
    } else {
        lines.push(line);
    }
}

fn bottom(state: &State, width: usize) -> Column {
    let search = match &state.page.view {
        View::Logs(_, search, _) => search,
        View::Nodes | View::Services => &state.filter,
        _ => "",
    };
    let lines = match (&state.prompt, &state.notice) {
        (Some(Prompt::Search), _) => vec![Line::bold(format!("/{search}█"))],
        (Some(Prompt::Replicas(_, text)), _) => {
            vec![Line::bold(format!("Number of tasks: {text}█"))]
        }
        (Some(Prompt::Confirm(plan)), _) => {
            let title = Line::bold(format!("{}. ", plan.title))
                .and(Line::coloured(&plan.warning, Color::DarkYellow));
            let mut lines = vec![title];
            lines.extend(plan.preview.iter().take(PREVIEW_LINES).map(Line::new));
            lines.extend((plan.preview.len() > PREVIEW_LINES).then(|| Line::new("…")));
            lines.extend([
                Line::new(format!("$ {}", plan.command)),
                Line::bold("Run it? [y/N]"),
            ]);
            lines
        }
        (None, Some((text, true))) => vec![Line::coloured(format!("✕ {text}"), Color::DarkRed)],
        (None, Some((text, false))) if state.undo.is_some() => {
            vec![Line::new(format!("{} (u to undo)", text.trim()))]
        }
        (None, Some((text, false))) => vec![Line::new(text)],
        (None, None) => {
            let keys = match state.page.view {
                View::Nodes => {
                    "Enter details  l logs  s shell  / filter  Tab sites, services  ? help  q quit"
                }
                View::Services => {
                    "Enter details  l logs  c/m/n sort  / filter  Tab nodes  ? help  q quit"
                }
                View::Logs(..) => "↑ ↓ scroll  / search  Esc back  q quit",
                View::Details(_) | View::Help => "↑ ↓ move  Enter choose  Esc back  q quit",
            };
            let search = (!search.is_empty()).then(|| Line::bold(format!("/{search}  ")));
            vec![search.unwrap_or_default().and(Line::new(keys))]
        }
    };
    lines
        .into_iter()
        .flat_map(|line| line.wrapped(width).into_iter().take(4))
        .collect()
}

/// The headline, the sites and the tasks from top to bottom, for screen readers and pipes.
pub(super) fn plain(state: &State, now: Timestamp) -> String {
    const WIDTH: usize = 400;
    let mut lines = top(state, WIDTH, usize::MAX);
    lines.pop();

    let mut sites = applications::sites(&state.trends, "");
    sites.extend(applications::warnings(&state.trends));
    if !sites.is_empty() {
        lines.push(Line::default());
        lines.extend(sites);
    }

    for column in board::nodes(&state.objects, "", WIDTH, state.leaders_time(now)) {
        lines.push(Line::default());
        lines.extend(column.into_iter().filter(|line| line.width() > 0));
    }
    lines
        .iter()
        .map(|line| format!("{}\n", line.to_string().trim_end()))
        .collect()
}

#[cfg(test)]
mod tests {
    use crate::{Headline, Phase, Reply};
    use api::v1::{NodeSummary, Overview, TaskSummary};

    use super::super::key::Key;
    use super::*;

    fn board(tasks: std::ops::Range<usize>) -> Reply {
        let node = |number: usize| NodeSummary {
            id: number.to_string(),
            name: format!("node{number}"),
            ..NodeSummary::default()
        };
        let task = |number: usize| TaskSummary {
            id: format!("t{number}"),
            name: format!("web.{number}"),
            node: (number % 5).to_string(),
            phase: Phase::Waiting.into(),
            detail: "waits for 日本語 healthy 0/1".to_owned(),
            since_ms: -12_000,
            until_ms: 288_000,
            ..TaskSummary::default()
        };
        let overview = Overview {
            complete: true,
            nodes: (0..5).map(node).collect(),
            tasks: tasks.map(task).collect(),
            ..Overview::default()
        };
        Reply::Board {
            overview,
            headline: Some(Headline::default()),
            stale: String::new(),
            may_act: true,
            key: None,
        }
    }

    #[test]
    fn every_page_fits_every_size() {
        let mut state = State::default();
        state.apply(board(0..60), Timestamp::EPOCH);
        use Key::*;
        for key in [
            Down,
            End,
            Right,
            Right,
            Right,
            Char('l'),
            Up,
            Char('/'),
            Enter,
            Esc,
            Enter,
            Char('?'),
            End,
            Tab,
            Down,
        ] {
            for size in [(0, 0), (1, 1), (5, 3), (30, 8), (200, 50), (80, 24)] {
                let lines = draw(&state, size, Timestamp::EPOCH);
                assert_eq!(lines.len(), usize::from(size.1), "{key:?} at {size:?}");
                assert!(
                    lines.iter().all(|line| line.width() == usize::from(size.0)),
                    "{key:?} at {size:?}"
                );
            }
            state.press(key, &layout(&state, (80, 24), Timestamp::EPOCH).0);
        }
    }

    #[test]
    fn the_cursor_stays_on_its_task_when_others_go() {
        let mut state = State::default();
        state.apply(board(0..60), Timestamp::EPOCH);
        for key in [Key::Right, Key::Down, Key::Down, Key::Down] {
            state.press(key, &layout(&state, (200, 50), Timestamp::EPOCH).0);
        }
        for tasks in [0..60, 10..60] {
            state.apply(board(tasks), Timestamp::EPOCH);
            let screen: String = draw(&state, (200, 50), Timestamp::EPOCH)
                .iter()
                .map(Line::to_string)
                .collect();
            assert!(
                screen.contains(">‖ web.11 ") && screen.contains("0:12 of 5:00"),
                "{screen}"
            );
        }
    }
}
