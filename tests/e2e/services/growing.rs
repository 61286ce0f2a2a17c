//! Projects become stacks: `minictl compose adopt`.

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;
use tests::sshd::SshLab;

use super::applications::{in_shop, shop_script};
use crate::services::kit::{address, cluster};

testkit::module_settings!(tier = ci);

/// It has data of every kind. With `BROKEN`, only its tasks fail, after they have written a row.
const WITH_DATA: &str = r#"
services:
  db:
    build: .
    init: true
    restart: always
    command: [sh, -c, 'if [ $$SLOT = 1 ] && [ -e /named/broken ]; then for d in /named /data /own; do echo stack >>$$d/rows; done; exit 1; fi; exec sleep 9999']
    environment: {SLOT: '{{.Task.Slot}}'}
    healthcheck: {test: 'test $$SLOT != 1 -o ! -e /named/broken -a ! -e /named/slow', interval: 200ms, start_period: 1m, start_interval: 200ms}
    volumes: ['named:/named', './data:/data', './db.conf:/etc/db.conf', './html:/srv:ro']
    deploy: {update_config: {monitor: 100ms}}
volumes:
  named:
    x-backup: {repo: $BACKUPS, schedule: '0 3 1 1 *', secret: keys}
secrets: {keys: {content: RESTIC_PASSWORD=word}}
"#;

/// Starts the project, and writes a row to each kind of data.
const WITH_ROWS: &str = r#"
    on() { minictl compose exec db "$@"; }
    rows() { on sh -c 'echo $(cat /named/rows /data/rows /own/rows | uniq) $(cat /etc/db.conf /srv/index.html)'; }
    minictl up -d --local --wait
    on sh -c 'for d in /named /data /own; do echo project >$d/rows; done; echo cache=2 >/etc/db.conf'"#;

fn with_data(managers: usize, workers: usize) -> Option<Cluster> {
    let cluster = cluster(managers, workers)?;
    let host = cluster.host();
    let backups = host.write_file("backups/.keep", "").with_file_name("");
    host.write_file("shop/compose.yaml", WITH_DATA);
    host.write_file("shop/.env", format!("BACKUPS={}", backups.display()));
    host.write_file("shop/Dockerfile", format!("FROM {BUSYBOX}\nVOLUME /own"));
    host.write_file("shop/db.conf", "cache=1");
    host.write_file("shop/html/index.html", "page");
    host.write_file("shop/data/seed", "seed");
    Some(cluster)
}

#[testkit::settings(tier = release)]
#[test]
fn a_project_that_was_deployed_over_ssh_keeps_its_data_its_image_and_its_snapshots() {
    let Some(cluster) = with_data(1, 2) else {
        return;
    };
    cluster.on("node3", "cluster leave").ok();
    let manager = address("node1");
    let lab = SshLab::start(&cluster, "node3", &[("node1", &manager)]);
    let script = format!(
        r#"
        on() {{ minictl compose exec db "$@"; }}
        rows() {{ on sh -c 'echo $(cat /named/rows /own/rows)'; }}
        refuses 'only a stack gets a copy' minictl up -d --local
        sed -i "s|, './data:.*]|]|" compose.yaml
        prints 'needs a server' with_stderr minictl up -d --local --wait
        on sh -c 'echo early >/named/rows'; minictl volume snapshot --name early shop_named
        on sh -c 'echo named >/named/rows; echo own >/own/rows'

        eventually prints 'belongs to project shop' minictl volume ls
        minictl compose adopt >../plan; prints shop-db-1 minictl compose ps
        for words in 'volume shop_named stays' '/own of shop/db' 'shop-db:latest is pushed'; do
            grep -F "$words" ../plan
        done

        minictl compose adopt --apply; prints 'named own' rows
        prints 'nothing to change' minictl up -d
        refuses 'is a stack already' minictl compose adopt --apply
        minictl volume backup shop_named
        minictl volume restore --only shop_named early; prints 'early own' rows

        minictl volume move shop_named node2
        prints node2 minictl compose ps; prints 'early own' rows
        echo 'services: {{web: {{image: "{BUSYBOX}", init: true, command: sleep 9999}}}}' >../next.yaml
        for verb in 'up -d --local' adopt down; do minictl compose -f ../next.yaml -p next $verb; done
        minictl down; minictl up -d; prints shop minictl stack ls; prints 'early own' rows"#
    );
    lab.laptop(&shop_script(&cluster, &script)).ok();
    let left = "minictl ps -aq; cd $MINI_DATA_ROOT; find adopt/projects networks -mindepth 1; find volumes -name rows ! -path 'volumes/_*'";
    cluster.sh("node1", left).ok().prints("");
}

