//! Checks the table "Who holds which secret" of `docs/operations/security.md`.

use std::collections::BTreeSet;
use std::fs;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use tests::{Cluster, Output};

use super::{call, deploy_key, sh};
use crate::services::kit::{address, cluster, wait_for_volume};

const STACK: &str = "
services:
  db:
    image: $IMAGE
    init: true
    command: sh -c 'echo marked-$$0-page >/d/index.html; exec httpd -fh /d' $NAME
    environment: [WORD=marked-$NAME-variable]
    secrets: [token]
    volumes: [data:/d]
    ports: [{target: 80, published: 80, mode: http}]
    deploy:
      labels: {mini.http.host: $NAME.test}
      placement: {constraints: [node.hostname == $NODE]}
      update_config: {monitor: 100ms}
volumes: {data: {x-backup: {repo: $PWD/store/volumes, schedule: '@yearly', secret: keys}}}
secrets:
  token: {content: marked-$NAME-secret}
  keys: {content: RESTIC_PASSWORD=marked-$NAME-password}
";

/// All marks in the cluster's state.
const STATE: &str = "bank-password bank-secret bank-variable cluster-password manager-token \
    root-key shop-password shop-secret shop-variable";

/// Returns a script that prints the names of the marks in the output of another one.
fn search(script: &str) -> String {
    format!(
        r#"{{ set +e; {script}
        }} 2>&1 | tr -s '\0' '\n' | LC_ALL=C grep -aoFf marks |
            sed -f names.sed | sort -u"#
    )
}

/// Searches all that root on a node has: its files, and the memory of its daemon.
fn search_node(cluster: &Cluster, node: &str) -> Output {
    let files =
        "find $MINI_DATA_ROOT $MINI_RUN_ROOT -type f -size +0 -exec cat {} + >files || true";
    sh(cluster, node, files).ok();
    let pid = cluster.pid(node);
    cluster.host().script(&search(&format!(
        "cat files; grep ' rw-p ' /proc/{pid}/maps | while IFS='- ' read from to rest; do
            dd if=/proc/{pid}/mem bs=1M iflag=skip_bytes,count_bytes skip=$((0x$from)) count=$((0x$to - 0x$from))
        done"
    )))
}

/// Asserts that exactly these marks were found, so a search that reads nothing fails too.
#[track_caller]
fn assert_marks(found: Output, expected: &str) {
    assert_eq!(found.ok().lines().join(" "), expected);
}

/// Returns the command lines that another user of the host sees during `work`. A process that ends
/// between two polls is missed.
fn command_lines_during(work: impl FnOnce()) -> BTreeSet<String> {
    const POLL_INTERVAL: Duration = Duration::from_millis(10);

    let (working, ended) = mpsc::channel::<()>();
    let watcher = thread::spawn(move || {
        let mut lines = BTreeSet::new();
        while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            for entry in fs::read_dir("/proc").unwrap().flatten() {
                if let Ok(line) = fs::read(entry.path().join("cmdline")) {
                    lines.insert(String::from_utf8_lossy(&line).replace('\0', " "));
                }
            }
        }
        lines
    });
    work();
    drop(working);
    watcher.join().unwrap()
}

#[testkit::settings(tier = release)]
#[test]
fn each_party_finds_only_its_own_marked_secrets() {
    let Some(cluster) = cluster(1, 2) else {
        return;
    };
    let lines = command_lines_during(|| search_as_each_party(&cluster));

    assert!(lines.iter().any(|line| line.contains(" monitor ")));
    let marks = fs::read_to_string(cluster.host().path("marks")).unwrap();
    for line in lines {
        assert!(!marks.lines().any(|mark| line.contains(mark)), "{line}");
    }
}

