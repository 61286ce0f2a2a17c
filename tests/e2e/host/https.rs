//! Sites of `minictl up`, and certificates from real ACME servers. Tests whose names begin with
//! `with_` need programs that CI doesn't download.

use tests::acme::{AcmeServer, site};
use tests::cluster_with_client::Phase;
use tests::databases::set_up;
use tests::{Host, Output, eventually};

const HOSTS: &str = "127.0.0.1 localhost acme.test shop.test www.shop.test a.wild.test\n";
const SHOP: &str = "x-https: {host: shop.test, port: 80}";

struct Sites {
    host: Host,
    image: String,
}

impl Sites {
    fn start() -> Option<Sites> {
        let mut host = Host::start()?;
        host.write_file("hosts", HOSTS);
        host.script("mount --bind hosts /etc/hosts").ok();
        Some(Sites {
            image: host.busybox(),
            host,
        })
    }

    fn acme(&self, kind: &str, more: &[&str]) -> AcmeServer {
        let server = AcmeServer::start(
            |program| self.host.command(program),
            self.host.path(kind),
            kind,
            more,
        );
        self.host.minictl(&*server.settings).ok();
        server
    }

    fn up(&self, project: &str, who: &str, keys: &str) -> Output {
        self.host.write_file(
            "compose.yml",
            site(&self.image, who, keys) + "secrets: {users: {file: users}}",
        );
        self.host
            .script(&format!("minictl compose -p {project} up -d"))
    }

    fn until(&self, script: &str) {
        eventually(script, || {
            (self.host.script(script).code == 0).then_some(())
        });
    }
}

impl Drop for Sites {
    fn drop(&mut self) {
        self.host.script("umount /etc/hosts; for it in $(minictl compose ls -aq); do minictl compose -p $it down -v; done");
    }
}

#[test]
fn a_site_whose_answers_the_ingress_cannot_read_is_a_problem() {
    let Some(sites) = Sites::start() else { return };
    let host = &sites.host;
    let site = "x-https: {host: shop.localhost, port: 80}";
    // This server doesn't speak HTTP, so the ingress answers every request with 502.
    let server = "init: true, command: [nc, -ll, -p, '80', -e, sh, -c, 'read line; echo nonsense']";
    let file = format!(
        "services: {{web: {{image: '{}', {server}, {site}}}}}",
        sites.image
    );
    host.write_file("compose.yml", file);
    host.script("minictl compose -p shop up -d").ok();
    // Half of the answers are redirects to HTTPS.
    host.script("curl -sSkL -o out -w '%{http_code} ' 'shop.localhost/[1-10]' >codes; grep -c '502 .*502' codes").ok();
    let words = "shop/web: most of its requests fail";
    sites.until(&format!("minictl doctor | grep 'service {words}'"));
    host.minictl("ui").ok().has(words);
    let why = host.minictl("why web").code(1);
    assert!(!why.stdout.contains("publishes no port"), "{why}");
    why.has(words);

    sites.up("shop", "one", site).ok();
    sites.until("minictl doctor");
}

#[test]
fn projects_share_an_ingress_that_returns_after_kills_and_reboots() {
    let Some(sites) = Sites::start() else { return };
    let host = &sites.host;
    sites
        .up(
            "a",
            "one",
            "restart: always, x-https: {host: '*.a.localhost', port: 80}",
        )
        .refused(0, &["mini internal CA"]);
    sites
        .up("b", "two", "x-https: {host: '*.a.localhost', port: 80}")
        .refused(1, &["`a/web` has the same host"]);
    let guarded = "x-https: {host: b.localhost, port: 80, basic-auth: users}";
    host.write_file("users", "reader:plain");
    sites.up("b", "two", guarded).refused(1, &["bcrypt"]);
    host.write_file(
        "users",
        "reader:$2b$05$abcdefghijklmnopqrstuuHNbAKRhpaujgo33bRWs.NLUTJO3lOy2",
    );
    sites.up("b", "two", guarded).ok();
    host.script("minictl certificate root >root.pem").ok();
    let curl = |rest: &str| format!("curl -sSfL --cacert root.pem {rest}");
    host.script(&curl("x.a.localhost")).has("one ");
    host.script(&curl("y.x.a.localhost")).refused(22, &["404"]);
    host.script(&curl("b.localhost")).refused(22, &["401"]);
    host.script(&curl("-u 'reader:correct horse' https://b.localhost"))
        .has("two ");

    // An idle connection gives up its buffers, and stays usable.
    host.script(&curl(
        "--http1.1 --rate 40/m -w %{num_connects} -o out#1 https://x.a.localhost/[1-3]",
    ))
    .prints("100");

    let kill = |socket: &str| {
        host.script(&format!(
            r"kill -9 $(ss -Hxlp | sed -n '/{socket}.sock/s/.*pid=\([0-9]*\).*/\1/p')"
        ))
        .ok()
    };
    kill("ingress");
    sites.until(&curl("x.a.localhost"));
    kill("control");
    host.script(&curl("x.a.localhost")).ok();
    kill("ingress");
    sites.until(&format!("minictl ps; {}", curl("x.a.localhost")));
    host.reboot();
    host.minictl("system start-containers").ok();
    host.script(&curl("x.a.localhost")).has("one ");

    host.script(
        "cp data/sites/certificates .; : >data/sites/certificates; minictl compose -p b down",
    )
    .ok();
    host.minictl("certificate ls").refused(1, &["is damaged"]);
    host.script(&curl("b.localhost")).refused(22, &["404"]);
    host.script(&curl("x.a.localhost")).ok();
    host.script("mkdir full; mount -t tmpfs -o size=4k full full; cp certificates full; mount --bind full data/sites; umount full").ok();
    sites
        .up("c", "three", "x-https: {host: c.localhost, port: 80}")
        .refused(1, &["no certificate can be stored"]);
    host.script("umount -l data/sites").ok();
}

