//! Reads what a plan needs from the Swarm, from its nodes and from mini's cluster.

use super::Swarm;
use super::node::Session;
use super::plan::{Group, Node, Survey, UnusedFile};
use crate::docker::{StoredFile, SwarmService};
use crate::error::Result;
use crate::object::Kind;
use crate::{LABEL, say};
use engine::journal::Journal;

impl Swarm<'_> {
    /// Reads all that has no journal yet, and prints what stays in the Swarm.
    pub(super) fn survey(&self, begun: &[Journal<Group>]) -> Result<Survey> {
        let docker = &self.context.docker;
        let mut survey = Survey {
            taken: self.minictl.objects()?,
            task_history: docker.info.task_history(),
            ..Survey::default()
        };
        let services: Vec<SwarmService> = docker.get("/services?status=true")?;
        let all_specs: String = services
            .iter()
            .map(|service| service.spec.json().to_string())
            .collect();
        self.survey_services(&mut survey, services, begun)?;
        self.survey_files(&mut survey, Kind::Secret, &all_specs)?;
        self.survey_files(&mut survey, Kind::Config, &all_specs)?;
        for task in docker.tasks()? {
            if task.has_completed() {
                survey.completed.extend(task.service_id.clone());
            }
            if task.awaits_restart() {
                survey.restarting.extend(task.service_id);
            }
        }
        survey.nodes = self.survey_nodes()?;
        Ok(survey)
    }

    /// Adds the services that no move has begun with, and their networks.
    fn survey_services(
        &self,
        survey: &mut Survey,
        services: Vec<SwarmService>,
        begun: &[Journal<Group>],
    ) -> Result<()> {
        for service in services {
            let stack = service.stack();
            if begun.iter().any(|journal| journal.names.contains(stack)) {
                continue;
            }
            if service.spec.label(LABEL).is_some() {
                say(format!(
                    "{} belongs to another move; continue on the manager that began it",
                    service.spec.name()
                ));
                continue;
            }
            // The list of networks has other IDs for those that are not overlays.
            for attachment in service.spec.networks() {
                let id = attachment.network_id();
                let network = self.context.docker.get(&format!("/networks/{id}"))?;
                survey.networks.insert(id.to_owned(), network);
            }
            survey.services.push(service);
        }
        survey
            .services
            .sort_by(|one, other| one.spec.name().cmp(other.spec.name()));
        Ok(())
    }

    /// Adds the secrets or the configs. One is unused if its ID is nowhere in `all_specs`, which is
    /// the JSON of all services.
    fn survey_files(&self, survey: &mut Survey, kind: Kind, all_specs: &str) -> Result<()> {
        let files: Vec<StoredFile> = self.context.docker.get(&format!("/{kind}s"))?;
        for StoredFile { id, spec } in files {
            let name = &spec.name;
            if !all_specs.contains(&id) {
                match survey.taken.get(&kind.named(name)) {
                    // An earlier move has copied it.
                    Some(Some(label)) if *label == id => {}
                    None if spec.is_plain() => survey.unused.push(UnusedFile {
                        kind,
                        id: id.clone(),
                    }),
                    _ => say(format!(
                        "The unused {kind} {name} stays in the Swarm: mini has that name, or it has a template or a driver."
                    )),
                }
            }
            survey.files.insert(id, spec);
        }
        Ok(())
    }

    fn survey_nodes(&self) -> Result<Vec<Node>> {
        let hostnames = self.minictl.hostnames()?;
        let mut nodes = Vec::new();
        for (name, inventory) in self.ask_all(Session::survey)? {
            let in_mini = if hostnames.contains(&name) {
                self.minictl.node(&name)?
            } else {
                None
            };
            nodes.push(Node {
                in_swarm: self.peer(&name)?.node.clone(),
                name,
                in_mini,
                inventory,
            });
        }
        Ok(nodes)
    }
}
