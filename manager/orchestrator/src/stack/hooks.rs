//! Deploys the jobs that are `pre_start` hooks together with their services.

use model::{Service, ServiceSpec, StackSpec};
use store::View;

use crate::service::matches_spec;

/// Makes a hook part of each deployment that concerns its service.
pub(super) fn select(spec: &mut StackSpec) {
    let untouched = spec.untouched.clone();
    for job in &spec.services {
        if let Some(hook) = &job.task.pre_start
            && !untouched.contains(&hook.service)
        {
            spec.untouched.retain(|name| *name != job.name);
        }
    }
}

/// Lets a hook run again if the deployment replaces the tasks of its service, even though its own
/// settings stay the same.
pub(super) fn run_with_service(view: &View, stack: &StackSpec, job: &mut ServiceSpec) {
    let Some(hook) = &job.task.pre_start else {
        return;
    };
    let services = view.services();
    let wanted = stack
        .services
        .iter()
        .find(|other| other.name == hook.service);

    if let (Some(wanted), Some(running)) = (wanted, services.named(&hook.service))
        && let Some(known) = services.named(&job.name)
        && !matches_spec(view, running, wanted)
        && matches_spec(view, known, job)
    {
        job.task.force = known.spec.task.force + 1;
    }
}

/// Whether a job that a deployment doesn't name is a hook that its service no longer has.
pub(super) fn is_dropped(job: &Service, spec: &StackSpec) -> bool {
    let hook = job.spec.task.pre_start.as_ref();
    hook.is_some_and(|hook| spec.services.iter().any(|other| other.name == hook.service))
}
