//! Upgrades or reboots the nodes of a cluster, one after another. No state is kept on this machine:
//! each server knows its package, and a label of each node says how far its reboot is.

mod error;
mod health;
mod plan;

use std::path::PathBuf;
use std::time::Duration;

use api::v1::{
    GetClusterRequest, GetNodeRequest, HostReply, ListNodesRequest, ListProblemsRequest,
    ListServicesRequest, ListVolumesRequest, NodeView, UpdateNodeRequest, host_reply,
};
use client::acknowledged::Acknowledgements;
use client::{Client, Endpoint};
use console::warn;
use diagnosis::Problem;
use model::{Node, NodeSpec, OperationKind, VolumeRequest};
use sys::error::chain;

use crate::{Facts, Package, Server, wait};
pub use error::Error;
use health::Health;
pub use plan::Plan;
use plan::{REBOOT_LABEL, REBOOTED, Step};

/// Carries out the move of a volume, and shows its progress.
pub type MoveVolume = fn(&Client, &VolumeRequest) -> Result<(), Box<dyn std::error::Error>>;

/// An upgrade of a cluster.
pub struct Upgrade {
    /// The manager that is asked.
    pub endpoint: Endpoint,
    /// The package to install, or the folder of a release.
    pub package: Option<PathBuf>,
    /// Whether each node is rebooted.
    pub reboot: bool,
    /// How long a node may take to return, and the cluster to become healthy.
    pub timeout: Duration,
    /// Moves a volume away from a node before its reboot.
    pub move_volume: MoveVolume,
}

impl Upgrade {
    /// Checks the cluster and its servers, and returns the plan. It changes nothing.
    pub fn plan(&self) -> Result<Plan, Error> {
        let cluster = self.client()?.get_cluster(GetClusterRequest {})?;
        if cluster.spec.is_some_and(|spec| spec.autolock) {
            return Err(Error::Autolock);
        }

        // An upgrade that continues may find the effects of its own last step.
        let health = self.health()?;
        let mut nodes = health.nodes.iter().flat_map(|view| &view.node);
        if !nodes.any(|node| node.spec.labels.contains_key(REBOOT_LABEL)) {
            refuse(&health.refusals())?;
        }
        let health = self.wait_until_healthy()?;

        let mut steps = Vec::new();
        let mut skipped = Vec::new();
        for node in health.nodes.iter().flat_map(|view| &view.node) {
            if health.is_skipped(node) {
                skipped.push(node.description.hostname.clone());
            } else {
                steps.push(self.step_for(&node.id)?);
            }
        }

        let volumes = self.client()?.list_volumes(ListVolumesRequest {})?.volumes;
        plan::arrange(&mut steps, &plan::with_failover(volumes, &health.services));
        refuse(&plan::refusals(&steps, &health.services))?;
        Ok(Plan { steps, skipped })
    }

    /// Carries out a plan, and warns of the problems that the cluster has afterwards.
    ///
    /// # Errors
    /// After [`Error::Stopped`], a new plan continues with that node.
    pub fn run(&self, plan: &Plan) -> Result<(), Error> {
        let steps = &plan.steps;
        for step in steps.iter().filter(|step| step.installs || step.reboots) {
            self.carry_out(step)
                .map_err(|cause| Error::Stopped(step.name().to_owned(), Box::new(cause)))?;
        }
        for step in steps.iter().filter(|_| self.reboot) {
            change_node(&self.client()?, &step.node.id, |spec| {
                spec.labels.remove(REBOOT_LABEL);
                Ok(())
            })?;
        }

        let health = self.health()?;
        for problem in &health.problems {
            warn(&format!("{}: {problem}", problem.subject));
        }
        for problem in &health.acknowledged {
            warn(&format!("{} (acknowledged): {problem}", problem.subject));
        }

        if let Some(step) = steps.iter().find(|step| step.ends_command) {
            self.wait_for_groups(step)?;
            Server::of(&step.node)?.reboot(log_in(&step.node)?.boot_id())?;
        }
        Ok(())
    }

