//! Gives the containers of a stack the names that Docker Compose would give them.
//!
//! Several containers want a name such as `shop-web-1`: the one that runs, its successor, and the
//! ended ones whose logs are kept. The one that serves has it, and the others have the names of
//! their tasks. No task waits for a name or fails because of one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use engine::{Container, Engine, ErrorKind, RunSpec, Status};
use model::{STACK_LABEL, is_named_after};

use super::run_spec::{COMPOSE_NAME_LABEL, TASK_NAME_LABEL};
use crate::failure::{Failure, absent};

/// The containers that want a name. Its lock also keeps two threads from renaming at once.
#[derive(Debug, Default)]
pub(super) struct Names(Mutex<Claims>);

#[derive(Debug, Default)]
struct Claims {
    /// The name that each container wants, by its ID.
    wanted: BTreeMap<String, String>,
    /// The containers that were told to stop.
    stopping: BTreeSet<String>,
    /// The names that could not be given, such as those that a container of a project still has.
    unsettled: BTreeSet<String>,
}

/// The right of a container to its name, from the weakest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    Unstarted,
    Exited,
    Stopping,
    /// It is about to start, and its first event should have the right name.
    Starting,
    Running,
}

/// A change in the life of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transition {
    Starts,
    Stops,
    Exited,
    Removed,
}

impl Names {
    /// Creates a container. It gets the name that it wants if that is free.
    pub(super) fn create(&self, engine: &Engine, spec: &RunSpec) -> Result<Container, Failure> {
        let Some(wanted) = spec.container.labels.get(COMPOSE_NAME_LABEL) else {
            return Ok(engine.containers().create(spec)?);
        };

        let is_contested = self.claims().wanted.values().any(|name| name == wanted);
        let named = RunSpec {
            name: Some(wanted.clone()),
            ..spec.clone()
        };
        let created = match (!is_contested).then(|| engine.containers().create(&named)) {
            Some(Err(error)) if error.kind() != ErrorKind::Conflict => return Err(error.into()),
            Some(Ok(created)) => created,
            Some(Err(_)) | None => engine.containers().create(spec)?,
        };

        self.note(&created);
        Ok(created)
    }

    /// Gives a stopped container to the next task of its slot. It keeps the name that it wants if
    /// it has that. Returns `None` if the container is gone.
    pub(super) fn reuse(
        &self,
        engine: &Engine,
        container: &str,
        spec: &RunSpec,
    ) -> Result<Option<Container>, Failure> {
        // No other container may get the name in between.
        let _claims = self.claims();
        let Some(stopped) = absent(engine.containers().get(container))? else {
            return Ok(None);
        };

        let mut spec = spec.clone();
        if stopped.own_label(COMPOSE_NAME_LABEL) == Some(stopped.name()) {
            spec.name = Some(stopped.name().to_owned());
        }
        absent(engine.containers().reuse(container, &spec))
    }

    /// Notes a container that exists.
    pub(super) fn note(&self, container: &Container) {
        if let Some(wanted) = container.own_label(COMPOSE_NAME_LABEL) {
            let mut claims = self.claims();
            claims
                .wanted
                .insert(container.id().to_owned(), wanted.to_owned());
            if container.name() != wanted {
                claims.unsettled.insert(wanted.to_owned());
            }
        }
    }

    /// Passes on the name that a container wants, if another container should now have it.
    pub(super) fn update(&self, engine: &Engine, container: &str, transition: Transition) {
        let mut claims = self.claims();
        let Some(name) = claims.wanted.get(container).cloned() else {
            return;
        };

        claims.stopping.remove(container);
        match transition {
            Transition::Stops => drop(claims.stopping.insert(container.to_owned())),
            Transition::Removed => drop(claims.wanted.remove(container)),
            Transition::Starts | Transition::Exited => {}
        }
        let starting = (transition == Transition::Starts).then_some(container);
        claims.settle(engine, name, starting);
    }

    /// Tries again to give the names that were taken.
    pub(super) fn retry(&self, engine: &Engine) {
        let mut claims = self.claims();
        for name in claims.unsettled.clone() {
            claims.settle(engine, name, None);
        }
    }

    fn claims(&self) -> MutexGuard<'_, Claims> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Claims {
    fn settle(&mut self, engine: &Engine, name: String, starting: Option<&str>) {
        match self.give(engine, &name, starting) {
            Ok(()) => drop(self.unsettled.remove(&name)),
            Err(failure) => {
                if starting.is_some() {
                    tracing::warn!(name, %failure, "a task has another name than it asks for");
                }
                self.unsettled.insert(name);
            }
        }
    }

    /// Gives a name to the container with the best right to it.
    fn give(&self, engine: &Engine, name: &str, starting: Option<&str>) -> Result<(), Failure> {
        let containers = engine.containers();
        let mut claimants = Vec::new();
        for (id, _) in self.wanted.iter().filter(|(_, wanted)| *wanted == name) {
            claimants.extend(absent(containers.get(id))?);
        }

        // Of two that run, the holder keeps it, because its successor may still fail.
        let best = claimants.iter().max_by_key(|container| {
            let standing = self.standing(container, starting);
            let keeps_it = standing == Standing::Running && container.name() == name;
            (
                rank(container, name),
                standing,
                keeps_it,
                container.record.created,
            )
        });
        let Some(best) = best.filter(|best| best.name() != name) else {
            return Ok(());
        };

        if let Some(holder) = claimants.iter().find(|holder| holder.name() == name)
            && let Some(of_task) = holder.own_label(TASK_NAME_LABEL)
        {
            containers.rename(holder.id(), of_task)?;
        }
        Ok(containers.rename(best.id(), name)?)
    }

    fn standing(&self, container: &Container, starting: Option<&str>) -> Standing {
        match container.state.status {
            Status::Running | Status::Paused if self.stopping.contains(container.id()) => {
                Standing::Stopping
            }
            Status::Running | Status::Paused => Standing::Running,
            _ if starting == Some(container.id()) => Standing::Starting,
            Status::Exited | Status::Restarting => Standing::Exited,
            Status::Created => Standing::Unstarted,
        }
    }
}

/// Ranks the stacks that want one name: `shop-eu-web-1` belongs to `shop-eu` before `shop`, which
/// may have been deployed earlier. A name that is not made from that of its stack ranks highest,
/// because a deploy key needs an allowance for it.
fn rank(container: &Container, name: &str) -> usize {
    match container.own_label(STACK_LABEL) {
        Some(stack) if is_named_after(name, stack) => stack.len(),
        _ => usize::MAX,
    }
}
