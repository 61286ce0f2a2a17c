//! `minictl up` on a cluster of one node.

use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Host};

use super::applications::in_shop;
use super::kit::{address, cluster};

/// Writes the compose file of the project `shop`, in which `$IMAGE` is busybox.
fn write_shop(cluster: &Cluster, file: &str) {
    cluster.host().write_file("shop/compose.yaml", file);
    cluster
        .host()
        .write_file("shop/.env", format!("IMAGE={BUSYBOX}"));
}

#[test]
fn up_deploys_an_image_that_only_this_host_has_and_each_new_version_of_it() {
    let Some(cluster) = cluster(1, 0) else { return };
    write_shop(
        &cluster,
        "services: {web: {image: web, init: true, command: sleep 9999}}",
    );

    let script = format!(
        r#"build() {{ printf 'FROM {BUSYBOX}\nENV VERSION=%s\n' $1 | minictl build -q -t web -; }}
        version() {{ minictl compose exec web sh -c 'echo $VERSION'; }}

        build 1; minictl up -d --monitor 0s; [ $(version) = 1 ]
        prints 'nothing to change' minictl up -d

        build 2; minictl plan || true; [ $(version) = 1 ]
        minictl up -d --monitor 0s --pull always; [ $(version) = 2 ]

                        minictl rollback; [ $(version) = 1 ]
        build 2b; minictl up -d --monitor 0s; [ $(version) = 2b ]


        # Another machine pushes a later version, which the older one of this host must not undo.
        sleep 1; printf 'FROM {BUSYBOX}\nENV VERSION=3\n' | minictl build -q -t cluster.local/web -
        minictl push --cluster cluster.local/web; minictl up -d --monitor 0s; [ $(version) = 3 ]
        prints 'nothing to change' minictl up -d
        minictl rmi -f web; prints 'nothing to change' minictl up -d"#
    );
    in_shop(&cluster, "node1", &script);
}

const JOBS: &str = "
services:
  web:
    image: $IMAGE
    init: true
    command: sleep 9999
    volumes: ['runs:/runs']
    tmpfs: ['/a:defaults,async,nodiratime,nr_inodes=1k', '/b:size=1%,sync,dirsync,strictatime,rshared,nomand']
    deploy: {update_config: {monitor: 100ms}}
jobs:
  migrate:
    image: $IMAGE
    command: [sh, -c, 'echo row >>/runs/migrate; exit 3']
    volumes: ['runs:/runs']
    depends_on: [web]
    triggers: {manual: true}
  tick:
    extends: migrate
    command: touch /runs/tick
    triggers: {manual: false, schedule: [{cron: '* * * * *', timezone: Asia/Tokyo}]}
volumes: {runs: }";

#[test]
fn only_its_triggers_start_a_job() {
    let Some(cluster) = cluster(1, 0) else { return };
    write_shop(&cluster, JOBS);
    let by_hand = "minictl compose exec web test ! -e /runs/migrate
        code 3 minictl compose run --rm migrate; [ $(minictl compose exec web cat /runs/migrate) = row ]
        refuses 'manual: false' minictl compose run tick";

    let project = format!(
        "prints 'only a cluster runs jobs' with_stderr minictl up -d --wait --local; {by_hand}
        prints nodiratime minictl compose exec web grep ' /a ' /proc/mounts
        refuses 'is a job' minictl up -d migrate; minictl down -v"
    );
    in_shop(&cluster, "node1", &project);

    let stack = format!(
        "minictl up -d; {by_hand}
        prints 'nothing to change' minictl up -d; prints '(manual)' minictl service ls
        refuses 'by its triggers' minictl compose restart tick; refuses 'compose run' minictl compose start migrate
        prints 'compose -p shop stop web' with_stderr minictl stop shop-web-1; minictl compose stop
        said=$(with_stderr minictl compose start); [[ $said == *web*Started* && $said == *tick*Scheduled* && $said != *migrate* ]]
        for second in $(seq 90); do minictl compose exec web test -e /runs/tick && exit; sleep 1; done; false"
    );
    in_shop(&cluster, "node1", &stack);
}

const FOLDERS: &str = "
x-idle: &idle {image: $IMAGE, init: true, command: sleep 9999, deploy: {update_config: {monitor: 100ms}}}
services:
  db:
    <<: *idle
    environment: {VERSION: '${VERSION:-1}'}
    volumes: ['./data:/data', './data/logs:/logs', './db.conf:/etc/db.conf']
  web: {<<: *idle, volumes: ['./html:/html:ro']}";

/// Runs a script in the project's folder on node1. `on` runs a line in a service.
#[track_caller]
fn with_folders(cluster: &Cluster, script: &str) {
    let prelude = r#"
        on() { minictl compose exec $1 sh -ec "$2"; }
        node_of() { minictl compose ps --format '{{.Node}}' $1 | xargs; }"#;
    in_shop(cluster, "node1", &format!("{prelude}\n{script}"));
}

