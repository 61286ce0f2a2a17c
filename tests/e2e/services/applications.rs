//! The commands for a project act on a stack too, and a stack carries the files of its project.

use std::fs;

use tests::cluster_registry::BUSYBOX;
use tests::images::repository;
use tests::sshd::SshLab;
use tests::{Cluster, Running, wait};

use crate::services::kit::{address, cluster, wait_for_copy};

testkit::module_settings!(tier = ci);

/// `web` runs on the worker, and `db` has its data there.
const SHOP: &str = "
x-idle: &idle
  image: $IMAGE
  init: true
  command: [sh, -c, 'echo started $$ROLE; exec sleep 9999']
  deploy:
    placement: {constraints: [node.hostname == node2]}
    update_config: {monitor: 100ms}
    rollback_config: {monitor: 100ms}
services:
  web:
    <<: *idle
    environment: {ROLE: web}
    secrets: [password]
    volumes: ['./html:/srv:ro', './app.conf:/etc/app.conf:ro']
  db:
    <<: *idle
    environment: {ROLE: db}
    volumes: ['./data:/data', './data/logs:/logs', './db.conf:/etc/db.conf']
secrets: {password: {content: swordfish}}
";

/// Writes the project unless its folder exists, and returns the command that runs a script there.
pub(super) fn shop_script(cluster: &Cluster, script: &str) -> String {
    let host = cluster.host();
    if !host.path("shop").exists() {
        host.write_file("shop/compose.yaml", SHOP);
        host.write_file("shop/.env", format!("IMAGE={BUSYBOX}"));
        host.write_file("shop/html/index.html", "first");
        host.write_file("shop/app.conf", "workers=1");
        host.write_file("shop/db.conf", "cache=1");
        host.write_file("shop/data/seed", "seed");
    }
    let checks = repository().join("tests/compat/clients/checks");
    let script = format!(
        ". {checks:?}; cd {:?}; set -x
        code() {{ local status=0; \"${{@:2}}\" || status=$?; [ $status = $1 ]; }}
        with_stderr() {{ \"$@\" 2>&1; }}
        {script}",
        host.path("shop")
    );
    let file = host.write_file("script.sh", script);
    format!("bash -euo pipefail {file:?} </dev/null")
}

/// Runs a script in the folder of the project, on a node.
#[track_caller]
pub(super) fn in_shop(cluster: &Cluster, node: &str, script: &str) {
    let mut command = cluster.command(node, "sh");
    command.args(["-ec", &shop_script(cluster, script)]);
    Running::start(command).wait_for(wait::timeout() * 4).ok();
}

/// What must work the same on a manager, and from a laptop.
const EVERY_DAY: &str = r#"
    minictl up -d
    prints shop minictl stack ls
    prints 'nothing to change' minictl up -d
    [ "$(minictl compose ps --format '{{.Service}} {{.Node}} {{.State}}' | xargs)" = 'db node2 running web node2 running' ]
    eventually prints 'web.1@node2' minictl compose logs web
    [ "$(minictl compose logs --no-log-prefix web)" = 'started web' ]
    prints first minictl compose exec web cat /srv/index.html
    [ "$(echo typed | minictl compose exec web cat)" = typed ]
    code 7 minictl compose exec db sh -c 'exit 7'
    refuses 'did you mean' minictl compose exec wbe true
    prints 'sleep 9999' minictl compose top db
    prints shop/web.1 minictl compose stats --no-stream web

    mkdir -p ../in/sub; echo 1 >../in/sub/a; ln -s sub/a ../in/link; head -c 3M /dev/urandom >../in/big
    minictl compose cp ../in web:/tmp; minictl compose cp ../in/. web:/copy
    minictl compose cp web:/tmp/in ../back; diff -r --no-dereference ../in ../back
    minictl compose cp web:/copy - | minictl compose cp - db:/tmp
    prints 1 minictl compose exec db cat /tmp/copy/link
    refuses /nothing minictl compose cp web:/nothing ../file; [ ! -e ../file ]
    refuses read-only minictl compose cp ../in/big web:/srv

    minictl compose exec db sh -c 'echo row >/data/rows'
    prints 'row db' minictl compose run --rm db sh -c 'echo $(cat /data/rows) $ROLE'
    prints 'swordfish workers=1 x' minictl compose run -e A=x web sh -c 'echo $(cat /run/secrets/password) $(cat /etc/app.conf) $A'
    minictl compose run web ping -c1 db
    minictl compose run db cat <../in/big | cmp - ../in/big
    code 7 minictl compose run db sh -c 'echo out; echo err >&2; exit 7' >../out 2>../err
    [ "$(cat ../out)" = out ]; grep -qx err ../err
    refuses nothing minictl compose run --entrypoint /nothing db
    minictl compose run db sh -c 'trap "exit 9" TERM; echo ready; sleep 600 & wait' >../log &
    eventually grep ready ../log
    prints 'nothing to change' minictl up -d --remove-orphans
    kill $!; code 9 wait $!
    { eventually grep '/ #' ../screen; echo 'stty size; exit 5'; eventually grep ended ../screen; } |
        script -qc 'stty rows 40 cols 132; minictl compose run db sh; echo $? ended' /dev/null >../screen
    prints '40 132' cat ../screen; prints '5 ended' cat ../screen

    minictl compose restart web
    minictl compose exec web test ! -e /copy
    echo second >html/index.html; minictl up -d
    prints second minictl compose exec web cat /srv/index.html
    prints 'nothing would change' minictl plan
    minictl rollback; prints first minictl compose exec web cat /srv/index.html
    prints 'rollback to 1' minictl deployments; code 2 minictl plan
    minictl down
    prints 'NAME' minictl service ls; [ -z "$(minictl service ls -q)" ]"#;

#[test]
fn the_verbs_of_a_project_act_on_a_stack() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    in_shop(&cluster, "node1", EVERY_DAY);
    cluster.eventually("the worker has no copies of files", || {
        let copies = cluster.sh("node2", "ls $MINI_DATA_ROOT/project-files");
        copies.ok().text().is_empty().then_some(())
    });
}

#[testkit::settings(tier = release)]
#[test]
fn the_same_verbs_work_over_ssh() {
    let Some(cluster) = cluster(1, 2) else {
        return;
    };
    cluster.on("node3", "cluster leave").ok();
    let manager = address("node1");
    let lab = SshLab::start(&cluster, "node3", &[("node1", &manager)]);
    lab.laptop(&shop_script(&cluster, EVERY_DAY)).ok();
}

#[test]
fn files_are_versioned_and_data_is_never_overwritten() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    in_shop(
        &cluster,
        "node1",
        r#"
        on() { minictl compose exec "$@"; }
        minictl stack up
        prints 'seed cache=1' on db sh -c 'echo $(cat /data/seed) $(cat /etc/db.conf)'
        on db sh -c 'echo row >/data/rows; echo line >/logs/today'
        prints line on db cat /data/logs/today
        [ ! -e data/rows ]
        refuses 'Read-only' on web touch /srv/new

        # Another checkout has other times, and no data.
        mkdir ../ci; cp -r compose.yaml .env html app.conf db.conf ../ci
        prints 'nothing to change' minictl stack up -c ../ci/compose.yaml shop

        echo second >html/index.html
        code 2 minictl stack plan >../plan; grep -q 'update service shop/web' ../plan; refuses '' grep shop/db ../plan
        prints first on web cat /srv/index.html
        minictl stack up; prints second on web cat /srv/index.html
        minictl rollback -p shop; prints first on web cat /srv/index.html

        echo mine >data/rows; refuses 'have changed ./data/rows' minictl stack up; rm data/rows
        sed 's|\./data|./other|g' compose.yaml >renamed.yaml
        refuses 'shop_files.data' minictl stack up -c renamed.yaml
        mv app.conf ..; refuses "./app.conf: the source of this read-only mount doesn't exist" minictl stack up; mv ../app.conf .

        # The data moves like any volume, and outlives its stack.
        sed -i '/placement/d' compose.yaml; minictl up -d
        eventually prints shop_files.data minictl volume ls --cluster
        minictl volume move shop_files.data node1
        prints node1 minictl compose ps --format '{{.Node}}' db
        prints row minictl compose run db cat /data/rows
        minictl down; minictl container prune -f; minictl volume prune -af
        echo mine >data/rows; refuses 'have changed ./data/rows' minictl up -d; rm data/rows
        rm db.conf; sed 's|\./data|./other|g' compose.yaml >renamed.yaml
        refuses 'the data of ./data' minictl up -d -f renamed.yaml
        minictl up -d; prints row on db cat /data/rows; prints cache=1 on db cat /etc/db.conf
        minictl down"#,
    );
}

#[test]
fn the_data_of_a_bind_mount_is_replicated_and_outlasts_down_with_volumes() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let file = format!(
        "services:
  db:
    image: {BUSYBOX}
    init: true
    command: sleep 9999
    volumes:
      - {{type: bind, source: ./data, target: /data, x-replicate: {{every: 1s}}}}
      - named:/named
      - /anonymous
    deploy: {{update_config: {{monitor: 100ms}}}}
volumes: {{named: {{x-replicate: {{every: 1s}}}}}}"
    );
    cluster.host().write_file("shop/compose.yaml", file);
    in_shop(&cluster, "node1", "minictl up -d");
    wait_for_copy(&cluster, "shop_files.data");
    wait_for_copy(&cluster, "shop_named");
    in_shop(
        &cluster,
        "node1",
        r#"
        left() { [ "$(minictl volume ls --cluster --format '{{.Name}}' | xargs)" = "$1" ]; }
        eventually prints shop_db.1.anonymous minictl volume ls --cluster
        minictl compose --dry-run down -v; prints shop minictl stack ls
        minictl down -v; eventually left shop_files.data

        minictl up -d; eventually prints shop_db.1.anonymous minictl volume ls --cluster
        minictl down; minictl down -v; eventually left shop_files.data"#,
    );
}

#[test]
fn data_that_only_commands_write_stays_together() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let file = format!(
        "services:
  tool: {{image: '{BUSYBOX}', volumes: ['a:/a', 'b:/b'], deploy: {{replicas: 0}}}}
volumes: {{a: , b: }}"
    );
    cluster.host().write_file("shop/compose.yaml", file);
    in_shop(
        &cluster,
        "node1",
        r#"
        are_on() { [ "$(minictl volume ls --cluster --format '{{.Node}}' | xargs)" = "$1 $1" ]; }
        minictl up -d; minictl node update --availability pause node2
        minictl compose run tool sh -c 'echo -n one >/a/f; echo two >/b/f'
        minictl node update --availability active node2; eventually are_on node1
        minictl volume move shop_a node2
        prints onetwo minictl compose run tool cat /a/f /b/f; are_on node2
        minictl down
        eventually refuses 'has left volume shop_' minictl plan --local"#,
    );
}

