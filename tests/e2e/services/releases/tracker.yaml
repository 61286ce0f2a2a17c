# An application like Redmine: it migrates its database when it starts, and has no `depends_on`.
x-app: &app
  stop_signal: SIGINT
  deploy: {update_config: {monitor: 1s}, rollback_config: {monitor: 1s}}
services:
  db:
    <<: *app
    image: 127.0.0.1:5000/databases:1
    command:
      - sh
      - -c
      - |
        chown 999 /data
        exec setpriv --reuid 999 sh -ec '
          [ -e /data/base ] || { initdb -N /data; echo host all all all trust >>/data/pg_hba.conf; }
          exec postgres -D /data -k /tmp -h 0.0.0.0'
    environment: {PGHOST: /tmp, PGUSER: postgres}
    volumes: ["pgdata:/data", "$PROGRAMS"]
  web:
    <<: *app
    image: 127.0.0.1:5000/databases:${APP:-1}
    environment: {PGHOST: db, PGUSER: postgres, MIGRATION_SECONDS: "${MIGRATION_SECONDS:-0}"}
    volumes: ["uploads:/uploads", "$PROGRAMS"]
    ports: [{target: 80, published: 8080, mode: http}]
    command:
      - sh
      - -ec
      - |
        until pg_isready; do sleep 0.2; done
        psql -c 'create table if not exists orders (id serial, v1 text)'
        psql -c "select pg_sleep($$MIGRATION_SECONDS)"
        [ $$VERSION = 1 ] || psql -c "alter table orders rename v$$((VERSION - 1)) to v$$VERSION"
        psql -Atc "select 'v$$VERSION: ' || count(v$$VERSION) || ' orders' from orders" >/tmp/index.html
        exec python3 -m http.server -d /tmp 80
volumes: {pgdata: , uploads: }