/// The project's first deployment, which finds no `./data`.
const FIRST_UP: &str = "
    mkdir html; echo first >html/page; echo cache=1 >db.conf; minictl up -d
    on db 'echo row >/data/rows; echo line >/logs/today; echo cache=2 >/etc/db.conf'
    [ \"$(cat data/rows data/logs/today db.conf | xargs)\" = 'row line cache=2' ]
    eventually prints shop_files.data minictl volume ls --cluster
    eventually prints shop_files.db.conf minictl volume ls --cluster";

#[test]
fn folders_are_mounted_themselves_until_they_become_volumes() {
    let Some(cluster) = cluster(1, 0) else { return };
    write_shop(&cluster, FOLDERS);
    with_folders(&cluster, FIRST_UP);

    let script = r#"
        echo second >html/page; echo mine >data/note; prints second on web 'cat /html/page'; prints mine on db 'cat /data/note'
        before=$(minictl compose ps -q); minictl up -d; [ "$(minictl compose ps -q)" = "$before" ]
        prints 'nothing to change' minictl up -d
        prints "bind $(realpath data)" minictl inspect --format '{{range .Mounts}}{{.Type}} {{.Source}} {{end}}' $(minictl ps -q --filter name=db)

        # A restore writes to the folder.
        minictl volume snapshot --name good shop_files.data; on db 'echo bad | tee /data/rows /etc/db.conf'
        minictl volume restore --all shop_files.data good; [ "$(cat data/rows db.conf | xargs)" = 'row cache=2' ]

        # No other way to deploy hides the data, even after `down`.
        registry=registry=$(sed 's|IMAGE=||; s|/.*||' .env)
        key=$(minictl key create --stack shop limited --allow $registry)
        ci() { (cd ../ci; MINI_KEY=$key MINI_HOST=tcp://$manager minictl "$@" -p shop); }
        mkdir ../ci; cp -r compose.yaml .env html db.conf ../ci
        minictl down -v; refuses 'minictl volume move shop_files.db.conf' ci up -d
        rm ../ci/db.conf
        refuses "bind=$(realpath data)" ci up -d
        key=$(minictl key create --stack shop ci --allow $registry --allow bind=$(realpath data) --allow bind=$(realpath db.conf))
        ci up -d; on db 'grep row /data/rows; grep 2 /etc/db.conf; echo ci >/data/by'; [ -e data/by ]
        minictl stack up; prints row on db 'cat /data/rows'

        # A project sees the same folder, once the node has dropped the stack's network. A deleted one starts empty.
        minictl down; eventually minictl up -d --local; prints row on db 'cat /data/rows'; minictl down
        rm -r data; minictl up -d; on db 'test ! -e /data/rows; echo row >/data/rows'; [ -e data/rows ]

        # The project moves while it runs, and again after its volumes were forgotten.
        mv ../shop ../moved; cd ../moved
        minictl up -d -p shop
        minictl compose -p shop exec db touch /data/moved; [ -e data/moved ]
        eventually prints $(realpath data) minictl volume inspect shop_files.data
        minictl down -p shop
        mv ../moved ../shop; cd ../shop
        minictl volume rm shop_files.data
        minictl up -d; on db 'touch /data/back'; [ -e data/back ]

        VERSION=2 minictl up -d; minictl volume move shop_files.data; minictl volume move shop_files.db.conf
        on db 'echo later >>/data/rows; echo cache=3 >>/etc/db.conf'; [ "$(cat data/rows db.conf | xargs)" = 'row cache=2' ]
        minictl rollback; prints later on db 'cat /data/rows'
        minictl down; prints 'no longer used' with_stderr minictl up -d
        [ "$(on db 'cat /data/rows /etc/db.conf' | xargs)" = 'row later cache=2 cache=3' ]"#;
    with_folders(&cluster, &format!("manager={}{script}", address("node1")));
}

#[test]
fn a_folder_keeps_its_tasks_when_the_cluster_grows() {
    let Some(host) = Host::start() else { return };
    let mut cluster = Cluster::up_on(host, 2, 0, &["--no-cluster"]);
    cluster.registry(&["node1", "node2"]);
    cluster.on("node1", "cluster init").ok();
    let backed_up = format!(
        "{{type: bind, source: ./data, target: /data, x-backup: {{repo: {}, schedule: '0 3 1 1 *', secret: keys}}}}",
        cluster.host().path("backups").display()
    );
    let file = FOLDERS.replace("'./data:/data'", &backed_up);
    write_shop(
        &cluster,
        &(file + "\nsecrets: {keys: {content: RESTIC_PASSWORD=word}}"),
    );
    with_folders(&cluster, &format!("mkdir ../backups{FIRST_UP}"));
    with_folders(
        &cluster,
        "minictl volume backup shop_files.data; echo bad >data/rows
        minictl volume restore --at latest shop_files.data; [ $(cat data/rows) = row ]
        echo second >html/page; minictl up -d",
    );

    let token = cluster
        .on("node1", "cluster join-token -q worker")
        .ok()
        .text();
    let join = format!("cluster join --token {token} {}", address("node1"));
    cluster.on("node2", join).ok();

    with_folders(
        &cluster,
        r#"
        eventually prints node2 minictl node ls; prints 'nothing to change' minictl up -d
        minictl compose scale db=2; [ "$(node_of db)" = 'node1 node1' ]; minictl compose scale db=1

        said=$(code 1 with_stderr minictl node drain node1)
        [[ $said == *'minictl volume move shop_files.d'* && $said == *'html as it was at the last deployment'* ]]
        [ "$(node_of db) $(node_of web)" = 'node1 node2' ]; prints second on web 'cat /html/page'
        [[ $(minictl why shop/db || true) == *'minictl volume move shop_files.d'* ]]

        minictl volume move shop_files.data; [ $(node_of db) = node2 ]
        on db 'echo later >>/data/rows'; [ $(cat data/rows) = row ]
        echo third >html/page; VERSION=2 minictl up -d; prints third on web 'cat /html/page'
        [ "$(on db 'cat /data/rows /logs/today /etc/db.conf' | xargs)" = 'row later line cache=2' ]

        minictl node update --availability active node1; minictl volume move shop_files.data node1
        prints later on db 'cat /data/rows'; [ $(cat data/rows) = row ]"#,
    );
}