#[test]
fn profiles_have_data_of_their_own_and_a_rollback_has_no_canaries() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let file = format!(
        "x-idle: &idle {{image: '{BUSYBOX}', init: true, command: sleep 9999, deploy: {{update_config: {{monitor: 100ms}}}}}}
services:
  web: {{<<: *idle, scale: 2, x-canary: {{replicas: 1}}, volumes: ['./page:/page:ro']}}
  one: {{<<: *idle, profiles: [one], volumes: ['./one:/data']}}
  two: {{<<: *idle, profiles: [two], volumes: ['./two:/data']}}"
    );
    cluster.host().write_file("shop/compose.yaml", file);
    in_shop(
        &cluster,
        "node1",
        r#"
        echo good >page
        prints "./one doesn't exist" with_stderr minictl stack up --profile one
        eventually prints shop_files.one minictl volume ls --cluster
        minictl stack up --profile two
        echo bad >page; minictl stack up; minictl service approve shop/web
        minictl rollback
        for index in 1 2; do prints good minictl compose exec --index $index web cat /page; done"#,
    );
}

#[test]
fn a_container_sees_the_same_in_a_project_and_in_a_stack() {
    let Some(cluster) = cluster(1, 0) else {
        return;
    };
    let file = format!(
        "services:
  web:
    image: {BUSYBOX}
    command: sleep 9999
    init: true
    environment: {{A: b}}
    working_dir: /tmp
    user: '7:8'
    group_add: ['9']
    hostname: web
    domainname: example.org
    read_only: true
    tmpfs: ['/scratch:size=1m']
    volumes: ['./app.conf:/etc/app.conf:ro']
    networks: {{default: {{aliases: [www]}}}}
    secrets: [{{source: key, mode: 0440, uid: '7'}}]
    configs: [{{source: settings, target: /etc/settings}}]
    cap_drop: [CHOWN]
    cap_add: [NET_ADMIN]
    security_opt: [no-new-privileges]
    sysctls: {{net.core.somaxconn: 99}}
    ulimits: {{nofile: 99}}
    shm_size: 2m
    oom_score_adj: 7
    dns_search: example.org
    extra_hosts: ['other:192.0.2.1']
    deploy: {{update_config: {{monitor: 100ms}}}}
secrets: {{key: {{content: swordfish}}}}
configs: {{settings: {{content: verbose}}}}"
    );
    cluster.host().write_file("shop/compose.yaml", file);
    cluster.host().write_file("shop/app.conf", "workers=1");
    in_shop(
        &cluster,
        "node1",
        r#"
        look='echo $A; pwd; id; hostname; ulimit -n; cat /etc/app.conf /etc/settings /run/secrets/key /proc/1/oom_score_adj
            cat /proc/sys/kernel/domainname /proc/sys/net/core/somaxconn; stat -c "%u %a" /run/secrets/key /etc/settings
            grep -E "^(Cap|NoNewPrivs|Seccomp:)" /proc/1/status; df -k /scratch /dev/shm | awk "{print \$2, \$6}"
            grep search /etc/resolv.conf; grep other /etc/hosts; nslookup -type=a www. >/dev/null && echo www; touch /new 2>&1'
        minictl up -d --local; minictl compose exec web sh -c "$look; echo end" >../project; minictl down
        minictl up -d; minictl compose exec web sh -c "$look; echo end" >../stack; prints shop minictl stack ls
        diff ../project ../stack; grep swordfish ../stack"#,
    );
}

