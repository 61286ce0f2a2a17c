//! Private images, images without a registry, and layers that nodes take from each other.

use tests::Cluster;
use tests::image::{Compression, Image, Layer, busybox_layer};
use tests::registry::{PASSWORD, USER};

use crate::services::kit::{cluster, create, spread, tasks};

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
    let rejected = |row: &crate::services::kit::TaskRow| row.state.starts_with("Rejected");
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
    // The lab has no Internet, so the name can only be found in the cluster.
    let name = "web:1";
    let build = |version: &str| {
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

    let first = build("one");
    cluster.eventually("every manager takes the image", || {
        let pushed = cluster.on("node2", format!("push --cluster {name}")).ok();
        let stored = format!("Stored on node1, node2, node3\ncluster.local/web:1@{first}\n");
        (pushed.stdout == stored).then_some(())
    });
    cluster.on("node4", "images -q").ok().prints("");
    cluster
        .on("node1", format!("{service} {name} sleep 1000"))
        .ok();
    assert_eq!(version_on("node4"), "one");

    // A manager misses the next version, and catches up.
    let second = build("two");
    cluster.lab("kill", ["node3"]).ok();
    let pushed = cluster.eventually("a majority takes the image", || {
        Some(cluster.on("node2", format!("push --cluster {name}")))
            .filter(|pushed| pushed.code == 0)
    });
    assert!(pushed.stderr.contains("node3"), "{pushed}");
    cluster.lab("start", ["node3"]).ok();
    let listing = [
        "images",
        "--cluster",
        "--format",
        "{{.Tag}} on {{.Managers}}",
    ];
    cluster.eventually("node3 has both versions", || {
        let mut rows = cluster.on("node3", listing).lines();
        rows.sort();
        (rows == ["1 on node1, node2, node3", "<none> on node1, node2, node3"]).then_some(())
    });

    // The others have pruned what they could, and the manager that it was pushed to is lost.
    for node in ["node1", "node3"] {
        cluster
            .on(node, "image prune -afv")
            .ok()
            .has("it was pushed to the cluster");
    }
    cluster.lab("kill", ["node2"]).ok();
    cluster.eventually("node2 is down", || {
        (cluster.node_field("node1", "node2", "Status") == "Down").then_some(())
    });
    cluster
        .on("node3", "service update -q --image cluster.local/web:1 web")
        .ok();
    assert_eq!(version_on("node4"), "two");
    cluster.on("node1", "service rollback -q web").ok();
    assert_eq!(version_on("node4"), "one");
    cluster
        .on("node1", "rmi --cluster web:1")
        .refused(1, &["service web runs it"]);

    // From a folder of sources to a worker, in one command.
    cluster.on("node1", "service rm web").ok();
    let host = cluster.host();
    host.write_file(
        "site/Dockerfile",
        format!("FROM cluster.local/web:1@{second}\nCOPY version /version\n"),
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
    let stack = |verb: &str| cluster.on("node1", format!("stack {verb} -c {}", file.display()));
    for version in ["three", "four"] {
        host.write_file("site/version", version);
        stack("plan").code(2);
        stack("up -q").refused(0, &["cluster.local/site-web:latest@"]);
        assert_eq!(version_on("node4"), version);
    }
    stack("up -q").ok().has("nothing to change");

    // A removed image goes from every node, also from one that was down.
    cluster.on("node1", "rmi --cluster web:1").ok().has(&second);
    cluster.lab("start", ["node2"]).ok();
    for node in ["node1", "node2", "node3", "node4"] {
        cluster.eventually(&format!("{node} has removed the image"), || {
            let left = cluster.on(node, "images -q cluster.local/web").ok();
            left.stdout.is_empty().then_some(())
        });
    }
}

#[test]
fn nodes_take_layers_from_each_other_and_replace_a_sender_that_is_killed() {
    let Some(cluster) = Cluster::start_with_options(1, 3, "node2", "--image-bandwidth 256k") else {
        return;
    };
    let storage = cluster.host().path("registry");
    let registries = ["node1", "node2", "node3", "node4"]
        .map(|node| cluster.registry_on(node, &storage, 5001, None));
    let registry = &registries[0];
    // It takes node2 two minutes to send one of these large layers to two nodes.
    let publish = |name: &str| {
        let large = Layer::new().file(name, 0o644, vec![0; 16 << 20]);
        let image = Image::new()
            .layer(busybox_layer(), Compression::Gzip)
            .layer(large, Compression::Plain);
        (registry.push(name, "1", &image), image.layer_digests())
    };
    let run = |name: &str, flags: &str, image: &str| {
        create(&cluster, name, flags, &["--init", image, "sleep", "1000"]).ok();
    };
    let expect_downloads = |layer: &str, count: usize| {
        cluster.eventually(&format!("the registry has sent {layer}"), || {
            (registry.downloads(layer) >= count).then_some(())
        });
        assert_eq!(registry.downloads(layer), count, "{}", cluster.log("node3"));
    };

    // Three nodes start a service at once, and a node without a task gets nothing.
    let (shared, layers) = publish("shared");
    run(
        "shared",
        "--mode global --constraint node.hostname!=node2",
        &shared,
    );
    for layer in &layers {
        expect_downloads(layer, 1);
    }
    cluster.on("node2", "images -q").ok().prints("");

    // All copies of a layer are damaged, so the next node has to turn to the registry.
    let hex = layers[1].trim_start_matches("sha256:");
    let damage = format!("echo x | dd conv=notrunc of=$MINI_DATA_ROOT/images/blobs/sha256/{hex}");
    for node in ["node1", "node3", "node4"] {
        cluster.sh(node, &damage).ok();
    }
    run("late", "--constraint node.hostname==node2", &shared);
    expect_downloads(&layers[0], 1);
    expect_downloads(&layers[1], 2);

    // node2 is the only node with an image of the registry, and the only one beside its origin with
    // an image of the cluster.
    let (pulled, layers) = publish("pulled");
    let (source, pushed_layers) = publish("pushed");
    let script = format!("minictl pull -q {source} && minictl push --cluster {source}");
    cluster.sh("node1", &script).ok();
    let services = [
        ("pulled", pulled.as_str(), &layers[1]),
        ("pushed", "cluster.local/pushed:1", &pushed_layers[1]),
    ];
    for (name, image, _) in services {
        run(
            &format!("{name}-first"),
            "--constraint node.hostname==node2",
            image,
        );
    }
    for (name, image, layer) in services {
        run(
            name,
            "--detach --mode global --constraint node.role==worker",
            image,
        );
        let hex = layer.trim_start_matches("sha256:");
        let has_part = format!("test -s $MINI_DATA_ROOT/images/ingest/{hex}/data");
        for node in ["node3", "node4"] {
            cluster.eventually(&format!("{node} has a part of {name}"), || {
                (cluster.sh(node, &has_part).code == 0).then_some(())
            });
        }
    }
    expect_downloads(&layers[1], 1);
    cluster.lab("kill", ["node2"]).ok();
    for (name, ..) in services {
        cluster.eventually(&format!("{name} runs on node3 and node4"), || {
            let tasks = tasks(&cluster, name);
            let runs_on = |node| tasks.iter().any(|task| task.node == node && task.runs());
            (runs_on("node3") && runs_on("node4")).then_some(())
        });
        let failed = tasks(&cluster, name)
            .into_iter()
            .find(|task| task.state.starts_with("Rejected"));
        assert!(failed.is_none(), "{failed:?}");
    }
    // One of the two has got the rest from the registry, and has passed it on.
    expect_downloads(&layers[1], 2);
}
