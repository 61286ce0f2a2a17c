# Servers and Sentinels keep their roles in their configuration files, so these are in the volumes.
services:
  db:
    command:
      - sh
      - -ec
      - |
        if [ ! -e /data/valkey.conf ]; then
          echo "replica-announce-ip $$HOSTNAME" >/data/valkey.conf
          [ $$HOSTNAME = db1 ] || echo 'replicaof db1 6379' >>/data/valkey.conf
        fi
        exec valkey-server /data/valkey.conf --dir /data --appendonly yes --protected-mode no
    restart: always
    healthcheck: {test: valkey-cli ping, interval: 5s, start_period: 1m, start_interval: 1s}
  sentinel:
    command:
      - sh
      - -ec
      - |
        [ -e /data/sentinel.conf ] || cat >/data/sentinel.conf <<END
        sentinel resolve-hostnames yes
        sentinel announce-hostnames yes
        sentinel announce-ip $$HOSTNAME
        sentinel monitor shop db1 6379 2
        sentinel down-after-milliseconds shop 5000
        sentinel failover-timeout shop 10000
        END
        exec valkey-server /data/sentinel.conf --sentinel
    restart: always
    healthcheck:
      {test: valkey-cli -p 26379 ping, interval: 5s, start_period: 1m, start_interval: 1s}
