//! The log drivers `journald` and `syslog`.
//!
//! The monitor writes files, as for any container, so no receiver can block it. A separate process,
//! the forwarder, follows these files and sends their lines. It ends when the container has exited
//! and everything is sent, which may be after the container was removed.
//!
//! The lock on the directory of all forwarded logs is held to start a forwarder, to decide that it
//! ends, and to remove a log. It is never held while a receiver is waited for.

mod connection;
mod forwarder;
mod message;

use std::process::{Command, Stdio};

use diagnosis::{Kind, Problem, Subject};
use sys::background::StartingProcess;
use sys::files::Durable;

use crate::base::Base;
use crate::container::Logs;
use crate::error::{Error, Result};
use crate::record::Record;
use crate::state::layout::Layout;
use crate::state::lock::Lock;
use crate::state::private::private_directory;
use crate::state::{json, lock};
use message::Job;

/// Ensures that a container has a forwarder, if its driver needs one. The caller holds the lock of
/// the monitor that it is about to start.
pub(crate) fn start(base: &Base, record: &Record) -> Result<()> {
    if !record.spec.container.log.driver.forwards() {
        return Ok(());
    }

    // A receiver may come later, but a missing certificate is a mistake.
    let syslog = record.spec.container.log.settings()?.syslog;
    connection::tls_client(&syslog)
        .map_err(Error::io("set up TLS for the log of", &record.name))?;

    let files = base.layout.forwarded_log(&record.id);
    for directory in [&base.layout.forwarded_logs(), &files.directory] {
        private_directory(directory).map_err(Error::io("make", directory))?;
    }

    let _lock = Lock::wait(&base.layout.forwarded_logs())?;
    // The forwarder opens the first file before the container can rotate it away.
    sys::lock::open(&files.log).map_err(Error::io("create", &files.log))?;
    json::write(&files.job, &Job::of(record)?, Durable::Yes)?;
    revive(base, &record.id)
}

/// Removes the log of a removed container, unless lines still have to be sent.
pub(crate) fn remove_if_sent(layout: &Layout, id: &str) -> Result<()> {
    let Some(_lock) = Lock::wait(&layout.forwarded_logs())? else {
        return Ok(());
    };
    let files = layout.forwarded_log(id);
    if !json::exists(&files.job)? && !json::exists(&layout.record(id))? {
        json::remove_tree(&files.directory)?;
    }
    Ok(())
}

/// Starts a forwarder if lines may be waiting and none runs. The caller holds the lock.
fn revive(base: &Base, id: &str) -> Result<()> {
    let files = base.layout.forwarded_log(id);
    if !json::exists(&files.job)? || lock::is_held(&files.position)? {
        return Ok(());
    }
    let words = [base.launcher(), base.internal_command("forward-log")].concat();
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .arg(id)
        .stdin(Stdio::null())
        .current_dir("/");
    StartingProcess::spawn(&mut command)
        .and_then(StartingProcess::ready)
        .map_err(Error::io("forward the log in", &files.directory))
}

impl Logs<'_> {
    /// Starts the forwarders again that were killed, or ended by a reboot.
    ///
    /// # Errors
    /// The first forwarder that can't be started. The others are still tried.
    pub fn revive_forwarders(&self) -> Result<()> {
        let all = self.base.layout.forwarded_logs();
        let attend = |id: &str| {
            remove_if_sent(&self.base.layout, id)?;
            let _lock = Lock::wait(&all)?;
            revive(self.base, id)
        };
        let results: Vec<_> = json::names(&all)?.iter().map(|id| attend(id)).collect();
        results.into_iter().collect()
    }

    /// Returns a problem for each log that its receiver does not take.
    pub fn problems(&self) -> Result<Vec<Problem>> {
        let mut problems = Vec::new();
        for id in json::names(&self.base.layout.forwarded_logs())? {
            if let Some(cause) = json::read_text(&self.base.layout.forwarded_log(&id).problem)? {
                problems.push(Problem::new(Subject::Host, Kind::Log, cause).affecting([id]));
            }
        }
        Ok(problems)
    }
}
