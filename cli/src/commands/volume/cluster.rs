//! Decides whether a command is about a volume of the cluster.

use client::Client;
use engine::{Engine, ErrorKind};

use crate::arguments::volume::local::Scope;
use crate::failure::Failure;
use crate::invocation::Invocation;

pub(super) use crate::cluster_volumes::{list, request, run};

impl Scope {
    /// The managers, unless the name stands for a volume of this host that no service uses.
    pub(super) fn managers(
        &self,
        name: &str,
        invocation: &Invocation,
    ) -> Result<Option<Client>, Failure> {
        if self.local {
            return Ok(None);
        } else if self.node.is_some() || !invocation.is_local() {
            return invocation.client().map(Some);
        }
        let Some(client) = invocation.manager()? else {
            return Ok(None);
        };
        let Some(node) = own_node(&client, invocation)? else {
            return Ok(Some(client));
        };
        let engine = invocation.engine()?;
        let Some(volume) = engine
            .volumes()
            .list()?
            .into_iter()
            .find(|volume| volume.name == name)
        else {
            return Ok(Some(client));
        };
        let mut found = list(&client)?;
        found.retain(|volume| {
            volume.name == name
                && (!volume.users.is_empty()
                    || volume.node != node
                    || volume
                        .snapshots
                        .iter()
                        .any(|snapshot| snapshot.node != node))
        });
        let is_task =
            |user: &engine::Container| user.record.labels.contains_key(engine::TASK_LABEL);
        // The managers may not know a new volume yet.
        let tasks: Vec<_> = engine
            .containers()
            .list(false)?
            .into_iter()
            .filter(is_task)
            .collect();
        let has_task = engine::docker::volume::users(&volume, &tasks) > 0;
        Ok((has_task || !found.is_empty()).then_some(client))
    }
}

/// Explains that a volume is missing on this host but is on other nodes, if this is a manager that
/// knows so. `volume ls` lists such volumes, so "no such volume" would mislead.
pub(super) fn elsewhere(engine: &Engine, name: &str, invocation: &Invocation) -> Option<String> {
    let error = engine.volumes().get(name).err()?;
    if error.kind() != ErrorKind::NotFound {
        return None;
    }
    let client = invocation.manager().ok()??;
    let own = own_node(&client, invocation).ok()??;
    let listed = list(&client).ok()?.into_iter();
    let others = listed.filter(|volume| volume.name == name && volume.node != own);
    let nodes = others
        .map(|volume| volume.node)
        .collect::<Vec<_>>()
        .join(", ");
    (!nodes.is_empty()).then(|| format!("volume {name} is not on this host, but on {nodes}"))
}

/// The name of this host's node, if this command can read its volumes.
pub(super) fn own_node(
    client: &Client,
    invocation: &Invocation,
) -> Result<Option<String>, Failure> {
    let can_read = invocation.is_local() && sys::user_namespace::ordinary_user().is_none();
    can_read.then(|| Ok(client.host()?.hostname)).transpose()
}
