//! A single server is a cluster of one node, which is closed until another host needs it.
//! `tests/servers/scenarios/alone` reboots such a server, and lets it grow under visitors.

use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Output};

const SITE: &str = "http://10.66.0.11:8080/row";

/// Returns two hosts that are in no cluster, and a compose file with a site and a volume.
fn hosts() -> Option<Cluster> {
    let mut cluster = Cluster::unjoined_hosts(2)?;
    cluster.registry(&["node1", "node2"]);
    let file = format!(
        "name: shop
services:
  web:
    image: {BUSYBOX}
    init: true
    command: sh -c 'test -e /data/row || date +%N >/data/row; exec httpd -f -h /data'
    ports: [{{target: 80, published: 8080, mode: http}}]
    volumes: ['data:/data']
volumes: {{data: }}
"
    );
    cluster.host().write_file("shop/compose.yaml", file);
    Some(cluster)
}

#[track_caller]
fn in_shop(cluster: &Cluster, node: &str, script: &str) -> Output {
    let directory = cluster.host().path("shop");
    cluster.sh(node, &format!("cd {directory:?}; {script}"))
}

/// Returns the sockets of `node1`, without those of the registry and the resolver.
#[track_caller]
fn ports(cluster: &Cluster) -> String {
    let list = r"ss -Hlntu | awk '{ print $1, $5 }' | sed -E 's/ .*:/\//' | grep -vE '/(5000|10053)$' | sort -u | xargs";
    cluster.sh("node1", list).ok().text()
}

#[track_caller]
fn wait_for_ports(cluster: &Cluster, expected: &str) {
    cluster.eventually(&format!("node1 listens on {expected}"), || {
        (ports(cluster) == expected).then_some(())
    });
}

/// Returns the content of the volume, as a visitor on `node2` gets it.
#[track_caller]
fn visit(cluster: &Cluster, url: &str) -> String {
    cluster.eventually(&format!("{url} answers"), || {
        let answer = cluster.sh("node2", &format!("curl -fsm 3 {url}"));
        (answer.code == 0).then(|| answer.text())
    })
}

#[testkit::settings(tier = ci)]
#[test]
fn ports_are_open_only_while_another_host_needs_them() {
    let Some(cluster) = hosts() else {
        return;
    };
    in_shop(&cluster, "node1", "minictl plan").code(2);
    cluster.on("node1", "info").ok().has("inactive");

    let deployed = in_shop(&cluster, "node1", "minictl up -d --monitor 0s").ok();
    assert!(
        deployed.stderr.contains("cluster of one node"),
        "{deployed}"
    );
    cluster.on("node1", "stack ls").ok().has("shop");
    let row = visit(&cluster, SITE);
    let container = cluster.on("node1", "ps -q").ok().text();
    assert_eq!(ports(&cluster), "tcp/8080");

    let token = cluster.on("node1", "cluster join-token -q worker").ok();
    assert_eq!(ports(&cluster), "tcp/2377 tcp/8080");

    let join = format!("cluster join --token {} 10.66.0.11", token.text());
    cluster.on("node2", join).ok();
    assert_eq!(visit(&cluster, "http://10.66.0.12:8080/row"), row);
    wait_for_ports(
        &cluster,
        "tcp/2377 tcp/7946 tcp/7949 tcp/8080 udp/4789 udp/7946",
    );

    cluster.on("node2", "cluster leave").ok();
    cluster.on("node1", "node rm node2").ok();
    wait_for_ports(&cluster, "tcp/2377 tcp/8080");
    assert_eq!(visit(&cluster, SITE), row);
    assert_eq!(cluster.on("node1", "ps -q").ok().text(), container);
}

#[test]
fn only_a_valid_change_creates_the_cluster_and_two_at_once_share_it() {
    let Some(cluster) = hosts() else {
        return;
    };
    for line in [
        "minictl stack up --dry-run",
        "minictl stack plan",
        "minictl stack ls",
        "echo 'services: [' | minictl stack up -c - shop",
        "echo 'services: [' | minictl up -d -f - -p shop",
    ] {
        assert_ne!(in_shop(&cluster, "node1", line).code, 0, "{line}");
    }
    in_shop(&cluster, "node1", "minictl compose --dry-run up -d").ok();
    in_shop(&cluster, "node1", "minictl compose run web true")
        .refused(1, &["not deployed", "--local"]);
    cluster.on("node1", "info").ok().has("inactive");

    let both =
        "echo 1 | minictl secret create one - & echo 2 | minictl secret create two -; wait $!";
    cluster.sh("node1", both).ok();
    let secrets = cluster.on("node1", "secret ls --format {{.Name}}").ok();
    assert_eq!(secrets.lines(), ["one", "two"]);
    assert_eq!(ports(&cluster), "");
}

