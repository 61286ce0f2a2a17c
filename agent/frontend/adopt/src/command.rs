//! Prints plans, and carries out or undoes one group after another.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use rustix::fs::Mode;
use sys::error::chain;
use sys::lock::Lock;

use crate::error::{Error, Result, fail};
use crate::host::Host;
use crate::mover::{Context, Mover, Options};
use crate::plan::{Plan, check_room, list};
use crate::say;
use crate::swarm::{self, Swarm};
use engine::journal::{self, Journal, Phase};

/// Runs the program `mini-adopt`. Its only argument is the options of `minictl adopt`, as JSON.
pub fn main() -> ExitCode {
    // `minictl` passes its `--debug` on as a variable.
    console::debug_log::start(false);

    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("minictl: {}", chain(&error));
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<()> {
    if sys::user_namespace::ordinary_user().is_some() {
        fail!("adopt reads Docker's volumes; run it as root");
    }
    // The caller's umask would shut containers out of their files, or let others in.
    rustix::process::umask(Mode::WGRP | Mode::WOTH);
    let context = Context::open(serde_json::from_str(
        &std::env::args().nth(1).unwrap_or_default(),
    )?)?;
    let options = &context.options;
    let directory = context.directory();
    if options.node {
        return swarm::serve(&context);
    }
    let _lock = (options.apply || options.undo)
        .then(|| lock(&directory))
        .transpose()?;
    // A lost terminal must not leave a group down.
    let hangups = sys::signals::Signals::catch([rustix::process::Signal::HUP.as_raw()]);
    let _hangups = hangups.map_err(Error::io("catch", "SIGHUP"))?;
    let of_swarm = directory.join("swarm");
    let of_host = directory.join("host");
    if options.swarm {
        if options.undo && !has_journals(&of_swarm)? && has_journals(&of_host)? {
            fail!("only containers of this host were moved; leave out --swarm");
        }
        drive(&Swarm::open(&context)?, options, &of_swarm)
    } else {
        if options.undo && !has_journals(&of_host)? && has_journals(&of_swarm)? {
            fail!("only stacks of a Swarm were moved; add --swarm");
        }
        drive(&Host::open(&context)?, options, &of_host)
    }
}

fn has_journals(directory: &Path) -> Result<bool> {
    Ok(!journal::paths(directory)?.is_empty())
}

fn lock(directory: &Path) -> Result<Lock> {
    let attempt = sys::files::create_private_directory(directory)
        .and_then(|()| Lock::attempt(sys::lock::open(&directory.join("lock"))?));
    match attempt.map_err(Error::io("lock", directory.display()))? {
        Some(lock) => Ok(lock),
        None => fail!("another `minictl adopt` is running; wait until it has ended"),
    }
}

fn drive<M: Mover>(mover: &M, options: &Options, directory: &Path) -> Result<()> {
    let is_selected =
        |names: &BTreeSet<String>| options.names.is_empty() || !options.names.is_disjoint(names);
    let mut journals = Journal::<M::Group>::all(directory)?;
    // An interrupted group may be down, so it comes before anything else that could fail.
    if let Some(journal) = journals
        .first_mut()
        .filter(|journal| !journal.is_finished() && (options.apply || options.undo))
    {
        let names = list(&journal.names);
        if options.apply && journal.is_undoing {
            fail!("going back with {names} was interrupted; finish that with --undo");
        } else if !is_selected(&journal.names) {
            fail!("the move of {names} was interrupted; first finish it with --apply or --undo");
        } else if options.apply {
            apply(mover, journal)?;
        }
    }
    let mut plans = if options.undo {
        Vec::new()
    } else {
        mover.plan(&journals)?
    };
    let known: BTreeSet<_> = journals
        .iter()
        .flat_map(|journal| &journal.names)
        .chain(plans.iter().flat_map(|plan| &plan.names))
        .collect();
    if known.is_empty() {
        fail!(
            "there is nothing to {}",
            if options.undo { "undo" } else { "move" }
        );
    } else if let Some(name) = options.names.iter().find(|name| !known.contains(name)) {
        let those = if options.undo {
            "were moved"
        } else {
            "Docker has"
        };
        let kinds = if options.swarm {
            "stacks"
        } else {
            "projects and containers"
        };
        fail!(
            "{name} is not one of the {kinds} that {those}: {}",
            list(known)
        );
    }
    for journal in journals
        .iter_mut()
        .filter(|journal| is_selected(&journal.names))
    {
        let names = list(&journal.names);
        if options.undo {
            match undo(mover, journal) {
                Err(error) if journal.is_undoing => fail!(
                    "{}\n{names} may be down on both sides; correct this, and use --undo again",
                    chain(&error)
                ),
                other => other?,
            }
            report_return(mover, journal)?;
        } else if journal.is_finished() {
            mover.check_stopped(journal)?;
            say(format!("{names}: already moved"));
        } else {
            say(format!(
                "{names}: unfinished; continue with --apply, or go back with --undo"
            ));
        }
    }
    plans.retain(|plan| is_selected(&plan.names));
    for plan in plans.extract_if(.., |plan| plan.is_idle && options.names.is_empty()) {
        say(format!(
            "{}: not running; it only moves if you name it",
            list(plan.names)
        ));
    }
    check_room(&mut plans, &mover.free_bytes()?);
    for plan in &plans {
        say(format!("{}\n{}", list(&plan.names), plan.report));
    }
    if options.apply {
        check_all(&plans, options)?;
        for plan in plans {
            apply(
                mover,
                &mut Journal::begin(directory, plan.names, plan.group)?,
            )?;
        }
    } else if !plans.is_empty() {
        let next = match check_all(&plans, options) {
            Ok(()) => "Add --apply to carry out this plan.".to_owned(),
            Err(why) => format!("--apply would refuse, because {why}."),
        };
        // The plan is the only result, so the command fails if it can't be printed.
        writeln!(io::stdout(), "Nothing was changed. {next}")
            .map_err(Error::io("print", "the plan"))?;
    }
    Ok(())
}

fn check_all<G>(plans: &[Plan<G>], options: &Options) -> Result<()> {
    for plan in plans {
        check(plan, options)?;
    }
    Ok(())
}

/// Fails if a plan has an obstacle, or a loss that was not accepted.
fn check<G>(plan: &Plan<G>, options: &Options) -> Result<()> {
    let names = list(&plan.names);
    if let Some(obstacle) = plan.report.obstacles.first() {
        fail!("{names} can't move: {obstacle}");
    }
    let losses: BTreeSet<_> = plan.report.losses.keys().copied().collect();
    if !losses.is_subset(&options.accept) {
        let words = list(losses).replace(' ', "");
        fail!(
            "not all of {names} can be carried over; read the plan, then add --accept {words}, or name only the others"
        );
    }
    Ok(())
}

fn apply<M: Mover>(mover: &M, journal: &mut Journal<M::Group>) -> Result<()> {
    let names = list(&journal.names);
    say(format!("Moving {names}"));
    let may_have_served = journal.phase == Phase::Starting;
    let Err(error) = mover.apply(journal) else {
        journal.enter(Phase::Done)?;
        say(format!(
            "Moved {names}. From now on use `minictl` for it, and not `docker`."
        ));
        return Ok(());
    };
    let error = chain(&error);
    if may_have_served {
        // Days may have passed, and going back would hide all that was written in them.
        fail!(
            "move {names}: {error}\nmini may have newer data than Docker; correct this and use --apply, or go back with --undo"
        );
    }
    match undo(mover, journal) {
        Ok(()) => match report_return(mover, journal) {
            Ok(()) => fail!("{names} stays with Docker: {error}"),
            Err(second) => fail!("{names} stays with Docker: {error}\n{second}"),
        },
        Err(second) => fail!(
            "move {names}: {error}\ngoing back has failed too, so correct this and use --undo: {}",
            chain(&second)
        ),
    }
}

fn undo<M: Mover>(mover: &M, journal: &mut Journal<M::Group>) -> Result<()> {
    let names = list(&journal.names);
    if journal.phase > Phase::Preparing
        && let Some(missing) = mover.missing(journal)?
    {
        fail!(
            "{names} can't go back, because Docker no longer has {missing}; to forget this move, remove {}",
            journal.path.display()
        );
    }
    say(format!("Going back with {names}"));
    journal.is_undoing = true;
    // A full disk must not keep Docker's side down. Until the copies are complete, a journal
    // without this mark does no harm.
    if let Err(error) = journal.save()
        && journal.phase >= Phase::Starting
    {
        return Err(error.into());
    }
    mover.undo(journal)?;
    Ok(journal.remove()?)
}

/// Says whether Docker's side has come up after an undo. The journal is gone by now, so a container
/// that can't start does not block other moves.
fn report_return<M: Mover>(mover: &M, journal: &Journal<M::Group>) -> Result<()> {
    let names = list(&journal.names);
    if journal.phase > Phase::Preparing
        && let Err(error) = mover.check_running(journal)
    {
        fail!("Docker has {names} again, but {}", chain(&error));
    }
    say(format!("Docker has {names} again"));
    Ok(())
}
