# A shop whose second release drops a column. Like Alembic, a migration refuses a newer schema.
x-app: &app
  image: 127.0.0.1:5000/databases:${APP:-1}
  stop_signal: SIGINT
  environment: {PGHOST: db, PGUSER: postgres, FAULT: "${FAULT:-}"}
  volumes: ["$PROGRAMS"]
  deploy: &quick {update_config: {monitor: 1s}, rollback_config: {monitor: 1s}}
services:
  db:
    image: 127.0.0.1:5000/databases:${DB:-1}
    command:
      - sh
      - -c
      - |
        chown 999 /data
        exec setpriv --reuid 999 sh -ec '
          [ -e /data/base ] || { initdb -N /data; echo host all all all trust >>/data/pg_hba.conf; }
          exec postgres -D /data -k /tmp -h 0.0.0.0'
    environment: {PGHOST: /tmp, PGUSER: postgres}
    stop_signal: SIGINT
    stop_grace_period: 99s
    volumes: ["pgdata:/data", "$PROGRAMS"]
    healthcheck: {test: pg_isready, start_period: 5m, start_interval: 100ms}
    x-snapshot: {releases: "${SNAPSHOTS:-true}"}
    deploy: *quick
  migrate:
    <<: *app
    restart: "no"
    depends_on: {db: {condition: service_healthy}}
    command:
      - sh
      - -ec
      - |
        psql -c 'create table if not exists runs (version int); create table if not exists orders (id serial, note text)'
        psql -c "insert into runs values ($$VERSION)"
        [ $$(psql -Atc 'select max(version) from runs') = $$VERSION ]
        [ $$VERSION = 1 ] || psql -c 'alter table orders drop if exists note'
        [ "$$FAULT" != migration ]
  web:
    <<: *app
    depends_on: {migrate: {condition: service_completed_successfully}}
    ports: [{target: 80, published: 8080, mode: http}]
    command:
      - python3
      - -c
      - |
        import http.server, os, socketserver, subprocess
        version = os.environ["VERSION"]
        column = "note" if version == "1" else "id"
        class Page(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                query = f"select 'v{version}: ' || count({column}) || ' orders' from orders"
                done = subprocess.run(["psql", "-Atc", query], capture_output=True)
                self.send_response(500 if done.returncode else 200)
                self.end_headers()
                self.wfile.write(done.stdout)
        socketserver.ThreadingTCPServer(("", 80), Page).serve_forever()
volumes: {pgdata: }
