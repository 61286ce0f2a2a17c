//! Prints the logs of a project's containers, and follows them across restarts and replacements.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::Scope;

use engine::{Container, Engine, LogEntry, LogOptions, LogStream};
use jiff::{SignedDuration, Timestamp};
use nix::poll::{PollFd, PollFlags, poll};
use project::labels;

use super::printer::Printer;
use crate::arguments::compose::project::{Settings, Style};
use crate::failure::Failure;

/// How often to look for containers that other commands have started, in milliseconds.
const LOOK_MS: u16 = 250;

const STREAMS: [LogStream; 2] = [LogStream::Stdout, LogStream::Stderr];

/// Standard output, shared by the threads that read logs.
pub(super) struct Output<'a> {
    engine: &'a Engine,
    printer: Mutex<Printer>,
    /// By container ID: the time of the first entry that has not been printed.
    positions: Mutex<BTreeMap<String, Timestamp>>,
    /// The exits that have been printed. A run can be followed twice, because the time of its start
    /// is corrected when it ends.
    exits: Mutex<BTreeSet<(String, Option<Timestamp>)>>,
    separate_stderr: bool,
    is_closed: AtomicBool,
    /// Writing to the first wakes [`Output::pause`]. Shutting down the second ends all followers.
    sockets: (UnixStream, UnixStream),
}

impl<'a> Output<'a> {
    pub(super) fn new(engine: &'a Engine, mut style: Style, timestamps: bool) -> io::Result<Self> {
        style.no_color |= !Settings::current().has_colours();
        let sockets = UnixStream::pair()?;
        sockets.0.set_nonblocking(true)?;
        sockets.1.set_nonblocking(true)?;
        Ok(Output {
            engine,
            printer: Mutex::new(Printer::new(style, timestamps)),
            positions: Mutex::default(),
            exits: Mutex::default(),
            separate_stderr: style.separate_stderr,
            is_closed: AtomicBool::new(false),
            sockets,
        })
    }

    /// Gives a name its colour, and makes room for it.
    pub(super) fn add(&self, name: &str) {
        locked(&self.printer).add(name);
    }

    /// Prints what the containers have logged so far, in the order of time.
    pub(super) fn print_history(
        &self,
        containers: &[Container],
        options: &LogOptions,
    ) -> Result<(), Failure> {
        let names: Vec<String> = containers.iter().map(name_of).collect();
        for name in &names {
            self.add(name);
        }
        let mut entries = Vec::new();
        for (index, container) in containers.iter().enumerate() {
            let mut position = (options.tail == Some(0)).then(Timestamp::now);
            self.engine
                .logs()
                .read(container.id(), options, &mut |entry| {
                    position = Some(after(entry.time));
                    entries.push((entry.time, index, entry.stream, entry.bytes.to_vec()));
                    true
                })?;
            let id = container.id().to_owned();
            locked(&self.positions).extend(position.map(|time| (id, time)));
        }
        entries.sort_by_key(|(time, ..)| *time);
        let mut printer = locked(&self.printer);
        let mut out = io::BufWriter::new(io::stdout().lock());
        for (time, index, stream, bytes) in entries {
            let entry = LogEntry {
                time,
                stream,
                bytes: &bytes,
            };
            let line = printer.take(containers[index].id(), &names[index], entry);
            out.write_all(&line.unwrap_or_default())?;
        }
        for container in containers {
            for stream in STREAMS {
                out.write_all(&printer.rest(container.id(), stream))?;
            }
        }
        Ok(out.flush()?)
    }

    /// Prints the log of a container until it exits.
    fn follow(&self, container: &Container, since: Option<Timestamp>) {
        let id = container.id();
        let name = name_of(container);
        self.add(&name);
        let mut position = locked(&self.positions).get(id).copied().or(since);
        let options = LogOptions {
            follow: true,
            since: position,
            ..LogOptions::default()
        };
        // A container that is removed meanwhile has no more to say.
        let _ = self
            .engine
            .logs()
            .read_until(id, &options, self.sockets.0.as_fd(), &mut |entry| {
                position = Some(after(entry.time));
                let line = locked(&self.printer).take(id, &name, entry);
                line.is_none_or(|line| self.write(entry.stream, &line))
            });
        locked(&self.positions).extend(position.map(|time| (id.to_owned(), time)));
        for stream in STREAMS {
            let rest = locked(&self.printer).rest(id, stream);
            self.write(stream, &rest);
        }
        if let Ok(now) = self.engine.containers().get(id)
            && let (false, Some(code)) = (now.is_alive(), now.state.exit_code)
            && locked(&self.exits).insert((id.to_owned(), now.state.finished_at))
        {
            let line = format!("{name} exited with code {code}");
            let line = locked(&self.printer).coloured(&name, &line) + "\n";
            self.write(LogStream::Stdout, line.as_bytes());
        }
    }

