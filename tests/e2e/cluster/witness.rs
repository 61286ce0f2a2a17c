//! What a witness serves.

use tests::cluster_registry::BUSYBOX;

#[test]
fn a_witness_serves_no_sites_and_no_published_ports() {
    let mut cluster = tests::cluster!(3, 0);
    cluster.registry(&["node1"]);
    let create = format!(
        "service create -q --update-monitor 100ms --name web --constraint node.hostname==node1 \
         -p 3001:80 -p published=80,target=80,mode=http --init {BUSYBOX} \
         sh -c 'echo hello >/tmp/index.html; exec httpd -f -p 80 -h /tmp'"
    );
    cluster.on("node1", create).ok();
    let node3_answers = |expected: &str| {
        for port in [80, 3001] {
            cluster.eventually(&format!("port {port} answers {expected:?}"), || {
                let answer =
                    cluster.sh("node2", &format!("curl -s -m 2 http://10.66.0.13:{port}/"));
                (answer.text() == expected).then_some(())
            });
        }
    };
    node3_answers("hello");

    cluster.on("node1", "node update --role witness node3").ok();
    node3_answers("");
    cluster.sh("node3", "ss -Hltn sport = :80").prints("");
    cluster.on("node1", "service update -q --force web").ok();
    cluster
        .on("node1", "node ls --format {{.Problems}}")
        .prints("");

    cluster.on("node1", "node update --role manager node3").ok();
    node3_answers("hello");
}