#[test]
fn of_two_projects_that_ask_for_a_name_at_once_one_is_refused() {
    let Some(sites) = Sites::start() else { return };
    let file = site(
        &sites.image,
        "one",
        "x-https: {host: a.localhost, port: 80}",
    );
    sites.host.write_file("compose.yml", file);
    sites.host.script("minictl compose -p a create & minictl compose -p b create & wait; minictl ps -aq | wc -l").refused(0, &["has the same host"]).prints("1");
}

#[test]
fn no_request_fails_while_the_only_container_is_replaced_restarted_or_frozen() {
    let Some(sites) = Sites::start() else { return };
    let keys = |order| {
        format!(
            "ports: [{{published: 8080, target: 80, mode: http}}], deploy: {{update_config: {{order: {order}}}}}"
        )
    };
    let other = sites
        .host
        .spawn_script("exec probe serve 8080 abrupt other");
    sites.until("curl localhost:8080");
    sites
        .up("a", "one", &keys("start-first"))
        .refused(1, &["port 8080 is already in use"]);
    drop(other);
    sites.until("curl localhost:8080 | grep one");
    let mut load = sites
        .host
        .spawn_script("exec load --json -c 4 --pause 2 --timeout 60 http://127.0.0.1:8080/");
    load.write("all\n");
    eventually("it runs", || {
        load.stderr().contains("started").then_some(())
    });
    sites.up("a", "two", &keys("start-first")).ok();
    sites.up("a", "three", &keys("stop-first")).ok();
    sites.host.script("minictl restart a-web-1; minictl pause a-web-1; sleep 2; minictl unpause a-web-1; curl localhost:8080").ok().has("three ");
    load.close_stdin();
    assert!(
        Phase::read(&load.wait().ok())
            .iter()
            .any(|phase| phase.requests > 0)
    );
}

#[test]
fn a_version_whose_requests_fail_replaces_nothing() {
    let Some(sites) = Sites::start() else { return };
    let keys = |config: &str| {
        format!(
            "ports: [{{published: 8080, target: 80, mode: http}}], deploy: {{update_config: {{{config}}}}}"
        )
    };
    sites.up("a", "one", &keys("")).ok();
    sites.until("curl -f localhost:8080/[1-30]");
    let visitor = sites
        .host
        .spawn_script("exec curl -s --rate 50/s localhost:8080/[1-100000] >/dev/null");
    for config in ["monitor: 1h", "monitor: 1h, order: stop-first"] {
        let words = ["the front page of a/web answers with errors"];
        sites.up("a", "broken", &keys(config)).refused(1, &words);
        sites.host.script("curl -f localhost:8080").ok().has("one ");
        sites.host.script("minictl ps -aq | wc -l").prints("1");
    }

    // An `up` that is killed before it has seen them fail is undone.
    let stop_first = keys("monitor: 1h, order: stop-first");
    let file = site(&sites.image, "broken", &stop_first);
    sites.host.write_file("compose.yml", file);
    sites.until("curl -f localhost:8080/[1-30]");
    visitor.signal(libc::SIGSTOP);
    let killed = sites.host.spawn_script("exec minictl compose -p a up -d");
    sites.until("minictl ps --format '{{.Names}}' | grep _a-");
    killed.kill9();
    visitor.signal(libc::SIGCONT);
    sites.until("curl -f localhost:8080 | grep one");

    // An `up` that is killed during the comparison leaves the requests to the old container.
    let file = site(&sites.image, "two", &keys("monitor: 1h"));
    sites.host.write_file("compose.yml", file);
    let killed = sites.host.spawn_script("exec minictl compose -p a up -d");
    sites.until("curl localhost:8080 | grep two");
    killed.kill9();
    sites.until("! curl localhost:8080/[1-9] | grep two");

    sites.up("a", "two", &keys("monitor: 100ms")).ok();
    sites.host.script("curl -f localhost:8080").ok().has("two ");
    let unchecked = keys("failure_action: continue");
    sites.up("a", "broken", &unchecked).ok();
}

