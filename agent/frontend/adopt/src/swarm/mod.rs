//! Moves the stacks of a Swarm to a cluster of mini that has the same hosts.
//!
//! The Swarm stays as it is, with services that have no running tasks and no ports. Volumes are
//! copied within each node. mini's cluster is changed with `minictl`, as a person would do it.

mod back;
mod changes;
mod compose;
mod mesh;
mod minictl;
mod node;
mod plan;
mod prepare;
mod services;
mod survey;
#[cfg(test)]
mod tests;
mod written;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;

use sys::parallel::in_parallel;

use self::minictl::{Minictl, TaskRow};
use self::node::Session;
pub(crate) use self::node::serve;
use self::plan::{Group, Service, UnusedFile};
use crate::docker::Node;
use crate::error::{Error, Result, fail};
use crate::mover::{Context, Mover, SETTLING, wait};
use crate::object::Kind;
use crate::plan::{Plan, list};
use crate::say;
use engine::journal::{Journal, Phase};

pub(crate) struct Swarm<'a> {
    context: &'a Context,
    minictl: Minictl<'a>,
    /// These are all nodes of the Swarm, by host name.
    peers: BTreeMap<String, Peer>,
}

/// Holds a node of the Swarm, and the connection to it.
struct Peer {
    node: Node,
    session: Session,
}

impl Mover for Swarm<'_> {
    type Group = Group;

    fn plan(&self, begun: &[Journal<Group>]) -> Result<Vec<Plan<Group>>> {
        let survey = self.survey(begun)?;
        let plans = survey.plans(self.context.options.stop_first);
        for UnusedFile { kind, id } in &survey.unused {
            if !plans
                .iter()
                .any(|plan| plan.group.external.contains_key(id))
            {
                let name = &survey.files[id].name;
                say(format!(
                    "The unused {kind} {name} stays in the Swarm: no running service is left to move."
                ));
            }
        }
        Ok(plans)
    }

    fn free_bytes(&self) -> Result<BTreeMap<String, u64>> {
        self.ask_all(Session::free_bytes)
    }

    fn apply(&self, journal: &mut Journal<Group>) -> Result<()> {
        if journal.phase < Phase::Starting {
            self.prepare(journal)?;
            self.check_unchanged(journal)?;
            if !journal.group.overlaps() {
                journal.enter(Phase::Stopping)?;
                self.stop_swarm(journal)?;
            }
            journal.group.completed = self.ask_all(Session::complete)?;
            journal.enter(Phase::Starting)?;
        } else {
            for (node, completed) in &journal.group.completed {
                if let Some(work) = journal.group.work.get(node) {
                    self.session(node)?
                        .check_unchanged(&work.volumes, *completed)?;
                }
            }
        }
        let group = &journal.group;
        if group.overlaps() {
            self.ask_all(|node| node.share(&group.handed_over, true))?;
        } else {
            self.check_stopped(journal)?;
        }
        say("  starting mini's services");
        self.deploy(group, "--detach")?;
        wait(self.context.options.wait_timeout, SETTLING, || {
            self.pending(group)
        })?;
        if group.overlaps() {
            self.check_unchanged(journal)?;
            say("  leading new connections to them");
            self.ask_all(|node| node.bypass(&group.handed_over, true))?;
            let tasks: Vec<_> = group
                .services
                .iter()
                .flat_map(|service| service.tasks.keys().cloned())
                .collect();
            self.ask_all(|node| node.drain(&tasks))?;
            // Their last requests may have written files.
            self.check_unchanged(journal)?;
            self.stop_swarm(journal)?;
        }
        self.check_stopped(journal)?;
        // Such files are no reason to go back, because Swarm would start new containers too.
        for service in &group.services {
            if let Err(error) = self.save_late_files(service, journal.phase) {
                say(format!(
                    "  warning: the stopped tasks of {} were not saved; see `docker diff` before dockerd restarts: {}",
                    service.spec.name(),
                    sys::error::chain(&error)
                ));
            }
        }
        Ok(())
    }

    fn check_stopped(&self, journal: &Journal<Group>) -> Result<()> {
        match self.tasks_of_stacks(journal)?.values().next() {
            Some(node) => fail!(
                "Swarm runs a task of {} on {node}; a stack must not run on both sides, so stop it with `docker service scale NAME=0`, or go back with --undo",
                list(&journal.names)
            ),
            None => Ok(()),
        }
    }

    fn missing(&self, journal: &Journal<Group>) -> Result<Option<String>> {
        for service in &journal.group.services {
            let path = format!("/services/{}", service.id);
            if !self.context.docker.exists(&path)? {
                return Ok(Some(format!("the service {}", service.spec.name())));
            }
        }
        // No container keeps them from being pruned, and Swarm would create empty ones.
        for (node, work) in &journal.group.work {
            if work.volumes.is_empty() {
                continue;
            }
            let inventory = self.session(node)?.survey()?;
            if let Some(volume) = work
                .volumes
                .iter()
                .find(|volume| !inventory.volumes.contains_key(&volume.name))
            {
                return Ok(Some(format!("the volume {} on {node}", volume.name)));
            }
        }
        Ok(None)
    }

    fn check_running(&self, journal: &Journal<Group>) -> Result<()> {
        wait(self.context.options.wait_timeout, SETTLING, || {
            for service in &journal.group.services {
                if let Some(why) = self.pending_in_swarm(service)? {
                    return Ok(Some(why));
                }
            }
            Ok(None)
        })
    }

    fn undo(&self, journal: &Journal<Group>) -> Result<()> {
        let Journal {
            id, group, phase, ..
        } = journal;
        self.switch_back(journal)?;
        for (id, external) in &group.external {
            if external.kind == Kind::Secret {
                self.remove_reader(id)?;
            }
        }
        if *phase >= Phase::Starting {
            self.remove_tasks(journal)?;
        }
        self.report_all(|node| {
            let completed = group.completed.get(node.name()).copied();
            node.release(id, completed, &journal.names)
        })
    }
}

