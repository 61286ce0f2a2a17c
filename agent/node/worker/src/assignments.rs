//! The tasks assigned to this node, and the objects they need. Pure.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use api::v1::assignment::Object;
use api::v1::assignment_key::Kind;
use api::v1::{Assignment, AssignmentKey};
use model::{Config, EndpointState, Network, PublishMode, Revision, Slice, Task, TaskSpec};
use safeguards::stop::{DRAIN_TIMEOUT, MEMBER_GRACE_PERIOD};

use crate::assigned_task::{AssignedTask, is_named, is_of_every_node};
use crate::drain::StopPlan;
use crate::fabric::AssignedState;

/// What the managers have assigned to this node.
#[derive(Debug, Default)]
pub(crate) struct Assignments {
    tasks: BTreeMap<String, Task>,
    revisions: BTreeMap<String, Arc<Revision>>,
    configs: BTreeMap<String, Arc<Config>>,
    assigned_state: AssignedState,
    /// Whether that has changed since it was taken last.
    has_changed: bool,
}

/// A dependency of a task that has not arrived yet.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Missing {
    what: &'static str,
    name: String,
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "waiting for the managers to send {} {}",
            self.what, self.name
        )
    }
}

impl Assignments {
    /// Applies assignments. With `complete`, removes all others.
    pub(crate) fn apply(
        &mut self,
        complete: bool,
        put: Vec<Assignment>,
        remove: Vec<AssignmentKey>,
    ) {
        if complete {
            *self = Assignments {
                has_changed: true,
                ..Assignments::default()
            };
        }
        let assigned_state = &mut self.assigned_state;
        for key in remove {
            match key.kind() {
                Kind::Task => drop(self.tasks.remove(&key.id)),
                Kind::Revision => drop(self.revisions.remove(&key.id)),
                Kind::Config => drop(self.configs.remove(&key.id)),
                Kind::Secret => {
                    self.has_changed |= assigned_state.secrets.remove(&key.id).is_some()
                }
                Kind::Network => {
                    self.has_changed |= assigned_state.networks.remove(&key.id).is_some()
                }
                Kind::Peer => self.has_changed |= assigned_state.peers.remove(&key.id).is_some(),
                Kind::Endpoints => {
                    self.has_changed |= assigned_state.endpoints.remove(&key.id).is_some()
                }
            }
        }
        for object in put.into_iter().filter_map(|assignment| assignment.object) {
            match object {
                Object::Task(task) => drop(self.tasks.insert(task.id.clone(), task)),
                Object::Revision(revision) => {
                    self.revisions
                        .insert(revision.id.clone(), Arc::new(revision));
                }
                Object::Config(config) => {
                    self.configs.insert(config.id.clone(), Arc::new(config));
                }
                Object::Secret(secret) => {
                    self.has_changed |=
                        put_in(&mut assigned_state.secrets, secret.id.clone(), secret);
                }
                Object::Network(network) => {
                    self.has_changed |=
                        put_in(&mut assigned_state.networks, network.id.clone(), network);
                }
                Object::Peer(peer) => {
                    self.has_changed |=
                        put_in(&mut assigned_state.peers, peer.node_id.clone(), peer);
                }
                Object::Endpoints(service) => {
                    self.has_changed |= put_in(
                        &mut assigned_state.endpoints,
                        service.service_id.clone(),
                        service,
                    );
                }
            }
        }
    }

    /// The assignments that affect the network; `None` if unchanged since the last call.
    pub(crate) fn take_changed_state(&mut self) -> Option<AssignedState> {
        std::mem::take(&mut self.has_changed).then(|| self.assigned_state.clone())
    }

    /// How a task would stop now.
    pub(crate) fn stop_plan(&self, task: &Task) -> StopPlan {
        let mut plan = StopPlan {
            drains: task.draining_since.is_some(),
            terms: task.stop_terms.unwrap_or_default(),
            ..StopPlan::default()
        };
        if let Some(service) = self.assigned_state.endpoints.get(&task.service_id)
            && plan.drains
        {
            plan.drain_timeout = service.drain_ms.map(Duration::from_millis);
            plan.is_site = service
                .ports
                .iter()
                .any(|port| port.mode() == PublishMode::Http);
            plan.successor_serves = service
                .endpoints
                .iter()
                .any(|other| other.task_id != task.id && other.state() == EndpointState::Ready);
        }
        if task.membership.is_some() && !plan.is_site {
            plan.drain_timeout.get_or_insert(Duration::ZERO);
        }
        if let Some(timeout) = plan.terms.timeout_ms.map(Duration::from_millis) {
            plan.drain_timeout = Some(timeout.min(plan.drain_timeout.unwrap_or(DRAIN_TIMEOUT)));
        }
        plan
    }

    pub(crate) fn tasks(&self) -> &BTreeMap<String, Task> {
        &self.tasks
    }

    /// Forgets a task that the managers don't know.
    pub(crate) fn forget(&mut self, task: &str) {
        self.tasks.remove(task);
    }

    /// Returns what a task runs, if that has arrived.
    pub(crate) fn spec(&self, task: &Task) -> Option<&TaskSpec> {
        let id = Revision::id_of(&task.service_id, task.revision);
        Some(&self.revisions.get(&id)?.task)
    }

    /// A task's stop grace period, unless it is the usual one.
    pub(crate) fn grace(&self, task: &Task) -> Option<Duration> {
        let terms = task.stop_terms.unwrap_or_default();
        let own = || self.spec(task)?.container.stop_grace_ms;
        let default = task.membership.map(|_| MEMBER_GRACE_PERIOD);
        terms
            .timeout_ms
            .or_else(own)
            .map(Duration::from_millis)
            .or(default)
    }

