//! The relay: the end of a forwarded command where it runs.

use std::fs::File;
use std::io::{self, Write};
use std::net::Shutdown;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::sync::mpsc::{self, Receiver};
use std::thread;

use nix::sys::signal::Signal;
use nix::sys::termios::{LocalFlags, SetArg, tcgetattr, tcsetattr};
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};

use super::frame::{Control, ERRORS, Frame, INPUT, OUTPUT, REQUESTS, Sender, is_greeted};
use crate::Error;

/// Ctrl-D, which ends the input of a terminal.
const END_OF_INPUT: &[u8] = b"\x04";

/// Runs the command of the client on standard input and output.
pub fn relay() -> Result<(), Error> {
    let sender = Sender::new(io::stdout());
    let first = is_greeted(&mut io::stdin())?
        .then(|| Frame::read(&mut io::stdin()))
        .transpose()?;
    let Some(Frame::Control(Control::Start(start))) = first else {
        return Err(Error::refused("the client has another version of minictl"));
    };
    let terminal = start
        .terminals
        .contains(&true)
        .then(open_terminal)
        .transpose()?;
    let connect = |stream: u8| -> io::Result<(File, OwnedFd)> {
        if let Some((ours, theirs)) = &terminal
            && start.terminals[usize::from(stream)]
        {
            return Ok((ours.try_clone()?.into(), theirs.try_clone()?));
        }
        let (reader, writer) = io::pipe()?;
        let reader = OwnedFd::from(reader);
        let writer = OwnedFd::from(writer);
        Ok(if stream == INPUT {
            (writer.into(), reader)
        } else {
            (reader.into(), writer)
        })
    };
    let input = connect(INPUT)?;
    let output = connect(OUTPUT)?;
    let errors = connect(ERRORS)?;
    let (requests, theirs) = UnixStream::pair()?;
    let mut child = {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["internal", "forwarded", &theirs.as_raw_fd().to_string()]);
        sys::process::inherit(&mut command, vec![theirs.into()]);
        command
            .current_dir("/")
            .envs(start.display)
            .stdin(input.1)
            .stdout(output.1)
            .stderr(errors.1)
            .spawn()?
    };

    let copy = |stream: u8, from: File| {
        let sender = sender.clone();
        // A terminal ends with an error.
        thread::spawn(move || drop(sender.stream(stream, from, || {})))
    };
    copy(REQUESTS, OwnedFd::from(requests.try_clone()?).into());
    let [is_typed, has_screen, shares_screen] = start.terminals;
    let outputs = [
        Some(copy(OUTPUT, output.0)),
        (!(has_screen && shares_screen)).then(|| copy(ERRORS, errors.0)),
    ];
    let (queue, queued) = mpsc::channel();
    let of_input = sender.clone();
    thread::spawn(move || write_input(input.0, is_typed, &queued, &of_input));
    let running = Running {
        process: sys::process::pidfd(child.id().cast_signed())?,
        terminal: terminal.map(|(ours, _)| ours),
        input: queue,
        requests,
    };
    thread::spawn(move || running.obey(start.hangup.as_deref()));

    let status = child.wait()?;
    for output in outputs.into_iter().flatten() {
        output
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    }
    if let Some(signal @ (Signal::SIGBUS | Signal::SIGILL | Signal::SIGKILL | Signal::SIGSEGV)) =
        status.signal().and_then(|number| number.try_into().ok())
    {
        // A shell would report this for a local command.
        console::print_error(&format!("the command was killed by {signal} on the server"));
    }
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    sender.control(&Control::Exit(code.unwrap_or(1)));
    Ok(())
}

/// Both ends of a pseudo-terminal. Echo and Ctrl-C are left to the terminal of the client.
fn open_terminal() -> io::Result<(OwnedFd, OwnedFd)> {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let ours = openpt(flags)?;
    unlockpt(&ours)?;
    let theirs = ioctl_tiocgptpeer(&ours, flags)?;
    let mut settings = tcgetattr(&theirs)?;
    settings.local_flags -= LocalFlags::ECHO | LocalFlags::ISIG;
    tcsetattr(&theirs, SetArg::TCSANOW, &settings)?;
    Ok((ours, theirs))
}

/// An error means that the command reads no more.
fn write_input(
    mut input: File,
    is_terminal: bool,
    queued: &Receiver<Vec<u8>>,
    sender: &Sender,
) -> io::Result<()> {
    for bytes in queued.iter().take_while(|bytes| !bytes.is_empty()) {
        input.write_all(&bytes)?;
        sender.control(&Control::InputTaken);
    }
    if is_terminal {
        input.write_all(END_OF_INPUT)
    } else {
        Ok(())
    }
}

/// The command, for the frames of the client.
struct Running {
    process: OwnedFd,
    terminal: Option<OwnedFd>,
    input: mpsc::Sender<Vec<u8>>,
    requests: UnixStream,
}

impl Running {
    /// Acts on frames until the client is gone. Each action fails only if the command has ended.
    fn obey(mut self, hangup: Option<&str>) {
        let mut is_input_open = false;
        while let Ok(frame) = Frame::read(&mut io::stdin()) {
            match frame {
                Frame::Data(INPUT, bytes) => {
                    is_input_open = !bytes.is_empty();
                    let _ = self.input.send(bytes);
                }
                Frame::Data(REQUESTS, bytes) if !bytes.is_empty() => {
                    let _ = self.requests.write_all(&bytes);
                }
                Frame::Data(REQUESTS, _) => {
                    let _ = self.requests.shutdown(Shutdown::Write);
                }
                Frame::Control(Control::Signal(name)) => self.signal(&name),
                Frame::Control(Control::Resize(ws_row, ws_col))
                    if let Some(terminal) = &self.terminal =>
                {
                    let _ = tcsetwinsize(
                        terminal,
                        Winsize {
                            ws_row,
                            ws_col,
                            ws_xpixel: 0,
                            ws_ypixel: 0,
                        },
                    );
                    self.signal("SIGWINCH");
                }
                _ => break,
            }
        }
        // The command must not take half of its input for all of it.
        if let Some(name) = is_input_open.then_some("SIGKILL").or(hangup) {
            self.signal(name);
        }
        let _ = self.requests.shutdown(Shutdown::Write);
    }

    fn signal(&self, name: &str) {
        if let Ok(signal) = name.parse::<Signal>()
            && let Some(signal) = rustix::process::Signal::from_named_raw(signal as i32)
        {
            let _ = rustix::process::pidfd_send_signal(&self.process, signal);
        }
    }
}
