//! The dashboard in the terminal. [`state`] turns keys and replies into a state, and [`screen`] turns that into lines; both are pure.
//! This file reads the keys and writes the lines.

mod board;
mod details;
mod line;
mod screen;
mod state;

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use crossterm::event::{self, Event};
use crossterm::terminal::{self, Clear, ClearType};
use crossterm::{cursor, execute, queue};
use dashboard::{Access, Dashboard, Reply, Session};
use nix::sys::signal::Signal;
use tokio::sync::mpsc;

use crate::failure::{Failure, Outcome, print};
use crate::terminal::raw::{RawMode, stdin_is_terminal};
use crate::terminal::signals::Signals;
use line::Line;
use state::{Effect, State};

/// How often clocks are drawn again.
const TICK: Duration = Duration::from_millis(500);
/// Replies that come within this time are drawn together.
const FRAME: Duration = Duration::from_millis(30);

/// Shows the dashboard until the person quits.
pub(super) async fn show(dashboard: &Dashboard, access: Access) -> Outcome {
    let (mut session, mut replies) = Session::open(dashboard, access);
    let mut state = State::default();
    while state.headline.is_none() {
        let reply = replies.recv().await.ok_or_else(|| Failure::silent(1))?;
        state.apply(reply, now_ms());
        if !state.stale.is_empty() {
            return Err(Failure::new(state.stale));
        }
    }
    if !stdin_is_terminal()
        || !io::stdout().is_terminal()
        || std::env::var_os("TERM").is_some_and(|it| it == "dumb")
    {
        print(&screen::plain(&state, now_ms()))?;
        return Ok(0);
    }
    while let Some(arguments) = interact(&mut state, &mut session, &mut replies).await? {
        let status = tokio::process::Command::from(dashboard.minictl(&arguments))
            .status()
            .await?;
        if !status.success() {
            state.notify_failure(format!(
                "`minictl {}` has ended with {status}",
                arguments.join(" ")
            ));
        }
    }
    Ok(0)
}

/// Returns the arguments of `minictl` for a shell, or `None` to quit.
async fn interact(
    state: &mut State,
    session: &mut Session,
    replies: &mut mpsc::Receiver<Reply>,
) -> io::Result<Option<Vec<String>>> {
    let signals = Signals::watch()?;
    let mut signals = signals.stream()?;
    let mut display = Display::enter()?;
    let keyboard =
        dashboard::register(std::os::fd::AsFd::as_fd(&io::stdin()).try_clone_to_owned()?)?;
    let mut next_frame = Instant::now();
    loop {
        tokio::select! {
            biased;
            signal = signals.next() => match signal? {
                Signal::SIGWINCH | Signal::SIGCONT => (display.shown, next_frame) = (Vec::new(), Instant::now()),
                _ => return Ok(None),
            },
            ready = keyboard.readable() => {
                let mut ready = ready?;
                if ready.ready().is_read_closed() {
                    return Ok(None);
                }
                ready.clear_ready();
                while event::poll(Duration::ZERO)? {
                    let Event::Key(key) = event::read()? else { continue };
                    for effect in state.press(key, &screen::layout(state, terminal::size()?, now_ms()).0) {
                        match effect {
                            Effect::Send(request) => session.handle(request),
                            Effect::Shell(arguments) => return Ok(Some(arguments)),
                            Effect::Quit => return Ok(None),
                        }
                    }
                }
                next_frame = Instant::now();
            }
            () = tokio::time::sleep_until(next_frame.into()) => {
                display.draw(screen::draw(state, terminal::size()?, now_ms()))?;
                next_frame = Instant::now() + TICK;
            }
            Some(reply) = replies.recv() => {
                state.apply(reply, now_ms());
                next_frame = next_frame.min(Instant::now() + FRAME);
            }
        }
    }
}

fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// The alternate screen in raw mode, until this is dropped.
struct Display {
    shown: Vec<Line>,
    _raw: RawMode,
}

impl Display {
    fn enter() -> io::Result<Display> {
        let display = Display {
            shown: Vec::new(),
            _raw: RawMode::enter()?,
        };
        execute!(
            io::stdout(),
            terminal::EnterAlternateScreen,
            terminal::DisableLineWrap,
            cursor::Hide
        )?;
        Ok(display)
    }

    /// Writes the lines that have changed.
    fn draw(&mut self, lines: Vec<Line>) -> io::Result<()> {
        let mut bytes = Vec::new();
        for (row, line) in (0..).zip(&lines) {
            if self.shown.get(usize::from(row)) != Some(line) {
                queue!(bytes, cursor::MoveTo(0, row), Clear(ClearType::CurrentLine))?;
                line.write(&mut bytes)?;
            }
        }
        self.shown = lines;
        io::stdout().write_all(&bytes)?;
        io::stdout().flush()
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        // A closed terminal needs no restoring.
        let _ = execute!(
            io::stdout(),
            cursor::Show,
            terminal::EnableLineWrap,
            terminal::LeaveAlternateScreen
        );
    }
}
