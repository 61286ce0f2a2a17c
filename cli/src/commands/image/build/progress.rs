//! Shows the steps of a build on standard error.
//!
//! On a terminal, the running steps are redrawn with the end of their output, and each finished
//! step leaves one line. Otherwise, every line of output is printed with the number of its step.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, IsTerminal};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use builder::{Event, Outcome};
use console::print_stderr;
use console::screen::Screen;
use engine::{Image, Platform};
use spec::units::decimal;

use crate::arguments::image::build::ProgressMode;
use crate::output::{ellipsis, short_id};

/// Lines of output that a terminal shows below a running step.
const TAIL: usize = 6;
/// Bytes of a step's output that are kept, to be shown if it fails.
const KEPT_OUTPUT: usize = 8 << 20;
/// Output without a line end is printed when it has this many bytes.
const LONGEST_LINE: usize = 64 << 10;

pub(super) struct Reporter {
    view: Mutex<View>,
    is_cancelled: AtomicBool,
}

struct View {
    /// Never `Auto`.
    mode: ProgressMode,
    screen: Screen,
    running: BTreeMap<usize, Step>,
    /// The titles and output of failed steps, which are printed last.
    failures: String,
}

struct Step {
    title: String,
    started: Instant,
    downloaded: Option<u64>,
    /// In plain mode, only the incomplete last line.
    output: VecDeque<u8>,
    is_truncated: bool,
}

impl Reporter {
    pub(super) fn new(mode: ProgressMode) -> Reporter {
        let is_dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");
        Reporter {
            view: Mutex::new(View::new(match mode {
                ProgressMode::Auto if io::stderr().is_terminal() && !is_dumb => ProgressMode::Tty,
                ProgressMode::Auto => ProgressMode::Plain,
                mode => mode,
            })),
            is_cancelled: AtomicBool::new(false),
        }
    }

    pub(super) fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    /// Redraws the running steps on a terminal.
    pub(super) fn draw(&self) {
        let mut view = self.view();
        if view.mode == ProgressMode::Tty {
            let (rows, columns) = Screen::room();
            let lines = view.frame(rows, columns);
            print_stderr(&view.screen.redraw(&lines, columns));
        }
    }

    /// Prints the output of the steps that have failed, unless it has been printed already.
    pub(super) fn finish(&self) {
        let mut view = self.view();
        print_stderr(&(view.screen.erase() + &view.failures));
    }

    pub(super) fn summary(&self, images: &[Image], names: &[String]) {
        if self.view().mode == ProgressMode::Quiet {
            return;
        }
        for image in images {
            let what = match (images, names) {
                ([_], []) => String::new(),
                ([_], _) => format!(" as {}", names.join(", ")),
                _ => format!(" for {}", Platform::of_config(&image.config)),
            };
            let id = image.id.hex();
            let size = decimal(image.size);
            print_stderr(&format!("Built {}{what} ({size})\n", short_id(&id, false)));
        }
    }

    fn view(&self) -> MutexGuard<'_, View> {
        self.view.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl builder::Progress for Reporter {
    fn event(&self, event: Event<'_>) {
        let mut view = self.view();
        let text = view.update(event);
        if !text.is_empty() {
            print_stderr(&(view.screen.erase() + &text));
        }
    }

    fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }
}

impl View {
    fn new(mode: ProgressMode) -> View {
        View {
            mode,
            screen: Screen::default(),
            running: BTreeMap::new(),
            failures: String::new(),
        }
    }

    /// Takes an event, and returns the lines to print for good.
    fn update(&mut self, event: Event<'_>) -> String {
        let is_plain = self.mode == ProgressMode::Plain;
        match event {
            Event::Warning(warning) => return format!("minictl: warning: {warning}\n"),
            Event::Started(number, title) => {
                self.running.insert(number, Step::new(title));
                if is_plain {
                    return format!("#{number} {title}\n");
                }
            }
            Event::Downloaded(number, bytes) => {
                if let Some(step) = self.running.get_mut(&number) {
                    step.downloaded = Some(bytes);
                }
            }
            Event::Output(number, bytes) => {
                if let Some(step) = self.running.get_mut(&number) {
                    step.append(bytes);
                    if is_plain {
                        return step.take_lines(number, false);
                    }
                }
            }
            Event::Finished(number, outcome) => {
                if let Some(step) = self.running.remove(&number) {
                    return self.finished(number, step, outcome);
                }
            }
        }
        String::new()
    }

