//! The commands that take the name of a service, on a server and from a laptop.

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;
use tests::sshd::SshLab;

use crate::services::applications::{in_shop, shop_script};
use crate::services::kit::{address, cluster};

/// `db` listens only on its loopback address, and runs as another user than root.
const SHOP: &str = r#"
    cat >compose.yaml <<END
x-base: &base
  image: $IMAGE
  init: true
  deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
services:
  web:
    <<: *base
    command: [sh, -c, 'echo page \${V:-1} >/srv/index.html; echo web is up; exec httpd -f -h /srv']
    ports: [{target: 80, published: 8080, mode: http}]
    deploy: {labels: {mini.http.host: shop.test}, update_config: {monitor: 100ms}}
  db:
    <<: *base
    user: '1000'
    command: [sh, -c, 'echo rows >/tmp/index.html; exec httpd -f -p 127.0.0.1:5432 -h /tmp']
END
    page() { curl -sS -w ' %{http_code}' -H 'Host: shop.test' http://$SERVER:8080/; }
    story() { minictl why db --since 1h || true; }
    minictl up -d --wait ${LOCAL:-}
"#;

const NAMES: &str = r#"
    eventually prints 'web is up' minictl logs web
    prints 1000 minictl exec db id -u
    prints 'A=b' minictl exec -e A=b db env
    echo typed | prints typed minictl exec -i db cat
    code 7 minictl exec db sh -c 'exit 7'
    echo copied >note; minictl cp note web:/srv/; prints copied minictl exec web cat /srv/note
    prints httpd minictl top web
    refuses 'did you mean `web`' minictl why wep
    refuses 'did you mean `web`' minictl restart db wep
    refuses 'did you mean `web`' minictl cp wep:/srv/index.html copy
    minictl restart web; eventually code 1 minictl exec web test -e /no/such/file
"#;

const PORT_FORWARD: &str = r#"
    refuses 'did you mean `db`' minictl port-forward dp 5432
    minictl port-forward db 15432:5432 >../forwarding 2>&1 & forward=$!
    eventually prints rows curl -fsS http://127.0.0.1:15432/
    refuses 'for another one' minictl port-forward db 15432:5432
    if setpriv --reuid 65534 curl -q -fsS http://127.0.0.1:15432/; then exit 1; fi
    eventually prints 'belongs to another user' cat ../forwarding

    head -c 3M /dev/urandom >large; minictl exec -i db sh -c 'cat >/tmp/large' <large
    curl -fsS http://127.0.0.1:15432/large | cmp - large
    minictl restart db; eventually prints rows curl -fsS http://127.0.0.1:15432/
    kill $forward; wait $forward || true
"#;

const DEBUG: &str = r#"
    tools() { minictl debug --image $IMAGE db "$@"; }
    prints rows tools cat /proc/1/root/tmp/index.html </dev/null
    prints rows tools wget -qO- http://127.0.0.1:5432/ </dev/null
    echo ps | prints 'httpd -f -p' tools
    code 3 tools sh -c 'exit 3' </dev/null

    has_tools() { minictl exec db ps | grep -q 'sleep 99[9]'; }
    for signal in HUP KILL; do
        minictl debug --image $IMAGE db sleep 999 </dev/null & session=$!
        eventually has_tools; kill -$signal $session; wait $session || true
        eventually code 1 has_tools
    done

    tools sleep 999 </dev/null 2>../said & session=$!
    eventually has_tools; minictl restart db
    ended=0; wait $session || ended=$?; [ $ended = 137 ]; prints 'has stopped or was replaced' cat ../said
"#;

const MAINTENANCE: &str = r#"
    refuses 'has no deployed site' minictl maintenance on db
    minictl maintenance on --page 'Back at noon'; prints 'Back at noon' page; prints 503 page
    prints 'is in maintenance' sh -c 'minictl compose ps 2>&1'
    prints maintenance minictl site ls; prints 'maintenance off' minictl why web

    V=2 minictl up -d --wait; prints 'Back at noon' page
    minictl maintenance off; prints 'page 2' page; prints live minictl site ls
"#;

/// The history keeps one start of a service for each ten seconds.
const SCALING: &str = r#"
    sleep 10; V=other minictl compose scale web=2
    eventually prints 'web got a new container' story
    story >../story; code 1 grep 'deployment 3' ../story
    minictl compose scale web=1
"#;

const TIMELINE: &str = r#"
    prints 'deployment 2 of shop began' story
    eventually prints 'web was switched off' story; prints 'web was switched on' story

    code 3 env V='3; exit 5' minictl up -d --wait
    prints 'deployment 3 of shop began' story; prints 'result: ' story
    eventually prints 'web exited with code 5' story

    echo 'services: {web: {healthcheck: {test: exit 1, interval: 100ms, retries: 1}}}' >../sick.yaml
    code 3 minictl compose -f compose.yaml -f ../sick.yaml up -d --wait
    eventually prints 'web became unhealthy' story
    refuses 'did you mean `web`' minictl stats --since 1h wep
"#;

fn script(server: &str, parts: &[&str]) -> String {
    format!("IMAGE={BUSYBOX}; SERVER={server}{SHOP}{}", parts.concat())
}

#[test]
fn a_project_has_one_name_for_each_service() {
    let Some(mut cluster) = Cluster::unjoined_hosts(1) else {
        return;
    };
    cluster.registry(&["node1"]);

    let exact_name = r#"
        minictl pause db; minictl unpause db; minictl kill db; minictl stop web
        eventually prints 'web was stopped' story
        for line in 'db was paused' 'db was unpaused' 'db was killed'; do prints "$line" story; done
        refuses 'is not running' minictl pause web; refuses 'is not paused' minictl unpause web
        minictl start db web

        mkdir ../blog; cp compose.yaml ../blog
        (cd ../blog; refuses 'not deployed yet' minictl why web; refuses 'has no container' minictl stop web)

        for verb in 'maintenance on' 'deployments' 'rollback'; do refuses 'only for a stack' minictl $verb; done

        minictl run -d --name db --init $IMAGE sleep 999; prints 0 minictl exec db id -u
        code 1 sh -c 'minictl exec db id -u | grep 1000'
        refuses 'one command for each' minictl stop web db
        refuses 'did you mean `web`' minictl logs wep
        minictl rm -f db; minictl down; [ -z "$(minictl ps -aq)" ]"#;
    let script = script("127.0.0.1", &[NAMES, PORT_FORWARD, DEBUG, exact_name]);
    in_shop(&cluster, "node1", &format!("LOCAL=--local; {script}"));
}

#[test]
fn a_stack_has_one_name_for_each_service_from_a_laptop() {
    let Some(cluster) = cluster(1, 2) else { return };
    cluster.on("node3", "cluster leave").ok();
    let manager = address("node1");
    let lab = SshLab::start(&cluster, "node3", &[("node1", &manager)]);

    let requests = "eventually prints shop/web minictl requests shop.test --format '{{.Service}}'";
    let maintenance_until_down = r#"
        minictl maintenance on; prints 'in maintenance' sh -c 'minictl doctor || true'
        eventually prints 'maintenance shop.test' sh -c 'minictl ui || true'
        minictl down; minictl up -d --wait; prints 'page 1' page
"#;
    let stored_variables = r#"
        echo V=laptop >.env; echo V=stored | minictl env --from -; prints 'page stored' page
        minictl env --no-deploy V=next; minictl up -d --wait; prints 'page next' page
"#;
    let refused_login = r#"
        code 1 minictl -H stranger@node1 node ls 2>../said
        [ $(grep -c 'Permission denied' ../said) = 1 ]; code 1 grep -i 'broken pipe' ../said"#;
    let parts = [
        NAMES,
        PORT_FORWARD,
        DEBUG,
        MAINTENANCE,
        SCALING,
        TIMELINE,
        requests,
        maintenance_until_down,
        stored_variables,
        refused_login,
    ];
    lab.laptop(&shop_script(&cluster, &script(&manager, &parts)))
        .ok();
    let on_worker = format!(
        "export IMAGE={BUSYBOX} COMPOSE_PROJECT_NAME=blog; refuses 'run this on a manager' minictl why web"
    );
    in_shop(&cluster, "node2", &on_worker);

    for node in ["node1", "node2"] {
        cluster
            .on(node, "ps -aq --filter is-task=false")
            .ok()
            .prints("");
    }
}

#[test]
fn a_deploy_key_has_logs_and_maintenance_but_no_way_into_a_task() {
    let Some(cluster) = cluster(1, 0) else { return };
    let create = "key create ci --stack shop --allow host=shop.test --allow port=8080/http \
        --allow registry=127.0.0.1:5000";
    let key = cluster.on("node1", create).ok().text();
    let manager = address("node1");

    let limits = r#"
        eventually prints 'web is up' minictl logs web
        refuses 'did you mean `web`' minictl logs wep
        refuses 'deploy key' minictl debug --image $IMAGE db true
        refuses 'deploy key' timeout 60 minictl port-forward db 5432
        refuses 'deploy key' minictl port-forward --internal-step connect db 5432 </dev/null
        code 1 minictl maintenance on -p blog"#;
    let login = format!("export MINI_KEY={key} MINI_HOST=tcp://{manager}");
    let script = script(&manager, &[MAINTENANCE, limits]);
    in_shop(&cluster, "node1", &format!("{login}; {script}"));
}

#[test]
fn a_context_reaches_a_stack_but_no_container_through_another_manager() {
    let Some(mut cluster) = Cluster::start(3, 1) else {
        return;
    };
    cluster.registry(&["node1", "node2", "node3"]);
    cluster.on("node4", "cluster leave").ok();
    let addresses = ["node1", "node2", "node3"].map(|node| (node, address(node)));
    let servers = addresses
        .each_ref()
        .map(|(node, address)| (*node, address.as_str()));
    let lab = SshLab::start(&cluster, "node4", &servers);
    let on_laptop = |script: &str| {
        let script = format!("unset MINI_HOST; export XDG_CONFIG_HOME=$PWD/../config\n{script}");
        lab.laptop(&shop_script(&cluster, &script)).ok();
    };

    let create =
        "minictl context create prod --endpoint ssh://root@node1; minictl context use prod";
    on_laptop(&format!("{create}; {}", script("", &[])));
    cluster.sh("node1", "ip link set eth0 down").ok();
    on_laptop(
        r#"
        eventually prints Leader minictl node ls
        prints 'goes to the manager root@node' sh -c 'minictl deployments 2>&1'
        refuses 'is not a stack' minictl up -d -p blog
        refuses 'another manager' minictl stop other"#,
    );
    cluster.sh("node1", "ip link set eth0 up").ok();
}

#[test]
fn the_server_of_a_context_cannot_send_commands_to_another_cluster() {
    let Some(cluster) = Cluster::start(2, 1) else {
        return;
    };
    cluster.on("node3", "cluster leave").ok();
    let production = address("node1");
    let lab = SshLab::start(&cluster, "node3", &[("node1", &production)]);

    // `staging` gives the answer of the real manager node2, and then refuses logins.
    let answer = cluster.on("node2", "internal managers").ok().text();
    cluster.host().write_file("answer", answer);
    lab.laptop(&shop_script(
        &cluster,
        r#"unset MINI_HOST; export XDG_CONFIG_HOME=$PWD/config
        cp ../answer .; grep node1 answer
        printf '#!/bin/sh\ncase "$*" in *root@staging*managers*) cat %s || exit 255;; *root@staging*) exit 255;; *) exec %s "$@";; esac' \
            $PWD/answer $(command -v ssh) >ssh
        chmod +x ssh; PATH=$PWD:$PATH
        echo rows | minictl -H root@node1 secret create bank -

        minictl context create staging --endpoint root@staging
        code 1 minictl --context staging secret ls
        rm answer
        refuses "doesn't confirm" minictl --context staging secret rm bank
        minictl -H root@node1 secret rm bank"#,
    ))
    .ok();
}
