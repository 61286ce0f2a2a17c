name: pg

services:
  db:
    build: {context: ., target: patroni}
    hostname: "db{{.Task.Slot}}"
    deploy: {replicas: 3}
    command:
      - sh
      - -c
      - >-
        PATRONI_NAME=$$HOSTNAME
        PATRONI_RESTAPI_CONNECT_ADDRESS=$$HOSTNAME:8008
        PATRONI_POSTGRESQL_CONNECT_ADDRESS=$$HOSTNAME:5432
        exec patroni /etc/patroni.yml
    environment:
      PATRONI_SUPERUSER_PASSWORD: ${POSTGRES_PASSWORD:?see README.md}
      PATRONI_REPLICATION_PASSWORD: ${REPLICATION_PASSWORD:?see README.md}
    configs: [{source: patroni, target: /etc/patroni.yml}]
    volumes: [db:/var/lib/postgresql]
    restart: always
    healthcheck:
      test: curl -fs http://127.0.0.1:8008/health
      interval: 10s
      # A new standby first copies the whole database.
      start_period: 1h
      start_interval: 1s

  etcd:
    build: {context: ., target: etcd}
    hostname: "etcd{{.Task.Slot}}"
    deploy: {replicas: 3}
    command:
      - sh
      - -c
      - >-
        exec etcd --name $$HOSTNAME --data-dir /var/lib/etcd/data
        --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$$HOSTNAME:2379
        --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://$$HOSTNAME:2380
        --initial-cluster etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
    volumes: [etcd:/var/lib/etcd]
    restart: always
    healthcheck:
      test: etcdctl endpoint health
      interval: 10s
      start_period: 1m
      start_interval: 1s

configs:
  patroni: {file: ./patroni.yml}

volumes:
  db: {name: "pg_db{{.Task.Slot}}"}
  etcd: {name: "pg_etcd{{.Task.Slot}}"}
