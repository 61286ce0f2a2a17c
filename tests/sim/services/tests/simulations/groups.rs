//! No planned change stops two members of a group at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::DeploymentOutcome::{RolledBack, Succeeded};
use model::OperationKind::Move;
use model::{
    Availability, GROUP_LABEL, IGNORE_DOWN_LABEL, PortSpec, PublishMode, ServiceSpec,
    ShutdownPhase, StackSpec, VirtualAddress,
};
use orchestrator::stack::Operation;
use orchestrator::{groups, shutdown};
use proptest::prelude::*;
use world::specs::{attached, mounting, probed, replicated, stack};
use world::{Behaviour, VolumeWorld, World};

const MINUTE: Duration = Duration::from_mins(1);
/// The shortest step of a [`VolumeWorld`]. A member needs longer to be replaced.
const TICK: Duration = Duration::from_millis(500);

const RESTART: Operation = Operation::Restart {
    timeout_ms: None,
    with_dependents: true,
};

/// The two usual ways to write a group of three.
#[derive(Clone, Copy, Debug)]
enum Form {
    Services,
    Slots,
}

impl Form {
    const BOTH: [Form; 2] = [Form::Services, Form::Slots];

    fn names(self) -> &'static [&'static str] {
        match self {
            Form::Services => &["db_a", "db_b", "db_c"],
            Form::Slots => &["db_m"],
        }
    }

    fn stack(self, image: &str) -> StackSpec {
        let member = |name: &&str| -> ServiceSpec {
            let spec = match self {
                Form::Services => mounting(replicated(name, image, 1), name),
                Form::Slots => mounting(replicated(name, image, 3), "data-{{.Task.Slot}}"),
            };
            probed(attached(spec, "net"))
        };
        stack("db", self.names().iter().map(member).collect())
    }
}

struct Cluster {
    world: VolumeWorld,
    form: Form,
}

impl Cluster {
    fn new(form: Form, nodes: &[&str]) -> Cluster {
        let mut world = World::new(1);
        for node in nodes {
            world.node(node, &[]);
        }
        world.network("net");
        world.image("db:bad", Behaviour::ending(100, 1));

        let mut world = VolumeWorld::new(world);
        // A busy node would otherwise be avoided, and the members would share the other ones.
        let mut crowd = replicated("crowd", "web", 5);
        crowd.task.placement.constraints = vec![format!("node.hostname == {}", nodes[0])];
        world.create(crowd).unwrap();
        world.deploy(&form.stack("db:1")).unwrap();
        world.run_for(MINUTE);
        Cluster { world, form }
    }

    fn serving(&self) -> usize {
        let names = self.form.names().iter();
        names.map(|name| self.world.serving(name)).sum()
    }

    /// Returns the IDs of the running tasks, and their nodes.
    fn members(&self) -> (BTreeSet<String>, BTreeSet<String>) {
        let names = self.form.names().iter();
        names
            .flat_map(|name| self.world.running(name))
            .map(|task| (task.id.clone(), task.node_id.clone()))
            .unzip()
    }

    /// Returns the addresses of each running member, by its name.
    fn addresses(&self) -> BTreeMap<String, Vec<VirtualAddress>> {
        let mut addresses = BTreeMap::new();
        for name in self.form.names() {
            for task in self.world.running(name) {
                addresses.insert(task.name(name), task.own_addresses.clone());
            }
        }
        addresses
    }

    fn is_crowded(&self) -> bool {
        let first = self.world.service(self.form.names()[0]);
        groups::crowding(self.world.view(), &first).is_some()
    }

    /// Answers the heartbeat of a node that shuts down. Returns whether its tasks have stopped.
    fn shut_down(&mut self, name: &str, phase: ShutdownPhase) -> bool {
        let view = self.world.view();
        let node = view.nodes().get(name).unwrap();
        let progress = shutdown::advance(view, node, phase, self.world.now());
        self.world
            .change_node(name, |node| node.status.shutdown = progress.shutdown);
        progress.waits_for.is_empty()
    }

    /// Lets time pass, in which a majority must always serve.
    #[track_caller]
    fn watch(&mut self, time: Duration) {
        let end = self.world.now() + time;
        while self.world.now() < end {
            self.world.run_for(TICK);
            assert!(self.serving() >= 2, "{:?} has lost its majority", self.form);
        }
    }

