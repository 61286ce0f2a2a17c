//! Registries that require a login, and registries that fail.

use std::time::Duration;

use tests::fake_registry::{FakeRegistry, Fault};
use tests::image::{Compression, Image, Layer, busybox_layer};
use tests::registry::{PASSWORD, Registry, USER};

/// The content of a Docker config file with credentials for `registry`.
fn config(registry: &str, user: &str, password: &str) -> String {
    format!(
        "{{\"auths\":{{\"{registry}\":{{\"auth\":\"{}\"}}}}}}",
        base64(&format!("{user}:{password}"))
    )
}

fn base64(text: &str) -> String {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut encoded = String::new();
    for chunk in text.as_bytes().chunks(3) {
        let bits = chunk
            .iter()
            .fold(0_u32, |bits, byte| bits << 8 | u32::from(*byte))
            << (8 * (3 - chunk.len()));
        for index in 0..4 {
            let digit = ALPHABET[(bits >> (18 - 6 * index)) as usize & 63];
            encoded.push(if index <= chunk.len() {
                digit.into()
            } else {
                '='
            });
        }
    }
    encoded
}

#[test]
fn a_registry_can_require_a_password() {
    let host = tests::host!();
    let registry = Registry::start(host.namespaces(), &host.path("private"), 5001, Some(()));
    let image = registry.push("busybox", "latest", &Image::busybox());
    host.minictl(format!("pull -q {image}"))
        .refused(1, &["127.0.0.1:5001"]);
    host.write_file(
        "home/.docker/config.json",
        config("127.0.0.1:5001", USER, "wrong"),
    );
    host.minictl(format!("pull -q {image}"))
        .refused(1, &["127.0.0.1:5001"]);
    host.minictl("images -q").ok().prints("");
    host.write_file(
        "home/.docker/config.json",
        config("127.0.0.1:5001", USER, PASSWORD),
    );
    host.minictl(format!("pull -q {image}")).ok();
    drop(registry);
}

#[test]
fn a_login_is_checked_and_used_until_logout() {
    let host = tests::host!();
    let registry = Registry::start(host.namespaces(), &host.path("private"), 5001, Some(()));
    let image = registry.push("busybox", "latest", &Image::busybox());
    let server = "127.0.0.1:5001";
    let pull = format!("pull -q {image}");
    host.minictl(pull.as_str())
        .refused(1, &["minictl login 127.0.0.1:5001"]);
    let minictl = tests::host::binary("minictl").display().to_string();
    let login = |password: &str| {
        host.sh(&format!(
            "echo '{password}' | {minictl} login -u {USER} --password-stdin {server}"
        ))
    };
    login("wrong").refused(1, &[server, "wrong user name or password"]);
    assert!(!host.path("home/.docker/config.json").exists());
    login(PASSWORD).ok().prints("Login Succeeded");
    host.sh("stat -c %a ~/.docker/config.json")
        .ok()
        .prints("600");
    host.minictl(pull.as_str()).ok();
    host.minictl(format!("logout {server}")).ok();
    host.minictl(format!("rmi {image}")).ok();
    host.minictl(pull.as_str()).refused(1, &[server]);
    // On a terminal, it asks for both and does not show the password.
    let user = format!("{USER}\n");
    let password = format!("{PASSWORD}\n");
    let talk = [("Username:", user.as_str()), ("Password:", &password)];
    let done = host.terminal(&["login", server], &talk);
    assert!(done.stdout.contains("Login Succeeded"), "{done}");
    assert!(!done.stdout.contains(PASSWORD), "{done}");
    host.minictl(pull.as_str()).ok();

    // A credential helper keeps the password out of the file. If it fails, so does the command.
    host.write_file("home/.docker/config.json", r#"{"credsStore": "own"}"#);
    let helper = "#!/bin/sh
        case $1 in
        store) cat > kept ;;
        erase) rm kept ;;
        get) cat kept || { echo credentials not found in native keychain; exit 1; } ;;
        esac";
    host.write_file("home/docker-credential-own", helper);
    let with_helper = |script: &str| {
        host.sh(&format!(
            "cd; chmod +x docker-credential-own; PATH=$PATH:$HOME; {script}"
        ))
    };
    with_helper(&format!(
        "{minictl} login -u {USER} -p '{PASSWORD}' {server}; test -z \"$(grep -w auth .docker/config.json)\"
        {minictl} {pull}; {minictl} logout {server}; test ! -e kept"
    ))
    .ok();
    with_helper(&format!("{minictl} {pull}")).refused(1, &["minictl login"]);
    host.write_file(
        "home/docker-credential-own",
        "#!/bin/sh\necho locked; exit 1",
    );
    with_helper(&format!("{minictl} {pull}")).refused(1, &["docker-credential-own", "locked"]);
    drop(registry);
}

