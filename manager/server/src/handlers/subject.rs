//! Names nodes and services in the list of problems.

use diagnosis::{Object, Subject};
use model::{Node, Service};

/// Returns a node as the subject of a problem.
pub(crate) fn node_subject(node: &Node) -> Subject {
    let name = match node.description.hostname.as_str() {
        "" => &node.id,
        name => name,
    };
    Subject::Node(Object::new(&node.id, name))
}

/// Returns a service as the subject of a problem.
pub(crate) fn service_subject(service: &Service) -> Subject {
    Subject::Service(Object::new(&service.id, &service.spec.name))
}
