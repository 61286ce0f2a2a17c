//! A service as JSON: Docker's names, and ours beside them. Pure.

use api::v1::ServiceView;
use docker_objects::names::Names;
use docker_objects::object::extended;
use docker_objects::service::{show, show_rollout};
use model::reason::sentences;
use model::{Latch, Service};
use serde_json::{Value, json};

use super::spec;
use crate::output::age::moment_of;

/// The object that is printed for a service.
pub(super) fn of(service: &Service, view: &ServiceView, names: &Names) -> Value {
    let vips: Vec<Value> = service
        .allocation
        .vips
        .iter()
        .map(|of| json!({ "Addresses": super::endpoints::virtual_addresses(of, &names.networks) }))
        .collect();
    let mut object = json!({
        "Spec": spec::extra(&service.spec),
        "PreviousSpec": service.previous.as_deref().map(spec::extra),
        "Endpoint": { "VirtualIPs": vips },
        "ServiceStatus": {
            "RunningTasks": view.running,
            "DesiredTasks": view.wanted,
            "CompletedTasks": view.completed,
            "CurrentTasks": view.current,
            "Converged": view.converged,
            "Failed": view.failed,
            "Failing": view.failing,
            "Reasons": sentences(&view.reasons),
        },
        "StackID": service.stack_id,
        "Revision": service.revision,
        "Removing": service.removing,
        "Error": service.error,
        "Latches": service.latches.iter().map(latch).collect::<Vec<_>>(),
        "NextRun": moment_of(service.next_run),
    });
    if let Some(rollout) = &service.rollout {
        let extra = json!({
            "FromRevision": rollout.from,
            "ToRevision": rollout.to,
            "FailedTasks": rollout.failed,
        });
        // Also for an update that Docker has forgotten.
        object["UpdateStatus"] = extended(show_rollout(rollout), extra);
    }
    if let Some(wait) = &service.waiting {
        object["Waiting"] = json!({
            "Revision": wait.revision,
            "Since": moment_of(wait.since),
            "Deadline": moment_of(wait.deadline),
            "Message": wait.message,
            "Expired": wait.expired,
        });
    }
    if let Some(scaled) = &service.autoscaled {
        object["Autoscaled"] = json!({
            "At": moment_of(scaled.at),
            "From": scaled.from,
            "To": scaled.to,
            "Reason": scaled.reason,
        });
    }
    extended(show(service, names), object)
}

fn latch(latch: &Latch) -> Value {
    json!({
        "Dependency": latch.dependency,
        "Revision": latch.revision,
        "DependencyRevision": latch.dependency_revision,
        "JudgedAt": latch.judged_at,
        "Warning": latch.warning,
    })
}

#[cfg(test)]
mod tests {
    use model::{GateWait, Rollout, RolloutState};

    use super::*;

    #[test]
    fn absent_fields_are_left_out() {
        let mut service = Service {
            id: "s1".to_owned(),
            ..Service::default()
        };
        let view = ServiceView {
            running: 2,
            ..ServiceView::default()
        };
        let object = of(&service, &view, &Names::default());
        assert_eq!(object["ServiceStatus"]["RunningTasks"], 2);
        assert_eq!(object.get("UpdateStatus"), None);
        assert_eq!(object.get("Waiting"), None);
        service.rollout = Some(Rollout {
            state: RolloutState::Paused.into(),
            ..Rollout::default()
        });
        service.waiting = Some(GateWait {
            message: "db service_healthy 1/2".to_owned(),
            ..GateWait::default()
        });
        let object = of(&service, &view, &Names::default());
        assert_eq!(object["UpdateStatus"]["State"], "paused");
        assert_eq!(object["Waiting"]["Message"], "db service_healthy 1/2");
    }
}