#[test]
fn registry_tokens_are_requested_and_renewed() {
    let host = tests::host!();
    let fake = FakeRegistry::start(&host);
    let image = Image::new()
        .layer(busybox_layer(), Compression::Gzip)
        .layer(Layer::new().file("x", 0o644, "x"), Compression::Gzip);
    let reference = fake.push("app", "1", &image);
    fake.require_token(None, None);
    host.minictl(format!("pull -q {reference}")).ok();
    assert_eq!(fake.get_count("/token"), 1, "one token for one pull");
    host.minictl(format!("rmi {reference}")).ok();
    // A token that expires during a pull.
    fake.require_token(None, Some(2));
    host.minictl(format!("pull -q {reference}")).ok();
    host.minictl(format!("rmi {reference}")).ok();
    fake.require_token(Some(&base64("reader:secret")), None);
    host.minictl(format!("pull -q {reference}"))
        .refused(1, &[fake.address()]);
    host.write_file(
        "home/.docker/config.json",
        config(fake.address(), "reader", "secret"),
    );
    host.minictl(format!("pull -q {reference}")).ok();
    let leaked = fake.requests().into_iter().find(|request| {
        request.path.starts_with("/v2/")
            && request
                .headers
                .get("authorization")
                .is_some_and(|value| value.starts_with("Basic"))
    });
    assert!(
        leaked.is_none(),
        "the password goes to the token server alone: {leaked:?}"
    );
}

#[test]
fn missing_images_are_reported_by_name() {
    let mut host = tests::host!();
    host.registry().push("busybox", "latest", &Image::busybox());
    host.minictl("run --rm 127.0.0.1:5000/nosuch true")
        .refused(125, &["127.0.0.1:5000/nosuch"]);
    host.minictl("run --rm 127.0.0.1:5000/busybox:nosuch true")
        .refused(125, &["busybox:nosuch"]);
    host.minictl("pull 127.0.0.1:5000/busybox:nosuch")
        .refused(1, &["busybox:nosuch"]);
    let digest = format!("sha256:{}", "0".repeat(64));
    host.minictl(["pull", &format!("127.0.0.1:5000/busybox@{digest}")])
        .refused(1, &[&digest]);
    assert!(host.containers().is_empty());
}

#[test]
fn an_unreachable_registry_is_reported_by_name() {
    let host = tests::host!();
    host.minictl("run --rm 127.0.0.1:5999/busybox true")
        .refused(125, &["127.0.0.1:5999", "refused"]);
}

#[test]
fn invalid_responses_of_a_registry_are_reported() {
    let host = tests::host!();
    let fake = FakeRegistry::start(&host);
    let reference = fake.push("app", "1", &Image::busybox());
    for (fault, name) in [
        (Fault::Garbage, "garbage"),
        (
            Fault::Status(200, "", "<html>a captive portal</html>"),
            "html",
        ),
        (
            Fault::Status(200, "", "{\"schemaVersion\": 1, \"name\": \"app\"}"),
            "schema 1",
        ),
        (Fault::Status(403, "", "{}"), "forbidden"),
    ] {
        fake.fault("/manifests/", fault, 50);
        let done = host.minictl(format!("pull -q {reference}"));
        assert!(
            done.code == 1
                && done.stderr.contains(fake.address())
                && !done.stderr.contains("panicked"),
            "{name}: {done}"
        );
        fake.clear_faults();
    }
    host.minictl(format!("pull -q {reference}")).ok();
}

