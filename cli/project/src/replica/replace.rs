//! Replaces the container of a replica, in either order, and returns to the old one if that fails.

use std::collections::BTreeSet;

use engine::Container;
use orchestrator::rollout::trial::{Verdict, is_enforced, start_timeout};

use super::Replica;
use crate::error::{Error, Result};
use crate::labels;
use crate::proof::{Replacement, ReplacementCheck};
use crate::readiness::MAX_RESTARTS;
use crate::runner::is_active;

impl<'a> Replica<'a> {
    pub(super) fn switch(&mut self) -> Result<()> {
        self.tell("Replacing: the new container starts first");
        let name = self.name.clone();
        let old = self.containers[0].clone();
        let new = self.containers[1].clone();

        self.has_listened = listens(&old);
        let tried = self.begin_proof(&name, &old, &new).and_then(|mut proof| {
            let trial = self.try_beside_old(&mut proof)?;
            Ok((proof, trial))
        });
        let (proof, trial) = match tried {
            Ok(passed) => passed,
            Err(error) => {
                self.discard()?;
                return Err(self.not_replaced(error));
            }
        };
        // The trial lasts until the takeover, so that no connection returns to the old container.
        self.runner.engine.containers().take_over(new.id())?;
        drop(trial);

        self.check_without_old(proof)
    }

    /// Stops the old container after the takeover, if the sites have to answer once more then.
    fn check_without_old(&mut self, mut proof: ReplacementCheck<'_>) -> Result<()> {
        if proof.needs_last_check()
            && self
                .runner
                .stop_replaced(&self.containers[0], self.rules.stop_timeout)?
        {
            if let Err(error) = proof.judge_again() {
                self.stop_successor();
                return self.return_to_old(error);
            }
            self.is_provisional = true;
        }
        proof.conclude();
        Ok(())
    }

    /// Returns to the old container if that was kept, because another replica has failed.
    pub(crate) fn undo(mut self) -> Result<()> {
        if self.is_provisional && self.containers.len() > 1 {
            self.stop_successor();
            self.discard()?;
            self.start_again(&self.containers[0])?;
            self.tell("Started the old container again");
        }
        Ok(())
    }

    /// Starts the new container and waits until it has shown that it works. If sites judge it, it
    /// gets requests on trial.
    fn try_beside_old(&self, proof: &mut ReplacementCheck<'_>) -> Result<Option<sites::Trial>> {
        let new = &self.containers[1];
        self.start(new)?;
        proof.wait_until_ready()?;

        let trial = if proof.needs_requests() {
            Some(sites::Trial::begin(self.runner.engine, new.id())?)
        } else {
            None
        };
        if let Err(error) = proof.judge() {
            if trial.is_some() {
                drop(trial);
                self.stop_successor();
            }
            return Err(error);
        }
        Ok(trial)
    }

