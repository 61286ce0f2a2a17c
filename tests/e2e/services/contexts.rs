//! A cluster that is managed from a machine outside it.

use tests::cluster::program;

use crate::kit::cluster;

#[test]
fn commands_for_another_host_see_its_cluster_and_nothing_of_this_host() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let (laptop, minictl) = (cluster.host(), program("minictl"));
    // Both ends have one home, so the server's current context is another host too.
    let ssh = format!(
        "#!/bin/sh\nfor line; do :; done\nexec {minictl} lab exec --name {} node1 -- env -u MINI_HOST {minictl} ${{line#minictl}}\n",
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
    run("push cluster.local/shop-web").ok();
    run("images --cluster").ok().has("shop-web");
    run("stack down shop").ok();

    run("context use default").ok();
    run("network rm both").ok();
}