#[test]
fn a_corrupted_download_is_refused() {
    let host = tests::host!();
    let fake = FakeRegistry::start(&host);
    let image = Image::new().layer(busybox_layer(), Compression::Gzip);
    let layer = image.layer_digests()[0].clone();
    let reference = fake.push("app", "1", &image);
    fake.fault(&layer, Fault::Corrupt, 50);
    host.minictl(format!("pull -q {reference}"))
        .refused(1, &[&layer[..19]]);
    host.minictl("images -q").ok().prints("");
    fake.clear_faults();
    host.minictl(format!("pull -q {reference}")).ok();
    host.minictl(format!(
        "run --rm --network none {reference} cat /srv/data/seed"
    ))
    .ok()
    .prints("from the image");
}

#[test]
fn an_interrupted_download_is_resumed() {
    let host = tests::host!();
    let fake = FakeRegistry::start(&host);
    let image = Image::new().layer(busybox_layer(), Compression::Plain);
    let layer = image.layer_digests()[0].clone();
    let reference = fake.push("app", "1", &image);
    fake.fault(&layer, Fault::Truncated(300_000), 2);
    host.minictl(format!("pull -q {reference}")).ok();
    let ranges: Vec<String> = fake
        .requests()
        .iter()
        .filter(|request| request.path.contains(&layer))
        .filter_map(|request| request.headers.get("range").cloned())
        .collect();
    assert!(ranges.contains(&"bytes=300000-".to_owned()), "{ranges:?}");
    host.minictl(format!("rmi {reference}")).ok();
    // A server that ignores range requests.
    fake.fault(&layer, Fault::Truncated(300_000), 1);
    fake.fault(&layer, Fault::IgnoresRange, 1);
    host.minictl(format!("pull -q {reference}")).ok();
    host.minictl(format!(
        "run --rm --network none {reference} cat /srv/data/seed"
    ))
    .ok()
    .prints("from the image");
}

#[test]
fn failed_requests_to_a_registry_are_retried() {
    let host = tests::host!();
    let fake = FakeRegistry::start(&host);
    let image = Image::busybox();
    let reference = fake.push("app", "1", &image);
    fake.fault("/manifests/", Fault::Status(503, "", "busy"), 1);
    fake.fault("/blobs/", Fault::Status(500, "", "oops"), 1);
    fake.fault(
        &image.layer_digests()[0],
        Fault::Status(429, "Retry-After: 1\r\n", "slow down"),
        1,
    );
    let done = host.minictl(format!("pull -q {reference}")).ok();
    assert!(
        done.took >= Duration::from_secs(1),
        "a Retry-After is honoured: {done}"
    );
    host.minictl(format!("rmi {reference}")).ok();
    fake.fault("/blobs/", Fault::Status(500, "", "oops"), 1000);
    host.minictl(format!("pull -q {reference}"))
        .refused(1, &["500"]);
}

#[test]
fn plain_http_is_for_loopback_or_when_allowed() {
    let host = tests::host!();
    let peer = tests::peer::Peer::join(&host);
    let registry = Registry::start(peer.namespaces(), &host.path("far"), 5000, None);
    let image = registry.push("busybox", "latest", &Image::busybox());
    let listener = peer
        .namespaces()
        .enter(|| std::net::TcpListener::bind("192.0.2.2:5002").expect("a port of the peer"));
    peer.namespaces().spawn(move || {
        for inbound in listener.incoming().flatten() {
            let outbound = std::net::TcpStream::connect("127.0.0.1:5000").expect("the registry");
            let (mut a, mut b) = (
                inbound.try_clone().expect("a copy"),
                outbound.try_clone().expect("a copy"),
            );
            let mut c = inbound;
            let mut d = outbound;
            std::thread::spawn(move || {
                std::io::copy(&mut a, &mut b).and_then(|_| b.shutdown(std::net::Shutdown::Write))
            });
            std::thread::spawn(move || {
                std::io::copy(&mut d, &mut c).and_then(|_| c.shutdown(std::net::Shutdown::Write))
            });
        }
    });
    let far = image.replace("127.0.0.1:5000", "192.0.2.2:5002");
    host.minictl(format!("pull -q {far}"))
        .refused(1, &["192.0.2.2:5002"]);
    host.minictl(format!("--insecure-registry 192.0.2.2:5002 pull -q {far}"))
        .ok();
}

