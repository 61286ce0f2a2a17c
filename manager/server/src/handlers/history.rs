//! The history of an application: its deployments, and the builds of its followed commits.

use std::cmp::Reverse;

use api::stack_state::StackState;
use api::v1::{DeploymentSummary, ListDeploymentsReply, RecordBuildReply, StackView};
use model::{Build, Deployment, DeploymentOutcome};
use orchestrator::following::builds;
use store::View;
use tonic::{Request, Status};

use super::problems::Problems;
use super::request::{check_size, request_id};
use super::stacks;
use crate::clock::now;
use crate::manager::Manager;

/// The actor of a deployment that a new commit has caused.
pub(super) const PUSH: &str = "git push";

pub(super) async fn list(manager: &Manager, stack: &str) -> Result<ListDeploymentsReply, Status> {
    let view = manager.read().await?;
    let deployments = summaries(manager, &view, stack);
    Ok(ListDeploymentsReply { deployments })
}

pub(super) async fn build(manager: &Manager, id: &str) -> Result<Build, Status> {
    let view = manager.read().await?;
    let found = view.builds().get(id).map(|build| Build::clone(build));
    found.ok_or_else(|| Status::not_found("this build is no longer kept"))
}

pub(super) async fn record_build(
    manager: &Manager,
    request: &Request<Build>,
) -> Result<RecordBuildReply, Status> {
    let plan = |view: &View| {
        let changes = builds::record(view, request.get_ref().clone(), now());
        check_size("the log of the build", &changes).map(|()| changes)
    };

    manager.change(&request_id(request)?, plan).await?;
    Ok(RecordBuildReply {})
}

/// Returns the deployments of an application, and its builds that have made none; the newest first.
pub(super) fn summaries(manager: &Manager, view: &View, name: &str) -> Vec<DeploymentSummary> {
    let builds: Vec<&Build> = builds::of(view, name).collect();
    let stack = view.stacks().named(name);
    let stack =
        stack.map(|stack| stacks::with_deployments(view, stack, &Problems::of(view, manager)));
    merge(&stack.unwrap_or_default(), &builds)
}

fn merge(stack: &StackView, builds: &[&Build]) -> Vec<DeploymentSummary> {
    let deployments = &stack.deployments;
    let mut all: Vec<DeploymentSummary> = deployments
        .iter()
        .map(|deployment| of_deployment(deployment, stack, builds))
        .collect();

    // A build may have outlasted the record of its deployment.
    let oldest = deployments.last().filter(|oldest| oldest.number > 1);
    let is_alone = |build: &&&Build| {
        !deployments
            .iter()
            .any(|deployment| build.has_made(deployment))
            && oldest.is_none_or(|oldest| oldest.meta.created_at < build.meta.created_at)
    };
    all.extend(builds.iter().filter(is_alone).map(|build| of_build(build)));

    all.sort_by_key(|summary| Reverse(summary.at_ms));
    all
}

fn of_build(build: &Build) -> DeploymentSummary {
    let status = match (&build.error, build.ended_at) {
        (_, None) => "building",
        (Some(_), _) => "failed",
        (None, _) => "no change",
    };

    DeploymentSummary {
        at_ms: build.meta.created_at.as_millis(),
        actor: build.actor.as_deref().unwrap_or(PUSH).to_owned(),
        commit: format!("{:.7}", build.commit),
        subject: build.subject.clone(),
        author: build.author.clone(),
        status: status.to_owned(),
        error: build.error.clone().unwrap_or_default(),
        build_id: build.id.clone(),
        ..DeploymentSummary::default()
    }
}

fn of_deployment(
    deployment: &Deployment,
    stack: &StackView,
    builds: &[&Build],
) -> DeploymentSummary {
    let spec = &deployment.spec;
    let own = builds.iter().find(|build| build.has_made(deployment));
    // A rollback has no build, but an earlier one knows its commit.
    let of_commit = own.or_else(|| builds.iter().find(|build| build.is_of(&spec.commit)));
    let of_commit = of_commit.map(|build| of_build(build)).unwrap_or_default();
    let (status, error) = status(deployment, stack);

    let images = spec
        .services
        .iter()
        .map(|service| &service.task.container.image);
    let mut images: Vec<String> = images
        .map(|image| image.split('@').next().unwrap_or(image).to_owned())
        .collect();
    images.sort_unstable();
    images.dedup();

    DeploymentSummary {
        number: deployment.number,
        at_ms: deployment.meta.created_at.as_millis(),
        actor: own.map_or_else(|| deployment.actor.clone(), |_| of_commit.actor),
        reason: deployment.reason.clone(),
        commit: spec.commit.clone(),
        subject: of_commit.subject,
        author: of_commit.author,
        status: status.to_owned(),
        error: error.to_owned(),
        is_current: deployment.number == stack.running,
        changes: deployment.changes.clone(),
        services: spec.services.len() as u64,
        images,
        build_id: own.map(|build| build.id.clone()).unwrap_or_default(),
        ..DeploymentSummary::default()
    }
}

