//! Obstacles on the host: a full disk, a name that is taken, a network that is still needed.
//! Also services that don't work.

use tests::Output;

use super::Shop;
use crate::host::faults::{large_disk, small_disk};

#[test]
fn a_disk_that_fills_up_during_an_update_loses_no_data() {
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
    let data = shop.host.data_root().join("volumes/shop_data/_data");
    let in_volume = |script: &str| {
        shop.host
            .sh(&format!("cd {}; {script}", data.display()))
            .ok();
    };
    let lacks_room = |up: &Output| up.code == 1 && up.stderr.to_lowercase().contains("no space");

    // The old container is only stopped once the new one exists.
    in_volume("cat /dev/zero >filler || true");
    let up = shop.run("up -d");
    assert!(lacks_room(&up), "{up}");
    assert_eq!(
        (shop.id("db"), shop.containers()),
        (old, "shop-db-1 running".to_owned())
    );
    in_volume("rm filler");

    // Whether the new one has room for its start depends on what the old one frees. The result
    // must be true either way.
    let up = shop.run("up -d");
    let runs = shop.containers() == "shop-db-1 running";
    assert!(if runs { up.code == 0 } else { lacks_room(&up) }, "{up}");

    in_volume("rm fill filler");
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
