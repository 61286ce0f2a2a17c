//! What nodes keep of old tasks, and what they remove.

use std::os::unix::net::UnixDatagram;

use serde_json::json;
use tests::Cluster;
use tests::cluster_registry::BUSYBOX;
use tests::docker_socket::DockerSocket;
use tests::image::Image;

use crate::services::kit::{SLEEP, cluster, create};

testkit::module_settings!(tier = ci);

/// Waits until the containers of old tasks are gone.
fn wait_for_containers(cluster: &Cluster, node: &str, count: usize) {
    cluster.eventually("old containers are removed", || {
        (cluster.on(node, "ps -aq").ok().lines().len() == count).then_some(())
    });
}

#[test]
fn logs_outlive_their_tasks_and_reach_their_driver() {
    let Some(cluster) = cluster(1, 1) else { return };
    let run = |words: &str| cluster.on("node1", words).ok();
    run("cluster update --task-history-limit 0");
    let path = cluster.host().path("syslog");
    let syslog = UnixDatagram::bind(&path).unwrap();
    syslog
        .set_read_timeout(Some(tests::wait::timeout()))
        .unwrap();
    let address = format!("unixgram://{}", path.display());
    let flags = "--init -e V=1 --constraint node.hostname==node2";
    create(
        &cluster,
        "web",
        flags,
        &[BUSYBOX, "sh", "-c", "echo v$V; exec sleep 1000"],
    )
    .ok();
    let wait_for_lines = |flags: &str, lines: &str| {
        cluster.eventually(lines, || {
            (run(&format!("service logs --raw {flags} web"))
                .lines()
                .join(" ")
                == lines)
                .then_some(())
        });
    };
    wait_for_lines("--since 2d", "v1");
    run(&format!(
        "service update -q --env-add V=2 --log-driver syslog --log-opt syslog-address={address} web"
    ));
    let mut message = [0; 200];
    let length = syslog.recv(&mut message).unwrap();
    assert!(message[..length].ends_with(b": v2\n"));
    let api = DockerSocket::on_node(&cluster, "node1", &[]);
    let expected = json!({"Name": "syslog", "Options": {"syslog-address": address}});
    assert_eq!(
        api.get("/services/web").json()["Spec"]["TaskTemplate"]["LogDriver"],
        expected
    );

    run(
        "service update -q --env-add V=3 --log-driver local --constraint-rm node.hostname==node2 --constraint-add node.hostname==node1 web",
    );
    wait_for_containers(&cluster, "node2", 0);
    wait_for_lines("", "v3");
    wait_for_lines("--since 2d", "v1 v2 v3");
    run("service logs --since 2d --no-task-ids web").has("web.1@node2");
    run("cluster update --log-retention-size 100k");
    wait_for_lines("--since 2d", "v2 v3");
    run("cluster update --log-retention 0s");
    wait_for_lines("--since 2d", "v3");
    run("service rm web");
}

#[test]
fn a_node_removes_only_images_that_it_can_pull_again_and_no_rollback_needs() {
    let Some(mut cluster) = Cluster::start(1, 0) else {
        return;
    };
    let registry = cluster.registry(&["node1"]);
    for tag in ["a", "b", "c", "d", "manual", "tagged"] {
        registry.push(
            "app",
            tag,
            &Image::busybox().configured(json!({"Labels": {"v": tag}})),
        );
    }
    let run = |words: &str| cluster.on("node1", words).ok();
    let deploy = |tag: &str| {
        run(&format!(
            "service update -q --image 127.0.0.1:5000/app:{tag} web"
        ));
        wait_for_containers(&cluster, "node1", 1);
    };
    let wait_for_images = |expected: &str| {
        let list = "minictl image inspect -f '{{.Config.Labels.v}}' $(minictl images -q) | sort -u | xargs";
        cluster.eventually(expected, || {
            (cluster.sh("node1", list).text() == expected).then_some(())
        });
    };
    run("cluster update --task-history-limit 0 --min-free-space 0");
    run("volume create data");
    run("pull 127.0.0.1:5000/app:manual");
    let build = "for v in built gone; do
        printf 'FROM 127.0.0.1:5000/app:manual\\nLABEL v=%s\\nRUN touch /%s\\n' $v $v | minictl build --network none -t $v - || exit
        done; minictl rmi gone";
    cluster.sh("node1", build).ok();
    create(
        &cluster,
        "web",
        "--init 127.0.0.1:5000/app:tagged",
        &SLEEP[2..],
    )
    .ok();
    cluster
        .sh(
            "node1",
            "minictl tag $(minictl inspect -f '{{.Image}}' $(minictl ps -q)) mine",
        )
        .ok();
    ["manual", "a"].into_iter().for_each(deploy);
    run("service rm web");
    create(&cluster, "web", "--init 127.0.0.1:5000/app:b", &SLEEP[2..]).ok();
    deploy("c");
    wait_for_images("a b built c manual tagged");
    run("builder du").has("touch /gone");

    run("cluster update --image-retention 0s");
    wait_for_images("b built c manual tagged");
    assert!(
        !run("builder du")
            .has("touch /built")
            .stdout
            .contains("touch /gone")
    );
    run("cluster update --image-retention 7d");
    deploy("d");
    run("cluster update --min-free-space 1p");
    wait_for_images("built c d manual tagged");
    run("volume rm --force data");
    run("service rm web");
}

#[testkit::settings(tier = release)]
#[test]
fn images_with_a_tag_for_each_commit_are_removed() {
    let Some(cluster) = cluster(1, 0) else { return };
    let directory = cluster.host().directory().display();
    let run = |script: &str| {
        cluster
            .sh("node1", &format!("cd {directory}; {script}"))
            .ok()
    };
    let wait_for_tags = |scope: &str, expected: &str| {
        let list = format!("minictl images {scope} | awk '/web/ {{print $2}}' | sort -u | xargs");
        cluster.eventually(expected, || (run(&list).text() == expected).then_some(()));
    };
    cluster
        .host()
        .write_file("web/Dockerfile", format!("FROM {BUSYBOX}\nCOPY commit /\n"));
    cluster.host().write_file(
        "compose.yaml",
        "services: {web: {build: web, image: 'web:${COMMIT}', init: true, command: sleep 999, deploy: {update_config: {monitor: 100ms}}}}",
    );

    run("minictl cluster update --image-retention 1s");
    for commit in ["a", "b", "c"] {
        run(&format!(
            "echo {commit} >web/commit; export COMMIT={commit}; minictl compose -p shop build; minictl push --cluster web:{commit}; minictl stack up -c compose.yaml shop"
        ));
    }
    // Once this tag has gone, the leader has decided to keep those of the history.
    run(&format!(
        "for tag in x y; do minictl tag {BUSYBOX} web:$tag; minictl push --cluster web:$tag; minictl rmi web:$tag; done"
    ));
    wait_for_tags("--cluster", "a b c y");

    run("minictl stack down shop");
    wait_for_tags("--cluster", "y");
    cluster.eventually("the node has dropped its copies and its old builds", || {
        // A change of the limits starts a clean-up.
        run("for age in 0s 1s; do minictl cluster update --image-retention $age; sleep 1; done");
        (run("minictl images | grep -cE 'web +[ab] ' || true").text() == "0").then_some(())
    });

    run("minictl system prune -af");
    run("minictl system df --format '{{.Type}} {{.Reclaimable}}'").has("Images 0B");
}
