//! Background processes, and how they report readiness.
//!
//! The parent reads the standard output and error of such a process until the line `ready`. If they
//! end without it, the output is the error message. A process that must inherit nothing from its
//! parent is started by `minirun detach`.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, PipeReader, Read, Write};
use std::iter;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;

use crate::debug_log::Logged;

const READY: &[u8] = b"ready\n";

/// How long a process may take to be ready, on a machine that is slow or busy. One that fails says
/// so at once.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// A process that was started, and has not said yet whether it is ready.
#[derive(Debug)]
pub struct StartingProcess {
    child: Child,
    output: PipeReader,
    /// The file names in the command. Programs prefix errors with their name.
    names: Vec<OsString>,
}

impl StartingProcess {
    /// Starts a command, and logs its arguments. Its standard input is up to the caller.
    pub fn spawn(command: &mut Command) -> io::Result<StartingProcess> {
        let names = iter::once(command.get_program())
            .chain(command.get_args())
            .filter_map(|word| Path::new(word).file_name())
            .map(OsStr::to_owned)
            .collect();
        let (output, writer) = io::pipe()?;
        command.stdout(writer.try_clone()?).stderr(writer);
        let child = command.logged().spawn();
        // The command would keep the pipe open.
        command.stdout(Stdio::null()).stderr(Stdio::null());
        Ok(StartingProcess {
            child: child?,
            output,
            names,
        })
    }

    /// Waits until the process is ready, or returns its error message.
    pub fn ready(mut self) -> io::Result<()> {
        let deadline = Instant::now() + READY_TIMEOUT;
        let mut said: Vec<u8> = Vec::new();
        let outcome = loop {
            if said
                .split_inclusive(|byte| *byte == b'\n')
                .any(|line| line == READY)
            {
                break Ok(());
            }
            match self.read(&mut said, deadline) {
                Ok(0) => break Err(self.reason(&String::from_utf8_lossy(&said))),
                Ok(_) => {}
                Err(error) => {
                    let _ = self.child.kill();
                    break Err(error);
                }
            }
        };
        reap(self.child);
        outcome
    }

    fn read(&self, said: &mut Vec<u8>, deadline: Instant) -> io::Result<usize> {
        let left = deadline.saturating_duration_since(Instant::now());
        let left = Timespec::try_from(left).map_err(io::Error::other)?;
        let mut output = [PollFd::new(&self.output, PollFlags::IN)];
        if retry_on_intr(|| poll(&mut output, Some(&left)))? == 0 {
            let words = format!("not ready after {READY_TIMEOUT:?}");
            return Err(io::Error::new(io::ErrorKind::TimedOut, words));
        }
        let mut buffer = [0; 4096];
        let length = (&self.output).read(&mut buffer)?;
        said.extend_from_slice(&buffer[..length]);
        Ok(length)
    }

    fn reason(&self, said: &str) -> io::Error {
        let said = said.trim();
        io::Error::other(match said.split_once(": ") {
            _ if said.is_empty() => "it exited without a message",
            Some((name, reason)) if self.names.iter().any(|own| own == name) => reason,
            _ => said,
        })
    }
}

/// Reaps a process when it ends, in case this one lives longer.
fn reap(mut child: Child) {
    if let Ok(None) = child.try_wait() {
        let waiter = thread::Builder::new().stack_size(64 << 10);
        // Without a thread it remains a zombie until this process ends.
        let _ = waiter.spawn(move || child.wait());
    }
}

/// Leaves the parent's session, directory and standard input.
pub fn detach() -> io::Result<()> {
    // Fails if this process leads a session already.
    let _ = rustix::process::setsid();
    std::env::set_current_dir("/")?;
    Ok(rustix::stdio::dup2_stdin(nowhere()?)?)
}

/// Tells the parent that this process is ready. From then on, standard output and standard error go
/// to `output`.
pub fn ready(output: impl AsFd) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    // A line of its own, whatever was printed before. The parent may be gone.
    let _ = stdout.write_all(b"\n");
    let _ = stdout.write_all(READY);
    let _ = stdout.flush();
    rustix::stdio::dup2_stdout(&output)?;
    Ok(rustix::stdio::dup2_stderr(&output)?)
}

/// `/dev/null`, for reading and writing.
pub fn nowhere() -> io::Result<File> {
    File::options().read(true).write(true).open("/dev/null")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_says_whether_it_is_ready() {
        fn check(script: &str, expected: Result<(), &str>) {
            let mut command = Command::new("/bin/sh");
            command.args(["-c", script]).stdin(Stdio::null());
            let ready = StartingProcess::spawn(&mut command).and_then(StartingProcess::ready);
            let ready = ready.map_err(|error| error.to_string());
            assert_eq!(ready, expected.map_err(str::to_owned), "{script}");
        }
        check("printf 'some noise\\nready\\n'; exec sleep 0.1", Ok(()));
        check("echo ready; exit 1", Ok(()));
        check("echo sh: the port is taken >&2", Err("the port is taken"));
        check("echo almost: ready", Err("almost: ready"));
        check("exit 3", Err("it exited without a message"));
    }

    #[test]
    fn a_missing_program_is_not_started() {
        let missing = StartingProcess::spawn(&mut Command::new("/no/such/program"));
        assert_eq!(missing.unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