    #[track_caller]
    fn replaces_all(&mut self, change: impl FnOnce(&mut VolumeWorld)) {
        let (before, _) = self.members();
        let addresses = self.addresses();
        assert!(
            addresses.values().all(|own| own.len() == 1),
            "{addresses:?}"
        );
        change(&mut self.world);
        self.watch(MINUTE);
        assert_eq!(self.addresses(), addresses);

        let (after, _) = self.members();
        assert!(after.is_disjoint(&before), "{:?}", self.form);
        assert_eq!(self.serving(), 3, "{:?}", self.form);
    }
}

#[test]
fn updates_rollbacks_and_restarts_replace_one_member_at_a_time() {
    for form in Form::BOTH {
        let mut cluster = Cluster::new(form, &["n1", "n2", "n3"]);
        assert_eq!(cluster.members().1.len(), 3, "{form:?} is not spread");

        cluster.replaces_all(|world| drop(world.deploy(&form.stack("db:2")).unwrap()));
        assert_eq!(
            cluster.world.deployment("db", 2).unwrap().outcome(),
            Succeeded
        );
        cluster.replaces_all(|world| world.roll_back_stack("db", None).unwrap());

        cluster.replaces_all(|world| world.operate(form.names(), RESTART).unwrap());
    }
}

#[test]
fn a_bad_release_costs_one_member() {
    for form in Form::BOTH {
        let mut cluster = Cluster::new(form, &["n1", "n2", "n3"]);
        let (before, _) = cluster.members();
        cluster.world.deploy(&form.stack("db:bad")).unwrap();
        cluster.watch(MINUTE);

        assert_eq!(
            cluster.world.deployment("db", 2).unwrap().outcome(),
            RolledBack
        );
        assert_eq!(cluster.members().0.intersection(&before).count(), 2);
        assert_eq!(cluster.serving(), 3);
    }
}

#[test]
fn a_member_that_is_down_fails_an_update_unless_the_file_insists() {
    let mut cluster = Cluster::new(Form::Services, &["n1", "n2", "n3"]);
    let lost = cluster.world.running("db_c")[0].node_id.clone();
    cluster.world.crash_node(&lost);
    cluster.world.run_for(MINUTE);

    let mut spec = Form::Services.stack("db:1");
    spec.services[0].task.container.env = vec!["A=1".to_owned()];
    let old = cluster.world.running("db_a")[0].id.clone();
    cluster.world.deploy(&spec).unwrap();
    cluster.watch(MINUTE);
    let failed = cluster.world.deployment("db", 2).unwrap();
    assert!(
        failed.error.contains("db_c.1 of the same group is down"),
        "{failed:?}"
    );
    assert_eq!(cluster.world.running("db_a")[0].id, old);

    let labels = &mut spec.services[2].labels;
    labels.insert(IGNORE_DOWN_LABEL.to_owned(), "true".to_owned());
    cluster.world.deploy(&spec).unwrap();
    cluster.world.run_for(MINUTE);
    assert_ne!(cluster.world.running("db_a")[0].id, old);
}

#[test]
fn a_drain_moves_one_member_at_a_time_to_the_nodes_that_have_none() {
    for form in Form::BOTH {
        let mut cluster = Cluster::new(form, &["n1"]);
        for node in ["n2", "n3", "n4"] {
            cluster.world.node(node, &[]);
        }
        cluster.replaces_all(|world| world.availability("n1", Availability::Drain));
        assert_eq!(cluster.members().1.len(), 3, "{form:?}");
    }
}

#[test]
fn a_member_that_is_down_holds_a_drain_until_it_is_repeated() {
    let mut cluster = Cluster::new(Form::Services, &["n1", "n2", "n3"]);
    let [home, lost] = ["db_a", "db_c"].map(|name| cluster.world.running(name)[0].node_id.clone());
    cluster.world.crash_node(&lost);
    cluster.world.run_for(MINUTE);

    let refused = cluster.world.begin(Move, "db_a", "").unwrap_err();
    assert!(refused.to_string().contains("db_c.1"), "{refused}");
    cluster.world.availability(&home, Availability::Drain);
    cluster.watch(MINUTE);

    cluster.world.restart_node(&lost);
    cluster.watch(MINUTE);
    assert_eq!(cluster.serving(), 3);
    assert_eq!(cluster.world.running("db_a")[0].node_id, home);
}

