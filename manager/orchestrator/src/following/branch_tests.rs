//! What followers make of the branches and tags of their repository.

use std::time::Duration;

use model::following::{DeployAttempt, Follower, FollowerSpec, Following, PreviewSpec};
use spec::Timestamp;

use super::{Check, Progress, References, Work, due_work, gives_way, note_references, plan_retry};

const NOW: Timestamp = Timestamp::from_secs(1_000_000);

/// Returns a follower `shop`, which has room for two previews if its pattern is one of branches.
fn following(reference: &str) -> Following {
    let previews = PreviewSpec {
        domain: Some("test".to_owned()),
        limit: 2,
        ..PreviewSpec::default()
    };
    let spec = FollowerSpec {
        reference: reference.to_owned(),
        previews: reference.starts_with("refs/heads/p/").then_some(previews),
        ..FollowerSpec::default()
    };

    let mut following = Following::default();
    following
        .followers
        .entry("shop".to_owned())
        .or_default()
        .spec = spec;
    following
}

/// Lets the repository answer with these names below `refs/`, each of which is its own commit.
fn answer(following: &mut Following, names: Result<&str, &str>) {
    let listed = names.unwrap_or_default().split_whitespace();
    let references: References = listed
        .map(|name| (format!("refs/{name}"), name.to_owned()))
        .collect();
    let check = Check {
        repository: "",
        references: names.map(|_| &references),
        before: &following.clone(),
        is_taken: &|name| name == "shop-taken",
    };
    note_references(following, &check, NOW);
}

fn shop(following: &mut Following) -> &mut Follower {
    following.followers.get_mut("shop").unwrap()
}

/// Returns the names of the previews, with a `-` before one that is being removed.
fn previews(following: &Following) -> Vec<String> {
    let describe = |(name, follower): (&String, &Follower)| {
        let mark = if follower.preview.as_ref()?.is_removed {
            "-"
        } else {
            ""
        };
        Some(format!("{mark}{name}"))
    };
    following.followers.iter().filter_map(describe).collect()
}

#[test]
fn the_head_is_the_branch_or_the_highest_version() {
    for (reference, names, expected) in [
        (
            "heads/main",
            "heads/main heads/a/main tags/main",
            Some("heads/main"),
        ),
        ("heads/main", "tags/main", None),
        (
            "tags/v*",
            "tags/v1.9 tags/v1.10 tags/v1.2.3 heads/v2",
            Some("tags/v1.10"),
        ),
        (
            "tags/v*",
            "tags/v1 tags/v2.0-rc1 tags/v1.0-1 tags/v+9 tags/vendor",
            Some("tags/v1"),
        ),
        ("tags/v1.*", "tags/v1.0 tags/v2.0", Some("tags/v1.0")),
        (
            "tags/*-prod",
            "tags/2027-01-08-prod tags/2027-02-01",
            Some("tags/2027-01-08-prod"),
        ),
    ] {
        let mut following = following(&format!("refs/{reference}"));
        answer(&mut following, Ok(names));

        let follower = shop(&mut following);
        assert_eq!(
            follower.head.as_ref().map(|head| &*head.commit),
            expected,
            "{names}"
        );
        assert_eq!(follower.outage.is_some(), expected.is_none());
    }
}

#[test]
fn an_order_waits_for_its_check() {
    let mut following = following("refs/heads/main");
    answer(&mut following, Ok("heads/main"));
    shop(&mut following).order(None, false);
    assert_eq!(due_work(shop(&mut following), NOW), None);

    answer(&mut following, Ok("heads/main"));
    assert!(matches!(
        due_work(shop(&mut following), NOW),
        Some(Work::Ordered(_))
    ));
}

#[test]
fn the_delay_before_another_try_doubles_up_to_six_hours() {
    let mut attempt = DeployAttempt::default();
    let mut delays = Vec::new();
    for _ in 0..40 {
        plan_retry(&mut attempt, NOW);
        delays.push(attempt.retry_at.unwrap() - NOW);
    }

    assert_eq!(delays[..3], [15, 30, 60].map(Duration::from_secs));
    assert_eq!(delays[39], Duration::from_hours(6));
}

#[test]
fn previews_come_and_go_with_their_branches_up_to_the_limit() {
    let mut following = following("refs/heads/p/*");
    answer(&mut following, Ok("heads/main heads/p/b heads/p/taken"));
    assert_eq!(previews(&following), ["shop-b"]);

    answer(&mut following, Ok("heads/p/a heads/p/b heads/p/c"));
    assert_eq!(previews(&following), ["shop-a", "shop-b"]);
    assert!(shop(&mut following).omitted[0].starts_with("shop-c waits"));

    answer(&mut following, Err("no route"));
    assert_eq!(previews(&following), ["shop-a", "shop-b"]);
    answer(&mut following, Ok("heads/p/b heads/p/c"));
    assert_eq!(previews(&following), ["-shop-a", "shop-b"]);
}

#[test]
fn each_branch_gets_a_host_name_of_its_own() {
    let long = "x".repeat(70);
    for branches in [
        ["a-b", "a/b"],
        ["Fix", "fix"],
        ["é", "_"],
        [&long[1..], &long],
    ] {
        let mut following = following("refs/heads/p/*");
        answer(
            &mut following,
            Ok(&format!("heads/p/{} heads/p/{}", branches[0], branches[1])),
        );

        assert_eq!(previews(&following).len(), 2, "{branches:?}");
        for preview in following
            .followers
            .values()
            .filter_map(|one| one.preview.as_ref())
        {
            model::http::check_host(preview.host.as_ref().unwrap()).unwrap();
        }
    }
}

#[test]
fn the_build_of_a_preview_gives_way_to_production() {
    let mut following = following("refs/heads/p/*");
    answer(&mut following, Ok("heads/p/a heads/p/b"));
    let preview = following.followers.get_mut("shop-a").unwrap();
    preview.handled = preview.head.clone();
    preview.attempt = Some(DeployAttempt::default());
    let ends_after = |following: &Following, minutes: Option<u64>| {
        let progress = Progress {
            silence: Duration::ZERO,
            build_time: minutes.map(Duration::from_mins),
        };
        gives_way(following, "shop-a", progress, NOW)
    };
    assert!(!ends_after(&following, Some(30)));

    let production = following.followers.get_mut("shop-b").unwrap();
    production.preview = None;
    production.spec.previews = None;
    let ends = [Some(1), Some(2), None].map(|minutes| ends_after(&following, minutes));
    assert_eq!(ends, [false, true, false]);
}
