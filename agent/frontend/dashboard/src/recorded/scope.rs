//! Translates the subjects of the board into the names of the history. Pure.

use std::collections::BTreeSet;

use api::overview::Subject;
use api::v1::ServiceSummary;
use telemetry::{Names, Query, SiteInfo};

use crate::board::{Objects, is_project_service};

/// The part of the history that belongs to a subject.
#[derive(Debug, Default)]
pub(super) struct Scope {
    /// The services whose usage is shown. If there are none, that of the node is.
    pub(super) services: BTreeSet<String>,
    /// The ID of the only node. Requests are then left out, because they arrive at any node.
    pub(super) node: Option<String>,
    /// The only site.
    pub(super) site: Option<String>,
}

impl Scope {
    /// Returns `None` if the board doesn't have the subject, or that has no history.
    pub(super) fn of(objects: &Objects, subject: &Subject) -> Option<Scope> {
        let name = |service| recorded_name(service).to_owned();
        let mut scope = Scope::default();
        match subject {
            Subject::Node(id) => scope.node = Some(id.clone()),
            Subject::Service(id) => scope.services = [name(objects.services.get(id)?)].into(),
            Subject::Stack(stack) => {
                let own = objects
                    .services
                    .values()
                    .filter(|service| service.stack == *stack);
                scope.services = own.map(name).collect();
                scope.services.first()?;
            }
            Subject::Task(id) => {
                let task = objects.tasks.get(id)?;
                let service = objects.services.get(&task.service);
                scope.services = [service.map_or_else(|| format!("/{}", task.name), name)].into();
                scope.node = Some(task.node.clone());
            }
            Subject::Site(_) | Subject::Volume(_) | Subject::Build(_) => return None,
        }
        Some(scope)
    }

    pub(super) fn of_site(site: SiteInfo) -> Scope {
        Scope {
            services: [site.key.service].into(),
            node: None,
            site: Some(site.key.site),
        }
    }

    /// Returns a query that selects the scope, and asks for nothing yet.
    pub(super) fn query(&self) -> Query {
        Query {
            selection: Names::Services(self.services.clone()).into(),
            node: self.node.clone(),
            ..Query::default()
        }
    }
}

/// Returns the name that a service has in the history.
pub(super) fn recorded_name(service: &ServiceSummary) -> &str {
    if is_project_service(&service.id) {
        &service.id
    } else {
        &service.name
    }
}

/// Returns the service that has this name in the history.
pub(crate) fn service_named<'a>(objects: &'a Objects, name: &str) -> Option<&'a ServiceSummary> {
    objects
        .services
        .values()
        .find(|service| recorded_name(service) == name)
}