#[test]
fn a_name_is_a_project_or_a_stack_and_stays_that() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let tool = format!(
        "services: {{tool: {{image: '{BUSYBOX}', init: true, command: sleep 9999, deploy: {{update_config: {{monitor: 100ms}}, placement: {{constraints: [node.role == worker]}}}}}}}}"
    );
    let file = cluster.host().write_file("tool.yaml", tool);
    let compose = |node: &str, words: &str| {
        cluster.on(node, format!("compose -f {} -p {words}", file.display()))
    };
    let stack_up =
        |name: &str| cluster.on("node1", format!("stack up -c {} {name}", file.display()));

    compose("node1", "one run tool true").refused(1, &["not deployed", "--local"]);
    compose("node1", "one up -d --local").ok();
    compose("node1", "one up -d").ok();
    compose("node2", "two up -d").refused(1, &["not a manager", "--local"]);
    cluster.on("node2", "ps -aq").ok().prints("");
    compose("node2", "two up -d --local").ok();
    compose("node2", "two up -d").ok();
    assert!(!cluster.on("node1", "stack ls").ok().stdout.contains("one"));
    stack_up("one").refused(1, &["`one` is a project on node1"]);
    compose("node1", "two up -d").refused(1, &["`two` is a project on node2"]);

    compose("node1", "three up -d").ok();
    compose("node1", "three up -d --local").refused(1, &["three is a stack"]);
    compose("node2", "three up -d").refused(1, &["three is a stack", "manager"]);
    // The worker has no task of this one.
    compose("node1", "four up -d --scale tool=0").ok();
    compose("node2", "four up -d").refused(1, &["four is a stack", "manager"]);

    // Without the daemon, a project goes on, and nothing is guessed about other names.
    cluster.lab("kill", ["node1"]).ok();
    compose("node1", "one ps").ok().has("one-tool-1");
    compose("node1", "three up -d").refused(1, &["minid isn't running"]);
    compose("node1", "five up -d").refused(1, &["whether five is a stack", "--local"]);
    cluster.lab("start", ["node1"]).ok();

    compose("node1", "one down").ok();
    compose("node2", "two down").ok();
    stack_up("two").ok();
}

