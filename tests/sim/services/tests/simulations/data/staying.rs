//! Slots that have data.

use model::{Availability, UpdateOrder};
use orchestrator::data::{self, MoveError};
use world::specs::{global_job, job, on_host_port, rebalanced, updated};

use super::*;

/// Runs a test for each kind of data. `db` runs on n1, which is then the fullest node.
fn with_each_kind(test: impl Fn(&mut World, ServiceSpec)) {
    let named = ["pgdata", "/srv/pg", "data-{{.Task.Slot}}"].map(db);
    for spec in named.into_iter().chain([replicated("db", "declares", 1)]) {
        println!("{:?}", spec.task.container.mounts);
        let mut world = cluster(1);
        start(&mut world, spec.clone());
        crowd(&mut world, "n1");
        assert_eq!(nodes_of(&world, "db"), ["n1"]);
        test(&mut world, spec);
    }
}

#[track_caller]
fn assert_stayed(world: &mut World) {
    world.run_for(LONG);
    assert_eq!(world.has_run_on("db.1"), ["n1"]);
    assert!(world.status("db").converged, "{:#?}", world.status("db"));
}

#[test]
fn a_slot_stays_through_updates_scaling_and_removal() {
    with_each_kind(|world, spec| {
        world.update("db", |spec| spec.task.force += 1);
        assert_stayed(world);
        world.scale("db", 0);
        world.run_for(10 * LONG);
        world.scale("db", 1);
        assert_stayed(world);
        world.remove("db");
        world.run_for(LONG);
        start(world, rebalanced(spec));
        assert_stayed(world);
    });
}

#[test]
fn a_task_on_a_node_that_is_cut_off_is_not_replaced() {
    with_each_kind(|world, _| {
        let task = world.running("db")[0].id.clone();
        world.partition("n1");
        world.run_for(LONG);
        assert_waits(world, "db", "is on n1, which is down");
        assert_eq!(world.status("db").running, 0);
        world.heal("n1");
        assert_stayed(world);
        assert_eq!(world.running("db")[0].id, task);
    });
}

#[test]
fn an_update_waits_for_the_node() {
    with_each_kind(|world, _| {
        world.crash_node("n1");
        world.run_for(LONG);
        world.update("db", |spec| spec.task.force += 1);
        world.run_for(LONG);
        assert_waits(world, "db", "is on n1, which is down");
        world.restart_node("n1");
        world.run_for(LONG);
        assert_eq!(nodes_of(world, "db"), ["n1"]);
        assert_eq!(world.running("db")[0].revision, 2);
    });
}

#[test]
fn a_drain_leaves_the_task_running_and_says_so() {
    with_each_kind(|world, _| {
        let task = world.running("db")[0].id.clone();
        world.availability("n1", Availability::Drain);
        world.run_for(LONG);
        let kept = data::kept_by_drain(world.view(), world.view().nodes().get("n1").unwrap());
        assert!(
            kept.concat().starts_with("db.1 still runs here"),
            "{kept:?}"
        );
        world.availability("n1", Availability::Active);
        assert_stayed(world);
        assert_eq!(world.running("db")[0].id, task);
    });
}

#[test]
fn a_constraint_does_not_move_a_slot() {
    with_each_kind(|world, spec| {
        let warnings = start(world, where_(spec, "node.hostname == n2"));
        let reason = "n1, which does not satisfy its constraints";
        assert!(warnings.contains(reason), "{warnings}");
        assert_waits(world, "db", reason);
        assert_eq!(nodes_of(world, "db"), ["n1"]);
        world.move_slot("db", None, "n2").unwrap();
        world.run_for(LONG);
        assert_eq!(nodes_of(world, "db"), ["n2"]);
    });
}

#[test]
fn only_a_person_starts_a_slot_without_its_data() {
    with_each_kind(|world, _| {
        world.remove_node("n1");
        world.run_for(LONG);
        assert_waits(world, "db", "n1, which was removed from the cluster");
        assert_waits(world, "db", "service move --without-data db.1 NODE");
        let warnings = world.move_slot("db", None, "n3").unwrap();
        assert!(warnings[0].contains("stays on n1"), "{warnings:?}");
        world.run_for(LONG);
        world.update("db", |spec| spec.task.force += 1);
        world.run_for(LONG);
        assert_eq!(world.has_run_on("db.1"), ["n3"]);
    });
}

