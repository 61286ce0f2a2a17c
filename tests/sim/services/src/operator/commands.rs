//! What the managers and `minictl` do for each action, with the product's own decisions.

use std::error::Error;
use std::time::Duration;

use compose::{FileSystem, PathKind, Request, Source};
use model::{
    Availability, Deployment, DeploymentOutcome, NodeState, OperationKind, Replicated, ServiceMode,
    VolumeOperation, VolumeRequest,
};
use orchestrator::reaper::may_run_unseen;
use orchestrator::stack::{self, DeploymentPlan, Operation};
use orchestrator::volumes::{self, Fences, Policies};
use orchestrator::{check, service};
use safeguards::backup::SafetyOverride;
use scenario::{Action, File, FileSettings, Link, Node, Outcome, Owner, Reply, Role, VolumeAction};
use spec::Timestamp;
use store::Change;

use super::Simulation;
use crate::leader::{Leader, new_id};

/// How often a command looks at its progress while nothing else happens.
pub(super) const POLL: Duration = Duration::from_secs(5);

/// How long a command waits for its result.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Enough time for a node to be marked as down, for its leases to expire, and for a failover.
const FAILOVER: Duration = Duration::from_mins(1);

/// A command that may still be running.
pub(super) struct Command {
    pub(super) reply: Reply,
    awaited: Option<Awaited>,
    deadline: Timestamp,
}

/// What a command waits for.
enum Awaited {
    /// The result of the deployment with this number.
    Deployment(String, u64),
    StackRemoval(String),
    /// The end of the operation with this ID.
    Operation(String),
    /// The volumes of the node with this ID have moved, or can't.
    Drain(String),
    /// The volumes of a host have moved, and its tasks have stopped, so that it can leave.
    Departure(Node),
    /// The tasks of the node with this ID have stopped, so that it can be removed.
    NodeRemoval(String),
}

/// What a command waits for, if anything, or why it is refused.
type Begun = Result<Option<Awaited>, Box<dyn Error>>;

impl Command {
    pub(super) fn has_ended(&self) -> bool {
        self.awaited.is_none()
    }
}

impl Simulation {
    pub(super) fn begin(&mut self, action: &Action) -> Command {
        let mut reply = Reply::done();
        let awaited = self.request(action, &mut reply.warnings);
        let awaited = awaited.unwrap_or_else(|why| {
            reply = Reply::new(Outcome::Refused, why.to_string());
            None
        });
        Command {
            reply,
            awaited,
            deadline: self.now + TIMEOUT,
        }
    }

    fn request(&mut self, action: &Action, warnings: &mut Vec<String>) -> Begun {
        match action {
            Action::Deploy {
                stack, file, prune, ..
            } => {
                return self.deploy(stack, file, *prune, warnings);
            }
            Action::DeployEach(stack, files) => {
                for file in files {
                    self.deploy(stack, file, false, warnings)?;
                    self.run_for(Duration::from_millis(200));
                }
            }
            Action::Rollback(name) => {
                let known = self.state.stacks().named(name).ok_or("no such stack")?;
                let ids = &mut || new_id(&mut self.rng);
                let plan = stack::roll_back(&self.state, known, None, self.now, ids);
                return Ok(Some(self.carry_out(name, plan?, warnings)));
            }
            Action::RemoveStack(name) => {
                let known = self.state.stacks().named(name).ok_or("no such stack")?;
                let changes = stack::remove(&self.state, known);
                warnings.extend(volumes::ended_protection(&self.state, &changes));
                self.commit(changes);
                return Ok(Some(Awaited::StackRemoval(name.clone())));
            }
            Action::Scale(name, replicas) => self.scale(name, *replicas, warnings)?,
            Action::Stop(stack, name) => {
                self.operate_service(stack, name, Operation::Stop { timeout_ms: None })?;
            }
            Action::Start(stack, name) => self.operate_service(stack, name, Operation::Start)?,
            Action::Run(node, volume) => {
                self.hosts[node.index()].run_guest(&self.state, volume, self.now)?;
            }
            Action::Tidy => {
                for host in &mut self.hosts {
                    host.guests.clear();
                    host.has_news = true;
                }
            }
            Action::Volume(name, action) => return self.operate(name, action, warnings),
            Action::Prune(node) => self.prune(*node)?,
            Action::Drain(node) => {
                let id = self.find_node(*node)?;
                self.change_node(&id, |node| node.spec.set_availability(Availability::Drain));
                return Ok(Some(Awaited::Drain(id)));
            }
            Action::Activate(node) => self.change_node(&self.find_node(*node)?, |node| {
                node.spec.set_availability(Availability::Active);
                node.leaving_since = None;
            }),
            Action::Leave(node) => return self.leave(*node),
            Action::RemoveNode(node) => return self.remove_node(&self.find_node(*node)?),
            Action::Rejoin(node) => self.rejoin(*node)?,
            Action::SaveManagers => self.saved = Some(self.state.clone()),
            Action::RestoreManagers => self.restore_managers(),
            Action::SetLink(node, link) => {
                self.hosts[node.index()].set_link(*link, self.now);
                self.wake_leader();
            }
            Action::SetDisk(node, state) => {
                let host = &mut self.hosts[node.index()];
                host.disk.state = *state;
                host.has_news = true;
            }
            Action::SaveDisk(node) => {
                let disk = &mut self.hosts[node.index()].disk;
                disk.image = disk.copies.clone();
            }
            Action::RestoreDisk(node) => {
                let host = &mut self.hosts[node.index()];
                host.set_link(Link::Off, self.now);
                host.disk.copies = host.disk.image.clone();
                host.set_link(Link::Up, self.now);
                self.wake_leader();
            }
            Action::JumpClock(node, ms) => self.hosts[node.index()].clock_offset_ms += ms,
            Action::SetRegistry { is_away } => self.is_registry_away = *is_away,
            Action::Wait => self.run_for(FAILOVER),
            Action::ProjectUp(..)
            | Action::ProjectRun(..)
            | Action::StackRun { .. }
            | Action::Restart(_)
            | Action::Clone(_)
            | Action::CreateOverSsh(..)
            | Action::SetSite { .. } => {
                unreachable!("only scripts for a lab have {action:?}")
            }
        }
        Ok(None)
    }

