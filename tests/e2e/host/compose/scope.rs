//! Commands act on what Docker Compose would act on, and on nothing if their input is in doubt.

use std::os::unix::fs::MetadataExt;

use tests::eventually;

use super::Shop;

/// The commands that change existing containers, in an order in which each has something to do.
const VERBS: [&str; 8] = [
    "pause", "unpause", "restart", "stop", "start", "kill", "rm -sfv", "down -v",
];

const DATABASE: &str = "services: {db: {<<: *base, volumes: ['data:/data']}}\nvolumes: {data: {}}";

impl Shop {
    /// Text that changes when one of these containers is started, paused, stopped or replaced.
    #[track_caller]
    fn states(&self, containers: &str) -> String {
        let format = "{{.Id}} {{.State.Status}} {{.State.StartedAt}}";
        self.run(&format!("inspect -f '{format}' {containers}"))
            .ok()
            .text()
    }
}

#[test]
fn other_profiles_and_other_files_are_left_alone() {
    let shop = Shop::new(tests::host!());
    shop.write(
        "services:
  web: {<<: *base, profiles: [test]}
  db: {<<: *base, profiles: [prod], volumes: ['data:/data']}
  reset: {<<: *base, profiles: [tools], command: 'true', volumes: ['data:/data']}
volumes: {data: {}}",
    );
    shop.write_as("b.yml", "services: {runs: *base, stopped: *base}");
    shop.run("up -d web db reset").ok();
    shop.run("up -d -f b.yml").ok();
    shop.run("stop shop-stopped-1 shop-reset-1").ok();
    let others = || shop.states("shop-db-1 shop-reset-1 shop-runs-1 shop-stopped-1");
    let before = others();
    for (variables, options) in [("", ""), ("COMPOSE_PROFILES=prod", "--profile test")] {
        shop.host.write_file("shop/.env", variables);
        for verb in VERBS {
            shop.run(&format!("compose {options} {verb}")).ok();
            assert_eq!(others(), before, "{options} {verb}");
        }
    }
    shop.run("compose stop runs")
        .refused(1, &["no such service"]);
    shop.run("down --profile '*' --remove-orphans").ok();
    shop.run("down --profile test -v").ok();
    shop.run("volume ls -q").ok().prints("shop_data");
    shop.run("down -v").ok();
    shop.run("volume ls -q").ok().prints("");
}

#[test]
fn nothing_is_touched_if_a_file_does_not_load() {
    let shop = Shop::new(tests::host!());
    shop.write(DATABASE);
    shop.write_as("typo.yml", "services: {db: {<<: *base, volums: []}}");
    shop.run("up -d").ok();
    let before = shop.states("shop-db-1");
    for (options, word) in [
        ("-f typo.yml", "volums"),
        ("-p shop -f missing.yml", "missing.yml"),
        ("-p shop --env-file missing.env", "missing.env"),
    ] {
        for verb in VERBS {
            shop.run(&format!("compose {options} {verb}"))
                .refused(1, &[word]);
        }
    }
    let external = DATABASE.replace("{}", "{external: true, name: shop_data}");
    shop.write(&format!("{external}\nnetwerks: {{}}"));
    shop.run("down -v").refused(1, &["netwerks"]);
    shop.run("down -p shop -v").refused(1, &["netwerks"]);
    assert_eq!(shop.states("shop-db-1"), before);

    // What only a new container needs may be missing.
    let needy = external.replace("*base", "*base, env_file: gone, secrets: [key]");
    shop.write(&(needy + "\nsecrets: {key: {environment: UNSET}}"));
    shop.run("down -v").ok();
    shop.run("volume rm shop_data").ok();
}

