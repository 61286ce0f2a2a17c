//! In a cluster without failures, no request is lost, whatever users request, whoever leads, and
//! however slowly nodes program changes: the same number of tasks keeps serving, and no node sends
//! requests to a task that is stopped.

use std::time::Duration;

use model::reason::sentences;
use model::{Availability, ServiceSpec, UpdateOrder};
use proptest::prelude::*;
use world::World;
use world::specs::{attached, global, probed, published, rebalanced, replicated, updated, where_};

const NODES: [&str; 4] = ["n1", "n2", "n3", "n4"];
const MINUTE: Duration = Duration::from_mins(1);

/// What people ask for, and what may pass.
#[derive(Clone, Copy, Debug)]
enum Event {
    Update(u32),
    Force,
    Scale(u64),
    RollBack,
    Cancel,
    Approve,
    Drain(usize),
    Activate(usize),
    /// The node no longer matches the constraints, or does again.
    Label(usize, bool),
    StopProgramming(usize),
    Listen(usize),
    KillLeader,
    KillLeaderAfter(u64),
    Pass(u64),
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let node = 0..NODES.len();
    let event = prop_oneof![
        (1..4_u32).prop_map(Event::Update),
        Just(Event::Force),
        (1..9_u64).prop_map(Event::Scale),
        Just(Event::RollBack),
        Just(Event::Cancel),
        Just(Event::Approve),
        node.clone().prop_map(Event::Drain),
        node.clone().prop_map(Event::Activate),
        (node.clone(), any::<bool>()).prop_map(|(node, fits)| Event::Label(node, fits)),
        node.clone().prop_map(Event::StopProgramming),
        node.prop_map(Event::Listen),
        Just(Event::KillLeader),
        (1..20_u64).prop_map(Event::KillLeaderAfter),
        (1..20_000_u64).prop_map(Event::Pass),
        (1..500_u64).prop_map(Event::Pass),
    ];
    proptest::collection::vec(event, 1..30)
}

fn label(world: &mut World, node: &str, fits: bool) {
    world.change_node(node, |node| {
        let value = if fits { "yes" } else { "no" };
        node.spec.labels.insert("web".to_owned(), value.to_owned());
    });
}

/// Slots that served before keep serving, up to the number of replicas.
fn guard(world: &mut World) {
    let wanted = usize::try_from(world.status("web").wanted).expect("a few");
    let serving = world.serving("web");
    world.guard("web", serving.min(wanted));
}

fn apply_event(world: &mut World, event: Event) {
    // No guard is broken by less being wanted.
    if let Event::Scale(replicas) = event {
        let serving = world.serving("web");
        world.guard(
            "web",
            serving.min(usize::try_from(replicas).expect("a few")),
        );
    }
    match event {
        Event::Update(version) => world.update("web", |spec| {
            spec.task.container.image = format!("web:{version}");
        }),
        Event::Force => world.update("web", |spec| spec.task.force += 1),
        Event::Scale(replicas) => world.scale("web", replicas),
        // There may be nothing to roll back, to cancel or to approve.
        Event::RollBack => drop(world.roll_back("web")),
        Event::Cancel => drop(world.cancel("web")),
        Event::Approve => drop(world.approve("web")),
        Event::Drain(node) => world.availability(NODES[node], Availability::Drain),
        Event::Activate(node) => world.availability(NODES[node], Availability::Active),
        Event::Label(node, fits) => label(world, NODES[node], fits),
        Event::StopProgramming(node) => world.stop_programming(NODES[node]),
        Event::Listen(node) => world.resume_programming(NODES[node]),
        Event::KillLeader => world.kill_leader(),
        Event::KillLeaderAfter(commits) => world.kill_leader_after(commits),
        Event::Pass(ms) => world.run_for(Duration::from_millis(ms)),
    }
    guard(world);
}

fn live(spec: ServiceSpec, seed: u64, program_ms: u64, events: &[Event]) {
    let mut world = World::new(seed);
    for node in NODES {
        world.node(node, &[("web", "yes")]);
    }
    world.program_in(program_ms);
    world.network("back");
    world.create(spec).expect("it can be meant");
    assert!(world.settle(MINUTE), "{:?}", world.status("web"));
    world.run_for(MINUTE);
    guard(&mut world);
    for event in events {
        apply_event(&mut world, *event);
    }
    for node in NODES {
        world.resume_programming(node);
        world.availability(node, Availability::Active);
        label(&mut world, node, true);
    }
    guard(&mut world);
    world.run_for(10 * MINUTE);
    // The service is updated without canaries, so that it doesn't wait for a person.
    world.update("web", |spec| {
        spec.canary = None;
        "web:9".clone_into(&mut spec.task.container.image);
    });
    guard(&mut world);
    world.run_for(10 * MINUTE);
    let status = world.status("web");
    assert!(status.converged, "{status:?}");
    let wanted = usize::try_from(status.wanted).expect("a few");
    assert_eq!(
        (world.serving("web"), world.running("web").len()),
        (wanted, wanted)
    );
    let processes: usize = NODES.iter().map(|node| world.processes(node)).sum();
    assert_eq!(processes, wanted);
}

