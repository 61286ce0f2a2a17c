//! Records in the history of an application what people do without changing its services.

use model::{Stack, Task};
use store::{Change, View};
use tonic::Status;

use crate::actor;
use crate::clock::now;
use crate::manager::Manager;

/// Returns a change that leaves a stack as it is. Its event names the actor and the action.
pub(crate) fn mention(stack: &Stack) -> Change {
    Change::update(stack.clone())
}

/// Records that the caller reaches into a task, before that happens. `what` is followed by the name
/// of the task: `exec in`. Commands and paths are left out, because they may hold secrets.
///
/// A tunnel asks again for each connection, so the same access is recorded once in a minute.
pub(crate) async fn record_access(
    manager: &Manager,
    view: &View,
    task: &Task,
    what: &str,
) -> Result<(), Status> {
    let Some(service) = view.services().get(&task.service_id) else {
        return Ok(());
    };
    let action = format!("{what} {}", task.name(&service.spec.name));
    let minute = now().as_secs() / 60;
    let request_id = format!("{minute}: {action} by {}", actor::current());

    let plan = |view: &View| {
        let stack = view.stacks().get(&service.stack_id);
        Ok(stack.map(|stack| mention(stack)).into_iter().collect())
    };
    actor::doing(action, manager.change(&request_id, plan)).await?;
    Ok(())
}