/// Returns the status of a deployment, and its error.
fn status<'a>(deployment: &'a Deployment, view: &StackView) -> (&'a str, &'a str) {
    if let Some(parts) = deployment.error_parts() {
        return parts;
    }

    let newest = view.stack.as_ref().map(|stack| stack.deployment);
    let is_newest = newest == Some(deployment.number);
    let is_running = deployment.number == view.running;
    let status = match StackState::of(view) {
        _ if deployment.outcome() == DeploymentOutcome::Pending => "converging",
        StackState::Converged | StackState::RolledBack if is_running => "running",
        StackState::Converged if is_newest => "changed",
        state if is_newest || is_running => state.name(),
        _ => "replaced",
    };
    (status, "")
}

#[cfg(test)]
mod tests {
    use model::Stack;
    use spec::Timestamp;

    use super::*;

    fn deployment(number: u64, error: &str) -> Deployment {
        let outcome = match error {
            "" => DeploymentOutcome::Succeeded,
            _ => DeploymentOutcome::RolledBack,
        };
        Deployment {
            number,
            error: error.to_owned(),
            outcome: outcome.into(),
            ..Deployment::default()
        }
    }

    fn stack(newest: u64, running: u64) -> StackView {
        StackView {
            stack: Some(Stack {
                deployment: newest,
                ..Stack::default()
            }),
            converged: true,
            running,
            ..StackView::default()
        }
    }

    #[test]
    fn the_status_says_how_it_ended() {
        let bad = "rolled back: shop/web: 1 of 1 tasks failed";
        let told = ("rolled back", "shop/web: 1 of 1 tasks failed");
        for (view, deployment, expected) in [
            (stack(2, 1), deployment(2, bad), told),
            (stack(2, 1), deployment(1, ""), ("running", "")),
            (stack(3, 3), deployment(3, ""), ("running", "")),
            (stack(3, 3), deployment(2, bad), told),
            (stack(3, 3), deployment(1, ""), ("replaced", "")),
            (stack(3, 0), deployment(3, ""), ("changed", "")),
        ] {
            assert_eq!(status(&deployment, &view), expected, "{deployment:?}");
        }
    }

    #[test]
    fn a_commit_has_one_entry_whether_or_not_it_was_deployed() {
        let build = |commit: &str, second: i64, error: Option<&str>| {
            let mut build = Build {
                commit: commit.repeat(40),
                subject: format!("Change {commit}"),
                ended_at: Some(Timestamp::from_secs(second + 5)),
                error: error.map(str::to_owned),
                ..Build::default()
            };
            build.meta.created_at = Timestamp::from_secs(second);
            build
        };
        let of_a = |number, second, rollback_to| {
            let mut deployment = deployment(number, "");
            deployment.actor = "key dev".to_owned();
            deployment.rollback_to = rollback_to;
            deployment.spec.commit = "aaaaaaa".to_owned();
            deployment.meta.created_at = Timestamp::from_secs(second);
            deployment
        };
        let view = StackView {
            deployments: vec![of_a(2, 30, Some(1)), of_a(1, 12, None)],
            ..stack(2, 2)
        };

        let merged = merge(&view, &[&build("b", 20, Some("no")), &build("a", 10, None)]);

        let line = |one: &DeploymentSummary| {
            format!(
                "{}, {}, {}, {}",
                one.number, one.subject, one.actor, one.status
            )
        };
        assert_eq!(
            merged.iter().map(line).collect::<Vec<_>>(),
            [
                "2, Change a, key dev, running",
                "0, Change b, git push, failed",
                "1, Change a, git push, replaced"
            ]
        );
    }
}