#[test]
#[testkit::settings(tier = release)]
fn a_move_respects_the_limit_of_replicas_for_a_node() {
    let mut cluster = Cluster::new(Form::Slots, &["n1", "n2", "n3"]);
    let mut spec = Form::Slots.stack("db:1");
    spec.services[0].task.placement.max_replicas_per_node = 1;
    cluster.world.deploy(&spec).unwrap();
    cluster.watch(MINUTE);

    let refused = cluster.world.begin(Move, "data-1", "").unwrap_err();
    assert!(
        refused.to_string().contains("max_replicas_per_node"),
        "{refused}"
    );
}

#[test]
fn a_member_that_a_drain_has_put_beside_another_one_returns() {
    for form in Form::BOTH {
        let mut cluster = Cluster::new(form, &["n1", "n2", "n3"]);
        assert!(!cluster.is_crowded());

        cluster.world.availability("n2", Availability::Drain);
        cluster.watch(MINUTE);
        assert_eq!(cluster.members().1.len(), 2, "{form:?}");
        assert!(cluster.is_crowded());

        cluster.world.availability("n2", Availability::Active);
        cluster.watch(MINUTE);
        assert_eq!(cluster.members().1.len(), 3, "{form:?}");
        assert!(!cluster.is_crowded());
    }
}

#[test]
#[testkit::settings(tier = release)]
fn members_without_data_are_placed_apart_and_leave_one_at_a_time() {
    let mut cluster = Cluster::new(Form::Services, &["n1"]);
    let mut spec = Form::Services.stack("db:1");
    for service in &mut spec.services {
        service.task.container.mounts.clear();
        service
            .labels
            .insert(GROUP_LABEL.to_owned(), "sentinels".to_owned());
    }
    cluster.replaces_all(|world| drop(world.deploy(&spec).unwrap()));

    for node in ["n2", "n3", "n4"] {
        cluster.world.node(node, &[]);
    }
    cluster.replaces_all(|world| world.availability("n1", Availability::Drain));
    assert_eq!(cluster.members().1.len(), 3);
}

#[test]
fn hosts_that_reboot_at_the_same_moment_take_turns() {
    for form in Form::BOTH {
        let mut cluster = Cluster::new(form, &["n1", "n2", "n3"]);
        let mut stopping = vec!["n1", "n2", "n3"];

        for _ in 0..MINUTE.as_millis() / TICK.as_millis() {
            let mut names = stopping.iter();
            let down = names.position(|name| cluster.shut_down(name, ShutdownPhase::Stopping));
            cluster.watch(TICK);

            if let Some(name) = down.map(|place| stopping.remove(place)) {
                for other in &stopping {
                    assert!(!cluster.shut_down(other, ShutdownPhase::Stopping));
                }
                assert!(cluster.shut_down(name, ShutdownPhase::Finished));
                cluster.watch(MINUTE / 4);
                cluster.shut_down(name, ShutdownPhase::Running);
            }
        }
        assert_eq!((stopping.len(), cluster.serving()), (0, 3), "{form:?}");
    }
}

#[test]
#[testkit::settings(tier = release)]
fn a_host_waits_for_a_lost_member_only_for_a_while_and_never_for_its_own() {
    let mut cluster = Cluster::new(Form::Slots, &["n1", "n2", "n3"]);
    cluster.world.crash_node("n3");
    cluster.world.run_for(MINUTE);
    for _ in 0..shutdown::GROUP_TIMEOUT.as_secs() / MINUTE.as_secs() {
        cluster.shut_down("n2", ShutdownPhase::Stopping);
        cluster.watch(MINUTE);
    }
    cluster.shut_down("n2", ShutdownPhase::Stopping);
    cluster.world.run_for(4 * TICK);
    assert_eq!(cluster.serving(), 1);

    let mut single = Cluster::new(Form::Services, &["n1"]);
    for _ in 0..10 {
        single.shut_down("n1", ShutdownPhase::Stopping);
        single.world.run_for(TICK);
    }
    assert_eq!(single.serving(), 0);
}