    /// Ends a command if it has its result.
    pub(super) fn follow(&mut self, command: &mut Command) {
        let Some(awaited) = &command.awaited else {
            return;
        };
        let is_late = self.now >= command.deadline;
        let result = match awaited {
            Awaited::Deployment(name, number) => self.deployment_result(name, *number),
            Awaited::StackRemoval(name) => {
                self.state.stacks().named(name).is_none().then_some(Ok(()))
            }
            Awaited::Operation(id) => {
                let operation = self.state.operations().get(id).expect("it is kept");
                let error = Some(operation.error.clone()).filter(|error| !error.is_empty());
                operation
                    .has_ended()
                    .then(|| error.map_or(Ok(()), |error| Err(error.into())))
            }
            Awaited::Drain(id) => self.drain_result(id, &mut command.reply.warnings),
            Awaited::Departure(node) => result_of(self.leave(*node)),
            Awaited::NodeRemoval(id) => result_of(self.remove_node(id)),
        };
        match result {
            Some(Ok(())) => {}
            Some(Err(why)) => {
                command.reply.outcome = Outcome::Failed;
                command.reply.error = why.to_string();
            }
            None if is_late => command.reply.outcome = Outcome::TimedOut,
            None => return,
        }
        command.reply.schemas = self.schemas();
        command.awaited = None;
    }

    fn deploy(
        &mut self,
        name: &str,
        file: &File,
        prune: bool,
        warnings: &mut Vec<String>,
    ) -> Begun {
        let settings = FileSettings {
            image: "registry.example.org/app".to_owned(),
            shared: "/dev/shm/scenario".to_owned(),
            backups: "/backups".to_owned(),
            replicate_every: "20s",
            restart_delay: "20s",
        };
        let yaml = file.text(&Owner::Stack(name.to_owned()), &settings);
        let loaded = compose::load(&Request {
            stack: name.to_owned(),
            files: vec![Source::Stdin(yaml)],
            directory: "/".into(),
            file_system: FileSystem::new(
                |_| Err(std::io::ErrorKind::NotFound.into()),
                |_| PathKind::Missing,
            ),
            ..Request::default()
        });
        let mut spec = loaded.expect("the operator's file is valid").stack;
        spec.prune = prune;
        // The managers ask the nodes for their volumes first.
        for host in &mut self.hosts {
            host.has_news = true;
        }
        self.work();
        let ids = &mut || new_id(&mut self.rng);
        let plan = stack::deploy(&self.state, &spec, "stack up", self.now, ids);
        Ok(Some(self.carry_out(name, plan?, warnings)))
    }

    fn carry_out(&mut self, name: &str, plan: DeploymentPlan, told: &mut Vec<String>) -> Awaited {
        told.extend(plan.warnings);
        self.commit(plan.changes);
        Awaited::Deployment(name.to_owned(), plan.deployment)
    }

