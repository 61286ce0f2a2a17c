//! The objects to wait for, and their progress.

use std::collections::BTreeSet;
use std::fmt;

use api::v1::{
    GetServiceRequest, GetStackRequest, ListTasksRequest, ServiceView, StackView, TaskView,
};
use model::Timestamp;
use tonic::{Code, Status};

use crate::progress::{Progress, of_service, of_stack};
use crate::wait_state::{self, OwnDeployment, WaitState};
use client::Client;

/// What a command waits for.
#[derive(Debug, Clone)]
pub enum Target {
    /// A deployment of a stack.
    Stack {
        /// The name of the stack.
        name: String,
        /// The deployment that the command has begun.
        deployment: OwnDeployment,
        /// The full names of the services that it has changed.
        changed: BTreeSet<String>,
    },
    /// The removal of the stack with this name.
    StackRemoval(String),
    /// The removal of a service.
    ServiceRemoval {
        /// The ID of the service.
        id: String,
        /// The name of the service, for messages.
        name: String,
    },
    /// A change of a service.
    Service {
        /// The ID of the service.
        id: String,
        /// The name of the service, for messages.
        name: String,
        /// When its previous rollout began.
        before: Option<Timestamp>,
        /// The generation that the change gave it.
        generation: u64,
    },
}

/// One look at a target.
pub(crate) struct Snapshot {
    pub(crate) progress: Progress,
    pub(crate) wait_state: WaitState,
    pub(crate) tasks: Vec<TaskView>,
}

impl Target {
    /// Whether it waits for a removal.
    pub(crate) fn is_removal(&self) -> bool {
        matches!(
            self,
            Target::StackRemoval(_) | Target::ServiceRemoval { .. }
        )
    }

    /// Looks at the target; `None` if it doesn't exist.
    pub(crate) async fn fetch(&self, client: &Client) -> Result<Option<Snapshot>, Status> {
        match self.snapshot(client).await {
            Err(status) if status.code() == Code::NotFound => Ok(None),
            other => other,
        }
    }

    async fn snapshot(&self, client: &Client) -> Result<Option<Snapshot>, Status> {
        let (progress, wait_state, tasks) = match self {
            Target::Stack {
                name,
                deployment,
                changed,
            } => {
                let (mut view, tasks) = stack(client, name).await?;
                if view.stack.as_ref().map(|stack| &stack.id) != Some(&deployment.stack_id) {
                    return Ok(None);
                }
                keep_own_services(&mut view, deployment);
                let wait_state = wait_state::of_deployment(&view, deployment);
                (of_stack(&view, &tasks, Some(changed)), wait_state, tasks)
            }
            Target::StackRemoval(name) => {
                let (view, tasks) = stack(client, name).await?;
                // A stack that is not being removed has been deployed again since.
                if !view.stack.as_ref().is_some_and(|stack| stack.removing) {
                    return Ok(None);
                }
                (of_stack(&view, &tasks, None), WaitState::Live, tasks)
            }
            Target::ServiceRemoval { id, .. } => {
                let (view, tasks) = service(client, id).await?;
                (of_service(&view, &tasks, None), WaitState::Live, tasks)
            }
            Target::Service {
                id,
                before,
                generation,
                ..
            } => {
                let (view, tasks) = service(client, id).await?;
                let Some(service) = &view.service else {
                    return Ok(None);
                };
                let wait_state = wait_state::of_service(service, *generation);
                (of_service(&view, &tasks, *before), wait_state, tasks)
            }
        };
        Ok(Some(Snapshot {
            progress,
            wait_state,
            tasks,
        }))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Stack { name, .. } | Target::StackRemoval(name) => write!(f, "stack {name}"),
            Target::Service { name, .. } | Target::ServiceRemoval { name, .. } => {
                write!(f, "service {name}")
            }
        }
    }
}

/// Leaves out the services that a deployment neither lists nor removes.
fn keep_own_services(view: &mut StackView, own: &OwnDeployment) {
    let listed: BTreeSet<String> = wait_state::record(view, own)
        .iter()
        .flat_map(|record| &record.spec.services)
        .map(|spec| spec.name.clone())
        .collect();
    view.services.retain(|shown| {
        let service = shown.service.as_ref();
        service.is_some_and(|service| service.removing || listed.contains(&service.spec.name))
    });
}

async fn stack(client: &Client, name: &str) -> Result<(StackView, Vec<TaskView>), Status> {
    let request = GetStackRequest {
        stack: name.to_owned(),
    };
    let view = client.connection().get_stack(request).await?;
    let tasks = tasks(
        client,
        ListTasksRequest {
            stack: name.to_owned(),
            ..ListTasksRequest::default()
        },
    );
    Ok((view, tasks.await?))
}

async fn service(client: &Client, id: &str) -> Result<(ServiceView, Vec<TaskView>), Status> {
    let request = GetServiceRequest {
        service: id.to_owned(),
    };
    let view = client
        .connection()
        .get_service(request)
        .await?
        .service
        .unwrap_or_default();
    let tasks = tasks(
        client,
        ListTasksRequest {
            service: id.to_owned(),
            ..ListTasksRequest::default()
        },
    );
    Ok((view, tasks.await?))
}

async fn tasks(client: &Client, request: ListTasksRequest) -> Result<Vec<TaskView>, Status> {
    Ok(client.connection().list_tasks(request).await?.tasks)
}
