//! A project names the keys and refuses the commands that need a server.

use tests::http;

use super::Shop;

testkit::module_settings!(tier = quick);

#[test]
fn keys_that_need_a_server_are_named_and_nothing_is_served_for_them() {
    let shop = Shop::new(tests::host!());
    shop.write(
        "services:
  web:
    <<: *base
    command: /probe serve 80 abrupt web
    x-https: {host: shop.localhost, port: 80}
    ports: [{published: 8081, target: 80, mode: http}, '8080:80']
    x-drain-timeout: 1h
    pull_policy: daily
    x-prefer-local: true
    deploy: {update_config: {order: start-first}, labels: {mini.http.sticky: 'true'}}
    volumes: [*probe, 'data:/data']
volumes: {data: {x-backup: {repo: /backups, schedule: '@daily', secret: keys}}}
secrets: {keys: {content: RESTIC_PASSWORD=word}}",
    );

    assert_eq!(shop.run("compose config -q").ok().stderr, "");
    let up = shop.run("up -d").ok();
    for key in [
        "x-https",
        "mode: http",
        "x-drain-timeout",
        "pull_policy",
        "update_config",
        "x-prefer-local",
        "mini.http.",
        "x-backup",
    ] {
        let is_warning = |line: &str| line.contains(key) && line.contains("needs a server");
        assert!(up.stderr.lines().any(is_warning), "{key}: {up}");
    }

    assert_eq!(shop.version(), "web");
    for port in [80, 443, 8081] {
        let answer = http::get(shop.host.namespaces(), &format!("127.0.0.1:{port}"), "/");
        assert!(answer.is_err(), "port {port} answers");
    }
    let published = shop.run("port shop-web-1").ok();
    assert!(!published.stdout.contains("8081"), "{published}");
    shop.run("volume backup shop_data").refused(1, &["--repo"]);
    shop.run("down -v").ok();
}

#[test]
fn history_rollback_and_maintenance_are_refused() {
    let shop = Shop::new(tests::host!());
    shop.write("services: {web: *base}");
    shop.run("up -d").ok();
    shop.run("up -d --force-recreate").ok();
    let web = shop.id("web");

    for command in ["deployments", "rollback", "maintenance on"] {
        shop.run(command).refused(1, &["works only for a stack"]);
    }
    assert_eq!(shop.id("web"), web);
    shop.run("down").ok();
}
