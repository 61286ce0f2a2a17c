//! The state of the terminal view, and how keys and replies change it. Pure.

use std::collections::VecDeque;

use spec::Timestamp;

use crate::{
    Action, Chart, Headline, LogLine, Objects, Panel, Period, Plan, Reply, Request, Subject,
    Trends, printable,
};

use super::applications::Order;
use super::key::Key;
use super::line::{Column, Target};

/// The time that plots show.
pub(super) const PERIOD: Period = Period::Last(3600);
const MAX_LOG_LINES: usize = 2000;
/// Lines that Page Up and Page Down move.
const PAGE: isize = 15;

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) objects: Objects,
    pub(super) headline: Option<Headline>,
    pub(super) stale: String,
    pub(super) may_act: bool,
    /// How far the leader's clock is ahead of ours.
    clock_offset_ms: i64,
    /// The current page, and the pages that Esc returns to.
    pub(super) page: Page,
    earlier: Vec<Page>,
    /// Of tasks and services.
    pub(super) filter: String,
    pub(super) order: Order,
    pub(super) trends: Trends,
    /// The plots of the page's subject, and what they lack.
    pub(super) chart: Chart,
    pub(super) chart_notes: Vec<String>,
    /// The details of the page's subject, or why there are none.
    pub(super) panel: Option<Result<Box<Panel>, String>>,
    pub(super) logs: VecDeque<LogLine>,
    pub(super) prompt: Option<Prompt>,
    /// The outcome of the last action, and whether it has failed. The next key removes it.
    pub(super) notice: Option<(String, bool)>,
    pub(super) undo: Option<(Subject, Action)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Page {
    pub(super) view: View,
    pub(super) cursor: Cursor,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) enum View {
    #[default]
    Nodes,
    Services,
    Details(Subject),
    /// With the search, and the number of lines below the screen.
    Logs(Subject, String, usize),
    Help,
}

/// The selected line. It stays with its target when lines come and go.
#[derive(Clone, Debug, Default)]
pub(super) struct Cursor {
    column: usize,
    row: usize,
    target: Option<Target>,
}

/// A question at the bottom of the screen.
#[derive(Debug)]
pub(super) enum Prompt {
    /// Of the filter, or of the search in logs.
    Search,
    Replicas(Subject, String),
    Confirm(Plan),
}

#[derive(Debug, PartialEq)]
pub(super) enum Effect {
    Send(Request),
    /// Run `minictl` with these arguments in the terminal.
    Shell(Vec<String>),
    Quit,
}

impl Cursor {
    /// Its column and row.
    pub(super) fn find(&self, columns: &[Column]) -> (usize, usize) {
        let column = self.column.min(columns.len().saturating_sub(1));
        let lines = columns.get(column).map_or(&[][..], Vec::as_slice);
        let same = (0..lines.len())
            .filter(|row| self.target.is_some() && lines[*row].target == self.target);
        let row = same.min_by_key(|row| row.abs_diff(self.row));
        (
            column,
            row.unwrap_or(self.row.min(lines.len().saturating_sub(1))),
        )
    }

    /// With `skips_text`, it stops only on lines that lead somewhere.
    fn step(&mut self, columns: &[Column], across: isize, down: isize, skips_text: bool) {
        let (column, row) = self.find(columns);
        self.column = column
            .saturating_add_signed(across)
            .min(columns.len().saturating_sub(1));
        let lines = columns.get(self.column).map_or(&[][..], Vec::as_slice);
        let wanted = row.saturating_add_signed(down);
        let stops = (0..lines.len()).filter(|row| !skips_text || lines[*row].target.is_some());
        let is_onward = |stop: &usize| down == 0 || stop.cmp(&row) == down.cmp(&0);
        self.row = stops
            .filter(is_onward)
            .min_by_key(|stop| stop.abs_diff(wanted))
            .unwrap_or(row);
        self.target = lines.get(self.row).and_then(|line| line.target.clone());
    }
}

impl State {
    /// Returns what the leader's clock shows when ours shows `now`.
    pub(super) fn leaders_time(&self, now: Timestamp) -> Timestamp {
        Timestamp::from_millis(now.as_millis() + self.clock_offset_ms)
    }

