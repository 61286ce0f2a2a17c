//! Keeps the last builds of each followed application.

use std::cmp::Reverse;

use model::{Build, Following};
use spec::Timestamp;
use store::{Change, View};

/// How many builds of an application are kept.
const KEPT: usize = 20;

/// Returns the builds of an application, the newest first.
pub fn of<'a>(view: &'a View, stack: &str) -> impl Iterator<Item = &'a Build> + use<'a> {
    let mut builds: Vec<&Build> = view.builds_of(stack).map(AsRef::as_ref).collect();
    builds.sort_by_key(|build| Reverse(build.number));
    builds.into_iter()
}

/// Returns the changes that store the start, the progress or the end of a build.
///
/// A commit that has failed before it changed anything is tried again and again, so such attempts
/// share a record. Otherwise they would push all others out.
pub fn record(view: &View, mut build: Build, now: Timestamp) -> Vec<Change> {
    let earlier: Vec<&Build> = of(view, &build.stack).collect();
    let newest = earlier.first().copied();
    // The clock that dates deployments decides which of them a build has made.
    build.ended_at = build.ended_at.map(|_| now);

    let is_continued = |known: &&Build| {
        let has_failed_early = known.error.is_some() && !has_deployment(view, known);
        known.commit == build.commit && (known.ended_at.is_none() || has_failed_early)
    };
    if let Some(known) = newest.filter(is_continued) {
        return vec![Change::update(Build {
            id: known.id.clone(),
            meta: known.meta,
            number: known.number,
            ..build
        })];
    }

    let mut changes = Vec::new();
    if let Some(interrupted) = newest.filter(|known| known.ended_at.is_none()) {
        changes.push(Change::update(Build {
            ended_at: Some(now),
            error: Some("it was interrupted, and a later commit has replaced it".to_owned()),
            ..interrupted.clone()
        }));
    }
    changes.extend(
        earlier
            .iter()
            .skip(KEPT - 1)
            .map(|old| Change::remove(*old)),
    );

    build.number = newest.map_or(1, |known| known.number + 1);
    build.id = format!("{}.{}", build.stack, build.number);
    changes.push(Change::create(build));
    changes
}

fn has_deployment(view: &View, build: &Build) -> bool {
    let stack = view.stacks().named(&build.stack).into_iter();
    let mut deployments = stack.flat_map(|stack| view.deployments_of(&stack.id));
    deployments.any(|deployment| build.has_made(deployment))
}

/// Returns the changes that remove the builds of the applications that are no longer followed.
pub fn remove_unfollowed(view: &View, following: &Following) -> Vec<Change> {
    let builds = view.builds().iter();
    builds
        .filter(|build| !following.followers.contains_key(&build.stack))
        .map(|build| Change::remove(&**build))
        .collect()
}

#[cfg(test)]
mod tests {
    use store::{State, Transaction};

    use super::*;

    /// Records builds, each given as its commit and as `running`, `ok` or `failed`.
    fn stored(steps: &[(&str, &str)]) -> Vec<String> {
        let mut state = State::default();
        for (version, (commit, result)) in (1..).zip(steps) {
            let build = Build {
                stack: "shop".to_owned(),
                commit: (*commit).to_owned(),
                ended_at: (*result != "running").then_some(Timestamp::EPOCH),
                error: (*result == "failed").then(String::new),
                ..Build::default()
            };
            state.advance(1, version);
            let applied = state.apply(Transaction {
                changes: record(&state, build, Timestamp::EPOCH),
                ..Transaction::default()
            });
            assert_eq!(applied.reply.refusal, None);
        }

        let line = |build: &Build| match (&build.error, build.ended_at) {
            (Some(_), _) => format!("{} {} failed", build.id, build.commit),
            (None, Some(_)) => format!("{} {} ok", build.id, build.commit),
            (None, None) => format!("{} {} running", build.id, build.commit),
        };
        of(&state, "shop").map(line).collect()
    }

    #[test]
    fn an_attempt_has_one_record_and_so_have_its_retries() {
        assert_eq!(stored(&[("a", "running"), ("a", "ok")]), ["shop.1 a ok"]);
        assert_eq!(
            stored(&[("a", "failed"), ("a", "running")]),
            ["shop.1 a running"]
        );
        assert_eq!(
            stored(&[("a", "ok"), ("a", "running")]),
            ["shop.2 a running", "shop.1 a ok"]
        );
        assert_eq!(
            stored(&[("a", "running"), ("b", "ok")]),
            ["shop.2 b ok", "shop.1 a failed"]
        );
    }

    #[test]
    fn only_the_last_builds_are_kept() {
        let kept = stored(&[("a", "ok"); 25]);

        assert_eq!(kept.len(), KEPT);
        assert_eq!(kept[0], "shop.25 a ok");
    }
}
