//! A deployment changes what its author has changed: images, and files that containers write to.

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;

use super::applications::in_shop;
use crate::services::kit::{address, cluster};

testkit::module_settings!(tier = release);

/// `web` takes its mounts and further keys, and writes a compose file with that service.
const FUNCTIONS: &str = r#"
    web() {
        echo "services:
  web: {image: '$IMAGE', init: true, command: sleep 9999, volumes: [$1], deploy: {update_config: {monitor: 100ms}, ${2:-}}}" >compose.yaml
    }
    on() { minictl compose exec web sh -ec "$1"; }
    all() { for task in $(minictl compose ps -q web); do minictl service exec $task sh -c "cat $1"; done | xargs; }
"#;

#[track_caller]
fn run(cluster: &Cluster, script: &str) {
    cluster.host().write_file("shop/.env", "");
    in_shop(
        cluster,
        "node1",
        &format!("IMAGE={BUSYBOX}{FUNCTIONS}{script}"),
    );
}

/// `release` moves the tag of `db` in the registry.
const MOVING_TAG: &str = r#"
    export NAME=${IMAGE%/*}/db:17 POLICY=missing WEB=1 DB=1
    release() { printf 'FROM %s\nENV RELEASE=%s' $IMAGE $1 | minictl build -q -t $NAME --push -; }
    cat >compose.yaml <<END
x-idle: &idle
  init: true
  command: sleep 9999
  deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
services:
  db: {<<: *idle, image: '$NAME', pull_policy: \$POLICY, environment: [DB]}
  web: {<<: *idle, image: '$IMAGE', environment: [WEB]}
END
    has() { prints $2 minictl compose exec -T "${@:3}" $1 env </dev/null; }
"#;

#[test]
fn a_stack_keeps_its_images_until_it_is_asked() {
    let Some(cluster) = cluster(1, 0) else { return };
    let script = r#"
        newest() { minictl deployments --format '{{.Changes}}' | sed -n 1p; }
        release 1; minictl up -d; db=$(minictl compose ps -q db)

        release 2; minictl compose -p neighbour pull --policy always
        prints 'nothing would change' minictl plan
        WEB=2; minictl up -d; [ "$(newest)" = 'web: env' ]
        WEB=3 DB=2; minictl up -d web; has web WEB=3; prints "$db" minictl compose ps -q db
        minictl rollback; has web WEB=2; prints "$db" minictl compose ps -q db
        minictl up -d; has db DB=2; has db RELEASE=1
        minictl compose scale db=2; has db RELEASE=1 --index 2
        minictl compose restart db; prints RELEASE=1 minictl compose run --rm -T db env </dev/null
        minictl up -d --force-recreate; has db RELEASE=1

        minictl compose pull --policy always; minictl up -d web; has db RELEASE=1
        minictl up -d; has db RELEASE=2; [ "$(newest)" = 'db: image' ]
        minictl rollback; WEB=4; minictl up -d; has db RELEASE=1
        minictl up -d --pull always; has db RELEASE=2

        release 3; minictl compose -p neighbour pull --policy always
        POLICY=if_not_present minictl up -d; has db RELEASE=2
        POLICY=always minictl up -d; has db RELEASE=3

        release 4; minictl stack up; has db RELEASE=3
        POLICY=never minictl stack up; has db RELEASE=3
        minictl stack deploy; has db RELEASE=4"#;
    run(&cluster, &[MOVING_TAG, script].concat());
}

#[test]
fn a_project_keeps_its_images_also_when_it_becomes_a_stack() {
    let Some(cluster) = cluster(1, 0) else { return };
    let script = r#"
        release 1; minictl up -d --local; db=$(minictl compose ps -q db)

        release 2; minictl compose -p neighbour pull --policy always
        prints 'nothing would change' minictl plan
        WEB=2 DB=2; minictl up -d web; has web WEB=2; prints "$db" minictl compose ps -q db
        minictl up -d; has db DB=2; has db RELEASE=1
        minictl compose scale db=2; has db RELEASE=1 --index 2
        minictl compose restart db; prints RELEASE=1 minictl compose run --rm -T db env </dev/null
        minictl up -d --force-recreate; has db RELEASE=1

        minictl compose pull --policy always; minictl up -d web; has db RELEASE=1
        minictl up -d; has db RELEASE=2

        release 3; minictl compose -p neighbour pull --policy always
        POLICY=if_not_present minictl up -d; has db RELEASE=2
        POLICY=always minictl up -d; has db RELEASE=3

        release 4; minictl compose -p neighbour pull --policy always
        minictl compose adopt --apply; minictl up -d; has db RELEASE=3"#;
    run(&cluster, &[MOVING_TAG, script].concat());
}

#[test]
fn writable_files_are_edited_and_rolled_back() {
    let Some(cluster) = cluster(1, 1) else { return };
    cluster
        .on("node1", "node update --availability pause node1")
        .ok();
    run(&cluster, include_str!("edited-files"));
}

#[test]
fn adopted_files_reach_every_node_also_one_that_was_down() {
    let Some(cluster) = cluster(1, 1) else { return };
    run(
        &cluster,
        r#"
        mkdir html; echo 1 | tee html/page app.conf; web ./html:/html,./app.conf:/app.conf
        minictl up -d --local; on 'echo photo >/html/upload'; minictl compose adopt --apply
        minictl compose scale web=2; prints node2 minictl compose ps; prints '1 1 1 1' all '/html/page /app.conf'

        web ./html:/html,./app.conf:/app.conf 'replicas: 2'; echo 2 | tee html/page app.conf; rm html/upload
        prints 'may be data' with_stderr minictl up -d
        prints '2 2 2 2' all '/html/page /app.conf'; prints photo on 'cat /html/upload'"#,
    );

    cluster.lose("node2");
    run(
        &cluster,
        "echo 3 >html/page; prints 'on node2 are not compared' with_stderr minictl stack up -d",
    );
    cluster.lab("start", "node2").ok();
    run(
        &cluster,
        r#"eventually prints '3 3' all /html/page
        web /run/docker.sock:/var/run/docker.sock; refuses 'only the containers of one node' minictl stack plan tool"#,
    );
}

#[test]
fn a_large_adopted_folder_never_starts_empty() {
    let Some(cluster) = cluster(1, 1) else { return };
    run(
        &cluster,
        r#"
        mkdir html; echo 1 >html/page; head -c 33M /dev/zero >html/large; web ./html:/html
        minictl up -d --local; prints 'too large' with_stderr minictl compose adopt --apply
        prints 'nothing to change' minictl up -d
        minictl service scale -d shop/web=2; eventually prints 'would start empty' minictl service ps --no-trunc shop/web
        minictl up -d --force-recreate --scale web=2; prints '1 1' all /html/page"#,
    );
}

#[test]
fn edits_follow_a_volume_that_has_moved_or_was_restored() {
    let Some(cluster) = cluster(1, 1) else { return };
    run(
        &cluster,
        r#"
        mkdir app ../backups; echo 1 | tee app/{code,erased,old,own}
        web "{type: bind, source: ./app, target: /app, x-backup: {repo: $(realpath ../backups), schedule: '0 3 1 1 *', secret: keys}}"
        echo 'secrets: {keys: {content: RESTIC_PASSWORD=word}}' >>compose.yaml
        minictl node update --availability pause node2; minictl up -d; minictl node update --availability active node2
        on 'rm /app/erased; sed -i s/1/own/ /app/own'
        eventually prints shop_files.app minictl volume ls --cluster
        minictl volume backup shop_files.app; minictl volume move shop_files.app node2

        rm app/old; echo 2 | tee app/{code,new}; minictl up -d; [ "$(all '/app/*')" = '2 2 own' ]
        on 'touch /app/later'; minictl volume restore --at latest shop_files.app
        eventually on 'test ! -e /app/later'; [ "$(all '/app/*')" = '2 2 own' ]
        echo 3 >app/code; minictl up -d; [ "$(all '/app/*')" = '3 2 own' ]"#,
    );
}

#[test]
fn a_deploy_key_edits_files_and_a_failed_job_gives_them_back() {
    let Some(cluster) = cluster(1, 0) else { return };
    let script = r#"
        key=$(minictl key create --stack shop ci --allow registry=${IMAGE%/*}); ci() { MINI_KEY=$key MINI_HOST=tcp://$manager minictl "$@"; }
        mkdir app; echo true >app/migrate; web ./app:/app
        sed -i 's/init:/depends_on: {job: {condition: service_completed_successfully}}, &/' compose.yaml
        echo "  job: {image: '$IMAGE', command: sh /app/migrate, restart: 'no', volumes: ['./app:/app']}" >>compose.yaml
        ci up -d; echo 'exit 0' >app/migrate; ci up -d web; prints 'exit 0' all /app/migrate
        on 'echo own >/app/new'; echo mine >app/new; refuses 'have changed ./app/new' ci up -d; rm app/new
        echo 'exit 1' >app/migrate; refuses non-zero ci up -d; eventually prints 'exit 0' all /app/migrate"#;
    run(&cluster, &format!("manager={}{script}", address("node1")));
}

#[test]
fn data_leaves_the_folder_of_the_code_as_the_refusal_says() {
    let Some(cluster) = cluster(1, 0) else { return };
    run(
        &cluster,
        r#"
        mkdir -p app/storage; old=./app:/app:ro,./app/storage:/app/storage; new=./app:/app:ro,./storage:/app/storage
        web $old; minictl stack up; on 'echo row >/app/storage/rows'
        eventually prints shop_files.app minictl volume ls --cluster
        web $new; refuses 'mount both' minictl stack up
        web $old,./storage:/next; minictl stack up; on 'cp -a /app/storage/. /next'
        web $new; eventually minictl stack up; prints row all /app/storage/rows

        named() { web $1:/data; echo "volumes: {$1: }" >>compose.yaml; }
        named rows; minictl stack up db; eventually prints db_rows minictl volume ls --cluster; minictl stack down db
        named other; refuses 'name: db_rows' minictl stack plan db"#,
    );
}
