//! Checks of the services.

use api::v1::{ListServicesRequest, ServiceView};
use model::ServiceMode;

use super::finding::Finding;
use crate::failure::Failure;
use crate::remote::Client;
use crate::service::view::replicas;

pub(super) fn check(client: &Client) -> Result<Vec<Finding>, Failure> {
    let request = ListServicesRequest::default();
    let reply = client.call(request, |channel, request| async move {
        api::control(channel).list_services(request).await
    })?;
    Ok(reply.services.iter().filter_map(of_service).collect())
}

/// The problem of a service that has too few tasks, keeps failing, or is stuck. Problems of a node are reported for the node.
fn of_service(view: &ServiceView) -> Option<Finding> {
    let service = view.service.as_ref()?;
    let is_job = matches!(
        service.spec.mode,
        Some(ServiceMode::ReplicatedJob(_) | ServiceMode::GlobalJob(_))
    );
    let own = view.reasons.iter().filter(|it| !view.problems.contains(it));
    let reasons: Vec<&str> = own.map(String::as_str).collect();
    let lacks_tasks = !is_job && view.running + view.completed < view.wanted;
    let is_wrong = lacks_tasks || view.failing || (view.failed && !reasons.is_empty());
    if service.removing || view.converged || !is_wrong {
        return None;
    }
    let name = &service.spec.name;
    let mut problem = replicas(view, service);
    if !reasons.is_empty() {
        problem.push_str(&format!(": {}", reasons.join("; ")));
    }
    problem.push_str(&format!("; see `minictl service ps {name}`"));
    Some(Finding::of(&format!("service {name}"), problem))
}

#[cfg(test)]
mod tests {
    use model::{Replicated, ReplicatedJob, Service, ServiceSpec};

    use super::*;

    #[test]
    fn a_service_that_is_not_as_wanted_is_told_with_the_reason() {
        let check = |change: &dyn Fn(&mut ServiceView), expected: Option<&str>| {
            let spec = ServiceSpec {
                name: "web".to_owned(),
                mode: Some(ServiceMode::Replicated(Replicated { replicas: 2 })),
                ..ServiceSpec::default()
            };
            let mut view = ServiceView {
                running: 2,
                wanted: 2,
                reasons: vec!["failed: exit code 3".to_owned()],
                service: Some(Service {
                    spec,
                    ..Service::default()
                }),
                ..ServiceView::default()
            };
            change(&mut view);
            let found = of_service(&view).map(|it| format!("{}: {}", it.subject, it.problem));
            assert_eq!(found.as_deref(), expected);
        };
        // It is being updated.
        check(&|_| {}, None);
        check(
            &|view| view.running = 1,
            Some("service web: 1/2: failed: exit code 3; see `minictl service ps web`"),
        );
        check(
            &|view| view.failing = true,
            Some("service web: 2/2 (failing): failed: exit code 3; see `minictl service ps web`"),
        );
        let of_node = |view: &mut ServiceView| {
            view.failed = true;
            view.problems.clone_from(&view.reasons);
        };
        check(&of_node, None);
        let job = |view: &mut ServiceView| {
            view.running = 0;
            if let Some(service) = &mut view.service {
                let job = ReplicatedJob::default();
                service.spec.mode = Some(ServiceMode::ReplicatedJob(job));
            }
        };
        check(&job, None);
    }
}
