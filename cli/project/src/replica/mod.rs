//! Carries out the steps for one replica of a service.

mod replace;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use engine::{Container, Release, RunSpec};
use model::SiteBaseline;
use spec::mount::{MountSource, MountSpec};

use crate::desired::{self, Template};
use crate::error::{Error, Result};
use crate::inherit::{Inherited, same_volume};
use crate::labels;
use crate::pre_start::PreStart;
use crate::proof;
use crate::runner::{Runner, is_active};
use crate::step::{self, Goal, Observed, Step};
use crate::stopping::RestartQueue;

/// What `up` asks of the replicas of one service.
pub(crate) struct Rules<'a> {
    pub(crate) template: Template<'a>,
    /// The version that new containers run.
    pub(crate) release: Option<Release>,
    /// The paths that the image declares as volumes.
    pub(crate) image_volumes: Vec<PathBuf>,
    /// Whether a container counts as current, given whether its configuration and image are.
    pub(crate) is_current: &'a (dyn Fn(&Container, bool) -> bool + Sync),
    /// Whether a running container must be restarted. It waits until the dependencies have been
    /// brought up.
    pub(crate) needs_restart: &'a (dyn Fn(&Container) -> bool + Sync),
    /// Waits for the conditions of the dependencies.
    pub(crate) pass_gate: &'a (dyn Fn() -> Result<()> + Sync),
    /// Completes the snapshots that must exist before a new container starts.
    pub(crate) finish_snapshots: &'a (dyn Fn() -> Result<()> + Sync),
    pub(crate) pre_start: PreStart,
    /// See [`proof::Replacement::passed`].
    pub(crate) passed: OnceLock<Vec<SiteBaseline>>,
    pub(crate) start: bool,
    pub(crate) keeps_anonymous_volumes: bool,
    /// The anonymous volumes that a rollback gives back, by the number of the replica.
    pub(crate) earlier_volumes: Option<&'a BTreeMap<u64, Vec<Inherited>>>,
    /// Seconds between the stop signal and SIGKILL; `None` for those of the container.
    pub(crate) stop_timeout: Option<i64>,
    pub(crate) restarts: RestartQueue,
    /// The ID of the container that stays in reserve if it is replaced, and for how long.
    pub(crate) reserve: Option<(&'a str, Duration)>,
}

/// One replica on its way to the wanted state.
pub(crate) struct Replica<'a> {
    runner: &'a Runner<'a>,
    rules: &'a Rules<'a>,
    spec: RunSpec,
    name: String,
    /// The anonymous volumes that a rollback gives back to it.
    earlier_volumes: Vec<Inherited>,
    /// Its containers, the oldest first.
    containers: Vec<Container>,
    /// Whether this command has started it. A container that exits at once is not started twice.
    is_started: bool,
    /// Whether its old container has stopped, but is kept until the other replicas have passed.
    is_provisional: bool,
    /// Whether its old container listened when the replacement began.
    has_listened: bool,
}

impl<'a> Replica<'a> {
    /// The replica with this number. `existing` are the containers of the service, the oldest
    /// first.
    pub(crate) fn new(
        runner: &'a Runner<'a>,
        rules: &'a Rules<'a>,
        number: u64,
        existing: &[Container],
    ) -> Result<Self> {
        let spec = RunSpec {
            release: rules.release.clone(),
            ..rules.template.replica(number)?
        };
        let own = existing.iter().filter(|one| labels::number(one) == number);
        let mut containers: Vec<Container> = own.cloned().collect();
        // The clock may have been set back between the two.
        if let [first, second] = containers.as_mut_slice()
            && labels::get(first, labels::REPLACES) == second.id()
        {
            std::mem::swap(first, second);
        }
        let earlier = rules.earlier_volumes.and_then(|all| all.get(&number));
        Ok(Replica {
            runner,
            rules,
            earlier_volumes: earlier.cloned().unwrap_or_default(),
            name: spec.name.clone().unwrap_or_default(),
            spec,
            containers,
            is_started: false,
            is_provisional: false,
            has_listened: false,
        })
    }

    /// Whether it has no container that can stay.
    pub(crate) fn is_outdated(&self) -> bool {
        !self.containers.iter().any(|one| self.is_current(one))
    }

    /// Whether it has a running container that can stay.
    pub(crate) fn is_up(&self) -> bool {
        self.containers
            .iter()
            .any(|one| is_active(one) && self.is_current(one))
    }

    /// Whether a container that serves now has to be replaced.
    pub(crate) fn needs_update(&self) -> bool {
        let is_outdated = |one: &Container| is_active(one) && !self.is_current(one);
        self.containers.iter().any(is_outdated)
    }

