//! Decides what a follower does: after a check of its repository, and after a deployment.

use std::collections::BTreeMap;
use std::time::Duration;

use model::following::{DeployAttempt, Follower, Following, Head, Inputs, Order, TAGS};
use spec::Timestamp;

use super::{Step, next_step, note_check, previews};

/// The first and the longest delay before a commit is tried again.
const FIRST_DELAY: Duration = Duration::from_secs(15);
const LONGEST_DELAY: Duration = Duration::from_hours(6);

/// A deployment that has printed nothing for so many intervals may be stuck.
const SILENT_INTERVALS: u32 = 4;
const LONGEST_SILENCE: Duration = Duration::from_mins(2);
/// For how long a build may hold up a newer commit of its own application.
const LONGEST_OUTDATED_BUILD: Duration = Duration::from_mins(10);
/// For how long the build of a preview may hold up an application that is none.
const LONGEST_PREVIEW_TURN: Duration = Duration::from_mins(2);

/// The IDs of the commits that branches and tags refer to, by the full names of these.
pub type References = BTreeMap<String, String>;

/// The reason why a follower has work to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    /// The operator has asked for a deployment.
    Ordered(Order),
    /// It has a new head, which is deployed unless it changes none of the application's inputs.
    NewHead,
    /// Its last deployment was interrupted, or is to be tried again. It may also still be running.
    Again,
    /// It is a preview whose branch is gone.
    Remove,
}

/// Returns the work that is due for a follower.
pub fn due_work(follower: &Follower, now: Timestamp) -> Option<Work> {
    if follower.paused || follower.makes_previews() {
        return None;
    }
    if follower.preview.iter().any(|preview| preview.is_removed) {
        return Some(Work::Remove);
    }
    follower.head.as_ref()?;

    if let Some(order) = &follower.order {
        // Before that check, the head may be an old one, or that of another branch.
        let is_checked = follower.answered >= order.request && follower.outage.is_none();
        return is_checked.then(|| Work::Ordered(order.clone()));
    }
    if follower.head != follower.handled {
        return Some(Work::NewHead);
    }

    let attempt = follower.attempt.as_ref()?;
    // The check that somebody has asked for may find the fix.
    let is_checked = follower.answered >= follower.requested;
    let is_retried = is_checked && attempt.retry_at.is_some_and(|time| time <= now);
    (attempt.ended_at.is_none() || is_retried).then_some(Work::Again)
}

/// How far a running deployment has come.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// For how long it has printed nothing.
    pub silence: Duration,
    /// For how long it has been building; `None` once it no longer holds up other builds.
    pub build_time: Option<Duration>,
}

/// Returns whether the running deployment of the application `name` has to end for other work. That
/// may be the fix for a task that no node can run, or for a build that never ends.
pub fn gives_way(following: &Following, name: &str, progress: Progress, now: Timestamp) -> bool {
    let Some(follower) = following.followers.get(name) else {
        return false;
    };
    let has_built_for = |limit| progress.build_time.is_some_and(|time| time >= limit);
    let intervals = follower.spec.interval().saturating_mul(SILENT_INTERVALS);

    match due_work(follower, now) {
        Some(Work::Remove) => return true,
        Some(Work::NewHead | Work::Ordered(_))
            if progress.silence >= intervals.min(LONGEST_SILENCE)
                || has_built_for(LONGEST_OUTDATED_BUILD) =>
        {
            return true;
        }
        _ => {}
    }

    // Anyone who can push a branch could otherwise keep production from being deployed.
    let mut others = following.followers.values();
    follower.preview.is_some()
        && has_built_for(LONGEST_PREVIEW_TURN)
        && others.any(|other| other.preview.is_none() && is_queued(other, now))
}

/// Returns whether a follower has work that has not begun.
pub fn is_queued(follower: &Follower, now: Timestamp) -> bool {
    !follower.is_deploying() && due_work(follower, now).is_some()
}

/// Returns the record with which the deployment of a commit begins. If that was interrupted too
/// often, the record has ended already. `newest` is the ID of the stack's newest deployment.
pub fn begin_attempt(
    follower: &Follower,
    work: &Work,
    commit: &str,
    newest: &str,
    now: Timestamp,
) -> DeployAttempt {
    let last = follower.attempt.as_ref().filter(|_| *work == Work::Again);
    let interrupted = last.filter(|last| last.ended_at.is_none());
    let is_chosen = match work {
        Work::Ordered(order) => order.commit.is_some(),
        _ => last.is_some_and(|last| last.is_chosen),
    };

    match next_step(interrupted, commit, now) {
        Step::Start(attempt) => DeployAttempt {
            is_chosen,
            failures: last.map_or(0, |last| last.failures),
            began_after: interrupted
                .map_or(newest, |last| &last.began_after)
                .to_owned(),
            ..attempt
        },
        Step::GiveUp(attempt) => attempt,
        Step::Skip => unreachable!("only an attempt that has ended is skipped"),
    }
}

/// Stores an attempt of a follower that begins or has ended, for the `work` that was due. `inputs`
/// are those that it has read.
///
/// A commit is skipped if it has the stored inputs, so they must describe what the application has
/// got, or be absent.
pub fn note_attempt(
    follower: &mut Follower,
    work: &Work,
    attempt: DeployAttempt,
    inputs: Option<Inputs>,
) {
    let is_running = attempt.ended_at.is_none();
    let has_changed_nothing = attempt.retry_at.is_some();

    match follower.attempt.take() {
        // It may have changed the application before it was interrupted.
        Some(last)
            if last.ended_at.is_none() && (is_running || !is_same_start(&last, &attempt)) =>
        {
            follower.previous = None;
            follower.inputs = None;
        }
        Some(last) if last.ended_at.is_some() && last.retry_at.is_none() => {
            follower.previous = Some(last)
        }
        _ => {}
    }

    // A chosen commit stays until one changes what the head has, and not what it has itself.
    if !attempt.is_chosen && !is_running && !has_changed_nothing {
        follower.inputs = inputs;
    } else if !attempt.is_chosen && matches!(work, Work::Ordered(_)) {
        // The settings or the variables may have changed, which no input shows.
        follower.inputs = None;
    }

    if !is_running && !has_changed_nothing {
        follower.previous = None;
    }
    follower.attempt = Some(attempt);
}