#[test]
fn a_slot_that_has_waited_for_long_is_no_longer_failing_once_it_is_moved() {
    with_each_kind(|world, _| {
        world.remove_node("n1");
        world.run_for(LONG);
        assert_waits(world, "db", "n1, which was removed from the cluster");
        world.move_slot("db", None, "n3").unwrap();
        // The command looks at the service before the scheduler has placed the task.
        let tasks = world.tasks("db");
        assert!(tasks.iter().all(|task| task.node_id != "n3"), "{tasks:#?}");
        assert!(!world.status("db").failing, "{:#?}", world.status("db"));
        world.run_for(LONG);
        assert_eq!(nodes_of(world, "db"), ["n3"]);
    });
}

#[test]
fn a_moved_slot_does_not_return_to_its_old_copy() {
    with_each_kind(|world, spec| {
        world.partition("n1");
        world.run_for(LONG);
        world.move_slot("db", Some(1), "n3").unwrap();
        world.run_for(LONG);
        world.heal("n1");
        world.remove("db");
        world.run_for(LONG);
        start(world, spec);
        assert_eq!(nodes_of(world, "db"), ["n3"]);
    });
}

#[test]
fn a_stateless_service_goes_anywhere() {
    with_each_kind(|world, _| {
        world.crash_node("n1");
        world.update("db", |spec| spec.task.placement.stateless = true);
        world.run_for(LONG);
        assert_eq!(nodes_of(world, "db"), ["n2"]);
    });
}

#[test]
fn a_start_first_update_stops_first_if_both_tasks_need_the_port() {
    with_each_kind(|world, spec| {
        start(
            world,
            updated(on_host_port(spec, 5432), UpdateOrder::StartFirst, 1),
        );
        world.update("db", |spec| spec.task.force += 1);
        assert_stayed(world);
    });
}

#[test]
fn data_that_was_deleted_is_not_created_again() {
    for source in ["pgdata", "/srv/pg"] {
        let mut world = cluster(1);
        start(&mut world, db(source));
        world.scale("db", 0);
        world.run_for(LONG);
        world.remove_data("n1", source);
        start(&mut world, db(source));
        assert_waits(&world, "db", "its data is missing");
        world.create_data("n1", source);
        world.run_for(2 * LONG);
        assert_stayed(&mut world);
    }
}

#[test]
fn removing_a_service_and_its_volume_is_a_new_beginning() {
    let mut world = cluster(1);
    start(&mut world, db("pgdata"));
    world.remove("db");
    crowd(&mut world, "n1");
    world.remove_data("n1", "pgdata");
    start(&mut world, db("pgdata"));
    assert_eq!(nodes_of(&world, "db"), ["n2"]);
}

#[test]
fn a_host_that_joins_again_is_recognised_by_its_name_and_its_data() {
    for source in ["pgdata", "/srv/pg"] {
        let mut world = cluster(1);
        start(&mut world, db(source));
        world.crash_node("n1");
        world.node("again", &[]);
        world.change_node("again", |node| node.description.hostname = "n1".to_owned());
        world.report_storage();
        world.run_for(LONG);
        assert_waits(&world, "db", "which is down");
        world.create_data("again", source);
        world.report_storage();
        world.run_for(LONG);
        assert_eq!(nodes_of(&world, "db"), ["again"]);
    }
}

#[test]
fn other_services_and_jobs_run_where_the_data_is() {
    let cases = [
        ("pgdata", mounting(job("other", "job", 1), "pgdata:ro")),
        ("pgdata", mounting(job("other", "job", 1), "pgdata")),
        ("pgdata", mounting(global_job("other", "job"), "pgdata:ro")),
        (
            "pgdata",
            mounting(replicated("other", "web", 3), "pgdata:ro"),
        ),
        ("pgdata", mounting(replicated("other", "web", 3), "pgdata")),
        ("/srv/pg", mounting(job("other", "job", 1), "/srv:ro")),
        (
            "/srv/pg",
            mounting(replicated("other", "web", 2), "/srv/pg/wal:ro"),
        ),
    ];
    for (source, other) in cases {
        println!("{:?} {:?}", other.mode, other.task.container.mounts);
        let mut world = cluster(1);
        start(&mut world, db(source));
        crowd(&mut world, "n1");
        // An old copy elsewhere must not attract them.
        world.create_data("n2", source);
        world.partition("n1");
        world.run_for(LONG);
        start(&mut world, other);
        assert_waits(&world, "other", "is on n1, which is down");
        world.heal("n1");
        world.run_for(LONG);
        let tasks = world.tasks("other");
        assert!(!tasks.is_empty() && tasks.iter().all(|task| task.node_id == "n1"));
        assert!(world.status("other").converged);
    }
}

