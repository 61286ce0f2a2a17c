//! The debug log: what it shows, where it goes, and that it holds no secrets.

use tests::fake_registry::FakeRegistry;
use tests::image::Image;
use tests::registry::{PASSWORD, Registry, USER};

#[testkit::settings(tier = quick)]
#[test]
fn the_debug_log_shows_each_step_and_no_secret() {
    let host = tests::host!();
    let registry = Registry::start(host.namespaces(), &host.path("private"), 5001, Some(()));
    let image = registry.push("busybox", "latest", &Image::busybox());
    let fake = FakeRegistry::start(&host);
    let with_token = fake.push("app", "1", &Image::busybox());
    fake.require_token(None, None);
    host.write_file(
        "context/Dockerfile",
        format!("FROM {image}\nARG WORD\nRUN --mount=type=secret,id=TOKEN true MARKER\n"),
    );

    host.script(&format!(
        "export MINI_DEBUG_FILE=steps.log TOKEN=MARKER
        minictl login -u {USER} -p '{PASSWORD}' 127.0.0.1:5001
        minictl pull -q {image}
        minictl pull -q {with_token}
        minictl run -d --name web -p 8080:80 -e SECRET=MARKER --label secret=MARKER \
            --health-cmd 'true MARKER' {image} sh -c 'sleep 600' MARKER
        minictl exec -e OTHER=MARKER web true MARKER
        minictl build --network none --build-arg WORD=MARKER --secret id=TOKEN -t app context
        minictl -H ssh://user:MARKER@127.0.0.1:9 ps || true
        minictl stop -t 0 web
        minictl rm web"
    ))
    .ok();

    host.script("stat -c %a steps.log").ok().prints("600");
    let log = host.script("cat steps.log").ok().stdout;
    for event in [
        "container create",
        "container start",
        "container die",
        "container destroy",
        "registry request method=GET",
        "/token status=200",
        "child process",
        "nftables transaction",
    ] {
        assert!(log.contains(event), "{event:?} is missing:\n{log}");
    }

    let encode = format!("printf %s '{USER}:{PASSWORD}' | base64");
    let credentials = host.sh(&encode).ok().text();
    for secret in ["MARKER", PASSWORD, credentials.as_str(), "Bearer", "scope="] {
        assert!(!log.contains(secret), "{secret:?} is logged:\n{log}");
    }
    drop(registry);
}

#[test]
fn the_debug_log_is_printed_only_on_request() {
    let mut host = tests::host!();
    let image = host.busybox();
    let stderr_of = |minictl: &str| {
        let script = format!("{minictl} run --rm --network none {image} echo hello");
        host.script(&script).ok().prints("hello").stderr
    };

    for minictl in ["minictl --debug", "minictl -D", "MINI_DEBUG=1 minictl"] {
        assert!(stderr_of(minictl).contains("container create"), "{minictl}");
    }

    for minictl in [
        "minictl",
        "MINI_DEBUG=0 minictl",
        "MINI_DEBUG_FILE=steps.log minictl",
        "MINI_DEBUG_FILE=/dev/full minictl",
    ] {
        assert_eq!(stderr_of(minictl), "", "{minictl}");
    }

    let on_terminal = host.terminal(&["-D", "run", "--rm", "-it", &image, "true"], &[]);
    let shown = on_terminal.ok().has("container start").stdout;
    assert!(!shown.replace("\r\n", "").contains('\n'), "{shown:?}");

    let warning = stderr_of("MINI_DEBUG_FILE=missing/steps.log minictl");
    assert!(warning.contains("warning: open the debug log"), "{warning}");
}
