//! Obstacles on the host: a full disk, a name that is taken, a network that is still needed.
//! Also services that don't work.

use super::Shop;
use crate::host::faults::{large_disk, small_disk};

#[test]
fn a_disk_that_fills_up_during_a_swap_loses_nothing() {
    let host = tests::host!();
    small_disk(&host, 16);
    let shop = Shop::new(host);
    let write = |version: u32| {
        let fill =
            "sh -c 'test ! -e /data/fill || cat /dev/zero > /data/filler 2>/dev/null || true'";
        shop.write(&format!(
            "services: {{db: {{<<: *base, environment: [V={version}], volumes: ['data:/data'], pre_stop: [{{command: {fill}}}]}}}}\n\
             volumes: {{data: {{}}}}\n"
        ));
    };
    write(1);
    shop.run("up -d").ok();
    shop.run("compose exec db touch /data/fill /data/kept").ok();
    let old = shop.id("db");
    write(2);
    let failed = shop.run("up -d").code(1);
    assert!(
        failed.stderr.to_lowercase().contains("no space"),
        "{failed}"
    );
    // Whether the old one has room for its start depends on what the new one frees. The message
    // must be true either way.
    let (words, state) = if failed.stderr.contains("was started again") {
        ("shop-db-1 was started again", "shop-db-1 running")
    } else {
        ("shop-db-1 is down", "shop-db-1 exited")
    };
    super::says(&failed, words);
    assert_eq!((shop.id("db"), shop.containers()), (old, state.to_owned()));

    let data = shop.host.data_root().join("volumes/shop_data/_data");
    shop.host
        .sh(&format!("cd {}; rm fill filler", data.display()))
        .ok();
    shop.run("up -d").ok();
    shop.run("compose exec db sh -c 'echo $V; ls /data'")
        .ok()
        .prints("2\nkept");
    shop.run("down -v").ok();
    large_disk(&shop.host);
}

#[test]
fn containers_of_others_keep_their_names_and_networks() {
    let shop = Shop::new(tests::host!());
    shop.write("services: {web: *base}\n");
    shop.run("up -d").ok();
    shop.run(&format!(
        "create --name taken --network shop_default {} true",
        shop.image
    ))
    .ok();
    shop.write("services: {web: {<<: *base, container_name: taken}}\n");
    shop.run("up -d").refused(1, &["the name taken is in use"]);
    assert_eq!(shop.containers(), "shop-web-1 running, taken created");

    shop.run("down").ok();
    shop.run("up -d").refused(1, &["taken", "in use"]);
    shop.run("down").ok();
    shop.run("start -a taken").ok();
    shop.run("rm taken").ok();
    shop.run("down").ok();
    assert!(!shop.run("network ls").ok().stdout.contains("shop"));
}

#[test]
fn up_fails_if_a_service_or_its_dependency_does_not_work() {
    let shop = Shop::new(tests::host!());
    let write = |job: &str, check: &str| {
        shop.write(&format!(
            "services:
  job: {{<<: *base, command: '{job}'}}
  db: {{<<: *base, volumes: [/data], healthcheck: {{test: '{check}', interval: 50ms, retries: 1}}}}
  web: {{<<: *base, depends_on: {{job: {{condition: service_completed_successfully}}, db: {{condition: service_healthy}}}}}}"
        ));
    };
    write("true", "true");
    shop.run("up -d").ok();
    shop.run("compose pause web").ok();
    for command in ["up -d", "up --wait", "compose start"] {
        shop.run(command).refused(1, &["shop-web-1 is paused"]);
    }
    shop.run("compose unpause").ok();
    write("false", "true");
    shop.run("up -d")
        .refused(1, &["service web", "exited with code 1"]);
    // On a busy machine, even `false` can run for longer than `--wait` watches it.
    tests::eventually("--wait sees the failure", || {
        (shop.run("up --wait job").code == 1).then_some(())
    });
    write("true", "false");
    shop.run("up -d").refused(1, &["service web", "unhealthy"]);
    shop.run("down -v").ok();
}
