//! Suggests the right command if a name belongs to a service, a task or a stack instead of a
//! container, or the other way round.

use api::v1::{GetServiceRequest, GetStackRequest, GetTaskRequest};
use engine::ErrorKind;
use tonic::Code;

use crate::failure::Failure;
use crate::invocation::Invocation;

/// The object that has the name.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ClusterObject {
    Service,
    /// A task of the service of this name.
    Task(String),
    Stack,
}

/// For each verb of containers, what does the same for a service, a task and a stack. `{}` is the
/// name that was typed, `{service}` that of the task's service.
const CLUSTER_COMMANDS: &[(&str, &str, &str, &str)] = &[
    ("logs", "service logs {}", "service logs {}", "logs -p {}"),
    (
        "attach",
        "service logs -f {}",
        "service logs -f {}",
        "logs -f -p {}",
    ),
    (
        "exec",
        "service exec {} COMMAND",
        "service exec {} COMMAND",
        "stack services {}",
    ),
    (
        "cp",
        "service exec {} cat FILE",
        "service exec {} cat FILE",
        "stack services {}",
    ),
    (
        "diff",
        "service ps {}",
        "service ps {service}",
        "stack ps {}",
    ),
    (
        "top",
        "service exec {} ps",
        "service exec {} ps",
        "stack ps {}",
    ),
    (
        "stats",
        "service stats {}",
        "service stats {service}",
        "stack services {}",
    ),
    (
        "inspect",
        "service inspect {}",
        "inspect {}",
        "stack services {}",
    ),
    (
        "port",
        "service inspect --pretty {}",
        "inspect {}",
        "stack services {}",
    ),
    (
        "wait",
        "service ps {}",
        "service ps {service}",
        "stack ps {}",
    ),
    (
        "restart",
        "service update --force {}",
        "service update --force {service}",
        "stack services {}",
    ),
    (
        "update",
        "service update {}",
        "service update {service}",
        "stack up {}",
    ),
    (
        "start",
        "service scale {}=NUMBER",
        "service scale {service}=NUMBER",
        "stack up {}",
    ),
    (
        "stop",
        "service scale {}=0",
        "service scale {service}=NUMBER",
        "stack down {}",
    ),
    (
        "rm",
        "service rm {}",
        "service scale {service}=NUMBER",
        "stack down {}",
    ),
];

/// The failure of a verb for the container `name`, with what to type where the name is another
/// object's.
pub(crate) fn explain<'a>(
    invocation: &'a Invocation,
    verb: &'static str,
    name: &'a str,
) -> impl FnOnce(engine::Error) -> Failure + 'a {
    move |error| {
        let is_absent = error.kind() == ErrorKind::NotFound;
        let failure = Failure::from(error);
        match is_absent.then(|| find(invocation, name)).flatten() {
            Some(found) => failure.with_advice(&advice(&found, verb, name)),
            None if is_absent => with_similar_name(failure, name, invocation),
            None => failure,
        }
    }
}

/// Adds advice if a container, or a service in the working directory, has a name like this.
pub(crate) fn with_similar_name(failure: Failure, name: &str, invocation: &Invocation) -> Failure {
    match similar_name(name, invocation) {
        Some(advice) => failure.with_advice(&advice),
        None => failure,
    }
}

fn similar_name(name: &str, invocation: &Invocation) -> Option<String> {
    let mut names = Vec::new();
    if let Ok(Some(application)) = invocation.caller.application() {
        if application.services.iter().any(|service| service == name) {
            return Some(format!(
                "{name} is a service of {}: see `minictl compose ps {name}`",
                application.name
            ));
        }
        names = application.services;
    }
    if let Ok(engine) = invocation.engine_without_heal() {
        let containers = engine.containers().list(true).unwrap_or_default();
        names.extend(containers.iter().map(|one| one.name().to_owned()));
    }

    let nearest = spec::suggest::nearest(name, names.iter().map(String::as_str))?;
    (nearest != name).then(|| format!("did you mean `{nearest}`?"))
}

