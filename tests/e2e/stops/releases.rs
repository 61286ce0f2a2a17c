//! What a release has to prove before it replaces the one that works.

use tests::Output;
use tests::databases::set_up;

use super::{SITE, Shop, URL, VOLUME};

/// Deploys a version with one of the faults of `release.js`.
fn release(shop: &Shop, version: u32, fault: &str, keys: &str) -> Output {
    shop.try_up(
        version,
        &format!("command: [/shop/release.js, {fault}], {keys}"),
    )
}

/// Returns a script that sends one request again and again: curl doesn't send the fragment.
fn reload_an_order() -> String {
    format!("exec curl -s --rate 5/s '{URL}/orders/1#[1-100000]' >/dev/null")
}

#[track_caller]
fn has_failed(output: &Output, reason: &str) {
    assert!(
        output.code != 0 && output.stderr.contains(reason),
        "{output}"
    );
}

#[test]
fn a_bad_release_of_a_quiet_site_replaces_nothing() {
    let Some(shop) = Shop::start() else { return };
    for keys in [SITE.to_owned(), format!("{SITE}, {VOLUME}")] {
        release(&shop, 1, "none", &keys).ok();
        shop.serves(1);

        for (fault, limit, reason) in [
            ("deaf", "x-gate-timeout: 2s", "not listening on port 8080"),
            ("hangs", "x-gate-timeout: 8s", "x-gate-timeout"),
            ("errors", "", "answers with errors"),
            ("crashes", "deploy: {update_config: {monitor: 1h}}", "exit"),
        ] {
            has_failed(
                &release(&shop, 2, fault, &format!("{keys}, {limit}")),
                reason,
            );
            shop.serves(1);
            shop.runs(1);
        }
    }

    let forced = format!("{SITE}, deploy: {{update_config: {{failure_action: continue}}}}");
    release(&shop, 3, "errors", &forced).ok();
    shop.serves(3);
}

#[test]
fn a_bad_release_behind_a_pool_of_connections_replaces_nothing() {
    let Some(shop) = Shop::start() else { return };
    // Caddy keeps using its connections to the old tasks for as long as they last.
    let caddy = format!(
        "front: {{<<: *base, {SITE}, volumes: ['{}:/caddy:ro'], environment: [], entrypoint: /caddy, \
         command: 'reverse-proxy --from :8080 --to web:8080'}}",
        set_up("acme caddy")
    );
    let release = |version, fault: &str| {
        let keys = format!("command: [/shop/release.js, {fault}], scale: 2, x-drain-timeout: 2s");
        shop.try_up_beside(version, &keys, &caddy)
    };
    release(1, "none").ok();
    shop.serves(1);

    has_failed(&release(2, "errors"), "answers with errors");
    shop.runs(3);
    shop.run("! minictl inspect $(minictl ps -q) | grep VERSION=2");
    shop.serves(1);

    // The task of the site stays, and if that refuses only one visitor, it may be a rate limit.
    let _visitors = ["127.0.0.2", "127.0.0.3"]
        .map(|address| reload_an_order().replace("curl", &format!("curl --interface {address}")))
        .map(|script| shop.spawn(&script));
    has_failed(&release(3, "orders"), "requests with the new version");
    shop.runs(3);
    shop.run("! minictl inspect $(minictl ps -q) | grep VERSION=3");

    release(4, "none").ok();
    shop.serves(4);
}

#[test]
fn an_update_counts_the_files_that_it_has_taken_away() {
    let Some(shop) = Shop::start() else { return };
    let keys = format!("{SITE}, {VOLUME}");
    release(&shop, 1, "none", &keys).ok();
    shop.until(&format!("curl -sf {URL}/1.js"));

    let _open_tab = shop.spawn(&format!(
        "exec curl -s --rate 5/s '{URL}/1.js?[1-100000]' >/dev/null"
    ));
    let update = release(&shop, 2, "none", &keys).ok().has("requests failed");
    assert!(!update.stdout.contains("\n0 of "), "{update}");
    shop.serves(2);
}

#[test]
fn both_versions_behind_a_proxy_get_their_files_during_a_canary() {
    let Some(shop) = Shop::start() else { return };
    let without_pool = ":8080\nreverse_proxy web:8080 {\ntransport http {\nkeepalive off\n}\n}\n";
    shop.host().write_file("shop/Caddyfile", without_pool);
    let caddy = format!(
        "front: {{<<: *base, {SITE}, volumes: [*code, '{}:/caddy:ro'], environment: [], \
         entrypoint: /caddy, command: 'run --config /shop/Caddyfile'}}",
        set_up("acme caddy")
    );
    let keys = "command: /shop/release.js, deploy: {replicas: 2, x-canary: {replicas: 1}}";
    for version in [1, 2] {
        shop.try_up_beside(version, keys, &caddy).ok();
        shop.until(&format!("curl -sf {URL}/{version}.js"));
    }

    shop.run(&format!("curl -sSf --fail-early '{URL}/[1-2].js?[1-20]'"));
    shop.run(&format!("curl -sI -X GET {URL}/3.js")).has("404");
}