    /// Returns the result that the record of a deployment has.
    fn deployment_result(&self, name: &str, number: u64) -> Option<Result<(), Box<dyn Error>>> {
        let known = self.state.stacks().named(name);
        let id = known.map(|stack| Deployment::id_of(&stack.id, number));
        let Some(deployment) = id.and_then(|id| self.state.deployments().get(&id)) else {
            return Some(Err("its record is gone".into()));
        };
        match deployment.outcome() {
            DeploymentOutcome::Pending => None,
            DeploymentOutcome::Succeeded => Some(Ok(())),
            _ => Some(Err(deployment.error.as_str().into())),
        }
    }

    fn scale(
        &mut self,
        name: &str,
        replicas: u64,
        told: &mut Vec<String>,
    ) -> Result<(), Box<dyn Error>> {
        let view = &self.state;
        let known = view.services().named(name).filter(|found| !found.removing);
        let known = known.ok_or("no such service")?;
        let mut spec = known.spec.clone();
        spec.mode = Some(ServiceMode::Replicated(Replicated { replicas }));
        told.extend(check::service(view, &spec)?);
        let ids = &mut || new_id(&mut self.rng);
        let applied = service::apply_spec(view, Some(known), spec, &known.stack_id, self.now, ids);
        told.extend(volumes::ended_protection(view, &applied.changes));
        self.commit(applied.changes);
        Ok(())
    }

    fn operate_service(
        &mut self,
        stack: &str,
        name: &str,
        operation: Operation,
    ) -> Result<(), Box<dyn Error>> {
        let known = self.state.services().named(&format!("{stack}/{name}"));
        let known = known.filter(|found| !found.removing);
        let known = known.ok_or("no such service")?;

        let ids = &mut || new_id(&mut self.rng);
        let changes = stack::operate(&self.state, &[known], operation, self.now, ids)?;
        self.commit(changes);
        Ok(())
    }

    fn operate(&mut self, name: &str, action: &VolumeAction, told: &mut Vec<String>) -> Begun {
        let id = new_id(&mut self.rng);
        let mut request = VolumeRequest {
            volume: name.to_owned(),
            ..VolumeRequest::default()
        };
        let kind = match action {
            VolumeAction::Move(node) => {
                request.to = self.find_node(*node)?;
                OperationKind::Move
            }
            VolumeAction::Failover(node) => {
                if let Some(node) = node {
                    request.to = self.find_node(*node)?;
                }
                OperationKind::Failover
            }
            VolumeAction::Snapshot(snapshot) => {
                request.snapshot.clone_from(snapshot);
                OperationKind::Snapshot
            }
            VolumeAction::RestoreSnapshot(snapshot) => {
                request.snapshot.clone_from(snapshot);
                OperationKind::Restore
            }
            VolumeAction::Backup { takes_over, number } => {
                self.backup_ids.insert(*number, id.clone());
                request.set_safety_override(takes_over.then_some(SafetyOverride::TakeOver).into());
                OperationKind::Backup
            }
            VolumeAction::Verify => OperationKind::Verify,
            VolumeAction::Drill => OperationKind::Drill,
            VolumeAction::RestoreBackup => {
                request.at = Some(safeguards::backup::LATEST);
                OperationKind::Restore
            }
            VolumeAction::RestoreById(number) => {
                let made = self.backup_ids.get(number);
                request.backup_id = made.ok_or("there is no such backup")?.clone();
                OperationKind::Restore
            }
            VolumeAction::Remove(node) => {
                request.on = self.find_node(*node)?;
                OperationKind::Remove
            }
            VolumeAction::Cancel => return self.cancel(name).map(|()| None),
        };
        request.set_kind(kind);
        let operation = volumes::begin(&self.state, &request, self.now)?;
        told.extend_from_slice(&operation.warnings);
        let operation = VolumeOperation {
            id: id.clone(),
            ..operation
        };
        self.commit(volumes::create(&self.state, operation));
        Ok(Some(Awaited::Operation(id)))
    }

    fn cancel(&mut self, name: &str) -> Result<(), Box<dyn Error>> {
        let view = &self.state;
        let operation = view
            .volumes_named(name)
            .find_map(|volume| volumes::relocation_of(view, volume));
        let changes = volumes::cancel(view, operation.ok_or("nothing to cancel")?, self.now);
        self.commit(changes?);
        Ok(())
    }

    fn prune(&mut self, node: Node) -> Result<(), Box<dyn Error>> {
        let host = &mut self.hosts[node.index()];
        if host.link == Link::Off {
            return Err("the host is off".into());
        }
        let mut unused = host.disk.copies.clone();
        unused.retain(|copy| {
            copy.role == Role::Live
                && !host.mounts(&copy.volume.name)
                && !host.jobs.orders.needed.contains(&copy.volume.id)
        });
        host.has_news = true;
        for copy in unused {
            host.disk.remove(&copy.volume, &Role::Live)?;
        }
        Ok(())
    }

