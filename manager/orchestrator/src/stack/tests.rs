use model::{
    ConfigSpec, DeploymentOutcome, FileReference, NetworkAttachment, NetworkSpec, Rollout,
    RolloutState, SecretSpec, ServiceSpec, Stack, StackSpec, TaskState,
};

use super::{
    ChangeKind, DeploymentPlan, PlannedChange, StackError, deploy, reconcile, roll_back, running,
};
use crate::gate::test_cluster::{TestCluster, replicas};

/// A service of the stack `shop`.
pub(super) fn service(name: &str) -> ServiceSpec {
    let mut spec = ServiceSpec {
        name: format!("shop_{name}"),
        mode: replicas(1),
        ..ServiceSpec::default()
    };
    spec.task.container.image = format!("{name}:1");
    spec
}

pub(super) fn stack(services: Vec<ServiceSpec>) -> StackSpec {
    StackSpec {
        name: "shop".into(),
        services,
        ..StackSpec::default()
    }
}

pub(super) fn plan(
    cluster: &mut TestCluster,
    spec: &StackSpec,
) -> Result<DeploymentPlan, StackError> {
    cluster.ask(|state, now, ids| deploy(state, spec, "stack up", now, ids))
}

/// What a deployment did.
pub(super) fn up(cluster: &mut TestCluster, spec: &StackSpec) -> Vec<String> {
    let deploy = plan(cluster, spec).expect("a deployment");
    cluster.apply(deploy.changes);
    told(&deploy.planned)
}

pub(super) fn known(cluster: &TestCluster) -> Stack {
    let stack = cluster.state.stacks().named("shop").expect("the stack");
    (**stack).clone()
}

/// Lets the managers carry on with the stack, services that go included, until nothing changes.
pub(super) fn carry_on(cluster: &mut TestCluster) {
    let id = known(cluster).id;
    for _ in 0..20 {
        let services = cluster.state.services_of(&id);
        let going: Vec<String> = services
            .filter(|service| service.removing)
            .map(|service| service.id.clone())
            .collect();
        for service in going {
            cluster.reconcile(&service);
        }
        let plan = reconcile(&cluster.state, &id, cluster.now);
        if plan.is_empty() {
            return;
        }
        cluster.apply(plan.changes);
    }
    panic!("the stack comes to no rest");
}

/// Records that the newest deployment has succeeded, and removes what its release would.
pub(super) fn succeed(cluster: &mut TestCluster) {
    let newest = super::records::newest(&cluster.state, &known(cluster).id);
    let mut record = newest.expect("a deployment").clone();
    record.set_outcome(DeploymentOutcome::Succeeded);

    let members = record.release.take().unwrap_or_default().members;
    let mut changes: Vec<store::Change> = members
        .iter()
        .filter(|member| member.is_leaving())
        .filter_map(|member| cluster.state.services().named(&member.service))
        .flat_map(|service| crate::service::remove(service))
        .collect();
    changes.push(store::Change::update(record));
    cluster.apply(changes);
}

fn told(planned: &[PlannedChange]) -> Vec<String> {
    let told = planned.iter().map(|change| {
        let what = match change.kind {
            ChangeKind::Create => "create",
            ChangeKind::Update => "update",
            ChangeKind::Adjust => "adjust",
            ChangeKind::Remove => "remove",
        };
        let noun = change.noun;
        let name = &change.name;
        let wave = change.wave;
        match wave {
            0 => format!("{what} {noun} {name}"),
            _ => format!("{what} {noun} {name} in wave {wave}"),
        }
    });
    told.collect()
}

fn attached(mut service: ServiceSpec, network: &str) -> ServiceSpec {
    service.task.networks.push(NetworkAttachment {
        network: network.into(),
        ..NetworkAttachment::default()
    });
    service
}

fn given(mut service: ServiceSpec, secret: &str) -> ServiceSpec {
    service.task.container.secrets = vec![FileReference {
        source: secret.into(),
        target: "key".into(),
        ..FileReference::default()
    }];
    service
}

fn secret(name: &str, data: &str) -> SecretSpec {
    SecretSpec {
        name: name.into(),
        data: data.as_bytes().to_vec().into(),
        ..SecretSpec::default()
    }
}

