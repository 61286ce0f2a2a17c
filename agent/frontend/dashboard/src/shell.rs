//! A shell for the page. Its terminal is emulated here, so the page gets rows of text and never an
//! escape sequence.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use avt::ansi::Function;
use avt::{Color, Parser, Pen, Terminal};
use serde::Serialize;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::protocol::Reply;

/// The pause between two screens.
const PAUSE: Duration = Duration::from_millis(30);
/// How much of that time is spent on reading. With less, a flood goes on long after Ctrl-C; with
/// more, it takes a whole processor.
const READING: Duration = Duration::from_millis(15);
const MAX_COLUMNS: u16 = 300;
const MAX_ROWS: u16 = 100;

/// The content of a terminal.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Screen {
    rows: Vec<Vec<Span>>,
    /// Whether the arrow keys are to send `ESC O`, not `ESC [` (DECCKM).
    application_keys: bool,
    /// Whether the shell has exited.
    ended: bool,
}

/// Characters of one style.
#[derive(Clone, Debug, PartialEq, Serialize)]
struct Span {
    text: String,
    /// The page's CSS classes, separated by spaces.
    style: String,
}

/// Runs a command in a terminal of this size until it exits. Dropping the future hangs up.
pub(crate) async fn run(
    mut command: Command,
    (columns, rows): (u16, u16),
    mut input: mpsc::Receiver<String>,
    replies: &mpsc::Sender<Reply>,
) -> io::Result<()> {
    let columns = columns.clamp(20, MAX_COLUMNS);
    let rows = rows.clamp(5, MAX_ROWS);
    let mut terminal = Terminal::new(columns.into(), rows.into()).map_err(io::Error::other)?;
    let master = crate::register(engine::terminal::give(&mut command)?)?;
    engine::terminal::resize(master.get_ref(), rows, columns)?;
    command.process_group(0);
    // The command has the other end of the terminal. It is dropped here, so that reading ends when
    // the process has exited.
    let _process = Hangup(tokio::process::Command::from(command).spawn()?);
    let typing = async {
        while let Some(text) = input.recv().await {
            // A failure ends the output too.
            let _ = write_all(&master, text.as_bytes()).await;
        }
    };
    tokio::select! {
        () = typing => {}
        () = show(&master, &mut terminal, replies) => {}
    }
    let _ = replies.send(Reply::Screen(screen(&terminal, true))).await;
    Ok(())
}

/// A process that gets SIGHUP when this is dropped.
struct Hangup(tokio::process::Child);

impl Drop for Hangup {
    fn drop(&mut self) {
        if let Some(pid) = self.0.id().and_then(|pid| i32::try_from(pid).ok()) {
            // It may have exited. It has not been reaped, so the ID is still its own.
            let _ =
                nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), nix::sys::signal::SIGHUP);
        }
    }
}

async fn write_all(master: &AsyncFd<OwnedFd>, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        let write = |master: &OwnedFd| Ok(nix::unistd::write(master, bytes)?);
        bytes = &bytes[master.async_io(Interest::WRITABLE, write).await?..];
    }
    Ok(())
}

/// Returns when the terminal is closed.
async fn show(master: &AsyncFd<OwnedFd>, terminal: &mut Terminal, replies: &mpsc::Sender<Reply>) {
    let mut buffer = vec![0; 16 << 10];
    let mut undecoded = Vec::new();
    let mut parser = Parser::new();
    let mut read = async || {
        let read = |master: &OwnedFd| Ok(nix::unistd::read(master, &mut buffer)?);
        let count = master
            .async_io(Interest::READABLE, read)
            .await
            .ok()
            .filter(|count| *count > 0)?;
        undecoded.extend(&buffer[..count]);
        Some(decode(&mut undecoded))
    };
    while let Some(text) = read().await {
        let began = Instant::now();
        feed(&mut parser, terminal, &text).await;
        while began.elapsed() < READING
            && let Ok(Some(text)) = timeout_at(began + READING, read()).await
        {
            feed(&mut parser, terminal, &text).await;
        }
        if replies
            .send(Reply::Screen(screen(terminal, false)))
            .await
            .is_err()
        {
            return;
        }
        sleep_until(began + PAUSE).await;
    }
}

/// Interprets the output of a container, which must not take much memory or hold up other tasks: a
/// few bytes can repeat a character thousands of times, or clear the screen.
async fn feed(parser: &mut Parser, terminal: &mut Terminal, text: &str) {
    for function in parser.feed(text) {
        terminal.execute(match function {
            Function::Rep(count) => Function::Rep(count.min(MAX_COLUMNS)),
            other => other,
        });
        tokio::task::consume_budget().await;
    }
}

