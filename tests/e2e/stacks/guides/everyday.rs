//! "Everyday tasks", with PostgreSQL, on a server that begins in no cluster.

use tests::databases::{self, IMAGE, programs};
use tests::sshd::SshLab;
use tests::{Cluster, Host};

use super::{LAPTOP, SERVERS, commands, on_laptop};

const SHOP: &str = r#"
x-base: &base
  image: $IMAGE
  stop_signal: SIGINT
  environment: {PGHOST: db, PGUSER: postgres}
  volumes: ['$PROGRAMS', './app:/app:ro']
  deploy: {update_config: {monitor: 100ms}}
x-backed-up: &backups {x-backup: {repo: $BACKUPS/$COMPOSE_PROJECT_NAME, schedule: '0 3 1 1 *', secret: keys}}
services:
  db:
    <<: *base
    command: sh /app/database
    environment: {PGHOST: /tmp, PGUSER: postgres}
    volumes: ['$PROGRAMS', './app:/app:ro', 'pgdata:/data']
    healthcheck: {test: pg_isready, interval: 2s, start_period: 5m, start_interval: 200ms}
  web:
    <<: *base
    command: python3 -m http.server 80
    environment: {PGHOST: db, PGUSER: postgres, VERSION: '${VERSION:-1}'}
    volumes: ['$PROGRAMS', './app:/app:ro', 'uploads:/uploads']
    secrets: [api_key]
    depends_on: {db: {condition: service_healthy}}
    x-https: {host: '${SITE:-shop.localhost}', port: 80}
jobs:
  report:
    image: $IMAGE
    command: /app/report
    environment: {PGHOST: db, PGUSER: postgres}
    volumes: ['$PROGRAMS', './app:/app:ro']
    triggers: {schedule: [{cron: '0 4 * * *', timezone: Europe/Berlin}]}
volumes: {pgdata: *backups, uploads: *backups}
secrets:
  api_key: {file: ./api_key}
  keys: {content: RESTIC_PASSWORD=word}
"#;

const PROGRAMS: [(&str, &str); 3] = [
    (
        "database",
        "chown 999 /data; exec setpriv --reuid 999 sh -ec '[ -e /data/base ] || { initdb -N /data; echo host all all all trust >>/data/pg_hba.conf; }; exec postgres -D /data -k /tmp -h 0.0.0.0'",
    ),
    (
        "migrate",
        "psql -c 'create table orders as select generate_series(1, 3) id'",
    ),
    (
        "report",
        "psql -Atc \"select count(*) || ' orders' from orders\"",
    ),
];

#[test]
fn everyday_tasks_work_for_a_stack() {
    let Some(host) = Host::start() else { return };
    let mut cluster = Cluster::up_on(host, 4, 0, &["--no-cluster"]);
    let registry = cluster.registry(&["node1", "node2"]);
    registry.push("databases", "latest", &databases::image());
    let _servers = SshLab::start(&cluster, LAPTOP, &SERVERS[..2]);
    let host = cluster.host();
    host.write_file("shop/compose.yaml", SHOP);
    host.write_file("shop/api_key", "first");
    for (name, line) in PROGRAMS {
        host.write_file(&format!("shop/app/{name}"), format!("#!/bin/sh\n{line}\n"));
    }
    let backups = host.path("backups");
    let variables = format!(
        "IMAGE={IMAGE}\nPROGRAMS={}\nBACKUPS={backups:?}",
        programs()
    );
    host.write_file("shop/.env", variables);
    let in_shop = |script: &str| on_laptop(&cluster, &format!("cd shop\n{script}"));
    let section = |heading| commands("everyday.md", heading);

    in_shop("mkdir -p ../backups/{shop,staging}; chmod +x app/*; minictl up -d --wait");
    in_shop(&section("A console"));
    in_shop(&format!("export VERSION=2\n{}", section("A migration"))).has("there are changes");
    in_shop("prints VERSION=1 minictl compose exec web env");
    in_shop(&section("A cron job")).has("3 orders");

    in_shop(&section("A copy for staging"));
    in_shop(
        "minictl compose -p staging exec db psql -c 'delete from orders where id = 1'
        prints '2 orders' minictl compose -p staging exec db /app/report
        prints '3 orders' minictl compose exec db /app/report
        minictl down -p staging --volumes",
    );

    in_shop(
        "minictl compose exec web sh -c 'mkdir /uploads/invoices; echo paid >/uploads/invoices/17.pdf'
        minictl volume backup shop_uploads; minictl compose exec web rm /uploads/invoices/17.pdf",
    );
    in_shop(&section("One file back"));
    in_shop("prints paid minictl compose exec web cat /uploads/invoices/17.pdf");

    in_shop(&section("A secret"));
    in_shop("prints $(cat api_key) minictl compose exec web cat /run/secrets/api_key");

    in_shop(&section("A new server"));
    in_shop("prints node2 minictl node ls; [ $(minictl compose ps -q web | wc -l) = 2 ]");
    in_shop("minictl down --volumes");
}