fn config(name: &str, data: &str) -> ConfigSpec {
    ConfigSpec {
        name: name.into(),
        data: data.as_bytes().to_vec().into(),
        ..ConfigSpec::default()
    }
}

fn network(name: &str) -> NetworkSpec {
    NetworkSpec {
        name: name.into(),
        ..NetworkSpec::default()
    }
}

/// A service with one of everything; `version` names what it is given.
fn whole(version: &str) -> StackSpec {
    let web = attached(service("web"), "shop_front");
    StackSpec {
        networks: vec![network("shop_front")],
        secrets: vec![secret(&format!("shop_key-{version}"), version)],
        configs: vec![config(&format!("shop_conf-{version}"), version)],
        ..stack(vec![given(web, &format!("shop_key-{version}"))])
    }
}

#[test]
fn the_same_twice_changes_nothing() {
    let mut cluster = TestCluster::new();
    let spec = whole("a");
    assert_eq!(
        up(&mut cluster, &spec),
        [
            "create network shop_front",
            "create secret shop_key-a",
            "create config shop_conf-a",
            "create service shop_web in wave 1",
        ]
    );
    assert_eq!(known(&cluster).deployment, 1);
    let again = plan(&mut cluster, &spec).expect("a deployment");
    assert_eq!(
        (again.changes, again.planned, again.deployment),
        (vec![], vec![], 1)
    );
}

#[test]
fn a_deployment_is_recorded_without_its_secrets() {
    let mut cluster = TestCluster::new();
    up(&mut cluster, &whole("a"));
    let id = known(&cluster).id;
    let kept = cluster
        .state
        .deployments_of(&id)
        .next()
        .expect("a deployment");
    assert_eq!((kept.number, kept.reason.as_str()), (1, "stack up"));
    assert!(kept.spec.secrets[0].data.is_empty() && kept.spec.configs[0].data.is_empty());
    let secrets = cluster.state.secrets();
    let secret = secrets.named("shop_key-a").expect("the secret");
    assert_eq!(&secret.spec.data[..], b"a");
    assert_eq!(secret.spec.labels, StackSpec::labels("shop"));
}

#[test]
fn only_what_differs_is_changed() {
    let mut cluster = TestCluster::new();
    let mut spec = stack(vec![service("db"), service("web")]);
    up(&mut cluster, &spec);
    spec.services[1].task.container.image = "web:2".into();
    let deploy = plan(&mut cluster, &spec).expect("a deployment");
    assert_eq!(told(&deploy.planned), ["update service shop_web in wave 1"]);
    assert_eq!(deploy.planned[0].details, ["image: web:1 -> web:2"]);
    cluster.apply(deploy.changes);
    spec.services[0].mode = replicas(3);
    assert_eq!(
        up(&mut cluster, &spec),
        ["adjust service shop_db in wave 1"]
    );
    assert_eq!(known(&cluster).deployment, 3);

    // Not named, not pruned: it stays, and the next deployment knows it no more.
    spec.services.remove(0);
    assert_eq!(up(&mut cluster, &spec), [""; 0]);
    assert_eq!(known(&cluster).deployment, 4);
    spec.prune = true;
    assert_eq!(up(&mut cluster, &spec), ["remove service shop_db"]);
    assert_eq!(up(&mut cluster, &spec), [""; 0]);
    // As long as it is on its way nothing takes its name.
    succeed(&mut cluster);
    spec.services.push(service("db"));
    let error = plan(&mut cluster, &spec).expect_err("it is being removed");
    assert_eq!(
        error.to_string(),
        "service `shop_db` is being removed; wait until it is gone, then try again"
    );
    carry_on(&mut cluster);
    assert_eq!(
        up(&mut cluster, &spec),
        ["create service shop_db in wave 1"]
    );
}

