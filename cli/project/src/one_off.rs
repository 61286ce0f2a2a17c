//! Creates the containers of `compose run`.

use std::time::SystemTime;

use compose::{Project, Service};
use engine::{Container, RunSpec};
use safeguards::writer::WriteAccess;
use spec::mount::{MountSource, MountSpec};
use spec::network::NetworkAttach;
use spec::restart::RestartPolicy;

use crate::error::Result;
use crate::labels::of_service;
use crate::runner::Runner;
use crate::{desired, labels};

impl Runner<'_> {
    /// Creates a container for `compose run`, and what it needs. It is a replica of the service
    /// with a random name, without a restart policy and hooks, changed by `adjust`. It also gets
    /// the `mounts` that a person has typed, in which a volume of the files goes by its key.
    pub fn create_one_off(
        &self,
        project: &Project,
        service: &Service,
        mounts: Vec<MountSpec>,
        adjust: impl FnOnce(&mut RunSpec),
    ) -> Result<Container> {
        let _lock = self.lock()?;
        self.check_mounts(project, &[service], false)?;
        self.prepare(project, &[service])?;

        let directory = self.directory();
        let existing = self.replicas(&[])?;
        let containers_of = |name: &str| of_service(&existing, name);
        let (template, _) = self.template(project, service, &directory, containers_of)?;
        let mut spec = template.replica(1)?;
        let unique = format!("{:?} {}", SystemTime::now(), std::process::id());
        let slug = desired::digest(unique.as_bytes());
        let name = format!("{}-{}-run-{}", project.name, service.name, &slug[..12]);
        let of_replica = spec.name.replace(name);
        for network in &mut spec.networks {
            if let NetworkAttach::Network(endpoint) = network {
                endpoint.ip = None;
                endpoint.mac = None;
                endpoint
                    .aliases
                    .retain(|alias| Some(alias) != of_replica.as_ref());
            }
        }
        spec.restart = RestartPolicy::No;
        spec.mac_address = None;
        spec.pre_start.clear();
        let labels = &mut spec.container.labels;
        labels.insert(labels::ONE_OFF.to_owned(), "True".to_owned());
        for label in [labels::NUMBER, labels::PRE_STOP] {
            labels.remove(label);
        }
        for mount in mounts {
            self.mount_by_hand(project, &mut spec, mount)?;
        }
        adjust(&mut spec);
        Ok(self.engine.containers().create(&spec)?)
    }

    /// Adds a mount to a container, in place of any at the same path.
    fn mount_by_hand(
        &self,
        project: &Project,
        spec: &mut RunSpec,
        mut mount: MountSpec,
    ) -> Result<()> {
        if let MountSource::Volume {
            name: Some(name), ..
        } = &mut mount.source
        {
            if let Some(volume) = project.volumes.iter().find(|volume| volume.key == *name) {
                self.ensure_volume(volume)?;
                name.clone_from(&volume.name);
            }
            spec.write_access.insert(name.clone(), WriteAccess::ByHand);
        }
        spec.container
            .mounts
            .retain(|own| own.target != mount.target);
        spec.container.mounts.push(mount);
        Ok(())
    }
}
