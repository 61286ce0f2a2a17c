scope: pg
etcd3:
  hosts: etcd1:2379,etcd2:2379,etcd3:2379
restapi:
  listen: 0.0.0.0:8008

# Patroni reads this only at its first start. Use `patronictl edit-config` afterwards.
bootstrap:
  dcs:
    # A commit returns when a standby has it, and only that standby can become the primary.
    synchronous_mode: true
    # Without any standby, commits wait.
    synchronous_mode_strict: true
    postgresql:
      use_pg_rewind: true
  initdb: [{encoding: UTF8}, data-checksums]

postgresql:
  listen: 0.0.0.0:5432
  bin_dir: /usr/lib/postgresql/17/bin
  data_dir: /var/lib/postgresql/data
  parameters: {unix_socket_directories: /tmp}
  pg_hba:
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
