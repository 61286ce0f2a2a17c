//! Checks the branches and tags that this host follows.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};
use std::{fs, io};

use diagnosis::{Kind, Object, Problem, Subject};
use engine::{COMPOSE_PROJECT_LABEL, COMPOSE_SERVICE_LABEL, Config, Container};
use model::following::Following;
use orchestrator::following::{branch_problems, tag_problems, timer_problem};
use sys::error::at;
use sys::files::if_there;

/// Returns the file with all that a host follows.
pub fn following_file(config: &Config) -> PathBuf {
    config.data_root.join("following.json")
}

/// Reads that file. Without it, the host follows nothing.
pub fn read_following(config: &Config) -> io::Result<Following> {
    let path = following_file(config);
    let Some(json) = if_there(fs::read(&path)).map_err(at(&path))? else {
        return Ok(Following::default());
    };

    // The parser's message may quote a secret.
    let damaged = |_| io::Error::other("it is damaged; remove it, and add its branches again");
    serde_json::from_slice(&json)
        .map_err(damaged)
        .map_err(at(&path))
}

/// Returns the file whose time is that of the last check of an application's branch on this host.
pub fn branch_check_file(config: &Config, name: &str) -> PathBuf {
    config.run_root.join("follow").join(name).join("lock")
}

/// Returns the time for which a branch has not been checked, which is at most that since the boot.
fn unchecked_time(config: &Config, name: &str) -> Duration {
    let age = |path: PathBuf| path.metadata().ok()?.modified().ok()?.elapsed().ok();
    let age = age(branch_check_file(config, name)).or_else(|| age(following_file(config)));
    age.unwrap_or_default().min(sys::lease::now())
}

pub(crate) fn check(config: &Config, containers: &[Container]) -> Vec<Problem> {
    let following = match read_following(config) {
        Ok(following) => following,
        Err(error) => {
            let cause = sys::error::chain(&error);
            return vec![Problem::new(Subject::Host, Kind::Follow, cause)];
        }
    };
    let now = SystemTime::now().into();
    let mut problems = Vec::new();

    for (name, follower) in &following.followers {
        let own = containers
            .iter()
            .filter(|container| container.own_label(COMPOSE_PROJECT_LABEL) == Some(name));
        let of_timer = timer_problem(name, follower, unchecked_time(config, name));
        for problem in branch_problems(name, follower, &Subject::Host, now)
            .into_iter()
            .chain(of_timer)
        {
            problems.push(problem.affecting(ids(own.clone())));
        }
    }

    for (name, check) in &following.tags {
        let own = containers
            .iter()
            .filter(|container| service_name(container).as_ref() == Some(name));
        let Some(first) = own.clone().next() else {
            continue;
        };
        let subject = Subject::Service(Object::new(name, name));
        for problem in tag_problems(check, &first.record.image_id, &subject, now) {
            problems.push(problem.affecting(ids(own.clone())));
        }
    }
    problems
}

/// Whether a container belongs to a project that follows a branch. A record that can't be read is
/// a problem of its own.
pub(crate) fn is_followed(config: &Config, container: &Container) -> bool {
    let Some(project) = container.own_label(COMPOSE_PROJECT_LABEL) else {
        return false;
    };
    read_following(config).is_ok_and(|following| following.followers.contains_key(project))
}

fn service_name(container: &Container) -> Option<String> {
    let project = container.own_label(COMPOSE_PROJECT_LABEL)?;
    let service = container.own_label(COMPOSE_SERVICE_LABEL)?;
    Some(format!("{project}/{service}"))
}

fn ids<'a>(containers: impl Iterator<Item = &'a Container>) -> Vec<String> {
    containers
        .map(|container| container.id().to_owned())
        .collect()
}