    /// Takes steps until there is none left. Returns the container.
    pub(crate) fn converge(mut self) -> Result<Container> {
        let has_changed = self.take_steps(|_| false)?;
        let only = self.containers.swap_remove(0);
        if !has_changed && !self.is_started && is_active(&only) {
            self.tell("Running");
        }
        Ok(only)
    }

    /// Replaces its container. Behind a proxy, only the last replica shows whether the release
    /// works, so this must be followed by [`converge`](Self::converge) or [`undo`](Self::undo).
    pub(crate) fn update(mut self) -> Result<Self> {
        self.take_steps(|replica| replica.is_provisional)?;
        self.is_started = true;
        Ok(self)
    }

    /// Takes steps until there is none left, or it `pauses`. Returns whether there were any.
    fn take_steps(&mut self, pauses: fn(&Self) -> bool) -> Result<bool> {
        let mut has_changed = false;
        loop {
            self.runner.check_cancelled()?;
            let step = self.next_step()?;
            if step == Step::Done || pauses(self) {
                return Ok(has_changed);
            }
            if step.starts() {
                self.pass_gate()?;
                self.is_started = true;
            }
            self.perform(step)?;
            has_changed = true;
        }
    }

    fn next_step(&mut self) -> Result<Step> {
        for container in &mut self.containers {
            *container = self.runner.engine.containers().get(container.id())?;
            // As in a stack, a new drain timeout applies to the old container too.
            container.record.spec.drain_timeout = self.spec.drain_timeout;
        }
        // A stop whose command was killed still ends the container, so `up` has to start it again.
        let is_terminating = match self.containers.as_slice() {
            [only] => self.runner.engine.containers().is_terminating(only.id())?,
            _ => false,
        };
        let observe = |container: &Container| Observed {
            is_current: self.is_current(container),
            is_active: is_active(container) && !is_terminating,
            has_run: container.state.started_at.is_some(),
            is_on_standby: container.record.spec.replaces.is_some(),
            is_misnamed: container.name() != self.name,
            needs_restart: is_active(container) && (self.rules.needs_restart)(container),
        };
        let observed: Vec<Observed> = self.containers.iter().map(observe).collect();
        let goal = Goal {
            start: self.rules.start && !self.is_started,
            start_first: self
                .containers
                .first()
                .is_some_and(|old| old.is_alive() && !self.is_current(old))
                && self.why_stop_first().is_none(),
        };
        Ok(step::next(&observed, goal))
    }

    fn is_current(&self, container: &Container) -> bool {
        let matches = self.rules.template.matches(&self.spec, container);
        (self.rules.is_current)(container, matches)
    }

    fn why_stop_first(&self) -> Option<String> {
        let old = self.containers.first()?;
        let template = &self.rules.template;
        let inherits = !self.inherited_volumes(old).is_empty();
        let listening = proof::listening(old);
        let reason = desired::why_stop_first(
            template.project,
            template.service,
            inherits,
            listening.as_ref(),
        );
        if reason.is_some() || !old.is_alive() || self.spec.ports.is_empty() {
            return reason;
        }
        if old.endpoints.is_empty() {
            return Some("it has no network of its own".to_owned());
        }
        let publishes = old.endpoints.iter().any(|on| !on.ports.is_empty());
        (publishes && old.record.spec.port_group != self.spec.port_group)
            .then(|| "another tool has created it, so it can't share its ports".to_owned())
    }

    /// Waits at the gate. If a dependency fails, it discards a successor that has not run yet.
    fn pass_gate(&mut self) -> Result<()> {
        let passed = (self.rules.pass_gate)();
        if passed.is_err() && self.containers.len() > 1 {
            self.discard()?;
        }
        passed
    }

    fn perform(&mut self, step: Step) -> Result<()> {
        let engine = self.runner.engine;
        let first = self.containers.first().map(|one| one.id().to_owned());
        let id = first.as_deref().unwrap_or_default();
        match step {
            Step::Create => {
                let mut spec = self.spec.clone();
                if !self.earlier_volumes.is_empty() {
                    self.runner.inherit(&mut spec, self.earlier_volumes.clone());
                }
                self.containers
                    .push(sites::create(engine, self.runner.name, &spec)?);
                self.tell("Created");
            }
            Step::CreateSuccessor { on_standby } => self.create_successor(on_standby)?,
            Step::Switch => self.switch()?,
            Step::Swap => self.swap()?,
            Step::Retire => {
                self.judge_interrupted_update()?;
                self.retire()?;
            }
            Step::Discard => {
                self.discard()?;
                self.tell("Removed the new container of an unfinished update");
            }
            Step::TakeOver => engine.containers().take_over(id)?,
            Step::Rename => {
                engine.containers().rename(id, &self.name)?;
                self.tell("Recreated");
            }
            Step::Start => {
                self.start(&self.containers[0])?;
                self.tell("Started");
            }
            Step::Restart => {
                self.runner.restart_container(
                    &self.containers[0],
                    &self.rules.restarts,
                    self.rules.stop_timeout,
                )?;
                self.tell("Restarted");
            }
            Step::Done => {}
        }
        Ok(())
    }