#[test]
fn a_container_gets_requests_even_if_its_start_was_killed_before_it_told_the_ingress() {
    let Some(sites) = Sites::start() else { return };
    let host = &sites.host;
    let port = "ports: [{published: 8080, target: 80, mode: http}]";
    sites.up("a", "one", port).ok();
    host.minictl("stop a-web-1").ok();

    // Without the controller's socket, `start` waits at its last step.
    host.script("mv run/sites/control.sock hidden.sock").ok();
    let start = host.spawn("start a-web-1");
    host.wait_for_status("a-web-1", "running");
    start.kill9();
    host.script("mv hidden.sock run/sites/control.sock").ok();

    sites.until("curl -f -m 1 localhost:8080 | grep one");
}

#[test]
fn a_name_is_only_ordered_if_it_leads_here_and_is_renewed_by_itself() {
    let Some(sites) = Sites::start() else { return };
    let binding = r#""externalAccountBindingRequired": true, "externalAccountMACKeys": {"me": "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"}, "certificateValidityPeriod": 40,"#;
    let host = &sites.host;
    let acme = sites.acme("pebble", &[binding]);
    host.script("echo 2001:db8::1 shop.test >>hosts").ok();
    sites.up("a", "one", SHOP).refused(1, &["--eab-file"]);
    let shown = host.script("echo me:c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0 >eab; minictl certificate settings --eab-file eab").ok();
    assert!(!shown.stdout.contains("c2Vj"));
    for view in ["certificate ls", "doctor", "why a"] {
        sites.until(&format!(
            "minictl {view} | grep 'shop.test has an AAAA record that no node answers'"
        ));
    }
    assert_eq!(acme.orders(), (0, 0));

    host.write_file("hosts", HOSTS);
    sites.until("minictl certificate renew shop.test");
    let visit = format!(
        "{} -Lv shop.test 2>&1 | grep -e 'expire date' -e '^one '",
        acme.curl
    );
    let first = host.script(&visit).has("one ").text();
    eventually("it is renewed", || {
        (host.script(&visit).has("one ").text() != first).then_some(())
    });
    assert!(acme.count("renewalInfo") > 0 && acme.count("is a replacement") > 0);
}

