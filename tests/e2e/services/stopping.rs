//! Compose's verbs and options that stop, start and change the containers of a stack.

use tests::cluster_registry::BUSYBOX;

use crate::services::applications::in_shop;
use crate::services::kit::cluster;

/// `web` needs `db`. Each notes its starts and signals in its log and in a shared volume.
const FILE: &str = r#"
x-app: &app
  image: $IMAGE
  command:
    - sh
    - -c
    - |
      note() { echo "$$1 $$ROLE" | tee -a /shared/notes; }
      trap 'sleep $$LINGER; note stopped; exit 3' TERM
      trap 'note reloaded' HUP
      note started
      while :; do sleep 9999 & wait; done
  deploy:
    placement: {constraints: [node.hostname == node2]}
    update_config: {monitor: 100ms}
services:
  db:
    <<: *app
    environment: {ROLE: db, LINGER: 0}
    volumes: ['shared:/shared', 'own:/own']
    healthcheck: {test: 'grep started /shared/notes', interval: 200ms, timeout: 1s, retries: 2}
  web:
    <<: *app
    environment: {ROLE: web, LINGER: '${LINGER:-0.3}'}
    volumes: ['shared:/shared', /anonymous]
    ports: ['8080:80']
    depends_on: {db: {condition: service_healthy, restart: true}}
volumes: {shared: {}, own: {}}
"#;

/// Runs a script on the manager of a new cluster, in the folder of [`FILE`].
#[track_caller]
fn check(script: &str) {
    let Some(cluster) = cluster(1, 1) else {
        return;
    };
    let host = cluster.host();
    host.write_file("shop/compose.yaml", FILE);
    host.write_file("shop/.env", format!("IMAGE={BUSYBOX}"));

    let functions = r#"
        are() { [ "$(minictl compose ps -a --format '{{.Service}} {{.State}}' 2>/dev/null | xargs)" = "$1" ]; }
        task() { minictl compose ps -q "$1"; }
    "#;
    in_shop(&cluster, "node1", &format!("{functions}{script}"));
}

#[test]
fn stopped_services_come_back_in_their_containers() {
    check(
        r#"
        prints 'web: 0/0 created' with_stderr minictl compose create
        are 'db created web created'; [ -z "$(minictl compose ps -q)" ]
        minictl compose start web; are 'db running web running'
        [[ $(minictl compose ps db) == *shop/db.1*'(healthy)'* ]]
        prints ROLE=db minictl service exec shop-db-1 env; prints ROLE=web minictl service exec $(task web) env
        minictl compose exec web sh -c 'echo layer >/file; echo volume >/anonymous/file'

        minictl compose --dry-run stop; are 'db running web running'
        minictl compose stop; are 'db exited web exited'
        prints 'Exited (3)' minictl compose ps -a web
        prints 'web is stopped' with_stderr minictl compose ps
        refuses 'note: it is stopped' minictl why shop/web
        [[ $(minictl doctor || :) != *shop_* ]]
        refuses stopped minictl compose exec web true
        code 3 minictl compose wait web
        prints 'stopped web' minictl compose logs web
        prints busybox minictl compose images web

        minictl up -d db; are 'db running web exited'
        minictl compose start --wait; are 'db running web running'
        prints 'layer volume' minictl compose exec web sh -c 'echo $(cat /file /anonymous/file)'
        [ "$(minictl compose exec db xargs -a /shared/notes)" = 'started db started web stopped web stopped db started db started web' ]
        [ "$(minictl compose logs --no-log-prefix web | xargs)" = 'started web stopped web started web' ]

        first=$(task db)
        minictl compose pause db; are 'db paused web running'
        refuses paused minictl compose start db
        # Time for its health check to fail several times, if it ran.
        sleep 3
        [[ $(minictl doctor || :) != *shop_* ]]
        minictl compose unpause; are 'db running web running'; [ "$(task db)" = "$first" ]

        minictl compose kill -s HUP web; eventually prints 'reloaded web' minictl compose logs web
        minictl compose pause web; minictl compose kill; are 'db exited web exited'
        code 137 minictl compose wait db web
        minictl up -d; prints layer minictl compose exec web cat /file
        minictl compose pause db; minictl compose stop db; code 3 minictl compose wait db
        minictl compose run web true; eventually are 'db running web running'

        prints 'No stopped containers' with_stderr minictl compose rm -f
        minictl compose rm -fsv web; are 'db running'
        refuses 'no container to start' minictl compose start web
        minictl up -d
        minictl compose exec web sh -c '[ ! -e /file ] && [ ! -e /anonymous/file ]'

        [ "$(minictl compose port web 80)" = 0.0.0.0:8080 ]
        refuses 'does not publish' minictl compose port web 81
        [ "$(minictl compose volumes -q web)" = shop_shared ]
        prints '"service":"web"' minictl compose events --json --since 10m --until 0s web
        minictl down -v
        "#,
    );
}

#[test]
fn options_of_up_down_restart_run_and_exec_apply() {
    check(
        r#"
        LINGER=600 minictl up -d
        web=$(task web); db=$(task db)
        minictl up -d --no-recreate; [ "$(task web)" = "$web" ]
        minictl compose restart --no-deps db; [ "$(task db)" != "$db" ]; [ "$(task web)" = "$web" ]

        minictl compose stop -t 0 web; code 137 minictl compose wait web
        minictl compose start
        db=$(task db)
        minictl up -d --timeout 0 --always-recreate-deps web; [ "$(task db)" != "$db" ]

        minictl compose exec -d db sh -c 'sleep 0.5; echo late >/own/file'
        eventually prints late minictl compose exec db cat /own/file
        prints late minictl compose run -v own:/mnt:ro web cat /mnt/file
        refuses 'absolute path' minictl compose run -v ./here:/mnt web true
        refuses 'not permitted' minictl compose run --cap-drop CHOWN web chown 1 /tmp
        minictl compose run --cap-add NET_ADMIN --pull always web ip link set lo down
        minictl compose run --name once --label a=b web true
        minictl compose run -d -p 8090:80 web >../job
        prints '8090->80' minictl service ps "$(cat ../job)"
        minictl service rm "$(cat ../job)"

        minictl down -v db; [ -z "$(minictl compose ps -aq db)" ]; [ -n "$(task web)" ]
        refuses 'needs db' minictl compose start web
        minictl up -d; minictl compose exec db sh -c '[ ! -e /own/file ] && grep stopped /shared/notes'

        printf 'services: {built: {build: {dockerfile_inline: "FROM x"}}}' >compose.override.yaml
        refuses 'has no image yet' minictl up -d --no-build
        rm compose.override.yaml
        minictl down -v --timeout 0
        "#,
    );
}