    fn start(&self, container: &Container) -> Result<()> {
        (self.rules.finish_snapshots)()?;
        self.rules.pre_start.start(self.runner, container)
    }

    fn create_successor(&mut self, on_standby: bool) -> Result<()> {
        let old = &self.containers[0];
        if let Ok(other) = self.runner.engine.containers().get(&self.name)
            && other.name() == self.name
            && other.id() != old.id()
        {
            return Err(Error::Invalid(format!(
                "the name {} is in use by container {}; remove or rename that one",
                self.name,
                other.short_id()
            )));
        }
        let mut spec = self.spec.clone();
        spec.name = Some(format!("{}_{}", old.short_id(), self.name));
        spec.replaces = on_standby.then(|| old.id().to_owned());
        let labels = &mut spec.container.labels;
        labels.insert(labels::REPLACES.to_owned(), old.id().to_owned());
        labels.insert(
            labels::REPLACES_ACTIVE.to_owned(),
            is_active(old).to_string(),
        );
        self.runner.inherit(&mut spec, self.inherited_volumes(old));
        let new = sites::create(self.runner.engine, self.runner.name, &spec)?;
        self.runner
            .engine
            .networks()
            .inherit_addresses(&new.record, &old.record)?;
        self.warn_of_lost_volumes(old, &new);
        self.containers.push(new);
        Ok(())
    }

    /// Names the volumes that the old container wrote to, and that the new one doesn't have. Most
    /// named ones were reported before the update began.
    fn warn_of_lost_volumes(&self, old: &Container, new: &Container) {
        let kept: Vec<_> = new.record.mounts.iter().filter_map(same_volume).collect();
        for (name, mount) in old.record.mounts.iter().filter_map(same_volume) {
            let is_news = if self.runner.is_anonymous(&name) {
                self.rules.keeps_anonymous_volumes
            } else {
                !self.spec.volumes_from.is_empty()
            };
            if !mount.read_only && is_news && kept.iter().all(|(own, _)| *own != name) {
                self.runner.warn(&format!(
                    "{} no longer has volume {name} at {}; its files stay in that volume",
                    self.name,
                    mount.target.display()
                ));
            }
        }
    }

    /// The volumes of the old container for whose paths the new one would get empty anonymous ones.
    /// In a rollback, those that the replica had then come first.
    fn inherited_volumes(&self, old: &Container) -> Vec<Inherited> {
        if !self.rules.keeps_anonymous_volumes {
            return Vec::new();
        }
        let inherited = |(name, mount): Inherited| {
            let mut wanted = self.spec.container.mounts.iter();
            let Some(wanted) = wanted.find(|wanted| wanted.target == mount.target) else {
                return self
                    .rules
                    .image_volumes
                    .contains(&mount.target)
                    .then_some((name, mount));
            };
            let read_only = wanted.read_only;
            matches!(wanted.source, MountSource::Volume { name: None, .. })
                .then_some((name, MountSpec { read_only, ..mount }))
        };
        let volumes = old.record.mounts.iter().filter_map(same_volume);
        let mut all = self.earlier_volumes.clone();
        for (name, mount) in volumes.filter_map(inherited) {
            if all.iter().all(|(_, known)| known.target != mount.target) {
                all.push((name, mount));
            }
        }
        all
    }

    fn retire(&mut self) -> Result<()> {
        let old = self.containers.remove(0);
        if let Some((id, time)) = self.rules.reserve
            && id == old.id()
            && self.runner.keep_in_reserve(&old, time)?
        {
            return Ok(());
        }
        if self.runner.retire(&old, self.rules.stop_timeout)? {
            self.runner.remove_stopped(&old, false)?;
        }
        Ok(())
    }

    /// Removes the newest container, with the anonymous volumes that were created for it.
    fn discard(&mut self) -> Result<()> {
        match self.containers.pop() {
            Some(new) => self.runner.remove_container(&new, Some(0), true),
            None => Ok(()),
        }
    }

    fn tell(&self, text: &str) {
        self.runner.tell("Container", &self.name, text);
    }
}