    fn step_for(&self, node_id: &str) -> Result<Step, Error> {
        let (node, view) = get_node(&self.client()?, node_id)?;
        let facts = log_in(&node)?;
        let server = Server::of(&node)?;
        if !are_one_cluster(&self.client()?.host()?, &server.daemon()?.host()?) {
            return Err(Error::OtherCluster(server));
        }

        let installs = self.new_package(&facts)?.is_some();
        let label = node.spec.labels.get(REBOOT_LABEL);
        let has_rebooted = label.is_some_and(|label| label == REBOOTED);

        let mut step = Step {
            node,
            is_leader: view.leader,
            installs,
            reboots: self.reboot && (installs || !has_rebooted),
            ..Step::default()
        };
        if step.reboots {
            server.check_units()?;
            if let Some(hold) = view.group_hold.filter(|hold| hold.needs_person) {
                refuse(&[format!("{} can't reboot: {}", step.name(), hold.reason)])?;
            }
            step.ends_command = is_this_host(&facts);
            step.outages.extend(view.immovable_tasks);
        }
        Ok(step)
    }

    fn carry_out(&self, step: &Step) -> Result<(), Error> {
        let server = Server::of(&step.node)?;
        let facts = wait(self.timeout, || log_in(&step.node))?;

        if let Some(package) = self.new_package(&facts)? {
            server.install(&package)?;
            self.wait_for_return(&server)?;
        }
        if step.ends_command {
            return self.move_volumes(step);
        } else if step.reboots {
            self.reboot(&server, step, &facts)?;
        }
        server.report("done");
        Ok(())
    }

    fn reboot(&self, server: &Server, step: &Step, facts: &Facts) -> Result<(), Error> {
        let node = &step.node;
        let boot_id = plan::ending_boot(node).unwrap_or(facts.boot_id());
        change_node(&self.client()?, &node.id, |spec| {
            let before = spec
                .labels
                .insert(REBOOT_LABEL.to_owned(), boot_id.to_owned());
            if before.as_ref() == node.spec.labels.get(REBOOT_LABEL) {
                Ok(())
            } else {
                Err(Error::Concurrent)
            }
        })?;

        if boot_id == facts.boot_id() {
            self.move_volumes(step)?;
            self.wait_until_healthy()?;
            self.wait_for_groups(step)?;
            server.report("rebooting");
            server.reboot(boot_id)?;
        }
        wait(self.timeout, || {
            if log_in(node)?.boot_id() == boot_id {
                Err(Error::NotRebooted)
            } else {
                Ok(())
            }
        })?;
        self.wait_for_return(server)?;

        change_node(&self.client()?, &node.id, |spec| {
            spec.labels
                .insert(REBOOT_LABEL.to_owned(), REBOOTED.to_owned());
            Ok(())
        })
    }

    /// A volume that can't move after all is rebooted in place, like those that need not.
    fn move_volumes(&self, step: &Step) -> Result<(), Error> {
        let client = self.client()?;
        for (name, to) in &step.moves {
            // It may have left together with another volume of its service.
            let mut volumes = client
                .list_volumes(ListVolumesRequest {})?
                .volumes
                .into_iter();
            if !volumes.any(|volume| volume.name == *name && volume.node_id == step.node.id) {
                continue;
            }

            let request = VolumeRequest {
                to: to.clone(),
                kind: OperationKind::Move.into(),
                volume: name.clone(),
                on: step.node.id.clone(),
                ..VolumeRequest::default()
            };
            if let Err(why) = (self.move_volume)(&client, &request) {
                warn(&format!(
                    "volume {name} stays on {} for the reboot: {why}",
                    step.name()
                ));
            }
        }
        Ok(())
    }

    /// Waits until each group can do without its members on the node that is to reboot.
    fn wait_for_groups(&self, step: &Step) -> Result<(), Error> {
        wait(self.timeout, || {
            let (_, view) = get_node(&self.client()?, &step.node.id)?;
            view.group_hold
                .map_or(Ok(()), |hold| Err(Error::Unhealthy(hold.reason)))
        })
    }

    fn wait_for_return(&self, server: &Server) -> Result<(), Error> {
        // The managers may still know the node as ready from before.
        wait(self.timeout, || match server.daemon()?.host()? {
            host if host.state() == host_reply::State::Active => Ok(()),
            host => Err(Error::NotReturned(host.error)),
        })?;
        self.wait_until_healthy().map(drop)
    }