fn canary(mut spec: ServiceSpec, replicas: u64, for_ms: u64) -> ServiceSpec {
    if replicas > 0 {
        spec.canary = Some(model::Canary { replicas, for_ms });
    }
    spec
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(48) })]

    #[testkit::settings(tier = release)]
    #[test]
    fn replicas_serve_without_a_gap(
        events in events(),
        seed in any::<u64>(),
        program_ms in 1..3000_u64,
        parallelism in 0..4_u64,
        canaries in 0..3_u64,
        watched in any::<bool>(),
        rebalances in any::<bool>(),
    ) {
        let web = probed(replicated("web", "web:1", 4));
        let web = updated(where_(published(web, 8080), "node.labels.web == yes"), UpdateOrder::Auto, parallelism);
        let web = canary(web, canaries, if watched { 20_000 } else { 0 });
        live(if rebalances { rebalanced(web) } else { web }, seed, program_ms, &events);
    }

    #[testkit::settings(tier = release)]
    #[test]
    fn a_service_that_is_reached_only_by_name_has_no_gap(
        events in events(),
        seed in any::<u64>(),
        program_ms in 1..3000_u64,
    ) {
        live(attached(probed(replicated("web", "web:1", 3)), "back"), seed, program_ms, &events);
    }
}

#[test]
fn an_update_waits_for_a_move_whose_successor_has_yet_to_last() {
    use Event::{Drain, Pass, Scale, Update};
    let web = published(probed(replicated("web", "web:1", 4)), 8080);
    let web = updated(where_(web, "node.labels.web == yes"), UpdateOrder::Auto, 1);
    let events = [Scale(5), Update(2), Drain(0), Pass(1)];
    live(web, 3_112_680_503_882_872_857, 435, &events);
}

#[test]
fn a_draining_task_whose_node_becomes_unsuitable_is_not_stopped_early() {
    use Event::{Force, Label, Pass, Scale, StopProgramming};
    // The first node keeps the old tasks beside the new ones. The second one never learns that both
    // drain.
    let mut events = vec![StopProgramming(0), Force, Pass(800)];
    events.extend([StopProgramming(1), Scale(1), Pass(100)]);
    events.extend((0..NODES.len()).map(|node| Label(node, false)));
    events.extend([Scale(4), Pass(100)]);
    let web = published(probed(replicated("web", "web:1", 4)), 8080);
    let web = updated(where_(web, "node.labels.web == yes"), UpdateOrder::Auto, 0);
    live(web, 1, 10, &events);
}

#[testkit::settings(tier = release)]
#[test]
fn one_after_the_other_no_node_sends_to_what_ends() {
    for seed in 0..32 {
        let mut world = World::new(seed);
        for node in NODES {
            world.node(node, &[]);
        }
        world.program_in(1 + 100 * seed);
        let web = published(probed(replicated("web", "web:1", 4)), 8080);
        world
            .create(updated(web, UpdateOrder::StopFirst, 1))
            .expect("it can be meant");
        world
            .create(published(global("log", "log:1"), 8081))
            .expect("it can be meant");
        assert!(world.settle(MINUTE));
        world.run_for(MINUTE);
        // One slot at once is without a task.
        world.guard("web", 3);
        world.guard("log", 3);
        for name in ["web", "log"] {
            world.update(name, |spec| spec.task.force += 1);
        }
        world.run_for(2 * MINUTE);
        // Those of a drained node go together.
        let tasks = world.running("web");
        let stay = tasks.iter().filter(|task| task.node_id != "n1").count();
        world.guard("web", stay);
        world.availability("n1", Availability::Drain);
        world.run_for(MINUTE);
        assert!(world.settle(MINUTE), "{:?}", world.statuses());
        assert_eq!((world.serving("web"), world.serving("log")), (4, 3));
    }
}

#[test]
fn a_new_constraint_drains_a_global_service_from_the_other_nodes() {
    let mut world = World::new(1);
    for node in NODES {
        world.node(node, &[]);
    }
    world.program_in(200);
    let everywhere = published(global("log", "log:1"), 8081);
    world.create(everywhere.clone()).unwrap();
    assert!(world.settle(MINUTE));
    world
        .create(where_(everywhere, "node.hostname == n1"))
        .unwrap();
    assert!(world.settle(2 * MINUTE), "{:?}", world.statuses());
    assert_eq!(world.serving("log"), 1);
}

#[test]
fn a_node_that_programs_nothing_is_named_and_holds_up_nothing_else() {
    let mut world = World::new(1);
    for node in NODES {
        world.node(node, &[]);
    }
    for (name, port) in [("web", 8080), ("api", 8081)] {
        let spec = published(probed(replicated(name, "web:1", 3)), port);
        world.create(spec).expect("it can be meant");
    }
    world
        .create(replicated("own", "own:1", 3))
        .expect("it can be meant");
    assert!(world.settle(MINUTE));
    world.run_for(MINUTE);
    world.stop_programming("n4");
    world.guard("web", 3);
    world.guard("api", 1);
    world.update("web", |spec| {
        "web:2".clone_into(&mut spec.task.container.image)
    });
    world.scale("api", 1);
    world.update("own", |spec| {
        "own:2".clone_into(&mut spec.task.container.image)
    });
    world.run_for(MINUTE);
    let late = "waiting for node n4 to update its endpoints before old tasks are stopped";
    let told = |world: &World, name: &str| sentences(&world.status(name).reasons);
    assert_eq!(
        told(&world, "web"),
        [format!("updating: 1 of 3 tasks are of revision 2; {late}")]
    );
    assert_eq!(told(&world, "api")[0], late);
    assert!(world.status("own").converged);
    let before = world.commits();
    world.run_for(10 * MINUTE);
    assert_eq!(world.commits(), before, "it only waits");
    // Nothing waits for a down node.
    world.unguard("web");
    world.unguard("api");
    world.partition("n4");
    world.run_for(2 * MINUTE);
    for name in ["web", "api", "own"] {
        assert!(world.status(name).converged, "{:?}", world.status(name));
    }
}