    fn drain_result(
        &self,
        id: &str,
        warnings: &mut Vec<String>,
    ) -> Option<Result<(), Box<dyn Error>>> {
        let view = &self.state;
        let policies = Policies::of(view);
        let mut staying = Vec::new();
        for volume in view.volumes().iter() {
            if volumes::status(view, &policies, volume, self.now).leaves == id {
                let is_moving = volumes::relocation_of(view, volume).is_some();
                return (!is_moving)
                    .then(|| Err(format!("volume {} can't move", volume.name).into()));
            } else if volume.node_id == id {
                staying.push(format!("volume {} stays", volume.name));
            }
        }
        warnings.extend(staying);
        Some(Ok(()))
    }

    /// Returns the ID of the node with a host name. Of several, it is the one that has joined last.
    fn find_node(&self, node: Node) -> Result<String, Box<dyn Error>> {
        let name = node.to_string();
        let nodes = self.state.nodes().iter();
        let named = nodes.filter(|known| known.description.hostname == name);
        let newest = named.max_by_key(|known| known.meta.created_at);
        Ok(newest.ok_or("no such node")?.id.clone())
    }

    fn change_node(&mut self, id: &str, change: impl FnOnce(&mut model::Node)) {
        let Some(known) = self.state.nodes().get(id) else {
            return;
        };
        let mut node = model::Node::clone(known);
        change(&mut node);
        if node != **known {
            self.commit(vec![Change::update(node)]);
        }
    }

    fn mark_leaving(&mut self, id: &str) {
        let now = self.now;
        self.change_node(id, |node| {
            node.spec.set_availability(Availability::Drain);
            if node.leaving_since.is_none() {
                node.leaving_since = Some(now);
            }
        });
    }

    /// Takes the next step in moving the volumes of a node that is to go. Returns whether all have.
    fn hand_over(&mut self, id: &str) -> Result<bool, Box<dyn Error>> {
        let node = self.state.nodes().get(id).ok_or("no such node")?;
        let departure = volumes::departure(&self.state, node, self.now);
        if let Some(why) = departure.refusal(node) {
            return Err(why.into());
        }
        self.commit(departure.changes);
        Ok(!departure.is_moving)
    }

    /// Takes the next step of `cluster leave`.
    fn leave(&mut self, node: Node) -> Begun {
        let session = self.hosts[node.index()].session();
        let id = session.ok_or("no manager answers")?.clone();
        if self.hand_over(&id)? {
            self.mark_leaving(&id);
            let host = &mut self.hosts[node.index()];
            if !host.has_living_tasks() {
                host.leave(self.now);
                self.change_node(&id, |node| node.status.set_state(NodeState::Disconnected));
                return Ok(None);
            }
        }
        Ok(Some(Awaited::Departure(node)))
    }

    /// Takes the next step of `node rm`, which is forced and allows duplicate tasks.
    fn remove_node(&mut self, id: &str) -> Begun {
        if self.state.nodes().get(id).is_none() {
            return Ok(None);
        } else if !self.hand_over(id)? {
            return Ok(Some(Awaited::NodeRemoval(id.to_owned())));
        }
        let view = &self.state;
        let node = view.nodes().get(id).expect("it was just seen");
        let state = node.status.state();
        let has_tasks = view
            .tasks_on(id)
            .any(|task| !task.status.state().is_final() || may_run_unseen(view, task));
        if has_tasks && !state.is_away() {
            self.mark_leaving(id);
            return Ok(Some(Awaited::NodeRemoval(id.to_owned())));
        }
        if state == NodeState::Down && volumes::holds_leases(view, id) {
            return Err("it may still run tasks that must never run twice".into());
        }
        let mut changes = volumes::leave_behind(view, node);
        changes.push(Change::remove(&**node));
        self.commit(changes);
        Ok(None)
    }

    fn rejoin(&mut self, node: Node) -> Result<(), Box<dyn Error>> {
        let old = self.find_node(node);
        self.hosts[node.index()].leave(self.now);
        self.join(node);
        self.work();
        match old {
            Ok(id) => self.remove_node(&id).map(drop),
            Err(_) => Ok(()),
        }
    }

    fn restore_managers(&mut self) {
        self.state = self.saved.clone().expect("the managers were saved");
        self.leader = Leader::default();
        self.fences = Fences::default();
        self.commit(volumes::inherit(&self.state));
        self.wake_leader();
        for host in &mut self.hosts {
            host.silent_since = self.now;
            host.reconnect();
        }
    }
}

/// Returns the result of a command that takes several steps, if the last one has ended it.
fn result_of(step: Begun) -> Option<Result<(), Box<dyn Error>>> {
    match step {
        Ok(Some(_)) => None,
        ended => Some(ended.map(drop)),
    }
}
