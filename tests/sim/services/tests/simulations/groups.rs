//! No planned change stops two members of a group at once.

use std::collections::BTreeSet;
use std::time::Duration;

use model::DeploymentOutcome::{RolledBack, Succeeded};
use model::OperationKind::Move;
use model::{Availability, GROUP_LABEL, ServiceSpec, StackSpec};
use orchestrator::stack::Operation;
use world::specs::{attached, mounting, probed, replicated, stack};
use world::{Behaviour, VolumeWorld, World};

const MINUTE: Duration = Duration::from_mins(1);
/// The shortest step of a [`VolumeWorld`]. A member needs longer to be replaced.
const TICK: Duration = Duration::from_millis(500);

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
        change(&mut self.world);
        self.watch(MINUTE);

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

        let restart = Operation::Restart {
            timeout_ms: None,
            with_dependents: true,
        };
        cluster.replaces_all(|world| world.operate(form.names(), restart).unwrap());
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

    let labels = &mut spec.services[0].labels;
    labels.insert(GROUP_LABEL.to_owned(), "false".to_owned());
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
