//! Carries out the plan of a move.

use std::collections::BTreeMap;
use std::path::Path;

use api::v1::DeployStackReply;
use console::{print_error, warn};
use engine::journal::{self, Journal, Phase};
use engine::merge::{FileOrigin, VolumeFiles};
use engine::{ADOPTED_LABEL, Container, RequestedUpdates, Volume, changed_since};
use jiff::Timestamp;
use model::{ProjectFiles, STACK_LABEL, StackSpec};
use project::{DownOptions, Selection, labels};
use spec::resources::Resources;
use spec::restart::RestartPolicy;
use spec::volume::TARGET_LABEL;
use sys::error::chain;
use sys::signals::Signals;

use crate::error::Error;
use crate::plan::{DataCopy, Origin, Plan};
use crate::survey::Prepared;
use crate::{Move, MoveOutcome};

/// Each pass is shorter than the one before, and so leaves less for the pause.
const EARLY_PASSES: usize = 3;

/// Returns the name that a network of the project has during the move.
pub(crate) fn set_aside(network: &str) -> String {
    format!("{network}-before-stack")
}

impl Move<'_> {
    /// Moves the project, and brings it back if that fails.
    pub(crate) fn carry_out(&self, prepared: &Prepared) -> Result<MoveOutcome, Error> {
        let directory = journal::of_projects(&self.engine.config().data_root);
        let names = [self.name.clone()].into();
        let mut journal = Journal::begin(&directory, names, prepared.plan.clone())?;

        let is_ready = match self.start_stack(&mut journal, prepared) {
            Ok(reply) => self.frontend.follow(&reply),
            Err(error) => {
                print_error(&chain(&error));
                false
            }
        };
        self.conclude(journal, is_ready)
    }

    /// Continues a move whose stack has been deployed.
    pub(crate) fn resume(&self, journal: Journal<Plan>) -> Result<MoveOutcome, Error> {
        for copy in &journal.group.copies {
            if is_written(&copy.source, &journal.group)? {
                return Err(Error::OriginalChanged(copy.origin.to_string()));
            }
        }
        let view = self.client.find_stack(&self.name)?;
        let stack = view.and_then(|view| view.stack).unwrap_or_default();
        let is_ready = self.frontend.follow(&DeployStackReply {
            stack_id: stack.id,
            deployment: stack.deployment,
            ..DeployStackReply::default()
        });
        self.conclude(journal, is_ready)
    }

    fn conclude(&self, mut journal: Journal<Plan>, is_ready: bool) -> Result<MoveOutcome, Error> {
        if !is_ready {
            self.go_back(journal)?;
            return Ok(MoveOutcome::RolledBack);
        }
        journal.enter(Phase::Done)?;
        self.finish(journal)?;
        Ok(MoveOutcome::Deployed)
    }

    /// Gives the stack its data and the names of its networks, and deploys it.
    fn start_stack(
        &self,
        journal: &mut Journal<Plan>,
        prepared: &Prepared,
    ) -> Result<DeployStackReply, Error> {
        let plan = &prepared.plan;
        let containers = self.unchanged_containers(plan)?;
        let sent = self.send_ahead(prepared)?;
        let mut drafts = Vec::new();
        for copy in &plan.copies {
            drafts.push(self.engine.volumes().draft(&copy.source)?);
        }
        for _ in 0..EARLY_PASSES {
            drafts.iter_mut().try_for_each(|draft| draft.catch_up())?;
        }
        // The files of the project may be its data, which is still changing.
        let are_files_data = plan
            .copies
            .iter()
            .any(|copy| matches!(copy.origin, Origin::Files(_)));
        let early_spec = (!are_files_data).then(|| self.final_spec(prepared, &sent));
        let early_spec = early_spec.transpose()?;

        let mut signals = Signals::catch([libc::SIGINT, libc::SIGTERM, libc::SIGHUP])?;
        for network in &plan.networks {
            self.engine
                .containers()
                .rename_network(network, &set_aside(network))?;
        }
        journal.enter(Phase::Stopping)?;
        self.stop_for_good(&containers)?;

        let (spec, listings) = early_spec.map_or_else(|| self.final_spec(prepared, &sent), Ok)?;
        for (copy, draft) in plan.copies.iter().zip(drafts) {
            draft.publish(&copy.volume, volume_labels(copy, &spec, &journal.id))?;
            if let Some(version) = files_of(copy, &spec).and_then(ProjectFiles::version)
                && let Some(files) = listings.get(&copy.volume)
            {
                let volume = self.engine.volumes().get(&copy.volume)?;
                VolumeFiles::new(self.engine.images(), &volume.path)?.begin(
                    &version,
                    files,
                    FileOrigin::Adopted,
                )?;
            }
            self.show_progress("Volume", &copy.volume, "Copied");
        }
        if signals.take().is_some() {
            return Err(Error::Cancelled);
        }
        journal.group.copied_at = Some(Timestamp::now());
        journal.enter(Phase::Starting)?;
        self.deploy(spec, plan, false)
    }

    /// Returns the containers of the plan. Other commands leave them alone since the journal
    /// exists, but one may have begun before.
    fn unchanged_containers(&self, plan: &Plan) -> Result<Vec<Container>, Error> {
        let runner = self.runner();
        let is_busy = runner.is_locked();
        let containers = runner.containers()?;
        let planned = plan.members.iter().map(|member| member.id.as_str());
        if is_busy || !containers.iter().map(Container::id).eq(planned) {
            return Err(Error::ProjectChanged(self.name.clone()));
        }
        Ok(containers)
    }

    /// Stops containers so that not even a reboot starts them again.
    fn stop_for_good(&self, containers: &[Container]) -> Result<(), Error> {
        let never = Some(RestartPolicy::No);
        for container in containers {
            let all = self.engine.containers();
            all.update(container.id(), &Resources::default(), never)?;
        }
        Ok(self.runner().stop(None, containers, None)?)
    }

    /// Removes what is left of the project, once its stack is ready.
    pub(crate) fn finish(&self, journal: Journal<Plan>) -> Result<(), Error> {
        let plan = &journal.group;
        let runner = self.runner();
        let containers = runner.containers()?;
        self.stop_for_good(&containers)?;
        for container in &containers {
            let all = self.engine.containers();
            all.remove(container.id(), true, false)?;
            self.show_progress("Container", container.name(), "Removed");
            for name in project::own_volumes(container) {
                let mut copies = plan.copies.iter();
                if !copies.any(|copy| copy.origin.is_volume(name)) {
                    warn(&format!(
                        "the anonymous volume {name} of {} is kept; its tasks get new ones",
                        container.name()
                    ));
                }
            }
        }
        runner.down(&Selection::default(), &DownOptions::default())?;
        for volume in self.engine.volumes().list()? {
            self.hand_over_volume(&volume)?;
        }
        self.remove_originals(plan)?;
        RequestedUpdates::of(self.engine.config(), &self.name).withdraw(|_| true)?;
        journal.remove()?;
        self.frontend
            .print(&format!("{} is a stack now\n", self.name))
    }

    /// Makes a named volume of the project one of the stack.
    fn hand_over_volume(&self, volume: &Volume) -> Result<(), Error> {
        let name = &volume.name;
        if volume.labels.get(labels::PROJECT) == Some(&self.name) && volume.directory().is_none() {
            let volumes = self.engine.volumes();
            volumes.set_label(name, STACK_LABEL, &self.name)?;
        }
        Ok(())
    }

    /// Removes the data that was copied, unless it is in a folder of the user.
    fn remove_originals(&self, plan: &Plan) -> Result<(), Error> {
        let volumes = self.engine.volumes();
        for copy in &plan.copies {
            let DataCopy { source, volume, .. } = copy;
            match &copy.origin {
                _ if is_written(source, plan)? => warn(&format!(
                    "{} has changed since it was copied to volume {volume}, so it is kept",
                    source.display()
                )),
                Origin::AnonymousVolume { name, .. } => volumes.remove(name, true)?,
                Origin::Files(path) => self.frontend.print(&format!(
                    "{path} is no longer used: its data is in volume {volume} now. `up` sends your edits there. If it is only data, move it out of the project, and keep its mount\n"
                ))?,
            }
        }
        Ok(())
    }
}