#[test]
fn a_host_has_mirrors_and_certificates_for_its_registries() {
    let mut host = tests::host!();
    let image = host.busybox();
    let (mirror, name) = image.split_once('/').expect("a registry");
    host.script("ip address add 192.0.2.9/32 dev lo; mkdir -p settings/certs.d/192.0.2.9:5443
        new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
        $new -subj /CN=ca -out ca.crt -keyout ca.key
        $new -subj /CN=own -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:false -addext subjectAltName=IP:192.0.2.9 -out own.cert -keyout own.key").ok();
    let _registry = host.spawn_script(&format!("export REGISTRY_HTTP_ADDR=:5443 REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY=$PWD/secure
        export REGISTRY_HTTP_TLS_CERTIFICATE=own.cert REGISTRY_HTTP_TLS_KEY=own.key REGISTRY_HTTP_TLS_CLIENTCAS=[ca.crt]
        exec docker-registry serve {}/tests/images/registry.yml", tests::images::repository().display()));
    tests::eventually("it listens", || {
        (host.script("ss -tln | grep :5443").code == 0).then_some(())
    });
    let minictl = |rest: &str| host.script(&format!("MINI_CONFIG_DIR=settings minictl {rest}"));

    host.write_file("settings/registries.toml", "mirror = []");
    minictl(&format!("pull {name}")).refused(1, &["registries.toml", "`mirrors`"]);
    host.write_file(
        "settings/registries.toml",
        format!("mirrors.'docker.io' = ['{mirror}']"),
    );
    host.script(&format!(
        "minictl tag {image} {mirror}/library/mirrored; minictl push {mirror}/library/mirrored"
    ))
    .ok();
    minictl("pull mirrored").ok();

    minictl("tag mirrored 192.0.2.9:5443/app").ok();
    minictl("push 192.0.2.9:5443/app").refused(1, &["certs.d/192.0.2.9:5443/ca.crt"]);
    host.script("cp ca.crt own.* settings/certs.d/192.0.2.9:5443")
        .ok();
    minictl("push 192.0.2.9:5443/app").ok();

    // Without options, openssl makes a certificate that says that it is an authority.
    host.script("mkdir settings/certs.d/192.0.2.9:5444; cd settings/certs.d/192.0.2.9:5444
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=self -addext subjectAltName=IP:192.0.2.9 -out ca.crt -keyout ../../../self.key").ok();
    let _self_signed = host.spawn_script(&format!("export REGISTRY_HTTP_ADDR=:5444 REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY=$PWD/secure
        export REGISTRY_HTTP_TLS_CERTIFICATE=settings/certs.d/192.0.2.9:5444/ca.crt REGISTRY_HTTP_TLS_KEY=self.key
        exec docker-registry serve {}/tests/images/registry.yml", tests::images::repository().display()));
    tests::eventually("it listens", || {
        (host.script("ss -tln | grep :5444").code == 0).then_some(())
    });
    minictl("pull 192.0.2.9:5444/app").ok();
    host.script("ip address del 192.0.2.9/32 dev lo").ok();
}

#[test]
fn a_mirror_that_is_skipped_is_named() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.write_file(
        "registries.toml",
        "mirrors.'127.0.0.1:5000' = ['http://127.0.0.1:1']",
    );
    host.script(&format!("MINI_CONFIG_DIR=$PWD minictl pull {image} 2>&1"))
        .ok()
        .has("a mirror is skipped")
        .has("127.0.0.1:1");
}
