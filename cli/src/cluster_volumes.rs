//! Operations on the volumes of the cluster.

use std::thread::sleep;
use std::time::{Duration, Instant};

use api::v1::{ListVolumesRequest, OperationRequest, OperationView, VolumeSummary};
use client::Client;
use console::{print_stderr, warn};
use model::{OperationKind, VolumeOperation, VolumeRequest};
use tonic::Code;

use crate::failure::{Failure, print};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long a node may take to report a volume that was just created.
const REPORT_TIME: Duration = Duration::from_secs(3);

pub(crate) fn request(kind: OperationKind, volume: &str, on: Option<&String>) -> VolumeRequest {
    VolumeRequest {
        kind: kind.into(),
        volume: volume.to_owned(),
        on: on.cloned().unwrap_or_default(),
        ..VolumeRequest::default()
    }
}

pub(crate) fn list(client: &Client) -> Result<Vec<VolumeSummary>, Failure> {
    let reply = client.list_volumes(ListVolumesRequest {});
    Ok(reply?.volumes)
}

/// Prints the deployments and jobs that the last failover or restore of a volume has undone.
pub(crate) fn warn_of_undone(volume: &VolumeSummary) {
    for warning in &volume.undone {
        warn(&format!("when volume {} went back: {warning}", volume.name));
    }
}

/// Whether a volume has no name of its own, but is named after the slot that uses it.
pub(crate) fn is_anonymous(volume: &VolumeSummary) -> bool {
    let mut slots = volume.users.iter();
    slots.any(|slot| volume.name.starts_with(&format!("{slot}.")))
}

/// An operation that has ended.
pub(crate) struct FinishedOperation {
    pub(crate) operation: VolumeOperation,
    /// The names of its volumes.
    pub(crate) volumes: Vec<String>,
    /// The name of the node that has done it.
    pub(crate) node: String,
}

impl FinishedOperation {
    /// Prints the jobs that a restore or a failover has repeated.
    pub(crate) fn show_reruns(&self) -> Result<(), Failure> {
        for job in &self.operation.reruns {
            if self.operation.slots.is_empty() {
                warn(&format!(
                    "job {job} runs again when the services of this data do"
                ));
            } else {
                print(&format!("Job {job} has run again\n"))?;
            }
        }
        Ok(())
    }

    /// Fails if the operation has failed.
    pub(crate) fn require_success(self, client: &Client) -> Result<FinishedOperation, Failure> {
        let operation = &self.operation;
        if operation.error.is_empty() {
            return Ok(self);
        }
        let place = whereabouts(client, operation);
        Err(format!(
            "volume {}: {}{place}",
            operation.request.volume, operation.error
        )
        .into())
    }
}

/// Carries out an operation, and fails if that does.
pub(crate) fn run(client: &Client, request: &VolumeRequest) -> Result<FinishedOperation, Failure> {
    run_to_end(client, request)?.require_success(client)
}

/// Carries out an operation, and returns it even if it has failed.
pub(crate) fn run_to_end(
    client: &Client,
    request: &VolumeRequest,
) -> Result<FinishedOperation, Failure> {
    let began = Instant::now();
    let operation = loop {
        match client.begin_operation(request.clone()) {
            Err(error) if error.is(Code::NotFound) && began.elapsed() < REPORT_TIME => {
                sleep(POLL_INTERVAL)
            }
            reply => break reply?.operation.unwrap_or_default(),
        }
    };
    operation.warnings.iter().for_each(|warning| warn(warning));

    let done = wait_for_end(client, &operation.id)?;
    for warning in done
        .operation
        .warnings
        .iter()
        .skip(operation.warnings.len())
    {
        warn(warning);
    }
    Ok(done)
}

/// Waits for the end of an operation, prints its warnings, and fails if it has failed.
pub(crate) fn follow(client: &Client, id: &str) -> Result<FinishedOperation, Failure> {
    let done = wait_for_end(client, id)?;
    done.operation
        .warnings
        .iter()
        .for_each(|warning| warn(warning));
    done.require_success(client)
}

/// The progress of a relocation goes to standard error.
fn wait_for_end(client: &Client, id: &str) -> Result<FinishedOperation, Failure> {
    let mut shown = String::new();
    loop {
        let request = OperationRequest { id: id.to_owned() };
        let reply = client.get_operation(request);
        let OperationView {
            operation,
            volumes,
            to,
            status,
        } = reply.map_err(|error| {
            format!("{error}\nThe operation may go on: see `minictl volume ls`.")
        })?;
        let operation = operation.unwrap_or_default();
        if operation.has_ended() {
            return Ok(FinishedOperation {
                operation,
                volumes,
                node: to,
            });
        }
        if operation.kind().relocates() && status != shown {
            print_stderr(&format!("{}: {status}\n", volumes.join(", ")));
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
    let Some(volume) = volumes.find(|volume| operation.volume_ids.contains(&volume.id)) else {
        return String::new();
    };
    let is_replaced = operation
        .taken_at
        .is_some_and(|taken_at| volume.rewound_to_ms == taken_at.as_millis());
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