    fn begin_proof<'p>(
        &self,
        name: &'p str,
        old: &'p Container,
        new: &'p Container,
    ) -> Result<ReplacementCheck<'p>>
    where
        'a: 'p,
    {
        let template = &self.rules.template;
        // Replicas that have yet to be replaced show how the old version answers meanwhile.
        let mut outdated = BTreeSet::new();
        for other in self
            .runner
            .replicas(std::slice::from_ref(&template.service.name))?
        {
            let matches = template.matches(&template.replica(labels::number(&other))?, &other);
            if !(self.rules.is_current)(&other, matches) {
                outdated.insert(other.short_id().to_owned());
            }
        }

        let replacement = Replacement {
            project: template.project,
            service: template.service,
            name,
            old,
            new,
            outdated,
            stops_first: new.record.spec.replaces.is_none(),
            was_interrupted: !self.is_started || !is_active(old),
            passed: &self.rules.passed,
        };
        ReplacementCheck::begin(self.runner, replacement)
    }

    /// Whether the old container returns if a new one that it has stopped for doesn't work.
    fn can_return(&self) -> bool {
        let template = &self.rules.template;
        labels::get(&self.containers[1], labels::REPLACES_ACTIVE) == "true"
            && is_enforced(&template.service.spec)
            && !template.project.is_awaited_job(&template.service.name)
    }

    /// Stops a new container that has served, so that it can finish its requests and its writes.
    fn stop_successor(&self) {
        let new = &self.containers[1];
        // It is removed by force next.
        if let Err(error) = self.runner.stop_container(new, self.rules.stop_timeout) {
            self.runner.warn(&sys::error::chain(&error));
        }
    }

    pub(super) fn swap(&mut self) -> Result<()> {
        let name = self.name.clone();
        let old = self.containers[0].clone();
        let new = self.containers[1].clone();
        if let Err(error) = self.runner.await_transfers(&old, self.rules.stop_timeout) {
            self.discard()?;
            return Err(error);
        }

        self.has_listened = listens(&old);
        let proof = if self.can_return() {
            Some(self.begin_proof(&name, &old, &new)?)
        } else {
            None
        };

        let mut _downtime = None;
        if labels::get(&new, labels::REPLACES_ACTIVE) == "true" {
            _downtime = Some(self.runner.begin_downtime(&old, Some(&new))?);
        }
        if is_active(&old) {
            let reason = self.why_stop_first().map(|why| format!(", because {why}"));
            let reason = reason.unwrap_or_default();
            self.tell(&format!("Replacing: the old container stops first{reason}"));
            self.runner.make_way(&old, self.rules.stop_timeout)?;
        }
        match (self.start(&new), proof) {
            (Err(error), _) => self.return_to_old(error),
            (Ok(()), Some(proof)) => self.judge_swap(proof),
            (Ok(()), None) => Ok(()),
        }
    }

    /// An `up` that was killed before its verdict may have left a new container that doesn't work.
    pub(super) fn judge_interrupted_update(&mut self) -> Result<()> {
        let name = self.name.clone();
        let old = self.containers[0].clone();
        let new = self.containers[1].clone();
        let was_left_running = new.state.started_at.is_some() && !new.state.stopped;
        let is_unjudged = !self.is_started && !self.is_provisional && self.is_current(&new);
        if !(was_left_running && is_unjudged && self.rules.start && self.can_return()) {
            return Ok(());
        }

        // It may have been killed before it told the ingress of the new container.
        if new.record.spec.http.is_some() {
            self.runner.engine.sites().sync()?;
        }
        let proof = self.begin_proof(&name, &old, &new)?;
        if is_active(&old) {
            self.check_without_old(proof)
        } else {
            self.judge_swap(proof)
        }
    }

    fn judge_swap(&mut self, mut proof: ReplacementCheck<'_>) -> Result<()> {
        if let Err(error) = proof.wait_until_ready().and_then(|()| proof.judge()) {
            self.stop_successor();
            return self.return_to_old(error);
        }
        proof.conclude();
        Ok(())
    }

    /// Undoes a swap that has failed with `error`.
    fn return_to_old(&mut self, error: Error) -> Result<()> {
        let old = self.containers[0].clone();
        let new = self.containers[1].clone();
        // The old one matters more than what is left of the new one: the next `up` removes that.
        if let Err(error) = self.discard() {
            self.runner.warn(&error.to_string());
        }
        if labels::get(&new, labels::REPLACES_ACTIVE) != "true" {
            return Err(error);
        }
        self.runner.await_job(&old)?;
        match self.start_again(&old) {
            Ok(()) if matches!(error, Error::Cancelled) => Err(error),
            Ok(()) => Err(Error::Returned {
                old: old.name().to_owned(),
                source: Box::new(error),
            }),
            Err(restart) => Err(Error::Down {
                old: old.name().to_owned(),
                restart: sys::error::chain(&restart),
                source: Box::new(error),
            }),
        }
    }

    /// Starts the old container, and waits until it listens if it did before. Until then, the next
    /// `up` would take it for a worker, and ask nothing of its successor.
    fn start_again(&self, old: &Container) -> Result<()> {
        let runner = self.runner;
        runner.start_container(old.id())?;
        if !self.has_listened {
            return Ok(());
        }

        let timeout = start_timeout(&self.rules.template.service.spec);
        runner.wait_to_the_end("Container", old.name(), Some(timeout), |_| {
            let now = runner.engine.containers().get(old.id())?;
            Ok(if listens(&now) || runner.check_cancelled().is_err() {
                Verdict::Ready
            } else if now.state.restart_count() >= MAX_RESTARTS {
                Verdict::Failed("it keeps exiting".to_owned())
            } else if is_active(&now) {
                Verdict::Waiting("the old container doesn't listen yet".to_owned())
            } else {
                Verdict::Failed("it has exited".to_owned())
            })
        })
    }

    fn not_replaced(&self, error: Error) -> Error {
        match error {
            Error::Cancelled => error,
            other => Error::NotReplaced {
                old: self.containers[0].name().to_owned(),
                source: Box::new(other),
            },
        }
    }
}

fn listens(container: &Container) -> bool {
    container
        .open_ports()
        .is_some_and(|ports| !ports.tcp.is_empty())
}
