services:
  db:
    image: cluster.local/database:1
    command:
      - sh
      - -ec
      - |
        set -- mariadbd --no-defaults --datadir=/srv/mysql --innodb-log-file-size=4M
        # New files survive a crash only after their first shutdown, as in mariadb-install-db.
        [ -e /srv/mysql ] || { mkdir -p /srv/mysql/shop; "$$@" --bootstrap </dev/null; }
        exec "$$@" --socket=/tmp/db --skip-grant-tables --skip-name-resolve
    healthcheck: {test: test -S /tmp/db}
