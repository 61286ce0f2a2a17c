//! Runs programs, captures their output, and kills them after a timeout.

use std::fmt;
use std::io::{Read, Write};
use std::os::fd::FromRawFd;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The output and exit code of a program that has ended.
#[derive(Debug, Clone)]
pub struct Output {
    /// The command line, for messages.
    pub command: String,
    /// The exit code; as in a shell, 128 plus the signal if a signal ended it.
    pub code: i32,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
    /// How long the program ran.
    pub took: Duration,
}

impl Output {
    /// Asserts that it succeeded.
    #[track_caller]
    pub fn ok(self) -> Output {
        assert!(self.code == 0, "should succeed: {self}");
        self
    }

    /// Asserts that it ended with `code`.
    #[track_caller]
    pub fn code(self, code: i32) -> Output {
        assert!(self.code == code, "should end with {code}: {self}");
        self
    }

    /// Asserts that it failed with `code` and a useful message: standard error contains all of
    /// `words`, in any case, and no panic.
    #[track_caller]
    pub fn refused(self, code: i32, words: &[&str]) -> Output {
        assert!(self.code == code, "should be refused with {code}: {self}");
        assert!(!self.stderr.trim().is_empty(), "should say why: {self}");
        assert!(
            !self.stderr.contains("panicked at"),
            "should not panic: {self}"
        );
        let said = self.stderr.to_lowercase();
        for word in words {
            assert!(
                said.contains(&word.to_lowercase()),
                "should say {word:?}: {self}"
            );
        }
        self
    }

    /// Returns the standard output, trimmed.
    pub fn text(&self) -> String {
        self.stdout.trim().to_owned()
    }

    /// The lines of standard output.
    pub fn lines(&self) -> Vec<String> {
        self.stdout.lines().map(str::to_owned).collect()
    }

    /// Standard output, parsed as JSON.
    #[track_caller]
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.stdout)
            .unwrap_or_else(|error| panic!("should be JSON ({error}): {self}"))
    }

    /// Asserts that the trimmed standard output is `expected`.
    #[track_caller]
    pub fn prints(self, expected: &str) -> Output {
        assert!(self.text() == expected, "should print {expected:?}: {self}");
        self
    }

    /// Asserts that standard output contains `expected`.
    #[track_caller]
    pub fn has(self, expected: &str) -> Output {
        assert!(
            self.stdout.contains(expected),
            "should print {expected:?} somewhere: {self}"
        );
        self
    }
}

impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "`{}` ended with {} after {:.1?}\n--- stdout\n{}\n--- stderr\n{}\n---",
            self.command,
            self.code,
            self.took,
            self.stdout.trim_end(),
            self.stderr.trim_end()
        )
    }
}

/// A program that runs in the background. It is killed when this is dropped.
#[derive(Debug)]
pub struct Running {
    child: Child,
    command: String,
    started: Instant,
    stdin: Option<ChildStdin>,
    stdout: Reader,
    stderr: Reader,
    ended: bool,
}

impl Running {
    /// Starts `command`, with pipes as its standard streams.
    #[track_caller]
    pub fn start(mut command: Command) -> Running {
        let typed = spell(&command);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command
            .spawn()
            .unwrap_or_else(|error| panic!("start `{typed}`: {error}"));
        let stdin = child.stdin.take();
        let stdout = Reader::of(child.stdout.take().expect("stdout is a pipe"));
        let stderr = Reader::of(child.stderr.take().expect("stderr is a pipe"));
        Running {
            child,
            command: typed,
            started: Instant::now(),
            stdin,
            stdout,
            stderr,
            ended: false,
        }
    }

    /// The process ID.
    pub fn pid(&self) -> i32 {
        i32::try_from(self.child.id()).expect("a process id is positive and small")
    }

    /// Standard output so far.
    pub fn stdout(&self) -> String {
        self.stdout.so_far()
    }

    /// Standard error so far.
    pub fn stderr(&self) -> String {
        self.stderr.so_far()
    }

    /// Writes to its standard input.
    #[track_caller]
    pub fn write(&mut self, text: &str) {
        let stdin = self.stdin.as_mut().expect("standard input is still open");
        stdin
            .write_all(text.as_bytes())
            .and_then(|()| stdin.flush())
            .expect("write to its standard input");
    }

    /// Closes its standard input.
    pub fn close_stdin(&mut self) {
        self.stdin = None;
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: i32) {
        // SAFETY: kill has no memory effects; the child is ours and not yet reaped, so the id is
        // its own.
        unsafe { libc::kill(self.pid(), signal) };
    }

