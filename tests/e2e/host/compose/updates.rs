//! A container is replaced as Docker Compose does it: the old one goes before the new one starts.

use std::time::Duration;

use tests::{eventually, http};

use super::{Shop, says};

/// Returns a compose file whose service `web` has the published port, and these further keys.
fn web(keys: &str) -> String {
    format!("services:\n  web: {{<<: *base, init: false, ports: ['8080:80'], {keys}}}\n")
}

/// Returns such a file whose service answers with `version`.
fn serving(version: &str) -> String {
    web(&format!("command: /probe serve 80 abrupt {version}"))
}

#[testkit::settings(tier = quick)]
#[test]
fn the_old_container_is_removed_before_the_new_one_starts() {
    let shop = Shop::new(tests::host!());
    shop.write(&serving("v1"));
    shop.run("up -d").ok();
    assert_eq!(shop.version(), "v1");
    let old = shop.id("web");

    shop.write(&serving("v2"));
    let update = shop.run("up -d").ok();
    says(&update, "shop-web-1  Recreated");
    says(&update, "shop-web-1  Started");
    assert_eq!(shop.containers(), "shop-web-1 running");
    assert_eq!(shop.version(), "v2");

    let new = shop.id("web");
    let filters = "-f type=container -f event=create -f event=start -f event=destroy";
    let events = shop.run(&format!(
        "events --since 24h --until 0s {filters} --format '{{{{.Action}}}} {{{{.Actor.ID}}}}'"
    ));
    let events = events.ok().lines();
    let expected = [
        format!("create {old}"),
        format!("start {old}"),
        format!("create {new}"),
        format!("destroy {old}"),
        format!("start {new}"),
    ];
    assert_eq!(events.len(), expected.len(), "{events:?}");
    for (event, expected) in events.iter().zip(&expected) {
        assert!(event.starts_with(expected), "{expected}: {events:?}");
    }

    // The new container has the reservation of the port, and with it IPv6.
    let answer = http::get(shop.host.namespaces(), "[::1]:8080", "/").expect("an answer");
    assert!(answer.body.starts_with("v2"), "{}", answer.body);
    let other = format!("run --rm -p 8080:80 {} true", shop.image);
    shop.run(&other).refused(125, &["in use", "shop-web-1"]);
    shop.run("down").ok();
}

#[testkit::settings(tier = quick)]
#[test]
fn a_broken_version_replaces_the_one_that_works() {
    let shop = Shop::new(tests::host!());
    shop.write(&serving("v1"));
    shop.run("up -d").ok();

    shop.write(&web("command: sh -c 'exit 7'"));
    shop.run("up -d").ok();
    shop.run("wait shop-web-1").ok().prints("7");
    assert_eq!(shop.containers(), "shop-web-1 exited");

    let check = "healthcheck: {test: 'false', interval: 20ms, retries: 2}";
    shop.write(&web(&format!(
        "command: /probe serve 80 abrupt sick, {check}"
    )));
    shop.run("up -d --wait").refused(1, &["unhealthy"]);
    assert_eq!(shop.version(), "sick");
    shop.run("down").ok();
}

#[testkit::settings(tier = quick)]
#[test]
fn the_next_up_completes_one_that_was_killed_while_the_old_container_stopped() {
    let shop = Shop::new(tests::host!());
    let write = |version: u32| {
        shop.write(&format!(
            r#"
services:
  db:
    <<: *base
    command: sh -c 'trap "echo signalled" TERM; echo ready; until rm /n/leave 2>&-; do sleep 0.05; done'
    environment: [V={version}]
    stop_grace_period: 1h
    volumes: [./notes:/n, /kept]
"#
        ));
    };
    write(1);
    shop.run("up -d").ok();
    shop.host.wait_for_log("shop-db-1", "ready");
    shop.run("compose exec db touch /kept/data").ok();

    write(2);
    let killed = shop.spawn("up -d");
    shop.host.wait_for_log("shop-db-1", "signalled");
    killed.kill9();
    shop.host.write_file("shop/notes/leave", "");
    eventually("the old container has ended", || {
        shop.containers().contains("exited").then_some(())
    });

    shop.run("up -d").ok();
    assert_eq!(shop.containers(), "shop-db-1 running");
    shop.run("compose exec db sh -c 'echo $V; ls /kept'")
        .ok()
        .prints("2\ndata");
    shop.run("down -v -t 0").ok();
    shop.run("volume ls -q").ok().prints("");
}

#[test]
fn an_up_that_is_killed_or_run_twice_at_once_ends_in_the_same_state() {
    let shop = Shop::new(tests::host!());
    let write = |version: u32| {
        let store =
            format!("  store: {{<<: *base, volumes: [/kept], environment: [V={version}]}}\n");
        shop.write(&(serving(&format!("v{version}")) + &store));
    };
    let all = "shop-store-1 running, shop-web-1 running";
    write(0);
    let first = shop.spawn("up -d");
    let second = shop.spawn("up -d");
    first.wait().ok();
    second.wait().ok();
    assert_eq!(
        (shop.containers(), shop.version()),
        (all.to_owned(), "v0".to_owned())
    );
    shop.run("compose exec store touch /kept/data").ok();
    write(1);
    let whole = shop.run("up -d").ok().took;

    const KILLS: u32 = 8;
    for round in 1..=KILLS {
        write(round + 1);
        let killed = shop.spawn("up -d");
        std::thread::sleep((whole * round / KILLS).min(Duration::from_secs(2)));
        killed.kill9();
        shop.run("up -d").ok();
        assert_eq!(
            (shop.containers(), shop.version()),
            (all.to_owned(), format!("v{}", round + 1))
        );
    }
    shop.run("compose exec store sh -c 'echo $V; ls /kept'")
        .ok()
        .prints("9\ndata");
    shop.run("down -v").ok();
    shop.run("volume ls -q").ok().prints("");
}

#[test]
fn a_fixed_port_is_for_one_replica_and_a_name_leads_to_all_that_run() {
    let shop = Shop::new(tests::host!());
    shop.write(&serving("v1"));
    shop.run("up -d").ok();
    shop.run("up -d --scale web=2")
        .refused(1, &["in use", "shop-web-1"]);
    assert_eq!(shop.version(), "v1");
    shop.run("down").ok();

    shop.write(
        "services: {client: *base, web: {<<: *base, scale: 2, ports: ['8080-8081:80', '81']}}",
    );
    shop.run("up -d").ok();
    let port = |index: u32| {
        let asked = shop.run(&format!("compose port --index {index} web 80"));
        asked.ok().text()
    };
    let mut ports = [port(1), port(2)];
    ports.sort();
    assert_eq!(ports, ["0.0.0.0:8080", "0.0.0.0:8081"]);

    let addresses = || {
        let answer = shop.run("compose exec client nslookup -type=a web.");
        answer.ok().stdout.matches("Name:").count()
    };
    assert_eq!(addresses(), 2);
    shop.run("stop shop-web-1").ok();
    assert_eq!(addresses(), 1);
    shop.run("down").ok();
}
