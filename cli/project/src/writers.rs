//! Which services of a project may write to its volumes. The engine enforces that when a container
//! starts. `up` finds out earlier, before it changes anything.

use std::collections::BTreeMap;

use compose::{Project, Service};
use engine::Container;
use model::MountKind;
use spec::writer::{Conflict, Owner, Verdict, WriteAccess, Writer, judge};

use crate::error::{Error, Result};
use crate::labels;
use crate::runner::Runner;
use crate::up::UpOptions;

/// Tells the engine why the containers of a service may write to their volumes.
pub(crate) fn write_access(project: &Project, service: &Service) -> BTreeMap<String, WriteAccess> {
    let access = |(volume, writer)| (volume, WriteAccess::Service(writer));
    writers(project, service).into_iter().map(access).collect()
}

/// Describes a service as a writer of each named volume that it can write to.
fn writers(project: &Project, service: &Service) -> BTreeMap<String, Writer> {
    let describe = |mount: &model::MountSpec| {
        // What a service inherits with `volumes_from` is not known here, nor what a disabled one
        // mounts.
        let others = project.services.iter().filter(|other| {
            !other.host.volumes_from.is_empty()
                || written(other).any(|theirs| theirs.source == mount.source)
        });
        let version = others.map(|other| &other.name).chain(&project.disabled);
        let writer = Writer {
            owner: Owner::Project(project.name.clone()),
            service: service.name.clone(),
            external: mount.external,
            version: Some(version.cloned().collect()),
        };
        (mount.source.clone(), writer)
    };
    written(service).map(describe).collect()
}

fn written(service: &Service) -> impl Iterator<Item = &model::MountSpec> {
    service.spec.task.container.mounts.iter().filter(|mount| {
        mount.kind() == MountKind::Volume && !mount.read_only && !mount.source.is_empty()
    })
}

impl Runner<'_> {
    /// Returns the containers that have to stop before `services` start, because the new version
    /// gives one of their volumes to another service.
    ///
    /// # Errors
    /// A container that `up` would leave running writes to a volume of one of the services.
    pub(crate) fn outdated_writers(
        &self,
        project: &Project,
        services: &[&Service],
        options: &UpOptions,
    ) -> Result<Vec<Container>> {
        let mut outdated: Vec<Container> = Vec::new();
        let writes_nothing = services
            .iter()
            .all(|service| written(service).next().is_none());
        if options.no_start || writes_nothing {
            return Ok(outdated);
        }
        let active = self.engine.active_writers()?;
        let containers = self.containers()?;
        for service in services {
            let own = writers(project, service);
            for other in &active {
                let Some(writer) = own.get(&other.volume) else {
                    continue;
                };
                let container = containers.iter().find(|one| one.id() == other.record.id);
                let replica = container.filter(|one| !labels::is_one_off(one));
                let name = &other.writer.service;
                let is_in_file = project.disabled.contains(name)
                    || project.services.iter().any(|one| one.name == *name);
                let conflict = match judge(writer, &other.writer) {
                    _ if replica.is_some() && !is_in_file && options.remove_orphans => continue,
                    Verdict::Refused(conflict) => conflict,
                    // It has run beside this service so far, but nothing says that it still may.
                    _ if replica.is_some() && !is_in_file => Conflict::OtherVersion,
                    Verdict::Allowed | Verdict::Warned => continue,
                };
                let is_updated = services.iter().any(|one| one.name == *name);
                let Some(replica) = replica.filter(|_| is_updated) else {
                    let why = match container.filter(|one| labels::is_one_off(one)) {
                        Some(one_off) => format!(
                            "{} writes to it in a container of `compose run`; first run `minictl stop {}`",
                            other.writer,
                            one_off.name()
                        ),
                        None => conflict.explain(&other.writer),
                    };
                    let why = format!("volume {}: {why}", other.volume);
                    return Err(Error::Invalid(why).of_service(&service.name));
                };
                if outdated.iter().all(|one| one.id() != replica.id()) {
                    outdated.push(replica.clone());
                }
            }
        }
        Ok(outdated)
    }
}
