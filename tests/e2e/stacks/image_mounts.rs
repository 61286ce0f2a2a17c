//! A stack treats the images that it mounts like those that it runs.

use tests::image::{Compression, Image, Layer};

#[test]
fn a_mounted_image_is_pinned_and_reaches_a_worker() {
    let Some(mut cluster) = tests::Cluster::start(1, 1) else {
        return;
    };
    cluster.registry(&["node1", "node2"]);
    let storage = cluster.host().path("registry");
    let registry = cluster.registry_on("node1", &storage, 5001, None);
    let publish = |version: &str| {
        let layer = Layer::new().file("share/version", 0o644, version);
        registry.push(
            "assets",
            "latest",
            &Image::new().layer(layer, Compression::Gzip),
        );
    };

    cluster.host().write_file("shop/site/page", "built");
    cluster
        .host()
        .write_file("shop/site/Dockerfile", "FROM scratch\nCOPY page /\n");
    let file = cluster.host().write_file(
        "shop/compose.yaml",
        "services:
  web:
    image: 127.0.0.1:5000/busybox
    init: true
    command: sleep 1000
    deploy: {placement: {constraints: [node.hostname==node2]}, update_config: {monitor: 100ms}}
    volumes:
      - {type: image, source: '127.0.0.1:5000/assets', target: /m, image: {subpath: share}}
      - {type: image, source: site, target: /site}
  site:
    build: site
    deploy: {replicas: 0}",
    );
    let after = |command: &str| {
        cluster.on("node1", command).ok();
        cluster
            .on("node1", "service exec shop/web cat /m/version /site/page")
            .ok()
    };
    let up = format!("stack up -c {} shop", file.display());

    publish("one ");
    after(&up).prints("one built");
    publish("two ");
    after(&up).prints("one built");
    after(&format!("{up} --resolve-image always")).prints("two built");
    after("rollback shop").prints("one built");
    cluster.on("node1", "stack rm shop").ok();
}
