//! Decides from the progress whether waiting is over. Pure.

use model::RolloutState;

use crate::progress::{Progress, ServiceProgress};

/// How far the services are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Still in progress.
    InProgress,
    Converged,
    /// Converged, but the tasks haven't run for long enough yet.
    Unproven,
    /// The canaries run, and the rollout waits for `approve` or `cancel`.
    Held,
    Failed,
    RolledBack,
}

/// The phase and its reasons.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Assessment {
    pub(crate) phase: Phase,
    pub(crate) reasons: Vec<String>,
}

/// Assesses the progress. A service that was rolled back before the change doesn't count as a
/// failure.
pub(crate) fn assess(progress: &Progress) -> Assessment {
    let failed = |service: &&ServiceProgress| {
        (service.failed || service.failing) && !was_rolled_back_before(service)
    };
    let broken: Vec<&ServiceProgress> = progress.services.iter().filter(failed).collect();
    let phase = match broken.as_slice() {
        [] if progress.converged || progress.services.iter().all(settled) => {
            if progress.unproven().is_zero() {
                Phase::Converged
            } else {
                Phase::Unproven
            }
        }
        [] if is_held(progress) => Phase::Held,
        [] => Phase::InProgress,
        broken if broken.iter().all(|service| rolled_back(service)) => Phase::RolledBack,
        _ => Phase::Failed,
    };
    // Tasks that are stopping can still fail requests, so the change is not over before they are.
    let stopping = stopping(progress);
    if matches!(phase, Phase::Converged | Phase::RolledBack) && !stopping.is_empty() {
        return Assessment {
            phase: Phase::InProgress,
            reasons: stopping,
        };
    }
    Assessment {
        phase,
        reasons: match phase {
            Phase::Converged => Vec::new(),
            Phase::Unproven => watched(progress),
            Phase::Held => next_steps(progress),
            _ => reasons(progress),
        },
    }
}

/// Whether only canaries, and services that depend on them, are left.
fn is_held(progress: &Progress) -> bool {
    let left = || progress.services.iter().filter(|service| !settled(service));
    left().any(|service| service.held) && left().all(|service| service.held || service.waits())
}

/// What the user can do about waiting canaries.
fn next_steps(progress: &Progress) -> Vec<String> {
    let held = progress.services.iter().filter(|service| service.held);
    let way = |service: &ServiceProgress| {
        format!(
            "{name}: {}; continue with `minictl service approve {name}`, or roll back with `minictl service cancel {name}`",
            service.message,
            name = service.name,
        )
    };
    held.map(way).collect()
}

/// The services that have still to be watched.
fn watched(progress: &Progress) -> Vec<String> {
    let services = progress.services.iter();
    let watched = services.filter(|service| !service.unproven.is_zero());
    watched
        .map(|service| format!("{}: {} {}", service.name, service.count(), service.state()))
        .collect()
}

/// The services whose old tasks are not gone yet.
fn stopping(progress: &Progress) -> Vec<String> {
    let services = progress.services.iter();
    services
        .filter(|service| service.ending > 0)
        .map(|service| format!("{}: its old tasks are still stopping", service.name))
        .collect()
}

fn settled(service: &ServiceProgress) -> bool {
    service.converged || runs_as_before(service)
}

fn rolled_back(service: &ServiceProgress) -> bool {
    service.rollout == Some(RolloutState::RolledBack)
}

/// Whether the rollback belongs to an earlier change.
fn was_rolled_back_before(service: &ServiceProgress) -> bool {
    !service.concerned && rolled_back(service)
}

fn runs_as_before(service: &ServiceProgress) -> bool {
    was_rolled_back_before(service) && service.running >= service.wanted
}