    fn finished(&mut self, number: usize, mut step: Step, outcome: Outcome) -> String {
        let result = match outcome {
            Outcome::Done => format!("DONE {}", step.status()),
            Outcome::Cached => "CACHED".to_owned(),
            Outcome::Failed => "FAILED".to_owned(),
            Outcome::Cancelled => "CANCELLED".to_owned(),
        };
        if self.mode == ProgressMode::Plain {
            return format!("{}#{number} {result}\n", step.take_lines(number, true));
        }
        if outcome == Outcome::Failed && !step.output.is_empty() {
            let part = if step.is_truncated {
                "The end of the output"
            } else {
                "Output"
            };
            let output = String::from_utf8_lossy(step.output.make_contiguous());
            let report = format!("{part} of {}:\n{}\n", step.title, output.trim_end());
            self.failures.push_str(&report);
        }
        match self.mode {
            ProgressMode::Tty => row(&step.title, &result, Screen::room().1) + "\n",
            _ => String::new(),
        }
    }

    /// The running steps, with as much of their output as fits.
    fn frame(&mut self, rows: usize, columns: usize) -> Vec<String> {
        let tail = (rows / self.running.len().max(1))
            .saturating_sub(1)
            .min(TAIL);
        let mut lines = Vec::new();
        for step in self.running.values_mut() {
            lines.push(row(&step.title, &step.status(), columns));
            let output = last_lines(step.output.make_contiguous(), tail);
            lines.extend(
                output
                    .iter()
                    .map(|line| ellipsis(&format!("  | {line}"), columns)),
            );
        }
        lines.truncate(rows);
        lines
    }
}

impl Step {
    fn new(title: &str) -> Step {
        Step {
            title: title.split_whitespace().collect::<Vec<_>>().join(" "),
            started: Instant::now(),
            downloaded: None,
            output: VecDeque::new(),
            is_truncated: false,
        }
    }

    fn status(&self) -> String {
        let seconds = self.started.elapsed().as_secs_f64();
        match self.downloaded {
            Some(bytes) => format!("{} {seconds:.1}s", decimal(bytes)),
            None => format!("{seconds:.1}s"),
        }
    }

    fn append(&mut self, bytes: &[u8]) {
        self.output.extend(bytes);
        let excess = self.output.len().saturating_sub(KEPT_OUTPUT);
        self.is_truncated |= excess > 0;
        self.output.drain(..excess);
    }

    /// Removes the complete lines from the output, or `all` of it, and returns them with the step's
    /// number and time.
    fn take_lines(&mut self, number: usize, all: bool) -> String {
        let length = match self.output.iter().rposition(|byte| *byte == b'\n') {
            _ if all || self.output.len() > LONGEST_LINE => self.output.len(),
            Some(end) => end + 1,
            None => 0,
        };
        let bytes: Vec<u8> = self.output.drain(..length).collect();
        let seconds = self.started.elapsed().as_secs_f64();
        let text = String::from_utf8_lossy(&bytes);
        text.lines()
            .map(|line| format!("#{number} {seconds:.3} {line}\n"))
            .collect()
    }
}

/// A title on the left, and its status on the right.
fn row(title: &str, status: &str, columns: usize) -> String {
    let width = columns.min(120).saturating_sub(status.len() + 1);
    format!("{:width$} {status}", ellipsis(title, width))
}

/// The last lines of output as a terminal would show them, but without anything that moves its
/// cursor.
fn last_lines(output: &[u8], count: usize) -> Vec<String> {
    let end = String::from_utf8_lossy(&output[output.len().saturating_sub(4096)..]);
    let lines: Vec<&str> = end.trim_end().lines().collect();
    let shown = |line: &&str| {
        let mut letters = line.rsplit('\r').next().unwrap_or(line).chars();
        let mut text = String::new();
        while let Some(letter) = letters.next() {
            match letter {
                // An escape sequence ends with a letter.
                '\x1b' => drop(letters.find(char::is_ascii_alphabetic)),
                _ if letter.is_control() => text.push(' '),
                _ => text.push(letter),
            }
        }
        text
    };
    let first = lines.len().saturating_sub(count);
    lines[first..].iter().map(shown).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_shows_the_end_of_the_output_and_all_of_it_after_a_failure() {
        let mut view = View::new(ProgressMode::Tty);
        view.update(Event::Started(1, "RUN   make"));
        view.update(Event::Output(1, b"first\n10%\r\x1b[32m99%\x1b[0m\nla"));
        view.update(Event::Output(1, b"st line, which is too long\n"));
        let frame = view.frame(3, 21);
        assert!(frame[0].starts_with("RUN make  "), "{frame:?}");
        assert_eq!(frame[1..], ["  | 99%", "  | last line, which…"]);

        let line = view.update(Event::Finished(1, Outcome::Failed));
        assert!(line.ends_with("FAILED\n"), "{line}");
        assert!(view.failures.starts_with("Output of RUN make:\nfirst\n"));
        assert!(view.frame(3, 20).is_empty());
    }
}
