//! A restore gives back a project that works: its jobs run again, and its database may recover.

use super::{Shop, says};

testkit::module_settings!(tier = release);

/// Writes a file with these services, and with the volumes `a` and `b`, which have backups.
fn write(shop: &Shop, services: &str) {
    shop.host.script("mkdir -p backups").ok();
    let repo = shop.host.path("backups");
    let volume = format!(
        "{{x-backup: {{repo: {}, schedule: '@yearly', secret: keys}}}}",
        repo.display()
    );
    shop.write(&format!(
        "secrets: {{keys: {{content: RESTIC_PASSWORD=word}}}}\nvolumes: {{a: {volume}, b: {volume}}}\nservices:{services}"
    ));
}

#[test]
fn a_migration_runs_again_however_the_restored_database_is_started() {
    let shop = Shop::new(tests::host!());
    let deploy = |version: u32| {
        let services = format!(
            "
  db:
    <<: *base
    command: nc -ll -p 7 -e sh
    volumes: ['a:/d']
    healthcheck: {{test: 'netstat -ltn | grep :7', interval: 100ms, start_period: 5m, start_interval: 100ms}}
  migrate:
    <<: *base
    command: [sh, -c, 'echo \"touch /d/{version} && echo done; exit\" | nc db 7 | grep done']
    depends_on: {{db: {{condition: service_healthy}}}}
  report: {{<<: *base, command: 'true'}}
  web: {{<<: *base, depends_on: {{migrate: {{condition: service_completed_successfully}}}}}}"
        );
        write(&shop, &services);
        shop.run("up -d --wait").ok();
    };
    let restore = |source: &str| {
        shop.run("compose stop db").ok();
        shop.run(&format!("volume restore shop_a {source}")).ok()
    };

    deploy(1);
    shop.run("volume snapshot --name old shop_a").ok();
    shop.run("volume backup shop_a").ok();
    shop.run("compose exec db ln -s /missing/2 /d/2").ok();
    shop.run("volume snapshot --name broken shop_a").ok();
    shop.run("compose exec db rm /d/2").ok();
    deploy(2);
    for listing in ["snapshots", "backups"] {
        shop.run(&format!("volume {listing} shop_a"))
            .ok()
            .has("1 of project shop");
    }

    for (source, start) in [
        ("old", "compose start db"),
        ("--at latest", "up -d db"),
        ("old", "compose restart db"),
    ] {
        let restored = restore(source).has("deployment 1");
        says(&restored, "job migrate has to run again");
        says(&restored, "last run of job report");
        shop.run(start).ok();
        shop.run("compose exec db ls /d").ok().prints("1\n2");
    }

    restore("broken");
    shop.run("compose start db")
        .refused(1, &["migrate", "exited with code 1"]);
    let advice = "compose -p shop start migrate";
    shop.run("doctor")
        .code(1)
        .has(advice)
        .has("restores have left 4 snapshots");
    shop.run("compose exec db rm /d/2").ok();
    shop.run(advice).ok();
    assert!(!shop.run("doctor").stdout.contains(advice));
    shop.run("down -v").ok();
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
    shop.run("volume backup shop_a").ok();
    shop.run("compose kill").ok();
    shop.run("wait shop-db-1").ok();
    assert_eq!(status_after_failed_check(), "starting");

    recover_and_write();
    shop.run("compose stop").ok();
    assert_eq!(status_after_failed_check(), "unhealthy");

    shop.run("compose stop").ok();
    shop.run("volume restore --at latest shop_a").ok();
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
    shop.run("volume backup shop_a").ok();

    shop.run("volume drill shop_a")
        .refused(1, &["exited with code 1"]);
    shop.run("down -v").ok();
}

#[test]
fn down_ends_the_backups_and_the_volumes_still_go_back_together() {
    let shop = Shop::new(tests::host!());
    write(&shop, " {db: {<<: *base, volumes: ['a:/a', 'b:/b']}}");
    let is_scheduled = || shop.run("system jobs").stdout.contains("shop_a");
    shop.run("up -d").ok();
    shop.run("volume backup shop_a").ok();
    shop.run("compose exec db touch /a/later /b/later").ok();

    says(&shop.run("down").ok(), "shop_a is no longer backed up");
    assert!(!is_scheduled());
    shop.run("volume restore --at latest shop_a")
        .refused(1, &["shop_b", "--all"]);
    shop.run("volume restore --all --at latest shop_a").ok();

    shop.run("up -d").ok();
    assert!(is_scheduled());
    shop.run("compose exec db find /a /b -type f")
        .ok()
        .prints("");
    shop.run("down -v").ok();
}