#[testkit::settings(tier = ci)]
#[test]
fn a_server_gets_a_project_only_on_request() {
    let Some(cluster) = hosts() else {
        return;
    };
    let on_server = |script: &str| in_shop(&cluster, "node1", script);
    let check_without_daemon = || {
        cluster.lab("kill", "node1").ok();
        on_server("minictl up -d").refused(1, &["whether shop is a stack", "--local"]);
        on_server("minictl ps -aq").ok().prints("");

        on_server("minictl up -d --local").refused(0, &["mode: http", "needs a server"]);
        on_server("minictl compose ps").ok().has("shop-web-1");
        on_server("minictl down -v").ok();
        cluster.lab("start", "node1").ok();
    };

    check_without_daemon();
    let once = format!("services: {{test: {{image: '{BUSYBOX}', command: sh -c 'exit 7'}}}}");
    cluster.host().write_file("shop/once.yaml", once);
    let run_once = "minictl up -f once.yaml -p once --exit-code-from test";
    on_server(run_once).code(7);
    on_server("minictl down -p once; minictl info")
        .ok()
        .has("inactive");

    cluster.create_config("node1", "first").ok();
    check_without_daemon();
    cluster.wait_until_ready("node1", "node1");
    on_server(run_once).code(7);
    on_server("minictl ps -a").ok().has("once-test-1");
    on_server("minictl service ls -q").ok().prints("");
}

#[test]
fn a_daemon_that_is_killed_while_it_creates_the_cluster_can_create_it_again() {
    let Some(cluster) = Cluster::unjoined_hosts(1) else {
        return;
    };
    let pid = cluster.pid("node1");
    let kill = format!(
        "echo 1 | timeout 5 minictl config create one - &
        until [ -e $MINI_DATA_ROOT/cluster/node.json ]; do :; done; kill -9 {pid}; wait"
    );
    cluster.sh("node1", &kill).ok();

    cluster.lab("start", ["node1"]).ok();
    cluster.create_config("node1", "two").ok();
    cluster.wait_until_ready("node1", "node1");
}

#[test]
fn a_deploy_key_opens_the_port_of_the_manager_and_no_other() {
    let Some(cluster) = hosts() else {
        return;
    };
    cluster
        .on("node1", "key create bad/name --stack shop")
        .refused(1, &["not a valid name"]);
    assert_eq!(ports(&cluster), "");

    let create = "key create ci --stack shop --allow host=* --allow port=8080/http --allow registry=127.0.0.1:5000";
    let key = cluster.on("node1", create).ok();
    assert!(key.stderr.contains("10.66.0.11:2377"), "{key}");

    let deploy = format!(
        "unset MINI_HOST; MINI_KEY={} minictl up -d --monitor 0s",
        key.text()
    );
    in_shop(&cluster, "node2", &deploy).ok();
    visit(&cluster, SITE);
    assert_eq!(ports(&cluster), "tcp/2377 tcp/8080");
}

