//! Mounts of the type `image`.

use tests::accounts::Accounts;
use tests::docker_socket::DockerSocket;
use tests::image::{Compression, Image, Layer};

/// An image whose `share/version` has this text, and whose second layer deletes a file.
fn assets(version: &str) -> Image {
    let below = Layer::new()
        .directory("./", 0o700)
        .file("share/deleted", 0o644, "")
        .symlink("link", "/share");
    let above = Layer::new()
        .whiteout("share/deleted")
        .file("share/version", 0o644, version);
    Image::new()
        .layer(below, Compression::Gzip)
        .layer(above, Compression::Gzip)
}

#[test]
fn a_mounted_image_is_pulled_read_only_and_kept() {
    let mut host = tests::host!();
    let image = host.busybox();
    let name = host.registry().push("assets", "latest", &assets("one"));
    let mount =
        |more: &str| format!("--network none --mount type=image,src={name},dst=/m{more} {image}");
    let run =
        |more: &str, command: &str| host.minictl(format!("run --rm {} {command}", mount(more)));

    host.minictl(format!("run --rm --pull never {} true", mount("")))
        .refused(125, &["assets"]);
    host.minictl(format!("run --rm --user 1000 {} ls /m/share", mount("")))
        .ok()
        .prints("version");
    run(",readonly=false", "touch /m/new").code(1);
    run(",image-subpath=link/version", "cat /m")
        .ok()
        .prints("one");
    run(",image-subpath=share", "touch /m/new").code(1);
    run(",image-subpath=absent", "true").refused(125, &["does not exist in image"]);

    host.minictl(format!("run --rm --userns auto {} true", mount("")))
        .refused(125, &["--userns auto"]);
    let accounts = Accounts::create(&host);
    accounts
        .user("ann")
        .minictl(format!(
            "run --rm {} cat /m/version",
            mount(",image-subpath=share")
        ))
        .ok()
        .prints("one");

    host.minictl(["rmi", &name]).ok();
    let socket = DockerSocket::start(&host);
    let request = serde_json::json!({
        "Image": image,
        "Cmd": ["cat", "/m/version"],
        "NetworkDisabled": true,
        "HostConfig": {"Mounts": [
            {"Type": "image", "Source": name, "Target": "/m", "ImageOptions": {"Subpath": "share"}},
        ]},
    });
    socket.post("/containers/create?name=web", &request).is(201);
    assert_eq!(host.inspect("web", "/Mounts/0/Type"), "image");

    host.minictl(["rmi", &name]).refused(1, &["web"]);
    host.script(&format!("minictl rmi -f {name}; minictl image prune -af"))
        .ok();
    host.minictl("start -a web").ok().prints("one");
    host.script("minictl cp web:/m/version copy; cat copy")
        .ok()
        .has("one");
    host.minictl(format!(
        "run --rm --network none --volumes-from web {image} cat /m/version"
    ))
    .ok()
    .prints("one");
    host.minictl("rm web").ok();
}

#[test]
fn a_project_mounts_the_version_that_was_asked_for() {
    let mut host = tests::host!();
    let image = host.busybox();
    let name = host.registry().push("assets", "latest", &assets("one"));
    let file = format!(
        "services:
  web:
    image: {image}
    init: true
    command: sleep 1000
    network_mode: none
    volumes:
      - {{type: image, source: '{name}', target: /m, image: {{subpath: share}}}}
      - {{type: image, source: site, target: /built}}
  site:
    build: {{dockerfile_inline: \"FROM scratch\\nCOPY compose.yaml /\"}}
    scale: 0"
    );
    host.write_file("shop/compose.yaml", file);
    let after = |host: &tests::Host, commands: &str| {
        host.script(&format!(
            "cd shop; {{ {commands}; }} >&2; minictl compose exec -T web sh -ec 'test -s /built/compose.yaml; cat /m/version'"
        ))
        .ok()
    };

    after(&host, "minictl compose up -d").prints("one");
    host.registry().push("assets", "latest", &assets("two"));
    let first = host.containers();
    after(&host, "minictl compose up -d").prints("one");
    assert_eq!(host.containers(), first);

    after(&host, "minictl compose pull; minictl compose up -d").prints("two");
    host.script("cd shop; minictl compose down").ok();
}
