# The first member founds the cluster, but only at its first start. The others wait for that.
services:
  db:
    command:
      - sh
      - -ec
      - |
        if [ $$HOSTNAME = db1 ] && [ ! -e /data/mysql ]; then
          echo "FLUSH PRIVILEGES;
            CREATE DATABASE shop;
            GRANT ALL ON shop.* TO shop IDENTIFIED BY 'shop';" >/tmp/shop.sql
          mariadb-install-db --datadir=/data --user=mysql --skip-test-db --extra-file=/tmp/shop.sql
          set -- --wsrep-new-cluster
        fi
        install -d -o mysql /data /run/mysqld
        exec mariadbd "$$@" --datadir=/data --user=mysql --bind-address=0.0.0.0 \
          --innodb-log-file-size=8M \
          --wsrep-provider-options='gcache.size=16M;pc.wait_prim_timeout=PT2M' \
          --binlog-format=row --wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so \
          --wsrep-cluster-address=gcomm://db1,db2,db3 --wsrep-node-address=$$HOSTNAME
    restart: always
    healthcheck:
      test: mariadb -e "SHOW STATUS LIKE 'wsrep_local_state_comment'" | grep Synced
      interval: 5s
      start_period: 2m
      start_interval: 1s