/// Takes the text out of `bytes`, and leaves a character that is not complete yet.
fn decode(bytes: &mut Vec<u8>) -> String {
    let last = bytes
        .utf8_chunks()
        .last()
        .map_or(&[][..], |chunk| chunk.invalid());
    let is_cut = str::from_utf8(last).is_err_and(|error| error.error_len().is_none());
    let rest = bytes.split_off(bytes.len() - if is_cut { last.len() } else { 0 });
    String::from_utf8_lossy(&std::mem::replace(bytes, rest)).into_owned()
}

/// Entry point for `tests/fuzz`: whatever a container prints, the screen keeps its size.
#[cfg(any(test, feature = "fuzz"))]
pub fn fuzz_terminal(output: &[u8]) {
    use futures_util::FutureExt;
    let mut terminal = Terminal::new(40, 10).expect("a valid size");
    let text = decode(&mut output.to_vec());
    feed(&mut Parser::new(), &mut terminal, &text)
        .now_or_never()
        .expect("it only yields inside a runtime");
    assert_eq!(screen(&terminal, false).rows.len(), 10);
}

fn screen(terminal: &Terminal, ended: bool) -> Screen {
    let cursor = terminal.cursor();
    let rows = terminal
        .screen()
        .visible_rows()
        .enumerate()
        .map(|(row, cells)| {
            let mut spans: Vec<Span> = Vec::new();
            for (column, cell) in cells
                .cells()
                .iter()
                .enumerate()
                .filter(|(_, cell)| cell.width() > 0)
            {
                let is_cursor =
                    cursor.visible && !ended && (cursor.row, cursor.col) == (row, column);
                let style = style(cell.pen(), is_cursor);
                match spans.last_mut().filter(|span| span.style == style) {
                    Some(span) => span.text.push(cell.char()),
                    None => spans.push(Span {
                        text: cell.char().into(),
                        style,
                    }),
                }
            }
            spans
        });
    Screen {
        rows: rows.collect(),
        application_keys: terminal.cursor_key_app_mode(),
        ended,
    }
}

/// Returns the CSS classes for a pen. Only the 16 basic colours of the text are kept. Any
/// background is shown as inverse text.
fn style(pen: &Pen, is_cursor: bool) -> String {
    let mut classes = Vec::new();
    if let Some(Color::Indexed(colour @ ..16)) = pen.foreground() {
        classes.push(
            ["", "red", "green", "yellow", "blue", "magenta", "cyan", ""][usize::from(colour % 8)],
        );
    }
    classes.extend(pen.is_bold().then_some("bold"));
    classes.extend(pen.is_underline().then_some("underline"));
    classes.extend(
        ((pen.is_inverse() || pen.background().is_some()) != is_cursor).then_some("inverse"),
    );
    classes.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_character_may_arrive_in_two_reads() {
        let mut bytes = b"a\xffb\xe2\x82".to_vec();
        assert_eq!(decode(&mut bytes), "a\u{fffd}b");
        bytes.extend(b"\xac\xff");
        assert_eq!(
            (decode(&mut bytes), bytes),
            ("€\u{fffd}".to_owned(), Vec::new())
        );
    }

    #[tokio::test]
    async fn a_character_is_repeated_for_one_line_at_most() {
        let mut terminal = Terminal::new(100, 50).expect("a size");
        feed(&mut Parser::new(), &mut terminal, "x\x1b[999b").await;
        assert_eq!((terminal.cursor().row, terminal.cursor().col), (3, 1));
    }

    #[test]
    fn escape_sequences_become_styles() {
        let mut terminal = Terminal::new(6, 1).expect("a size");
        terminal.feed("junk\x1b]0;title\x07\r\x1b[K\x1b[1;31mno\x1b[m $");
        let spans = screen(&terminal, false).rows.remove(0);
        let spans: Vec<_> = spans
            .iter()
            .map(|span| (span.text.as_str(), span.style.as_str()))
            .collect();
        assert_eq!(
            spans,
            [("no", "red bold"), (" $", ""), (" ", "inverse"), (" ", "")]
        );
    }

    #[test]
    fn the_seed_for_fuzzing_fits_the_screen() {
        fuzz_terminal(include_bytes!(
            "../../../../tests/fuzz/seeds/terminal/prompt"
        ));
    }
}