#[test]
fn an_unhealthy_member_is_only_replaced_when_its_peers_have_been_ready_for_a_while() {
    let mut cluster = Cluster::new(Form::Services, &["n1", "n2", "n3"]);
    let mut spec = Form::Services.stack("db:1");
    "db:a".clone_into(&mut spec.services[0].task.container.image);
    cluster.world.deploy(&spec).unwrap();
    cluster.watch(MINUTE);
    let survivor = cluster.world.running("db_a")[0].id.clone();
    let runs = |world: &VolumeWorld| world.running("db_a").iter().any(|task| task.id == survivor);
    let ill = Behaviour {
        is_ill: true,
        ..Behaviour::default()
    };

    let others = ["db_b", "db_c"].map(|name| cluster.world.running(name)[0].node_id.clone());
    for node in &others {
        cluster.world.crash_node(node);
    }
    cluster.world.image("db:a", ill.clone());
    cluster.world.run_for(5 * MINUTE);
    for node in &others {
        cluster.world.restart_node(node);
    }
    cluster.world.run_for(MINUTE / 2);
    cluster.world.image("db:a", Behaviour::default());
    cluster.watch(2 * MINUTE);
    assert!(runs(&cluster.world));
    assert_eq!(cluster.serving(), 3);

    cluster.world.image("db:a", ill);
    cluster.watch(MINUTE + 4 * TICK);
    assert!(!runs(&cluster.world));
}

#[test]
#[testkit::settings(tier = release)]
fn a_release_whose_member_never_gets_healthy_is_rolled_back() {
    let mut cluster = Cluster::new(Form::Slots, &["n1", "n2", "n3"]);
    cluster.world.image("db:ill", Behaviour::unhealthy());
    cluster.world.deploy(&Form::Slots.stack("db:ill")).unwrap();
    cluster.watch(MINUTE / 2);

    let deployment = cluster.world.deployment("db", 2).unwrap();
    assert_eq!((deployment.outcome(), cluster.serving()), (RolledBack, 3));
}

#[test]
#[testkit::settings(tier = release)]
fn a_member_that_waits_for_its_restart_starts_when_a_peer_returns() {
    let mut cluster = Cluster::new(Form::Services, &["n1", "n2", "n3"]);
    let mut spec = Form::Services.stack("db:1");
    "db:a".clone_into(&mut spec.services[0].task.container.image);
    cluster.world.deploy(&spec).unwrap();
    cluster.watch(MINUTE);

    let lost = cluster.world.running("db_b")[0].node_id.clone();
    cluster.world.crash_node(&lost);
    cluster.world.image("db:a", Behaviour::ending(100, 1));
    cluster.world.run_for(6 * MINUTE);
    cluster.world.image("db:a", Behaviour::default());
    cluster.world.restart_node(&lost);
    cluster.world.run_for(MINUTE / 4);
    assert_eq!(cluster.serving(), 3);
}

#[test]
#[testkit::settings(tier = release)]
fn a_member_that_gives_up_its_data_gets_a_warning() {
    let mut cluster = Cluster::new(Form::Services, &["n1", "n2", "n3"]);
    cluster.world.node("n4", &[]);
    let warnings = cluster.world.move_slot("db_a", None, "n4").unwrap();
    assert!(warnings.concat().contains("db_a.1 is a member of a group"));

    cluster.world.step();
    let refused = cluster.world.move_slot("db_b", None, "n4").unwrap_err();
    assert!(refused.to_string().contains("db_a.1"), "{refused}");
}

#[test]
fn a_restart_that_has_failed_for_a_lost_node_does_not_go_on_when_that_returns() {
    for form in Form::BOTH {
        let mut cluster = Cluster::new(form, &["n1", "n2", "n3"]);
        cluster.world.crash_node("n3");
        cluster.world.run_for(MINUTE);
        let (mut before, _) = cluster.members();
        before.retain(|id| cluster.world.view().tasks().get(id).unwrap().node_id != "n3");

        cluster.world.operate(form.names(), RESTART).unwrap();
        cluster.watch(TICK);
        cluster.world.restart_node("n3");
        cluster.watch(MINUTE);
        assert!(cluster.members().0.is_superset(&before), "{form:?}");
        assert_eq!(cluster.serving(), 3);
    }
}