/// No script has a mark in its text, because that is a command line too.
fn search_as_each_party(cluster: &Cluster) {
    let root = |script: &str| sh(cluster, "node1", script);
    cluster.on("node3", "cluster leave").ok();
    cluster.host().write_file("stack.yml", STACK);
    root("mkdir -p store/volumes store/state").ok();
    for (name, node) in [("shop", "node2"), ("bank", "node1")] {
        root(&format!(
            "NAME={name} NODE={node} minictl stack up -c stack.yml {name}"
        ))
        .ok();
        wait_for_volume(cluster, &format!("{name}_data"), |row| {
            row["Status"] == "in use"
        });
        root(&format!("minictl volume backup {name}_data")).ok();
    }

    // This operator uses the stack's password for the cluster too, unless that is refused.
    root(
        "for name in shop cluster; do
            echo RESTIC_PASSWORD=marked-$name-password >cluster.env
            minictl cluster backup --repo $PWD/store/state --secret-file cluster.env && break
        done
        minictl cluster join-token -q manager | sed 's/.*-//' >token
        minictl cluster backup -o state; grep -a -m1 -A2 'BEGIN PRIVATE KEY' state | tail -1 >root-key
        cat token root-key >marks
        echo \"s,marked-,,; s,$(cat root-key),root-key,; s,$(cat token),manager-token,\" >names.sed
        for name in shop bank cluster; do printf \"marked-$name-%s\\n\" page variable secret password; done >>marks",
    )
    .ok();

    let visit = format!(
        "for place in 80/ 80/../run/secrets/token 80/metrics 2377/ 7949/; do for scheme in http https; do
            curl -ski -m 5 --noproxy '*' --path-as-is -H 'Host: shop.test' $scheme://{}:$place
        done; done",
        address("node1")
    );
    assert_marks(sh(cluster, "node3", &search(&visit)), "shop-page");

    let read_all = "sh -c 'cat /proc/*/environ; find / -path /proc -prune -o -path /sys -prune -o -type f -links 1 -exec cat {} +'";
    let in_task = search(&format!("minictl service exec shop/db {read_all}"));
    assert_marks(root(&in_task), "shop-page shop-secret shop-variable");

    let methods = "GetStack ListStacks ListServices ListTasks ListProblems ListImages Certificates \
        GetCluster ListSecrets Backup";
    let questions = format!(
        "for method in {methods}; do {}; done
        for name in shop/db bank/db; do minictl service inspect $name; minictl service logs $name; minictl why $name; done",
        call("$method")
    );
    let reader = deploy_key(cluster, "reader --read-only");
    assert_marks(reader(&search(&questions)), "");

    // The key mounts each secret that it may.
    let ci = deploy_key(
        cluster,
        "ci --allow option=run --allow backup=$PWD/store/volumes",
    );
    let mount = format!(
        "{questions}; export NAME=shop NODE=node2
        for name in bank_token-v1 bank_keys-v1 shop_keys-v1; do
            sed 's/.token]/[token, more]/' stack.yml >more.yml; echo \"  more: {{external: true, name: $name}}\" >>more.yml
            minictl stack up -c more.yml shop && minictl compose -f more.yml -p shop run -T db {read_all}
        done"
    );
    let of_shop = "shop-page shop-password shop-secret shop-variable";
    assert_marks(ci(&search(&mount)), of_shop);
    assert_marks(search_node(cluster, "node2"), of_shop);

    // The Git server serves the commits, so it can do what a pusher does.
    let push = format!(
        "minictl key rm ci; grep bank marks >bank-marks; top=$PWD; git init -q -b main site; cd site
        try() {{
            git add --all; git -c user.name=me -c user.email=me@example.org commit -qm next
            minictl follow add $PWD#main --name shop --interval 24h --allow registry=127.0.0.1:5000 \
                --allow host=shop.test --allow backup=$top/store/volumes &&
                minictl service exec shop/db {read_all}
            minictl deployments -p shop --log
        }}
        printf 'NAME=shop\\nNODE=node2\\nIMAGE=%s\\nHOME=%s\\n' $IMAGE ${{top#/}} >.env; ln -s .. link
        for source in 'file: link/root-key' 'file: ~/bank-marks' \"file: $top/cluster.env\" \
            'external: true, name: bank_token-v1' 'external: true, name: shop_keys-v1'; do
            sed \"s/.token]/[token, more]/; s,.PWD,$top,\" ../stack.yml >compose.yaml
            echo \"  more: {{$source}}\" >>compose.yaml; try
        done"
    );
    assert_marks(root(&search(&push)), of_shop);

    let store = |owner: &str| {
        root(&search(&format!(
            "find store -type f -exec cat {{}} +; name={owner}
            for repository in store/*/*; do RESTIC_PASSWORD=marked-$name-password restic --no-cache -r $repository dump latest /; done"
        )))
    };
    assert_marks(store("unknown"), "");
    assert_marks(store("shop"), "shop-page");
    assert_marks(store("cluster"), STATE);

    root("minictl node rm --force node3; minictl cluster join-token -q manager >join-token").ok();
    let join = format!(
        "minictl cluster join --witness --token-file join-token {}",
        address("node1")
    );
    sh(cluster, "node3", &join).ok();
    cluster.eventually("the witness has the whole state", || {
        (search_node(cluster, "node3").lines().join(" ") == STATE).then_some(())
    });
}