    fn wait_until_healthy(&self) -> Result<Health, Error> {
        let mut shown = String::new();
        wait(self.timeout, || {
            let reason = match self.health() {
                Ok(health) => match health.reason_to_wait() {
                    Some(reason) => reason,
                    None => return Ok(health),
                },
                Err(error) => chain(&error),
            };

            if reason != shown {
                console::print_stderr(&format!("waiting: {reason}\n"));
                shown.clone_from(&reason);
            }
            Err(Error::Unhealthy(reason))
        })
    }

    fn health(&self) -> Result<Health, Error> {
        let client = self.client()?;
        let accepted = Acknowledgements::of_cluster(&client)?;
        let list: Vec<Problem> = client.list_problems(ListProblemsRequest::default())?.into();
        let (acknowledged, problems) = list
            .into_iter()
            .filter(Problem::needs_action)
            .partition(|problem| accepted.until(problem).is_some());

        Ok(Health {
            nodes: client.list_nodes(ListNodesRequest {})?.nodes,
            services: client
                .list_services(ListServicesRequest::default())?
                .services,
            problems,
            acknowledged,
        })
    }

    /// Opens a new connection each time, because its manager is restarted too.
    fn client(&self) -> Result<Client, Error> {
        Ok(Client::to(self.endpoint.clone())?)
    }

    /// Returns the package for a server, unless that has it already.
    fn new_package(&self, server: &Facts) -> Result<Option<Package>, Error> {
        let Some(path) = &self.package else {
            return Ok(None);
        };
        let package = Package::open(path, server)?;
        Ok((package.checksum != server.package()).then_some(package))
    }
}

fn get_node(client: &Client, id: &str) -> Result<(Node, NodeView), Error> {
    let reply = client.get_node(GetNodeRequest {
        node: id.to_owned(),
    })?;
    let view = reply.node.unwrap_or_default();
    Ok((view.node.clone().unwrap_or_default(), view))
}

fn change_node(
    client: &Client,
    id: &str,
    change: impl Fn(&mut NodeSpec) -> Result<(), Error>,
) -> Result<(), Error> {
    let prepare = || {
        let (mut node, _) = get_node(client, id)?;
        change(&mut node.spec)?;
        Ok(UpdateNodeRequest {
            node: node.id,
            version: node.meta.version,
            spec: Some(node.spec),
            approve: false,
        })
    };
    client.update(prepare, Client::update_node).map(drop)
}

/// A manager can name the servers and the IDs of any cluster as its own, but it can't know their
/// proofs.
fn are_one_cluster(manager: &HostReply, node: &HostReply) -> bool {
    let mut claimed = manager.membership_proofs.iter();
    claimed.any(|proof| node.membership_proofs.contains(proof))
}

/// Only Linux has this file, and only Linux can be a node.
fn is_this_host(server: &Facts) -> bool {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id")
        .is_ok_and(|own| own.trim() == server.boot_id())
}

fn refuse(reasons: &[String]) -> Result<(), Error> {
    if reasons.is_empty() {
        return Ok(());
    }
    Err(Error::Refused(reasons.to_vec()))
}

/// Logs in to the server of a node, and makes sure that it is that node.
fn log_in(node: &Node) -> Result<Facts, Error> {
    let server = Server::of(node)?;
    let name = &node.description.hostname;
    let facts = server
        .facts()
        .map_err(|error| Error::Login(name.clone(), Box::new(error)))?;
    server.check(&facts, &[])?;
    if facts.node_id() == node.id {
        Ok(facts)
    } else {
        Err(Error::OtherNode(name.clone(), server))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_only_upgraded_for_a_manager_that_knows_its_proof() {
        let host = |proofs: &[&str]| HostReply {
            cluster_id: "production".to_owned(),
            membership_proofs: proofs
                .iter()
                .map(|proof| proof.to_string().into())
                .collect(),
            ..HostReply::default()
        };

        assert!(are_one_cluster(&host(&["old", "new"]), &host(&["new"])));
        assert!(!are_one_cluster(&host(&["guess"]), &host(&["new"])));
        assert!(!are_one_cluster(&host(&[]), &host(&[])));
    }
}
