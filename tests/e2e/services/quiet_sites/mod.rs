//! A site is watched, also if it has no visitors.

use tests::Cluster;
use tests::databases::{set_up, version};

use crate::services::applications::in_shop;
use crate::services::kit::cluster;
use crate::services::webhooks::webhook;

const FUNCTIONS: &str = r#"
    problems() { minictl doctor || true; }
    story() { minictl why web || true; }
    # The list has one problem, which contains this text.
    has_problem() {
        minictl doctor --format json | python3 -c 'import json, sys
for entry in json.load(sys.stdin): print(entry["Subject"], entry["Cause"], entry["Advice"])' >../list || true
        [ $(wc -l <../list) = 1 ] && grep -F "$1" ../list || { cat ../list; false; }
    }
    let_it_learn() { eventually prints 'it usually has status 200' story; }
"#;

/// `visit` is the only visitor, and judges each incident before mini is asked.
const WORDPRESS: &str = r#"
    visit() { curl -sSL -m 5 --resolve blog.test:8080:127.0.0.1 -w ' %{http_code} %{size_download}' "${@:2}" http://blog.test:8080$1 2>&1 || true; }
    sql() { minictl compose exec -T db mariadb -S /tmp/db -e "$1"; }
    in_web() { minictl compose exec -T web sh -ec "$1"; }
    install() {
        visit '/wp-admin/install.php?step=2' -m 60 -o /dev/null -d weblog_title=Blog -d user_name=me \
            -d admin_password=x -d admin_password2=x -d pw_weak=1 -d admin_email=me@example.org
    }
    is_repaired() { eventually prints 'Hello world' visit /; eventually minictl doctor; }

    minictl up -d --wait; install; let_it_learn; is_repaired
"#;

fn with_wordpress(script: &str) {
    let Some(mut cluster) = Cluster::start(1, 0) else {
        return;
    };
    cluster
        .registry(&["node1"])
        .push("databases", "1", &version("1"));

    let variables = format!("PROGRAMS={}/usr:/usr:ro\nINTERVAL=2s", set_up("wordpress"));
    cluster
        .host()
        .write_file("shop/compose.yaml", include_str!("wordpress.yaml"));
    cluster.host().write_file("shop/.env", variables);
    in_shop(
        &cluster,
        "node1",
        &format!("{FUNCTIONS}{WORDPRESS}{script}"),
    );
}

#[test]
fn a_quiet_wordpress_that_breaks_is_a_problem_until_it_is_repaired() {
    with_wordpress(
        r#"
        sql "update wp.wp_options set option_value = 'Sale' where option_name = 'blogname'"
        sleep 10; minictl doctor

        sql "set password for wp = password('other')"
        eventually has_problem 'the front page of blog.test:8080 answers with status 500'; prints ' 500 ' visit /
        sql "set password for wp = password('swordfish')"; is_repaired

        in_web 'mv /html/wp-content/themes /html/lost'
        eventually has_problem 'is empty'; prints ' 200 0' visit /
        minictl restart web; eventually has_problem 'is empty'; sleep 10; has_problem 'is empty'
        in_web 'mv /html/lost /html/wp-content/themes'; is_repaired

        in_web 'echo RedirectMatch ^/$ / >/html/.htaccess'
        eventually has_problem 'redirects in a loop'; prints 'redirects followed' visit /
        in_web 'rm /html/.htaccess'; is_repaired

        sql 'drop database wp; create database wp'
        eventually has_problem 'shows an installer'; prints Installation visit /
        install; is_repaired"#,
    );
}

#[test]
fn a_database_that_is_frozen_or_down_is_one_problem() {
    with_wordpress(
        r#"
        minictl compose exec -T db pkill -STOP mariadbd
        eventually has_problem 'does not answer'; sleep 10
        [ $(in_web 'cat /proc/net/tcp' | grep -c ':0CEA 01') = 1 ]
        minictl compose exec -T db pkill -CONT mariadbd; is_repaired

        minictl compose exec -T db sh -c 'mv /data/ib_logfile0 /data/lost; pkill -9 mariadbd' || true
        eventually has_problem 'service shop/web: the front page'; grep '^service shop/db' ../list
        prints 'it needs service shop/db' story
        minictl compose run --rm -T db mv /data/lost /data/ib_logfile0; minictl restart db; is_repaired

        minictl compose stop db; eventually has_problem 'shop/db it is stopped'"#,
    );
}

/// The web server of BusyBox, whose script `fail` has never worked.
const FILES: &str = r#"
    cat >compose.yaml <<'END'
services:
  web:
    image: $IMAGE
    init: true
    command: httpd -f -h /srv
    volumes: [pages:/srv]
    ports: [{target: 80, published: 8080, mode: http}]
    deploy:
      labels: {mini.http.probe-interval: 2s, mini.http.probe-path: /ready}
      placement: {constraints: [node.hostname == node2]}
      update_config: {monitor: 100ms}
volumes: {pages: }
END
    in_web() { minictl compose exec -T web sh -ec "cd /srv; $1"; }
    minictl up -d --wait
    in_web 'echo "<html></html>" >index.html; echo yes >ready; mkdir cgi-bin
        printf %s\\n \#!/bin/sh "echo Status: 500 Broken" echo >cgi-bin/fail; chmod +x cgi-bin/fail'
    let_it_learn; minictl doctor
"#;

#[test]
fn the_usual_page_outlasts_a_leader_and_changes_only_on_request() {
    let Some(cluster) = cluster(1, 1) else { return };
    let script = r#"
        in_web 'rm ready'; eventually has_problem 'the path /ready of *:8080 answers with status 404'
        refuses 'no front page' minictl service approve --page shop/web
        in_web 'echo yes >ready'; eventually minictl doctor
        [ -z "$(minictl requests --format '{{.Path}}' 2>/dev/null)" ]"#;
    in_shop(&cluster, "node1", &format!("{FUNCTIONS}{FILES}{script}"));

    cluster.lab("kill", ["node1"]).ok();
    cluster.lab("start", ["node1"]).ok();
    let script = r#"
        eventually minictl compose exec -T web sh -c 'echo soon >/srv/index.html'
        eventually has_problem 'run `minictl service approve --page shop/web`'
        minictl service approve --page shop/web; eventually minictl doctor"#;
    in_shop(&cluster, "node1", &format!("{FUNCTIONS}{script}"));
}

#[test]
fn a_release_fails_if_its_probe_path_does() {
    let Some(cluster) = cluster(1, 1) else { return };
    let script = r#"
        cat >compose.yaml <<'END'
services:
  web:
    image: $IMAGE
    init: true
    command: sh -c 'echo "<html></html>" >/srv/index.html; touch /srv/$FILE; rm -f /srv/$$LOST; exec httpd -f -h /srv'
    ports: [{target: 80, published: 8080, mode: http}]
    deploy:
      labels: {mini.http.probe-path: /$PROBED}
      update_config: {monitor: 100ms}
    x-gate-timeout: 20s
END
        FILE=ready PROBED=ready minictl up -d --wait
        FILE=other PROBED=ready refuses 'the probe-path of shop/web still fails' minictl up -d --wait
        curl -f http://127.0.0.1:8080/ready

        FILE=other PROBED=other minictl up -d --wait
        refuses 'the probe-path of shop/web' minictl service update --env-add LOST=other shop/web
        curl -f http://127.0.0.1:8080/other"#;
    in_shop(&cluster, "node1", &format!("{FUNCTIONS}{script}"));
}

#[test]
fn requests_that_have_never_worked_are_a_problem_only_if_several_visitors_get_nothing_else() {
    let Some(cluster) = cluster(1, 1) else { return };
    let script = r#"
        visit() { curl -s -o /dev/null -w '%{http_code}' --interface 127.0.0.$1 http://127.0.0.1:8080$2; }
        for _ in $(seq 30); do prints 500 visit 2 /cgi-bin/fail; done
        sleep 10; code 1 grep 'only errors' <(problems)

        visit 3 /cgi-bin/fail; visit 4 /cgi-bin/fail
        eventually has_problem 'its visitors get only errors: the last 32 requests'
        prints /cgi-bin/fail minictl requests shop/web
        prints 200 visit 2 /; eventually minictl doctor"#;
    in_shop(&cluster, "node1", &format!("{FUNCTIONS}{FILES}{script}"));
}

#[test]
fn a_restore_fails_if_a_site_is_not_what_it_was() {
    let Some(cluster) = cluster(1, 1) else { return };
    let script = format!("{FUNCTIONS}{FILES}minictl cluster backup -o ../cluster.backup");
    in_shop(&cluster, "node1", &script);
    cluster.on("node2", "cluster leave --without-volumes").ok();
    cluster.on("node2", "volume rm --force shop_pages").ok();

    let script = r#"
        refuses "these sites don't answer as they did" \
            minictl cluster restore --old-nodes forget --start-empty ../cluster.backup
        prints 404 curl -s http://127.0.0.1:8080/"#;
    in_shop(&cluster, "node2", script);
}

#[test]
fn the_restore_of_a_volume_waits_for_its_sites() {
    let Some(cluster) = cluster(1, 1) else { return };
    let script = r#"
        minictl volume snapshot --name good shop_pages
        in_web 'rm ready'; minictl volume snapshot --name unready shop_pages
        in_web 'rm index.html'; minictl volume snapshot --name bad shop_pages

        refuses "these sites don't answer as they did" minictl volume restore shop_pages unready
        refuses "these sites don't answer as they did" minictl volume restore shop_pages bad
        prints 404 curl -s http://127.0.0.1:8080/; prints down minictl site ls
        minictl volume restore shop_pages good
        prints '<html>' curl -s http://127.0.0.1:8080/; prints up minictl site ls --format '{{.Status}}'"#;
    in_shop(&cluster, "node1", &format!("{FUNCTIONS}{FILES}{script}"));
}

#[test]
fn without_a_webhook_the_heartbeat_stops_while_a_site_is_broken() {
    let Some(cluster) = cluster(1, 1) else { return };
    let monitor = webhook(cluster.host(), cluster.command("node1", "python3"));
    let beats = || monitor.stdout().matches("heartbeat").count();
    let run = |script: &str| in_shop(&cluster, "node1", &format!("{FUNCTIONS}{script}"));

    run(&format!(
        r#"{FILES}
        minictl alert set --heartbeat http://127.0.0.1:9000/ --after 1s
        refuses 'add --webhook' minictl alert test"#
    ));
    cluster.eventually("the monitor is called", || (beats() > 0).then_some(()));

    run(
        "minictl compose exec -T web rm /srv/index.html; eventually prints firing minictl alert status",
    );
    let before = beats();
    run("sleep 10; prints firing minictl alert status");
    assert_eq!(beats(), before);

    run("echo '<html></html>' | minictl compose exec -T web tee /srv/index.html");
    cluster.eventually("it is called again", || (beats() > before).then_some(()));
}

#[test]
fn small_posts_over_http2_get_the_maintenance_page() {
    let Some(cluster) = cluster(1, 0) else { return };
    let script = r#"
        . ./.env
        minictl service create -q --init --update-monitor 100ms --name web -p published=8443,target=80,mode=http \
            -l mini.http.host=shop.localhost -l mini.http.tls=internal -l mini.http.maintenance=Soon $IMAGE httpd -f
        post() { curl -sSk --http2 -d name=me https://shop.localhost:8443/order; }
        eventually post
        for _ in $(seq 50); do prints Soon post; done"#;
    in_shop(&cluster, "node1", script);
}

#[test]
fn a_full_disk_is_one_problem() {
    let Some(cluster) = cluster(1, 0) else { return };
    let script = r#"
        . ./.env; volumes=$MINI_DATA_ROOT/volumes; mkdir -p $volumes; mount -t tmpfs -o size=16m none $volumes
        minictl service create -q --init --update-monitor 100ms --name db --mount src=rows,dst=/d $IMAGE \
            sh -c 'while echo row >/d/next; do sleep 0.2; rm /d/next; sync; [ ! -e /d/end ] || exit 1; done; exit 1'
        code 1 cat /dev/zero >$volumes/_filler; touch $volumes/rows/_data/end
        eventually has_problem 'service db:'; grep 'is full' ../list

        rm $volumes/_filler $volumes/rows/_data/end; eventually minictl doctor
        minictl service rm db; eventually minictl volume rm rows; umount $volumes"#;
    in_shop(&cluster, "node1", &format!("{FUNCTIONS}{script}"));
}

#[test]
fn a_stuck_task_and_those_that_wait_for_it_are_one_problem() {
    let Some(cluster) = cluster(1, 0) else { return };
    let script = r#"
        cat >compose.yaml <<'END'
x-idle: &idle {image: $IMAGE, init: true, command: httpd -f}
services:
  db: {<<: *idle, deploy: {placement: {constraints: [node.labels.disk == ssd]}}}
  api: {<<: *idle, depends_on: [db]}
  web: {<<: *idle, depends_on: [api], ports: [{target: 80, published: 8080, mode: http}]}
END
        minictl stack up -d shop
        for _ in 1 2 3 4 5 6; do curl -s -m 3 http://127.0.0.1:8080/ || true; done
        eventually has_problem 'no suitable node'; grep '^service shop/db' ../list
        minictl node update --label-add disk=ssd node1
        eventually curl -s -m 3 http://127.0.0.1:8080/; eventually minictl doctor"#;
    in_shop(&cluster, "node1", &format!("{FUNCTIONS}{script}"));
}

/// Its front page needs no database, and without its settings it offers an installer.
#[test]
fn a_quiet_gitea_with_an_empty_volume_is_a_problem() {
    let Some(mut cluster) = Cluster::start(1, 0) else {
        return;
    };
    cluster
        .registry(&["node1"])
        .push("databases", "1", &version("1"));
    let variables = format!(
        "PROGRAMS={}/usr:/usr:ro\nGITEA={}",
        set_up("wordpress"),
        set_up("conda gitea 1.25.5")
    );
    cluster
        .host()
        .write_file("shop/compose.yaml", include_str!("gitea.yaml"));
    cluster.host().write_file("shop/.env", variables);

    let script = r#"
        visit() { curl -sSL http://127.0.0.1:8080/; }
        change() { minictl compose exec -T web sh -ec "$1"; minictl restart web; }
        minictl up -d --wait
        change 'mkdir -p /data/custom/conf; cp /tmp/app.ini /data/custom/conf/'
        let_it_learn; minictl doctor; prints 'Sign In' visit

        minictl compose exec -T web sh -c 'mkdir /data/lost; mv /data/custom /data/data /data/lost; kill 1' || true
        eventually has_problem 'shows an installer'; prints Installation visit
        change 'rm -rf /data/custom /data/data; mv /data/lost/* /data'
        prints 'Sign In' visit; eventually minictl doctor"#;
    in_shop(&cluster, "node1", &format!("{FUNCTIONS}{script}"));
}
