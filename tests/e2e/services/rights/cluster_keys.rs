//! What opens the cluster's state never reaches a stack or a worker.

use super::{deploy_key, sh, write_stack};
use crate::services::kit::{cluster, wait_for_volume};

const FILES: &str = r"mkdir volumes state new
    keys() { printf 'RESTIC_PASSWORD=%s\nAWS_SECRET_ACCESS_KEY=%s\n' $2 $3 >$1; }
    keys backup.env password-of-the-volumes key-1
    keys cluster.env password-of-the-cluster key-2
    keys mixed.env password-of-nobody-else key-1";

const BACKED_UP: &str = "
volumes: {data: {x-backup: {repo: $PWD/volumes, schedule: '@yearly', secret: keys}}}
secrets: {keys: {file: '${KEYS:-backup.env}'}}";

const UP: &str = "minictl stack up -c shop.yml shop";
const SCHEDULE: &str = "minictl cluster backup --repo $PWD/state --secret-file";

#[test]
fn the_keys_of_the_cluster_are_refused_for_stacks_in_either_order() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let root = |script: &str| sh(&cluster, "node1", script);
    root(FILES).ok();
    write_stack(
        &cluster,
        "shop",
        "volumes: ['data:/d'], environment: [WORD]",
        BACKED_UP,
    );

    // The stack comes first. What a rollback would bring back counts too.
    root(&format!(
        "WORD=earlier {UP}; {UP}; echo RESTIC_PASSWORD=earlier >old.env"
    ))
    .ok();
    for (file, words) in [
        ("backup.env", "secret `shop_keys-v1` has the password"),
        ("mixed.env", "secret `shop_keys-v1` has the S3 key"),
        ("old.env", "service `shop/db` has the password"),
    ] {
        root(&format!("{SCHEDULE} {file}")).refused(1, &[words]);
    }
    root("ls state").prints("");
    root("minictl cluster backup --repo $PWD/volumes --secret-file cluster.env")
        .refused(0, &["may be able to delete"]);
    let apart = root(&format!("{SCHEDULE} cluster.env")).ok();
    assert!(!apart.stderr.contains("delete"), "{apart}");

    // The cluster comes first.
    root("minictl cluster update --autolock=true").ok();
    for script in [
        &format!("KEYS=cluster.env {UP}"),
        "KEYS=cluster.env minictl stack plan -c shop.yml shop",
        "minictl secret create other cluster.env",
        "grep AWS cluster.env | minictl config create other -",
        "minictl service create -d --name other --env-file cluster.env $IMAGE",
        "minictl service update -d --label-add note=password-of-the-cluster shop/db",
        "minictl compose -f shop.yml -p shop run -T -e A=password-of-the-cluster db true",
        "minictl cluster join-token manager | minictl secret create other -",
        "minictl cluster unlock-key | minictl secret create other -",
    ] {
        root(script).refused(1, &["only managers may know"]);
    }
    root("sed s,/volumes,/state/_cluster, shop.yml | minictl stack up -c - shop")
        .refused(1, &["inside the repository of a cluster"]);

    // A key is refused too, but its plans confirm no guess.
    let ci = deploy_key(&cluster, "ci --allow backup=$PWD/volumes");
    ci(&format!("KEYS=cluster.env {UP}")).refused(1, &["only managers may know"]);
    let plan = |file| {
        ci(&format!(
            "KEYS={file} minictl stack plan -c shop.yml shop 2>&1"
        ))
        .code(2)
    };
    assert_eq!(plan("cluster.env").stdout, plan("mixed.env").stdout);
    root("minictl doctor").ok();

    // The backups outlast their schedule, and what a key knows outlasts its stack.
    root("minictl cluster backup --off; minictl stack down shop").ok();
    root("minictl secret create other cluster.env").refused(1, &["only managers may know"]);
    root("minictl cluster backup --repo $PWD/new --secret-file backup.env")
        .refused(1, &["know", "password"]);
    root("minictl cluster backup -o file; grep -a -m1 -A4 'BEGIN PRIVATE KEY' file | minictl config create other -")
        .refused(1, &["the root key"]);

    // The managers can't look into the files of a project.
    write_stack(&cluster, "shop", "volumes: ['./app:/app:ro']", "");
    root(&format!("mkdir app; cp cluster.env app; {UP}"))
        .refused(0, &["cluster.env has a password of backups"]);
}

#[test]
fn a_shared_password_is_a_problem_until_all_keys_are_replaced() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let root = |script: &str| sh(&cluster, "node1", script);
    root(FILES).ok();
    write_stack(&cluster, "shop", "volumes: ['data:/d']", BACKED_UP);
    root(UP).ok();
    wait_for_volume(&cluster, "shop_data", |row| row["Status"] == "in use");

    // Makes a state that requests would be refused for, by editing a backup and its checksum.
    root(&format!(
        "minictl volume backup shop_data; minictl cluster update --autolock=true
        {SCHEDULE} cluster.env; minictl cluster backup -o safe
        minictl stack rm shop; minictl cluster leave --force; minictl volume rm shop_data
        head -c -32 safe | LC_ALL=C sed s/password-of-the-cluster/password-of-the-volumes/ >body
        openssl sha256 -binary body | cat body - >shared; rm -r state/_cluster
        minictl cluster restore --old-nodes forget shared"
    ))
    .ok();
    cluster.eventually("it is a problem", || {
        root("minictl doctor")
            .stdout
            .find("was found in secret `shop_keys-v1`")
    });

    // It goes on working, but the password spreads no further.
    root("minictl cluster backup --take-over; minictl service update -q --force shop/db").ok();
    root("minictl service create -d --name other --secret shop_keys-v1 $IMAGE")
        .refused(1, &["only managers may know"]);

    // The S3 key was in the backups, and the master key survives a new password.
    root("minictl cluster backup --repo $PWD/new --secret-file cluster.env")
        .refused(1, &["may still know the S3 key"]);
    root("sed -i s/key-2/key-3/ cluster.env").ok();
    let restic = "RESTIC_PASSWORD=password-of-the-volumes restic --no-cache";
    root(&format!(
        "echo password-of-the-cluster >word; cp -r state moved
        {restic} -r moved/_cluster key passwd --new-password-file word
        minictl cluster backup --repo $PWD/moved --secret-file cluster.env"
    ))
    .refused(1, &["keeps its key"]);

    root("minictl doctor")
        .code(1)
        .has("--repo NEW-PLACE --secret-file NEW-FILE");
    root("minictl cluster backup --repo $PWD/new --secret-file cluster.env; rm -r state/_cluster")
        .ok();
    for command in [
        "minictl cluster ca --rotate",
        "minictl cluster join-token --rotate manager",
        "minictl cluster join-token --rotate worker",
        "minictl cluster unlock-key --rotate",
    ] {
        cluster.eventually(command, || root("minictl doctor").stdout.find(command));
        root(command).ok();
    }
    cluster.eventually("nothing is wrong", || {
        (root("minictl doctor").code == 0).then_some(())
    });
    root(&format!("! {restic} -r new/_cluster snapshots")).refused(0, &["wrong password"]);
}
