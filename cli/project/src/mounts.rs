//! Looks at the mounts of a project before anything is changed, and also for a plan.

use std::path::{Path, PathBuf};

use compose::{Project, Service};
use engine::{Container, ErrorKind, MountKind};
use safeguards::merge::below;
use safeguards::writer::{Conflict, Verdict, WriteAccess, judge};
use spec::mount::change::DataMount;
use spec::mount::normal;

use crate::error::{Error, Result};
use crate::runner::{Runner, has_files};
use crate::writers::writers;
use crate::{desired, labels};

impl Runner<'_> {
    /// Refuses services that would write to the volumes of another project. Warns of folders that
    /// they share with one, and of data that they lose sight of if their containers `are_replaced`.
    pub(crate) fn check_mounts(
        &self,
        project: &Project,
        services: &[&Service],
        are_replaced: bool,
    ) -> Result<()> {
        self.warn_of_renamed_volumes(project, services)?;
        let mut containers = self.engine.containers().list(true)?;
        containers.retain(|container| labels::number(container) > 0);
        let (own, others): (Vec<_>, Vec<_>) = containers
            .into_iter()
            .partition(|container| labels::get(container, labels::PROJECT) == self.name);

        for service in services {
            self.refuse_volumes_of(&others, project, service)
                .map_err(|error| error.of_service(&service.name))?;
            match own
                .iter()
                .find(|container| labels::service(container) == service.name)
            {
                Some(old) if are_replaced => self.warn_of_lost_data(old, service),
                Some(_) => {}
                None => self.warn_of_shared_folders(&others, project, service),
            }
        }
        Ok(())
    }

    /// A volume stays with the project that has created it, also while that is stopped.
    fn refuse_volumes_of(
        &self,
        others: &[Container],
        project: &Project,
        service: &Service,
    ) -> Result<()> {
        for (name, writer) in writers(project, service) {
            let creator = match self.engine.volumes().get(&name) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                volume => volume?.labels.remove(labels::PROJECT),
            };
            for other in others {
                if creator.as_deref() == Some(labels::get(other, labels::PROJECT))
                    && let Some(WriteAccess::Service(owner)) =
                        other.record.spec.write_access.get(&name)
                    && judge(&writer, owner) != Verdict::Allowed
                {
                    let why = Conflict::OtherOwner.explain(owner);
                    return Err(Error::Invalid(format!("volume {name}: {why}")));
                }
            }
        }
        Ok(())
    }

    /// Warns if the same files run under another name, and write to the same directory there.
    fn warn_of_shared_folders(&self, others: &[Container], project: &Project, service: &Service) {
        let twins = others.iter().filter(|other| {
            labels::service(other) == service.name
                && labels::number(other) == 1
                && Path::new(labels::get(other, labels::DIRECTORY)) == project.directory
        });
        let wanted = wanted_mounts(service);
        for twin in twins {
            for theirs in self
                .data_of(twin)
                .iter()
                .filter(|mount| mount.source.is_absolute())
            {
                if wanted
                    .iter()
                    .any(|own| own.is_writable && own.source == theirs.source)
                {
                    self.warn(&format!(
                        "{} also writes to {}; to keep the projects apart, use a named volume",
                        twin.name(),
                        theirs.source.display()
                    ));
                }
            }
        }
    }

    fn warn_of_lost_data(&self, old: &Container, service: &Service) {
        // The files don't say which mounts it gets from others.
        if desired::has_volumes_from(service) {
            return;
        }
        let wanted = wanted_mounts(service);
        for loss in self
            .data_of(old)
            .iter()
            .filter_map(|mount| mount.loss(&wanted))
        {
            self.warn(&format!("{} {loss}", labels::final_name(old)));
        }
    }

    /// Returns the named volumes, and the directories with files, that a container writes to.
    fn data_of(&self, container: &Container) -> Vec<DataMount> {
        let describe = |mount: &engine::Mount| {
            let source = match &mount.kind {
                _ if mount.read_only => return None,
                MountKind::Volume { name, .. } if !self.is_anonymous(name) => Path::new(name),
                MountKind::Bind { source, .. } if has_files(source) => source,
                _ => return None,
            };
            Some(DataMount {
                source: with_subpath(source, mount.subpath.as_deref()),
                target: normal(&mount.target),
                is_writable: true,
            })
        };
        container
            .record
            .mounts
            .iter()
            .filter_map(describe)
            .collect()
    }
}

fn wanted_mounts(service: &Service) -> Vec<DataMount> {
    let describe = |mount: &model::MountSpec| {
        let target = normal(Path::new(&mount.target));
        DataMount {
            source: with_subpath(Path::new(&mount.source), mount.subpath().map(Path::new)),
            target,
            is_writable: !mount.read_only,
        }
    };
    service
        .spec
        .task
        .container
        .mounts
        .iter()
        .map(describe)
        .collect()
}

fn with_subpath(source: &Path, subpath: Option<&Path>) -> PathBuf {
    subpath.map_or_else(|| source.to_owned(), |part| below(source, part))
}
