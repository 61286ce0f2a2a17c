# Three shards without replicas. The client joins them with `valkey-cli --cluster create`.
services:
  db:
    command:
      - sh
      - -c
      - >-
        exec valkey-server --dir /data --appendonly yes --protected-mode no
        --cluster-enabled yes --cluster-node-timeout 5000
        --cluster-announce-hostname $$HOSTNAME --cluster-preferred-endpoint-type hostname
    restart: always
    healthcheck: {test: valkey-cli ping, interval: 5s, start_period: 1m, start_interval: 1s}
