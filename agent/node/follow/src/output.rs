//! Runs programs, and keeps what they say.

use std::io::{self, BufRead, BufReader, Read};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::error::Error;

/// How much of the end of a deployment's output is kept.
const LOG_BYTES: usize = 32 << 10;
/// Longer lines of that output are broken.
const LINE_BYTES: u64 = console::text::MAX_CHARS as u64;
/// How much of an error is quoted in the list of problems.
const ERROR_CHARS: usize = 400;
/// The time after which a deployment is cancelled, so that one that hangs holds up no later commit.
const TIME_LIMIT: Duration = Duration::from_hours(1);
/// The time that a cancelled deployment gets to undo its work.
const CANCEL_TIME: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The result of a deployment.
#[derive(Clone, Debug, Default)]
pub struct Ended {
    /// Why it has failed, in one line.
    pub error: Option<String>,
    /// The end of its output.
    pub log: String,
}

impl Ended {
    /// Returns the result of a deployment that could not even be started.
    pub fn failed(message: &str) -> Ended {
        Ended {
            error: Some(one_line(message)),
            log: format!("{message}\n"),
        }
    }
}

/// Is called once a second with the time for which a deployment has printed nothing, and with the
/// end of its output. If it returns true, the deployment is interrupted.
pub type Watcher<'a> = &'a dyn Fn(Duration, &str) -> bool;

/// Runs a `minictl` that deploys. Returns `None` if a signal
/// has ended it, such as that of a shutdown.
pub fn run_logged(mut command: Command, gives_way: Watcher<'_>) -> io::Result<Option<Ended>> {
    let (output, writer) = io::pipe()?;
    command.stdout(writer.try_clone()?).stderr(writer);
    let mut child = command.spawn()?;
    // It holds the other end of the pipe.
    drop(command);

    let (sender, chunks) = mpsc::sync_channel(16);
    thread::spawn(move || {
        let mut output = BufReader::new(output);
        while let Some(line) = next_line(&mut output)
            && sender.send(line.into_bytes()).is_ok()
        {}
    });

    let mut log = Vec::new();
    let mut deadline = Instant::now() + TIME_LIMIT;
    let mut is_cancelled = false;
    let mut has_given_way = false;
    let mut last_output = Instant::now();
    let mut last_poll = Instant::now();
    loop {
        if Instant::now() >= deadline {
            stop(&child, is_cancelled)?;
            is_cancelled = true;
            deadline = Instant::now() + CANCEL_TIME;
        }
        match chunks.recv_timeout(POLL_INTERVAL) {
            Ok(chunk) => {
                log.extend(chunk);
                log.drain(..log.len().saturating_sub(LOG_BYTES));
                last_output = Instant::now();
            }
            Err(RecvTimeoutError::Timeout) if child.try_wait()?.is_none() => {}
            Err(_) => break,
        }

        if !is_cancelled && last_poll.elapsed() >= POLL_INTERVAL {
            last_poll = Instant::now();
            if gives_way(last_output.elapsed(), &String::from_utf8_lossy(&log)) {
                has_given_way = true;
                deadline = Instant::now();
            }
        }
    }

    let log = String::from_utf8_lossy(&log).into_owned();
    let error = match child.wait()?.code() {
        _ if has_given_way => return Ok(None),
        _ if is_cancelled => Some("it was cancelled after an hour".to_owned()),
        Some(0) => None,
        None | Some(128..) => return Ok(None),
        Some(code) => Some(first_error(&log).unwrap_or_else(|| format!("exit code {code}"))),
    };
    Ok(Some(Ended { error, log }))
}

/// Reads a line, or a part of a long one. A commit chooses what its build prints, and the
/// operator's terminal shows it later, so the line gets no control characters.
fn next_line(output: &mut impl BufRead) -> Option<String> {
    let mut bytes = Vec::new();
    let length = output.take(LINE_BYTES).read_until(b'\n', &mut bytes).ok()?;
    (length > 0).then(|| console::text::printable(&String::from_utf8_lossy(&bytes)) + "\n")
}

fn stop(child: &Child, is_cancelled: bool) -> io::Result<()> {
    let signal = if is_cancelled {
        Signal::KILL
    } else {
        Signal::TERM
    };
    Ok(kill_process(Pid::from_child(child), signal)?)
}

/// Returns the first error in the output of `minictl`, with the lines that continue it.
fn first_error(log: &str) -> Option<String> {
    let text = format!("\n{log}");
    let mut messages = text.split("\nminictl: ").skip(1);
    let message = messages.find(|message| !message.starts_with("warning: "))?;
    Some(one_line(message))
}

/// Shortens a message for the list of problems.
pub fn one_line(message: &str) -> String {
    let words: Vec<&str> = message.split_whitespace().collect();
    let line = words.join(" ").replace(char::is_control, " ");
    line.chars().take(ERROR_CHARS).collect()
}

/// Runs a `program` of a Debian `package` to its end, and returns its output.
pub(crate) fn finish(
    mut command: Command,
    program: &'static str,
    package: &'static str,
) -> Result<String, Error> {
    command.stdin(Stdio::null());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    sys::user_namespace::start_as_ordinary_user(&mut command);
    sys::debug_log::child_process(program, command.get_args().next());

    let output = match command.spawn().and_then(sys::program::finish) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(Error::NotInstalled(program, package));
        }
        output => output?,
    };
    output_of(program, output)
}

/// Returns what a program has printed, or its complaint if it has failed.
pub(crate) fn output_of(program: &'static str, output: Output) -> Result<String, Error> {
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }

    let complaint = dockerfile::without_password(&String::from_utf8_lossy(&output.stderr));
    // These have a remedy that the words of ssh and Git don't name.
    Err(if complaint.contains("HOST IDENTIFICATION HAS CHANGED") {
        Error::HostKeyChanged
    } else if complaint.contains("fatal: Authentication failed") {
        Error::WrongPassword
    } else {
        Error::Program(program, one_line(&complaint))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(script: &str) -> Option<Ended> {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("echo input; {script}")]);
        run_logged(command, &|_, _| false).unwrap()
    }

    #[test]
    fn a_failure_has_its_error_and_a_signal_is_no_result() {
        let messages = "minictl: warning: a\nminictl: b:\n  c\nminictl: d";
        let failed = run(&format!("echo '{messages}' >&2; exit 1")).unwrap();
        assert_eq!(failed.error.unwrap(), "b: c");
        assert_eq!(failed.log, format!("input\n{messages}\n"));

        assert_eq!(run("exit 3").unwrap().error.unwrap(), "exit code 3");
        assert!(run("kill -9 $$").is_none());
        assert!(run("exit 143").is_none());

        let coloured = run(r"printf '\033[31mred\033]0;title\007'").unwrap();
        assert_eq!(coloured.log, "input\nred␛]0;title␇\n");

        let long = run("seq 100000").unwrap();
        assert!(long.error.is_none() && long.log.ends_with("100000\n"));
        assert_eq!(long.log.len(), LOG_BYTES);
    }
}
