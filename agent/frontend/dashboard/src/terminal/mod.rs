//! The dashboard in the terminal. [`state`] turns keys and replies into a state, and [`screen`]
//! turns that into lines; both are pure. This file reads the keys and writes the lines.

mod applications;
mod board;
mod details;
mod key;
mod line;
mod screen;
mod state;

use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use crate::now;
use crate::{Access, Dashboard, Reply, Request, Session};
use crossterm::terminal::{self, Clear, ClearType};
use crossterm::{cursor, execute, queue};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::Signal;
use tokio::sync::mpsc;

use console::raw::{RawMode, stdin_is_terminal};
use console::signals::Signals;
use console::size;
use line::Line;
use state::{Effect, PERIOD, State};

/// How often clocks are drawn again.
const TICK: Duration = Duration::from_millis(500);
/// Replies that come within this time are drawn together.
const FRAME: Duration = Duration::from_millis(30);
/// A shell that fails within this time has not started.
const SHELL_START: Duration = Duration::from_secs(1);

/// Shows the dashboard until the person quits. If the output is not a terminal, it is printed once.
/// `open_input` is called before keys are read.
///
/// # Errors
/// The daemon doesn't answer at the start, or the terminal fails.
pub async fn show(
    dashboard: &Dashboard,
    access: Access,
    open_input: impl Fn() -> io::Result<()>,
) -> io::Result<()> {
    let (mut session, mut replies) = Session::open(dashboard, access);
    let mut state = State::default();
    while state.headline.is_none() {
        state.apply(next_reply(&mut replies).await?, now());
        if !state.stale.is_empty() {
            return Err(io::Error::other(state.stale));
        }
    }
    session.handle(Request::Trends { period: PERIOD });

    if !stdin_is_terminal()
        || !io::stdout().is_terminal()
        || std::env::var_os("TERM").is_some_and(|name| name == "dumb")
    {
        return print_once(state, replies).await;
    }

    // Single containers are only among the tasks of their host.
    if !state.objects.services.is_empty() {
        state.page.view = state::View::Services;
    }
    while let Some(arguments) =
        interact(&mut state, &mut session, &mut replies, &open_input).await?
    {
        let began = Instant::now();
        let status = tokio::process::Command::from(dashboard.minictl(&arguments))
            .status()
            .await?;
        // Later, the exit code is that of the last command that was typed.
        if !status.success() && began.elapsed() < SHELL_START {
            state.notify_failure(format!(
                "`minictl {}` has ended with {status}",
                arguments.join(" ")
            ));
        }
    }
    Ok(())
}

async fn next_reply(replies: &mut mpsc::Receiver<Reply>) -> io::Result<Reply> {
    let reply = replies.recv().await;
    reply.ok_or_else(|| io::Error::other("the dashboard has stopped"))
}

/// Waits for the rows of the sites, and prints the dashboard as plain text.
async fn print_once(mut state: State, mut replies: mpsc::Receiver<Reply>) -> io::Result<()> {
    state.trends = loop {
        if let Reply::Trends(trends) = next_reply(&mut replies).await? {
            break trends;
        }
    };

    io::stdout().write_all(screen::plain(&state, now()).as_bytes())?;
    io::stdout().flush()
}

/// Returns the arguments of `minictl` for a shell, or `None` to quit.
async fn interact(
    state: &mut State,
    session: &mut Session,
    replies: &mut mpsc::Receiver<Reply>,
    open_input: impl Fn() -> io::Result<()>,
) -> io::Result<Option<Vec<String>>> {
    let signals = Signals::watch()?;
    let mut signals = signals.stream()?;
    let mut display = Display::enter()?;
    open_input()?;
    let keyboard = crate::register(io::stdin().as_fd().try_clone_to_owned()?)?;
    let mut next_frame = Instant::now();
    loop {
        tokio::select! {
            biased;
            signal = signals.next() => match signal? {
                Signal::SIGWINCH => (display.shown, next_frame) = (Vec::new(), Instant::now()),
                // The shell has reset the terminal meanwhile.
                Signal::SIGCONT => {
                    drop(display);
                    (display, next_frame) = (Display::enter()?, Instant::now());
                }
                _ => return Ok(None),
            },
            ready = keyboard.readable() => {
                let mut ready = ready?;
                let Some(input) = read_input()? else {
                    ready.clear_ready();
                    continue;
                };
                if input.is_empty() {
                    return Ok(None);
                }
                for key in key::parse(&input) {
                    for effect in state.press(key, &screen::layout(state, window(), now()).0) {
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
                display.draw(screen::draw(state, window(), now()))?;
                next_frame = Instant::now() + TICK;
            }
            Some(reply) = replies.recv() => {
                state.apply(reply, now());
                next_frame = next_frame.min(Instant::now() + FRAME);
            }
        }
    }
}

/// Reads the input: `None` if there is nothing now, and empty if the terminal was closed. Standard
/// input is shared with the shell, so it must stay blocking.
fn read_input() -> io::Result<Option<String>> {
    let stdin = io::stdin();
    if poll(
        &mut [PollFd::new(stdin.as_fd(), PollFlags::POLLIN)],
        PollTimeout::ZERO,
    )? == 0
    {
        return Ok(None);
    }
    let mut buffer = [0; 1024];
    let count = nix::unistd::read(&stdin, &mut buffer).unwrap_or(0);
    Ok(Some(String::from_utf8_lossy(&buffer[..count]).into_owned()))
}

/// Columns and rows.
fn window() -> (u16, u16) {
    size::of(io::stdout().as_fd()).map_or((80, 24), |size| (size.columns, size.rows))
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