/// Whether something has written to a directory or file since the copies were complete.
pub(crate) fn is_written(path: &Path, plan: &Plan) -> Result<bool, Error> {
    let Some(copied_at) = plan.copied_at else {
        return Ok(false);
    };
    Ok(!changed_since(path, copied_at)?.paths.is_empty())
}

/// Returns the labels that a node would give the volume if it created that for a task.
fn volume_labels(copy: &DataCopy, spec: &StackSpec, attempt: &str) -> BTreeMap<String, String> {
    let mut labels = StackSpec::labels(&spec.name);
    labels.insert(ADOPTED_LABEL.to_owned(), attempt.to_owned());
    if let Origin::AnonymousVolume { target, .. } = &copy.origin {
        labels.insert(TARGET_LABEL.to_owned(), target.clone());
        return labels;
    }
    let files = files_of(copy, spec).into_iter();
    labels.extend(files.flat_map(ProjectFiles::volume_labels));
    // The caller's checkout need not have this file.
    if let Some(name) = copy.source.file_name().filter(|_| copy.source.is_file()) {
        let name = name.to_string_lossy().into_owned();
        labels.insert(ProjectFiles::FILE_LABEL.to_owned(), name);
    }
    labels
}

/// Returns the files of the project that the stack mounts from the volume of a copy.
fn files_of<'a>(copy: &DataCopy, spec: &'a StackSpec) -> Option<&'a ProjectFiles> {
    let services = spec.services.iter();
    let mut mounts = services.flat_map(|service| &service.task.container.mounts);
    mounts
        .find(|mount| mount.source == copy.volume)?
        .files
        .as_ref()
}
