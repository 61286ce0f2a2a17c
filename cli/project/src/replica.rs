//! Carries out the steps for one replica of a service.

use std::path::PathBuf;

use engine::{Container, RunSpec};
use spec::mount::{MountSource, MountSpec};

use crate::desired::Template;
use crate::error::{Error, Result};
use crate::inherit::{Inherited, same_volume};
use crate::labels;
use crate::pre_start::PreStart;
use crate::runner::{Runner, is_active};
use crate::step::{self, Observed, Step};

/// What `up` asks of the replicas of one service.
pub(crate) struct Rules<'a> {
    pub(crate) template: Template<'a>,
    /// The paths that the image declares as volumes.
    pub(crate) image_volumes: Vec<PathBuf>,
    /// Whether a container counts as current, given whether its configuration and image are.
    pub(crate) is_current: &'a (dyn Fn(&Container, bool) -> bool + Sync),
    /// Whether a running container must be restarted. It waits until the dependencies have been
    /// brought up.
    pub(crate) needs_restart: &'a (dyn Fn(&Container) -> bool + Sync),
    /// Waits for the conditions of the dependencies.
    pub(crate) pass_gate: &'a (dyn Fn() -> Result<()> + Sync),
    pub(crate) pre_start: PreStart,
    pub(crate) start: bool,
    pub(crate) keeps_anonymous_volumes: bool,
    /// Seconds between the stop signal and SIGKILL; `None` for those of the container.
    pub(crate) stop_timeout: Option<i64>,
}

/// One replica on its way to the wanted state.
pub(crate) struct Replica<'a> {
    runner: &'a Runner<'a>,
    rules: &'a Rules<'a>,
    spec: RunSpec,
    name: String,
    /// Its containers, the oldest first.
    containers: Vec<Container>,
    /// Whether this command has started it. A container that exits at once is not started twice.
    is_started: bool,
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
        let spec = rules.template.replica(number)?;
        let own = existing.iter().filter(|one| labels::number(one) == number);
        let mut containers: Vec<Container> = own.cloned().collect();
        // The clock may have been set back between the two.
        if let [first, second] = containers.as_mut_slice()
            && labels::get(first, labels::REPLACES) == second.id()
        {
            std::mem::swap(first, second);
        }
        Ok(Replica {
            runner,
            rules,
            name: spec.name.clone().unwrap_or_default(),
            spec,
            containers,
            is_started: false,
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

    /// Takes steps until there is none left. Returns the container.
    pub(crate) fn converge(mut self) -> Result<Container> {
        let mut has_changed = false;
        loop {
            self.runner.check_cancelled()?;
            match self.next_step()? {
                Step::Done => break,
                step => self.perform(step)?,
            }
            has_changed = true;
        }

        let only = self.containers.swap_remove(0);
        if !has_changed && is_active(&only) {
            self.tell("Running");
        }
        Ok(only)
    }

    fn next_step(&mut self) -> Result<Step> {
        for container in &mut self.containers {
            *container = self.runner.engine.containers().get(container.id())?;
        }
        // A stop whose command was killed still ends the container, so `up` has to start it again.
        let is_terminating = match self.containers.as_slice() {
            [only] => self.runner.engine.containers().is_terminating(only.id())?,
            _ => false,
        };
        let observe = |container: &Container| Observed {
            is_current: self.is_current(container),
            is_active: is_active(container) && !is_terminating,
            is_misnamed: container.name() != self.name,
            needs_restart: is_active(container) && (self.rules.needs_restart)(container),
        };
        let observed: Vec<Observed> = self.containers.iter().map(observe).collect();
        Ok(step::next(&observed, self.rules.start && !self.is_started))
    }

    fn is_current(&self, container: &Container) -> bool {
        let matches = self.rules.template.matches(&self.spec, container);
        (self.rules.is_current)(container, matches)
    }

    /// Waits at the gate. If a dependency fails, the old container stays, and its successor goes.
    fn pass_gate(&mut self) -> Result<()> {
        let passed = (self.rules.pass_gate)();
        if passed.is_err() && self.containers.len() > 1 {
            self.remove_successor()?;
        }
        passed
    }

    fn perform(&mut self, step: Step) -> Result<()> {
        let runner = self.runner;
        let stop_timeout = self.rules.stop_timeout;

        match step {
            Step::Create => {
                self.containers
                    .push(runner.engine.containers().create(&self.spec)?);
                self.tell("Created");
            }
            Step::CreateSuccessor => self.create_successor()?,
            Step::RemoveOld => {
                if self.rules.start {
                    self.pass_gate()?;
                }
                runner.remove_container(&self.containers.remove(0), stop_timeout, false)?;
            }
            Step::RemoveSuccessor => {
                self.remove_successor()?;
                self.tell("Removed the new container of an unfinished update");
            }
            Step::Rename => {
                runner
                    .engine
                    .containers()
                    .rename(self.containers[0].id(), &self.name)?;
                self.tell("Recreated");
            }
            Step::Start => {
                self.pass_gate()?;
                self.is_started = true;
                self.rules.pre_start.start(runner, &self.containers[0])?;
                self.tell("Started");
            }
            Step::Restart => {
                self.pass_gate()?;
                self.is_started = true;
                runner.restart_container(&self.containers[0], stop_timeout)?;
                self.tell("Restarted");
            }
            Step::Done => {}
        }
        Ok(())
    }

    fn create_successor(&mut self) -> Result<()> {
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
        let labels = &mut spec.container.labels;
        labels.insert(labels::REPLACES.to_owned(), old.id().to_owned());
        self.runner.inherit(&mut spec, self.inherited_volumes(old));

        let new = self.runner.engine.containers().create(&spec)?;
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
        volumes.filter_map(inherited).collect()
    }

    /// Removes the newest container, with the anonymous volumes that were created for it.
    fn remove_successor(&mut self) -> Result<()> {
        match self.containers.pop() {
            Some(new) => self.runner.remove_container(&new, Some(0), true),
            None => Ok(()),
        }
    }

    fn tell(&self, text: &str) {
        self.runner.tell("Container", &self.name, text);
    }
}
