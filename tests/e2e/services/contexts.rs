//! A cluster that is managed from a machine outside it.

use tests::cluster::program;

use crate::services::kit::cluster;

testkit::module_settings!(tier = ci);

#[test]
fn commands_for_another_host_see_its_cluster_and_nothing_of_this_host() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let laptop = cluster.host();
    let minictl = program("minictl");
    // Both ends have one home, so the server's current context is another host too.
    let ssh = format!(
        "#!/bin/sh\nfor line; do :; done\nexec {minictl} lab exec --name {} node1 -- env -u MINI_HOST PATH=\"$(dirname {minictl}):$PATH\" sh -c \"$line\"\n",
        cluster.lab_name()
    );
    laptop.write_file("home/ssh", ssh);
    laptop.sh("chmod +x ~/ssh").ok();
    let stack = "services: {web: {build: ., command: x, deploy: {replicas: 0}}}";
    laptop.write_file("home/compose.yaml", stack);
    laptop.write_file("home/Dockerfile", "FROM scratch\nCOPY ssh /\n");
    let run = |line: &str| laptop.sh(&format!("cd; PATH=$HOME:$PATH {minictl} {line}"));
    run("network create both").ok();
    run("context create prod --endpoint ssh://node1").ok();
    run("context use prod").ok();

    run("network create -d overlay both").ok();
    run("network ls").ok().has("both");
    run("network inspect -f {{.Scope}} both")
        .ok()
        .prints("swarm");
    run("inspect -f {{.Scope}} both").ok().prints("swarm");
    run("network rm both").ok();
    for verb in ["network rm", "network inspect", "inspect", "why"] {
        run(&format!("{verb} both")).refused(1, &["both"]);
    }
    run("info").ok().has("manager");
    run("stack up -d shop").ok();
    run("--context default build -qt cluster.local/tool .").ok();
    run("push cluster.local/tool").ok();
    run("images --cluster").ok().has("shop-web").has("tool");
    run("stack down shop").ok();

    // The program for macOS lets the server build and look up images.
    let client = |line: &str| {
        laptop.sh(&format!(
            "cd; PATH=$HOME:$PATH V=mine {} {line}",
            program("minictl-client")
        ))
    };
    client("node ls").ok().has("node1");
    client("stack up -d mac").ok();
    client("images --cluster").ok().has("mac-web");
    client("service create -d --name far --replicas 0 -e V 127.0.0.1:1/web").ok();
    client("service inspect far").ok().has("V=mine");
    let key = client("key create ci --stack mac --allow registry=127.0.0.1:1")
        .ok()
        .text();
    let with_key = |line: &str| {
        cluster.sh(
            "node1",
            &format!(
                "cd {}; env -u MINI_HOST MINI_KEY={key} {} {line}",
                laptop.path("home").display(),
                program("minictl-client")
            ),
        )
    };
    with_key("stack services mac").ok().has("web");
    with_key("stack up -d mac").refused(1, &["ssh://"]);
    laptop.write_file(
        "home/compose.yaml",
        stack.replace("build: .", "image: '127.0.0.1:1/web'"),
    );
    with_key("stack up -d mac").refused(1, &["digest"]);
    with_key("stack up -d --resolve-image never mac").ok();
    client("stack down mac").ok();

    run("context use default").ok();
    run("network rm both").ok();
}
