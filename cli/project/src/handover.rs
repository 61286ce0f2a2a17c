//! Lets a volume pass from one service of a project to another. The engine refuses a second writer
//! when a container starts. `up` finds out earlier, before it changes anything.

use compose::{Project, Service};
use engine::Container;
use safeguards::writer::{Conflict, Verdict, judge};

use crate::error::{Error, Result};
use crate::labels;
use crate::options::UpOptions;
use crate::runner::Runner;
use crate::writers::{writers, written};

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

        let active = self.engine.volumes().active_writers()?;
        let containers = self.containers()?;

        for service in services {
            let own = writers(project, service);
            for other in &active {
                let Some(writer) = own.get(&other.volume) else {
                    continue;
                };

                let container = containers
                    .iter()
                    .find(|container| container.id() == other.record.id);
                let replica = container.filter(|container| !labels::is_one_off(container));
                let name = &other.writer.service;
                let is_in_file = project.disabled.contains(name)
                    || project.services.iter().any(|listed| listed.name == *name);

                let conflict = match judge(writer, &other.writer) {
                    _ if replica.is_some() && !is_in_file && options.remove_orphans => continue,
                    Verdict::Refused(conflict) => conflict,
                    // It has run beside this service so far, but nothing says that it still may.
                    _ if replica.is_some() && !is_in_file => Conflict::OtherVersion,
                    Verdict::Allowed => continue,
                };

                let is_updated = services.iter().any(|selected| selected.name == *name);
                let Some(replica) = replica.filter(|_| is_updated) else {
                    let why = match container.filter(|container| labels::is_one_off(container)) {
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

                if outdated.iter().all(|known| known.id() != replica.id()) {
                    outdated.push(replica.clone());
                }
            }
        }

        Ok(outdated)
    }
}
