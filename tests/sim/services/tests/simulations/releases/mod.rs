//! A release changes a stack as a whole, or not at all.

mod probe_tasks;

use std::collections::BTreeSet;
use std::time::Duration;

use model::DependencyCondition::{CompletedSuccessfully, Started};
use model::DeploymentOutcome::{Replaced, RequestsFailed, RolledBack, Succeeded};
use model::release::Phase;
use model::{
    DeploymentOutcome, EndpointState, Listening, PortSpec, PublishMode, ServiceSpec, StackSpec,
    UpdateConfig,
};
use orchestrator::{endpoints, stack};
use world::specs::{after, attached, job, mounting, replicated, reserving};
use world::{Behaviour, World};

const MINUTE: Duration = Duration::from_mins(1);
const TICK: Duration = Duration::from_millis(50);
const SERVERS: [&str; 2] = ["shop/api", "shop/web"];

fn server() -> Behaviour {
    Behaviour {
        listening: Some(Listening::new(&[80], &[])),
        ..Behaviour::default()
    }
}

fn worker() -> Behaviour {
    Behaviour {
        listening: Some(Listening::default()),
        ..Behaviour::default()
    }
}

/// A cluster of three nodes in which version 1 of the shop runs.
fn deployed(seed: u64) -> World {
    let mut world = World::new(seed);
    for node in ["n1", "n2", "n3"] {
        world.node(node, &[]);
    }
    world.network("net");
    for version in 1..=3 {
        world.image(&format!("migrate:{version}"), Behaviour::ending(300, 0));
        world.image(&format!("worker:{version}"), worker());
        for name in ["db", "api", "web"] {
            world.image(&format!("{name}:{version}"), server());
        }
    }

    world.deploy(&shop(1)).unwrap();
    world.run_for(MINUTE);
    assert_eq!(outcome(&world, 1), Succeeded);
    world
}

fn site(mut spec: ServiceSpec) -> ServiceSpec {
    spec.endpoint.ports.push(PortSpec {
        published: 80,
        target: 80,
        mode: PublishMode::Http.into(),
        ..PortSpec::default()
    });
    spec
}

fn shop(version: u32) -> StackSpec {
    let service = |name: &str, replicas| {
        let spec = replicated(
            &format!("shop/{name}"),
            &format!("{name}:{version}"),
            replicas,
        );
        attached(spec, "net")
    };
    let migrate = job("shop/migrate", &format!("migrate:{version}"), 1);
    let services = vec![
        attached(replicated("shop/db", "db:1", 1), "net"),
        after(migrate, "shop/db", Started),
        after(service("api", 2), "shop/migrate", CompletedSuccessfully),
        after(service("worker", 1), "shop/api", Started),
        after(site(service("web", 2)), "shop/api", Started),
    ];
    world::specs::stack("shop", services)
}

fn edit(spec: &mut StackSpec, name: &str, change: impl FnOnce(ServiceSpec) -> ServiceSpec) {
    let service = spec
        .services
        .iter_mut()
        .find(|service| service.name == name);
    let service = service.expect("the shop has it");
    *service = change(service.clone());
}

fn outcome(world: &World, number: u64) -> DeploymentOutcome {
    world.deployment("shop", number).unwrap().outcome()
}

fn phase(world: &World, number: u64) -> Option<Phase> {
    Some(world.deployment("shop", number)?.release.as_ref()?.phase())
}

fn run_until(world: &mut World, number: u64, wanted: Phase) {
    let deadline = world.now() + MINUTE;
    while phase(world, number) != Some(wanted) {
        assert!(
            world.now() < deadline,
            "it is in {:?}",
            phase(world, number)
        );
        world.run_for(Duration::from_millis(5));
    }
}