    /// Everything needed to run a task, or the missing dependency.
    pub(crate) fn assigned_task(&self, task: &Task) -> Result<AssignedTask, Missing> {
        let id = Revision::id_of(&task.service_id, task.revision);
        let revision = self.revisions.get(&id).ok_or(Missing {
            what: "revision",
            name: id,
        })?;
        let container = &revision.task.container;
        let attachments = revision.task.networks.iter();
        Ok(AssignedTask {
            networks: attachments
                .filter(|attachment| !is_of_every_node(attachment))
                .map(|attachment| {
                    let is = |network: &Network| is_named(network, &attachment.network);
                    let network = find(
                        &self.assigned_state.networks,
                        "network",
                        &attachment.network,
                        is,
                    )?;
                    let own = |slice: &Slice| slice.node_id == task.node_id;
                    if network.slices.iter().any(own) {
                        Ok(network)
                    } else {
                        Err(Missing {
                            what: "addresses for this node on network",
                            name: network.spec.name.clone(),
                        })
                    }
                })
                .collect::<Result<_, _>>()?,
            secrets: each(container.secrets.iter().map(|file| &file.source), |name| {
                find(&self.assigned_state.secrets, "secret", name, |secret| {
                    secret.spec.name == *name
                })
            })?,
            configs: each(container.configs.iter().map(|file| &file.source), |name| {
                find(&self.configs, "config", name, |config| {
                    config.spec.name == *name
                })
            })?,
            task: task.clone(),
            revision: revision.clone(),
        })
    }
}

/// Returns whether it changed.
fn put_in<T: PartialEq>(all: &mut BTreeMap<String, Arc<T>>, id: String, object: T) -> bool {
    let is_same = all.get(&id).is_some_and(|known| **known == object);
    if !is_same {
        all.insert(id, Arc::new(object));
    }
    !is_same
}

fn each<'a, T>(
    names: impl Iterator<Item = &'a String>,
    find: impl Fn(&String) -> Result<T, Missing>,
) -> Result<Vec<T>, Missing> {
    names.map(find).collect()
}

fn find<T>(
    all: &BTreeMap<String, Arc<T>>,
    what: &'static str,
    name: &str,
    is: impl Fn(&T) -> bool,
) -> Result<Arc<T>, Missing> {
    let found = all.values().find(|one| is(one));
    found.cloned().ok_or_else(|| Missing {
        what,
        name: name.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use api::v1::assignment::Object;
    use api::v1::assignment_key::Kind;
    use api::v1::{Assignment, AssignmentKey};
    use model::{FileReference, NetworkAttachment, Revision, Secret, Task};

    use super::Assignments;

    fn put(object: Object) -> Assignment {
        Assignment {
            object: Some(object),
        }
    }

    fn task() -> Task {
        Task {
            id: "t".to_owned(),
            service_id: "s".to_owned(),
            node_id: "w".to_owned(),
            revision: 2,
            ..Task::default()
        }
    }

    #[test]
    fn a_task_waits_for_what_it_needs() {
        let mut revision = Revision {
            id: "s.2".to_owned(),
            ..Revision::default()
        };
        revision.task.container.secrets.push(FileReference {
            source: "password".to_owned(),
            ..FileReference::default()
        });
        revision.task.networks = ["host", "front"].map(NetworkAttachment::new).to_vec();
        let mut secret = Secret {
            id: "x".to_owned(),
            ..Secret::default()
        };
        secret.spec.name = "password".to_owned();
        let mut network = model::Network {
            id: "n".to_owned(),
            ..Default::default()
        };
        network.spec.name = "front".to_owned();
        let mut sliced = network.clone();
        sliced.slices = vec![model::Slice {
            node_id: "w".to_owned(),
            subnet: "10.0.1.0/28".to_owned(),
        }];

        let mut all = Assignments::default();
        let check = |all: &Assignments, missing: &str| match all.assigned_task(&task()) {
            Err(found) => assert_eq!(
                found.to_string(),
                format!("waiting for the managers to send {missing}")
            ),
            Ok(_) => assert_eq!(missing, ""),
        };
        all.apply(true, vec![put(Object::Task(task()))], Vec::new());
        check(&all, "revision s.2");
        all.apply(false, vec![put(Object::Revision(revision))], Vec::new());
        check(&all, "network front");
        all.apply(false, vec![put(Object::Network(network))], Vec::new());
        check(&all, "addresses for this node on network front");
        all.apply(false, vec![put(Object::Network(sliced))], Vec::new());
        check(&all, "secret password");
        all.apply(false, vec![put(Object::Secret(secret))], Vec::new());
        check(&all, "");
        let assigned = all.assigned_task(&task()).expect("complete");
        assert_eq!((assigned.networks.len(), assigned.secrets.len()), (1, 1));
        let key = AssignmentKey {
            kind: Kind::Secret.into(),
            id: "x".to_owned(),
        };
        all.apply(false, Vec::new(), vec![key]);
        check(&all, "secret password");
        assert!(all.take_changed_state().is_some());
        all.apply(false, vec![put(Object::Task(task()))], Vec::new());
        assert!(
            all.take_changed_state().is_none(),
            "a task changes nothing of the network"
        );
        all.apply(true, Vec::new(), Vec::new());
        assert!(all.take_changed_state().is_some());
        assert!(all.tasks().is_empty());
        check(&all, "revision s.2");
    }
}
