//! Looks at a project and at its files, and prints the plan. The project is not touched.

use std::collections::BTreeSet;
use std::path::Path;

use api::v1::{Adoption, AnonymousVolume, DeployStackReply, DeployStackRequest};
use compose::Project;
use console::warn;
use engine::{Container, ErrorKind, MountKind, Reference};
use model::{ServiceSpec, StackSpec};
use project::{is_active, labels};
use sys::error::at;

use crate::Move;
use crate::error::Error;
use crate::frontend::{Listings, LoadedStack, Transfer};
use crate::plan::{Data, DataCopy, Member, Mounted, Origin, Plan};

/// A larger folder of this host is not sent to the managers, because the project pauses meanwhile.
const MAX_SENT_BYTES: u64 = 32 << 20;

/// All that a move needs.
pub(crate) struct Prepared {
    pub(crate) plan: Plan,
    /// The stack with its images.
    stack: LoadedStack,
    /// The images that only this host has.
    images: BTreeSet<Reference>,
}

impl Move<'_> {
    /// Plans the move, lets the managers check it, and prints it.
    pub(crate) fn prepare(&self) -> Result<Prepared, Error> {
        let replicas = self.replicas()?;
        let (request, project) = self.frontend.load_project()?;
        let mut stack = self.frontend.load_stack(request)?;
        let images = self.keep_images(&project, &replicas, &mut stack.spec, &mut stack.sources)?;
        let (planned, _) = self.frontend.send_files(&stack, Transfer::Plan)?;

        let members = replicas.iter().map(|container| self.member(container));
        let data_root = std::path::absolute(&self.engine.config().data_root)?;
        let mut plan = Plan::new(members.collect::<Result<_, _>>()?, &planned, &data_root)?;
        self.require_deployed_files(&project)?;
        for DataCopy { source, .. } in &mut plan.copies {
            // Containers have the directory that the link leads to.
            if source.is_symlink() && source.is_dir() {
                *source = source.canonicalize().map_err(at(source))?;
            }
        }
        plan.networks = self.own_networks(&project)?;
        self.check_neighbours(&plan, &data_root)?;

        for copy in self.large_folders(&plan)? {
            warn(&format!(
                "{} is too large to send to the cluster now; if replicas on other nodes are to start with it, run `minictl up -d --force-recreate` afterwards",
                copy.origin
            ));
        }

        let reply = self.deploy(planned, &plan, true)?;
        self.frontend.show_plan(&describe(&plan, &images), &reply)?;
        Ok(Prepared {
            plan,
            stack,
            images,
        })
    }

    /// Gives the cluster the images and the read-only files, so that the pause is not spent on
    /// them. Returns the services with these files.
    pub(crate) fn send_ahead(&self, prepared: &Prepared) -> Result<Vec<ServiceSpec>, Error> {
        for image in &prepared.images {
            self.frontend.push_image(image)?;
        }
        let (spec, _) = self
            .frontend
            .send_files(&prepared.stack, Transfer::ReadOnly)?;
        Ok(spec.services)
    }

    /// Returns the stack as it is deployed. Its files are sent, so that other nodes can start with
    /// them. Large folders are only read: a later `up` has to know whether they have changed.
    /// `sent` is the result of [`send_ahead`](Self::send_ahead).
    pub(crate) fn final_spec(
        &self,
        prepared: &Prepared,
        sent: &[ServiceSpec],
    ) -> Result<(StackSpec, Listings), Error> {
        let copies = self.large_folders(&prepared.plan)?.into_iter();
        let mut copied: BTreeSet<String> = copies.map(|copy| copy.volume.clone()).collect();
        // The other nodes of a global service start with the files, as in any deployment.
        let global = sent.iter().filter(|service| service.is_global());
        for mount in global.flat_map(|service| &service.task.container.mounts) {
            copied.remove(&mount.source);
        }

        let transfer = Transfer::Data {
            sent,
            except: &copied,
        };
        self.frontend.send_files(&prepared.stack, transfer)
    }

    /// Returns the folders of this host that are too large to be sent while the project pauses.
    fn large_folders<'p>(&self, plan: &'p Plan) -> Result<Vec<&'p DataCopy>, Error> {
        let is_large = |copy: &&DataCopy| {
            matches!(copy.origin, Origin::Files(_)) && size(copy) > MAX_SENT_BYTES
        };
        Ok(plan.copies.iter().filter(is_large).collect())
    }

    /// Deploys the stack in place of the project, or plans that.
    pub(crate) fn deploy(
        &self,
        spec: StackSpec,
        plan: &Plan,
        is_plan: bool,
    ) -> Result<DeployStackReply, Error> {
        let anonymous = plan.copies.iter().filter_map(|copy| match &copy.origin {
            Origin::Files(_) => None,
            Origin::AnonymousVolume {
                service,
                slot,
                target,
                ..
            } => Some(AnonymousVolume {
                service: service.clone(),
                slot: *slot,
                target: target.clone(),
            }),
        });
        Ok(self.client.deploy_stack(DeployStackRequest {
            spec: Some(spec),
            plan: is_plan,
            adoption: Some(Adoption {
                node_id: self.client.host()?.node_id,
                anonymous_volumes: anonymous.collect(),
            }),
        })?)
    }

    /// Returns the containers that tasks are going to replace.
    fn replicas(&self) -> Result<Vec<Container>, Error> {
        let name = &self.name;
        let (one_offs, replicas): (Vec<_>, Vec<_>) =
            (self.runner().containers()?.into_iter()).partition(labels::is_one_off);
        if let Some(command) = one_offs.first() {
            return Err(Error::OneOffContainer(command.name().to_owned()));
        }
        if replicas.is_empty() {
            return Err(if self.has_stack()? {
                Error::AlreadyStack(name.clone())
            } else {
                Error::NoProject(name.clone())
            });
        }
        Ok(replicas)
    }

    /// Refuses a move that would also be an update, because no rollback could undo that part.
    fn require_deployed_files(&self, project: &Project) -> Result<(), Error> {
        for service in &project.services {
            if self.runner().differs_from_files(project, service)? {
                return Err(Error::Undeployed(service.name.clone()));
            }
        }
        Ok(())
    }

    fn member(&self, container: &Container) -> Result<Member, Error> {
        let mut mounts = Vec::new();
        for mount in &container.record.mounts {
            let data = match &mount.kind {
                MountKind::Tmpfs { .. } | MountKind::Image { .. } => continue,
                MountKind::Bind { source, .. } => Data::Path(source.clone()),
                MountKind::Volume { name, .. } => match self.engine.volumes().get(name)? {
                    volume if volume.is_anonymous() => Data::AnonymousVolume {
                        name: volume.name,
                        path: volume.path,
                    },
                    volume => Data::Volume(volume.name),
                },
            };
            mounts.push(Mounted {
                target: spec::mount::normal(&mount.target),
                read_only: mount.read_only,
                data,
            });
        }
        Ok(Member {
            id: container.id().to_owned(),
            name: container.name().to_owned(),
            service: labels::service(container).to_owned(),
            is_active: is_active(container),
            restart: container.record.spec.restart,
            mounts,
        })
    }

    /// Returns the networks of this host whose names the stack needs.
    fn own_networks(&self, project: &Project) -> Result<Vec<String>, Error> {
        let existing = self.engine.networks().list()?;
        let mut own = Vec::new();
        for network in project.networks.iter().filter(|network| !network.external) {
            if !network.subnets.is_empty() {
                return Err(Error::FixedSubnet(network.key.clone()));
            }
            if existing.iter().any(|known| known.name == network.name) {
                own.push(network.name.clone());
            }
        }
        Ok(own)
    }

    /// Refuses a move that would take something away from other containers, or overwrite a volume.
    fn check_neighbours(&self, plan: &Plan, data_root: &Path) -> Result<(), Error> {
        let mut others = self.engine.containers().list(true)?;
        others.retain(|other| plan.members.iter().all(|member| member.id != other.id()));
        for other in &others {
            let name = other.name();
            let mut networks = plan.networks.iter();
            if let Some(network) = networks.find(|network| project::is_on(other, network)) {
                return Err(Error::SharedNetwork(name.to_owned(), network.clone()));
            }
            for mount in &other.record.mounts {
                let source = match &mount.kind {
                    MountKind::Bind { source, .. } => source.clone(),
                    MountKind::Volume { name, .. } => match self.find_volume(name)? {
                        Some(volume) => volume.path,
                        // The task has ended, and its volume has moved to another node.
                        None => continue,
                    },
                    MountKind::Tmpfs { .. } | MountKind::Image { .. } => continue,
                };
                plan.refuse_other_mount(&source, data_root)
                    .map_err(|obstacle| Error::Neighbour(name.to_owned(), Box::new(obstacle)))?;
            }
        }
        for copy in &plan.copies {
            match self.engine.volumes().get(&copy.volume) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                found => {
                    return Err(Error::VolumeExists(
                        copy.origin.to_string(),
                        copy.volume.clone(),
                        found?.path.display().to_string(),
                    ));
                }
            }
        }
        Ok(())
    }
}

fn size(copy: &DataCopy) -> u64 {
    match copy.source.metadata() {
        Ok(file) if file.is_file() => file.len(),
        _ => engine::size_of_tree(&copy.source),
    }
}

/// `pushed` are the images that only this host has.
fn describe(plan: &Plan, pushed: &BTreeSet<Reference>) -> String {
    let mut lines = vec!["it stops before the stack starts".to_owned()];
    for volume in &plan.volumes {
        lines.push(format!("volume {volume} stays on this node"));
    }
    for copy in &plan.copies {
        let size = spec::units::decimal(size(copy));
        lines.push(format!(
            "{} is copied to volume {} on this node ({size})",
            copy.origin, copy.volume
        ));
    }
    for image in pushed {
        lines.push(format!("image {image} is pushed to the cluster"));
    }
    lines.push("files outside volumes and bind mounts are lost, as in an update".to_owned());
    lines.push("the logs of the project are removed".to_owned());
    lines.iter().map(|line| format!("  {line}\n")).collect()
}
