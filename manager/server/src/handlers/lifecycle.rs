//! Starts, stops, pauses and restarts the services of a stack.

use api::v1::operate_services_request::Verb;
use api::v1::{OperateServicesRequest, StackView};
use model::Service;
use orchestrator::stack::{self, Operation};
use store::View;
use tonic::Status;

use super::find::find;
use super::{keys, stacks};
use crate::actor;
use crate::clock::now;
use crate::manager::Manager;

/// Stores an operation. `key_id` is the deploy key that asks for it, if one does.
pub(super) async fn operate(
    manager: &Manager,
    request_id: &str,
    key_id: Option<&str>,
    request: OperateServicesRequest,
) -> Result<StackView, Status> {
    let operation = operation(&request)?;
    let plan = |view: &View| {
        let services = services(view, &request)?;
        if let Some(id) = key_id
            && matches!(operation, Operation::Start | Operation::Restart { .. })
        {
            let key = keys::valid(view, id)?;
            let stack = &find(view.stacks(), &request.stack)?.name;
            orchestrator::keys::check_start(view, key, stack, &services).map_err(keys::status)?;
        }
        stack::operate(view, &services, operation, now(), &mut identity::new_id)
            .map_err(|error| Status::failed_precondition(error.to_string()))
    };

    manager.read().await?;
    let version = actor::doing(action(operation), manager.change(request_id, plan)).await?;
    let stack = stacks::get(manager, &request.stack).await?;
    Ok(StackView { version, ..stack })
}

fn operation(request: &OperateServicesRequest) -> Result<Operation, Status> {
    let verb = Verb::try_from(request.verb)
        .map_err(|_| Status::invalid_argument("this manager doesn't know the operation"))?;
    let timeout_ms = request.timeout_ms;
    Ok(match verb {
        Verb::Start => Operation::Start,
        Verb::Stop => Operation::Stop { timeout_ms },
        Verb::Kill => Operation::Kill,
        Verb::Pause => Operation::Pause,
        Verb::Unpause => Operation::Unpause,
        Verb::RemoveContainers => Operation::RemoveContainers,
        Verb::Restart | Verb::RestartAlone => Operation::Restart {
            timeout_ms,
            with_dependents: verb == Verb::Restart,
        },
    })
}

fn action(operation: Operation) -> &'static str {
    match operation {
        Operation::Start => "started",
        Operation::Stop { .. } => "stopped",
        Operation::Kill => "killed",
        Operation::Pause => "paused",
        Operation::Unpause => "unpaused",
        Operation::RemoveContainers => "containers removed",
        Operation::Restart { .. } => "restarted",
    }
}

/// Finds the services of a request. The answer is the same whether or not another stack has one.
fn services<'a>(
    view: &'a View,
    request: &OperateServicesRequest,
) -> Result<Vec<&'a Service>, Status> {
    let stack = find(view.stacks(), &request.stack)?;
    if stack.removing {
        return Err(Status::failed_precondition(format!(
            "stack {} is being removed",
            stack.name
        )));
    }

    let services: Vec<&Service> = view
        .deployed_services_of(&stack.id)
        .map(AsRef::as_ref)
        .filter(|service: &&Service| !service.removing)
        .filter(|service| request.services.contains(&service.spec.name))
        .collect();
    for name in &request.services {
        if services.iter().all(|service| service.spec.name != *name) {
            return Err(Status::not_found(format!(
                "no such service in stack {}: {name}",
                stack.name
            )));
        }
    }
    Ok(services)
}