#[test]
fn a_cluster_that_cannot_be_opened_stays_closed_and_the_advice_opens_it() {
    let Some(cluster) = hosts() else {
        return;
    };
    in_shop(&cluster, "node1", "minictl stack up --monitor 0s").ok();
    let container = cluster.on("node1", "ps -q").ok().text();
    let second = "ip link add docker0 type bridge; ip address add 172.17.0.1/16 dev docker0";
    cluster.sh("node1", second).ok();

    let refusals: [(&str, &[&str]); 4] = [
        ("key create ci --stack shop", &["several addresses"]),
        (
            "cluster join-token worker",
            &["several addresses", "minictl cluster init"],
        ),
        (
            "cluster init --advertise-addr eth0 --listen-addr 0.0.0.0:8080",
            &["listen on 0.0.0.0:8080", "--listen-addr"],
        ),
        (
            "cluster init --advertise-addr eth0 --autolock",
            &["keeps its settings", "cluster update"],
        ),
    ];
    for (line, words) in refusals {
        cluster.on("node1", line).refused(1, words);
        assert_eq!(ports(&cluster), "tcp/8080", "{line}");
    }

    assert_eq!(
        cluster.on("node1", "key ls --format {{.Name}}").ok().text(),
        ""
    );

    // Behind NAT, the address is not one of the host. A mistyped one can be corrected.
    let opened = cluster.on("node1", "cluster init --advertise-addr 192.0.2.1");
    opened.ok().has("192.0.2.1:2377");
    let again = "cluster init --advertise-addr eth0";
    cluster
        .on("node1", again)
        .refused(1, &["--force-new-cluster"]);
    cluster
        .on("node1", format!("{again} --force-new-cluster"))
        .ok();

    let token = cluster.on("node1", "cluster join-token worker");
    token.ok().has("10.66.0.11:2377");
    assert_eq!(cluster.on("node1", "ps -q").ok().text(), container);
}

#[test]
fn a_backup_file_replaces_a_damaged_log_and_the_volumes_keep_their_newer_data() {
    check_restore_after_damage("minictl cluster backup -o ../saved", "../saved");
}

#[test]
fn a_repository_replaces_a_damaged_log_and_the_volumes_keep_their_newer_data() {
    let back_up = r#"
        mkdir ../volumes ../cluster; echo RESTIC_PASSWORD=swordfish >../backup.env; echo RESTIC_PASSWORD=herring >../cluster.env
        sed -i "s|^volumes: .*|volumes: {data: {x-backup: {repo: $(dirname $PWD)/volumes, schedule: '@yearly', secret: backup}}}|" compose.yaml
        echo 'secrets: {backup: {file: ../backup.env}}' >>compose.yaml
        minictl stack up --monitor 0s; minictl volume backup shop_data
        minictl cluster backup --repo $(dirname $PWD)/cluster --secret-file ../cluster.env"#;
    check_restore_after_damage(
        back_up,
        "--repo $(dirname $PWD)/cluster --secret-file ../cluster.env",
    );
}

fn check_restore_after_damage(back_up: &str, source: &str) {
    let Some(cluster) = hosts() else {
        return;
    };
    let prepare = format!(
        "minictl stack up --monitor 0s
        echo swordfish | minictl secret create password -
        {back_up}
        minictl exec web sh -c 'echo newer >/data/row'"
    );
    in_shop(&cluster, "node1", &prepare).ok();
    let node = cluster.on("node1", "node ls -q").ok().text();

    cluster.lab("kill", ["node1"]).ok();
    let damage = "printf damage | dd of=$(ls $MINI_DATA_ROOT/cluster/raft/log/wal-*.seg) bs=1 seek=200 conv=notrunc";
    cluster.sh("node1", damage).ok();
    cluster.lab("start", ["node1"]).ok();
    let refused = cluster.on("node1", "stack ls");
    refused.refused(1, &["the log is damaged", "cluster leave --force"]);
    assert_eq!(visit(&cluster, SITE), "newer");

    let restore = format!("minictl cluster leave --force; minictl cluster restore {source}");
    in_shop(&cluster, "node1", &restore).ok();
    assert_eq!(visit(&cluster, SITE), "newer");
    assert_eq!(cluster.on("node1", "node ls -q").ok().text(), node);
    cluster.on("node1", "secret ls").ok().has("password");
    assert_eq!(ports(&cluster), "tcp/8080");
}

#[test]
fn a_stack_removes_the_volumes_that_it_has_taken_over_from_a_project() {
    let Some(cluster) = hosts() else {
        return;
    };
    let write = "minictl up -d --local; minictl exec web sh -c 'until [ -s /data/row ]; do sleep 0.1; done; cat /data/row' >../row";
    in_shop(&cluster, "node1", write).ok();
    let row = in_shop(&cluster, "node1", "cat ../row").ok().text();
    in_shop(
        &cluster,
        "node1",
        "minictl down; minictl stack up --monitor 0s",
    )
    .ok();
    assert_eq!(visit(&cluster, SITE), row);

    in_shop(&cluster, "node1", "minictl down --volumes").ok();
    let data = cluster.sh("node1", "find $MINI_DATA_ROOT/volumes -name row");
    assert_eq!(data.ok().text(), "");
}
