//! Private images, and images without a registry.

use tests::Cluster;
use tests::image::{Compression, Image, Layer, busybox_layer};
use tests::registry::{PASSWORD, USER};

use crate::kit::{cluster, spread, tasks};

#[test]
fn registry_credentials_are_sent_only_if_asked() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let storage = cluster.host().path("private");
    let registries: Vec<_> = ["node1", "node2"]
        .into_iter()
        .map(|node| cluster.registry_on(node, &storage, 5001, Some(())))
        .collect();
    registries[0].push("closed", "1", &Image::busybox());
    let coded = format!("printf '%s' '{USER}:{PASSWORD}' | base64");
    let auth = cluster.host().sh(&coded).ok().text();
    // Only the user has the credentials, not the daemons.
    cluster.host().write_file(
        "person/.docker/config.json",
        format!(r#"{{"auths": {{"127.0.0.1:5001": {{"auth": "{auth}"}}}}}}"#),
    );
    let home = cluster.host().path("person").display().to_string();
    let make = |name: &str, flags: &str| {
        let script = format!(
            "HOME={home} minictl service create -q --name {name} --replicas 2 --update-monitor 100ms --restart-condition none {flags} --init \
             127.0.0.1:5001/closed:1 sleep 1000"
        );
        cluster.sh("node1", &script)
    };
    make("without", "").refused(1, &["127.0.0.1:5001", "--with-registry-auth"]);
    let refused = tasks(&cluster, "without");
    let rejected = |row: &crate::kit::TaskRow| row.state.starts_with("Rejected");
    assert!(refused.iter().all(rejected), "{refused:#?}");
    make("with", "--with-registry-auth").ok();
    assert_eq!(spread(&cluster, "with"), "node1=1 node2=1");
    let told = cluster.on("node1", "service inspect with").ok();
    let secret = [auth.as_str(), PASSWORD];
    assert!(
        !secret.iter().any(|word| told.stdout.contains(word)),
        "{told}"
    );
    drop(registries);
}

#[test]
fn an_image_that_was_pushed_to_the_cluster_needs_no_registry() {
    let Some(cluster) = Cluster::start(3, 1) else {
        return;
    };
    // Nothing listens at this address, so the name can only be found in the cluster.
    let name = "127.0.0.1:1/web:1";
    let create = |version: &str| {
        let directory = cluster.host().path(format!("version-{version}"));
        let layer = Layer::new().file("version", 0o644, version);
        let image = Image::new()
            .layer(busybox_layer(), Compression::Gzip)
            .layer(layer, Compression::Gzip);
        let registry = cluster.registry_on("node2", &directory, 5001, None);
        let source = registry.push("web", version, &image);
        cluster
            .sh(
                "node2",
                &format!("minictl pull -q {source} && minictl tag {source} {name}"),
            )
            .ok();
        image.id()
    };
    let version_on = |node: &str| {
        let script = "minictl exec $(minictl ps -q) cat /version";
        cluster.sh(node, script).ok().text()
    };
    let service = "service create -q --name web --update-monitor 100ms --rollback-monitor 100ms --constraint node.hostname==node4 --init";
    cluster
        .on("node1", format!("{service} cluster.local/web:1 sleep 1000"))
        .refused(1, &["minictl push --cluster"]);

    let first = create("one");
    cluster
        .on("node2", format!("push --cluster {name}"))
        .ok()
        .has("Sent 2 of 2 layers")
        .has(&format!("cluster.local/web:1@{first}"));
    cluster.on("node4", "images -q").ok().prints("");
    cluster
        .on("node1", format!("{service} {name} sleep 1000"))
        .ok();
    assert_eq!(version_on("node4"), "one");

    // A manager misses the next version, and the others have pruned what they could.
    create("two");
    cluster.lab("kill", ["node3"]).ok();
    let pushed = cluster.eventually("a majority takes the image", || {
        Some(cluster.on("node2", format!("push --cluster {name}")))
            .filter(|pushed| pushed.code == 0)
    });
    assert!(
        pushed.stdout.contains("Sent 1 of 2 layers") && pushed.stderr.contains("node3"),
        "{pushed}"
    );
    cluster.lab("start", ["node3"]).ok();
    for node in ["node3", "node4"] {
        cluster.wait_until_ready("node1", node);
    }
    for node in ["node1", "node2"] {
        cluster
            .on(node, "image prune -afv")
            .ok()
            .has("it was pushed to the cluster");
    }
    cluster
        .on("node3", "service update -q --image cluster.local/web:1 web")
        .ok();
    assert_eq!(version_on("node4"), "two");
    cluster.on("node1", "service rollback -q web").ok();
    assert_eq!(version_on("node4"), "one");

    // From a folder of sources to a worker, in one command.
    cluster.on("node1", "service rm web").ok();
    let host = cluster.host();
    host.write_file(
        "site/Dockerfile",
        "FROM cluster.local/web:1\nCOPY version /version\n",
    );
    let file = host.write_file(
        "site/compose.yaml",
        "services:
           web:
             build: .
             command: sleep 1000
             init: true
             deploy:
               placement: {constraints: [node.hostname==node4]}
               update_config: {monitor: 100ms}",
    );
    let stack = |verb: &str| cluster.on("node2", format!("stack {verb} -c {}", file.display()));
    for version in ["three", "four"] {
        host.write_file("site/version", version);
        stack("plan").code(2);
        stack("up -q").ok().has("cluster.local/site-web:latest@");
        assert_eq!(version_on("node4"), version);
    }
    stack("up -q").ok().has("nothing to change");
}