    pub(super) fn apply(&mut self, reply: Reply, now: Timestamp) {
        match reply {
            Reply::Board {
                overview,
                headline,
                stale,
                may_act,
                key: _,
            } => {
                self.clock_offset_ms = overview.now_ms - now.as_millis();
                self.objects.apply(overview);
                self.headline = headline.or(self.headline.take());
                (self.stale, self.may_act) = (stale, may_act);
            }
            Reply::Panel(panel) if self.subject() == Some(&panel.subject) => {
                self.panel = Some(Ok(panel))
            }
            Reply::NoPanel { subject, reason } if self.subject() == Some(&subject) => {
                self.panel = Some(Err(reason))
            }
            Reply::Logs {
                subject,
                reset,
                lines,
            } => {
                // While the person has scrolled up to read, the lines stay.
                if let View::Logs(shown, _, below) = &mut self.page.view
                    && *shown == subject
                {
                    if reset {
                        self.logs.clear();
                        *below = 0;
                    }
                    let room = if *below > 0 {
                        MAX_LOG_LINES.saturating_sub(self.logs.len())
                    } else {
                        lines.len()
                    };
                    *below += if *below > 0 { room.min(lines.len()) } else { 0 };
                    self.logs.extend(lines.into_iter().take(room));
                    self.logs
                        .drain(..self.logs.len().saturating_sub(MAX_LOG_LINES));
                }
            }
            Reply::Plan(plan) => self.prompt = Some(Prompt::Confirm(plan)),
            Reply::Done { plan, warnings } => {
                self.notice = Some((format!("Done: {} {warnings}", plan.command), false));
                self.undo = plan.undo.map(|undo| (plan.subject, undo));
            }
            Reply::Failed { reason } => self.notify_failure(reason),
            Reply::Trends(trends) => self.trends = trends,
            Reply::Plots {
                subject,
                chart,
                notes,
            } if self.subject() == Some(&subject) => {
                self.chart = chart;
                self.chart_notes = notes;
            }
            Reply::Plots { .. }
            | Reply::Requests { .. }
            | Reply::Panel(_)
            | Reply::NoPanel { .. }
            | Reply::List { .. }
            | Reply::Screen(_) => {}
        }
    }

    pub(super) fn notify_failure(&mut self, reason: String) {
        self.notice = Some((reason, true));
    }

    /// Whose details or logs are shown.
    fn subject(&self) -> Option<&Subject> {
        match &self.page.view {
            View::Details(subject) | View::Logs(subject, ..) => Some(subject),
            _ => None,
        }
    }

    /// `columns` is what the page shows now.
    pub(super) fn press(&mut self, key: Key, columns: &[Column]) -> Vec<Effect> {
        if key == Key::Interrupt {
            return vec![Effect::Quit];
        }
        self.notice = None;
        if let Some(prompt) = self.prompt.take() {
            return self.answer(prompt, key);
        }
        let (column, row) = self.page.cursor.find(columns);
        let target = columns
            .get(column)
            .and_then(|lines| lines.get(row)?.target.clone());
        let subject = match (self.subject(), &target) {
            (Some(subject), _) | (None, Some(Target::Open(subject))) => Some(subject.clone()),
            _ => None,
        };
        match (key, target) {
            (Key::Char('q'), _) => return vec![Effect::Quit],
            (Key::Char('?'), _) if self.page.view != View::Help => {
                return self.open(View::Help);
            }
            (Key::Enter, Some(Target::Open(subject))) => {
                return self.open(View::Details(subject));
            }
            (Key::Enter, Some(Target::Act(action))) => {
                let target = self
                    .panel
                    .iter()
                    .flatten()
                    .next()
                    .map(|panel| panel.target.clone());
                return Vec::from_iter(target.and_then(|target| self.ask(target, action)));
            }
            (Key::Enter, Some(Target::Logs)) | (Key::Char('l'), _) => match subject {
                Some(Subject::Node(_) | Subject::Volume(_) | Subject::Build(_)) | None => self
                    .notify_failure(
                        "Select a task, a service or a stack to see its logs.".to_owned(),
                    ),
                Some(_) if matches!(self.page.view, View::Logs(..)) => {}
                Some(subject) => return self.open(View::Logs(subject, String::new(), 0)),
            },
            (Key::Enter, Some(Target::Shell)) | (Key::Char('s'), _) => match subject
                .and_then(|subject| crate::shell_arguments(&self.objects, &subject))
            {
                _ if !self.may_act => {
                    self.notify_failure("This dashboard is read-only.".to_owned())
                }
                Some(arguments) => return vec![Effect::Shell(arguments)],
                None => self.notify_failure("Select a running task to open a shell.".to_owned()),
            },
            (Key::Char('u'), _) => {
                let undo = self
                    .undo
                    .clone()
                    .map(|(subject, action)| Request::Plan { subject, action });
                return undo.map(Effect::Send).into_iter().collect::<Vec<_>>();
            }
            (Key::Char('/'), _) if !matches!(self.page.view, View::Details(_) | View::Help) => {
                self.prompt = Some(Prompt::Search)
            }
            (Key::Char('c'), _) if self.page.view == View::Services => self.order = Order::Cpu,
            (Key::Char('m'), _) if self.page.view == View::Services => self.order = Order::Memory,
            (Key::Char('n'), _) if self.page.view == View::Services => self.order = Order::Name,
            (Key::Tab, _) => {
                let view = if self.page.view == View::Services {
                    View::Nodes
                } else {
                    View::Services
                };
                let effects = self.open(view);
                self.earlier =
                    Vec::from_iter((self.page.view == View::Services).then(Page::default));
                return effects;
            }
            (Key::Esc, _) => match self.earlier.pop() {
                Some(page) => return self.enter(page),
                None => self.filter.clear(),
            },
            (key, _) => self.navigate(key, columns),
        }
        Vec::new()
    }

