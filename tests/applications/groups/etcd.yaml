# Each member has a certificate with its name, and accepts a peer only from that name's address.
services:
  db:
    command:
      - sh
      - -c
      - >-
        exec etcd --name $$HOSTNAME --data-dir /data/etcd
        --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$$HOSTNAME:2379
        --listen-peer-urls https://0.0.0.0:2380
        --initial-advertise-peer-urls https://$$HOSTNAME:2380
        --initial-cluster db1=https://db1:2380,db2=https://db2:2380,db3=https://db3:2380
        --peer-client-cert-auth --peer-trusted-ca-file /tls/ca.crt
        --peer-cert-file /tls/$$HOSTNAME.crt --peer-key-file /tls/$$HOSTNAME.key
    volumes: [./tls:/tls:ro]
    restart: always
    healthcheck: {test: etcdctl endpoint health, interval: 5s, start_period: 1m, start_interval: 1s}
