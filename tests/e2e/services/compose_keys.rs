//! A stack follows the keys of Docker Compose, and `up` gives it Compose's names and defaults.

use tests::Cluster;
use tests::cluster_registry::BUSYBOX;

use super::applications::in_shop;
use super::kit::{address, cluster};

/// The settings of a service that runs until it is stopped.
const IDLE: &str = "x-idle: &idle
  image: $IMAGE
  init: true
  command: sleep 9999
  deploy: {update_config: {monitor: '${MONITOR:-300ms}'}, rollback_config: {monitor: 100ms}}";

/// Runs a script on node1, in the folder of a compose file that can refer to `*idle`.
#[track_caller]
fn with_file(cluster: &Cluster, file: &str, script: &str) {
    let host = cluster.host();
    host.write_file("shop/compose.yaml", format!("{IDLE}{file}"));
    host.write_file("shop/.env", format!("IMAGE={BUSYBOX}"));

    let functions = r#"
        on() { minictl compose exec $1 sh -ec "$2"; }
        is() { [ "$("${@:2}" | xargs)" = "$1" ]; }
        node_of() { minictl compose ps --format '{{.Node}}' "$@" | sort -u; }
        label() { minictl container inspect -f "{{index .Config.Labels \"$2\"}}" $1; }
        containers() { minictl ps --format '{{.Names}}' --filter label=com.docker.compose.project=shop | sort; }"#;
    in_shop(cluster, "node1", &format!("{functions}\n{script}"));
}

const PAIR: &str = "
services:
  vpn:
    <<: *idle
    command: [sh, -c, '${VPN:-sleep 9999}']
    ports: ['8080:80']
  app:
    <<: *idle
    command: [sh, -c, 'echo ${VERSION:-1} >>/data/index.html; exec httpd -f -h /data']
    network_mode: service:vpn
    pid: service:vpn
    volumes: ['data:/data']
  reader:
    <<: *idle
    volumes_from: ['app:ro']
  other:
    <<: *idle
    profiles: [other]
volumes: {data: }";