#[test]
fn a_network_goes_when_nothing_is_attached_to_it_any_more() {
    let mut cluster = TestCluster::new();
    let mut spec = whole("a");
    up(&mut cluster, &spec);
    spec.networks.clear();
    spec.services[0].task.networks.clear();
    spec.prune = true;
    assert_eq!(
        up(&mut cluster, &spec),
        [
            "update service shop_web in wave 1",
            "remove network shop_front"
        ]
    );
    assert_eq!(up(&mut cluster, &spec), [""; 0]);
    succeed(&mut cluster);
    carry_on(&mut cluster);
    let networks = |cluster: &TestCluster| cluster.state.networks().len();
    assert_eq!(networks(&cluster), 1, "its old revision may run still");
    spec.services.clear();
    up(&mut cluster, &spec);
    succeed(&mut cluster);
    carry_on(&mut cluster);
    assert_eq!(networks(&cluster), 0);
}

#[test]
fn another_content_is_another_secret_and_old_ones_go_when_nothing_can_come_back_to_them() {
    let mut cluster = TestCluster::new();
    up(&mut cluster, &whole("a"));
    assert_eq!(
        up(&mut cluster, &whole("b")),
        [
            "create secret shop_key-b",
            "create config shop_conf-b",
            "update service shop_web in wave 1",
        ]
    );
    let id = known(&cluster).id;
    for number in 3..=11 {
        let mut spec = whole("b");
        spec.services[0].mode = replicas(number);
        let done = up(&mut cluster, &spec);
        assert_eq!(done[0], "adjust service shop_web in wave 1");
        // With the tenth after it the first deployment is forgotten, and what only that one named.
        let rest = if number == 11 {
            &["remove config shop_conf-a"][..]
        } else {
            &[]
        };
        assert_eq!(done[1..], *rest, "{number}");
    }
    let mut kept: Vec<u64> = cluster
        .state
        .deployments_of(&id)
        .map(|deployment| deployment.number)
        .collect();
    kept.sort_unstable();
    assert_eq!(kept, (2..=11).collect::<Vec<u64>>());
    // Tasks of revision 1 may run still.
    assert!(cluster.state.secrets().named("shop_key-a").is_some());
    let web = cluster
        .state
        .services()
        .named("shop_web")
        .expect("the service")
        .clone();
    let first = cluster
        .state
        .revision(&web.id, 1)
        .expect("a revision")
        .clone();
    cluster.apply(vec![store::Change::remove(&*first)]);
    assert_eq!(
        up(&mut cluster, &whole("b")),
        [
            "adjust service shop_web in wave 1",
            "remove secret shop_key-a",
        ]
    );
}

#[test]
fn names_that_are_taken_are_refused() {
    let taken = |spec: &StackSpec, set: fn(&mut TestCluster)| {
        let mut cluster = TestCluster::new();
        set(&mut cluster);
        plan(&mut cluster, spec)
            .expect_err("it is taken")
            .to_string()
    };
    let foreign = |noun: &str, name: &str| {
        format!(
            "{noun} `{name}` already exists and does not belong to stack `shop`; remove it, or use another name"
        )
    };
    let service_taken = taken(&stack(vec![service("web")]), |cluster| {
        cluster.service("web", |web| web.spec.name = "shop_web".into());
    });
    assert_eq!(service_taken, foreign("service", "shop_web"));
    let network_taken = taken(&whole("a"), |cluster| {
        cluster.apply(vec![store::Change::create(model::Network {
            id: "net".into(),
            spec: network("shop_front"),
            ..model::Network::default()
        })]);
    });
    assert_eq!(network_taken, foreign("network", "shop_front"));
    let secret_taken = taken(&whole("a"), |cluster| {
        cluster.apply(vec![store::Change::create(model::Secret {
            id: "key".into(),
            spec: secret("shop_key-a", "a"),
            ..model::Secret::default()
        })]);
    });
    assert_eq!(secret_taken, foreign("secret", "shop_key-a"));
}

