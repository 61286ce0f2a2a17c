//! `minictl follow now`.

use std::thread::sleep;
use std::time::{Duration, SystemTime};

use api::v1::operate_follower_request::Verb;
use api::v1::{GetBuildRequest, OperateFollowerRequest};
use console::{print_stderr, warn};
use follow::{Error, Store};
use model::following::{Follower, Following};
use orchestrator::following::{Work, due_work};

use super::ls::status;
use crate::arguments::follow::NowArgs;
use crate::commands::stack::deployments;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What is asked of a follower.
#[derive(Clone, Default)]
pub(crate) struct Request {
    /// Whether it deploys even if nothing has changed.
    pub(crate) is_forced: bool,
    /// The commit to deploy then, if that is not the newest.
    pub(crate) commit: Option<String>,
    /// Whether a warning about data doesn't stop that.
    pub(crate) ignores_warnings: bool,
}

pub(super) fn now(args: &NowArgs, invocation: &Invocation) -> Outcome {
    let store = Store::new(invocation.client()?);
    let request = Request {
        is_forced: args.force || args.commit.is_some() || args.ignore_warnings,
        commit: args.commit.clone(),
        ignores_warnings: args.ignore_warnings,
    };
    check_and_report(&store, &args.name, &request)
}

/// Has a repository checked, and prints what has become of the commit of an application, or of
/// those of all previews that the follower with this name makes.
pub(crate) fn check_and_report(store: &Store, name: &str, request: &Request) -> Outcome {
    let before = store.load()?;
    let asked = find(&before, name)?;
    if asked.makes_previews() && request.commit.is_some() {
        return Err(Failure::new(format!(
            "{name} makes previews; name one of them for --commit"
        )));
    }

    let operate = |verb: Verb| {
        store.client().operate_follower(OperateFollowerRequest {
            name: name.to_owned(),
            verb: verb.into(),
            commit: request.commit.clone(),
            ignores_warnings: request.ignores_warnings,
        })
    };
    let number = operate(if request.is_forced {
        Verb::Deploy
    } else {
        Verb::Check
    })?
    .requested;
    let after = wait_for_leader(store, name, number)?;
    let Some(follower) = after.followers.get(name) else {
        print(&format!("{name}: removed with its branch\n"))?;
        return Ok(0);
    };
    if let Some(outage) = &follower.outage {
        return Err(format!("can't read the repository of {name}: {}", outage.error).into());
    }

    let mut code = 0;
    for (other, follower) in &after.followers {
        if is_meant(name, other, follower) && !follower.makes_previews() {
            let reported = report(store, other, follower, before.followers.get(other));
            code = code.max(reported.unwrap_or_else(Failure::report));
        }
    }
    // Its error was seen, and it must not be deployed by surprise when it can be.
    if request.commit.is_some() && code != 0 {
        operate(Verb::ForgetFailure)?;
    }
    for omitted in &follower.omitted {
        warn(&format!("preview {omitted}"));
    }
    Ok(code)
}

fn find<'a>(following: &'a Following, name: &str) -> Result<&'a Follower, Failure> {
    match following.followers.get(name) {
        None => Err(Error::NotFollowed(name.to_owned()).into()),
        Some(follower) if follower.paused => {
            Err(format!("{name} is paused; continue with `minictl follow resume {name}`").into())
        }
        Some(follower) => Ok(follower),
    }
}

/// Whether the follower `other` is the one with this `name`, or one of its previews.
fn is_meant(name: &str, other: &str, follower: &Follower) -> bool {
    other == name || follower.is_preview_of(name)
}

/// Waits until the leader has answered the request with this number, and has done all that was due.
fn wait_for_leader(store: &Store, name: &str, request: u64) -> Result<Following, Failure> {
    let mut announced = Vec::new();
    loop {
        let following = store.load()?;
        if !following.followers.contains_key(name) {
            return Ok(following);
        }

        let mut is_done = find(&following, name)?.answered >= request;
        for (other, follower) in &following.followers {
            if !is_meant(name, other, follower) {
                continue;
            }
            is_done &= !is_busy(follower);

            if let Some(running) = follower
                .attempt
                .as_ref()
                .filter(|last| last.ended_at.is_none())
                && !announced.contains(&running.version)
            {
                print_stderr(&format!(
                    "The leader deploys commit {:.7}\n",
                    running.version
                ));
                announced.push(running.version.clone());
            }
        }

        if is_done {
            return Ok(following);
        }
        sleep(POLL_INTERVAL);
    }
}

/// A removal that keeps failing doesn't count.
fn is_busy(follower: &Follower) -> bool {
    let error = follower
        .attempt
        .as_ref()
        .and_then(|last| last.error.as_ref());
    match due_work(follower, SystemTime::now().into()) {
        // What is due is only known after the check.
        None => !follower.paused && follower.answered < follower.requested,
        Some(Work::Remove) => {
            !error.is_some_and(|error| error.starts_with(super::preview::REMOVAL))
        }
        Some(Work::Ordered(_) | Work::NewHead | Work::Again) => true,
    }
}

/// Prints the state of a follower, and the log of a deployment that has ended since it was as
/// `before`.
fn report(store: &Store, name: &str, follower: &Follower, before: Option<&Follower>) -> Outcome {
    let ended = follower
        .attempt
        .as_ref()
        .filter(|last| last.ended_at.is_some());
    let Some(attempt) = ended else {
        return Err(
            format!("{name} is paused; continue with `minictl follow resume {name}`").into(),
        );
    };
    if before.is_none_or(|before| before.attempt != follower.attempt) {
        let history = deployments::list(store.client(), name)?.into_iter();
        if let Some(id) = history
            .map(|entry| entry.build_id)
            .find(|id| !id.is_empty())
        {
            print_stderr(&store.client().get_build(GetBuildRequest { id })?.log);
        }
    }

    let commit = &attempt.version;
    match (&attempt.error, attempt.retry_at) {
        (None, _) => {}
        (Some(_), Some(_)) if attempt.is_chosen => {
            return Err(Failure::new(format!("{name} stays as it is")));
        }
        (Some(_), Some(_)) => {
            return Err(Failure::new(format!(
                "commit {commit:.7} of {name} has failed before it changed anything, and will be tried again; see `minictl deployments -p {name} --log`"
            )));
        }
        (Some(_), None) => {
            return Err(Failure::new(format!(
                "commit {commit:.7} of {name} has failed; see `minictl deployments -p {name} --log`, then push a fix, or try it again with --force"
            )));
        }
    }

    let status = status(store, name, follower)?;
    print(&format!("{name}: commit {commit:.7}: {status}\n"))?;
    Ok(0)
}