/// Returns the versions that callers from outside the release get from the servers now.
fn current_versions(world: &World) -> BTreeSet<String> {
    let mut versions = BTreeSet::new();
    for name in SERVERS {
        let mut ready = world.tasks(name);
        ready.retain(|task| endpoints::state(world.view(), task) == Some(EndpointState::Ready));
        assert!(!ready.is_empty(), "{name} has no task that serves");

        for task in ready {
            let revision = world
                .view()
                .revision(&task.service_id, task.revision)
                .unwrap();
            let (_, version) = revision.task.container.image.split_once(':').unwrap();
            versions.insert(version.to_owned());
        }
    }
    versions
}

/// Lets a minute pass, and returns the versions that visitors have got, in their order.
fn watch_visitors(world: &mut World) -> Vec<String> {
    let mut seen: Vec<String> = Vec::new();
    let ends_at = world.now() + MINUTE;
    while world.now() < ends_at {
        let versions = current_versions(world);
        assert_eq!(versions.len(), 1, "two versions serve: {versions:?}");
        seen.extend(versions);
        seen.dedup();

        let is_releasing = stack::releasing(world.view()).next().is_some();
        world.run_for(if is_releasing { TICK } else { MINUTE });
    }
    seen
}

/// Returns the services that are reported for running the image of a failed release.
fn with_kept_image(world: &World) -> Vec<&str> {
    let services = world.view().services().iter();
    services
        .filter(|service| stack::before_kept_image(world.view(), service).is_some())
        .map(|service| service.spec.name.as_str())
        .collect()
}

/// Checks that exactly these files run, and that deploying them would change nothing.
fn assert_runs(world: &World, spec: &StackSpec) {
    let pruned = StackSpec {
        prune: true,
        ..spec.clone()
    };
    let ids = &mut || "unused".to_owned();
    let plan = stack::deploy(world.view(), &pruned, "plan", world.now(), ids).unwrap();
    assert_eq!(plan.planned, []);
    assert_eq!(stack::releasing(world.view()).count(), 0);
    assert_eq!(with_kept_image(world), [""; 0]);

    for (name, status) in world.statuses() {
        assert!(status.converged, "{name}: {status:?}");
        let image = &world.service(&name).spec.task.container.image;
        assert!(status.images.iter().all(|own| own == image), "{name}");
        assert_eq!(status.stopping, 0, "{name}");
    }
}

#[test]
fn visitors_change_their_version_once() {
    let mut world = deployed(1);
    world.guard("shop/web", 2);
    world.guard("shop/api", 2);

    world.deploy(&shop(2)).unwrap();
    assert_eq!(watch_visitors(&mut world), ["1", "2"]);
    assert_eq!(outcome(&world, 2), Succeeded);
    assert_runs(&world, &shop(2));
}

#[test]
fn the_old_side_is_kept_running_and_calls_itself() {
    let mut world = deployed(2);
    world.deploy(&shop(2)).unwrap();
    run_until(&mut world, 2, Phase::Prove);

    let api = endpoints::of(world.view(), &world.service("shop/api")).unwrap();
    let standby = api.standby.unwrap();
    let web = world.service("shop/web");
    assert!(standby.callers.contains(&format!("{}.2", web.id)));
    assert!(!standby.callers.contains(&format!("{}.1", web.id)));
    assert_eq!(world.status("shop/worker").images, ["worker:1"]);

    let old = world
        .running("shop/api")
        .into_iter()
        .find(|task| task.revision == 1);
    world.availability(&old.unwrap().node_id, model::Availability::Drain);
    assert_eq!(watch_visitors(&mut world), ["1", "2"]);
    assert_runs(&world, &shop(2));
}

