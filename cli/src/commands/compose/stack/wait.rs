//! `minictl compose wait` for a stack.

use std::collections::BTreeMap;

use model::Service;

use super::deployed::{Replica, Stack};
use super::down::remove_stack;
use crate::arguments::compose::lifecycle::WaitArgs;
use crate::failure::{Failure, Outcome, print};

/// Waits for the tasks that the services have now, not for those that replace them.
pub(super) fn wait(args: WaitArgs, stack: &Stack) -> Outcome {
    let WaitArgs {
        down_project,
        services: names,
    } = args;
    let services = stack.services(&names)?;
    let replicas = stack.replicas(&names)?;

    let mut awaited = BTreeMap::new();
    for service in &services {
        let newest = newest_of(service, &replicas);
        if newest.is_empty() {
            let name = &service.spec.name;
            return Err(format!("service {name} has not been started").into());
        }
        awaited.insert(&service.id, newest);
    }

    let mut highest = 0;
    stack.wait_until(&services, None, |observed| {
        let open = awaited.get_mut(&observed.service.id);
        let open = open.expect("each service has an entry");
        for replica in std::mem::take(open) {
            let name = &replica.view.name;
            let mut tasks = observed.tasks.iter();
            let status = tasks
                .find(|(task, _)| task.id == replica.task.id)
                .map(|(task, _)| &task.status);

            if status.is_some_and(|status| !status.state().is_final()) {
                open.push(replica);
                continue;
            }
            let code = status.and_then(|status| status.exit_code).ok_or_else(|| {
                Failure::new(format!("{name} has ended, and its exit code is not known"))
            })?;
            print(&format!("{name} exited with code {code}\n"))?;
            highest = highest.max(code);
        }
        Ok(open.is_empty())
    })?;

    if down_project {
        highest = highest.max(remove_stack(stack)?);
    }
    Ok(highest)
}

/// Returns for each slot of a service the newest task that has run, or is about to.
fn newest_of<'a>(service: &Service, replicas: &'a [Replica]) -> Vec<&'a Replica> {
    let mut own: Vec<&Replica> = replicas
        .iter()
        .filter(|replica| replica.task.service_id == service.id)
        .filter(|replica| {
            replica.task.has_run() || (replica.task.is_wanted() && !service.is_stopped())
        })
        .collect();
    own.sort_by_key(|replica| replica.task.meta.created_at);

    let by_slot: BTreeMap<&str, &Replica> = own
        .into_iter()
        .map(|replica| (replica.view.name.as_str(), replica))
        .collect();
    by_slot.into_values().collect()
}
