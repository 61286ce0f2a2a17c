services:
  db:
    image: cluster.local/database:1
    command:
      - sh
      - -ec
      - |
        [ -e /srv/pg ] || { initdb -N -U postgres -E UTF8 --wal-segsize=1 /srv/pg; echo 'host all all all trust' >>/srv/pg/pg_hba.conf; }
        exec postgres -D /srv/pg -k /tmp -h '*'
    environment: ["PATH=/usr/lib/postgresql/15/bin:/usr/bin"]
    stop_signal: SIGINT
    healthcheck: {test: pg_isready -h 127.0.0.1 -U postgres}