fn advice(found: &ClusterObject, verb: &str, name: &str) -> String {
    let row = CLUSTER_COMMANDS.iter().find(|(known, ..)| *known == verb);
    let (_, service, task, stack) = row.unwrap_or(&CLUSTER_COMMANDS[0]);
    let (what, instead) = match found {
        ClusterObject::Service => ("a service".to_owned(), (*service).to_owned()),
        ClusterObject::Task(of) => (
            format!("a task of service {of}"),
            task.replace("{service}", of),
        ),
        ClusterObject::Stack => ("a stack".to_owned(), (*stack).to_owned()),
    };
    format!(
        "{name} is {what}: use `minictl {}`",
        instead.replace("{}", name)
    )
}

/// Checks the labels of this host's containers first, then asks the cluster.
fn find(invocation: &Invocation, name: &str) -> Option<ClusterObject> {
    let here = invocation
        .engine_without_heal()
        .and_then(|engine| Ok(engine.containers().list(true)?));
    let mut here = here.unwrap_or_default().into_iter();
    let known = here.find_map(|container| {
        let service = container.record.labels.get("mini.service.name")?;
        of_container(container.name(), service, name)
    });
    known.or_else(|| {
        invocation
            .ask_for_hint(|client| {
                let request = GetServiceRequest {
                    service: name.to_owned(),
                };
                if found_or_none(client.get_service(request))?.is_some() {
                    return Ok(Some(ClusterObject::Service));
                }
                let request = GetTaskRequest {
                    task: name.to_owned(),
                };
                if let Some(task) = found_or_none(client.get_task(request))? {
                    return Ok(Some(ClusterObject::Task(task.service_name)));
                }
                let request = GetStackRequest {
                    stack: name.to_owned(),
                };
                Ok(found_or_none(client.get_stack(request))?.map(|_| ClusterObject::Stack))
            })
            .flatten()
    })
}

/// A task's container is called `<service>.<slot>.<task id>`.
fn of_container(container: &str, service: &str, name: &str) -> Option<ClusterObject> {
    if service == name {
        return Some(ClusterObject::Service);
    }
    let task = container.rsplit_once('.').map(|(task, _)| task);
    (task == Some(name)).then(|| ClusterObject::Task(service.to_owned()))
}

fn found_or_none<A>(answer: Result<A, client::Error>) -> Result<Option<A>, client::Error> {
    match answer {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.is(Code::NotFound) => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::command_line::CommandLine;

    #[test]
    fn the_name_of_another_kind_of_object_gets_a_suggestion() {
        fn check(found: &ClusterObject, verb: &str, name: &str, expected: &str) {
            assert_eq!(advice(found, verb, name), expected);
        }
        let task = ClusterObject::Task("web".to_owned());
        check(
            &ClusterObject::Service,
            "logs",
            "web",
            "web is a service: use `minictl service logs web`",
        );
        check(
            &task,
            "restart",
            "web.2",
            "web.2 is a task of service web: use `minictl service update --force web`",
        );
        check(
            &ClusterObject::Service,
            "update",
            "web",
            "web is a service: use `minictl service update web`",
        );
        check(
            &ClusterObject::Stack,
            "stop",
            "blog",
            "blog is a stack: use `minictl stack down blog`",
        );
    }

    #[test]
    fn all_that_is_advised_can_be_typed() {
        for (verb, service, task, stack) in CLUSTER_COMMANDS {
            for instead in [service, task, stack] {
                let line = instead
                    .replace("{service}", "web")
                    .replace("{}", "web")
                    .replace("NUMBER", "2");
                let line = format!("minictl {line}");
                let typed = CommandLine::try_parse_from(line.split(' '));
                assert!(typed.is_ok(), "{verb}: {line}: {}", typed.unwrap_err());
            }
        }
    }

    #[test]
    fn containers_say_whose_they_are() {
        fn check(name: &str, expected: Option<ClusterObject>) {
            assert_eq!(
                of_container("web.2.0123456789", "web", name),
                expected,
                "{name}"
            );
        }
        check("web", Some(ClusterObject::Service));
        check("web.2", Some(ClusterObject::Task("web".to_owned())));
        check("web.1", None);
        check("we", None);
    }
}
