//! The sites of a single server, and their certificates from real ACME servers.

use tests::acme::{AcmeServer, site};
use tests::cluster_registry::BUSYBOX;
use tests::cluster_with_client::Load;
use tests::databases::set_up;
use tests::{Output, eventually};

use crate::stacks::server::Server;

const HOSTS: &str = "127.0.0.1 localhost acme.test shop.test www.shop.test a.wild.test\n";
const SHOP: &str = "x-https: {host: shop.test, port: 80}";

/// Starts a server whose `/etc/hosts` is the file `hosts`.
fn start() -> Option<Server> {
    let server = Server::start()?;
    server.host().write_file("hosts", HOSTS);
    server.script("mount --bind hosts /etc/hosts").ok();
    Some(server)
}

/// Starts an ACME server beside it, and orders all certificates from that.
fn start_acme(server: &Server, kind: &str, more: &[&str]) -> AcmeServer {
    let acme = AcmeServer::start(
        |program| server.cluster.command("node1", program),
        server.host().path(kind),
        kind,
        more,
    );
    server.minictl(&*acme.settings).ok();
    acme
}

/// Deploys a [`site`]. It may use the file `users` as a secret.
fn up(server: &Server, stack: &str, who: &str, keys: &str) -> Output {
    let keys = format!("{keys}, deploy: {{update_config: {{monitor: 100ms}}}}");
    let file = site(BUSYBOX, who, &keys) + "secrets: {users: {file: users}}";
    server.host().write_file("compose.yml", file);
    server.script(&format!("minictl compose -p {stack} up -d"))
}

#[test]
fn a_site_whose_answers_the_ingress_cannot_read_is_a_problem() {
    let Some(server) = start() else { return };
    let site = "x-https: {host: shop.localhost, port: 80}";
    // This server doesn't speak HTTP, so the ingress answers every request with 502.
    let command = "[nc, -ll, -p, '80', -e, sh, -c, 'read line; echo nonsense']";
    let file = format!(
        "services: {{web: {{image: '{BUSYBOX}', init: true, command: {command}, x-gate-timeout: 3s, {site}}}}}"
    );
    server.host().write_file("compose.yml", file);
    // A first deployment stays although it fails.
    server.script("minictl compose -p shop up -d").code(1);
    // Half of the answers are redirects to HTTPS.
    server.script("curl -sSkL -o out -w '%{http_code} ' 'shop.localhost/[1-10]' >codes; grep -c '502 .*502' codes").ok();
    let words = "shop/web: most of its requests fail";
    server.until(&format!("minictl doctor | grep 'service {words}'"));
    server.until(&format!("minictl ui | grep '{words}'"));
    let why = server.minictl("why shop/web").code(1);
    assert!(!why.stdout.contains("publishes no port"), "{why}");
    why.has("most of its requests fail");

    up(&server, "shop", "one", site).ok();
    server.until("curl -sfk 'https://shop.localhost/[1-10]'; ! minictl doctor | grep shop/web");
}

#[test]
fn stacks_share_an_ingress_with_wildcards_and_passwords() {
    let Some(server) = start() else { return };
    let wildcard = "x-https: {host: '*.a.localhost', port: 80}";
    up(&server, "a", "one", wildcard).refused(0, &["mini internal CA"]);
    up(&server, "b", "two", wildcard).refused(1, &["`a/web` has the same host"]);

    let guarded = "x-https: {host: b.localhost, port: 80, basic-auth: users}";
    server.host().write_file("users", "reader:plain");
    up(&server, "b", "two", guarded).refused(1, &["bcrypt"]);
    server.host().write_file(
        "users",
        "reader:$2b$05$abcdefghijklmnopqrstuuHNbAKRhpaujgo33bRWs.NLUTJO3lOy2",
    );
    up(&server, "b", "two", guarded).ok();

    server.script("minictl certificate root >root.pem").ok();
    let curl = |rest: &str| server.script(&format!("curl -sSfL --cacert root.pem {rest}"));
    curl("x.a.localhost").has("one ");
    curl("y.x.a.localhost").refused(22, &["404"]);
    curl("b.localhost").refused(22, &["401"]);
    curl("-u 'reader:correct horse' https://b.localhost").has("two ");

    // An idle connection gives up its buffers, and stays usable.
    curl("--http1.1 --rate 40/m -w %{num_connects} -o out#1 https://x.a.localhost/[1-3]")
        .prints("100");

    server.minictl("compose -p b down").ok();
    server.until("curl -s b.localhost -o out -w %{http_code} | grep 404");
    curl("x.a.localhost").ok();
}

#[test]
fn of_two_stacks_that_ask_for_a_name_at_once_one_is_refused() {
    let Some(server) = start() else { return };
    let file = site(BUSYBOX, "one", "x-https: {host: a.localhost, port: 80}");
    server.host().write_file("compose.yml", file);
    server.script("for name in a b; do minictl compose -p $name create >&2 & done; wait; minictl service ls -q | wc -l")
        .refused(0, &["has the same host"])
        .prints("1");
}