impl<'a> Swarm<'a> {
    /// Connects to all nodes. Fails if one is missing, because its tasks might still write.
    pub(crate) fn open(context: &'a Context) -> Result<Self> {
        if !context.docker.info.manages_swarm() {
            fail!(
                "this host does not manage a Swarm; use a manager. A Swarm that was left can't be returned to"
            );
        }
        let mut swarm = Swarm {
            context,
            minictl: Minictl { context },
            peers: BTreeMap::new(),
        };
        for node in context.docker.get::<Vec<Node>>("/nodes")? {
            let name = node.hostname().to_owned();
            if !node.is_ready() || swarm.peers.contains_key(&name) {
                fail!(
                    "Swarm's node {name} is not ready, or its name is not unique; repair it, or use `docker node rm`"
                );
            }
            let session = swarm.connect(&node)?;
            if !session.identify(&node.id)? {
                fail!(
                    "the address of {name} leads to another host, or it has another version of mini"
                );
            }
            swarm.peers.insert(name, Peer { node, session });
        }
        Ok(swarm)
    }

    fn connect(&self, node: &Node) -> Result<Session> {
        if self.context.docker.info.node_id() == Some(&node.id) {
            let mut command = self.minictl.command();
            command.args(["adopt", "--node"]);
            return Session::open(node.hostname(), command);
        }

        sys::debug_log::child_process("ssh", [node.hostname()]);
        let mut ssh = Command::new("ssh");
        ssh.args([
            "-T",
            "-oBatchMode=yes",
            "-oConnectTimeout=30",
            "-oServerAliveInterval=15",
        ]);
        // The user is root, as here, unless the configuration of ssh names one that has sudo.
        let address = node.address();
        let words = ["minictl", "--context=default", "adopt", "--node"];
        ssh.args(["--", address, &client::ssh::shell_line(address, &words)]);
        Session::open(node.hostname(), ssh)
    }

    fn peer(&self, name: &str) -> Result<&Peer> {
        self.peers
            .get(name)
            .ok_or_else(|| Error::Failed(format!("{name} has left the Swarm")))
    }

    fn session(&self, name: &str) -> Result<&Session> {
        Ok(&self.peer(name)?.session)
    }

    /// Asks all nodes at once, and returns their answers by host name.
    fn ask_all<T: Send>(
        &self,
        ask: impl Fn(&Session) -> Result<T> + Sync,
    ) -> Result<BTreeMap<String, T>> {
        in_parallel(&self.peers, |(name, peer)| {
            Ok((name.clone(), ask(&peer.session)?))
        })
        .into_iter()
        .collect()
    }

    /// Maps the ID of each container that runs for these services of the Swarm to its node.
    fn tasks<'s>(
        &self,
        services: impl IntoIterator<Item = &'s String>,
    ) -> Result<BTreeMap<String, String>> {
        let services: BTreeSet<_> = services.into_iter().cloned().collect();
        let by_node = self.ask_all(|node| node.tasks(&services))?;
        Ok(by_node
            .iter()
            .flat_map(|(node, ids)| ids.iter().map(|id| (id.clone(), node.clone())))
            .collect())
    }

    /// Says why a group is not ready in mini yet.
    fn pending(&self, group: &Group) -> Result<Option<String>> {
        let services = &group.services;
        let tasks = self.minictl.tasks()?;
        if let Some(why) = services.iter().find_map(|service| pending(service, &tasks)) {
            return Ok(Some(why));
        }
        for (node, port) in self.ask_all(|node| node.not_forwarded(&group.handed_over))? {
            if let Some(port) = port {
                return Ok(Some(format!(
                    "mini does not forward port {port} on {node} (see `minictl doctor`)"
                )));
            }
        }
        let ports: BTreeMap<_, _> = services
            .iter()
            .map(|service| (service.name.clone(), service.listens.clone()))
            .collect();
        let by_node = self.ask_all(|node| node.not_listening(&ports))?;
        Ok(by_node.into_values().flatten().next())
    }

    fn file(&self, stack: &str) -> PathBuf {
        self.context.directory().join(format!("{stack}.yaml"))
    }

    fn deploy(&self, group: &Group, option: &str) -> Result<()> {
        let stacks: BTreeSet<_> = group
            .services
            .iter()
            .map(|service| &service.stack)
            .collect();
        for stack in stacks {
            let file = format!("--compose-file={}", self.file(stack).display());
            self.minictl
                .run(&["stack", "up", "--with-registry-auth", option, &file, stack])?;
        }
        Ok(())
    }
}

/// Says why a service is not ready in mini yet. `tasks` are those of all services.
fn pending(service: &Service, tasks: &[TaskRow]) -> Option<String> {
    let Service { name, has_data, .. } = service;
    let own = || tasks.iter().filter(|task| task.service == *name);
    let ready = own().filter(|task| task.is_ready());
    let nodes: Vec<_> = ready.map(|task| task.node.as_str()).collect();
    if nodes.len() < service.tasks.len() {
        let states: BTreeSet<_> = own().map(TaskRow::error_or_state).collect();
        return Some(format!(
            "{name} has {} of {} tasks ({})",
            nodes.len(),
            service.tasks.len(),
            list(states)
        ));
    }
    let left = service
        .tasks
        .values()
        .find(|node| *has_data && !nodes.contains(&node.as_str()))?;
    Some(format!("{name} has no task with its data on {left}"))
}