fn reasons(progress: &Progress) -> Vec<String> {
    let mut reasons = Vec::new();
    for service in progress.services.iter().filter(|service| !settled(service)) {
        let mut own = service.reasons.clone();
        if !service.message.is_empty() && !own.iter().any(|text| text.contains(&service.message)) {
            own.push(service.message.clone());
        }
        if own.is_empty() {
            own.push(format!("{}, {}", service.count(), service.state()));
        }
        reasons.extend(
            own.iter()
                .map(|reason| format!("{}: {reason}", service.name)),
        );
    }
    reasons
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use model::TaskState;

    use super::*;

    #[test]
    fn the_remaining_work_decides_the_result() {
        fn service(
            converged: bool,
            failed: bool,
            rollout: Option<RolloutState>,
            concerned: bool,
        ) -> ServiceProgress {
            ServiceProgress {
                name: "web".to_owned(),
                running: 1,
                wanted: 1,
                converged,
                failed,
                concerned,
                rollout,
                ..ServiceProgress::default()
            }
        }
        fn check(services: &[ServiceProgress], expected: Phase) {
            let progress = Progress {
                services: services.to_vec(),
                ..Progress::default()
            };
            assert_eq!(assess(&progress).phase, expected, "{services:?}");
        }
        let well = service(true, false, None, true);
        let busy = service(false, false, Some(RolloutState::Updating), true);
        let paused = service(false, true, Some(RolloutState::Paused), true);
        let back = service(false, true, Some(RolloutState::RolledBack), true);
        let back_before = service(false, true, Some(RolloutState::RolledBack), false);
        let paused_before = service(false, true, Some(RolloutState::Paused), false);
        check(&[], Phase::Converged);
        check(std::slice::from_ref(&well), Phase::Converged);
        check(&[well.clone(), busy.clone()], Phase::InProgress);
        let stopping = ServiceProgress {
            ending: 1,
            ..well.clone()
        };
        check(&[stopping], Phase::InProgress);
        check(&[busy.clone(), paused.clone()], Phase::Failed);
        check(&[well.clone(), back.clone()], Phase::RolledBack);
        check(&[back.clone(), paused.clone()], Phase::Failed);
        check(&[well.clone(), back_before.clone()], Phase::Converged);
        check(&[busy.clone(), back_before.clone()], Phase::InProgress);
        let grows = ServiceProgress {
            wanted: 3,
            ..back_before
        };
        check(&[grows], Phase::InProgress);
        check(&[well.clone(), paused_before], Phase::Failed);
        let failing = ServiceProgress {
            failing: true,
            ..busy.clone()
        };
        check(&[well.clone(), failing], Phase::Failed);
        let unproven = ServiceProgress {
            unproven: Duration::from_secs(1),
            ..well.clone()
        };
        check(&[well.clone(), unproven.clone()], Phase::Unproven);
        let assessment = assess(&Progress {
            services: vec![well, unproven],
            ..Progress::default()
        });
        assert_eq!(
            assessment.reasons,
            ["web: 1/1 running, checking that it stays up"]
        );
        let assessment = assess(&Progress {
            services: vec![ServiceProgress {
                reasons: vec!["no suitable node".to_owned()],
                message: "2 of 3 tasks failed".to_owned(),
                ..paused
            }],
            ..Progress::default()
        });
        assert_eq!(
            assessment.reasons,
            ["web: no suitable node", "web: 2 of 3 tasks failed"]
        );
        let held = ServiceProgress {
            held: true,
            message: "1 of 3 tasks are of revision 2".to_owned(),
            rollout: Some(RolloutState::Updating),
            ..service(false, false, None, true)
        };
        let busy = service(false, false, None, true);
        check(
            &[held.clone(), service(true, false, None, true)],
            Phase::Held,
        );
        check(&[held.clone(), busy.clone()], Phase::InProgress);
        let waits = super::super::progress::tests::slot("db.1", TaskState::Ready, "", "for web");
        let gated = ServiceProgress {
            slots: vec![waits],
            ..busy
        };
        check(std::slice::from_ref(&gated), Phase::InProgress);
        check(&[held.clone(), gated], Phase::Held);
        let assessment = assess(&Progress {
            services: vec![held],
            ..Progress::default()
        });
        assert_eq!(
            assessment.reasons,
            [
                "web: 1 of 3 tasks are of revision 2; continue with `minictl service approve web`, or roll back with `minictl service cancel web`"
            ]
        );
        let assessment = assess(&Progress {
            services: vec![back],
            ..Progress::default()
        });
        assert_eq!(assessment.reasons, ["web: 1/1, rolled back"]);
    }
}
