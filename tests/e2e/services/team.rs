//! An administrator, a developer and a reader share a server, and use the names that it prints.

use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Host};

use crate::services::applications::in_shop;

const SHOP: &str = r#"
x-base: &base
  image: $IMAGE
  init: true
  deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
services:
  web:
    <<: *base
    command: [sh, -c, 'echo started; echo ${PAGE:-first} >/tmp/index.html; exec httpd -f -h /tmp -r ${TOKEN:-none}']
    environment: {TOKEN: '${TOKEN:-none}'}
    env_file: ${ENV_FILE:-.env}
    labels: {token: '${TOKEN:-none}'}
    privileged: ${PRIVILEGED:-false}
    x-https: {host: '$COMPOSE_PROJECT_NAME.localhost', port: 80}
jobs:
  report:
    image: $IMAGE
    command: echo 3 orders
    triggers: {manual: true}
"#;

/// Deploys `shop` and `bank`, and defines a command for each key.
const TEAM: &str = r#"
    page() { curl -fsSk https://shop.localhost; }
    minictl up -d;  minictl up -d -p bank
    DEV=$(minictl key create dev -p shop -p blog)
    READER=$(minictl key create reader -p shop --read-only)
    dev() { MINI_HOST= MINI_KEY=$DEV minictl "$@"; }
    reader() { MINI_HOST= MINI_KEY=$READER minictl "$@"; }
"#;

/// Runs a script on a server that begins in no cluster.
fn on_server(script: &str) {
    let Some(host) = Host::start() else { return };
    let mut cluster = Cluster::up_on(host, 1, 0, &["--no-cluster"]);
    cluster.registry(&["node1"]);
    cluster.host().write_file("shop/compose.yaml", SHOP);
    cluster
        .host()
        .write_file("shop/.env", format!("IMAGE={BUSYBOX}"));

    in_shop(&cluster, "node1", &format!("{TEAM}{script}"));
}

#[test]
fn whoever_may_deploy_an_application_may_operate_it() {
    on_server(
        r#"
        tasks() { minictl ps -q -p shop; }
        before=$(tasks); dev restart shop/web; [ "$(tasks)" != "$before" ]; prints first page
        dev scale shop/web=2; [ $(tasks | wc -l) = 2 ]
        dev stop web; code 22 page; dev start web; eventually prints first page
        prints '3 orders' dev compose run --rm -T report
        dev env PAGE=second; prints second page
        dev rollback; prints first page
        refuses --no-deploy dev env PAGE=third; prints first page
        prints 'key dev' dev deployments
        story() { minictl why shop/web --since 1h || true; }
        for action in restart scale stop; do eventually grep -E "$action.*key dev" <<<"$(story)"; done

        refuses option=shell dev exec web true
        refuses option=shell dev cp web:/etc/passwd -
        refuses option=tunnel dev port-forward web 8000:80
        refuses option=run dev compose run --rm -T report env
        refuses 'only scale or restart' dev service update --env-add A=1 shop/web
        for verb in restart stop logs; do code 1 dev $verb bank/web; code 1 dev $verb -p bank web; done
        code 1 dev scale bank/web=0; code 1 dev env -p bank A=1; code 1 dev rollback -p bank
        [ "$(dev stack ls --format '{{.Name}}')" = shop ]

        DEV=$(minictl key create senior -p shop --allow option=shell)
        prints first dev exec web cat /tmp/index.html
        refuses option=privileged dev exec --privileged web true
        code 1 dev exec bank/web true
        eventually prints 'exec in shop/web.1 by key senior' story
        prints 'deploy key senior created' minictl events --since 1h --until 0s

        # What the administrator has deployed with more rights is not the key's to use.
        minictl env --accept; PRIVILEGED=true minictl up -d
        for words in 'exec web true' 'restart web' 'scale web=3' 'env PAGE=third'; do
            refuses option=privileged dev $words
        done
        minictl up -d

        # Nor can a variable of the key make the administrator give them.
        dev env --no-deploy PRIVILEGED=true
        refuses 'env -p shop --accept' minictl up -d
        minictl env -p shop --accept; minictl up -d

        # Nor can it make the administrator send a file.
        minictl env PRIVILEGED=false; echo PASSWORD=root >../private.env
        dev env --no-deploy ENV_FILE=../private.env
        refuses 'a deploy key has set ENV_FILE' minictl up -d
        minictl compose ps; minictl env --unset ENV_FILE"#,
    );
}

#[test]
fn a_rollback_does_not_repeat_a_command_that_was_run_once() {
    on_server(
        r#"
        cat >compose.override.yaml <<'END'
services:
  reset: {image: $IMAGE, profiles: [tools], command: echo wiped}
END
        prints wiped minictl compose run --rm -T reset
        rm compose.override.yaml; PAGE=second dev up -d --remove-orphans; prints second page
        eventually code 1 minictl service inspect shop/reset

        dev rollback; prints first page
        code 1 grep wiped <(minictl service logs shop/reset)
        prints 'it is created' eval 'minictl why shop/reset || true'
    "#,
    );
}

#[test]
fn a_reader_sees_no_variable_and_changes_nothing() {
    on_server(
        r#"
        minictl env TOKEN=swordfish; minictl env TOKEN=swordfish2; cd /
        prints swordfish2 dev service inspect shop/web

        for words in 'service inspect shop/web' 'service inspect --pretty shop/web' 'service ls --format json' \
            'service ps --no-trunc --format json shop/web' 'ps -p shop --no-trunc --format json' \
            'deployments -p shop --format json' 'why shop/web --since 1h' 'logs -p shop' 'site ls' ui; do
            seen=$(reader $words 2>&1); [ -n "$seen" ]; code 1 grep -E 'swordfish|bank' <<<"$seen"
        done

        # A command line in the place of a program must not bring its arguments into the error.
        cd "$OLDPWD"
        echo 'services: {typo: {image: $IMAGE, entrypoint: ["httpd -r $TOKEN"]}}' >compose.override.yaml
        refuses 'each argument separately' dev up -d
        for words in 'deployments -p shop' 'why shop --since 1h' 'events --since 1h --until 0s'; do
            eventually prints 'httpd ...' eval "reader $words || true"; code 1 grep swordfish <(reader $words 2>&1)
        done
        cd /

        # The socket of this host comes before a key, and has all rights.
        prints 'MINI_KEY is not used' eval 'MINI_KEY=$READER minictl stack ls 2>&1'

        for words in 'restart shop/web' 'stop shop/web' 'scale shop/web=0' 'rollback -p shop' 'env -p shop' \
            'env -p shop --no-deploy A=1' 'exec shop/web env' 'top shop/web' 'maintenance on -p shop'; do
            refuses read-only reader $words
        done
        prints first page"#,
    );
}

#[test]
fn every_name_that_is_printed_can_be_typed() {
    on_server(
        r#"
        cd /
        for list in 'service ls' 'site ls' 'ps -p shop' 'stack ps shop' 'stack services shop' 'logs -p shop'; do
            eventually prints shop/web minictl $list; code 1 grep shop_web <(minictl $list)
        done

        replica=$(minictl ps -p shop | awk 'NR == 2 {print $1}')
        for name in shop/web $replica shop_web shop-web-1 '-p shop web'; do
            prints started minictl logs $name
            prints first minictl exec $name cat /tmp/index.html
            prints httpd minictl top $name
            minictl why $name
        done
        minictl restart shop_web; minictl scale shop_web=1; prints started minictl logs -p shop shop-web-1
        prints shop/web dev service ls -p shop; prints 'applications of this key' dev doctor

        # A refusal speaks of commands, not of the methods behind them.
        for words in 'node ls' 'secret ls' 'key create x -p shop' 'down -p shop' 'service rm shop/web'; do
            code 1 grep -E 'List|Create|Remove|Get[A-Z]' <(dev $words 2>&1); code 1 dev $words
        done"#,
    );
}