#[test]
fn a_site_gets_its_port_when_that_is_free_and_loses_no_request_while_it_is_frozen() {
    let Some(server) = start() else { return };
    let other = server.spawn_script(&format!(
        "exec {} serve 8080 abrupt other",
        tests::cluster::program("probe")
    ));
    server.until("curl localhost:8080");
    let port = "ports: [{published: 8080, target: 80, mode: http}]";
    up(&server, "a", "one", port).refused(1, &["port 8080/tcp is taken by process"]);
    drop(other);
    server.until("curl localhost:8080 | grep one");

    let address = ["127.0.0.1:8080".to_owned()];
    let flags = "-c 4 --pause 2 --timeout 60";
    let mut load = Load::start(&server.cluster, "node1", flags, &address);
    load.phase("frozen");
    server.script("task=$(minictl ps -q); minictl pause $task; sleep 2; minictl unpause $task; curl localhost:8080").ok().has("one ");
    load.none_failed();
}

#[test]
fn a_name_is_only_ordered_if_it_leads_here_and_is_renewed_by_itself() {
    let Some(server) = start() else { return };
    let binding = r#""externalAccountBindingRequired": true, "externalAccountMACKeys": {"me": "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"}, "certificateValidityPeriod": 40,"#;
    let acme = start_acme(&server, "pebble", &[binding]);
    server.script("echo 2001:db8::1 shop.test >>hosts").ok();
    up(&server, "a", "one", SHOP).refused(1, &["--eab-file"]);
    let shown = server.script("echo me:c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0 >eab; minictl certificate settings --eab-file eab").ok();
    assert!(!shown.stdout.contains("c2Vj"));
    for view in ["certificate ls", "doctor", "why a"] {
        server.until(&format!(
            "minictl {view} | grep 'shop.test has an AAAA record that no node answers'"
        ));
    }
    assert_eq!(acme.orders(), (0, 0));

    server.host().write_file("hosts", HOSTS);
    server.until("minictl certificate renew shop.test");
    let visit = format!(
        "{} -Lv shop.test 2>&1 | grep -e 'expire date' -e '^one '",
        acme.curl
    );
    let first = server.script(&visit).has("one ").text();
    eventually("it is renewed", || {
        (server.script(&visit).has("one ").text() != first).then_some(())
    });
    assert!(acme.count("renewalInfo") > 0 && acme.count("is a replacement") > 0);
}

