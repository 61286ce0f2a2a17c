//! Stores the branches and tags that the cluster follows. `minictl` checks and deploys them.

use api::v1::operate_follower_request::Verb;
use api::v1::{OperateFollowerReply, OperateFollowerRequest, UpdateFollowingReply};
use diagnosis::{Problem, Subject};
use model::Service;
use model::following::{Follower, Following};
use orchestrator::author::author_of;
use orchestrator::data::unused_volumes;
use orchestrator::following::{
    author_problem, base_image_notice, branch_problems, builds, left_over, tag_problems,
};
use spec::Timestamp;
use store::{Change, View};
use tonic::{Request, Status};

use super::request::{check_size, request_id};
use super::subject::service_subject;
use crate::manager::Manager;
use crate::{actor, audit};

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
        let mut changes = vec![match view.following() {
            None => Change::create(new.clone()),
            Some(old) if old.meta.version == new.meta.version => Change::update(new.clone()),
            Some(_) => {
                return Err(Status::aborted(
                    "the followed branches were changed in the meantime; try again",
                ));
            }
        }];
        changes.extend(builds::remove_unfollowed(view, &new));
        check_size("the list of followed branches", &changes).map(|()| changes)
    };

    manager.change(request_id, build).await?;
    Ok(UpdateFollowingReply {})
}

pub(super) async fn operate(
    manager: &Manager,
    request: &Request<OperateFollowerRequest>,
) -> Result<OperateFollowerReply, Status> {
    let id = request_id(request)?;
    let request = request.get_ref();
    let name = &request.name;
    let verb = Verb::try_from(request.verb)
        .map_err(|_| Status::invalid_argument("this manager doesn't know the operation"))?;
    if request
        .commit
        .as_deref()
        .is_some_and(|commit| !Follower::is_revision(commit))
    {
        return Err(Status::invalid_argument(
            "use the ID of a commit, or the name of a tag",
        ));
    }
    let not_followed =
        || Status::not_found(format!("{name} follows no branch; see `minictl follow ls`"));

    let plan = |view: &View| {
        let stored = view
            .following()
            .filter(|all| all.followers.contains_key(name));
        let mut following = Following::clone(stored.ok_or_else(not_followed)?);
        for (other, follower) in &mut following.followers {
            let checks = matches!(verb, Verb::Check | Verb::Deploy);
            if other == name || (checks && follower.is_preview_of(name)) {
                apply(verb, request, follower);
            }
        }
        let mut changes = vec![Change::update(following)];
        if !action(verb).is_empty() {
            changes.extend(view.stacks().named(name).map(|stack| audit::mention(stack)));
        }
        Ok(changes)
    };
    actor::doing(action(verb), manager.change(&id, plan)).await?;

    let view = manager.replica().view();
    let follower = view.following().and_then(|all| all.followers.get(name));
    let requested = follower.ok_or_else(not_followed)?.requested;
    Ok(OperateFollowerReply { requested })
}

/// Describes an operation for the history; empty if a deployment will show it.
fn action(verb: Verb) -> &'static str {
    match verb {
        Verb::Pause => "following paused",
        Verb::Resume => "following resumed",
        Verb::Check | Verb::Deploy | Verb::ForgetFailure => "",
    }
}

fn apply(verb: Verb, request: &OperateFollowerRequest, follower: &mut Follower) {
    match verb {
        Verb::Pause => follower.paused = true,
        Verb::Resume => follower.paused = false,
        Verb::ForgetFailure => follower.forget_failure(),
        Verb::Deploy if !follower.makes_previews() => {
            follower.order(request.commit.clone(), request.ignores_warnings);
            if let Some(order) = &mut follower.order {
                order.actor = Some(actor::current());
            }
        }
        Verb::Check | Verb::Deploy => follower.check_now(),
    }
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
