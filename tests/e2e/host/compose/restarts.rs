//! Addresses, names and files across restarts and updates.

use tests::docker_socket::DockerSocket;
use tests::eventually;

use super::{Shop, says};

#[test]
fn a_container_keeps_its_address_and_is_found_by_its_host_name() {
    let shop = Shop::new(tests::host!());
    shop.write(
        "services:
  db: {<<: *base, hostname: dbhost, restart: always, volumes: [/data]}
  web: *base
",
    );
    shop.run("up -d").ok();
    let address = || {
        shop.host.inspect(
            "shop-db-1",
            "/NetworkSettings/Networks/shop_default/IPAddress",
        )
    };
    let first = address();
    for command in ["compose restart", "up -d --force-recreate db"] {
        shop.run(command).ok();
        assert_eq!(address(), first, "{command}");
    }
    let pid = || shop.host.inspect("shop-db-1", "/State/Pid");
    let crashed = pid();
    shop.host.sh(&format!("kill -9 {crashed}")).ok();
    eventually("it runs again", || {
        Some(pid()).filter(|pid| *pid != crashed && *pid != 0)
    });
    assert_eq!(address(), first);
    shop.run("compose exec -T web nslookup dbhost.")
        .has(first.as_str().unwrap());
    shop.run("down -v").ok();
}

#[test]
fn secrets_from_files_and_directories_follow_their_originals() {
    let shop = Shop::new(tests::host!());
    shop.write(
        "services: {web: {<<: *base, secrets: [cert, all], post_start: [{command: touch /hooked}]}}
secrets: {cert: {file: certs/a}, all: {file: certs}}
",
    );
    shop.host.write_file("shop/certs/a", "old\n");
    shop.run("up -d").ok();
    shop.host
        .script("echo new >renewed; mv renewed shop/certs/a")
        .ok();
    shop.run("compose restart").ok();
    shop.run("compose exec -T web cat /run/secrets/cert /run/secrets/all/a")
        .ok()
        .prints("new\nnew");
    says(&shop.run("up -d").ok(), "Recreated");
    shop.run("compose run --rm -T web sh -c 'until test -e /hooked; do sleep 0.1; done'")
        .ok();
    shop.run("down").ok();
}

#[test]
fn a_runtime_is_never_a_path_and_ignored_log_options_are_named() {
    let shop = Shop::new(tests::host!());
    shop.write("services: {web: {<<: *base, runtime: /bin/true}}");
    shop.run("compose create").refused(1, &["not a path"]);
    let request = serde_json::json!({"Image": shop.image, "HostConfig": {"Runtime": "/bin/true"}});
    DockerSocket::start(&shop.host)
        .post("/containers/create", &request)
        .refused(400, "is a path");
    shop.write("services: {web: {<<: *base, logging: {options: {tag: x}}}}");
    says(&shop.run("compose create").ok(), "`tag` is ignored");
    shop.run("down").ok();
}

#[test]
fn up_replaces_a_container_of_docker_compose() {
    let shop = Shop::new(tests::host!());
    let socket = DockerSocket::start(&shop.host);
    let write = |check: &str| {
        shop.write(&format!("services: {{web: {{<<: *base, ports: ['8080:80'], healthcheck: {{test: '{check}', interval: 100ms, retries: 9999}}}}}}"))
    };
    write("true");
    socket
        .compose(format!(
            "-p shop -f {} up -d",
            shop.host.path("shop/compose.yaml").display()
        ))
        .ok();
    write("exit 0");
    says(&shop.run("up -d").ok(), "Recreated");
    assert_eq!(shop.containers(), "shop-web-1 running");
    shop.run("down").ok();
}

#[test]
fn a_shutdown_stops_dependents_first_and_their_exit_code_decides_nothing() {
    let shop = Shop::new(tests::host!());
    shop.write(
        "services:
  db: {<<: *base, command: /probe serve 80 graceful rows, restart: on-failure, ports: ['8080:80']}
  app:
    <<: *base
    command: sh -c 'trap \"sleep 0.2; cat /hooked; wget -qO- db; exit 0\" USR1; echo ready; sleep 1000 & wait'
    stop_signal: SIGUSR1
    stop_grace_period: 1h
    pre_stop: [{command: sh -c 'echo hook >/hooked'}]
    restart: on-failure
    depends_on: [db]
",
    );
    shop.run("up -d").ok();
    shop.host.wait_for_log("shop-app-1", "ready");
    eventually("the database answers", || {
        (shop.version() == "rows").then_some(())
    });

    shop.run("system stop-containers").ok();
    shop.run("logs shop-app-1").ok().has("hook\nrows");
    assert_eq!(shop.host.inspect("shop-app-1", "/State/ExitCode"), 0);
    shop.run("why app").code(1).has("since a shutdown");

    shop.host.reboot();
    shop.run("system start-containers").ok();
    assert_eq!(shop.containers(), "shop-app-1 running, shop-db-1 running");
    shop.run("down -t 0").ok();
}
