//! Checks of the services.

use api::v1::{ListServicesRequest, ServiceView};
use model::reason::sentences;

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

/// The alerts of a service, or a note if it is still starting.
fn of_service(view: &ServiceView) -> Option<Finding> {
    let service = view.service.as_ref()?;
    let (name, count) = (&service.spec.name, replicas(view, service));
    if view.alerts.is_empty() {
        let is_changing = !view.converged && !service.removing && view.problems.is_empty();
        return is_changing.then(|| {
            Finding::note(format!(
                "service {name} is not ready yet: {}",
                sentences(&view.reasons).join("; ")
            ))
        });
    }
    let problem = format!(
        "{count}: {}; see `minictl service ps {name}`",
        view.alerts.join("; ")
    );
    Some(Finding {
        subject: format!("service {name}"),
        kinds: view.alert_kinds.clone(),
        problem,
        is_note: false,
    })
}
