//! Volumes of the cluster: whether a command is about one, and the operations on it.

use std::thread::sleep;
use std::time::{Duration, Instant};

use api::v1::{ListVolumesRequest, OperationRequest, OperationView, VolumeSummary};
use clap::builder::NonEmptyStringValueParser;
use model::{OperationKind, VolumeOperation, VolumeRequest};

use crate::context::Context;
use crate::failure::{Failure, print_stderr, warn};
use crate::remote::{self, Client};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long a node may take to report a volume that was just created.
const REPORT_TIME: Duration = Duration::from_secs(3);

/// Chooses among volumes with the same name.
#[derive(Debug, clap::Args)]
pub(super) struct Scope {
    /// Use the volume of this node, if several nodes have one with that name
    #[arg(long, value_name = "NODE", value_parser = NonEmptyStringValueParser::new())]
    pub(super) node: Option<String>,
    /// Use the volume of this host, and don't ask the managers
    #[arg(long, conflicts_with = "node")]
    local: bool,
}

impl Scope {
    /// The managers, unless the name stands for a volume of this host that no service uses.
    pub(super) fn managers(
        &self,
        name: &str,
        context: &Context,
    ) -> Result<Option<Client>, Failure> {
        if self.local {
            return Ok(None);
        } else if self.node.is_some() || !context.is_local() {
            return Client::of(context).map(Some);
        }
        let Some(client) = remote::manager(context)? else {
            return Ok(None);
        };
        let Some(node) = own_node(&client, context)? else {
            return Ok(Some(client));
        };
        let engine = context.engine()?;
        let Some(volume) = engine.volumes()?.into_iter().find(|it| it.name == name) else {
            return Ok(Some(client));
        };
        let mut found = list(&client)?;
        found.retain(|it| {
            it.name == name
                && (!it.users.is_empty()
                    || it.node != node
                    || it.snapshots.iter().any(|it| it.node != node))
        });
        let is_task =
            |user: &engine::Container| user.record.labels.contains_key(engine::TASK_LABEL);
        // The managers may not know a new volume yet.
        let tasks = Vec::from_iter(engine.containers(false)?.into_iter().filter(is_task));
        let has_task = engine::docker::volume::users(&volume, &tasks) > 0;
        Ok((has_task || !found.is_empty()).then_some(client))
    }
}

/// The name of this host's node, if this command can read its volumes.
pub(super) fn own_node(client: &Client, context: &Context) -> Result<Option<String>, Failure> {
    let can_read = context.is_local() && sys::user_namespace::ordinary_user().is_none();
    can_read.then(|| Ok(client.host()?.hostname)).transpose()
}

pub(crate) fn request(kind: OperationKind, volume: &str, on: Option<&String>) -> VolumeRequest {
    VolumeRequest {
        kind: kind.into(),
        volume: volume.to_owned(),
        on: on.cloned().unwrap_or_default(),
        ..VolumeRequest::default()
    }
}

pub(crate) fn list(client: &Client) -> Result<Vec<VolumeSummary>, Failure> {
    let reply = client.call(ListVolumesRequest {}, |channel, request| async move {
        api::control(channel).list_volumes(request).await
    });
    Ok(reply?.volumes)
}

/// An operation that has succeeded.
pub(crate) struct Done {
    pub(super) operation: VolumeOperation,
    /// The names of its volumes.
    pub(super) volumes: Vec<String>,
    /// The name of the node that has done it.
    pub(super) node: String,
}

/// Carries out an operation.
pub(crate) fn run(client: &Client, request: &VolumeRequest) -> Result<Done, Failure> {
    let began = Instant::now();
    let operation = loop {
        match client.call(request.clone(), |channel, request| async move {
            api::control(channel).begin_operation(request).await
        }) {
            Err(failure) if failure.is_not_found() && began.elapsed() < REPORT_TIME => {
                sleep(POLL_INTERVAL)
            }
            reply => break reply?.operation.unwrap_or_default(),
        }
    };
    operation.warnings.iter().for_each(|warning| warn(warning));
    follow(client, &operation.id)
}

/// Waits for the end of an operation. The progress of a relocation goes to standard error.
pub(crate) fn follow(client: &Client, id: &str) -> Result<Done, Failure> {
    let mut shown = String::new();
    loop {
        let request = OperationRequest { id: id.to_owned() };
        let reply = client.call(request, |channel, request| async move {
            api::control(channel).get_operation(request).await
        });
        let OperationView {
            operation,
            volumes,
            to,
            status,
        } = reply.map_err(|failure| {
            format!(
                "{}\nThe operation may go on: see `minictl volume ls`.",
                failure.into_message()
            )
        })?;
        let (operation, names) = (operation.unwrap_or_default(), volumes.join(", "));
        match (operation.has_ended(), operation.error.as_str()) {
            (true, "") => {
                return Ok(Done {
                    operation,
                    volumes,
                    node: to,
                });
            }
            (true, error) => {
                return Err(format!(
                    "volume {}: {error}{}",
                    operation.request.volume,
                    whereabouts(client, &operation)
                )
                .into());
            }
            _ if operation.kind().relocates() && status != shown => {
                print_stderr(&format!("{names}: {status}\n"))
            }
            _ => {}
        }
        shown = status;
        sleep(POLL_INTERVAL);
    }
}

/// Where a relocation that has failed has left its volume.
fn whereabouts(client: &Client, operation: &VolumeOperation) -> String {
    let mut volumes = list(client)
        .into_iter()
        .flatten()
        .filter(|_| operation.kind().relocates());
    let Some(volume) = volumes.find(|it| operation.volume_ids.contains(&it.id)) else {
        return String::new();
    };
    let is_replaced = operation.taken_ms > 0 && volume.rewound_to_ms == operation.taken_ms;
    format!(
        "\nThe volume is on {}{}.",
        volume.node,
        if is_replaced {
            ", and its files have been replaced"
        } else {
            ""
        }
    )
}
