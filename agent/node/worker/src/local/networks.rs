//! Local copies of the cluster's networks: created for the first task, removed with the last. Later
//! changes arrive when the node is programmed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use engine::{Driver, Engine, ErrorKind, NetworkSpec, OverlaySpec};
use model::{Network, NodeNetwork};

use crate::assigned_task::AssignedTask;
use crate::failure::Failure;

/// Marks a network that is one of the cluster's, and says which.
pub(super) const NETWORK_LABEL: &str = engine::CLUSTER_NETWORK_LABEL;
/// Marks a macvlan or ipvlan network that was created for tasks. Its value has the settings.
const SETTINGS_LABEL: &str = "mini.network.settings";
/// Options that set the MTU.
const OPTIONS: [&str; 2] = ["mtu", "com.docker.network.driver.mtu"];

/// Tracks which tasks use which networks.
#[derive(Debug, Default)]
pub(super) struct Networks {
    users: Mutex<Users>,
}

#[derive(Debug, Default)]
struct Users {
    /// Tasks, by name of the network.
    tasks: BTreeMap<String, BTreeSet<String>>,
    /// Names of networks that are kept for standalone containers.
    offered: BTreeSet<String>,
}

impl Users {
    fn add(&mut self, network: &str, task: &str) {
        let tasks = self.tasks.entry(network.to_owned()).or_default();
        tasks.insert(task.to_owned());
    }

    fn need(&self, network: &str) -> bool {
        self.tasks.contains_key(network) || self.offered.contains(network)
    }
}

impl Networks {
    /// A container of the task is on these networks already.
    pub(super) fn note<'a>(&self, task: &str, networks: impl Iterator<Item = &'a str>) {
        let mut users = self.users();
        for network in networks {
            users.add(network, task);
        }
    }

    /// Creates a task's missing networks.
    pub(super) fn ensure(&self, engine: &Engine, assigned: &AssignedTask) -> Result<(), Failure> {
        // One at a time: tasks of one service come together.
        let mut users = self.users();
        for network in &assigned.networks {
            ensure(engine, network, &assigned.task.node_id)?;
            users.add(&network.spec.name, &assigned.task.id);
        }
        for of_node in &assigned.revision.task.node_networks {
            let name = &of_node.attachment.network;
            if let Some(network) = &of_node.network {
                ensure_on_node(engine, name, network)?;
            }
            users.add(name, &assigned.task.id);
        }
        Ok(())
    }

    /// Keeps these networks on this node even without tasks, replacing the previous set. Returns a
    /// one-sentence warning for each network that this node can't have.
    pub(super) fn offer(
        &self,
        engine: &Engine,
        networks: &[Arc<Network>],
        node_id: &str,
    ) -> Vec<String> {
        let mut users = self.users();
        let mut warnings = Vec::new();
        let names = networks.iter().map(|network| network.spec.name.clone());
        let before = std::mem::replace(&mut users.offered, names.collect());
        for network in networks {
            if let Err(failure) = ensure(engine, network, node_id) {
                warnings.push(failure.to_string());
            }
        }
        for network in before.iter().filter(|network| !users.need(network)) {
            if let Err(failure) = remove(engine, network) {
                warnings.push(failure.to_string());
            }
        }
        warnings
    }

    /// Removes the networks that nobody uses now that the task is gone.
    pub(super) fn release(&self, engine: &Engine, task: &str) -> Result<(), Failure> {
        let mut users = self.users();
        let mut unused = Vec::new();
        for (network, tasks) in &mut users.tasks {
            if tasks.remove(task) && tasks.is_empty() {
                unused.push(network.clone());
            }
        }
        users.tasks.retain(|_, tasks| !tasks.is_empty());
        for network in unused.iter().filter(|network| !users.need(network)) {
            remove(engine, network)?;
        }
        Ok(())
    }

    /// Removes the networks that were made here and that nobody uses.
    pub(super) fn sweep(&self, engine: &Engine) -> Result<(), Failure> {
        let users = self.users();
        for network in engine.networks().list()? {
            if is_for_tasks(&network) && !users.need(&network.name) {
                remove(engine, &network.name)?;
            }
        }
        Ok(())
    }

    fn users(&self) -> MutexGuard<'_, Users> {
        self.users.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn ensure(engine: &Engine, network: &Network, node_id: &str) -> Result<(), Failure> {
    let name = &network.spec.name;
    let mut spec = overlay(network, node_id)?;
    match find(engine, name)? {
        Some(known) if known.driver != Driver::Overlay => {
            return Err(Failure::Invalid(format!(
                "this node and the cluster both have a network {name}; remove one of them"
            )));
        }
        // An earlier network had this name. Removing it fails if it is in use.
        Some(known) if known.id != network.id => engine.networks().remove(name)?,
        // The programmed slices are newer than those of a task that waited for a pull.
        Some(known) => spec.slices = known.slices,
        None => {}
    }
    engine.networks().put_overlay(&spec)?;
    Ok(())
}

