//! A changed layer travels as a patch, from a laptop and between nodes.

use tests::cluster_registry::BUSYBOX;
use tests::sshd::SshLab;
use tests::{Cluster, Host};

use crate::services::applications::{in_shop, shop_script};
use crate::services::kit::{address, cluster};

/// One layer has 8 MB that can't be compressed, and a small file. `release` changes the small one.
const FUNCTIONS: &str = r#"
    mkdir -p app; [ -e app/large ] || head -c 8M /dev/urandom >app/large
    printf 'FROM %s\nCOPY app /app' $IMAGE >Dockerfile
    cat >compose.yaml <<END
services:
  web:
    build: .
    init: true
    command: sleep 9999
    deploy: {placement: {constraints: [node.hostname == node2]}, update_config: {monitor: 100ms}}
END
    release() { echo $1 >app/version; minictl up -d 2>&1; }
    has_all_files() { cat app/large app/version | cmp - <(files </dev/null); }
    files() { minictl compose exec -T web cat /app/large /app/version; }
"#;

const RECEIVED: &str = "received a layer as a patch";

fn script(rest: &str) -> String {
    format!("IMAGE={BUSYBOX}{FUNCTIONS}{rest}")
}

const UPLOADS: &str = r#"
    release 1 >../first; code 1 grep patched ../first
    prints '1 of them patched' release 2; has_all_files

    head -c 8M /dev/urandom >app/large
    release 3 >../third; code 1 grep patched ../third; has_all_files"#;

#[test]
fn a_laptop_uploads_a_patch_unless_the_layer_is_all_new() {
    let Some(cluster) = cluster(1, 2) else { return };
    cluster.on("node3", "cluster leave").ok();
    let manager = address("node1");
    let lab = SshLab::start(&cluster, "node3", &[("node1", &manager)]);

    // `up` would build on the server.
    let release = r#"
        sed -i 's|build: .|image: cluster.local/web|' compose.yaml
        release() {
            echo $1 >app/version; minictl --context default build -q -t web .
            minictl push --cluster web 2>&1; minictl up -d
        }"#;
    let script = script(&format!("{release}{UPLOADS}"));
    lab.laptop(&shop_script(&cluster, &script)).ok();
}

#[test]
fn a_deploy_key_uploads_a_patch() {
    let Some(cluster) = cluster(1, 2) else { return };
    cluster.on("node3", "cluster leave").ok();
    let key = cluster
        .on("node1", "key create ci --stack shop")
        .ok()
        .text();
    let login = format!("export MINI_KEY={key} MINI_HOST=tcp://{}", address("node1"));

    let uploads = format!("{login}; release 1; prints '1 of them patched' release 2");
    in_shop(&cluster, "node3", &script(&uploads));
    in_shop(&cluster, "node1", &script("has_all_files"));
}

/// Starts a manager and a worker with a round trip of 80 ms between them.
fn distant_nodes() -> Option<Cluster> {
    let mut cluster = Cluster::up_on(Host::start()?, 1, 1, &["--link", "delay=20ms"]);
    cluster.registry(&["node1", "node2"]);
    Some(cluster)
}

#[test]
fn a_distant_node_gets_a_patch_or_else_the_whole_layer() {
    let Some(cluster) = distant_nodes() else {
        return;
    };
    let patches = || cluster.log("node2").matches(RECEIVED).count();

    in_shop(
        &cluster,
        "node1",
        &script("release 1; release 2; has_all_files"),
    );
    assert_eq!(patches(), 1, "{}", cluster.log("node2"));

    let damage = "for blob in $(find $MINI_DATA_ROOT -path '*/blobs/*' -size +7M); do
        printf damaged | dd of=$blob bs=1 seek=4000000 conv=notrunc; echo $blob; done";
    assert!(!cluster.sh("node2", damage).ok().lines().is_empty());
    in_shop(&cluster, "node1", &script("release 3; has_all_files"));
    assert_eq!(patches(), 1, "{}", cluster.log("node2"));
}

#[test]
fn a_distant_node_passes_its_patch_on() {
    let Some(host) = Host::start() else { return };
    let mut cluster = Cluster::up_on(host, 1, 2, &["--link", "delay=20ms"]);
    cluster.registry(&["node1"]);

    let everywhere =
        "sed -i 's/placement: .*]},/mode: global,/' compose.yaml; release 1; release 2";
    in_shop(&cluster, "node1", &script(everywhere));
    for node in ["node2", "node3"] {
        let log = cluster.log(node);
        assert_eq!(log.matches(RECEIVED).count(), 1, "{log}");
    }
}

#[test]
fn a_node_that_is_killed_amid_a_patch_gets_its_image() {
    let Some(cluster) = distant_nodes() else {
        return;
    };
    in_shop(&cluster, "node1", &script("release 0"));

    for (version, delay) in [(1, 100), (2, 400), (3, 700), (4, 1000)] {
        let begin = format!("echo {version} >app/version; minictl stack up --detach");
        in_shop(&cluster, "node1", &script(&begin));
        std::thread::sleep(std::time::Duration::from_millis(delay));
        cluster.lab("kill", ["node2"]).ok();
        cluster.lab("start", ["node2"]).ok();

        in_shop(&cluster, "node1", &script("eventually has_all_files"));
    }
}