#[test]
fn a_wildcard_is_proved_by_a_record_that_is_removed_afterwards() {
    let Some(server) = start() else { return };
    let knot = set_up("acme knot");
    let at = server.host().directory().display();
    server.host().write_file("test.zone", "@ SOA ns root 1 9 9 9 9\n@ NS ns\nns A 127.0.0.1\n_acme-challenge.wild CNAME proof\nproof TXT kept\n");
    let config = format!("server:\n listen: 127.0.0.1@53\n rundir: {at}\ndatabase:\n storage: {at}\nkey:\n - id: mini\n   algorithm: hmac-sha256\n   secret: c2VjcmV0
acl:\n - id: acme\n   key: mini\n   action: update\nzone:\n - domain: test\n   storage: {at}\n   acl: acme\n");
    server.host().write_file("knot.conf", config);
    let _knot = server.spawn_script(&format!("LD_LIBRARY_PATH=$(echo $(dirname {knot})/../lib/*-gnu) exec {knot} -c knot.conf >knot.log 2>&1"));
    server.until("grep 'server started' knot.log");
    let acme = start_acme(&server, "pebble", &["", "-dnsserver", "127.0.0.1:53"]);
    up(
        &server,
        "a",
        "one",
        "x-https: {host: '*.wild.test', port: 80}",
    )
    .refused(1, &["needs access to its DNS zone"]);
    let set = |flags: &str, status: &str| {
        server
            .script(&format!(
                "minictl certificate settings --dns-delay 0s {flags}"
            ))
            .ok();
        server.until(&format!("minictl certificate ls | grep '{status}'"));
    };

    // This hook sets nothing, so the authority refuses.
    server.script(r#"printf '#!/bin/sh\necho $1 $2 ${#3} >>$0.log' >hook; chmod +x hook; echo hmac-sha256:mini:d3Jvbmcx >wrong; echo hmac-sha256:mini:c2VjcmV0 >right"#).ok();
    set("--dns-hook $PWD/hook", "has refused");
    server
        .script("uniq hook.log")
        .prints("present _acme-challenge.wild.test. 43\ncleanup _acme-challenge.wild.test. 43");
    set(
        "--dns-hook '' --dns-server 127.0.0.1 --dns-key-file wrong",
        "check the key",
    );
    set("--dns-key-file right", " valid$");
    server
        .script(&format!("{} https://a.wild.test", acme.curl))
        .has("one ");
    server.until(
        "grep 'SOA.* 3 9' test.zone; test $(grep -c TXT test.zone) = 1; grep kept test.zone",
    );
    assert_eq!(acme.orders(), (2, 1));
}

#[test]
fn with_caddy_a_failed_challenge_is_reported_and_a_new_directory_gets_new_orders() {
    let Some(server) = start() else { return };
    let caddy = start_acme(&server, "caddy", &[]);
    server
        .script("minictl certificate settings --precheck false; echo 192.0.2.1 away.test >>hosts")
        .ok();
    up(
        &server,
        "a",
        "one",
        "x-https: {host: [shop.test, away.test, 127.0.0.1], tls: acme, port: 80}",
    )
    .refused(
        1,
        &["away.test has no certificate: the ACME server has refused"],
    );
    server
        .script(&format!(
            "{} https://shop.test https://127.0.0.1 --fail-early",
            caddy.curl
        ))
        .ok();
    server
        .script("minictl certificate renew shop.test; minictl certificate settings --profile short")
        .ok();
    server
        .minictl("certificate renew shop.test")
        .refused(1, &["no profile"]);
    drop(caddy);

    let profiles =
        r#""profiles": {"a": {"validityPeriod": 7776000}, "short": {"validityPeriod": 86400}},"#;
    let pebble = start_acme(&server, "pebble-next", &[profiles]);
    server.until(&format!("{} https://shop.test", pebble.curl));
    server
        .script("minictl certificate settings --profile short; minictl certificate renew shop.test")
        .ok();
    server.script("openssl s_client -servername shop.test shop.test:443 </dev/null | openssl x509 -noout -checkend 90000")
        .code(1)
        .has("will expire");
}

#[test]
fn with_a_browser_and_scanners_the_site_is_served_soundly() {
    let Some(server) = start() else { return };
    set_up("packages scanners chromium nghttp2-client testssl.sh");
    let _acme = start_acme(
        &server,
        "pebble",
        &[r#""certificateValidityPeriod": 7776000,"#],
    );
    let keys = "x-https: {host: shop.test, port: 80, redirect-from: www.shop.test, hsts: 365d, headers: {X-Frame-Options: DENY}}";
    up(&server, "a", "one", keys).ok();
    let key = "openssl s_client -servername shop.test shop.test:443 </dev/null | openssl x509 -noout -pubkey | openssl pkey -pubin -outform der | openssl dgst -sha256 -binary | base64";
    let browser = format!(
        "HOME=$PWD chromium --headless --no-sandbox --user-data-dir=browser --ignore-certificate-errors-spki-list=$({key}) --dump-dom http://www.shop.test/echo"
    );
    server
        .script(&browser)
        .has("X-Forwarded-Proto: https")
        .has("X-Forwarded-Host: shop.test");
    server
        .script("h2load -n 2000 -c 4 -m 10 https://shop.test")
        .has("h2\n")
        .has("2000 succeeded");
    // These options leave out the certificate, whose contents are up to the authority.
    let scan = "testssl --ip 127.0.0.1 --nodns none -p -s -f -P -h -U --csvfile found shop.test >&2 || true; cat found";
    let found = server
        .spawn_script(scan)
        .wait_for(tests::wait::timeout() * 5)
        .has("TLS1_3")
        .lines();
    let serious = found.iter().filter(|line| {
        ["MEDIUM", "HIGH", "CRITICAL", "FATAL"]
            .iter()
            .any(|level| line.contains(&format!(",\"{level}\",")))
    });
    assert_eq!(serious.collect::<Vec<_>>(), Vec::<&String>::new());
}

#[test]
fn the_ingress_gets_half_of_a_small_server() {
    let Some(server) = start() else { return };
    server.script("sed 's/^MemTotal:.*/MemTotal: 1048576 kB/' /proc/meminfo >meminfo; mount --bind meminfo /proc/meminfo").ok();
    let started = up(
        &server,
        "shop",
        "one",
        "x-https: {host: shop.localhost, port: 80}",
    );
    server.script("umount -l /proc/meminfo").ok();
    started.ok();

    let limit =
        server.script("awk '/^Max data size/ {print $4}' /proc/$(pgrep -x mini-ingress)/limits");
    let bytes: u64 = limit.ok().text().parse().expect("a limit");
    assert!((500..=512).contains(&(bytes >> 20)), "{bytes}");
}

#[test]
fn paths_can_be_left_out_of_the_request_log() {
    let Some(server) = start() else { return };
    up(
        &server,
        "shop",
        "one",
        "x-https: {host: shop.localhost, port: 80, log-paths: false}",
    )
    .ok();
    server.script("curl -sk --noproxy '*' https://shop.localhost/reset/hunter2 http://shop.localhost/reset/hunter2 http://127.0.0.1/reset/hunter2").ok();

    server.until("test $(minictl requests --format '{{.Path}}' | grep -cx -e -) -ge 3");
    server
        .script("cat $(find . -name ingress.log) >all.log; test -s all.log; ! grep hunter2 all.log")
        .ok();
}
