//! A rollback returns the code, and with `--with-data` the data too.

mod whole;

use tests::databases::{programs, version};
use tests::{Cluster, Running, wait};

use crate::services::applications::shop_script;

const SHOP: &str = include_str!("shop.yaml");
const NOTES: &str = include_str!("notes.yaml");
const TRACKER: &str = include_str!("tracker.yaml");
const CACHE: &str = include_str!("cache.yaml");

const FUNCTIONS: &str = r#"
    up() { minictl up -d --wait; }
    sql() { minictl compose exec db psql -Atc "$1"; }
    redis() { minictl compose exec db redis-cli "$@"; }
    page() { curl -fsS http://127.0.0.1:8080/; }
    snapshots() { minictl volume snapshots --format '{{.Name}}' | grep "$1"; }
    has_snapshots() { [ $(snapshots before-release | wc -l) = $1 ]; }
    fill_cache() {
        for version in 1 2 3; do
            printf "FROM 127.0.0.1:5000/redis\nENV VERSION=$version" >Dockerfile
            minictl build -q -t 127.0.0.1:5000/cache:$version .; minictl push 127.0.0.1:5000/cache:$version
        done
        up; redis set key first
    }
    open_shop() { up; sql "insert into orders (note) values ('a'), ('b'), ('c')"; }
"#;

/// Runs a script beside a compose file, in a cluster with this many nodes.
fn check(nodes: usize, file: &str, script: &str) {
    let Some(mut cluster) = Cluster::start(1, nodes - 1) else {
        return;
    };
    let registry = cluster.registry(&["node1", "node2"][..nodes]);
    registry.serve("redis");
    for number in ["1", "2", "3"] {
        registry.push("databases", number, &version(number));
    }
    cluster.host().write_file("shop/compose.yaml", file);
    cluster
        .host()
        .write_file("shop/.env", format!("PROGRAMS={}", programs()));

    let script = format!("{FUNCTIONS}{script}\nminictl down -v");
    let mut command = cluster.command("node1", "sh");
    command.args(["-ec", &shop_script(&cluster, &script)]);
    Running::start(command).wait_for(wait::timeout() * 8).ok();
}

#[test]
fn a_stack_gets_a_dropped_column_back() {
    check(
        1,
        SHOP,
        r#"
        open_shop; up; has_snapshots 0; runs=$(sql 'select count(*) from runs')
        export APP=2; code 2 minictl plan >../plan; grep snapshot ../plan
        up; sql 'insert into orders default values'; prints 'v2: 4 orders' page

        for attempt in 1 2; do refuses '--to 1 --with-data' minictl rollback; done
        [ $(sql 'select count(*) from runs') = $((runs + 1)) ]
        refuses 'shop_pgdata gives up all writes since' minictl rollback --with-data
        prints 'v2: 4 orders' page

        echo y | minictl rollback --with-data; prints 'v1: 3 orders' page
        [ $(sql 'select count(*) from runs') = $runs ]
        sql "insert into orders (note) values ('d'), ('e')"
        minictl rollback --with-data --yes; minictl rollback; prints 'v1: 5 orders' page

        # The writes that were given up are kept, and can be read as the guide says.
        minictl up -d --wait -p rescue db; minictl down -p rescue
        minictl volume restore --from shop_pgdata --only rescue_pgdata $(snapshots before-restore)
        minictl up -d --wait -p rescue db
        prints 4 minictl compose -p rescue exec db psql -Atc 'select count(*) from orders'
        minictl down -p rescue --volumes
        minictl rollback --to 2 --with-data --yes; prints 'v2: 4 orders' page
        APP=3 up; minictl rollback; prints 'v2: 4 orders' page
        prints 'and the older ones' minictl rollback --to 1 --with-data --yes; prints 'v1: 5 orders' page"#,
    );
}

#[test]
fn an_application_that_migrates_when_it_starts_gets_all_its_data_back() {
    let script = r#"
    upload() { minictl compose exec web sh -c "echo $2 >/uploads/$1"; }
    uploads() { minictl compose exec web sh -c 'cd /uploads; grep "" *' | xargs; }
    up; sql "insert into orders (v1) values ('a')"; upload logo first; upload report first

    export APP=2; code 2 minictl plan >../plan
    grep 'snapshot of volume shop_pgdata' ../plan; grep 'snapshot of volume shop_uploads' ../plan
    up; sql "insert into orders (v2) values ('b')"; upload report second
    APP=3 up; prints 'v3: 2 orders' page; has_snapshots 4

    minictl rollback --to 1 --with-data --yes; prints 'v1: 1 orders' page
    [ "$(uploads)" = 'logo:first report:first' ]
    upload logo changed
    minictl volume restore --only shop_uploads $(snapshots before-release | tail -1)
    [ "$(uploads)" = 'logo:first report:second' ]"#;
    check(1, TRACKER, script);
}

#[test]
fn nothing_goes_back_if_another_node_has_a_damaged_snapshot() {
    let script = r#"
    up; minictl compose exec web touch /uploads/first
    minictl volume move shop_pgdata node1 || true; minictl volume move shop_uploads node2 || true
    APP=2 up; sql "insert into orders (v2) values ('a')"
    rm $MINI_DATA_ROOT/../../node2/data/volumes/_snapshot-*/_data/first

    tasks() { minictl stack ps -q --filter desired-state=running shop; }; before=$(tasks)
    refuses damaged minictl rollback --with-data --yes
    [ "$(tasks)" = "$before" ]; APP=2 minictl plan
    code 1 snapshots before-restore; prints 1 sql 'select count(v2) from orders'"#;
    check(2, TRACKER, script);
}

#[test]
fn half_of_the_data_only_goes_back_on_request() {
    let script = r#"
    mkdir ../uploads; export UPLOADS=$(realpath ../uploads); up
    APP=2 refuses '/uploads gets no snapshot' minictl plan; APP=2 up

    refuses '--to 1 --with-data --partial' minictl rollback --with-data --yes
    prints 'v2: 0 orders' page
    minictl rollback -p shop --to 1 --with-data --partial --yes 2>../warnings
    grep '/uploads does not go back' ../warnings; prints 'v1: 0 orders' page"#;
    check(1, &TRACKER.replace("uploads:/", "$UPLOADS:/"), script);
}

#[test]
fn an_image_that_a_failed_release_leaves_on_its_data_is_a_problem() {
    let script = r#"
    open_shop
    DB=2 APP=2 FAULT=migration refuses 'shop/db keeps its new image' up
    refuses 'it runs the image of a failed release' minictl doctor

    minictl rollback -p shop --to 1 --with-data --yes; prints 'v1: 3 orders' page
    minictl doctor >../problems || true; code 1 grep 'failed release' ../problems"#;
    check(1, SHOP, script);
}

#[test]
fn a_migration_outlasts_its_health_check() {
    let with_check = TRACKER.replace(
        "    ports:",
        "    healthcheck: {test: test -e /tmp/index.html, interval: 5s, retries: 3}\n    ports:",
    );
    let script = "minictl up -d --wait db; up
    APP=2 MIGRATION_SECONDS=30 up; prints 'v2: 0 orders' page";
    check(1, &with_check, script);
}

#[test]
fn the_next_release_waits_for_a_migration() {
    // The third version can only start on the schema of the second.
    let script = "up
    APP=2 MIGRATION_SECONDS=30 up >../log 2>&1 &
    eventually grep busy ../log
    APP=3 up; prints 'v3: 0 orders' page; wait";
    check(1, TRACKER, script);
}

#[test]
fn an_idle_task_only_gets_more_time_to_listen_if_it_has_changed_data() {
    let file = "services:
  web:
    image: 127.0.0.1:5000/databases:${APP:-1}
    stop_signal: SIGKILL
    command: [sh, -ec, '${START:-true}; exec python3 -m http.server 80']
    ports: [{target: 80, published: 8080, mode: http}]
    volumes: [data:/data, $PROGRAMS]
volumes: {data: }";
    let script = "up
    APP=2 START='sleep 1d' refuses 'not listening on port 80 after 60s' up
    APP=3 START='touch /data/migrated; sleep 80' up";
    check(1, file, script);
}

#[test]
fn a_snapshot_is_prepared_during_the_build() {
    // The first build never ends, so the copy is from before any deployment.
    let script = r#"
    printf 'FROM 127.0.0.1:5000/redis\nARG WAIT\nRUN sleep $WAIT' >Dockerfile
    WAIT=0 up; redis set key first; redis save
    drafts() { find $MINI_DATA_ROOT/volumes/.[!.]*/_data -name dump.rdb -printf '%i\n' | grep .; }

    WAIT=9999 minictl up -d --wait --build & eventually drafts; prepared=$(drafts); kill $!
    WAIT=0.1 minictl up -d --wait --build; has_snapshots 1; code 1 drafts
    [ $(stat -c %i $MINI_DATA_ROOT/volumes/_snapshot-*/_data/dump.rdb) = $prepared ]"#;
    let file = "services:
  db: {build: {context: ., args: {WAIT: '${WAIT:-0}'}}, command: redis-server --dir /data, volumes: [data:/data]}
volumes: {data: }";
    check(1, file, script);
}

/// The old `web` runs all the time, and answers with errors.
#[test]
fn a_stack_returns_to_before_the_first_attempt_of_a_migration() {
    let as_job = SHOP.replace(
        "restart: \"no\"",
        "deploy: {mode: replicated-job, restart_policy: {condition: none}}",
    );
    check(
        1,
        &as_job,
        r#"
        open_shop
        for attempt in 1 2 3 4; do APP=2 FAULT=migration refuses --with-data up; done
        eventually has_snapshots 3
        refuses 'answers with errors' minictl rollback

        minictl rollback --with-data --yes >../log 2>&1 &
        eventually grep -E 'Stopped|deploying' ../log; kill -9 $! || true
        minictl rollback --with-data --yes; prints 'v1: 3 orders' page
        minictl compose stop; minictl compose start; eventually prints 'v1: 3' page"#,
    );
}

#[test]
fn a_stack_gets_the_files_of_its_old_database_back() {
    check(
        1,
        CACHE,
        r#"
        fill_cache
        DB=2 up; redis -n 1 set key second
        refuses --with-data minictl rollback
        minictl rollback --with-data --yes; prints first redis get key

        DB=2 CHECK='redis-cli -n 1 set key second; false' refuses --with-data up
        minictl rollback --with-data --yes; prints first redis get key

        DB=2 up; minictl volume rm-snapshot shop_data $(snapshots before-release)
        refuses 'has expired' minictl rollback --with-data --yes
        DB=3 SNAPSHOTS=false up; has_snapshots 0
        refuses 'no snapshot was taken' minictl rollback --with-data --yes"#,
    );
}

#[test]
fn a_volume_that_has_moved_returns_to_its_snapshot() {
    let script = r#"
        fill_cache
        minictl service update --image 127.0.0.1:5000/cache:2 shop/db; redis -n 1 set key second
        minictl volume move shop_data
        prints 'and returns to node' minictl rollback -p shop --to 1 --with-data --yes
        prints first redis get key; eventually snapshots before-restore"#;
    check(2, CACHE, script);
}

#[test]
fn a_release_without_room_is_refused_and_a_rollback_needs_none() {
    let script = r#"
        volumes=$MINI_DATA_ROOT/volumes
        mkdir -p $volumes; mount -t tmpfs -o size=100m none $volumes; trap "umount -l $volumes" EXIT
        fill() { minictl compose exec db sh -c "head -c $1 /dev/urandom >/data/large"; }
        fill_cache; fill 60M
        DB=2 eventually refuses 'no room' minictl plan; DB=2 refuses 'no room' up
        prints VERSION=1 minictl compose exec db env

        fill 40M; DB=2 eventually refuses 'snapshot of volume shop_data' eval 'minictl plan 2>/dev/null'
        DB=2 up; fill 40M

        # The older snapshot makes room, once the node has reported that there is none.
        DB=3 eventually up; has_snapshots 1; redis set key second
        minictl rollback --with-data --yes; prints first redis get key"#;
    check(1, CACHE, script);
}

#[test]
fn a_full_disk_neither_stops_the_release_of_another_service_nor_a_rollback() {
    let script = r#"
        volumes=$MINI_DATA_ROOT/volumes
        mkdir -p $volumes; mount -t tmpfs -o size=100m none $volumes; trap "umount -l $volumes" EXIT
        fill() { minictl compose exec db sh -c "head -c $1 /dev/urandom >/data/large"; }
        fill_cache; fill 60M
        APP=2 eventually refuses 'its disk has no room' minictl plan
        APP=2 up; has_snapshots 0

        # Three copies of the file don't fit, but the snapshots share one.
        fill 40M; APP=3 eventually refuses 'snapshot of volume' minictl plan
        redis save; APP=3 up; redis set key second; redis save; APP=1 up; has_snapshots 2
        minictl rollback --to 2 --with-data --yes; prints first redis get key"#;
    let web = "services:\n  web: {image: '127.0.0.1:5000/databases:${APP:-1}', stop_signal: SIGKILL, command: sleep 1d, volumes: [$PROGRAMS]}";
    check(1, &CACHE.replace("services:", web), script);
}

#[test]
fn a_stack_that_shares_its_volume_with_its_migration_starts_in_order() {
    let script = r#"
    up; eventually minictl volume snapshot --name first shop_data; APP=2 up
    refuses --with-data minictl rollback; APP=2 up
    minictl volume restore shop_data first; minictl compose exec web test ! -e /data/misfit
    minictl rollback --to 1 --with-data --yes

    APP=2 SNAPSHOTS=false up; APP=3 up
    refuses 'was released without one' minictl rollback --to 1 --with-data --yes"#;
    check(1, NOTES, script);
}

#[test]
fn a_reverted_file_is_told_the_deployment_that_has_its_data() {
    let script = r#"
    up; APP=2 up; refuses '--to 1 --with-data' up
    minictl rollback --to 1 --with-data --yes; prints 1 minictl compose exec web cat /data/schema"#;
    let never_back =
        "'[ $$(cat /data/schema || echo 0) -le $$VERSION ] && echo $$VERSION >/data/schema'";
    let file = NOTES.replace("'sleep 2; echo $$VERSION >/data/schema'", never_back);
    check(1, &file, script);
}

#[test]
fn a_migration_that_fails_late_fails_its_deployment_although_nothing_else_changes() {
    let script = "up; sed -i 's/sleep 2;/sleep 6; exit 7;/' compose.yaml
    code 3 minictl up -d --wait migrate; prints 'rolled back' minictl deployments";
    check(1, NOTES, script);
}

#[test]
fn a_plan_names_a_folder_that_gets_no_snapshot() {
    let script = "mkdir ../notes; export DATA=$(realpath ../notes)
    up; APP=2 refuses '/notes gets no snapshot' minictl plan";
    check(1, &NOTES.replace("data:/data", "$DATA:/data"), script);
}