#[test]
fn a_deploy_key_sends_files_and_may_be_allowed_to_run_commands() {
    let Some(cluster) = cluster(2, 1) else {
        return;
    };
    cluster.on("node3", "cluster leave").ok();
    let new_key = |words: &str| {
        let create = format!("key create --stack shop --allow registry=127.0.0.1:5000 {words}");
        cluster.on("node1", create).ok().text()
    };
    let deploys = new_key("ci");
    let runs = new_key("console --allow option=run");
    // This manager forwards to the leader.
    let manager = address("node2");
    in_shop(
        &cluster,
        "node3",
        &format!(
            r#"export MINI_HOST=tcp://{manager} MINI_KEY={deploys}
            minictl up -d
            prints running minictl compose ps --format '{{{{.State}}}}' web
            refuses '--allow option=run' minictl compose run web true
            refuses 'deploy key' minictl compose exec web true
            refuses 'deploy key' minictl compose cp web:/run/secrets/password ..
            minictl compose stop web; minictl compose start web
            MINI_KEY={runs}
            refuses /etc minictl compose run -v /etc:/host web true
            refuses SYS_ADMIN minictl compose run --cap-add SYS_ADMIN web true
            refuses 'deploy key' minictl compose run --name mine web true
            prints first minictl compose run web cat /srv/index.html
            [ "$(echo typed | minictl compose run db cat)" = typed ]"#
        ),
    );
    // The key could not deploy this, so it must not run commands with it either.
    cluster
        .on("node1", "service update -d --cap-add SYS_ADMIN shop/web")
        .ok();
    in_shop(
        &cluster,
        "node3",
        &format!(
            "export MINI_HOST=tcp://{manager} MINI_KEY={runs}
            refuses '--allow cap=SYS_ADMIN' minictl compose run web true
            minictl compose stop web
            refuses '--allow cap=SYS_ADMIN' minictl compose start web"
        ),
    );
}