#[testkit::settings(tier = release)]
#[test]
fn a_stack_that_fails_gives_back_what_it_has_written() {
    let Some(cluster) = with_data(1, 1) else {
        return;
    };
    let script = format!(
        r#"{WITH_ROWS}
        first=$(minictl compose ps -q); policy() {{ minictl inspect -f '{{{{.HostConfig.RestartPolicy.Name}}}}' $first; }}
        sed 's|named:/named|other:/named|; s|^  named:|  other:|' compose.yaml >renamed.yaml
        refuses 'would not have the data that shop-db-1 has at /named' minictl compose -f renamed.yaml adopt --apply
        minictl run -d --name other --network shop_default --init {BUSYBOX} sleep 9999
        refuses 'other is on network shop_default too' minictl compose adopt --apply; minictl rm -f other
        minictl run -d --name other -v $PWD:/backup:ro --init {BUSYBOX} sleep 9999
        refuses 'would go on showing its old files' minictl compose adopt --apply; minictl rm -f other

        on touch /named/broken
        code 1 minictl compose adopt --apply --wait-timeout 20s
        prints $first minictl compose ps -q; [ $(policy) = always ]
        prints 'project stack project stack project stack cache=2 page' rows
        [ -z "$(minictl service ls -q)" ]; refuses '' minictl volume inspect shop_files.data
        prints 'nothing would change' minictl plan

        on rm /named/broken
        prints './data is no longer used' minictl compose adopt --apply
        prints 'project stack project stack project stack cache=2 page' rows
        prints 'nothing to change' minictl up -d
        rm -r data; prints 'nothing to change' minictl up -d
        for name in '' db; do refuses 'service shop/db: 1/1' minictl why $name; done

        prints './data stays in volume shop_files.data' with_stderr minictl down -v
        refuses 'a project would not see it' minictl up -d --local
        prints 'has no containers of shop' with_stderr minictl compose restart"#
    );
    in_shop(&cluster, "node1", &script);
}

#[test]
fn a_move_that_was_killed_is_undone_or_completed() {
    let Some(cluster) = with_data(1, 0) else {
        return;
    };
    let script = format!(
        r#"{WITH_ROWS}
        interrupt() {{
            on touch /named/slow
            minictl compose adopt --apply &
            eventually minictl service exec shop/db true
            refuses 'another command' minictl compose adopt --apply
            kill -9 $!
            minictl service exec shop/db sh -c "echo $1 >>/data/rows"
        }}
        interrupt first
        for verb in 'up -d' down restart adopt; do refuses 'is becoming a stack' minictl compose $verb; done
        minictl system prune -f; minictl system start-containers; prints exited minictl compose ps -a --format '{{{{.State}}}}'
        minictl stack down shop; minictl volume prune -af
        minictl compose adopt --undo
        prints 'project first project cache=2' rows; refuses 'nothing to undo' minictl compose adopt --undo

        interrupt second
        minictl service exec shop/db rm /named/slow
        minictl compose adopt --apply
        prints 'project first second project cache=2' rows; prints cluster.local/shop-db minictl ps -a; [ $(minictl ps -aq | wc -l) = 1 ]"#
    );
    in_shop(&cluster, "node1", &script);
}

#[testkit::settings(tier = release)]
#[test]
fn global_services_linked_folders_and_profiles_move_and_roll_back() {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let file = format!(
        "x-idle: &idle {{image: '{BUSYBOX}', init: true, command: sleep 9999, environment: [VERSION]}}
x-fast: &fast {{update_config: {{monitor: 100ms}}, rollback_config: {{monitor: 100ms}}}}
services:
  agent: {{<<: *idle, volumes: ['./state:/state'], deploy: {{<<: *fast, mode: global}}}}
  db: {{<<: *idle, volumes: ['./link:/data'], deploy: *fast}}
  tool: {{<<: *idle, volumes: ['cache:/cache'], profiles: [tools], deploy: *fast}}
volumes: {{cache: }}"
    );
    cluster.host().write_file("shop/compose.yaml", file);
    cluster.host().write_file("shop/state/seed", "seed");
    cluster.host().write_file("disk/rows", "row");
    let script = r#"
        export VERSION=1; ln -s ../disk link
        minictl up -d --local; minictl compose run --rm tool true
        VERSION=2 refuses "doesn't run as the files describe it" minictl compose adopt --apply
        minictl compose scale db=2; refuses "service db doesn't run as" minictl compose adopt; minictl compose scale db=1
        minictl compose adopt --apply
        prints row minictl compose exec db cat /data/rows
        for task in $(minictl compose ps -q agent); do minictl service exec $task cat /state/seed; done >../seeds
        prints seedseed cat ../seeds

        minictl up -d --profile tools; VERSION=2 minictl up -d; VERSION=3 minictl up -d --profile tools
        minictl rollback
        prints VERSION=2 minictl compose exec db env; prints VERSION=1 minictl compose exec tool env
        prints 'shop_cache on node1  Removed' with_stderr minictl down -v"#;
    in_shop(&cluster, "node1", script);
}