#[test]
fn variables_choose_the_same_files_and_volumes_as_in_docker_compose() {
    let shop = Shop::new(tests::host!());
    shop.write(&DATABASE.replace("{}", "{name: '${COMPOSE_PROJECT_NAME}-data'}"));
    shop.write_as("test.yml", "services: {web: *base}");
    shop.run("up -d").ok();
    shop.host
        .write_file("shop/test.env", "COMPOSE_FILE=test.yml");
    shop.run("down --env-file test.env -v").ok();
    // The `.env` of the working directory counts even if the compose file is elsewhere.
    shop.host
        .write_file("compose.yaml", "services: {db: {image: db}}\nname: shop");
    shop.host.write_file(
        "shop/.env",
        "COMPOSE_FILE=../compose.yaml\nCOMPOSE_PROJECT_NAME=test",
    );
    shop.run("down -v").ok();
    assert_eq!(shop.containers(), "shop-db-1 running");
    shop.run("compose -p shop -f compose.yaml down -v").ok();
    shop.run("volume ls -q").ok().prints("");
}

#[test]
fn one_off_containers_go_only_as_orphans_and_foreign_ones_never() {
    let shop = Shop::new(tests::host!());
    shop.write("services: {web: *base, old: {<<: *base, volumes: [/kept]}}");
    shop.run("up -d").ok();
    shop.run("compose run -d --name once web").ok();
    let label = "com.docker.compose.project=shop";
    shop.run(&format!(
        "create --name stranger -l {label} {} true",
        shop.image
    ))
    .ok();
    shop.write("services: {web: *base}");
    shop.host
        .write_file("shop/.env", "COMPOSE_REMOVE_ORPHANS=1");
    shop.run("down").ok();
    assert_eq!(
        shop.containers(),
        "once running, shop-old-1 running, stranger created"
    );
    shop.run("down -v --remove-orphans").ok();
    assert_eq!(shop.containers(), "stranger created");
    let anonymous = shop.run("volume ls -q").ok().text();
    shop.run(&format!("volume rm {anonymous}")).ok();
    shop.run("rm stranger").ok();
}

#[test]
fn starts_include_dependencies_and_restarts_include_dependents() {
    let shop = Shop::new(tests::host!());
    shop.write(
        "services:
  vpn: *base
  app: {<<: *base, network_mode: 'service:vpn'}
  spy: {<<: *base, pid: 'service:vpn'}
  web: {<<: *base, depends_on: {app: {condition: service_started, restart: true}}}",
    );
    shop.run("up -d").ok();
    let web = shop.states("shop-web-1");
    shop.run("compose restart vpn").ok();
    for (service, kind) in [("app", "net"), ("spy", "pid")] {
        let namespace = |of| shop.run(&format!("compose exec {of} readlink /proc/self/ns/{kind}"));
        namespace(service)
            .ok()
            .prints(&namespace("vpn").ok().text());
    }
    assert_ne!(shop.states("shop-web-1"), web);
    shop.run("compose stop").ok();
    shop.run("compose start web").ok();
    shop.run("compose ps --services")
        .ok()
        .prints("app\nvpn\nweb");
    shop.run("down").ok();
}

#[test]
fn a_replica_stays_when_one_with_a_lower_number_is_gone() {
    let shop = Shop::new(tests::host!());
    shop.write("services: {w: {<<: *base, volumes: [/data]}}");
    shop.run("up -d --scale w=2").ok();
    shop.run("exec shop-w-2 touch /data/kept").ok();
    shop.run("rm -fv shop-w-1").ok();
    for option in ["--no-recreate", "--force-recreate"] {
        shop.run(&format!("up -d {option}")).ok();
        assert_eq!(shop.containers(), "shop-w-2 running");
        shop.run("compose exec w ls /data").ok().prints("kept");
    }
    shop.run("down -v").ok();
}