    /// Kills it with SIGKILL. Processes that it started may keep its output open; they are not
    /// waited for.
    pub fn kill9(mut self) -> Output {
        self.signal(libc::SIGKILL);
        let status = self.child.wait().expect("reap the killed program");
        self.ended = true;
        self.describe(status)
    }

    /// Whether it has ended.
    pub fn has_ended(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(_)))
    }

    /// Waits until it ends and its output is closed.
    #[track_caller]
    pub fn wait(self) -> Output {
        self.wait_for(testkit::wait::timeout())
    }

    /// Waits until it ends and its output is closed, for at most `timeout`.
    #[track_caller]
    pub fn wait_for(mut self, timeout: Duration) -> Output {
        self.stdin = None;
        let Some(status) = self.reap(timeout) else {
            self.signal(libc::SIGKILL);
            let status = self.child.wait().expect("reap the killed program");
            self.ended = true;
            panic!(
                "still ran after {timeout:?} and was killed: {}",
                self.describe(status)
            );
        };
        self.ended = true;
        let closed = testkit::wait::until(|| {
            (self.stdout.is_closed() && self.stderr.is_closed()).then_some(())
        });
        let done = self.describe(status);
        assert!(
            closed.is_some(),
            "ended, but something it started holds its output open: {done}"
        );
        done
    }

    fn reap(&mut self, timeout: Duration) -> Option<ExitStatus> {
        // Already reaped where `has_ended` has seen it.
        if let Some(status) = self.child.try_wait().expect("ask for the program") {
            return Some(status);
        }
        // SAFETY: pidfd_open takes two integers; the child is ours and not yet reaped.
        let pidfd = unsafe { libc::syscall(libc::SYS_pidfd_open, self.pid(), 0) };
        let pidfd = i32::try_from(pidfd).expect("a descriptor fits");
        assert!(
            pidfd >= 0,
            "pidfd_open: {}",
            std::io::Error::last_os_error()
        );
        // SAFETY: the descriptor was just made and nothing else owns it.
        let pidfd = unsafe { OwnedFd::from_raw_fd(pidfd) };
        let end = Instant::now() + timeout;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            let mut poll = libc::pollfd {
                fd: pidfd.as_raw_fd(),
                events: libc::POLLIN,
                revents: 0,
            };
            let millis = i32::try_from(left.as_millis()).unwrap_or(i32::MAX);
            // SAFETY: one initialised pollfd that outlives the call.
            let ready = unsafe { libc::poll(&raw mut poll, 1, millis) };
            if ready > 0 {
                return Some(self.child.wait().expect("reap the program"));
            }
            if ready == 0 {
                return None;
            }
        }
    }

    fn describe(&self, status: ExitStatus) -> Output {
        let code = status
            .code()
            .unwrap_or_else(|| 128 + status.signal().unwrap_or(0));
        Output {
            command: self.command.clone(),
            code,
            stdout: self.stdout(),
            stderr: self.stderr(),
            took: self.started.elapsed(),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if !self.ended {
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
    }
}

/// Runs `command` and waits until it ends. Its standard input is empty.
#[track_caller]
pub fn run(command: Command) -> Output {
    Running::start(command).wait()
}

fn spell(command: &Command) -> String {
    let program = std::path::Path::new(command.get_program());
    let mut typed = program
        .file_name()
        .unwrap_or(program.as_os_str())
        .to_string_lossy()
        .into_owned();
    for argument in command.get_args() {
        typed.push(' ');
        typed.push_str(&argument.to_string_lossy());
    }
    typed
}

#[derive(Debug)]
struct Reader {
    seen: Arc<Mutex<Vec<u8>>>,
    thread: JoinHandle<()>,
}

impl Reader {
    fn of(mut source: impl Read + Send + 'static) -> Reader {
        let seen = Arc::new(Mutex::new(Vec::new()));
        let sink = Arc::clone(&seen);
        let thread = thread::spawn(move || {
            let mut chunk = [0; 8192];
            while let Ok(count) = source.read(&mut chunk) {
                if count == 0 {
                    break;
                }
                sink.lock()
                    .expect("the reader's buffer")
                    .extend_from_slice(&chunk[..count]);
            }
        });
        Reader { seen, thread }
    }

    fn so_far(&self) -> String {
        String::from_utf8_lossy(&self.seen.lock().expect("the reader's buffer")).into_owned()
    }

    fn is_closed(&self) -> bool {
        self.thread.is_finished()
    }
}
