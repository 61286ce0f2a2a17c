//! What the operator is told about followed branches and tags.

use std::time::Duration;

use diagnosis::{Advice, Kind, Problem, Subject};
use model::Volume;
use model::following::{Follower, TagCheck};
use spec::Timestamp;

use crate::author::AuthorGone;

/// After so many intervals, a repository that can't be read is a problem.
const TOLERATED_CHECKS: u32 = 10;
/// After this time, a registry that can't be asked is a problem.
const TOLERATED_REGISTRY_OUTAGE: Duration = Duration::from_hours(1);

/// Stands before the error in the problem of a commit.
const HAS_FAILED: &str = " has failed: ";

/// Replaces the error in the problem of a commit, which may quote a variable, and removes the
/// advice to read its log. Other problems stay as they are.
pub fn replace_build_error(problem: &mut Problem, replacement: &str) {
    if let Some((commit, _)) = problem.cause.split_once(HAS_FAILED)
        && commit.starts_with("commit ")
    {
        let cause = format!("{commit}{HAS_FAILED}{replacement}");
        *problem = Problem {
            cause,
            advice: None,
            ..problem.clone()
        };
    }
}

/// Returns the problems of the follower of an application. `subject` is its cluster.
pub fn branch_problems(
    name: &str,
    follower: &Follower,
    subject: &Subject,
    now: Timestamp,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    if follower.paused {
        let cause = format!("new commits of {name} are not deployed, because that is paused");
        let advice = Advice::run("continue with {}", format!("minictl follow resume {name}"));
        problems.push(Problem::new(subject.clone(), Kind::Detail, cause).with_advice(advice));
        return problems;
    }

    if let Some(attempt) = &follower.attempt
        && let Some(error) = &attempt.error
    {
        let cause = format!("commit {:.7} of {name}{HAS_FAILED}{error}", attempt.version);
        let advice = Advice::text(match attempt.retry_at {
            Some(time) => format!(
                "see its log with `minictl deployments -p {name} --log`; it is tried again at {time:.0}, or with `minictl follow now {name}`"
            ),
            None => format!(
                "see its log with `minictl deployments -p {name} --log`; push a fix, or try it again with `minictl follow now --force {name}`"
            ),
        });
        // A broken preview is its author's work in progress, and no reason to wake anybody.
        let kind = match &follower.preview {
            Some(preview) if !preview.is_removed => Kind::Detail,
            _ => Kind::Follow,
        };
        problems.push(Problem::new(subject.clone(), kind, cause).with_advice(advice));
    }
    for cause in &follower.omitted {
        problems.push(Problem::new(
            subject.clone(),
            Kind::Detail,
            format!("preview {cause}"),
        ));
    }

    let tolerated = follower.spec.interval().saturating_mul(TOLERATED_CHECKS);
    if let Some(outage) = &follower.outage
        && follower.preview.is_none()
        && now - outage.since >= tolerated
    {
        let cause = format!(
            "the repository of {name} can't be read since {:.0}: {}",
            outage.since, outage.error
        );
        let advice = Advice::text(format!(
            "correct that, or stop with `minictl follow rm {name}`"
        ));
        problems.push(Problem::new(subject.clone(), Kind::Follow, cause).with_advice(advice));
    }
    problems
}

/// Returns the note about a volume that a commit has left behind. Nobody has read its warning.
pub fn left_over(application: &str, volume: &Volume) -> Problem {
    let Volume {
        name, node_name, ..
    } = volume;
    let cause = format!("{application} no longer uses volume {name} on {node_name}");
    let command = format!("minictl volume rm --node {node_name} {name}");
    let advice = Advice::run("if you don't need its data, remove it with {}", command);
    Problem::new(Subject::Cluster, Kind::Detail, cause).with_advice(advice)
}

/// Returns the problem of a service whose automatic updates have ended with their author.
pub fn author_problem(why: &AuthorGone, subject: Subject) -> Problem {
    let cause = format!("gets no automatic updates: {why}");
    let advice = "deploy it again with `minictl up -d` in the folder of its compose file, with or without its `pull_policy`";
    Problem::new(subject, Kind::Follow, cause).with_advice(Advice::text(advice))
}

/// Returns the notice of a service, the `subject`, that a commit of `application` has built on
/// version `used` of a base image, if its tag has moved since.
pub fn base_image_notice(
    check: &TagCheck,
    used: &str,
    application: &str,
    subject: Subject,
) -> Option<Problem> {
    if !check.has_moved || check.running != used {
        return None;
    }

    let cause = format!("the registry has a newer base image for {}", check.image);
    let command = format!("minictl follow now --force {application}");
    let advice = Advice::run("build on that with {}", command);
    Some(Problem::new(subject, Kind::Outdated, cause).with_advice(advice))
}

/// Returns what is to be said about the tag of a service, which is the `subject`. It runs the
/// version [`running`](TagCheck::running) now.
pub fn tag_problems(
    check: &TagCheck,
    running: &str,
    subject: &Subject,
    now: Timestamp,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    let image = &check.image;
    if check.running != running {
        return problems;
    }

    if let Some(outage) = &check.outage
        && now - outage.since >= TOLERATED_REGISTRY_OUTAGE
    {
        let cause = format!(
            "gets no automatic updates since {:.0}: {}",
            outage.since, outage.error
        );
        let advice = Advice::text("correct that, or remove its `pull_policy`");
        problems.push(Problem::new(subject.clone(), Kind::Follow, cause).with_advice(advice));
    }
    if !check.has_moved {
        return problems;
    }

    let update = check.update.as_ref();
    let tried = update.filter(|update| update.version == check.latest);
    problems.push(match tried.and_then(|update| update.error.as_ref()) {
        Some(error) => {
            let cause = format!("the automatic update of {image} has failed: {error}");
            let advice = "it is not repeated until the tag moves again; try it with `minictl up -d --pull always` in the folder of its compose file, or remove its `pull_policy`";
            Problem::new(subject.clone(), Kind::Follow, cause).with_advice(Advice::text(advice))
        }
        None => {
            let cause = format!("the registry has a newer image for {image}");
            let advice = "run `minictl up -d --pull always` in the folder of its compose file, or give it `pull_policy: daily`";
            Problem::new(subject.clone(), Kind::Outdated, cause).with_advice(Advice::text(advice))
        }
    });
    problems
}