#[test]
fn watch_does_not_copy_mounted_files_onto_themselves() {
    let shop = Shop::new(tests::host!());
    shop.write(
        "services:
  app:
    <<: *base
    volumes: ['./src:/app', /app/own, './all/part:/all/part']
    develop:
      watch:
        - {path: src, action: sync, target: /app, initial_sync: true}
        - {path: all, action: sync, target: /all, initial_sync: true}",
    );
    let files = ["src/a", "src/own/b", "all/c", "all/part/d"]
        .map(|name| shop.host.write_file(&format!("shop/{name}"), "x"));
    let open = files.map(|path| std::fs::File::open(path).expect("a file"));
    let watch = shop.spawn("compose watch");
    eventually("it watches", || {
        watch.stderr().contains("Watching").then_some(())
    });
    shop.run("compose exec app cat /app/own/b /all/c")
        .ok()
        .prints("xx");
    for file in open {
        assert_eq!(file.metadata().expect("its links").nlink(), 1, "{file:?}");
    }
    watch.kill9();
    shop.run("down -v").ok();
}

#[test]
fn a_mount_that_loses_the_name_of_its_volume_keeps_the_data() {
    let shop = Shop::new(tests::host!());
    shop.write(DATABASE);
    shop.run("up -d").ok();
    shop.run("compose exec db touch /data/kept").ok();
    shop.write(&DATABASE.replace("data:/data", "/data"));
    shop.run("up -d").ok();
    shop.run("compose exec db ls /data").ok().prints("kept");
    shop.run("down -v").ok();
    shop.run("volume rm shop_data").ok();
}

#[test]
fn scaling_restarts_no_dependent_and_is_never_ignored() {
    let shop = Shop::new(tests::host!());
    shop.write("services: {db: *base, web: {<<: *base, depends_on: {db: {condition: service_started, restart: true}}}}");
    shop.run("up -d").ok();
    let web = shop.states("shop-web-1");
    shop.run("up -d --scale db=2").ok();
    assert_eq!(shop.states("shop-web-1"), web);
    shop.run("up -d --scale web=2 db")
        .refused(1, &["--scale web"]);
    shop.run("down").ok();
}

#[test]
fn a_volume_that_becomes_external_replaces_no_container() {
    let shop = Shop::new(tests::host!());
    shop.write(DATABASE);
    shop.run("up -d").ok();
    let db = shop.id("db");
    shop.write(&DATABASE.replace("{}", "{external: true, name: shop_data}"));
    shop.run("up -d").ok();
    assert_eq!(shop.id("db"), db);
    shop.run("down -v").ok();
    shop.run("volume rm shop_data").ok();
}

#[test]
fn up_in_the_foreground_leaves_the_dependencies_of_named_services_running() {
    let shop = Shop::new(tests::host!());
    shop.write("services: {db: *base, web: {<<: *base, depends_on: [db]}, job: {<<: *base, command: echo done, depends_on: [db]}}");
    let up = shop.spawn("up web");
    eventually("web runs", || {
        up.stderr().contains("web-1  Started").then_some(())
    });
    up.signal(libc::SIGINT);
    up.wait().code(130);
    for option in ["--exit-code-from job", "--attach-dependencies", ""] {
        shop.run("compose ps --services").ok().prints("db");
        shop.run(&format!("up {option} job")).ok().has("done");
    }
    shop.run("down").ok();
}

#[test]
fn up_changes_nothing_if_an_external_volume_is_missing() {
    let shop = Shop::new(tests::host!());
    shop.write("services: {old: *base}");
    shop.run("up -d").ok();
    shop.write("services: {db: {<<: *base, volumes: ['a:/a', 'b:/b']}}\nvolumes: {a: {}, b: {external: true}}");
    shop.run("up -d --remove-orphans")
        .refused(1, &["external volume b"]);
    assert_eq!(shop.containers(), "shop-old-1 running");
    shop.run("volume ls -q").ok().prints("");
    shop.run("down --remove-orphans").ok();
}

#[test]
fn a_container_with_a_damaged_record_is_not_passed_over() {
    let shop = Shop::new(tests::host!());
    shop.write(DATABASE);
    shop.run("up -d").ok();
    let damage = "cd $MINI_DATA_ROOT/containers/*/; echo >container.json";
    shop.host.sh(damage).ok();
    for verb in VERBS {
        shop.run(&format!("compose {verb}"))
            .refused(1, &["is damaged"]);
    }
    shop.run("rm -f shop-db-1").ok();
    shop.run("down -v").ok();
}
