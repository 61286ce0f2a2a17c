//! Automatic updates have the rights of their author.

use std::time::Duration;

use model::following::{Follower, Following};
use model::{Cluster, DeployKey, ServiceSpec};
use store::Change;

use super::tests::{known, service, stack, succeed, up};
use super::{NewImage, StackError, roll_back, roll_back_as, update_images};
use crate::author::{AuthorGone, set_author};
use crate::gate::test_cluster::TestCluster;

const LIFE: Duration = Duration::from_hours(1);

fn web() -> ServiceSpec {
    let mut web = service("web");
    web.task.container.image = "web:1@sha256:a".into();
    web.task.container.pull = "daily".into();
    web
}

fn key(cluster: &TestCluster, name: &str, id: &str) -> DeployKey {
    DeployKey {
        id: id.into(),
        name: name.into(),
        stacks: vec!["shop".into()],
        allowances: vec!["network=bridge".into()],
        expires_at: cluster.now + LIFE,
        ..DeployKey::default()
    }
}

fn set_keys(cluster: &mut TestCluster, deploy_keys: Vec<DeployKey>) {
    let change = match cluster.state.cluster() {
        Some(known) => Change::update(Cluster {
            deploy_keys,
            ..Cluster::clone(known)
        }),
        None => Change::create(Cluster {
            id: "c".into(),
            deploy_keys,
            ..Cluster::default()
        }),
    };
    cluster.apply(vec![change]);
}

fn deploy_as(cluster: &mut TestCluster, key: Option<&DeployKey>, service: ServiceSpec) {
    let mut spec = stack(vec![service]);
    if let Some(key) = key {
        set_author(key, &mut spec);
    }
    up(cluster, &spec);
    succeed(cluster);
}

fn update(cluster: &mut TestCluster) -> Result<(), StackError> {
    let new = NewImage {
        image: "web:1".into(),
        digest: "sha256:b".into(),
        platforms: Vec::new(),
    };
    let images = [("shop_web".to_owned(), new)].into();
    let stack = known(cluster);
    let planned = cluster.ask(|view, now, ids| update_images(view, &stack, &images, now, ids));
    planned.map(drop)
}

#[track_caller]
fn assert_ended(cluster: &mut TestCluster, expected: AuthorGone) {
    match update(cluster) {
        Err(StackError::NoUpdates { why, .. }) => assert_eq!(why, expected),
        other => panic!("{other:?}"),
    }
}

#[test]
fn automatic_updates_end_with_their_key() {
    let mut cluster = TestCluster::new();
    let ci = key(&cluster, "ci", "1");
    set_keys(&mut cluster, vec![ci.clone()]);
    deploy_as(&mut cluster, Some(&ci), web());
    update(&mut cluster).unwrap();

    cluster.now += LIFE;
    assert_ended(&mut cluster, AuthorGone::Expired("ci".into()));

    // A new key with the same name is another author.
    let successor = key(&cluster, "ci", "2");
    set_keys(&mut cluster, vec![successor.clone()]);
    assert_ended(&mut cluster, AuthorGone::Revoked("ci".into()));

    deploy_as(&mut cluster, Some(&successor), web());
    update(&mut cluster).unwrap();
    set_keys(&mut cluster, Vec::new());
    deploy_as(&mut cluster, None, web());
    update(&mut cluster).unwrap();
}

#[test]
fn a_rollback_gives_no_service_of_a_key_the_rights_of_an_administrator() {
    let mut cluster = TestCluster::new();
    let ci = key(&cluster, "ci", "1");
    deploy_as(&mut cluster, None, web());
    deploy_as(&mut cluster, Some(&ci), web());

    for (by, to) in [(Some(&ci), 1), (None, 2)] {
        deploy_as(&mut cluster, None, web());
        let stack = known(&cluster);
        let planned = cluster.ask(|view, now, ids| match by {
            Some(key) => roll_back_as(view, key, &stack, Some(to), now, ids),
            None => roll_back(view, &stack, Some(to), now, ids),
        });
        cluster.apply(planned.unwrap().changes);
        succeed(&mut cluster);
        assert_ended(&mut cluster, AuthorGone::Revoked("ci".into()));
    }
}

#[test]
fn the_updates_of_a_follower_have_its_current_rights_for_as_long_as_it_exists() {
    let mut cluster = TestCluster::new();
    let mut web = web();
    web.labels.insert("traefik.enable".into(), "true".into());
    let revoked = key(&cluster, &DeployKey::name_for_follower("shop"), "1");
    deploy_as(&mut cluster, Some(&revoked), web);
    assert_ended(&mut cluster, AuthorGone::Unfollowed);

    cluster.apply(vec![Change::create(Following {
        id: "c".into(),
        ..Following::default()
    })]);
    for (allowance, quota, refusal) in [
        ("label=traefik", "tasks", None),
        ("label=caddy", "tasks", Some("--allow label=traefik")),
        ("label=traefik", "memory", Some("quota of memory")),
    ] {
        let mut follower = Follower::default();
        follower.spec.allowances = vec!["network=bridge".into(), allowance.into()];
        follower.spec.quotas.insert(quota.into(), 1);
        let mut following = Following::clone(cluster.state.following().unwrap());
        following.followers.insert("shop".into(), follower);
        cluster.apply(vec![Change::update(following)]);

        match (update(&mut cluster), refusal) {
            (Ok(()), None) => {}
            (Err(error), Some(words)) if error.to_string().contains(words) => {}
            other => panic!("{other:?}"),
        }
    }
}