#[test]
fn a_pair_with_one_network_survives_an_update_a_failed_update_a_crash_and_a_drain() {
    let Some(cluster) = cluster(1, 1) else { return };
    let address = address("node1");

    let script = format!(
        r#"
        page() {{ curl -fsS -m 2 http://{address}:8080/; }}
        starts() {{ page | wc -l; }}
        comes_back() {{
            local before; before=$(starts)
            "$@"
            is_newer() {{ [ "$(starts)" -gt $before ]; }}
            eventually is_newer
            [ $(node_of vpn app reader | wc -l) = 1 ]
        }}

        minictl up -d
        eventually is 1 page
        is 1 on reader 'cat /data/index.html'
        refuses 'Read-only' on reader 'touch /data/other'
        prints 'sleep 9999' on app ps
        prints 1 minictl compose run --rm app wget -qO- 127.0.0.1
        prints 'nothing to change' minictl up -d

        export VERSION=2
        comes_back minictl up -d
        export VPN='sleep 9998'
        comes_back minictl up -d
        prints 'sleep 9998' on app ps
        # A busy node may report the exit late, and it only counts within the monitored time.
        comes_back code 3 env VPN=false MONITOR=1m minictl up -d
        minictl up -d
        crash() {{ on vpn 'kill -9 2' || true; }}
        comes_back crash
        stop_and_start() {{ minictl compose stop "$@"; minictl compose start; }}
        comes_back stop_and_start
        stop_the_owner() {{
            minictl compose stop vpn
            why() {{ minictl why shop/reader || true; }}
            eventually prints 'stopped with shop/vpn' why
            minictl up -d other; minictl compose start vpn
        }}
        comes_back stop_the_owner
        comes_back minictl compose restart vpn

        old=$(node_of app)
        comes_back minictl node drain $old
        [ $(node_of app) != $old ]
        is 1 eval 'page | head -n 1'
        minictl down -v"#
    );
    with_file(&cluster, PAIR, &script);
}

const HOOKS: &str = r#"
services:
  web:
    <<: *idle
    user: '1000'
    umask: 0077
    scale: ${REPLICAS:-1}
    environment: {VERSION: '${VERSION:-1}', ROLE: web}
    volumes: ['data:/data', /scratch]
    pre_start:
      - {command: chown 1000 /data /scratch, user: root}
      - command: [sh, -ec, 'echo $$VERSION $$ROLE $$(id -u) $$(cat /run/secrets/admin) >>/data/log; touch /scratch/ready; ${HOOK:-true}']
        environment: {ROLE: hook}
        secrets: [admin]
    post_start:
      - {command: [sh, -c, 'id -u >/tmp/started; ${AFTER:-true}'], user: root}
    pre_stop:
      - {command: [sh, -c, 'echo $$VERSION >>/data/stopped']}
secrets: {admin: {environment: ADMIN}}
volumes: {data: }"#;

#[test]
fn hooks_run_alike_in_a_project_and_in_a_stack() {
    let Some(cluster) = cluster(1, 0) else { return };

    let steps = "
        export ADMIN=key
        REPLICAS=2 minictl up -d $LOCAL
        is '1 hook 1000 key' on web 'cat /data/log'
        is '1000 600' on web 'stat -c \"%u %a\" /data/log'
        is 0077 on web umask
        is 0 minictl compose exec -u root web cat /tmp/started
        on web 'test ! -e /run/secrets/admin'

        minictl up -d
        export VERSION=2
        minictl up -d
        is '1 hook 1000 key 2 hook 1000 key' on web 'cat /data/log'
        on web 'test -e /scratch/ready'
        is '1 1' on web 'cat /data/stopped'

        # Only a stack returns to the version that has worked.
        is_undone() { [ -n \"$LOCAL\" ] || eventually is 2 on web 'echo $VERSION'; }
        code $FAILED env VERSION=3 HOOK=false minictl up -d
        is_undone
        refuses 'no cache' env VERSION=4 AFTER='echo no 1 | sed s/1/cache/; false' minictl up -d
        is_undone
        minictl down -v";
    with_file(&cluster, HOOKS, &format!("LOCAL=--local FAILED=1 {steps}"));
    with_file(&cluster, HOOKS, &format!("LOCAL= FAILED=3 {steps}"));

    let first_hook_fails = "
        export ADMIN=key
        code 1 env HOOK=false minictl up -d
        refuses 'needs shop/web-pre-start-2' minictl compose restart web
        minictl up -d
        minictl compose pause; minictl compose scale web=1; on web true
        minictl down -v";
    with_file(&cluster, HOOKS, first_hook_fails);
}

const NAMES: &str = "
services:
  web:
    <<: *idle
    scale: 2
    command: [sh, -c, '${RUN:-exec httpd -f}']
    environment: {VERSION: '${VERSION:-1}'}
  db:
    <<: *idle
    container_name: database
    ports: ['5432:80']
    networks: {default: {use_service_name_alias: false}}
  setup:
    <<: *idle
    command: [sh, -c, 'echo run >>/data/runs']
    volumes: ['data:/data']
  tool:
    <<: *idle
    profiles: [tools]
    command: [sh, -c, 'echo tool ${VERSION:-1}']
    depends_on: [db]
volumes: {data: }";

#[test]
fn up_gives_containers_the_names_labels_and_restarts_of_compose() {
    let Some(cluster) = cluster(1, 0) else { return };

    let script = "
        minictl up -d
        eventually is 'database shop-web-1 shop-web-2' containers
        is web label shop-web-2 com.docker.compose.service
        is 2 label shop-web-2 com.docker.compose.container-number
        is $PWD label shop-web-2 com.docker.compose.project.working_dir
        is '' label shop-web-2 com.docker.swarm.task.id
        is 0.0.0.0:5432 eval 'minictl port database 80 | head -n 1'
        on db 'ping -c1 shop-web-2'
        on web 'ping -c1 database'
        refuses 'bad address' on web 'ping -c1 db'
        refuses 'only one replica' minictl compose scale db=2

        cp -r . ../copy
        prints 'nothing to change' minictl compose -p shop --project-directory ../copy up -d
        export VERSION=2
        minictl up -d
        eventually is 'database shop-web-1 shop-web-2' containers
        is 2 minictl exec shop-web-1 sh -c 'echo $VERSION'
        code 3 env VERSION=3 RUN=false minictl up -d
        eventually is 'database shop-web-1 shop-web-2' containers
        is 2 minictl exec shop-web-1 sh -c 'echo $VERSION'
        minictl up -d
        old=$(minictl inspect -f '{{.Id}}' shop-web-2)
        minictl compose stop web
        minictl compose start web
        is $old minictl inspect -f '{{.Id}}' shop-web-2

        old=$(minictl inspect -f '{{.Id}}' database)
        minictl kill database
        is_back() { [ $(minictl ps -q --no-trunc --filter name=^database$) != $old ]; }
        eventually is_back
        is run minictl compose run --rm setup cat /data/runs
        is 'tool 2' minictl compose run --rm tool
        is 'tool 5' env VERSION=5 minictl compose run --rm tool
        is 2 on web 'echo $VERSION'
        minictl up -d

        minictl stack deploy -d shop
        eventually is '' containers
        is_restarted() { [ $(minictl compose run --rm setup cat /data/runs | wc -l) -gt 2 ]; }
        eventually is_restarted
        minictl down -v";
    with_file(&cluster, NAMES, script);
}

const OF_THE_HOST: &str = "
services:
  lan:
    <<: *idle
    deploy: {placement: {constraints: [node.hostname == node2]}}
    networks: {default: , lan: {ipv4_address: 192.168.77.9, gw_priority: 1, interface_name: lan0}}
  port:
    <<: *idle
    command: httpd -f -h /etc
    ports: ['${ADDRESS}:8080:80']
  guest:
    <<: *idle
    networks: [proxy]
  tuned:
    <<: *idle
    uts: host
    cpuset: '0'
    networks: {default: {mac_address: '02:00:00:00:00:07', link_local_ips: [169.254.1.7]}}
    volumes: [{type: volume, source: data, target: /part, volume: {subpath: part}}]
    pre_start: [{command: mkdir -p /all/part/inside, volumes: ['data:/all', {type: tmpfs, target: /part}]}]
networks:
  proxy: {external: true}
  lan:
    driver: macvlan
    driver_opts: {parent: cable}
    ipam: {config: [{subnet: 192.168.77.0/24, gateway: 192.168.77.1}]}
volumes: {data: }";

#[test]
fn a_network_or_an_address_of_a_host_keeps_a_task_on_its_node() {
    let Some(cluster) = cluster(1, 1) else { return };
    let cable = "ip link add cable type veth peer name router
        ip address add 192.168.77.1/24 dev router
        ip link set cable up
        ip link set router up";
    cluster.sh("node2", cable).ok();
    let address = address("node2");

    let script = format!(
        "
        export ADDRESS={address}
        minictl network create proxy
        minictl run -d --name neighbour --network proxy --init {BUSYBOX} sleep 9999
        minictl up -d
        is node2 node_of lan port
        is node1 node_of guest
        prints 'default via 192.168.77.1 dev lan0' on lan 'ip route'
        on lan 'ping -c1 192.168.77.1'
        on lan 'ping -c1 tasks.tuned'
        on guest 'ping -c1 neighbour'
        minictl exec neighbour ping -c1 guest
        prints root curl -fsS http://{address}:8080/passwd

        is inside on tuned 'ls /part'
        is 1 on tuned nproc
        is $(node_of tuned) on tuned hostname
        prints 02:00:00:00:00:07 on tuned 'ip link'
        prints 169.254.1.7 on tuned 'ip address'
        prints 'nothing to change' minictl up -d

        minictl node update --availability drain node2
        eventually prints 'node.id' minictl service ps --no-trunc shop_port
        is node2 node_of lan port
        minictl down -v
        minictl rm -f neighbour
        minictl network rm proxy"
    );
    with_file(&cluster, OF_THE_HOST, &script);

    cluster.eventually("the macvlan network is removed", || {
        let networks = cluster.on("node2", "network ls");
        (!networks.lines().concat().contains("shop_lan")).then_some(())
    });
    cluster.sh("node2", "ip link delete cable").ok();
}

const BUILT: &str = r#"
services:
  web:
    <<: *idle
    image: ${NAME:-127.0.0.1:5000/absent}
    build: {dockerfile_inline: "FROM $IMAGE\nRUN echo ${VERSION:-1} >/built"}
  worker:
    <<: *idle
    image: ${NAME:-127.0.0.1:5000/absent}"#;

#[test]
fn a_service_with_build_and_image_is_built_if_it_can_not_be_pulled() {
    let Some(cluster) = cluster(1, 1) else { return };

    let script = format!(
        "
        are_built() {{ is $1 on web 'cat /built'; is $1 on worker 'cat /built'; }}
        minictl up -d
        are_built 1
        export VERSION=2
        minictl up -d --no-build
        are_built 1
        is 2 minictl compose run --build web cat /built
        minictl up -d
        are_built 2

        export NAME={BUSYBOX}
        minictl up -d --pull always
        on web 'test ! -e /built'
        prints 'nothing to change' minictl up -d
        minictl up -d --build
        are_built 2
        minictl down"
    );
    with_file(&cluster, BUILT, &script);
}
