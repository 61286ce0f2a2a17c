//! Decides on which nodes a global job may run because of its data.

use model::{DataAccess, Node, Revision, Service, TaskSpec};
use store::View;

use super::location::{Location, copies, related_claims};
use super::{is_path, mounts};

/// A global job that mounts the volume of a service runs only on the nodes that have it.
fn of_global_job(view: &View, service: &Service, task: &TaskSpec) -> Location {
    let volumes = mounts(view, service, task, 0).into_iter();
    let needs = volumes
        .filter(|volume| !is_path(&volume.source))
        .filter_map(|mount| {
            let claims = related_claims(view, service, &mount.source);
            let has_owner = claims
                .iter()
                .any(|claim| claim.access() == DataAccess::Owner);
            has_owner.then(|| copies(view, &service.spec.name, &mount.source, &claims))
        });
    Location::of(needs.collect())
}

/// Whether the data of a global job allows a task on this node. Always true for other services.
pub(crate) fn global_job_fits(view: &View, revision: &Revision, node: &Node) -> bool {
    let service = view.services().get(&revision.service_id);
    let job = service.filter(|service| service.spec.is_job() && service.spec.is_global());
    job.is_none_or(|job| of_global_job(view, job, &revision.task).allows(&node.id))
}

/// Why a global job can run on none of the nodes that have its data.
pub(crate) fn global_job_wait(view: &View, service: &Service) -> Option<String> {
    if !service.spec.is_job() || !service.spec.is_global() {
        return None;
    }
    let task = &service.spec.task;
    let wait = of_global_job(view, service, task).wait(view, service, task, &service.spec.name)?;
    Some(wait.reason)
}
