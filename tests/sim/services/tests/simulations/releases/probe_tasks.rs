//! A site that doesn't change gets one more task, through which the new side is probed.

use model::TaskState;

use super::*;

/// Returns the shop with another version of `api` alone.
fn with_api(version: u32) -> StackSpec {
    let mut spec = shop(1);
    edit(&mut spec, "shop/api", |mut api| {
        api.task.container.image = format!("api:{version}");
        api
    });
    spec
}

/// Returns the IDs of the site's tasks that get visitors.
fn visited(world: &World) -> Vec<String> {
    let mut tasks = world.tasks("shop/web");
    tasks.retain(|task| endpoints::state(world.view(), task) == Some(EndpointState::Ready));
    tasks.iter().map(|task| task.id.clone()).collect()
}

/// Lets the releases end, while the same tasks of the site get all visitors.
fn finish(world: &mut World, own: &[String]) {
    let deadline = world.now() + 2 * MINUTE;
    while stack::releasing(world.view()).next().is_some() {
        assert!(world.now() < deadline, "the release goes on");
        assert_eq!(visited(world), own);
        world.run_for(TICK);
    }

    world.run_for(MINUTE);
    assert_eq!(world.running("shop/web").len(), own.len());
    assert_eq!(world.service("shop/web").revision, 1);
}

#[test]
fn only_the_probe_task_calls_the_new_side() {
    let mut world = deployed(1);
    let own = visited(&world);
    world.deploy(&with_api(2)).unwrap();
    run_until(&mut world, 2, Phase::Prove);
    world.run_for(Duration::from_secs(2));

    let web = world.service("shop/web");
    let of_api = endpoints::of(world.view(), &world.service("shop/api")).unwrap();
    let callers = of_api.standby.unwrap().callers;
    assert!(callers.contains(&format!("{}.2", web.id)));
    assert!(!callers.contains(&format!("{}.1", web.id)));

    let probed = endpoints::of(world.view(), &web).unwrap().standby.unwrap();
    assert!(probed.callers.is_empty() && !probed.ports.is_empty());
    assert!(world.status("shop/web").converged);

    finish(&mut world, &own);
    assert_eq!(outcome(&world, 2), Succeeded);
    assert_runs(&world, &with_api(2));
}

#[test]
fn a_probe_task_that_does_not_start_holds_no_release_up() {
    let mut world = deployed(2);
    let own = visited(&world);
    let never_there = Behaviour {
        pull_ms: 3_600_000,
        ..server()
    };
    world.image("web:1", never_there);

    world.deploy(&with_api(2)).unwrap();
    finish(&mut world, &own);
    assert_eq!(outcome(&world, 2), Succeeded);

    let mut tasks = world.tasks("shop/web").into_iter();
    assert!(tasks.any(|task| task.revision == 2 && task.desired_state() == TaskState::Shutdown));
}

#[test]
fn no_probe_task_outlives_its_release() {
    let interruptions: [fn(&mut World); 4] = [
        World::kill_leader,
        |world| drop(world.deploy(&with_api(3)).unwrap()),
        |world| world.roll_back_stack("shop", None).unwrap(),
        |world| world.cancel("shop/api").unwrap(),
    ];
    for interrupt in interruptions {
        let mut world = deployed(3);
        let own = visited(&world);
        world.deploy(&with_api(2)).unwrap();
        run_until(&mut world, 2, Phase::Prove);
        world.run_for(Duration::from_secs(2));
        assert_eq!(world.running("shop/web").len(), own.len() + 1);

        interrupt(&mut world);
        finish(&mut world, &own);
    }
}