/// Creates a network that only this node has, or creates it again if its settings have changed.
fn ensure_on_node(engine: &Engine, name: &str, network: &NodeNetwork) -> Result<(), Failure> {
    let (driver, subnets) = network.parse().map_err(engine::Error::from)?;
    let settings = serde_json::json!([driver.to_string(), subnets, network.options]).to_string();

    match find(engine, name)? {
        Some(known) if known.labels.get(SETTINGS_LABEL) == Some(&settings) => return Ok(()),
        Some(known) if !is_for_tasks(&known) => {
            return Err(Failure::Invalid(format!(
                "this node has a network {name} already; remove it, or declare it as `external`"
            )));
        }
        Some(_) => match engine.networks().remove(name) {
            Err(error) if error.kind() == ErrorKind::Conflict => {
                return Err(Failure::Invalid(format!(
                    "network {name} has other settings, and tasks still use it; run `minictl down` first, or give it another name"
                )));
            }
            removed => removed?,
        },
        None => {}
    }

    let mut labels = network.labels.clone();
    labels.insert(SETTINGS_LABEL.to_owned(), settings);
    engine.networks().create(&NetworkSpec {
        name: name.to_owned(),
        driver,
        subnets,
        ipv6: network.ipv6,
        internal: network.internal,
        labels,
        options: network.options.clone(),
    })?;
    Ok(())
}

/// Whether the worker has created a network, and so has to remove it.
fn is_for_tasks(network: &engine::Network) -> bool {
    network.driver == Driver::Overlay || network.labels.contains_key(SETTINGS_LABEL)
}

/// The network as this node has it.
fn overlay(network: &Network, node_id: &str) -> Result<OverlaySpec, Failure> {
    let name = &network.spec.name;
    let range = |text: &str| {
        text.parse().map_err(|_| {
            Failure::Invalid(format!(
                "network {name}: `{text}` is not a range of IPv4 addresses"
            ))
        })
    };
    let own = network
        .slices
        .iter()
        .filter(|slice| slice.node_id == node_id);
    let slices: Vec<_> = own
        .map(|slice| range(&slice.subnet))
        .collect::<Result<_, _>>()?;
    if slices.is_empty() {
        return Err(Failure::Invalid(format!(
            "waiting for the managers to send addresses for this node on network {name}"
        )));
    }
    let mut labels = network.spec.labels.clone();
    labels.insert(NETWORK_LABEL.to_owned(), network.id.clone());
    let options = &network.spec.options;
    let mtu = OPTIONS.iter().find_map(|option| options.get(*option));
    let number = |text: &String| match text.parse() {
        Ok(number) if (68..=65535).contains(&number) => Ok(number),
        _ => Err(Failure::Invalid(format!(
            "network {name}: its mtu `{text}` is not a number from 68 to 65535"
        ))),
    };
    Ok(OverlaySpec {
        id: network.id.clone(),
        name: name.clone(),
        subnet: range(&network.subnet)?,
        slices,
        ipv6: network.ipv6_prefix(),
        internal: network.spec.internal,
        attachable: network.spec.attachable,
        encrypted: network.spec.encrypted,
        isolated: *name == model::network::INGRESS,
        mtu: mtu.map(number).transpose()?,
        labels,
    })
}

fn find(engine: &Engine, name: &str) -> Result<Option<engine::Network>, Failure> {
    Ok(engine
        .networks()
        .list()?
        .into_iter()
        .find(|network| network.name == *name))
}

fn remove(engine: &Engine, name: &str) -> Result<(), Failure> {
    match find(engine, name)? {
        Some(network) if is_for_tasks(&network) => {}
        _ => return Ok(()),
    }
    match engine.networks().remove(name) {
        // A standalone container uses it, or it is already gone.
        Err(error) if matches!(error.kind(), ErrorKind::Conflict | ErrorKind::NotFound) => Ok(()),
        other => other.map_err(Failure::from),
    }
}
