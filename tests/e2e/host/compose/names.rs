//! An address that a name gave out works as long as the service.

use tests::eventually;

use super::Shop;
use crate::front::Front;

/// Writes a project whose `app` needs a moment to listen. `more` are further keys of it.
fn write(shop: &Shop, front: &Front, version: &str, more: &str) {
    shop.write(&format!(
        "services:
  front: {{<<: *base, {}}}
  app:
    <<: *base
    command: sh -c 'sleep 0.5; exec /probe serve 8000 graceful {version}'
    deploy: {{update_config: {{monitor: 500ms}}}}
    {more}
",
        front.keys
    ));
}

#[test]
fn nginx_loses_no_request_whatever_is_done_to_the_service_behind_it() {
    let shop = Shop::new(tests::host!());
    let front = Front::new(&shop.host);
    let check = |command: &str, version: &str| {
        shop.run(command).ok();
        assert_eq!(front.failures_until(version), 0, "{command}");
    };
    write(&shop, &front, "one", "");
    check("up -d", "one");
    write(&shop, &front, "two", "");
    check("up -d", "two");
    check("compose rollback", "one");
    check("compose restart app", "one");
    check("up -d --force-recreate app", "two");
    check("compose scale app=3", "two");
    check("stop shop-app-1", "two");
    check("start shop-app-1", "two");
    check("compose scale app=1", "two");
    write(
        &shop,
        &front,
        "stops-first",
        "volumes: [*probe, ./data:/data]",
    );
    check("up -d", "stops-first");

    shop.run("compose rm -sf app").ok();
    shop.run("up -d").ok();
    front.failures_until("stops-first");
    shop.run("down").ok();
}

#[test]
fn a_successor_checks_itself_by_name_and_a_killed_command_leaves_the_old_one_serving() {
    let shop = Shop::new(tests::host!());
    let front = Front::new(&shop.host);
    // The stop signal is ignored, so that a stop can be interrupted.
    let more = "healthcheck: {test: 'wget -qO- app:8000', interval: 100ms, retries: 20}
    stop_signal: SIGWINCH";
    write(&shop, &front, "one", more);
    shop.run("up -d --wait").ok();
    write(&shop, &front, "broken", more);
    shop.run("up -d -t 0").refused(1, &["500"]);
    assert_eq!(front.failures_until("one"), 0);

    let stop = shop.spawn("stop -t 1000 shop-app-1");
    eventually("it is withdrawn", || {
        let found = shop.run("exec shop-front-1 nslookup -type=a tasks.app.");
        (found.code != 0).then_some(())
    });
    stop.kill9();
    assert_eq!(front.failures_until("one"), 0);
    shop.run("down -t 0").ok();
}

#[test]
fn a_former_address_works_for_every_protocol_and_shows_the_real_client() {
    let shop = Shop::new(tests::host!());
    shop.host
        .sh("sysctl -ew net.bridge.bridge-nf-call-iptables=0 net.bridge.bridge-nf-call-ip6tables=0")
        .ok();
    shop.write(
        "services:
  client: {<<: *base, platform: '${UNSET:-}'}
  app:
    <<: *base
    command: sh -c '/probe caller 53 & exec /probe serve 80 abrupt app'
    deploy: {update_config: {monitor: 100ms}}
  plain: {<<: *base, deploy: {endpoint_mode: dnsrr, update_config: {order: start-first, monitor: 100ms}}}
networks: {default: {internal: true, enable_ipv6: true}}
",
    );
    shop.run("up -d --wait").ok();
    let address = |service: &str, field: &str| {
        let pointer = format!("/NetworkSettings/Networks/shop_default/{field}");
        let value = shop.host.inspect(&format!("shop-{service}-1"), &pointer);
        value.as_str().unwrap().to_owned()
    };
    let ipv4 = address("app", "IPAddress");
    let ipv6 = address("app", "GlobalIPv6Address");
    let plain = address("plain", "IPAddress");
    let client = address("client", "IPAddress");
    let exec = |command: &str| shop.run(&format!("exec shop-client-1 {command}"));
    let inside = |service: &str, command: &str| {
        let pid = shop
            .host
            .inspect(&format!("shop-{service}-1"), "/State/Pid");
        shop.host.sh(&format!("nsenter -t {pid} -n {command}")).ok()
    };
    // The port stays the same, so this is one flow.
    let datagram = format!(
        "python3 -c \"from socket import *; s = socket(type=SOCK_DGRAM); s.bind(('', 999)); \
         s.connect(('{ipv4}', 53)); s.send(b'?'); print(s.recv(99))\""
    );
    inside("client", &datagram).has(&client);

    shop.run("up -d --force-recreate app plain").ok();
    assert_ne!(address("app", "IPAddress"), ipv4);
    inside("client", &datagram).has(&client);
    exec(&format!("wget -qO- {ipv4}")).has(&client);
    exec(&format!("wget -qO- 'http://[{ipv6}]'")).has(&address("client", "GlobalIPv6Address"));
    exec(&format!("ping -c1 {ipv4}")).ok();
    exec(&format!("ping -c1 -W1 {plain}")).code(1);
    for transport in ["+tcp", "+notcp"] {
        inside(
            "app",
            &format!("dig +short {transport} @127.0.0.11 tasks.client"),
        )
        .prints(&client);
    }

    // Two addresses are enough for any number of updates.
    shop.run("up -d --force-recreate app").ok();
    assert_eq!(address("app", "IPAddress"), ipv4);
    inside("client", &datagram).has(&client);
    shop.run("down").ok();
}