fn is_same_start(one: &DeployAttempt, other: &DeployAttempt) -> bool {
    one.version == other.version && one.starts == other.starts
}

/// Notes that a follower's head has its stored inputs, so that there is nothing to deploy. That
/// also takes back a commit in between that has changed nothing.
pub fn skip_head(follower: &mut Follower, head: &Head) {
    follower.handled = Some(head.clone());
    follower.forget_failure();
}

/// Returns the inputs that a new head has to have, in order to be skipped.
pub fn inputs_to_skip(follower: &Follower) -> Option<&Inputs> {
    let has_ended = follower.attempt.as_ref()?.ended_at.is_some();
    follower.inputs.as_ref().filter(|_| has_ended)
}

/// Plans the next try of a deployment that has failed before it changed anything. Its cause may
/// pass without a commit, as when an image is pushed later.
pub fn plan_retry(attempt: &mut DeployAttempt, now: Timestamp) {
    let delay = FIRST_DELAY.saturating_mul(2u32.saturating_pow(attempt.failures));
    attempt.failures = attempt.failures.saturating_add(1);
    attempt.retry_at = Some(now + delay.min(LONGEST_DELAY));
}

/// Returns when a follower wants its repository checked; `None` while it is paused.
pub fn next_branch_check(
    follower: &Follower,
    last_check: Option<Timestamp>,
    now: Timestamp,
) -> Option<Timestamp> {
    match last_check {
        _ if follower.paused => None,
        // The clock may have been set back.
        Some(last) if last <= now && follower.requested == follower.answered => {
            Some(last + follower.spec.interval())
        }
        _ => Some(now),
    }
}

/// The result of asking a repository for its branches and tags.
pub struct Check<'a> {
    /// Its address without a password.
    pub repository: &'a str,
    /// The answer, or why there is none.
    pub references: Result<&'a References, &'a str>,
    /// What was followed when the check began.
    pub before: &'a Following,
    /// Whether an application that is not followed has this name, or has volumes or variables under
    /// it.
    pub is_taken: &'a dyn Fn(&str) -> bool,
}

/// Gives the followers of a repository their new heads, and adds and removes previews.
pub fn note_references(following: &mut Following, check: &Check<'_>, now: Timestamp) {
    let mut parents = Vec::new();
    for (name, follower) in &mut following.followers {
        let Some(before) = check.before.followers.get(name) else {
            continue;
        };
        if follower.spec.repository != check.repository || before.spec != follower.spec {
            continue;
        }

        let is_awaited = follower.answered < before.requested;
        follower.answered = follower.answered.max(before.requested);
        if follower.paused {
            continue;
        }

        let error = match check.references {
            Err(error) => Some(error.to_owned()),
            Ok(_) if follower.spec.previews.is_some() => None,
            Ok(references) => note_head(follower, references).err(),
        };
        note_check(&mut follower.outage, error.as_deref(), now);
        // An outage keeps its first error, but somebody is waiting for today's.
        if let (Some(outage), Some(error), true) = (&mut follower.outage, error, is_awaited) {
            outage.error = error;
        }
        if follower.makes_previews() {
            parents.push(name.clone());
        }
    }

    // Only an answer shows that a branch is gone.
    if let Ok(references) = check.references {
        for parent in parents {
            previews::reconcile(following, &parent, references, check.is_taken);
        }
    }
}

/// Fails with a message if the repository lacks what the follower follows.
fn note_head(follower: &mut Follower, references: &References) -> Result<(), String> {
    let pattern = &follower.spec.reference;
    let Some(head) = newest_match(pattern, references) else {
        let short = pattern.splitn(3, '/').last().unwrap_or_default();
        let kind = if pattern.starts_with(TAGS) {
            "tag"
        } else {
            "branch"
        };
        return Err(format!("the repository has no {kind} {short}"));
    };
    follower.head = Some(head);
    Ok(())
}

/// Returns the branch or tag with this full name, or the highest version that matches it.
pub fn newest_match(pattern: &str, references: &References) -> Option<Head> {
    let versions = references
        .iter()
        .filter_map(|(name, commit)| Some((version(wildcard(pattern, name)?)?, name, commit)));
    let (_, reference, commit) = versions.max()?;
    Some(Head {
        commit: commit.clone(),
        reference: reference.clone(),
    })
}

/// Returns the part of a name that the `*` of a pattern stands for; `None` if it doesn't match.
pub(super) fn wildcard<'a>(pattern: &str, name: &'a str) -> Option<&'a str> {
    match pattern.split_once('*') {
        Some((start, end)) => name.strip_prefix(start)?.strip_suffix(end),
        None => (name == pattern).then_some(""),
    }
}

/// Reads a version such as `1.10.2` or `2027-01-08`. Any other text is none, which leaves out
/// `2.0-rc1` and the tag `vendor` for the pattern `v*`.
fn version(text: &str) -> Option<Vec<u64>> {
    // Beside dots, a hyphen begins the name of a pre-release.
    let separator = if text.contains('.') { '.' } else { '-' };
    let numbers = text.split(separator).filter(|part| !part.is_empty());
    // Parsing alone would accept a sign.
    numbers
        .map(|number| number.parse().ok().filter(|_| !number.starts_with('+')))
        .collect()
}
