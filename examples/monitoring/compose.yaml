name: monitoring
services:
  prometheus:
    image: prom/prometheus:v3.5.0
    restart: always
    # In the host's network, it also reaches a minid that listens only on the loopback address.
    network_mode: host
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --web.listen-address=127.0.0.1:9090
    volumes:
      - ./prometheus:/etc/prometheus:ro
      - data:/prometheus
volumes:
  data:
