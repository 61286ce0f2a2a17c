//! Brings a project back, from any phase of its move.

use std::thread::sleep;
use std::time::{Duration, Instant};

use api::v1::{ListVolumesRequest, RemoveStackRequest};
use console::{print_stderr, warn};
use engine::journal::{Journal, Phase};
use engine::{ADOPTED_LABEL, Driver, ErrorKind, Volume};
use project::Selection;
use spec::resources::Resources;
use waiting::{Target, WaitOptions, WaitOutcome, wait_for};

use crate::Move;
use crate::error::Error;
use crate::forward::{is_written, set_aside};
use crate::plan::Plan;

/// How long this node may keep a network of a stack that was removed.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Move<'_> {
    /// Removes the stack, and starts the project with all that the stack has written.
    pub(crate) fn go_back(&self, mut journal: Journal<Plan>) -> Result<(), Error> {
        print_stderr(&format!("Going back to project {}\n", self.name));
        self.undo(&mut journal)
            .map_err(|cause| Error::NotUndone(Box::new(cause)))?;
        // A project that doesn't start needs `up`, which the journal would refuse.
        let started = self.start_project(&journal);
        journal.remove()?;
        started?;
        self.frontend
            .print(&format!("{} is a project again\n", self.name))
    }

    fn undo(&self, journal: &mut Journal<Plan>) -> Result<(), Error> {
        if !journal.is_undoing {
            if journal.phase >= Phase::Starting {
                self.require_data(&journal.group)?;
            }
            journal.is_undoing = true;
            journal.save()?;
        }
        if journal.phase >= Phase::Starting && self.has_stack()? {
            self.remove_stack()?;
        }
        for index in 0..journal.group.copies.len() {
            self.return_copy(journal, index)?;
        }
        for network in &journal.group.networks {
            self.wait_until_free(network)?;
            self.engine
                .containers()
                .rename_network(&set_aside(network), network)?;
        }
        for member in &journal.group.members {
            let containers = self.engine.containers();
            match containers.update(&member.id, &Resources::default(), Some(member.restart)) {
                // Somebody has removed it, and `up` creates it again.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                updated => drop(updated?),
            }
        }
        Ok(())
    }

    fn remove_stack(&self) -> Result<(), Error> {
        self.client.remove_stack(RemoveStackRequest {
            stack: self.name.clone(),
        })?;
        let options = WaitOptions {
            limit: None,
            quiet: true,
        };
        let removal = Target::StackRemoval(self.name.clone());
        match wait_for(self.client, &removal, options)? {
            WaitOutcome::Converged => Ok(()),
            _ => Err(Error::StackRemains),
        }
    }

    /// Refuses to go back if the stack has taken data to another node.
    fn require_data(&self, plan: &Plan) -> Result<(), Error> {
        let copies = plan.copies.iter().map(|copy| &copy.volume);
        for name in copies.chain(&plan.volumes) {
            if self.find_volume(name)?.is_some() {
                continue;
            }
            let this_node = self.client.host()?.node_id;
            let mut volumes = self
                .client
                .list_volumes(ListVolumesRequest {})?
                .volumes
                .into_iter();
            if let Some(moved) =
                volumes.find(|volume| volume.name == *name && volume.node_id != this_node)
            {
                return Err(Error::VolumeMoved(name.clone(), moved.node));
            }
            warn(&format!(
                "volume {name} has been removed, with what the stack has written to it"
            ));
        }
        Ok(())
    }

    /// Gives the original of a copy what the stack has written, and removes the copy.
    fn return_copy(&self, journal: &mut Journal<Plan>, index: usize) -> Result<(), Error> {
        let copy = journal.group.copies[index].clone();
        let is_own = |volume: &Volume| volume.labels.get(ADOPTED_LABEL) == Some(&journal.id);
        let Some(volume) = self.find_volume(&copy.volume)?.filter(is_own) else {
            return Ok(());
        };
        let volumes = self.engine.volumes();
        if copy.is_returning || is_written(&volume.path, &journal.group)? {
            if !copy.is_returning && is_written(&copy.source, &journal.group)? {
                warn(&format!(
                    "both {} and its copy have changed; the project has the former, and what the stack has written stays in volume {}",
                    copy.origin, copy.volume
                ));
                return Ok(());
            }
            journal.group.copies[index].is_returning = true;
            journal.save()?;
            volumes.copy_back(&copy.volume, &copy.source)?;
            self.show_progress("Volume", &copy.volume, "Copied back");
        }
        Ok(volumes.remove(&copy.volume, true)?)
    }

    /// Returns the volume with this name, if this host has one.
    pub(crate) fn find_volume(&self, name: &str) -> Result<Option<Volume>, Error> {
        match self.engine.volumes().get(name) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            found => Ok(Some(found?)),
        }
    }

    /// Waits until this node has dropped the stack's network with this name.
    fn wait_until_free(&self, name: &str) -> Result<(), Error> {
        let began = Instant::now();
        loop {
            let mut networks = self.engine.networks().list()?.into_iter();
            if !networks.any(|network| network.name == name && network.driver == Driver::Overlay) {
                return Ok(());
            }
            if began.elapsed() > NETWORK_TIMEOUT {
                return Err(Error::NetworkRemains(name.to_owned()));
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Starts the services that the move has stopped.
    fn start_project(&self, journal: &Journal<Plan>) -> Result<(), Error> {
        let plan = &journal.group;
        let active = plan.members.iter().filter(|member| member.is_active);
        let mut names: Vec<String> = active.map(|member| member.service.clone()).collect();
        names.dedup();
        if journal.phase == Phase::Preparing || names.is_empty() {
            return Ok(());
        }
        let selection = Selection {
            names,
            ..Selection::default()
        };
        let limit = Some(self.start_timeout);
        Ok(self.runner().start(&selection, true, limit)?)
    }
}