    fn navigate(&mut self, key: Key, columns: &[Column]) {
        let (across, down) = match key {
            Key::Left => (-1, 0),
            Key::Right => (1, 0),
            Key::Up | Key::Char('k') => (0, -1),
            Key::Down | Key::Char('j') => (0, 1),
            Key::PageUp => (0, -PAGE),
            Key::PageDown => (0, PAGE),
            Key::Home => (0, -isize::MAX),
            Key::End => (0, isize::MAX),
            _ => return,
        };
        match &mut self.page.view {
            View::Logs(_, _, below) => {
                *below = below
                    .saturating_add_signed(-down)
                    .min(self.logs.len().saturating_sub(1))
            }
            view => self.page.cursor.step(
                columns,
                across,
                down,
                matches!(view, View::Nodes | View::Services),
            ),
        }
    }

    fn open(&mut self, view: View) -> Vec<Effect> {
        self.earlier.push(self.page.clone());
        self.enter(Page {
            view,
            ..Page::default()
        })
    }

    fn enter(&mut self, page: Page) -> Vec<Effect> {
        (self.page, self.panel) = (page, None);
        self.logs.clear();
        self.chart = Chart::default();
        self.chart_notes.clear();
        let subject = self.subject().cloned();
        let plotted = subject
            .clone()
            .filter(|subject| !matches!(subject, Subject::Volume(_) | Subject::Build(_)));
        vec![
            Effect::Send(Request::Plots {
                subject: plotted,
                period: PERIOD,
            }),
            Effect::Send(Request::Select { subject }),
            self.request_logs(),
        ]
    }

    fn request_logs(&self) -> Effect {
        Effect::Send(match self.page.view.clone() {
            View::Logs(subject, search, _) => Request::Logs {
                subject: Some(subject),
                search,
                period: None,
            },
            _ => Request::Logs {
                subject: None,
                search: String::new(),
                period: None,
            },
        })
    }

    fn ask(&mut self, subject: Subject, action: Action) -> Option<Effect> {
        if let Action::Scale(_) = action {
            self.prompt = Some(Prompt::Replicas(subject, String::new()));
            return None;
        }
        Some(Effect::Send(Request::Plan { subject, action }))
    }

    fn answer(&mut self, prompt: Prompt, key: Key) -> Vec<Effect> {
        match (prompt, key) {
            (
                Prompt::Confirm(Plan {
                    subject,
                    action,
                    command,
                    ..
                }),
                Key::Char('y' | 'Y'),
            ) => {
                (self.notice, self.undo) = (Some((format!("Running {command}…"), false)), None);
                return vec![Effect::Send(Request::Run {
                    subject,
                    action,
                    command,
                })];
            }
            (Prompt::Confirm(_), _)
            | (Prompt::Replicas(..), Key::Esc)
            | (Prompt::Search, Key::Enter) => {}
            (Prompt::Replicas(subject, text), Key::Enter) => match text.parse() {
                Ok(count) => {
                    return vec![Effect::Send(Request::Plan {
                        subject,
                        action: Action::Scale(count),
                    })];
                }
                Err(_) => self.notify_failure(format!("`{text}` is not a number of tasks.")),
            },
            (Prompt::Replicas(subject, mut text), key) => {
                edit(&mut text, key);
                self.prompt = Some(Prompt::Replicas(subject, text));
            }
            (Prompt::Search, key) => {
                self.prompt = (key != Key::Esc).then_some(Prompt::Search);
                match &mut self.page.view {
                    View::Logs(_, search, _) => edit(search, key),
                    _ => edit(&mut self.filter, key),
                }
                return vec![self.request_logs()];
            }
        }
        Vec::new()
    }
}

fn edit(text: &mut String, key: Key) {
    match key {
        Key::Char(character) => *text = printable(&format!("{text}{character}")),
        Key::Backspace => drop(text.pop()),
        Key::Esc => text.clear(),
        _ => {}
    }
}
