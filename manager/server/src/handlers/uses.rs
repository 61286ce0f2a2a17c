//! Finds the services that use a secret, a config or a network. Objects in use can't be removed.

use model::{Service, ServiceSpec, TaskSpec};
use store::{Stored, View};
use tonic::Status;

/// Most services that a refusal names.
const MAX_NAMED: usize = 5;

/// Refuses to remove an object that services use: in their specification, or in a revision that
/// tasks may still run. It also refuses if a stack needs the object to return to a deployment that
/// worked.
pub(super) fn refuse_if_used<T: Stored>(
    view: &View,
    object: &T,
    names: impl Fn(&ServiceSpec, &T) -> bool,
    uses: impl Fn(&TaskSpec, &T) -> bool,
) -> Result<(), Status> {
    let users: Vec<&str> = view
        .services()
        .iter()
        .filter(|service| {
            names(&service.spec, object) || is_user(view, service, |task| uses(task, object))
        })
        .map(|service| service.spec.name.as_str())
        .collect();
    let name = object.unique_name().unwrap_or_else(|| object.id());
    if users.is_empty() {
        let is_needed_by = |spec: &ServiceSpec| names(spec, object) || uses(&spec.task, object);
        return refuse_if_fallback_needs(view, T::NOUN, name, is_needed_by);
    }
    let more = match users.len().saturating_sub(MAX_NAMED) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let named = users[..users.len().min(MAX_NAMED)].join(", ");
    Err(Status::failed_precondition(format!(
        "the {} `{name}` is used by {named}{more}: update or remove these services first",
        T::NOUN
    )))
}

fn refuse_if_fallback_needs(
    view: &View,
    noun: &str,
    name: &str,
    is_needed_by: impl Fn(&ServiceSpec) -> bool,
) -> Result<(), Status> {
    for stack in view.stacks().iter() {
        if let Some(fallback) = orchestrator::stack::fallback(view, stack)
            && fallback.spec.services.iter().any(&is_needed_by)
        {
            return Err(Status::failed_precondition(format!(
                "the {noun} `{name}` is needed to roll stack `{}` back to deployment {}, the last one that worked: deploy a version that works without it, or remove the stack",
                stack.name, fallback.number
            )));
        }
    }
    Ok(())
}

fn is_user(view: &View, service: &Service, uses: impl Fn(&TaskSpec) -> bool) -> bool {
    if uses(&service.spec.task) {
        return true;
    }
    let mut older = view
        .revisions_of(&service.id)
        .filter(|revision| uses(&revision.task))
        .peekable();
    older.peek().is_some()
        && older.any(|revision| {
            view.tasks_of(&service.id)
                .any(|task| task.revision == revision.number && !task.status.state().is_final())
        })
}

#[cfg(test)]
mod tests {
    use model::{
        Deployment, DeploymentOutcome, FileReference, Revision, Secret, Service, ServiceSpec,
        Stack, Task, TaskSpec, TaskState,
    };
    use store::{Change, State, Transaction, View};

    use super::refuse_if_used;

    fn task(secret: Option<&str>) -> TaskSpec {
        let mut task = TaskSpec::default();
        task.container.secrets = secret
            .map(|name| FileReference {
                source: name.to_owned(),
                ..FileReference::default()
            })
            .into_iter()
            .collect();
        task
    }

    /// Service `web` that names the secret now or not, with a task of an older revision that does,
    /// in that state.
    fn view(now: bool, older: TaskState) -> View {
        let mut service = Service {
            id: "web".to_owned(),
            ..Service::default()
        };
        service.spec.name = "web".to_owned();
        service.spec.task = task(now.then_some("password"));
        let revision = Revision {
            id: Revision::id_of("web", 1),
            service_id: "web".to_owned(),
            number: 1,
            task: task(Some("password")),
            ..Revision::default()
        };
        let mut runs = Task {
            id: "t".to_owned(),
            service_id: "web".to_owned(),
            revision: 1,
            ..Task::default()
        };
        runs.status.state = older.into();
        let mut state = State::default();
        state.advance(1, 1);
        let applied = state.apply(Transaction {
            changes: vec![
                Change::create(service),
                Change::create(revision),
                Change::create(runs),
            ],
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
        state
    }

    #[test]
    fn the_objects_of_the_last_good_deployment_stay_until_another_one_has_worked() {
        let mut secret = Secret::default();
        secret.spec.name = "password".to_owned();
        let uses = |task: &TaskSpec, _: &Secret| !task.container.secrets.is_empty();
        let deployment = |number, outcome: DeploymentOutcome, secret| {
            let mut deployment = Deployment {
                id: Deployment::id_of("shop", number),
                stack_id: "shop".to_owned(),
                number,
                outcome: outcome.into(),
                ..Deployment::default()
            };
            deployment.spec.services.push(ServiceSpec {
                task: task(secret),
                ..ServiceSpec::default()
            });
            Change::create(deployment)
        };
        for (newest, may_go) in [
            (DeploymentOutcome::Pending, false),
            (DeploymentOutcome::Failed, false),
            (DeploymentOutcome::Succeeded, true),
        ] {
            let stack = Stack {
                id: "shop".to_owned(),
                name: "shop".to_owned(),
                deployment: 2,
                ..Stack::default()
            };
            let mut state = State::default();
            state.advance(1, 1);
            state.apply(Transaction {
                changes: vec![
                    Change::create(stack),
                    deployment(1, DeploymentOutcome::Succeeded, Some("password")),
                    deployment(2, newest, None),
                ],
                ..Transaction::default()
            });
            let answer = refuse_if_used(&state, &secret, |_, _| false, uses);
            assert_eq!(answer.is_ok(), may_go, "{newest:?}");
        }
    }

    #[test]
    fn objects_in_use_are_not_removed() {
        let mut secret = Secret::default();
        secret.spec.name = "password".to_owned();
        let uses = |task: &TaskSpec, secret: &Secret| {
            let mut files = task.container.secrets.iter();
            files.any(|file| file.source == secret.spec.name)
        };
        let table = [
            (true, TaskState::Running, false),
            (true, TaskState::Failed, false),
            (false, TaskState::Running, false),
            (false, TaskState::Shutdown, true),
        ];
        for (now, older, may_go) in table {
            let answer = refuse_if_used(&view(now, older), &secret, |_, _| false, uses);
            assert_eq!(answer.is_ok(), may_go, "{now} {older}");
            if let Err(status) = answer {
                assert!(status.message().contains("used by web:"), "{status}");
            }
        }
    }
}