#[test]
fn invalid_stacks_are_refused() {
    let refused = |spec: &StackSpec| {
        let mut cluster = TestCluster::new();
        let error = plan(&mut cluster, spec).expect_err("it cannot be meant");
        error.to_string()
    };
    let mut nameless = stack(vec![]);
    nameless.name = "a b".into();
    assert!(refused(&nameless).contains("`a b` is not a valid stack name"));
    let twice = stack(vec![service("web"), service("web")]);
    assert_eq!(refused(&twice), "service `shop_web` is in the stack twice");
    let lost = stack(vec![attached(service("web"), "elsewhere")]);
    assert_eq!(
        refused(&lost),
        "service `shop_web` uses network `elsewhere`, which does not exist; create it first"
    );
    let keyless = stack(vec![given(service("web"), "key")]);
    assert_eq!(
        refused(&keyless),
        "service `shop_web` uses secret `key`, which does not exist; create it first"
    );
    let mut large = whole("a");
    large.configs[0].data = vec![0; (1000 << 10) + 1].into();
    assert!(refused(&large).starts_with("config `shop_conf-a` is larger than 1000 KiB"));
    let mut cluster = TestCluster::new();
    up(&mut cluster, &whole("a"));
    let mut changed = whole("a");
    changed.networks[0].internal = true;
    let error = plan(&mut cluster, &changed).expect_err("a network stays as it is");
    assert!(matches!(
        error,
        StackError::Unchangeable {
            noun: "network",
            ..
        }
    ));
    let mut changed = whole("a");
    changed.secrets[0].data = b"other".to_vec().into();
    let error = plan(&mut cluster, &changed).expect_err("a secret stays as it is");
    assert!(matches!(
        error,
        StackError::Unchangeable { noun: "secret", .. }
    ));
    let mut changed = whole("a");
    changed.networks[0]
        .labels
        .insert("team".into(), "shop".into());
    assert_eq!(up(&mut cluster, &changed), ["adjust network shop_front"]);
}

#[test]
fn a_stack_returns_to_an_earlier_deployment() {
    let mut cluster = TestCluster::new();
    up(&mut cluster, &whole("a"));
    succeed(&mut cluster);
    let mut second = whole("b");
    second.services.push(service("extra"));
    up(&mut cluster, &second);
    let back = |cluster: &mut TestCluster, to: Option<u64>| {
        let stack = known(cluster);
        cluster.ask(|state, now, ids| roll_back(state, &stack, to, now, ids))
    };
    let deploy = back(&mut cluster, None).expect("a rollback");
    assert_eq!(deploy.deployment, 3);
    assert_eq!(
        told(&deploy.planned),
        [
            "update service shop_web in wave 1",
            "remove service shop_extra"
        ]
    );
    cluster.apply(deploy.changes);
    let id = known(&cluster).id;
    let newest = cluster
        .state
        .deployments_of(&id)
        .max_by_key(|deployment| deployment.number);
    assert_eq!(newest.expect("a deployment").reason, "rollback to 1");
    let web = cluster
        .state
        .services()
        .named("shop_web")
        .expect("the service");
    assert_eq!(web.spec.task.container.secrets[0].source, "shop_key-a");

    let same = back(&mut cluster, Some(1)).expect("nothing to do");
    assert_eq!((same.changes, same.deployment), (vec![], 3));
    let error = back(&mut cluster, Some(7)).expect_err("there is none");
    assert_eq!(
        error.to_string(),
        "stack `shop` has no deployment 7 to roll back to; its history has: 1, 2, 3"
    );
    carry_on(&mut cluster);
    let key = cluster
        .state
        .secrets()
        .named("shop_key-b")
        .expect("a secret")
        .clone();
    cluster.apply(vec![store::Change::remove(&*key)]);
    let error = back(&mut cluster, Some(2)).expect_err("a secret is gone");
    assert_eq!(
        error,
        StackError::Gone {
            noun: "secret",
            name: "shop_key-b".into()
        }
    );

    let mut cluster = TestCluster::new();
    up(&mut cluster, &whole("a"));
    let error = back(&mut cluster, None).expect_err("there is none");
    assert_eq!(
        error.to_string(),
        "stack `shop` has no earlier deployment that worked to roll back to; its history has: 1"
    );
}

