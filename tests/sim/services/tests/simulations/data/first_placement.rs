//! Slots that have not run yet.

use model::UpdateOrder;
use world::specs::{global, job, stack, updated};

use super::*;

#[test]
fn a_new_service_goes_to_the_node_that_has_the_data() {
    for source in ["pgdata", "pgdata:ro", "/srv/pg", "/srv/pg:ro"] {
        let mut world = cluster(1);
        world.create_data("n3", source.trim_end_matches(":ro"));
        crowd(&mut world, "n3");
        world.crash_node("n3");
        world.run_for(LONG);
        start(&mut world, db(source));
        assert_waits(&world, "db", "is on n3, which is down");
        world.restart_node("n3");
        world.run_for(LONG);
        assert_eq!(world.has_run_on("db.1"), ["n3"], "{source}");
    }
}

#[test]
fn an_external_volume_must_exist() {
    let mut world = cluster(1);
    let mut spec = mounting(replicated("shop/db", "db", 2), "precious");
    spec.task.container.mounts[0].external = true;
    let shop = stack("shop", vec![spec]);
    let refusal = world.deploy(&shop).unwrap_err();
    assert!(
        refusal
            .to_string()
            .contains("no node has the external volume `precious`")
    );
    world.create_data("n2", "precious");
    world.deploy(&shop).unwrap();
    world.run_for(LONG);
    assert_eq!(nodes_of(&world, "shop/db"), ["n2", "n2"]);
}

#[test]
fn services_that_share_new_volumes_start_on_one_node() {
    for seed in 0..20 {
        let mut world = cluster(seed);
        let app = mounting(mounting(replicated("s_app", "web", 2), "uploads"), "assets");
        let proxy = mounting(replicated("s_proxy", "web", 1), "assets:ro");
        let init = mounting(job("s_init", "job", 1), "uploads");
        let services = vec![app, where_(proxy, "node.hostname == n2"), init];
        world.deploy(&stack("s", services)).unwrap();
        assert!(world.settle(LONG), "{:#?}", world.statuses());
        for slot in ["s_app.1", "s_app.2", "s_proxy.1", "s_init.1"] {
            assert_eq!(world.has_run_on(slot), ["n2"], "seed {seed}: {slot}");
        }
    }
}

#[test]
fn a_task_that_never_started_binds_no_node() {
    let mut world = cluster(1);
    let missing = Behaviour {
        exists: false,
        ..Behaviour::default()
    };
    world.image("db", missing);
    start(&mut world, where_(db("pgdata"), "node.hostname == n1"));
    let mut spec = where_(db("pgdata"), "node.hostname == n2");
    spec.task.container.image = "db:2".to_owned();
    start(&mut world, spec);
    assert_eq!(nodes_of(&world, "db"), ["n2"]);
}

#[test]
fn sockets_system_paths_and_file_servers_bind_no_node() {
    let mut nfs = db("shared");
    let options = [("type", "nfs"), ("device", ":/x"), ("o", "addr=192.0.2.1")];
    let options = options.map(|(key, value)| (key.to_owned(), value.to_owned()));
    nfs.task.container.mounts[0].driver_options = options.into();
    for spec in [db("/var/run/docker.sock"), db("/etc/localtime"), nfs] {
        let mut world = cluster(1);
        start(&mut world, spec);
        world.crash_node("n1");
        world.run_for(LONG);
        assert_eq!(nodes_of(&world, "db"), ["n2"]);
    }
}

#[test]
fn surprises_are_announced() {
    let check = |holders: &[&str], spec: ServiceSpec, expected: &str| {
        let mut world = cluster(1);
        for node in holders {
            world.create_data(node, &spec.task.container.mounts[0].source);
        }
        let warnings = world.create(spec).unwrap().concat();
        assert!(warnings.contains(expected), "{warnings}");
        assert_eq!(warnings.is_empty(), expected.is_empty(), "{warnings}");
    };
    check(&[], db("pgdata"), "");
    check(&["n2"], db("/srv/pg"), "");
    check(&[], db("/srv/pg"), "created as an empty directory");
    check(&["n1", "n3"], db("pgdata"), "n1 and n3 each have their own");
    check(
        &[],
        updated(db("pgdata"), UpdateOrder::StartFirst, 1),
        "both write to",
    );
    let replicas = mounting(replicated("db", "db", 2), "pgdata");
    check(&[], replicas, "replicas on different nodes don't share");
}

#[test]
fn a_new_path_is_refused_while_a_node_that_may_have_it_is_down() {
    let mut world = cluster(1);
    world.crash_node("n2");
    world.run_for(LONG);
    let refusal = world.create(db("/srv/pg")).unwrap_err();
    assert!(
        refusal.to_string().contains("n2 doesn't answer"),
        "{refusal}"
    );
    start(&mut world, where_(db("/srv/pg"), "node.hostname != n2"));
    assert_eq!(nodes_of(&world, "db"), ["n1"]);
}

#[test]
fn a_global_service_is_not_constrained_away_from_its_data() {
    let mut world = cluster(1);
    let spec = mounting(global("db", "db"), "pgdata");
    start(&mut world, where_(spec.clone(), "node.hostname == n2"));
    let refusal = world
        .create(where_(spec, "node.hostname == n3"))
        .unwrap_err();
    assert!(refusal.to_string().contains("is on n2"), "{refusal}");
}