#[test]
fn a_new_member_is_ready_before_another_one_stops() {
    let mut cluster = Cluster::new(Form::Services, &["n1", "n2", "n3"]);
    let slow = Behaviour {
        healthy_ms: Some(20_000),
        ..Behaviour::default()
    };
    cluster.world.image("db:slow", slow);
    let mut spec = Form::Services.stack("db:2");
    let new = mounting(replicated("db_d", "db:slow", 1), "db_d");
    spec.services.push(probed(attached(new, "net")));
    cluster.world.deploy(&spec).unwrap();

    for _ in 0..2 * MINUTE.as_millis() / TICK.as_millis() {
        cluster.world.run_for(TICK);
        assert!(cluster.serving() + cluster.world.serving("db_d") >= 3);
    }
    let deployment = cluster.world.deployment("db", 2).unwrap();
    assert_eq!(deployment.outcome(), Succeeded);
}

#[test]
#[testkit::settings(tier = release)]
fn a_move_to_a_node_whose_host_port_is_taken_is_refused() {
    let mut cluster = Cluster::new(Form::Slots, &["n1", "n2", "n3"]);
    let mut spec = Form::Slots.stack("db:1");
    spec.services[0].endpoint.ports.push(PortSpec {
        target: 7000,
        published: 7000,
        mode: PublishMode::Host.into(),
        ..PortSpec::default()
    });
    cluster.world.deploy(&spec).unwrap();
    cluster.watch(MINUTE);

    let refused = cluster.world.begin(Move, "data-1", "").unwrap_err();
    assert!(refused.to_string().contains("7000/tcp in use"), "{refused}");
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Update,
    BadRelease,
    RollBack,
    Restart,
    KillLeader,
    Drain(usize),
    Activate(usize),
    Crash(usize),
    Boot(usize),
}

const NODES: [&str; 4] = ["n1", "n2", "n3", "n4"];

/// Returns events, each with the number of ticks until the next one.
fn events() -> impl Strategy<Value = Vec<(Event, u32)>> {
    let node = || 0..NODES.len();
    let event = prop_oneof![
        Just(Event::Update),
        Just(Event::BadRelease),
        Just(Event::RollBack),
        Just(Event::Restart),
        Just(Event::KillLeader),
        node().prop_map(Event::Drain),
        node().prop_map(Event::Activate),
        node().prop_map(Event::Crash),
        node().prop_map(Event::Boot),
    ];
    proptest::collection::vec((event, prop_oneof![0..4_u32, 0..60_u32]), 1..9)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// The world checks at each commit that no planned stop takes the majority.
    #[test]
    #[testkit::settings(tier = release)]
    fn a_group_is_whole_again_whatever_happens(events in events(), has_slots: bool) {
        let form = if has_slots { Form::Slots } else { Form::Services };
        let mut cluster = Cluster::new(form, &NODES);
        let addresses = cluster.addresses();
        let world = &mut cluster.world;

        for (number, (event, ticks)) in events.into_iter().enumerate() {
            // Any command may be refused.
            match event {
                Event::Update => drop(world.deploy(&form.stack(&format!("db:v{number}")))),
                Event::BadRelease => drop(world.deploy(&form.stack("db:bad"))),
                Event::RollBack => drop(world.roll_back_stack("db", None)),
                Event::Restart => drop(world.operate(form.names(), RESTART)),
                Event::KillLeader => world.kill_leader(),
                Event::Drain(node) => world.availability(NODES[node], Availability::Drain),
                Event::Activate(node) => world.availability(NODES[node], Availability::Active),
                Event::Crash(node) => world.crash_node(NODES[node]),
                Event::Boot(node) => world.restart_node(NODES[node]),
            }
            world.run_for(ticks * TICK);
        }

        for node in NODES {
            world.restart_node(node);
            world.availability(node, Availability::Active);
        }
        world.run_for(2 * MINUTE);
        world.deploy(&form.stack("db:last")).unwrap();
        world.run_for(2 * MINUTE);
        prop_assert_eq!(cluster.serving(), 3);
        prop_assert_eq!(cluster.addresses(), addresses);
    }
}