#[test]
fn a_command_that_has_lost_its_caller_runs_once_to_its_end() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    in_shop(
        &cluster,
        "node1",
        r#"
        minictl up -d
        minictl compose run db sh -c 'echo begun; until rm /data/go; do sleep 0.1; done 2>&-; echo once >>/data/done; exit 3' >../log &
        eventually grep begun ../log; kill -9 $!
        prints shop/db-run- minictl compose ps -a
        minictl compose exec db touch /data/go
        eventually prints exited minictl compose ps -a --format '{{.State}}'
        [ "$(minictl compose exec db cat /data/done)" = once ]

        # It doesn't keep its stack from being removed.
        prints shop/web-run- minictl compose run -d web sleep 9999
        minictl down
        [ -z "$(minictl service ls -q)" ]"#,
    );
}

/// Returns the names in backticks in the first column of the table below a heading.
fn named_in_table(page: &str, heading: &str) -> Vec<String> {
    let (_, section) = page.split_once(heading).expect("the heading");
    let lines = section.lines().take_while(|line| !line.starts_with('#'));
    let cells = lines.filter_map(|line| line.split('|').nth(1));
    cells
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .map(str::to_owned)
        .collect()
}

#[test]
fn the_table_has_all_that_a_stack_refuses() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let page = repository().join("docs/reference/projects-and-stacks.md");
    let listed = named_in_table(&fs::read_to_string(page).unwrap(), "## Only for projects");
    in_shop(&cluster, "node1", "minictl up -d");
    let file = cluster.host().path("shop/compose.yaml");
    let is_refused = |words: &str| {
        let done = cluster.on("node1", format!("compose -f {} {words}", file.display()));
        done.stderr.contains("works only for a project")
    };

    let help = cluster.on("node1", "compose --help").ok().stdout;
    let (_, verbs) = help.split_once("Commands:\n").expect("a list of verbs");
    let verbs = verbs.lines().take_while(|line| !line.is_empty());
    let verbs = verbs.filter(|line| !line.starts_with("   "));
    for verb in verbs.filter_map(|line| line.split_whitespace().next()) {
        let arguments = match verb {
            "help" | "down" | "restart" | "rollback" | "pull" | "push" => continue,
            // They would end the tasks, or wait for that. Other tests have them.
            "stop" | "kill" | "pause" | "wait" => continue,
            "events" => "--until 0s",
            "up" => "-d",
            "stats" => "--no-stream",
            "exec" | "run" => "web true",
            "scale" => "web=1",
            "port" => "web 80",
            "cp" => "web:/etc/app.conf -",
            "attach" | "commit" | "export" => "web",
            _ => "",
        };
        let is_listed = listed.iter().any(|name| name == verb);
        assert_eq!(
            is_refused(&format!("{verb} {arguments}")),
            is_listed,
            "{verb}"
        );
    }
    for line in listed.iter().filter(|line| line.contains(' ')) {
        let line = line.replace("SERVICE", "web");
        let rest = match line.split(' ').next() {
            Some("run" | "exec") => "web true",
            Some("cp") => "web:/etc/app.conf -",
            _ => "",
        };
        assert!(is_refused(&format!("{line} {rest}")), "{line}");
    }
}
