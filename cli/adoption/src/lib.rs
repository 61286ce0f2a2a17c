#![forbid(unsafe_code)]
//! Makes a stack of a project that runs on a manager.
//!
//! `plan` decides from the containers and the stack what becomes of each mount. `forward` carries
//! that out, and `back` undoes it. Both work from a [journal], as `minictl adopt`
//! does, so the same command continues after an interruption.
//!
//! Invariants:
//! - The project has stopped before its stack is deployed, and doesn't start again by
//!   itself, not even after a reboot. It starts only after the stack is gone.
//! - Named volumes stay where they are, and both sides use the same files.
//! - All other data is copied. An original is removed or overwritten only if nothing has written to
//!   it since, so neither way loses a write.

mod back;
mod error;
mod forward;
mod frontend;
mod images;
mod plan;
mod survey;

use std::time::Duration;

use client::Client;
use console::print_stderr;
use engine::journal::{self, Journal, Phase};
use engine::{Config, Engine};
use project::{Event, Runner};
use sys::error::at;
use sys::lock::{self, Lock};

pub use error::Error;
pub use frontend::{Frontend, Listings, LoadedStack, Transfer};
use plan::Plan;
pub use plan::{Obstacle, Origin};

/// The move of a project to the cluster of its host.
pub struct Move<'a> {
    /// The name of the project, and of the stack.
    pub name: String,
    /// The engine that runs the project.
    pub engine: &'a Engine,
    /// A client of the manager on the same host.
    pub client: &'a Client,
    /// The program that has asked for the move.
    pub frontend: &'a dyn Frontend,
    /// Shows the progress of containers and volumes.
    pub report: fn(Event<'_>),
    /// How long the project may take to become ready after an undo.
    pub start_timeout: Duration,
}

/// The operator's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Only show the plan.
    Plan,
    /// Move the project, or continue an interrupted move.
    Apply,
    /// Undo an interrupted move.
    Undo,
}

/// The result of an [`Action`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveOutcome {
    /// The plan was shown, and nothing was changed.
    Planned,
    /// The stack has become ready, and the project is removed.
    Deployed,
    /// The stack was ready already, and the rest of the project is removed.
    CleanedUp,
    /// The project is back, as requested.
    Undone,
    /// The move has failed, the cause was shown, and the project is back.
    RolledBack,
}

impl Move<'_> {
    /// Carries out an action, from wherever an earlier one was interrupted.
    pub fn run(&self, action: Action) -> Result<MoveOutcome, Error> {
        let name = &self.name;
        let _lock = lock(self.engine.config(), name)?;
        let Some(journal) = unfinished(self.engine.config(), name)? else {
            return match action {
                Action::Plan => self.prepare().map(|_| MoveOutcome::Planned),
                Action::Apply => self.carry_out(&self.prepare()?),
                Action::Undo => Err(Error::NothingToUndo(name.clone())),
            };
        };

        let is_starting = journal.phase == Phase::Starting && !journal.is_undoing;
        match action {
            Action::Plan => Err(Error::Unfinished(name.clone())),
            Action::Undo if journal.is_finished() => Err(Error::TooLateToUndo(name.clone())),
            Action::Undo => self.go_back(journal).map(|()| MoveOutcome::Undone),
            Action::Apply if journal.is_finished() => {
                self.finish(journal).map(|()| MoveOutcome::CleanedUp)
            }
            Action::Apply if is_starting && self.has_stack()? => self.resume(journal),
            Action::Apply => {
                print_stderr("Undoing the interrupted move first\n");
                self.go_back(journal)?;
                self.carry_out(&self.prepare()?)
            }
        }
    }

    fn runner(&self) -> Runner<'_> {
        Runner::new(self.engine, &self.name, &self.report)
    }

    fn show_progress(&self, kind: &str, name: &str, text: &str) {
        (self.report)(Event::Progress { kind, name, text });
    }

    fn has_stack(&self) -> Result<bool, Error> {
        Ok(self.client.find_stack(&self.name)?.is_some())
    }
}

/// Refuses to change an application that is neither a project nor a stack yet.
///
/// # Errors
/// [`Error::Unfinished`] if its move has begun, and has not ended.
pub fn refuse_unfinished(config: &Config, name: &str) -> Result<(), Error> {
    match unfinished(config, name)? {
        Some(_) => Err(Error::Unfinished(name.to_owned())),
        None => Ok(()),
    }
}

fn unfinished(config: &Config, name: &str) -> Result<Option<Journal<Plan>>, Error> {
    let mut all = Journal::all(&journal::of_projects(&config.data_root))?.into_iter();
    Ok(all.find(|journal| journal.names.contains(name)))
}

fn lock(config: &Config, name: &str) -> Result<Lock, Error> {
    let path = config.run_root.join(format!("projects/{name}.adopt"));
    let attempt = || {
        engine::private_directory(&path.with_file_name(""))?;
        Lock::attempt(lock::open(&path)?)
    };
    attempt()
        .map_err(at(&path))?
        .ok_or_else(|| Error::Locked(name.to_owned()))
}