#[test]
fn a_rollback_passes_over_what_did_not_work() {
    let mut cluster = TestCluster::new();
    let version = |number: u32| {
        let mut web = service("web");
        web.task.container.image = format!("web:{number}");
        stack(vec![web])
    };
    let newest = |cluster: &TestCluster| {
        let id = known(cluster).id;
        let newest = cluster
            .state
            .deployments_of(&id)
            .max_by_key(|deployment| deployment.number);
        (**newest.expect("a deployment")).clone()
    };
    up(&mut cluster, &version(1));
    succeed(&mut cluster);
    up(&mut cluster, &version(2));
    assert_eq!(running(&cluster.state, &known(&cluster)), Some(2));

    // It returns by itself.
    let web = cluster.state.services().named("shop_web");
    let id = web.expect("the service").id.clone();
    cluster.edit(&id, |web| {
        web.spec = *web.previous.take().expect("what was before");
        web.revision = 1;
        web.rollout = Some(Rollout {
            state: RolloutState::RolledBack.into(),
            reason: "1 of 1 tasks failed".into(),
            ..Rollout::default()
        });
    });
    assert_eq!(running(&cluster.state, &known(&cluster)), Some(1));
    let observed = super::Observations {
        status_of: &|service| crate::status::of(&cluster.state, service, cluster.now),
        answers: &Default::default(),
        acks: &crate::Acks::all(),
        now: cluster.now,
    };
    let steps = super::Releases::default().advance(&cluster.state, &observed, &mut String::new);
    cluster.apply(steps.concat());
    let told = "rolled back: shop_web: 1 of 1 tasks failed";

    up(&mut cluster, &version(3));
    let shop = known(&cluster);
    let mut kept: Vec<(u64, String)> = cluster
        .state
        .deployments_of(&shop.id)
        .map(|deployment| (deployment.number, deployment.error.clone()))
        .collect();
    kept.sort_unstable();
    let expected = [(1, ""), (2, told), (3, "")].map(|(number, told)| (number, told.to_owned()));
    assert_eq!(kept, expected);
    let back = cluster.ask(|state, now, ids| roll_back(state, &shop, None, now, ids));
    cluster.apply(back.expect("a rollback").changes);
    assert_eq!(newest(&cluster).reason, "rollback to 1");
}

#[test]
fn a_stack_that_goes_takes_everything_with_it() {
    let mut cluster = TestCluster::new();
    up(&mut cluster, &whole("a"));
    // A service that is not of the stack uses the network.
    cluster.service("guest", |guest| {
        guest.stack_id.clear();
        guest.spec = attached(guest.spec.clone(), "shop_front");
    });
    let stack = known(&cluster);
    let changes = super::remove(&cluster.state, &stack);
    cluster.apply(changes);
    assert_eq!(super::remove(&cluster.state, &known(&cluster)), []);
    let error = plan(&mut cluster, &whole("a")).expect_err("it is being removed");
    assert_eq!(
        error.to_string(),
        "stack `shop` is being removed; wait until it is gone, then try again"
    );
    carry_on_until_gone(&mut cluster, &stack.id);
    assert_eq!(cluster.state.services().len(), 1);
    assert_eq!(
        cluster.state.secrets().len() + cluster.state.configs().len(),
        0
    );
    assert_eq!(cluster.state.deployments().len(), 0);
    let network = cluster
        .state
        .networks()
        .named("shop_front")
        .expect("it is in use");
    assert_eq!(network.stack_id, "");
    assert_eq!(network.spec.labels.len(), 0);
    assert!(reconcile(&cluster.state, &stack.id, cluster.now).is_empty());
}

pub(super) fn carry_on_until_gone(cluster: &mut TestCluster, stack_id: &str) {
    for _ in 0..20 {
        let services = cluster.state.services_of(stack_id);
        let ids: Vec<String> = services.map(|service| service.id.clone()).collect();
        for id in ids
            .iter()
            .filter(|id| cluster.service_of(id).removing)
            .cloned()
            .collect::<Vec<_>>()
        {
            end_tasks(cluster, &id);
            cluster.reconcile(&id);
        }
        if cluster.state.stacks().get(stack_id).is_none() {
            return;
        }
        let plan = reconcile(&cluster.state, stack_id, cluster.now);
        cluster.apply(plan.changes);
    }
    panic!("the stack stays");
}

/// Ends the tasks that should stop.
fn end_tasks(cluster: &mut TestCluster, service: &str) {
    cluster.reconcile(service);
    if cluster.state.services().get(service).is_some() {
        cluster.tasks(service, |task| task.status.set_state(TaskState::Shutdown));
    }
}
