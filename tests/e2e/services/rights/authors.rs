//! A command has the rights of its author.

use super::{call, deploy_key, sh, write_stack};
use crate::services::kit::{cluster, wait_for_volume};

const UP: &str = "minictl stack up -c shop.yml shop";

#[testkit::settings(tier = release)]
#[test]
fn a_drill_gets_only_the_secrets_that_were_deployed_with_its_check() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let root = |script: &str| sh(&cluster, "node1", script);
    root("mkdir backups; echo marked | minictl secret create token -").ok();
    let ci = deploy_key(&cluster, "ci --allow backup=$PWD/backups");
    let rest = "
volumes:
  data:
    x-backup: {repo: $PWD/backups, schedule: '@yearly', secret: keys, drill: {check: $CHECK}}
secrets: {keys: {content: RESTIC_PASSWORD=word}, token: {external: true}}";
    write_stack(&cluster, "shop", "volumes: ['data:/d']", rest);
    let check = "CHECK='test ! -e /run/secrets/token'";
    ci(&format!("{check} {UP}")).ok();
    wait_for_volume(&cluster, "shop_data", |row| row["Status"] == "in use");
    root("minictl volume backup shop_data").ok();

    // Another stack writes to the volume too.
    let trusted =
        "volumes: ['data:/d'], secrets: [token], healthcheck: {test: 'true', interval: 1s}";
    let external =
        "volumes: {data: {name: shop_data, external: true}}\nsecrets: {token: {external: true}}";
    write_stack(&cluster, "bank", trusted, external);
    root("minictl stack up -c bank.yml bank; minictl volume drill shop_data").ok();

    // An administrator gives the service the secret, and the key's update never gets a container.
    write_stack(&cluster, "admin", trusted, rest);
    root("CHECK='test -e /run/secrets/token' minictl stack up -c admin.yml shop").ok();
    root("minictl volume drill shop_data").ok();
    ci(&format!(
        "export IMAGE=127.0.0.1:5000/missing; {check} {UP}"
    ))
    .code(3);
    root("minictl volume drill shop_data").ok();

    // This kind of update pauses instead of being undone.
    let pausing = "minictl stack deploy --resolve-image never -d -c shop.yml shop";
    ci(&format!(
        "export IMAGE=127.0.0.1:5000/missing; CHECK=true {pausing}; {check} {pausing}"
    ))
    .ok();
    root("minictl volume drill shop_data").refused(1, &["no current container"]);

    // The administrator's tasks come back with the administrator's check.
    root("minictl service rollback shop/db; minictl volume drill shop_data").ok();
}

#[test]
fn a_key_reaches_nothing_of_the_containers_and_projects_of_a_node() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let root = |script: &str| sh(&cluster, "node1", script);
    let ci = deploy_key(&cluster, "ci --allow option=run");
    // The first published port creates the network.
    root("minictl service create -q --name first --init --update-monitor 100ms -p 81:80 $IMAGE httpd -f").ok();
    let ingress = "networks: {ingress: {external: true}}";
    write_stack(&cluster, "shop", "networks: [ingress]", ingress);
    ci(UP).refused(1, &["--allow network=bridge"]);

    // With a port, the service is on `ingress`, but a one-off command would not be.
    write_stack(
        &cluster,
        "shop",
        "networks: [ingress], ports: ['80'], cap_drop: [NET_RAW]",
        ingress,
    );
    ci(UP).ok();
    let run = "minictl compose -f shop.yml -p shop run -T db true";
    ci(run).refused(1, &["--allow network=bridge"]);
    deploy_key(&cluster, "wide --allow option=run --allow network=bridge")(run).ok();

    write_stack(&cluster, "project", "", "");
    write_stack(
        &cluster,
        "shop",
        "volumes: ['data:/d']",
        "volumes: {data: {name: $NAME}}",
    );
    root(
        "minictl compose -f project.yml -p shop_eu up -d --local; minictl volume create shop_plain",
    )
    .ok();
    for name in ["shop_plain", "shop_eu_data"] {
        ci(&format!("NAME={name} {UP}")).refused(1, &[&format!("--allow volume={name}")]);
    }
    root("minictl compose -f project.yml -p shop_eu down").ok();
}

#[test]
fn a_reader_can_test_no_guess_at_the_files_of_a_project() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let ci = deploy_key(&cluster, "ci");
    let reader = deploy_key(&cluster, "reader --read-only");
    write_stack(
        &cluster,
        "shop",
        "volumes: ['./pw:/pw:ro', './seed:/seed']",
        "",
    );
    ci(&format!(
        "echo old >pw; echo right >seed; {UP}; echo right >pw; {UP}"
    ))
    .ok();

    let plan = "minictl stack plan -c shop.yml shop 2>&1";
    reader(plan).code(1).has("read-only");
    ci(&format!("echo new >pw; {plan}")).code(2).has("./pw");

    // The raw replies have no digest of the files either.
    for method in [
        "GetStack",
        "ListStacks",
        "ListServices",
        "ListTasks",
        "ListImages",
    ] {
        let count = format!("{} | grep -ac project-files", call(method));
        ci(&count).ok();
        reader(&count).prints("0");
    }
}
