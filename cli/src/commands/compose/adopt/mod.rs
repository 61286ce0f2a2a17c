//! `minictl compose adopt`: makes a stack of a project that runs on a manager.
//!
//! `plan` decides from the containers and the stack what becomes of each mount. `forward` carries
//! that out, and `back` undoes it. Both work from a [journal](engine::journal), as `minictl adopt`
//! does, so the same command continues after an interruption.
//!
//! Invariants:
//! - A project with data has stopped before its stack is deployed, and doesn't start again by
//!   itself, not even after a reboot. It starts only after the stack is gone.
//! - Named volumes stay where they are, and both sides use the same files.
//! - All other data is copied. An original is removed or overwritten only if nothing has written to
//!   it since, so neither way loses a write.

mod back;
mod forward;
mod images;
mod plan;
mod survey;

use client::Client;
use console::print_stderr;
use engine::journal::{self, Journal, Phase};
use engine::{Config, Engine};
use project::Runner;
use sys::error::at;
use sys::lock::{self, Lock};

use super::source::{ProjectSource, report};
use crate::arguments::compose::deployments::AdoptArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use plan::Plan;

/// A project, and the cluster of its host.
struct Move<'a> {
    name: String,
    args: &'a AdoptArgs,
    source: &'a ProjectSource,
    invocation: &'a Invocation,
    engine: Engine,
    client: Client,
}

pub(super) fn adopt(args: &AdoptArgs, source: &ProjectSource, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let name = source.name()?;
    let Some(client) = invocation.manager()? else {
        return Err(Failure::new(format!(
            "project {name} can only become a stack on a manager; run `minictl cluster init` on this host, or promote its node"
        )));
    };
    let _lock = lock(engine.config(), &name)?;
    let journal = unfinished(engine.config(), &name)?;
    let this = Move {
        name,
        args,
        source,
        invocation,
        engine,
        client,
    };
    let name = &this.name;
    match journal {
        None if args.undo => Err(Failure::new(format!(
            "no move of {name} was interrupted, so there is nothing to undo"
        ))),
        None => this.begin(),
        Some(_) if !args.apply && !args.undo => Err(interrupted(name)),
        Some(journal) if journal.is_finished() && args.undo => Err(Failure::new(format!(
            "{name} is a stack already, and parts of its project are removed; remove the rest with `minictl compose adopt --apply`"
        ))),
        Some(journal) if args.undo => this.go_back(journal).map(|()| 0),
        Some(journal) if journal.is_finished() => this.finish(journal).map(|()| 0),
        Some(journal)
            if journal.phase == Phase::Starting && !journal.is_undoing && this.has_stack()? =>
        {
            this.resume(journal)
        }
        Some(journal) => {
            print_stderr("Undoing the interrupted move first\n");
            this.go_back(journal)?;
            this.begin()
        }
    }
}

/// Refuses to change an application that is neither a project nor a stack yet.
pub(super) fn refuse_unfinished(
    source: &ProjectSource,
    invocation: &Invocation,
) -> Result<(), Failure> {
    if !invocation.is_local() || !invocation.is_member() {
        return Ok(());
    }
    let config = invocation.config()?;
    // Other users of a manager can't read the journals, and have no projects there either.
    if !journal::of_projects(&config.data_root).exists() {
        return Ok(());
    }
    let name = source.name()?;
    unfinished(&config, &name)?.map_or(Ok(()), |_| Err(interrupted(&name)))
}

fn interrupted(name: &str) -> Failure {
    Failure::new(format!(
        "{name} is becoming a stack; if that was interrupted, complete it with `minictl compose adopt --apply`, or go back with `minictl compose adopt --undo`"
    ))
}

fn unfinished(config: &Config, name: &str) -> Result<Option<Journal<Plan>>, Failure> {
    let mut all = Journal::all(&journal::of_projects(&config.data_root))?.into_iter();
    Ok(all.find(|journal| journal.names.contains(name)))
}

fn lock(config: &Config, name: &str) -> Result<Lock, Failure> {
    let path = config.run_root.join(format!("projects/{name}.adopt"));
    let attempt = || {
        engine::private_directory(&path.with_file_name(""))?;
        Lock::attempt(lock::open(&path)?)
    };
    attempt().map_err(at(&path))?.ok_or_else(|| {
        Failure::new(format!(
            "another command is making a stack of {name}; wait until it has ended"
        ))
    })
}

impl Move<'_> {
    /// Prints the plan, and with `--apply` carries it out.
    fn begin(&self) -> Outcome {
        let prepared = self.prepare()?;
        if self.args.apply {
            return self.carry_out(&prepared);
        }
        print("\nNothing was changed. To carry this out, add --apply.\n")?;
        Ok(0)
    }

    fn runner(&self) -> Runner<'_> {
        Runner::new(&self.engine, &self.name, &report)
    }

    fn has_stack(&self) -> Result<bool, Failure> {
        Ok(super::application::get(&self.client, &self.name)?.is_some())
    }
}
