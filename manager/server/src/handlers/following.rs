//! Stores the branches and tags that the cluster follows. `minictl` checks and deploys them.

use api::v1::UpdateFollowingReply;
use diagnosis::{Problem, Subject};
use model::Service;
use model::following::Following;
use orchestrator::author::author_of;
use orchestrator::data::unused_volumes;
use orchestrator::following::{
    author_problem, base_image_notice, branch_problems, left_over, tag_problems,
};
use spec::Timestamp;
use store::{Change, View};
use tonic::Status;

use super::request::check_size;
use super::subject::service_subject;
use crate::manager::Manager;

pub(super) async fn get(manager: &Manager) -> Result<Following, Status> {
    let view = manager.read().await?;
    let stored = view.following().map(|stored| Following::clone(stored));
    Ok(stored.unwrap_or_default())
}

pub(super) async fn update(
    manager: &Manager,
    request_id: &str,
    mut new: Following,
) -> Result<UpdateFollowingReply, Status> {
    new.id = manager.cluster_id().to_owned();
    let build = |view: &View| {
        let changes = vec![match view.following() {
            None => Change::create(new.clone()),
            Some(old) if old.meta.version == new.meta.version => Change::update(new.clone()),
            Some(_) => {
                return Err(Status::aborted(
                    "the followed branches were changed in the meantime; try again",
                ));
            }
        }];
        check_size("the list of followed branches", &changes).map(|()| changes)
    };

    manager.change(request_id, build).await?;
    Ok(UpdateFollowingReply {})
}

/// Returns the problems of the followed branches. They affect the services of their stacks.
pub(super) fn of_branches(view: &View, now: Timestamp) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (name, follower) in view.following().iter().flat_map(|all| &all.followers) {
        let stack = view.stacks().named(name).into_iter();
        let services = stack.flat_map(|stack| view.deployed_services_of(&stack.id));
        let ids: Vec<String> = services.map(|service| service.id.clone()).collect();

        let mut found = branch_problems(name, follower, &Subject::Cluster, now);
        if follower.preview.is_none() {
            found.extend(unused_volumes(view, name).map(|volume| left_over(name, volume)));
        }
        for problem in found {
            problems.push(problem.affecting(ids.clone()));
        }
    }
    problems
}

/// Returns what is to be said about the tag of a service's image.
pub(super) fn of_tag(view: &View, service: &Service, now: Timestamp) -> Vec<Problem> {
    if let Err(why) = author_of(view, &service.spec, now) {
        return vec![author_problem(&why, service_subject(service))];
    }

    let container = &service.spec.task.container;
    let base = service.spec.base_image.as_ref();
    let known = view
        .following()
        .and_then(|all| all.tags.get(&service.spec.name));
    let version = base.unwrap_or(&container.image).split_once('@');
    let (Some(known), Some((_, running))) = (known, version) else {
        return Vec::new();
    };

    if base.is_some() {
        let stack = view.stacks().get(&service.stack_id);
        let application = stack.map_or("", |stack| &stack.name);
        let notice = base_image_notice(known, running, application, service_subject(service));
        return Vec::from_iter(notice);
    }

    let mut check = known.clone();
    if container.update_interval().is_none() {
        check.forget_failures();
    }
    tag_problems(&check, running, &service_subject(service), now)
}