    fn write(&self, stream: LogStream, bytes: &[u8]) -> bool {
        let written = if stream == LogStream::Stderr && self.separate_stderr {
            io::stderr().lock().write_all(bytes)
        } else {
            io::stdout().lock().write_all(bytes)
        };
        if written.is_err() {
            self.is_closed.store(true, Ordering::Relaxed);
        }
        !self.is_closed()
    }

    /// Whether nobody reads standard output any more.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    /// Ends the current or next [`Output::pause`].
    pub(super) fn wake(&self) {
        // If the socket is full, the pause ends anyway.
        let _ = (&self.sockets.0).write(&[0]);
    }

    /// Waits until it is woken, `also` is readable, or it is time to look again.
    pub(super) fn pause(&self, also: Option<BorrowedFd<'_>>) {
        let descriptors = [Some(self.sockets.1.as_fd()), also].into_iter().flatten();
        let mut descriptors: Vec<_> = descriptors
            .map(|one| PollFd::new(one, PollFlags::POLLIN))
            .collect();
        // After an error or a signal, the caller just looks earlier.
        let _ = poll(&mut descriptors, LOOK_MS);
        let _ = (&self.sockets.1).read(&mut [0; 1024]);
    }
}

/// The threads that follow logs, one for each running container. They end when this is dropped.
pub(super) struct Followers<'scope, 'env> {
    scope: &'scope Scope<'scope, 'env>,
    output: &'env Output<'env>,
    /// Entries before this time are not printed.
    since: Option<Timestamp>,
    /// By container ID: the start of the last run that was followed.
    followed: BTreeMap<String, Option<Timestamp>>,
    /// By container ID: whether its thread has ended.
    threads: BTreeMap<String, Arc<AtomicBool>>,
}

impl<'scope, 'env> Followers<'scope, 'env> {
    pub(super) fn new(
        scope: &'scope Scope<'scope, 'env>,
        output: &'env Output<'env>,
        since: Option<Timestamp>,
    ) -> Self {
        Followers {
            scope,
            output,
            since,
            followed: BTreeMap::new(),
            threads: BTreeMap::new(),
        }
    }

    /// Leaves out the runs of these containers that have ended already.
    pub(super) fn skip_ended(&mut self, containers: &[Container]) {
        for ended in containers.iter().filter(|one| !one.is_alive()) {
            self.followed
                .insert(ended.id().to_owned(), ended.state.started_at);
        }
    }

    /// Begins to follow those containers that have been started since the last call.
    pub(super) fn update(&mut self, containers: &[Container]) {
        self.threads
            .retain(|_, has_ended| !has_ended.load(Ordering::Acquire));
        for container in containers {
            let id = container.id().to_owned();
            let started = container.state.started_at;
            let is_new = started.is_some() && self.followed.get(&id) != Some(&started);
            if is_new && !self.threads.contains_key(&id) {
                self.followed.insert(id.clone(), started);
                self.threads.insert(id, self.spawn(container.clone()));
            }
        }
    }

    fn spawn(&self, container: Container) -> Arc<AtomicBool> {
        let output = self.output;
        let since = self.since;
        let has_ended = Arc::new(AtomicBool::new(false));
        let ended = has_ended.clone();
        self.scope.spawn(move || {
            output.follow(&container, since);
            ended.store(true, Ordering::Release);
            output.wake();
        });
        has_ended
    }

    /// Whether the log of this container is being followed.
    pub(super) fn follows(&self, container: &Container) -> bool {
        self.threads.contains_key(container.id())
    }

    /// Whether no log is being followed.
    pub(super) fn is_idle(&self) -> bool {
        self.threads.is_empty()
    }
}

impl Drop for Followers<'_, '_> {
    fn drop(&mut self) {
        let _ = self.output.sockets.1.shutdown(std::net::Shutdown::Write);
    }
}

/// The name before a container's lines: `web-1`.
fn name_of(container: &Container) -> String {
    let name = labels::final_name(container);
    let rest = name.strip_prefix(labels::get(container, labels::PROJECT));
    rest.and_then(|rest| rest.strip_prefix(['-', '_']))
        .unwrap_or(name)
        .to_owned()
}

fn after(time: Timestamp) -> Timestamp {
    time.checked_add(SignedDuration::from_nanos(1))
        .unwrap_or(time)
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
