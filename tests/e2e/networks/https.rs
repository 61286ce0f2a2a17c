//! Sites in a cluster: their certificates, and their updates.

use tests::acme::SiteCluster;

testkit::module_settings!(tier = ci);

const FAST: &str = "deploy: {update_config: {monitor: 100ms}}";

#[test]
fn all_nodes_serve_one_certificate_and_a_new_leader_finishes_its_renewal() {
    let Some(lab) = SiteCluster::start(3, 90 * 86_400) else {
        return;
    };
    let cluster = &lab.cluster;
    lab.up(
        "shop",
        "shop",
        &format!("x-https: {{host: shop.test, port: 80}}, {FAST}"),
    )
    .refused(0, &["certificate from Pebble"]);
    let visit_all = || {
        for node in &lab.nodes {
            cluster
                .sh(&cluster.client, &lab.visit(node))
                .ok()
                .has("shop ");
        }
    };
    visit_all();
    assert_eq!(lab.acme.orders(), (1, 1));

    let plain = |port| format!("ports: [{{published: {port}, target: 80, mode: http}}], {FAST}");
    lab.up("other", "other", "x-https: {host: shop.test, port: 80}")
        .refused(1, &["`shop/web` has the same host"]);
    lab.up("other", "other", &plain(443))
        .refused(1, &["serves HTTPS on port 443"]);
    lab.up("other", "other", &plain(80)).ok();
    cluster.get(&cluster.address("node2")).has("other ");

    let leader = cluster.leader("node1");
    let polls = || lab.acme.count("POST /my-order");
    let before = polls();
    let renewal = cluster.spawn(&leader, "certificate renew shop.test");
    cluster.eventually("the order is under way", || {
        (polls() > before).then_some(())
    });
    cluster.lab("kill", [&*leader]).ok();
    drop(renewal);
    visit_all();
    cluster.lab("start", [&*leader]).ok();
    cluster.eventually("it is renewed", || {
        (cluster
            .on("node1", "certificate ls --format {{.Status}}")
            .text()
            == "valid")
            .then_some(())
    });
    assert_eq!(lab.acme.orders(), (2, 2));

    drop(lab.acme);
    cluster
        .on("node1", "certificate renew shop.test")
        .refused(1, &["its renewal has failed"]);
    for view in ["certificate ls", "doctor", "why shop/web"] {
        cluster.on("node1", view).has("reach the ACME server");
    }
    cluster.get("-k https://shop.test").has("shop ");
}

#[test]
fn an_update_counts_its_requests_and_is_rolled_back_if_more_of_them_fail() {
    let Some(lab) = SiteCluster::start(1, 3600) else {
        return;
    };
    let up = |who, config: &str| {
        lab.up("shop", who, &format!("ports: [{{published: 3001, target: 80, mode: http}}], deploy: {{update_config: {{{config}}}, rollback_config: {{monitor: 100ms}}}}"))
    };
    up("one", "monitor: 100ms").ok();
    let mut load = lab.cluster.load("--timeout 60", &["node1"]);
    load.phase("a version without a health check that is slow to listen");
    let slow = r#"ports: [{published: 3001, target: 80, mode: http}], entrypoint: [sh, -c, 'sleep 15; exec "$$@"', sh],
        deploy: {update_config: {order: stop-first, monitor: 100ms}}"#;
    lab.up("shop", "one", slow).ok();
    load.none_failed();

    let mut load = lab.cluster.load("--timeout 60", &["node1"]);
    load.phase("the only task stops first");
    up("two", "monitor: 100ms, order: stop-first")
        .ok()
        .has("\n0 of ");
    load.none_failed();

    let mut load = lab.cluster.load("--timeout 60", &["node1"]);
    load.phase("a version that runs, but fails");
    up("broken", "monitor: 1h")
        .refused(3, &["the front page of shop/web answers with errors"])
        .has("\n0 of ");
    load.none_failed();
    lab.cluster.get("shop.test:3001").has("two ");

    let mut load = lab.cluster.load("--timeout 60", &["node1"]);
    load.phase("a wrong port");
    let wrong = "ports: [{published: 3001, target: 99, mode: http}], deploy: {labels: {mini.http.wait: 5s, mini.http.error-margin: 100}}";
    let failed = lab.up("shop", "two", wrong).code(1);
    // The node may name the port before enough requests have been counted.
    let reasons = ["keep failing", "refuses connections"];
    assert!(
        reasons.iter().any(|reason| failed.stderr.contains(reason)),
        "{failed}"
    );
    let history = lab
        .cluster
        .on("node1", "deployments --format {{.Status}} shop");
    assert_eq!(history.ok().lines()[..2], ["failed", "rolled back"]);
    lab.cluster.eventually("the port is named", || {
        let told = lab.cluster.on("node1", "why shop/web").stdout;
        told.contains("refuses connections to its port 99")
            .then_some(())
    });
}
