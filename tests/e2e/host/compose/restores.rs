//! A restore gives back a project that works: its database may recover, and a drill proves it.

use tests::Output;

use super::Shop;

testkit::module_settings!(tier = release);

/// Writes a file with these services, and with the volumes `a` and `b`.
fn write(shop: &Shop, services: &str) {
    shop.host.script("mkdir backups").ok();
    shop.host.write_file("shop/keys", "RESTIC_PASSWORD=word");
    shop.write(&format!("volumes: {{a: , b: }}\nservices:{services}"));
}

/// Runs `minictl volume` with these words, for the backups in the directory `backups`.
#[track_caller]
fn volume(shop: &Shop, words: &str) -> Output {
    let repo = shop.host.path("backups");
    shop.run(&format!(
        "volume {words} --repo {} --secret-file keys",
        repo.display()
    ))
}

#[test]
fn a_database_gets_the_time_to_recover_after_a_restore_or_a_kill_and_only_then() {
    let shop = Shop::new(tests::host!());
    write(
        &shop,
        "
  db:
    <<: *base
    volumes: ['a:/d']
    healthcheck: {test: 'test ! -e /d/log', interval: 100ms, retries: 1}",
    );
    let status_after_failed_check = || {
        shop.run("compose start").ok();
        tests::eventually("a check has failed", || {
            let health = shop.run("inspect shop-db-1").ok().json()[0]["State"]["Health"].clone();
            (health["Log"][0]["ExitCode"] == 1).then(|| health["Status"].clone())
        })
    };
    let recover_and_write = || {
        shop.run("compose exec db rm -f /d/log").ok();
        shop.run("up -d --wait").ok();
        shop.run("compose exec db touch /d/log").ok();
    };

    shop.run("up -d").ok();
    recover_and_write();
    volume(&shop, "backup shop_a").ok();
    shop.run("compose kill").ok();
    shop.run("wait shop-db-1").ok();
    assert_eq!(status_after_failed_check(), "starting");

    recover_and_write();
    shop.run("compose stop").ok();
    assert_eq!(status_after_failed_check(), "unhealthy");

    shop.run("compose stop").ok();
    volume(&shop, "restore --at latest shop_a").ok();
    assert_eq!(status_after_failed_check(), "starting");
    shop.run("down -v").ok();
}

#[test]
fn a_drill_does_not_pass_because_a_sidecar_starts() {
    let shop = Shop::new(tests::host!());
    write(
        &shop,
        "
  db: {<<: *base, volumes: ['a:/d'], command: [sh, -c, 'test ! -e /d/damage && touch /tmp/up && exec sleep 1000']}
  sidecar: {<<: *base, volumes: ['a:/d']}",
    );
    shop.run("up -d db").ok();
    shop.run("up -d").ok();
    shop.run("compose exec db sh -c 'until test -e /tmp/up; do sleep 0.1; done; touch /d/damage'")
        .ok();
    volume(&shop, "backup shop_a").ok();

    volume(&shop, "drill shop_a").refused(1, &["exited with code 1"]);
    shop.run("down -v").ok();
}

#[test]
fn the_volumes_of_a_container_go_back_together() {
    let shop = Shop::new(tests::host!());
    write(&shop, " {db: {<<: *base, volumes: ['a:/a', 'b:/b']}}");
    shop.run("up -d").ok();
    volume(&shop, "backup shop_a").ok();
    shop.run("compose exec db touch /a/later /b/later").ok();

    shop.run("compose stop").ok();
    volume(&shop, "restore --at latest shop_a").refused(1, &["shop_b", "--all"]);
    volume(&shop, "restore --all --at latest shop_a").ok();

    shop.run("up -d").ok();
    shop.run("compose exec db find /a /b -type f")
        .ok()
        .prints("");
    shop.run("down -v").ok();
}
