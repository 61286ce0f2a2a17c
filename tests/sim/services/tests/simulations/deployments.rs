//! A deployment reports its own result, and the last good one can always be restored.

use std::time::Duration;

use model::DeploymentOutcome::{Failed, Pending, Replaced, RolledBack, Succeeded};
use model::{
    DeploymentOutcome, FailureAction, FileReference, SecretSpec, ServiceSpec, StackSpec,
    UpdateConfig,
};
use orchestrator::images::{ImageUse, references};
use world::specs::{probed, replicated, stack, where_};
use world::{Behaviour, World};

const MINUTE: Duration = Duration::from_mins(1);

/// A cluster in which `web:1` has been deployed. The image `web:bad` never gets healthy, and
/// `web:slow` needs at least ten minutes to stop.
fn deployed() -> World {
    let mut world = World::new(1);
    world.node("n1", &[]);
    world.image("web:bad", Behaviour::unhealthy());
    let slow = Behaviour {
        stop_ms: 20 * 60_000,
        ..Behaviour::default()
    };
    world.image("web:slow", slow);
    up(&mut world, &shop("web:1"));
    assert_eq!(outcome(&world, 1), Succeeded);
    world
}

fn service(name: &str, image: &str) -> ServiceSpec {
    let mut spec = probed(replicated(&format!("shop/{name}"), image, 1));
    spec.update = Some(UpdateConfig {
        failure_action: FailureAction::Rollback.into(),
        ..UpdateConfig::one_by_one()
    });
    spec
}

/// Lets a service stay as it is when it fails.
fn pausing(mut spec: ServiceSpec) -> ServiceSpec {
    let update = spec.update.get_or_insert_default();
    update.set_failure_action(FailureAction::Pause);
    spec
}

fn shop(image: &str) -> StackSpec {
    stack("shop", vec![service("web", image)])
}

/// Deploys a stack, and lets two minutes pass.
fn up(world: &mut World, spec: &StackSpec) {
    world.deploy(spec).expect("the stack is valid");
    world.run_for(2 * MINUTE);
}

/// Deploys a stack, and lets too little time pass for a result.
fn begin(world: &mut World, spec: &StackSpec) {
    world.deploy(spec).expect("the stack is valid");
    world.run_for(Duration::from_millis(200));
}

fn outcome(world: &World, number: u64) -> DeploymentOutcome {
    let record = world.deployment("shop", number);
    record.expect("the deployment is kept").outcome()
}

fn image(world: &World, name: &str) -> String {
    world.service(name).spec.task.container.image.clone()
}

#[test]
fn a_deployment_does_not_get_the_result_of_a_later_one() {
    let mut world = deployed();
    begin(&mut world, &shop("web:bad"));
    up(&mut world, &shop("web:2"));
    let record = world.deployment("shop", 2).expect("it is kept");
    assert_eq!(record.error, "incomplete: replaced by deployment 3");
    assert_eq!(
        [outcome(&world, 2), outcome(&world, 3)],
        [Replaced, Succeeded]
    );

    begin(&mut world, &shop("web:3"));
    up(&mut world, &shop("web:bad"));
    assert_eq!(
        [outcome(&world, 4), outcome(&world, 5)],
        [Replaced, RolledBack]
    );
}

#[test]
fn a_deployment_does_not_get_the_result_of_a_later_command() {
    let commands: [fn(&mut World); 5] = [
        |world| world.update("shop/web", |web| web.task.container.image = "web:2".into()),
        |world| world.scale("shop/web", 0),
        |world| world.cancel("shop/web").expect("it is being updated"),
        |world| world.roll_back("shop/web").expect("it is being updated"),
        |world| world.remove("shop/web"),
    ];
    for (index, command) in commands.into_iter().enumerate() {
        let mut world = deployed();
        begin(&mut world, &shop("web:bad"));
        command(&mut world);
        world.run_for(MINUTE);
        assert_eq!(outcome(&world, 2), Replaced, "command {index}");
    }
}

#[test]
fn a_deployment_does_not_get_the_result_of_an_earlier_one() {
    let mut world = deployed();
    let broken = stack("shop", vec![pausing(service("other", "web:bad"))]);
    up(&mut world, &broken);
    assert_eq!(outcome(&world, 2), Failed);
    // The broken service is no longer listed, but stays.
    up(&mut world, &shop("web:2"));
    assert_eq!(outcome(&world, 3), Succeeded);
    up(&mut world, &shop("web:bad"));
    up(&mut world, &shop("web:2"));
    assert_eq!(
        [outcome(&world, 4), outcome(&world, 5)],
        [RolledBack, Succeeded]
    );
}

#[test]
fn there_is_no_result_until_the_old_tasks_are_gone() {
    let pruned = StackSpec {
        prune: true,
        ..stack("shop", vec![service("other", "web:2")])
    };
    for next in [shop("web:2"), pruned] {
        let mut world = deployed();
        up(&mut world, &shop("web:slow"));
        up(&mut world, &next);
        assert!(world.status(&next.services[0].name).converged);
        assert_eq!(outcome(&world, 3), Pending);
        world.kill_leader();
        world.run_for(40 * MINUTE);
        assert_eq!(outcome(&world, 3), Succeeded);
    }
}

#[test]
fn a_result_stays_and_a_repetition_gets_its_own() {
    let mut world = deployed();
    let placed = where_(service("db", "db:1"), "node.labels.disk == ssd");
    let spec = stack("shop", vec![pausing(placed)]);
    up(&mut world, &spec);
    assert_eq!(outcome(&world, 2), Failed);
    world.node("n2", &[("disk", "ssd")]);
    world.run_for(MINUTE);
    assert_eq!(outcome(&world, 2), Failed);
    up(&mut world, &spec);
    assert_eq!(outcome(&world, 3), Succeeded);
    let recovered = world.deployment("shop", 2).expect("it is kept");
    assert!(recovered.has_worked());
    up(&mut world, &spec);
    assert_eq!(world.deployment("shop", 4), None);

    world.remove_node("n2");
    world.run_for(2 * MINUTE);
    assert!(world.status("shop/db").failing);
    up(&mut world, &shop("web:2"));
    assert_eq!(outcome(&world, 3), Succeeded);
}

#[test]
fn the_last_good_deployment_outlives_any_number_of_bad_ones() {
    let version = |number: u32, web: &str| {
        let secret = format!("shop_key-{number}");
        let mut api = service("api", &format!("api:{number}"));
        api.task.container.secrets.push(FileReference {
            source: secret.clone(),
            target: "key".to_owned(),
            ..FileReference::default()
        });
        let mut spec = stack("shop", vec![api, service("web", web)]);
        spec.secrets.push(SecretSpec {
            name: secret,
            data: "secret".into(),
            ..SecretSpec::default()
        });
        spec
    };
    let mut world = deployed();
    up(&mut world, &version(2, "web:2"));
    let mut with_extra = version(3, "web:bad");
    with_extra.services.push(service("extra", "extra:1"));
    up(&mut world, &with_extra);
    for number in 4..30 {
        up(&mut world, &version(number, "web:bad"));
    }
    assert_eq!(world.view().deployments().len(), 11);
    assert!(references(world.view()).any(|used| used == ("api:2", ImageUse::Needed)));

    world.roll_back_stack("shop", None).expect("one has worked");
    world.run_for(2 * MINUTE);
    assert_eq!(outcome(&world, 30), Succeeded);
    assert_eq!(image(&world, "shop/api"), "api:2");
    assert_eq!(image(&world, "shop/web"), "web:2");
    assert!(world.view().services().named("shop/extra").is_none());
}