#[test]
fn an_old_task_that_is_still_starting_excuses_nothing() {
    let Some(shop) = Shop::start() else { return };
    let impatient = format!("{SITE}, x-gate-timeout: 3s");
    // A stack asks its site even after the first deployment, which it keeps.
    has_failed(&release(&shop, 1, "deaf", &impatient), "does not answer");
    has_failed(&release(&shop, 2, "deaf", &impatient), "does not answer");

    release(&shop, 3, "none", SITE).ok();
    shop.serves(3);
}

#[test]
fn a_site_that_restarts_with_its_database_does_not_judge_it() {
    let Some(shop) = Shop::start() else { return };
    let keys = format!(
        "{SITE}, command: [/shop/release.js, connects-once], restart: always, \
         depends_on: {{db: {{condition: service_started, restart: true}}}}"
    );
    let database = format!(
        "db: {{<<: *base, {VOLUME}, command: [-e, \"require('net').createServer().listen(5432)\"]}}"
    );
    for version in [1, 2] {
        shop.try_up_beside(version, &keys, &database).ok();
        shop.until(&format!("curl -sf {URL} | grep 'version {version}'"));
    }
}

#[test]
fn a_task_gets_connections_only_when_it_listens() {
    let Some(shop) = Shop::start() else { return };
    // Nothing repeats a connection to a plain port.
    let keys = "ports: ['3001:8080'], healthcheck: {test: 'true', interval: 200ms}";
    release(&shop, 1, "none", keys).ok();
    shop.serves(1);
    shop.loses_no_post(|| release(&shop, 2, "late", keys).ok());
    shop.serves(2);

    // The second replica needs seconds to listen.
    release(&shop, 2, "late", &format!("{keys}, scale: 2")).ok();
    shop.run(&format!("for _ in $(seq 20); do curl -sS {URL}; done"));
}

#[test]
fn a_stranger_decides_nothing_but_the_only_visitor_does() {
    let Some(shop) = Shop::start() else { return };
    release(&shop, 1, "none", SITE).ok();
    shop.serves(1);

    // The stranger aims at the new version.
    let stranger = shop.spawn(&format!(
        "until curl -s {URL} | grep 'version 2'; do sleep 0.1; done
         exec curl -s --rate 20/s -X PUT '{URL}/?[1-100000]' >/dev/null"
    ));
    let stops_first = format!("{SITE}, {VOLUME}");
    release(&shop, 2, "none", &stops_first).ok();
    shop.run("minictl why shop");
    drop(stranger);

    shop.run(&format!("curl -sf {URL}/orders/1"));
    let visitor = shop.spawn(&reload_an_order());
    let watched = format!("{stops_first}, deploy: {{update_config: {{monitor: 1h}}}}");
    has_failed(
        &release(&shop, 3, "orders", &watched),
        "the new tasks failed",
    );
    drop(visitor);
    shop.serves(2);

    // No answer is a failure.
    shop.run(&format!(
        "touch locked; for _ in $(seq 30); do curl -s -m 4 {URL}/orders/1 & done; wait"
    ));
    shop.until("minictl why shop | grep 'most of its requests fail'");
    shop.run("rm locked");
    shop.until(&format!("curl -s '{URL}/orders/[1-30]'; minictl why shop"));
}

#[test]
fn a_scheduler_runs_once_and_returns_after_a_bad_release() {
    let Some(shop) = Shop::start() else { return };
    // The lock is on a file that both versions only read, so that no volume decides the order.
    let scheduler = |version, script: &str| {
        let locked = "entrypoint: [flock, --nonblock, /shop/release.js, sh, -c]";
        shop.try_up(version, &format!("{locked}, command: ['{script}']"))
    };
    let runs = |version| {
        shop.until(&format!(
            "minictl exec $(minictl ps -q) env | grep VERSION={version}"
        ));
    };
    scheduler(1, "sleep 999").ok();
    runs(1);
    scheduler(2, "sleep 999").ok();
    runs(2);

    has_failed(&scheduler(3, "exit 7"), "exit");
    runs(2);
}
