//! A release copies all data of its application before a new task starts, or names what it doesn't.

use std::time::Duration;

use model::{Global, ServiceMode, ServiceSpec, StackSpec, TaskState};
use spec::volume::RELEASE_SNAPSHOTS_LABEL;
use world::VolumeWorld;
use world::specs::{mounting, replicated, stack, where_};

use super::{LONG, cluster};

/// The service with the new image has no data, and doesn't say that it needs the others.
fn shop(version: u32, files: &ServiceSpec) -> StackSpec {
    let services = vec![
        on("n1", replicated("shop/web", &format!("web:{version}"), 1)),
        on("n1", mounting(replicated("shop/db", "db", 1), "pgdata")),
        files.clone(),
    ];
    stack("shop", services)
}

fn on(node: &str, spec: ServiceSpec) -> ServiceSpec {
    where_(spec, &format!("node.hostname=={node}"))
}

fn files(source: &str) -> ServiceSpec {
    on("n2", mounting(replicated("shop_files", "files", 1), source))
}

/// Releases version 2 after an `incident`. Returns the volumes that were copied, and the warnings.
fn release(files: &ServiceSpec, incident: fn(&mut VolumeWorld)) -> (Vec<String>, String) {
    let mut world = VolumeWorld::new(cluster(1));
    world.deploy(&shop(1, files)).unwrap();
    world.run_for(LONG);
    incident(&mut world);
    world.run_for(LONG);

    let warnings = world.deploy(&shop(2, files)).unwrap().join("\n");
    let has_started = |world: &VolumeWorld| {
        let mut tasks = world.tasks("shop/web").into_iter();
        tasks.any(|task| task.revision == 2 && task.desired_state() == TaskState::Running)
    };
    let deadline = world.now() + LONG;
    while !has_started(&world) {
        assert!(world.now() < deadline, "the release waits");
        world.run_for(Duration::from_millis(500));
    }

    let snapshots = world.deployment("shop", 1).unwrap().snapshots.clone();
    assert!(snapshots.iter().all(|one| one.name == snapshots[0].name));
    world.run_for(LONG);
    let running = world.running("shop/web");
    let revisions: Vec<u64> = running.iter().map(|task| task.revision).collect();
    assert_eq!(revisions, [2]);

    let volumes = snapshots.into_iter().map(|snapshot| snapshot.volume);
    (volumes.collect(), warnings)
}

#[test]
fn one_snapshot_has_the_volumes_of_all_services_and_nodes() {
    let (copied, warnings) = release(&files("uploads"), |_| {});
    assert_eq!(copied, ["pgdata", "uploads"]);
    assert!(!warnings.contains("no snapshot"), "{warnings}");
}

#[test]
fn data_that_gets_no_snapshot_is_named_and_holds_no_release_up() {
    let mut global = files("uploads");
    global.mode = Some(ServiceMode::Global(Global {}));
    let mut turned_off = files("uploads");
    let labels = &mut turned_off.task.container.labels;
    labels.insert(RELEASE_SNAPSHOTS_LABEL.into(), "false".into());

    let nothing: fn(&mut VolumeWorld) = |_| {};
    let loss: fn(&mut VolumeWorld) = |world| world.crash_node("n2");
    for (files, incident, name, reason) in [
        (files("/srv/uploads"), nothing, "/srv/uploads", "x-backup"),
        (global, nothing, "volume uploads", "is a global service"),
        (turned_off, nothing, "volume uploads", "releases: false"),
        (files("uploads"), loss, "volume uploads", "unavailable"),
    ] {
        let (copied, warnings) = release(&files, incident);
        assert_eq!(copied, ["pgdata"], "{reason}");
        let is_named = warnings.contains(&format!("{name} gets no snapshot"));
        assert!(is_named && warnings.contains(reason), "{warnings}");
    }
}
