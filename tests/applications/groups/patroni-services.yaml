# The members of examples/postgres-ha as services. The judge copies that folder beside this file.
services:
  db1: &db
    extends: {file: compose.yaml, service: db}
    hostname: db1
    volumes: [db1:/var/lib/postgresql]
    deploy: {replicas: 1}
  db2: {<<: *db, hostname: db2, volumes: [db2:/var/lib/postgresql]}
  db3: {<<: *db, hostname: db3, volumes: [db3:/var/lib/postgresql]}
  etcd1: &etcd
    extends: {file: compose.yaml, service: etcd}
    hostname: etcd1
    volumes: [etcd1:/var/lib/etcd]
    deploy: {replicas: 1}
  etcd2: {<<: *etcd, hostname: etcd2, volumes: [etcd2:/var/lib/etcd]}
  etcd3: {<<: *etcd, hostname: etcd3, volumes: [etcd3:/var/lib/etcd]}
configs:
  patroni: {file: ./patroni.yml}
volumes: {db1: , db2: , db3: , etcd1: , etcd2: , etcd3: }