/// The ways in which version 2 can be bad, with the versions that visitors get.
fn bad_versions() -> [(&'static str, Behaviour, &'static [&'static str]); 6] {
    let crashing = |like: Behaviour| Behaviour {
        ends: Some((2000, 1)),
        ..like
    };
    let erring = Behaviour {
        answers_with_errors: true,
        ..server()
    };
    let missing = Behaviour {
        exists: false,
        ..server()
    };
    [
        ("web:2", missing, &["1"]),
        ("migrate:2", Behaviour::ending(300, 1), &["1"]),
        ("api:2", crashing(server()), &["1"]),
        ("web:2", crashing(server()), &["1"]),
        ("web:2", erring, &["1"]),
        ("worker:2", crashing(worker()), &["1", "2", "1"]),
    ]
}

/// Version 2, which also adds a service and changes a label.
fn grown_shop() -> StackSpec {
    let mut spec = shop(2);
    spec.services.push(replicated("shop/cache", "cache:1", 1));
    edit(&mut spec, "shop/db", |mut db| {
        db.labels.insert("tier".to_owned(), "data".to_owned());
        db
    });
    spec
}

#[test]
fn a_release_that_fails_changes_nothing() {
    for (image, behaviour, seen) in bad_versions() {
        let mut world = deployed(3);
        world.image(image, behaviour);
        world.deploy(&grown_shop()).unwrap();

        assert_eq!(watch_visitors(&mut world), seen, "{image}");
        assert_eq!(outcome(&world, 2), RolledBack, "{image}");
        assert_runs(&world, &shop(1));
    }
}

#[testkit::settings(tier = ci)]
#[test]
fn the_leader_may_die_during_a_release() {
    kill_the_leader_during_releases(15);
}

#[testkit::settings(tier = release)]
#[test]
fn the_leader_may_die_at_every_commit_of_a_release() {
    kill_the_leader_during_releases(1);
}

/// Repeats each release, and lets the leader die `step` commits later each time.
fn kill_the_leader_during_releases(step: usize) {
    let good = ("web:2", server(), &["1", "2"][..]);
    for (image, behaviour, seen) in bad_versions().into_iter().skip(3).chain([good]) {
        let succeeds = seen.last() == Some(&"2");
        for death in (1..45).step_by(step) {
            let mut world = deployed(death);
            world.image(image, behaviour.clone());
            world.deploy(&grown_shop()).unwrap();
            world.kill_leader_after(death);

            let found = watch_visitors(&mut world);
            assert!(found.len() <= seen.len(), "{image}, {death}: {found:?}");
            let (expected, spec) = if succeeds {
                (Succeeded, grown_shop())
            } else {
                (RolledBack, shop(1))
            };
            assert_eq!(outcome(&world, 2), expected, "{image}, {death}");
            assert_runs(&world, &spec);
        }
    }
}

#[test]
fn a_second_release_returns_to_what_has_worked_last() {
    for interrupted in [Phase::Prepare, Phase::Start, Phase::Prove] {
        for is_good in [true, false] {
            let mut world = deployed(4);
            if !is_good {
                world.image("web:3", Behaviour::ending(2000, 1));
            }
            world.deploy(&grown_shop()).unwrap();
            run_until(&mut world, 2, interrupted);
            // It waits for the migration, as `up` does.
            while let Err(refusal) = world.deploy(&shop(3)) {
                assert!(
                    refusal.to_string().contains("is still running"),
                    "{refusal}"
                );
                world.run_for(Duration::from_millis(5));
            }

            let seen = watch_visitors(&mut world);
            assert_eq!(seen, if is_good { &["1", "3"][..] } else { &["1"] });
            assert_eq!(outcome(&world, 2), Replaced);
            assert_runs(&world, &shop(if is_good { 3 } else { 1 }));
        }
    }
}

#[test]
fn no_deployment_stops_a_migration() {
    let mut world = deployed(12);
    world.image("migrate:2", Behaviour::ending(60_000, 0));
    world.deploy(&shop(2)).unwrap();
    world.run_for(Duration::from_secs(10));
    let migration = world.running("shop/migrate")[0].id.clone();

    let without_job = StackSpec {
        prune: true,
        ..world::specs::stack("shop", shop(1).services[..1].to_vec())
    };
    let refusals = [
        world.deploy(&shop(3)).unwrap_err(),
        world.deploy(&without_job).unwrap_err(),
        world.roll_back_stack("shop", None).unwrap_err(),
    ];
    for refusal in refusals.map(|refusal| refusal.to_string()) {
        assert!(refusal.contains("job migrate of stack shop is still running"));
    }

    // A change of another service leaves the job alone.
    let mut next = shop(2);
    edit(&mut next, "shop/web", |mut web| {
        web.task.container.image = "web:3".to_owned();
        web
    });
    world.deploy(&next).unwrap();
    world.run_for(Duration::from_secs(10));
    assert_eq!(world.running("shop/migrate")[0].id, migration);

    world.run_for(3 * MINUTE);
    assert_runs(&world, &next);
}

#[test]
fn a_migration_that_outlasts_its_release_is_named_and_goes_back_when_it_has_ended() {
    let mut world = deployed(13);
    world.image("migrate:2", Behaviour::ending(1_200_000, 0));
    world.deploy(&shop(2)).unwrap();
    world.run_for(8 * MINUTE);

    assert_eq!(outcome(&world, 2), RolledBack);
    let error = &world.deployment("shop", 2).unwrap().error;
    assert!(
        error.contains("job migrate of stack shop is still running"),
        "{error}"
    );
    assert_eq!(world.running("shop/migrate").len(), 1);
    assert_eq!(current_versions(&world), BTreeSet::from(["1".to_owned()]));

    world.run_for(30 * MINUTE);
    assert_runs(&world, &shop(1));
}

#[test]
fn only_a_rollback_interrupts_the_watch() {
    let mut world = deployed(5);
    world.deploy(&shop(2)).unwrap();
    run_until(&mut world, 2, Phase::Watch);

    let refusal = world.deploy(&shop(3)).unwrap_err().to_string();
    assert!(refusal.contains("is being watched"), "{refusal}");
    world.roll_back_stack("shop", None).unwrap();
    assert_eq!(watch_visitors(&mut world), ["1"]);
    assert_runs(&world, &shop(1));
}

#[test]
fn a_release_can_follow_while_the_old_side_stops() {
    let mut world = deployed(6);
    world.deploy(&shop(2)).unwrap();
    run_until(&mut world, 2, Phase::Commit);

    world.deploy(&shop(3)).unwrap();
    assert_eq!(watch_visitors(&mut world), ["2", "3"]);
    assert_runs(&world, &shop(3));
}

#[test]
fn cancelling_one_service_undoes_the_whole_release() {
    let mut world = deployed(7);
    world.deploy(&shop(2)).unwrap();
    run_until(&mut world, 2, Phase::Prove);

    world.cancel("shop/api").unwrap();
    assert_eq!(watch_visitors(&mut world), ["1"]);
    assert_runs(&world, &shop(1));
}

#[test]
fn a_rolling_release_is_undone_as_a_whole_too() {
    let paced: fn(ServiceSpec) -> ServiceSpec = |mut spec| {
        spec.update = Some(UpdateConfig {
            is_paced: true,
            ..UpdateConfig::one_by_one()
        });
        spec
    };
    let large: fn(ServiceSpec) -> ServiceSpec = |spec| reserving(spec, 5 << 30);

    for (change, reason) in [(paced, "sets parallelism"), (large, "unreserved memory")] {
        let mut world = deployed(8);
        let version = |number| {
            let mut spec = shop(number);
            edit(&mut spec, "shop/api", change);
            spec
        };
        world.deploy(&version(1)).unwrap();
        world.run_for(2 * MINUTE);
        assert_eq!(outcome(&world, 2), Succeeded);

        world.image("web:2", Behaviour::ending(2000, 1));
        world.deploy(&version(2)).unwrap();
        let release = world.deployment("shop", 3).unwrap().release.as_ref();
        assert!(
            release
                .unwrap()
                .rolls_because
                .as_ref()
                .unwrap()
                .contains(reason)
        );
        world.run_for(5 * MINUTE);
        assert_eq!(outcome(&world, 3), RolledBack);
        assert_runs(&world, &version(1));
    }
}

#[test]
fn a_new_image_that_works_on_its_data_stays_and_is_named() {
    let version = |number| {
        let mut spec = shop(number);
        edit(&mut spec, "shop/db", |mut db| {
            db.task.container.image = format!("db:{number}");
            mounting(db, "/srv/data")
        });
        spec
    };
    let mut world = deployed(9);
    world.deploy(&version(1)).unwrap();
    world.run_for(MINUTE);

    world.image("web:2", Behaviour::ending(2000, 1));
    world.deploy(&version(2)).unwrap();
    world.run_for(2 * MINUTE);
    let error = &world.deployment("shop", 3).unwrap().error;
    assert!(error.contains("shop/db keeps its new image"), "{error}");
    assert!(
        error.contains("`minictl rollback -p shop --to 2`"),
        "{error}"
    );
    assert_eq!(world.status("shop/db").images, ["db:2"]);
    assert_eq!(world.status("shop/api").images, ["api:1"]);
    assert_eq!(with_kept_image(&world), ["shop/db"]);

    world.roll_back_stack("shop", Some(2)).unwrap();
    world.run_for(MINUTE);
    assert_runs(&world, &version(1));
}

#[test]
fn a_renamed_service_gets_the_site_only_when_it_has_answered() {
    for is_good in [true, false] {
        let mut world = deployed(10);
        let front = Behaviour {
            answers_with_errors: !is_good,
            ..server()
        };
        world.image("web:2", front);
        let mut renamed = shop(1);
        renamed.prune = true;
        edit(&mut renamed, "shop/web", |mut web| {
            web.name = "shop/front".to_owned();
            web.task.container.image = "web:2".to_owned();
            web
        });
        edit(&mut renamed, "shop/worker", |worker| ServiceSpec {
            name: "shop/jobs".to_owned(),
            ..worker
        });
        world.deploy(&renamed).unwrap();

        let mut owners: Vec<String> = Vec::new();
        for _ in 0..1200 {
            let view = world.view();
            let services = view.services().iter();
            let routed: Vec<String> = services
                .filter_map(|service| endpoints::of(view, service))
                .filter(|reached| !reached.ports.is_empty())
                .map(|reached| reached.name)
                .collect();
            assert_eq!(routed.len(), 1, "{routed:?}");
            owners.extend(routed);
            owners.dedup();

            let workers = view.tasks().iter().filter(|task| {
                let revision = view.revision(&task.service_id, task.revision);
                task.is_live() && revision.unwrap().task.container.image == "worker:1"
            });
            assert!(workers.count() <= 1, "the work would be done twice");
            world.run_for(TICK);
        }

        if is_good {
            assert_eq!(owners, ["shop/web", "shop/front"]);
            assert_runs(&world, &renamed);
        } else {
            assert_eq!(owners, ["shop/web"]);
            assert_runs(&world, &shop(1));
        }
    }
}

#[test]
fn a_first_deployment_whose_site_answers_with_errors_is_no_success_however_often_it_is_repeated() {
    let mut world = World::new(11);
    world.node("n1", &[]);
    let erring = Behaviour {
        answers_with_errors: true,
        ..server()
    };
    world.image("web:1", erring);
    let spec = world::specs::stack("shop", vec![site(replicated("shop/web", "web:1", 1))]);

    for number in [1, 2] {
        world.deploy(&spec).unwrap();
        world.run_for(MINUTE);
        assert_eq!(outcome(&world, number), RequestsFailed);
    }
}

#[test]
fn a_release_needs_no_room_for_a_second_task() {
    let mut world = deployed(9);
    let version = |number| {
        let mut spec = shop(number);
        edit(&mut spec, "shop/web", |_| {
            let web = attached(replicated("shop/web", &format!("web:{number}"), 3), "net");
            reserving(site(web), 5 << 30)
        });
        spec
    };
    world.deploy(&version(1)).unwrap();
    world.run_for(2 * MINUTE);

    world.deploy(&version(2)).unwrap();
    world.run_for(5 * MINUTE);
    assert_eq!(outcome(&world, 3), Succeeded);

    world.image("web:3", Behaviour::ending(2000, 1));
    world.deploy(&version(3)).unwrap();
    world.run_for(5 * MINUTE);
    assert_eq!(outcome(&world, 4), RolledBack);
    assert_runs(&world, &version(2));
}
