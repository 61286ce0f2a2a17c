//! `why` names the setting that ends a known pattern in the requests of a site. The application is
//! the Node.js one of `tests/applications`.

use tests::databases::set_up;
use tests::eventually;

use crate::stacks::server::Server;

const IMPORT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/applications/import-image");
const CURL: &str = "curl -sSk -b cookies -c cookies https://shop.localhost";

#[test]
fn why_names_keep_old_and_sticky() {
    let Some(server) = Server::start() else {
        return;
    };
    let run = |script: &str| server.script(script);
    let files = set_up("application node");
    let cache = set_up("cache");
    run(&format!("{IMPORT} minictl shop {files}/1")).ok();
    run("minictl cluster init; minictl push --cluster shop").ok();
    let up = |release: u32, sticky: bool| {
        let file = format!(
            "name: shop
services:
  app:
    image: cluster.local/shop
    command: node {files}/{release}/server.js
    init: true
    scale: 2
    volumes: ['{files}/usr:/usr:ro', '{cache}:{cache}:ro']
    x-https: {{host: shop.localhost, port: 8000, sticky: {sticky}}}"
        );
        server.host().write_file("compose.yaml", file);
        run("minictl up -d --wait").ok();
    };
    let why = || run("minictl why shop.localhost").stdout;
    // Opens a session of Socket.IO, and sends it two packets that mean nothing.
    let talk = format!(
        r#"path='/socket.io/?EIO=4&transport=polling'
        path="$path&sid=$({CURL}"$path" | cut -d'"' -f4)"
        {CURL}"$path&t=[1-2]" --fail --fail-early -H content-type:text/plain -d 6"#
    );

    up(1, false);
    run(&format!("{CURL}/main-1.js --fail")).ok();
    up(2, false);
    run(&format!("{CURL}/invented.js; {CURL}/favicon.ico")).ok();
    eventually("why names sticky", || {
        (run(&talk).code != 0 && why().contains("`sticky: true`")).then_some(())
    });
    assert!(!why().contains("keep-old"));

    eventually("why names keep-old", || {
        run(&format!("{CURL}/main-1.js")).ok();
        why().contains("`keep-old: 15m`").then_some(())
    });
    // Neither is a problem that would raise an alert.
    run("minictl why shop.localhost").ok();

    up(2, true);
    for _ in 0..5 {
        run(&talk).ok();
    }
    eventually("the note is gone", || {
        (!why().contains("sticky")).then_some(())
    });
    run("minictl down").ok();
}