#[test]
fn a_renamed_service_finds_the_volume() {
    let mut world = cluster(1);
    start(&mut world, db("pgdata"));
    world.remove("db");
    crowd(&mut world, "n1");
    start(
        &mut world,
        mounting(replicated("postgres", "db", 1), "pgdata"),
    );
    assert_eq!(nodes_of(&world, "postgres"), ["n1"]);
}

#[test]
fn scaling_down_keeps_the_first_slot_even_while_it_waits() {
    with_each_kind(|world, _| {
        world.scale("db", 3);
        world.run_for(LONG);
        let nodes = nodes_of(world, "db");
        world.crash_node("n1");
        world.run_for(LONG);
        world.scale("db", 1);
        world.run_for(LONG);
        assert_waits(world, "db", "db.1 is waiting");
        world.restart_node("n1");
        world.scale("db", 3);
        assert_stayed(world);
        assert_eq!(nodes_of(world, "db"), nodes);
    });
}

#[test]
fn a_move_is_refused_if_it_cannot_work_and_names_who_stays_behind() {
    let mut world = cluster(1);
    start(&mut world, db("pgdata"));
    start(
        &mut world,
        mounting(replicated("reader", "web", 1), "pgdata:ro"),
    );
    start(
        &mut world,
        mounting(replicated("writer", "web", 2), "pgdata"),
    );
    world.availability("n3", Availability::Drain);
    let mut refusal = |service, slot, node| world.move_slot(service, slot, node).unwrap_err();
    assert!(matches!(
        refusal("writer", None, "n2"),
        MoveError::SlotNeeded(..)
    ));
    assert!(matches!(refusal("db", Some(2), "n2"), MoveError::NoSlot(_)));
    assert!(matches!(
        refusal("reader", None, "n2"),
        MoveError::NoData(_)
    ));
    assert!(matches!(
        refusal("db", None, "n3"),
        MoveError::Unsuitable { .. }
    ));
    let warnings = world.move_slot("db", None, "n2").unwrap().join("\n");
    for words in ["tasks of reader on n1", "writer.2 still uses"] {
        assert!(warnings.contains(words), "{warnings}");
    }
}

#[test]
fn a_service_that_no_longer_mounts_a_volume_attracts_no_task_to_its_old_copy() {
    let mut world = cluster(1);
    start(&mut world, db("pgdata"));
    let app = replicated("app", "web", 1);
    start(&mut world, mounting(app.clone(), "pgdata"));
    start(&mut world, app.clone());
    assert_eq!(world.move_slot("db", None, "n3").unwrap().len(), 1);
    crowd(&mut world, "n3");
    start(&mut world, mounting(job("backup", "job", 1), "pgdata:ro"));
    assert_eq!(world.has_run_on("backup.1"), ["n3"]);
    world.remove("db");
    start(&mut world, mounting(app, "pgdata"));
    assert_eq!(nodes_of(&world, "app"), ["n3"]);
}

#[test]
fn a_named_volume_in_place_of_an_anonymous_one_frees_the_slot_with_a_warning() {
    let mut world = cluster(1);
    start(&mut world, replicated("db", "declares", 1));
    world.create_data("n2", "restored");
    let mut spec = db("restored");
    spec.task.container.mounts[0].target = "/var/lib/db/".to_owned();
    let warnings = start(&mut world, spec);
    assert!(warnings.contains("which stays on n1"), "{warnings}");
    assert_eq!(nodes_of(&world, "db"), ["n2"]);
}

#[test]
fn taking_back_a_constraint_ends_the_failure_at_once() {
    with_each_kind(|world, spec| {
        start(world, where_(spec.clone(), "node.hostname == n2"));
        world.create(spec).unwrap();
        assert!(!world.status("db").failing, "{:#?}", world.status("db"));
        assert_stayed(world);
    });
}

#[test]
fn no_move_is_advised_that_a_constraint_forbids() {
    with_each_kind(|world, spec| {
        start(world, where_(spec, "node.hostname == n1"));
        world.remove_node("n1");
        world.run_for(LONG);
        assert_waits(world, "db", "no other node satisfies its constraints");

        world.update("db", |spec| spec.task.placement.constraints.clear());
        world.run_for(LONG);
        assert_waits(world, "db", "service move --without-data db.1 NODE");
    });
}