#[test]
fn a_wildcard_is_proved_by_a_record_that_is_removed_afterwards() {
    let Some(sites) = Sites::start() else { return };
    let host = &sites.host;
    let knot = set_up("acme knot");
    let at = host.directory().display();
    host.write_file("test.zone", "@ SOA ns root 1 9 9 9 9\n@ NS ns\nns A 127.0.0.1\n_acme-challenge.wild CNAME proof\nproof TXT kept\n");
    let config = format!("server:\n listen: 127.0.0.1@53\n rundir: {at}\ndatabase:\n storage: {at}\nkey:\n - id: mini\n   algorithm: hmac-sha256\n   secret: c2VjcmV0
acl:\n - id: acme\n   key: mini\n   action: update\nzone:\n - domain: test\n   storage: {at}\n   acl: acme\n");
    host.write_file("knot.conf", config);
    let _knot = host.spawn_script(&format!("LD_LIBRARY_PATH=$(echo $(dirname {knot})/../lib/*-gnu) exec {knot} -c knot.conf >knot.log 2>&1"));
    sites.until("grep 'server started' knot.log");
    let acme = sites.acme("pebble", &["", "-dnsserver", "127.0.0.1:53"]);
    sites
        .up("a", "one", "x-https: {host: '*.wild.test', port: 80}")
        .refused(1, &["needs access to its DNS zone"]);
    let set = |flags: &str, status: &str| {
        host.script(&format!(
            "minictl certificate settings --dns-delay 0s {flags}"
        ))
        .ok();
        sites.until(&format!("minictl certificate ls | grep '{status}'"));
    };

    // This hook sets nothing, so the authority refuses.
    host.script(r#"printf '#!/bin/sh\necho $1 $2 ${#3} >>$0.log' >hook; chmod +x hook; echo hmac-sha256:mini:d3Jvbmcx >wrong; echo hmac-sha256:mini:c2VjcmV0 >right"#).ok();
    set("--dns-hook $PWD/hook", "has refused");
    host.script("uniq hook.log")
        .prints("present _acme-challenge.wild.test. 43\ncleanup _acme-challenge.wild.test. 43");
    set(
        "--dns-hook '' --dns-server 127.0.0.1 --dns-key-file wrong",
        "check the key",
    );
    set("--dns-key-file right", " valid$");
    host.script(&format!("{} https://a.wild.test", acme.curl))
        .has("one ");
    sites.until(
        "grep 'SOA.* 3 9' test.zone; test $(grep -c TXT test.zone) = 1; grep kept test.zone",
    );
    assert_eq!(acme.orders(), (2, 1));
}

#[testkit::settings(tier = release)]
#[test]
fn with_caddy_a_failed_challenge_is_reported_and_a_new_directory_gets_new_orders() {
    let Some(sites) = Sites::start() else { return };
    let host = &sites.host;
    let caddy = sites.acme("caddy", &[]);
    host.script("minictl certificate settings --precheck false; echo 192.0.2.1 away.test >>hosts")
        .ok();
    sites
        .up(
            "a",
            "one",
            "x-https: {host: [shop.test, away.test, 127.0.0.1], tls: acme, port: 80}",
        )
        .refused(
            1,
            &["away.test has no certificate: the ACME server has refused"],
        );
    host.script(&format!(
        "{} https://shop.test https://127.0.0.1 --fail-early",
        caddy.curl
    ))
    .ok();
    host.script(
        "minictl certificate renew shop.test; minictl certificate settings --profile short",
    )
    .ok();
    host.minictl("certificate renew shop.test")
        .refused(1, &["no profile"]);
    drop(caddy);

    let profiles =
        r#""profiles": {"a": {"validityPeriod": 7776000}, "short": {"validityPeriod": 86400}},"#;
    let pebble = sites.acme("pebble-next", &[profiles]);
    sites.until(&format!("{} https://shop.test", pebble.curl));
    host.script(
        "minictl certificate settings --profile short; minictl certificate renew shop.test",
    )
    .ok();
    host.script("openssl s_client -servername shop.test shop.test:443 </dev/null | openssl x509 -noout -checkend 90000")
        .code(1)
        .has("will expire");
}

#[testkit::settings(tier = release)]
#[test]
fn with_a_browser_and_scanners_the_site_is_served_soundly() {
    let Some(sites) = Sites::start() else { return };
    set_up("packages scanners chromium nghttp2-client testssl.sh");
    let _acme = sites.acme("pebble", &[r#""certificateValidityPeriod": 7776000,"#]);
    sites
        .up(
            "a",
            "one",
            "x-https: {host: shop.test, port: 80, redirect-from: www.shop.test, hsts: 365d, headers: {X-Frame-Options: DENY}}",
        )
        .ok();
    let key = "openssl s_client -servername shop.test shop.test:443 </dev/null | openssl x509 -noout -pubkey | openssl pkey -pubin -outform der | openssl dgst -sha256 -binary | base64";
    let browser = format!(
        "HOME=$PWD chromium --headless --no-sandbox --user-data-dir=browser --ignore-certificate-errors-spki-list=$({key}) --dump-dom http://www.shop.test/echo"
    );
    sites
        .host
        .script(&browser)
        .has("X-Forwarded-Proto: https")
        .has("X-Forwarded-Host: shop.test");
    sites
        .host
        .script("h2load -n 2000 -c 4 -m 10 https://shop.test")
        .has("h2\n")
        .has("2000 succeeded");
    // These options leave out the certificate, whose contents are up to the authority.
    let scan = "testssl --ip 127.0.0.1 --nodns none -p -s -f -P -h -U --csvfile found shop.test >&2 || true; cat found";
    let found = sites
        .host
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
    let Some(sites) = Sites::start() else { return };
    let host = &sites.host;
    host.script("sed 's/^MemTotal:.*/MemTotal: 1048576 kB/' /proc/meminfo >meminfo; mount --bind meminfo /proc/meminfo").ok();
    let started = sites.up("shop", "one", "x-https: {host: shop.localhost, port: 80}");
    host.script("umount -l /proc/meminfo").ok();
    started.ok();

    let limit =
        host.script("awk '/^Max data size/ {print $4}' /proc/$(pgrep -x mini-ingress)/limits");
    let bytes: u64 = limit.ok().text().parse().expect("a limit");
    assert!((500..=512).contains(&(bytes >> 20)), "{bytes}");
}

#[test]
fn paths_can_be_left_out_of_the_request_log() {
    let Some(sites) = Sites::start() else { return };
    let host = &sites.host;
    sites
        .up(
            "shop",
            "one",
            "x-https: {host: shop.localhost, port: 80, log-paths: false}",
        )
        .ok();
    host.script("curl -sk --noproxy '*' https://shop.localhost/reset/hunter2 http://shop.localhost/reset/hunter2 http://127.0.0.1/reset/hunter2").ok();

    sites.until("test $(minictl requests --format '{{.Path}}' | grep -cx -e -) -ge 3");
    host.script(
        "cat $(find . -name ingress.log) >all.log; test -s all.log; ! grep hunter2 all.log",
    )
    .ok();
}
